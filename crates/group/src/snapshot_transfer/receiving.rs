//! The follower's side of a transfer: accepts an offer, and checks what arrives.

use super::{Claims, Incoming, Offer, Piece, SnapshotTransfers, TablesPiece, expiry};
use bytes::{Bytes, BytesMut};
use instruments::marks::{Mark, reached};
use proto::ids::{GroupId, Slot};
use proto::limits::SNAPSHOT_CHUNK_BYTES;
use proto::peer::{Message, SnapshotStep};
use proto::time::Mono;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use storage::disk::DiskOp;
use storage::snapshot::{AssembleError, SlotChecker, SlotPiece};
use storage::state::SlotState;
use worker::network::Outbox;

/// Once a group has needed no snapshot for this long, its earlier transfers are forgotten.
const ATTEMPTS_LIFETIME: Duration = Duration::from_secs(60);

impl Incoming {
    /// Whether nothing more is needed from the leader.
    pub(super) fn has_arrived(&self) -> bool {
        self.tables.is_some() && self.lacking.is_empty()
    }

    /// Counts received bytes, which show that the transfer is alive.
    fn count(&mut self, bytes: usize, now: Mono, outbox: &Outbox) {
        self.expires = expiry(true, now, outbox.excused());
        self.received_bytes += bytes as u64 + 1;
    }

    /// Tells the leader after each chunk how much has arrived and no longer waits for the disk.
    pub(super) fn acknowledge(&mut self, group: GroupId, unwritten_bytes: u64, outbox: &mut Outbox) {
        let bytes = self.received_bytes.saturating_sub(unwritten_bytes);
        if bytes >= self.acknowledged_bytes + SNAPSHOT_CHUNK_BYTES as u64 {
            self.acknowledged_bytes = bytes;
            let step = SnapshotStep::Received { transfer: self.transfer, bytes };
            outbox.send(self.from, Message::Snapshot { group, step });
        }
    }
}

impl SnapshotTransfers {
    /// Accepts a snapshot offer. `current` is this replica's content: matching slots are not
    /// transferred. If the others weigh more than `spare_bytes`, they are freed before the snapshot
    /// is loaded.
    pub fn accept(
        &mut self,
        group: GroupId,
        offer: Offer,
        current: Vec<(Slot, Arc<SlotState>)>,
        spare_bytes: u64,
        now: Mono,
        outbox: &mut Outbox,
    ) {
        let Offer { from, transfer, term, point, slots, tables_bytes, .. } = offer;
        let digests: BTreeMap<Slot, u128> = slots.into_iter().collect();
        let attempts = self.attempts.entry(group).or_default();
        attempts.count = attempts.count.saturating_add(1);
        attempts.idle_since = None;
        let mut needed = digests.clone();
        let mut own = BTreeMap::new();
        let mut replaced_bytes = 0;
        for (slot, state) in current {
            if digests.get(&slot) == Some(&state.digest()) {
                needed.remove(&slot);
                own.insert(slot, state);
            } else {
                replaced_bytes += state.bytes();
            }
        }
        let lacking = self.partials.begin(group, point.index, &needed);
        if lacking.len() < needed.len() {
            reached(Mark::SlotsLeftBehindUsed);
        }
        if lacking.is_empty() {
            reached(Mark::NothingLacking);
        }
        let step = SnapshotStep::Want { transfer, slots: lacking.iter().copied().collect() };
        outbox.send(from, Message::Snapshot { group, step });
        let incoming = Incoming {
            from,
            transfer,
            term,
            point,
            digests,
            tables: None,
            tables_bytes,
            arriving: BytesMut::new(),
            own,
            lacking,
            fetched: 0,
            checker: None,
            large_piece: Default::default(),
            received_bytes: 0,
            acknowledged_bytes: 0,
            begun: now,
            expires: expiry(false, now, outbox.excused()),
            fits_beside: replaced_bytes <= spare_bytes,
            storing: None,
        };
        self.incoming.insert(group, incoming);
    }

    /// Handles a piece of the tables. Returns them once they are complete.
    pub fn tables(
        &mut self,
        group: GroupId,
        piece: TablesPiece,
        now: Mono,
        outbox: &mut Outbox,
    ) -> Option<Bytes> {
        let TablesPiece { from, transfer, offset, data } = piece;
        let incoming = self.incoming.get_mut(&group)?;
        if incoming.transfer != transfer || incoming.from != from || incoming.tables.is_some() {
            return None;
        }
        let here = incoming.arriving.len() as u64;
        if offset != here || here + data.len() as u64 > incoming.tables_bytes {
            self.abandon_incoming(group);
            return None;
        }
        incoming.arriving.extend_from_slice(&data);
        let is_last = incoming.arriving.len() as u64 == incoming.tables_bytes;
        if is_last {
            incoming.tables = Some(std::mem::take(&mut incoming.arriving).freeze());
        }
        incoming.count(data.len(), now, outbox);
        incoming.acknowledge(group, self.partials.unwritten_bytes(group), outbox);
        incoming.tables.clone()
    }

    /// Handles a piece of a slot.
    /// If it is only a `fragment` of one, that has its offset and the bytes after it.
    ///
    /// # Errors
    /// The piece is invalid, or an earlier one was lost. The transfer is then abandoned.
    pub fn piece(
        &mut self,
        group: GroupId,
        piece: Piece,
        fragment: Option<(u32, u32)>,
        now: Mono,
        outbox: &mut Outbox,
    ) -> Result<(), AssembleError> {
        let Piece { from, transfer, slot, number, last, data } = piece;
        let Some(incoming) = self.incoming.get_mut(&group) else { return Ok(()) };
        if incoming.transfer != transfer || incoming.from != from || !incoming.lacking.contains(&slot) {
            return Ok(());
        }
        incoming.count(data.len(), now, outbox);
        let joined = fragment
            .map(|(offset, rest_bytes)| incoming.large_piece.add((slot, number), offset, rest_bytes, &data));
        let data = match joined {
            None => data,
            Some(Ok(Some(whole))) => whole,
            Some(Ok(None)) => {
                incoming.acknowledge(group, self.partials.unwritten_bytes(group), outbox);
                return Ok(());
            }
            Some(Err(error)) => {
                self.abandon_incoming(group);
                return Err(error);
            }
        };
        if let Some(other) = incoming.checker.take_if(|checker| checker.slot() != slot) {
            self.remains.take_slot(other.into_slot());
        }
        let checker = incoming.checker.get_or_insert_with(|| SlotChecker::new(slot));
        let digest = incoming.digests[&slot];
        let piece = SlotPiece { number, last, data };
        let checked = match checker.push(&piece, &mut self.remains) {
            Ok(Some(found)) if found != digest => Err(AssembleError::OtherDigest),
            checked => checked,
        };
        if let Err(error) = checked {
            self.abandon_incoming(group);
            return Err(error);
        }
        if last {
            incoming.checker = None;
            incoming.lacking.remove(&slot);
            incoming.fetched += 1;
        }
        self.partials.append(group, slot, digest, piece);
        Ok(())
    }

    /// Whether any snapshot is arriving, or was recently.
    pub fn has_received(&self) -> bool {
        !self.attempts.is_empty()
    }

    /// Whether a snapshot of this group has arrived, but its file is not yet durable.
    pub fn has_arrived(&self, group: GroupId) -> bool {
        self.incoming.get(&group).is_some_and(Incoming::has_arrived)
    }

    /// Returns the operations that remove what earlier transfers have left of a group.
    pub fn forget_partial(&mut self, group: GroupId) -> Vec<DiskOp> {
        self.partials.remove(group)
    }

    /// Gives up an incoming transfer. The slots that have arrived stay in its partial file.
    pub fn abandon_incoming(&mut self, group: GroupId) {
        if let Some(Incoming { own, checker, fetched, .. }) = self.incoming.remove(&group) {
            reached(Mark::TransferAbandoned);
            for slot in own.into_values().chain(checker.map(SlotChecker::into_slot)) {
                self.remains.take_slot(slot);
            }
            self.attempts.entry(group).or_default().has_stalled = fetched == 0;
        }
    }

    /// Whether a transfer of this group was interrupted after it had made progress.
    pub fn can_resume(&self, group: GroupId) -> bool {
        !self.receives(group)
            && self.partials.has_slots(group)
            && self.attempts.get(&group).is_some_and(|attempts| !attempts.has_stalled)
    }

    /// Gives up the incoming transfers without progress. What has arrived waits for the disk
    /// however long that takes, unless it has no space. Returns the operations that then remove it.
    pub fn expire_incoming(&mut self, now: Mono, is_disk_full: bool, outbox: &mut Outbox) -> Vec<DiskOp> {
        let excused = outbox.excused();
        let mut stale = Vec::new();
        for (&group, incoming) in &mut self.incoming {
            let awaits_disk = incoming.has_arrived() || self.partials.unwritten_bytes(group) > 0;
            if incoming.storing.is_some() || awaits_disk && !is_disk_full {
                incoming.expires = expiry(incoming.received_bytes > 0, now, excused);
            } else if now > incoming.expires.due(excused) {
                let step = SnapshotStep::Finished { transfer: incoming.transfer, installed: false };
                outbox.send(incoming.from, Message::Snapshot { group, step });
                stale.push(group);
            }
        }
        let mut ops = Vec::new();
        for group in stale {
            self.abandon_incoming(group);
            if is_disk_full {
                ops.extend(self.partials.remove(group));
            }
        }
        ops
    }

    /// Forgets the transfers of groups that have long needed none. Returns the operations that
    /// remove their partial files.
    pub fn expire_attempts(&mut self, now: Mono, claims: &Claims) -> Vec<DiskOp> {
        let mut expired = Vec::new();
        for (group, attempts) in &mut self.attempts {
            attempts.idle_since = claims.stage(*group).is_none().then(|| attempts.idle_since.unwrap_or(now));
            expired
                .extend(attempts.idle_since.filter(|since| now - *since > ATTEMPTS_LIFETIME).map(|_| *group));
        }
        let mut ops = Vec::new();
        for group in expired {
            ops.extend(self.forget_partial(group));
            self.attempts.remove(&group);
        }
        ops
    }
}
