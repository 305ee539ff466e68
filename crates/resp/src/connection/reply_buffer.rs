//! The output buffer of one client. Small replies are copied into one buffer; large values are held
//! by reference, so the state and this buffer share them until they are written.

use crate::budgets::has_large_value;
use crate::state::command_stats::ErrorCounts;
use crate::support::WriteQueue;
use bytes::{Buf, Bytes, BytesMut};
use proto::resp::{Version, encode};
use proto::values::reply::Reply;
use std::collections::VecDeque;
use std::io::{self, ErrorKind, Write};

/// Values of this length and more are passed by reference.
pub(super) const BY_REFERENCE_BYTES: usize = proto::limits::MAX_SMALL_BYTES;
/// An empty buffer larger than this is freed.
const KEPT_BYTES: usize = 16 * 1024;

/// Replies that wait to be written.
#[derive(Debug, Default)]
pub(crate) struct ReplyBuffer {
    chunks: WriteQueue,
    tail: BytesMut,
    /// The chunks that other buffers have too (`broadcast`): where each ends, and its length.
    shared: VecDeque<(u64, usize)>,
    shared_bytes: usize,
    /// The values that count in `ReplyBudget`: where each ends, and its length.
    large: VecDeque<(u64, usize)>,
    large_bytes: usize,
    /// Whether it has not been empty since the last sweep.
    is_lasting: bool,
    /// Bytes of `chunks` that were ever written, now and at the last sweep.
    written_bytes: u64,
    swept_bytes: u64,
    /// Error replies since the frontend last counted them.
    pub errors: ErrorCounts,
}

impl ReplyBuffer {
    /// Bytes that wait.
    pub(crate) fn len_bytes(&self) -> usize {
        self.chunks.len_bytes() + self.tail.len()
    }

    /// The memory that this buffer alone holds.
    pub(crate) fn own_bytes(&self) -> usize {
        let references = self.shared.len() * (size_of::<Bytes>() + size_of::<(u64, usize)>());
        (self.len_bytes() - self.large_bytes()).saturating_sub(self.shared_bytes) + references
    }

    /// The bytes that wait and count in `ReplyBudget`.
    #[inline]
    pub(crate) fn large_bytes(&self) -> usize {
        let Some((end, bytes)) = self.large.front() else { return 0 };
        self.large_bytes - bytes.saturating_sub((end - self.written_bytes) as usize)
    }

    /// The bytes of chunks that were written since the last call, if it has not been empty since.
    pub(super) fn sweep(&mut self) -> Option<usize> {
        let has_bytes = !self.is_empty();
        let drained_bytes = self.written_bytes - std::mem::replace(&mut self.swept_bytes, self.written_bytes);
        std::mem::replace(&mut self.is_lasting, has_bytes).then_some(drained_bytes as usize)
    }

    /// Whether nothing waits.
    pub(crate) fn is_empty(&self) -> bool {
        self.len_bytes() == 0
    }

    /// Counts a reply if it is an error.
    #[inline]
    pub(super) fn count_error(&mut self, reply: &Reply) {
        if let Reply::Error(text) | Reply::Abort(text) = reply {
            self.errors.count(text, 1);
        }
    }

    /// Appends replies that are encoded and counted.
    pub(super) fn push_encoded(&mut self, replies: &[u8]) {
        self.tail.extend_from_slice(replies);
    }

    /// Appends a reply.
    pub(crate) fn push(&mut self, reply: &Reply, version: Version) {
        self.count_error(reply);
        self.append(reply, version);
    }

    /// Appends a listing that a replica has encoded. A long one counts in `ReplyBudget`.
    pub(super) fn push_listing(&mut self, listing: &Bytes) {
        if listing.len() < BY_REFERENCE_BYTES {
            return self.push_encoded(listing);
        }
        self.close_tail();
        self.chunks.push(listing.clone());
        self.count_last_chunk(listing.len());
    }

    fn count_last_chunk(&mut self, bytes: usize) {
        self.large.push_back((self.written_bytes + self.chunks.len_bytes() as u64, bytes));
        self.large_bytes += bytes;
    }

    /// Appends a reply whose large values count in `ReplyBudget`. None of them is copied.
    #[cold]
    pub(super) fn push_large(&mut self, reply: &Reply, version: Version) {
        match reply {
            _ if !has_large_value(reply) => self.append(reply, version),
            Reply::Array(items) => {
                self.tail.extend_from_slice(format!("*{}\r\n", items.len()).as_bytes());
                for item in items {
                    self.push_large(item, version);
                }
            }
            Reply::Map(pairs) => {
                let (kind, count) =
                    if version == Version::Resp2 { ('*', 2 * pairs.len()) } else { ('%', pairs.len()) };
                self.tail.extend_from_slice(format!("{kind}{count}\r\n").as_bytes());
                for (name, value) in pairs {
                    self.append(name, version);
                    self.push_large(value, version);
                }
            }
            Reply::Bulk(value) => {
                self.append(reply, version);
                self.count_last_chunk(value.len());
            }
            _ => self.append(reply, version),
        }
    }

    #[inline]
    fn append(&mut self, reply: &Reply, version: Version) {
        if let Reply::Bulk(value) = reply
            && value.len() >= BY_REFERENCE_BYTES
        {
            self.tail.extend_from_slice(format!("${}\r\n", value.len()).as_bytes());
            self.close_tail();
            self.chunks.push(value.clone());
            self.tail.extend_from_slice(b"\r\n");
        } else {
            encode(reply, version, &mut self.tail);
        }
    }

    /// Appends an encoded message that other buffers have too.
    pub(crate) fn push_shared(&mut self, message: Bytes) {
        self.close_tail();
        let bytes = message.len();
        self.chunks.push(message);
        self.shared.push_back((self.written_bytes + self.chunks.len_bytes() as u64, bytes));
        self.shared_bytes += bytes;
    }

    /// All that waits, in one piece.
    pub(crate) fn into_bytes(mut self) -> BytesMut {
        if self.chunks.is_empty() {
            return self.tail;
        }
        let mut all = Vec::with_capacity(self.len_bytes());
        while !self.is_empty() {
            self.write_to(&mut all).expect("writing to memory cannot fail");
        }
        Bytes::from(all).into()
    }

    fn close_tail(&mut self) {
        if !self.tail.is_empty() {
            let tail: Bytes = self.tail.split().freeze();
            self.chunks.push(tail);
        }
    }

    /// Writes as much as the socket accepts and returns the byte count.
    pub(crate) fn write_to(&mut self, socket: &mut impl Write) -> io::Result<usize> {
        let mut written = 0;
        if !self.chunks.is_empty() {
            self.close_tail();
            written += self.chunks.write_to(socket)?;
            self.written_bytes += written as u64;
            while let Some((_, bytes)) = self.shared.pop_front_if(|(end, _)| *end <= self.written_bytes) {
                self.shared_bytes -= bytes;
            }
            while let Some((_, bytes)) = self.large.pop_front_if(|(end, _)| *end <= self.written_bytes) {
                self.large_bytes -= bytes;
            }
        }
        while self.chunks.is_empty() && !self.tail.is_empty() {
            match socket.write(&self.tail) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(n) => {
                    written += n;
                    if n < self.tail.len() {
                        self.tail.advance(n);
                        break; // a short write: the socket is full
                    }
                    if self.tail.capacity() > KEPT_BYTES {
                        self.tail = BytesMut::new();
                    } else {
                        self.tail.clear();
                    }
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        self.is_lasting &= !self.is_empty();
        Ok(written)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_and_long_replies_keep_their_order() {
        let mut buffer = ReplyBuffer::default();
        let long = Bytes::from(vec![b'x'; BY_REFERENCE_BYTES]);
        buffer.push(&Reply::OK, Version::Resp2);
        buffer.push(&Reply::Bulk(long.clone()), Version::Resp2);
        buffer.push(&Reply::Int(7), Version::Resp2);
        let mut out = Vec::new();
        let expected = [format!("+OK\r\n${}\r\n", long.len()).as_bytes(), &long, b"\r\n:7\r\n"].concat();
        assert_eq!(buffer.len_bytes(), expected.len());
        assert_eq!(buffer.write_to(&mut out).expect("written"), expected.len());
        assert!(out == expected && buffer.is_empty());
    }

    #[test]
    fn nested_large_values_are_encoded_as_usual_but_not_copied() {
        let large = Reply::bulk(vec![b'x'; proto::limits::MAX_VALUE_BYTES + 1]);
        let fields = vec![(Reply::bulk("a"), large.clone()), (Reply::bulk("b"), Reply::Nil)];
        let reply = Reply::Array(vec![Reply::Int(1), Reply::Map(fields), large]);
        for version in [Version::Resp2, Version::Resp3] {
            let mut buffer = ReplyBuffer::default();
            buffer.push_large(&reply, version);
            assert!(buffer.own_bytes() < 100);
            let mut out = Vec::new();
            buffer.write_to(&mut out).expect("written");
            assert!(out == proto::resp::encode_to_bytes(&reply, version) && buffer.large.is_empty());
        }
    }
}
