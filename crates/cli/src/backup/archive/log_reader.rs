//! Reads the applied entries of all shards from the nodes.
//!
//! Every node is polled, so that each keeps the entries that the reader lacks. A shard's entries
//! come from the most advanced replica that has them, so the reader continues at another one if
//! that fails.
//!
//! Invariant: the entries that it returns for a shard are consecutive, until it reports a gap.

use super::base::BaseJob;
use super::calls::{Answer, Calls};
use super::cluster::{Cluster, CopyBase, Polled, Times};
use super::lead_notes::ReportedLeads;
use crate::backup::fault::{Fault, Kind};
use console::connect::access::Access;
use console::terminal::exit::Failure;
use proto::hlc::Timestamp;
use proto::ids::ShardId;
use proto::log::compound_entry::count_awaited;
use proto::status::archive::{LogPosition, LogReply};
use server::backup::archive::ObjectBuilder;
use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, Instant};

/// A shard's next entry is lost if the replicas that reply have lacked it for this long. Until
/// then, one that has it may return.
const LOST_AFTER: Duration = Duration::from_secs(15);

/// The reader is behind if a replica has entries that are this many milliseconds newer than its
/// own.
const BEHIND_MS: u64 = 100;
/// The cluster is busy if one poll returns this many bytes.
const BUSY_BYTES: usize = 256 * 1024;

/// How far the reader has come in a shard.
#[derive(Debug)]
struct Cursor {
    position: LogPosition,
    safe_time: Timestamp,
    /// The node from which to read next.
    source: u64,
    lacking_since: Option<Instant>,
}

pub(super) struct LogReader {
    /// Each call remembers the positions after which it has asked for entries.
    calls: Calls<Vec<LogPosition>>,
    id: u64,
    /// The limit for the copy of a base, in bytes per second.
    rate: Option<u64>,
    /// Empty until the reader has started.
    cursors: Vec<Cursor>,
    metadata: (u64, String),
    /// As in [`Times`].
    now: Timestamp,
    written_at: Timestamp,
    leads: ReportedLeads,
}

impl Cluster for LogReader {
    fn id(&self) -> &str {
        self.calls.cluster()
    }

    fn times(&self) -> Times {
        let restorable = self.cursors.iter().map(|cursor| cursor.safe_time).min().unwrap_or_default();
        Times { now: self.now, restorable, written_at: self.written_at, lead: self.leads.current(self.now) }
    }

    fn pause(&mut self, reported: Timestamp) -> Result<(), Fault> {
        self.cursors.clear();
        self.calls.list_members();
        if self.call(reported, false).is_empty() { Err(self.fault()) } else { Ok(()) }
    }

    /// It starts at the most advanced replica of each shard.
    fn start(&mut self, reported: Timestamp) -> Result<(), Fault> {
        // The nodes keep only the entries that they apply after the first call.
        self.pause(reported)?;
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
            cursors.ok_or_else(|| self.fault().during("some shard has no replica that replies"))?;
        Ok(())
    }

    fn poll(&mut self, object: &mut ObjectBuilder, reported: Timestamp, wants_time: bool) -> Polled {
        let before = self.now;
        let bytes_before = object.bytes();
        let mut replies = self.call(reported, wants_time);
        let mut polled = Polled::CaughtUp;
        for (_, reply) in &mut replies {
            if let Some(json) = reply.metadata.take()
                && reply.metadata_index >= self.metadata.0
            {
                if json != self.metadata.1 {
                    object.add_metadata(before.min(reply.now)..reply.now, json.clone());
                }
                self.metadata = (reply.metadata_index, json);
            }
        }
        self.calls.list_members();
        let fault = self.fault();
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
                    // Only an outage can be limited to some shards.
                    polled = Polled::Stalled(match fault.kind {
                        Kind::Outage => fault.clone().during(&format!("cannot read shard {shard}")),
                        Kind::Rejection | Kind::Final => fault.clone(),
                    });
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
        let is_busy = polled == Polled::CaughtUp && object.bytes() >= bytes_before + BUSY_BYTES;
        if is_busy { Polled::Busy } else { polled }
    }

    fn base(&self) -> CopyBase {
        let job = BaseJob {
            access: self.calls.access().clone(),
            known: self.calls.view().clone(),
            indexes: self.cursors.iter().map(|cursor| cursor.position.index.0).collect(),
            rate: self.rate,
        };
        Box::new(move |target| job.run(target))
    }

    fn leave(&mut self) {
        let id = self.id.to_string();
        self.calls.notify(&["QUARTET", "BACKUP", "LEAVE", &id].map(str::as_bytes));
    }
}

impl LogReader {
    /// Fails if no node accepts the archiver.
    pub(super) fn connect(access: &Access, rate: Option<u64>) -> Result<LogReader, Failure> {
        let mut reader = LogReader {
            calls: Calls::connect(access)?,
            id: RandomState::new().hash_one(0),
            rate,
            cursors: Vec::new(),
            metadata: Default::default(),
            now: Timestamp::ZERO,
            written_at: Timestamp::ZERO,
            leads: ReportedLeads::default(),
        };
        reader.pause(Timestamp::ZERO).map_err(|fault| fault.during("no node accepts the archiver"))?;
        Ok(reader)
    }

    fn fault(&self) -> Fault {
        self.calls.fault().unwrap_or_else(|| Fault::new(Kind::Outage, "no replica has its next entry"))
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
            self.leads.record(node, reply.now, reply.lead);
            (node, reply)
        };
        answers.into_iter().map(current).collect()
    }
}
