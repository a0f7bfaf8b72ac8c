//! Checks that `ha_cluster_exporter` can parse the output of `corosync-quorumtool` on a node with a
//! qdevice.

use crate::cluster::Cluster;
use anyhow::{Result, ensure};

/// Checks the values that the exporter finds in the output of `corosync-quorumtool`.
///
/// - `votes`: expected votes, highest expected votes, total votes and quorum
/// - `members`: id, votes, qdevice flags and name of each node
pub fn check(cluster: &Cluster, id: u32, votes: &str, members: &[&str]) -> Result<()> {
    let host = cluster.node(id)?.host();
    // The exporter ignores the exit code too: it is not 0 on a node without quorum.
    let text = host.run("corosync-quorumtool", &["-p"])?.stdout;
    let found = host.succeed("python3", &["-c", SCRIPT, &text])?;
    let expected = format!("Yes\n{votes}\n{}\n", members.join("\n"));
    ensure!(
        found == expected,
        "{found}\ninstead of\n{expected}\nin\n{text}"
    );
    Ok(())
}

/// Python script with the regular expressions of the exporter.
/// [`ha_cluster_exporter`: collector/corosync/parser.go]
const SCRIPT: &str = r#"
import re, sys
text = sys.argv[1]
print(re.search(r"(?m)Quorate:\s+(Yes|No)", text).group(1))
votes = r"(?m)Expected votes:\s+(\d+)\s+Highest expected:\s+(\d+)\s+Total votes:\s+(\d+)\s+Quorum:\s+(\d+)"
print(*re.search(votes, text).groups())
members = re.search(r"(?m)Membership information\n-+\s+Nodeid\s+Votes\s+Qdevice\s+Name\n+((?:.*\n?)+)", text).group(1)
line = r"(?m)(?P<node_id>\w+)\s+(?P<votes>\d+)\s+(?P<qdevice>(\w,?)+)?\s+(?P<name>[^\s]+)(?:\s(?P<local>\(local\)))?\n?"
for found in re.finditer(line, members):
    print(*found.group("node_id", "votes", "qdevice", "name"))
"#;
