//! Reports about copies of a cluster, and about nodes with new addresses.

use super::clients::Outcome::Refused;
use super::clients::*;
use super::*;
use crate::report::{ClusterAddresses, Moment, RefusedCopy};
use crate::wire::ReplyErrorCode;

const DUPLICATE: Outcome = Refused(ReplyErrorCode::DuplicateNodeId);

/// Returns a server at which node 1 has the vote, and node 2 has been connected.
fn beside(first: Client, second: Client) -> Bench {
    let mut bench = server();
    first.join(&mut bench, 1, 1, &[1, 2]);
    second.join(&mut bench, 2, 2, &[1, 2]);
    leave(&mut bench, 2);
    bench
}

/// Lets time pass in which node 1 speaks, and returns what the report then says about a copy.
fn copy_after(bench: &mut Bench, millis: u64) -> Option<RefusedCopy> {
    bench.now += millis;
    bench.send(1, Message::EchoRequest(Echo::new(9)));
    let report = bench.server.cluster_report(&"K".into(), &|_| Moment(0));
    report.unwrap().refused_copy
}

#[test]
fn reports_copy_while_it_keeps_trying() {
    let mut bench = beside(ON, ON);
    for peer in [3, 4] {
        let refused = Refused(ReplyErrorCode::CertificateInUse);
        assert_eq!(STAGING.connect(&mut bench, peer, 2), refused);
        assert_eq!(copy_after(&mut bench, 1), None);
    }
    // The connected node may be dead, and the client may be that cluster at its new addresses.
    let clone = Client { host: 9, ..CLONE };
    assert_eq!(clone.connect(&mut bench, 5, 2), MUST_WAIT);
    assert_eq!(copy_after(&mut bench, 1), None);
    assert_eq!(clone.connect(&mut bench, 6, 2), MUST_WAIT);
    let expected = RefusedCopy {
        connected: ClusterAddresses {
            hosts: ["192.0.2.1".to_owned()].into(),
            local: [].into(),
        },
        refused: ClusterAddresses {
            hosts: ["192.0.2.9".to_owned()].into(),
            local: ["192.0.2.50".to_owned()].into(),
        },
    };
    assert_eq!(copy_after(&mut bench, 31_999), Some(expected));
    assert_eq!(copy_after(&mut bench, 1), None);
}

#[test]
fn duplicate_is_a_copy_once_the_holder_speaks() {
    let mut bench = beside(ON, ON);
    let twin = Client { process: 7, ..ON };
    for peer in [3, 4] {
        bench.now += 1_000;
        assert_eq!(twin.connect(&mut bench, peer, 1), DUPLICATE);
    }
    assert_eq!(copy_after(&mut bench, 1_000), None);
    assert_eq!(twin.connect(&mut bench, 5, 1), DUPLICATE);
    assert!(copy_after(&mut bench, 0).is_some());
}

#[test]
fn tells_when_addresses_change() {
    let mut bench = beside(ON, ON);
    let mut changes = |client: Client, peer| {
        let init = client.greet(&mut bench, peer, 2);
        let notices = bench.notices_after(peer, init);
        leave(&mut bench, peer);
        let texts = notices.iter().map(ToString::to_string);
        let changes = texts.filter_map(|text| Some(text.split_once(" last connected ")?.1.into()));
        changes.collect::<Vec<String>>()
    };
    assert_eq!(changes(Client { process: 7, ..ON }, 3), [""; 0]);
    let heard = Some(ON.process);
    assert_eq!(
        changes(
            Client {
                host: 9,
                heard,
                ..ON
            },
            4
        ),
        ["from 192.0.2.1, and now from 192.0.2.9 (locally 192.0.2.1)"]
    );
}

#[test]
fn knows_which_clients_need_no_handshake() {
    let expects = |bench: &Bench, tls| {
        let request = PreInit::new(1, "K");
        bench.server.expects_plain_text(&PreInit { tls, ..request })
    };
    assert!(expects(&server(), Some(TlsSupport::Unsupported)));
    assert!(!expects(&beside(OFF, OFF), Some(TlsSupport::Supported)));
    let of_c_node = [server(), beside(C_ON, C_ON), beside(C_ON, C_OFF)];
    assert_eq!(of_c_node.map(|it| expects(&it, None)), [false, false, true]);
}
