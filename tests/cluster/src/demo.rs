//! The demo: a cluster of two nodes gets its third vote, splits and heals.

use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::conf::{Conf, Device};
use crate::program::{Pairing, Programs};
use crate::quorum_status::{Flag, QuorumStatus};
use crate::run_folder::RunFolder;
use crate::scenario::{Logs, TOLERANCE, check_overlaps};
use crate::table::Screen;
use anyhow::{Context as _, Result};
use std::sync::Arc;

/// Runs the demo and removes everything it created.
pub fn show(programs: &Programs, pairing: Pairing) -> Result<()> {
    let folder = RunFolder::new()?;
    let screen = Screen::new(&[1, 2]);
    screen.say(INTRODUCTION);
    let mut cluster = Cluster::new(&folder, programs, pairing, Conf::of_nodes(2, device()))?;
    let votes = Arc::clone(cluster.shared_votes());
    std::thread::scope(|threads| {
        threads.spawn(|| screen.follow(&votes));
        let result = run_steps(&mut cluster, &screen);
        screen.close();
        result
    })
    .map_err(|error| {
        let logs = cluster.logs();
        error.context(Logs(logs))
    })?;
    drop(cluster);
    drop(folder);
    println!("\nEverything has been cleaned up.");
    Ok(())
}

const INTRODUCTION: &str = "\
Two corosync nodes and an arbiter, each in its own network namespace. Each node has
one vote; the arbiter (corosync-qnetd) adds a third through corosync-qdevice.";

/// Uses corosync's default timeouts, so that the demo takes as long as a real cluster.
fn device() -> Device {
    Device::with_default_times()
}

fn run_steps(cluster: &mut Cluster, screen: &Screen) -> Result<()> {
    screen.title("1. The cluster starts");
    cluster.boot()?;
    screen.say("Both nodes count three votes: two of the nodes and one of the arbiter.");

    screen.title("2. The network between the nodes is cut; both still reach the arbiter");
    let cut = cluster.cut(&[Place::Node(1)], &[Place::Node(2)])?;
    let won = wait_for_winner(cluster, 1, 2)?;
    screen.keep();
    screen.say(&arbiter_status(cluster)?);
    screen.say(&format!(
        "The halves have the same size, so the tie-breaker decides: node 1 gets the arbiter's vote.\n\
             It was quorate again {:.1} s after the cut. Node 2 lost quorum.",
        won.since(cut).as_secs_f64()
    ));

    screen.title("3. The cut is healed");
    let healed = cluster.heal()?;
    let whole = cluster.wait_for_all_votes()?;
    let took = whole.since(healed).as_secs_f64();
    screen.say(&format!("One cluster with three votes after {took:.1} s."));

    screen.title("4. Node 1 loses its whole network, including the arbiter");
    let cut = cluster.isolate(Place::Node(1))?;
    let won = wait_for_winner(cluster, 2, 1)?;
    screen.keep();
    screen.say(&arbiter_status(cluster)?);
    screen.say(&device_status(cluster, 1)?);
    screen.say(&format!(
        "The tie-breaker prefers node 1, but it is not connected: node 2 got the vote and was\n\
             quorate again {:.1} s after the cut (docs/reference/timing.md explains the time).",
        won.since(cut).as_secs_f64()
    ));

    screen.title("5. The network is back");
    let healed = cluster.heal()?;
    let whole = cluster.wait_for_all_votes()?;
    let took = whole.since(healed).as_secs_f64();
    screen.say(&format!("One cluster with three votes after {took:.1} s."));
    cluster.check()?;
    check_overlaps(cluster, TOLERANCE)?;
    screen.say("The two halves were never quorate at the same time.");
    Ok(())
}

fn wait_for_winner(cluster: &Cluster, winner: u32, loser: u32) -> Result<Moment> {
    let goal = format!("node {winner} is quorate with two votes, node {loser} is not quorate");
    cluster.votes().settle(&goal, EVENT_TIMEOUT, |now| {
        let (winner, loser) = (now.node(winner), now.node(loser));
        winner.in_service()
            && winner.total == 2
            && !loser.has(Flag::Quorate)
            && !loser.syncing
            && loser.members.len() == 1
    })?;
    let served = |s: &QuorumStatus| s.in_service() && s.total == 2;
    cluster.votes().since(winner, served).context(goal)
}

/// Returns the arbiter's view of the memberships and the vote.
fn arbiter_status(cluster: &Cluster) -> Result<String> {
    let list = cluster
        .qnetd_tool(cluster.pairing().qnetd, &["-l"])?
        .success("corosync-qnetd-tool")?;
    let prefixes = ["Cluster", "Tie-breaker", "Node ID", "Membership", "Vote"];
    let mut text = excerpt("arbiter# corosync-qnetd-tool -l", &list, &prefixes);
    let log = std::fs::read_to_string(cluster.qnetd()?.output())?;
    if let Some(why) = last_choice(&log) {
        text.push_str("\n  and its log: ");
        text.push_str(why);
    }
    Ok(text)
}

/// Returns the reason that our qnetd last logged for choosing a partition.
///
/// `None` for the C server, which logs no reason.
fn last_choice(log: &str) -> Option<&str> {
    let choice = log.lines().rfind(|line| line.contains("gets the vote"))?;
    Some(
        choice
            .find("Cluster")
            .map_or(choice, |start| &choice[start..]),
    )
}

/// Returns the lines of a device's status that show its connection to the arbiter.
fn device_status(cluster: &Cluster, node: u32) -> Result<String> {
    let status = cluster
        .qdevice_tool(node, cluster.pairing().qdevice, &["-s"])?
        .success("corosync-qdevice-tool")?;
    let command = format!("node{node}# corosync-qdevice-tool -s");
    Ok(excerpt(&command, &status, &["QNetd host", "State"]))
}

fn excerpt(command: &str, text: &str, prefixes: &[&str]) -> String {
    let mut lines = vec![format!("  {command}")];
    for line in text.lines() {
        if prefixes
            .iter()
            .any(|word| line.trim_start().starts_with(word))
        {
            lines.push(format!(
                "    {}",
                line.replace("\t\t\t", "\t").replace("\t\t", "\t")
            ));
        }
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_choice_omits_the_time() {
        let choice = "Cluster test: partition 2 gets the vote (keeps the vote)";
        let log = format!("Nov 23 20:29:47 info Cluster test: 1 gets the vote\nNov 23 {choice}\nx");
        assert_eq!(last_choice(&log), Some(choice));
        assert_eq!(last_choice("ffsplit: All ACK votes sent"), None);
    }

    #[test]
    fn excerpt_keeps_selected_lines_in_order() {
        let text = "A:\t\t1\nB:\t2\nA:\t3\n";
        assert_eq!(
            excerpt("x# y", text, &["A"]),
            "  x# y\n    A:\t1\n    A:\t3"
        );
    }
}
