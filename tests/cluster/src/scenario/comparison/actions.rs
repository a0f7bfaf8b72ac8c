//! Runs the actions of a cell: first those that only look, then the commands of its task.

use super::cell::{Arbiter, Cell, Names};
use super::observation::Observation;
use super::situation::{PLUGIN, PROGRAMS, wait_until_quiet};
use super::task::Machines;
use crate::clock::Moment;
use crate::cluster::Cluster;
use crate::conf::PLACE;
use crate::host::Host;
use crate::interrupt;
use crate::overlap::{Ring, overlaps};
use crate::process::Finished;
use crate::scenario::TOLERANCE;
use crate::scenario::steps::administrator::script;
use anyhow::Result;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

type Facts = BTreeMap<String, String>;

/// Time limit of a command. It may wait for a take-over, and then for the vote.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(240);

/// Times after which `status` and the doctor give up their first source. The metrics and the plugin
/// use that of `status`.
const STATUS_LIMIT: Duration = Duration::from_millis(1600);
const DOCTOR_LIMIT: Duration = Duration::from_millis(3500);

const NODE_LOOKS: [&str; 6] = [
    "corosync-qdevice-tool status --json",
    "corosync-qdevice-tool doctor --json",
    "corosync-qdevice-tool wait 1",
    "corosync-qdevice-tool wait --safe 1",
    "corosync-qdevice-tool metrics",
    "nagios",
];

const SERVER_LOOKS: [&str; 4] = [
    "corosync-qnetd-tool status --json",
    "corosync-qnetd-tool doctor --json",
    "corosync-qnetd-tool metrics",
    "nagios --qnetd",
];

/// Verdicts in the JSON of the tools, each with its place.
const VERDICTS: [(&str, &str); 7] = [
    ("quorate", "/quorate"),
    ("survives", "/verdict/survives"),
    ("quorate", "/clusters/0/quorate"),
    ("has_vote", "/clusters/0/has_vote"),
    ("keeps_vote", "/clusters/0/keeps_vote"),
    ("result", "/result"),
    ("state", "/details/state"),
];

/// Metrics that are verdicts.
const METRICS: [&str; 5] = [
    "corosync_qdevice_up",
    "corosync_qdevice_quorate",
    "corosync_qdevice_survives_failure",
    "corosync_qnetd_up",
    "corosync_qnetd_cluster_keeps_vote",
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum User {
    Root,
    /// May use the socket of the daemon, and nothing else.
    Monitor,
}

/// The actions in one cluster.
pub(super) struct Session<'a> {
    cluster: &'a Cluster,
    cell: &'a Cell,
    variables: &'a str,
    log: &'a mut String,
    observations: Vec<Observation>,
    is_overruled: bool,
}

impl<'a> Session<'a> {
    pub(super) const fn new(
        cluster: &'a Cluster,
        cell: &'a Cell,
        variables: &'a str,
        log: &'a mut String,
    ) -> Self {
        Self {
            cluster,
            cell,
            variables,
            log,
            observations: Vec::new(),
            is_overruled: false,
        }
    }

    pub(super) fn play(mut self) -> Result<Vec<Observation>> {
        self.observe_cluster("situation".to_owned(), Facts::new())?;
        for user in [User::Root, User::Monitor] {
            for command in NODE_LOOKS {
                self.look(user, Machines::Nodes, command)?;
            }
            if self.cell.arbiter != Arbiter::C {
                for command in SERVER_LOOKS {
                    self.look(user, Machines::Server, command)?;
                }
            }
        }
        let commands = self.cell.task.commands;
        for (at, command) in commands.iter().enumerate() {
            let concerns_vote =
                self.cell.task.machines == Machines::Nodes || at + 1 == commands.len();
            // The certificate programs have neither of these options.
            let endings: &[&str] = if command.contains("-tool ") {
                &[" --json", " --yes --json"]
            } else {
                &[""]
            };
            for user in [User::Root, User::Monitor] {
                for ending in endings {
                    let command = format!("{command}{ending}");
                    let (facts, has_steps) = self.change(user, &command)?;
                    if has_steps && concerns_vote {
                        wait_until_quiet(self.cluster)?;
                    }
                    self.observe_cluster(action(user, self.cell.task.machines, &command), facts)?;
                }
            }
        }
        Ok(self.observations)
    }

    /// Runs a command that changes nothing, until its result does not show the load of the test
    /// machine.
    ///
    /// The result counts if the command has reached no time limit. Where waiting is its job, two
    /// equal results count too.
    fn look(&mut self, user: User, machines: Machines, command: &str) -> Result<()> {
        static TURN: Mutex<()> = Mutex::new(());
        let action = action(user, machines, command);
        let host = self.hosts(machines)?[0];
        let is_doctor = command.contains(" doctor ");
        let waits = command.contains(" wait ") || self.cell.names == Names::Slow;
        let limit = if is_doctor {
            DOCTOR_LIMIT
        } else {
            STATUS_LIMIT
        };
        let mut last = None;
        let facts = interrupt::until(&format!("{action} in time"), COMMAND_TIMEOUT, || {
            // One command at a time gets the priority of corosync, so that it is quick on a busy
            // machine.
            let _turn = (!waits).then(|| TURN.lock().unwrap_or_else(PoisonError::into_inner));
            let began = Moment::now();
            let facts = facts_of(&self.run("nice -n -10", user, host, command)?);
            let is_in_time = Moment::now().since(began) < limit;
            let is_repeated = last.replace(facts.clone()).as_ref() == Some(&facts);
            // After a time limit, the plugin ends with 2 or 3.
            let is_known = command.starts_with("nagios") && ["0", "1"].contains(&&*facts["exit"]);
            let counts = is_in_time || is_known || is_repeated && (waits || is_doctor);
            Ok(counts.then_some(facts))
        })?;
        self.observations.push(Observation {
            action,
            facts,
            is_split_brain: false,
        });
        Ok(())
    }

    /// Runs a command on each machine of the task. Returns the results, and whether it has taken a
    /// step.
    fn change(&mut self, user: User, command: &str) -> Result<(Facts, bool)> {
        let mut hosts = self.hosts(self.cell.task.machines)?;
        if user == User::Monitor {
            hosts.truncate(1);
        }
        let (mut results, mut has_steps) = (Vec::new(), false);
        for host in hosts {
            let finished = self.run("", user, host, command)?;
            has_steps |= !report_of(&finished)["steps"][0].is_null();
            results.push(facts_of(&finished));
        }
        self.is_overruled |= has_steps && overrules(command);
        Ok((side_by_side(&results), has_steps))
    }

    /// Records an action with the files and the quorum of all nodes.
    fn observe_cluster(&mut self, action: String, mut facts: Facts) -> Result<()> {
        let mut files = Vec::new();
        for id in self.cluster.ids() {
            files.push(quorum_keys(&self.cluster.node(id)?.host().read(PLACE)?));
        }
        facts.extend(side_by_side(&files));
        let votes = self.cluster.votes();
        let mut serving = self.cluster.ids();
        serving.retain(|&id| votes.present().node(id).in_service());
        facts.insert("serving".to_owned(), format!("{serving:?}"));
        let has_overlap = overlaps(&votes.entries(), Moment::now())
            .iter()
            .any(|overlap| overlap.ring == Ring::Formed && overlap.length >= TOLERANCE);
        self.observations.push(Observation {
            action,
            facts,
            is_split_brain: has_overlap && !self.is_overruled,
        });
        Ok(())
    }

    fn hosts(&self, machines: Machines) -> Result<Vec<&'a Host>> {
        let cluster = self.cluster;
        match machines {
            Machines::Server => Ok(vec![cluster.qnetd_host()]),
            Machines::Nodes => {
                let ids = self.cell.acting_nodes().into_iter();
                ids.map(|id| Ok(cluster.node(id)?.host())).collect()
            }
        }
    }

    fn run(&mut self, priority: &str, user: User, host: &Host, command: &str) -> Result<Finished> {
        let prefix = match user {
            User::Root => String::new(),
            User::Monitor => format!(
                "setpriv --reuid=nobody --regid=nogroup --clear-groups env PATH=/run/bin:{PROGRAMS}:/usr/sbin:/usr/bin"
            ),
        };
        let program = command.replace("nagios", &format!("/usr/bin/python3 {PLUGIN}"));
        let line = script(
            self.cluster,
            &format!("{}; {priority} {prefix} {program}", self.variables),
        );
        let began = Moment::now();
        let finished = host.run_script(&line, COMMAND_TIMEOUT)?;
        let (name, took) = (host.name(), Moment::now().since(began));
        let Finished {
            code,
            stdout,
            stderr,
        } = &finished;
        writeln!(
            self.log,
            "== {user:?} on {name}: {command}: {code:?} after {took:.1?}\n{stdout}{stderr}"
        )?;
        Ok(finished)
    }
}

/// Returns the name of an action, such as `root@nodes qdevice-tool remove --yes`.
fn action(user: User, machines: Machines, command: &str) -> String {
    let command = command
        .trim_start_matches("corosync-")
        .replace(" --json", "");
    format!("{user:?}@{machines:?}").to_lowercase() + " " + &command
}

/// Whether a command overrules the quorum by a confirmed option.
fn overrules(command: &str) -> bool {
    command.contains("--yes") && (command.contains("take-over") || command.contains("force-quorum"))
}

/// Returns the JSON that a command has printed, or `null`.
fn report_of(finished: &Finished) -> Value {
    serde_json::from_str(&finished.stdout).unwrap_or(Value::Null)
}

/// Returns the exit code and the verdicts of a command. An unknown verdict is left out.
fn facts_of(finished: &Finished) -> Facts {
    let code = finished.code.map_or("signal".into(), |it| it.to_string());
    let mut facts = Facts::from([("exit".to_owned(), code)]);
    let report = report_of(finished);
    for (name, place) in VERDICTS {
        if let Some(value) = report.pointer(place).filter(|value| !value.is_null()) {
            facts.insert(name.to_owned(), value.to_string().replace('"', ""));
        }
    }
    for line in finished.stdout.lines() {
        let name = line.split([' ', '{']).next();
        if let Some((name, (_, value))) = name.zip(line.rsplit_once(' ')) {
            if METRICS.contains(&name) {
                facts.insert(name.to_owned(), value.to_owned());
            }
        }
    }
    facts
}

/// Returns the keys of the section `quorum` with their whole names. The programs under test are not
/// asked for that.
fn quorum_keys(conf: &str) -> Facts {
    let (mut keys, mut sections) = (Facts::new(), Vec::new());
    for line in conf.lines().map(str::trim) {
        if line.starts_with('#') {
            continue;
        }
        if let Some(section) = line.strip_suffix('{') {
            sections.push(section.trim());
        } else if line == "}" {
            sections.pop();
        } else if let (Some((key, value)), ["quorum", ..]) = (line.split_once(':'), &sections[..]) {
            let name = format!("{}.{}", sections.join("."), key.trim());
            keys.insert(name, value.trim().to_owned());
        }
    }
    keys
}

/// Joins the facts of several machines, such as `0/0/1`. A missing value is `-`.
fn side_by_side(machines: &[Facts]) -> Facts {
    let names: BTreeSet<&String> = machines.iter().flat_map(Facts::keys).collect();
    let join = |name: &String| {
        let values: Vec<&str> = machines
            .iter()
            .map(|facts| facts.get(name).map_or("-", String::as_str))
            .collect();
        (name.clone(), values.join("/"))
    };
    names.into_iter().map(join).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn facts(pairs: &[(&str, &str)]) -> Facts {
        let owned = |&(name, value): &(&str, &str)| (name.to_owned(), value.to_owned());
        pairs.iter().map(owned).collect()
    }

    #[test]
    fn only_confirmed_option_overrules_quorum() {
        assert!(overrules("arbiters set $NEW --take-over --yes"));
        assert!(overrules("force-quorum --yes"));
        assert!(!overrules("arbiters set $NEW --take-over"));
        assert!(!overrules("arbiters set $NEW --yes"));
    }

    #[test]
    fn facts_have_verdicts_but_no_wording() {
        let of = |stdout: &str| {
            facts_of(&Finished {
                code: Some(0),
                stdout: stdout.to_owned(),
                stderr: "a warning".to_owned(),
            })
        };
        assert_eq!(
            of(r#"{"quorate":null,"verdict":{"survives":false,"sentences":["No."]}}"#),
            facts(&[("exit", "0"), ("survives", "false")])
        );
        assert_eq!(
            of(
                "# HELP corosync_qnetd_up Up.\ncorosync_qnetd_cluster_keeps_vote{cluster=\"a\"} 1\n"
            ),
            facts(&[("exit", "0"), ("corosync_qnetd_cluster_keeps_vote", "1")])
        );
    }

    #[test]
    fn lists_quorum_keys_of_each_node() {
        let one = "totem {\n token: 1\n}\nquorum {\n device {\n  votes: 1\n }\n # a: b\n}\n";
        let other = "quorum {\n two_node: 1\n}\n";
        assert_eq!(
            side_by_side(&[quorum_keys(one), quorum_keys(other)]),
            facts(&[("quorum.device.votes", "1/-"), ("quorum.two_node", "-/1")])
        );
    }
}
