use super::Moment;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Reply to the requests `json hooks` and `json test-hooks`: how the hooks have ended since the
/// start of the daemon.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct HooksReport {
    /// Setting `event_hook` of the daemon.
    pub path: String,
    /// Hooks that have run, by path.
    pub hooks: BTreeMap<String, HookReport>,
}

/// Results of one hook.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HookReport {
    pub last: HookRun,
    /// Last failure, until the hook succeeds for the same event or in a test. A hook also succeeds
    /// for the events that it ignores.
    pub failure: Option<HookRun>,
}

/// One run of a hook.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HookRun {
    /// Name of the event.
    pub event: String,
    pub ended_at_ms: Moment,
    /// Why the run has failed. `None` if it has succeeded.
    pub error: Option<String>,
    /// Standard output of a hook that asks for retries. Only a test records it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub output: Option<String>,
}
