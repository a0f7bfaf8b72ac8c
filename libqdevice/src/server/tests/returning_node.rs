//! A node that connects again while the server still has its old connection.

use super::*;

/// INIT of node 1 of ours, which knows the server by this name.
fn named(server_name: &str) -> Init {
    Init {
        supported_messages: Some(vec![MsgType::Relay.number()]),
        server_name: Some(server_name.into()),
        run: Some(7),
        ..leased(1)
    }
}

/// A connection: the node's address, the number of its certificate if it uses TLS, and its INIT.
type Arrival<'a> = (&'a str, Option<u8>, Init);

/// Returns whether the second connection ends the first one, and the error code of its INIT reply.
fn after(first: Arrival<'_>, second: Arrival<'_>) -> (bool, Option<u16>) {
    let mut bench = with_tls(TlsSupport::Supported);
    let mut out = Vec::new();
    for (number, (host, certificate, init)) in [(1, first), (2, second)] {
        let (peer, address) = (PeerId(number), format!("{host}:{number}"));
        bench.handle(Event::Accepted { peer, address });
        bench.send(number, preinit("K"));
        if let Some(certificate) = certificate {
            bench.send(number, start_tls(2));
            let identity = Some(ClientCertificate {
                certificate: Fingerprint([certificate; 32]),
                ..identity_of(&[b"K"])
            });
            bench.handle(Event::TlsUp { peer, identity });
        }
        out = bench.send(number, Message::Init(init));
    }
    let code = out.chunks(1).find_map(error_of);
    (out.contains(&Action::Close { peer: PeerId(1) }), code)
}

const NAT: &str = "192.0.2.1";
const REPLACED: (bool, Option<u16>) = (true, Some(0));
const DUPLICATE: (bool, Option<u16>) = (false, Some(17));
/// The server closes the second connection without a reply.
const EXCLUDED: (bool, Option<u16>) = (false, None);

/// A firewall has reset the connection of node 1, and the server has not noticed it.
#[test]
fn returning_node_replaces_old_connection() {
    let first = || (NAT, None, named("a"));
    assert_eq!(after(first(), first()), REPLACED);
    assert_eq!(after(first(), (NAT, None, named("b"))), DUPLICATE);
    let c_node = || (NAT, None, init(1));
    assert_eq!(after(c_node(), c_node()), DUPLICATE, "as in C");
}

#[test]
fn same_process_may_change_its_address() {
    let from = |host, certificate, run| (host, certificate, Init { run, ..named("a") });
    let (first, other) = (|| from(NAT, Some(1), Some(7)), "198.51.100.1");
    assert_eq!(after(first(), from(other, Some(1), Some(7))), REPLACED);
    assert_eq!(after(first(), from(other, Some(1), Some(8))), DUPLICATE);
    assert_eq!(after(first(), from(other, None, Some(7))), EXCLUDED);
}

#[test]
fn refused_init_keeps_old_connection() {
    let refused = |change: fn(&mut Init)| {
        let mut second = named("a");
        change(&mut second);
        after((NAT, None, named("a")), (NAT, None, second))
    };
    assert_eq!(refused(|init| init.ring = None), (false, Some(7)));
    assert_eq!(refused(|init| init.algorithm = Some(3)), (false, Some(16)));
    let too_short = |init: &mut Init| init.heartbeat = Some(Millis(1));
    assert_eq!(refused(too_short), (false, Some(13)));
}

#[test]
fn returning_node_needs_same_protection() {
    let with = |certificate| (NAT, certificate, named("a"));
    assert_eq!(after(with(Some(1)), with(None)), EXCLUDED);
    assert_eq!(after(with(Some(1)), with(Some(2))), REPLACED, "renewed");
    assert_eq!(after(with(None), with(Some(1))), REPLACED);
}

#[test]
fn same_name_behind_nat_replaces_nothing() {
    let node = |run, ring, name: &str| {
        let init = Init {
            run,
            ring: Some(RingId::new(1, ring)),
            node_names: [(NodeId(1), name.to_owned().into())].into_iter().collect(),
            ..named("a")
        };
        (NAT, Some(1), init)
    };
    let ours = || node(Some(7), 4, "db1");
    assert_eq!(after(ours(), node(Some(8), 4, "db1")), DUPLICATE);
    assert_eq!(after(ours(), node(None, 4, "db1")), DUPLICATE);
    assert_eq!(after(ours(), node(Some(7), 8, "db1")), REPLACED);
    let unnumbered = || node(None, 4, "db1");
    assert_eq!(after(unnumbered(), unnumbered()), DUPLICATE);
}
