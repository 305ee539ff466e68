//! How many bytes of one request's uploads may be in flight.
//!
//! Chunks share links, logs and disks with the writes of other clients, and any queue of chunks
//! delays those. So the window grows while chunks are committed about as fast as on an idle
//! cluster, and shrinks when they take longer.

use crate::limits::MAX_UPLOAD_WINDOW_CHUNKS;
use std::time::Duration;

/// The delay that an upload may add to other writes.
const TARGET_DELAY: Duration = Duration::from_millis(30);
/// One chunk can travel while another is written.
const MIN_CHUNKS: f32 = 2.0;

/// The window of one request.
#[derive(Debug)]
pub(super) struct Pace {
    chunks: f32,
}

impl Default for Pace {
    fn default() -> Pace {
        Pace { chunks: MIN_CHUNKS }
    }
}

impl Pace {
    /// Whether another chunk may follow so many in flight.
    pub(super) fn has_room(&self, in_flight: usize) -> bool {
        in_flight < self.chunks as usize
    }

    /// Records by how much a chunk has taken longer than on an idle cluster. Within one round trip,
    /// the window doubles or halves at most.
    pub(super) fn committed(&mut self, delay: Duration) {
        let change = match delay {
            _ if delay < TARGET_DELAY / 2 => 1.0,
            _ if delay < TARGET_DELAY => 0.0,
            _ => -0.5,
        };
        self.chunks = (self.chunks + change).clamp(MIN_CHUNKS, MAX_UPLOAD_WINDOW_CHUNKS as f32);
    }
}
