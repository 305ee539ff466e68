//! The records of strong writes of elements, as replicated state.

use super::harness::{Rules, Shard, field, operation};
use proto::values::reply::Reply;

#[test]
fn a_strong_write_of_named_elements_starts_a_history() {
    let mut shard = Shard::new(Rules::Current);
    shard.strong("HSET h f v");
    shard.strong("SADD s a");
    assert_eq!(shard.shard().arbitration().len(), 2);
    shard.floor(shard.now(), vec![]);
    assert!(shard.shard().arbitration().is_empty());
}

#[test]
fn the_marks_of_strong_writes_travel_in_snapshots() {
    let mut restored = restored_with_marks(Shard::new(Rules::Current));
    assert_eq!(fields_won(&mut restored, 2, "queued"), ["own"]);
    assert_eq!(fields_won(&mut restored, 3, "indexed"), ["own"]);
}

/// Writes 100 fields of two hashes strongly, and passes the shard through a snapshot. Only the hash
/// `indexed` has a weak write too.
pub(super) fn restored_with_marks(mut shard: Shard) -> Shard {
    for field in 0..100 {
        shard.strong(&format!("HSET queued {field} strong"));
        shard.strong(&format!("HSET indexed {field} strong"));
    }
    shard.commit(&operation(1, 1, 1, "HSET indexed other weak"));
    let restored = shard.restored();
    assert_eq!(restored.shard().arbitration(), shard.shard().arbitration());
    restored
}

/// Resolves a weak write of the fields `0`, `99` and `own` that has seen nothing. Returns those
/// that it has won.
pub(super) fn fields_won(shard: &mut Shard, node: u64, name: &str) -> Vec<&'static str> {
    shard.commit(&operation(node, 1, 2, &format!("HSET {name} 0 weak 99 weak own weak")));
    let is_won = |it: &&str| shard.answer(&field(name, it)).reply == Reply::bulk("weak");
    ["0", "99", "own"].into_iter().filter(is_won).collect()
}
