//! Options, access rights and errors of sockets.

use super::log::{counted, tell_of};
use super::os_error::Numbered;
use libqdevice::base::{Facts, Level, Millis, vote_times};
use libqdevice::settings::{Group, SettingsError};
use libqdevice::wire::Message;
use nix::errno::Errno;
use nix::sys::socket::setsockopt;
use rustix::net::sockopt;
use rustix::process::{Resource, getrlimit};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::os::fd::AsFd;
use std::sync::LazyLock;
use std::time::Duration;
use std::{env, fs, io};
use tokio::time::{Instant, sleep_until};

/// Whether an error means only that the peer has closed the connection without reading everything.
pub fn is_closed_by_peer(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe
    )
}

/// Returns the sentences that name this process's limit on open files, and say how to raise it.
pub fn open_file_advice() -> String {
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    format!(
        "The limit on open files (RLIMIT_NOFILE) is {limit}. Fix: raise LimitNOFILE= with \
         systemctl edit, or --ulimit nofile= for a container, and restart the daemon"
    )
}

/// Delay after a failed `accept`, for example because no file descriptor is free.
///
/// Without a delay, the daemon would retry all the time.
#[derive(Debug, Default)]
pub struct AcceptBackoff {
    end: Option<Instant>,
}

impl AcceptBackoff {
    /// Logs the error and starts the delay. `kind` names the kind of connection.
    pub fn begin(&mut self, kind: &str, error: &io::Error) {
        let facts = Facts {
            detail: Some(kind),
            ..counted("not-accepted")
        };
        let mut text = format!("Can't accept {kind} {}", Numbered(error));
        if error.raw_os_error() == Some(Errno::EMFILE as i32) {
            text = format!("{text}. {}", open_file_advice());
        }
        tell_of(Level::Error, &facts, &text);
        self.end = Some(Instant::now() + DELAY);
    }

    /// Waits for the end of the delay, if one is running. Cancel safe.
    pub async fn over(&mut self) {
        if let Some(end) = self.end {
            sleep_until(end).await;
            self.end = None;
        }
    }
}

/// Time between the retransmissions of a TCP socket during a long network failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Backoff {
    /// At most [`Backoff::CAP`], or what [`fit_backoff`] has set.
    Capped,
    /// The time doubles after the sixth retransmission, because the kernel is older than 6.15.
    Exponential,
}

impl Backoff {
    /// The shortest limit that Linux accepts.
    pub const CAP: Duration = Duration::from_secs(1);
}

/// Configures a TCP socket to send small messages without delay and to retransmit lost ones
/// quickly.
///
/// TCP normally doubles the time between retransmissions. After a network failure of 6.5 s, the
/// next retransmission could follow up to 6 s later. A lease could expire in this time.
///
/// Accepted sockets inherit these options from their listening socket.
///
/// # Errors
///
/// The kernel rejects an option. The connection still works.
pub fn tune(socket: &impl AsFd) -> io::Result<Backoff> {
    sockopt::set_tcp_nodelay(socket, true)?;
    // The first six retransmissions then have the same interval.
    sockopt::set_tcp_thin_linear_timeouts(socket, true)?;
    // Linear timeouts do not work with BBR. Reno does, and every kernel has it.
    sockopt::set_tcp_congestion(socket, "reno")?;
    if env::var_os(OLD_KERNEL).is_some() {
        return Ok(Backoff::Exponential);
    }
    cap_backoff(socket)
}

/// Limits the time between retransmissions, if the kernel can.
fn cap_backoff(socket: &impl AsFd) -> io::Result<Backoff> {
    // The kernel gives up after 15 retransmissions. With the cap, that would take only 14 s, less
    // than a long lease.
    sockopt::set_tcp_user_timeout(socket, GIVE_UP_MILLIS)?;
    set_cap(socket, Backoff::CAP)
}

/// Fits the limit of the backoff to the heartbeat that a message announces, if it does.
///
/// While a route is missing, the kernel cannot send at all. It then gives up after `tcp_retries2`
/// attempts, whatever the user timeout is. So these attempts must not follow one another too
/// quickly.
pub fn fit_backoff(socket: &impl AsFd, message: &Message) {
    let Some(heartbeat) = message.announced_heartbeat() else {
        return;
    };
    if env::var_os(OLD_KERNEL).is_some() {
        return;
    }
    if let Err(error) = set_cap(socket, cap_for(heartbeat, *ATTEMPTS)) {
        tracing::debug!("Can't limit the TCP retransmission backoff: {error}");
    }
}

/// Returns the shortest limit with which this number of attempts takes as long as a server waits
/// for a silent node.
fn cap_for(heartbeat: Millis, attempts: u32) -> Duration {
    let wait = Duration::from_millis(vote_times::silent(heartbeat).0.into());
    let mut cap = Backoff::CAP;
    while cap < LONGEST_CAP && time_of_attempts(attempts, cap) < wait {
        cap += Backoff::CAP;
    }
    cap
}

fn time_of_attempts(attempts: u32, cap: Duration) -> Duration {
    (0..attempts)
        .map(|attempt| {
            FIRST_INTERVAL
                .saturating_mul(2_u32.saturating_pow(attempt))
                .min(cap)
        })
        .sum()
}

/// Value of `net.ipv4.tcp_retries2`, or its default if it cannot be read.
static ATTEMPTS: LazyLock<u32> = LazyLock::new(|| {
    let text = fs::read_to_string("/proc/sys/net/ipv4/tcp_retries2").ok();
    text.and_then(|text| text.trim().parse::<u8>().ok())
        .map_or(15, u32::from)
});

/// Shortest time before the first retransmission in Linux.
const FIRST_INTERVAL: Duration = Duration::from_millis(200);

/// The longest limit that Linux accepts, and its default.
const LONGEST_CAP: Duration = Duration::from_secs(120);

fn set_cap(socket: &impl AsFd, cap: Duration) -> io::Result<Backoff> {
    let cap = usize::try_from(cap.as_millis()).unwrap_or(usize::MAX);
    match setsockopt(socket, option::TcpRtoMaxMs, &cap) {
        Ok(()) => Ok(Backoff::Capped),
        Err(Errno::ENOPROTOOPT) => Ok(Backoff::Exponential),
        Err(error) => Err(error.into()),
    }
}

/// `TCP_RTO_MAX_MS`, declared in the way that `nix` offers for options that it does not know.
mod option {
    use nix::{getsockopt_impl, libc, setsockopt_impl, sockopt_impl};

    const TCP_RTO_MAX_MS: libc::c_int = 44;

    sockopt_impl!(TcpRtoMaxMs, Both, libc::IPPROTO_TCP, TCP_RTO_MAX_MS, usize);
}

/// Environment variable for tests. If it is set, sockets behave as on a kernel that cannot limit
/// the backoff.
const OLD_KERNEL: &str = "QDEVICE_TEST_OLD_KERNEL";

/// Time after which TCP gives up unacknowledged data. Both sides detect a dead peer earlier, even
/// with the longest heartbeat.
const GIVE_UP_MILLIS: u32 = 300_000;

/// Returns the group id for the setting `local_socket_gid`. `None` keeps the default group.
///
/// `name` and `value` are the text of the option `-S name=value`. They appear in the error message.
/// [C: utils.c, `utils_get_group_gid`]
pub fn socket_group(
    group: Option<&Group>,
    name: &str,
    value: &str,
) -> Result<Option<u32>, SettingsError> {
    let Some(group) = group else { return Ok(None) };
    let id = group_id(group).ok_or_else(|| SettingsError::Invalid {
        name: name.to_owned(),
        value: value.to_owned(),
    })?;
    Ok(Some(id))
}

/// Returns the id of a group. `None` if it does not exist, or if the list of groups cannot be read.
fn group_id(group: &Group) -> Option<u32> {
    match group {
        Group::Id(id) => Some(*id),
        Group::Name(name) => Some(nix::unistd::Group::from_name(name).ok()??.gid.as_raw()),
    }
}

/// Delay after a failed `accept`.
const DELAY: Duration = Duration::from_millis(200);

/// Returns the host name of this system. It is empty if it cannot be read.
pub fn host_name() -> String {
    let name = fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    name.trim().to_owned()
}

/// Returns the addresses of all network interfaces. Empty if the kernel does not reveal them.
pub fn interface_addresses() -> BTreeSet<IpAddr> {
    let interfaces = nix::ifaddrs::getifaddrs().into_iter().flatten();
    interfaces
        .filter_map(|interface| {
            let address = interface.address?;
            let v4 = address.as_sockaddr_in().map(|it| it.ip().into());
            v4.or(address.as_sockaddr_in6().map(|it| it.ip().into()))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::{TcpListener, TcpStream};

    #[tokio::test]
    async fn sets_options_for_small_messages() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        tune(&stream).unwrap();
        assert!(stream.nodelay().unwrap());
        assert!(sockopt::tcp_thin_linear_timeouts(&stream).unwrap());
        assert_eq!(sockopt::tcp_congestion(&stream).unwrap(), "reno");
    }

    #[tokio::test]
    async fn accepted_socket_inherits_capped_backoff() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let backoff = tune(&listener).unwrap();
        let _client = TcpStream::connect(listener.local_addr().unwrap()).await;
        let (accepted, _) = listener.accept().await.unwrap();
        let expected = match backoff {
            Backoff::Capped => Ok(1_000),
            Backoff::Exponential => Err(Errno::ENOPROTOOPT),
        };
        let cap = nix::sys::socket::getsockopt(&accepted, option::TcpRtoMaxMs);
        assert_eq!(cap, expected);
        assert_eq!(sockopt::tcp_user_timeout(&accepted), Ok(GIVE_UP_MILLIS));
    }

    #[test]
    fn attempts_outlast_wait_for_silent_node() {
        let seconds = |heartbeat, attempts| cap_for(Millis(heartbeat), attempts).as_secs();
        assert_eq!(seconds(8_000, 15), 1);
        assert_eq!(seconds(24_000, 15), 3);
        assert_eq!(seconds(8_000, 8), 3);
        assert_eq!(seconds(8_000, 5), 120);
    }

    #[test]
    fn unknown_group_is_invalid_value() {
        let group = Group::Name("no such group".into());
        let refused = socket_group(Some(&group), "Local_Socket_GID", "no such group");
        let text = "Invalid value 'no such group' for option 'Local_Socket_GID'";
        assert_eq!(refused.unwrap_err().to_string(), text);
        assert_eq!(socket_group(None, "local_socket_gid", "-1"), Ok(None));
    }

    #[test]
    fn resolves_names_and_keeps_ids() {
        assert_eq!(group_id(&Group::Name("root".into())), Some(0));
        assert_eq!(group_id(&Group::Name("no such group".into())), None);
        assert_eq!(group_id(&Group::Id(12345)), Some(12345));
    }
}
