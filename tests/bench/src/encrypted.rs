//! Measures TLS: many clients connect at once while another one is already connected.

use crate::clock::{self, MILLISECOND, Micros, SECOND, number};
use crate::figures::Figures;
use crate::fleet::{CONNECT_TIMEOUT, MAX_RECONNECT_DELAY, OnLoss};
use crate::keys::Keys;
use crate::server::{Program, Server};
use crate::tls_client::{Connection, TlsClient, ask};
use anyhow::{Context as _, Result};
use libqdevice::base::SplitMix64;
use libqdevice::wire::{Echo, Message};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// Connects all clients at once and waits until the server has admitted them.
pub(crate) fn storm(
    clients: usize,
    keys: &Keys,
    program: &Program,
    figures: &mut Figures,
) -> Result<()> {
    let server = Server::with_tls(program, keys)?;
    // The server loads the same library as this program.
    let version = openssl::version::number();
    let (major, minor) = (version >> 28, (version >> 20) & 0xff);
    let mut note = |name: &str, value| {
        let name = format!("TLS with OpenSSL {major}.{minor}: {name}");
        figures.add(&name, clients, program.name, value);
    };
    note("CPU to start (ms)", server.cpu()? * 1e3);
    measure(&server, clients, keys, OnLoss::Wait, &mut note)
}

/// Like [`storm`], but the server gets one `share`th of a core, and clients give up and retry like
/// qdevice.
pub(crate) fn overload(
    clients: usize,
    share: u32,
    keys: &Keys,
    program: &Program,
    figures: &mut Figures,
) -> Result<()> {
    let server = Server::with_tls(program, keys)?;
    let mut note = |name: &str, value| {
        let name = format!("overload with 1/{share} core: {name}");
        figures.add(&name, clients, program.name, value);
    };
    server.slowed(share, || {
        measure(&server, clients, keys, OnLoss::Retry, &mut note)
    })
}

fn measure(
    server: &Server,
    count: usize,
    keys: &Keys,
    on_loss: OnLoss,
    note: &mut impl FnMut(&str, f64),
) -> Result<()> {
    let mut clients = TlsClient::all(keys)?;
    let watcher = clients.pop().context("no client")?;
    clients.truncate(count);
    let (clients_runtime, watcher_runtime) = (runtime()?, runtime()?);
    let watcher = watcher_runtime.block_on(watcher.connect(server.address))?;
    let (over, end) = oneshot::channel();
    // Runs in its own thread, so that the other clients do not delay it.
    let echoes = std::thread::spawn(move || watcher_runtime.block_on(ask_until(watcher, end)));

    let (cpu, memory, began) = (server.cpu()?, server.memory()?, clock::now());
    let admitted = clients_runtime.block_on(connect_all(clients, server.address, on_loss))?;
    let took = clock::seconds(clock::now() - began);
    let cpu = server.cpu()? - cpu;
    drop::<oneshot::Sender<()>>(over);
    let longest = echoes
        .join()
        .map_err(|_| anyhow::anyhow!("the connected client panicked"))??;
    #[expect(
        clippy::disallowed_methods,
        reason = "nothing shows when the server has freed the memory of its handshakes"
    )]
    std::thread::sleep(Duration::from_millis(200));

    let count = number(admitted.len() as u64);
    note("admitted nodes", count);
    note("time to the last admission (s)", took);
    note("CPU per admitted node (ms)", cpu * 1e3 / count);
    let memory = server.memory()? - memory;
    note("memory per client (KiB)", memory / count);
    let longest = clock::seconds(longest) * 1e3;
    note("longest echo of a connected client (ms)", longest);
    Ok(())
}

fn runtime() -> Result<Runtime> {
    Ok(Builder::new_current_thread().enable_all().build()?)
}

/// Returns the connections of the clients that the server has admitted within the time limit.
async fn connect_all(
    clients: Vec<TlsClient>,
    server: SocketAddr,
    on_loss: OnLoss,
) -> Result<Vec<Connection>> {
    let mut tasks = JoinSet::new();
    for (seed, client) in (0..).zip(clients) {
        tasks.spawn(async move {
            match on_loss {
                OnLoss::Wait => client.connect(server).await,
                OnLoss::Retry => Ok(connect_with_retries(&client, server, seed).await),
            }
        });
    }
    let mut admitted = Vec::new();
    let deadline = tokio::time::Instant::now() + Duration::from_micros(TIME_LIMIT);
    while let Ok(Some(done)) = tokio::time::timeout_at(deadline, tasks.join_next()).await {
        admitted.push(done??);
    }
    Ok(admitted)
}

async fn connect_with_retries(client: &TlsClient, server: SocketAddr, seed: u64) -> Connection {
    let mut dice = SplitMix64::new(seed);
    loop {
        let limit = Duration::from_micros(CONNECT_TIMEOUT);
        if let Ok(Ok(connection)) = timeout(limit, client.connect(server)).await {
            return connection;
        }
        let delay = dice.below(MAX_RECONNECT_DELAY);
        sleep(Duration::from_micros(delay.into())).await;
    }
}

/// Sends an echo request every 10 ms. Returns the longest time until a reply.
async fn ask_until(mut client: Connection, mut end: oneshot::Receiver<()>) -> Result<Micros> {
    let mut longest = 0;
    loop {
        let asked = clock::now();
        ask(&mut client, &Message::EchoRequest(Echo::new(2))).await?;
        longest = longest.max(clock::now() - asked);
        tokio::select! {
            _ = &mut end => return Ok(longest),
            () = sleep(Duration::from_micros(10 * MILLISECOND)) => {}
        }
    }
}

const TIME_LIMIT: Micros = 180 * SECOND;
