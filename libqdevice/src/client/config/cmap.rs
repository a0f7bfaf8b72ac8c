use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;

/// Value of a cmap key.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum CmapValue {
    I8(i8),
    U8(u8),
    I16(i16),
    U16(u16),
    I32(i32),
    U32(u32),
    I64(i64),
    U64(u64),
    /// String without its final NUL. It need not be UTF-8.
    Str(Vec<u8>),
    /// Float or binary value. The client reads no such keys.
    Other,
}

impl From<&str> for CmapValue {
    fn from(text: &str) -> Self {
        Self::Str(text.into())
    }
}

/// Snapshot of cmap, corosync's configuration in memory.
///
/// Contains only the keys that start with one of the [`CmapSnapshot::PREFIXES`].
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct CmapSnapshot {
    keys: BTreeMap<String, CmapValue>,
    addresses: BTreeMap<String, Ipv4Addr>,
}

impl CmapSnapshot {
    /// Prefixes of the keys that the client reads.
    pub const PREFIXES: [&str; 10] = [
        "logging.",
        "nodelist.",
        "quorum.device.",
        "quorum.expected_votes",
        "quorum.wait_for_all",
        "runtime.config.totem.consensus",
        "runtime.config.totem.token",
        "runtime.members.",
        "runtime.votequorum.",
        "totem.",
    ];

    /// Adds or replaces a key.
    pub fn set(&mut self, key: impl Into<String>, value: CmapValue) {
        self.keys.insert(key.into(), value);
    }

    /// Adds the address of a host name. See [`unresolved_names`](super::unresolved_names).
    pub fn resolve(&mut self, name: impl Into<String>, address: Ipv4Addr) {
        self.addresses.insert(name.into(), address);
    }

    pub(super) fn address(&self, name: &str) -> Option<Ipv4Addr> {
        name.parse()
            .ok()
            .or_else(|| self.addresses.get(name).copied())
    }

    /// Returns the value of a key, whatever its type.
    pub fn get(&self, key: &str) -> Option<&CmapValue> {
        self.keys.get(key)
    }

    /// Returns all entries whose key starts with `prefix`. The entries are sorted bytewise by key,
    /// as they are by libcmap's iterator.
    pub fn starting_with<'a>(
        &'a self,
        prefix: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a CmapValue)> {
        self.keys
            .range(prefix.to_owned()..)
            .take_while(move |(key, _)| key.starts_with(prefix))
            .map(|(key, value)| (key.as_str(), value))
    }

    /// Returns the value of a string key. `None` if the key is missing or has another type.
    pub fn bytes(&self, key: &str) -> Option<&[u8]> {
        if let CmapValue::Str(bytes) = self.get(key)? {
            Some(bytes)
        } else {
            None
        }
    }

    /// Returns the value of a string key as text, with invalid UTF-8 replaced.
    pub fn text(&self, key: &str) -> Option<Cow<'_, str>> {
        self.bytes(key).map(String::from_utf8_lossy)
    }

    /// Returns the value of a `u8` key. `None` if the key is missing or has another type.
    pub fn u8(&self, key: &str) -> Option<u8> {
        if let CmapValue::U8(number) = self.get(key)? {
            Some(*number)
        } else {
            None
        }
    }

    /// Returns the value of a `u32` key. `None` if the key is missing or has another type.
    pub fn u32(&self, key: &str) -> Option<u32> {
        if let CmapValue::U32(number) = self.get(key)? {
            Some(*number)
        } else {
            None
        }
    }

    /// Returns the value of a `u64` key. `None` if the key is missing or has another type.
    pub fn u64(&self, key: &str) -> Option<u64> {
        if let CmapValue::U64(number) = self.get(key)? {
            Some(*number)
        } else {
            None
        }
    }
}

impl<K: Into<String>, V: Into<CmapValue>> FromIterator<(K, V)> for CmapSnapshot {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(keys: I) -> Self {
        let keys = keys
            .into_iter()
            .map(|(key, value)| (key.into(), value.into()))
            .collect();
        Self {
            keys,
            ..Self::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_of_wrong_type_counts_as_absent() {
        let cmap = CmapSnapshot::from_iter([("a", CmapValue::U32(7)), ("b", "7".into())]);
        assert_eq!((cmap.u32("a"), cmap.u32("b")), (Some(7), None));
        assert_eq!((cmap.text("a"), cmap.text("b")), (None, Some("7".into())));
        assert_eq!(cmap.u64("a"), None);
    }

    #[test]
    fn keys_with_prefix_are_in_byte_order() {
        let cmap = CmapSnapshot::from_iter([
            ("nodelist.node.10.name", ""),
            ("nodelist.node.2.name", ""),
            ("nodelist.node.1.name", ""),
            ("nodelist.nodf", ""),
        ]);
        let keys: Vec<_> = cmap
            .starting_with("nodelist.node.")
            .map(|(key, _)| key)
            .collect();
        assert_eq!(
            keys,
            [
                "nodelist.node.1.name",
                "nodelist.node.10.name",
                "nodelist.node.2.name"
            ]
        );
    }
}
