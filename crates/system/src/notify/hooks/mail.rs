//! Hands the mails of the outbox to the mail hook, and returns the results.

use super::run::{Input, Outcome, Runner};
use super::{accounts, find, results};
use crate::history::HistoryFile;
use libqdevice::report::HooksReport;
use qdevice_health::events::{Delivery, Mail, Receipt, Source};
use std::path::PathBuf;
use tokio::sync::{mpsc, watch};

#[derive(Debug)]
pub(super) struct Job {
    pub(super) source: Source,
    /// A job without a mail only asks whether there is a mail hook.
    pub(super) mail: Option<Mail>,
    pub(super) history: Option<HistoryFile>,
    pub(super) recipients: Recipients,
    pub(super) answer: mpsc::UnboundedSender<Receipt>,
}

/// The recipients of a job, among those that the hook has in its settings.
#[derive(Debug)]
pub(super) enum Recipients {
    AllExcept(Vec<String>),
    Only(String),
}

impl Job {
    pub(super) fn finish(self, delivery: Delivery) {
        // The daemon may be stopping.
        let _ = self.answer.send(match self.recipients {
            Recipients::AllExcept(_) => Receipt::Errand(delivery),
            Recipients::Only(recipient) => Receipt::Retry(recipient, delivery),
        });
    }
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
    mut jobs: mpsc::UnboundedReceiver<Job>,
) {
    while let Some(job) = jobs.recv().await {
        let mut hooks = find::hooks(&path, owner).hooks;
        match position(&hooks).map(|index| hooks.swap_remove(index)) {
            // A retry that stalls must not delay the mail of other recipients.
            Some(hook) => drop(tokio::spawn(send(job, hook, runner, results.clone()))),
            None => job.finish(Delivery::Disabled),
        }
    }
}

async fn send(mut job: Job, hook: PathBuf, runner: Runner, results: watch::Sender<HooksReport>) {
    let Some(mut mail) = job.mail.take() else {
        return job.finish(Delivery::Accepted);
    };
    accounts::add(&mut mail, job.history.take()).await;
    let recipients = match &job.recipients {
        Recipients::AllExcept(skipped) => ("_SKIP", skipped.join(" ")),
        Recipients::Only(recipient) => ("_TO", recipient.clone()),
    };
    let input = Input::of_mail(job.source, &mail, recipients);
    let (run, outcome, output) = runner.run_with_output(&hook, &input).await;
    results.send_modify(|report| results::store(report, [(hook, run)]));
    // The line also applies after a timeout, because some recipients already have the mail.
    let deferred = output
        .lines()
        .filter_map(|line| line.strip_prefix("corosync-hook: deferred"))
        .next_back();
    match (deferred, &job.recipients, outcome) {
        (Some(deferred), Recipients::AllExcept(_), _) => {
            let deferred = deferred.split_whitespace().map(str::to_owned).collect();
            mail.cleared.clear();
            let _ = job.answer.send(Receipt::Partial(mail, deferred));
        }
        (Some(_), Recipients::Only(_), _) | (None, _, Outcome::Done) => {
            job.finish(Delivery::Accepted);
        }
        (None, _, Outcome::Failed) => job.finish(Delivery::Rejected),
        (None, _, Outcome::TryAgain) => job.finish(Delivery::Deferred),
    }
}
