//! Sends every described signal, also those that a daemon sends only on rare occasions. The bus
//! checks them.

use crate::bus::{has_owner, start_bus, wait_for};
use crate::inside::is_inside;
use crate::{QDEVICE, QNETD, ROOT};
use libqdevice::base::{Algorithm, Protection, RingId, TieBreaker};
use qdevice_health::events::{EventKind, Record, Source};
use qdevice_system::notify::Feed;
use qdevice_system::notify::bus::{self, BusService, Call, Listeners, Object, Objects};
use std::sync::Arc;
use tokio::sync::Mutex;
use zbus::fdo;

#[test]
fn every_signal_is_sent_as_described() {
    if !is_inside("signals::every_signal_is_sent_as_described") {
        return;
    }
    let mut bus = start_bus();
    let mut feeds = [Feed::new(Source::Qnetd), Feed::new(Source::Qdevice)];
    bus::start(Silent::<true>, feeds[0].subscriber());
    bus::start(Silent::<false>, feeds[1].subscriber());
    wait_for("the names", || has_owner(QNETD) && has_owner(QDEVICE));
    wait_for("all signals", || {
        for feed in &mut feeds {
            // These have no signal, but cause `EventsMissed`.
            let many = vec![EventKind::QuorumReported { quorum: "" }; 4 * Feed::CAPACITY];
            for kind in many.into_iter().chain(kinds()) {
                feed.publish(kind.into());
            }
        }
        let unsent = bus.audit.unsent_signals();
        println!("not sent yet: {unsent:?}");
        unsent.is_empty()
    });
}

/// Returns an event of each kind that has a signal.
fn kinds() -> Vec<EventKind> {
    let text = || "text".to_owned();
    let address = || text().into();
    vec![
        EventKind::VoteChanged {
            ring: RingId::new(1, 4),
            winners: Vec::new(),
        },
        EventKind::PartitionChosen {
            nodes: Vec::new(),
            names: Vec::new(),
        },
        EventKind::ClusterAppeared {
            algorithm: Algorithm::FfSplit,
            tie_breaker: TieBreaker::Lowest,
        },
        EventKind::ClusterGone,
        EventKind::NodeConnected {
            address: address(),
            protection: Protection::Plain,
        },
        EventKind::NodeDisconnected { address: address() },
        EventKind::NodeEnrolled {
            host: text(),
            address: address(),
        },
        EventKind::HeuristicsChanged,
        EventKind::ClientRejected { address: address() },
        EventKind::ServerConnected {
            host: text(),
            port: 5403,
        },
        EventKind::ServerDisconnected,
        EventKind::ServerUnavailable,
        EventKind::QuorumChanged,
        EventKind::ForceChanged,
        EventKind::HealthChanged,
        EventKind::CertificateExpiring {
            subject: text(),
            not_after: 0,
        },
        EventKind::CertificatesReloaded { directory: text() },
        EventKind::CertificatesKept { directory: text() },
    ]
}

/// Service with the name and the signals of the server or of a node, but without objects.
struct Silent<const IS_SERVER: bool>;

impl<const IS_SERVER: bool> BusService for Silent<IS_SERVER> {
    const NAME: &'static str = if IS_SERVER { QNETD } else { QDEVICE };
    const ROOT: &'static str = ROOT;
    const DESCRIPTION: &'static str = if IS_SERVER {
        include_str!("../../../../../dist/dbus/org.corosync.Qnetd1.xml")
    } else {
        include_str!("../../../../../dist/dbus/org.corosync.Qdevice1.xml")
    };

    type Reports = ();

    async fn update(&self, _: &Mutex<Listeners>, _: Option<&[Arc<Record>]>) -> fdo::Result<()> {
        Ok(())
    }

    async fn object(&self, _: &mut Listeners, _: &str) -> fdo::Result<Option<Object>> {
        Ok(None)
    }

    async fn reports(&self, _: &mut Listeners) -> fdo::Result<()> {
        Ok(())
    }

    fn each_part((): &(), _: &mut dyn FnMut(Objects)) {}

    async fn call(&self, call: &Call, _: &str, _: &str) -> fdo::Result<()> {
        Err(call.unknown_method())
    }
}
