//! Hands the mails of the outbox to the mail hook, and returns the results.

use super::run::{Input, Mode, Outcome, Runner};
use super::{accounts, find, results};
use crate::history::HistoryFile;
use libqdevice::report::HooksReport;
use qdevice_health::events::{Delivery, Mail, Source};
use std::path::PathBuf;
use tokio::sync::{mpsc, oneshot, watch};

#[derive(Debug)]
pub(super) struct Job {
    pub(super) source: Source,
    /// A job without a mail only asks whether there is a mail hook.
    pub(super) mail: Option<Mail>,
    pub(super) history: Option<HistoryFile>,
    pub(super) answer: oneshot::Sender<Delivery>,
}

/// Returns the index of the hook that gets mails instead of events.
///
/// There is only one, because the failure of one hook would make another send the same mail again
/// and again.
pub(super) fn position(hooks: &[PathBuf]) -> Option<usize> {
    hooks
        .iter()
        .position(|hook| find::has_line(hook, "# corosync-hook: mail"))
}

/// Runs independently of the other hooks, so that a slow one delays no mail. The hooks in `path`
/// must belong to `owner`.
pub(super) async fn serve(
    path: PathBuf,
    owner: u32,
    runner: Runner,
    results: watch::Sender<HooksReport>,
    mut jobs: mpsc::Receiver<Job>,
) {
    while let Some(job) = jobs.recv().await {
        let hooks = find::hooks(&path, owner).hooks;
        let delivery = match (position(&hooks).map(|index| &hooks[index]), job.mail) {
            (Some(hook), Some(mut mail)) => {
                accounts::add(&mut mail, job.history).await;
                let input = Input::of_mail(job.source, mail);
                let (run, outcome) = runner.run_one(hook, &input, Mode::Retried).await;
                results.send_modify(|report| results::store(report, [(hook.clone(), run)]));
                match outcome {
                    Outcome::Done => Delivery::Accepted,
                    Outcome::Failed => Delivery::Rejected,
                    Outcome::TryAgain => Delivery::Deferred,
                }
            }
            (Some(_), None) => Delivery::Accepted,
            (None, _) => Delivery::Disabled,
        };
        // The daemon may be stopping.
        let _ = job.answer.send(delivery);
    }
}
