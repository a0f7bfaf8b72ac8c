//! Tests the output of the tools with running daemons.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod health;
mod history;
mod json;
mod metrics;
mod nagios;
mod watch;

use bed::schema::Schema;
use e2e::stage::{Programs, Testbed};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::Command;

pub(crate) const ALL: &str = env!("CARGO_BIN_EXE_loopback-demo");

pub(crate) fn testbed(arbiter: Vec<PathBuf>) -> Testbed {
    Testbed::new(Programs {
        arbiter,
        node: vec![env!("CARGO_BIN_EXE_fake-node").into()],
        timeout: Some(4_000),
    })
    .unwrap()
}

pub(crate) fn our_testbed() -> Testbed {
    testbed(vec![ALL.into(), "qnetd".into()])
}

/// Runs a tool. Returns its stdout, stderr and exit code.
pub(crate) fn tool(name: &str, socket: &Path, args: &[&str]) -> (String, String, Option<i32>) {
    let mut command = Command::new(ALL);
    command.arg(name).arg("-p").arg(socket).args(args);
    command.env("COLUMNS", "110");
    let output = command.output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (
        text(output.stdout),
        text(output.stderr),
        output.status.code(),
    )
}

/// Returns the output of the arbiter's tool.
pub(crate) fn server(testbed: &Testbed, args: &[&str]) -> String {
    let (out, err, code) = tool("qnetd-tool", &testbed.arbiter_socket(), args);
    assert_eq!((err.as_str(), code), ("", Some(0)), "{args:?}: {out}");
    out
}

/// Returns the output of a node's tool.
pub(crate) fn node(testbed: &Testbed, id: u32, args: &[&str]) -> String {
    let (out, err, code) = tool("qdevice-tool", &testbed.node_socket(id), args);
    assert_eq!((err.as_str(), code), ("", Some(0)), "{args:?}: {out}");
    out
}

pub(crate) fn json(text: &str) -> Value {
    let report = serde_json::from_str(text).unwrap();
    Schema::strict().check(&report).unwrap();
    report
}
