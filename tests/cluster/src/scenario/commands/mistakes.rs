//! Runs the commands after mistakes that one node cannot see in its own file: edits elsewhere, and
//! wrong arbiters.

use crate::arbiters::addresses;
use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::conf::{CLUSTER, PLACE, QNETD};
use crate::interrupt;
use crate::keys::NODE_DB;
use crate::scenario::steps::administrator::{edit, run_token, run_tool, shell};
use crate::scenario::steps::commands::{
    STOP, back_up_arbiter, both_join, conf_of, expect_no_change, expect_partitions, expect_refusal,
    expect_state, expect_waiting, expect_warning, heal, on_node, quick_token, reboot, split, token,
    type_on, with_nodes,
};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Result, ensure};

pub(super) fn scenarios() -> Vec<Scenario> {
    let scenario = |name, about, play| Scenario::new(name, about, only_ours(play)).release_only();
    vec![
        scenario(
            "mistake-other-file",
            "node 2 has edits that are not loaded, also two_node; no command on node 1 loads them",
            other_file as fn(&Stage<'_>) -> Result<Outcome>,
        ),
        scenario(
            "mistake-own-file",
            "the file of the node has edits that are not loaded; the commands name them, and work after the reload",
            own_file,
        ),
        scenario(
            "mistake-on-node",
            "the arbiter runs on node 2; join warns on both nodes, for each address",
            arbiter_on_node,
        ),
        scenario(
            "mistake-on-arbiter",
            "join is pasted on the arbiter, and says where it belongs",
            join_on_arbiter,
        ),
        scenario(
            "mistake-named-twice",
            "arbiters set refuses one server under two names or addresses",
            named_twice,
        ),
        scenario(
            "mistake-algorithm",
            "node 1 joins with lms; node 2 refuses ffsplit before any change, and takes lms without the option",
            other_algorithm,
        ),
        scenario(
            "mistake-unknown-node",
            "node 3 joins before the others have its entry; join refuses, or stops its daemon if it has no token",
            unknown_node,
        ),
        scenario(
            "mistake-corosync-option",
            "corosync reads another file with -c, now or at its next start; join refuses until that has ended",
            file_of_option,
        ),
        scenario(
            "mistake-unknown-cluster",
            "a stopped server has no record of the certificates of its cluster; token asks or warns before it starts it",
            unknown_cluster,
        ),
        scenario(
            "mistake-strict-arbiter",
            "one of three new arbiters rejects the heartbeat of the nodes; arbiters set fails until that is corrected",
            strict_arbiter,
        ),
        scenario(
            "mistake-lost-ca",
            "the certificates of the running server are moved away; token creates no new CA until the server is stopped",
            lost_ca,
        ),
        scenario(
            "mistake-lost-directory",
            "the directory of the server is deleted; token and restore give the new database to the user of the service",
            lost_directory,
        ),
        scenario(
            "mistake-late-restore",
            "restore needs no consent on a new server; it refuses beside nodes with TLS, and asks beside nodes without",
            late_restore,
        ),
        scenario(
            "mistake-options",
            "the daemon has invalid options; join and arbiters set refuse before any change",
            invalid_options,
        ),
    ]
}

/// Gives the arbiter the name `arbiter` on all nodes.
fn name_arbiter(cluster: &Cluster) -> Result<()> {
    for id in cluster.ids() {
        let host = cluster.node(id)?.host();
        host.set_names(&format!("{QNETD} arbiter\n"))?;
    }
    Ok(())
}

fn with_two_votes(text: String) -> String {
    text.replace("name: n2\n", "name: n2\n  quorum_votes: 2\n")
}

fn other_file(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 2, " two_node: 1\n", |cluster, join| {
        name_arbiter(cluster)?;
        let write = |text: &str| cluster.node(2)?.host().write(PLACE, text);
        let loaded = || type_on(cluster, 2, "corosync-cmapctl quorum. nodelist.");
        let beside = |edited: &str, command: &str| -> Result<()> {
            let (file, before) = (conf_of(cluster, 2)?, loaded()?);
            write(edited)?;
            expect_waiting(&on_node(cluster, 1, command)?, &[2])?;
            ensure!(loaded()? == before, "{command} has reloaded node 2");
            write(&file)
        };
        let original = conf_of(cluster, 2)?;
        beside(&with_two_votes(original.clone()), join)?;
        expect_state(&on_node(cluster, 2, join)?, "voting")?;
        beside(&original, "arbiters set arbiter")?;
        split(cluster, &[1], &[2], &[1])?;
        heal(cluster)?;
        beside(&original, "remove --yes")?;
        write(&original)?;
        expect_state(&on_node(cluster, 2, "remove --yes")?, "removed")?;
        split(cluster, &[1], &[2], &[])
    })
}

fn own_file(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 2, "", |cluster, join| {
        name_arbiter(cluster)?;
        let refuses = |command: &str, change: fn(String) -> String, key: &str| -> Result<()> {
            let file = conf_of(cluster, 1)?;
            edit(cluster, 1, change)?;
            expect_no_change(cluster, 1, &format!("{command} --yes"), key)?;
            cluster.node(1)?.host().write(PLACE, &file)
        };
        let third = |text: String| {
            let node = "nodelist {\n node {\n  ring0_addr: 10.77.0.3\n  nodeid: 3\n }\n";
            text.replace("nodelist {\n", node)
        };
        let on = |text: String| text.replace("tls: required", "tls: on");
        refuses(
            &format!("{join} --algorithm lms"),
            with_two_votes,
            "quorum_votes",
        )?;
        both_join(cluster, join)?;
        let set = "arbiters set arbiter";
        refuses(set, third, "nodelist.node.2.nodeid")?;
        refuses("remove", third, "nodelist.node.2.nodeid")?;
        refuses(set, on, "quorum.device.net.tls")?;
        // A reload that fails at the syntax keeps votequorum from following cmap.
        let file = conf_of(cluster, 1)?;
        edit(cluster, 1, |text| text + "}\n")?;
        type_on(cluster, 1, "corosync-cfgtool -R || true")?;
        cluster.node(1)?.host().write(PLACE, &file)?;
        expect_no_change(cluster, 1, set, "its last reload failed")?;
        for id in cluster.ids() {
            edit(cluster, id, on)?;
        }
        type_on(cluster, 1, "corosync-cfgtool -R")?;
        both_join(cluster, set)
    })
}

fn arbiter_on_node(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 2, " two_node: 1\n", |cluster, _| {
        let second = cluster.node(2)?.host();
        shell(cluster, second, "ip address add 10.77.0.202/24 dev eth0")?;
        let token = quick_token(cluster, second, CLUSTER, "10.77.0.202")?;
        for (id, address, place) in [
            (1, "10.77.0.2", "n2"),
            (1, "10.77.0.202", "a node of this cluster"),
            (2, "10.77.0.202", "this node"),
            (2, "127.0.0.1", "this node"),
        ] {
            let join = format!("join {}", token.replace("10.77.0.202", address));
            expect_warning(cluster, id, &join, &format!("runs on {place}."))?;
        }
        Ok(())
    })
}

fn join_on_arbiter(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 2, "", |cluster, join| {
        let command =
            format!("corosync-qdevice-tool {join} --dry-run | grep 'on each cluster node'");
        run_tool(cluster, cluster.qnetd_host(), &command)?;
        let enrolled = format!("test -e {NODE_DB}/cert9.db");
        let declined = format!(
            "! echo n | script -qec 'corosync-qdevice-tool {join}' /dev/null && ! {enrolled}"
        );
        run_tool(cluster, cluster.qnetd_host(), &declined)?;
        let unattended = format!("corosync-qdevice-tool {join} && {enrolled}");
        let output = run_tool(cluster, cluster.qnetd_host(), &unattended)?;
        ensure!(output.contains("on each cluster node"), "{output}");
        let new_machine = cluster.add_host("second", addresses(2)[1])?;
        run_tool(cluster, &new_machine, &format!("! {command}")).map(drop)
    })
}

fn named_twice(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 2, "", |cluster, join| {
        both_join(cluster, join)?;
        name_arbiter(cluster)?;
        let second = addresses(2)[1].to_string();
        let add = format!("ip address add {second}/24 dev eth0");
        run_tool(cluster, cluster.qnetd_host(), &add)?;
        for other in ["arbiter", &second, &format!("::ffff:{QNETD}")] {
            let set = format!("arbiters set {QNETD} {other} --yes");
            expect_no_change(cluster, 1, &set, "are the same machine")?;
        }
        let log = run_tool(
            cluster,
            cluster.qnetd_host(),
            "cat /var/log/corosync/corosync-qnetd.out",
        )?;
        ensure!(
            !log.lines()
                .any(|line| line.split_whitespace().nth(3) == Some("error")),
            "the server takes a test for a failure: {log}"
        );
        Ok(())
    })
}

fn other_algorithm(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 2, " two_node: 1\n", |cluster, join| {
        expect_waiting(
            &on_node(cluster, 1, &format!("{join} --algorithm lms"))?,
            &[2],
        )?;
        let other = format!("{join} --algorithm ffsplit");
        let reason = "The other nodes use the algorithm lms";
        expect_no_change(cluster, 2, &other, reason)?;
        expect_state(&on_node(cluster, 2, join)?, "voting")?;
        ensure!(
            conf_of(cluster, 1)? == conf_of(cluster, 2)?,
            "the files differ"
        );
        Ok(())
    })
}

fn unknown_node(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 3, "", |cluster, join| {
        let third = " node {\n  ring0_addr: 10.77.0.3\n  name: n3\n  nodeid: 3\n }\n";
        type_on(cluster, 3, STOP)?;
        for id in [1, 2] {
            type_on(cluster, id, STOP)?;
            edit(cluster, id, |text| text.replace(third, ""))?;
            type_on(cluster, id, "systemctl start corosync")?;
        }
        expect_partitions(cluster, &[1, 2], &[], &[1, 2])?;
        both_join(cluster, join)?;
        let complete =
            conf_of(cluster, 1)?.replace("nodelist {\n", &format!("nodelist {{\n{third}"));
        cluster.node(3)?.host().write(PLACE, &complete)?;
        expect_no_change(cluster, 3, join, "have a different nodelist")?;

        let enrol = format!("corosync-qdevice-net-certutil --{join}");
        type_on(cluster, 3, &enrol)?;
        expect_refusal(cluster, 3, "join", "differs from that of n1 and n2")?;
        reboot(cluster, 3)?;
        split(cluster, &[1], &[2], &[1])?;
        cluster.heal()?;
        expect_partitions(cluster, &[1, 2], &[], &[1, 2])?;

        for id in [1, 2] {
            cluster.node(id)?.host().write(PLACE, &complete)?;
        }
        type_on(cluster, 1, "corosync-cfgtool -R")?;
        heal(cluster)?;
        expect_state(&on_node(cluster, 3, "join")?, "voting")
    })
}

fn file_of_option(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 2, "", |cluster, join| {
        let option = "-c /etc/corosync/other.conf";
        let start = format!(
            "{STOP} && cp corosync.conf other.conf && corosync {option} >/dev/null 2>&1 </dev/null"
        );
        type_on(cluster, 1, &start)?;
        heal(cluster)?;
        expect_no_change(cluster, 1, join, option)?;
        reboot(cluster, 1)?;
        heal(cluster)?;
        let at_start = format!(
            "mount -t tmpfs none /etc/default && echo 'COROSYNC_OPTIONS=\"{option}\"' >/etc/default/corosync"
        );
        type_on(cluster, 1, &at_start)?;
        expect_no_change(cluster, 1, join, option)?;
        type_on(
            cluster,
            1,
            "mv other.conf corosync.conf && rm /etc/default/corosync",
        )?;
        both_join(cluster, join)
    })
}

fn unknown_cluster(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 2, "", |cluster, join| {
        both_join(cluster, join)?;
        let on_server = |command: &str| run_tool(cluster, cluster.qnetd_host(), command);
        on_server("systemctl stop corosync-qnetd && rm qnetd/nssdb/joined/*")?;
        let file = "/var/lib/corosync/state.json";
        on_server(&format!(
            "mount -t tmpfs tmpfs /etc/default && echo 'COROSYNC_QNETD_OPTIONS=\"-S state_file={file}\"' \
             >/etc/default/corosync-qnetd"
        ))?;
        let warns =
            format!("corosync-qnetd-tool token other --host {QNETD} 2>&1 | grep 'may have used'");
        on_server(&format!("{warns} && ! corosync-qnetd-tool -s"))?;
        on_server(&format!("rm {file}"))?;
        on_server(&format!("{warns} && corosync-qnetd-tool -s"))?;
        // Only a server that its nodes have reached again stores their cluster.
        interrupt::until("a node at the server", EVENT_TIMEOUT, || {
            let list = on_server("corosync-qnetd-tool -l")?;
            Ok(list.contains("ACK").then_some(()))
        })?;
        on_server("corosync-qnetd-tool backup moved.tar --move --yes")?;
        on_server(&format!("{warns} && ! corosync-qnetd-tool -s"))?;
        on_server("rm -r qnetd/nssdb.moved")?;
        on_server(&format!("{warns} && corosync-qnetd-tool -s"))?;
        Ok(())
    })
}

fn strict_arbiter(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 2, "", |cluster, join| {
        both_join(cluster, join)?;
        let (restore, all) = (back_up_arbiter(cluster)?, addresses(3));
        let start = format!("mkdir -p qnetd && {restore} && systemctl start corosync-qnetd");
        let second = cluster.add_host("second", all[1])?;
        let third = cluster.add_host("third", all[2])?;
        let limit = "mount -t tmpfs tmpfs /etc/default && \
                     echo 'COROSYNC_QNETD_OPTIONS=\"-S heartbeat_interval_min=100000\"' >/etc/default/corosync-qnetd";
        run_tool(cluster, &third, limit)?;
        run_tool(cluster, &second, &start)?;
        run_tool(cluster, &third, &start)?;

        let set = format!("arbiters set {} {} {}", all[0], all[1], all[2]);
        expect_refusal(cluster, 1, &set, "does not accept this node")?;
        let repeated = on_node(cluster, 1, &set)?;
        expect_waiting(&repeated, &[2])?;
        let correct = "rm /etc/default/corosync-qnetd && systemctl restart corosync-qnetd";
        run_tool(cluster, &third, correct)?;
        expect_state(&on_node(cluster, 2, &set)?, "voting")
    })
}

fn lost_ca(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 2, "", |cluster, join| {
        both_join(cluster, join)?;
        let on_server = |command: &str| run_tool(cluster, cluster.qnetd_host(), command);
        on_server("corosync-qnetd-tool backup qnetd.tar")?;
        // Another arbiter may have taken the place of a stopped one.
        on_server("systemctl stop corosync-qnetd")?;
        let other = format!("corosync-qnetd-tool token other --host {QNETD}");
        on_server(&format!(
            "{other} 2>&1 | grep 'may have used' && ! corosync-qnetd-tool -s"
        ))?;
        on_server(&format!("{other} --yes && corosync-qnetd-tool -s"))?;
        for id in cluster.ids() {
            expect_state(&on_node(cluster, id, "join")?, "voting")?;
        }
        let refused = "rm -r qnetd/nssdb && corosync-qnetd-tool token other 2>&1 | grep 'nodes still use them' && test ! -e qnetd/nssdb";
        on_server(refused)?;
        on_server(
            "corosync-qnetd-certutil -i 2>&1 | grep 'nodes still use them' && test ! -e qnetd/nssdb",
        )?;
        on_server("systemctl stop corosync-qnetd && corosync-qnetd-tool restore --yes qnetd.tar")?;
        reboot(cluster, 1)?;
        expect_state(&on_node(cluster, 1, "join")?, "voting")?;
        on_server(refused)?;
        on_server("systemctl stop corosync-qnetd")?;
        let token = token(cluster, cluster.qnetd_host(), CLUSTER, &QNETD.to_string())?;
        on_node(cluster, 1, &format!("join {token}"))?;
        expect_state(&on_node(cluster, 2, &format!("join {token}"))?, "voting")
    })
}

fn lost_directory(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 2, "", |cluster, _| {
        let on_server = |command: &str| run_tool(cluster, cluster.qnetd_host(), command);
        let restore = back_up_arbiter(cluster)?;
        on_server(
            r#"sed -i '2i [ "$2" != --property=User ] || exec echo User=nobody' /run/bin/systemctl"#,
        )?;
        let token = format!("corosync-qnetd-tool token other --host {QNETD} --yes");
        for (command, run) in [token, restore].iter().zip([run_token, run_tool]) {
            on_server("systemctl stop corosync-qnetd && rm -r qnetd")?;
            run(cluster, cluster.qnetd_host(), command)?;
            let owners = on_server("stat -c %U qnetd/nssdb qnetd/nssdb/key4.db")?;
            ensure!(owners == "nobody\nnobody\n", "{command}: {owners}");
        }
        Ok(())
    })
}

fn late_restore(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 2, "", |cluster, join| {
        both_join(cluster, join)?;
        let restore = back_up_arbiter(cluster)?;
        let unattended = restore.replace(" --yes", "");
        let second = cluster.add_host("second", addresses(2)[1])?;
        let install = "mkdir -p qnetd && corosync-qnetd-certutil -i --key-type p256";
        run_tool(cluster, &second, &format!("{install} && {unattended}"))?;

        let on_server = |command: &str| run_tool(cluster, cluster.qnetd_host(), command);
        on_server(&format!(
            "{restore} 2>&1 | grep 'already using this arbiter'"
        ))?;
        on_server(&format!(
            "systemctl stop corosync-qnetd && rm -r qnetd && {install} && systemctl start corosync-qnetd"
        ))?;
        for id in cluster.ids() {
            edit(cluster, id, |text| {
                text.replace("tls: required", "tls: off")
            })?;
            reboot(cluster, id)?;
        }
        // The arbiter still remembers that this cluster has required TLS.
        let list = on_server("corosync-qnetd-tool -l")?;
        ensure!(!list.contains("Node ID"), "{list}");
        on_server("corosync-qnetd-tool forget test")?;
        interrupt::until("a node at the server", EVENT_TIMEOUT, || {
            let list = on_server("corosync-qnetd-tool -l")?;
            Ok(list.contains("Node ID").then_some(()))
        })?;
        on_server(&format!("{unattended} 2>&1 | grep 'requires confirmation'"))?;
        on_server(&restore).map(drop)
    })
}

fn invalid_options(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 2, "", |cluster, join| {
        name_arbiter(cluster)?;
        type_on(cluster, 1, "mount -t tmpfs none /etc/default")?;
        let set_options = |options: &str| {
            let line = format!("COROSYNC_QDEVICE_OPTIONS=\"{options}\"");
            type_on(
                cluster,
                1,
                &format!("echo '{line}' >/etc/default/corosync-qdevice"),
            )
        };
        set_options("-x")?;
        expect_no_change(cluster, 1, join, "cannot start with")?;
        set_options("-d")?;
        both_join(cluster, join)?;
        set_options("-S net_adaptive_heartbeat=of")?;
        expect_no_change(cluster, 1, "arbiters set arbiter", "cannot start with")
    })
}
