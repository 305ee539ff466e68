//! Reads the numbers, lengths and strings of an RDB file or value, and tracks the offset and the
//! checksum.
//!
//! Nothing is reserved for an announced length: memory grows with the bytes that arrive. A string
//! that exceeds the caller's limit is skipped, and only its length is returned.

use crate::Damaged;
use bytes::Bytes;
use std::io::{BufRead, Read};

/// Redis's CRC-64 (the polynomial of Jones, reflected), byte by byte.
const CRC_TABLE: [u64; 256] = {
    let mut table = [0; 256];
    let mut byte = 0;
    while byte < 256 {
        let mut sum = byte as u64;
        let mut bit = 0;
        while bit < 8 {
            sum = if sum & 1 == 1 { sum >> 1 ^ 0x95ac_9329_ac4b_c9b5 } else { sum >> 1 };
            bit += 1;
        }
        table[byte] = sum;
        byte += 1;
    }
    table
};

/// A string.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Text {
    /// The whole string.
    Whole(Bytes),
    /// The length of a string that was skipped.
    TooLong(u64),
}

/// A length, or the marker of a specially encoded string.
enum Length {
    Number(u64),
    Special(u8),
}

/// A reader of RDB data.
pub struct Input<R> {
    from: R,
    at: u64,
    checksum: u64,
}

impl<R: BufRead> Input<R> {
    /// Starts reading at the first byte.
    pub fn new(from: R) -> Input<R> {
        Input { from, at: 0, checksum: 0 }
    }

    /// The checksum of the bytes read so far.
    pub fn checksum(&self) -> u64 {
        self.checksum
    }

    /// How many bytes were read.
    pub fn position(&self) -> u64 {
        self.at
    }

    /// The bytes that were not read.
    pub fn rest(&mut self) -> &mut R {
        &mut self.from
    }

    /// An error that includes the current offset.
    pub fn damaged(&self, why: &str) -> Damaged {
        Damaged(format!("the RDB file is damaged before byte {}: {why}", self.at))
    }

    /// A fixed number of bytes.
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], Damaged> {
        let mut bytes = [0; N];
        match self.from.read_exact(&mut bytes) {
            Ok(()) => self.count(&bytes),
            Err(error) => return Err(self.read_error(&error)),
        }
        Ok(bytes)
    }

    /// One byte.
    pub fn byte(&mut self) -> Result<u8, Damaged> {
        self.array().map(|[byte]| byte)
    }

    /// This many bytes.
    pub fn bytes(&mut self, count: u64) -> Result<Vec<u8>, Damaged> {
        let mut bytes = Vec::new();
        let read = self.from.by_ref().take(count).read_to_end(&mut bytes);
        self.count(&bytes);
        match read {
            Ok(read) if read as u64 == count => Ok(bytes),
            Ok(_) => Err(self.damaged(TRUNCATED)),
            Err(error) => Err(self.read_error(&error)),
        }
    }

    /// Skips `count` bytes.
    pub fn skip(&mut self, mut count: u64) -> Result<(), Damaged> {
        while count > 0 {
            let most = usize::try_from(count).unwrap_or(usize::MAX);
            let (sum, used) = match self.from.fill_buf() {
                Ok([]) => return Err(self.damaged(TRUNCATED)),
                Ok(ready) => {
                    let ready = &ready[..ready.len().min(most)];
                    (crc(self.checksum, ready), ready.len())
                }
                Err(error) => return Err(self.read_error(&error)),
            };
            self.from.consume(used);
            self.checksum = sum;
            self.at += used as u64;
            count -= used as u64;
        }
        Ok(())
    }

    /// A length or another number that is written like one.
    pub fn number(&mut self) -> Result<u64, Damaged> {
        match self.length()? {
            Length::Number(number) => Ok(number),
            Length::Special(_) => Err(self.damaged("expected a number but found a string")),
        }
    }

    fn length(&mut self) -> Result<Length, Damaged> {
        let first = self.byte()?;
        let low = first & 0x3f;
        Ok(match (first >> 6, first) {
            (0, _) => Length::Number(u64::from(low)),
            (1, _) => Length::Number(u64::from(low) << 8 | u64::from(self.byte()?)),
            (2, 0x80) => Length::Number(u64::from(u32::from_be_bytes(self.array()?))),
            (2, 0x81) => Length::Number(u64::from_be_bytes(self.array()?)),
            (2, _) => return Err(self.damaged("a length has an unknown encoding")),
            _ => Length::Special(low),
        })
    }

    /// Reads a string, or skips it if it is longer than `max_bytes`.
    pub fn string(&mut self, max_bytes: usize) -> Result<Text, Damaged> {
        let text = |number: i64| Ok(Text::Whole(Bytes::from(number.to_string())));
        match self.length()? {
            Length::Number(length) if length > max_bytes as u64 => {
                self.skip(length)?;
                Ok(Text::TooLong(length))
            }
            Length::Number(length) => Ok(Text::Whole(Bytes::from(self.bytes(length)?))),
            Length::Special(0) => text(i64::from(i8::from_le_bytes(self.array()?))),
            Length::Special(1) => text(i64::from(i16::from_le_bytes(self.array()?))),
            Length::Special(2) => text(i64::from(i32::from_le_bytes(self.array()?))),
            Length::Special(3) => self.compressed(max_bytes),
            Length::Special(_) => Err(self.damaged("a string has an unknown encoding")),
        }
    }

    fn compressed(&mut self, max_bytes: usize) -> Result<Text, Damaged> {
        let packed = self.number()?;
        let length = self.number()?;
        if length > max_bytes as u64 {
            self.skip(packed)?;
            return Ok(Text::TooLong(length));
        }
        if packed > length {
            return Err(self.damaged("a compressed string is longer than its uncompressed length"));
        }
        let packed = self.bytes(packed)?;
        let whole = decompressed(&packed, length as usize).filter(|whole| whole.len() as u64 == length);
        whole
            .map(|whole| Text::Whole(Bytes::from(whole)))
            .ok_or_else(|| self.damaged("a compressed string cannot be decompressed"))
    }

    /// Skips a string.
    pub fn skip_string(&mut self) -> Result<(), Damaged> {
        self.string(0).map(drop)
    }

    fn count(&mut self, bytes: &[u8]) {
        self.checksum = crc(self.checksum, bytes);
        self.at += bytes.len() as u64;
    }

    fn read_error(&self, error: &std::io::Error) -> Damaged {
        match error.kind() {
            std::io::ErrorKind::UnexpectedEof => self.damaged(TRUNCATED),
            _ => Damaged(format!("cannot read the RDB file: {error}")),
        }
    }
}

const TRUNCATED: &str = "it is truncated; copy it again after Redis has finished writing it";

/// Extends the checksum `sum`, Redis's CRC-64, with these bytes.
pub fn crc(sum: u64, bytes: &[u8]) -> u64 {
    bytes.iter().fold(sum, |sum, byte| CRC_TABLE[usize::from(sum as u8 ^ byte)] ^ sum >> 8)
}

/// Decompresses LZF: literal runs and back references. Three bytes expand to as many as 264, so it
/// stops before the output exceeds `max_bytes`.
fn decompressed(mut packed: &[u8], max_bytes: usize) -> Option<Vec<u8>> {
    let mut whole = Vec::new();
    while let Some((&control, rest)) = packed.split_first() {
        packed = rest;
        let room_bytes = max_bytes - whole.len();
        if control < 32 {
            let (run, rest) = packed.split_at_checked(usize::from(control) + 1)?;
            if run.len() > room_bytes {
                return None;
            }
            whole.extend_from_slice(run);
            packed = rest;
            continue;
        }
        let mut next = || {
            let (&byte, rest) = packed.split_first()?;
            packed = rest;
            Some(usize::from(byte))
        };
        let mut length = usize::from(control >> 5) + 2;
        if control >> 5 == 7 {
            length += next()?;
        }
        let back = (usize::from(control & 31) << 8 | next()?) + 1;
        let from = whole.len().checked_sub(back)?;
        if length > room_bytes {
            return None;
        }
        // A reference can overlap its own output, so copy byte by byte.
        for at in from..from + length {
            whole.push(whole[at]);
        }
    }
    Some(whole)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checksum_is_that_of_redis() {
        assert_eq!(crc(0, b"123456789"), 0xe9c6_d914_c4b8_d9ca);
    }

    #[test]
    fn lzf_is_decompressed_and_invalid_input_is_rejected() {
        assert_eq!(decompressed(b"\x01ab\xe0\x01\x01\x00!", 13).unwrap(), b"abababababab!");
        assert_eq!(decompressed(b"\x00a\xe0\xff\x00", 265).unwrap(), [b'a'; 265]);
        for bad in [&b"\x05ab"[..], b"\x20\x00", b"\x00a\x20\x01", b"\x00a\xe0"] {
            assert_eq!(decompressed(bad, 1_000), None, "{bad:?}");
        }
    }

    #[test]
    fn lzf_does_not_expand_beyond_its_announced_length() {
        assert_eq!(decompressed(b"\x00a\xe0\xff\x00", 264), None);
        assert_eq!(decompressed(b"\x01ab", 1), None);
    }

    #[test]
    fn lengths_have_five_encodings_and_reserve_no_memory() {
        let number = |bytes: &[u8]| Input::new(bytes).number().ok();
        assert_eq!(number(b"\x3f"), Some(63));
        assert_eq!(number(b"\x41\x02"), Some(258));
        assert_eq!(number(b"\x80\x00\x01\x00\x00"), Some(65_536));
        assert_eq!(number(b"\x81\x00\x00\x00\x01\x00\x00\x00\x00"), Some(1 << 32));
        assert_eq!(number(b"\x82"), None);
        assert_eq!(number(b"\xc0\x01"), None);
        let huge = b"\x81\x7f\xff\xff\xff\xff\xff\xff\xffabc";
        assert!(Input::new(&huge[..]).string(usize::MAX).is_err());
        assert_eq!(Input::new(&b"\x05hello"[..]).string(4).unwrap(), Text::TooLong(5));
    }
}
