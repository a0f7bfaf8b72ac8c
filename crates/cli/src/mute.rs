//! The steps and words that the commands `mute` and `unmute` of both tools share.

use crate::change::{Change, ChangeOptions};
use anyhow::{Result, bail};
use jiff::{Span, SpanRelativeTo};
use libqdevice::base::{ClusterName, Millis};
use libqdevice::report::Moment;
use qdevice_health::events::LONGEST_MUTE;
use qdevice_health::times::duration;
use qdevice_system::answer::{Failed, Source, TextRequest};
use qdevice_system::clock;
use qdevice_system::ipc::Command;
use qdevice_system::problem::Problem;

#[derive(Debug, Clone, Copy, clap::Args)]
pub struct MuteOptions {
    /// Length of the mute, such as 30m, 4h or 2d (at most 7d)
    #[arg(long = "for", value_name = "TIME", value_parser = length)]
    pub length: Millis,
    #[command(flatten)]
    pub change: ChangeOptions,
}

fn length(text: &str) -> Result<Millis, &'static str> {
    let millis = || {
        let span: Span = text.parse().ok()?;
        let length = span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?;
        u32::try_from(length.as_millis()).ok()
    };
    match millis() {
        Some(millis) if (1..=LONGEST_MUTE.0).contains(&millis) => Ok(Millis(millis)),
        Some(_) | None => Err("Give a duration such as 30m, 4h or 2d, and at most 7d"),
    }
}

/// The mail of the daemon on this host about one cluster.
#[derive(Debug)]
pub struct ClusterMail<'a> {
    pub daemon: Source<'a>,
    pub cluster: ClusterName,
    /// The end of the present mute, if there is one.
    pub muted_until: Option<Moment>,
}

impl ClusterMail<'_> {
    pub fn mute(&self, change: &mut Change, length: Millis) -> Result<()> {
        let action = format!(
            "Mute this host's mail about cluster \"{}\" for {}",
            self.cluster,
            duration(length.0.into())
        );
        change.step(&action, || self.send(Command::Mute(length)))?;
        if let Some(until) = self.muted_until {
            let until = clock::time_text(until);
            change.note(&format!("This replaces the mute until {until}."));
        }
        let until = clock::time_text(Moment(clock::wall_millis() + u64::from(length.0)));
        change.note(&format!(
            "The mute ends at {until}, and any new problem that is still open is then mailed.\n\
             The other hosts still send their own mail, unless you mute it there too."
        ));
        Ok(())
    }

    pub fn unmute(&self, change: &mut Change) -> Result<()> {
        let mail = format!("mail about cluster \"{}\"", self.cluster);
        if self.muted_until.is_none() {
            change.note(&format!("This host's {mail} is not muted."));
            return Ok(());
        }
        let action = format!("Unmute this host's {mail}");
        change.step(&action, || self.send(Command::Unmute))?;
        Ok(())
    }

    /// Sends a request. A node's daemon ignores the name in it, because it has only one cluster.
    fn send(&self, command: Command) -> Result<()> {
        let request = TextRequest {
            cluster: Some(self.cluster.as_bytes().to_vec()),
            ..TextRequest::brief(command)
        };
        match self.daemon.text(&request) {
            Err(Failed::Refused(text)) if text.starts_with("Unknown command") => {
                bail!(Problem::by_hand(
                    "The running daemon is older than this tool, and cannot mute its mail",
                    "restart the daemon, and run this command again"
                ))
            }
            reply => Ok(reply.map(drop)?),
        }
    }
}

/// Returns the line with which `status` and `clusters` show a mute.
pub fn line(cluster: &str, until: Moment) -> String {
    let until = clock::time_text(until);
    format!("This host's mail about cluster \"{cluster}\" is MUTED until {until}.\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn length_needs_a_unit_and_has_a_limit() {
        assert_eq!(length("4h"), Ok(Millis(14_400_000)));
        assert_eq!(length("1h30m"), Ok(Millis(5_400_000)));
        assert_eq!(length("7d"), Ok(LONGEST_MUTE));
        for text in ["", "4", "0s", "-4h", "4h ago", "7d1s", "1 month", "forever"] {
            assert!(length(text).is_err(), "{text}");
        }
    }
}
