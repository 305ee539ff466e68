//! Sends and receives snapshots, for followers that need entries which the leader has compacted.
//!
//! The leader offers a manifest: each slot with its digest. The follower's node decides when to
//! fetch it (`claims`, `turns`), and then replies with the slots that it lacks. It skips those that
//! it already has, including those left by an interrupted transfer. The leader sends the tables and
//! slots in pieces, as fast as the link's send window and the follower's disk allow.
//!
//! The follower checks the slots as they arrive (`receiving`), and keeps them only in a file
//! (`partial_files`). When it has all of them, it completes that to an ordinary snapshot file
//! (`storing`). It passes the snapshot to the Raft library only when the file is durable
//! (`docs/internals/consensus.md`, rule 1). A small snapshot is loaded before that, beside the old
//! state. A large one is loaded afterwards, in its place (`crate::reload`).
//!
//! Invariant: every offer ends in a report to the leader's library (`docs/internals/consensus.md`,
//! rule 11), after a reply, a broken link or a timeout.

mod claims;
mod fragments;
mod partial_files;
mod receiving;
mod storing;
mod turns;

pub use claims::{Claims, Stage};
pub use storing::Stored;
pub use turns::Turns;

use crate::limits::MAX_UNWRITTEN_SNAPSHOT_BYTES;
use bytes::{Bytes, BytesMut};
use consensus::Follower;
use fragments::{Fragments, Joined};
use instruments::marks::{Mark, reached};
use maps::SmallMap;
use partial_files::PartialFiles;
use proto::ids::{GroupId, LogIndex, NodeId, ReplicaId, ReplicaNumber, Slot, Term};
use proto::limits::SNAPSHOT_CHUNK_BYTES;
use proto::peer::{Message, SnapshotPoint, SnapshotStep};
use proto::status::TransferStatus;
use proto::time::Mono;
use shard::Frozen;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use storage::snapshot::{Partial, SlotChecker, SlotPieces, SnapshotLoader};
use storage::state::{LazyFree, ShardState, SlotState};
use storing::Storing;
use worker::network::Outbox;
use worker::time::{Deadline, Excused};

/// A transfer without progress for this long has failed.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);

/// A snapshot that the Raft library has requested for a follower.
#[derive(Debug)]
pub struct WantedSnapshot {
    /// The follower.
    pub to: ReplicaId,
    /// The leader's term.
    pub term: Term,
    /// Its position in the log.
    pub point: SnapshotPoint,
    /// The state at that point.
    pub content: Frozen,
}

/// A snapshot offer from a leader.
pub struct Offer {
    /// The leader.
    pub from: NodeId,
    /// The transfer's number there.
    pub transfer: u64,
    /// The leader's term.
    pub term: Term,
    /// Its position in the log.
    pub point: SnapshotPoint,
    /// Each slot with its digest.
    pub slots: Vec<(Slot, u128)>,
    /// The length of the encoded tables.
    pub tables_bytes: u64,
    /// The rebuilt replicas that the leader's state has admitted, encoded.
    pub rebuilds: Bytes,
}

impl Offer {
    /// Ends its transfer without fetching anything.
    pub fn finish(&self, group: GroupId, installed: bool, outbox: &mut Outbox) {
        let step = SnapshotStep::Finished { transfer: self.transfer, installed };
        outbox.send(self.from, Message::Snapshot { group, step });
    }
}

/// A received piece of the tables.
pub struct TablesPiece {
    /// The leader.
    pub from: NodeId,
    /// The transfer's number there.
    pub transfer: u64,
    /// Where it begins in the tables, in bytes.
    pub offset: u64,
    /// Its bytes.
    pub data: Bytes,
}

/// A received piece of a slot.
pub struct Piece {
    /// The leader.
    pub from: NodeId,
    /// The transfer's number there.
    pub transfer: u64,
    /// The slot.
    pub slot: Slot,
    /// The piece's number in the slot.
    pub number: u32,
    /// Whether it is the last piece of the slot.
    pub last: bool,
    /// Its bytes.
    pub data: Bytes,
}

/// A snapshot that is being sent.
struct Outgoing {
    transfer: u64,
    /// The last entry that it contains.
    index: LogIndex,
    content: BTreeMap<Slot, Arc<SlotState>>,
    tables: Bytes,
    tables_sent: usize,
    wanted: VecDeque<Slot>,
    current: Option<(Slot, SlotPieces)>,
    large_piece: Option<Fragments>,
    sent_bytes: u64,
    /// How many of them no longer wait for the follower's disk.
    acknowledged_bytes: u64,
    /// About how many bytes there are to send.
    wanted_bytes: u64,
    begun: Mono,
    /// When it fails without further progress.
    expires: Deadline,
    answer: Answer,
    /// How much bulk data this worker had sent before the transfer's last piece.
    last_turn: u64,
}

/// A follower's answer to an offer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Answer {
    Pending,
    Accepted,
    /// The content is freed. The transfer stays, so that the library makes no further offer.
    Declined,
}

impl Outgoing {
    fn has_unsent(&self) -> bool {
        self.tables_sent < self.tables.len() || self.current.is_some() || !self.wanted.is_empty()
    }
}

/// A snapshot that is being received.
struct Incoming {
    from: NodeId,
    transfer: u64,
    term: Term,
    point: SnapshotPoint,
    digests: BTreeMap<Slot, u128>,
    /// The encoded tables, once they are complete.
    tables: Option<Bytes>,
    tables_bytes: u64,
    arriving: BytesMut,
    /// The slots that the replica already has.
    own: BTreeMap<Slot, Arc<SlotState>>,
    lacking: BTreeSet<Slot>,
    fetched: usize,
    checker: Option<SlotChecker>,
    large_piece: Joined,
    received_bytes: u64,
    acknowledged_bytes: u64,
    begun: Mono,
    /// When it fails without further progress.
    expires: Deadline,
    /// Whether it may be loaded while the old state is still in memory.
    fits_beside: bool,
    storing: Option<Storing>,
}

/// The recent incoming transfers of one group.
#[derive(Default)]
struct Attempts {
    count: u32,
    /// Whether the last one ended before it had fetched a slot.
    has_stalled: bool,
    /// Since when the group has needed no snapshot.
    idle_since: Option<Mono>,
}

/// A received snapshot that is complete.
#[derive(Debug)]
pub struct CompleteSnapshot {
    /// The leader that offered it.
    pub from: NodeId,
    /// The transfer's number there.
    pub transfer: u64,
    /// The leader's term.
    pub term: Term,
    /// Its position in the log.
    pub point: SnapshotPoint,
    /// The data, unless it is a snapshot of the metadata group.
    pub loader: Option<Box<SnapshotLoader>>,
    /// The encoded tables.
    pub tables: Bytes,
    /// The number of slots that had to be fetched.
    pub fetched: usize,
    /// The number of the others.
    pub reused: usize,
}

impl CompleteSnapshot {
    /// Takes the data, which must be loaded.
    pub(crate) fn take_state(&mut self) -> Option<ShardState> {
        self.loader.take().map(|loader| loader.finish())
    }

    /// The replica ID of the leader that offered it. If the leader's own configuration omits it,
    /// the leader is being removed and its replica number is irrelevant.
    pub(crate) fn leader(&self) -> ReplicaId {
        let named = self.point.configuration.replica_on(self.from);
        named.unwrap_or_else(|| ReplicaId::of(ReplicaNumber::INITIAL, self.from))
    }
}

/// All transfers of one worker.
#[derive(Default)]
pub struct SnapshotTransfers {
    outgoing: SmallMap<(GroupId, ReplicaId), Outgoing>,
    incoming: SmallMap<GroupId, Incoming>,
    attempts: SmallMap<GroupId, Attempts>,
    partials: PartialFiles,
    next_transfer: u64,
    /// Slots that are no longer needed here, to be freed.
    remains: LazyFree,
}

/// When a transfer that has just made progress times out. One that `has_begun` waits for busy
/// workers without a limit, because they may be installing large snapshots.
fn expiry(has_begun: bool, now: Mono, excused: Excused) -> Deadline {
    let allowance = if has_begun { Duration::MAX } else { Duration::ZERO };
    Deadline::excusing(allowance, now + TRANSFER_TIMEOUT, excused)
}

impl SnapshotTransfers {
    /// Starts with the slots recovered from partial files. `start` keeps transfer numbers distinct
    /// between incarnations.
    pub fn new(start: u64, recovered: SmallMap<GroupId, Partial>) -> SnapshotTransfers {
        let mut transfers = SnapshotTransfers { next_transfer: start << 32, ..SnapshotTransfers::default() };
        for (group, partial) in recovered {
            transfers.attempts.insert(group, Attempts::default());
            transfers.partials.resume(group, partial);
        }
        transfers
    }

    /// Memory that is no longer needed here, to be freed.
    pub fn lazy_free(&mut self) -> &mut LazyFree {
        &mut self.remains
    }

    fn end_outgoing(&mut self, group: GroupId, to: ReplicaId) {
        if let Some(Outgoing { content, current, .. }) = self.outgoing.remove(&(group, to)) {
            let current = current.map(|(_, pieces)| pieces.into_slot());
            for slot in content.into_values().chain(current) {
                self.remains.take_slot(slot);
            }
        }
    }

    /// Whether any snapshot is being sent.
    pub fn is_sending(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// How many snapshots are being sent.
    pub fn outgoing_count(&self) -> usize {
        self.outgoing.values().filter(|outgoing| outgoing.answer != Answer::Declined).count()
    }

    /// The state of a replica to which a snapshot was offered.
    pub fn follower(&self, group: GroupId, to: ReplicaId) -> Option<Follower> {
        self.outgoing.get(&(group, to)).map(|outgoing| match outgoing.answer {
            Answer::Pending | Answer::Accepted => Follower::Fetches(outgoing.index),
            Answer::Declined => Follower::Waits,
        })
    }

    /// Whether a follower is fetching a snapshot of this group.
    pub fn is_fetched(&self, group: GroupId) -> bool {
        self.outgoing.iter().any(|((of, _), outgoing)| *of == group && outgoing.answer == Answer::Accepted)
    }

    /// Whether a snapshot of this group is being received.
    pub fn receives(&self, group: GroupId) -> bool {
        self.incoming.contains_key(&group)
    }

    /// The transfers in progress, for the status.
    pub fn in_progress(&self, now: Mono) -> Vec<TransferStatus> {
        let ms = |begun: Mono| u64::try_from((now - begun).as_millis()).unwrap_or(u64::MAX);
        let outgoing = self.outgoing.iter().filter(|(_, out)| out.answer != Answer::Declined);
        let outgoing = outgoing.map(|((group, to), out)| TransferStatus {
            group: group.0,
            peer: to.node().0,
            outgoing: true,
            bytes: out.sent_bytes,
            of_bytes: (out.answer == Answer::Accepted).then_some(out.wanted_bytes.max(out.sent_bytes)),
            running_ms: ms(out.begun),
            attempt: None,
        });
        let incoming = self.incoming.iter().map(|(group, inc)| TransferStatus {
            group: group.0,
            peer: inc.from.0,
            outgoing: false,
            bytes: inc.received_bytes,
            of_bytes: None,
            running_ms: ms(inc.begun),
            attempt: self.attempts.get(group).map(|attempts| attempts.count),
        });
        outgoing.chain(incoming).collect()
    }

    /// Offers a snapshot to a follower.
    pub fn offer(&mut self, group: GroupId, wanted: WantedSnapshot, now: Mono, outbox: &mut Outbox) {
        let WantedSnapshot { to, term, point, content } = wanted;
        self.next_transfer += 1;
        let transfer = self.next_transfer;
        let index = point.index;
        let slots = content.slots.iter().map(|(slot, state)| (*slot, state.digest())).collect();
        let tables_bytes = content.tables.len() as u64;
        let rebuilds = content.rebuilds;
        let step = SnapshotStep::Offer { transfer, term, point, slots, tables_bytes, rebuilds };
        outbox.send(to.node(), Message::Snapshot { group, step });
        let outgoing = Outgoing {
            transfer,
            index,
            content: content.slots.into_iter().collect(),
            tables: content.tables,
            tables_sent: 0,
            large_piece: None,
            wanted: VecDeque::new(),
            current: None,
            sent_bytes: 0,
            acknowledged_bytes: 0,
            wanted_bytes: 0,
            begun: now,
            expires: expiry(false, now, outbox.excused()),
            answer: Answer::Pending,
            last_turn: 0,
        };
        self.end_outgoing(group, to);
        self.outgoing.insert((group, to), outgoing);
    }

    /// Handles a follower's answer to an offer, or its keepalive.
    pub fn follower_progress(
        &mut self,
        group: GroupId,
        from: NodeId,
        step: &SnapshotStep,
        now: Mono,
        excused: Excused,
    ) {
        let (SnapshotStep::Want { transfer, .. }
        | SnapshotStep::Received { transfer, .. }
        | SnapshotStep::Declined { transfer }) = step
        else {
            return;
        };
        let to = self.receiver(group, from, *transfer);
        let Some(outgoing) = to.and_then(|to| self.outgoing.get_mut(&(group, to))) else { return };
        match step {
            // A keepalive must not hide that the answer was lost.
            SnapshotStep::Received { .. } if outgoing.answer != Answer::Accepted => return,
            SnapshotStep::Received { bytes, .. } => {
                outgoing.acknowledged_bytes = outgoing.acknowledged_bytes.max(*bytes);
            }
            SnapshotStep::Want { slots, .. } if outgoing.answer == Answer::Pending => {
                outgoing.wanted =
                    slots.iter().copied().filter(|slot| outgoing.content.contains_key(slot)).collect();
                let wanted: BTreeSet<&Slot> = slots.iter().collect();
                let unwanted = outgoing.content.extract_if(.., |slot, _| !wanted.contains(slot));
                for (_, slot) in unwanted {
                    self.remains.take_slot(slot);
                }
                let slots = outgoing.wanted.iter().map(|slot| outgoing.content[slot].bytes());
                outgoing.wanted_bytes = outgoing.tables.len() as u64 + slots.sum::<u64>();
                outgoing.answer = Answer::Accepted;
            }
            SnapshotStep::Declined { .. } => {
                outgoing.answer = Answer::Declined;
                outgoing.tables = Bytes::new();
                for slot in std::mem::take(&mut outgoing.content).into_values() {
                    self.remains.take_slot(slot);
                }
            }
            _ => {}
        }
        outgoing.expires = expiry(outgoing.answer == Answer::Accepted, now, excused);
    }

    /// A follower has ended a transfer. Returns the replica that it was for, if this node still had
    /// it.
    pub fn follower_finished(&mut self, group: GroupId, from: NodeId, transfer: u64) -> Option<ReplicaId> {
        let to = self.receiver(group, from, transfer)?;
        self.end_outgoing(group, to);
        Some(to)
    }

    /// The replica on this node to which a transfer goes.
    fn receiver(&self, group: GroupId, node: NodeId, transfer: u64) -> Option<ReplicaId> {
        let is_meant = |((of, to), outgoing): &(&(GroupId, ReplicaId), &Outgoing)| {
            *of == group && to.node() == node && outgoing.transfer == transfer
        };
        self.outgoing.iter().find(is_meant).map(|((_, to), _)| *to)
    }

    /// Ends the outgoing transfers whose followers are silent. Returns them, to be reported to the
    /// library.
    pub fn expire_outgoing(&mut self, now: Mono, excused: Excused) -> Vec<(GroupId, ReplicaId)> {
        let failed: Vec<_> = self
            .outgoing
            .iter()
            .filter(|(_, outgoing)| now > outgoing.expires.due(excused))
            .map(|(key, _)| *key)
            .collect();
        for key in &failed {
            reached(Mark::TransferSilent);
            self.end_outgoing(key.0, key.1);
        }
        failed
    }

    /// Ends the transfers with a peer whose link broke. Returns the outgoing ones, to be reported
    /// to the library.
    pub fn link_broke(&mut self, node: NodeId) -> Vec<(GroupId, ReplicaId)> {
        let broken: Vec<_> = self.outgoing.keys().filter(|(_, to)| to.node() == node).copied().collect();
        for key in &broken {
            self.end_outgoing(key.0, key.1);
        }
        let from: Vec<GroupId> = self
            .incoming
            .iter()
            .filter(|(_, incoming)| incoming.from == node && !incoming.has_arrived())
            .map(|(group, _)| *group)
            .collect();
        for group in from {
            self.abandon_incoming(group);
        }
        broken
    }

    /// Ends the outgoing transfers of a group that this node no longer leads.
    pub fn leadership_lost(&mut self, group: GroupId) {
        let of_group: Vec<_> = self.outgoing.keys().filter(|(of, _)| *of == group).copied().collect();
        for (group, to) in of_group {
            self.end_outgoing(group, to);
        }
    }

    /// Sends as much as the send windows allow.
    pub fn send(&mut self, outbox: &mut Outbox) {
        // Transfers may share a link. The one that has waited longest goes first.
        let mut transfers: Vec<_> = self.outgoing.iter_mut().collect();
        transfers.sort_by_key(|(_, outgoing)| outgoing.last_turn);
        for ((group, to), outgoing) in transfers {
            while outgoing.answer == Answer::Accepted
                && outgoing.has_unsent()
                && outgoing.sent_bytes.saturating_sub(outgoing.acknowledged_bytes)
                    < MAX_UNWRITTEN_SNAPSHOT_BYTES
                && outbox.bulk_room(to.node()) > 0
            {
                outgoing.last_turn = outbox.bulk_bytes();
                let transfer = outgoing.transfer;
                let offset = outgoing.tables_sent;
                if offset < outgoing.tables.len() {
                    let end = outgoing.tables.len().min(offset + SNAPSHOT_CHUNK_BYTES);
                    let data = outgoing.tables.slice(offset..end);
                    outgoing.tables_sent = end;
                    outgoing.sent_bytes += data.len() as u64 + 1;
                    let step = SnapshotStep::Tables { transfer, offset: offset as u64, data };
                    outbox.send_bulk(to.node(), Message::Snapshot { group: *group, step });
                    continue;
                }
                if let Some(fragments) = &mut outgoing.large_piece {
                    let (step, bytes) = fragments.next(transfer);
                    outgoing.large_piece.take_if(|fragments| fragments.is_sent());
                    outgoing.sent_bytes += bytes as u64 + 1;
                    outbox.send_bulk(to.node(), Message::Snapshot { group: *group, step });
                    continue;
                }
                if outgoing.current.is_none() {
                    let Some(slot) = outgoing.wanted.pop_front() else { break };
                    // The follower may have listed the slot twice.
                    let Some(content) = outgoing.content.remove(&slot) else { continue };
                    outgoing.current = Some((slot, SlotPieces::new(content)));
                }
                let Some((slot, pieces)) = &mut outgoing.current else { break };
                let Some(piece) = pieces.next() else {
                    let (_, pieces) = outgoing.current.take().expect("just seen");
                    self.remains.take_slot(pieces.into_slot());
                    continue;
                };
                if let Some(chunk_bytes) = outbox.chunk_bytes_for(piece.data.len()) {
                    outgoing.large_piece = Some(Fragments::of(*slot, piece, chunk_bytes));
                    continue;
                }
                outgoing.sent_bytes += piece.data.len() as u64 + 1;
                let step = SnapshotStep::Piece {
                    transfer,
                    slot: *slot,
                    number: piece.number,
                    last: piece.last,
                    data: piece.data,
                };
                outbox.send_bulk(to.node(), Message::Snapshot { group: *group, step });
            }
        }
    }
}

#[cfg(debug_assertions)]
impl SnapshotTransfers {
    /// Panics if an invariant of this type is violated.
    pub fn check_invariants(&self, claims: &Claims) {
        for group in self.incoming.keys() {
            assert_eq!(claims.stage(*group), Some(Stage::Running), "group {group} fetches out of turn");
            assert!(self.attempts.contains_key(group), "the transfer of group {group} was not counted");
        }
        for outgoing in self.outgoing.values().filter(|outgoing| outgoing.answer == Answer::Declined) {
            assert!(outgoing.content.is_empty(), "a declined snapshot holds data");
        }
    }
}
