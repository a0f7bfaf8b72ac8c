//! Tests that D-Bus events cost no time or memory while nobody reads them.

use crate::bus::{Monitor, busctl, has_owner, start_bus, wait_for};
use crate::inside::is_inside;
use crate::{QNETD, boot, testbed};
use e2e::report::ReportKind;
use e2e::stage::{Signal, Testbed};
use libqdevice::base::{NodeId, RingId};
use libqdevice::wire::{Init, Message, PreInit};
use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// Returns the number of clients that connect and disconnect during a measurement.
///
/// Each client causes four D-Bus events.
fn clients() -> u32 {
    let wanted = std::env::var("FLOOD_CLIENTS").ok();
    wanted.map_or(500, |number| number.parse().unwrap())
}

#[test]
fn unread_events_cost_no_time_or_memory() {
    if !is_inside("flood::unread_events_cost_no_time_or_memory") {
        return;
    }
    let bus = start_bus();
    let mut testbed = testbed();
    boot(&mut testbed);
    wait_for("the name", || has_owner(QNETD));
    let mut seq = 100;
    let quiet = rounds(&mut testbed, &mut seq, |round| round < 8);
    let before = memory(&testbed);

    // First the reader is stopped, then the bus too.
    let monitor = Monitor::start(QNETD);
    monitor.signal(Signal::STOP);
    let unread = flooded(&mut testbed, &mut seq);
    let with_monitor = memory(&testbed);
    bus.daemon.signal(Signal::STOP).unwrap();
    let stuck = flooded(&mut testbed, &mut seq);
    let with_bus = memory(&testbed);
    bus.daemon.signal(Signal::CONT).unwrap();
    drop(monitor);
    println!(
        "milliseconds from a new ring to its vote: idle {quiet:.1}, monitor stopped {unread:.1}, bus \
         stopped {stuck:.1}; memory of the arbiter in KiB: {before}, {with_monitor}, {with_bus}"
    );

    assert!(
        unread.max(stuck) < quiet.max(20.0) * 20.0,
        "votes are delayed"
    );
    assert!(
        with_monitor.max(with_bus) < before + 32 * 1024,
        "memory use grows"
    );
    // Objects are up to date as soon as the bus runs again.
    wait_for("an up-to-date tree", || {
        // Objects may disappear while busctl reads them.
        let output = busctl(&["tree", "--list", QNETD]);
        let tree = String::from_utf8_lossy(&output.stdout);
        tree.contains("/cluster/loopback/node/2") && !tree.contains("/cluster/flood")
    });
    let sees = |node| {
        let path = format!("/org/corosync/Qnetd1/cluster/loopback/node/{node}");
        crate::property(QNETD, &path, "org.corosync.Qnetd1.Node", "Ring")
    };
    wait_for("the last ring", || sees(1) == format!("(ut) 1 {seq}"));
}

/// Returns the median time from a new ring to the vote of node 1, in milliseconds.
///
/// During the measurement, many clients connect and disconnect.
fn flooded(testbed: &mut Testbed, seq: &mut u64) -> f64 {
    let over = AtomicBool::new(false);
    let address = testbed.address();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for _ in 0..clients() {
                connect_once(address);
            }
            over.store(true, Relaxed);
        });
        rounds(testbed, seq, |_| !over.load(Relaxed))
    })
}

/// Separates and reconnects the nodes repeatedly.
///
/// Returns the median time from a new ring until node 1 casts its vote for that ring, in
/// milliseconds.
fn rounds(testbed: &mut Testbed, seq: &mut u64, continues: impl Fn(u32) -> bool) -> f64 {
    let mut times = Vec::new();
    for round in 0.. {
        let ring = RingId::new(1, *seq + 4);
        if round % 2 == 0 {
            *seq += 4;
            testbed
                .send_event(1, &format!("ring 1/{seq} sees 1"))
                .unwrap();
            testbed
                .send_event(2, &format!("ring 2/{seq} sees 2"))
                .unwrap();
            testbed.until_cast(&[1], ring, true).unwrap();
        } else {
            *seq += 4;
            for node in [1, 2] {
                testbed
                    .send_event(node, &format!("ring 1/{seq} sees 1 2"))
                    .unwrap();
            }
            testbed.until_cast(&[1, 2], ring, true).unwrap();
        }
        times.push(
            moment(testbed, ReportKind::CastFor(ring)) - moment(testbed, ReportKind::Forming(ring)),
        );
        if !continues(round + 1) && round % 2 == 1 {
            break;
        }
    }
    times.sort_by(f64::total_cmp);
    times[times.len() / 2]
}

/// Returns the time of node 1's first report of this kind, in milliseconds.
#[expect(clippy::cast_precision_loss, reason = "milliseconds of a test")]
fn moment(testbed: &Testbed, kind: ReportKind) -> f64 {
    let mut history = testbed.history().iter();
    let found = history.find(|(node, report)| *node == 1 && report.kind == kind);
    found.unwrap().1.micros as f64 / 1000.0
}

/// Connects a client, registers its node and disconnects.
fn connect_once(address: SocketAddr) {
    let mut stream = TcpStream::connect(address).unwrap();
    let name = Message::PreInit(PreInit::new(1, "flood"));
    let init = Message::Init(Init::ffsplit(2, NodeId(1), RingId::new(1, 4)));
    for message in [name, init] {
        stream.write_all(&message.encode(4096).unwrap()).unwrap();
        let mut header = [0; 6];
        stream.read_exact(&mut header).unwrap();
        let [.., a, b, c, d] = header;
        let length = u32::from_be_bytes([a, b, c, d]);
        let mut body = vec![0; length as usize];
        stream.read_exact(&mut body).unwrap();
    }
}

/// Returns the resident memory of the arbiter in KiB.
fn memory(testbed: &Testbed) -> u64 {
    let id = testbed.arbiter_id().unwrap();
    let status = fs::read_to_string(format!("/proc/{id}/status")).unwrap();
    let line = status
        .lines()
        .find(|line| line.starts_with("VmRSS:"))
        .unwrap();
    line.split_whitespace().nth(1).unwrap().parse().unwrap()
}
