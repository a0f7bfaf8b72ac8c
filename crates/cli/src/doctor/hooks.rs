//! The hooks in the doctors, and the command `test-hooks` of both tools.

use super::output::Report;
use super::unknown::no_permission;
use crate::cli::Context;
use crate::tool::Exit;
use crate::words;
use libqdevice::report::{Code, HookReport, HookRun, HooksReport};
use qdevice_health::checks::Finding;
use qdevice_health::events::EventKind;
use qdevice_health::fix::by_hand;
use qdevice_system::answer::Source;
use qdevice_system::clock;
use qdevice_system::ipc::QdeviceJson;
use qdevice_system::notify::hooks;
use std::env;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, TcpStream};
use std::path::Path;
use std::time::Duration;

/// Lists the hooks in a directory that run, and those that do not. `tool` is the name of the
/// daemon's tool.
pub fn check_hooks(directory: &Path, tool: &str, socket: &Path) -> Vec<Finding> {
    // Both daemons take the same request. A stopped one says nothing about its hooks.
    let ask = || Source::at(socket).read(&QdeviceJson::Hooks.line()).ok();
    let has_server = || has_mail_server(tool, hooks::SEARCH_PATH, SMTP_PORT);
    describe_hooks(directory, tool, ask, has_server)
}

/// Whether the supplied mail hook has a `sendmail`, or a server that the arbiter's sandbox lets it
/// use instead.
fn has_mail_server(tool: &str, search_path: &str, smtp_port: u16) -> bool {
    let server = (Ipv4Addr::LOCALHOST, smtp_port).into();
    let listens = || TcpStream::connect_timeout(&server, Duration::from_secs(1)).is_ok();
    env::split_paths(search_path).any(|directory| directory.join("sendmail").is_file())
        || (tool == "corosync-qnetd-tool" && listens())
}

const SMTP_PORT: u16 = 25;

/// Identifies the supplied mail hook and its copies. Other mail hooks may need no mail server.
const MAIL_HOOK_LINE: &str = r#"exec "/usr/libexec/corosync-$COROSYNC_EVENT_SOURCE-mail""#;

/// Lets the daemon run its hooks for the event `hook-test`, and prints how they have ended.
pub fn test_hooks(context: &Context) -> Exit {
    let report: HooksReport = match context.daemon().read(&QdeviceJson::TestHooks.line()) {
        Ok(report) => report,
        Err(fault) => return context.tool.failed(&fault),
    };
    let directory = Path::new(&report.path);
    let tool = context.tool.name;
    // The mail hook has just said itself whether it has a mail server.
    let mut findings = describe_hooks(directory, tool, || Some(report.clone()), || true);
    if report.hooks.is_empty() {
        let remedy = format!("put an executable file into {}", directory.display());
        findings.push(Finding::error(
            Code::HookFailed,
            "No hook has run",
            by_hand(remedy),
        ));
    }
    Report::new(clock::heading("hook-test"), findings).print(context.format)
}

fn describe_hooks(
    directory: &Path,
    tool: &str,
    ask_daemon: impl FnOnce() -> Option<HooksReport>,
    has_mail_server: impl Fn() -> bool,
) -> Vec<Finding> {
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
        Finding::error(Code::HookRefused, refusal.text, by_hand(remedy))
    });
    let report = if found.hooks.is_empty() {
        None
    } else {
        ask_daemon()
    };
    let runs = found.hooks.iter().map(|hook| {
        let needs_server = hooks::has_line(hook, MAIL_HOOK_LINE);
        let hook = hook.display().to_string();
        if needs_server && !has_mail_server() {
            return Finding::warning(
                Code::HookFailed,
                format!("Hook {hook} cannot send email, because this host has no mail server"),
                by_hand(format!(
                    "install a mail server such as Postfix or Exim, and run {tool} test-hooks"
                )),
            );
        }
        match report.as_ref().map(|report| report.hooks.get(&hook)) {
            Some(Some(results)) => describe_results(&hook, results, tool),
            Some(None) => Finding::ok(format!("Hook {hook} has not run since the daemon started")),
            None => Finding::ok(format!("Hook {hook} is installed")),
        }
    });
    let skipped = found.skipped.into_iter().map(Finding::ok);
    refused.chain(runs).chain(skipped).collect()
}

fn describe_results(hook: &str, results: &HookReport, tool: &str) -> Finding {
    let when = |run: &HookRun| {
        let ago = words::ago(run.ended_at_ms, clock::wall_moment(clock::now()));
        format!("event {}, {ago} ago", run.event)
    };
    let run = results.failure.as_ref().unwrap_or(&results.last);
    let mut details = format!("({})", when(run));
    if let Some(output) = &run.output {
        details = format!("{details}. {}", output.trim_end_matches('.'));
    }
    match &run.error {
        Some(error) => {
            let remedy = match run.output {
                Some(_) => {
                    format!("fix the problem that the hook reports, and run {tool} test-hooks")
                }
                None => format!(
                    "repair the hook, and run {tool} test-hooks. For the supplied email hook, journalctl -t corosync-mail shows the reason"
                ),
            };
            Finding::warning(
                Code::HookFailed,
                format!("{error} {details}"),
                by_hand(remedy),
            )
        }
        // A relay can still reject a mail that the local server has accepted.
        None if run.event == EventKind::HookTest.name() => Finding::ok(format!(
            "Hook {hook} succeeded {details}. The test cannot tell whether a message was delivered, so check that yourself"
        )),
        None => Finding::ok(format!("Hook {hook} succeeded {details}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_hooks_that_run_and_others() {
        // Root must own the hooks.
        if bed::skip::without_root() {
            return;
        }
        let dir = tempfile::tempdir().unwrap();
        for (name, mode) in [("mail", 0o755), ("mail.bak", 0o755), ("open", 0o777)] {
            bed::script::install(&dir.path().join(name), mode, "#!/bin/sh\n");
        }
        let found = describe_hooks(dir.path(), "tool", || None, || false);
        let texts: Vec<&str> = found.iter().map(|finding| &*finding.text).collect();
        let [refused, runs, skipped] = texts[..] else {
            panic!("{texts:?}");
        };
        assert!(refused.contains("/open: it must be owned"), "{refused}");
        assert!(runs.ends_with("/mail is installed"), "{runs}");
        assert!(skipped.contains("/mail.bak: its name"), "{skipped}");
        assert_eq!(found[0].code, Code::HookRefused);
        bed::script::apply(found[0].remedy.as_deref());
        let codes: Vec<Code> = describe_hooks(dir.path(), "tool", || None, || false)
            .iter()
            .map(|one| one.code)
            .collect();
        assert_eq!(codes, [Code::Passed; 3]);
    }

    #[test]
    fn mail_hook_without_mail_server_is_a_warning() {
        if bed::skip::without_root() {
            return;
        }
        let dir = tempfile::tempdir().unwrap();
        let hook = include_str!("../../../../dist/mail-hook");
        bed::script::install(&dir.path().join("mail"), 0o755, hook);
        let code = |has_server| describe_hooks(dir.path(), "tool", || None, || has_server)[0].code;
        assert_eq!([code(false), code(true)], [Code::HookFailed, Code::Passed]);
    }

    #[test]
    fn only_the_arbiter_can_do_without_sendmail() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().to_str().unwrap();
        let can_send = |port| {
            ["corosync-qnetd-tool", "corosync-qdevice-tool"]
                .map(|tool| has_mail_server(tool, path, port))
        };
        let refusing = bed::refusing::RefusingPort::reserve();
        let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        assert_eq!(can_send(refusing.address().port()), [false, false]);
        assert_eq!(can_send(server.local_addr().unwrap().port()), [true, false]);
        bed::script::install(&dir.path().join("sendmail"), 0o755, "#!/bin/sh\n");
        assert_eq!(can_send(refusing.address().port()), [true, true]);
    }
}
