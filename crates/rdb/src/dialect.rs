//! The families of the RDB format, and the type bytes of each.
//!
//! Redis and Valkey share the format up to version 11. Redis continued with 12, and Valkey 9 with
//! 80. Since then the same byte can mean different things, so a reader must know the dialect.
//!
//! No version is rejected. A server raises its version whenever it adds a type or an opcode, and
//! writes all other data as before. So reading stops only at a byte that is unknown.

use crate::foreign::Foreign;
use crate::{Kind, crc};

/// The version of Redis 8.12.
const NEWEST_OF_REDIS: u32 = 17;
/// The version of Valkey 9.0, below which all belong to Redis.
const FIRST_OF_VALKEY: u32 = 80;
/// The version of Valkey 9.2.
const NEWEST_OF_VALKEY: u32 = 81;

/// The set of type bytes and opcodes that a file or payload uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// Redis, and Valkey up to 8.
    Redis,
    /// Valkey 9 and later.
    Valkey,
}

/// The format of a file or payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Format {
    /// Its family.
    pub dialect: Dialect,
    /// Its RDB version.
    pub version: u32,
}

impl Format {
    /// Whether it is from a release after Redis 8.12 or Valkey 9.2, and so may have unknown types.
    pub fn is_newer(self) -> bool {
        match self.dialect {
            Dialect::Redis => self.version > NEWEST_OF_REDIS,
            Dialect::Valkey => self.version > NEWEST_OF_VALKEY,
        }
    }

    /// The type of the value that follows this byte; `None` if it is unknown.
    pub fn kind_of(self, byte: u8) -> Option<Kind> {
        Some(match (self.dialect, byte) {
            (_, 0) => Kind::String,
            (_, 1 | 10 | 14 | 18) => Kind::List,
            (_, 2 | 11 | 20) => Kind::Set,
            (_, 3 | 5 | 12 | 17) => Kind::SortedSet,
            (_, 4 | 9 | 13 | 16 | 22) | (Dialect::Redis, 23..=25 | 29..=32) => Kind::Hash,
            (_, 7) => Kind::Module,
            (_, 15 | 19 | 21) | (Dialect::Redis, 26 | 27) => Kind::Stream,
            (Dialect::Redis, 28) => Kind::Foreign(Foreign::Array),
            (Dialect::Redis, 33) => Kind::Bitmap,
            (Dialect::Redis, 34 | 35) => Kind::ExpiringSet,
            // Only experimental builds have this type, and each version gives it the first free
            // byte. So in a later version, this byte probably means something else.
            (Dialect::Redis, 36) if !self.is_newer() => Kind::Foreign(Foreign::RateLimiter),
            (Dialect::Valkey, 23) => Kind::Foreign(Foreign::PathHash),
            _ => return None,
        })
    }
}

/// The format of a `DUMP` payload, and its bytes before the version and checksum. `None` if the
/// checksum does not match. A checksum of zero means that there is none, as in the commands with
/// which Redis 8.4 moves whole slots.
pub fn open_payload(payload: &[u8]) -> Option<(Format, &[u8])> {
    let (checked, checksum) = payload.split_last_chunk::<8>()?;
    let (value, version) = checked.split_last_chunk::<2>()?;
    let version = u32::from(u16::from_le_bytes(*version));
    // Unlike a file, a payload does not name its server.
    let dialect = if version < FIRST_OF_VALKEY { Dialect::Redis } else { Dialect::Valkey };
    let is_intact = *checksum == [0; 8] || crc(0, checked).to_le_bytes() == *checksum;
    is_intact.then_some((Format { dialect, version }, value))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn payload(version: u8, checksum: u64) -> Vec<u8> {
        [&[0, 1, b'v', version, 0][..], &checksum.to_le_bytes()].concat()
    }

    #[test]
    fn a_payload_may_omit_its_checksum_but_not_have_a_wrong_one() {
        let format = Format { dialect: Dialect::Redis, version: 12 };
        assert_eq!(open_payload(&payload(12, 0)), Some((format, &b"\x00\x01v"[..])));
        assert_eq!(open_payload(&payload(12, 1)), None);
    }

    #[test]
    fn a_later_version_has_the_types_of_its_family() {
        let kind = |version, byte| open_payload(&payload(version, 0)).unwrap().0.kind_of(byte);
        assert_eq!([kind(17, 23), kind(79, 23)], [Some(Kind::Hash); 2]);
        assert_eq!([kind(81, 23), kind(255, 23)], [Some(Kind::Foreign(Foreign::PathHash)); 2]);
        assert_eq!([kind(17, 36), kind(18, 36)], [Some(Kind::Foreign(Foreign::RateLimiter)), None]);
    }
}
