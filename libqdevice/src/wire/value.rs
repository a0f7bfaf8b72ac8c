//! Values of options.

use super::code::Numbered;
use super::option::{DecodeFault, Field, OptType, OptionValue, Reader, Value};
use super::tlv::Writer;
use crate::base::{
    Absence, ClusterName, Heuristics, Millis, NodeId, NodeInfo, NodeName, NodeState, PastPeriod,
    RingId, TieBreaker,
};
use std::net::IpAddr;

impl OptionValue for () {
    fn decode(_: Value<'_>) -> Result<Self, DecodeFault> {
        Ok(())
    }

    fn encode(&self, opt: OptType, writer: &mut Writer) {
        writer.option(opt.number(), &[]);
    }
}

macro_rules! integers {
    ($($type:ty)+) => {
        $(impl OptionValue for $type {
            fn decode(value: Value<'_>) -> Result<Self, DecodeFault> {
                value.exactly().map(Self::from_be_bytes)
            }

            fn encode(&self, opt: OptType, writer: &mut Writer) {
                writer.option(opt.number(), &[&self.to_be_bytes()]);
            }
        })+
    };
}

integers!(u8 u16 u32 u64);

impl<T: Numbered<u8> + Copy> OptionValue for T {
    fn decode(value: Value<'_>) -> Result<Self, DecodeFault> {
        Self::of_number(u8::decode(value)?).ok_or(value.invalid())
    }

    fn encode(&self, opt: OptType, writer: &mut Writer) {
        self.to_number().encode(opt, writer);
    }
}

impl OptionValue for Vec<u16> {
    fn decode(value: Value<'_>) -> Result<Self, DecodeFault> {
        let pairs = value.bytes.chunks_exact(2);
        if !pairs.remainder().is_empty() {
            return Err(value.wrong_length());
        }
        Ok(pairs
            .map(|pair| u16::from_be_bytes([pair[0], pair[1]]))
            .collect())
    }

    fn encode(&self, opt: OptType, writer: &mut Writer) {
        let bytes: Vec<u8> = self
            .iter()
            .flat_map(|number| number.to_be_bytes())
            .collect();
        writer.option(opt.number(), &[&bytes]);
    }
}

impl OptionValue for Vec<u8> {
    fn decode(value: Value<'_>) -> Result<Self, DecodeFault> {
        Ok(value.bytes.to_vec())
    }

    fn encode(&self, opt: OptType, writer: &mut Writer) {
        writer.option(opt.number(), &[self]);
    }
}

impl OptionValue for ClusterName {
    fn decode(value: Value<'_>) -> Result<Self, DecodeFault> {
        Ok(Self::new(value.bytes))
    }

    fn encode(&self, opt: OptType, writer: &mut Writer) {
        writer.option(opt.number(), &[self.as_bytes()]);
    }
}

impl OptionValue for NodeId {
    fn decode(value: Value<'_>) -> Result<Self, DecodeFault> {
        u32::decode(value).map(Self)
    }

    fn encode(&self, opt: OptType, writer: &mut Writer) {
        self.0.encode(opt, writer);
    }
}

impl OptionValue for Millis {
    fn decode(value: Value<'_>) -> Result<Self, DecodeFault> {
        u32::decode(value).map(Self)
    }

    fn encode(&self, opt: OptType, writer: &mut Writer) {
        self.0.encode(opt, writer);
    }
}

impl OptionValue for RingId {
    fn decode(value: Value<'_>) -> Result<Self, DecodeFault> {
        let [n0, n1, n2, n3, seq @ ..] = value.exactly::<12>()?;
        let node = u32::from_be_bytes([n0, n1, n2, n3]);
        Ok(Self::new(node, u64::from_be_bytes(seq)))
    }

    fn encode(&self, opt: OptType, writer: &mut Writer) {
        writer.option(
            opt.number(),
            &[&self.node.0.to_be_bytes(), &self.seq.to_be_bytes()],
        );
    }
}

/// The value always contains a node id, but only one mode uses it.
impl OptionValue for TieBreaker {
    fn decode(value: Value<'_>) -> Result<Self, DecodeFault> {
        let [mode, node @ ..] = value.exactly::<5>()?;
        match mode {
            1 => Ok(Self::Lowest),
            2 => Ok(Self::Highest),
            3 => Ok(Self::Node(NodeId(u32::from_be_bytes(node)))),
            _ => Err(value.invalid()),
        }
    }

    fn encode(&self, opt: OptType, writer: &mut Writer) {
        let (mode, node) = match self {
            Self::Lowest => (1, 0),
            Self::Highest => (2, 0),
            Self::Node(id) => (3, id.0),
        };
        writer.option(opt.number(), &[&[mode], &node.to_be_bytes()]);
    }
}

/// `Undefined` has no number: a peer without a result omits the option.
impl OptionValue for Heuristics {
    fn decode(value: Value<'_>) -> Result<Self, DecodeFault> {
        match u8::decode(value)? {
            1 => Ok(Self::Pass),
            2 => Ok(Self::Fail),
            _ => Err(value.invalid()),
        }
    }

    fn encode(&self, opt: OptType, writer: &mut Writer) {
        match self {
            Self::Undefined => {}
            Self::Pass => 1_u8.encode(opt, writer),
            Self::Fail => 2_u8.encode(opt, writer),
        }
    }
}

/// Node entry. Every fault inside it is a [`DecodeFault::NodeInfo`].
impl OptionValue for NodeInfo {
    fn decode(value: Value<'_>) -> Result<Self, DecodeFault> {
        match read_node(value.bytes) {
            Ok(node) if node.id != NodeId(0) => Ok(node),
            Ok(_) | Err(_) => Err(DecodeFault::NodeInfo),
        }
    }

    fn encode(&self, opt: OptType, writer: &mut Writer) {
        writer.nested(opt.number(), |w| {
            self.id.encode(OptType::NodeId, w);
            if self.data_center != 0 {
                self.data_center.encode(OptType::DataCenterId, w);
            }
            self.state.write(OptType::NodeState, w);
        });
    }
}

fn read_node(bytes: &[u8]) -> Result<NodeInfo, DecodeFault> {
    let mut node = NodeInfo::default();
    for option in Reader::new(bytes) {
        let option = option?;
        if option.opt == OptType::NodeId {
            node.id = NodeId::decode(option)?;
        } else if option.opt == OptType::DataCenterId {
            node.data_center = u32::decode(option)?;
        } else if option.opt == OptType::NodeState {
            node.state = Some(NodeState::decode(option)?);
        }
    }
    Ok(node)
}

impl OptionValue for (NodeId, NodeName) {
    fn decode(value: Value<'_>) -> Result<Self, DecodeFault> {
        let (node, name) = value.split()?;
        Ok((NodeId(u32::from_be_bytes(*node)), NodeName::new(name)))
    }

    fn encode(&self, opt: OptType, writer: &mut Writer) {
        let (node, name) = self;
        writer.option(
            opt.number(),
            &[&node.0.to_be_bytes(), name.as_str().as_bytes()],
        );
    }
}

impl OptionValue for NodeName {
    fn decode(value: Value<'_>) -> Result<Self, DecodeFault> {
        Ok(Self::new(value.bytes))
    }

    fn encode(&self, opt: OptType, writer: &mut Writer) {
        writer.option(opt.number(), &[self.as_str().as_bytes()]);
    }
}

/// The 16 bytes of an IPv6 address, to which an IPv4 address is mapped.
impl OptionValue for IpAddr {
    fn decode(value: Value<'_>) -> Result<Self, DecodeFault> {
        Ok(Self::from(value.exactly::<16>()?).to_canonical())
    }

    fn encode(&self, opt: OptType, writer: &mut Writer) {
        let address = match self {
            Self::V4(address) => address.to_ipv6_mapped(),
            Self::V6(address) => *address,
        };
        writer.option(opt.number(), &[&address.octets()]);
    }
}

impl OptionValue for Vec<u64> {
    fn decode(value: Value<'_>) -> Result<Self, DecodeFault> {
        let numbers = value.bytes.chunks(8);
        numbers
            .map(|bytes| u64::decode(Value { bytes, ..value }))
            .collect()
    }

    fn encode(&self, opt: OptType, writer: &mut Writer) {
        let bytes: Vec<u8> = self.iter().flat_map(|it| it.to_be_bytes()).collect();
        writer.option(opt.number(), &[&bytes]);
    }
}

/// Pairs of 64-bit numbers: the known time and the last contact, then the start and the end of each
/// period. The second number of a pair is [`NO_TIME`] if it is missing.
impl OptionValue for Absence {
    fn decode(value: Value<'_>) -> Result<Self, DecodeFault> {
        let mut pairs = Vec::new();
        for bytes in value.bytes.chunks(16).take(1 + Self::MAX_PERIODS) {
            let (first, bytes) = Value { bytes, ..value }.split()?;
            let second = u64::decode(Value { bytes, ..value })?;
            pairs.push((
                u64::from_be_bytes(*first),
                (second != NO_TIME).then_some(second),
            ));
        }
        let (&(known_ago_ms, lost_ago_ms), periods) =
            pairs.split_first().ok_or(value.wrong_length())?;
        let periods = periods
            .iter()
            .map(|&(began_ago_ms, ended_ago_ms)| PastPeriod {
                began_ago_ms,
                ended_ago_ms,
            });
        Ok(Self {
            lost_ago_ms,
            known_ago_ms,
            without_quorum: periods.collect(),
        })
    }

    fn encode(&self, opt: OptType, writer: &mut Writer) {
        let periods = self.without_quorum.iter();
        let bytes: Vec<u8> = [(self.known_ago_ms, self.lost_ago_ms)]
            .into_iter()
            .chain(periods.map(|period| (period.began_ago_ms, period.ended_ago_ms)))
            .flat_map(|(first, second)| [first, second.unwrap_or(NO_TIME)])
            .flat_map(u64::to_be_bytes)
            .collect();
        writer.option(opt.number(), &[&bytes]);
    }
}

const NO_TIME: u64 = u64::MAX;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Diagnostic;
    use crate::wire::{Message, MsgType, NodeListReport, decode};

    /// The property tests cannot see this option, because `Eq` ignores it.
    #[test]
    fn absence_survives_the_wire() {
        let period = |ended_ago_ms| PastPeriod {
            began_ago_ms: 1 << 40,
            ended_ago_ms,
        };
        for lost_ago_ms in [None, Some(0), Some(7)] {
            let absence = Some(Absence {
                lost_ago_ms,
                known_ago_ms: 5,
                without_quorum: vec![period(Some(3)), period(None)],
            });
            let message = Message::NodeList(NodeListReport {
                absence: Diagnostic::new(absence.clone()),
                ..NodeListReport::default()
            });
            let bytes = message.encode(1_000).unwrap();
            let Ok(Message::NodeList(list)) = decode(MsgType::NodeList, &bytes[6..]) else {
                panic!("cannot decode {bytes:?}");
            };
            assert_eq!(*list.absence, absence);
        }
    }

    #[test]
    fn absence_needs_whole_pairs_and_is_limited() {
        let opt = OptType::Absence;
        let periods = |length| {
            let bytes = &vec![0; length];
            Absence::decode(Value { opt, bytes }).map(|it| it.without_quorum.len())
        };
        for length in [0, 8, 17, 31] {
            assert_eq!(periods(length), Err(DecodeFault::WrongLength(opt)));
        }
        assert_eq!(periods(16_000), Ok(Absence::MAX_PERIODS));
    }
}
