use libqdevice::report::{HookReport, HookRun, HooksReport};
use qdevice_health::events::EventKind;
use std::path::PathBuf;

/// Forgets the hooks that no longer run.
pub(super) fn retain(report: &mut HooksReport, hooks: &[PathBuf]) {
    report
        .hooks
        .retain(|known, _| hooks.iter().any(|hook| hook.to_string_lossy() == *known));
}

/// Stores how these hooks have ended.
pub(super) fn store(report: &mut HooksReport, runs: impl IntoIterator<Item = (PathBuf, HookRun)>) {
    for (hook, last) in runs {
        let hook = hook.display().to_string();
        let is_cured = |failure: &HookRun| {
            last.event == failure.event || last.event == EventKind::HookTest.name()
        };
        let failure = if last.error.is_some() {
            Some(last.clone())
        } else {
            let failure = report.hooks.remove(&hook).and_then(|one| one.failure);
            failure.filter(|failure| !is_cured(failure))
        };
        report.hooks.insert(hook, HookReport { last, failure });
    }
}
