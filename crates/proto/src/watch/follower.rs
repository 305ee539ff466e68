//! The client's side of a watch, without I/O. The Rust client, the HTTP frontend and the simulator
//! drive it: they send [`Follower::command`] to any node, and pass the reply to
//! [`Follower::handle`]. After a failure they send the same command again.
//!
//! A listing needs no old versions. The follower takes the present position, lists the keys, takes
//! the present again, and replays the changes between the two. A key may step back to an older
//! value meanwhile. At the second position, the client's copy equals the store. It also replays
//! between the steps of a listing, so that a long one does not outlast the history.

use super::change::{Change, field};
use super::{KEY_STREAM, PREFIX_STREAM, WatchEvent};
use crate::values::glob::pattern_of_prefix;
use crate::values::reply::Reply;
use crate::values::stream_id::StreamId;
use bytes::Bytes;

/// The keys that one `SCAN` examines.
const SCAN_COUNT: &str = "2000";
/// The keys of one `DESCRIBE`.
const PAGE: usize = 128;
/// The changes of one `XRANGE`. They fit into a reply even with the largest values.
const REPLAY_PAGE: usize = 512;
/// The steps of a listing between two replays double up to this number, while a replay covers less
/// than this time and these bytes. The nodes keep more than twice as much of any changes.
const MAX_STEPS: u32 = 16;
const REPLAY_MS: u64 = 3_000;
const REPLAY_BYTES: usize = 1024 * 1024;

/// The keys to watch, as a client names them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WatchTarget {
    /// One key.
    Key(Bytes),
    /// All keys with this prefix.
    Prefix(Bytes),
}

impl WatchTarget {
    /// The target of the change stream with this name, if it is one.
    pub fn of_stream(name: &[u8]) -> Option<WatchTarget> {
        let rest = |beginning: &str| name.strip_prefix(beginning.as_bytes()).map(Bytes::copy_from_slice);
        rest(PREFIX_STREAM).map(WatchTarget::Prefix).or_else(|| rest(KEY_STREAM).map(WatchTarget::Key))
    }

    /// The name of its change stream.
    pub fn stream(&self) -> Bytes {
        match self {
            WatchTarget::Key(key) => [KEY_STREAM.as_bytes(), key].concat().into(),
            WatchTarget::Prefix(prefix) => [PREFIX_STREAM.as_bytes(), prefix].concat().into(),
        }
    }
}

/// Whether an error means that the history lacks changes after the position.
pub fn is_too_old(error: &str) -> bool {
    error.starts_with("TOOOLD")
}

#[derive(Clone, Debug)]
enum Phase {
    /// It needs the present position.
    Starting,
    /// It checks a given position.
    Resuming,
    /// It takes the next step of the listing, or needs the present for a replay.
    Listing,
    /// It replays the changes up to this position.
    Replaying(StreamId),
    Following,
}

/// What is left of a listing.
#[derive(Clone, Debug, Default)]
struct Listing {
    /// The keys to describe, before it scans from `cursor`.
    keys: Vec<Bytes>,
    cursor: Option<Bytes>,
    /// The steps since the last replay, and after how many the next one is due.
    steps: u32,
    interval: u32,
}

impl Listing {
    fn is_complete(&self) -> bool {
        self.keys.is_empty() && self.cursor.is_none()
    }

    fn needs_replay(&self) -> bool {
        self.is_complete() || self.steps >= self.interval
    }
}

/// One watch.
#[derive(Clone, Debug)]
pub struct Follower {
    target: WatchTarget,
    lists: bool,
    position: StreamId,
    phase: Phase,
    listing: Listing,
}

impl Follower {
    /// A watch from a position, or from the present. With `lists`, it lists the keys whenever it
    /// has no usable position.
    pub fn new(target: WatchTarget, after: Option<StreamId>, lists: bool) -> Follower {
        let phase = if after.is_some() { Phase::Resuming } else { Phase::Starting };
        Follower { target, lists, position: after.unwrap_or_default(), phase, listing: Listing::default() }
    }

    /// The keys that it watches.
    pub fn target(&self) -> &WatchTarget {
        &self.target
    }

    /// Whether it lists the keys when it has no usable position.
    pub fn lists(&self) -> bool {
        self.lists
    }

    /// Whether the next command waits for a change.
    pub fn blocks(&self) -> bool {
        matches!(self.phase, Phase::Following)
    }

    /// The next command. It waits for at most `block_ms`, and is safe to repeat.
    pub fn command(&self, block_ms: u64) -> Vec<Bytes> {
        let stream = self.target.stream();
        let position = Bytes::from(self.position.to_string());
        let Listing { keys, cursor, .. } = &self.listing;
        let lists = !self.listing.needs_replay();
        match (&self.phase, &self.target) {
            (Phase::Listing, _) if lists && !keys.is_empty() => {
                ["DESCRIBE@linearizable".into()].into_iter().chain(keys.iter().take(PAGE).cloned()).collect()
            }
            (Phase::Listing, WatchTarget::Prefix(prefix)) if lists && let Some(cursor) = cursor => {
                let scan = "SCAN@linearizable".into();
                let pattern = pattern_of_prefix(prefix);
                vec![scan, cursor.clone(), "MATCH".into(), pattern, "COUNT".into(), SCAN_COUNT.into()]
            }
            (Phase::Starting | Phase::Listing, _) => vec!["XINFO".into(), "STREAM".into(), stream],
            (Phase::Replaying(end), _) => {
                let first = format!("({}", self.position).into();
                let last = end.to_string().into();
                vec!["XRANGE".into(), stream, first, last, "COUNT".into(), REPLAY_PAGE.to_string().into()]
            }
            (Phase::Resuming, _) => vec!["XREAD".into(), "STREAMS".into(), stream, position],
            (Phase::Following, _) => {
                let block = block_ms.max(1).to_string().into();
                vec!["XREAD".into(), "BLOCK".into(), block, "STREAMS".into(), stream, position]
            }
        }
    }

    /// Handles the reply to [`Follower::command`]. `reached` is the position of the reply's
    /// `as_of`, if the driver knows it.
    ///
    /// # Errors
    /// The reply, if it is an error or malformed. The follower is then unchanged.
    pub fn handle(&mut self, reply: Reply, reached: Option<StreamId>) -> Result<Vec<WatchEvent>, Reply> {
        if matches!(&reply, Reply::Error(text) if self.lists && is_too_old(text)) {
            self.phase = Phase::Starting;
            return Ok(vec![WatchEvent::Reset]);
        }
        self.advance(&reply, reached).ok_or(reply)
    }

    fn advance(&mut self, reply: &Reply, reached: Option<StreamId>) -> Option<Vec<WatchEvent>> {
        let present = || StreamId::parse(field(reply, "last-generated-id")?, 0);
        match self.phase {
            Phase::Starting => Some(vec![self.start_at(present()?)]),
            Phase::Listing if self.listing.needs_replay() => {
                let end = present()?;
                let is_recent = end.ms < self.position.ms + REPLAY_MS;
                self.listing.interval = if is_recent { MAX_STEPS.min(2 * self.listing.interval) } else { 1 };
                self.phase = Phase::Replaying(end);
                self.listing.steps = 0;
                Some(Vec::new())
            }
            Phase::Listing => self.list(reply),
            Phase::Replaying(end) => self.replay(reply, end),
            Phase::Resuming | Phase::Following => self.follow(reply, reached),
        }
    }

    fn start_at(&mut self, present: StreamId) -> WatchEvent {
        let (keys, cursor) = match &self.target {
            WatchTarget::Key(key) => (vec![key.clone()], None),
            WatchTarget::Prefix(_) => (Vec::new(), Some("0".into())),
        };
        self.listing = Listing { keys, cursor, steps: 0, interval: 2 };
        self.position = present;
        self.phase = if self.lists { Phase::Listing } else { Phase::Following };
        WatchEvent::Ready((!self.lists).then_some(present))
    }

    fn list(&mut self, reply: &Reply) -> Option<Vec<WatchEvent>> {
        let events = if self.listing.keys.is_empty() {
            (self.listing.cursor, self.listing.keys) = scanned(reply)?;
            Vec::new()
        } else {
            describe(&mut self.listing.keys, reply)?
        };
        self.listing.steps += 1;
        Some(events)
    }

    fn replay(&mut self, reply: &Reply, end: StreamId) -> Option<Vec<WatchEvent>> {
        let changes = self.take(elements(reply)?)?;
        if changes.iter().filter_map(Change::value).map(Bytes::len).sum::<usize>() >= REPLAY_BYTES {
            self.listing.interval = 1;
        }
        let mut events: Vec<_> =
            changes.into_iter().map(|change| WatchEvent::Change(Change { id: None, ..change })).collect();
        if events.len() < REPLAY_PAGE {
            self.position = self.position.max(end);
            self.phase = Phase::Listing;
            if self.listing.is_complete() {
                self.phase = Phase::Following;
                events.push(WatchEvent::Synced(self.position));
            }
        }
        Some(events)
    }

    fn follow(&mut self, reply: &Reply, reached: Option<StreamId>) -> Option<Vec<WatchEvent>> {
        let entries = match reply {
            Reply::Nil | Reply::NilArray => &[],
            Reply::ByKey(streams) | Reply::Map(streams) => elements(&streams.first()?.1)?,
            streams => elements(elements(elements(streams)?.first()?)?.get(1)?)?,
        };
        let ready = (!self.blocks()).then_some(WatchEvent::Ready(Some(self.position)));
        let changes = self.take(entries)?.into_iter().map(WatchEvent::Change);
        let events: Vec<_> = ready.into_iter().chain(changes).collect();
        self.position = self.position.max(reached.unwrap_or_default());
        self.phase = Phase::Following;
        Some(if events.is_empty() { vec![WatchEvent::Progress(self.position)] } else { events })
    }

    /// Parses entries, and moves the position behind them.
    fn take(&mut self, entries: &[Reply]) -> Option<Vec<Change>> {
        let changes: Vec<Change> = entries.iter().map(Change::from_entry).collect::<Option<_>>()?;
        self.position = changes.last().and_then(|change| change.id).unwrap_or(self.position);
        Some(changes)
    }
}

fn elements(reply: &Reply) -> Option<&[Reply]> {
    if let Reply::Array(elements) = reply { Some(elements) } else { None }
}

/// The cursor, unless the scan is complete, and the keys.
fn scanned(reply: &Reply) -> Option<(Option<Bytes>, Vec<Bytes>)> {
    let [Reply::Bulk(next), Reply::Array(keys)] = elements(reply)? else { return None };
    let keys = keys.iter().map(|key| if let Reply::Bulk(key) = key { Some(key.clone()) } else { None });
    Some(((next != "0").then(|| next.clone()), keys.collect::<Option<_>>()?))
}

/// Removes one page from `keys`, and returns the events of those that exist.
fn describe(keys: &mut Vec<Bytes>, reply: &Reply) -> Option<Vec<WatchEvent>> {
    let items = elements(reply).filter(|items| items.len() == keys.len().min(PAGE))?;
    let existing = keys.iter().zip(items).filter(|(_, item)| **item != Reply::Nil);
    let events = existing.map(|(key, item)| Change::listed(key.clone(), item).map(WatchEvent::Change));
    let events = events.collect::<Option<_>>()?;
    keys.drain(..items.len());
    Some(events)
}
