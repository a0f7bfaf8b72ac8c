//! Options, access rights and errors of sockets.

use super::log::tell_of;
use super::os_error::Numbered;
use crate::base::{Facts, Level, Repeats};
use crate::settings::{Group, SettingsError};
use rustix::net::sockopt;
use std::os::fd::AsFd;
use std::time::Duration;
use std::{fs, io};
use tokio::time::{Instant, sleep_until};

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
            reason: Some("not-accepted"),
            detail: Some(kind),
            repeats: Repeats::Counted,
            ..Facts::default()
        };
        let text = format!("Can't accept {kind} {}", Numbered(error));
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
pub fn tune(socket: &impl AsFd) -> io::Result<()> {
    sockopt::set_tcp_nodelay(socket, true)?;
    // The first six retransmissions then have the same interval.
    sockopt::set_tcp_thin_linear_timeouts(socket, true)?;
    // Linear timeouts do not work with BBR. Reno does, and every kernel has it.
    sockopt::set_tcp_congestion(socket, "reno")?;
    // `TCP_USER_TIMEOUT` is not set, because both sides detect a dead peer themselves.
    Ok(())
}

/// Returns the group id for the setting `local_socket_gid`. `None` keeps the default group.
///
/// `name` and `value` are the text of the option `-S name=value`. They appear in the error message. [C: utils.c,
/// `utils_get_group_gid`]
pub fn socket_group(
    group: Option<&Group>,
    name: &str,
    value: &str,
) -> Result<Option<u32>, SettingsError> {
    let Some(group) = group else { return Ok(None) };
    let invalid = || SettingsError::Invalid {
        name: name.to_owned(),
        value: value.to_owned(),
    };
    // If the list of groups cannot be read, the group counts as unknown.
    let found = group_id(group).unwrap_or_default();
    found.map(Some).ok_or_else(invalid)
}

/// Returns the id of a group. `None` if it does not exist.
fn group_id(group: &Group) -> io::Result<Option<u32>> {
    match group {
        Group::Id(id) => Ok(Some(*id)),
        Group::Name(name) => {
            let found = nix::unistd::Group::from_name(name).map_err(io::Error::from)?;
            Ok(found.map(|group| group.gid.as_raw()))
        }
    }
}

/// Delay after a failed `accept`.
const DELAY: Duration = Duration::from_millis(200);

/// Returns the host name of this system.
pub fn host_name() -> String {
    let name = fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    name.trim().to_owned()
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
        assert_eq!(group_id(&Group::Name("root".into())).unwrap(), Some(0));
        assert_eq!(
            group_id(&Group::Name("no such group".into())).unwrap(),
            None
        );
        assert_eq!(group_id(&Group::Id(12345)).unwrap(), Some(12345));
    }
}
