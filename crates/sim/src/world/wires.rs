//! The sending side of each directed link: a FIFO queue that drains at the link's rate, and a count
//! of the bytes that were sent.
//!
//! As in TCP, a frame waits for all earlier ones, and the queue ends with its connection. The
//! limits of the queue are those of the real driver. A link without a rate has no queue.
//!
//! A frame leaves in *pieces* of at most [`PIECE_NS`], so that a driver can tell the receiver that
//! an incomplete frame is arriving. The driver calls [`Wire::begin_piece`] after every other call,
//! and [`Wire::end_piece`] when the returned time has passed.
//!
//! Invariant: frames leave in the order in which they were offered. Not here: latency, cuts and
//! loss, which apply to a frame once it has left.

use crate::world::schedule::{MILLISECOND, SECOND};
use bytes::Bytes;
use proto::limits::{MAX_LINK_QUEUE_BYTES, MAX_RELAY_QUEUE_BYTES};
use std::collections::VecDeque;

/// The longest time that one piece of a frame takes, in nanoseconds.
pub const PIECE_NS: u64 = 50 * MILLISECOND;

/// A connection: the numbers of the sending and of the receiving process.
pub type Connection = (u64, u64);

/// What has left a link's queue.
#[derive(Debug, PartialEq, Eq)]
pub enum Piece {
    /// The last byte of this frame.
    Last(Bytes),
    /// Some bytes of a frame that is still incomplete.
    Partial,
    /// Nothing, because the connection has ended.
    Dropped,
}

/// One direction of a link.
#[derive(Clone, Debug, Default)]
pub struct Wire {
    bits_per_second: Option<u64>,
    connection: Option<Connection>,
    queue: VecDeque<Bytes>,
    /// The bytes in `queue` that have not left.
    unsent_bytes: usize,
    /// The bytes of the first frame that have left.
    head_sent_bytes: usize,
    /// The size of the piece that is leaving. It is 0 if its connection has ended meanwhile.
    piece_bytes: Option<usize>,
    sent_bytes: u64,
}

impl Wire {
    /// Sets the rate from the next piece on. `None` is unlimited.
    pub fn set_rate(&mut self, bits_per_second: Option<u64>) {
        assert_ne!(bits_per_second, Some(0), "a link without capacity is a cut");
        self.bits_per_second = bits_per_second;
    }

    /// All bytes that were offered on a connection, including those that never left.
    pub fn sent_bytes(&self) -> u64 {
        self.sent_bytes
    }

    /// Takes a frame, and returns it if it leaves at once. Otherwise it is queued, or dropped if
    /// the queue is full.
    pub fn offer(&mut self, connection: Connection, frame: Bytes, is_relayed: bool) -> Option<Bytes> {
        self.connect(Some(connection));
        self.sent_bytes += frame.len() as u64;
        if self.bits_per_second.is_none() && self.queue.is_empty() {
            return Some(frame);
        }
        let fits = self.queue.is_empty() || self.unsent_bytes + frame.len() <= MAX_LINK_QUEUE_BYTES;
        if fits && !(is_relayed && self.unsent_bytes > MAX_RELAY_QUEUE_BYTES) {
            self.unsent_bytes += frame.len();
            self.queue.push_back(frame);
        }
        None
    }

    /// Begins the next piece, unless one is leaving or nothing waits. Returns how long it takes, in
    /// nanoseconds.
    pub fn begin_piece(&mut self) -> Option<u64> {
        if self.piece_bytes.is_some() {
            return None;
        }
        let rest_bytes = self.queue.front()?.len() - self.head_sent_bytes;
        let (bytes, span_ns) = match self.bits_per_second {
            None => (rest_bytes, 0),
            Some(rate) => {
                let bytes = (rest_bytes as u64).min((rate / 8 / (SECOND / PIECE_NS)).max(1));
                (bytes as usize, (u128::from(bytes * 8) * u128::from(SECOND) / u128::from(rate)) as u64)
            }
        };
        self.piece_bytes = Some(bytes);
        Some(span_ns)
    }

    /// Ends the piece that was leaving. `connection` is the one that the sender has now.
    pub fn end_piece(&mut self, connection: Option<Connection>) -> Piece {
        self.connect(connection);
        let bytes = self.piece_bytes.take().expect("a piece was begun");
        if bytes == 0 {
            return Piece::Dropped;
        }
        self.unsent_bytes -= bytes;
        self.head_sent_bytes += bytes;
        if self.head_sent_bytes < self.queue[0].len() {
            return Piece::Partial;
        }
        self.head_sent_bytes = 0;
        Piece::Last(self.queue.pop_front().expect("the piece belongs to the first frame"))
    }

    fn connect(&mut self, connection: Option<Connection>) {
        if std::mem::replace(&mut self.connection, connection) != connection {
            self.queue.clear();
            self.unsent_bytes = 0;
            self.head_sent_bytes = 0;
            self.piece_bytes = self.piece_bytes.map(|_| 0);
        }
    }
}

/// The wires between all nodes, which are numbered from 0.
#[derive(Clone, Debug, Default)]
pub struct Wires {
    nodes: usize,
    wires: Vec<Wire>,
}

impl Wires {
    /// Idle wires of one rate.
    pub fn new(nodes: usize, bits_per_second: Option<u64>) -> Wires {
        let mut wire = Wire::default();
        wire.set_rate(bits_per_second);
        Wires { nodes, wires: vec![wire; nodes * nodes] }
    }

    /// One direction.
    pub fn get(&mut self, from: usize, to: usize) -> &mut Wire {
        &mut self.wires[from * self.nodes + to]
    }

    /// The sender, the receiver and [`Wire::sent_bytes`] of every direction.
    pub fn counts(&self) -> impl Iterator<Item = (usize, usize, u64)> + '_ {
        self.wires.iter().enumerate().map(|(at, wire)| (at / self.nodes, at % self.nodes, wire.sent_bytes()))
    }

    /// The bytes that were sent in all directions.
    pub fn sent_bytes(&self) -> u64 {
        self.wires.iter().map(Wire::sent_bytes).sum()
    }

    /// How long the fullest queue needs to drain, in nanoseconds.
    pub fn backlog_ns(&self) -> u64 {
        let drain_ns = |wire: &Wire| Some(wire.unsent_bytes as u64 * 8 * SECOND / wire.bits_per_second?);
        self.wires.iter().filter_map(drain_ns).max().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONNECTION: Connection = (1, 2);

    /// A wire that sends 1,000 bytes in a millisecond, and has frames of these sizes.
    fn loaded(sizes: &[usize]) -> Wire {
        let mut wire = Wire::default();
        wire.set_rate(Some(8_000_000));
        for size in sizes {
            assert_eq!(wire.offer(CONNECTION, Bytes::from(vec![0; *size]), false), None);
        }
        wire
    }

    /// The millisecond at which each piece has left, and the size of the frame that it completes.
    fn drain(wire: &mut Wire, connection: Connection) -> Vec<(u64, Option<usize>)> {
        let mut now_ns = 0;
        let next = || {
            now_ns += wire.begin_piece()?;
            assert_eq!(wire.begin_piece(), None, "one piece leaves at a time");
            let size = match wire.end_piece(Some(connection)) {
                Piece::Last(frame) => Some(frame.len()),
                Piece::Partial | Piece::Dropped => None,
            };
            Some((now_ns / MILLISECOND, size))
        };
        std::iter::from_fn(next).collect()
    }

    #[test]
    fn a_small_frame_waits_for_a_large_one() {
        let mut wire = loaded(&[120_000, 1_000]);
        let pieces = [(50, None), (100, None), (120, Some(120_000)), (121, Some(1_000))];
        assert_eq!(drain(&mut wire, CONNECTION), pieces);
        assert_eq!(wire.sent_bytes(), 121_000);
    }

    #[test]
    fn a_new_connection_gets_nothing_of_the_old_queue() {
        let mut wire = loaded(&[120_000, 1_000]);
        wire.begin_piece();
        wire.offer((1, 3), Bytes::from(vec![0; 2_000]), false);
        assert_eq!(wire.end_piece(Some((1, 3))), Piece::Dropped);
        assert_eq!(drain(&mut wire, (1, 3)), [(2, Some(2_000))]);
    }

    #[test]
    fn a_busy_link_drops_relayed_frames_first() {
        let mut wire = loaded(&[MAX_RELAY_QUEUE_BYTES + 1]);
        wire.offer(CONNECTION, Bytes::from(vec![0; 1]), true);
        wire.offer(CONNECTION, Bytes::from(vec![0; 2]), false);
        wire.offer(CONNECTION, Bytes::from(vec![0; MAX_LINK_QUEUE_BYTES]), false);
        let sizes: Vec<usize> =
            drain(&mut wire, CONNECTION).into_iter().filter_map(|(_, size)| size).collect();
        assert_eq!(sizes, [MAX_RELAY_QUEUE_BYTES + 1, 2]);
    }
}
