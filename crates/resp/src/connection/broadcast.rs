//! A message for many clients is encoded once, and their reply buffers share the bytes.
//!
//! The node's reply limit counts these bytes once, until the last client has been sent them. The
//! limit of each subscriber counts them in full.

use bytes::{Bytes, BytesMut};
use proto::resp::{Version, encode};
use proto::values::reply::Reply;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// A smaller message is cheaper to copy than to share.
const SHARED_FROM_BYTES: usize = 512;

/// The shared messages of one frontend.
#[derive(Debug, Default)]
pub(crate) struct Broadcasts {
    live_bytes: Arc<AtomicUsize>,
    counted_bytes: usize,
}

impl Broadcasts {
    /// Prepares a message for this many clients.
    pub(crate) fn begin<'a>(&self, message: &'a Reply, clients: usize) -> Option<Broadcast<'a>> {
        (clients > 1 && message.weight_bytes() >= SHARED_FROM_BYTES).then(|| Broadcast {
            message,
            live_bytes: self.live_bytes.clone(),
            encoded: [None, None],
        })
    }

    /// The bytes of all shared messages now, and at the last call.
    pub(crate) fn recount(&mut self) -> (usize, usize) {
        let bytes = self.live_bytes.load(Ordering::Relaxed);
        (bytes, std::mem::replace(&mut self.counted_bytes, bytes))
    }
}

/// One message, with its encodings in RESP2 and RESP3.
pub(crate) struct Broadcast<'a> {
    message: &'a Reply,
    live_bytes: Arc<AtomicUsize>,
    encoded: [Option<Bytes>; 2],
}

impl Broadcast<'_> {
    /// Its bytes for a client of this protocol version.
    pub(crate) fn encoded(&mut self, version: Version) -> Bytes {
        let encoded = self.encoded[usize::from(version == Version::Resp3)].get_or_insert_with(|| {
            let mut bytes = BytesMut::with_capacity(self.message.weight_bytes());
            encode(self.message, version, &mut bytes);
            self.live_bytes.fetch_add(bytes.len(), Ordering::Relaxed);
            Bytes::from_owner(Counted { bytes, live_bytes: self.live_bytes.clone() })
        });
        encoded.clone()
    }
}

/// Bytes that leave the count when their last reference is dropped.
struct Counted {
    bytes: BytesMut,
    live_bytes: Arc<AtomicUsize>,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.live_bytes.fetch_sub(self.bytes.len(), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::super::reply_buffer::ReplyBuffer;
    use super::*;

    #[test]
    fn a_message_counts_once_until_the_last_buffer_is_written() {
        let mut broadcasts = Broadcasts::default();
        let message = Reply::bulk(vec![b'x'; 10_000]);
        let mut buffers = [ReplyBuffer::default(), ReplyBuffer::default()];
        let mut broadcast = broadcasts.begin(&message, 2).expect("it is large");
        for buffer in &mut buffers {
            buffer.push(&Reply::OK, Version::Resp2);
            buffer.push_shared(broadcast.encoded(Version::Resp2));
            buffer.push(&Reply::Int(1), Version::Resp2);
            assert!(buffer.len_bytes() > 10_000 && buffer.own_bytes() < 100);
        }
        drop(broadcast);
        for buffer in &mut buffers {
            assert_eq!(broadcasts.recount().0, 10_010);
            let mut out = Vec::new();
            buffer.write_to(&mut out).expect("written");
            assert!(out.starts_with(b"+OK\r\n$10000\r\nx") && out.ends_with(b"x\r\n:1\r\n"));
            assert_eq!(buffer.own_bytes(), 0);
        }
        assert_eq!(broadcasts.recount(), (0, 10_010));
    }
}
