//! Findings about the clusters that the daemon reports as lost or unstable.

use libqdevice::report::{Code, LostCluster, ServerReport, UnstableCluster};
use qdevice_cli::words;
use qdevice_health::checks::Finding;
use qdevice_health::fix::by_hand;
use qdevice_health::judgement::{REJECTION_FIX, lost_cluster_fix, stopped_cluster_fix};

/// Returns each finding with the name of its cluster.
pub(crate) fn findings(server: &ServerReport) -> impl Iterator<Item = (&str, Finding)> {
    let of_lost = server
        .lost_clusters
        .iter()
        .map(|one| (&*one.name, lost(one)));
    let of_unstable = server
        .unstable_clusters
        .iter()
        .map(|one| (&*one.name, unstable(one)));
    of_lost.chain(of_unstable)
}

fn lost(cluster: &LostCluster) -> Finding {
    let text = format!(
        "No node of cluster \"{}\" has been connected since {}{}",
        cluster.name.escape_debug(),
        words::local(cluster.since_ms),
        if cluster.shut_down {
            ", when the last one stopped corosync-qdevice cleanly"
        } else if cluster.since_start {
            ", when this arbiter started. It cannot tell when the nodes left"
        } else {
            ""
        }
    );
    let fix = if cluster.rejected {
        by_hand(REJECTION_FIX)
    } else if cluster.shut_down {
        by_hand(stopped_cluster_fix(&cluster.cluster_name()))
    } else {
        by_hand(lost_cluster_fix(&cluster.cluster_name()))
    };
    Finding::warning(Code::ClusterLost, text, fix)
}

fn unstable(cluster: &UnstableCluster) -> Finding {
    let name = cluster.name.escape_debug();
    let finding = Finding::from(cluster.finding.clone());
    Finding {
        text: format!("Cluster \"{name}\" is unstable. {}", finding.text),
        ..finding
    }
}
