use crate::permits::Permits;
use qdevice_pki::tls::{Acceptor, Shown, TlsFault, Transport};
use qdevice_system::framed::Framed;
use qdevice_system::lower_priority;
use std::future::poll_fn;
use std::io;
use std::num::NonZero;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::task::JoinHandle;
use tokio::time::timeout;

/// Threads for TLS handshakes, with a lower priority than the thread that serves clients.
///
/// A handshake takes a thousand times as long as a message. On these threads, thousands of
/// reconnecting clients do not delay the clients that are already connected.
///
/// A handshake only starts when a thread is about to be free, so that it does not delay those that
/// have started. The newest client is the next to start.
#[derive(Debug, Clone)]
pub(crate) struct HandshakePool {
    threads: Handle,
    /// Permits for all running handshakes.
    active: Arc<Permits>,
    /// Permits for handshakes that wait for a thread to answer the first message of the client.
    starting: Arc<Permits>,
    load: Load,
}

/// Number of handshakes that wait for a thread.
#[derive(Debug, Clone, Default)]
pub(crate) struct Load(Arc<AtomicUsize>);

/// A handshake that counts towards the [`Load`] until this is dropped.
#[derive(Debug)]
pub(crate) struct Waiting(Load);

impl Load {
    pub(crate) fn add(&self) -> Waiting {
        self.0.fetch_add(1, Ordering::Relaxed);
        Waiting(self.clone())
    }

    pub(crate) fn is_too_high(&self) -> bool {
        self.0.load(Ordering::Relaxed) > MAX_WAITING
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.0.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Handshake to perform.
#[derive(Debug)]
pub(crate) struct Handshake {
    pub(crate) acceptor: Acceptor,
    pub(crate) pool: HandshakePool,
    /// Permits that the client shares with others of its address. Without them, one address could
    /// use up all permits of the pool with silent clients.
    pub(crate) of_address: Arc<Permits>,
}

impl HandshakePool {
    /// Starts the threads. They end with the runtime.
    pub(crate) fn start() -> io::Result<(Runtime, Self)> {
        let threads = thread_count();
        let runtime = Builder::new_multi_thread()
            .worker_threads(threads)
            .thread_name("handshakes")
            .enable_all()
            .on_thread_start(lower_priority)
            .build()?;
        let pool = Self {
            threads: runtime.handle().clone(),
            active: Permits::new(MAX_ACTIVE),
            starting: Permits::new(threads * STARTING_PER_THREAD),
            load: Load::default(),
        };
        Ok((runtime, pool))
    }

    pub(crate) fn load(&self) -> Load {
        self.load.clone()
    }

    /// Returns the threads, for other work that must not delay votes.
    pub(crate) const fn threads(&self) -> &Handle {
        &self.threads
    }
}

impl Handshake {
    /// Performs the handshake once there is a free slot. First sends everything queued in plain
    /// text.
    ///
    /// Dropping the future ends the connection.
    pub(crate) async fn run(
        self,
        mut framed: Framed<Transport>,
    ) -> Result<(Transport, Option<Shown>), TlsFault> {
        let Self {
            acceptor,
            pool,
            of_address,
        } = self;
        let first_message = async {
            framed.send_all().await.map_err(TlsFault::internal)?;
            if let (Transport::Plain(stream), false) = (framed.stream(), framed.has_unread()) {
                // The handshake reports a connection that has ended.
                let _ = stream.peek(&mut [0]).await;
            }
            Ok(())
        };
        // Without its first message, a client would use its turn up before any work is done.
        let arrived = timeout(TIMEOUT, first_message).await;
        arrived.unwrap_or_else(|_| Err(TlsFault::too_slow(TIMEOUT)))?;
        let permits = async {
            let address_permit = of_address.acquire().await;
            let active_permit = pool.active.acquire().await;
            // Silent clients can use up the other permits without causing any load.
            let _waiting = pool.load.add();
            (address_permit, active_permit, pool.starting.acquire().await)
        };
        let Ok((address_permit, active_permit, starting_permit)) = timeout(MAX_WAIT, permits).await
        else {
            return Err(TlsFault::internal(
                "too many other clients are starting TLS at the same time",
            ));
        };
        let work = async move {
            let _permits = (address_permit, active_permit);
            let (transport, start) = framed.into_parts();
            let mut work = pin!(acceptor.accept(transport, start));
            let mut starting_permit = Some(starting_permit);
            let work = poll_fn(|context| {
                // After the first call, the handshake only waits for its client.
                let _permit = starting_permit.take();
                work.as_mut().poll(context)
            });
            let result = timeout(TIMEOUT, work).await;
            result.unwrap_or_else(|_| Err(TlsFault::too_slow(TIMEOUT)))
        };
        let mut task = AbortOnDrop(pool.threads.spawn(work));
        (&mut task.0)
            .await
            .unwrap_or_else(|error| Err(TlsFault::internal(error)))
    }
}

/// Task that is aborted on drop.
struct AbortOnDrop<T>(JoinHandle<T>);

impl<T> Drop for AbortOnDrop<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Returns the number of threads: one per processor, up to a limit.
fn thread_count() -> usize {
    let processors = std::thread::available_parallelism();
    processors.map_or(1, NonZero::get).min(THREADS_MAX)
}

/// Maximum number of threads. Enough for 10,000 clients to reconnect in less than a second.
const THREADS_MAX: usize = 16;

/// Maximum number of running handshakes. Each uses about 50 kB.
pub(crate) const MAX_ACTIVE: usize = 1024;

/// Number of new handshakes that may wait for each thread, so that it does not become idle.
const STARTING_PER_THREAD: usize = 4;

/// Number of waiting handshakes above which new connections are parked. One address cannot
/// exceed it.
pub(crate) const MAX_WAITING: usize = MAX_ACTIVE / 2;

/// Maximum wait for the permits. By default, the client has given up by then.
pub(crate) const MAX_WAIT: Duration = Duration::from_secs(8);

/// Maximum duration of a handshake.
const TIMEOUT: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use super::*;
    use qdevice_pki::certs::{Authority, Credential, DenyList, KeyKind, generate_key};
    use qdevice_pki::tls::ClientCertificate;
    use tokio::net::{TcpListener, TcpStream};

    const SLACK: Duration = Duration::from_millis(100);

    fn acceptor() -> Acceptor {
        let key = || generate_key(KeyKind::P256).unwrap();
        let authority = Authority::new(key(), jiff::Timestamp::now()).unwrap();
        let key = key();
        let certificate = authority
            .certify_server(&key, jiff::Timestamp::now())
            .unwrap();
        let anchors = qdevice_pki::certs::Anchors::of(authority.certificate());
        let list = DenyList::default();
        let own = Credential { certificate, key };
        Acceptor::new(&own, &anchors, list, ClientCertificate::NotAsked).unwrap()
    }

    fn handshake(acceptor: &Acceptor, active: &Arc<Permits>) -> Handshake {
        Handshake {
            acceptor: acceptor.clone(),
            pool: HandshakePool {
                threads: Handle::current(),
                active: Arc::clone(active),
                starting: Permits::new(1),
                load: Load::default(),
            },
            of_address: Permits::new(2),
        }
    }

    /// Returns a connection on which the client has sent only the first byte of the handshake.
    async fn connection() -> (TcpStream, Framed<Transport>) {
        let (client, server) = silent_connection().await;
        client.try_write(&[22]).unwrap();
        if let Transport::Plain(stream) = server.stream() {
            stream.peek(&mut [0]).await.unwrap();
        }
        (client, server)
    }

    async fn silent_connection() -> (TcpStream, Framed<Transport>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (client, server) = tokio::join!(TcpStream::connect(address), listener.accept());
        let server = Transport::Plain(server.unwrap().0);
        (client.unwrap(), Framed::new(server, 100))
    }

    #[test]
    fn starts_one_thread_per_processor() {
        let (runtime, _handshakes) = HandshakePool::start().unwrap();
        let processors = std::thread::available_parallelism().unwrap().get();
        let threads = runtime.metrics().num_workers();
        assert_eq!(threads, processors.min(16));
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_handshake_times_out() {
        let (acceptor, active) = (acceptor(), Permits::new(1));
        let (_client, server) = connection().await;
        let (_other_client, other_server) = connection().await;
        let started = tokio::time::Instant::now();
        let (one, other) = tokio::join!(
            handshake(&acceptor, &active).run(server),
            handshake(&acceptor, &active).run(other_server)
        );
        assert_eq!(one.unwrap_err().to_string(), "timed out after 10 seconds");
        // There is one permit, so the second never starts.
        assert!(other.unwrap_err().to_string().starts_with("too many other"));
        assert!(started.elapsed() < 2 * TIMEOUT);
        assert_eq!(active.available_permits(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_handshake_does_not_delay_next() {
        let (acceptor, active) = (acceptor(), Permits::new(2));
        let (_client, server) = connection().await;
        let (_other_client, other_server) = connection().await;
        let one = handshake(&acceptor, &active);
        let other = Handshake {
            pool: one.pool.clone(),
            ..handshake(&acceptor, &active)
        };
        let started = tokio::time::Instant::now();
        let (one, other) = tokio::join!(one.run(server), other.run(other_server));
        assert!(one.is_err() && other.is_err());
        let waited = started.elapsed();
        assert!(waited >= TIMEOUT && waited < TIMEOUT + SLACK, "{waited:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn address_without_permits_does_not_delay_others() {
        let (acceptor, active) = (acceptor(), Permits::new(2));
        let of_address = Permits::new(1);
        let same = || Handshake {
            of_address: Arc::clone(&of_address),
            ..handshake(&acceptor, &active)
        };
        let (_first, one) = connection().await;
        let (_second, two) = connection().await;
        let (_third, other) = connection().await;
        let started = tokio::time::Instant::now();
        let stalled = async { tokio::join!(same().run(one), same().run(two)) };
        let other = async {
            let _result = handshake(&acceptor, &active).run(other).await;
            started.elapsed()
        };
        let ((_, queued), took) = tokio::join!(stalled, other);
        assert!(took >= TIMEOUT && took < TIMEOUT + SLACK, "{took:?}");
        assert!(
            queued
                .unwrap_err()
                .to_string()
                .starts_with("too many other")
        );
    }

    #[tokio::test(start_paused = true)]
    async fn silent_client_takes_no_slot() {
        let (acceptor, active) = (acceptor(), Permits::new(1));
        let (_client, server) = silent_connection().await;
        let (result, free) = tokio::join!(handshake(&acceptor, &active).run(server), async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            active.available_permits()
        });
        assert_eq!(free, 1);
        assert_eq!(
            result.unwrap_err().to_string(),
            "timed out after 10 seconds"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn newest_client_gets_the_next_slot() {
        let (acceptor, active) = (acceptor(), Permits::new(1));
        let (_client, older) = connection().await;
        let (_other_client, newer) = connection().await;
        let held = active.acquire().await;
        let (older, newer, ()) = tokio::join!(
            handshake(&acceptor, &active).run(older),
            async {
                tokio::time::sleep(Duration::from_secs(1)).await;
                handshake(&acceptor, &active).run(newer).await
            },
            async {
                tokio::time::sleep(Duration::from_secs(2)).await;
                drop(held);
            }
        );
        assert!(older.unwrap_err().to_string().starts_with("too many other"));
        assert_eq!(newer.unwrap_err().to_string(), "timed out after 10 seconds");
    }

    #[tokio::test]
    async fn dropped_handshake_releases_its_slot() {
        let (acceptor, active) = (acceptor(), Permits::new(1));
        let (_client, server) = connection().await;
        {
            let work = handshake(&acceptor, &active).run(server);
            tokio::pin!(work);
            tokio::select! {
                biased;
                _ = &mut work => panic!("it cannot be over"),
                () = tokio::task::yield_now() => {}
            }
        }
        let _active_permit = active.acquire().await;
    }
}
