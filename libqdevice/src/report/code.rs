//! Stable codes of findings.

use crate::base::words::words;

words! {
    /// Kind of a finding. Programs match its word, never the English text.
    ///
    /// A new code needs an entry in tests/cluster/cures.txt that tests its fix.
    pub enum Code {
        /// The check found no problems.
        Passed = "passed";
        /// The user does not have permission to read the data needed for a check, so its result is
        /// unknown.
        NoPermission = "no-permission";
        /// A check could not be completed, so its result is unknown.
        CheckFailed = "check-failed";
        /// The daemon is not running on this machine.
        DaemonStopped = "daemon-stopped";
        /// The daemon is running, but is not enabled at boot.
        NotEnabled = "not-enabled";
        /// corosync-qdevice is still using settings that are no longer in corosync.conf.
        RestartDaemon = "restart-daemon";
        /// The options in /etc/default or /etc/sysconfig prevent the daemon from starting.
        OptionsInvalid = "options-invalid";
        /// Options are overridden by a later line in their file, or by the file in /etc/sysconfig.
        OptionsReplaced = "options-replaced";
        /// A hook cannot be run, or can be modified by users other than root.
        HookRefused = "hook-refused";
        /// A hook failed or has no mail server, or there were no hooks to test.
        HookFailed = "hook-failed";
        /// corosync is not running on this node.
        CorosyncStopped = "corosync-stopped";
        /// corosync is running on this node, but Pacemaker is not.
        PacemakerStopped = "pacemaker-stopped";
        /// Pacemaker is configured not to stop services in a partition without quorum.
        QuorumIgnored = "quorum-ignored";
        /// Diskless SBD needs no-quorum-policy=suicide, or a service can run twice.
        SbdPolicy = "sbd-policy";
        /// All nodes in the half that would win a split are in standby.
        StandbyWins = "standby-wins";
        /// A value in corosync.conf will not take effect until corosync is restarted.
        RestartCorosync = "restart-corosync";
        /// This machine has no readable corosync.conf.
        NoConf = "no-conf";
        /// The node list in corosync.conf does not contain this machine.
        NotANode = "not-a-node";
        /// A node has an older version of corosync.conf than the others, which causes corosync to
        /// exit there.
        ConfOutdated = "conf-outdated";
        /// corosync does not accept corosync.conf.
        ConfSyntax = "conf-syntax";
        /// A quorum device setting in corosync.conf is invalid or missing.
        ConfValue = "conf-value";
        /// A setting in corosync.conf conflicts with the quorum device.
        ConfConflict = "conf-conflict";
        /// corosync.conf has changed, but corosync has not reloaded it.
        ConfNotLoaded = "conf-not-loaded";
        /// The cluster needs a quorum device but does not have one.
        NoDevice = "no-device";
        /// The device is waiting for all nodes to join.
        Joining = "joining";
        /// With an odd number of nodes, ffsplit makes the cluster depend on the arbiter.
        OddNodes = "odd-nodes";
        /// Nothing has failed yet, but a single failure would stop the cluster.
        NoRedundancy = "no-redundancy";
        /// The timeouts of the device or of SBD are inconsistent with each other.
        Timeouts = "timeouts";
        /// The SBD watchdog could reset a node that is merely waiting for the device.
        Watchdog = "watchdog";
        /// Proxmox VE cannot read some lines of corosync.conf.
        ProxmoxSyntax = "proxmox-syntax";
        /// This node's corosync.conf differs from the shared copy in Proxmox VE.
        ProxmoxCopy = "proxmox-copy";
        /// A heuristics command is missing or cannot be executed.
        HeuristicsCommand = "heuristics-command";
        /// A heuristics command does not finish within its time limit.
        HeuristicsSlow = "heuristics-slow";
        /// The heuristics are failing on this node.
        HeuristicsFail = "heuristics-fail";
        /// A partition has no quorum.
        NoQuorum = "no-quorum";
        /// A configured node is down or cut off.
        NodeMissing = "node-missing";
        /// A node is a member of the cluster, but is not connected to its arbiter.
        NodeApart = "node-apart";
        /// Some nodes of a cluster have lost contact with each other.
        Split = "split";
        /// The arbiters have not made a decision on this partition yet.
        Waiting = "waiting";
        /// The arbiters have denied this partition the vote.
        NotChosen = "not-chosen";
        /// This node is withholding the vote, because the absent nodes could be quorate without it.
        UnsafeVotes = "unsafe-votes";
        /// The node is not connected to enough arbiters to get the vote.
        NoArbiter = "no-arbiter";
        /// One of several arbiters is not connected.
        ArbiterMissing = "arbiter-missing";
        /// An arbiter's replies arrive too late for the node to cast its vote.
        SlowLink = "slow-link";
        /// An administrator has forced the vote, so no arbiter is protecting the cluster from split
        /// brain.
        Forced = "forced";
        /// The arbiter is rejecting a node because the other nodes use a different algorithm or
        /// tie-breaker.
        SettingsDiffer = "settings-differ";
        /// The nodes of one cluster have different cluster names.
        OtherName = "other-name";
        /// Two clusters with the same name are using one arbiter.
        NameShared = "name-shared";
        /// Two names in corosync.conf refer to the same arbiter.
        NamedTwice = "named-twice";
        /// The arbiters in use differ from those listed in corosync.conf.
        ChangingArbiters = "changing-arbiters";
        /// The arbiters in corosync.conf are responding, but the nodes have agreed to use different
        /// ones, which are not.
        VoteNotCounted = "vote-not-counted";
        /// A cluster previously used another arbiter and will not get the vote until all its nodes
        /// are connected.
        EarlierServer = "earlier-server";
        /// A node cannot save the list of active arbiters.
        CannotStore = "cannot-store";
        /// An arbiter shares a machine with a node or another arbiter, or is reached through
        /// another node, so both would fail together.
        SharedMachine = "shared-machine";
        /// The arbiter's host name does not resolve to a usable address.
        NameUnresolved = "name-unresolved";
        /// This node has no route to the arbiter.
        NoRoute = "no-route";
        /// The arbiter is not accepting the connection.
        ServerUnreachable = "server-unreachable";
        /// The service at the arbiter's address does not appear to be corosync-qnetd.
        NotQnetd = "not-qnetd";
        /// The arbiter hands the vote over before the current holder's lease has expired.
        EarlyHandover = "early-handover";
        /// The arbiter listens only on a loopback address.
        LoopbackOnly = "loopback-only";
        /// Another program is using the arbiter's port.
        PortInUse = "port-in-use";
        /// The arbiter rejected a client, which has not connected successfully since.
        ClientRejected = "client-rejected";
        /// The nodes of a cluster keep losing their connection.
        Reconnecting = "reconnecting";
        /// The arbiter cannot save its votes across a restart.
        StateUnwritable = "state-unwritable";
        /// The file system on which the arbiter saves its votes is full.
        DiskFull = "disk-full";
        /// The connection does not use TLS.
        TlsOff = "tls-off";
        /// The TLS settings of a node and its arbiter do not work together.
        TlsDiffers = "tls-differs";
        /// The arbiter admits only nodes with a certificate under this cluster's name.
        CertificateRequired = "certificate-required";
        /// Nodes are connected without TLS, or the arbiter does not ask for certificates.
        TlsOptional = "tls-optional";
        /// The TLS handshake stalls, probably because large packets are lost.
        TlsStalls = "tls-stalls";
        /// The TLS handshake fails because of a problem on the arbiter.
        TlsFailed = "tls-failed";
        /// There is no certificate database.
        NoDatabase = "no-database";
        /// The certificate database is damaged, locked or protected by an unknown password.
        DatabaseUnusable = "database-unusable";
        /// The database lacks a certificate, a key or the CA.
        NoCertificate = "no-certificate";
        /// A certificate is revoked, has the wrong name, or was issued by the wrong CA.
        WrongCertificate = "wrong-certificate";
        /// A cluster's certificate has expired or will expire soon.
        ClusterCertificateExpiry = "cluster-certificate-expiry";
        /// The arbiter's certificate has expired or will expire soon.
        ServerCertificateExpiry = "server-certificate-expiry";
        /// The CA certificate has expired or will expire soon.
        CaExpiry = "ca-expiry";
        /// The system's crypto policy rejects a key or a signature.
        WeakKey = "weak-key";
        /// The CA is not marked as trusted, or the CA certificate file that new nodes need is
        /// missing.
        CaNotPublished = "ca-not-published";
        /// The list of revoked certificates has invalid lines.
        RevocationList = "revocation-list";
        /// The last backup lacks a revocation.
        BackupOutdated = "backup-outdated";
        /// The user that the arbiter runs as cannot read the private keys or the tokens.
        KeysUnreadable = "keys-unreadable";
        /// Every user on the arbiter host can read the private keys.
        KeysExposed = "keys-exposed";
        /// A clock is not synchronised, or a certificate is not valid yet.
        Clock = "clock";
        /// A problem keeps recurring, although it may not be present at the moment.
        Unstable = "unstable";
        /// A cluster has used this arbiter, but none of its nodes is currently connected.
        ClusterLost = "cluster-lost";
        /// The daemon cannot write its history.
        History = "history";
        _ => Unknown;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reference_has_only_known_codes() {
        let guide = include_str!("../../../docs/reference/codes.md");
        let first_cells = guide
            .lines()
            .filter_map(|line| line.strip_prefix("| `")?.split_once("` |"));
        assert_ne!(first_cells.clone().count(), 0);
        for word in first_cells.flat_map(|(cell, _)| cell.split("`, `")) {
            let is_code = word
                .chars()
                .all(|letter| letter.is_ascii_lowercase() || letter == '-');
            assert!(
                !is_code || Code::ALL.map(Code::word).contains(&word),
                "{word}"
            );
        }
    }
}
