//! Tests of handshakes between both sides over loopback, with accepted and rejected certificates.

use super::{Acceptor, ClientCertificate, Connector, Misdated, Shown, TlsFault, Transport};
use crate::certs::{
    Anchors, Authority, CertifiedName, Credential, DenyList, KeyKind, Request, SERVER_NAME,
    fingerprint, generate_key,
};
use jiff::{SignedDuration, Timestamp};
use libqdevice::wire::{Echo, Message};
use openssl::error::ErrorStack;
use openssl::ssl::{SslContext, SslMethod, SslVersion};
use qdevice_system::framed::{Framed, Reading};
use qdevice_system::is_closed_by_peer;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::Context;
use tokio::io::{AsyncReadExt as _, AsyncWrite as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

/// Issue date of expired certificates, which were valid for 100 years.
const PAST: &str = "1920-01-01T00:00:00Z";
const PRESENT: &str = "2026-01-01T00:00:00Z";
const FUTURE: &str = "2060-01-01T00:00:00Z";

fn moment(text: &str) -> Timestamp {
    text.parse().unwrap()
}

/// Creates a CA whose certificate is valid from 1990.
fn authority() -> Authority {
    let key = generate_key(KeyKind::P256).unwrap();
    Authority::new(key, moment("1990-01-01T00:00:00Z")).unwrap()
}

fn server(authority: &Authority, at: &str) -> Credential {
    let key = generate_key(KeyKind::P256).unwrap();
    let certificate = authority.certify_server(&key, moment(at)).unwrap();
    Credential { certificate, key }
}

fn cluster(authority: &Authority, name: &str, at: &str) -> Credential {
    let key = generate_key(KeyKind::P256).unwrap();
    let name = CertifiedName::parse(name.as_bytes()).unwrap();
    let request = Request::new(&name, &key).unwrap();
    let certificate = authority.certify_cluster(&request, moment(at)).unwrap();
    Credential { certificate, key }
}

fn anchors(authority: &Authority) -> Anchors {
    Anchors::of(authority.certificate())
}

fn acceptor(authority: &Authority, own: &Credential) -> Acceptor {
    let list = DenyList::default();
    Acceptor::new(own, &anchors(authority), list, ClientCertificate::Required).unwrap()
}

fn connector(authority: &Authority, own: Option<&Credential>) -> Connector {
    Connector::new(own, &anchors(authority), SERVER_NAME).unwrap()
}

type Accepted = Result<(Transport, Option<Shown>), TlsFault>;
type Connected = Result<(Transport, Option<Misdated>), TlsFault>;

async fn connection() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (near, far) = tokio::join!(TcpStream::connect(address), listener.accept());
    (near.unwrap(), far.unwrap().0)
}

/// Performs a handshake. Returns the results of both sides.
pub(super) async fn handshake(acceptor: &Acceptor, connector: &Connector) -> (Accepted, Connected) {
    let (near, far) = connection().await;
    tokio::join!(
        acceptor.accept(Transport::Plain(far), Vec::new()),
        connector.connect(Transport::Plain(near), Vec::new())
    )
}

/// Returns why the server rejects a client.
async fn refusal_of_client(acceptor: &Acceptor, connector: &Connector) -> String {
    let (accepted, _) = handshake(acceptor, connector).await;
    accepted.unwrap_err().to_string()
}

/// Returns why a client rejects the server.
async fn refusal_of_server(connector: &Connector, acceptor: &Acceptor) -> String {
    let (_, connected) = handshake(acceptor, connector).await;
    connected.unwrap_err().to_string()
}

#[tokio::test]
async fn accepts_client_with_valid_certificate() {
    let authority = authority();
    let own = cluster(&authority, "demo", PRESENT);
    let acceptor = acceptor(&authority, &server(&authority, PRESENT));
    let (accepted, connected) = handshake(&acceptor, &connector(&authority, Some(&own))).await;
    let ((mut far, shown), (mut near, misdated)) = (accepted.unwrap(), connected.unwrap());
    let shown = shown.unwrap();
    assert_eq!(shown.names, [b"demo"]);
    assert_eq!(shown.certificate, fingerprint(&own.certificate).unwrap());
    assert_eq!(misdated, None);
    near.write_all(b"ping").await.unwrap();
    let mut received = [0; 4];
    far.read_exact(&mut received).await.unwrap();
    assert_eq!(&received, b"ping");
    drop(far);
    assert_eq!(near.read(&mut received).await.unwrap(), 0, "an orderly end");
}

/// After a failed write, OpenSSL 3.5 queues a system error. The test queues one itself, so that it
/// shows this with every version.
#[tokio::test]
async fn write_to_stopped_node_is_a_closed_connection() {
    let authority = authority();
    let own = cluster(&authority, "demo", PRESENT);
    let acceptor = acceptor(&authority, &server(&authority, PRESENT));
    let (accepted, connected) = handshake(&acceptor, &connector(&authority, Some(&own))).await;
    let (mut far, _) = accepted.unwrap();
    drop(connected);
    let mut context = SslContext::builder(SslMethod::tls()).unwrap();
    let system_error = context.set_certificate_chain_file("/no/such/file");
    let system_error = system_error.unwrap_err().errors()[0].clone();
    let mut write = |cx: &mut Context<'_>| {
        system_error.put();
        let written = Pin::new(&mut far).poll_write(cx, b"reply");
        ErrorStack::get();
        written
    };
    // The first write only provokes the reset.
    let error = loop {
        if let Err(error) = poll_fn(&mut write).await {
            break error;
        }
    };
    assert!(is_closed_by_peer(&error), "{error:?}");
}

#[tokio::test]
async fn requires_certificate_only_if_configured() {
    let authority = authority();
    let own = server(&authority, PRESENT);
    let anonymous = connector(&authority, None);
    let text = refusal_of_client(&acceptor(&authority, &own), &anonymous).await;
    assert!(
        text.starts_with("the client has no certificate. Fix: "),
        "{text}"
    );
    let anchors = anchors(&authority);
    let list = DenyList::default();
    let open = Acceptor::new(&own, &anchors, list, ClientCertificate::NotAsked).unwrap();
    let (accepted, connected) = handshake(&open, &anonymous).await;
    assert!(accepted.unwrap().1.is_none());
    assert!(connected.is_ok());
}

#[tokio::test]
async fn rejects_invalid_client_certificates() {
    let ours = authority();
    let other = authority();
    let acceptor = acceptor(&ours, &server(&ours, PRESENT));
    for (own, expected) in [
        (
            cluster(&other, "demo", PRESENT),
            "the client's certificate (CN=demo) is not signed by a CA that this arbiter trusts",
        ),
        (
            cluster(&ours, "demo", PAST),
            "the client's certificate (CN=demo) expired on Jan  1 00:00:00 2020 GMT, and this arbiter's clock shows ",
        ),
        (
            cluster(&ours, "demo", FUTURE),
            "the client's certificate (CN=demo) is not valid before Dec 31 00:00:00 2059 GMT, but this arbiter's clock shows ",
        ),
    ] {
        let text = refusal_of_client(&acceptor, &connector(&ours, Some(&own))).await;
        assert!(text.starts_with(expected), "{text}");
    }
}

#[tokio::test]
async fn client_learns_why_it_was_rejected() {
    let authority = authority();
    let own = cluster(&authority, "demo", PAST);
    let acceptor = acceptor(&authority, &server(&authority, PRESENT));
    let (_, connected) = handshake(&acceptor, &connector(&authority, Some(&own))).await;
    // With TLS 1.3 the client finishes before the server checks its certificate.
    let (mut near, _) = connected.unwrap();
    let text = near.read(&mut [0]).await.unwrap_err().to_string();
    let expected = "the server rejected this node's certificate: it has expired or is not valid yet according to the server's clock. ";
    assert!(text.starts_with(expected), "{text}");
}

#[tokio::test]
async fn rejects_only_the_revoked_certificate() {
    let authority = authority();
    let old = cluster(&authority, "demo", PRESENT);
    let new = cluster(&authority, "demo", PRESENT);
    let mut list = DenyList::default();
    list.add(fingerprint(&old.certificate).unwrap(), "demo");
    let own = server(&authority, PRESENT);
    let ask = ClientCertificate::Required;
    let acceptor = Acceptor::new(&own, &anchors(&authority), list, ask).unwrap();
    let text = refusal_of_client(&acceptor, &connector(&authority, Some(&old))).await;
    assert_eq!(text, "the client's certificate (CN=demo) is revoked");
    let (accepted, _) = handshake(&acceptor, &connector(&authority, Some(&new))).await;
    assert!(accepted.is_ok());
}

#[tokio::test]
async fn accepts_only_wrong_dates_of_server_certificate() {
    let ours = authority();
    let other = authority();
    let own = cluster(&ours, "demo", PRESENT);
    let node = connector(&ours, Some(&own));
    let anchors = anchors(&ours);
    let shows = |own: &Credential| {
        let ask = ClientCertificate::Required;
        Acceptor::new(own, &anchors, DenyList::default(), ask).unwrap()
    };

    let (_, connected) = handshake(&shows(&server(&ours, PAST)), &node).await;
    let expired = connected.unwrap().1.unwrap();
    assert_eq!(
        expired.to_string(),
        "Server certificate is expired. CN=Qnetd Server expired on Jan  1 00:00:00 2020 GMT"
    );

    let failure = "Server certificate verification failure. It";
    let unknown = format!("{failure} (CN=Qnetd Server) is not signed by a CA in this node");
    for at in [PRESENT, PAST, FUTURE] {
        let text = refusal_of_server(&node, &shows(&server(&other, at))).await;
        assert!(text.starts_with(&unknown), "{text}");
    }
    let named = Connector::new(Some(&own), &anchors, "qnetd.example").unwrap();
    for at in [PRESENT, PAST, FUTURE] {
        let text = refusal_of_server(&named, &shows(&server(&ours, at))).await;
        let wrong = format!("{failure} is for \"Qnetd Server\", not for \"qnetd.example\"");
        assert!(text.starts_with(&wrong), "{text}");
        let text = refusal_of_server(&named, &shows(&server(&other, at))).await;
        assert!(text.starts_with(&unknown), "{text}");
    }
    for at in [PRESENT, PAST, FUTURE] {
        // A cluster certificate is signed by the same CA.
        let text = refusal_of_server(&node, &shows(&cluster(&ours, "other", at))).await;
        let wrong = format!("{failure} is for \"other\", not for \"Qnetd Server\"");
        assert!(text.starts_with(&wrong), "{text}");
    }
}

#[tokio::test]
async fn name_of_server_may_differ_in_case() {
    let ours = authority();
    let anchors = anchors(&ours);
    let own = cluster(&ours, "demo", PRESENT);
    let node = Connector::new(Some(&own), &anchors, "qnetd server").unwrap();
    let ask = ClientCertificate::Required;
    let server = Acceptor::new(&server(&ours, PRESENT), &anchors, DenyList::default(), ask);
    let (_, connected) = handshake(&server.unwrap(), &node).await;
    assert!(connected.is_ok());
}

/// The clock of the node is behind, so that the certificates of server and CA are not valid
/// yet.
#[tokio::test]
async fn accepts_server_certificate_from_the_future() {
    let key = generate_key(KeyKind::P256).unwrap();
    let authority = Authority::new(key, moment(FUTURE)).unwrap();
    let own = server(&authority, FUTURE);
    let anchors = anchors(&authority);
    let list = DenyList::default();
    let open = Acceptor::new(&own, &anchors, list, ClientCertificate::NotAsked).unwrap();
    let (_, connected) = handshake(&open, &connector(&authority, None)).await;
    let early = connected.unwrap().1.unwrap();
    let expected = "Server certificate is not valid yet. CN=Qnetd Server is valid from Dec 31 00:00:00 2059 GMT. Check this \
        node's clock";
    assert_eq!(early.to_string(), expected);
}

#[tokio::test]
async fn tolerates_clock_one_day_behind() {
    let authority = authority();
    let soon = Timestamp::now() + SignedDuration::from_hours(40);
    let later = Timestamp::now() + SignedDuration::from_hours(60);
    // Certificates are valid from one day before they are issued.
    let at = |moment: Timestamp| cluster(&authority, "demo", &moment.to_string());
    let acceptor = acceptor(&authority, &server(&authority, PRESENT));
    let (accepted, _) = handshake(&acceptor, &connector(&authority, Some(&at(soon)))).await;
    assert!(accepted.is_ok());
    let text = refusal_of_client(&acceptor, &connector(&authority, Some(&at(later)))).await;
    assert!(text.contains("is not valid before"), "{text}");
}

#[tokio::test]
async fn keeps_tls_bytes_after_last_plain_message() {
    let authority = authority();
    let own = cluster(&authority, "demo", PRESENT);
    let acceptor = acceptor(&authority, &server(&authority, PRESENT));
    let (mut near, far) = connection().await;
    let last = Message::EchoRequest(Echo::new(1));
    near.write_all(&last.encode(100).unwrap()).await.unwrap();
    let server = async {
        let mut framed = Framed::new(Transport::Plain(far), 100);
        assert_eq!(framed.next(Reading::On).await.unwrap(), Ok(last));
        // The client has already sent the start of its handshake. The bytes that were read must not
        // be lost.
        let (mut far, mut start) = framed.into_parts();
        let mut more = [0; 10];
        far.read_exact(&mut more).await.unwrap();
        start.extend(more);
        acceptor.accept(far, start).await
    };
    let node = connector(&authority, Some(&own));
    let client = node.connect(Transport::Plain(near), Vec::new());
    let (accepted, connected) = tokio::join!(server, client);
    assert!(accepted.is_ok() && connected.is_ok());
}

#[tokio::test]
async fn rejects_plain_text_during_handshake() {
    let authority = authority();
    let acceptor = acceptor(&authority, &server(&authority, PRESENT));
    let (near, far) = connection().await;
    let said = Message::EchoRequest(Echo::new(1)).encode(100).unwrap();
    let (mut reader, mut writer) = near.into_split();
    writer.write_all(&said).await.unwrap();
    drop(writer);
    let fault = acceptor.accept(Transport::Plain(far), Vec::new()).await;
    let text = fault.unwrap_err().to_string();
    assert!(text.starts_with("the client does not speak TLS"), "{text}");
    let mut answer = Vec::new();
    // Unread data may reset the connection instead of closing it.
    let _ = reader.read_to_end(&mut answer).await;
    assert!(answer.len() <= 7, "an alert at most: {answer:?}");

    // A plain message that the server sent too early must not be read as part of the TLS
    // connection.
    let node = connector(&authority, None);
    let (near, _far) = connection().await;
    let fault = node.connect(Transport::Plain(near), said).await;
    let text = fault.unwrap_err().to_string();
    assert!(text.starts_with("the server does not speak TLS"), "{text}");
}

#[tokio::test]
async fn rejects_tls_within_tls() {
    let authority = authority();
    let own = cluster(&authority, "demo", PRESENT);
    let acceptor = acceptor(&authority, &server(&authority, PRESENT));
    let (accepted, _connected) = handshake(&acceptor, &connector(&authority, Some(&own))).await;
    let again = acceptor.accept(accepted.unwrap().0, Vec::new()).await;
    assert_eq!(again.unwrap_err().to_string(), "TLS within TLS");
}

/// Uses OpenSSL directly as the client, to offer only one TLS version at a time.
#[tokio::test]
async fn accepts_only_tls_1_2_and_1_3() {
    let authority = authority();
    let own = cluster(&authority, "demo", PRESENT);
    let acceptor = acceptor(&authority, &server(&authority, PRESENT));
    for (version, good) in [
        (SslVersion::TLS1_1, false),
        (SslVersion::TLS1_2, true),
        (SslVersion::TLS1_3, true),
    ] {
        let mut context = SslContext::builder(SslMethod::tls_client()).unwrap();
        // Old versions need algorithms that higher levels forbid.
        context.set_security_level(0);
        context.set_min_proto_version(Some(version)).unwrap();
        context.set_max_proto_version(Some(version)).unwrap();
        context.set_certificate(&own.certificate).unwrap();
        context.set_private_key(&own.key).unwrap();
        let ssl = openssl::ssl::Ssl::new(&context.build()).unwrap();
        let (near, far) = connection().await;
        let mut near = tokio_openssl::SslStream::new(ssl, near).unwrap();
        let (accepted, connected) = tokio::join!(
            acceptor.accept(Transport::Plain(far), Vec::new()),
            Pin::new(&mut near).connect()
        );
        assert_eq!(
            (accepted.is_ok(), connected.is_ok()),
            (good, good),
            "{version:?}: {accepted:?}"
        );
        if good {
            assert_eq!(near.ssl().version2(), Some(version));
        }
    }
}

#[tokio::test]
async fn offers_no_session_resumption() {
    let authority = authority();
    let own = cluster(&authority, "demo", PRESENT);
    let acceptor = acceptor(&authority, &server(&authority, PRESENT));
    let mut context = SslContext::builder(SslMethod::tls_client()).unwrap();
    context.set_certificate(&own.certificate).unwrap();
    context.set_private_key(&own.key).unwrap();
    context
        .set_max_proto_version(Some(SslVersion::TLS1_2))
        .unwrap();
    let ssl = openssl::ssl::Ssl::new(&context.build()).unwrap();
    let (near, far) = connection().await;
    let mut near = tokio_openssl::SslStream::new(ssl, near).unwrap();
    let (accepted, connected) = tokio::join!(
        acceptor.accept(Transport::Plain(far), Vec::new()),
        Pin::new(&mut near).connect()
    );
    assert!(accepted.is_ok() && connected.is_ok());
    let session = near.ssl().session();
    assert!(session.is_some_and(|session| session.id().is_empty()));
}
