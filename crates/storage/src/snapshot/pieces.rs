//! Splits a slot into pieces, and reassembles it.
//!
//! The first piece starts with the slot's newest deletion (u64, little-endian). The records of its
//! items follow in the slot's order (`state::item_encoding`), continuing across pieces. A record is
//! never split. A large collection consists of many records, so its pieces are bounded too.
//!
//! Invariant: the same content is always split in the same way, so its pieces are identical on
//! every node.

use crate::state::{ItemError, LazyFree, LeftOut, Record, SlotState, decode_record, encode_record_sharing};
use bytes::{Bytes, BytesMut};
use proto::hlc::Timestamp;
use proto::ids::Slot;
use proto::limits::SNAPSHOT_CHUNK_BYTES;
use proto::values::slots::slot_of;
use std::fmt;
use std::sync::Arc;

/// Splits a slot into encoded pieces of at most `SNAPSHOT_CHUNK_BYTES`. A larger record has a piece
/// of its own. An empty slot is one piece without items.
pub struct SlotPieces {
    slot: Arc<SlotState>,
    /// The next item: its position, and the number of items at this position that are already
    /// encoded.
    position: u64,
    taken: usize,
    /// The index of the next element, if the item is a partly encoded collection.
    element: usize,
    /// The record that did not fit into the previous piece.
    carry: BytesMut,
    /// The large value of that record.
    carried_value: Option<LeftOut>,
    number: u32,
    ended: bool,
}

/// One piece of a slot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlotPiece {
    /// Counted from 0.
    pub number: u32,
    /// Whether this is the slot's last piece.
    pub last: bool,
    /// Encoded items.
    pub data: Bytes,
}

impl SlotPieces {
    /// Holds an immutable view of the slot. The shard may keep changing its own copy.
    pub fn new(slot: Arc<SlotState>) -> Self {
        SlotPieces {
            slot,
            position: 0,
            taken: 0,
            element: 0,
            carry: BytesMut::new(),
            carried_value: None,
            number: 0,
            ended: false,
        }
    }

    /// Returns the content when it is no longer needed here.
    pub fn into_slot(self) -> Arc<SlotState> {
        self.slot
    }

    fn begin_piece(&mut self) -> BytesMut {
        if self.number > 0 {
            return std::mem::take(&mut self.carry);
        }
        BytesMut::from(&self.slot.newest_deletion().0.to_le_bytes()[..])
    }
}

impl Iterator for SlotPieces {
    type Item = SlotPiece;

    fn next(&mut self) -> Option<SlotPiece> {
        let (mut piece, rest) = self.next_in_parts()?;
        if let Some([value, end]) = rest {
            piece.data = [piece.data, value, end].concat().into();
        }
        Some(piece)
    }
}

impl SlotPieces {
    /// The next piece. If it has a large value, its data ends before that, and the value and the
    /// bytes after it are returned separately.
    pub(super) fn next_in_parts(&mut self) -> Option<(SlotPiece, Option<[Bytes; 2]>)> {
        if self.ended {
            return None;
        }
        let mut piece = self.begin_piece();
        let mut large = self.carried_value.take();
        let slot = self.slot.clone();
        let mut items = slot.iter_from(self.position).skip(self.taken).peekable();
        let mut last = true;
        while items.peek().is_some() {
            if piece.len() >= SNAPSHOT_CHUNK_BYTES || large.is_some() {
                last = false;
                break;
            }
            let &(position, key, item) = items.peek().expect("peeked");
            let before = piece.len();
            let next;
            (next, large) = encode_record_sharing(&mut piece, key, item, self.element);
            match next {
                Some(next) => self.element = next,
                None => {
                    items.next();
                    self.element = 0;
                    self.taken = if position == self.position { self.taken + 1 } else { 1 };
                    self.position = position;
                }
            }
            if (piece.len() > SNAPSHOT_CHUNK_BYTES || large.is_some()) && before > 0 {
                self.carried_value = large.take().map(|(at, value)| (at - before, value));
                self.carry = piece.split_off(before);
                last = false;
                break;
            }
        }
        self.ended = last;
        self.number += 1;
        let rest = large.map(|(at, value)| [value, piece.split_off(at).freeze()]);
        Some((SlotPiece { number: self.number - 1, last, data: piece.freeze() }, rest))
    }
}

/// Why a piece was rejected. The transfer of the slot must restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AssembleError {
    /// This is not the next piece.
    OutOfOrder,
    /// The piece is truncated, or has a record that does not belong there.
    Malformed,
    /// One of its records cannot be decoded.
    Item(ItemError),
    /// The slot does not match its expected digest.
    OtherDigest,
}

impl fmt::Display for AssembleError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AssembleError::OutOfOrder => f.write_str("a missing or repeated piece"),
            AssembleError::Malformed => f.write_str("a malformed piece"),
            AssembleError::Item(error) => error.fmt(f),
            AssembleError::OtherDigest => f.write_str("content that does not match its digest"),
        }
    }
}

/// Reassembles a slot from its pieces, without checking its digest.
pub(super) struct SlotBuilder {
    slot: Slot,
    state: SlotState,
    last_key: Option<Bytes>,
    next_number: u32,
    ended: bool,
}

impl SlotBuilder {
    pub(super) fn new(slot: Slot) -> Self {
        SlotBuilder { slot, state: SlotState::default(), last_key: None, next_number: 0, ended: false }
    }

    /// Adds the next piece. Returns the slot after the last one.
    pub(super) fn push(
        &mut self,
        number: u32,
        last: bool,
        data: &[u8],
    ) -> Result<Option<SlotState>, AssembleError> {
        if number != self.next_number || self.ended {
            return Err(AssembleError::OutOfOrder);
        }
        let mut rest = data;
        if number == 0 {
            let (deletion, items) = data.split_first_chunk::<8>().ok_or(AssembleError::Malformed)?;
            self.state.note_deletion(Timestamp(u64::from_le_bytes(*deletion)));
            rest = items;
        }
        while !rest.is_empty() {
            let Record { key, item, continues } = decode_record(&mut rest).map_err(AssembleError::Item)?;
            // A continuation record must directly follow the previous record of its collection.
            let taken = if continues {
                self.last_key == Some(key.clone())
                    && self.state.edit(&key, |known| known.extend(item)) == Some(true)
            } else {
                slot_of(&key) == self.slot && self.state.put(&key, item)
            };
            if !taken {
                return Err(AssembleError::Malformed);
            }
            self.last_key = Some(key);
        }
        self.next_number += 1;
        self.ended = last;
        Ok(last.then(|| std::mem::take(&mut self.state)))
    }

    /// Removes what no later piece can change. The digests of all parts add up to that of the slot.
    pub(super) fn take_finished(&mut self) -> SlotState {
        let mut finished = std::mem::take(&mut self.state);
        if let Some(key) = &self.last_key
            && let Some(item) = finished.remove(key)
        {
            self.state.put(key, item);
        }
        finished
    }
}

/// Checks the pieces of one slot, in order, and keeps only the item that is being decoded.
pub struct SlotChecker {
    builder: SlotBuilder,
    digest: u128,
}

impl SlotChecker {
    /// For the pieces of this slot.
    pub fn new(slot: Slot) -> Self {
        SlotChecker { builder: SlotBuilder::new(slot), digest: 0 }
    }

    /// The slot that it checks.
    pub fn slot(&self) -> Slot {
        self.builder.slot
    }

    /// Checks the next piece. Returns the slot's digest after the last one. A collection of several
    /// pieces takes long to free, and goes to `remains`.
    ///
    /// # Errors
    /// [`AssembleError`]. The checker must then be discarded.
    pub fn push(&mut self, piece: &SlotPiece, remains: &mut LazyFree) -> Result<Option<u128>, AssembleError> {
        let whole = self.builder.push(piece.number, piece.last, &piece.data)?;
        let finished = whole.unwrap_or_else(|| self.builder.take_finished());
        self.digest = self.digest.wrapping_add(finished.digest());
        if piece.number > 0 {
            for (_, item) in finished.iter() {
                remains.take_value(item.value);
            }
        }
        Ok(piece.last.then_some(self.digest))
    }

    /// The item that is being decoded, so that it can be freed incrementally.
    pub fn into_slot(self) -> Arc<SlotState> {
        Arc::new(self.builder.state)
    }
}

/// Reassembles one slot from its pieces, in order.
pub struct SlotAssembler {
    builder: SlotBuilder,
    digest: u128,
}

impl SlotAssembler {
    /// For a slot with this digest.
    pub fn new(slot: Slot, digest: u128) -> Self {
        SlotAssembler { builder: SlotBuilder::new(slot), digest }
    }

    /// Adds the next piece. Returns the slot after the last one.
    ///
    /// # Errors
    /// [`AssembleError`]. The assembler must then be discarded.
    pub fn push(&mut self, piece: &SlotPiece) -> Result<Option<SlotState>, AssembleError> {
        let state = self.builder.push(piece.number, piece.last, &piece.data)?;
        if state.as_ref().is_some_and(|state| state.digest() != self.digest) {
            return Err(AssembleError::OtherDigest);
        }
        Ok(state)
    }

    /// The items that have arrived, so that they can be freed incrementally.
    pub fn into_slot(self) -> Arc<SlotState> {
        Arc::new(self.builder.state)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::{Blob, Collection, Hash, Item, List, ListEnd, Set, SortedSet};
    use proto::limits::MAX_VALUE_BYTES;
    use proto::values::score::Score;

    fn slot_with(values: &[usize]) -> (Slot, Arc<SlotState>) {
        let mut state = SlotState::default();
        for (at, len) in values.iter().enumerate() {
            let key = format!("{{tag}}{at}");
            state.put(key.as_bytes(), Item::string(&vec![at as u8; *len], Timestamp(at as u64 + 1)));
        }
        state.note_deletion(Timestamp(77));
        (slot_of(b"{tag}"), Arc::new(state))
    }

    fn assemble(slot: Slot, digest: u128, pieces: &[SlotPiece]) -> Result<Option<SlotState>, AssembleError> {
        let mut assembler = SlotAssembler::new(slot, digest);
        let mut whole = None;
        for piece in pieces {
            whole = assembler.push(piece)?;
        }
        Ok(whole)
    }

    #[test]
    fn slots_round_trip_through_pieces() {
        let chunk = SNAPSHOT_CHUNK_BYTES;
        let shapes: [&[usize]; 7] = [
            &[],
            &[1],
            &[chunk * 3],
            &[10, chunk * 2, 10, chunk, 10],
            &[chunk / 2; 9],
            &[100; 5000],
            &[chunk - 200, 5, 3 * MAX_VALUE_BYTES],
        ];
        for shape in shapes {
            let (slot, state) = slot_with(shape);
            let pieces: Vec<SlotPiece> = SlotPieces::new(state.clone()).collect();
            for piece in &pieces {
                let items = {
                    let mut rest = if piece.number == 0 { &piece.data[8..] } else { &piece.data[..] };
                    std::iter::from_fn(|| {
                        (!rest.is_empty()).then(|| decode_record(&mut rest).expect("a record"))
                    })
                    .count()
                };
                assert!(
                    piece.data.len() <= chunk || items == 1,
                    "{items} items in {} bytes",
                    piece.data.len()
                );
            }
            assert!(pieces.iter().rev().skip(1).all(|piece| !piece.last) && pieces[pieces.len() - 1].last);
            let whole = assemble(slot, state.digest(), &pieces).expect("taken").expect("whole");
            assert_eq!(whole.digest(), state.digest());
            assert_eq!(whole.len(), shape.len());
            assert_eq!(whole.newest_deletion(), Timestamp(77));
        }
    }

    fn collections(elements: u32, bytes: usize) -> (Slot, Arc<SlotState>) {
        let name = |number: u32| {
            let mut name = vec![b'x'; bytes];
            name[..4].copy_from_slice(&number.to_le_bytes());
            name
        };
        let mut set = Set::default();
        let mut hash = Hash::default();
        let mut list = List::default();
        let mut sorted = SortedSet::default();
        for number in 0..elements {
            set.insert(&name(number)[..]);
            hash.insert(&name(number), &name(number));
            list.push(ListEnd::Back, Blob::from(name(number % 10)));
            sorted.insert(&name(number), Score::new(f64::from(number % 100)).expect("a number"));
        }
        let mut state = SlotState::default();
        let values = [set.into_value(), hash.into_value(), list.into_value(), sorted.into_value()];
        for (at, value) in values.into_iter().enumerate() {
            let key = format!("{{tag}}{at}");
            state.put(key.as_bytes(), Item::new(value, Timestamp(at as u64 + 1), Some(at as u64 + 99)));
        }
        (slot_of(b"{tag}"), Arc::new(state))
    }

    #[test]
    fn large_collections_are_split_into_bounded_pieces() {
        for (elements, bytes) in
            [(1, 4), (64, 10), (20_000, 20), (30, SNAPSHOT_CHUNK_BYTES / 4), (3, 1 << 20)]
        {
            let (slot, state) = collections(elements, bytes);
            let pieces: Vec<SlotPiece> = SlotPieces::new(state.clone()).collect();
            let limit = SNAPSHOT_CHUNK_BYTES.max(2 * bytes + 1000);
            assert!(pieces.iter().all(|piece| piece.data.len() <= limit));
            let whole = assemble(slot, state.digest(), &pieces).expect("taken").expect("whole");
            assert_eq!((whole.digest(), whole.bytes()), (state.digest(), state.bytes()));
            assert!(whole.iter().eq(state.iter()));
            let again: Vec<SlotPiece> = SlotPieces::new(Arc::new(whole)).collect();
            assert!(again == pieces, "equal content must give equal pieces");
        }
    }

    #[test]
    fn continuation_must_follow_its_collection() {
        let record = |key: &[u8], item: crate::state::ItemRef<'_>, from: usize| {
            let mut out = BytesMut::new();
            let next = crate::state::encode_record(&mut out, key, item, from);
            (out.freeze(), next)
        };
        let (slot, state) = collections(20_000, 20);
        let item = state.get(b"{tag}0").expect("the set");
        let (first, next) = record(b"{tag}0", item, 0);
        let (second, _) = record(b"{tag}0", item, next.expect("more"));
        let (other, _) = record(b"{tag}1", state.get(b"{tag}1").expect("the hash"), 0);
        let (stranger, _) = record(b"{tag}9", item, next.expect("more"));
        let deletion = Bytes::from_static(&[0; 8]);
        let taken = |records: &[&Bytes]| {
            let data = [&deletion].iter().chain(records).flat_map(|part| part.to_vec()).collect::<Vec<u8>>();
            SlotBuilder::new(slot).push(0, true, &data).is_ok()
        };
        assert!(taken(&[&first, &second, &other]) && taken(&[&other, &first, &second]));
        for wrong in [
            &[&second][..],
            &[&first, &first],
            &[&first, &second, &second],
            &[&first, &other, &second],
            &[&first, &stranger],
        ] {
            assert!(!taken(wrong));
        }
    }

    #[test]
    fn invalid_pieces_are_rejected() {
        let (slot, state) = slot_with(&[SNAPSHOT_CHUNK_BYTES / 2; 6]);
        let pieces: Vec<SlotPiece> = SlotPieces::new(state.clone()).collect();
        assert!(pieces.len() > 2);
        let digest = state.digest();
        let error = |result: Result<Option<SlotState>, AssembleError>| result.expect_err("rejected");
        assert_eq!(error(assemble(slot, digest, &pieces[1..])), AssembleError::OutOfOrder);
        assert_eq!(error(assemble(slot, digest + 1, &pieces)), AssembleError::OtherDigest);
        assert_eq!(error(assemble(Slot(slot.0 ^ 1), digest, &pieces)), AssembleError::Malformed);
        let twice = [pieces[0].clone(), SlotPiece { number: 1, last: true, data: pieces[0].data.slice(8..) }];
        assert_eq!(error(assemble(slot, digest, &twice)), AssembleError::Malformed);
        let cut = [SlotPiece { number: 0, last: true, data: pieces[0].data.slice(..100) }];
        assert_eq!(error(assemble(slot, digest, &cut)), AssembleError::Item(ItemError::Length));
        let mut ended = SlotAssembler::new(slot, 0);
        let empty = SlotPiece { number: 0, last: true, data: Bytes::from_static(&[0; 8]) };
        assert!(ended.push(&empty).expect("an empty slot").is_some());
        assert_eq!(ended.push(&SlotPiece { number: 1, ..empty }).err(), Some(AssembleError::OutOfOrder));
    }
}
