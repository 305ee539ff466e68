//! The supported versions of the RDB format, and the type bytes of each.
//!
//! Redis and Valkey share the format up to version 11. Redis continued with 12, and Valkey 9 with
//! 80. Since then the same byte can mean different things, so a reader must know the dialect.

use crate::{Kind, crc};

/// The servers whose files and payloads are read, for messages.
pub const SUPPORTED: &str = "Redis up to 8.10 and Valkey up to 9.1";

/// The version of Redis 8.10. It adds only hash templates, whose types are rejected as unknown.
const NEWEST_OF_REDIS: u32 = 15;
/// The version of Valkey 9.0 and 9.1.
const OF_VALKEY: u32 = 80;

/// The set of type bytes and opcodes that a file or payload uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// Redis, and Valkey up to 8.
    Redis,
    /// Valkey 9.
    Valkey,
}

impl Dialect {
    /// The dialect of an RDB version; `None` if the version is not supported.
    pub fn of(version: u32) -> Option<Dialect> {
        match version {
            0..=NEWEST_OF_REDIS => Some(Dialect::Redis),
            OF_VALKEY => Some(Dialect::Valkey),
            _ => None,
        }
    }

    /// The type of the value that follows this byte; `None` if it is unknown.
    pub fn kind_of(self, byte: u8) -> Option<Kind> {
        Some(match (self, byte) {
            (_, 0) => Kind::String,
            (_, 1 | 10 | 14 | 18) => Kind::List,
            (_, 2 | 11 | 20) => Kind::Set,
            (_, 3 | 5 | 12 | 17) => Kind::SortedSet,
            (_, 4 | 9 | 13 | 16) | (Dialect::Redis, 22..=25) | (Dialect::Valkey, 22) => Kind::Hash,
            (_, 7) => Kind::Module,
            (_, 15 | 19 | 21) | (Dialect::Redis, 26 | 27) => Kind::Stream,
            (Dialect::Redis, 28) => Kind::Array,
            _ => return None,
        })
    }
}

/// The RDB version of a `DUMP` payload, which precedes its checksum. `None` if it is too short.
pub fn payload_version(payload: &[u8]) -> Option<u32> {
    let [low, high, ..] = *payload.last_chunk::<10>()?;
    Some(u32::from(u16::from_le_bytes([low, high])))
}

/// The dialect of a `DUMP` payload, and its bytes before the version and checksum. `None` if the
/// version is not supported or the checksum does not match. A checksum of zero means that there is
/// none, as in the commands with which Redis 8.4 moves whole slots.
pub fn open_payload(payload: &[u8]) -> Option<(Dialect, &[u8])> {
    let (checked, checksum) = payload.split_last_chunk::<8>()?;
    let (value, _version) = checked.split_last_chunk::<2>()?;
    let dialect = Dialect::of(payload_version(payload)?)?;
    (*checksum == [0; 8] || crc(0, checked).to_le_bytes() == *checksum).then_some((dialect, value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_payload_may_omit_its_checksum_but_not_have_a_wrong_one() {
        let with_checksum = |checksum: u64| [&b"\x00\x01v\x0c\x00"[..], &checksum.to_le_bytes()].concat();
        assert_eq!(open_payload(&with_checksum(0)), Some((Dialect::Redis, &b"\x00\x01v"[..])));
        assert_eq!(open_payload(&with_checksum(1)), None);
    }
}
