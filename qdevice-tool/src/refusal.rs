//! The reason why a command cannot go on, with the steps that let it.

use libqdevice::base::host_text;
use libqdevice::client::ClientConfig;
use qdevice_health::fix::{IntoFix, Place, Step, by_hand};
use qdevice_system::problem::Problem;

/// Returns a problem whose fix the doctor can propose in place of the command. It ends with a
/// repetition of the command.
pub(crate) fn refusal(reason: impl Into<String>, fix: impl IntoFix) -> Problem {
    let reason = reason.into();
    let mut fix = fix.into();
    if !fix.steps().contains(&Step::AgainOnEveryNode) {
        fix = fix.then([Step::Again]);
    }
    Problem { reason, fix }
}

/// Returns the [`refusal`] in an error. Any other error becomes the reason of a new one, also with
/// a fix of its own.
pub(crate) fn refusal_of(error: anyhow::Error) -> Problem {
    let repeats = |step: &Step| matches!(step, Step::Again | Step::AgainOnEveryNode);
    match error.downcast_ref::<Problem>() {
        Some(problem) if problem.fix.steps().iter().any(repeats) => problem.clone(),
        Some(_) | None => refusal(format!("{error:#}"), by_hand("correct this problem")),
    }
}

pub(crate) const DOCTOR: Step = Step::Run("corosync-qdevice-tool doctor", Place::Here);

pub(crate) const START_COROSYNC: Step = Step::Run("systemctl start corosync", Place::Here);

/// Returns the step that gives nodes a certificate of their present arbiter.
pub(crate) fn enrol(config: &ClientConfig, place: Place) -> Step {
    Step::Enrol {
        words: [&token_words(config)[..], &["--add".to_owned()]].concat(),
        place,
        algorithm: None,
    }
}

/// Returns the arguments for a token of this cluster. With another name of the server in it, `join`
/// would change the arbiter.
pub(crate) fn token_words(config: &ClientConfig) -> [String; 3] {
    let servers = config.each_server();
    let host = servers.first().map_or(&config.host, |first| &first.host);
    let cluster = config.cluster_name.to_text().0;
    [cluster, "--host".to_owned(), host_text(host, config.port)]
}

/// Returns a [`refusal`] as the error of a command.
pub(crate) fn refuse<T>(reason: impl Into<String>, fix: impl IntoFix) -> anyhow::Result<T> {
    Err(refusal(reason, fix).into())
}
