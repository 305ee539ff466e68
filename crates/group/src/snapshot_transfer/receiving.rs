//! The follower's side of a transfer: collects the tables and slots, and writes the snapshot file.

use super::{
    Claims, CompleteSnapshot, Incoming, Offer, PartialFiles, Piece, SnapshotTransfers, TablesPiece, expiry,
};
use bytes::{Bytes, BytesMut};
use instruments::marks::{Mark, reached};
use proto::ids::{GroupId, Slot};
use proto::limits::SNAPSHOT_CHUNK_BYTES;
use proto::peer::{Message, SnapshotStep};
use proto::time::Mono;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use storage::disk::DiskOp;
use storage::snapshot::{AssembleError, SlotAssembler, SlotPiece, SnapshotWriter};
use storage::state::{ShardLoader, SlotState};
use worker::network::Outbox;

/// The largest slot that a peer may send. There is no bound here: the memory limit bounds what a
/// node can hold.
const MAX_SLOT_BYTES: u64 = u64::MAX;
/// Once a group has needed no snapshot for this long, its earlier transfers are forgotten.
const ATTEMPTS_LIFETIME: Duration = Duration::from_secs(60);

impl Incoming {
    /// Whether nothing more is needed from the leader.
    pub(super) fn has_arrived(&self) -> bool {
        self.tables.is_some() && self.lacking.is_empty()
    }

    /// Counts received bytes, and tells the leader after each chunk that the transfer is alive.
    fn acknowledge(&mut self, group: GroupId, bytes: usize, now: Mono, outbox: &mut Outbox) {
        self.expires = expiry(true, now, outbox.excused());
        self.received_bytes += bytes as u64 + 1;
        if self.received_bytes - self.acknowledged_bytes >= SNAPSHOT_CHUNK_BYTES as u64 {
            self.acknowledged_bytes = self.received_bytes;
            let step = SnapshotStep::Received { transfer: self.transfer, bytes: self.received_bytes };
            outbox.send(self.from, Message::Snapshot { group, step });
        }
    }
}

impl SnapshotTransfers {
    /// Accepts a snapshot offer. `own` is this replica's current content: matching slots are not
    /// transferred.
    pub fn accept(
        &mut self,
        group: GroupId,
        offer: Offer,
        own: Vec<(Slot, Arc<SlotState>)>,
        now: Mono,
        outbox: &mut Outbox,
    ) {
        let Offer { from, transfer, term, point, slots, tables_bytes, .. } = offer;
        let digests: BTreeMap<Slot, u128> = slots.into_iter().collect();
        let attempts = self.attempts.entry(group).or_default();
        attempts.count = attempts.count.saturating_add(1);
        attempts.idle_since = None;
        let kept = std::mem::take(&mut attempts.kept);
        if !kept.is_empty() {
            reached(Mark::SlotsLeftBehindUsed);
        }
        let mut have: BTreeMap<Slot, Arc<SlotState>> = BTreeMap::new();
        for (slot, state) in own.into_iter().chain(kept) {
            let other = if digests.get(&slot) == Some(&state.digest()) {
                have.insert(slot, state)
            } else {
                Some(state)
            };
            if let Some(slot) = other {
                self.remains.take_slot(slot);
            }
        }
        let lacking: BTreeSet<Slot> =
            digests.keys().filter(|slot| !have.contains_key(slot)).copied().collect();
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
            have,
            lacking,
            fetched: 0,
            assembler: None,
            large_piece: Default::default(),
            received_bytes: 0,
            acknowledged_bytes: 0,
            begun: now,
            expires: expiry(false, now, outbox.excused()),
            writer: None,
            loader: None,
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
        incoming.acknowledge(group, data.len(), now, outbox);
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
        incoming.acknowledge(group, data.len(), now, outbox);
        let joined = fragment
            .map(|(offset, rest_bytes)| incoming.large_piece.add((slot, number), offset, rest_bytes, &data));
        let data = match joined {
            None => data,
            Some(Ok(Some(whole))) => whole,
            Some(Ok(None)) => return Ok(()),
            Some(Err(error)) => {
                self.abandon_incoming(group);
                return Err(error);
            }
        };
        if incoming.assembler.as_ref().is_none_or(|(of, _)| *of != slot) {
            let digest = incoming.digests[&slot];
            incoming.assembler = Some((slot, SlotAssembler::new(slot, digest, MAX_SLOT_BYTES)));
        }
        let (_, assembler) = incoming.assembler.as_mut().expect("made above");
        let assembled = match assembler.push(number, last, &data) {
            Ok(assembled) => assembled,
            Err(error) => {
                self.abandon_incoming(group);
                return Err(error);
            }
        };
        if let Some(state) = assembled {
            incoming.assembler = None;
            incoming.lacking.remove(&slot);
            incoming.fetched += 1;
            incoming.have.insert(slot, Arc::new(state));
        }
        // Append the bytes as received. Encoding the slot here would produce the same bytes.
        self.partials.append(group, slot, SlotPiece { number, last, data });
        Ok(())
    }

    /// The files with the slots that have arrived.
    pub fn partials(&mut self) -> &mut PartialFiles {
        &mut self.partials
    }

    /// Whether any snapshot is arriving, or was recently.
    pub fn has_received(&self) -> bool {
        !self.attempts.is_empty()
    }

    /// Whether a snapshot of this group has arrived, but its file is not yet durable.
    pub fn has_arrived(&self, group: GroupId) -> bool {
        self.incoming.get(&group).is_some_and(Incoming::has_arrived)
    }

    /// Whether a received snapshot of this group is being written.
    pub fn writes(&self, group: GroupId) -> bool {
        self.incoming.get(&group).is_some_and(|incoming| incoming.writer.is_some())
    }

    /// Begins to write each received snapshot that is complete, and returns their groups. A group
    /// whose own snapshot is being written (`occupied`) waits, because both would write one file.
    pub fn begin_writing(&mut self, occupied: Option<GroupId>) -> Vec<GroupId> {
        let mut begun = Vec::new();
        for (group, incoming) in &mut self.incoming {
            if !incoming.lacking.is_empty() {
                continue;
            }
            let Some(tables) = incoming.tables.clone() else { continue };
            if occupied != Some(*group) && incoming.writer.is_none() {
                let slots = incoming.have.iter().map(|(slot, state)| (*slot, state.clone())).collect();
                incoming.writer = Some(SnapshotWriter::new(*group, incoming.point.clone(), slots, tables));
                begun.push(*group);
            }
        }
        begun
    }

    /// The next job for a received snapshot: a piece of its file, and then an empty one after each
    /// step of loading, which lets other work run. After `None`, the caller calls `complete`.
    pub fn next_piece(&mut self, group: GroupId) -> Option<Vec<DiskOp>> {
        let Incoming { writer, loader, have, .. } = self.incoming.get_mut(&group)?;
        writer.as_mut()?.next(SNAPSHOT_CHUNK_BYTES).or_else(|| {
            *loader = loader.take().or_else(|| ShardLoader::new(std::mem::take(have)));
            loader.as_mut()?.step().then(Vec::new)
        })
    }

    /// The file of a received snapshot is durable. Returns the snapshot.
    pub fn complete(&mut self, group: GroupId) -> Option<CompleteSnapshot> {
        let incoming = self.incoming.remove(&group)?;
        Some(CompleteSnapshot {
            from: incoming.from,
            transfer: incoming.transfer,
            term: incoming.term,
            point: incoming.point,
            state: incoming.loader.map(|loader| Box::new(loader.finish())),
            tables: incoming.tables.unwrap_or_default(),
            fetched: incoming.fetched,
            reused: incoming.digests.len() - incoming.fetched,
        })
    }

    /// Gives up a transfer, because there is no space for the file. The slots that have arrived
    /// stay in memory. Returns the operations that remove the incomplete file.
    pub fn abandon_writing(&mut self, group: GroupId) -> Vec<DiskOp> {
        let writer = self.incoming.get_mut(&group).and_then(|incoming| incoming.writer.take());
        self.abandon_incoming(group);
        writer.map(|mut writer| writer.abandon()).unwrap_or_default()
    }

    /// Drops the slots of earlier transfers after a snapshot is installed. Returns the operations
    /// that remove the partial file.
    pub fn forget_partial(&mut self, group: GroupId) -> Vec<DiskOp> {
        let kept = self.attempts.get_mut(&group).map(|attempts| std::mem::take(&mut attempts.kept));
        for (_, slot) in kept.into_iter().flatten() {
            self.remains.take_slot(slot);
        }
        self.partials.remove(group)
    }

    /// Gives up an incoming transfer and keeps the slots that have arrived.
    pub fn abandon_incoming(&mut self, group: GroupId) {
        if let Some(Incoming { have, assembler, fetched, .. }) = self.incoming.remove(&group) {
            reached(Mark::TransferAbandoned);
            if let Some((_, unfinished)) = assembler {
                self.remains.take_slot(unfinished.into_slot());
            }
            self.keep(group, have);
            self.attempts.entry(group).or_default().has_stalled = fetched == 0;
        }
    }

    /// Keeps slots for the next transfer of their group.
    pub fn keep(&mut self, group: GroupId, slots: BTreeMap<Slot, Arc<SlotState>>) {
        self.attempts.entry(group).or_default().kept.extend(slots);
    }

    /// Whether a transfer of this group was interrupted after it had made progress.
    pub fn can_resume(&self, group: GroupId) -> bool {
        self.attempts.get(&group).is_some_and(|attempts| !attempts.kept.is_empty() && !attempts.has_stalled)
    }

    /// Gives up the incoming transfers without progress. One that has arrived waits for the disk
    /// however long that takes, unless it has no space.
    pub fn expire_incoming(&mut self, now: Mono, is_disk_full: bool, outbox: &mut Outbox) {
        let excused = outbox.excused();
        let is_stale = |incoming: &Incoming| {
            let awaits_disk = incoming.writer.is_some() || incoming.has_arrived() && !is_disk_full;
            !awaits_disk && now > incoming.expires.due(excused)
        };
        while let Some((&group, stale)) = self.incoming.iter().find(|(_, incoming)| is_stale(incoming)) {
            let step = SnapshotStep::Finished { transfer: stale.transfer, installed: false };
            outbox.send(stale.from, Message::Snapshot { group, step });
            self.abandon_incoming(group);
        }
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
