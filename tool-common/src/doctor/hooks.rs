use super::unknown::no_permission;
use libqdevice::notify::hooks;
use libqdevice::report::Code;
use libqdevice::report::checks::Finding;
use std::io::ErrorKind;
use std::path::Path;

/// Lists the hooks in a directory that run, and those that do not.
pub fn check_hooks(directory: &Path) -> Vec<Finding> {
    let found = hooks::installed(directory);
    let shown = directory.display();
    let refused = found.refused.into_iter().map(|refusal| {
        if refusal.error == Some(ErrorKind::PermissionDenied) {
            return no_permission(format_args!("the hooks in {shown}"));
        }
        let remedy = match refusal.command {
            Some(command) => format!("run {command}"),
            None => format!("delete the files in {shown} that you do not need"),
        };
        Finding::error(Code::HookRefused, refusal.text, remedy)
    });
    let runs = found.hooks.iter().map(|hook| {
        let hook = hook.display();
        Finding::ok(format!("Hook {hook} runs for every event"))
    });
    let skipped = found.skipped.into_iter().map(Finding::ok);
    refused.chain(runs).chain(skipped).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_hooks_that_run_and_others() {
        // Root must own the hooks.
        if test_support::skip::without_root() {
            return;
        }
        let dir = tempfile::tempdir().unwrap();
        for (name, mode) in [("mail", 0o755), ("mail.bak", 0o755), ("open", 0o777)] {
            test_support::script::install(&dir.path().join(name), mode, "#!/bin/sh\n");
        }
        let found = check_hooks(dir.path());
        let texts: Vec<&str> = found.iter().map(|finding| &*finding.text).collect();
        let [refused, runs, skipped] = texts[..] else {
            panic!("{texts:?}");
        };
        assert!(refused.contains("/open: it must be owned"), "{refused}");
        assert!(runs.ends_with("/mail runs for every event"), "{runs}");
        assert!(skipped.contains("/mail.bak: its name"), "{skipped}");
        assert_eq!(found[0].code, Code::HookRefused);
        test_support::script::apply(found[0].remedy.as_deref());
        let codes: Vec<Code> = check_hooks(dir.path()).iter().map(|one| one.code).collect();
        assert_eq!(codes, [Code::Passed; 3]);
    }
}
