//! The file as corosync presents it to the daemon.

use super::{CorosyncConf, ValueType};
use libqdevice::client::{CmapSnapshot, CmapValue};

/// Converts a file to the keys that corosync creates from it.
impl From<&CorosyncConf> for CmapSnapshot {
    fn from(conf: &CorosyncConf) -> Self {
        let keys = conf.keys().map(|key| {
            let number = key.number().unwrap_or_default();
            let value = match key.value_type {
                ValueType::Text => CmapValue::Str(key.value.to_owned()),
                ValueType::U8 => CmapValue::U8(u8::try_from(number).unwrap_or_default()),
                ValueType::U32 => CmapValue::U32(u32::try_from(number).unwrap_or_default()),
                ValueType::U64 => CmapValue::U64(number),
            };
            (key.name, value)
        });
        keys.collect()
    }
}
