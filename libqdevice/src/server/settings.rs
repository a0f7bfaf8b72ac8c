use crate::base::{Handover, KeepActivePartition, Millis};
use crate::settings::{Coefficient, Group, Umask, settings};

settings! {
    /// Advanced settings of the server: `corosync-qnetd -S name=value`.
    /// [C: qnetd-advanced-settings.c, qnet-config.h]
    ///
    /// Message sizes are in bytes and include the header. Settings are not checked against each other.
    pub struct QnetdSettings {
        /// Backlog of the network socket, see listen(2). The system may limit it further.
        listen_backlog: u32 = 4096, 1..=INT_MAX;
        /// Messages that may wait to be sent to one client before it is disconnected.
        max_client_send_buffers: u64 = 32, 2..=LLONG_MAX;
        /// Longest message sent to a client, in bytes.
        max_client_send_size: u64 = 32_768, 16..=LLONG_MAX;
        /// Longest message accepted from a client, in bytes.
        max_client_receive_size: u64 = 32_768, 16..=LLONG_MAX;
        /// Messages per second that the clients of one cluster may send together. The first 20
        /// messages per second of each client do not count. If the limit is exceeded, the server
        /// reads further messages later. 0 means no limit. A long message counts once per 256
        /// bytes.
        max_cluster_requests: u64 = 500, 0..=U32_MAX;
        /// Messages per second that the clients at one IP address may send together before they
        /// join their clusters. Counted like `max_cluster_requests`.
        max_address_requests: u64 = 5000, 0..=U32_MAX;
        /// Memory for the messages of all clients, in bytes, from their arrival until the replies are sent.
        /// Each client always has 4 KiB. When the memory is used up, the server delays reading longer messages.
        /// Clients that do not read their replies may together use only half of it.
        max_buffered_size: u64 = 268_435_456, 1_048_576..=LLONG_MAX;
        /// Directory of the NSS database.
        nss_db_dir: String = "/etc/corosync/qnetd/nssdb".into();
        /// Nickname of the server's certificate in the NSS database.
        cert_nickname: String = "QNetd Cert".into();
        /// Shortest heartbeat interval a client may request, in milliseconds.
        heartbeat_interval_min: Millis = Millis(1000), 1..=u32::MAX;
        /// Longest heartbeat interval a client may request, in milliseconds.
        heartbeat_interval_max: Millis = Millis(120_000), 1..=u32::MAX;
        /// Whether silent clients are disconnected. A node with a lease is disconnected in any case.
        dpd_enabled: bool = true;
        /// Number of heartbeat intervals after which a silent client is disconnected.
        dpd_interval_coefficient: Coefficient = Coefficient::from_thousandths(1500), 1..=1000;
        /// Lock file, which also contains the process id.
        lock_file: String = "/var/run/corosync-qnetd/corosync-qnetd.pid".into();
        /// Socket for corosync-qnetd-tool.
        local_socket_file: String = "/var/run/corosync-qnetd/corosync-qnetd.sock".into();
        /// Umask, in octal, for creating the local socket. Empty keeps the umask of the process.
        local_socket_umask: Option<Umask> = None;
        /// Group of the local socket, by name or number. Empty or -1 keeps the group of the process.
        local_socket_gid: Option<Group> = None;
        /// Backlog of the local socket, see listen(2).
        local_socket_backlog: u32 = 10, 1..=INT_MAX;
        /// Tools that may be connected at the same time. 0 means no limit.
        ipc_max_clients: u64 = 10, 0..=LLONG_MAX;
        /// Longest command accepted on the local socket, in bytes.
        ipc_max_receive_size: u64 = 4096, 1024..=LLONG_MAX;
        /// Longest reply sent on the local socket, in bytes.
        ipc_max_send_size: u64 = 10_485_760, 1024..=LLONG_MAX;
        /// Whether the active partition keeps the vote when both halves are equal, for clients that do not send
        /// this setting.
        keep_active_partition_tie_breaker: KeepActivePartition = KeepActivePartition::Disabled;
        /// When another partition may get the vote of a disconnected client. safe: after this vote
        /// has expired. c: immediately, as in the C program.
        vote_handover: Handover = Handover::Safe;
        /// Whether the server is available on the D-Bus system bus. Not in the C program.
        dbus: bool = true;
        /// File that passes granted votes from a clean stop to the next start. Two servers on one machine need two
        /// files. Empty disables it. Not in the C program.
        state_file: String = "/var/lib/corosync-qnetd/state.json".into();
        /// Program to run for every event, or a directory of programs. Empty disables hooks. Not in the C
        /// program.
        event_hook: String = "/etc/corosync/qnetd/hooks.d".into();
        /// User that runs the hooks if the daemon runs as root. Not in the C program.
        event_hook_user: String = "nobody".into();
        /// Time limit for a hook, in milliseconds. Not in the C program.
        event_hook_timeout: Millis = Millis(10_000), 100..=3_600_000;
    }
    deprecated: [dpd_interval];
}

const INT_MAX: u32 = i32::MAX as u32;
const LLONG_MAX: u64 = i64::MAX as u64;
const U32_MAX: u64 = u32::MAX as u64;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::{Settings, SettingsError};

    #[test]
    fn accepts_its_own_defaults() {
        for spec in QnetdSettings::TABLE {
            let mut settings = QnetdSettings::default();
            let shown = (spec.show)(&settings);
            assert_eq!((spec.set)(&mut settings, &shown), Some(()), "{}", spec.name);
            assert_eq!(settings, QnetdSettings::default(), "{}", spec.name);
        }
    }

    #[test]
    fn lists_default_settings() {
        let defaults = QnetdSettings::default();
        let shown: Vec<String> = QnetdSettings::TABLE
            .iter()
            .map(|spec| format!("{}={}", spec.name, (spec.show)(&defaults)))
            .collect();
        assert_eq!(
            shown,
            [
                "listen_backlog=4096",
                "max_client_send_buffers=32",
                "max_client_send_size=32768",
                "max_client_receive_size=32768",
                "max_cluster_requests=500",
                "max_address_requests=5000",
                "max_buffered_size=268435456",
                "nss_db_dir=/etc/corosync/qnetd/nssdb",
                "cert_nickname=QNetd Cert",
                "heartbeat_interval_min=1000",
                "heartbeat_interval_max=120000",
                "dpd_enabled=on",
                "dpd_interval_coefficient=1.5",
                "lock_file=/var/run/corosync-qnetd/corosync-qnetd.pid",
                "local_socket_file=/var/run/corosync-qnetd/corosync-qnetd.sock",
                "local_socket_umask=",
                "local_socket_gid=-1",
                "local_socket_backlog=10",
                "ipc_max_clients=10",
                "ipc_max_receive_size=4096",
                "ipc_max_send_size=10485760",
                "keep_active_partition_tie_breaker=off",
                "vote_handover=safe",
                "dbus=on",
                "state_file=/var/lib/corosync-qnetd/state.json",
                "event_hook=/etc/corosync/qnetd/hooks.d",
                "event_hook_user=nobody",
                "event_hook_timeout=10000",
            ]
        );
    }

    #[test]
    fn accepts_only_values_within_limits() {
        let apply = |argument: &str| QnetdSettings::default().apply(argument);
        for good in [
            "listen_backlog=2147483647",
            "max_client_send_buffers=9223372036854775807",
            "max_client_send_size=16",
            "heartbeat_interval_min=1",
            "heartbeat_interval_max=4294967295",
            "dpd_interval_coefficient=1000",
            "ipc_max_clients=0",
            "ipc_max_receive_size=1024",
            "vote_handover=C",
        ] {
            assert_eq!(apply(good), Ok(vec![]), "{good}");
        }
        for bad in [
            "listen_backlog=2147483648",
            "listen_backlog=0",
            "max_client_send_buffers=1",
            "max_client_send_buffers=9223372036854775808",
            "max_client_receive_size=15",
            "heartbeat_interval_min=0",
            "heartbeat_interval_max=4294967296",
            "dpd_interval_coefficient=0.9",
            "ipc_max_clients=-1",
            "ipc_max_send_size=1023",
            "dpd_enabled=maybe",
            "vote_handover=fast",
        ] {
            assert!(
                matches!(apply(bad), Err(SettingsError::Invalid { .. })),
                "{bad}"
            );
        }
    }
}
