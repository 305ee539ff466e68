//! IDs of stream entries: a time in milliseconds, and a sequence number within that millisecond.

use crate::commands::number::parse_u64;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The ID of a stream entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct StreamId {
    /// Usually the time at which the entry was added, in milliseconds since the Unix epoch.
    pub ms: u64,
    /// The number of the entry in this millisecond, from 0.
    pub number: u64,
}

impl StreamId {
    /// The ID before all entries. No entry has it.
    pub const ZERO: StreamId = StreamId { ms: 0, number: 0 };
    /// The last possible ID.
    pub const MAX: StreamId = StreamId { ms: u64::MAX, number: u64::MAX };

    /// The ID after this one.
    pub fn next(self) -> Option<StreamId> {
        match self.number.checked_add(1) {
            Some(number) => Some(StreamId { number, ..self }),
            None => self.ms.checked_add(1).map(|ms| StreamId { ms, number: 0 }),
        }
    }

    /// The ID before this one.
    pub fn previous(self) -> Option<StreamId> {
        match self.number.checked_sub(1) {
            Some(number) => Some(StreamId { number, ..self }),
            None => self.ms.checked_sub(1).map(|ms| StreamId { ms, number: u64::MAX }),
        }
    }

    /// Reads `ms-number`, or `ms` alone, which gets the number `missing`.
    pub fn parse(text: &[u8], missing: u64) -> Option<StreamId> {
        match text.iter().position(|byte| *byte == b'-') {
            Some(dash) => {
                Some(StreamId { ms: parse_u64(&text[..dash])?, number: parse_u64(&text[dash + 1..])? })
            }
            None => Some(StreamId { ms: parse_u64(text)?, number: missing }),
        }
    }
}

impl fmt::Display for StreamId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.ms, self.number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_read_as_they_are_written_and_have_neighbours() {
        let id = |ms, number| StreamId { ms, number };
        assert_eq!(StreamId::parse(b"5-7", 0), Some(id(5, 7)));
        assert_eq!(StreamId::parse(b"5", 9), Some(id(5, 9)));
        for wrong in [&b""[..], b"-", b"5-", b"-5", b"5-6-7", b"x", b"5-x", b" 5", b"18446744073709551616"] {
            assert_eq!(StreamId::parse(wrong, 0), None, "{}", wrong.escape_ascii());
        }
        assert_eq!(id(5, 7).to_string(), "5-7");
        assert_eq!((id(5, u64::MAX).next(), StreamId::MAX.next()), (Some(id(6, 0)), None));
        assert_eq!((id(5, 0).previous(), StreamId::ZERO.previous()), (Some(id(4, u64::MAX)), None));
    }
}
