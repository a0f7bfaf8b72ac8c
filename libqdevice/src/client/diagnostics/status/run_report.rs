use crate::base::{Heuristics, Time};
use crate::report::{CommandResult, Heading, HeuristicsRun, Moment};

/// Function that converts a time of the client's clock to calendar time.
pub type Wall<'a> = &'a dyn Fn(Time) -> Moment;

/// Result of one run of the heuristics commands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunReport {
    pub run: u32,
    /// End of the run.
    pub at: Time,
    /// `Pass` if every command exited with status 0 in time.
    pub result: Heuristics,
    /// Results of the commands, sorted by name.
    pub commands: Vec<CommandResult>,
}

impl RunReport {
    /// Returns the text of `corosync-qdevice-tool heuristics`. `wall` formats a time as local
    /// time.
    pub fn text(&self, wall: &dyn Fn(Time) -> String) -> String {
        let mut lines = vec![
            format!("Last run:\t\t{} ({})", self.run, wall(self.at)),
            format!("Result:\t\t\t{}", self.result.as_str()),
        ];
        for command in &self.commands {
            let name = &command.name;
            let outcome = command.outcome();
            let took = command.took_ms;
            lines.push(format!("Command {name}:\n    {outcome}, {took}ms"));
            lines.extend(
                command
                    .stderr
                    .iter()
                    .map(|line| format!("    stderr: {line}")),
            );
        }
        lines.join("\n") + "\n"
    }

    /// Returns the reply to the IPC command `json heuristics`. `last` is the last run, if there was
    /// one.
    pub fn report(last: Option<&Self>, heading: Heading, wall: Wall<'_>) -> HeuristicsRun {
        HeuristicsRun {
            heading,
            run: last.map(|last| last.run),
            ended_at_ms: last.map(|last| wall(last.at)),
            result: last.map_or(Heuristics::Undefined, |last| last.result),
            commands: last.map_or_else(Vec::new, |last| last.commands.clone()),
        }
    }
}

/// The last lines of a stream, in bounded memory.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LastLines {
    lines: std::collections::VecDeque<Vec<u8>>,
    unfinished: Vec<u8>,
}

impl LastLines {
    /// Adds the next bytes of the stream.
    pub fn push(&mut self, bytes: &[u8]) {
        for piece in bytes.split_inclusive(|&byte| byte == b'\n') {
            let (text, ended) = match piece.split_last() {
                Some((b'\n', text)) => (text, true),
                Some(_) | None => (piece, false),
            };
            let room = MAX_LINE_LENGTH.saturating_sub(self.unfinished.len());
            self.unfinished.extend(text.iter().take(room));
            if ended {
                let line = std::mem::take(&mut self.unfinished);
                self.keep(line);
            }
        }
    }

    /// Returns the lines, including an unfinished last one. Control characters are masked.
    pub fn finish(mut self) -> Vec<String> {
        let line = std::mem::take(&mut self.unfinished);
        self.keep(line);
        self.lines
            .into_iter()
            .map(|line| printable(&line))
            .collect()
    }

    fn keep(&mut self, line: Vec<u8>) {
        if line.is_empty() {
            return;
        }
        if self.lines.len() == MAX_LINES {
            self.lines.pop_front();
        }
        self.lines.push_back(line);
    }
}

fn printable(line: &[u8]) -> String {
    let text = String::from_utf8_lossy(line);
    text.chars()
        .map(|c| if c.is_control() && c != '\t' { '?' } else { c })
        .collect()
}

const MAX_LINES: usize = 5;
const MAX_LINE_LENGTH: usize = 256;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::CommandEnd;

    fn last(pieces: &[&str]) -> Vec<String> {
        let mut lines = LastLines::default();
        for piece in pieces {
            lines.push(piece.as_bytes());
        }
        lines.finish()
    }

    #[test]
    fn keeps_last_lines_of_split_input() {
        assert_eq!(
            last(&["1\n2\n3", "\n4\n5\n6\n", "sev", "en"]),
            ["3", "4", "5", "6", "seven"]
        );
        assert_eq!(last(&["\n\n"]), [""; 0]);
    }

    #[test]
    fn endless_line_is_truncated() {
        let mut lines = LastLines::default();
        for _ in 0..1000 {
            lines.push(&[b'x'; 1000]);
        }
        assert_eq!(lines.unfinished.len(), MAX_LINE_LENGTH);
        lines.push(b"\nend\n");
        assert_eq!(lines.finish()[1], "end");
    }

    #[test]
    fn control_characters_are_masked() {
        assert_eq!(last(&["a\x1b[2Jb\rc\td\u{9b}"]), ["a?[2Jb?c\td?"]);
    }

    #[test]
    fn text_lists_every_command() {
        let command = |name: &str, status, lines: &[&str]| CommandResult {
            name: name.into(),
            end: CommandEnd::Exited,
            status: Some(status),
            took_ms: 12,
            stderr: lines.iter().map(ToString::to_string).collect(),
            ..CommandResult::default()
        };
        let report = RunReport {
            run: 3,
            at: Time::from_millis(0),
            result: Heuristics::Fail,
            commands: vec![command("disk", 0, &[]), command("ping", 1, &["no route"])],
        };
        assert_eq!(
            report.text(&|_| "2026-01-02T03:04:05".into()),
            "Last run:\t\t3 (2026-01-02T03:04:05)\nResult:\t\t\tFail\n\
             Command disk:\n    finished with status 0, 12ms\n\
             Command ping:\n    finished with status 1, 12ms\n    stderr: no route\n"
        );
    }

    #[test]
    fn heuristics_without_run_are_undefined() {
        let heading = Heading::of("test", Moment(0));
        let report = RunReport::report(None, heading, &|at| Moment(at.as_millis()));
        assert_eq!((report.run, report.result), (None, Heuristics::Undefined));
    }
}
