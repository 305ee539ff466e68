//! Joins the chunks in which a large value, reply or piece of a snapshot travels.
//!
//! Invariant: a buffer never holds more than the total that its chunks state, and no total above
//! the caller's limit is accepted.

use bytes::{Bytes, BytesMut};
use serde::{Deserialize, Serialize};

/// The chunks that have arrived so far.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ChunkBuffer(BytesMut);

/// A chunk was not the next one, or did not fit. The buffer is unchanged.
#[derive(Debug, PartialEq, Eq)]
pub struct UnexpectedChunk;

impl ChunkBuffer {
    /// The offset of the next chunk.
    pub fn received_bytes(&self) -> usize {
        self.0.len()
    }

    /// Adds the chunk at `offset` of a content of `total_bytes`. After the last chunk it returns
    /// the content, and is empty again.
    pub fn add(
        &mut self,
        offset: usize,
        chunk: &[u8],
        total_bytes: usize,
        max_bytes: usize,
    ) -> Result<Option<Bytes>, UnexpectedChunk> {
        if offset != self.0.len() || offset + chunk.len() > total_bytes || total_bytes > max_bytes {
            return Err(UnexpectedChunk);
        }
        // The sender has the whole content, and the pages are touched only as they fill.
        self.0.reserve(total_bytes - offset);
        self.0.extend_from_slice(chunk);
        Ok((self.0.len() == total_bytes).then(|| std::mem::take(&mut self.0).freeze()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_next_chunk_within_the_limits_is_added() {
        let mut buffer = ChunkBuffer::default();
        assert_eq!(buffer.add(0, b"ab", 4, 3), Err(UnexpectedChunk));
        assert_eq!(buffer.add(0, b"ab", 4, 4), Ok(None));
        for (offset, chunk) in [(0, "ab"), (3, "d"), (2, "cde")] {
            assert_eq!(buffer.add(offset, chunk.as_bytes(), 4, 4), Err(UnexpectedChunk));
        }
        assert_eq!(buffer.add(2, b"cd", 4, 4), Ok(Some("abcd".into())));
        assert_eq!(buffer.received_bytes(), 0);
    }
}
