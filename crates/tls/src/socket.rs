//! A non-blocking socket for edge-triggered event loops, which behaves the same with and without
//! TLS.
//!
//! * A short read means that the socket is empty, unless [`Socket::has_buffered_input`].
//! * An end of the stream is `Ok(0)`, with or without `close_notify`.
//! * A write counts bytes only once the kernel has them. So an empty queue in the caller means that
//!   everything is sent. After a short or blocked write, the caller must offer the same bytes
//!   again.
//! * Reads advance a handshake. Writes block until it is complete.

use rustls::Connection;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::io::{self, BufRead, ErrorKind, IoSlice, Read, Write};

/// The size of one read from the kernel. `rustls` by itself reads 4 KiB at a time.
const READ_BYTES: usize = 64 * 1024;

thread_local! {
    static CIPHERTEXT: RefCell<Vec<u8>> = RefCell::new(vec![0; READ_BYTES]);
}

/// A socket, with TLS or without.
#[derive(Debug)]
pub struct Socket<S> {
    tcp: S,
    tls: Option<Box<Session>>,
}

#[derive(Debug)]
struct Session {
    connection: Connection,
    /// Decrypted bytes that the caller has not read.
    input: VecDeque<u8>,
    has_ended: bool,
    /// It is returned after `input`.
    error: Option<io::Error>,
    /// The caller's bytes that are encrypted, and not yet reported as written.
    encrypted_bytes: usize,
}

impl<S: Read + Write> Socket<S> {
    /// A socket without TLS.
    pub fn plain(tcp: S) -> Socket<S> {
        Socket { tcp, tls: None }
    }

    /// Uses TLS from now on. The handshake may be complete or not. `received` has the bytes that
    /// were already read from the socket and belong to TLS.
    pub fn start_tls(&mut self, connection: impl Into<Connection>, received: &[u8]) {
        let mut session = Session {
            connection: connection.into(),
            input: VecDeque::new(),
            has_ended: false,
            error: None,
            encrypted_bytes: 0,
        };
        session.decrypt(received, &mut &mut [][..]);
        // An error shows again at the next read or write.
        let _ = session.flush(&mut self.tcp);
        self.tls = Some(Box::new(session));
    }

    /// The socket itself, for its options.
    pub fn tcp(&self) -> &S {
        &self.tcp
    }

    /// The socket itself, for registering it.
    pub fn tcp_mut(&mut self) -> &mut S {
        &mut self.tcp
    }

    /// The TLS connection, if there is one.
    pub fn tls(&self) -> Option<&Connection> {
        self.tls.as_ref().map(|session| &session.connection)
    }

    /// Whether a read would return something for which no readiness event will come.
    #[inline]
    pub fn has_buffered_input(&self) -> bool {
        self.tls.as_ref().is_some_and(|tls| !tls.input.is_empty() || tls.has_ended || tls.error.is_some())
    }

    /// The bytes that can be read now, given that the kernel holds `kernel_bytes`. With TLS it
    /// decrypts those to count them.
    pub fn unread_bytes(&mut self, kernel_bytes: usize) -> usize {
        let Some(session) = &mut self.tls else { return kernel_bytes };
        for _ in 0..kernel_bytes.div_ceil(READ_BYTES) {
            session.receive(&mut self.tcp, &mut &mut [][..]);
        }
        session.input.len()
    }

    /// Sends a few bytes, or drops them if the peer does not read. Do not mix it with `write`.
    pub fn send_or_drop(&mut self, bytes: &[u8]) {
        match &mut self.tls {
            None => drop(self.tcp.write(bytes)),
            Some(session) => {
                if session.flush(&mut self.tcp).is_ok()
                    && session.connection.writer().write_all(bytes).is_ok()
                {
                    let _ = session.flush(&mut self.tcp); // the next call sends the rest
                }
            }
        }
    }

    /// Announces the end of the output. Shut the socket down afterwards.
    pub fn send_close_notify(&mut self) {
        if let Some(session) = &mut self.tls {
            session.connection.send_close_notify();
            let _ = session.flush(&mut self.tcp); // the peer still sees the end of the TCP stream
        }
    }
}

impl Session {
    /// Reads from the kernel once. Returns the number of bytes, or `None` if there is nothing more
    /// to read now.
    fn receive(&mut self, tcp: &mut (impl Read + Write), room: &mut &mut [u8]) -> Option<usize> {
        if self.has_ended || self.error.is_some() {
            return None;
        }
        let read = CIPHERTEXT.with_borrow_mut(|ciphertext| {
            let read = tcp.read(ciphertext)?;
            self.decrypt(&ciphertext[..read], room);
            Ok::<_, io::Error>(read)
        });
        // Handshake messages and alerts. An error shows at the next write.
        let _ = self.flush(tcp);
        match read {
            Ok(0) => self.has_ended = true,
            Ok(read) => return Some(read),
            Err(error) if error.kind() == ErrorKind::Interrupted => return Some(READ_BYTES),
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::NotConnected) => {}
            Err(error) => self.error = Some(error),
        }
        None
    }

    /// Decrypts all of `ciphertext` into `room`, and what does not fit into `input`.
    fn decrypt(&mut self, mut ciphertext: &[u8], room: &mut &mut [u8]) {
        loop {
            let state = self.connection.process_new_packets();
            let mut reader = self.connection.reader();
            while let Ok(chunk @ [_, ..]) = reader.fill_buf() {
                let fitting = room.write(chunk).unwrap_or(0);
                let all = chunk.len();
                self.input.extend(&chunk[fitting..]);
                reader.consume(all);
            }
            match state {
                Ok(state) => self.has_ended |= state.peer_has_closed(),
                Err(error) => return self.error = Some(io::Error::new(ErrorKind::InvalidData, error)),
            }
            if ciphertext.is_empty() || self.has_ended {
                return;
            }
            if let Err(error) = self.connection.read_tls(&mut ciphertext) {
                return self.error = Some(error);
            }
        }
    }

    fn read(&mut self, tcp: &mut (impl Read + Write), buffer: &mut [u8]) -> io::Result<usize> {
        let capacity = buffer.len();
        let mut room = buffer;
        if !self.input.is_empty() {
            let (first, second) = self.input.as_slices();
            let taken = room.write(first)? + room.write(second)?;
            self.input.drain(..taken);
            if self.input.is_empty() {
                self.input = VecDeque::new(); // an idle connection holds no buffer
            }
        }
        while !room.is_empty() {
            match self.receive(tcp, &mut room) {
                Some(read) if read == READ_BYTES || room.len() == capacity => {}
                _ => break,
            }
        }
        match capacity - room.len() {
            0 if self.has_ended => Ok(0),
            0 => {
                self.has_ended = self.error.is_some();
                Err(self.error.take().unwrap_or_else(|| ErrorKind::WouldBlock.into()))
            }
            filled => Ok(filled),
        }
    }

    fn flush(&mut self, tcp: &mut impl Write) -> io::Result<()> {
        while self.connection.wants_write() {
            match self.connection.write_tls(tcp) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Err(error) if error.kind() != ErrorKind::Interrupted => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    fn write(&mut self, tcp: &mut impl Write, mut slices: &mut [IoSlice<'_>]) -> io::Result<usize> {
        let offered = slices.iter().map(|slice| slice.len()).sum::<usize>();
        let mut written = 0;
        loop {
            match self.flush(tcp) {
                Ok(()) if self.connection.is_handshaking() => return Err(ErrorKind::WouldBlock.into()),
                Ok(()) => {}
                Err(error) => return if written > 0 { Ok(written) } else { Err(error) },
            }
            let sent = self.encrypted_bytes.min(offered - written);
            self.encrypted_bytes -= sent;
            written += sent;
            if written == offered {
                return Ok(written);
            }
            IoSlice::advance_slices(&mut slices, sent);
            self.encrypted_bytes = self.connection.writer().write_vectored(slices)?;
            if self.encrypted_bytes == 0 {
                return Err(ErrorKind::WriteZero.into());
            }
        }
    }
}

impl<S: Read + Write> Read for Socket<S> {
    #[inline]
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match &mut self.tls {
            None => self.tcp.read(buffer),
            Some(session) => session.read(&mut self.tcp, buffer),
        }
    }
}

impl<S: Read + Write> Write for Socket<S> {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match &mut self.tls {
            None => self.tcp.write(bytes),
            Some(session) => session.write(&mut self.tcp, &mut [IoSlice::new(bytes)]),
        }
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        match &mut self.tls {
            None => self.tcp.write_vectored(slices),
            Some(session) => session.write(&mut self.tcp, &mut slices.to_vec()),
        }
    }

    /// Sends pending handshake messages.
    fn flush(&mut self) -> io::Result<()> {
        self.tls.as_mut().map_or(Ok(()), |session| session.flush(&mut self.tcp))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ClientTls;
    use rustls::{ServerConfig, ServerConnection};
    use std::net::Shutdown;
    use std::os::unix::net::UnixStream;
    use std::sync::Arc;

    /// A client and a server that have completed their handshake.
    fn pair() -> (Socket<UnixStream>, Socket<UnixStream>) {
        let own = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let ca = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(ca.path(), own.cert.pem()).unwrap();
        let config = ServerConfig::builder_with_provider(crate::provider())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(
                vec![own.cert.der().clone()],
                own.signing_key.serialize_der().try_into().unwrap(),
            );
        let [mut client, mut server] = <[_; 2]>::from(UnixStream::pair().unwrap()).map(|stream| {
            stream.set_nonblocking(true).unwrap();
            Socket::plain(stream)
        });
        let trust = ClientTls::from_files(Some(ca.path()), None).unwrap();
        client.start_tls(trust.connection("localhost:1").unwrap(), &[]);
        server.start_tls(ServerConnection::new(Arc::new(config.unwrap())).unwrap(), &[]);
        assert_eq!(client.write(b"early").unwrap_err().kind(), ErrorKind::WouldBlock);
        for _ in 0..3 {
            for socket in [&mut server, &mut client] {
                assert_eq!(socket.read(&mut [0; 16]).unwrap_err().kind(), ErrorKind::WouldBlock);
            }
        }
        (client, server)
    }

    #[test]
    fn bytes_that_count_as_written_arrive_without_another_write() {
        let (mut client, mut server) = pair();
        let sent: Vec<u8> = (0..3_000_000_u32).map(|at| (at % 251) as u8).collect();
        let mut written = 0;
        let mut received = Vec::new();
        let mut buffer = vec![0; 50_001];
        while written < sent.len() {
            let (first, second) = sent[written..].split_at((sent.len() - written) / 3);
            written += server.write_vectored(&[IoSlice::new(first), IoSlice::new(second)]).unwrap();
            // A reader that trusts a short read.
            let mut is_readable = true;
            while is_readable && let Ok(read) = client.read(&mut buffer) {
                received.extend_from_slice(&buffer[..read]);
                is_readable = read == buffer.len() || client.has_buffered_input();
            }
            assert!(received.len() >= written, "{} of {written} bytes arrived", received.len());
        }
        assert!(received == sent);
    }

    #[test]
    fn the_stream_ends_after_its_data_with_or_without_close_notify() {
        for is_announced in [true, false] {
            let (mut client, mut server) = pair();
            assert_eq!(client.write(b"last").unwrap(), 4);
            if is_announced {
                client.send_close_notify();
            } else {
                client.tcp().shutdown(Shutdown::Write).unwrap();
            }
            assert_eq!(server.unread_bytes(1), 4);
            assert_eq!(server.read(&mut [0; 16]).unwrap(), 4);
            assert!(server.has_buffered_input());
            assert_eq!(server.read(&mut [0; 16]).unwrap(), 0);
        }
    }

    #[test]
    fn corrupt_bytes_are_an_error_and_then_the_end() {
        let (mut client, mut server) = pair();
        client.tcp_mut().write_all(b"\x17\x03\x03\x00\x14aaaaaaaaaaaaaaaaaaaa").unwrap();
        assert_eq!(server.read(&mut [0; 16]).unwrap_err().kind(), ErrorKind::InvalidData);
        assert_eq!(server.read(&mut [0; 16]).unwrap(), 0);
    }
}
