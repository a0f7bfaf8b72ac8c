//! Parser for `qdevice/tests/cmap/keys.txt` and for the output of the daemons.

/// Tested values of one key.
#[derive(Debug)]
pub(crate) struct Block {
    pub(crate) key: String,
    pub(crate) place: Place,
    pub(crate) programs: Programs,
    pub(crate) with: Vec<(String, Value)>,
    pub(crate) settings: String,
    pub(crate) rows: Vec<Row>,
}

/// Programs to test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Programs {
    /// Both programs. They must give the same result.
    Both,
    /// Only our program, because the C program gives another result or crashes.
    Ours,
}

/// Where the key is set: in cmap or in corosync.conf.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Place {
    Cmap,
    File,
}

/// Value of a key, and the expected result.
#[derive(Debug)]
pub(crate) struct Row {
    pub(crate) value: Value,
    pub(crate) ends: Ends,
    /// Expected lines of the status.
    pub(crate) shows: Vec<String>,
}

#[derive(Debug)]
pub(crate) enum Value {
    Absent,
    Text(String),
    /// Type of the cmap key, such as `u32`, and its number.
    Number(String, String),
}

/// Result of a start.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Ends {
    /// The program starts and logs these lines, each with level and text.
    Starts(Vec<String>),
    /// The program starts and logs debug messages.
    StartsWithDebug,
    /// The program exits with status 1 and logs these lines.
    Fails(Vec<String>),
}

impl Ends {
    /// Whether `seen` matches this expected result.
    pub(crate) fn describes(&self, seen: &Self) -> bool {
        match (self, seen) {
            (Self::Fails(written), Self::Fails(seen)) => {
                written.len() == seen.len() && written.iter().zip(seen).all(|(w, s)| is_like(w, s))
            }
            (written, seen) => written == seen,
        }
    }
}

fn is_like(written: &str, seen: &str) -> bool {
    written
        .strip_suffix(" ...")
        .map_or(written == seen, |start| seen.starts_with(start))
}

pub(crate) fn read(text: &str) -> Vec<Block> {
    let mut blocks: Vec<Block> = Vec::new();
    for line in text.lines().map(str::trim_end) {
        let (word, rest) = line.split_once(' ').unwrap_or((line, ""));
        match word {
            "#" | "" if !line.starts_with("  ") => {}
            "key" | "file" => blocks.push(block(word, rest)),
            "with" => {
                let (key, value) = rest.split_once(' ').expect("a key and a value");
                let value = read_value(value);
                last(&mut blocks).with.push((key.to_owned(), value));
            }
            "setting" => rest.clone_into(&mut last(&mut blocks).settings),
            _ => {
                let (value, outcome) = line.trim().rsplit_once(" -> ").expect("an outcome");
                let mut parts = outcome.split(" | ");
                let row = Row {
                    value: read_value(value.trim()),
                    ends: read_ends(parts.next().expect("split gives one")),
                    shows: parts.map(str::to_owned).collect(),
                };
                last(&mut blocks).rows.push(row);
            }
        }
    }
    blocks
}

fn block(word: &str, rest: &str) -> Block {
    let (key, mark) = rest.split_once(' ').unwrap_or((rest, ""));
    Block {
        key: key.to_owned(),
        place: if word == "key" {
            Place::Cmap
        } else {
            Place::File
        },
        programs: match mark.split(' ').next() {
            Some("ours") => Programs::Ours,
            _ => Programs::Both,
        },
        with: Vec::new(),
        settings: String::new(),
        rows: Vec::new(),
    }
}

fn last(blocks: &mut [Block]) -> &mut Block {
    blocks.last_mut().expect("a key comes first")
}

fn read_value(text: &str) -> Value {
    if text == "absent" {
        return Value::Absent;
    }
    let quoted = text
        .strip_prefix('"')
        .and_then(|text| text.strip_suffix('"'));
    if let Some(text) = quoted {
        return Value::Text(text.to_owned());
    }
    let (kind, number) = text.split_once(' ').expect("a type and a number");
    Value::Number(kind.to_owned(), number.to_owned())
}

fn read_ends(text: &str) -> Ends {
    match text {
        "starts" => return Ends::Starts(Vec::new()),
        "starts with debug" => return Ends::StartsWithDebug,
        _ => {}
    }
    let lines: Vec<(&str, &str)> = text
        .split(" & ")
        .map(|line| line.split_once(": ").expect("a level and a text"))
        .collect();
    let as_logged =
        |(level, text): &(&str, &str)| format!("{} {text}", level.trim_end_matches(" and starts"));
    let written = lines.iter().map(as_logged).collect();
    match lines[0].0 {
        "error" | "crit" => Ends::Fails(written),
        _ => Ends::Starts(written),
    }
}

/// Determines the result of a start from the output. `ended` is `None` while the daemon runs.
pub(crate) fn parse_output(output: &str, ended: Option<std::process::ExitStatus>) -> Ends {
    // Skip the time: three words. The level follows.
    let lines = output.lines().filter_map(|line| {
        let mut words = line.splitn(4, ' ');
        let line = words.nth(3)?;
        let (level, text) = line.split_once(' ')?;
        // The C program writes a line in pieces, and its worker may write in between.
        LEVELS.contains(&level).then(|| (level, text.trim_start()))
    });
    let (debug, lines): (Vec<_>, Vec<_>) = lines.partition(|(level, _)| *level == "debug");
    let lines: Vec<String> = lines
        .into_iter()
        .filter(|(_, text)| !EXPECTED.iter().any(|start| text.starts_with(start)))
        .map(|(level, text)| format!("{level} {text}"))
        .collect();
    match ended {
        None if !debug.is_empty() && lines.is_empty() => Ends::StartsWithDebug,
        None => Ends::Starts(lines),
        Some(status) if status.code() == Some(1) => Ends::Fails(lines),
        Some(status) => Ends::Fails(vec![format!("{status}: {output}")]),
    }
}

const LEVELS: [&str; 8] = [
    "emerg", "alert", "crit", "error", "warning", "notice", "info", "debug",
];

/// Log lines to ignore, because they do not depend on the configuration. Only their beginning is
/// compared.
const EXPECTED: [&str; 9] = [
    "This daemon was stalled",
    "Can't connect to qnetd host",
    "Can't initialize non blocking client connection",
    "Connect timeout",
    "Shutdown requested",
    "Vote changed",
    "worker: process",
    // The reason is in the line before.
    "Algorithm init failed",
    "algo-test:",
];

/// Whether a line of the status can change without a change of the configuration.
pub(crate) fn changes_by_itself(line: &str) -> bool {
    [
        "Last poll call:",
        "Poll timer running:",
        "Ring ID:",
        "State:",
        "Heuristics result:",
        "Quorate:",
    ]
    .iter()
    .any(|start| line.starts_with(start))
}
