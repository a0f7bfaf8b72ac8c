//! Lets each source of the tools hang in turn. They must answer in time, and show what the daemon
//! knows.

use super::machines::{Machines, PRIVATE_ETC};
use super::status::{
    KEEPS_VOTE, NAGIOS, SURVIVES, expect_content, says, until_printed, with_device,
};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Context as _, Result, ensure};
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "looking",
            "each source of status and metrics hangs in turn; they answer, and leave no trace on the arbiter",
            only_ours(|stage: &Stage<'_>| play(stage, Mode::Test)),
        ),
        Scenario::new(
            "benchmark-tools",
            "the times of status, metrics, Nagios and doctor: on a healthy node, and while each source hangs",
            only_ours(|stage: &Stage<'_>| play(stage, Mode::Benchmark)),
        ).manual(),
    ]
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mode {
    /// For a busy machine: an answer must only come before Prometheus gives up.
    Test,
    /// Demands the times that the manual promises.
    Benchmark,
}

struct Trial<'a> {
    machines: Machines<'a>,
    mode: Mode,
    outcome: &'a mut Outcome,
}

const HANGING: &str = "PATH=/run/hanging:$PATH";
const LATE: &str = "the following timed out";

fn play(stage: &Stage<'_>, mode: Mode) -> Result<Outcome> {
    let mut outcome = Outcome::default();
    with_device(stage, |machines| {
        let mut trial = Trial {
            machines,
            mode,
            outcome: &mut outcome,
        };
        trial.healthy()?;
        trial.name_server()?;
        trial.programs()?;
        trial.files()?;
        trial.daemons()
    })?;
    Ok(outcome)
}

impl Trial<'_> {
    fn healthy(&mut self) -> Result<()> {
        let machines = self.machines;
        let connections = "grep -c ' connected$' /var/log/corosync/corosync-qnetd.out";
        let before = machines.run("server", connections)?;
        // As under cron. Only the stand-in for systemctl is added.
        let cron = "env PATH=/run/bin:/usr/bin:/bin $(command -v corosync-qdevice-tool)";
        until_printed(machines, "n1", &format!("{cron} status"), &[SURVIVES])?;
        until_printed(
            machines,
            "n1",
            &format!("{cron} metrics"),
            &["survives_failure 1"],
        )?;
        until_printed(machines, "n1", NAGIOS, &["OK: "])?;
        ensure!(
            machines.run("server", connections)? == before,
            "monitoring has connected"
        );
        until_printed(
            machines,
            "n1",
            &format!("{cron} doctor"),
            &["no errors, no warnings"],
        )?;
        if self.mode == Mode::Benchmark {
            for command in ["status", "metrics"] {
                let mut times = Vec::new();
                for _ in 0..21 {
                    times.push(
                        self.timed("n1", &format!("corosync-qdevice-tool {command}"))?
                            .1,
                    );
                }
                times.sort();
                self.outcome
                    .add(format!("healthy: {command}"), times[times.len() / 2]);
            }
        }
        Ok(())
    }

    fn name_server(&mut self) -> Result<()> {
        let silence = "hostname n1; echo nameserver 127.0.0.1 >resolv.conf; echo hosts: files dns >nsswitch.conf
            iptables -w -A INPUT -p udp --dport 53 -j DROP";
        self.machines.run("n1", silence)?;
        says(self.machines, "n1", &[SURVIVES])?;
        self.expect("n1", "names of nodes", &["granted"])?;
        self.machines.run("n1", "cp hosts hosts.kept; : >hosts")?;
        self.expect("n1", "name of arbiter", &[SURVIVES, LATE, "granted"])?;
        self.machines
            .run(
                "n1",
                "cat hosts.kept >hosts; echo hosts: files >nsswitch.conf",
            )
            .map(drop)
    }

    fn programs(&mut self) -> Result<()> {
        let machines = self.machines;
        for program in ["systemctl", "corosync", "corosync-cmapctl"] {
            self.hang("n1", program, &[SURVIVES, LATE, "3 of 3 votes", "granted"])?;
        }
        machines.run("n1", PRIVATE_ETC)?;
        let units = "/etc/systemd/system/corosync.service.requires";
        machines.run("n1", &format!("mkdir -p {units}; ln -sf unit {units}/sbd.service; echo SBD_DEVICE=/run/disk >/etc/default/sbd"))?;
        self.hang("n1", "sbd", &[SURVIVES, LATE, "granted"])?;
        machines.run("n1", &format!("rm {units}/sbd.service"))?;
        if std::path::Path::new("/usr/sbin/pacemakerd").exists() {
            machines.run(
                "n1",
                "mount -t tmpfs tmpfs /var/lib/pacemaker/cib; touch /var/lib/pacemaker/cib/cib.xml",
            )?;
            self.hang("n1", "cibadmin", &[SURVIVES, LATE, "granted"])?;
            self.pacemaker_does_not_come_up()?;
            machines.run("n1", "umount /var/lib/pacemaker/cib")?;
        } else {
            bed::skip::unless_required("a hanging cibadmin", "pacemakerd is not installed")?;
        }
        self.hang("server", "systemctl", &[KEEPS_VOTE, "Code: check-failed"])?;
        if self.mode == Mode::Benchmark {
            // Only the doctors run these.
            for program in ["nft", "timedatectl"] {
                self.hang("server", program, &[KEEPS_VOTE])?;
            }
        }
        expect_content(machines)
    }

    /// A program that answers with a failure has made its check.
    fn pacemaker_does_not_come_up(&self) -> Result<()> {
        self.machines.run(
            "n1",
            r#"mkdir /run/failing; printf '#!/bin/sh\nexit 102\n' | install /dev/stdin /run/failing/cibadmin
            printf '#!/bin/sh\n[ "$*" != "is-active pacemaker" ] || exec echo activating\nexec /run/bin/systemctl "$@"\n' |
            install /dev/stdin /run/failing/systemctl"#,
        )?;
        let wait = "PATH=/run/failing:$PATH corosync-qdevice-tool wait --safe 0 || echo status $?";
        let words = ["but Pacemaker is not", "status 1\n"];
        until_printed(self.machines, "n1", wait, &words).map(drop)
    }

    /// Opening a pipe without a writer hangs, as pmxcfs can.
    fn files(&mut self) -> Result<()> {
        self.machines.run(
            "n1",
            "mkdir -p /etc/pve/ha; mkfifo /etc/pve/ha/resources.cfg",
        )?;
        self.expect("n1", "/etc/pve", &[SURVIVES, LATE, "granted"])?;
        self.machines.run("n1", "rm -r /etc/pve/ha").map(drop)
    }

    fn daemons(&mut self) -> Result<()> {
        // With a single node, no other partition can be quorate beside one that hangs.
        self.machines.run("n2", "systemctl stop corosync")?;
        for (machine, daemon, file) in [
            ("server", "corosync-qnetd", "corosync-qnetd/corosync-qnetd"),
            (
                "n1",
                "corosync-qdevice",
                "corosync-qdevice/corosync-qdevice",
            ),
            ("n1", "votequorum", "corosync"),
        ] {
            self.machines
                .run(machine, &format!("kill -STOP $(cat /run/{file}.pid)"))?;
            // This comes first: when the vote of the daemon has expired, `wait` gives that as its
            // reason.
            if daemon == "corosync-qdevice" {
                let wait = "timeout 30 corosync-qdevice-tool wait --safe 1 || echo status $?";
                let words = ["corosync-qdevice is not reporting its status", "status 1\n"];
                until_printed(self.machines, machine, wait, &words)?;
            }
            self.expect(machine, daemon, &["Code: "])?;
            self.machines
                .run(machine, &format!("kill -CONT $(cat /run/{file}.pid)"))?;
        }
        until_printed(self.machines, "n1", "journal", &["This daemon was stalled"]).map(drop)
    }

    /// Replaces a program with one that hangs. No command line of it may start twice.
    fn hang(&mut self, machine: &str, program: &str, words: &[&str]) -> Result<()> {
        self.machines.run(machine, &format!(
            r#"mkdir /run/hanging; printf '#!/bin/sh\necho "$$ $*" >>/run/hanging/starts\nexec sleep 99\n' |
            install /dev/stdin /run/hanging/{program}"#
        ))?;
        self.expect(machine, program, words)?;
        let option = if machine == "server" { "--qnetd" } else { "" };
        until_printed(
            self.machines,
            machine,
            &format!("{HANGING} {NAGIOS} {option}"),
            &["OK: "],
        )?;
        if program == "sbd" {
            let wait = format!("{HANGING} corosync-qdevice-tool wait --safe 0 || echo status $?");
            until_printed(self.machines, machine, &wait, &[LATE, "status 1\n"])?;
        }
        let repeated = self.machines.run(
            machine,
            "cut -d ' ' -f 2- /run/hanging/starts | sort | uniq -d",
        )?;
        ensure!(
            repeated.is_empty(),
            "{program} has started again: {repeated}"
        );
        self.machines
            .run(
                machine,
                "kill $(cut -d ' ' -f 1 /run/hanging/starts); rm -r /run/hanging",
            )
            .map(drop)
    }

    /// Runs the commands while a source hangs. `status` must have these words.
    fn expect(&mut self, machine: &str, source: &str, words: &[&str]) -> Result<()> {
        let (tool, option) = match machine {
            "server" => ("corosync-qnetd-tool", "--qnetd"),
            _ => ("corosync-qdevice-tool", ""),
        };
        until_printed(
            self.machines,
            machine,
            &format!("{HANGING} {tool} status"),
            words,
        )?;
        let mut commands = vec![
            ("status", format!("{tool} status"), "\n", 2),
            ("metrics", format!("{tool} metrics"), "_up ", 2),
        ];
        if self.mode == Mode::Benchmark {
            commands.push((
                "Nagios",
                format!("/usr/bin/python3 {NAGIOS} {option}"),
                ": ",
                2,
            ));
            commands.push(("doctor", format!("{tool} doctor"), "Summary: ", 10));
        }
        for (name, command, sign, promised) in commands {
            let (text, time) = self.timed(machine, &command)?;
            let limit = match self.mode {
                Mode::Test => 9,
                Mode::Benchmark => promised,
            };
            ensure!(
                time < Duration::from_secs(limit) && text.contains(sign),
                "{source} hangs on {machine}, and {name} says after {time:?}: {text}"
            );
            if self.mode == Mode::Benchmark {
                self.outcome
                    .add(format!("{source} on {machine}: {name}"), time);
            }
        }
        Ok(())
    }

    /// Returns the output and the duration of a command. The host measures it, because entering the
    /// host takes time too.
    fn timed(&self, machine: &str, command: &str) -> Result<(String, Duration)> {
        let script = format!(
            "start=$(date +%s%N); {HANGING} {command} || true; echo @$(($(date +%s%N) - start))"
        );
        let output = self.machines.run(machine, &script)?;
        let (text, nanos) = output.rsplit_once('@').context("no time")?;
        Ok((text.to_owned(), Duration::from_nanos(nanos.trim().parse()?)))
    }
}
