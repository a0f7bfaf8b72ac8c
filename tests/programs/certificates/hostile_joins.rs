//! Tests that nobody can join with a token of others.

use crate::arbiter::{Arbiter, join};
use crate::host::Host;
use libqdevice::wire::{Hello, JoinMessage};
use openssl::ssl::{Ssl, SslContext, SslMethod, SslRef, SslStream, SslVerifyMode, SslVersion};
use openssl::x509::X509Req;
use qdevice_pki::certs::{
    CertifiedName, Identity, JoinToken, KeyKind, Request, SERVER_NICKNAME, Side, generate_key,
};
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;

/// Connection of a hostile node, which can send any line to the server.
struct Attacker(BufReader<SslStream<TcpStream>>);

impl Attacker {
    fn connect(address: SocketAddr) -> Self {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.write_all(&JoinMessage::Request.frame()).unwrap();
        let mut reply = [0; 6];
        stream.read_exact(&mut reply).unwrap();
        assert_eq!(reply, JoinMessage::Start.frame());
        let mut context = SslContext::builder(SslMethod::tls_client()).unwrap();
        context.set_verify(SslVerifyMode::NONE);
        let mut stream = SslStream::new(Ssl::new(&context.build()).unwrap(), stream).unwrap();
        stream.connect().unwrap();
        Self(BufReader::new(stream))
    }

    fn ssl(&self) -> &SslRef {
        self.0.get_ref().ssl()
    }

    /// Sends a line and returns the reply.
    fn ask(&mut self, line: &[u8]) -> String {
        self.0.get_mut().write_all(&[line, b"\n"].concat()).unwrap();
        let mut reply = String::new();
        self.0.read_line(&mut reply).unwrap();
        reply.trim_end().to_owned()
    }

    /// Returns the first line that a node with this token sends.
    fn hello(&self, token: &JoinToken) -> Vec<u8> {
        let proof = token.proof(self.ssl()).unwrap();
        let id = token.key().unwrap().id;
        Hello { id, proof }.line()
    }
}

#[test]
fn replayed_proof_is_refused() {
    let Some(server) = Arbiter::start() else {
        return;
    };
    let token = JoinToken::parse(&server.token(&[])).unwrap();
    let mut first = Attacker::connect(server.address);
    let hello = first.hello(&token);
    assert!(first.ask(&hello).contains("proven"));
    let refused = r#"{"refused":"unknown"}"#;
    assert_eq!(Attacker::connect(server.address).ask(&hello), refused);
    let mut unknown = Hello::parse(&hello).unwrap();
    unknown.id = [0; 8];
    assert_eq!(
        Attacker::connect(server.address).ask(&unknown.line()),
        refused
    );
    server
        .daemon
        .wait_for_log("cannot join with a token: sent an unknown token or an invalid proof");
}

#[test]
fn stored_token_is_useless() {
    let Some(server) = Arbiter::start() else {
        return;
    };
    let token = JoinToken::parse(&server.token(&[])).unwrap();
    let key = token.key().unwrap();
    let file = "/etc/corosync/qnetd/nssdb/joined/tokens.json";
    let stored = server.host.run_ok("cat", &[file]);
    assert!(stored.contains(&hex::encode(key.key)) && stored.contains(&hex::encode(key.id)));
    let mut thief = Attacker::connect(server.address);
    for proof in [key.key, key.proof(thief.ssl()).unwrap()] {
        let hello = Hello { id: key.id, proof };
        assert_eq!(thief.ask(&hello.line()), r#"{"refused":"unknown"}"#);
        thief = Attacker::connect(server.address);
    }
}

#[test]
fn signs_only_the_name_of_the_token() {
    let Some(server) = Arbiter::start() else {
        return;
    };
    let token = JoinToken::parse(&server.token(&[])).unwrap();
    let mut node = Attacker::connect(server.address);
    let hello = node.hello(&token);
    assert!(node.ask(&hello).contains("proven"));
    let key = generate_key(KeyKind::P256).unwrap();
    let name = CertifiedName::parse(b"other").unwrap();
    let der = Request::new(&name, &key).unwrap().to_der().unwrap();
    let pem = X509Req::from_der(&der).unwrap().to_pem().unwrap();
    let request = String::from_utf8(pem).unwrap();
    let line = serde_json::json!({"node": "n", "request": request}).to_string();
    let reply = node.ask(line.as_bytes());
    assert_eq!(reply, r#"{"failed":"the token is for cluster \"c\""}"#);
}

/// The attacker has the server's private key. It accepts the node's TLS connection and relays the
/// messages to the server.
#[test]
fn relaying_proxy_is_recognized() {
    let Some(server) = Arbiter::start() else {
        return;
    };
    let token = server.token(&[]);
    let dir = server.host.path("qnetd/nssdb");
    let identity =
        Identity::load(&dir, SERVER_NICKNAME, Side::Server, jiff::Timestamp::now()).unwrap();
    let own = identity.own.unwrap();
    let mut context = SslContext::builder(SslMethod::tls_server()).unwrap();
    context
        .set_min_proto_version(Some(SslVersion::TLS1_3))
        .unwrap();
    context.set_certificate(&own.certificate).unwrap();
    context.set_private_key(&own.key).unwrap();
    context
        .add_extra_chain_cert(identity.anchors.in_use()[0].clone())
        .unwrap();
    let context = context.build();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (proxy, address) = (listener.local_addr().unwrap(), server.address);
    let relay = thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        let mut request = [0; 6];
        stream.read_exact(&mut request).unwrap();
        stream.write_all(&JoinMessage::Start.frame()).unwrap();
        let mut node = SslStream::new(Ssl::new(&context).unwrap(), stream).unwrap();
        node.accept().unwrap();
        let mut node = BufReader::new(node);
        let mut line = String::new();
        node.read_line(&mut line).unwrap();
        let reply = Attacker::connect(address).ask(line.trim_end().as_bytes());
        let sent = format!("{reply}\n");
        node.get_mut().write_all(sent.as_bytes()).unwrap();
        reply
    });
    let code = token.split_once('/').unwrap().1;
    let node = Host::new().unwrap();
    let result = join(&node, &format!("{proxy}/{code}"));
    assert_eq!(relay.join().unwrap(), r#"{"refused":"unknown"}"#);
    assert_eq!(result.exit, Some(1), "{result:?}");
    assert!(!node.path("qdevice/net/nssdb").exists());
}
