//! Rules of the parser with which Proxmox VE reads `corosync.conf`. [`PVE::Corosync`, `parse_conf`]
//!
//! It cuts each line at `#`, and reads the rest as words: `NAME {`, `}` and `KEY: VALUE`. If it
//! fails, Proxmox cannot add a node or remove the device, and its firewall does not know the links
//! of corosync.

use super::CorosyncConf;
use super::reader::Item;
use std::collections::BTreeSet;

impl CorosyncConf {
    /// Returns the lines that corosync accepts and Proxmox rejects or misreads: their numbers and
    /// the reasons.
    pub fn lines_unfit_for_proxmox(&self) -> Vec<(usize, &'static str)> {
        let mut found = Vec::new();
        // For each open section, the names of the sections in it.
        let mut open = vec![BTreeSet::new()];
        for line in &self.lines {
            let words: Vec<&[u8]> = line
                .bytes
                .split(|byte| b" \t\r\n\x0b\x0c".contains(byte))
                .filter(|word| !word.is_empty())
                .collect();
            let reason = match (&line.item, &words[..]) {
                (Item::Nothing, _) => None,
                (Item::End(_), _) => {
                    open.pop();
                    None
                }
                (Item::Start(section), words) => {
                    let path = &*self.sections[*section].path;
                    let may_repeat = matches!(path.rsplit('.').next(), Some("node" | "interface"));
                    let is_new = open.last_mut().is_none_or(|names| names.insert(path));
                    open.push(BTreeSet::new());
                    if !matches!(words, [_, b"{"]) {
                        Some("a single word and a space must precede the {")
                    } else if is_new || may_repeat {
                        None
                    } else {
                        Some("the section already exists")
                    }
                }
                (Item::Key(_), _) if line.bytes.contains(&b'#') => Some("the value contains #"),
                (Item::Key(key), _) if key.value.is_empty() => Some("the value is empty"),
                (Item::Key(_), [name, _]) if name.ends_with(b":") => None,
                (Item::Key(_), [name, ..]) if name.ends_with(b":") => {
                    Some("the value contains a space")
                }
                (Item::Key(_), _) => {
                    Some("the colon must have a space after it and none before it")
                }
            };
            found.extend(reason.map(|reason| (line.number, reason)));
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unfit(lines: &str) -> Vec<(usize, &'static str)> {
        let conf = CorosyncConf::parse(format!("quorum {{\n{lines}\n}}\n").as_bytes());
        assert_eq!(conf.fault(), None, "{lines}");
        conf.lines_unfit_for_proxmox()
    }

    #[test]
    fn names_each_line_that_proxmox_cannot_read() {
        for (lines, number, reason) in [
            ("host: a, b, c", 2, "contains a space"),
            ("exec_x: /bin/ping\t-q", 2, "contains a space"),
            ("host:a", 2, "the colon"),
            ("host : a", 2, "the colon"),
            ("host:", 2, "is empty"),
            ("host: a#b", 2, "contains #"),
            ("device{\n}", 2, "must precede the {"),
            ("device {\n}\ndevice {\n}", 4, "already exists"),
        ] {
            let found = unfit(lines);
            let is_named = matches!(found[..], [(n, why)] if n == number && why.contains(reason));
            assert!(is_named, "{lines}: {found:?}");
        }
    }

    #[test]
    fn accepts_comments_lists_and_repeated_nodes() {
        let node = "node {\r\n\tpart {\n}\n}\n";
        assert_eq!(unfit(&format!("# a: b c\nhost: a,b,c\n{node}{node}")), []);
    }

    #[test]
    fn example_of_the_manual_fits() {
        let manual = include_str!("../../../../man/corosync-qdevice.8");
        let example = manual
            .split(".EX\nquorum {\n")
            .nth(1)
            .unwrap()
            .split("\n}\n.EE")
            .next()
            .unwrap();
        assert!(example.contains("exec_"));
        assert_eq!(unfit(example), []);
    }
}
