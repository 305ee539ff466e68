//! The state machine of one group: a pure function of its log.
//!
//! The state machine of a shard has its keys ([`ShardState`]), its dedup table ([`DedupTable`]),
//! what resolves tentative writes ([`Arbitration`]), and the list of those who take them
//! ([`Origins`]). That of the directory has [`DirectoryState`]. `apply` has no error: a refusal is
//! a reply, the same on every replica. The commit timestamp of an entry is `max(proposed, last +
//! 1)`, so the order of the log is the order of timestamps.
//!
//! Not here: who leads, who waits for the reply, and the time of any clock.

pub mod apply;
pub mod arbitration;
pub mod dedup;
mod expiring;
mod frozen;
pub(crate) mod growth;
mod key_events;
pub mod origins;
pub mod query;
pub mod rebuilds;
pub(crate) mod split;
mod together;
pub mod two_phase;
pub mod types;

pub use frozen::Frozen;

use crate::marks::{Mark, reached};
use crate::planted::Planted;
use crate::state_machine::arbitration::{Arbitration, Verdict};
use crate::state_machine::dedup::{DedupTable, Place};
use crate::state_machine::origins::Origins;
use crate::state_machine::rebuilds::{Rebuild, Rebuilds};
use crate::state_machine::two_phase::TwoPhase;
use bytes::Bytes;
use directory::state::{Change, DirectoryState};
use proto::error::Failure;
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, NodeId, ReplicaId, Slot};
use proto::key_events::KeyEvents;
use proto::log_entry::{ClientNumber, Deed, LogEntry, StreamPosition};
use proto::ops::{KeyWrite, Write};
use proto::outcome::{Certificate, Outcome};
use proto::subscribers::Publication;
use proto::tentative::{Dot, Dots, Origin};
use proto::two_phase::TransactionId;
use storage::state::ShardState;

/// The result of applying an entry.
#[derive(Clone, Debug, PartialEq)]
pub enum Applied {
    /// Nothing that a node waits for.
    Quietly,
    /// A write of a coordinator's stream has its outcome.
    Write {
        /// The write's place in its stream.
        position: StreamPosition,
        /// The write's outcome.
        outcome: Outcome,
        /// The dots on which the writer depends from now on, if the write looked at what was there.
        dots: Dots,
        /// Whether this entry applied the write. It did not if it is a repetition.
        fresh: bool,
    },
    /// A read of a coordinator's stream stands here. The state as it is now answers it.
    Read {
        /// The read's place in its stream.
        position: StreamPosition,
        /// The encoded read.
        read: Bytes,
    },
    /// A write of a coordinator's stream came before its predecessor. The entry changed nothing.
    Gap {
        /// The write's place in its stream.
        position: StreamPosition,
        /// The number up to which the stream is applied.
        mark: u64,
    },
    /// The entry brought a tentative write.
    Tentative {
        /// The write's dot.
        dot: Dot,
        /// The entry's commit timestamp.
        at: Timestamp,
        /// The fate of the write.
        verdict: Verdict,
    },
    /// A transaction over several shards has its outcome here.
    Finished {
        /// The transaction.
        id: TransactionId,
        /// The answers of its part, if this entry carried it out.
        outcome: Option<Outcome>,
        /// The dots on which the client depends from now on.
        dots: Dots,
    },
    /// The directory may have changed.
    Directory,
}

/// The state of a group.
#[derive(Debug)]
pub enum StateMachine {
    /// A shard.
    Shard(Box<ShardMachine>),
    /// The directory.
    Directory(Box<DirectoryMachine>),
}

/// What entries have touched.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Touched {
    /// These keys.
    pub(crate) keys: Vec<Bytes>,
    /// These keys have expired.
    pub(crate) expired: Vec<Bytes>,
    /// Any number of others, too.
    pub(crate) is_everything: bool,
}

/// A shard's replicated state.
#[derive(Debug)]
pub struct ShardMachine {
    first: Slot,
    count: u16,
    /// Its keys.
    pub state: ShardState,
    /// Its dedup table.
    pub sessions: DedupTable,
    /// The part that resolves tentative writes.
    pub arbitration: Arbitration,
    /// The replicas that were ever rebuilt.
    pub rebuilds: Rebuilds,
    /// The origins that may have taken tentative writes of it.
    pub origins: Origins,
    /// Transactions over several shards.
    pub two_phase: TwoPhase,
    /// The nodes to which the founding gave its replicas. Not replicated.
    founders: Vec<NodeId>,
    /// Keys that have expired since the last [`StateMachine::take_expired`]. Not replicated.
    expired_keys: u64,
    /// The keys that entries have touched, if somebody wants to know. Not replicated.
    touched: Option<Touched>,
    /// Messages of transactions that have taken effect, and events about keys. Not replicated.
    published: Vec<Publication>,
    /// Which events about keys are told. Not replicated.
    told: KeyEvents,
}

/// The directory's replicated state.
#[derive(Clone, Debug)]
pub struct DirectoryMachine {
    /// Members, shard map, settings.
    pub state: DirectoryState,
    /// The commit timestamp of the last entry.
    pub last: Timestamp,
    /// The replicas that were ever rebuilt.
    pub rebuilds: Rebuilds,
}

impl StateMachine {
    /// An empty shard of the slots `first` to `first + count - 1`.
    pub fn shard(first: Slot, count: u16) -> StateMachine {
        let state = ShardState::new(first, count);
        StateMachine::Shard(Box::new(ShardMachine {
            first,
            count,
            state,
            sessions: DedupTable::default(),
            arbitration: Arbitration::default(),
            rebuilds: Rebuilds::default(),
            origins: Origins::default(),
            two_phase: TwoPhase::default(),
            founders: Vec::new(),
            expired_keys: 0,
            touched: None,
            published: Vec::new(),
            told: KeyEvents::NONE,
        }))
    }

    /// The same shard, with the nodes to which the founding gave its replicas.
    pub fn with_founders(mut self, founders: Vec<NodeId>) -> StateMachine {
        if let StateMachine::Shard(shard) = &mut self {
            shard.origins = Origins::founding(&founders);
            shard.founders = founders;
        }
        self
    }

    /// The state machine of a founded directory.
    pub fn directory(state: DirectoryState) -> StateMachine {
        StateMachine::Directory(Box::new(DirectoryMachine {
            state,
            last: Timestamp::ZERO,
            rebuilds: Rebuilds::default(),
        }))
    }

    /// The commit timestamp of the last entry applied.
    pub fn last(&self) -> Timestamp {
        match self {
            StateMachine::Shard(shard) => shard.state.last(),
            StateMachine::Directory(directory) => directory.last,
        }
    }

    /// The time up to which the state is known.
    pub fn safe_time(&self) -> Timestamp {
        self.as_shard().map_or(self.last(), ShardMachine::safe_time)
    }

    /// The commit timestamp that an entry would get if it came next.
    pub(crate) fn time_of(&self, data: &[u8]) -> Timestamp {
        self.stamp(decoded(data).as_ref())
    }

    /// Whether a part has been prepared, and this entry leaves open whether it belongs to the state
    /// as of `at`, or carries it out as a part of that state.
    pub(crate) fn awaits_outcome(&self, data: &[u8], at: Timestamp) -> bool {
        let Some(part) = self.as_shard().and_then(|shard| shard.two_phase.prepared()) else { return false };
        match decoded(data) {
            Some(LogEntry::Decided { id, committed, .. }) if id == part.id => {
                committed.is_some_and(|committed| committed <= at)
            }
            _ => true,
        }
    }

    fn stamp(&self, entry: Option<&LogEntry>) -> Timestamp {
        entry.map_or(Timestamp::ZERO, LogEntry::proposed).max(self.last().next())
    }

    /// Applies one committed entry. Bytes that are no entry only move the time on. The Raft
    /// library's own empty entries are among them.
    pub fn apply(&mut self, data: &[u8]) -> Applied {
        let entry = decoded(data);
        let at = self.stamp(entry.as_ref());
        match entry {
            Some(LogEntry::Rebuilt { replica, nonce, folder, .. }) => {
                self.take_in(replica, Rebuild { nonce, folder }, None);
            }
            Some(LogEntry::Admitted { replica, nonce, folder, base, .. }) => {
                self.take_in(replica, Rebuild { nonce, folder }, Some((at, base)));
            }
            _ => {}
        }
        match self {
            StateMachine::Shard(shard) => {
                shard.expire(at, entry.as_ref());
                if let (Some(touched), Some(entry)) = (&mut shard.touched, &entry)
                    && (!shard.arbitration.planted.is(Planted::WokenByPushesOnly)
                        || matches!(entry, LogEntry::Write { deed: Deed::Apply(_), .. }))
                {
                    touched.keys.extend(written_by(entry, &shard.two_phase).into_iter().cloned());
                    touched.is_everything |= empties(entry, &shard.two_phase);
                }
                if let Some(LogEntry::Stepped { by_ms, .. }) = entry {
                    shard.sessions.keep_longer(by_ms);
                }
                shard.sessions.age(at);
                shard.two_phase.age(at);
                let applied = match entry {
                    Some(LogEntry::Write { position, client, deed, .. }) => {
                        shard.write(at, position, client, deed)
                    }
                    Some(LogEntry::Tentative { operation, .. }) => {
                        let before = shard.before(&operation.write, at);
                        let verdict = arbitration::decide(shard, at, &operation);
                        shard.tell_written(before, &operation.write, None, at);
                        Applied::Tentative { dot: operation.dot, at, verdict }
                    }
                    Some(LogEntry::GcFloor { gc_floor, watermarks, .. }) => {
                        shard.arbitration.raise_floor(gc_floor, &watermarks);
                        Applied::Quietly
                    }
                    Some(LogEntry::Closed { origin, .. }) => {
                        shard.arbitration.close(origin);
                        shard.origins.close(origin);
                        if shard.arbitration.planted.is(Planted::FrontRowDropped) {
                            shard.sessions.forget_coordinator(CoordinatorId(origin.node.0));
                        }
                        Applied::Quietly
                    }
                    Some(LogEntry::Decided { id, committed, .. }) => {
                        shard.decided(at, id, committed.is_some())
                    }
                    Some(LogEntry::Finished { ids, .. }) => {
                        shard.two_phase.forget(&ids);
                        Applied::Quietly
                    }
                    Some(LogEntry::Left { origin, since, .. }) => {
                        shard.origins.leave(origin, since);
                        Applied::Quietly
                    }
                    Some(
                        LogEntry::Empty { .. }
                        | LogEntry::Directory { .. }
                        | LogEntry::Rebuilt { .. }
                        | LogEntry::Admitted { .. }
                        | LogEntry::Stepped { .. }
                        | LogEntry::Expire { .. },
                    )
                    | None => Applied::Quietly,
                };
                shard.arbitration.bound_marks();
                if shard.arbitration.planted.is(Planted::TombstonesDropped) {
                    shard.arbitration.drop_deletions(&shard.state);
                }
                applied
            }
            StateMachine::Directory(directory) => {
                directory.last = at;
                match entry {
                    Some(LogEntry::Directory { change, .. }) => directory.change(&change),
                    _ => Applied::Quietly,
                }
            }
        }
    }

    /// A replica is taken in. Unless an earlier version wrote the entry, `listing` has its time and
    /// the origin's base.
    fn take_in(&mut self, replica: ReplicaId, rebuild: Rebuild, listing: Option<(Timestamp, u64)>) {
        let is_news = self.rebuilds_mut().take_in(replica, rebuild);
        let StateMachine::Shard(shard) = self else { return };
        match listing {
            _ if !is_news => {}
            Some((at, base)) => {
                shard.origins.list(Origin::of_folder(replica.node(), rebuild.folder), at, base);
            }
            None => shard.origins.list_folders(replica.node(), rebuild.folder, &shard.arbitration),
        }
    }

    /// The number of keys that have expired since the last call.
    pub(crate) fn take_expired(&mut self) -> u64 {
        match self {
            StateMachine::Shard(shard) => std::mem::take(&mut shard.expired_keys),
            StateMachine::Directory(_) => 0,
        }
    }

    /// Notes the keys that the next entries touch, or does not any more.
    pub(crate) fn note_touched(&mut self, notes: Option<Touched>) {
        if let StateMachine::Shard(shard) = self {
            shard.touched = notes;
        }
    }

    /// The keys that were noted.
    pub(crate) fn take_touched(&mut self) -> Touched {
        match self {
            StateMachine::Shard(shard) => shard.touched.take().unwrap_or_default(),
            StateMachine::Directory(_) => Touched::default(),
        }
    }

    /// From now on events of these classes are told about keys.
    pub(crate) fn tell_key_events(&mut self, told: KeyEvents) {
        if let StateMachine::Shard(shard) = self {
            shard.told = told;
        }
    }

    /// The messages of transactions that have taken effect since the last call, and the events
    /// about keys.
    pub(crate) fn take_published(&mut self) -> Vec<Publication> {
        match self {
            StateMachine::Shard(shard) => std::mem::take(&mut shard.published),
            StateMachine::Directory(_) => Vec::new(),
        }
    }

    /// Plants a bug, for those that live in the state machine.
    pub fn with_planted(mut self, planted: Planted) -> StateMachine {
        if let StateMachine::Shard(shard) = &mut self {
            shard.arbitration.planted = planted;
        }
        self
    }

    /// The planted bug: keys that are due by a replica's own clock are removed.
    pub fn expire_by(&mut self, wall_ms: u64) {
        let StateMachine::Shard(shard) = self else { return };
        let is_due = |at: Option<u64>| at.is_some_and(|at| at <= wall_ms);
        let due = shard.state.iter().filter(|(_, item)| is_due(item.expires_at_ms()));
        let due: Vec<(Vec<u8>, Timestamp)> = due.map(|(key, item)| (key.to_vec(), item.version)).collect();
        for (key, version) in due {
            shard.state.remove(&key, version);
        }
    }

    /// The replicas of this group that were ever rebuilt.
    pub fn rebuilds(&self) -> &Rebuilds {
        match self {
            StateMachine::Shard(shard) => &shard.rebuilds,
            StateMachine::Directory(directory) => &directory.rebuilds,
        }
    }

    fn rebuilds_mut(&mut self) -> &mut Rebuilds {
        match self {
            StateMachine::Shard(shard) => &mut shard.rebuilds,
            StateMachine::Directory(directory) => &mut directory.rebuilds,
        }
    }

    /// About how many bytes the state occupies in memory.
    pub fn bytes(&self) -> u64 {
        match self {
            StateMachine::Shard(shard) => shard.state.bytes() + shard.arbitration.bytes(),
            StateMachine::Directory(_) => 0,
        }
    }

    /// The state machine of the shard, if it is one.
    pub fn as_shard(&self) -> Option<&ShardMachine> {
        match self {
            StateMachine::Shard(shard) => Some(shard),
            StateMachine::Directory(_) => None,
        }
    }

    /// The state machine of the directory, if it is one.
    pub fn as_directory(&self) -> Option<&DirectoryMachine> {
        match self {
            StateMachine::Shard(_) => None,
            StateMachine::Directory(directory) => Some(directory),
        }
    }
}

impl ShardMachine {
    /// By when this origin was listed. `None` if it is not: then it takes no writes of this shard.
    pub(crate) fn listed_by(&self, origin: Origin) -> Option<Timestamp> {
        self.origins.get(origin).map(|listing| listing.since.unwrap_or_else(|| self.state.last()))
    }

    fn write(
        &mut self,
        at: Timestamp,
        position: StreamPosition,
        client: Option<ClientNumber>,
        deed: Deed,
    ) -> Applied {
        let place = self.sessions.place(&position);
        match place {
            Place::Next => {}
            Place::Repeat(kept) => {
                reached(Mark::EntryRepeated);
                let outcome = kept.unwrap_or_else(|| Outcome::Failed(Failure::unknown()));
                // The dots that the writer got with the first answer are not kept. All dots that it
                // may have got stand in for them.
                let dots = self.arbitration.all_dots();
                return Applied::Write { position, outcome, dots, fresh: false };
            }
            Place::Gap(mark) => {
                reached(Mark::EntryAfterGap);
                return Applied::Gap { position, mark };
            }
            Place::Stale => {
                reached(Mark::EntryOfEarlierStart);
                return Applied::Quietly;
            }
        }
        if let Deed::Read(read) = deed {
            self.sessions.read(&position);
            return Applied::Read { position, read };
        }
        let repeated = client.as_ref().and_then(|client| self.sessions.repeated(client));
        // A repeated forward hardly ever reaches the log, because leaders refuse it.
        let repeated = repeated.filter(|_| !self.arbitration.planted.is(Planted::RepeatAppliedAgain));
        let changes = matches!(deed, Deed::Apply(_) | Deed::Together(_) | Deed::Prepare(_) | Deed::Commit(_));
        let fresh = repeated.is_none() && changes;
        let mut dots = Dots::NONE;
        let outcome = match (repeated, deed) {
            (Some(outcome), _) => {
                reached(Mark::ClientNumberKnown);
                dots = self.arbitration.all_dots();
                outcome
            }
            // No leader puts a script into the log.
            (None, Deed::Nothing | Deed::Read(_) | Deed::Run(_)) => Outcome::Failed(Failure::unknown()),
            (None, Deed::RefuseForMemory) => Outcome::Failed(Failure::out_of_memory()),
            (None, Deed::RefuseForDisk) => Outcome::Failed(Failure::disk_full()),
            (None, Deed::Apply(write)) => {
                let applied = self.apply_write(at, &write, &mut dots);
                let certificate =
                    Certificate { version: applied.version, as_of: at, served_by: NodeId::default() };
                Outcome::Done { reply: applied.reply, certificate }
            }
            (None, Deed::Together(transaction)) => {
                let (applied, seen) = self.apply_together(at, &transaction);
                dots = seen;
                let certificate =
                    Certificate { version: applied.version, as_of: at, served_by: NodeId::default() };
                Outcome::Done { reply: applied.reply, certificate }
            }
            (None, Deed::Prepare(part)) => {
                let (outcome, seen) = self.prepare(at, *part);
                dots = seen;
                outcome
            }
            (None, Deed::Commit(part)) => {
                let (outcome, seen) = self.commit(at, &part);
                dots = seen;
                outcome
            }
        };
        // What could not be prepared or committed has changed nothing.
        let fresh = fresh && !matches!(outcome, Outcome::Failed(_));
        if let (true, Some(client)) = (fresh, client) {
            self.sessions.remember(client, outcome.clone(), at);
        }
        self.sessions.applied(&position, outcome.clone());
        Applied::Write { position, outcome, dots, fresh }
    }
}

impl DirectoryMachine {
    fn change(&mut self, change: &[u8]) -> Applied {
        if let Ok(change) = Change::decode(change) {
            self.state.apply(&change);
        }
        Applied::Directory
    }
}

/// The writes of an entry.
fn writes_of<'a>(entry: &'a LogEntry, two_phase: &'a TwoPhase) -> Vec<&'a Write> {
    match entry {
        LogEntry::Write { deed: Deed::Commit(part), .. } => part.transaction.writes().collect(),
        LogEntry::Decided { committed: Some(_), id, .. } => two_phase
            .prepared()
            .filter(|part| part.id == *id)
            .map_or_else(Vec::new, |part| part.transaction.writes().collect()),
        LogEntry::Write { deed: Deed::Apply(write), .. } => vec![write],
        LogEntry::Write { deed: Deed::Together(transaction), .. } => transaction.writes().collect(),
        LogEntry::Tentative { operation, .. } => vec![&operation.write],
        _ => Vec::new(),
    }
}

/// The keys that an entry writes.
fn written_by<'a>(entry: &'a LogEntry, two_phase: &'a TwoPhase) -> Vec<&'a Bytes> {
    writes_of(entry, two_phase).into_iter().flat_map(arbitration::keys_of).collect()
}

/// Whether an entry empties the shard, or a database in it.
fn empties(entry: &LogEntry, two_phase: &TwoPhase) -> bool {
    let is_flush =
        |write: &&Write| matches!(write, Write::Key(KeyWrite::Flush | KeyWrite::FlushDatabase { .. }));
    writes_of(entry, two_phase).iter().any(is_flush)
}

/// The entry in these bytes, if they are one.
fn decoded(data: &[u8]) -> Option<LogEntry> {
    if data.is_empty() { None } else { postcard::from_bytes(data).ok() }
}
