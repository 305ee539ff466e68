//! Writes values as `DUMP` payloads.
//!
//! Collections use their plainest encoding, which Redis 5 and later can read. Streams use the
//! encoding of Redis 7.0, because earlier ones lack the counters, and hashes with field TTLs use
//! that of 7.4.

use crate::{BackLength, crc};

/// The opcode before the source of a function library.
pub const LIBRARY: u8 = 245;
/// The RDB version of function libraries.
const VERSION_OF_LIBRARIES: u16 = 10;

/// The encodings that are written, with their type bytes. A collection begins with its length.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValueType {
    /// A text.
    String = 0,
    /// A text for each element.
    List = 1,
    /// A text for each member.
    Set = 2,
    /// Two texts for each field.
    Hash = 4,
    /// A text and a score for each member.
    SortedSet = 5,
    /// The value of a module, such as a JSON document (`document`).
    Module = 7,
    /// For each node, a text with an ID and one with a [`Listpack`]; then counters and groups.
    Stream = 19,
    /// Eight bytes follow each field: its expiry, or -1.
    ValkeyExpiringHash = 22,
    /// The earliest expiry precedes the length. A number precedes each field: 0 for no expiry, or 1
    /// plus the milliseconds after the earliest.
    RedisExpiringHash = 24,
}

/// A payload or a file.
pub trait Output {
    /// Bytes without a length.
    fn raw(&mut self, bytes: &[u8]);

    /// A number, as lengths are written.
    fn number(&mut self, number: u64) {
        match number {
            0..64 => self.raw(&[number as u8]),
            64..16_384 => self.raw(&[0x40 | (number >> 8) as u8, number as u8]),
            _ if u32::try_from(number).is_ok() => {
                self.raw(&[0x80]);
                self.raw(&(number as u32).to_be_bytes());
            }
            _ => {
                self.raw(&[0x81]);
                self.raw(&number.to_be_bytes());
            }
        }
    }

    /// A text with its length.
    fn text(&mut self, text: &[u8]) {
        self.number(text.len() as u64);
        self.raw(text);
    }
}

/// The payload of `DUMP`, while it is being written.
#[derive(Debug)]
pub struct Payload {
    bytes: Vec<u8>,
    version: u16,
}

impl Output for Payload {
    fn raw(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }
}

impl Payload {
    /// Starts a value, in the oldest version that has its type.
    pub fn new(kind: ValueType) -> Payload {
        let version = match kind {
            ValueType::Stream => 10,
            ValueType::RedisExpiringHash => 12,
            ValueType::ValkeyExpiringHash => 80,
            _ => 9,
        };
        Payload { bytes: vec![kind as u8], version }
    }

    /// The payload of a string.
    pub fn string(content: &[u8]) -> Payload {
        let mut payload = Payload::new(ValueType::String);
        payload.text(content);
        payload
    }

    /// The payload of `FUNCTION DUMP`, from the source of each library.
    pub fn libraries(sources: impl Iterator<Item = impl AsRef<[u8]>>) -> Payload {
        let mut payload = Payload { bytes: Vec::new(), version: VERSION_OF_LIBRARIES };
        for source in sources {
            payload.raw(&[LIBRARY]);
            payload.text(source.as_ref());
        }
        payload
    }

    /// The whole payload, with its version and checksum.
    pub fn end(mut self) -> Vec<u8> {
        self.bytes.extend(self.version.to_le_bytes());
        self.bytes.extend(crc(0, &self.bytes).to_le_bytes());
        self.bytes
    }
}

/// Elements that are packed into one string.
#[derive(Debug)]
pub struct Listpack {
    back_length: BackLength,
    bytes: Vec<u8>,
    count: usize,
}

impl Listpack {
    /// An empty listpack for a server that reads this form.
    pub fn new(back_length: BackLength) -> Listpack {
        Listpack { back_length, bytes: Vec::new(), count: 0 }
    }

    /// Adds a number.
    pub fn number(&mut self, number: i64) {
        let from = self.bytes.len();
        match u8::try_from(number) {
            Ok(small @ 0..128) => self.bytes.push(small),
            _ => {
                self.bytes.push(0xf4);
                self.bytes.extend(number.to_le_bytes());
            }
        }
        self.close(from);
    }

    /// Adds a text.
    pub fn text(&mut self, text: &[u8]) {
        let from = self.bytes.len();
        let len = text.len();
        match len {
            0..64 => self.bytes.push(0x80 | len as u8),
            64..4_096 => self.bytes.extend([0xe0 | (len >> 8) as u8, len as u8]),
            _ => {
                self.bytes.push(0xf0);
                self.bytes.extend((len as u32).to_le_bytes());
            }
        }
        self.bytes.extend_from_slice(text);
        self.close(from);
    }

    /// Appends the element's back-length.
    fn close(&mut self, from: usize) {
        self.count += 1;
        let size = self.bytes.len() - from;
        self.bytes.extend(self.back_length.encode(size));
    }

    /// Its bytes.
    pub fn end(self) -> Vec<u8> {
        const HEAD_BYTES: usize = 6;
        let total = (HEAD_BYTES + self.bytes.len() + 1) as u32;
        // If the count does not fit, the reader counts the elements.
        let count = u16::try_from(self.count).unwrap_or(u16::MAX);
        [&total.to_le_bytes()[..], &count.to_le_bytes(), &self.bytes, &[0xff]].concat()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::packed::{Encoding, Packed};

    #[test]
    fn a_listpack_round_trips() {
        let long = vec![b'x'; 5_000];
        let texts: [&[u8]; 4] = [b"", b"short", &long[..100], &long];
        let mut pack = Listpack::new(BackLength::Long);
        for number in [0, 127, 128, -1, i64::MIN] {
            pack.number(number);
        }
        for text in texts {
            pack.text(text);
        }
        let bytes = pack.end();
        let mut packed = Packed::new(Encoding::Listpack, &bytes).expect("it has a head");
        let mut next = || packed.next().expect("it is whole").expect("there are more");
        assert_eq!([next(), next(), next(), next()], ["0", "127", "128", "-1"].map(bytes::Bytes::from));
        assert_eq!(next(), i64::MIN.to_string());
        assert!(texts.into_iter().all(|text| next() == text));
        assert_eq!(packed.next(), Ok(None));
    }

    /// `redis-server` 7.0.15 returns this for `DUMP` of the string `v`, except for the version.
    #[test]
    fn a_payload_ends_with_its_version_and_checksum() {
        let payload = Payload::string(b"v").end();
        assert_eq!(payload[..5], [0, 1, b'v', 9, 0]);
        assert_eq!(payload[5..], crc(0, &payload[..5]).to_le_bytes());
    }
}
