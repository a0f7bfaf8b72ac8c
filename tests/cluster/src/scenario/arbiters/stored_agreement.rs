//! Habits of administrators that rely on programs without memory: remove and set up again, clone,
//! roll back.
//!
//! What our nodes have stored must not stop a cluster that the C programs would run.

use crate::arbiters::{Arbiters, addresses};
use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::conf::{Conf, PLACE, QNETD, Tls, address_of};
use crate::disk::{self, Snapshot};
use crate::interrupt;
use crate::keys::enrol;
use crate::node::Node;
use crate::overlap::overlaps;
use crate::program::Side;
use crate::scenario::steps::arbiters::{
    CERTIFICATES, NEW, OLD, RECOVERY, boot, reload, restart_qdevices, wait_for_agreement,
    with_arbiter, with_hosts,
};
use crate::scenario::steps::timing::time_without_quorum;
use crate::scenario::{Outcome, Scenario, Stage, TOLERANCE, only_ours};
use crate::votes::{Present, Votes};
use anyhow::{Result, ensure};
use libqdevice::base::NodeId;
use std::sync::Arc;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "stored-clones",
            "both nodes are cloned with their own addresses and arbiter while node 2 is off: node 1 is undisturbed",
            unmixed(clones),
        ),
        Scenario::new(
            "stored-snapshot",
            "node 1 returns to a snapshot with the old arbiter, which still runs; then a split: one half serves",
            only_ours(snapshot),
        ),
        Scenario::new(
            "stored-new-ca",
            "nssdb is made anew under a running qnetd; later node 2 is off and qnetd restarts: node 1 has quorum",
            only_ours(new_ca),
        ),
        Scenario::new(
            "stored-disk-full",
            "the arbiter is replaced while the disk of node 2 is full: the vote returns when there is space",
            only_ours(disk_full),
        ),
        Scenario::new(
            "stored-two-arbiters",
            "the nodes have different arbiters from the start; then a split: one half serves",
            only_ours(different_arbiters),
        ),
        Scenario::new(
            "stored-two-hosts",
            "the nodes have different names for one arbiter from the start: both keep the vote, and the survivor serves",
            only_ours(different_names),
        ),
        Scenario::new(
            "stored-renamed",
            "the stopped cluster gets another name: the vote counts, and the survivor serves",
            only_ours(renamed),
        ),
        Scenario::new(
            "stored-take-over",
            "node 2 and the arbiter are lost; take-over on node 1 lets a new C arbiter count, and node 2 follows",
            only_ours(take_over),
        )
        .against_c(),
        Scenario::new(
            "stored-setup-reloaded",
            "the steps of pvecm qdevice remove, then of setup with a C server at another address: its vote counts",
            unmixed(|stage| set_up_again(stage, Reload::First)),
        )
        .against_c(),
        Scenario::new(
            "stored-setup-stopped",
            "the same, but qdevice is stopped and started before corosync reloads",
            only_ours(|stage| set_up_again(stage, Reload::Last)),
        )
        .against_c(),
    ]
}

/// Runs a scenario with our programs alone, and with the C programs alone for comparison.
fn unmixed(
    play: fn(&Stage<'_>) -> Result<Outcome>,
) -> impl Fn(&Stage<'_>) -> Result<Outcome> + Send + Sync {
    move |stage| {
        if stage.pairing.qdevice == stage.pairing.qnetd {
            play(stage)
        } else {
            Ok(Outcome::LEFT_OUT)
        }
    }
}

/// Longer than a lease and the wait of a server for a silent node, with the times of
/// [`Device::default`].
const OBSERVED: Duration = Duration::from_secs(12);

/// Moment at which corosync reloads. `pvecm` does it last, but Proxmox's file system may be faster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reload {
    First,
    Last,
}

fn set_up_again(stage: &Stage<'_>, order: Reload) -> Result<Outcome> {
    let conf = with_arbiter(OLD, Tls::On);
    let without_device = conf.to_string().replace(&conf.device.to_string(), "");
    stage.with_cluster(conf, |cluster, outcome| {
        enrol(cluster, CERTIFICATES)?;
        let mut arbiters = Arbiters::start_mixed(cluster, vec![stage.pairing.qnetd, Side::C])?;
        arbiters.kill(NEW)?;
        boot(cluster)?;

        for id in cluster.ids() {
            let host = cluster.node(id)?.host();
            host.write(PLACE, &without_device)?;
            host.succeed("rm", &["-rf", "/etc/corosync/qdevice"])?;
        }
        on_each_node(cluster, order, |cluster, id| {
            let qdevice = cluster.node_mut(id)?.take_qdevice()?;
            qdevice.terminate()?;
            qdevice.wait(EVENT_TIMEOUT).map(drop)
        })?;
        arbiters.kill(OLD)?;

        enrol(cluster, CERTIFICATES)?;
        arbiters.start_again(cluster, NEW)?;
        cluster.configure(with_arbiter(NEW, Tls::On))?;
        let began = Moment::now();
        on_each_node(cluster, order, Cluster::start_qdevice)?;
        outcome.add("vote", wait_for_vote(cluster.votes())?.since(began));
        // The vote must also count when it is needed.
        cluster.kill_node(2)?;
        wait_until_alone(cluster, 1)
    })
}

/// Does a step on one node after the other, and reloads corosync twice or only afterwards.
fn on_each_node(
    cluster: &mut Cluster,
    order: Reload,
    step: fn(&mut Cluster, u32) -> Result<()>,
) -> Result<()> {
    if order == Reload::First {
        reload_arbiters(cluster)?;
    }
    for id in cluster.ids() {
        step(cluster, id)?;
    }
    reload(cluster, 1)
}

fn new_ca(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(with_arbiter(OLD, Tls::Required), |cluster, outcome| {
        enrol(cluster, CERTIFICATES)?;
        cluster.start_qnetd(&[])?;
        boot(cluster)?;
        enrol(cluster, CERTIFICATES)?;
        restart_qdevices(cluster)?;
        interrupt::pause(OBSERVED)?;
        wait_for_vote(cluster.votes())?;

        cluster.stop_node(2)?;
        wait_until_alone(cluster, 1)?;
        let began = Moment::now();
        let qnetd = cluster.take_qnetd()?;
        qnetd.terminate()?;
        qnetd.wait(EVENT_TIMEOUT)?;
        cluster.start_qnetd(&[])?;
        interrupt::pause(OBSERVED)?;
        wait_until_alone(cluster, 1)?;
        outcome.add("without quorum", time_without_quorum(cluster, 1, began));
        Ok(())
    })
}

fn clones(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(with_arbiter(OLD, Tls::Required), |cluster, outcome| {
        enrol(cluster, CERTIFICATES)?;
        let _arbiters = Arbiters::start(cluster, 2)?;
        boot(cluster)?;
        cluster.stop_node(2)?;
        wait_until_alone(cluster, 1)?;

        let began = Moment::now();
        let votes = Arc::default();
        let mut clones = [clone(cluster, 1, &votes)?, clone(cluster, 2, &votes)?];
        clones.iter_mut().try_for_each(Node::start_corosync)?;
        votes.settle("one partition of clones", EVENT_TIMEOUT, |now| {
            now.all(&[1, 2], |s| s.members.len() == 2 && !s.syncing)
        })?;
        let started = Moment::now();
        for clone in &mut clones {
            clone.start_qdevice(cluster.programs(), &["-f".into(), "-d".into()])?;
        }
        let counted = wait_for_vote(&votes);
        interrupt::pause(OBSERVED)?;
        let lost = time_without_quorum(cluster, 1, began);
        ensure!(lost.is_zero(), "node 1 was not quorate for {lost:?}");
        outcome.add("vote of the clones", counted?.since(started));

        // Neither has node 1 stored anything of the clones, nor does a clone take the place of
        // node 2.
        cluster.restart_qdevice(1, Duration::ZERO)?;
        cluster.start_node(2)?;
        wait_for_vote(cluster.votes())?;
        wait_for_agreement(cluster, OLD)?;
        wait_for_vote(&votes)?;
        clones.iter_mut().try_for_each(Node::check)
    })
}

/// Copies the disk of a node to a new host. Its corosync.conf gets other ring addresses and the new
/// arbiter.
fn clone(cluster: &Cluster, id: u32, votes: &Arc<Votes>) -> Result<Node> {
    let address = |id| address_of(NodeId(id + 50));
    let original = cluster.node(id)?;
    let host = cluster.add_host(&format!("clone{id}"), address(id))?;
    let folder = cluster.folder().join(format!("snapshot{id}"));
    Snapshot::take(original.host(), folder)?.restore(&host)?;
    let mut text = with_arbiter(NEW, Tls::Required).to_string();
    for id in cluster.ids() {
        let [old, new] = [address_of(NodeId(id)), address(id)];
        text = text.replace(&format!("addr: {old}\n"), &format!("addr: {new}\n"));
    }
    host.write(PLACE, &text)?;
    Node::on(host, cluster.programs(), original.side(), NodeId(id), votes)
}

fn snapshot(stage: &Stage<'_>) -> Result<Outcome> {
    // Node 1 boots in a ring of its own, and may get the vote of the old arbiter. It cannot know
    // better before it has met node 2. So only later overlaps count.
    let conf = with_arbiter(OLD, Tls::Off);
    stage.with_cluster_tolerating(EVENT_TIMEOUT, conf, |cluster, _| {
        let _arbiters = Arbiters::start(cluster, 2)?;
        boot(cluster)?;
        let folder = cluster.folder().join("snapshot");
        let snapshot = Snapshot::take(cluster.node(1)?.host(), folder)?;
        change_arbiter(cluster)?;
        wait_for_agreement(cluster, NEW)?;

        cluster.kill_node(1)?;
        snapshot.restore(cluster.node(1)?.host())?;
        wait_until_alone(cluster, 2)?;
        cluster.start_node(1)?;
        let is_whole = |now: &Present| now.all(&[1, 2], |s| s.members.len() == 2 && s.in_service());
        let met = cluster
            .votes()
            .settle("one ring", EVENT_TIMEOUT, is_whole)?;
        interrupt::pause(OBSERVED)?;

        split(cluster)?;
        for overlap in overlaps(&cluster.votes().entries(), Moment::now()) {
            ensure!(
                overlap.from < met || overlap.length < TOLERANCE,
                "{overlap}"
            );
        }
        Ok(())
    })
}

fn different_arbiters(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(with_arbiter(OLD, Tls::Off), |cluster, _| {
        let _arbiters = Arbiters::start(cluster, 2)?;
        cluster.node(2)?.configure(&with_arbiter(NEW, Tls::Off))?;
        cluster.start_cluster()?;
        interrupt::pause(OBSERVED)?;
        split(cluster)
    })
}

fn different_names(stage: &Stage<'_>) -> Result<Outcome> {
    let with_name = |name: &str| {
        let mut conf = with_arbiter(OLD, Tls::Off);
        name.clone_into(&mut conf.device.host);
        conf
    };
    stage.with_cluster(with_name("qnetd"), |cluster, _| {
        cluster.start_qnetd(&[])?;
        cluster.node(2)?.configure(&with_name("alias"))?;
        // Each node knows only its own name for the server.
        for (id, name) in [(1, "qnetd"), (2, "alias")] {
            cluster
                .node(id)?
                .host()
                .set_names(&format!("{QNETD} {name}\n"))?;
        }
        cluster.start_cluster()?;
        cluster.wait_for_all_votes()?;
        let began = Moment::now();
        interrupt::pause(OBSERVED)?;
        for id in cluster.ids() {
            let since = cluster.votes().since(id, |s| s.total == 3);
            ensure!(
                since.is_some_and(|since| since < began),
                "node {id} lost the vote"
            );
        }
        cluster.kill_node(1)?;
        wait_until_alone(cluster, 2)
    })
}

/// Splits the nodes. Waits until exactly one of them serves, after all earlier votes have ended.
fn split(cluster: &Cluster) -> Result<()> {
    cluster.cut(&[Place::Node(1)], &[Place::Node(2)])?;
    interrupt::pause(OBSERVED)?;
    let one_serves = |now: &Present| {
        now.all(&[1, 2], |s| s.members.len() == 1 && !s.syncing)
            && now.node(1).in_service() != now.node(2).in_service()
    };
    let goal = "exactly one half serves";
    cluster.votes().settle(goal, RECOVERY, one_serves).map(drop)
}

fn disk_full(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(with_arbiter(OLD, Tls::Off), |cluster, outcome| {
        let mut arbiters = Arbiters::start(cluster, 2)?;
        disk::mount_small(cluster.node(2)?.host())?;
        boot(cluster)?;
        disk::fill(cluster.node(2)?.host())?;
        arbiters.kill(OLD)?;
        change_arbiter(cluster)?;
        interrupt::pause(OBSERVED)?;

        disk::free(cluster.node(2)?.host())?;
        let freed = Moment::now();
        outcome.add("vote", wait_for_vote(cluster.votes())?.since(freed));
        wait_for_agreement(cluster, NEW)?;
        cluster.kill_node(1)?;
        wait_until_alone(cluster, 2)
    })
}

fn renamed(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(with_arbiter(OLD, Tls::Off), |cluster, _| {
        cluster.start_qnetd(&[])?;
        boot(cluster)?;
        for id in cluster.ids() {
            cluster.stop_node(id)?;
        }
        cluster.configure(Conf {
            name: "renamed",
            ..with_arbiter(OLD, Tls::Off)
        })?;
        for id in cluster.ids() {
            cluster.start_node(id)?;
        }
        wait_for_vote(cluster.votes())?;
        interrupt::pause(OBSERVED)?;
        cluster.kill_node(1)?;
        wait_until_alone(cluster, 2)
    })
}

fn take_over(stage: &Stage<'_>) -> Result<Outcome> {
    let with_default_times = |index: usize| with_hosts(addresses(2)[index].to_string());
    stage.with_cluster(with_default_times(OLD), |cluster, outcome| {
        let mut arbiters = Arbiters::start_mixed(cluster, vec![Side::Ours, Side::C])?;
        boot(cluster)?;
        cluster.kill_node(2)?;
        arbiters.kill(OLD)?;
        cluster.configure(with_default_times(NEW))?;
        reload(cluster, 1)?;
        interrupt::pause(Duration::from_secs(1))?;
        cluster.restart_qdevice(1, Duration::ZERO)?;
        let waits = |now: &Present| !now.node(1).in_service() && !now.node(1).syncing;
        cluster
            .votes()
            .settle("node 1 has no quorum", EVENT_TIMEOUT, waits)?;

        let asked = interrupt::until("the node to accept the take-over", RECOVERY, || {
            let (asked, options) = (Moment::now(), ["take-over", "--yes"]);
            let done = cluster.qdevice_tool(1, Side::Ours, &options)?;
            Ok((done.code == Some(0)).then_some(asked))
        })?;
        wait_until_alone(cluster, 1)?;
        let time = Moment::now().since(asked);
        ensure!(time < TAKE_OVER, "quorum only after {time:?}");
        outcome.add("quorum", time);

        cluster.start_node(2)?;
        wait_for_vote(cluster.votes())?;
        wait_for_agreement(cluster, NEW)
    })
}

/// Time from `take-over` to quorum that docs/guide/lost-arbiter.md promises.
const TAKE_OVER: Duration = Duration::from_secs(20);

/// Names the new arbiter in corosync.conf, reloads it and restarts the qdevices.
fn change_arbiter(cluster: &mut Cluster) -> Result<()> {
    cluster.configure(with_arbiter(NEW, cluster.conf().device.tls))?;
    reload_arbiters(cluster)?;
    restart_qdevices(cluster)
}

/// Reloads corosync.conf, and waits until both nodes have the same arbiters. `corosync-cfgtool`
/// waits only for its own node.
fn reload_arbiters(cluster: &Cluster) -> Result<()> {
    reload(cluster, 1)?;
    let arbiters = |id| {
        let host = cluster.node(id)?.host();
        host.run("corosync-cmapctl", &["quorum.device.net.host"])
            .map(|output| output.stdout)
    };
    let loaded = arbiters(1)?;
    interrupt::until("the reload on node 2", EVENT_TIMEOUT, || {
        Ok((arbiters(2)? == loaded).then_some(()))
    })
}

/// Waits until both nodes count the vote of the device. Returns the time since which they do.
fn wait_for_vote(votes: &Votes) -> Result<Moment> {
    votes.settle("3 votes on both nodes", RECOVERY, |now| {
        now.all(&[1, 2], |s| s.total == 3 && s.in_service())
    })
}

fn wait_until_alone(cluster: &Cluster, id: u32) -> Result<()> {
    let alone = |now: &Present| now.node(id).in_service() && now.node(id).members.len() == 1;
    let goal = format!("node {id} is quorate alone");
    cluster.votes().settle(&goal, RECOVERY, alone).map(drop)
}
