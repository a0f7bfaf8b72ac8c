//! Adds a quorum device to `corosync.conf`.

use super::reader::{Item, Key, Line, Section, joined};
use super::{ConfFault, Conflict, CorosyncConf, Problem};
use qdevice_health::remedy::{DEVICE_VOTES, EXPECTED, Remedy};

/// Reason why the device cannot be added. `Display` names the line.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// corosync rejects the file as it is, or would reject the new one.
    #[error(transparent)]
    Fault(#[from] ConfFault),
    #[error(
        "line {line}: the existing quorum device uses the model \"{model}\", not \"net\". Remove it first"
    )]
    OtherModel { line: usize, model: String },
    /// Only the administrator can end this conflict.
    #[error("{conflict}. First {}", .conflict.remedy)]
    Conflict { conflict: Conflict },
}

impl CorosyncConf {
    /// Adds a quorum device, or changes the servers of the existing device. Commas separate the
    /// servers in `hosts`.
    ///
    /// Keeps the algorithm and other settings of an existing device. Ends all
    /// [conflicts](Self::conflicts) and returns them.
    pub fn add_device(&mut self, hosts: &str, port: u16) -> Result<Vec<Conflict>, Refusal> {
        if let Some(fault) = self.fault() {
            return Err(fault.clone().into());
        }
        let found = self
            .key("quorum.device.model")
            .map(|key| (key.line, String::from_utf8_lossy(key.value).into_owned()));
        match found {
            Some((line, model)) if !["", "net"].contains(&&*model) => {
                return Err(Refusal::OtherModel { line, model });
            }
            Some(_) | None => {}
        }
        // The first key of the section.
        let mut changes = self.conflicts();
        changes.retain(|conflict| conflict.problem == Problem::Provider);
        for conflict in &changes {
            self.apply(&conflict.remedy);
        }
        self.set(DEVICE, "model", "net", Existing::Replace);
        if self.key("quorum.device.net.algorithm").is_none() {
            self.set(DEVICE, "votes", "1", Existing::Replace);
        }
        self.set(NET, "algorithm", "ffsplit", Existing::Keep);
        self.set_servers(hosts);
        self.set_port(port);
        self.set(NET, "tls", "required", Existing::Replace);
        // A single node may need two changes of the votes, and only one is proposed at a time.
        for _ in 0..2 {
            let conflicts = self.conflicts();
            for conflict in &conflicts {
                self.apply(&conflict.remedy);
            }
            changes.extend(conflicts);
        }
        let new = Self::parse(&self.bytes());
        if let Some(fault) = new.fault() {
            return Err(fault.clone().into());
        }
        match new.conflicts().into_iter().next() {
            Some(conflict) => Err(Refusal::Conflict { conflict }),
            None => Ok(changes),
        }
    }

    /// Returns the servers in `host` and `more_hosts`, separated by commas.
    pub fn servers(&self) -> Option<String> {
        let host = self.text("quorum.device.net.host")?;
        Some(match self.text(MORE_HOSTS) {
            Some(more) if !more.is_empty() => format!("{host},{more}"),
            Some(_) | None => host,
        })
    }

    /// Sets the servers. `host` gets only the first, because pcs and crmsh connect to it when they
    /// add a node.
    ///
    /// Beside `more_hosts`, `force_ip_version` is a word. Daemons that would ignore `more_hosts` do
    /// not start with it.
    pub(super) fn set_servers(&mut self, hosts: &str) {
        let (host, more) = hosts.split_once(',').unzip();
        self.set(NET, "host", host.unwrap_or(hosts), Existing::Replace);
        match more {
            Some(more) => self.set(NET, "more_hosts", more, Existing::Replace),
            None => self.remove(MORE_HOSTS),
        }
        let version = match (self.text(IP_VERSION).as_deref(), more) {
            (None | Some("0"), Some(_)) => "any",
            (Some("4"), Some(_)) => "ipv4",
            (Some("6"), Some(_)) => "ipv6",
            (Some("any"), None) => return self.remove(IP_VERSION),
            (Some("ipv4"), None) => "4",
            (Some("ipv6"), None) => "6",
            (Some(_) | None, _) => return,
        };
        self.set(NET, "force_ip_version", version, Existing::Replace);
    }

    /// Sets the port. The default needs no line.
    pub(super) fn set_port(&mut self, port: u16) {
        if port != 5403 || self.key("quorum.device.net.port").is_some() {
            self.set(NET, "port", &port.to_string(), Existing::Replace);
        }
    }

    /// Makes one of the changes that [`conflicts`](Self::conflicts) proposes.
    pub fn apply(&mut self, remedy: &Remedy) {
        match remedy {
            Remedy::Remove(key) => self.remove(key),
            Remedy::Set(key, value) => {
                let (section, name) = key.rsplit_once('.').unwrap_or(("", key));
                self.set(section, name, value, Existing::Replace);
            }
            Remedy::SetVotes { device, expected } => {
                self.apply(&Remedy::Set(DEVICE_VOTES, device.to_string()));
                self.apply(&Remedy::Set(EXPECTED, expected.to_string()));
            }
            Remedy::EvenVotes { .. } | Remedy::FewerVotes | Remedy::ByHand(_) => {}
        }
    }

    /// Removes all lines with this key.
    pub(super) fn remove(&mut self, path: &str) {
        let sections = &self.sections;
        self.lines.retain(|line| !is_key(sections, line, path));
    }

    /// Sets a key in the last section with this path. Adds the section if there is none.
    pub(super) fn set(&mut self, section: &str, name: &str, value: &str, existing: Existing) {
        let path = format!("{section}.{name}");
        let sections = &self.sections;
        let found = self
            .lines
            .iter_mut()
            .rfind(|line| is_key(sections, line, &path));
        if let Some(line) = found {
            if existing == Existing::Keep {
                return;
            }
            if let Item::Key(key) = &mut line.item {
                if sections[key.section].path == section {
                    line.bytes.splice(key.value.clone(), value.bytes());
                    key.value.end = key.value.start + value.len();
                    return;
                }
            }
            // A name with a dot in another section, whose value corosync takes for text.
            self.remove(&path);
        }
        let (number, end) = self.end_of(section);
        let indent = self.indent(number, end);
        let start = format!("{indent}{name}: ");
        let item = Item::Key(Key {
            section: number,
            name: name.to_owned(),
            value: start.len()..start.len() + value.len(),
        });
        self.insert(end, &(start + value), item);
    }

    /// Returns the last section with this path and the position of its last line. Adds it if there
    /// is none.
    fn end_of(&mut self, path: &str) -> (usize, usize) {
        let lines = self.lines.iter().enumerate().rev();
        let mut ends = lines.filter_map(|(position, line)| match line.item {
            Item::End(section) => Some((section, position)),
            Item::Nothing | Item::Start(_) | Item::Key(_) => None,
        });
        if let Some(found) = ends.find(|(section, _)| self.sections[*section].path == path) {
            return found;
        }
        let (position, indent, name) = match path.rsplit_once('.') {
            Some((parent, name)) => {
                let (parent, end) = self.end_of(parent);
                (end, self.indent(parent, end), name)
            }
            None => (self.lines.len(), String::new(), path),
        };
        let section = self.sections.len();
        self.sections.push(Section::named(path));
        self.insert(
            position,
            &format!("{indent}{name} {{"),
            Item::Start(section),
        );
        self.insert(position + 1, &format!("{indent}}}"), Item::End(section));
        (section, position + 1)
    }

    /// Returns the indentation of a new line in a section that ends at `end`: that of the first
    /// line in it.
    fn indent(&self, section: usize, end: usize) -> String {
        let start = self.lines[..end]
            .iter()
            .rposition(|line| line.item == Item::Start(section))
            .unwrap_or(end);
        let first = self.lines[start..end]
            .iter()
            .skip(1)
            .find(|line| line.item != Item::Nothing);
        match first {
            Some(line) => blanks(line),
            None => blanks(&self.lines[end]) + &self.step(),
        }
    }

    /// Returns the indentation of the first indented line.
    fn step(&self) -> String {
        let mut lines = self.lines.iter().filter(|line| line.item != Item::Nothing);
        let found = lines.find_map(|line| Some(blanks(line)).filter(|blanks| !blanks.is_empty()));
        found.unwrap_or_else(|| "  ".to_owned())
    }

    /// Inserts a line with the line end of this file.
    fn insert(&mut self, position: usize, text: &str, item: Item) {
        let has_return = self
            .lines
            .first()
            .is_some_and(|line| line.bytes.ends_with(b"\r\n"));
        let end: &[u8] = if has_return { b"\r\n" } else { b"\n" };
        if let Some(before) = position
            .checked_sub(1)
            .and_then(|at| self.lines.get_mut(at))
        {
            if !before.bytes.ends_with(b"\n") {
                before.bytes.extend(end);
            }
        }
        let bytes = [text.as_bytes(), end].concat();
        let line = Line {
            number: 0,
            bytes,
            item,
        };
        self.lines.insert(position, line);
    }
}

/// Treatment of an existing key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Existing {
    Keep,
    Replace,
}

/// Whether the line has this key. `path` contains the names of its sections.
fn is_key(sections: &[Section], line: &Line, path: &str) -> bool {
    let Item::Key(key) = &line.item else {
        return false;
    };
    joined(&sections[key.section].path, &key.name) == path
}

/// Returns the blanks at the beginning of a line.
fn blanks(line: &Line) -> String {
    let blanks = line.bytes.iter().take_while(|byte| b" \t".contains(byte));
    blanks.map(|byte| char::from(*byte)).collect()
}

pub(super) const DEVICE: &str = "quorum.device";
pub(super) const NET: &str = "quorum.device.net";
const MORE_HOSTS: &str = "quorum.device.net.more_hosts";
const IP_VERSION: &str = "quorum.device.net.force_ip_version";
