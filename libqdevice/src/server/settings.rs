use crate::base::{Handover, KeepActivePartition, Millis};
use crate::settings::{Coefficient, Group, Texts, Umask, settings};

settings! {
    /// Advanced settings of the server: `corosync-qnetd -S name=value`.
    /// [C: qnetd-advanced-settings.c, qnet-config.h]
    ///
    /// Message sizes are in bytes and include the header. Settings are not checked against each
    /// other.
    pub struct QnetdSettings {
        /// Backlog of the network socket, see listen(2). The system may limit it further.
        listen_backlog: u32 = 4096, 1..=INT_MAX;
        /// Maximum number of messages that can be queued for a client before it is disconnected.
        max_client_send_buffers: u64 = 32, 2..=LLONG_MAX;
        /// Longest message sent to a client, in bytes.
        max_client_send_size: u64 = 32_768, 16..=LLONG_MAX;
        /// Longest message accepted from a client, in bytes.
        max_client_receive_size: u64 = 32_768, 16..=LLONG_MAX;
        /// Maximum number of messages per second from all clients of one cluster combined, or 0 for
        /// no limit. The first 20 messages per second from each client are exempt, and a long
        /// message is counted as one message per 256 bytes. When the limit is exceeded, the arbiter
        /// delays reading further messages.
        max_cluster_requests: u64 = 500, 0..=U32_MAX;
        /// Maximum number of messages per second from all clients at one IP address that have not
        /// joined their clusters yet. Messages are counted in the same way as for
        /// `max_cluster_requests`.
        max_address_requests: u64 = 5000, 0..=U32_MAX;
        /// Total memory, in bytes, for buffering client messages until the replies have been sent.
        /// Each client is guaranteed 4 KiB, and the arbiter delays reading longer messages when the
        /// memory is used up. Clients that do not read their replies are limited to half of this
        /// memory between them.
        max_buffered_size: u64 = 268_435_456, 1_048_576..=LLONG_MAX;
        /// Directory of the NSS database.
        nss_db_dir: String = "/etc/corosync/qnetd/nssdb".into();
        /// Nickname of the arbiter's certificate in the NSS database. The setting can be given up
        /// to 16 times, with the preferred certificate first. A node gets the first certificate
        /// whose type of key it supports, and must trust the CA that has issued it.
        cert_nickname: Texts = Texts::by_default("QNetd Cert"), 16;
        /// Shortest heartbeat interval a client may request, in milliseconds.
        heartbeat_interval_min: Millis = Millis(1000), 1..=u32::MAX;
        /// Longest heartbeat interval a client may request, in milliseconds.
        heartbeat_interval_max: Millis = Millis(120_000), 1..=u32::MAX;
        /// Whether to disconnect unresponsive clients. An unresponsive node that holds a lease is
        /// disconnected regardless of this setting.
        dpd_enabled: bool = true;
        /// Number of heartbeat intervals after which an unresponsive client is disconnected.
        dpd_interval_coefficient: Coefficient = Coefficient::from_thousandths(1500), 1..=1000;
        /// Lock file, which also contains the process id.
        lock_file: String = "/var/run/corosync-qnetd/corosync-qnetd.pid".into();
        /// Socket that corosync-qnetd-tool connects to.
        local_socket_file: String = "/var/run/corosync-qnetd/corosync-qnetd.sock".into();
        /// Umask, in octal, for creating the local socket. If empty, the umask of the process is
        /// used.
        local_socket_umask: Option<Umask> = None;
        /// Group of the local socket, by name or number. If empty or -1, the group of the process
        /// is used.
        local_socket_gid: Option<Group> = None;
        /// Backlog of the local socket, see listen(2).
        local_socket_backlog: u32 = 10, 1..=INT_MAX;
        /// Maximum number of simultaneous connections to the local socket, or 0 for no limit.
        ipc_max_clients: u64 = 10, 0..=LLONG_MAX;
        /// Longest command accepted on the local socket, in bytes.
        ipc_max_receive_size: u64 = 4096, 1024..=LLONG_MAX;
        /// Longest reply sent on the local socket, in bytes.
        ipc_max_send_size: u64 = 10_485_760, 1024..=LLONG_MAX;
        /// Whether the active partition keeps the vote when both halves are equal. This applies
        /// only to clients that do not send their own setting.
        keep_active_partition_tie_breaker: KeepActivePartition = KeepActivePartition::Disabled;
        /// Controls when the vote held by a disconnected client can be given to another partition:
        /// after it has expired (safe), or immediately, as in the C version (c).
        vote_handover: Handover = Handover::Safe;
        /// Whether the arbiter is available on the D-Bus system bus. Not available in the C
        /// version.
        dbus: bool = true;
        /// File in which granted votes are saved on a clean shutdown, to be restored at the next
        /// start. Each arbiter on a machine needs its own file. An empty value disables the file.
        /// Not available in the C version.
        state_file: String = "/var/lib/corosync-qnetd/state.json".into();
        /// Program to run for every event, or a directory of programs. An empty value disables
        /// hooks. Not available in the C version.
        event_hook: String = "/etc/corosync/qnetd/hooks.d".into();
        /// User that runs the hooks if the daemon runs as root. Not available in the C version.
        event_hook_user: String = "nobody".into();
        /// Time limit for a hook, in milliseconds. Not available in the C version.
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
            assert_eq!((spec.show)(&settings), shown, "{}", spec.name);
        }
    }

    #[test]
    fn nicknames_replace_the_default_and_add_up() {
        let mut settings = QnetdSettings::default();
        assert_eq!(settings.cert_nickname.all(), ["QNetd Cert"]);
        settings.apply("cert_nickname=a,cert_nickname=b").unwrap();
        settings.apply("cert_nickname=QNetd Cert").unwrap();
        assert_eq!(settings.cert_nickname.all(), ["a", "b", "QNetd Cert"]);
        for count in 4..=17 {
            assert_eq!(settings.apply("cert_nickname=c").is_ok(), count <= 16);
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
