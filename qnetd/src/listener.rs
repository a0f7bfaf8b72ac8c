use crate::handshakes::Load;
use crate::hub::SharedHub;
use crate::parking::{NewClient, Parking};
use libqdevice::base::{Level, Millis};
use qdevice_system::daemon_options::qnetd::{Family, Listen};
use qdevice_system::log::{counted, tell, tell_of};
use qdevice_system::{AcceptBackoff, clock, interface_addresses, tune};
use rustix::io::Errno;
use rustix::net::sockopt::{set_ipv6_v6only, set_socket_reuseaddr};
use rustix::net::{AddressFamily, SocketFlags, SocketType};
use std::future::poll_fn;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener as StdListener, ToSocketAddrs};
use std::task::{Context, Poll};
use std::time::Duration;
use std::{io, thread};
use tokio::net::TcpListener;
use tokio::task::{JoinHandle, unconstrained};
use tokio::time::sleep;

/// Opens the listening socket.
///
/// If this host does not have the address yet, waits for a limited time: a VPN may be starting.
#[expect(
    clippy::disallowed_methods,
    reason = "the runtime is not running yet, and a new address is not an event"
)]
pub(crate) fn bind_or_wait(listen: &Listen, backlog: u32) -> io::Result<StdListener> {
    let deadline = clock::now().after(ADDRESS_TIMEOUT);
    let mut is_logged = false;
    loop {
        let error = match bind(listen, backlog) {
            Err(error) if error.kind() == io::ErrorKind::AddrNotAvailable => error,
            result => return result,
        };
        if clock::now() >= deadline {
            return Err(error);
        }
        if !is_logged {
            is_logged = true;
            let host = listen.host.as_deref().unwrap_or_default();
            let seconds = ADDRESS_TIMEOUT.0 / 1000;
            tell!(
                Warning,
                "This host does not have the address {host}. Waiting up to {seconds} s for it"
            );
        }
        thread::sleep(ADDRESS_RETRY);
    }
}

/// Opens the listening socket on the first usable address of the host.
///
/// Without a host, it listens on all addresses. These are only IPv4 addresses if the kernel lacks
/// IPv6.
fn bind(listen: &Listen, backlog: u32) -> io::Result<StdListener> {
    let no_address = match listen.family {
        Family::Any => "the host has no address",
        Family::V4 => "the host has no IPv4 address, but -4 requires one",
        Family::V6 => "the host has no IPv6 address, but -6 requires one",
    };
    let mut last = io::Error::new(io::ErrorKind::NotFound, no_address);
    for address in addresses(listen)? {
        match bind_to(address, backlog) {
            Ok(listener) => return Ok(listener),
            Err(error) => last = error,
        }
        if listen.host.is_none() && last.raw_os_error() != Some(Errno::AFNOSUPPORT.raw_os_error()) {
            break;
        }
    }
    Err(last)
}

/// The listening socket.
#[derive(Debug)]
pub(crate) struct Listener {
    socket: TcpListener,
    pause: AcceptBackoff,
    /// Empty task, queued after the last batch. Once it has run, so have the tasks before it.
    turn: Option<JoinHandle<()>>,
    load: Load,
    parking: Parking,
}

impl Listener {
    /// Takes over a listening socket. Needs a runtime.
    pub(crate) fn serve(socket: StdListener, load: Load) -> io::Result<Self> {
        Ok(Self {
            socket: TcpListener::from_std(socket)?,
            pause: AcceptBackoff::default(),
            turn: None,
            load,
            parking: Parking::default(),
        })
    }

    /// Waits for new clients and appends them to `accepted`, up to a limit. Cancel safe.
    ///
    /// After a full batch, it first lets all waiting tasks run. Otherwise a storm would make their
    /// queue ever longer, and the heartbeats of connected nodes would wait behind it.
    ///
    /// `hub` limits the connections that wait during an overload, and knows which need TLS.
    pub(crate) async fn accept(&mut self, accepted: &mut Vec<NewClient>, hub: &SharedHub) {
        if let Some(turn) = &mut self.turn {
            // An empty task cannot fail.
            let _ = turn.await;
            self.turn = None;
        }
        while accepted.is_empty() {
            self.pause.over().await;
            if self.parking.len() == 0 && !self.load.is_too_high() {
                poll_fn(|cx| self.poll_clients(cx, accepted, ACCEPT_BATCH)).await;
                continue;
            }
            self.park_new_clients(hub).await;
            let is_plain = |request: &_| hub.lock().server().expects_plain_text(request);
            accepted.extend(self.parking.take_plain(is_plain));
            if !self.load.is_too_high() {
                accepted.extend(self.parking.take_newest(ACCEPT_BATCH));
            } else if accepted.is_empty() {
                sleep(PARKING_INTERVAL).await;
            }
        }
        if accepted.len() >= ACCEPT_BATCH {
            self.turn = Some(tokio::spawn(async {}));
        }
    }

    async fn park_new_clients(&mut self, hub: &SharedHub) {
        let room = hub.lock().room();
        // New clients need file descriptors too, because some of them will not have to wait.
        if self.parking.close_oldest(room.saturating_sub(ACCEPT_BATCH)) > 0 {
            let text = "Closing new connections, because too many clients are starting TLS at the same time. They will try again";
            tell_of(Level::Warning, &counted("overloaded"), &text);
        }
        let limit = room.saturating_sub(self.parking.len()).min(PARKING_BATCH);
        let mut new = Vec::new();
        let _: Poll<()> = unconstrained(poll_fn(|cx| {
            Poll::Ready(self.poll_clients(cx, &mut new, limit))
        }))
        .await;
        for mut client in new {
            client.slot = hub.lock().reserve(client.from);
            if client.slot.is_some() {
                self.parking.add(client);
            }
        }
    }

    /// Accepts up to `limit` clients. Pending if there is neither a client nor an error.
    fn poll_clients(
        &mut self,
        cx: &mut Context<'_>,
        clients: &mut Vec<NewClient>,
        limit: usize,
    ) -> Poll<()> {
        while clients.len() < limit {
            match self.socket.poll_accept(cx) {
                Poll::Ready(Ok((stream, from))) => {
                    let slot = None;
                    clients.push(NewClient { stream, from, slot });
                }
                Poll::Ready(Err(error)) => {
                    self.pause.begin("connection", &error);
                    break;
                }
                Poll::Pending if clients.is_empty() => return Poll::Pending,
                Poll::Pending => break,
            }
        }
        Poll::Ready(())
    }
}

/// Returns the addresses to try, best first.
fn addresses(listen: &Listen) -> io::Result<Vec<SocketAddr>> {
    let Listen { family, host, port } = listen;
    let Some(host) = host else {
        let any_v4 = SocketAddr::from((Ipv4Addr::UNSPECIFIED, *port));
        let any = SocketAddr::from((Ipv6Addr::UNSPECIFIED, *port));
        return Ok(match family {
            Family::Any => vec![any, any_v4],
            Family::V4 => vec![any_v4],
            Family::V6 => vec![any],
        });
    };
    let mut found: Vec<SocketAddr> = (host.as_str(), *port)
        .to_socket_addrs()?
        .filter(|address| matches_family(*address, *family))
        .collect();
    if host.parse::<IpAddr>().is_err() && !has_ipv6() {
        // Prefer IPv4, like AI_ADDRCONFIG.
        found.sort_by_key(SocketAddr::is_ipv6);
    }
    Ok(found)
}

fn matches_family(address: SocketAddr, family: Family) -> bool {
    match family {
        Family::Any => true,
        Family::V4 => address.is_ipv4(),
        Family::V6 => address.is_ipv6(),
    }
}

/// Whether this machine has an IPv6 address besides the loopback address.
fn has_ipv6() -> bool {
    interface_addresses()
        .iter()
        .any(|address| address.is_ipv6() && !address.is_loopback())
}

fn bind_to(address: SocketAddr, backlog: u32) -> io::Result<StdListener> {
    let family = if address.is_ipv6() {
        AddressFamily::INET6
    } else {
        AddressFamily::INET
    };
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let socket = rustix::net::socket_with(family, SocketType::STREAM, flags, None)?;
    set_socket_reuseaddr(&socket, true)?;
    // Accepted connections inherit these options.
    if let Err(error) = tune(&socket) {
        tracing::debug!("Can't set TCP options: {error}");
    }
    if address.is_ipv6() {
        // Accept IPv4 clients too, whatever the default of the system is.
        set_ipv6_v6only(&socket, false)?;
    }
    rustix::net::bind(&socket, &address)?;
    rustix::net::listen(&socket, i32::try_from(backlog).unwrap_or(i32::MAX))?;
    Ok(StdListener::from(socket))
}

/// Longest wait for an address that this host does not have. Shorter than systemd's time limit for
/// a start.
const ADDRESS_TIMEOUT: Millis = Millis(10_000);

const ADDRESS_RETRY: Duration = Duration::from_millis(200);

/// Maximum number of connections accepted before existing clients are served again.
const ACCEPT_BATCH: usize = 64;

/// Maximum number of connections parked at once.
const PARKING_BATCH: usize = 1024;

/// Interval at which new connections are parked during an overload.
const PARKING_INTERVAL: Duration = Duration::from_millis(20);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event_publisher::EventPublisher;
    use crate::handshakes::{MAX_WAITING, Waiting};
    use crate::hub::Hub;
    use libqdevice::base::TlsSupport;
    use libqdevice::server::{QnetdSettings, Server, ServerConfig};
    use libqdevice::wire::{Message, PreInit};
    use qdevice_health::events::{RejectionLimit, Source};
    use std::io::Write as _;
    use std::net::TcpStream as StdStream;
    use tokio::net::TcpStream;
    use tokio::time::timeout;

    /// Returns a hub whose clients may use `descriptors` less 64.
    fn hub(descriptors: usize) -> SharedHub {
        let server = Server::new(ServerConfig::default());
        let publisher = EventPublisher::new(Source::Qnetd, RejectionLimit::default());
        let settings = QnetdSettings::default();
        Hub::new(server, &settings, None, None, publisher, descriptors).shared()
    }

    /// Returns a listener that is overloaded until the last value is dropped.
    fn overloaded() -> (Listener, SocketAddr, Vec<Waiting>) {
        let socket = bind_to((Ipv4Addr::LOCALHOST, 0).into(), 4096).unwrap();
        let (address, load) = (socket.local_addr().unwrap(), Load::default());
        let waiting = (0..=MAX_WAITING).map(|_| load.add()).collect();
        (Listener::serve(socket, load).unwrap(), address, waiting)
    }

    fn listen(family: Family, host: Option<&str>) -> StdListener {
        let host = host.map(str::to_owned);
        bind(
            &Listen {
                family,
                host,
                port: 0,
            },
            10,
        )
        .unwrap()
    }

    fn reaches(listener: &StdListener, ip: impl Into<IpAddr>) -> bool {
        let port = listener.local_addr().unwrap().port();
        StdStream::connect((ip.into(), port)).is_ok()
    }

    #[test]
    fn listens_on_ipv4_and_ipv6_by_default() {
        for family in [Family::Any, Family::V6] {
            let listener = listen(family, None);
            assert!(reaches(&listener, Ipv4Addr::LOCALHOST));
            assert!(reaches(&listener, Ipv6Addr::LOCALHOST));
        }
    }

    #[test]
    fn option_4_listens_on_ipv4_only() {
        let listener = listen(Family::V4, None);
        assert!(listener.local_addr().unwrap().is_ipv4());
        assert!(reaches(&listener, Ipv4Addr::LOCALHOST));
    }

    #[test]
    fn host_must_match_address_family() {
        assert!(
            listen(Family::V6, Some("::1"))
                .local_addr()
                .unwrap()
                .is_ipv6()
        );
        assert!(
            listen(Family::V4, Some("localhost"))
                .local_addr()
                .unwrap()
                .is_ipv4()
        );
        let listen = Listen {
            family: Family::V4,
            host: Some("::1".into()),
            port: 0,
        };
        assert!(bind(&listen, 10).is_err());
    }

    #[test]
    fn backlog_holds_100_connections() {
        use std::time::Duration;
        let only_v4 = Listen {
            family: Family::V4,
            host: Some("127.0.0.1".into()),
            port: 0,
        };
        let listener = bind(&only_v4, QnetdSettings::default().listen_backlog).unwrap();
        let address = listener.local_addr().unwrap();
        let timeout = Duration::from_secs(20);
        // The connections stay in the backlog.
        let clients: Vec<_> = (0..100)
            .map(|_| StdStream::connect_timeout(&address, timeout).unwrap())
            .collect();
        assert_eq!(clients.len(), 100);
    }

    #[tokio::test]
    async fn waiting_tasks_run_between_full_batches() {
        let socket = bind_to((Ipv4Addr::LOCALHOST, 0).into(), 4096).unwrap();
        let address = socket.local_addr().unwrap();
        let connect = |_| std::net::TcpStream::connect(address).unwrap();
        let _clients: Vec<_> = (0..=ACCEPT_BATCH).map(connect).collect();
        let mut listener = Listener::serve(socket, Load::default()).unwrap();
        listener.accept(&mut Vec::new(), &hub(1064)).await;
        assert!(listener.turn.is_some());

        // These are more tasks than the runtime polls before it returns to the main loop.
        let tasks: Vec<_> = (0..1000).map(|_| tokio::spawn(async {})).collect();
        listener.turn = Some(tokio::spawn(async {}));
        listener.accept(&mut Vec::new(), &hub(1064)).await;
        assert!(tasks.iter().all(JoinHandle::is_finished));
    }

    #[tokio::test]
    async fn overload_defers_clients_and_serves_the_newest() {
        let ((mut listener, address, waiting), hub) = (overloaded(), hub(1064));
        let (mut accepted, mut clients) = (Vec::new(), Vec::new());
        for _ in 0..=ACCEPT_BATCH {
            clients.push(TcpStream::connect(address).await.unwrap());
            let attempt = listener.accept(&mut accepted, &hub);
            assert!(timeout(Duration::from_millis(1), attempt).await.is_err());
        }
        drop(waiting);
        listener.accept(&mut accepted, &hub).await;
        let has = |client: &TcpStream| {
            let from = client.local_addr().unwrap();
            accepted.iter().any(|one| one.from == from)
        };
        assert!(!has(&clients[0]) && has(&clients[ACCEPT_BATCH]));
    }

    #[tokio::test]
    async fn overload_does_not_defer_node_without_tls() {
        let (mut listener, address, _waiting) = overloaded();
        let [_, plain, _] = [
            TlsSupport::Supported,
            TlsSupport::Unsupported,
            TlsSupport::Required,
        ]
        .map(|tls| {
            let request = Message::PreInit(PreInit {
                tls: Some(tls),
                ..PreInit::new(1, "K")
            });
            let mut client = StdStream::connect(address).unwrap();
            client.write_all(&request.encode(512).unwrap()).unwrap();
            client
        });
        let (mut accepted, hub) = (Vec::new(), hub(1064));
        let attempt = listener.accept(&mut accepted, &hub);
        timeout(Duration::from_secs(20), attempt).await.unwrap();
        let served: Vec<_> = accepted.iter().map(|client| client.from).collect();
        assert_eq!(served, [plain.local_addr().unwrap()]);
        assert_eq!(listener.parking.len(), 2);
    }

    #[tokio::test]
    async fn parked_connections_count_for_their_address() {
        let ((mut listener, address, _waiting), hub) = (overloaded(), hub(576));
        let connect = |_| StdStream::connect(address).unwrap();
        let _clients: Vec<_> = (0..300).map(connect).collect();
        let mut accepted = Vec::new();
        let attempt = listener.accept(&mut accepted, &hub);
        assert!(timeout(Duration::from_millis(200), attempt).await.is_err());
        assert_eq!(listener.parking.len(), 256);
    }

    #[test]
    fn accepted_sockets_inherit_tcp_options() {
        use rustix::net::sockopt::{tcp_nodelay, tcp_thin_linear_timeouts};
        let listener = listen(Family::V4, Some("127.0.0.1"));
        listener.set_nonblocking(false).unwrap();
        let _client = StdStream::connect(listener.local_addr().unwrap()).unwrap();
        let (accepted, _) = listener.accept().unwrap();
        assert!(tcp_nodelay(&accepted).unwrap());
        assert!(tcp_thin_linear_timeouts(&accepted).unwrap());
    }

    #[test]
    fn port_in_use_is_an_error() {
        let first = listen(Family::V4, Some("127.0.0.1"));
        let port = first.local_addr().unwrap().port();
        let again = Listen {
            family: Family::V4,
            host: Some("127.0.0.1".into()),
            port,
        };
        assert_eq!(
            bind(&again, 10).unwrap_err().kind(),
            io::ErrorKind::AddrInUse
        );
    }
}
