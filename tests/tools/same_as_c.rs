//! Compares a tool with the C program of the same name. The tests of both tools include this file.

use std::process::{Command, Output};

/// Compares stdout, stderr and exit code for every list of arguments.
///
/// Our usage text has one more line, which names `--help`.
pub(crate) fn compare(ours: &str, theirs: &str, command_lines: &[&[&str]]) {
    if test_support::skip::without(&[theirs]) {
        return;
    }
    for args in command_lines {
        let mut expected = result(&run(theirs, args));
        if expected.0.starts_with("usage: ") {
            let name = theirs.rsplit('/').next().unwrap_or_default();
            expected
                .0
                .extend(["Try '", name, " --help' for more information.\n"]);
        }
        assert_eq!(result(&run(ours, args)), expected, "arguments {args:?}");
    }
}

fn run(program: &str, args: &[&str]) -> Output {
    Command::new(program)
        .args(args)
        .output()
        .expect("a tool can be started")
}

/// Returns stdout, stderr without the path of the program, and the exit code.
fn result(output: &Output) -> (String, String, Option<i32>) {
    let name = |line: &str| match line.split_once(": ") {
        Some((program, rest)) => format!("{}: {rest}\n", program.rsplit('/').next().unwrap_or("")),
        None => format!("{line}\n"),
    };
    (
        String::from_utf8_lossy(&output.stdout).into_owned(),
        String::from_utf8_lossy(&output.stderr)
            .lines()
            .map(name)
            .collect(),
        output.status.code(),
    )
}
