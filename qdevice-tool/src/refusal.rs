//! The reason why a command cannot go on, with the steps that let it.

use libqdevice::certs::host_text;
use libqdevice::client::ClientConfig;
use libqdevice::report::fix::{Fix, Place, Step};

/// An error whose fix the doctor can propose in place of the command.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reason}. Fix: {fix}")]
pub(crate) struct Refusal {
    pub(crate) reason: String,
    pub(crate) fix: Fix,
}

impl Refusal {
    /// The fix ends with a repetition of the command.
    pub(crate) fn new(reason: impl Into<String>, fix: impl Into<Fix>) -> Self {
        let (reason, mut fix) = (reason.into(), fix.into());
        if !fix.steps().contains(&Step::AgainOnEveryNode) {
            fix = fix.then([Step::Again]);
        }
        Self { reason, fix }
    }
}

impl From<anyhow::Error> for Refusal {
    fn from(error: anyhow::Error) -> Self {
        error
            .downcast()
            .unwrap_or_else(|other| Self::new(format!("{other:#}"), "correct that"))
    }
}

pub(crate) const START_COROSYNC: Step = Step::Run("systemctl start corosync", Place::Here);

/// Returns the step that gives nodes a certificate of their present arbiter.
pub(crate) fn enrol(config: &ClientConfig, place: Place) -> Step {
    Step::Enrol {
        words: [&token_words(config)[..], &["--add".to_owned()]].concat(),
        place,
        algorithm: None,
    }
}

/// Returns the arguments for a token of this cluster. With another name of the server in it, `join` would change the arbiter.
pub(crate) fn token_words(config: &ClientConfig) -> [String; 3] {
    let servers = config.each_server();
    let host = servers.first().map_or(&config.host, |first| &first.host);
    let cluster = config.cluster_name.to_text().0;
    [cluster, "--host".to_owned(), host_text(host, config.port)]
}

/// Returns a [`Refusal`] as the error of a command.
pub(crate) fn refuse<T>(reason: impl Into<String>, fix: impl Into<Fix>) -> anyhow::Result<T> {
    Err(Refusal::new(reason, fix).into())
}
