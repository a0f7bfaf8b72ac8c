//! File with the results of outages: one line of JSON for each run.

use super::outage::{Effect, Outage};
use crate::program::Pairing;
use anyhow::{Context as _, Result};
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

/// Result of one run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Run {
    pub(super) fault: String,
    pub(super) seconds: f64,
    pub(super) active: u32,
    pub(super) pairing: String,
    /// `-S` settings of the nodes.
    pub(super) settings: Vec<String>,
    /// Seconds without service. `None` if the service never stopped.
    pub(super) down: Option<f64>,
    pub(super) active_fenced: bool,
    pub(super) passive_fenced: bool,
}

impl Run {
    pub(super) fn new(
        outage: Outage<'_>,
        pairing: Pairing,
        settings: Vec<String>,
        effect: Effect,
    ) -> Self {
        let seconds = |time: Duration| (time.as_secs_f64() * 100.0).round() / 100.0;
        Self {
            fault: outage.fault.name().to_owned(),
            seconds: seconds(outage.length),
            active: outage.active,
            pairing: pairing.to_string(),
            settings,
            down: effect.down.map(seconds),
            active_fenced: effect.active_fenced,
            passive_fenced: effect.passive_fenced,
        }
    }

    pub(super) fn append_to(&self, path: &Path) -> Result<()> {
        // One write, because several runs may end at the same time.
        let line = serde_json::to_string(self)? + "\n";
        File::options()
            .create(true)
            .append(true)
            .open(path)
            .and_then(|mut file| file.write_all(line.as_bytes()))
            .with_context(|| path.display().to_string())
    }
}
