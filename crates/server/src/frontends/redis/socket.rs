//! A client's socket as the transport of a frontend.

use mio::net::TcpStream;
use resp::Transport;
use std::io::{self, IoSlice, Read, Write};
use std::net::Shutdown;
use std::time::Duration;
use tls::Socket;

#[derive(Debug)]
pub(super) struct ClientSocket(pub Socket<TcpStream>);

impl Read for ClientSocket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

impl Write for ClientSocket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.0.write_vectored(slices)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

impl Transport for ClientSocket {
    fn has_buffered_input(&mut self) -> bool {
        self.0.has_buffered_input()
    }

    fn unread_bytes(&mut self) -> usize {
        let in_kernel = rustix::io::ioctl_fionread(self.0.tcp()).unwrap_or(0);
        self.0.unread_bytes(in_kernel as usize)
    }

    fn end_output(&mut self) {
        self.0.send_close_notify();
        // It fails only if the client is gone, and then reading shows that.
        let _ = self.0.tcp().shutdown(Shutdown::Write);
    }

    fn is_plaintext(&self) -> bool {
        self.0.tls().is_none()
    }
}

/// Sets `TCP_NODELAY` for small replies, and keepalive to detect dead clients. Options that the
/// system lacks are skipped.
pub(super) fn tune(stream: &TcpStream, keepalive: Duration) {
    let _ = stream.set_nodelay(true);
    if keepalive.is_zero() {
        return;
    }
    // As in Redis: after the configured idle time, three probes within the same time again.
    let interval = (keepalive / 3).max(Duration::from_secs(1));
    let command = socket2::TcpKeepalive::new().with_time(keepalive).with_interval(interval).with_retries(3);
    let _ = socket2::SockRef::from(stream).set_tcp_keepalive(&command);
}
