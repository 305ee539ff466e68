//! A Redis client on a bare socket, for tests that pipeline, wait, or disconnect at a chosen point.

use super::TIMEOUT;
use bytes::{Bytes, BytesMut};
use proto::reply::Reply;
use proto::resp::{ReplyDecoder, Version, encode};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

/// One connection.
pub(crate) struct Socket {
    pub(crate) stream: TcpStream,
    input: BytesMut,
    decoder: ReplyDecoder,
}

impl Socket {
    pub(crate) fn connect(address: &str) -> Socket {
        let stream = TcpStream::connect(address).expect("a connection");
        stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
        stream.set_write_timeout(Some(TIMEOUT)).expect("a timeout");
        stream.set_nodelay(true).expect("a socket");
        Socket { stream, input: BytesMut::new(), decoder: ReplyDecoder::default() }
    }

    /// Connects at this level, with a deadline that allows for large values on a busy machine.
    pub(crate) fn at_level(address: &str, level: &str) -> Socket {
        let mut socket = Socket::connect(address);
        socket.ok(&format!("CONSISTENCY {level} DEADLINE 80000"));
        socket
    }

    /// Connects and logs in.
    #[track_caller]
    pub(crate) fn log_in(address: &str, user: &str, password: &str) -> Socket {
        let mut socket = Socket::connect(address);
        socket.ok(&format!("AUTH {user} {password}"));
        socket
    }

    /// Sends inline commands, one per line, in a single write.
    pub(crate) fn send(&mut self, lines: &str) {
        self.stream.write_all(format!("{lines}\n").as_bytes()).expect("the node reads the commands");
    }

    /// Sends one command whose arguments may hold any bytes.
    pub(crate) fn send_words(&mut self, words: &[impl AsRef<[u8]>]) {
        let words = words.iter().map(|word| Reply::Bulk(Bytes::copy_from_slice(word.as_ref())));
        let mut out = BytesMut::new();
        encode(&Reply::Array(words.collect()), Version::Resp2, &mut out);
        self.stream.write_all(&out).expect("the node reads the command");
    }

    /// The next reply, or `None` if the node has closed the connection.
    pub(crate) fn try_reply(&mut self) -> Option<Reply> {
        let mut buffer = [0; 16 * 1024];
        loop {
            if let Some(reply) = self.decoder.decode(&mut self.input).expect("valid RESP") {
                return Some(reply);
            }
            match self.stream.read(&mut buffer).expect("a reply in time") {
                0 => return None,
                count => self.input.extend_from_slice(&buffer[..count]),
            }
        }
    }

    #[track_caller]
    pub(crate) fn reply(&mut self) -> Reply {
        self.try_reply().expect("the connection is open")
    }

    #[track_caller]
    pub(crate) fn call(&mut self, line: &str) -> Reply {
        self.send(line);
        self.reply()
    }

    /// Like `call`, for a command whose arguments may hold any bytes.
    #[track_caller]
    pub(crate) fn call_words(&mut self, words: &[impl AsRef<[u8]>]) -> Reply {
        self.send_words(words);
        self.reply()
    }

    /// Sends a command that must return `OK`.
    #[track_caller]
    pub(crate) fn ok(&mut self, line: &str) {
        assert_eq!(self.call(line), Reply::OK, "{line}");
    }

    /// Sends a command that must fail, and returns its error.
    #[track_caller]
    pub(crate) fn error(&mut self, line: &str) -> String {
        match self.call(line) {
            Reply::Error(text) => text,
            reply => panic!("{line}: {reply:?}"),
        }
    }

    /// A numeric field of the node's `INFO`.
    pub(crate) fn info(&mut self, field: &str) -> u64 {
        let Reply::Bulk(info) = self.call("INFO") else { panic!("INFO returns text") };
        let info = String::from_utf8_lossy(&info);
        let value = info.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
        value.expect(field).parse().expect("a number")
    }
}

/// Polls until the condition holds.
#[track_caller]
pub(crate) fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let end = Instant::now() + TIMEOUT;
    while !holds() {
        assert!(Instant::now() < end, "timed out waiting until {what}");
        std::thread::sleep(Duration::from_millis(5));
    }
}
