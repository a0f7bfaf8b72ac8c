use super::RequestError;
use serde::Serialize;

/// Reply of a daemon. [C: qnetd-ipc.c, qdevice-ipc.c]
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Reply {
    status: Status,
    text: Vec<u8>,
    if_too_long: &'static str,
}

/// First line of a reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Status {
    /// Success: the output follows.
    Ok,
    /// Failure: the reason follows.
    Error,
}

impl Reply {
    /// Creates a successful reply. If `text` is too long to send, the error `if_too_long` is sent
    /// instead.
    pub fn ok(text: impl Into<Vec<u8>>, if_too_long: &'static str) -> Self {
        Self {
            status: Status::Ok,
            text: text.into(),
            if_too_long,
        }
    }

    /// Creates a reply with a report as one line of JSON.
    pub fn json(report: &impl Serialize) -> Self {
        match serde_json::to_vec(report) {
            Ok(mut text) => {
                text.push(b'\n');
                Self::ok(text, "The reply is longer than ipc_max_send_size allows")
            }
            Err(error) => Self::error(&error.to_string()),
        }
    }

    /// Creates a successful reply without output.
    pub const fn done() -> Self {
        Self {
            status: Status::Ok,
            text: Vec::new(),
            if_too_long: "",
        }
    }

    pub fn error(reason: &str) -> Self {
        Self {
            status: Status::Error,
            text: format!("{reason}\n").into(),
            if_too_long: "",
        }
    }

    /// Encodes the reply. If it is longer than `limit` bytes, encodes an error reply instead.
    ///
    /// `None` if the error reply is too long as well.
    pub fn encode(self, limit: usize) -> Option<Vec<u8>> {
        let head: &[u8] = match self.status {
            Status::Ok => b"OK\n",
            Status::Error => b"Error\n",
        };
        let len = self.text.len();
        if head.len() + len <= limit {
            // Prepends in place: copying a long list would delay all other replies.
            let mut bytes = self.text;
            bytes.splice(0..0, head.iter().copied());
            return Some(bytes);
        }
        match self.status {
            Status::Ok if len > limit => Self::error(self.if_too_long).encode(limit),
            Status::Ok => Self::error("Internal IPC buffer too small").encode(limit),
            Status::Error => None,
        }
    }
}

/// Part of a long reply. The daemon does other work between two parts.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Piece {
    pub text: Vec<u8>,
    /// Start of the next part; `None` after the last one.
    pub next: Option<u64>,
    /// How the parts are sent.
    pub mode: SendMode,
}

/// How a reply in parts is sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum SendMode {
    /// Sends each part immediately. The reply may have any length.
    Streamed,
    /// Collects all parts and sends them as one reply. If that reply is too long to send, sends the
    /// given error instead.
    Collected(&'static str),
}

impl From<RequestError> for Reply {
    fn from(error: RequestError) -> Self {
        Self::error(&error.to_string())
    }
}

impl Status {
    /// Parses the first line of a reply, without its line feed. Ignores case and carriage returns.
    pub fn parse(line: &[u8]) -> Option<Self> {
        let word: Vec<u8> = line.iter().copied().filter(|&byte| byte != b'\r').collect();
        if word.eq_ignore_ascii_case(b"OK") {
            Some(Self::Ok)
        } else if word.eq_ignore_ascii_case(b"Error") {
            Some(Self::Error)
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reply_is_status_line_and_text() {
        let encode = |reply: Reply| reply.encode(1024).unwrap();
        assert_eq!(encode(Reply::ok("TLS:\n", "")), b"OK\nTLS:\n");
        assert_eq!(encode(Reply::done()), b"OK\n");
        assert_eq!(
            encode(RequestError::Empty.into()),
            b"Error\nNo command specified\n"
        );
    }

    #[test]
    fn long_text_becomes_an_error() {
        let encode = |size: usize| {
            Reply::ok(vec![b'x'; size], "Can't get it")
                .encode(1024)
                .unwrap()
        };
        assert_eq!(encode(1021).len(), 1024);
        assert_eq!(encode(1022), b"Error\nInternal IPC buffer too small\n");
        assert_eq!(encode(1025), b"Error\nCan't get it\n");
    }

    #[test]
    fn long_error_cannot_be_sent() {
        let error = RequestError::Unknown(vec![b'x'; 1024]);
        assert_eq!(Reply::from(error).encode(1024), None);
    }

    #[test]
    fn status_ignores_case_and_carriage_returns() {
        assert_eq!(Status::parse(b"ok\r"), Some(Status::Ok));
        assert_eq!(Status::parse(b"ERROR"), Some(Status::Error));
        assert_eq!(Status::parse(b"OK "), None);
        assert_eq!(Status::parse(b""), None);
    }
}
