//! Measures how hostile clients affect normal clients.

use crate::clock::{self, MILLISECOND, Micros, SECOND, number};
use crate::figures::{Figures, percentile};
use crate::fleet::{Fleet, OnLoss, source};
use crate::member::would_block;
use crate::server::{Program, Server};
use anyhow::{Result, ensure};
use libqdevice::wire::{Echo, Message, PreInit};
use mio::net::TcpStream;
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType};
use std::io::{Read as _, Write as _};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

/// Behaviour of a hostile client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Behaviour {
    /// Requests long replies and never reads them.
    NeverRead,
    /// Sends a long message at one byte per second.
    Drip,
    /// Connects and sends nothing.
    HalfOpen,
    /// Sends valid requests without waiting for replies. All these clients belong to one cluster.
    Flood,
}

/// A group of hostile clients.
struct Kind {
    behaviour: Behaviour,
    name: &'static str,
    count: usize,
    /// Additional settings of our server. The C server does not have them and is not measured with
    /// this group.
    settings: Option<&'static str>,
}

const KINDS: [Kind; 5] = [
    Kind::of(Behaviour::HalfOpen, "half-open", 1000, None),
    Kind::of(Behaviour::Drip, "drips", 100, None),
    Kind::of(Behaviour::NeverRead, "never-readers", 100, None),
    // By default the request quota limits the memory that these clients use. This group tests the
    // memory limit alone.
    Kind::of(
        Behaviour::NeverRead,
        "never-readers without quota and with 8 MiB for all",
        100,
        Some("max_cluster_requests=0,max_buffered_size=8388608"),
    ),
    Kind::of(Behaviour::Flood, "flood", 16, None),
];

impl Kind {
    const fn of(
        behaviour: Behaviour,
        name: &'static str,
        count: usize,
        settings: Option<&'static str>,
    ) -> Self {
        Self {
            behaviour,
            name,
            count,
            settings,
        }
    }
}

/// Measures how hostile clients affect normal clients. Fails if our server exits, or stops serving
/// normal clients.
///
/// `hostile_clients` selects the groups of hostile clients: their names start with this text.
pub(crate) fn measure(
    clients: usize,
    steady: Micros,
    hostile_clients: &str,
    program: &Program,
    figures: &mut Figures,
) -> Result<()> {
    for kind in KINDS
        .into_iter()
        .filter(|kind| kind.name.starts_with(hostile_clients))
    {
        let name = kind.name;
        let settings = match kind.settings {
            Some(_) if program.name != "ours" => continue,
            Some(settings) => format!("{BACKLOG},{settings}"),
            None => BACKLOG.to_owned(),
        };
        let server = Server::plain(program, &settings)?;
        let mut fleet = Fleet::new(server.address, clients / 2, OnLoss::Retry)?;
        fleet.connect_all(1);
        let all = fleet.members.len();
        fleet.run_until(60 * SECOND, name, |fleet| Ok(fleet.acked() == all))?;
        fleet.start_heartbeats(SECOND);
        fleet.run_for(SECOND)?;
        let mut note = |what: &str, value| {
            let figure = format!("hostile: {name}: {what}");
            figures.add(&figure, clients, program.name, value);
        };
        match measure_attack(&mut fleet, &server, &kind, steady) {
            Ok(mut seen) => {
                for percent in [50, 99] {
                    let before = percentile(&mut seen.without_attack, percent);
                    let during = percentile(&mut seen.during_attack, percent);
                    note(&format!("echo p{percent} without (ms)"), before);
                    note(&format!("echo p{percent} (ms)"), during);
                }
                note("memory (MiB)", seen.memory / 1024.0);
                note("bad connections ended", number(seen.ended));
                note("good connections lost", number(fleet.lost));
                let (lost, echoes) = (fleet.lost, seen.during_attack.len());
                ensure!(
                    program.name != "ours" || (lost == 0 && echoes > 0),
                    "{name}: normal clients lost {lost} connections and received {echoes} echo replies"
                );
            }
            Err(error) if program.name == "ours" => return Err(error.context(name)),
            Err(error) => {
                eprintln!("{name}, {}: {error}", program.name);
                note("the server died", 1.0);
            }
        }
    }
    Ok(())
}

/// Measurements of the normal clients.
struct Measurement {
    without_attack: Vec<Micros>,
    during_attack: Vec<Micros>,
    /// Largest increase of the server's memory, in KiB.
    memory: f64,
    /// Number of hostile connections closed by the server.
    ended: u64,
}

/// Measures before, during and after the attack, because other load on the machine changes.
fn measure_attack(
    fleet: &mut Fleet,
    server: &Server,
    kind: &Kind,
    steady: Micros,
) -> Result<Measurement> {
    fleet.echoes.clear();
    fleet.run_for(steady / 2)?;
    let mut without_attack = std::mem::take(&mut fleet.echoes);
    let before = server.memory()?;
    let mut memory = 0f64;
    let hostile_clients = HostileClients::start(kind, server.address);
    fleet.run_for(500 * MILLISECOND)?;
    fleet.echoes.clear();
    for _ in 0..10 {
        fleet.run_for(steady / 10)?;
        memory = memory.max(server.memory()? - before);
    }
    let during_attack = std::mem::take(&mut fleet.echoes);
    let ended = hostile_clients.ended.load(Ordering::Relaxed);
    drop(hostile_clients);
    fleet.run_for(500 * MILLISECOND)?;
    fleet.echoes.clear();
    fleet.run_for(steady / 2)?;
    without_attack.append(&mut fleet.echoes);
    Ok(Measurement {
        without_attack,
        during_attack,
        memory,
        ended,
    })
}

/// Hostile clients in a separate thread. Dropping them ends the thread.
struct HostileClients {
    end: Arc<AtomicBool>,
    ended: Arc<AtomicU64>,
    thread: Option<JoinHandle<()>>,
}

impl HostileClients {
    fn start(kind: &Kind, address: SocketAddr) -> Self {
        let (end, ended) = (Arc::<AtomicBool>::default(), Arc::<AtomicU64>::default());
        let (seen, counted) = (Arc::clone(&end), Arc::clone(&ended));
        let (behaviour, count) = (kind.behaviour, kind.count);
        let thread = std::thread::spawn(move || {
            let mut all: Vec<_> = (0..count)
                .map(|index| HostileClient::new(behaviour, index, address))
                .collect();
            while !seen.load(Ordering::Relaxed) {
                let mut idle = true;
                for client in &mut all {
                    let connected = client.stream.is_some();
                    idle &= !client.step(clock::now());
                    if connected && client.stream.is_none() {
                        counted.fetch_add(1, Ordering::Relaxed);
                    }
                }
                if idle {
                    #[expect(clippy::disallowed_methods, reason = "this thread polls its sockets")]
                    std::thread::sleep(Duration::from_micros(IDLE_DELAY));
                }
            }
        });
        Self {
            end,
            ended,
            thread: Some(thread),
        }
    }
}

impl Drop for HostileClients {
    fn drop(&mut self) {
        self.end.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

struct HostileClient {
    behaviour: Behaviour,
    index: usize,
    address: SocketAddr,
    stream: Option<TcpStream>,
    next: Micros,
    bytes: Vec<u8>,
    sent: usize,
}

impl HostileClient {
    fn new(behaviour: Behaviour, index: usize, address: SocketAddr) -> Self {
        let mut client = Self {
            behaviour,
            index,
            address,
            stream: None,
            next: 0,
            bytes: Vec::new(),
            sent: 0,
        };
        client.connect();
        client
    }

    /// Connects for the first time, or again after the server has closed the connection.
    fn connect(&mut self) {
        self.stream = connect(self.index, self.address);
        (self.sent, self.next) = (0, clock::now() + 10 * MILLISECOND);
        self.bytes = match self.behaviour {
            Behaviour::HalfOpen => Vec::new(),
            Behaviour::Drip => [&[0, 0, 0, 0, 0x7f, 0xfa][..], &vec![0; 32_000]].concat(),
            Behaviour::NeverRead => admitted(self.index, &long_echo().repeat(4)),
            Behaviour::Flood => admitted(self.index, &echo().repeat(100)),
        };
    }

    /// Performs the next step. Returns whether there was anything to do.
    fn step(&mut self, now: Micros) -> bool {
        if now < self.next || self.behaviour == Behaviour::HalfOpen {
            return false;
        }
        let Some(stream) = &mut self.stream else {
            self.connect();
            return true;
        };
        let end = match self.behaviour {
            Behaviour::Drip => {
                self.next = now + SECOND;
                (self.sent + 1).min(self.bytes.len())
            }
            Behaviour::HalfOpen | Behaviour::NeverRead | Behaviour::Flood => self.bytes.len(),
        };
        let mut progressed = false;
        match stream.write(&self.bytes[self.sent..end]) {
            Ok(len) => {
                progressed = len > 0 && self.behaviour != Behaviour::Drip;
                self.sent += len;
                if self.sent == self.bytes.len() {
                    self.sent = 0;
                    self.bytes = match self.behaviour {
                        Behaviour::NeverRead => long_echo().repeat(4),
                        Behaviour::HalfOpen | Behaviour::Drip | Behaviour::Flood => {
                            echo().repeat(100)
                        }
                    };
                }
            }
            Err(error) if would_block(&error) => {}
            Err(_) => self.stream = None,
        }
        if self.behaviour == Behaviour::Flood {
            let mut buffer = [0; 16_384];
            while let Some(stream) = &mut self.stream {
                match stream.read(&mut buffer) {
                    Ok(0) => self.stream = None,
                    Ok(_) => progressed = true,
                    Err(error) if would_block(&error) => break,
                    Err(_) => self.stream = None,
                }
            }
        }
        if !progressed && self.behaviour != Behaviour::Drip {
            self.next = now + IDLE_DELAY;
        }
        progressed
    }
}

/// Returns the PREINIT and INIT of a hostile client, followed by the bytes `follows`.
fn admitted(index: usize, follows: &[u8]) -> Vec<u8> {
    let preinit = Message::PreInit(PreInit {
        seq: Some(1),
        cluster: Some("hostile".into()),
        ..PreInit::default()
    });
    let node = u32::try_from(index + 1).unwrap_or(u32::MAX);
    let init = crate::member::init(2, node);
    [&encoded(&preinit), &encoded(&init), follows].concat()
}

fn encoded(message: &Message) -> Vec<u8> {
    message
        .encode(LIMIT)
        .expect("all messages of the benchmark are below the limit")
}

fn echo() -> Vec<u8> {
    encoded(&Message::EchoRequest(Echo::new(3)))
}

/// Returns an echo request of 30 KB. It contains an unknown option, which the protocol allows.
fn long_echo() -> Vec<u8> {
    let option = [&[0x7f, 0xff, 0x75, 0x30][..], &vec![0; 30_000]].concat();
    encoded(&Message::EchoRequest(Echo::received(None, option)))
}

fn connect(index: usize, address: SocketAddr) -> Option<TcpStream> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let socket =
        rustix::net::socket_with(AddressFamily::INET, SocketType::STREAM, flags, None).ok()?;
    // These addresses follow those of the normal clients.
    rustix::net::bind(&socket, &source(50_000 + index)).ok()?;
    match rustix::net::connect(&socket, &address) {
        Ok(()) | Err(Errno::INPROGRESS) => Some(TcpStream::from_std(socket.into())),
        Err(_) => None,
    }
}

const BACKLOG: &str = "listen_backlog=4096";

/// Delay when there is nothing to do.
const IDLE_DELAY: Micros = MILLISECOND;

const LIMIT: usize = 32_768;
