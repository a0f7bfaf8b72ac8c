use crate::base::Millis;
use crate::settings::{Choice, Group, Umask, settings};

settings! {
    /// Advanced settings of the client: `corosync-qdevice -S name=value`.
    /// [C: qdevice-advanced-settings.c, qdevice-config.h, qnet-config.h]
    ///
    /// Sizes are in bytes and include the message header. Settings are not checked against each
    /// other.
    pub struct QdeviceSettings {
        /// Lock file, which contains the process id.
        lock_file: String = "/var/run/corosync-qdevice/corosync-qdevice.pid".into();
        /// Socket that corosync-qdevice-tool connects to.
        local_socket_file: String = "/var/run/corosync-qdevice/corosync-qdevice.sock".into();
        /// Umask for creating the local socket, in octal. If empty, the umask of the process is
        /// used.
        local_socket_umask: Option<Umask> = None;
        /// Group of the local socket, by name or number. If empty or -1, the default group is used.
        local_socket_gid: Option<Group> = None;
        /// Backlog of the local socket, as for listen(2).
        local_socket_backlog: u32 = 10, 1..=INT_MAX;
        /// Number of retries, one per second, while corosync is not ready.
        max_cs_try_again: u32 = 10, 1..=INT_MAX;
        /// File that records the ids of the arbiters that have given this node the vote. An empty
        /// value disables the file, in which case replacing the arbiter can cause split brain, as
        /// it can with the C version. Not available in the C version.
        server_file: String = "/var/lib/corosync/qdevice-servers.json".into();
        /// Name of the device in votequorum.
        votequorum_device_name: String = "Qdevice".into();
        /// Maximum number of simultaneous connections to the local socket, or 0 for no limit.
        ipc_max_clients: u64 = 10, 0..=LLONG_MAX;
        /// Largest command accepted on the local socket, in bytes.
        ipc_max_receive_size: u64 = 4096, 1024..=LLONG_MAX;
        /// Largest reply sent on the local socket, in bytes.
        ipc_max_send_size: u64 = 65_536, 1024..=LLONG_MAX;
        /// Accepted for compatibility with the C version, but has no effect.
        heuristics_ipc_max_send_buffers: u64 = 128, 10..=LLONG_MAX;
        /// Accepted for compatibility with the C version, but has no effect.
        heuristics_ipc_max_send_receive_size: u64 = 4096, 1024..=LLONG_MAX;
        /// Shortest heuristics timeout that can be configured, in milliseconds.
        heuristics_min_timeout: Millis = Millis(1000), 250..=u32::MAX;
        /// Longest heuristics timeout that can be configured, in milliseconds.
        heuristics_max_timeout: Millis = Millis(120_000), 250..=u32::MAX;
        /// Shortest heuristics interval that can be configured, in milliseconds.
        heuristics_min_interval: Millis = Millis(1000), 250..=u32::MAX;
        /// Longest heuristics interval that can be configured, in milliseconds.
        heuristics_max_interval: Millis = Millis(3_600_000), 250..=u32::MAX;
        /// Maximum number of heuristics commands.
        heuristics_max_execs: u64 = 32, 1..=LLONG_MAX;
        /// Whether to search for heuristics commands in PATH.
        heuristics_use_execvp: bool = false;
        /// Maximum number of heuristics processes that can run at the same time.
        heuristics_max_processes: u64 = 160, 1..=LLONG_MAX;
        /// Time between SIGTERM and SIGKILL for heuristics processes, in milliseconds.
        heuristics_kill_list_interval: Millis = Millis(5000), 250..=u32::MAX;
        /// Directory of the NSS database.
        net_nss_db_dir: String = "/etc/corosync/qdevice/net/nssdb".into();
        /// Largest message accepted before the arbiter has announced its limits, in bytes.
        net_initial_msg_receive_size: u64 = 32_768, 16..=LLONG_MAX;
        /// Largest message sent before the arbiter has announced its limits, in bytes.
        net_initial_msg_send_size: u64 = 32_768, 16..=LLONG_MAX;
        /// Smallest request size limit that an arbiter may announce, in bytes.
        net_min_msg_send_size: u64 = 32_768, 16..=LLONG_MAX;
        /// Largest reply size limit that an arbiter may announce, in bytes.
        net_max_msg_receive_size: u64 = 16_777_216, 16..=LLONG_MAX;
        /// Maximum number of messages queued for the arbiter.
        net_max_send_buffers: u64 = 10, 2..=LLONG_MAX;
        /// Name expected in the arbiter's certificate.
        net_nss_qnetd_cn: String = "Qnetd Server".into();
        /// Nickname of the cluster's certificate in the NSS database.
        net_nss_client_cert_nickname: String = "Cluster Cert".into();
        /// Shortest heartbeat interval, in milliseconds.
        net_heartbeat_interval_min: Millis = Millis(1000), 1..=u32::MAX;
        /// Longest heartbeat interval, in milliseconds. Ignored if it is too short for
        /// quorum.device.timeout.
        net_heartbeat_interval_max: Millis = Millis(120_000), 1..=u32::MAX;
        /// Whether to use a short heartbeat interval while all nodes are in the cluster. Not
        /// available in the C version.
        net_adaptive_heartbeat: bool = true;
        /// Length of the short heartbeat interval, in milliseconds. A lower value speeds up
        /// failover, but also means that briefer outages can stop services. With auto, the interval
        /// is shortened only if corosync would otherwise not wait long enough for the arbiter.
        /// Values between 0.7 and 0.8 times quorum.device.timeout are rounded down to 0.7 times
        /// that timeout. Not available in the C version.
        net_adaptive_heartbeat_interval: Option<Millis> = None, 500..=u32::MAX;
        /// Shortest connect timeout that can be configured, in milliseconds.
        net_min_connect_timeout: Millis = Millis(1000), 1..=u32::MAX;
        /// Longest connect timeout that can be configured, in milliseconds.
        net_max_connect_timeout: Millis = Millis(120_000), 1..=u32::MAX;
        /// Whether the test algorithm can be configured.
        net_test_algorithm_enabled: bool = false;
        /// Whether votequorum prefers the partition with the device's vote: on, off, or as the
        /// model requires.
        master_wins: MasterWins = MasterWins::Model;
        /// Whether to publish the node on the system bus. Not available in the C version.
        dbus: bool = true;
        /// Program, or directory of programs, to run for every event. An empty value disables
        /// hooks. Not available in the C version.
        event_hook: String = "/etc/corosync/qdevice-hooks.d".into();
        /// User that hooks run as. Not available in the C version.
        event_hook_user: String = "nobody".into();
        /// Time limit for a hook, in milliseconds. Not available in the C version.
        event_hook_timeout: Millis = Millis(10_000), 100..=3_600_000;
    }
    deprecated: [];
}

/// Whether votequorum prefers the partition with the device's vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum MasterWins {
    /// Follows the device model. For the model `net`, this means `Off`.
    Model,
    /// votequorum prefers the partition with the device's vote.
    On,
    /// votequorum does not prefer the partition with the device's vote.
    Off,
}

impl Choice for MasterWins {
    const WORDS: &'static [(&'static str, Self)] =
        &[("model", Self::Model), ("on", Self::On), ("off", Self::Off)];
}

const INT_MAX: u32 = i32::MAX as u32;
const LLONG_MAX: u64 = i64::MAX as u64;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::{Settings, SettingsError};

    #[test]
    fn printed_defaults_parse_back() {
        for spec in QdeviceSettings::TABLE {
            let mut settings = QdeviceSettings::default();
            let shown = (spec.show)(&settings);
            assert_eq!((spec.set)(&mut settings, &shown), Some(()), "{}", spec.name);
            assert_eq!(settings, QdeviceSettings::default(), "{}", spec.name);
        }
    }

    #[test]
    fn defaults_match_manual_page() {
        let defaults = QdeviceSettings::default();
        let shown: Vec<String> = QdeviceSettings::TABLE
            .iter()
            .map(|spec| format!("{}={}", spec.name, (spec.show)(&defaults)))
            .collect();
        assert_eq!(
            shown,
            [
                "lock_file=/var/run/corosync-qdevice/corosync-qdevice.pid",
                "local_socket_file=/var/run/corosync-qdevice/corosync-qdevice.sock",
                "local_socket_umask=",
                "local_socket_gid=-1",
                "local_socket_backlog=10",
                "max_cs_try_again=10",
                "server_file=/var/lib/corosync/qdevice-servers.json",
                "votequorum_device_name=Qdevice",
                "ipc_max_clients=10",
                "ipc_max_receive_size=4096",
                "ipc_max_send_size=65536",
                "heuristics_ipc_max_send_buffers=128",
                "heuristics_ipc_max_send_receive_size=4096",
                "heuristics_min_timeout=1000",
                "heuristics_max_timeout=120000",
                "heuristics_min_interval=1000",
                "heuristics_max_interval=3600000",
                "heuristics_max_execs=32",
                "heuristics_use_execvp=off",
                "heuristics_max_processes=160",
                "heuristics_kill_list_interval=5000",
                "net_nss_db_dir=/etc/corosync/qdevice/net/nssdb",
                "net_initial_msg_receive_size=32768",
                "net_initial_msg_send_size=32768",
                "net_min_msg_send_size=32768",
                "net_max_msg_receive_size=16777216",
                "net_max_send_buffers=10",
                "net_nss_qnetd_cn=Qnetd Server",
                "net_nss_client_cert_nickname=Cluster Cert",
                "net_heartbeat_interval_min=1000",
                "net_heartbeat_interval_max=120000",
                "net_adaptive_heartbeat=on",
                "net_adaptive_heartbeat_interval=auto",
                "net_min_connect_timeout=1000",
                "net_max_connect_timeout=120000",
                "net_test_algorithm_enabled=off",
                "master_wins=model",
                "dbus=on",
                "event_hook=/etc/corosync/qdevice-hooks.d",
                "event_hook_user=nobody",
                "event_hook_timeout=10000",
            ]
        );
    }

    #[test]
    fn range_limits_are_inclusive() {
        let apply = |argument: &str| QdeviceSettings::default().apply(argument);
        for good in [
            "max_cs_try_again=1",
            "heuristics_ipc_max_send_buffers=10",
            "heuristics_min_timeout=250",
            "net_max_send_buffers=2",
            "net_heartbeat_interval_min=1",
            "master_wins=Model",
            "master_wins=YES",
        ] {
            assert_eq!(apply(good), Ok(vec![]), "{good}");
        }
        for bad in [
            "max_cs_try_again=0",
            "heuristics_ipc_max_send_buffers=9",
            "heuristics_min_timeout=249",
            "heuristics_max_execs=0",
            "net_max_send_buffers=1",
            "net_min_msg_send_size=15",
            "master_wins=maybe",
        ] {
            assert!(
                matches!(apply(bad), Err(SettingsError::Invalid { .. })),
                "{bad}"
            );
        }
    }

    #[test]
    fn rejects_deprecated_names() {
        let refused = QdeviceSettings::default()
            .apply("dpd_interval=1")
            .unwrap_err();
        assert_eq!(refused, SettingsError::Unknown("dpd_interval".into()));
    }
}
