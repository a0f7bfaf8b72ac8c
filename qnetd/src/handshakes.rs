use libqdevice::io::framed::Framed;
use libqdevice::io::lower_priority;
use libqdevice::tls::{Acceptor, Shown, TlsFault, Transport};
use std::io;
use std::num::NonZero;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio::time::timeout;

/// Threads for TLS handshakes, with a lower priority than the thread that serves clients.
///
/// A handshake takes a thousand times as long as a message. On these threads, thousands of
/// reconnecting clients do not delay the clients that are already connected.
///
/// Only a few handshakes can start at the same time, because each needs much memory at first.
/// Handshakes that wait for a slow client do not count towards this limit.
#[derive(Debug, Clone)]
pub(crate) struct HandshakePool {
    threads: Handle,
    /// Permits for all running handshakes.
    active: Arc<Semaphore>,
    /// Permits for handshakes that have just started.
    starting: Arc<Semaphore>,
}

/// Handshake to perform.
#[derive(Debug)]
pub(crate) struct Handshake {
    pub(crate) acceptor: Acceptor,
    pub(crate) pool: HandshakePool,
    /// Permits that the client shares with others of its address. Without them, one address could
    /// use up all permits of the pool with silent clients.
    pub(crate) of_address: Arc<Semaphore>,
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
            active: Arc::new(Semaphore::new(MAX_ACTIVE)),
            starting: Arc::new(Semaphore::new(threads * STARTING_PER_THREAD)),
        };
        Ok((runtime, pool))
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
        // The semaphores are never closed, so this always succeeds.
        let address_permit = of_address.acquire_owned().await;
        let active_permit = Arc::clone(&pool.active).acquire_owned().await;
        let starting_permit = Arc::clone(&pool.starting).acquire_owned().await;
        let work = async move {
            let _permits = (address_permit, active_permit);
            let work = async {
                framed.send_all().await.map_err(TlsFault::internal)?;
                let (transport, start) = framed.into_parts();
                acceptor.accept(transport, start).await
            };
            let work = async {
                tokio::pin!(work);
                if let Ok(result) = timeout(STARTING_TIME, &mut work).await {
                    return result;
                }
                drop(starting_permit);
                work.await
            };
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

/// Maximum number of handshakes that start at the same time, per thread.
///
/// Enough to keep a thread busy while some clients have not replied yet.
const STARTING_PER_THREAD: usize = 64;

/// Time after which a handshake no longer counts as starting. Most clients reply sooner.
const STARTING_TIME: Duration = Duration::from_millis(250);

/// Maximum duration of a handshake. Clients time out after 8 s by default.
const TIMEOUT: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::certs::{Authority, Credential, DenyList, KeyKind, generate_key};
    use libqdevice::tls::ClientCertificate;
    use tokio::net::{TcpListener, TcpStream};

    fn acceptor() -> Acceptor {
        let key = || generate_key(KeyKind::P256).unwrap();
        let authority = Authority::new(key(), chrono::Utc::now()).unwrap();
        let key = key();
        let certificate = authority.certify_server(&key, chrono::Utc::now()).unwrap();
        let anchors = libqdevice::certs::Anchors::of(authority.certificate());
        let list = DenyList::default();
        let own = Credential { certificate, key };
        Acceptor::new(&own, &anchors, list, ClientCertificate::NotAsked).unwrap()
    }

    fn handshake(acceptor: &Acceptor, active: &Arc<Semaphore>) -> Handshake {
        Handshake {
            acceptor: acceptor.clone(),
            pool: HandshakePool {
                threads: Handle::current(),
                active: Arc::clone(active),
                starting: Arc::new(Semaphore::new(1)),
            },
            of_address: Arc::new(Semaphore::new(2)),
        }
    }

    async fn connection() -> (TcpStream, Framed<Transport>) {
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
        let (acceptor, active) = (acceptor(), Arc::new(Semaphore::new(1)));
        let (_client, server) = connection().await;
        let (_other_client, other_server) = connection().await;
        let started = tokio::time::Instant::now();
        let (one, other) = tokio::join!(
            handshake(&acceptor, &active).run(server),
            handshake(&acceptor, &active).run(other_server)
        );
        let text = "timed out after 10 seconds";
        assert_eq!(one.unwrap_err().to_string(), text);
        assert_eq!(other.unwrap_err().to_string(), text);
        // There is one permit, so the second starts after the first.
        assert!(started.elapsed() >= 2 * TIMEOUT);
        assert_eq!(active.available_permits(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_handshake_barely_delays_next() {
        let (acceptor, active) = (acceptor(), Arc::new(Semaphore::new(2)));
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
        assert!(
            waited >= TIMEOUT + STARTING_TIME && waited < TIMEOUT + 2 * STARTING_TIME,
            "{waited:?}"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn address_without_permits_does_not_delay_others() {
        let (acceptor, active) = (acceptor(), Arc::new(Semaphore::new(2)));
        let of_address = Arc::new(Semaphore::new(1));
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
        let (_, took) = tokio::join!(stalled, other);
        assert!(took < TIMEOUT + 2 * STARTING_TIME, "{took:?}");
        assert!(started.elapsed() >= 2 * TIMEOUT);
    }

    #[tokio::test]
    async fn dropped_handshake_releases_its_slot() {
        let (acceptor, active) = (acceptor(), Arc::new(Semaphore::new(1)));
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
        let _active_permit = active.acquire().await.unwrap();
    }
}
