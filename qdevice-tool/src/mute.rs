//! The commands `mute` and `unmute`: this node sends no mail about its cluster for a while.

use crate::reports;
use anyhow::Result;
use libqdevice::base::ClusterName;
use qdevice_cli::change::{self, ChangeOptions};
use qdevice_cli::cli::Context;
use qdevice_cli::mute::{ClusterMail, MuteOptions};
use qdevice_cli::tool::Exit;

pub(crate) fn mute(context: &Context, options: MuteOptions) -> Exit {
    change::run(context, "mute", options.change, |change| {
        mail(context)?.mute(change, options.length)
    })
}

pub(crate) fn unmute(context: &Context, options: ChangeOptions) -> Exit {
    change::run(context, "unmute", options, |change| {
        mail(context)?.unmute(change)
    })
}

fn mail(context: &Context) -> Result<ClusterMail<'_>> {
    let daemon = context.daemon();
    let report = reports::status(daemon)?;
    Ok(ClusterMail {
        daemon,
        cluster: ClusterName::new(report.cluster),
        muted_until: report.muted_until_ms,
    })
}
