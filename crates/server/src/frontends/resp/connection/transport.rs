//! The byte stream of a client. A connection borrows it for each read and write, and never owns it.

use mio::net::TcpStream;
use std::io::{Read, Write};
use std::net::Shutdown;
use tls::Socket;

/// A stream that never blocks.
pub(crate) trait Transport: Read + Write + Send + std::fmt::Debug {
    /// Whether it has bytes for which no readiness event will come.
    fn has_buffered_input(&mut self) -> bool;
    /// The bytes that have arrived and are unread.
    fn unread_bytes(&mut self) -> usize;
    /// Tells the client that no more replies follow.
    fn end_output(&mut self);
    /// Whether it lacks TLS.
    fn is_plaintext(&self) -> bool;
}

impl Transport for Socket<TcpStream> {
    fn has_buffered_input(&mut self) -> bool {
        Socket::has_buffered_input(self)
    }

    fn unread_bytes(&mut self) -> usize {
        let in_kernel = rustix::io::ioctl_fionread(self.tcp()).unwrap_or(0);
        Socket::unread_bytes(self, in_kernel as usize)
    }

    fn end_output(&mut self) {
        self.send_close_notify();
        // It fails only if the client is gone, and then reading shows that.
        let _ = self.tcp().shutdown(Shutdown::Write);
    }

    fn is_plaintext(&self) -> bool {
        self.tls().is_none()
    }
}
