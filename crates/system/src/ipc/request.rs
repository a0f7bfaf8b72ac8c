use super::words::{Quoting, Words};
use super::{QdeviceJson, QnetdJson, RequestError};
use libqdevice::base::{ClusterName, Millis, Verbosity};
use qdevice_health::events::LONGEST_MUTE;

/// Request from `corosync-qnetd-tool` to its daemon. [C: qnetd-ipc.c, `qnetd_ipc_parse_line`]
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum QnetdRequest {
    Status(Verbosity),
    List {
        verbosity: Verbosity,
        /// Cluster to list; `None` for all.
        cluster: Option<ClusterName>,
    },
    /// Shows how many clients use TLS and certificates. The C program does not have this request.
    Security,
    /// Arbitrates a cluster whose earlier server no longer runs. The C program does not have this
    /// request.
    TakeOver(ClusterName),
    /// Stops reporting a cluster as lost. The C program does not have this request.
    Forget(ClusterName),
    /// Mutes the mail about a cluster for some time. The C program does not have this request.
    Mute(ClusterName, Millis),
    /// Ends a mute. The C program does not have this request.
    Unmute(ClusterName),
    /// Request for a reply in JSON. The C program does not have this request.
    Json(QnetdJson),
    /// Stops the daemon after the reply.
    Shutdown,
}

impl QnetdRequest {
    /// Parses a request. Ignores everything after the first line end.
    ///
    /// An unknown word after the command is ignored, and so are all words after it.
    pub fn parse(line: &[u8]) -> Result<Self, RequestError> {
        let mut words = Words::of(line, Quoting::On);
        let command = words.next_word();
        let cluster = |words| list_options(words).1.ok_or(RequestError::NoCluster);
        match command.to_ascii_lowercase().as_slice() {
            b"" => Err(RequestError::Empty),
            b"shutdown" => Ok(Self::Shutdown),
            b"status" => Ok(Self::Status(verbosity(&words.next_word()))),
            b"list" => {
                let (verbosity, cluster) = list_options(words);
                Ok(Self::List { verbosity, cluster })
            }
            b"security" => Ok(Self::Security),
            b"take-over" => cluster(words).map(Self::TakeOver),
            b"forget" => cluster(words).map(Self::Forget),
            b"mute" => {
                let length = mute_length(&words.next_word())?;
                Ok(Self::Mute(cluster(words)?, length))
            }
            b"unmute" => cluster(words).map(Self::Unmute),
            b"json" => QnetdJson::parse(&mut words).map(Self::Json),
            _ => Err(RequestError::Unknown(command)),
        }
    }
}

/// Parses the options of a list request: verbosity and cluster.
fn list_options(mut words: Words<'_>) -> (Verbosity, Option<ClusterName>) {
    let mut verbosity = Verbosity::Brief;
    let mut cluster = None;
    loop {
        let word = words.next_word();
        if word.eq_ignore_ascii_case(b"verbose") {
            verbosity = Verbosity::Verbose;
        } else if word.eq_ignore_ascii_case(b"cluster") {
            let name = words.next_word();
            cluster = (!name.is_empty()).then(|| ClusterName::new(name));
        } else {
            return (verbosity, cluster);
        }
    }
}

/// Request from `corosync-qdevice-tool` to its daemon. [C: qdevice-ipc.c, `qdevice_ipc_parse_line`]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum QdeviceRequest {
    /// Shows the state of the node and its connection to the server.
    Status(Verbosity),
    /// Shows the last run of the heuristics commands. The C program does not have this request.
    Heuristics,
    /// Counts the arbiters in corosync.conf without the absent nodes. The C program does not have
    /// this request.
    TakeOver,
    /// Like [`TakeOver`](Self::TakeOver), but the order ends if the client disconnects while it
    /// waits.
    TakeOverAttached,
    /// Casts the vote without an arbiter. The C program does not have this request.
    ForceQuorum,
    /// Like [`ForceQuorum`](Self::ForceQuorum), but the order ends if the client disconnects before
    /// the vote is cast.
    ForceQuorumAttached,
    /// Fails if [`ForceQuorum`](Self::ForceQuorum) would, and changes nothing.
    CheckForceQuorum,
    /// Closes the alarms of the node at the next stop, because its device is being removed. The C
    /// program does not have this request.
    Forget,
    /// Mutes the mail of the node for some time. The C program does not have this request.
    Mute(Millis),
    /// Ends a mute. The C program does not have this request.
    Unmute,
    /// Request for a reply in JSON. The C program does not have this request.
    Json(QdeviceJson),
    /// Stops the daemon after the reply.
    Shutdown,
}

impl QdeviceRequest {
    /// Parses a request. Ignores everything after the first line end.
    pub fn parse(line: &[u8]) -> Result<Self, RequestError> {
        let mut words = Words::of(line, Quoting::Off);
        let command = words.next_word();
        let mut is_attached = || words.next_word().eq_ignore_ascii_case(b"attached");
        match command.to_ascii_lowercase().as_slice() {
            b"" => Err(RequestError::Empty),
            b"shutdown" => Ok(Self::Shutdown),
            b"status" => Ok(Self::Status(verbosity(&words.next_word()))),
            b"heuristics" => Ok(Self::Heuristics),
            b"take-over" if is_attached() => Ok(Self::TakeOverAttached),
            b"take-over" => Ok(Self::TakeOver),
            b"force-quorum" if is_attached() => Ok(Self::ForceQuorumAttached),
            b"force-quorum" => Ok(Self::ForceQuorum),
            b"check-force-quorum" => Ok(Self::CheckForceQuorum),
            b"forget" => Ok(Self::Forget),
            b"mute" => mute_length(&words.next_word()).map(Self::Mute),
            b"unmute" => Ok(Self::Unmute),
            b"json" => QdeviceJson::parse(&mut words).map(Self::Json),
            _ => Err(RequestError::Unknown(command)),
        }
    }
}

fn mute_length(word: &[u8]) -> Result<Millis, RequestError> {
    match String::from_utf8_lossy(word).parse() {
        Ok(millis) if (1..=LONGEST_MUTE.0).contains(&millis) => Ok(Millis(millis)),
        Ok(_) | Err(_) => Err(RequestError::InvalidMute),
    }
}

fn verbosity(word: &[u8]) -> Verbosity {
    if word.eq_ignore_ascii_case(b"verbose") {
        Verbosity::Verbose
    } else {
        Verbosity::Brief
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(verbosity: Verbosity, cluster: Option<&str>) -> QnetdRequest {
        QnetdRequest::List {
            verbosity,
            cluster: cluster.map(ClusterName::from),
        }
    }

    #[test]
    fn keywords_ignore_case_but_names_do_not() {
        let parsed = QnetdRequest::parse(b"LIST Cluster \"Al\\\"pha\" VERBOSE \n");
        assert_eq!(parsed, Ok(list(Verbosity::Verbose, Some("Al\"pha"))));
    }

    #[test]
    fn last_cluster_name_wins_and_empty_means_all() {
        let parse = QnetdRequest::parse;
        assert_eq!(
            parse(b"list cluster a cluster b\n"),
            Ok(list(Verbosity::Brief, Some("b")))
        );
        assert_eq!(
            parse(b"list cluster a cluster \"\"\n"),
            Ok(list(Verbosity::Brief, None))
        );
        assert_eq!(parse(b"list cluster\n"), Ok(list(Verbosity::Brief, None)));
    }

    #[test]
    fn unknown_word_ends_the_list_options() {
        let parsed = QnetdRequest::parse(b"list verbose x cluster a\n");
        assert_eq!(parsed, Ok(list(Verbosity::Verbose, None)));
    }

    #[test]
    fn status_reads_only_the_second_word() {
        let status = |verbosity| Ok(QnetdRequest::Status(verbosity));
        assert_eq!(QnetdRequest::parse(b"status\n"), status(Verbosity::Brief));
        assert_eq!(
            QnetdRequest::parse(b"\"sta\"tus verbose x\n"),
            status(Verbosity::Verbose)
        );
        assert_eq!(
            QnetdRequest::parse(b"status x verbose\n"),
            status(Verbosity::Brief)
        );
    }

    #[test]
    fn client_requests_have_no_quoting() {
        let status = |verbosity| Ok(QdeviceRequest::Status(verbosity));
        assert_eq!(
            QdeviceRequest::parse(b"Status Verbose \r\n"),
            status(Verbosity::Verbose)
        );
        assert_eq!(
            QdeviceRequest::parse(b"status x verbose\n"),
            status(Verbosity::Brief)
        );
        assert_eq!(
            QdeviceRequest::parse(b"shutdown\n"),
            Ok(QdeviceRequest::Shutdown)
        );
        assert_eq!(
            QdeviceRequest::parse(b"heuristics \n"),
            Ok(QdeviceRequest::Heuristics)
        );
        let quoted = QdeviceRequest::parse(b"\"status\"\n").unwrap_err();
        assert_eq!(quoted.to_string(), "Unknown command '\"status\"'");
        assert_eq!(
            QdeviceRequest::parse(b"list\n"),
            Err(RequestError::Unknown("list".into()))
        );
    }

    #[test]
    fn unknown_command_is_named_in_the_error() {
        let parse = |line: &[u8]| QnetdRequest::parse(line).unwrap_err().to_string();
        assert_eq!(parse(b" \n"), "No command specified");
        assert_eq!(parse(b"\"a b\" status\n"), "Unknown command 'a b'");
    }

    #[test]
    fn mute_needs_a_limited_length() {
        assert_eq!(
            QnetdRequest::parse(b"mute 604800000 cluster \"a b\" \n"),
            Ok(QnetdRequest::Mute("a b".into(), LONGEST_MUTE))
        );
        assert_eq!(
            QnetdRequest::parse(b"mute 1\n"),
            Err(RequestError::NoCluster)
        );
        for line in ["mute\n", "mute 0\n", "mute 4h\n", "mute 604800001\n"] {
            let parsed = QdeviceRequest::parse(line.as_bytes());
            assert_eq!(parsed, Err(RequestError::InvalidMute), "{line}");
        }
    }

    #[test]
    fn text_after_line_end_is_ignored() {
        assert_eq!(
            QnetdRequest::parse(b"shutdown\nstatus\n"),
            Ok(QnetdRequest::Shutdown)
        );
        assert_eq!(
            QnetdRequest::parse(b"\nshutdown\n"),
            Err(RequestError::Empty)
        );
    }
}
