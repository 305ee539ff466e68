//! Flow control towards one peer: how much *bulk* data may enter the link.
//!
//! Bulk data is what can wait: tentative writes, hints, snapshots, and committed entries that a
//! follower lacks. It shares one TCP stream with heartbeats and requests, and whatever is queued
//! ahead of those delays them. So the window counts all bytes in flight, but holds back only bulk
//! data.
//!
//! A ping follows every few kilobytes, and its pong releases them. The window then moves towards
//! the bytes that the link delivers in one round trip plus `TARGET_DELAY`, as in TCP Vegas (Brakmo
//! and Peterson 1995). The delay includes the receiver's event loop, so a backlog also yields to
//! the receiver's other work. If a pong is lost, or the peer's version has no pings, the next echo
//! of an announcement releases the bytes (`round_trips`).
//!
//! Each worker has its own windows. They all see the same delay, and so share the link.
//!
//! Invariants:
//! * The bytes in flight are those of `flights` and `unmarked`.
//! * Bulk data is never starved: while none is in flight, there is room for one chunk.

use crate::limits::{MAX_SEND_WINDOW_BYTES, MAX_UNANSWERED_PINGS, MIN_SEND_WINDOW_BYTES};
use proto::time::Mono;
use std::collections::VecDeque;
use std::time::Duration;

/// The queueing delay up to which the window grows.
const TARGET_DELAY: Duration = Duration::from_millis(50);
/// A ping follows this many bytes. One flush may send at least as much bulk data.
const CHUNK_BYTES: usize = MIN_SEND_WINDOW_BYTES / 4;
/// One flush sends at most this part of the window, so that pongs arrive spread over a round trip.
const CHUNKS_PER_WINDOW: usize = 16;
/// A link is congested if this much more than its window is in flight.
const CONGESTION_BYTES: usize = 1024 * 1024;

/// Bytes that were sent together.
#[derive(Clone, Copy, Debug, Default)]
struct Load {
    bytes: usize,
    bulk_bytes: usize,
    /// Those of large replies that travel whole.
    reply_bytes: usize,
}

impl Load {
    fn add(&mut self, other: Load) {
        self.bytes += other.bytes;
        self.bulk_bytes += other.bulk_bytes;
        self.reply_bytes += other.reply_bytes;
    }
}

/// The bytes before one ping.
#[derive(Debug)]
struct Flight {
    sent_at: Mono,
    load: Load,
    /// All bytes that were in flight when the ping was sent.
    ahead_bytes: usize,
}

/// The window of one worker towards one peer.
#[derive(Debug)]
pub(crate) struct SendWindow {
    size_bytes: usize,
    /// The round trip without a queue.
    base: Duration,
    flights: VecDeque<Flight>,
    /// What was sent since the last ping.
    unmarked: Load,
    in_flight: Load,
    /// What the current flush has queued.
    queued: Load,
    /// Whether bulk data has had to wait since the last ping.
    is_limited: bool,
    /// Everything sent before this moment has arrived or is lost.
    delivered_until: Mono,
}

impl Default for SendWindow {
    fn default() -> SendWindow {
        SendWindow {
            size_bytes: MIN_SEND_WINDOW_BYTES,
            base: Duration::MAX,
            flights: VecDeque::new(),
            unmarked: Load::default(),
            in_flight: Load::default(),
            queued: Load::default(),
            is_limited: false,
            delivered_until: Mono(0),
        }
    }
}

impl SendWindow {
    /// How many bytes of bulk data may be queued now. One message may exceed it. A caller that gets
    /// 0 asks again in a later flush, which the next pong causes.
    pub(crate) fn room(&mut self) -> usize {
        let chunk_bytes = CHUNK_BYTES.max(self.size_bytes / CHUNKS_PER_WINDOW);
        let in_flush = chunk_bytes.saturating_sub(self.queued.bulk_bytes);
        let free = self.size_bytes.saturating_sub(self.in_flight.bytes);
        let room = match self.in_flight.bulk_bytes {
            0 => in_flush,
            // Small remainders would break the stream into ever smaller messages.
            _ if free < CHUNK_BYTES / 2 => 0,
            _ => in_flush.min(free.saturating_sub(self.queued.bulk_bytes)),
        };
        self.is_limited |= room == 0;
        room
    }

    /// Counts bulk data that was queued.
    pub(crate) fn count_bulk(&mut self, bytes: usize) {
        self.queued.bulk_bytes += bytes;
    }

    /// Counts a large reply that was queued.
    pub(crate) fn count_reply(&mut self, bytes: usize) {
        self.queued.reply_bytes += bytes;
    }

    /// The bytes of the large replies that are queued or in flight.
    pub(crate) fn reply_bytes(&self) -> usize {
        self.queued.reply_bytes + self.in_flight.reply_bytes
    }

    /// Whether another large reply may be queued. Other data does not count, so it starves none.
    pub(crate) fn has_room_for_reply(&self) -> bool {
        self.reply_bytes() < self.size_bytes + CONGESTION_BYTES
    }

    /// Counts a frame of the current flush, with whatever it carries.
    pub(crate) fn count_frame(&mut self, bytes: usize) {
        self.queued.bytes += bytes;
    }

    /// Ends a flush. Returns whether a ping must follow its messages.
    pub(crate) fn end_flush(&mut self, now: Mono) -> bool {
        let queued = std::mem::take(&mut self.queued);
        self.unmarked.add(queued);
        self.in_flight.add(queued);
        let is_due = self.unmarked.bytes >= CHUNK_BYTES
            || self.unmarked.reply_bytes > 0
            || self.is_limited && self.unmarked.bulk_bytes > 0;
        if !is_due || self.flights.len() >= MAX_UNANSWERED_PINGS {
            return false;
        }
        self.is_limited = false;
        let load = std::mem::take(&mut self.unmarked);
        self.flights.push_back(Flight { sent_at: now, load, ahead_bytes: self.in_flight.bytes });
        true
    }

    /// Handles the pong to the ping of `sent_at`.
    pub(crate) fn ponged(&mut self, sent_at: Mono, now: Mono) {
        // It may be a duplicate, or belong to an earlier link or process.
        if let Some(at) = self.flights.iter().position(|flight| flight.sent_at == sent_at) {
            self.delivered_until = self.delivered_until.max(sent_at);
            self.release(at + 1, now - sent_at);
        }
    }

    /// Handles the echo of the announcement of `sent_at`, which took `round_trip`.
    pub(crate) fn echoed(&mut self, sent_at: Mono, round_trip: Duration) {
        if sent_at > self.delivered_until {
            self.delivered_until = sent_at;
            self.base = self.base.min(round_trip);
            self.release(self.flights.partition_point(|flight| flight.sent_at < sent_at), round_trip);
        }
        if self.flights.is_empty() {
            // An unused window shrinks, because the link may become slower meanwhile.
            self.size_bytes = MIN_SEND_WINDOW_BYTES.max(self.size_bytes - self.size_bytes / 64);
        }
    }

    /// Starts again, because the frames in flight are lost.
    pub(crate) fn reset(&mut self, now: Mono) {
        *self = SendWindow { delivered_until: now, ..SendWindow::default() };
    }

    /// Whether everything sent up to this moment has arrived or is lost.
    pub(crate) fn has_delivered(&self, sent_at: Mono) -> bool {
        sent_at < self.delivered_until
    }

    /// Whether other data than bulk data has built a long queue.
    pub(crate) fn is_congested(&self) -> bool {
        self.in_flight.bytes > self.size_bytes + CONGESTION_BYTES
    }

    /// The size of the window, and the bytes in flight.
    pub(crate) fn usage(&self) -> (usize, usize) {
        (self.size_bytes, self.in_flight.bytes)
    }

    /// Releases the oldest flights, the last of which took `round_trip`.
    fn release(&mut self, count: usize, round_trip: Duration) {
        let mut ahead_bytes = None;
        for flight in self.flights.drain(..count) {
            self.in_flight.bytes -= flight.load.bytes;
            self.in_flight.bulk_bytes -= flight.load.bulk_bytes;
            self.in_flight.reply_bytes -= flight.load.reply_bytes;
            ahead_bytes = Some(flight.ahead_bytes);
        }
        debug_assert_eq!(
            self.in_flight.bytes,
            self.unmarked.bytes + self.flights.iter().map(|flight| flight.load.bytes).sum::<usize>()
        );
        if let Some(ahead_bytes) = ahead_bytes {
            self.adapt(ahead_bytes, round_trip);
        }
    }

    /// Resizes the window, given that the link has delivered `bytes` in `round_trip`.
    fn adapt(&mut self, bytes: usize, round_trip: Duration) {
        self.base = self.base.min(round_trip);
        let delay = round_trip - self.base;
        // The bytes that the link delivers in a round trip with this queue.
        let with_queue = |queue: Duration| {
            let scaled = bytes as u128 * (self.base + queue).as_micros() / round_trip.as_micros().max(1);
            usize::try_from(scaled).unwrap_or(usize::MAX).min(2 * bytes)
        };
        let fitting = with_queue(TARGET_DELAY);
        let size_bytes = if delay < TARGET_DELAY / 4 {
            // The link may be far from full.
            self.size_bytes.max(with_queue(2 * TARGET_DELAY))
        } else if delay <= TARGET_DELAY {
            self.size_bytes.max(fitting)
        } else {
            if self.size_bytes == MIN_SEND_WINDOW_BYTES && bytes <= 2 * MIN_SEND_WINDOW_BYTES {
                // The delay has another cause, such as a longer route or a busy machine.
                self.base += delay / 8;
            }
            fitting.clamp(self.size_bytes - self.size_bytes / 8, self.size_bytes)
        };
        self.size_bytes = size_bytes.clamp(MIN_SEND_WINDOW_BYTES, MAX_SEND_WINDOW_BYTES);
    }
}

#[cfg(debug_assertions)]
impl SendWindow {
    pub(crate) fn check_invariants(&self) {
        let sizes = MIN_SEND_WINDOW_BYTES..=MAX_SEND_WINDOW_BYTES;
        assert!(sizes.contains(&self.size_bytes), "a send window is outside its limits");
        assert!(self.flights.len() <= MAX_UNANSWERED_PINGS, "too many pings are in flight");
        let mut load = self.unmarked;
        let mut previous = Mono(0);
        for flight in &self.flights {
            assert!(previous <= flight.sent_at, "pings are out of order");
            previous = flight.sent_at;
            load.add(flight.load);
        }
        assert_eq!(self.in_flight.bytes, load.bytes, "a send window has miscounted its bytes");
        assert_eq!(self.in_flight.bulk_bytes, load.bulk_bytes, "a send window has miscounted its bulk data");
        assert_eq!(self.in_flight.reply_bytes, load.reply_bytes, "a send window has miscounted its replies");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn send_bulk(window: &mut SendWindow) -> usize {
        let bytes = window.room();
        window.count_bulk(bytes);
        window.count_frame(bytes);
        assert_eq!(window.room(), 0);
        bytes
    }

    /// Sends bulk data for 30 s. Returns the share of the link that it used in the last 20 s, in
    /// per cent, and the longest queue.
    fn saturate(bytes_per_s: u64, round_trip: Duration) -> (u64, Duration) {
        let mut window = SendWindow::default();
        let mut pongs = VecDeque::new();
        let mut free_at = Mono(0);
        let mut sent_bytes = 0;
        let mut longest = Duration::ZERO;
        for step in 0..30_000 {
            let now = Mono(step * 1_000_000);
            let pong = pongs.pop_front_if(|(arrival, _)| *arrival <= now);
            if let Some((_, sent_at)) = pong {
                window.ponged(sent_at, now);
            } else if step % 25 != 0 {
                continue;
            }
            let bytes = send_bulk(&mut window) as u64;
            free_at = free_at.max(now) + Duration::from_nanos(bytes * 1_000_000_000 / bytes_per_s);
            longest = longest.max(free_at - now);
            sent_bytes += if step >= 10_000 { bytes } else { 0 };
            if window.end_flush(now) {
                pongs.push_back((free_at + round_trip, now));
            }
        }
        (100 * sent_bytes / (20 * bytes_per_s), longest)
    }

    #[test]
    fn bulk_data_fills_a_link_and_keeps_its_queue_short() {
        for (bytes_per_s, round_trip_ms) in
            [(2_500_000, 1), (2_500_000, 230), (2_500_000, 600), (50_000_000, 70)]
        {
            let (used, queue) = saturate(bytes_per_s, Duration::from_millis(round_trip_ms));
            assert!(used >= 80 && queue <= 3 * TARGET_DELAY, "{round_trip_ms} ms: {used} %, {queue:?}");
        }
    }

    #[test]
    fn silent_peer_gets_one_window() {
        let mut window = SendWindow::default();
        let mut sent_bytes = 0;
        for step in 0..1_000 {
            sent_bytes += send_bulk(&mut window);
            window.end_flush(Mono(step));
        }
        assert_eq!(sent_bytes, MIN_SEND_WINDOW_BYTES);
        assert!(!window.has_delivered(Mono(0)));
        window.echoed(Mono(1_000), Duration::from_millis(1));
        assert!(window.has_delivered(Mono(999)) && window.room() > 0, "an echo replaces the pongs");
    }

    #[test]
    fn other_traffic_leaves_bulk_data_one_chunk_at_a_time() {
        let mut window = SendWindow::default();
        window.count_frame(2 * CONGESTION_BYTES);
        assert!(window.end_flush(Mono(1)) && window.is_congested());
        assert_eq!(send_bulk(&mut window), CHUNK_BYTES);
        assert!(window.end_flush(Mono(2)));
        assert_eq!(window.room(), 0);
    }
}
