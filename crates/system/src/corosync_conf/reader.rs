//! Reader of `corosync.conf`. [C: exec/coroparse.c, `parse_section`, `main_config_parser_cb`]

use super::{ConfFault, Reason};
use std::ops::Range;

/// A `corosync.conf`.
///
/// If corosync cannot parse the file, this contains the lines before the fault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CorosyncConf {
    pub(super) lines: Vec<Line>,
    pub(super) sections: Vec<Section>,
    fault: Option<ConfFault>,
}

/// Key of a `corosync.conf`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfKey<'a> {
    /// Number of the line. The first one is 1.
    pub line: usize,
    /// Name in cmap, for example `nodelist.node.0.nodeid`.
    pub name: String,
    /// Value, without the blanks around it.
    pub value: &'a [u8],
    /// Type in cmap.
    pub value_type: ValueType,
}

/// Type that corosync gives a key in cmap.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ValueType {
    Text,
    U8,
    U32,
    U64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Line {
    /// Number in the original file. 0 for a new line.
    pub(super) number: usize,
    /// All bytes, with the line end.
    pub(super) bytes: Vec<u8>,
    pub(super) item: Item,
}

/// Meaning of a line. Sections are positions in [`CorosyncConf::sections`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Item {
    /// Empty line or comment.
    Nothing,
    Start(usize),
    End(usize),
    Key(Key),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Key {
    pub(super) section: usize,
    pub(super) name: String,
    /// Position of the value in the line.
    pub(super) value: Range<usize>,
}

/// One occurrence of a section. A file may contain the same section several times.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Section {
    /// Names of this section and its parents, joined with dots.
    pub(super) path: String,
    /// Path in cmap, where some sections have a number or a name.
    cmap: String,
}

impl CorosyncConf {
    /// Maximum size of a file that the programs read. The largest clusters need about 10 KiB.
    pub const MAX_SIZE: u64 = 1024 * 1024;

    /// Parses a file.
    pub fn parse(bytes: &[u8]) -> Self {
        let mut parser = Parser {
            conf: Self {
                lines: Vec::new(),
                sections: vec![Section::default()],
                fault: None,
            },
            open: vec![0],
            nodes: 0,
        };
        let mut rest = bytes;
        while !rest.is_empty() {
            let (line, after) = rest.split_at(line_length(rest));
            match parser.item(line, after) {
                Ok(item) => parser.conf.lines.push(Line {
                    number: parser.conf.lines.len() + 1,
                    bytes: line.to_owned(),
                    item,
                }),
                Err(reason) => return parser.failed(reason),
            }
            rest = after;
        }
        match parser.open.last() {
            Some(&section) if section != 0 => {
                let reason = Reason::MissingEnd(parser.conf.sections[section].path.clone());
                let line = parser.conf.lines.len();
                parser.conf.fault.get_or_insert(ConfFault { line, reason });
            }
            Some(_) | None => {}
        }
        parser.conf
    }

    /// Returns the first fault of this file. corosync does not start with it, except for
    /// [`Reason::ChangingName`].
    pub fn fault(&self) -> Option<&ConfFault> {
        self.fault.as_ref()
    }

    /// Returns all bytes of the file.
    pub fn bytes(&self) -> Vec<u8> {
        self.lines
            .iter()
            .flat_map(|line| &line.bytes)
            .copied()
            .collect()
    }

    /// Returns all keys in file order. If a name occurs more than once, the last one applies.
    pub fn keys(&self) -> impl Iterator<Item = ConfKey<'_>> {
        self.lines.iter().filter_map(|line| {
            let Item::Key(key) = &line.item else {
                return None;
            };
            let section = &self.sections[key.section];
            Some(ConfKey {
                line: line.number,
                name: joined(&section.cmap, &key.name),
                value: &line.bytes[key.value.clone()],
                value_type: value_type(&section.path, &key.name),
            })
        })
    }

    /// Returns the key with this name that applies.
    pub fn key(&self, name: &str) -> Option<ConfKey<'_>> {
        self.keys().filter(|key| key.name == name).last()
    }

    /// Returns the value of a key as text, with invalid UTF-8 replaced.
    pub fn text(&self, name: &str) -> Option<String> {
        let key = self.key(name)?;
        Some(String::from_utf8_lossy(key.value).into_owned())
    }

    /// Returns the value of a numeric key.
    pub(super) fn number(&self, name: &str) -> Option<u32> {
        self.key(name)?.number()?.try_into().ok()
    }
}

impl Section {
    /// Creates a section whose path in cmap is the same.
    pub(super) fn named(path: &str) -> Self {
        Self {
            path: path.to_owned(),
            cmap: path.to_owned(),
        }
    }
}

impl ConfKey<'_> {
    /// Returns the value of a numeric key. `None` if the key is not numeric in cmap.
    pub fn number(&self) -> Option<u64> {
        let max = self.value_type.max()?;
        number(self.value).filter(|number| *number <= max)
    }
}

impl ValueType {
    const fn max(self) -> Option<u64> {
        match self {
            Self::Text => None,
            Self::U8 => Some(u8::MAX as u64),
            Self::U32 => Some(u32::MAX as u64),
            Self::U64 => Some(u64::MAX),
        }
    }

    const fn range(self) -> &'static str {
        match self {
            Self::Text => "text",
            Self::U8 => "a number up to 255",
            Self::U32 => "a number up to 4294967295",
            Self::U64 => "a number",
        }
    }
}

/// State of the parser between two lines.
struct Parser {
    conf: CorosyncConf,
    /// Sections that have no end yet, the outermost first.
    open: Vec<usize>,
    /// Nodes of the section `nodelist` up to here.
    nodes: usize,
}

impl Parser {
    /// Returns the meaning of a line, in the order in which corosync looks for it. `after` is the
    /// rest of the file.
    fn item(&mut self, line: &[u8], after: &[u8]) -> Result<Item, Reason> {
        let is_last = after.is_empty() && line.len() < BUFFER && !line.ends_with(b"\n");
        // C reads the line as a string, which ends at the first NUL.
        let length = line.iter().position(|byte| *byte == 0);
        let string = &line[..length.unwrap_or(line.len())];
        if string.is_empty() {
            return Ok(Item::Nothing);
        }
        let unended = match string.strip_suffix(b"\n") {
            Some(unended) => unended,
            None if is_last => string,
            None => return Err(Reason::TooLong),
        };
        let text = unended.strip_suffix(b"\r").unwrap_or(unended);
        let whole = without_blanks(text, 0..text.len());
        let content = &text[whole.clone()];
        if content.is_empty() || content[0] == b'#' {
            return Ok(Item::Nothing);
        }
        if let Some(brace) = text.iter().position(|byte| *byte == b'{') {
            let name = shown(name(&text[..brace]));
            return match (name.is_empty(), brace + 1 == whole.end) {
                (true, _) => Err(Reason::UnnamedSection),
                (false, false) => Err(Reason::TextAfterStart),
                (false, true) => self.start(&name),
            };
        }
        if let Some(colon) = text.iter().position(|byte| *byte == b':') {
            let value = without_blanks(text, colon + 1..whole.end.max(colon + 1));
            return self.key(&shown(name(&text[..colon])), text, value);
        }
        match content {
            b"}" => self.end(),
            _ if content.contains(&b'}') => Err(Reason::TextBesideEnd),
            _ => Err(Reason::NoKey(shown(content))),
        }
    }

    fn start(&mut self, name: &str) -> Result<Item, Reason> {
        let parent = &self.conf.sections[self.current()];
        let path = joined(&parent.path, name);
        if parent.path.len() + 1 + name.len() > MAX_NAME {
            return Err(Reason::BadName(path));
        }
        let cmap = match &*path {
            "nodelist" => {
                self.nodes = 0;
                path.clone()
            }
            "nodelist.node" => format!("{path}.{}", self.nodes),
            "totem.interface" => format!("{path}.0"),
            _ => joined(&parent.cmap, name),
        };
        let section = self.conf.sections.len();
        self.conf.sections.push(Section { path, cmap });
        self.open.push(section);
        Ok(Item::Start(section))
    }

    fn end(&mut self) -> Result<Item, Reason> {
        let section = self.current();
        if section == 0 {
            return Err(Reason::UnexpectedEnd);
        }
        self.open.pop();
        if self.conf.sections[section].path == "nodelist.node" {
            self.nodes += 1;
        }
        Ok(Item::End(section))
    }

    fn key(&mut self, name: &str, line: &[u8], value: Range<usize>) -> Result<Item, Reason> {
        let section = self.current();
        let found = &mut self.conf.sections[section];
        let path = joined(&found.path, name);
        let is_valid = |byte: u8| byte.is_ascii_alphanumeric() || b"._-/:".contains(&byte);
        let length = found.path.len() + 1 + name.len();
        if name.is_empty() || path.len() < 3 || length > MAX_NAME || !path.bytes().all(is_valid) {
            return Err(Reason::BadName(path));
        }
        let text = &line[value.clone()];
        let value_type = value_type(&found.path, name);
        if let Some(max) = value_type.max() {
            if number(text).is_none_or(|number| number > max) {
                return Err(Reason::NotANumber {
                    key: path,
                    value: shown(text),
                    range: value_type.range(),
                });
            }
        }
        if matches!(
            &*path,
            "totem.interface.linknumber" | "logging.logger_subsys.subsys"
        ) {
            found.cmap = joined(&found.path, &shown(text));
        }
        if path == "totem.cluster_name" && line.get(value.end) == Some(&NO_BREAK_SPACE) {
            let text = String::from_utf8_lossy(&line[value.start..=value.end]);
            let fault = ConfFault {
                line: self.conf.lines.len() + 1,
                reason: Reason::ChangingName(text.escape_debug().to_string()),
            };
            self.conf.fault.get_or_insert(fault);
        }
        Ok(Item::Key(Key {
            section,
            name: name.to_owned(),
            value,
        }))
    }

    fn current(&self) -> usize {
        self.open.last().copied().unwrap_or(0)
    }

    fn failed(mut self, reason: Reason) -> CorosyncConf {
        let line = self.conf.lines.len() + 1;
        self.conf.fault.get_or_insert(ConfFault { line, reason });
        self.conf
    }
}

/// Returns how many bytes corosync reads as one line.
fn line_length(bytes: &[u8]) -> usize {
    let longest = &bytes[..bytes.len().min(BUFFER)];
    let end = longest.iter().position(|byte| *byte == b'\n');
    end.map_or(longest.len(), |end| end + 1)
}

/// Removes blanks at both ends of a part of a line.
fn without_blanks(line: &[u8], part: Range<usize>) -> Range<usize> {
    let is_text = |byte: &u8| !BLANKS.contains(byte);
    let start = line[part.clone()].iter().position(is_text);
    let end = line[part.clone()].iter().rposition(is_text);
    match (start, end) {
        (Some(start), Some(end)) => part.start + start..part.start + end + 1,
        _ => part.end..part.end,
    }
}

/// Removes blanks around the name of a section or key, and colons after it.
fn name(text: &[u8]) -> &[u8] {
    let mut name = &text[without_blanks(text, 0..text.len())];
    while let [start @ .., last] = name {
        if start.is_empty() || !(BLANKS.contains(last) || *last == b':') {
            break;
        }
        name = start;
    }
    name
}

pub(super) fn joined(path: &str, name: &str) -> String {
    if path.is_empty() {
        name.to_owned()
    } else {
        format!("{path}.{name}")
    }
}

fn shown(text: &[u8]) -> String {
    String::from_utf8_lossy(text).into_owned()
}

/// Parses a number like C's `strtoll`, which ignores white space before it.
fn number(text: &[u8]) -> Option<u64> {
    let text = std::str::from_utf8(text)
        .ok()?
        .trim_start_matches([' ', '\t', '\n', '\x0b', '\x0c', '\r']);
    text.parse().ok()
}

/// Returns the type of a key in cmap.
///
/// Covers the sections that a quorum device depends on, and section `totem`.
fn value_type(section: &str, name: &str) -> ValueType {
    let (bytes, words): (&[&str], &[&str]) = match section {
        "quorum" => (&QUORUM_U8, &QUORUM_U32),
        "quorum.device" => (&["master_wins"], &["timeout", "sync_timeout", "votes"]),
        "nodelist.node" => (&[], &["nodeid", "quorum_votes"]),
        "totem" if name == "config_version" => return ValueType::U64,
        "totem" => (&[], &TOTEM_U32),
        _ => (&[], &[]),
    };
    if bytes.contains(&name) {
        ValueType::U8
    } else if words.contains(&name) {
        ValueType::U32
    } else {
        ValueType::Text
    }
}

const QUORUM_U8: [&str; 6] = [
    "two_node",
    "expected_votes_tracking",
    "allow_downscale",
    "wait_for_all",
    "auto_tie_breaker",
    "last_man_standing",
];

const QUORUM_U32: [&str; 4] = [
    "expected_votes",
    "votes",
    "last_man_standing_window",
    "leaving_timeout",
];

const TOTEM_U32: [&str; 25] = [
    "version",
    "nodeid",
    "threads",
    "token",
    "token_coefficient",
    "token_retransmit",
    "token_warning",
    "hold",
    "token_retransmits_before_loss_const",
    "join",
    "send_join",
    "consensus",
    "merge",
    "downcheck",
    "fail_recv_const",
    "seqno_unchanged_const",
    "heartbeat_failures_allowed",
    "max_network_delay",
    "window_size",
    "max_messages",
    "miss_count_const",
    "knet_pmtud_interval",
    "knet_mtu",
    "knet_compression_threshold",
    "netmtu",
];

const BLANKS: [u8; 3] = [b' ', b'\t', NO_BREAK_SPACE];

/// No-break space of Latin-1: a blank since corosync 3.1.8. It is also the last byte of some
/// letters in UTF-8.
const NO_BREAK_SPACE: u8 = 0xA0;

/// Maximum length of a line with its line end.
const BUFFER: usize = 511;

/// Maximum length of a name in cmap.
const MAX_NAME: usize = 254;
