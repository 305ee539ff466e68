//! The follower's side of a transfer: collects the tables and slots, and writes the snapshot file.

use super::{CompleteSnapshot, Incoming, Offer, Piece, SnapshotTransfers, WINDOW_BYTES};
use crate::marks::{Mark, reached};
use crate::resources::outbox::Outbox;
use crate::state_machine::Frozen;
use bytes::{Bytes, BytesMut};
use proto::ids::{GroupId, NodeId, Slot};
use proto::limits::SNAPSHOT_CHUNK_BYTES;
use proto::peer::{Message, SnapshotStep};
use proto::time::Mono;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use storage::disk::DiskOp;
use storage::snapshot::{AssembleError, Partial, SlotAssembler, SlotPiece, SnapshotWriter};
use storage::state::SlotState;

/// The largest slot that a peer may send. There is no bound here: the memory limit bounds what a
/// node can hold.
const MAX_SLOT_BYTES: u64 = u64::MAX;

impl Incoming {
    /// Counts received bytes and acknowledges them periodically, so that the leader sends more.
    fn acknowledge(&mut self, group: GroupId, bytes: usize, is_last: bool, now: Mono, outbox: &mut Outbox) {
        self.last_progress = now;
        self.received_bytes += bytes as u64 + 1;
        if self.received_bytes - self.acknowledged_bytes >= WINDOW_BYTES / 4 || is_last {
            self.acknowledged_bytes = self.received_bytes;
            let step = SnapshotStep::Received { transfer: self.transfer, bytes: self.received_bytes };
            outbox.send(self.from, Message::Snapshot { group, step });
        }
    }
}

impl SnapshotTransfers {
    /// Accepts a snapshot offer. `own` is this replica's current content: matching slots are not
    /// transferred.
    pub fn offered(&mut self, group: GroupId, offer: Offer, own: Frozen, now: Mono, outbox: &mut Outbox) {
        let Offer { from, transfer, term, point, slots, tables_bytes } = offer;
        match self.incoming.get(&group) {
            Some(incoming) if incoming.writer.is_some() || incoming.transfer == transfer => return,
            Some(_) => self.abandon_incoming(group),
            None => {}
        }
        let digests: BTreeMap<Slot, u128> = slots.into_iter().collect();
        let kept = self.kept.remove(&group).unwrap_or_default();
        if !kept.is_empty() {
            reached(Mark::SlotsLeftBehindUsed);
        }
        let mut have: BTreeMap<Slot, Arc<SlotState>> = BTreeMap::new();
        for (slot, state) in own.slots.into_iter().chain(kept) {
            let other = if digests.get(&slot) == Some(&state.digest()) {
                have.insert(slot, state)
            } else {
                Some(state)
            };
            other.into_iter().for_each(|slot| self.remains.take_slot(slot));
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
            received_bytes: 0,
            acknowledged_bytes: 0,
            begun: now,
            last_progress: now,
            writer: None,
        };
        self.incoming.insert(group, incoming);
    }

    /// Handles a piece of the tables. Returns them once they are complete.
    pub fn tables(
        &mut self,
        group: GroupId,
        from: NodeId,
        (transfer, offset): (u64, u64),
        data: &Bytes,
        now: Mono,
        outbox: &mut Outbox,
    ) -> Option<Bytes> {
        let incoming = self.incoming.get_mut(&group)?;
        if incoming.transfer != transfer || incoming.from != from || incoming.tables.is_some() {
            return None;
        }
        let here = incoming.arriving.len() as u64;
        if offset != here || here + data.len() as u64 > incoming.tables_bytes {
            self.abandon_incoming(group);
            return None;
        }
        incoming.arriving.extend_from_slice(data);
        let is_last = incoming.arriving.len() as u64 == incoming.tables_bytes;
        if is_last {
            incoming.tables = Some(std::mem::take(&mut incoming.arriving).freeze());
        }
        incoming.acknowledge(group, data.len(), is_last, now, outbox);
        incoming.tables.clone()
    }

    /// Handles a piece of a slot. Returns the operations that append it to the partial file.
    ///
    /// # Errors
    /// The piece is invalid, or an earlier one was lost. The transfer is then abandoned.
    pub fn piece(
        &mut self,
        group: GroupId,
        piece: Piece,
        now: Mono,
        outbox: &mut Outbox,
    ) -> Result<Vec<DiskOp>, AssembleError> {
        let Piece { from, transfer, slot, number, last, data } = piece;
        let Some(incoming) = self.incoming.get_mut(&group) else { return Ok(Vec::new()) };
        if incoming.transfer != transfer || incoming.from != from || !incoming.lacking.contains(&slot) {
            return Ok(Vec::new());
        }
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
        incoming.acknowledge(group, data.len(), last, now, outbox);
        if let Some(state) = assembled {
            incoming.assembler = None;
            incoming.lacking.remove(&slot);
            incoming.fetched += 1;
            incoming.have.insert(slot, Arc::new(state));
        }
        let mut ops = Vec::new();
        let partial = self.partials.entry(group).or_insert_with(|| {
            let (partial, begin) = Partial::begin(group);
            ops.extend(begin);
            partial
        });
        // Append the bytes as received. Encoding the slot here would produce the same bytes.
        ops.extend(partial.append(slot, SlotPiece { number, last, data }));
        Ok(ops)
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
            let Some(tables) = incoming.tables.clone().filter(|_| incoming.lacking.is_empty()) else {
                continue;
            };
            if occupied != Some(*group) && incoming.writer.is_none() {
                let slots = incoming.have.iter().map(|(slot, state)| (*slot, state.clone())).collect();
                incoming.writer = Some(SnapshotWriter::new(*group, incoming.point.clone(), slots, tables));
                begun.push(*group);
            }
        }
        begun
    }

    /// The next piece of a received snapshot's file. `None` when the file is complete; the caller
    /// then calls `complete`.
    pub fn next_piece(&mut self, group: GroupId) -> Option<Vec<DiskOp>> {
        self.incoming.get_mut(&group)?.writer.as_mut()?.next(SNAPSHOT_CHUNK_BYTES)
    }

    /// A keepalive for the leader while its snapshot is being written here.
    pub fn still_alive(&self, group: GroupId) -> Option<(NodeId, SnapshotStep)> {
        let incoming = self.incoming.get(&group)?;
        let step = SnapshotStep::Received { transfer: incoming.transfer, bytes: incoming.received_bytes };
        Some((incoming.from, step))
    }

    /// The file of a received snapshot is durable. Returns the snapshot.
    pub fn complete(&mut self, group: GroupId) -> Option<CompleteSnapshot> {
        let incoming = self.incoming.remove(&group)?;
        Some(CompleteSnapshot {
            from: incoming.from,
            transfer: incoming.transfer,
            term: incoming.term,
            point: incoming.point,
            slots: incoming.have,
            tables: incoming.tables.unwrap_or_default(),
            fetched: incoming.fetched,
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
        let kept = self.kept.remove(&group).unwrap_or_default();
        kept.into_values().for_each(|slot| self.remains.take_slot(slot));
        if self.partials.remove(&group).is_some() { Partial::remove(group) } else { Vec::new() }
    }

    /// Gives up an incoming transfer and keeps the slots that have arrived.
    pub(crate) fn abandon_incoming(&mut self, group: GroupId) {
        if let Some(incoming) = self.incoming.remove(&group) {
            reached(Mark::TransferAbandoned);
            self.kept.entry(group).or_default().extend(incoming.have);
        }
    }
}
