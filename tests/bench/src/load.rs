//! Measures normal load: connecting, heartbeats, partitions, listing all clusters, and a server
//! restart.

use crate::bus;
use crate::clock::{self, MILLISECOND, Micros, SECOND, number};
use crate::figures::{Figures, percentile};
use crate::fleet::{Fleet, OnLoss};
use crate::member::FIRST_RING;
use crate::server::{BACKLOG, Program, Server, ToolReply};
use anyhow::{Context as _, Result};
use libqdevice::base::{RingId, Vote};

/// Number of clients and extent of the measurements.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Load {
    pub(crate) clients: usize,
    /// How long heartbeats are measured.
    pub(crate) steady: Micros,
    /// Number of clusters to partition, one after the other.
    pub(crate) splits: usize,
    /// Whether to stop after the heartbeats.
    pub(crate) storm_only: bool,
}

impl Load {
    /// Measures a program once. All clients connect at the same time, so the server has a long
    /// listen backlog.
    pub(crate) fn measure(self, program: &Program, figures: &mut Figures) -> Result<()> {
        let server = Server::plain(program, BACKLOG)?;
        let mut note = |name: &str, value| figures.add(name, self.clients, program.name, value);
        let mut fleet = Fleet::new(server.address, self.clients / 2, OnLoss::Wait)?;
        storm(&mut fleet, &server, "storm", &mut note)?;
        fleet.start_heartbeats(SECOND);
        fleet.run_for(SECOND)?;
        steady(&mut fleet, &server, self.steady, &mut note)?;
        if self.storm_only || program.name == "floor" {
            return Ok(());
        }
        splits(&mut fleet, self.splits.min(self.clients / 2), &mut note)?;
        listing(&mut fleet, &server, "list verbose", &mut note)?;
        if program.name == "ours" {
            listing(&mut fleet, &server, "json list", &mut note)?;
        }
        let port = server.port();
        drop(server);
        fleet.run_for(100 * MILLISECOND)?;
        restart(&mut fleet, program, port, &mut note)
    }

    /// Measures clients that connect like qdevice to a server with default settings.
    pub(crate) fn real_storm(self, program: &Program, figures: &mut Figures) -> Result<()> {
        let server = Server::plain(program, "")?;
        let mut note = |name: &str, value| figures.add(name, self.clients, program.name, value);
        let mut fleet = Fleet::new(server.address, self.clients / 2, OnLoss::Retry)?;
        storm(&mut fleet, &server, "default settings", &mut note)
    }

    /// Measures our server while it shows all clusters and signals all events on a bus.
    pub(crate) fn on_bus(self, program: &Program, figures: &mut Figures) -> Result<()> {
        let scratch = tempfile::tempdir()?;
        let bus = bus::start(scratch.path())?;
        let server = Server::on_bus(program, BACKLOG, &bus)?;
        bus::wait_for_server(&bus)?;
        let mut note = |name: &str, value| figures.add(name, self.clients, program.name, value);
        let mut fleet = Fleet::new(server.address, self.clients / 2, OnLoss::Wait)?;
        storm(&mut fleet, &server, "D-Bus", &mut note)?;
        fleet.start_heartbeats(SECOND);
        fleet.run_for(SECOND)?;
        list(&mut fleet, "D-Bus list", bus::listing(&bus), &mut note)?;
        let each = server.memory()? / number(self.clients as u64);
        note("D-Bus list: memory per client afterwards (KiB)", each);
        Ok(())
    }
}

/// Restarts the server. The clients reconnect after random delays, like qdevice.
fn restart(
    fleet: &mut Fleet,
    program: &Program,
    port: u16,
    note: &mut impl FnMut(&str, f64),
) -> Result<()> {
    let server = Server::plain_again(program, BACKLOG, port)?;
    let begin = clock::now();
    let all = fleet.members.len();
    fleet.run_until(STORM_TIME_LIMIT, "after a restart", |fleet| {
        Ok(fleet.acked() == all)
    })?;
    let took = clock::seconds(clock::now() - begin);
    note("restart: time to the last vote (s)", took);
    note("restart: memory (MiB)", server.memory()? / 1024.0);
    Ok(())
}

fn storm(
    fleet: &mut Fleet,
    server: &Server,
    name: &str,
    note: &mut impl FnMut(&str, f64),
) -> Result<()> {
    let (cpu, memory, begin) = (server.cpu()?, server.memory()?, clock::now());
    let all = fleet.members.len();
    fleet.connect_all(1);
    fleet.run_until(STORM_TIME_LIMIT, name, |fleet| Ok(fleet.acked() == all))?;
    let took = clock::seconds(clock::now() - begin);
    note(&format!("{name}: time to the last first vote (s)"), took);
    let cpu = (server.cpu()? - cpu) * 1e6 / number(all as u64);
    note(&format!("{name}: CPU per client (us)"), cpu);
    // Waits for the confirmations of the last votes.
    fleet.run_for(200 * MILLISECOND)?;
    let each = (server.memory()? - memory) / number(all as u64);
    note(&format!("{name}: memory per client (KiB)"), each);
    note(
        &format!("{name}: connections that failed"),
        number(fleet.lost),
    );
    Ok(())
}

fn steady(
    fleet: &mut Fleet,
    server: &Server,
    duration: Micros,
    note: &mut impl FnMut(&str, f64),
) -> Result<()> {
    fleet.echoes.clear();
    fleet.late = 0;
    let cpu = server.cpu()?;
    fleet.run_for(duration)?;
    let cpu = server.cpu()? - cpu;
    let count = number(fleet.echoes.len() as u64);
    note("steady: CPU per 10000 echoes (s)", cpu * 1e4 / count);
    note("steady: echo p50 (ms)", percentile(&mut fleet.echoes, 50));
    note("steady: echo p99 (ms)", percentile(&mut fleet.echoes, 99));
    note("steady: echo max (ms)", percentile(&mut fleet.echoes, 100));
    note("steady: echoes that were late", number(fleet.late));
    Ok(())
}

/// Partitions and reconnects clusters one after the other, while all members send heartbeats.
fn splits(fleet: &mut Fleet, count: usize, note: &mut impl FnMut(&str, f64)) -> Result<()> {
    let (mut nacks, mut acks) = (Vec::new(), Vec::new());
    let clusters = fleet.members.len() / 2;
    for round in 0..count {
        let first = round * clusters / count.max(1) * 2;
        let seq = FIRST_RING + 4 + 8 * (round as u64);
        fleet.votes.clear();
        let begin = clock::now();
        fleet.members[first].report(RingId::new(1, seq), &[1])?;
        fleet.members[first + 1].report(RingId::new(2, seq), &[2])?;
        let mut received = [None, None];
        fleet.run_until(60 * SECOND, "a split", |fleet| {
            for voted in fleet.votes.drain(..).filter(|voted| voted.ring == seq) {
                match (voted.member == first, voted.vote) {
                    (true, Vote::Ack) => received[0] = Some(voted.at),
                    (false, Vote::Nack) => received[1] = Some(voted.at),
                    _ => {}
                }
            }
            Ok(received.iter().all(Option::is_some))
        })?;
        let [ack, nack] = received.map(|at| at.map(|at| at - begin));
        acks.push(ack.context("an ACK")?);
        nacks.push(nack.context("a NACK")?);
        heal(fleet, first, seq + 4)?;
        fleet.run_for(10 * MILLISECOND)?;
    }
    note("split: NACK p50 (ms)", percentile(&mut nacks, 50));
    note("split: NACK p99 (ms)", percentile(&mut nacks, 99));
    note("split: ACK p50 (ms)", percentile(&mut acks, 50));
    note("split: ACK p99 (ms)", percentile(&mut acks, 99));
    Ok(())
}

fn heal(fleet: &mut Fleet, first: usize, seq: u64) -> Result<()> {
    let ring = RingId::new(1, seq);
    fleet.members[first].report(ring, &[1, 2])?;
    fleet.members[first + 1].report(ring, &[1, 2])?;
    let mut have = [false, false];
    fleet.run_until(60 * SECOND, "healing", |fleet| {
        for voted in fleet.votes.drain(..).filter(|voted| voted.ring == seq) {
            have[usize::from(voted.member != first)] |= voted.vote == Vote::Ack;
        }
        Ok(have == [true, true])
    })
}

/// Lists all clusters while all members send heartbeats.
pub(crate) fn listing(
    fleet: &mut Fleet,
    server: &Server,
    line: &'static str,
    note: &mut impl FnMut(&str, f64),
) -> Result<()> {
    let request = server.request();
    let lines = list(fleet, line, move || request.ask(line), note)?;
    note(&format!("{line}: lines"), number(lines as u64));
    Ok(())
}

/// Runs a query while all members send heartbeats. Returns the number of lines in the reply.
fn list(
    fleet: &mut Fleet,
    name: &str,
    ask: impl FnOnce() -> Result<ToolReply> + Send + 'static,
    note: &mut impl FnMut(&str, f64),
) -> Result<usize> {
    fleet.echoes.clear();
    let asking = std::thread::spawn(ask);
    fleet.run_until(STORM_TIME_LIMIT, name, |_| Ok(asking.is_finished()))?;
    let reply = asking
        .join()
        .map_err(|_| anyhow::anyhow!("the tool panicked"))??;
    // Waits for echoes that the listing has delayed.
    fleet.run_for(50 * MILLISECOND)?;
    note(&format!("{name}: time (s)"), clock::seconds(reply.took));
    let worst = percentile(&mut fleet.echoes, 100);
    note(&format!("{name}: longest echo meanwhile (ms)"), worst);
    Ok(reply.lines)
}

/// Time limit for connecting all clients and for listing all clusters. The C server needs minutes.
const STORM_TIME_LIMIT: Micros = 300 * SECOND;
