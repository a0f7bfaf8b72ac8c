use super::NotSendable;
use libqdevice::base::{Millis, Verbosity};

/// Command that a tool sends to its daemon. The reply is text for people, not JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Command {
    Status,
    List,
    /// Shows how many clients use TLS and certificates. The C program does not have this request.
    Security,
    /// Shows the last run of the heuristics commands. The C program does not have this request.
    Heuristics,
    /// Arbitrates a cluster whose earlier server no longer runs. The C program does not have this
    /// request.
    TakeOver,
    /// Casts the vote without an arbiter. The C program does not have this request.
    ForceQuorum,
    /// Fails if [`ForceQuorum`](Self::ForceQuorum) would, and changes nothing.
    CheckForceQuorum,
    Shutdown,
    /// Stops reporting a cluster as lost, or on a node, closes its alarms at the next stop. The C
    /// program does not have this request.
    Forget,
    /// Mutes the mail about a cluster for some time. The C program does not have this request.
    Mute(Millis),
    /// Ends a mute. The C program does not have this request.
    Unmute,
}

/// Encodes a command as a line of at most `limit` bytes, with its line feed.
///
/// The daemon ignores the verbosity or the cluster name if the command does not need it.
pub fn command_line(
    command: Command,
    verbosity: Verbosity,
    cluster: Option<&[u8]>,
    limit: usize,
) -> Result<Vec<u8>, NotSendable> {
    let mut line: Vec<u8> = match command {
        Command::Status => b"status ".into(),
        Command::List => b"list ".into(),
        Command::Security => b"security ".into(),
        Command::Heuristics => b"heuristics ".into(),
        Command::TakeOver => b"take-over ".into(),
        Command::ForceQuorum => b"force-quorum ".into(),
        Command::CheckForceQuorum => b"check-force-quorum ".into(),
        Command::Forget => b"forget ".into(),
        Command::Mute(length) => format!("mute {} ", length.0).into(),
        Command::Unmute => b"unmute ".into(),
        Command::Shutdown => b"shutdown ".into(),
    };
    if verbosity.is_verbose() {
        line.extend(b"verbose ");
    }
    if let Some(name) = cluster {
        line.extend(b"cluster ");
        quote(name, &mut line)?;
        line.push(b' ');
    }
    line.push(b'\n');
    if line.len() > limit {
        Err(NotSendable::TooLong)
    } else {
        Ok(line)
    }
}

pub(super) fn quote(name: &[u8], line: &mut Vec<u8>) -> Result<(), NotSendable> {
    line.push(b'"');
    for &byte in name {
        match byte {
            b'\n' | b'\r' => return Err(NotSendable::LineEnd),
            b'"' | b'\\' => line.extend([b'\\', byte]),
            other => line.push(other),
        }
    }
    line.push(b'"');
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ipc::QnetdRequest;
    use libqdevice::base::ClusterName;
    use proptest::prelude::*;

    #[test]
    fn command_line_is_the_same_as_in_c() {
        let line = |command, verbosity, cluster: Option<&str>| {
            command_line(command, verbosity, cluster.map(str::as_bytes), 4095)
        };
        assert_eq!(
            line(Command::Status, Verbosity::Brief, None),
            Ok(b"status \n".into())
        );
        assert_eq!(
            line(Command::List, Verbosity::Verbose, Some("a \"b\\")),
            Ok(b"list verbose cluster \"a \\\"b\\\\\" \n".into())
        );
        assert_eq!(
            line(Command::Shutdown, Verbosity::Brief, Some("")),
            Ok(b"shutdown cluster \"\" \n".into())
        );
    }

    #[test]
    fn rejects_long_line_and_name_with_line_end() {
        let list = |name: &[u8]| command_line(Command::List, Verbosity::Brief, Some(name), 21);
        assert!(list(b"1234").is_ok());
        assert_eq!(list(b"12345"), Err(NotSendable::TooLong));
        assert_eq!(list(b"a\nb"), Err(NotSendable::LineEnd));
    }

    proptest! {
        #[test]
        fn quoted_name_is_parsed_unchanged(name in "[^\r\n\0]{1,40}") {
            let line = command_line(Command::List, Verbosity::Brief, Some(name.as_bytes()), 4095);
            let parsed = QnetdRequest::parse(&line.unwrap());
            let cluster = Some(ClusterName::new(name));
            prop_assert_eq!(parsed, Ok(QnetdRequest::List { verbosity: Verbosity::Brief, cluster }));
        }
    }
}
