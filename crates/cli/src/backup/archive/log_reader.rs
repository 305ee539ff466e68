//! Reads the applied entries of all shards from the nodes.
//!
//! Every node is polled, so that each keeps the entries that the reader lacks. A shard's entries
//! come from the most advanced replica that has them, so the reader continues at another one if
//! that fails.
//!
//! Invariant: the entries that it returns for a shard are consecutive, until it reports a gap.

use super::calls::{Answer, Calls};
use crate::backup::rejected;
use console::connect::access::Access;
use console::terminal::exit::Failure;
use proto::archive::{LogPosition, LogReply};
use proto::entry_run::count_awaited;
use proto::hlc::Timestamp;
use proto::ids::ShardId;
use server::backup::archive::ObjectBuilder;
use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, Instant};

/// A shard's next entry is lost if the replicas that reply have lacked it for this long. Until
/// then, one that has it may return.
const LOST_AFTER: Duration = Duration::from_secs(15);

/// The reader is behind if a replica has entries that are this many milliseconds newer than its
/// own.
const BEHIND_MS: u64 = 100;

/// How far the reader has come in a shard.
#[derive(Debug)]
struct Cursor {
    position: LogPosition,
    safe_time: Timestamp,
    /// The node from which to read next.
    source: u64,
    lacking_since: Option<Instant>,
}

/// The result of one poll.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Polled {
    /// A replica has further entries.
    Behind,
    CaughtUp,
    /// No replica has the next entry of this shard.
    Gap(ShardId),
    /// Why some shard cannot be read at the moment.
    Stalled(String),
}

pub(super) struct LogReader {
    /// Each call remembers the positions after which it has asked for entries.
    calls: Calls<Vec<LogPosition>>,
    pub(super) cluster: String,
    id: u64,
    /// Empty until the reader has started.
    cursors: Vec<Cursor>,
    metadata: (u64, String),
    /// The latest cluster time that a node has reported.
    pub(super) now: Timestamp,
    /// No entry that the reader has returned is a client's write after this time.
    pub(super) written_at: Timestamp,
}

impl LogReader {
    /// Fails if no node accepts the archiver.
    pub(super) fn connect(access: &Access) -> Result<LogReader, Failure> {
        let calls = Calls::connect(access)?;
        let mut reader = LogReader {
            cluster: calls.cluster().to_owned(),
            calls,
            id: RandomState::new().hash_one(0),
            cursors: Vec::new(),
            metadata: Default::default(),
            now: Timestamp::ZERO,
            written_at: Timestamp::ZERO,
        };
        if reader.call(Timestamp::ZERO, false).is_empty() {
            return Err(rejected(format!("no node accepts the archiver: {}", reader.reason())));
        }
        Ok(reader)
    }

    /// The index up to which each shard was read. It is empty before the start.
    pub(super) fn indexes(&self) -> Vec<u64> {
        self.cursors.iter().map(|cursor| cursor.position.index.0).collect()
    }

    /// The lowest safe time of a shard.
    pub(super) fn restorable(&self) -> Timestamp {
        self.cursors.iter().map(|cursor| cursor.safe_time).min().unwrap_or_default()
    }

    /// Forgets its positions, after entries were lost.
    pub(super) fn reset(&mut self) {
        self.cursors.clear();
    }

    /// Starts at the most advanced replica of each shard.
    ///
    /// # Errors
    /// Why some shard has no replica that replies.
    pub(super) fn start(&mut self, reported: Timestamp) -> Result<(), String> {
        self.calls.list_members()?;
        // The nodes keep only the entries that they apply after the first call.
        self.call(reported, false);
        let replies = self.call(reported, false);
        let count = replies.first().map_or(1, |(_, reply)| reply.shard_count);
        let cursor = |shard: u32| {
            let replicas =
                replies.iter().flat_map(|(node, reply)| reply.shards.iter().map(|log| (log, *node)));
            let (position, source) = replicas
                .filter(|(log, _)| log.shard.0 == shard)
                .map(|(log, node)| (log.applied, node))
                .max()?;
            Some(Cursor { position, safe_time: Timestamp::ZERO, source, lacking_since: None })
        };
        let cursors = (0..count).map(cursor).collect::<Option<_>>();
        self.cursors =
            cursors.ok_or_else(|| format!("some shard has no replica that replies: {}", self.reason()))?;
        Ok(())
    }

    /// Adds the next entries and changes of the metadata to an object. The nodes learn the
    /// restorable time that was `reported`.
    pub(super) fn poll(
        &mut self,
        object: &mut ObjectBuilder,
        reported: Timestamp,
        wants_time: bool,
    ) -> Polled {
        let before = self.now;
        let mut replies = self.call(reported, wants_time);
        let mut polled = Polled::CaughtUp;
        for (_, reply) in &mut replies {
            if let Some(json) = reply.metadata.take().filter(|_| reply.metadata_index >= self.metadata.0) {
                if json != self.metadata.1 {
                    object.add_metadata(before.min(reply.now)..reply.now, json.clone());
                }
                self.metadata = (reply.metadata_index, json);
            }
        }
        let reason = self.calls.list_members().err().unwrap_or_else(|| self.reason());
        for (cursor, shard) in self.cursors.iter_mut().zip((0..).map(ShardId)) {
            let replicas = replies.iter().filter_map(|(node, reply)| {
                Some((&reply.shards[reply.shards.binary_search_by_key(&shard, |log| log.shard).ok()?], *node))
            });
            let continuing =
                replicas.clone().filter_map(|(log, node)| Some((log.applied, node, log.page.as_ref()?)));
            let Some((applied, best, _)) =
                continuing.clone().max_by_key(|(applied, node, _)| (*applied, *node == cursor.source))
            else {
                let since = replicas
                    .count()
                    .checked_sub(1)
                    .map(|_| *cursor.lacking_since.get_or_insert_with(Instant::now));
                if since.is_some_and(|since| since.elapsed() >= LOST_AFTER) {
                    return Polled::Gap(shard);
                }
                if !self.calls.expects_reply() {
                    polled =
                        Polled::Stalled(format!("no replica of shard {shard} has its next entry: {reason}"));
                }
                continue;
            };
            if let Some((_, _, page)) = continuing.max_by_key(|(_, _, page)| (page.end, page.safe_time)) {
                object.add(shard, page);
                if page.entries.iter().any(|data| !data.is_empty() && count_awaited(data) > 0) {
                    self.written_at = self.written_at.max(page.end.last);
                }
                cursor.position = page.end;
                cursor.safe_time = cursor.safe_time.max(page.safe_time);
            }
            // Replicas differ by a few entries under load, which is no reason to poll again at
            // once.
            let is_behind = applied.last.wall_ms() > cursor.position.last.wall_ms() + BEHIND_MS;
            if is_behind && polled == Polled::CaughtUp {
                polled = Polled::Behind;
            }
            cursor.source = best;
            cursor.lacking_since = None;
        }
        polled
    }

    /// Ends its leases.
    pub(super) fn leave(&mut self) {
        let id = self.id.to_string();
        self.calls.notify(&["QUARTET", "BACKUP", "LEAVE", &id].map(str::as_bytes));
    }

    fn reason(&self) -> String {
        self.calls.failure().unwrap_or_else(|| "the nodes have dropped it".to_owned())
    }

    /// The replies of the nodes to `QUARTET BACKUP LOG`.
    fn call(&mut self, reported: Timestamp, wants_time: bool) -> Vec<(u64, LogReply)> {
        let head = [self.id, reported.0, wants_time.into(), self.metadata.0];
        let positions: Vec<LogPosition> = self.cursors.iter().map(|cursor| cursor.position).collect();
        let answers = self.calls.round(&positions, |node| {
            let of_shard = |(shard, it): (u64, &Cursor)| {
                [shard, it.position.index.0, it.position.last.0, (it.source == node).into()]
            };
            head.into_iter().chain((0..).zip(&self.cursors).flat_map(of_shard)).collect()
        });
        let current = |Answer { node, asked, mut reply }: Answer<Vec<LogPosition>>| {
            // A late reply may begin at a position that the reader has left.
            reply.shards.retain(|log| asked.get(log.shard.0 as usize) == positions.get(log.shard.0 as usize));
            self.now = self.now.max(reply.now);
            (node, reply)
        };
        answers.into_iter().map(current).collect()
    }
}
