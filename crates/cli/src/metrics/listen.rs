//! Serves metrics over HTTP to a scraper on this machine.
//!
//! Handles one request at a time. This is enough, because a scraper connects only every few
//! seconds.

use super::page::MEDIA_TYPE;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

/// Function that returns the current metrics.
pub(super) type Metrics<'a> = dyn Fn() -> String + 'a;

/// Prints the URL to `out`, then serves metrics until it can no longer accept connections.
pub(super) fn serve(
    address: SocketAddr,
    metrics: &Metrics<'_>,
    out: &mut dyn Write,
) -> io::Result<()> {
    let listener = TcpListener::bind(address)?;
    let address = listener.local_addr()?;
    writeln!(out, "Metrics are served on http://{address}/metrics")?;
    out.flush()?;
    loop {
        match listener.accept() {
            // An error of one client must not stop the server.
            Ok((stream, _)) => drop(answer(&stream, metrics)),
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
            // For example, out of file descriptors: the service manager may restart this process.
            Err(error) => return Err(error),
        }
    }
}

fn answer(stream: &TcpStream, metrics: &Metrics<'_>) -> io::Result<()> {
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    let (status, kind, body) = match read_request(stream)? {
        Request::Metrics => ("200 OK", MEDIA_TYPE, metrics()),
        Request::Other => (
            "404 Not Found",
            TEXT,
            "Metrics are at /metrics\n".to_owned(),
        ),
        Request::NotGet => (
            "405 Method Not Allowed",
            TEXT,
            "Only GET is supported\n".to_owned(),
        ),
    };
    let mut stream = stream;
    write!(
        stream,
        "HTTP/1.1 {status}\r\nContent-Type: {kind}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
        body.len()
    )
}

/// Kind of an HTTP request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Request {
    Metrics,
    Other,
    NotGet,
}

/// Reads a request with all its headers.
///
/// Closing a connection with unread data resets it, and the client could lose the response.
fn read_request(stream: impl Read) -> io::Result<Request> {
    let mut head = BufReader::new(stream.take(HEAD_MAX));
    let mut first = Vec::new();
    let mut line = Vec::new();
    head.read_until(b'\n', &mut first)?;
    while head.read_until(b'\n', &mut line)? > 0 && !line.trim_ascii().is_empty() {
        line.clear();
    }
    let mut words = first.split(|&byte| byte == b' ');
    if words.next() != Some(b"GET") {
        return Ok(Request::NotGet);
    }
    let path = words
        .next()
        .unwrap_or_default()
        .split(|&byte| byte == b'?')
        .next();
    if path == Some(b"/metrics") {
        Ok(Request::Metrics)
    } else {
        Ok(Request::Other)
    }
}

const TEXT: &str = "text/plain; charset=utf-8";

/// Time limit for each read and write.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum size of a request with its headers, in bytes.
const HEAD_MAX: u64 = 8192;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn serves_only_get_metrics() {
        for (head, expected) in [
            ("GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n", Request::Metrics),
            ("GET /metrics?x=1 HTTP/1.0\r\n\r\n", Request::Metrics),
            ("GET / HTTP/1.1\r\n\r\n", Request::Other),
            ("POST /metrics HTTP/1.1\r\n\r\n", Request::NotGet),
            ("", Request::NotGet),
        ] {
            assert_eq!(read_request(head.as_bytes()).unwrap(), expected, "{head}");
        }
    }

    #[test]
    fn endless_request_is_cut_off() {
        let endless = io::repeat(b'x');
        assert_eq!(read_request(endless).unwrap(), Request::NotGet);
    }
}
