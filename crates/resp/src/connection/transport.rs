//! The byte stream of a client. A connection borrows it for each read and write, and never owns it.

use std::io::{Read, Write};

/// A stream that never blocks: it returns `WouldBlock` instead. After that, or after a short read
/// or write, the frontend waits for a [`Readiness`]. It drops the stream to close the connection.
pub trait Transport: Read + Write + Send + std::fmt::Debug {
    /// Whether it has bytes for which no readiness event will come.
    fn has_buffered_input(&mut self) -> bool;
    /// The bytes that have arrived and are unread.
    fn unread_bytes(&mut self) -> usize;
    /// Tells the client that no more replies follow.
    fn end_output(&mut self);
    /// Whether it lacks TLS.
    fn is_plaintext(&self) -> bool;
}

/// Whether a socket may have bytes for us, or room for ours.
#[derive(Clone, Copy, Debug)]
pub struct Readiness {
    /// There may be bytes, an end, or an error to read.
    pub is_readable: bool,
    /// The other side has closed, the socket is broken, or there is urgent data. Reading must
    /// continue until the socket has no more.
    pub is_hung_up: bool,
    /// The other side has closed its sending direction, or the socket is broken. Data that it sent
    /// before may still be unread.
    pub is_read_closed: bool,
    /// There may be room again.
    pub is_writable: bool,
}
