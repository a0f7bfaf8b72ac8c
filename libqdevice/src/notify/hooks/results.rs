use crate::events::EventKind;
use crate::report::{HookReport, HookRun, HooksReport};
use std::mem::take;

/// Stores the runs of all hooks for one event. Forgets the hooks that no longer run.
pub(super) fn store(report: &mut HooksReport, runs: Vec<(String, HookRun)>) {
    let mut earlier = take(&mut report.hooks);
    for (hook, last) in runs {
        let is_cured = |failure: &HookRun| {
            last.event == failure.event || last.event == EventKind::HookTest.name()
        };
        let failure = if last.error.is_some() {
            Some(last.clone())
        } else {
            let failure = earlier.remove(&hook).and_then(|one| one.failure);
            failure.filter(|failure| !is_cured(failure))
        };
        report.hooks.insert(hook, HookReport { last, failure });
    }
}
