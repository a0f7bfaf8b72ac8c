//! The command lines of `join` and `remove`.

use super::procedure;
use super::wish::{Address, Join, Wish};
use crate::site::Votequorum;
use libqdevice::base::Algorithm;
use qdevice_admin::read_token;
use qdevice_cli::change::{self, Change, ChangeOptions};
use qdevice_cli::cli::Context;
use qdevice_cli::service::Service;
use qdevice_cli::tool::Exit;

#[derive(Debug, clap::Args)]
pub(crate) struct JoinOptions {
    /// Token from the arbiter, or - for standard input. Only needed the first time
    #[arg(value_name = "TOKEN")]
    token: Option<String>,
    /// Algorithm for a new device. Default for an even number of nodes: ffsplit
    #[arg(long, value_enum)]
    algorithm: Option<NewAlgorithm>,
    /// Get a new certificate and key, even if the old ones work
    #[arg(long, requires = "token")]
    renew: bool,
    #[command(flatten)]
    take_over: TakeOverOption,
    #[command(flatten)]
    change: ChangeOptions,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum NewAlgorithm {
    Ffsplit,
    Lms,
}

impl From<NewAlgorithm> for Algorithm {
    fn from(algorithm: NewAlgorithm) -> Self {
        match algorithm {
            NewAlgorithm::Ffsplit => Self::FfSplit,
            NewAlgorithm::Lms => Self::Lms,
        }
    }
}

/// The administrator's word that a lost arbiter serves nobody.
#[derive(Debug, Clone, Copy, clap::Args)]
pub(crate) struct TakeOverOption {
    /// Do not wait for nodes that are down. The previous arbiter must be off
    #[arg(long)]
    pub(super) take_over: bool,
}

pub(crate) fn join(context: &Context, votequorum: Votequorum, options: &JoinOptions) -> Exit {
    change::run(context, "join", options.change, |change| {
        let token = options.token.as_deref().map(read_token).transpose()?;
        let wish = Wish::Join(Join {
            arbiter: token
                .as_ref()
                .map(|token| Address::new(&token.host, token.port)),
            algorithm: options.algorithm.map(Algorithm::from),
            renew: options.renew,
            take_over: options.take_over.take_over,
            ..Join::default()
        });
        procedure::run(context, votequorum, change, wish, token.as_ref())?;
        for text in crate::doctor::what_defeats_vote(&context.socket, votequorum) {
            change.note(&text);
        }
        if let Some(text) = crate::doctor::sbd_start_warning(&context.socket, votequorum) {
            change.note(&text);
        }
        Ok(())
    })
}

/// Does what `join --take-over` does without a token.
pub(crate) fn end_wait_for_nodes(
    context: &Context,
    votequorum: Votequorum,
    change: &mut Change,
) -> anyhow::Result<()> {
    let wish = Wish::Join(Join {
        take_over: true,
        ..Join::default()
    });
    procedure::run(context, votequorum, change, wish, None)
}

pub(crate) fn remove(context: &Context, votequorum: Votequorum, options: ChangeOptions) -> Exit {
    change::run(context, "remove", options, |change| {
        procedure::run(context, votequorum, change, Wish::Remove, None)?;
        if METRICS_TIMER.is_active().unwrap_or(false) {
            change.note(&format!(
                "The metrics timer is still running, and will report the device as down. To stop \
                 that, run: systemctl disable --now {} && rm -f {METRICS_FILE}",
                METRICS_TIMER.0
            ));
        }
        Ok(())
    })
}

const METRICS_TIMER: Service = Service("corosync-qdevice-textfile.timer");

/// Output of the timer, which the exporter would keep publishing.
const METRICS_FILE: &str = "/var/lib/prometheus/node-exporter/corosync-qdevice.prom";
