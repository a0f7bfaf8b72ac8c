use super::peer_check::{PeerCheck, Refused, Why};
use crate::certs::Side;
use openssl::asn1::Asn1Time;
use openssl::ssl::{Error, ErrorCode};
use qdevice_system::is_closed_by_peer;
use std::ffi::c_int;
use std::io;
use std::time::Duration;

/// Why a TLS handshake failed, and how to fix it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{text}{}", fix.map_or("", Fix::advice))]
pub struct TlsFault {
    text: String,
    fix: Option<Fix>,
    is_closed: bool,
    is_alert: bool,
}

/// How to fix a failed handshake.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fix {
    /// Enrol the nodes again: their certificates do not fit this server.
    Enrol,
    /// Compare the clocks of both hosts: according to one of them, a certificate is not valid now.
    Clock,
}

impl Fix {
    const fn advice(self) -> &'static str {
        match self {
            // Only the doctor can tell a node with old certificates from an arbiter that lacks the
            // keys of the others.
            Self::Enrol => ". Fix: run corosync-qdevice-tool doctor on the node",
            Self::Clock => {
                ". Fix: compare the clocks of both hosts. If they agree, run corosync-qdevice-tool doctor on the node"
            }
        }
    }
}

impl TlsFault {
    fn new(text: impl Into<String>, fix: Option<Fix>) -> Self {
        Self {
            text: text.into(),
            fix,
            is_closed: false,
            is_alert: false,
        }
    }

    fn closed_by(other: &str) -> Self {
        Self {
            is_closed: true,
            ..Self::internal(format_args!("the {other} closed the connection"))
        }
    }

    /// Describes a server certificate that is not for the name `wanted`.
    pub(super) fn wrong_name(names: &[Vec<u8>], wanted: &str) -> Self {
        let quoted: Vec<String> = names
            .iter()
            .map(|name| format!("\"{}\"", String::from_utf8_lossy(name).escape_debug()))
            .collect();
        let names = if quoted.is_empty() {
            "nobody".to_owned()
        } else {
            quoted.join(", ")
        };
        let text = format!(
            "{SERVER_FAILED} It is for {names}, not for \"{wanted}\". Check the arbiter's address, or set the expected name \
             with -S net_nss_qnetd_cn"
        );
        Self::new(text, None)
    }

    /// Describes the error that ended a handshake. `side` is the local side.
    pub(super) fn of(
        error: &Error,
        of_socket: Option<io::Error>,
        check: &PeerCheck,
        side: Side,
    ) -> Self {
        match (check.refused(), side) {
            (Some(refused), Side::Server) => of_client(&refused),
            (Some(refused), Side::Node) => of_server(&refused),
            (None, _) => described(error, of_socket, side),
        }
    }

    /// Creates the fault for a handshake that took longer than `patience`.
    pub fn too_slow(patience: Duration) -> Self {
        let seconds = patience.as_secs();
        Self::new(format!("timed out after {seconds} seconds"), None)
    }

    /// Creates a fault from any error, without a suggested fix.
    pub fn internal(error: impl std::fmt::Display) -> Self {
        Self::new(error.to_string(), None)
    }

    /// Returns the error text without the instructions to fix it.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Whether the peer has closed the connection without an alert, as a daemon does that stops.
    pub const fn is_closed_by_peer(&self) -> bool {
        self.is_closed
    }

    /// Whether an error of an established connection is an alert of the peer.
    pub fn is_alert(error: &io::Error) -> bool {
        let fault: Option<&Self> = error.get_ref().and_then(|inner| inner.downcast_ref());
        fault.is_some_and(|fault| fault.is_alert)
    }

    /// Returns the fix, if it is known.
    pub const fn fix(&self) -> Option<Fix> {
        self.fix
    }
}

/// Converts an error on an established TLS connection to a [`TlsFault`] inside an [`io::Error`].
///
/// With TLS 1.3, a client learns only after the handshake that the server rejected its certificate.
/// An error of the socket stays as it is, because it shows whether the peer has closed the
/// connection.
pub(super) fn explained(error: io::Error, of_socket: Option<io::Error>, side: Side) -> io::Error {
    let ssl: Option<&Error> = error.get_ref().and_then(|inner| inner.downcast_ref());
    match (ssl, of_socket) {
        (Some(ssl), Some(of_socket)) if ssl.code() == ErrorCode::SYSCALL => of_socket,
        (Some(ssl), _) => io::Error::other(described(ssl, None, side)),
        (None, _) => error,
    }
}

/// `of_socket` is the error of the last read or write.
fn described(error: &Error, of_socket: Option<io::Error>, side: Side) -> TlsFault {
    let (own, other) = match side {
        Side::Server => ("server", "client"),
        Side::Node => ("node", "server"),
    };
    let closed = || TlsFault::closed_by(other);
    let stack = match error.ssl_error() {
        Some(stack) if error.code() != ErrorCode::SYSCALL || of_socket.is_none() => stack,
        Some(_) | None => {
            return match of_socket {
                Some(io) if !is_closed_by_peer(&io) => TlsFault::internal(format_args!(
                    "the connection to the {other} was lost ({io})"
                )),
                Some(_) | None => closed(),
            };
        }
    };
    if error.code() == ErrorCode::ZERO_RETURN {
        return closed();
    }
    let Some(last) = stack.errors().last() else {
        return TlsFault::internal(error);
    };
    let reason = last.reason().unwrap_or("unknown error");
    match last.reason_code() {
        NO_CERTIFICATE_SHOWN => TlsFault::new("the client has no certificate", Some(Fix::Enrol)),
        UNEXPECTED_EOF => closed(),
        WRONG_VERSION_NUMBER | HTTP_REQUEST => {
            TlsFault::internal(format_args!("the {other} does not speak TLS ({reason})"))
        }
        UNSUPPORTED_PROTOCOL | NO_SHARED_CIPHER | NO_PROTOCOLS_AVAILABLE => {
            TlsFault::internal(format_args!(
                "{own} and {other} have no TLS version or cipher in common ({reason}): check the crypto policy on both hosts"
            ))
        }
        alert @ ALERT_FIRST..=ALERT_LAST => TlsFault {
            is_alert: true,
            ..explain_alert(alert - ALERT_FIRST, side, reason)
        },
        _ => TlsFault::internal(reason),
    }
}

/// Explains an alert of the peer. [RFC 8446, 6.2]
fn explain_alert(alert: c_int, side: Side, reason: &str) -> TlsFault {
    let (own, other) = match side {
        Side::Server => ("server", "client"),
        Side::Node => ("node", "server"),
    };
    // The reason is in the log of the client, which also knows the fix.
    let rejected = |why: &str, fix| match side {
        Side::Server => TlsFault::internal(format_args!(
            "the client rejected this arbiter's certificate: {why}; see the node's log"
        )),
        Side::Node => {
            let text = format!("the server rejected this node's certificate: {why}");
            TlsFault::new(text, Some(fix))
        }
    };
    match alert {
        // OpenSSL also sends this for a certificate that is not valid yet.
        42 => rejected(
            &format!("it is invalid, missing, or not valid yet according to the {other}'s clock"),
            Fix::Clock,
        ),
        43 => rejected("its type is not supported", Fix::Enrol),
        44 => rejected("it is revoked", Fix::Enrol),
        // NSS also sends this for a certificate that is not valid yet.
        45 => rejected(
            &format!("it has expired or is not valid yet according to the {other}'s clock"),
            Fix::Clock,
        ),
        46 => rejected("no reason given", Fix::Enrol),
        48 => rejected("it was issued by an unknown CA", Fix::Enrol),
        116 => rejected("it is missing", Fix::Enrol),
        40 => TlsFault::internal(format_args!(
            "the {other} aborted the handshake (alert 40): either there is no cipher in common or a certificate is revoked. \
             Check its log"
        )),
        70 | 71 => TlsFault::internal(format_args!(
            "the {other} rejected the offered TLS versions or ciphers (alert {alert}): check the crypto policy on both hosts"
        )),
        _ => TlsFault::internal(format_args!(
            "the {other} aborted the handshake with this {own} (alert {alert}: {reason})"
        )),
    }
}

pub(super) fn of_client(refused: &Refused) -> TlsFault {
    let (name, [begin, end]) = (&refused.name, &refused.lifetime);
    let client = format!("the client's certificate ({name})");
    let clock = || {
        let now = Asn1Time::days_from_now(0);
        now.map_or_else(|_| "a different time".to_owned(), |now| now.to_string())
    };
    let (text, fix) = match refused.why {
        Why::Unknown => (
            format!("{client} is not signed by a CA that this arbiter trusts"),
            Some(Fix::Enrol),
        ),
        Why::Expired => (
            format!(
                "{client} expired on {end}, and this arbiter's clock shows {}",
                clock()
            ),
            Some(Fix::Clock),
        ),
        Why::Early => (
            format!(
                "{client} is not valid before {begin}, but this arbiter's clock shows {}",
                clock()
            ),
            Some(Fix::Clock),
        ),
        Why::NoAuthority => (
            format!("the client's certificate {}", issued_without_right(name)),
            None,
        ),
        Why::Revoked => (format!("{client} is revoked"), None),
        Why::Other(why) => (format!("{client} was rejected: {why}"), Some(Fix::Enrol)),
    };
    TlsFault::new(text, fix)
}

fn of_server(refused: &Refused) -> TlsFault {
    let (name, [begin, end]) = (&refused.name, &refused.lifetime);
    let (text, fix) = match refused.why {
        Why::Unknown => (
            "is not signed by a CA in this node's database, which was created for a different arbiter"
                .to_owned(),
            Some(Fix::Enrol),
        ),
        Why::Expired | Why::Early => (
            format!("is only valid from {begin} to {end}"),
            Some(Fix::Clock),
        ),
        Why::NoAuthority => {
            let text = format!("{SERVER_FAILED} It {}", issued_without_right(name));
            return TlsFault::new(text, None);
        }
        Why::Revoked => ("is revoked".to_owned(), None),
        Why::Other(why) => (format!("was rejected: {why}"), None),
    };
    TlsFault::new(format!("{SERVER_FAILED} It ({name}) {text}"), fix)
}

fn issued_without_right(issuer: &str) -> String {
    format!(
        "was issued by {issuer}, which is not a CA: it lacks basicConstraints with CA:TRUE, and is not this host's trusted \
         \"QNet CA\""
    )
}

/// Error message of the C program for a rejected server certificate.
const SERVER_FAILED: &str = "Server certificate verification failure.";

// [OpenSSL sslerr.h]
const NO_CERTIFICATE_SHOWN: c_int = 199;
const HTTP_REQUEST: c_int = 156;
const NO_SHARED_CIPHER: c_int = 193;
const NO_PROTOCOLS_AVAILABLE: c_int = 191;
const UNSUPPORTED_PROTOCOL: c_int = 258;
const WRONG_VERSION_NUMBER: c_int = 267;
const UNEXPECTED_EOF: c_int = 294;
const ALERT_FIRST: c_int = 1000;
const ALERT_LAST: c_int = 1255;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_names_in_certificates() {
        let fault = TlsFault::wrong_name(&[b"a\nb".to_vec()], "Qnetd Server");
        assert!(
            fault
                .to_string()
                .contains("It is for \"a\\nb\", not for \"Qnetd Server\""),
            "{fault}"
        );
    }

    #[test]
    fn explains_alerts_of_the_peer() {
        let of_node = |alert| explain_alert(alert, Side::Node, "reason").to_string();
        assert_eq!(
            of_node(48),
            "the server rejected this node's certificate: it was issued by an unknown CA. Fix: run corosync-qdevice-tool doctor \
             on the node"
        );
        for about_dates in [42, 45] {
            let text = of_node(about_dates);
            assert!(text.contains("according to the server's clock"), "{text}");
            let of_server = explain_alert(about_dates, Side::Server, "reason").to_string();
            assert!(
                of_server.contains("according to the client's clock"),
                "{of_server}"
            );
        }
        assert!(of_node(80).contains("alert 80: reason"));
    }
}
