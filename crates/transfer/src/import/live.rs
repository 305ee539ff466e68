//! Reads a running Redis or Valkey server: its function libraries, and then each database. It runs
//! SCAN, pipelines requests for the type, expiry and length of the keys, and then reads the values.
//!
//! The server keeps serving meanwhile, so each key is read at another time. For an import, a value
//! that needs several requests is read twice, and if it has changed, once more with `DUMP`. SCAN
//! may return a key twice; it is then written twice.

mod dumps;

use super::address::Address;
use super::collector::KeyInfo;
use super::connection::{Connection, RequestError};
use super::item::{ImportItem, Issue, Sink, Subject};
use super::rdb;
use crate::limits::MAX_IMPORT_DATABASES;
use crate::parts::pages::{Pages, expiries, expiries_request};
use crate::parts::{Content, Kind, Part, ReadError, groups, is_unknown_command, libraries, now_ms, words};
use console::connect::parse_status;
use console::connect::reply::text_of;
use console::terminal::exit::{Exit, Failure};
use proto::limits::{MAX_STRING_BYTES, MAX_VALUE_BYTES};
use quartet_client::{Bytes, Reply};
use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

/// The COUNT of each SCAN.
const PAGE: &[u8] = b"512";
/// Strings are read in pipelines of about this size.
const PIPELINE_BYTES: usize = 4 * 1024 * 1024;

/// A server whose keys are read.
pub(crate) struct LiveSource {
    server: Connection,
    /// Whether the URL names no database.
    reads_all: bool,
    /// Whether the server may support hash field expiry, as Redis does since 7.4.
    has_expiring_fields: bool,
    /// Whether the members of its sets may expire, as in Redis since 8.12.
    has_expiring_members: bool,
    /// Whether the server may support PEXPIRETIME, as Redis does since 7.0. Older servers report
    /// only the remaining TTL, which is a millisecond or two less exact.
    has_expiry_times: bool,
    /// Whether a value must be from one moment. A comparison detects changes by itself.
    detects_changes: bool,
    /// The replies to requests that were sent ahead in a pipeline. Each is used once, and only
    /// within one call of `small_values`.
    prefetched: HashMap<Vec<Bytes>, Reply>,
}

/// What the caller knows about the keys that it reads.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Sizes {
    Any,
    /// They fit into memory together, so collections are pipelined too.
    Small,
}

/// A string that is to be read.
struct PendingString {
    key: Bytes,
    expires_at_ms: Option<u64>,
    bytes: usize,
}

impl LiveSource {
    pub(crate) fn open(address: &Address, timeout: Duration) -> Result<LiveSource, Failure> {
        let server = Connection::open(address, timeout)?;
        let reads_all = address.database.is_none();
        Ok(LiveSource {
            server,
            reads_all,
            has_expiring_fields: true,
            has_expiring_members: true,
            has_expiry_times: true,
            detects_changes: false,
            prefetched: HashMap::new(),
        })
    }

    pub(crate) fn connection(&mut self) -> &mut Connection {
        &mut self.server
    }

    pub(crate) fn has_expiry_times(&self) -> bool {
        self.has_expiry_times
    }

    /// The id of the cluster, if the server is a node of Quartet.
    pub(super) fn cluster(&mut self) -> Result<Option<String>, Failure> {
        let reply = self.send(words(&[b"QUARTET", b"STATUS"]))?;
        if let Reply::Error(text) = &reply
            && text.starts_with("NOAUTH")
        {
            return Err(self.server.rejection(text));
        }
        Ok(parse_status(&reply).ok().map(|view| view.cluster))
    }

    pub(super) fn read(&mut self, sink: &mut Sink<'_>) -> Result<(), Failure> {
        self.detects_changes = true;
        let is_shard = self.info(b"cluster")?.is_ok_and(|info| info.contains("cluster_enabled:1"));
        if is_shard && self.cluster()?.is_none() {
            let text = "the server is one node of a cluster and has only its own keys; import each primary";
            sink(ImportItem::Issue(Issue::notice(text.to_owned())))?;
        }
        let is_counted = |line: &str| line.strip_prefix("blessed_keys:").is_some_and(|count| count != "0");
        if self.info(b"stats")?.is_ok_and(|info| info.lines().any(is_counted)) {
            sink(ImportItem::Issue(rdb::protected_keys()))?;
        }
        self.libraries(sink)?;
        self.database(sink)?;
        if !self.reads_all {
            return Ok(());
        }
        // SELECT finds the databases, because the INFO of a Quartet node counts only its replicas.
        let mut why = format!("only {MAX_IMPORT_DATABASES} databases are tried");
        for database in 1..MAX_IMPORT_DATABASES {
            match self.server.select(database)? {
                Reply::Error(text) if is_beyond_last_database(&text) => return Ok(()),
                Reply::Error(text) => {
                    why = text;
                    break;
                }
                _ => self.database(sink)?,
            }
        }
        self.list_unread_databases(&why, sink)
    }

    /// A section of INFO, or the server's error.
    fn info(&mut self, section: &[u8]) -> Result<Result<String, String>, Failure> {
        let reply = self.send(words(&[b"INFO", section]))?;
        let text = text_of(&reply).unwrap_or_default();
        Ok(if reply.is_error() { Err(text) } else { Ok(text) })
    }

    /// Lists the databases after the selected one that have keys.
    fn list_unread_databases(&mut self, why: &str, sink: &mut Sink<'_>) -> Result<(), Failure> {
        let last = self.server.database();
        let Ok(keyspace) = self.info(b"keyspace")? else {
            return sink(ImportItem::Issue(Issue::unsupported(format!(
                "databases above {last} could not be checked for keys ({why}); grant +select or +info, or end the URL with /0 to import only database 0"
            ))));
        };
        let count = |line: &str| {
            let (database, figures) = line.strip_prefix("db")?.split_once(":keys=")?;
            Some((database.parse::<u64>().ok()?, figures.split(',').next()?.to_owned()))
        };
        keyspace.lines().filter_map(count).filter(|(database, _)| *database > last).try_for_each(
            |(database, keys)| {
                sink(ImportItem::Issue(Issue::unsupported(format!(
                    "database {database}: skipped {keys} keys: {why}"
                ))))
            },
        )
    }

    fn libraries(&mut self, sink: &mut Sink<'_>) -> Result<(), Failure> {
        match libraries::sources(self.send(words(libraries::LIST))?) {
            Ok(sources) => sources.into_iter().try_for_each(|source| sink(ImportItem::Library(source))),
            // Redis has functions since 7.0.
            Err(why) if is_unknown_command(&why) => Ok(()),
            Err(why) => {
                let text = format!(
                    "function libraries, if there are any, were not imported ({why}); grant +function|list"
                );
                // A URL with a database requests only its keys, and those are complete.
                sink(ImportItem::Issue(if self.reads_all {
                    Issue::unsupported(text)
                } else {
                    Issue::notice(text)
                }))
            }
        }
    }

    /// Reads the keys of the selected database.
    fn database(&mut self, sink: &mut Sink<'_>) -> Result<(), Failure> {
        let mut cursor = Bytes::from_static(b"0");
        loop {
            let reply = self.send(vec![
                Bytes::from_static(b"SCAN"),
                cursor,
                Bytes::from_static(b"COUNT"),
                Bytes::from_static(PAGE),
            ])?;
            let (next, keys) = page(reply)?;
            self.keys(&keys, Sizes::Any, sink)?;
            if next == "0" {
                return Ok(());
            }
            cursor = next;
        }
    }

    fn send(&mut self, request: Vec<Bytes>) -> Result<Reply, Failure> {
        Ok(self.try_send(request)?)
    }

    fn try_send(&mut self, request: Vec<Bytes>) -> Result<Reply, RequestError> {
        self.prefetched.remove(&request).map_or_else(|| self.server.send(request), Ok)
    }

    /// Reads these keys of the selected database.
    pub(crate) fn keys(&mut self, keys: &[Bytes], sizes: Sizes, sink: &mut Sink<'_>) -> Result<(), Failure> {
        let expiry = if self.has_expiry_times { &b"PEXPIRETIME"[..] } else { b"PTTL" };
        let all: [&[u8]; 3] = [b"TYPE", expiry, b"STRLEN"];
        let commands = if sizes == Sizes::Small { &all[..2] } else { &all[..] };
        let requests: Vec<Vec<Bytes>> =
            keys.iter().flat_map(|key| commands.iter().map(move |command| words(&[command, key]))).collect();
        let asked_at_ms = now_ms();
        let replies = self.server.send_all(&requests).map_err(|request_error| match request_error {
            RequestError::Connection(failure) => failure,
            RequestError::TooLong => {
                Failure::bad_input("the source server returned an oversized reply to a key type query")
            }
        })?;
        if self.has_expiry_times && replies.iter().skip(1).step_by(commands.len()).any(is_unavailable) {
            self.has_expiry_times = false;
            return self.keys(keys, sizes, sink);
        }
        let counted_from_ms = if self.has_expiry_times { 0 } else { asked_at_ms };
        let mut small = Vec::new();
        let mut strings: Vec<PendingString> = Vec::new();
        for (key, replies) in keys.iter().zip(replies.chunks_exact(commands.len())) {
            let [kind, ttl, length @ ..] = replies else { continue };
            let subject = Subject::new(self.server.database(), key);
            if let Some(Reply::Error(text)) = [kind, ttl].into_iter().find(|reply| reply.is_error()) {
                sink(subject.skipped(&format!("skipped: {text}")))?;
                continue;
            }
            let (name, Reply::Int(ttl @ -1..)) = (text_of(kind).unwrap_or_default(), ttl) else { continue };
            let expires_at_ms = u64::try_from(*ttl).ok().map(|ms| counted_from_ms.saturating_add(ms));
            match (Kind::named(&name), length) {
                // The key was deleted after the scan.
                (None, _) if name == "none" => {}
                (None, _) if name == "bitmap" => {
                    let database = self.server.database();
                    self.bitmap(&KeyInfo { database, key: key.clone(), expires_at_ms }, sink)?
                }
                (None, _) => sink(subject.unsupported_type(&name))?,
                (Some(kind), []) => small.push((key, kind, expires_at_ms)),
                (Some(Kind::String), [Reply::Int(length)]) => {
                    let bytes = usize::try_from(*length).unwrap_or_default();
                    if bytes > MAX_STRING_BYTES {
                        let why =
                            format!("skipped: its value has {bytes} bytes (the limit is {MAX_STRING_BYTES})");
                        sink(subject.skipped(&why))?;
                        continue;
                    }
                    if bytes > MAX_VALUE_BYTES {
                        self.collection(key, Kind::Ranges, expires_at_ms, sink)?;
                        continue;
                    }
                    strings.push(PendingString { key: key.clone(), expires_at_ms, bytes });
                    if strings.iter().map(|string| string.bytes).sum::<usize>() >= PIPELINE_BYTES {
                        self.strings(std::mem::take(&mut strings), sink)?;
                    }
                }
                (Some(kind), _) => self.collection(key, kind, expires_at_ms, sink)?,
            }
        }
        self.small_values(&small, sink)?;
        self.strings(strings, sink)
    }

    /// Reads keys one by one, after their first requests were sent together.
    fn small_values(
        &mut self,
        keys: &[(&Bytes, Kind, Option<u64>)],
        sink: &mut Sink<'_>,
    ) -> Result<(), Failure> {
        let read = match self.prefetch(keys) {
            Err(RequestError::Connection(failure)) => Err(failure),
            // The key that is too long is reported when it is read alone.
            Ok(()) | Err(RequestError::TooLong) => keys
                .iter()
                .try_for_each(|&(key, kind, expires_at_ms)| self.collection(key, kind, expires_at_ms, sink)),
        };
        self.prefetched.clear();
        read
    }

    /// Requests the first part of each key, and then what that part shows to be needed too.
    fn prefetch(&mut self, keys: &[(&Bytes, Kind, Option<u64>)]) -> Result<(), RequestError> {
        let first: Vec<Vec<Bytes>> =
            keys.iter().filter_map(|&(key, kind, _)| Pages::of(key.clone(), kind).request()).collect();
        let replies = self.server.send_all(&first)?;
        let mut second = Vec::new();
        for (&(key, kind, _), reply) in keys.iter().zip(&replies) {
            let part = || Pages::of(key.clone(), kind).process_reply(reply.clone()).ok().flatten();
            match kind {
                Kind::Stream => second.extend(groups::requests(key)),
                Kind::Hash if self.has_expiring_fields => {
                    second.extend(part().and_then(|part| expiries_request(key, &part)))
                }
                Kind::Set
                    if self.has_expiring_members
                        && let Some(Content::Set(members)) = part() =>
                {
                    second.push(member_expiries_request(key, &members))
                }
                Kind::Document if matches!(reply, Reply::Bulk(text) if dumps::may_lack_digits(text)) => {
                    second.push(dumps::request(key))
                }
                _ => {}
            }
        }
        self.prefetched.extend(first.into_iter().zip(replies));
        let replies = self.server.send_all(&second)?;
        self.prefetched.extend(second.into_iter().zip(replies));
        Ok(())
    }

    fn strings(&mut self, strings: Vec<PendingString>, sink: &mut Sink<'_>) -> Result<(), Failure> {
        let mut pages: Vec<Pages> =
            strings.iter().map(|string| Pages::of(string.key.clone(), Kind::String)).collect();
        let requests: Vec<Vec<Bytes>> = pages.iter().filter_map(Pages::request).collect();
        let replies = self.server.send_all(&requests).map_err(|request_error| match request_error {
            RequestError::Connection(failure) => failure,
            RequestError::TooLong => {
                Failure::bad_input("a string grew while it was read; run the import again")
            }
        })?;
        for ((string, pages), reply) in strings.into_iter().zip(&mut pages).zip(replies) {
            let PendingString { key, expires_at_ms, .. } = string;
            let owner = KeyInfo { database: self.server.database(), key, expires_at_ms };
            match pages.process_reply(reply) {
                // The string has become long meanwhile.
                Ok(None) if pages.request().is_some() => {
                    self.collection(&owner.key, Kind::Ranges, expires_at_ms, sink)?
                }
                Ok(None) => {}
                Ok(Some(content)) => sink(owner.part(1, content))?,
                Err(why) => sink(read_error(&owner, "its value", &why))?,
            }
        }
        Ok(())
    }

    fn collection(
        &mut self,
        key: &Bytes,
        kind: Kind,
        expires_at_ms: Option<u64>,
        sink: &mut Sink<'_>,
    ) -> Result<(), Failure> {
        let owner = KeyInfo { database: self.server.database(), key: key.clone(), expires_at_ms };
        if !self.detects_changes {
            return self.parts(&owner, kind, sink).map(drop);
        }
        let mut first = DefaultHasher::new();
        let requests = self.parts(&owner, kind, &mut |found| {
            hash_elements(&found, &mut first);
            sink(found)
        })?;
        // The groups and counters of a stream must not be ahead of its entries.
        if requests.is_none_or(|requests| requests == 1 && kind != Kind::Stream) {
            return Ok(());
        }
        let mut second = DefaultHasher::new();
        let requests = self.parts(&owner, kind, &mut |found| {
            hash_elements(&found, &mut second);
            Ok(())
        })?;
        if requests.is_some() && first.finish() == second.finish() { Ok(()) } else { self.dump(&owner, sink) }
    }

    /// Replaces the parts of a key that has changed with those of one moment.
    fn dump(&mut self, owner: &KeyInfo, sink: &mut Sink<'_>) -> Result<(), Failure> {
        let Ok(items) = self.decoded_dump(owner)? else {
            let why = "skipped: it changed while it was read, and DUMP cannot copy it; stop its writers and import again, or use `quartet migrate`";
            return sink(owner.subject().incomplete(Exit::Rejected, why));
        };
        if items.is_empty() {
            return sink(owner.subject().incomplete(Exit::Done, "deleted while it was read"));
        }
        sink(
            owner.subject().incomplete(Exit::Done, "changed while it was read, so it was read again at once"),
        )?;
        items.into_iter().try_for_each(sink)
    }

    /// Emits the parts of a key. Returns the number of requests for its elements, or `None` if the
    /// key is incomplete.
    fn parts(&mut self, owner: &KeyInfo, kind: Kind, sink: &mut Sink<'_>) -> Result<Option<u64>, Failure> {
        let key = &owner.key;
        let mut pages = Pages::of(key.clone(), kind);
        let mut number = 0;
        let mut requests = 0;
        let mut expiring_members = 0;
        while let Some(request) = pages.request() {
            requests += 1;
            let reply = match self.try_send(request) {
                Ok(reply) => reply,
                Err(RequestError::Connection(failure)) => return Err(failure),
                Err(RequestError::TooLong) => {
                    let why = "skipped: an element is too long to read; import an RDB file instead";
                    return sink(owner.subject().incomplete(Exit::Rejected, why)).map(|()| None);
                }
            };
            let content = match pages.process_reply(reply) {
                Ok(Some(Content::Document(text))) if dumps::may_lack_digits(&text) => {
                    return self.exact_document(owner, text, sink).map(|()| Some(requests));
                }
                Ok(Some(Content::Set(members))) if self.has_expiring_members => {
                    match self.lasting_members(key, members, &mut expiring_members)? {
                        Ok(lasting) if lasting.is_empty() => continue,
                        Ok(lasting) => Content::Set(lasting),
                        Err(why) => {
                            return sink(read_error(owner, "the expiries of its members", &why))
                                .map(|()| None);
                        }
                    }
                }
                Ok(Some(content)) => content,
                Ok(None) => continue,
                Err(why) => return sink(read_error(owner, "its value", &why)).map(|()| None),
            };
            let expiries = expiries(key, &content, |request| self.query_field_expiries(request));
            number += 1;
            sink(owner.part(number, content))?;
            match expiries {
                Ok(None) => {}
                Ok(Some(expiries)) => {
                    number += 1;
                    sink(owner.part(number, expiries))?;
                }
                Err(ReadError::Failed(failure)) => return Err(failure),
                Err(ReadError::Rejected(why)) => {
                    return sink(read_error(owner, "the expiries of its fields", &why)).map(|()| None);
                }
            }
        }
        if expiring_members > 0 {
            sink(rdb::expiring_members(owner.subject(), expiring_members))?;
        }
        if kind != Kind::Stream {
            return Ok(Some(requests));
        }
        let state = match groups::read(key, &mut |request| self.send(request)) {
            Ok(state) => state,
            Err(ReadError::Failed(failure)) => return Err(failure),
            Err(ReadError::Rejected(why)) => {
                return sink(read_error(owner, "its consumer groups and last ID", &why)).map(|()| None);
            }
        };
        for content in state.contents {
            number += 1;
            sink(owner.part(number, content))?;
        }
        if state.has_producers {
            sink(owner.subject().has_producers())?;
        }
        Ok(Some(requests))
    }

    /// Removes the members that expire, and counts them. The inner error is the server's.
    fn lasting_members(
        &mut self,
        key: &Bytes,
        members: Vec<Bytes>,
        expiring: &mut u64,
    ) -> Result<Result<Vec<Bytes>, String>, Failure> {
        let request = member_expiries_request(key, &members);
        let times = match self.send(request)? {
            Reply::Array(times) if times.len() == members.len() => times,
            // A node of Quartet gives the second error.
            Reply::Error(text) if is_unknown_command(&text) || text.starts_with("ERR not supported") => {
                self.has_expiring_members = false;
                return Ok(Ok(members));
            }
            Reply::Error(text) => return Ok(Err(text)),
            _ => return Ok(Err("unexpected reply to SPEXPIRETIME".to_owned())),
        };
        *expiring += times.iter().filter(|time| matches!(time, Reply::Int(0..))).count() as u64;
        // A member that has been removed since it was read has -2, and must not become permanent.
        let lasting = members.into_iter().zip(times).filter(|(_, time)| *time == Reply::Int(-1));
        Ok(Ok(lasting.map(|(member, _)| member).collect()))
    }

    /// Sends `DUMP`, and decodes the reply. The inner error says why that has failed.
    fn decoded_dump(&mut self, owner: &KeyInfo) -> Result<Result<Vec<ImportItem>, String>, Failure> {
        match self.try_send(dumps::request(&owner.key)) {
            Ok(reply) => Ok(dumps::decode(reply, owner)),
            Err(RequestError::TooLong) => Ok(Err("its DUMP is too long".to_owned())),
            Err(RequestError::Connection(failure)) => Err(failure),
        }
    }

    /// Emits a document with all digits of its floats, given the reply to `JSON.GET`.
    fn exact_document(
        &mut self,
        owner: &KeyInfo,
        printed: Bytes,
        sink: &mut Sink<'_>,
    ) -> Result<(), Failure> {
        let why = match self.decoded_dump(owner)?.as_deref() {
            Ok([]) => return Ok(()),
            Ok([.., ImportItem::Part(Part { content: Content::Document(exact), .. })]) => {
                // Otherwise the document has changed, and a comparison must find a difference.
                let is_usable = self.detects_changes || dumps::is_printed_form(&printed, exact);
                return sink(
                    owner.part(1, Content::Document(if is_usable { exact.clone() } else { printed })),
                );
            }
            Ok([.., ImportItem::Issue(_)]) => "Quartet cannot decode its DUMP, or it is too large".to_owned(),
            Ok(_) => "it has changed its type".to_owned(),
            Err(why) => why.clone(),
        };
        sink(owner.part(1, Content::Document(printed)))?;
        sink(owner.subject().skipped(&format!(
            "imported without the digits that JSON.GET may omit from the floats of an array, which need DUMP ({why})"
        )))
    }

    /// Emits a bitmap of Redis 8.12 as a string. The commands for strings reject it.
    fn bitmap(&mut self, owner: &KeyInfo, sink: &mut Sink<'_>) -> Result<(), Failure> {
        let summary = dumps::bit_summary_requests(&owner.key);
        let before = self.server.send_all(&summary)?;
        let items = match self.decoded_dump(owner)? {
            Ok(items) => items,
            Err(why) => return sink(read_error(owner, "its value", &why)),
        };
        let is_decoded = matches!(items.last(), Some(ImportItem::Part(_)));
        if is_decoded
            && !before.iter().any(Reply::is_error)
            && before != dumps::bit_summary(&items)
            && before == self.server.send_all(&summary)?
        {
            return sink(read_error(owner, "its value", "DUMP has other bits than BITCOUNT and BITPOS"));
        }
        items.into_iter().try_for_each(sink)
    }

    /// Queries field expiries, unless the server has already rejected the command as unknown.
    fn query_field_expiries(&mut self, request: Vec<Bytes>) -> Result<Reply, Failure> {
        if !self.has_expiring_fields {
            return Ok(Reply::Nil);
        }
        let reply = self.send(request)?;
        self.has_expiring_fields = !matches!(&reply, Reply::Error(text) if is_unknown_command(text));
        Ok(reply)
    }
}

/// Adds the elements of a part to a hash that does not depend on where the parts end.
fn hash_elements(found: &ImportItem, hasher: &mut DefaultHasher) {
    let ImportItem::Part(part) = found else { return };
    match &part.content {
        Content::String(value) | Content::Document(value) => value.hash(hasher),
        Content::List(all) | Content::Set(all) => Hash::hash_slice(all, hasher),
        Content::Hash(all) => Hash::hash_slice(all, hasher),
        Content::Stream(all) => Hash::hash_slice(all, hasher),
        Content::Ranges(all) => Hash::hash_slice(all, hasher),
        Content::SortedSet(all) => {
            for (member, score) in all {
                (member, score.get().to_bits()).hash(hasher);
            }
        }
        // Idle times differ in each read, and these parts depend on the ends of the others.
        Content::Groups(_) | Content::Counters(_) | Content::Expiries(_) => {}
    }
}

fn member_expiries_request(key: &Bytes, members: &[Bytes]) -> Vec<Bytes> {
    [&words(&[b"SPEXPIRETIME", key, b"MEMBERS", members.len().to_string().as_bytes()])[..], members].concat()
}

/// Whether a reply shows that a command is missing or denied, and not just that it has failed now.
fn is_unavailable(reply: &Reply) -> bool {
    matches!(reply, Reply::Error(text) if text.starts_with("ERR") || text.starts_with("NOPERM"))
}

/// Whether a SELECT error means that the database does not exist.
fn is_beyond_last_database(error: &str) -> bool {
    ["ERR DB index", "ERR invalid DB index", "ERR SELECT is not allowed"]
        .iter()
        .any(|text| error.starts_with(text))
}

/// The issue for a part of a key that the server did not return.
fn read_error(owner: &KeyInfo, what: &str, error: &str) -> ImportItem {
    let next = match error {
        _ if error.starts_with("NOPERM") => "grant the user this command, and import again",
        _ if error.starts_with("WRONGTYPE") => "it changed while it was read, so import again",
        _ => "import again, or from an RDB file",
    };
    owner.subject().incomplete(
        Exit::Rejected,
        &format!("{what} could not be read ({error}), so the key was skipped; {next}"),
    )
}

/// Parses a SCAN reply into the next cursor and the keys.
pub(crate) fn page(reply: Reply) -> Result<(Bytes, Vec<Bytes>), Failure> {
    let read = match reply {
        Reply::Error(text) => {
            return Err(Failure::new(Exit::Rejected, format!("the source server rejected SCAN: {text}")));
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
    use bytes::BytesMut;
    use proto::resp::{RequestDecoder, Version, encode};
    use std::io::{Read, Write};
    use std::net::TcpListener;

    fn texts(words: &[&'static str]) -> Reply {
        Reply::Array(words.iter().map(|word| Reply::bulk(*word)).collect())
    }

    /// The replies of a server with a string, a hash and a module value. It supports field expiry,
    /// but not PEXPIRETIME.
    fn reply_to(request: &str) -> Reply {
        let page = |words| Reply::Array(vec![Reply::bulk("0"), texts(words)]);
        match request {
            "AUTH sesame" | "SELECT 2" => Reply::OK,
            "SCAN 0 COUNT 512" => page(&["s", "gone", "h", "x"]),
            "TYPE s" => Reply::Status("string".to_owned()),
            "TYPE h" => Reply::Status("hash".to_owned()),
            "TYPE x" => Reply::Status("MBbloom--".to_owned()),
            "TYPE gone" => Reply::Status("none".to_owned()),
            "PTTL h" => Reply::Int(60_000),
            "PTTL gone" => Reply::Int(-2),
            "PTTL s" | "PTTL x" => Reply::Int(-1),
            "STRLEN s" => Reply::Int(1),
            "STRLEN gone" => Reply::Int(0),
            "GET s" => Reply::bulk("v"),
            "HSCAN h 0 COUNT 256" => page(&["name", "ann", "code", "123"]),
            "HPEXPIRETIME h FIELDS 2 name code" => Reply::Array(vec![Reply::Int(-1), Reply::Int(5_000)]),
            _ => Reply::error(format!("ERR unknown command {request}")),
        }
    }

    /// The replies of `reply_to`, but with PEXPIRETIME as in Redis 7.0 and later.
    fn reply_with_times(request: &str) -> Reply {
        match request {
            "PEXPIRETIME h" => Reply::Int(4_102_444_800_000),
            "PEXPIRETIME gone" => Reply::Int(-2),
            "PEXPIRETIME s" | "PEXPIRETIME x" => Reply::Int(-1),
            _ if request.starts_with("PTTL") => panic!("{request}"),
            _ => reply_to(request),
        }
    }

    /// Reads the parts and issues from a server that returns these replies.
    fn read(reply_to: fn(&str) -> Reply) -> (Vec<Part>, Vec<String>) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let at = listener.local_addr().unwrap().to_string();
        let server = std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let mut inbox = BytesMut::new();
            let mut decoder = RequestDecoder::default();
            let mut buffer = [0; 512];
            while let Ok(count @ 1..) = stream.read(&mut buffer) {
                inbox.extend_from_slice(&buffer[..count]);
                let mut out = BytesMut::new();
                while let Some(words) = decoder.decode(&mut inbox).unwrap() {
                    let words: Vec<_> = words.iter().map(|word| String::from_utf8_lossy(word)).collect();
                    encode(&reply_to(&words.join(" ")), Version::Resp2, &mut out);
                }
                stream.write_all(&out).unwrap();
            }
        });
        let address =
            Address { at, user: None, password: Some("sesame".to_owned()), database: Some(2), tls: None };
        let mut live = LiveSource::open(&address, Duration::from_secs(30)).unwrap();
        assert_eq!(live.cluster().unwrap(), None, "Redis is not a Quartet node");
        let mut parts = Vec::new();
        let mut issues = Vec::new();
        live.read(&mut |found| {
            match found {
                ImportItem::Part(part) => parts.push(part),
                ImportItem::Library(source) => panic!("{source:?}"),
                ImportItem::Issue(issue) => issues.push(issue.text),
            }
            Ok(())
        })
        .unwrap();
        drop(live);
        server.join().unwrap();
        (parts, issues)
    }

    #[test]
    fn a_running_server_is_read_with_the_expiries_of_fields() {
        let (parts, issues) = read(reply_to);
        let [hash, expiries, string] = &parts[..] else { panic!("{parts:?}") };
        assert_eq!(
            hash.content,
            Content::Hash(vec![("name".into(), "ann".into()), ("code".into(), "123".into())])
        );
        assert_eq!(expiries.content, Content::Expiries(vec![("code".into(), 5_000)]));
        assert!(hash.expires_at_ms.is_some_and(|at| at > now_ms() && at <= now_ms() + 60_000));
        assert_eq!((&string.content, string.expires_at_ms), (&Content::String("v".into()), None));
        assert_eq!(issues.len(), 1, "{issues:?}");
        assert!(issues[0].contains("type MBbloom--"));
    }

    #[test]
    fn a_document_is_read_in_normal_text() {
        let (parts, issues) = read(|request| match request {
            "TYPE x" => Reply::Status("ReJSON-RL".to_owned()),
            "JSON.GET x" => Reply::bulk(r#"{"a": 1E2}"#),
            _ => reply_to(request),
        });
        assert!(
            parts.iter().any(|part| part.content == Content::Document(r#"{"a":100.0}"#.into())),
            "{parts:?}"
        );
        assert_eq!(issues, [""; 0]);
    }

    #[test]
    fn expiries_of_fields_that_the_user_may_not_read_are_listed() {
        let (parts, issues) = read(|request| {
            if request.starts_with("HPEXPIRETIME") {
                Reply::error("NOPERM no permission")
            } else {
                reply_to(request)
            }
        });
        assert_eq!(parts.len(), 2, "{parts:?}");
        assert!(issues[0].starts_with("\"h\" in database 2: the expiries of its fields"), "{issues:?}");
    }

    fn payload(value: &[u8]) -> Reply {
        Reply::bulk([value, b"\x11\0", &[0; 8]].concat())
    }

    /// The content of the key `x`, and the issues.
    fn read_x(reply_to: fn(&str) -> Reply) -> (Vec<Content>, Vec<String>) {
        let (parts, issues) = read(reply_to);
        (parts.into_iter().filter(|part| part.key == "x").map(|part| part.content).collect(), issues)
    }

    fn with_short_float(request: &str) -> Reply {
        match request {
            "TYPE x" => Reply::Status("ReJSON-RL".to_owned()),
            "JSON.GET x" => Reply::bulk("[250.3]"),
            "DUMP x" => payload(b"\x07\x81\x45\xe2\x52\x38\xdf\x91\x2c\x04\x05\x05\xd8\x54\x42\xd2\x5b\0"),
            _ => reply_to(request),
        }
    }

    #[test]
    fn a_document_gets_its_exact_floats_or_is_listed() {
        assert_eq!(read_x(with_short_float), (vec![Content::Document("[250.25]".into())], Vec::new()));
        let (contents, issues) = read_x(|request| match request {
            "DUMP x" => Reply::error("NOPERM no permission"),
            _ => with_short_float(request),
        });
        assert_eq!(contents, [Content::Document("[250.3]".into())]);
        assert!(
            issues[0].contains("imported without the digits") && issues[0].contains("NOPERM"),
            "{issues:?}"
        );
    }

    #[test]
    fn the_members_of_a_set_that_expire_are_left_out_and_listed() {
        let (contents, issues) = read_x(|request| match request {
            "TYPE x" => Reply::Status("set".to_owned()),
            "SSCAN x 0 COUNT 256" => Reply::Array(vec![Reply::bulk("0"), texts(&["a", "b", "gone"])]),
            "SPEXPIRETIME x MEMBERS 3 a b gone" => Reply::Array([-1, 5_000, -2].map(Reply::Int).into()),
            _ => reply_to(request),
        });
        assert_eq!(contents, [Content::Set(vec!["a".into()])]);
        assert!(issues[0].contains("skipped 1 members that expire"), "{issues:?}");
    }

    fn with_bitmap(request: &str) -> Reply {
        match request {
            "TYPE x" => Reply::Status("bitmap".to_owned()),
            "BITCOUNT x" => Reply::Int(1),
            "BITPOS x 1" => Reply::Int(9),
            "DUMP x" => payload(
                b"\x21\x03\x1e\x01\0\0\0\0\0\0\0\0\0\0\0\x3a\x30\0\0\x01\0\0\0\0\0\0\0\x10\0\0\0\x09\0",
            ),
            _ => reply_to(request),
        }
    }

    #[test]
    fn a_bitmap_is_read_as_a_string_if_the_bit_commands_agree() {
        assert_eq!(read_x(with_bitmap), (vec![Content::String("\0\x40\0".into())], Vec::new()));
        let (contents, issues) =
            read_x(|request| if request == "BITPOS x 1" { Reply::Int(14) } else { with_bitmap(request) });
        assert!(contents.is_empty() && issues[0].contains("other bits"), "{issues:?}");
    }

    #[test]
    fn expiry_times_are_preserved_exactly() {
        let (parts, _) = read(reply_with_times);
        let times: Vec<Option<u64>> = parts.iter().map(|part| part.expires_at_ms).collect();
        assert_eq!(times, [Some(4_102_444_800_000), Some(4_102_444_800_000), None]);
    }
}
