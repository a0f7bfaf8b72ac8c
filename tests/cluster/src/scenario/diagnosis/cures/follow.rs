//! An administrator who reads a fix from left to right, and does what it says.

use super::list::Line;
use super::machines::{Machines, printed_command};
use crate::cluster::EVENT_TIMEOUT;
use crate::conf::CLUSTER;
use crate::scenario::steps::administrator::edit;
use anyhow::{Context as _, Result, ensure};
use qdevice_health::remedy::Remedy;
use qdevice_system::corosync_conf::CorosyncConf;

/// Words that begin an alternative to the preceding steps.
const ALTERNATIVES: [&str; 4] = [". Or", ". Alternatively", ". If", ". To keep"];

pub(super) struct Reader<'a> {
    pub(super) machines: Machines<'a>,
    /// Machine whose doctor has given the fix.
    pub(super) here: &'a str,
    /// The meaning of the words of the fix in this situation.
    pub(super) lines: &'a [Line],
}

impl Reader<'_> {
    /// Follows a fix. Of several alternatives, it takes the first one that it understands.
    pub(super) fn follow(&self, fix: &str) -> Result<()> {
        let mut at = 0;
        for line in self.lines {
            if let Line::Choose(words) = line {
                at = fix
                    .find(words)
                    .with_context(|| format!("no \"{words}\" in: {fix}"))?;
            }
        }
        let (mut has_acted, mut output) = (false, String::new());
        while at < fix.len() {
            let (before, rest) = fix.split_at(at);
            if has_acted && ALTERNATIVES.iter().any(|word| rest.starts_with(word)) {
                break;
            }
            if has_acted && rest.starts_with(", or ") {
                at += rest.find(". ").unwrap_or(rest.len());
                continue;
            }
            let starts_word = before.is_empty() || before.ends_with([' ', '\n']);
            if starts_word
                && self
                    .act(before, rest, &mut output)
                    .with_context(|| fix.to_owned())?
            {
                has_acted = true;
            }
            at += rest.chars().next().map_or(1, char::len_utf8);
        }
        ensure!(has_acted, "nothing to do in: {fix}");
        Ok(())
    }

    /// Does the step with which `rest` begins. Returns whether there is one. `output` is that of
    /// the last command.
    fn act(&self, before: &str, rest: &str, output: &mut String) -> Result<bool> {
        let machines = self.machines;
        for line in self.lines {
            if let Line::Hand(words, shell) = line {
                if rest.starts_with(words) {
                    machines.run(shell.machines, shell.command)?;
                    return Ok(true);
                }
            }
        }
        let words: Vec<&str> = rest
            .split_whitespace()
            .map(|word| word.trim_end_matches([',', '.', ':']))
            .collect();
        match words[..] {
            ["run", "this" | "the", ..] => return Ok(false),
            ["run", ..] => *output = self.run(before, &rest["run ".len()..])?,
            ["the", "printed", "command", "on", which, "node", ..] => {
                let place = if which == "every" { "nodes" } else { self.here };
                let option = match words[6..] {
                    ["adding", option @ "--algorithm", value, ..] => format!(" {option} {value}"),
                    ["adding", option, ..] => format!(" {option}"),
                    _ => String::new(),
                };
                machines.run(place, &(printed_command(output)?.to_owned() + &option))?;
            }
            ["set", key, "to", value, ..] if key.starts_with("quorum.") => {
                if before.ends_with("Once all nodes have rejoined, ") {
                    let (cluster, ids) = (machines.0, machines.0.ids());
                    cluster.votes().settle("one ring", EVENT_TIMEOUT, |now| {
                        now.all(&ids, |status| status.members.len() == ids.len())
                    })?;
                }
                self.edit(&Remedy::Set(key.to_owned().leak(), value.to_owned()))?;
            }
            ["remove", key, ..] if key.starts_with("quorum.") => {
                self.edit(&Remedy::Remove(key.to_owned().leak()))?;
            }
            ["stop", "the", "cluster", ..] => {
                machines.run("nodes", "systemctl stop corosync")?;
            }
            ["start", "it", "again", ..] | ["start", "the", "cluster", "again", ..] => {
                machines.run("nodes", "systemctl start corosync")?;
            }
            ["start", node @ ("n1" | "n2"), ..] => {
                machines.run(node, "systemctl start corosync-qdevice")?;
            }
            ["repair", "its", "network", ..] | ["repair", "the", "network", "between", ..] => {
                machines.0.heal()?;
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Runs the command with which `text` begins, where the words around it say.
    fn run(&self, before: &str, text: &str) -> Result<String> {
        let ends = [", ", ". ", " on ", " to ", " there", " if ", " (", "\n"];
        let end = ends.iter().filter_map(|end| text.find(end)).min();
        let (written, behind) = text.split_at(end.unwrap_or(text.len()));
        let places = [
            ("every node", "nodes"),
            ("the arbiter host", "server"),
            ("n1", "n1"),
            ("n2", "n2"),
            ("n3", "n3"),
            ("that node", "n1"),
        ];
        let is_named = |words| {
            behind.starts_with(&format!(" on {words}"))
                || before.ends_with(&format!("on {words}, "))
        };
        let place = match places.into_iter().find(|(words, _)| is_named(*words)) {
            Some((_, place)) => place,
            None if before.ends_with("On each node that you change, ") => "n2",
            None if written == "corosync-cfgtool -R" && self.here == "server" => "n1",
            None => self.here,
        };
        if written.ends_with("-tool doctor") {
            let fix = self
                .machines
                .until(place, "a finding with a fix", |problems| {
                    problems.first()?.remedy.clone()
                })?;
            Reader {
                here: place,
                ..*self
            }
            .follow(&fix)?;
            return Ok(String::new());
        }
        self.machines.run(place, &self.filled_in(written))
    }

    /// Replaces the placeholders of a command, and answers its question.
    fn filled_in(&self, written: &str) -> String {
        let mut command = written.replace(" CLUSTER", &format!(" {CLUSTER}"));
        for line in self.lines {
            if let Line::Word(placeholder, value) = line {
                command = command.replace(placeholder, value);
            }
        }
        // The hosts of the test bed have the name of the real machine. The output of the command
        // explains this option.
        if command.starts_with("corosync-qnetd-tool token") && !command.contains("--host") {
            command += " --host arbiter";
        }
        if command.contains("-tool take-over") || command.contains("-tool remove") {
            command += " --yes";
        }
        command
    }

    fn edit(&self, remedy: &Remedy) -> Result<()> {
        let cluster = self.machines.0;
        for id in cluster.ids() {
            edit(cluster, id, |text| {
                let mut conf = CorosyncConf::parse(text.as_bytes());
                conf.apply(remedy);
                String::from_utf8_lossy(&conf.bytes()).into_owned()
            })?;
        }
        Ok(())
    }
}
