//! Messages between a node and the server while the node joins with a token. Each message is one
//! line of JSON, sent over TLS.

use libqdevice::base::{Algorithm, NodeId, TieBreaker};
use openssl::ssl::SslRef;
use qdevice_pki::certs::TokenFault;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_openssl::SslStream;

/// TLS connection that transfers lines.
pub(crate) struct Link(BufReader<SslStream<TcpStream>>);

/// Reply of the server to the proof of the node.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Welcome {
    /// The proof is right.
    Proven {
        /// Proof of the server, in hexadecimal.
        proof: String,
        /// Cluster of the token.
        cluster: String,
        /// Whether only a node that repeats its request gets a certificate.
        is_used_up: bool,
        terms: Terms,
    },
    /// The token cannot be used.
    Refused(TokenFault),
}

/// Facts about the cluster of a token that only its server knows. A node needs them before it
/// changes anything.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Terms {
    /// `None` unless a node of the cluster is connected.
    pub rules: Option<Rules>,
    /// Nodes that are connected under the name of the cluster.
    pub connected: Vec<NodeId>,
    /// Whether they are connected with TLS.
    pub with_tls: bool,
    /// The lists of configured nodes that they have reported.
    pub node_lists: BTreeSet<BTreeSet<NodeId>>,
    /// Whether the server runs on a node of the cluster.
    pub is_node: bool,
}

/// Settings that the server requires to be the same on all nodes of a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rules {
    pub algorithm: Algorithm,
    pub tie_breaker: TieBreaker,
}

/// Certificate request of a node. Sent after node and server have proven that they know the token.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SignMe {
    /// Host name of the node.
    pub(crate) node: String,
    /// Certificate request in PEM format.
    pub(crate) request: String,
}

/// Reply of the server to the certificate request.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Signed {
    /// The certificate in PEM format.
    Certificate(String),
    /// The token cannot be used any more.
    Refused(TokenFault),
    /// The server could not sign the request. Contains the error message.
    Failed(String),
}

impl Link {
    pub(crate) fn new(stream: SslStream<TcpStream>) -> Self {
        Self(BufReader::new(stream))
    }

    /// Returns the TLS state.
    pub(crate) fn ssl(&self) -> &SslRef {
        self.0.get_ref().ssl()
    }

    /// Sends a value as one line of JSON.
    pub(crate) async fn send(&mut self, value: &impl Serialize) -> io::Result<()> {
        self.send_line(serde_json::to_vec(value)?).await
    }

    /// Adds a line break to `line` and sends it.
    pub(crate) async fn send_line(&mut self, mut line: Vec<u8>) -> io::Result<()> {
        line.push(b'\n');
        let send = async {
            self.0.write_all(&line).await?;
            self.0.flush().await
        };
        timeout(LINE_TIMEOUT, send).await?
    }

    /// Receives a line and parses it.
    pub(crate) async fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        Ok(serde_json::from_slice(&self.receive_line().await?)?)
    }

    /// Receives a line of limited length in limited time.
    pub(crate) async fn receive_line(&mut self) -> io::Result<Vec<u8>> {
        let mut line = Vec::new();
        let mut limited = (&mut self.0).take(MAX_LINE);
        timeout(LINE_TIMEOUT, limited.read_until(b'\n', &mut line)).await??;
        if line.pop() == Some(b'\n') {
            Ok(line)
        } else {
            Err(io::ErrorKind::UnexpectedEof.into())
        }
    }

    /// Closes the connection. Ignores errors, because all messages have been received.
    pub(crate) async fn close(mut self) {
        let _ = timeout(LINE_TIMEOUT, self.0.shutdown()).await;
    }
}

/// Maximum length of a line.
const MAX_LINE: u64 = 16 * 1024;

/// Maximum time to send or receive a line.
const LINE_TIMEOUT: Duration = Duration::from_secs(10);
