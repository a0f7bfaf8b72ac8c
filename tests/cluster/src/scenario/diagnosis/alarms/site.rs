//! A cluster whose hosts run the shipped mail hook, with a `sendmail` that appends to a file.

use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::host::Host;
use crate::interrupt;
use crate::process::Finished;
use crate::program::{Program, Side};
use anyhow::{Context as _, Result, anyhow, ensure};
use serde_json::Value;
use std::fs;
use std::path::Path;
use std::time::Duration;

pub(super) const N1: Place = Place::Node(1);
pub(super) const N2: Place = Place::Node(2);
pub(super) const ARBITER: Place = Place::Qnetd;
pub(super) const HOSTS: [Place; 3] = [N1, N2, ARBITER];
const NAMES: [&str; 3] = ["n1", "n2", "arbiter"];

const HOOK: &str = include_str!("../../../../../../dist/mail-hook");
const PLUGIN: &str = include_str!("../../../../../../dist/check_corosync_qdevice");
const MAIL_TIMEOUT: Duration = Duration::from_secs(60);
/// `sendmail` fails temporarily while this file exists.
pub(super) const MAIL_OUTAGE: &str = "/usr/local/sbin/sendmail.down";
const MAILBOX: &str = "/var/log/corosync/mailbox";
/// `sendmail` writes the JSON that the mail hook has got with each mail to this file.
const MAILED: &str = "/var/log/corosync/mailed";
/// A second hook writes the JSON of each `health-changed` event to this file.
const EVENTS: &str = "/var/log/corosync/events";
const INSTALL: &str = r#"hostname "$1"
    mount -t tmpfs -o mode=755 none /usr/local/sbin
    printf '#!/bin/sh\ntest -e $0.down && exit 75\n{ cat; echo; } >>%s\nprintenv COROSYNC_EVENT_JSON >>%s\n' "$2" "$5" >/usr/local/sbin/sendmail
    chmod 755 /usr/local/sbin/sendmail
    install "$4" /usr/local/sbin/mail-hook
    sed -i 's|^exec .*|exec mail-hook|' /etc/corosync/mail
    install -m 666 /dev/null "$2"
    install -m 666 /dev/null "$3"
    install -m 666 /dev/null "$5"
    printf '#!/bin/sh\ntest $1 != health-changed || printenv COROSYNC_EVENT_JSON >>%s\n' "$3" >/etc/corosync/events
    install -D -t /etc/corosync/qnetd/hooks.d /etc/corosync/mail /etc/corosync/events
    install -D -t /etc/corosync/qdevice-hooks.d /etc/corosync/mail /etc/corosync/events"#;

pub(super) struct Site<'a> {
    pub(super) cluster: &'a mut Cluster,
    /// Number of mails of each host that the scenario has checked.
    checked: [usize; 3],
}

pub(super) fn pause(seconds: u64) -> Result<()> {
    interrupt::pause(Duration::from_secs(seconds))
}

impl<'a> Site<'a> {
    pub(super) fn boot(cluster: &'a mut Cluster) -> Result<Self> {
        let checked = [0; 3];
        let program = cluster.programs().ours.join("corosync-mail-hook");
        let program = program.to_string_lossy();
        let site = Self { cluster, checked };
        for (place, name) in HOSTS.into_iter().zip(NAMES) {
            let host = site.host(place)?;
            host.write("/etc/corosync/mail", HOOK)?;
            host.write("/etc/corosync/plugin", PLUGIN)?;
            host.succeed(
                "sh",
                &[
                    "-ec", INSTALL, "sh", name, MAILBOX, EVENTS, &program, MAILED,
                ],
            )?;
        }
        site.cluster.boot()?;
        site.cluster.watch_rarely()?;
        pause(3)?;
        Ok(site)
    }

    pub(super) fn host(&self, place: Place) -> Result<&Host> {
        match place {
            Place::Node(id) => Ok(self.cluster.node(id)?.host()),
            Place::Qnetd => Ok(self.cluster.qnetd_host()),
        }
    }

    pub(super) fn cut_power(&mut self, place: Place) -> Result<()> {
        self.cluster.isolate(place)?;
        match place {
            Place::Node(id) => self.cluster.kill_node(id).map(drop)?,
            Place::Qnetd => self.cluster.take_qnetd()?.kill()?,
        }
        self.host(place)?.forget_connections()
    }

    pub(super) fn shut_down(&mut self, place: Place) -> Result<()> {
        // A daemon that stops before its hook has exited sends that mail again after the restart.
        pause(2)?;
        if let Place::Node(id) = place {
            return self.cluster.stop_node(id);
        }
        let daemon = self.cluster.take_qnetd()?;
        daemon.terminate()?;
        daemon.wait(EVENT_TIMEOUT).map(drop)
    }

    /// Repairs the whole network, and starts a host.
    pub(super) fn start(&mut self, place: Place) -> Result<()> {
        self.cluster.heal()?;
        match place {
            Place::Node(id) => self.cluster.start_node(id),
            Place::Qnetd => self.cluster.start_qnetd(&[]),
        }
    }

    pub(super) fn tool(&self, place: Place, args: &[&str]) -> Result<Finished> {
        if let Place::Node(id) = place {
            return self.cluster.qdevice_tool(id, Side::Ours, args);
        }
        self.cluster.qnetd_tool(Side::Ours, args)
    }

    pub(super) fn expect_output(&self, place: Place, args: &[&str], words: &str) -> Result<()> {
        let result = self.tool(place, args)?;
        let is_shown = result.stdout.contains(words) || result.stderr.contains(words);
        ensure!(
            is_shown,
            "{args:?} on {place:?} lacks {words:?}: {result:?}"
        );
        Ok(())
    }

    pub(super) fn expect_nagios(&self, place: Place, level: &str, words: &str) -> Result<()> {
        let line = self.nagios(place)?;
        ensure!(
            line.starts_with(level) && line.contains(words),
            "Nagios on {place:?}: {line}"
        );
        Ok(())
    }

    pub(super) fn nagios(&self, place: Place) -> Result<String> {
        let (program, options) = match place {
            Place::Node(_) => (Program::QdeviceTool, &[][..]),
            Place::Qnetd => (Program::QnetdTool, &["--qnetd"][..]),
        };
        let tool = self.cluster.programs().path(Side::Ours, program);
        let tool = tool.map_err(|why| anyhow!(why))?.display().to_string();
        let args = [
            &["/etc/corosync/plugin", "--timeout", "20", "--tool", &tool],
            options,
        ]
        .concat();
        Ok(self.host(place)?.run("python3", &args)?.stdout)
    }

    /// Reads the mails of a host, and joins the lines that were wrapped for transport.
    pub(super) fn mailbox(&self, place: Place) -> Result<String> {
        let text = self.host(place)?.read(MAILBOX)?;
        Ok(text
            .replace("=\n", "")
            .replace("\n ", " ")
            .replace("=20", " "))
    }

    pub(super) fn wait_until_safe(&self) -> Result<()> {
        for node in [N1, N2] {
            let waited = self.tool(node, &["wait", "--safe", "40"])?;
            ensure!(waited.code == Some(0), "{waited:?}");
        }
        self.expect_nagios(ARBITER, "OK", "1 clusters")
    }

    /// Waits until the JSON of the last mail of a host has these fields.
    pub(super) fn expect_record(&self, place: Place, fields: &Value) -> Result<()> {
        self.expect_last(place, MAILED, fields)
    }

    /// Waits until the last event about the health of a host has these fields, whether or not it is
    /// mailed.
    pub(super) fn expect_event(&self, place: Place, fields: &Value) -> Result<()> {
        self.expect_last(place, EVENTS, fields)
    }

    fn expect_last(&self, place: Place, file: &str, fields: &Value) -> Result<()> {
        let matches = |record: &Value| {
            fields
                .as_object()
                .into_iter()
                .flatten()
                .all(|(name, value)| record[name] == *value)
        };
        interrupt::until(
            &format!("{fields} in {file} on {place:?}"),
            MAIL_TIMEOUT,
            || Ok(self.records(place, file)?.pop().filter(matches).map(drop)),
        )
        .with_context(|| format!("that file has {:#?}", self.records(place, file)))
    }

    /// Waits until n1, n2 and the arbiter have mailed these numbers of unplanned restarts.
    pub(super) fn expect_restarts(&self, expected: [usize; 3]) -> Result<()> {
        for (place, count) in HOSTS.into_iter().zip(expected) {
            interrupt::until(
                &format!("{count} restarts in the mails of {place:?}"),
                MAIL_TIMEOUT,
                || {
                    let mailed = self
                        .records(place, MAILED)?
                        .iter()
                        .filter(|record| record["event"] == "unplanned-restart")
                        .count();
                    Ok((mailed == count).then_some(()))
                },
            )?;
        }
        Ok(())
    }

    pub(super) fn events(&self, place: Place) -> Result<Vec<Value>> {
        self.records(place, EVENTS)
    }

    fn records(&self, place: Place, file: &str) -> Result<Vec<Value>> {
        Ok(self
            .host(place)?
            .read(file)?
            .lines()
            .filter_map(|line| serde_json::from_str(line).ok())
            .collect())
    }

    /// Omits mails that only report a restart, because the speed of the boot decides whether it
    /// shares a mail with the all-clear.
    pub(super) fn new_subjects(&self) -> Result<Vec<Vec<String>>> {
        let mut all = Vec::new();
        for (place, checked) in HOSTS.into_iter().zip(self.checked) {
            let mailbox = self.mailbox(place)?;
            let subjects = mailbox.lines().filter(|line| {
                line.starts_with("Subject: ") && !line.ends_with("(unplanned-restart)")
            });
            all.push(subjects.skip(checked).map(str::to_owned).collect());
        }
        Ok(all)
    }

    /// Waits until n1, n2 and the arbiter have sent exactly the mails with these words in their
    /// subjects.
    pub(super) fn expect_mails(&mut self, seconds: u64, expected: [&[&str]; 3]) -> Result<()> {
        let matches = |(subjects, words): (&Vec<String>, &[&str])| {
            subjects.len() == words.len()
                && subjects
                    .iter()
                    .zip(words)
                    .all(|(one, words)| one.contains(words))
        };
        interrupt::until(
            &format!("the mails {expected:?}"),
            Duration::from_secs(seconds),
            || {
                Ok(self
                    .new_subjects()?
                    .iter()
                    .zip(expected)
                    .all(matches)
                    .then_some(()))
            },
        )
        .with_context(|| format!("the new mails are {:#?}", self.new_subjects()))?;
        for (checked, words) in self.checked.iter_mut().zip(expected) {
            *checked += words.len();
        }
        Ok(())
    }

    /// Copies the mailboxes into a directory.
    pub(super) fn save(&self, directory: &Path) -> Result<()> {
        fs::create_dir_all(directory)?;
        for (place, name) in HOSTS.into_iter().zip(NAMES) {
            fs::write(directory.join(name), self.host(place)?.read(MAILBOX)?)?;
        }
        Ok(())
    }
}
