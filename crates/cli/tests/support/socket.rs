//! A Redis client on a bare socket, for tests that pipeline, wait, or disconnect at a chosen point.

use super::TIMEOUT;
use bytes::{Bytes, BytesMut};
use console::connect::reply::text_of;
use proto::resp::{ReplyDecoder, Version, encode};
use proto::values::reply::Reply;
use std::fmt::Display;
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
        let stream = connect_tcp(address);
        stream.set_write_timeout(Some(TIMEOUT)).expect("a timeout");
        stream.set_nodelay(true).expect("a socket");
        Socket { stream, input: BytesMut::new(), decoder: ReplyDecoder::default() }
    }

    /// Connects with RESP3.
    pub(crate) fn resp3(address: &str) -> Socket {
        let mut socket = Socket::connect(address);
        std::assert_matches!(socket.call("HELLO 3"), Reply::Map(_));
        socket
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
        let mut is_push = false;
        loop {
            // The decoder rejects a push, which differs from an array only in its first byte.
            if self.input.starts_with(b">") {
                self.input[0] = b'*';
                is_push = true;
            }
            if let Some(reply) = self.decoder.decode(&mut self.input).expect("valid RESP") {
                return Some(match reply {
                    Reply::Array(items) if is_push => Reply::Push(items),
                    reply => reply,
                });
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

    /// Like `call`, with the reply as its words.
    #[track_caller]
    pub(crate) fn text(&mut self, line: &str) -> String {
        shown(&self.call(line))
    }

    /// The next reply as its words, or `closed`.
    pub(crate) fn next_text(&mut self) -> String {
        self.try_reply().as_ref().map_or("closed".to_owned(), shown)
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
        let info = self.text("INFO");
        let value = info.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
        value.expect(field).parse().expect("a number")
    }
}

/// Polls until the condition holds.
#[track_caller]
pub(crate) fn until(what: &str, mut holds: impl FnMut() -> bool) {
    eventually(|| holds().then_some(()).ok_or_else(|| format!("waiting until {what}")));
}

/// Polls until an attempt succeeds. After the timeout, it fails with the last error.
#[track_caller]
pub(crate) fn eventually<T, E: Display>(mut attempt: impl FnMut() -> Result<T, E>) -> T {
    let began = Instant::now();
    loop {
        match attempt() {
            Ok(found) => return found,
            Err(why) => assert!(began.elapsed() < TIMEOUT, "timed out: {why}"),
        }
        // An attempt may start a process, so a long wait polls less often.
        std::thread::sleep((began.elapsed() / 20).clamp(Duration::from_millis(5), Duration::from_millis(50)));
    }
}

/// A bare connection whose reads time out.
#[track_caller]
pub(crate) fn connect_tcp(address: &str) -> TcpStream {
    let stream = TcpStream::connect(address).expect("a connection");
    stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
    stream
}

/// A reply as its words. A push begins with `>`.
pub(crate) fn shown(reply: &Reply) -> String {
    let all = |items: &[Reply]| items.iter().map(shown).collect::<Vec<_>>().join(" ");
    match reply {
        Reply::Array(items) => all(items),
        Reply::Push(items) => format!(">{}", all(items)),
        Reply::Nil | Reply::NilArray => "nil".to_owned(),
        Reply::Double(number) => number.to_string(),
        other => text_of(other).unwrap_or_else(|| format!("{other:?}")),
    }
}

/// The beginning of the first error in a reply.
pub(crate) fn first_error(reply: &Reply) -> Option<String> {
    match reply {
        Reply::Error(text) => Some(text.chars().take(300).collect()),
        Reply::Array(items) => items.iter().find_map(first_error),
        _ => None,
    }
}
