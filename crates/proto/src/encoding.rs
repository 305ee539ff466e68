//! A faster `postcard` encoder for the write path: log entries, frames and the tentative journal.
//!
//! Most numbers take one byte, which the library copies as a slice of unknown length. Pushing them
//! is cheaper. The output is identical.

use postcard::ser_flavors::Flavor;
use serde::Serialize;

struct Appending(Vec<u8>);

impl Flavor for Appending {
    type Output = Vec<u8>;

    #[inline(always)]
    fn try_push(&mut self, byte: u8) -> postcard::Result<()> {
        self.0.push(byte);
        Ok(())
    }

    #[inline(always)]
    fn try_extend(&mut self, bytes: &[u8]) -> postcard::Result<()> {
        match bytes {
            [] => {}
            [byte] => self.0.push(*byte),
            _ => self.0.extend_from_slice(bytes),
        }
        Ok(())
    }

    fn finalize(self) -> postcard::Result<Vec<u8>> {
        Ok(self.0)
    }
}

/// Appends the encoded value to the buffer.
pub fn appended(buffer: Vec<u8>, value: &impl Serialize) -> Vec<u8> {
    postcard::serialize_with_flavor(value, Appending(buffer)).expect("encoding to memory cannot fail")
}
