//! Tests shell completion in real shells. Cluster names come from a running daemon.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use e2e::stage::{Programs, Testbed};
use libqdevice::base::RingId;
use std::ffi::OsStr;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

const ALL: &str = env!("CARGO_BIN_EXE_loopback-demo");

/// Directory with a fake `corosync-qnetd-tool` that logs its arguments. It comes first in `PATH`.
struct Tool(tempfile::TempDir);

impl Tool {
    /// Creates a tool that runs this line of shell code.
    fn running(line: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let tool = dir.path().join("corosync-qnetd-tool");
        let log = dir.path().join("calls");
        let text = format!("#!/bin/sh\necho \"$@\" >> {}\n{line}\n", log.display());
        bed::script::install(&tool, 0o755, &text);
        Self(dir)
    }

    /// Runs a script in a shell and returns its stdout. `None` if the shell is not installed.
    fn in_shell(&self, shell: &[&str], script: &str) -> Option<String> {
        let path = std::env::var("PATH").unwrap();
        if bed::skip::without(&shell[..1]) {
            return None;
        }
        // A shell that waits for more input must not block the tests.
        let mut command = Command::new("timeout");
        command
            .arg("60")
            .args(shell)
            .args(["-c", script])
            .env("PATH", format!("{}:{path}", self.0.path().display()))
            .env("HOME", self.0.path())
            .env("TERM", "dumb")
            .current_dir(self.0.path())
            .stdin(Stdio::null());
        let output = command.output().unwrap();
        Some(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Returns the completions of `prefix` after these words.
    fn completions(&self, shell: &str, words: &[&str], prefix: &str) -> Option<Vec<String>> {
        let [bash, fish] = ["bash/corosync-qnetd-tool", "fish/corosync-qnetd-tool.fish"].map(file);
        let line = words.join(" ");
        let last = words.last().unwrap();
        let text = if shell == "bash" {
            let script = format!(
                "source {bash}; COMP_WORDS=({line} '{prefix}'); COMP_CWORD={}; \
                 $(complete -p corosync-qnetd-tool | sed 's/.*-F \\([^ ]*\\).*/\\1/') \
                 corosync-qnetd-tool '{prefix}' {last}; printf '%s\\n' \"${{COMPREPLY[@]}}\"",
                words.len()
            );
            self.in_shell(&["bash", "--norc"], &script)?
        } else {
            let script = format!("source {fish}; complete -C '{line} {prefix}'");
            self.in_shell(&["fish", "--no-config"], &script)?
        };
        let word = |line: &str| line.split('\t').next().unwrap_or_default().to_owned();
        Some(text.lines().map(word).collect())
    }

    /// Types text into an interactive zsh. Returns the calls that the tool logged.
    fn typed_in_zsh(&self, typed: &str) -> Option<String> {
        let completion = file("zsh/_corosync-qnetd-tool");
        let functions = Path::new(&completion).parent().unwrap();
        let script = format!(
            "zmodload zsh/zpty; zpty shell zsh -f -i; zpty -w shell 'fpath=({} $fpath); autoload -Uz compinit; \
             compinit -u -D'; zpty -n -w shell $'{typed}\\nexit\\n'; \
             while zpty -r shell line; do print -r -- $line; done",
            functions.display()
        );
        self.in_shell(&["zsh", "-f"], &script)?;
        Some(fs::read_to_string(self.0.path().join("calls")).unwrap_or_default())
    }
}

fn file(name: &str) -> String {
    let completions = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../completions");
    completions
        .join(name)
        .canonicalize()
        .unwrap()
        .display()
        .to_string()
}

#[test]
fn completes_names_of_known_clusters() {
    let mut testbed = Testbed::new(Programs {
        arbiter: vec![ALL.into(), "qnetd".into()],
        node: vec![env!("CARGO_BIN_EXE_fake-node").into()],
        timeout: None,
    })
    .unwrap();
    testbed.start_arbiter().unwrap();
    for id in [1, 2] {
        testbed.start_node(id, &[1, 2], &[]).unwrap();
        testbed.send_event(id, "ring 1/4 sees 1 2").unwrap();
    }
    testbed
        .until_cast(&[1, 2], RingId::new(1, 4), true)
        .unwrap();
    let socket = testbed.arbiter_socket();
    let ask = format!("exec {ALL} qnetd-tool -p {} \"$@\"", socket.display());
    let tool = Tool::running(&ask);
    let words = ["corosync-qnetd-tool", "-l", "-c"];
    for shell in ["bash", "fish"] {
        if let Some(completions) = tool.completions(shell, &words, "lo") {
            assert_eq!(completions, ["loopback"], "{shell}");
        }
    }
    for (command, prefix, name) in [
        ("explain", "lo", "loopback"),
        ("take-over", "lo", "loopback"),
        ("what-if", "node2", "node2"),
    ] {
        for shell in ["bash", "fish"] {
            if let Some(completions) =
                tool.completions(shell, &["corosync-qnetd-tool", command], prefix)
            {
                assert_eq!(completions, [name], "{shell} {command}");
            }
        }
    }
    if let Some(calls) = tool.typed_in_zsh("corosync-qnetd-tool hist\\tlo\\t") {
        assert!(
            calls.lines().any(|call| call == "history loopback"),
            "{calls}"
        );
    }
    if let Some(calls) = tool.typed_in_zsh("corosync-qnetd-tool -v -c lo\\t -l") {
        assert!(
            calls.lines().any(|call| call == "-v -c loopback -l"),
            "{calls}"
        );
    }
}

#[test]
fn completes_long_options() {
    let tool = Tool::running("exit 3");
    for shell in ["bash", "fish"] {
        if let Some(completions) = tool.completions(shell, &["corosync-qnetd-tool", "-v"], "--prom")
        {
            assert_eq!(completions, ["--prometheus"], "{shell}");
        }
    }
    if let Some(calls) = tool.typed_in_zsh("corosync-qnetd-tool -v --prom\\t\\t") {
        assert_eq!(calls.trim_end(), "-v --prometheus");
    }
}

#[test]
fn skips_cluster_names_with_shell_syntax() {
    let names = [
        "$(touch one)",
        "`touch two`",
        ";touch three;",
        "*",
        "good-1",
    ];
    let lines: String = names.map(|name| format!("Cluster \"{name}\":\n")).concat();
    let tool = Tool::running(&format!("cat <<'END'\n{lines}END"));
    let words = ["corosync-qnetd-tool", "-l", "-c"];
    for shell in ["bash", "fish"] {
        if let Some(completions) = tool.completions(shell, &words, "") {
            assert_eq!(completions, ["good-1"], "{shell}");
        }
    }
    if let Some(calls) = tool.typed_in_zsh("corosync-qnetd-tool -v -c \\t -l") {
        assert!(
            calls.lines().any(|call| call == "-v -c good-1 -l"),
            "{calls}"
        );
    }
    let entries = fs::read_dir(tool.0.path())
        .unwrap()
        .map(|entry| entry.unwrap().file_name());
    let made: Vec<_> = entries
        .filter(|name| {
            ["one", "two", "three"]
                .map(OsStr::new)
                .contains(&name.as_os_str())
        })
        .collect();
    assert!(made.is_empty(), "{made:?}");
}
