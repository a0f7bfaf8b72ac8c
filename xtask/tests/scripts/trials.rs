//! One test for each trial in `tests/packages/trials.txt`.

use crate::command::Test;

const TABLE: &str = include_str!("../../../tests/packages/trials.txt");

pub(crate) fn all() -> Vec<Test> {
    let mut tests = Vec::new();
    for line in TABLE.lines() {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let words: Vec<&str> = line.split_whitespace().collect();
        let [prefix, script, trials @ ..] = &words[..] else {
            panic!("trials.txt: no script in the line {line}");
        };
        for trial in trials {
            let command = format!("exec env TRIALS={trial} tests/packages/{script}");
            tests.push(Test::new(prefix, trial, &command));
        }
    }
    tests
}
