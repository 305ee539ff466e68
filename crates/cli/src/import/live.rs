//! Reads a running Redis or Valkey server: its function libraries, and then each database. It runs
//! SCAN, pipelines requests for the type, expiry and length of the keys, and then reads the values.
//!
//! The server keeps serving meanwhile. A key that is written during the read may have parts of both
//! states. SCAN may return a key twice; it is then written twice.

use super::address::Address;
use super::item::{Found, Remark, Subject, Take};
use super::collector::Owner;
use super::connection::{Lost, Server};
use crate::terminal::exit::{Exit, Failure};
use crate::connect::reply::text_of;
use crate::transfer::pages::{Pages, expiries};
use crate::transfer::{Kind, Unread, groups, is_unknown_command, libraries, now_ms, words};
use crate::connect::view::View;
use client::{Bytes, Reply};
use proto::limits::{MAX_IMPORT_DATABASES, MAX_VALUE_BYTES};
use std::time::Duration;

/// The COUNT of each SCAN.
const PAGE: &[u8] = b"512";
/// Strings are read in pipelines of about this size.
const TOGETHER_BYTES: usize = 4 * 1024 * 1024;

/// A server whose keys are read.
pub(super) struct Running {
    server: Server,
    /// Whether the URL names no database.
    reads_all: bool,
    /// Whether the server may support hash field expiry, as Redis does since 7.4.
    has_expiring_fields: bool,
    /// Whether the server may support PEXPIRETIME, as Redis does since 7.0. Older servers report
    /// only the remaining TTL, which is a millisecond or two less exact.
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
        let reads_all = address.database.is_none();
        Ok(Running { server, reads_all, has_expiring_fields: true, has_expiry_times: true })
    }

    /// The id of the cluster, if the server is a node of Quartet.
    pub(super) fn cluster(&mut self) -> Result<Option<String>, Failure> {
        let reply = self.ask(words(&[b"QUARTET", b"STATUS"]))?;
        if let Reply::Error(text) = &reply
            && text.starts_with("NOAUTH")
        {
            return Err(self.server.rejection(text));
        }
        Ok(View::from_reply(&reply).ok().map(|view| view.cluster))
    }

    pub(super) fn read(&mut self, take: &mut Take<'_>) -> Result<(), Failure> {
        let is_shard = self.info(b"cluster")?.is_ok_and(|info| info.contains("cluster_enabled:1"));
        if is_shard && self.cluster()?.is_none() {
            let text = "the server is one node of a cluster and has only its own keys; import each primary";
            take(Found::Left(Remark::notice(text.to_owned())))?;
        }
        self.libraries(take)?;
        self.database(take)?;
        if !self.reads_all {
            return Ok(());
        }
        // SELECT finds the databases, because the INFO of a Quartet node counts only its replicas.
        let mut why = format!("only {MAX_IMPORT_DATABASES} databases are tried");
        for database in 1..MAX_IMPORT_DATABASES {
            match self.server.select(database).map_err(failure_of)? {
                Reply::Error(text) if is_beyond_last_database(&text) => return Ok(()),
                Reply::Error(text) => {
                    why = text;
                    break;
                }
                _ => self.database(take)?,
            }
        }
        self.list_unread_databases(&why, take)
    }

    /// A section of INFO, or the server's error.
    fn info(&mut self, section: &[u8]) -> Result<Result<String, String>, Failure> {
        let reply = self.ask(words(&[b"INFO", section]))?;
        let text = text_of(&reply).unwrap_or_default();
        Ok(if reply.is_error() { Err(text) } else { Ok(text) })
    }

    /// Lists the databases after the selected one that have keys.
    fn list_unread_databases(&mut self, why: &str, take: &mut Take<'_>) -> Result<(), Failure> {
        let last = self.server.database();
        let Ok(keyspace) = self.info(b"keyspace")? else {
            return take(Found::Left(Remark::misfit(format!(
                "databases above {last} could not be checked for keys ({why}); grant +select or +info, or end the URL with /0 to import only database 0"
            ))));
        };
        let count = |line: &str| {
            let (database, figures) = line.strip_prefix("db")?.split_once(":keys=")?;
            Some((database.parse::<u64>().ok()?, figures.split(',').next()?.to_owned()))
        };
        keyspace.lines().filter_map(count).filter(|(database, _)| *database > last).try_for_each(
            |(database, keys)| {
                take(Found::Left(Remark::misfit(format!(
                    "database {database}: skipped {keys} keys: {why}"
                ))))
            },
        )
    }

    fn libraries(&mut self, take: &mut Take<'_>) -> Result<(), Failure> {
        match libraries::sources(self.ask(words(libraries::LIST))?) {
            Ok(sources) => sources.into_iter().try_for_each(|source| take(Found::Library(source))),
            // Redis has functions since 7.0.
            Err(why) if is_unknown_command(&why) => Ok(()),
            Err(why) => {
                let text = format!(
                    "function libraries, if there are any, were not imported ({why}); grant +function|list"
                );
                // A URL with a database requests only its keys, and those are complete.
                take(Found::Left(if self.reads_all { Remark::misfit(text) } else { Remark::notice(text) }))
            }
        }
    }

    /// Reads the keys of the selected database.
    fn database(&mut self, take: &mut Take<'_>) -> Result<(), Failure> {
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
        self.server.ask(question).map_err(failure_of)
    }

    fn keys(&mut self, keys: &[Bytes], take: &mut Take<'_>) -> Result<(), Failure> {
        let expiry = if self.has_expiry_times { &b"PEXPIRETIME"[..] } else { b"PTTL" };
        let about = |key: &Bytes| [b"TYPE", expiry, b"STRLEN"].map(|command| words(&[command, key]));
        let questions: Vec<Vec<Bytes>> = keys.iter().flat_map(about).collect();
        let asked_at_ms = now_ms();
        let replies = self.server.ask_all(&questions).map_err(|lost| match lost {
            Lost::Connection(failure) => failure,
            Lost::TooLong => Failure::bad_input("the source server returned an oversized reply to a key type query"),
        })?;
        if self.has_expiry_times && replies.iter().skip(1).step_by(3).any(Reply::is_error) {
            self.has_expiry_times = false;
            return self.keys(keys, take);
        }
        let counted_from_ms = if self.has_expiry_times { 0 } else { asked_at_ms };
        let mut strings: Vec<Wanted> = Vec::new();
        for (key, replies) in keys.iter().zip(replies.chunks_exact(3)) {
            let [kind, ttl, length] = replies else { continue };
            let subject = Subject::new(self.server.database(), key);
            if let Some(Reply::Error(text)) = [kind, ttl].into_iter().find(|reply| reply.is_error()) {
                take(subject.left(&format!("skipped: {text}")))?;
                continue;
            }
            let (name, Reply::Int(ttl @ -1..)) = (text_of(kind).unwrap_or_default(), ttl) else { continue };
            let expires_at_ms = u64::try_from(*ttl).ok().map(|ms| counted_from_ms.saturating_add(ms));
            match (Kind::named(&name), length) {
                // The key was deleted after the scan.
                (None, _) if name == "none" => {}
                (None, _) => take(subject.foreign(&name))?,
                (Some(Kind::String), Reply::Int(length)) => {
                    let bytes = usize::try_from(*length).unwrap_or_default();
                    if bytes > MAX_VALUE_BYTES {
                        let why = format!(
                            "skipped: its value has {bytes} bytes (the limit is {MAX_VALUE_BYTES})"
                        );
                        take(subject.left(&why))?;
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
                Failure::bad_input("a string grew while it was read; run the import again")
            }
        })?;
        for ((string, pages), reply) in strings.into_iter().zip(&mut pages).zip(replies) {
            let Wanted { key, expires_at_ms, .. } = string;
            let owner = Owner { database: self.server.database(), key, expires_at_ms };
            match pages.answered(reply) {
                Ok(None) => {}
                Ok(Some(content)) => take(owner.part(1, content))?,
                Err(why) => take(unread(&owner, "its value", &why))?,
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
        let owner = Owner { database: self.server.database(), key: key.clone(), expires_at_ms };
        let mut pages = Pages::of(key.clone(), kind);
        let (mut number, mut expiries_error) = (0, None);
        while let Some(question) = pages.question() {
            let reply = match self.server.ask(question) {
                Ok(reply) => reply,
                Err(Lost::Connection(failure)) => return Err(failure),
                Err(Lost::TooLong) => {
                    let why =
                        "an element is too long to read, so it and the following elements were skipped";
                    return take(owner.subject().left(why));
                }
            };
            let content = match pages.answered(reply) {
                Ok(Some(content)) => content,
                Ok(None) => continue,
                Err(why) => return take(unread(&owner, "its value", &why)),
            };
            let expiries = match expiries(key, &content, |question| self.ask_of_fields(question)) {
                Ok(expiries) => expiries,
                Err(Unread::Failed(failure)) => return Err(failure),
                Err(Unread::Rejected(why)) => {
                    expiries_error = Some(why);
                    None
                }
            };
            for content in [content].into_iter().chain(expiries) {
                number += 1;
                take(owner.part(number, content))?;
            }
        }
        if let Some(why) = expiries_error {
            take(unread(&owner, "the expiries of its fields", &why))?;
        }
        if kind != Kind::Stream {
            return Ok(());
        }
        let state = match groups::read(key, &mut |question| self.ask(question)) {
            Ok(state) => state,
            Err(Unread::Failed(failure)) => return Err(failure),
            Err(Unread::Rejected(why)) => {
                return take(unread(&owner, "its consumer groups and last ID", &why));
            }
        };
        for content in state.contents {
            number += 1;
            take(owner.part(number, content))?;
        }
        if state.has_producers { take(owner.subject().has_producers()) } else { Ok(()) }
    }

    /// Queries field expiries, unless the server has already rejected the command as unknown.
    fn ask_of_fields(&mut self, question: Vec<Bytes>) -> Result<Reply, Failure> {
        if !self.has_expiring_fields {
            return Ok(Reply::Nil);
        }
        let reply = self.ask(question)?;
        self.has_expiring_fields = !matches!(&reply, Reply::Error(text) if is_unknown_command(text));
        Ok(reply)
    }
}

fn failure_of(lost: Lost) -> Failure {
    match lost {
        Lost::Connection(failure) => failure,
        Lost::TooLong => Failure::bad_input("a key is too long to be read; rename or delete it first"),
    }
}

/// Whether a SELECT error means that the database does not exist.
fn is_beyond_last_database(error: &str) -> bool {
    ["ERR DB index", "ERR invalid DB index", "ERR SELECT is not allowed"]
        .iter()
        .any(|text| error.starts_with(text))
}

/// The issue for a part of a key that the server did not return.
fn unread(owner: &Owner, what: &str, error: &str) -> Found {
    let next = match error {
        _ if error.starts_with("NOPERM") => "grant the user this command, and import again",
        _ if error.starts_with("WRONGTYPE") => "it changed while it was read, so import again",
        _ => "import again, or from an RDB file",
    };
    owner.subject().left(&format!("{what} could not be read ({error}); {next}"))
}

/// Parses a SCAN reply into the next cursor and the keys.
fn page(reply: Reply) -> Result<(Bytes, Vec<Bytes>), Failure> {
    let read = match reply {
        Reply::Error(text) => {
            return Err(Failure::new(Exit::Refused, format!("the source server rejected SCAN: {text}")));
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
    page.ok_or_else(|| Failure::bad_input("the source server returned an unexpected reply to SCAN"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transfer::{Content, Part};
    use bytes::BytesMut;
    use proto::resp::{RequestDecoder, Version, encode};
    use std::io::{Read, Write};
    use std::net::TcpListener;

    fn texts(words: &[&'static str]) -> Reply {
        Reply::Array(words.iter().map(|word| Reply::bulk(*word)).collect())
    }

    /// The replies of a server with a string, a hash and a module value. It supports field expiry,
    /// but not PEXPIRETIME.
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
            _ => Reply::error(format!("ERR unknown command {question}")),
        }
    }

    /// The same replies, with PEXPIRETIME as in Redis 7.0 and later.
    fn answer_with_times(question: &str) -> Reply {
        match question {
            "PEXPIRETIME h" => Reply::Int(4_102_444_800_000),
            "PEXPIRETIME gone" => Reply::Int(-2),
            "PEXPIRETIME s" | "PEXPIRETIME x" => Reply::Int(-1),
            _ if question.starts_with("PTTL") => panic!("{question}"),
            _ => answer(question),
        }
    }

    /// Reads the parts and issues from a server that returns these replies.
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
        let address = Address { at, user: None, password: Some("sesame".to_owned()), database: Some(2) };
        let mut running = Running::open(&address, Duration::from_secs(30)).unwrap();
        assert_eq!(running.cluster().unwrap(), None, "Redis is not a Quartet node");
        let (mut parts, mut remarks) = (Vec::new(), Vec::new());
        running
            .read(&mut |found| {
                match found {
                    Found::Part(part) => parts.push(part),
                    Found::Library(source) => panic!("{source:?}"),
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
    fn expiries_of_fields_that_the_user_may_not_read_are_listed() {
        let (parts, remarks) = read(|question| match question.starts_with("HPEXPIRETIME") {
            true => Reply::error("NOPERM no permission"),
            false => answer(question),
        });
        assert_eq!(parts.len(), 2, "{parts:?}");
        assert!(remarks[0].starts_with("\"h\" in database 2: the expiries of its fields"), "{remarks:?}");
    }

    #[test]
    fn expiry_times_are_preserved_exactly() {
        let (parts, _) = read(answer_with_times);
        let times: Vec<Option<u64>> = parts.iter().map(|part| part.expires_at_ms).collect();
        assert_eq!(times, [Some(4_102_444_800_000), Some(4_102_444_800_000), None]);
    }
}
