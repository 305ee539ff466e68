//! A blocking client socket, with or without TLS. The handshake runs in the first read or write, so
//! the socket's timeouts apply to it.

use crate::ClientTls;
use rustls::{ClientConnection, StreamOwned};
use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

/// A connected socket. Flush it after writing.
#[derive(Debug)]
pub enum Stream {
    /// Without TLS.
    Plain(TcpStream),
    /// With TLS.
    Tls(Box<StreamOwned<ClientConnection, TcpStream>>),
}

impl Stream {
    /// Connects to the first address of `HOST:PORT` that accepts. `timeout` applies to each
    /// attempt, and to each later read and write.
    ///
    /// # Errors
    /// That of the last address, or the host is not valid for TLS.
    pub fn connect(address: &str, tls: Option<&ClientTls>, timeout: Duration) -> io::Result<Stream> {
        let mut connected = Err(io::Error::other("the host name has no address"));
        for socket in address.to_socket_addrs()? {
            connected = connected.or_else(|_| TcpStream::connect_timeout(&socket, timeout));
        }
        let tcp = connected?;
        tcp.set_nodelay(true)?;
        tcp.set_read_timeout(Some(timeout))?;
        tcp.set_write_timeout(Some(timeout))?;
        Stream::new(tcp, address, tls)
    }

    /// Wraps a socket that is connected to `HOST:PORT`.
    ///
    /// # Errors
    /// The host is not valid for TLS.
    pub fn new(tcp: TcpStream, address: &str, tls: Option<&ClientTls>) -> io::Result<Stream> {
        Ok(match tls {
            Some(tls) => Stream::Tls(Box::new(StreamOwned::new(tls.connection(address)?, tcp))),
            None => Stream::Plain(tcp),
        })
    }

    /// The socket itself, for its options.
    pub fn tcp(&self) -> &TcpStream {
        match self {
            Stream::Plain(tcp) => tcp,
            Stream::Tls(stream) => &stream.sock,
        }
    }
}

impl Read for Stream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Stream::Plain(tcp) => tcp.read(buffer),
            // RESP replies have their own lengths, so an end without `close_notify` hides nothing.
            Stream::Tls(stream) => match stream.read(buffer) {
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(0),
                result => result,
            },
        }
    }
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Stream::Plain(tcp) => tcp.write(bytes),
            Stream::Tls(stream) => stream.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Stream::Plain(tcp) => tcp.flush(),
            Stream::Tls(stream) => stream.flush(),
        }
    }
}
