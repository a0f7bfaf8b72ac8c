use super::command::quote;
use super::words::Words;
use super::{NotSendable, RequestError, Split};
use libqdevice::base::{ClusterName, NodeNames};

/// Request from `corosync-qnetd-tool` to its daemon for a reply in JSON. The C programs do not
/// support JSON.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum QnetdJson {
    Status,
    /// State of all clusters, or of the named one.
    List(Option<ClusterName>),
    /// Latest decisions about a cluster.
    History(ClusterName),
    /// Decision that the server would make if the cluster split in this way.
    WhatIf(ClusterName, Split),
    /// Stream of events, one per line, until the tool disconnects.
    Events,
    /// How each hook has last ended.
    Hooks,
    /// Results of the hooks, after they have run for a test.
    TestHooks,
}

/// Request from `corosync-qdevice-tool` to its daemon for a reply in JSON. The C programs do not
/// support JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum QdeviceJson {
    Status,
    Heuristics,
    /// Stream of events, one per line, until the tool disconnects.
    Events,
    /// How each hook has last ended.
    Hooks,
    /// Results of the hooks, after they have run for a test.
    TestHooks,
}

impl QnetdJson {
    pub(super) fn parse(words: &mut Words<'_>) -> Result<Self, RequestError> {
        let subject = words.next_word();
        let mut cluster = None;
        let mut split = None;
        let mut without = Vec::new();
        loop {
            let word = words.next_word();
            match word.as_slice() {
                b"cluster" => cluster = Some(words.next_word()),
                b"split" => split = Some(words.next_word()),
                b"without" => without = words.next_word(),
                // As in all requests, an unknown word and everything after it are ignored.
                _ => break,
            }
        }
        let cluster = cluster
            .filter(|name| !name.is_empty())
            .map(ClusterName::new);
        let named = cluster.clone().ok_or(RequestError::NoCluster);
        match subject.as_slice() {
            b"status" => Ok(Self::Status),
            b"events" => Ok(Self::Events),
            b"hooks" => Ok(Self::Hooks),
            b"test-hooks" => Ok(Self::TestHooks),
            b"list" => Ok(Self::List(cluster)),
            b"history" => Ok(Self::History(named?)),
            b"what-if" => {
                let parts = split.unwrap_or_default();
                Ok(Self::WhatIf(
                    named?,
                    Split::parse(&parts, &without, &NodeNames::default())?,
                ))
            }
            _ => Err(RequestError::NotInJson(subject)),
        }
    }

    /// Encodes the request as a line of at most `limit` bytes, with its line feed.
    pub fn line(&self, limit: usize) -> Result<Vec<u8>, NotSendable> {
        let mut line = b"json ".to_vec();
        match self {
            Self::Status => line.extend(b"status "),
            Self::Events => line.extend(b"events "),
            Self::Hooks => line.extend(b"hooks "),
            Self::TestHooks => line.extend(b"test-hooks "),
            Self::List(None) => line.extend(b"list "),
            Self::List(Some(name)) => {
                line.extend(b"list ");
                named(name, &mut line)?;
            }
            Self::History(name) => {
                line.extend(b"history ");
                named(name, &mut line)?;
            }
            Self::WhatIf(name, split) => {
                line.extend(b"what-if ");
                named(name, &mut line)?;
                line.extend(format!("split {} ", split.parts_text()).into_bytes());
                if !split.unreachable.is_empty() {
                    line.extend(format!("without {} ", split.unreachable_text()).into_bytes());
                }
            }
        }
        line.push(b'\n');
        if line.len() > limit {
            return Err(NotSendable::TooLong);
        }
        Ok(line)
    }
}

fn named(name: &ClusterName, line: &mut Vec<u8>) -> Result<(), NotSendable> {
    line.extend(b"cluster ");
    quote(name.as_bytes(), line)?;
    line.push(b' ');
    Ok(())
}

impl QdeviceJson {
    pub(super) fn parse(words: &mut Words<'_>) -> Result<Self, RequestError> {
        let subject = words.next_word();
        match subject.as_slice() {
            b"status" => Ok(Self::Status),
            b"heuristics" => Ok(Self::Heuristics),
            b"events" => Ok(Self::Events),
            b"hooks" => Ok(Self::Hooks),
            b"test-hooks" => Ok(Self::TestHooks),
            _ => Err(RequestError::NotInJson(subject)),
        }
    }

    /// Encodes the request as a line with its line feed.
    pub fn line(self) -> Vec<u8> {
        match self {
            Self::Status => b"json status \n".to_vec(),
            Self::Heuristics => b"json heuristics \n".to_vec(),
            Self::Events => b"json events \n".to_vec(),
            Self::Hooks => b"json hooks \n".to_vec(),
            Self::TestHooks => b"json test-hooks \n".to_vec(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{QdeviceRequest, QnetdRequest};
    use super::*;

    #[test]
    fn encoded_requests_are_parsed_unchanged() {
        let cluster = ClusterName::from("a \"b\\");
        let split = Split::parse(b"1,2/3", b"2", &NodeNames::default()).unwrap();
        let all = [
            QnetdJson::Status,
            QnetdJson::Events,
            QnetdJson::List(None),
            QnetdJson::List(Some(cluster.clone())),
            QnetdJson::History(cluster.clone()),
            QnetdJson::WhatIf(cluster, split),
        ];
        for request in all {
            let line = request.line(4096).unwrap();
            assert_eq!(QnetdRequest::parse(&line), Ok(QnetdRequest::Json(request)));
        }
        for request in [
            QdeviceJson::Status,
            QdeviceJson::Heuristics,
            QdeviceJson::Events,
        ] {
            let read = QdeviceRequest::parse(&request.line());
            assert_eq!(read, Ok(QdeviceRequest::Json(request)));
        }
    }

    #[test]
    fn rejects_unknown_json_request() {
        let error = |line: &[u8]| QnetdRequest::parse(line).unwrap_err().to_string();
        assert_eq!(error(b"json weather\n"), "No JSON for 'weather'");
        assert_eq!(error(b"json\n"), "No JSON for ''");
        assert_eq!(error(b"json history\n"), "No cluster name specified");
        assert_eq!(
            error(b"json what-if cluster a split 1,x\n"),
            "'1,x' is not a valid split: separate nodes (ids or names) with commas and partitions with slashes, as in 1,2/3"
        );
    }
}
