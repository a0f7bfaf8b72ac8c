//! Options of the protocol, with the types of their values. [C: tlv.h]

use super::code::{NodeListKind, Numbered, numbered};
use super::tlv::{Writer, split_option};
use crate::base::{
    AboutNode, Absence, ClusterName, Diagnostic, Heuristics, KeepActivePartition, Millis, NodeId,
    NodeInfo, NodeList, NodeName, NodeNames, NodeProfile, NodeState, Quorate, RingId, TieBreaker,
    TlsSupport, Vote,
};
use std::net::IpAddr;

/// Declares the options, each with the type of its value.
macro_rules! options {
    ($($option:ident = $number:literal: $type:ty;)+) => {
        numbered! {
            /// Type of an option (TLV).
            pub enum OptType: u16 {
                $(#[doc = concat!("Value: `", stringify!($type), "`.")] $option = $number;)+
            }
        }

        /// Checks whether the value has the type of its option.
        fn check(value: Value<'_>) -> Result<(), DecodeFault> {
            match value.opt {
                $(OptType::$option => <$type>::decode(value).map(drop),)+
            }
        }
    };
}

options! {
    MsgSeqNumber = 0: u32;
    ClusterName = 1: ClusterName;
    TlsSupported = 2: TlsSupport;
    TlsClientCertRequired = 3: u8;
    SupportedMessages = 4: Vec<u16>;
    SupportedOptions = 5: Vec<u16>;
    ReplyErrorCode = 6: u16;
    ServerMaximumRequestSize = 7: u32;
    ServerMaximumReplySize = 8: u32;
    NodeId = 9: NodeId;
    SupportedDecisionAlgorithms = 10: Vec<u16>;
    DecisionAlgorithm = 11: u16;
    HeartbeatInterval = 12: Millis;
    RingId = 13: RingId;
    ConfigVersion = 14: u64;
    DataCenterId = 15: u32;
    NodeState = 16: NodeState;
    NodeInfo = 17: NodeInfo;
    NodeListType = 18: NodeListKind;
    Vote = 19: Vote;
    Quorate = 20: Quorate;
    TieBreaker = 21: TieBreaker;
    Heuristics = 22: Heuristics;
    KeepActivePartitionTieBreaker = 23: KeepActivePartition;
    // The C programs do not know the following options.
    // `Lease` is a `LeaseUpdate`. An unknown one comes from a later version and is ignored.
    Lease = 0x8000: u8;
    ServerId = 0x8001: u64;
    Text = 0x8002: Vec<u8>;
    TakeOver = 0x8003: ();
    ServerRun = 0x8004: u64;
    NodeName = 0x8005: (NodeId, NodeName);
    RingTime = 0x8006: Millis;
    Delay = 0x8007: Millis;
    NodeTls = 0x8008: TlsSupport;
    HasVerified = 0x8009: ();
    // Sent empty, because a server of 4.0.0-rc.12 ignores a profile without it.
    RingAddresses = 0x800a: Vec<u8>;
    Version = 0x800b: NodeName;
    Absence = 0x800c: Absence;
    LocalAddress = 0x800d: IpAddr;
    PeerProcesses = 0x800e: Vec<u64>;
}

impl OptType {
    /// Returns the options that a program lists as supported. Those that come with
    /// [`MsgType::Relay`](super::MsgType::Relay) or with leases, names and profiles are not
    /// listed.
    pub fn offered() -> impl Iterator<Item = Self> {
        Self::upstream().chain([Self::Lease, Self::ServerId])
    }

    /// Returns the options that the C programs know.
    pub fn upstream() -> impl Iterator<Item = Self> {
        Self::ALL
            .iter()
            .copied()
            .filter(|kind| kind.number() < 0x8000)
    }
}

/// Fault in the body of a message. [C: msg.c, `msg_decode`]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, thiserror::Error)]
pub enum DecodeFault {
    #[error("option extends beyond the end of the message")]
    Truncated,
    #[error("option {} occurs twice", .0.number())]
    Repeated(OptType),
    #[error("option {} has the wrong length", .0.number())]
    WrongLength(OptType),
    #[error("option {} has an invalid value", .0.number())]
    InvalidValue(OptType),
    /// A node entry is invalid or has no node id.
    #[error("node entry is malformed")]
    NodeInfo,
}

/// Undecoded value of a known option.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Value<'a> {
    pub(super) opt: OptType,
    pub(super) bytes: &'a [u8],
}

impl<'a> Value<'a> {
    /// Returns the value if it has exactly `N` bytes.
    pub(super) fn exactly<const N: usize>(self) -> Result<[u8; N], DecodeFault> {
        self.bytes.try_into().map_err(|_| self.wrong_length())
    }

    /// Returns the first `N` bytes and the rest.
    pub(super) fn split<const N: usize>(self) -> Result<(&'a [u8; N], &'a [u8]), DecodeFault> {
        self.bytes.split_first_chunk().ok_or(self.wrong_length())
    }

    pub(super) const fn invalid(self) -> DecodeFault {
        DecodeFault::InvalidValue(self.opt)
    }

    pub(super) const fn wrong_length(self) -> DecodeFault {
        DecodeFault::WrongLength(self.opt)
    }
}

/// Iterator over the known options of a message body or of a nested option.
///
/// [`DecodeFault::Truncated`] ends the iteration.
#[derive(Debug, Clone)]
pub(super) struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    pub(super) const fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }
}

impl<'a> Iterator for Reader<'a> {
    type Item = Result<Value<'a>, DecodeFault>;

    fn next(&mut self) -> Option<Self::Item> {
        while !self.rest.is_empty() {
            let Some((number, bytes, rest)) = split_option(self.rest) else {
                self.rest = &[];
                return Some(Err(DecodeFault::Truncated));
            };
            self.rest = rest;
            if let Some(opt) = OptType::from_number(number) {
                return Some(Ok(Value { opt, bytes }));
            }
        }
        None
    }
}

/// Received body of a message.
#[derive(Debug)]
pub(super) struct Body<'a> {
    pub(super) bytes: &'a [u8],
    /// Checked options, by position in [`OptType::ALL`].
    options: [Option<&'a [u8]>; OptType::ALL.len()],
}

impl<'a> Body<'a> {
    pub(super) const fn new(bytes: &'a [u8]) -> Self {
        Self {
            bytes,
            options: [None; OptType::ALL.len()],
        }
    }

    /// Checks every known option, even one that the message does not use. [C: msg.c, `msg_decode`]
    ///
    /// Only node entries and names may be repeated.
    ///
    /// # Errors
    /// The first fault. The options before it are known.
    pub(super) fn check(&mut self) -> Result<(), DecodeFault> {
        for value in Reader::new(self.bytes) {
            let value = value?;
            let known = &mut self.options[value.opt as usize];
            let is_list = matches!(value.opt, OptType::NodeInfo | OptType::NodeName);
            if known.is_some() && !is_list {
                return Err(DecodeFault::Repeated(value.opt));
            }
            check(value)?;
            *known = Some(value.bytes);
        }
        Ok(())
    }

    fn get(&self, opt: OptType) -> Option<Value<'a>> {
        let bytes = self.options[opt as usize]?;
        Some(Value { opt, bytes })
    }

    fn decode<T: OptionValue>(&self, opt: OptType) -> Option<T> {
        T::decode(self.get(opt)?).ok()
    }

    /// Returns the valid values of an option that may be repeated.
    fn all<T: OptionValue>(&self, opt: OptType) -> impl Iterator<Item = T> {
        // Most messages lack the option, and their body need not be read again.
        let bytes = if self.get(opt).is_some() {
            self.bytes
        } else {
            &[]
        };
        Reader::new(bytes)
            .flatten()
            .filter(move |value| value.opt == opt)
            .filter_map(|value| T::decode(value).ok())
    }
}

/// Field of a message: an option that may be missing, or several of the same type.
pub(super) trait Field {
    fn read(opt: OptType, body: &Body<'_>) -> Self;
    fn write(&self, opt: OptType, writer: &mut Writer);
}

/// Value of a single option.
pub(super) trait OptionValue: Sized {
    fn decode(value: Value<'_>) -> Result<Self, DecodeFault>;
    fn encode(&self, opt: OptType, writer: &mut Writer);
}

impl<T: OptionValue> Field for Option<T> {
    fn read(opt: OptType, body: &Body<'_>) -> Self {
        body.decode(opt)
    }

    fn write(&self, opt: OptType, writer: &mut Writer) {
        if let Some(value) = self {
            value.encode(opt, writer);
        }
    }
}

impl<T: Field> Field for Diagnostic<T> {
    fn read(opt: OptType, body: &Body<'_>) -> Self {
        Self::new(T::read(opt, body))
    }

    fn write(&self, opt: OptType, writer: &mut Writer) {
        T::write(self, opt, writer);
    }
}

/// Whether an option without a value is present.
impl Field for bool {
    fn read(opt: OptType, body: &Body<'_>) -> Self {
        body.get(opt).is_some()
    }

    fn write(&self, opt: OptType, writer: &mut Writer) {
        if *self {
            ().encode(opt, writer);
        }
    }
}

/// Every statement has an option of its own.
impl Field for AboutNode {
    fn read(_: OptType, body: &Body<'_>) -> Self {
        Self {
            configuration_version: Field::read(OptType::ConfigVersion, body),
        }
    }

    fn write(&self, _: OptType, writer: &mut Writer) {
        let version = &self.configuration_version;
        version.write(OptType::ConfigVersion, writer);
    }
}

/// Every statement has an option of its own.
impl Field for Option<NodeProfile> {
    fn read(_: OptType, body: &Body<'_>) -> Self {
        Some(NodeProfile {
            tls: body.decode(OptType::NodeTls)?,
            version: body.decode(OptType::Version)?,
        })
    }

    fn write(&self, _: OptType, writer: &mut Writer) {
        if let Some(profile) = self {
            profile.tls.encode(OptType::NodeTls, writer);
            ().encode(OptType::RingAddresses, writer);
            profile.version.encode(OptType::Version, writer);
        }
    }
}

impl Field for Heuristics {
    fn read(opt: OptType, body: &Body<'_>) -> Self {
        Option::read(opt, body).unwrap_or(Self::Undefined)
    }

    fn write(&self, opt: OptType, writer: &mut Writer) {
        self.encode(opt, writer);
    }
}

impl Field for NodeList {
    fn read(opt: OptType, body: &Body<'_>) -> Self {
        Self(body.all(opt).collect())
    }

    fn write(&self, opt: OptType, writer: &mut Writer) {
        for node in &self.0 {
            node.encode(opt, writer);
        }
    }
}

impl Field for NodeNames {
    fn read(opt: OptType, body: &Body<'_>) -> Self {
        body.all(opt).collect()
    }

    fn write(&self, opt: OptType, writer: &mut Writer) {
        for (node, name) in self.iter() {
            (node, name.clone()).encode(opt, writer);
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use proptest::option::of;
    use proptest::prelude::{Strategy, any};

    pub(in crate::wire) fn about_node() -> impl Strategy<Value = AboutNode> {
        let version = of(any::<u64>());
        version.prop_map(|configuration_version| AboutNode {
            configuration_version,
        })
    }

    fn options(bytes: &[u8]) -> Vec<Result<(u16, &[u8]), DecodeFault>> {
        Reader::new(bytes)
            .map(|option| option.map(|value| (value.opt.number(), value.bytes)))
            .collect()
    }

    #[test]
    fn options_are_read_in_order() {
        assert_eq!(
            options(&[0, 1, 0, 2, b'h', b'a', 0, 9, 0, 0]),
            [Ok((1, b"ha".as_slice())), Ok((9, b"".as_slice()))]
        );
    }

    #[test]
    fn stray_bytes_are_a_truncated_option() {
        for stray in 1..=3 {
            let bytes = [&[0, 1, 0, 0][..], &vec![0; stray]].concat();
            assert_eq!(
                options(&bytes),
                [Ok((1, b"".as_slice())), Err(DecodeFault::Truncated)],
                "{stray} bytes"
            );
        }
    }

    #[test]
    fn too_long_option_ends_the_iteration() {
        assert_eq!(options(&[0, 1, 0, 2, b'x']), [Err(DecodeFault::Truncated)]);
        assert_eq!(
            options(&[0, 1, 0xff, 0xff, 0, 1, 0, 0]),
            [Err(DecodeFault::Truncated)]
        );
    }

    #[test]
    fn value_of_other_size_has_wrong_length() {
        let value = Value {
            opt: OptType::NodeId,
            bytes: &[0, 0, 1],
        };
        let fault = DecodeFault::WrongLength(OptType::NodeId);
        assert_eq!(value.exactly::<4>(), Err(fault));
    }
}
