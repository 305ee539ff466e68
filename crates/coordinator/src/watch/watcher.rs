//! One request that reads change streams: its position in each, and its reply.
//!
//! A request that does not block reads up to the present. A blocking one whose timeout has passed
//! does the same, so an empty reply always means that the leaders have confirmed that nothing has
//! changed. The streams of one reply all end at the same commit time, so none can starve another.

use super::probe::Span;
use super::puller::Puller;
use crate::limits::MAX_WATCH_READ_BYTES;
use proto::acl::WatchRights;
use proto::hlc::Timestamp;
use proto::limits::MAX_COLLECTION_REPLY_BYTES;
use proto::time::Mono;
use proto::values::reply::Reply;
use proto::values::stream_id::StreamId;
use proto::watch::{ChangeStream, Start, WatchQuery, position};

const FROM_THE_FUTURE: &str =
    "ERR this ID is in the future; use $, or an ID that this change stream has returned";

/// A request in progress.
#[derive(Debug)]
pub(crate) struct Watcher {
    pub(super) terms: Terms,
    pub(super) readers: Vec<Reader>,
}

/// What applies to all streams of a request.
#[derive(Debug)]
pub(crate) struct Terms {
    pub(crate) query: WatchQuery,
    pub(crate) rights: Option<WatchRights>,
    /// The present is not earlier than the time of the request's session.
    pub(crate) session: Timestamp,
    /// A position after this time is checked against the present.
    pub(crate) clock: Timestamp,
    /// Whether it still waits for a change.
    pub(crate) blocks: bool,
    /// When it arrived.
    pub(crate) began: Mono,
    /// When it stops waiting.
    pub(crate) until: Option<Mono>,
    /// The commit time at which all its streams end, once one has changes.
    pub(crate) end: Option<Timestamp>,
}

/// The progress of a request in one stream.
#[derive(Debug)]
pub(super) struct Reader {
    /// Its `start` advances.
    pub(super) stream: ChangeStream,
    pub(super) state: ReaderState,
    pub(super) span: Option<Span>,
    entries: Vec<(Timestamp, Reply)>,
    bytes: usize,
    /// Whether it has stopped at its count or size.
    is_full: bool,
    /// Whether it may begin wherever the history begins.
    begins_at_oldest: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReaderState {
    /// It needs a probe or a puller.
    Detached,
    /// It waits for the probe with this number.
    Probing(u64),
    /// It reads the puller with this number.
    Reading(u64),
    Done,
}

impl Watcher {
    pub(crate) fn new(streams: Vec<ChangeStream>, terms: Terms) -> Watcher {
        let reader = |stream: ChangeStream| Reader {
            begins_at_oldest: stream.start == Start::Oldest,
            stream,
            state: ReaderState::Detached,
            span: None,
            entries: Vec::new(),
            bytes: 0,
            is_full: false,
        };
        Watcher { terms, readers: streams.into_iter().map(reader).collect() }
    }

    pub(super) fn is_complete(&self) -> bool {
        self.readers.iter().all(|reader| reader.state == ReaderState::Done)
            || self.terms.blocks && self.readers.iter().any(|reader| !reader.entries.is_empty())
    }

    /// Cuts the streams of a complete request at a common time. Returns whether all have reached
    /// it; the others continue.
    pub(super) fn align(&mut self) -> bool {
        if self.readers.len() <= 1 {
            return true;
        }
        let last = |reader: &Reader| reader.entries.last().map(|(at, _)| *at);
        let limit = self.readers.iter().filter(|reader| reader.is_full).filter_map(last).min();
        let end = limit.or_else(|| self.readers.iter().filter_map(last).max());
        let Some(end) = end else { return true };
        self.terms.end = Some(end);
        self.terms.blocks = false;
        let mut is_aligned = true;
        for reader in &mut self.readers {
            reader.is_full &= last(reader) == Some(end);
            reader.entries.retain(|(at, _)| *at <= end);
            if reader.position() >= Some(position::after(end)) {
                reader.stream.start = Start::After(position::after(end));
                continue;
            }
            is_aligned = false;
            if reader.state == ReaderState::Done {
                reader.state = ReaderState::Detached;
            }
        }
        is_aligned
    }

    /// The time up to which the reply has all changes of all streams, and the newest time that it
    /// reflects.
    pub(super) fn times(&self) -> (Timestamp, Timestamp) {
        let time = |reader: &Reader| reader.position().map_or(Timestamp::ZERO, position::complete_time);
        // The position of a reader that has returned nothing may be unchecked.
        let is_checked = |reader: &&Reader| reader.state == ReaderState::Done || !reader.entries.is_empty();
        let newest =
            self.readers.iter().filter(is_checked).filter_map(Reader::position).map(position::time_of).max();
        (self.readers.iter().map(time).min().unwrap_or_default(), newest.unwrap_or_default())
    }

    pub(super) fn into_reply(self) -> Reply {
        let readers = self.readers.into_iter();
        match self.terms.query {
            WatchQuery::Read { .. } => {
                let streams: Vec<_> = readers
                    .filter(|reader| !reader.entries.is_empty())
                    .map(|reader| {
                        (
                            Reply::Bulk(reader.stream.name.clone()),
                            Reply::Array(reader.into_entries().collect()),
                        )
                    })
                    .collect();
                if streams.is_empty() { Reply::NilArray } else { Reply::ByKey(streams) }
            }
            WatchQuery::Range { .. } => Reply::Array(readers.flat_map(Reader::into_entries).collect()),
            WatchQuery::Info => readers.filter_map(|reader| reader.span).next().map_or(Reply::Nil, info),
        }
    }
}

/// The reply of `XINFO STREAM`. The history is spread over shards, so there are no counts.
fn info(span: Span) -> Reply {
    let id = |time| Reply::bulk(position::after(time).to_string());
    let fields = [
        ("length", Reply::Int(0)),
        ("radix-tree-keys", Reply::Int(0)),
        ("radix-tree-nodes", Reply::Int(0)),
        ("last-generated-id", id(span.present)),
        ("max-deleted-entry-id", id(span.oldest)),
        ("entries-added", Reply::Int(0)),
        ("recorded-first-entry-id", Reply::bulk(StreamId::ZERO.to_string())),
        ("groups", Reply::Int(0)),
        ("first-entry", Reply::Nil),
        ("last-entry", Reply::Nil),
    ];
    Reply::Map(fields.map(|(name, value)| (Reply::bulk(name), value)).into())
}

impl Reader {
    pub(super) fn position(&self) -> Option<StreamId> {
        if let Start::After(position) = self.stream.start { Some(position) } else { None }
    }

    fn into_entries(self) -> impl Iterator<Item = Reply> {
        self.entries.into_iter().map(|(_, entry)| entry)
    }

    /// Whether its position may be one that no shard has reached.
    pub(super) fn may_be_in_future(&self, terms: &Terms) -> bool {
        self.position().is_some_and(|position| position::time_of(position) > terms.clock)
    }

    /// Whether it can continue although the history begins after this time.
    pub(super) fn survives_gap(&mut self, complete_after: Timestamp) -> bool {
        let oldest = position::after(complete_after);
        if self.begins_at_oldest && self.entries.is_empty() && self.position() < Some(oldest) {
            self.stream.start = Start::After(oldest);
        }
        self.position() >= Some(oldest)
    }

    /// Takes the result of a probe.
    pub(super) fn probed(&mut self, span: Span, terms: &Terms) -> Result<(), Reply> {
        let span = Span { present: span.present.max(terms.session), ..span };
        let position = match self.stream.start {
            Start::After(position) => position,
            Start::Present => position::after(span.present),
            Start::Oldest => position::after(span.oldest),
        };
        if position::time_of(position) > span.present.max(terms.clock) {
            return Err(Reply::error(FROM_THE_FUTURE));
        }
        self.stream.start = Start::After(position);
        self.span = Some(span);
        self.state = ReaderState::Detached;
        Ok(())
    }

    /// The time that the puller must reach, apart from changes.
    pub(super) fn awaited_time(&self, terms: &Terms) -> Timestamp {
        let position = self.position().map(position::complete_time);
        position.max(self.span.map(|span| span.present)).max(terms.end).unwrap_or_default()
    }

    /// Takes the puller's changes after its position. Returns whether it needs no more.
    pub(super) fn read(&mut self, puller: &Puller, terms: &Terms) -> Result<bool, Reply> {
        let Some(mut position) = self.position() else { return Ok(false) };
        let (count, last, max_bytes) = match terms.query {
            WatchQuery::Read { count } => {
                (count, terms.end.map_or(StreamId::MAX, position::after), MAX_WATCH_READ_BYTES)
            }
            WatchQuery::Range { count, last } => (count, last, usize::MAX),
            WatchQuery::Info => return Ok(puller.up_to() >= self.awaited_time(terms)),
        };
        let mut is_full = count == 0;
        for merged in puller.after(position).take_while(|merged| merged.id <= last) {
            if is_full {
                break;
            }
            if self.bytes > MAX_COLLECTION_REPLY_BYTES && position::ends_time(position) {
                return Err(Reply::error(format!(
                    "ERR these changes have more than {MAX_COLLECTION_REPLY_BYTES} bytes; use a smaller COUNT"
                )));
            }
            if let Some(entry) = merged.entry_for(terms.rights.as_ref()) {
                self.entries.push((merged.change.at, entry));
                self.bytes += merged.change.weight_bytes();
            }
            position = merged.id;
            is_full = position::ends_time(position)
                && (self.entries.len() as u64 >= count || self.bytes >= max_bytes);
        }
        if !is_full {
            position = position.max(position::after(puller.up_to()).min(last));
        }
        self.stream.start = Start::After(position);
        self.is_full = is_full;
        Ok(is_full || position >= last || !terms.blocks && puller.up_to() >= self.awaited_time(terms))
    }
}
