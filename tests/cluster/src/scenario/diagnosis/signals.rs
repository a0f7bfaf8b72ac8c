//! Checks the D-Bus signals of a split: they are complete, in order, and state the reasons.

use crate::bus::{BusWithPolkit, busctl, monitor, received, wait_for_name};
use crate::cluster::{Cluster, Place};
use crate::conf::{Conf, Device};
use crate::interrupt;
use crate::process::SHORT_TIMEOUT;
use crate::program::{Program, Side};
use crate::scenario::steps::partitions::wait_for_winner;
use crate::scenario::{Outcome, Scenario, Stage};
use anyhow::{Context as _, Result, anyhow, ensure};
use bed::bus::{Heard, documented, top};
use bed::follower::Follower;
use bed::schema::Schema;
use serde_json::{Value, json};
use std::collections::BTreeSet;

const QNETD: &str = "org.corosync.Qnetd1";
const QDEVICE: &str = "org.corosync.Qdevice1";
const SERVER: &str = "/org/corosync/Qnetd1";
const NODE: &str = "/org/corosync/Qdevice1";

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![Scenario::new(
        "signals",
        "D-Bus signals report a split and its end in order, with reasons",
        signals,
    )]
}

fn signals(stage: &Stage<'_>) -> Result<Outcome> {
    if [stage.pairing.qdevice, stage.pairing.qnetd] == [Side::C, Side::C] {
        // The C daemons send no signals.
        return Ok(Outcome::LEFT_OUT);
    }
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, outcome| {
        let server = BusWithPolkit::start(cluster.qnetd_host())?;
        let _nodes = [1, 2].map(|id| {
            cluster
                .node(id)
                .and_then(|node| BusWithPolkit::start(node.host()))
        });
        cluster.boot()?;
        if cluster.pairing().qnetd == Side::Ours {
            check_server(cluster, &server, outcome)?;
        }
        if cluster.pairing().qdevice == Side::Ours {
            of_node(cluster)?;
        }
        Ok(())
    })
}

/// Splits the cluster and heals it.
fn split_and_heal(cluster: &Cluster, outcome: &mut Outcome) -> Result<()> {
    let cut = cluster.cut(&[Place::Node(1)], &[Place::Node(2)])?;
    outcome.add("node 1 in", wait_for_winner(cluster, 1, 2)?.since(cut));
    let healed = cluster.heal()?;
    outcome.add("healed", cluster.wait_for_all_votes()?.since(healed));
    Ok(())
}

fn check_server(cluster: &mut Cluster, bus: &BusWithPolkit, outcome: &mut Outcome) -> Result<()> {
    let host = cluster.qnetd_host();
    wait_for_name(host, QNETD)?;
    let node = |id: u32| format!("{SERVER}/cluster/test/node/{id}");
    let tree = busctl(host, &["tree", "--list", QNETD])?;
    for path in [SERVER, &node(1), &node(2)] {
        ensure!(tree.lines().any(|line| line == path), "{path}: {tree}");
    }
    check_interface(
        cluster,
        QNETD,
        &[SERVER, &format!("{SERVER}/cluster/test"), &node(1)],
    )?;
    let mut bus_monitor = monitor(host, QNETD)?;
    let mut lines = watch(cluster)?;

    split_and_heal(cluster, outcome)?;
    // Node 1 keeps its vote.
    let all = received(&mut bus_monitor, "return of the vote to node 2", |seen| {
        let lost = seen.iter().rposition(|one| is_vote(one, 2, "nack"));
        let back = seen.iter().rposition(|one| is_vote(one, 2, "ack"));
        lost.zip(back).is_some_and(|(lost, back)| lost < back)
    })?;
    check_order(&all)?;
    let at = |goal: &str, is_so: &dyn Fn(&Heard) -> bool| {
        all.iter().position(is_so).with_context(|| goal.to_owned())
    };
    let lost = &all[at("node 2 loses the vote", &|one| is_vote(one, 2, "nack"))?];
    ensure!(lost.arguments[4][0] == json!(2), "{}", lost.line(6));
    ensure!(
        lost.arguments[5] == json!("tie-breaker"),
        "{}",
        lost.line(6)
    );
    let chosen = at("the tie-breaker chooses node 1", &|one| {
        one.line(3) == "PartitionChosen test [1] tie-breaker"
    })?;
    let won = all
        .iter()
        .rposition(|one| one.member == "PartitionChosen" && one.arguments[1] == json!([1, 2]));
    ensure!(
        won.is_some_and(|won| chosen < won),
        "both nodes are not chosen again"
    );
    check_completeness(&mut lines, &all)?;
    check_authorization(cluster, bus, &mut bus_monitor)
}

/// Returns whether a signal reports that the vote of `node` changed to `vote`.
fn is_vote(one: &Heard, node: u32, vote: &str) -> bool {
    one.member == "VoteChanged"
        && one.arguments[1] == json!(node)
        && one.arguments[3] == json!(vote)
}

/// Checks that event numbers increase, and that each vote change starts from the previous vote.
///
/// All votes and reasons must be documented.
fn check_order(all: &[Heard]) -> Result<()> {
    let numbers: Vec<u64> = all.iter().filter_map(Heard::sequence).collect();
    let grow = numbers.windows(2).all(|pair| pair[0] < pair[1]);
    ensure!(grow, "event numbers do not grow: {numbers:?}");
    let missed = all.iter().any(|one| one.member == "EventsMissed");
    ensure!(!missed, "events were missed");
    let (votes, reasons) = (documented("Votes"), documented("Reasons of votes"));
    for node in [1, 2] {
        let of_node = |one: &&Heard| one.member == "VoteChanged" && one.arguments[1] == json!(node);
        let votes_of_node: Vec<&Heard> = all.iter().filter(of_node).collect();
        for pair in votes_of_node.windows(2) {
            let follows = pair[0].arguments[3] == pair[1].arguments[2];
            ensure!(
                follows,
                "{} is followed by {}",
                pair[0].line(6),
                pair[1].line(6)
            );
        }
        for one in votes_of_node {
            let known = |words: &BTreeSet<&str>, at: usize| {
                one.arguments[at]
                    .as_str()
                    .is_some_and(|word| words.contains(word))
            };
            let are_words = known(&votes, 2) && known(&votes, 3) && known(&reasons, 5);
            ensure!(are_words, "undocumented word: {}", one.line(6));
        }
    }
    Ok(())
}

/// Starts our tool with `watch --json` on qnetd's host.
fn watch(cluster: &Cluster) -> Result<Follower<Value>> {
    let path = cluster.programs().path(Side::Ours, Program::QnetdTool);
    let mut command = cluster
        .qnetd_host()
        .command(path.map_err(|why| anyhow!(why))?);
    command.args(["watch", "--json"]);
    let mut lines = Follower::start(&mut command, |line| serde_json::from_str(line).ok())?;
    let begun = lines.until(SHORT_TIMEOUT, |seen: &[Value]| !seen.is_empty());
    ensure!(begun, "watch prints nothing");
    Ok(lines)
}

/// Checks that `watch` prints every event, and the same changes as the D-Bus signals.
///
/// Each event must match the JSON schema.
fn check_completeness(lines: &mut Follower<Value>, all: &[Heard]) -> Result<()> {
    let last = all
        .iter()
        .filter_map(Heard::sequence)
        .max()
        .context("no signal has an event number")?;
    let came = lines.until(SHORT_TIMEOUT, |seen| {
        seen.iter()
            .filter_map(|line| line["sequence"].as_u64())
            .any(|number| number >= last)
    });
    ensure!(came, "watch did not print event {last}");
    let received: BTreeSet<u64> = all.iter().filter_map(Heard::sequence).collect();
    let first = received
        .first()
        .copied()
        .context("no signal has an event number")?;
    let mut expected = None;
    for line in lines.seen() {
        let fits = Schema::strict().check(line);
        fits.map_err(|why| anyhow!("watch: {why} in {line}"))?;
        let Some(number) = line["sequence"].as_u64() else {
            continue;
        };
        let follows = expected.is_none_or(|expected| expected == number);
        ensure!(follows, "watch: {expected:?} is missing before {line}");
        expected = Some(number + 1);
        let event = line["event"].as_str().unwrap_or_default();
        let is_news = !matches!(
            event,
            "membership-reported"
                | "configuration-reported"
                | "quorum-reported"
                | "health-reported"
        );
        let is_there = !(first..=last).contains(&number) || is_news == received.contains(&number);
        ensure!(is_there, "the bus and watch differ about {line}");
    }
    Ok(())
}

/// Checks that only root can disconnect a node. The node then reconnects.
fn check_authorization(
    cluster: &Cluster,
    bus: &BusWithPolkit,
    bus_monitor: &mut bed::bus::Monitor,
) -> Result<()> {
    let host = cluster.qnetd_host();
    let target = format!("--dest={QNETD}");
    let method = format!("{QNETD}.Manager.DisconnectNode");
    let nobody = ["--reuid=nobody", "--regid=nogroup", "--clear-groups"];
    let call = [
        "dbus-send",
        "--system",
        "--print-reply",
        &target,
        SERVER,
        &method,
    ];
    let arguments = ["string:test", "uint32:2"];
    let refused = host.run("setpriv", &[&nobody[..], &call, &arguments].concat())?;
    let reason = if bus.has_polkit() {
        "not authorized by polkit"
    } else {
        "polkit is not responding"
    };
    let is_refused = refused.code != Some(0) && refused.stderr.contains(reason);
    ensure!(is_refused, "{refused:?}");
    bus_monitor.forget();
    let manager = format!("{QNETD}.Manager");
    let call = [
        "call",
        QNETD,
        SERVER,
        &manager,
        "DisconnectNode",
        "su",
        "test",
        "2",
    ];
    busctl(host, &call)?;
    let seen = received(bus_monitor, "end and return of node 2", |seen| {
        seen.iter().any(|one| one.line(2) == "NodeConnected test 2")
    })?;
    let gone = seen
        .iter()
        .find(|one| one.line(2) == "NodeDisconnected test 2")
        .context("node 2 connected without disconnecting first")?;
    ensure!(gone.arguments[3] == json!("asked"), "{}", gone.line(4));
    cluster.wait_for_all_votes()?;
    Ok(())
}

fn of_node(cluster: &Cluster) -> Result<()> {
    let host = cluster.node(2)?.host();
    wait_for_name(host, QDEVICE)?;
    ensure!(busctl(host, &["tree", "--list", QDEVICE])?.contains(NODE));
    check_interface_at(host, QDEVICE, &[NODE])?;
    let mut bus_monitor = monitor(host, QDEVICE)?;
    split_and_heal(cluster, &mut Outcome::default())?;
    let quorum =
        |one: &Heard, new: &str| one.member == "QuorumChanged" && one.arguments[3] == json!(new);
    let all = received(&mut bus_monitor, "quorum and vote in the end", |seen| {
        let lost = seen.iter().position(|one| quorum(one, "inquorate"));
        let voted = seen.iter().rposition(|one| is_vote(one, 2, "ack"));
        lost.zip(voted).is_some_and(|(lost, voted)| {
            voted > lost && seen[lost..].iter().any(|one| quorum(one, "quorate"))
        })
    })?;
    check_order(&all)?;
    let lost = all
        .iter()
        .find(|one| is_vote(one, 2, "nack"))
        .context("node 2 does not report the loss of its vote")?;
    ensure!(lost.arguments[4][0] == json!(2), "{}", lost.line(6));
    Ok(())
}

fn check_interface(cluster: &Cluster, name: &str, paths: &[&str]) -> Result<()> {
    check_interface_at(cluster.qnetd_host(), name, paths)
}

/// Checks that `busctl introspect` shows every method, signal and property of our interface
/// description.
fn check_interface_at(host: &crate::host::Host, name: &str, paths: &[&str]) -> Result<()> {
    let mut shown = String::new();
    for path in paths {
        shown.push_str(&busctl(host, &["introspect", name, path])?);
    }
    let file = std::fs::read_to_string(top("dist/dbus").join(format!("{name}.xml")))?;
    let mut count = 0;
    for line in file.lines().map(str::trim_start) {
        let is_member = ["<method ", "<signal ", "<property "]
            .iter()
            .any(|start| line.starts_with(start));
        if let (true, Some(member)) = (is_member, line.split('"').nth(1)) {
            count += 1;
            let is_shown = shown
                .lines()
                .any(|line| line.starts_with(&format!(".{member} ")));
            ensure!(is_shown, "{name}: {member} is not in\n{shown}");
        }
    }
    ensure!(
        count > 10,
        "{name}: only {count} members in the description"
    );
    interrupt::check()
}
