//! Values above the limit of ordinary elements, in the state and in snapshot files.

use crate::faulty_disk::FaultyDisk;
use crate::snapshots::{GROUP, Slots, digests, point, write_all};
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::ids::{LogIndex, Slot};
use proto::limits::MAX_VALUE_BYTES;
use proto::values::slots::slot_of;
use std::sync::Arc;
use storage::snapshot::{SlotPieces, SnapshotWriter, read};
use storage::state::{Collection, Hash, Item, ShardState, Value};

fn large(first: u8) -> Bytes {
    let pattern: Vec<u8> = (first..=u8::MAX).collect();
    pattern.repeat(MAX_VALUE_BYTES / pattern.len() + 1).into()
}

/// One slot in which small keys and fields surround a large string and two large fields.
fn state_with(string: &Bytes, fields: [&Bytes; 2]) -> ShardState {
    let mut state = ShardState::new(Slot(0), 16384);
    let mut hash = Hash::created(false);
    for (number, value) in fields.into_iter().enumerate() {
        hash.insert(format!("small{number}").as_bytes(), b"value");
        hash.insert_shared(format!("large{number}").as_bytes(), value);
    }
    state.advance(Timestamp(1));
    state.put(b"{a}hash", Item::new(hash.into_value(), Timestamp(1), None));
    state.put_shared_string(b"{a}string", string, Timestamp(1), None);
    for number in 0..20 {
        state.put_string(format!("{{a}}{number}").as_bytes(), b"value", Timestamp(1), None);
    }
    state
}

#[test]
fn large_values_are_stored_and_read_without_a_copy() {
    let string = large(1);
    let field = large(2);
    let state = state_with(&string, [&field, &large(3)]);
    let value_of = |key: &[u8]| state.get(key).expect("stored").to_item().value;
    let Value::String(text) = value_of(b"{a}string") else { panic!("not a string") };
    assert_eq!(text.view().to_bytes(usize::MAX).expect("any length").as_ptr(), string.as_ptr());
    let hash = value_of(b"{a}hash");
    let stored = Hash::of(&hash).and_then(|hash| hash.get(b"large0")).expect("stored");
    assert_eq!(stored.to_bytes().as_ptr(), field.as_ptr());
}

#[test]
fn a_snapshot_with_large_values_is_written_in_small_jobs() {
    let mut slots: Slots = state_with(&large(1), [&large(2), &large(3)]).freeze();
    slots.retain(|(slot, _)| *slot == slot_of(b"a"));
    let mut disk = FaultyDisk::default();
    write_all(&mut disk, SnapshotWriter::new(GROUP, point(4), slots.clone(), Bytes::new()), 300_000);
    let found = read(&mut disk, GROUP, LogIndex(4)).expect("read");
    let found: Slots = found.slots.into_iter().map(|(slot, state)| (slot, Arc::new(state))).collect();
    assert_eq!(digests(&found), digests(&slots));

    // A transfer can resume only if every replica cuts the slot into the same pieces.
    let pieces =
        |slots: &Slots| SlotPieces::new(slots[0].1.clone()).map(|piece| piece.data).collect::<Vec<_>>();
    assert!(pieces(&found) == pieces(&slots));
}
