//! Reads all keys of a running Redis or Valkey: SCAN, then type, expiry and length of many keys at
//! once, then the values.
//!
//! The server goes on serving meanwhile. A key that is written while it is read may come with parts
//! of both states, and SCAN may name a key twice; then it is written twice.

use super::address::Address;
use super::found::{Found, Remark, Take};
use super::server::{Lost, Server, words};
use crate::exit::{Exit, Failure};
use crate::reply::text_of;
use crate::transfer::pages::{Pages, expiries};
use crate::transfer::{Content, Kind, Part, groups, now_ms};
use crate::view::View;
use client::{Bytes, Reply};
use proto::limits::MAX_VALUE_BYTES;
use std::time::Duration;

/// Keys that one SCAN looks at.
const PAGE: &[u8] = b"512";
/// Strings are asked for together until they have so many bytes.
const TOGETHER_BYTES: usize = 4 * 1024 * 1024;

/// A server whose keys are read.
pub(super) struct Running {
    server: Server,
    /// Whether it may know of fields that expire by themselves, as Redis does since 7.4.
    has_expiring_fields: bool,
    /// Whether it may know the moment at which a key expires, as Redis does since 7.0. An older one
    /// says how long that is from now, which is a millisecond or two less exact.
    has_expiry_times: bool,
}

/// A string that is to be read.
struct Wanted {
    key: Bytes,
    expires_at_ms: Option<u64>,
    bytes: usize,
}

impl Running {
    pub(super) fn open(address: &Address, patience: Duration) -> Result<Running, Failure> {
        let server = Server::open(address, patience)?;
        Ok(Running { server, has_expiring_fields: true, has_expiry_times: true })
    }

    /// The id of the cluster, if the server is a node of Quartet.
    pub(super) fn cluster(&mut self) -> Result<Option<String>, Failure> {
        let reply = self.ask(words(&[b"QUARTET", b"STATUS"]))?;
        Ok(View::from_reply(&reply).ok().map(|view| view.cluster))
    }

    pub(super) fn read(&mut self, take: &mut Take<'_>) -> Result<(), Failure> {
        let mut cursor = Bytes::from_static(b"0");
        loop {
            let reply = self.ask(vec![
                Bytes::from_static(b"SCAN"),
                cursor,
                Bytes::from_static(b"COUNT"),
                Bytes::from_static(PAGE),
            ])?;
            let (next, keys) = page(reply)?;
            self.keys(&keys, take)?;
            if next == "0" {
                return Ok(());
            }
            cursor = next;
        }
    }

    fn ask(&mut self, question: Vec<Bytes>) -> Result<Reply, Failure> {
        self.server.ask(question).map_err(|lost| match lost {
            Lost::Connection(failure) => failure,
            Lost::TooLong => Failure::bad_input("a key is too long to be read; rename or delete it first"),
        })
    }

    fn keys(&mut self, keys: &[Bytes], take: &mut Take<'_>) -> Result<(), Failure> {
        let expiry = if self.has_expiry_times { &b"PEXPIRETIME"[..] } else { b"PTTL" };
        let about = |key: &Bytes| [b"TYPE", expiry, b"STRLEN"].map(|command| words(&[command, key]));
        let questions: Vec<Vec<Bytes>> = keys.iter().flat_map(about).collect();
        let asked_at_ms = now_ms();
        let replies = self.server.ask_all(&questions).map_err(|lost| match lost {
            Lost::Connection(failure) => failure,
            Lost::TooLong => Failure::bad_input("the Redis answers a question for types in another form"),
        })?;
        if self.has_expiry_times && replies.iter().skip(1).step_by(3).any(Reply::is_error) {
            self.has_expiry_times = false;
            return self.keys(keys, take);
        }
        let counted_from_ms = if self.has_expiry_times { 0 } else { asked_at_ms };
        let mut strings: Vec<Wanted> = Vec::new();
        for (key, replies) in keys.iter().zip(replies.chunks_exact(3)) {
            let [kind, ttl, length] = replies else { continue };
            if let Some(Reply::Error(text)) = [kind, ttl].into_iter().find(|reply| reply.is_error()) {
                take(Found::Left(Remark::of_key(Exit::Refused, None, key, &format!("left out: {text}"))))?;
                continue;
            }
            let (name, Reply::Int(ttl @ -1..)) = (text_of(kind).unwrap_or_default(), ttl) else { continue };
            let expires_at_ms = u64::try_from(*ttl).ok().map(|ms| counted_from_ms.saturating_add(ms));
            match (Kind::named(&name), length) {
                // It was deleted since SCAN named it.
                (None, _) if name == "none" => {}
                (None, _) => take(Found::Left(Remark::foreign(key, &name)))?,
                (Some(Kind::String), Reply::Int(length)) => {
                    let bytes = usize::try_from(*length).unwrap_or_default();
                    if bytes > MAX_VALUE_BYTES {
                        let why = format!(
                            "left out: its value has {bytes} bytes, and {MAX_VALUE_BYTES} is the most"
                        );
                        take(Found::Left(Remark::of_key(Exit::Refused, None, key, &why)))?;
                        continue;
                    }
                    strings.push(Wanted { key: key.clone(), expires_at_ms, bytes });
                    if strings.iter().map(|string| string.bytes).sum::<usize>() >= TOGETHER_BYTES {
                        self.strings(std::mem::take(&mut strings), take)?;
                    }
                }
                (Some(kind), _) => self.collection(key, kind, expires_at_ms, take)?,
            }
        }
        self.strings(strings, take)
    }

    fn strings(&mut self, strings: Vec<Wanted>, take: &mut Take<'_>) -> Result<(), Failure> {
        let mut pages: Vec<Pages> =
            strings.iter().map(|string| Pages::of(string.key.clone(), Kind::String)).collect();
        let questions: Vec<Vec<Bytes>> = pages.iter().filter_map(Pages::question).collect();
        let replies = self.server.ask_all(&questions).map_err(|lost| match lost {
            Lost::Connection(failure) => failure,
            Lost::TooLong => {
                Failure::bad_input("a string grew while it was read; make the same import again")
            }
        })?;
        for ((string, pages), reply) in strings.into_iter().zip(&mut pages).zip(replies) {
            let Wanted { key, expires_at_ms, .. } = string;
            match pages.answered(reply) {
                Ok(None) => {}
                Ok(Some(content)) => {
                    take(Found::Part(Part { key, number: 1, expires_at_ms, content, line: None }))?;
                }
                Err(why) => take(Found::Left(changed(&key, &why)))?,
            }
        }
        Ok(())
    }

    fn collection(
        &mut self,
        key: &Bytes,
        kind: Kind,
        expires_at_ms: Option<u64>,
        take: &mut Take<'_>,
    ) -> Result<(), Failure> {
        let mut pages = Pages::of(key.clone(), kind);
        let mut number = 0;
        while let Some(question) = pages.question() {
            let reply = match self.server.ask(question) {
                Ok(reply) => reply,
                Err(Lost::Connection(failure)) => return Err(failure),
                Err(Lost::TooLong) => {
                    let why =
                        "one of its elements is too long to be read, so it and what follows are left out";
                    return take(Found::Left(Remark::of_key(Exit::Refused, None, key, why)));
                }
            };
            let content = match pages.answered(reply) {
                Ok(Some(content)) => content,
                Ok(None) => continue,
                Err(why) => return take(Found::Left(changed(key, &why))),
            };
            let expiries = expiries(key, &content, |question| self.ask_of_fields(question))?;
            for content in [content].into_iter().chain(expiries) {
                number += 1;
                let key = key.clone();
                take(Found::Part(Part { key, number, expires_at_ms, content, line: None }))?;
            }
        }

        if kind == Kind::Stream {
            let groups = groups::read(key, |question| self.ask(question))?;
            if !groups.is_empty() {
                let (key, content, number) = (key.clone(), Content::Groups(groups), number + 1);
                take(Found::Part(Part { key, number, expires_at_ms, content, line: None }))?;
            }
        }
        Ok(())
    }

    /// Asks when fields expire, until the server has said that it does not know the command.
    fn ask_of_fields(&mut self, question: Vec<Bytes>) -> Result<Reply, Failure> {
        if !self.has_expiring_fields {
            return Ok(Reply::Nil);
        }
        let reply = self.ask(question)?;
        self.has_expiring_fields = !matches!(&reply, Reply::Error(text) if text.starts_with("ERR"));
        Ok(reply)
    }
}

fn changed(key: &Bytes, why: &str) -> Remark {
    let why = format!("it changed while it was read; make the same import again ({why})");
    Remark::of_key(Exit::Refused, None, key, &why)
}

/// The next cursor and the keys that a SCAN answers.
fn page(reply: Reply) -> Result<(Bytes, Vec<Bytes>), Failure> {
    let read = match reply {
        Reply::Error(text) => {
            return Err(Failure::new(Exit::Refused, format!("the Redis refuses SCAN: {text}")));
        }
        Reply::Array(items) => <[Reply; 2]>::try_from(items).ok(),
        _ => None,
    };
    let bytes_of = |reply| match reply {
        Reply::Bulk(bytes) => Some(bytes),
        _ => None,
    };
    let page = read.and_then(|[cursor, keys]| match keys {
        Reply::Array(keys) => {
            Some((bytes_of(cursor)?, keys.into_iter().map(bytes_of).collect::<Option<_>>()?))
        }
        _ => None,
    });
    page.ok_or_else(|| Failure::bad_input("the Redis answers SCAN in a form that this program does not know"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::BytesMut;
    use proto::resp::{RequestDecoder, Version, encode};
    use std::io::{Read, Write};
    use std::net::TcpListener;

    fn texts(words: &[&'static str]) -> Reply {
        Reply::Array(words.iter().map(|word| Reply::bulk(*word)).collect())
    }

    /// The answers of a Redis that has a string, a hash and the value of a module. It knows fields
    /// that expire, but not when a key expires.
    fn answer(question: &str) -> Reply {
        let page = |words| Reply::Array(vec![Reply::bulk("0"), texts(words)]);
        match question {
            "AUTH sesame" | "SELECT 2" => Reply::OK,
            "SCAN 0 COUNT 512" => page(&["s", "gone", "h", "x"]),
            "TYPE s" => Reply::Status("string".to_owned()),
            "TYPE h" => Reply::Status("hash".to_owned()),
            "TYPE x" => Reply::Status("ReJSON-RL".to_owned()),
            "TYPE gone" => Reply::Status("none".to_owned()),
            "PTTL h" => Reply::Int(60_000),
            "PTTL gone" => Reply::Int(-2),
            "PTTL s" | "PTTL x" => Reply::Int(-1),
            "STRLEN s" => Reply::Int(1),
            "STRLEN gone" => Reply::Int(0),
            "GET s" => Reply::bulk("v"),
            "HSCAN h 0 COUNT 256" => page(&["name", "ann", "code", "123"]),
            "HPEXPIRETIME h FIELDS 2 name code" => Reply::Array(vec![Reply::Int(-1), Reply::Int(5_000)]),
            _ => Reply::error(format!("ERR {question}")),
        }
    }

    /// The same as a Redis since 7.0 answers it.
    fn answer_with_times(question: &str) -> Reply {
        match question {
            "PEXPIRETIME h" => Reply::Int(4_102_444_800_000),
            "PEXPIRETIME gone" => Reply::Int(-2),
            "PEXPIRETIME s" | "PEXPIRETIME x" => Reply::Int(-1),
            _ if question.starts_with("PTTL") => panic!("{question}"),
            _ => answer(question),
        }
    }

    /// The parts and the remarks that are read from a server that answers so.
    fn read(answer: fn(&str) -> Reply) -> (Vec<Part>, Vec<String>) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let at = listener.local_addr().unwrap().to_string();
        let server = std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let (mut inbox, mut decoder, mut buffer) = (BytesMut::new(), RequestDecoder::default(), [0; 512]);
            while let Ok(count @ 1..) = stream.read(&mut buffer) {
                inbox.extend_from_slice(&buffer[..count]);
                let mut out = BytesMut::new();
                while let Some(words) = decoder.decode(&mut inbox).unwrap() {
                    let words: Vec<_> = words.iter().map(|word| String::from_utf8_lossy(word)).collect();
                    encode(&answer(&words.join(" ")), Version::Resp2, &mut out);
                }
                stream.write_all(&out).unwrap();
            }
        });
        let address = Address { at, user: None, password: Some("sesame".to_owned()), database: 2 };
        let mut running = Running::open(&address, Duration::from_secs(30)).unwrap();
        assert_eq!(running.cluster().unwrap(), None, "a Redis is no node of Quartet");
        let (mut parts, mut remarks) = (Vec::new(), Vec::new());
        running
            .read(&mut |found| {
                match found {
                    Found::Part(part) => parts.push(part),
                    Found::Left(remark) => remarks.push(remark.text),
                }
                Ok(())
            })
            .unwrap();
        drop(running);
        server.join().unwrap();
        (parts, remarks)
    }

    #[test]
    fn a_running_server_is_read_with_the_expiries_of_fields() {
        let (parts, remarks) = read(answer);
        let [hash, expiries, string] = &parts[..] else { panic!("{parts:?}") };
        assert_eq!(
            hash.content,
            Content::Hash(vec![("name".into(), "ann".into()), ("code".into(), "123".into())])
        );
        assert_eq!(expiries.content, Content::Expiries(vec![("code".into(), 5_000)]));
        assert!(hash.expires_at_ms.is_some_and(|at| at > now_ms() && at <= now_ms() + 60_000));
        assert_eq!((&string.content, string.expires_at_ms), (&Content::String("v".into()), None));
        assert_eq!(remarks.len(), 1, "{remarks:?}");
        assert!(remarks[0].contains("type ReJSON-RL"));
    }

    #[test]
    fn a_key_expires_at_the_very_millisecond_at_which_it_did_before() {
        let (parts, _) = read(answer_with_times);
        let times: Vec<Option<u64>> = parts.iter().map(|part| part.expires_at_ms).collect();
        assert_eq!(times, [Some(4_102_444_800_000), Some(4_102_444_800_000), None]);
    }
}
