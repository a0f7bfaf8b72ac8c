//! Keeps the samples of the tools' output in the documents true.
//!
//! A sample is a code block whose first line is `MACHINE# COMMAND`, with the info string
//! `console SITUATION`. The scenario brings a cluster with corosync's default times into each
//! situation, and compares the output. With the environment variable `SAMPLES=write`, it replaces
//! the samples that differ.

use super::cures::Machines;
use crate::cluster::{EVENT_TIMEOUT, Place};
use crate::conf::{Conf, Device};
use crate::interrupt;
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Context as _, Result, ensure};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![Scenario::new(
        "samples",
        "the output that the README and the guides show is that of a real cluster",
        only_ours(compare_all),
    )]
}

const SITUATIONS: [&str; 5] = [
    "healthy",
    "arbiter-stopped",
    "failover",
    "split",
    "node-down",
];

/// Stand-in that prints the messages of the host's daemon since the split.
const JOURNALCTL: &str = r#"journalctl() {
    case "$*" in *'-p notice') hidden=info ;; *) hidden=debug ;; esac
    journal | tail -n +$(($(cat /run/earlier) + 1)) | grep -v "^$hidden" | cut -c 9-
}"#;

fn compare_all(stage: &Stage<'_>) -> Result<Outcome> {
    for sample in samples()? {
        ensure!(
            SITUATIONS.contains(&&*sample.situation),
            "unknown situation: {sample:?}"
        );
    }
    for situation in SITUATIONS {
        let is_shown = samples()?.iter().any(|one| one.situation == situation);
        ensure!(is_shown, "no sample shows the situation {situation}");
    }
    let conf = Conf {
        token: Duration::from_secs(3),
        ..Conf::of_nodes(2, Device::with_default_times())
    };
    stage.with_cluster(conf, |cluster, _| {
        let machines = Machines::set_up(cluster)?;
        machines.until_healthy()?;
        compare(machines, "healthy")?;

        for machine in ["nodes", "server"] {
            machines.run(machine, "journal | wc -l >/run/earlier")?;
        }
        cluster.cut(&[Place::Node(1)], &[Place::Node(2)])?;
        cluster
            .votes()
            .settle("node 1 serves alone", EVENT_TIMEOUT, |now| {
                now.node(1).in_service()
                    && now.all(&[1, 2], |node| node.members.len() == 1 && !node.syncing)
            })?;
        compare(machines, "failover")?;
        compare(machines, "split")?;

        machines.run("n2", "systemctl stop corosync")?;
        compare(machines, "node-down")?;
        cluster.heal()?;
        machines.run("n2", "systemctl start corosync-qdevice")?;
        machines.until_healthy()?;

        machines.run("server", "systemctl stop corosync-qnetd")?;
        compare(machines, "arbiter-stopped")
    })
}

#[derive(Debug)]
struct Sample {
    file: PathBuf,
    situation: String,
    /// The line with the machine and the command.
    prompt: String,
    output: String,
}

fn samples() -> Result<Vec<Sample>> {
    let top = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut files = vec![top.join("README.md")];
    for folder in ["docs/guide", "docs/reference", "docs/design"] {
        for entry in fs::read_dir(top.join(folder))? {
            files.push(entry?.path());
        }
    }
    files.retain(|file| file.extension().is_some_and(|extension| extension == "md"));
    let mut samples = Vec::new();
    for file in files {
        for block in fs::read_to_string(&file)?.split("```console ").skip(1) {
            let (block, _) = block.split_once("```").context("a block has no end")?;
            let (situation, rest) = block.split_once('\n').context("an empty block")?;
            let (prompt, output) = rest.split_once('\n').context("a block has no command")?;
            samples.push(Sample {
                file: file.clone(),
                situation: situation.to_owned(),
                prompt: prompt.to_owned(),
                output: output.to_owned(),
            });
        }
    }
    Ok(samples)
}

/// Waits until each command prints its sample, because the daemons need a moment to notice a
/// situation.
fn compare(machines: Machines<'_>, situation: &str) -> Result<()> {
    let writes = std::env::var_os("SAMPLES").is_some_and(|value| value == "write");
    if writes {
        // Longer than a lease, so that the situation has settled.
        interrupt::pause(Duration::from_secs(15))?;
    }
    for sample in samples()?
        .iter()
        .filter(|sample| sample.situation == situation)
    {
        let (machine, command) = sample.prompt.split_once("# ").context("no prompt")?;
        let limit = Duration::from_secs(if writes { 2 } else { 30 });
        let mut output = String::new();
        let is_same = interrupt::until("the sample", limit, || {
            output = machines.run(
                machine,
                &format!("{JOURNALCTL}; COLUMNS=100 {command} || true"),
            )?;
            Ok((without_times(&output) == without_times(&sample.output)).then_some(()))
        });
        if writes && is_same.is_err() {
            let block = |output| format!("```console {situation}\n{}\n{output}```", sample.prompt);
            let text = fs::read_to_string(&sample.file)?;
            fs::write(
                &sample.file,
                text.replace(&block(&sample.output), &block(&output)),
            )?;
        } else {
            is_same.with_context(|| {
                format!(
                    "{sample:#?} is outdated (SAMPLES=write updates it). The output is:\n{output}"
                )
            })?;
        }
    }
    Ok(())
}

/// Replaces the words that differ from run to run: dates, times of day, ages, ring ids and numbers
/// of decisions.
fn without_times(text: &str) -> Vec<&str> {
    let varies = |word: &str| {
        let number = word.trim_end_matches([':', '.', ',', ';', ')']);
        let is_part = |letter: char| letter.is_ascii_hexdigit() || "-:.#s".contains(letter);
        let is_plain =
            number.parse::<u32>().is_ok() || number.parse::<std::net::Ipv4Addr>().is_ok();
        number.starts_with(|first: char| first.is_ascii_digit() || first == '#')
            && number.chars().all(is_part)
            && !is_plain
    };
    let words = text.split([' ', '\n']);
    words
        .map(|word| if varies(word) { "*" } else { word })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_times_may_differ() {
        let same = |one, other| without_times(one) == without_times(other);
        assert!(same(
            "2026-01-02 10:00:01.250 #4: ring 1.1c",
            "2027-11-12 09:59:00.001 #17: ring 2.9"
        ));
        assert!(!same("has 2 of 3 votes", "has 1 of 3 votes"));
        assert!(!same("after about 14 s", "after about 12 s"));
    }
}
