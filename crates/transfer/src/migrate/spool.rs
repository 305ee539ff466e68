//! A bounded queue of bytes on disk. It takes what the source sends while the cluster is slower, so
//! that the source's own buffer does not overflow.
//!
//! Its file is a ring without a name, and starts over whenever it is empty.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// An empty spool keeps at most this much disk space.
const KEPT_BYTES: u64 = 16 * 1024 * 1024;

/// Both ends of the queue.
#[derive(Clone)]
pub(super) struct Spool(Arc<(Mutex<Ring>, Condvar)>);

struct Ring {
    file: File,
    capacity: u64,
    read: u64,
    written: u64,
    was_full: bool,
    /// Why nothing more is written.
    end: Option<String>,
}

impl Ring {
    fn len(&self) -> u64 {
        self.written - self.read
    }

    /// Where a position is in the file, and how many of these bytes follow it before the end.
    fn span(&self, position: u64, bytes: u64) -> (u64, usize) {
        let at = position % self.capacity;
        (at, bytes.min(self.capacity - at) as usize)
    }
}

impl Spool {
    pub(super) fn new(capacity: u64) -> io::Result<Spool> {
        let ring =
            Ring { file: tempfile::tempfile()?, capacity, read: 0, written: 0, was_full: false, end: None };
        Ok(Spool(Arc::new((Mutex::new(ring), Condvar::new()))))
    }

    fn ring(&self) -> MutexGuard<'_, Ring> {
        self.0.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn wait_while(&self, timeout: Duration, waits: fn(&Ring) -> bool) -> MutexGuard<'_, Ring> {
        let waited =
            self.0.1.wait_timeout_while(self.ring(), timeout, |ring| ring.end.is_none() && waits(ring));
        waited.unwrap_or_else(PoisonError::into_inner).0
    }

    /// Adds the bytes that fit within this time, and returns their number.
    pub(super) fn push(&self, bytes: &[u8], timeout: Duration) -> io::Result<usize> {
        let mut ring = self.wait_while(timeout, |ring| ring.len() == ring.capacity);
        let (at, count) = ring.span(ring.written, (ring.capacity - ring.len()).min(bytes.len() as u64));
        ring.file.write_all_at(&bytes[..count], at)?;
        ring.written += count as u64;
        ring.was_full |= ring.len() == ring.capacity;
        self.0.1.notify_all();
        Ok(count)
    }

    /// Ends the input. The reader gets the remaining bytes, and then the first cause as an error.
    pub(super) fn close(&self, cause: &str) {
        let mut ring = self.ring();
        let more = if ring.was_full { ", after the spool was full (see --spool-size)" } else { "" };
        ring.end.get_or_insert_with(|| format!("{cause}{more}"));
        self.0.1.notify_all();
    }

    pub(super) fn is_closed(&self) -> bool {
        self.ring().end.is_some()
    }

    /// That cause, once all bytes were read.
    pub(super) fn exhausted(&self) -> Option<String> {
        Some(self.ring()).filter(|ring| ring.len() == 0)?.end.clone()
    }

    /// Whether a read would return within this time.
    pub(super) fn is_readable(&self, timeout: Duration) -> bool {
        let ring = self.wait_while(timeout, |ring| ring.len() == 0);
        ring.len() > 0 || ring.end.is_some()
    }
}

impl Read for Spool {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut ring = self.wait_while(Duration::MAX, |ring| ring.len() == 0);
        if let (0, Some(cause)) = (ring.len(), &ring.end) {
            return Err(io::Error::other(cause.clone()));
        }
        let (at, count) = ring.span(ring.read, ring.len().min(buffer.len() as u64));
        ring.file.read_exact_at(&mut buffer[..count], at)?;
        ring.read += count as u64;
        if ring.len() == 0 {
            if ring.written > KEPT_BYTES {
                ring.file.set_len(0)?;
            }
            ring.read = 0;
            ring.written = 0;
        }
        self.0.1.notify_all();
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_spool_takes_nothing_and_keeps_the_order_around_its_end() {
        let mut spool = Spool::new(5).unwrap();
        let writer = spool.clone();
        let mut rest = Vec::new();
        let push = |bytes: &[u8]| writer.push(bytes, Duration::ZERO).unwrap();
        assert_eq!((push(b"abcdefgh"), push(b"fgh")), (5, 0));
        spool.read_exact(&mut [0; 2]).unwrap();
        assert_eq!(push(b"fgh"), 2);
        writer.close("it has ended");
        assert!(spool.read_to_end(&mut rest).unwrap_err().to_string().contains("was full"));
        assert_eq!((&rest[..], spool.ring().file.metadata().unwrap().len()), (&b"cdefg"[..], 5));
    }
}
