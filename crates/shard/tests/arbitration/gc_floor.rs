//! The gc floor replaces the histories that it has passed.

use super::harness::{Rules, Shard, key, operation, superseded_by_strong};
use proto::log::tentative::{Operation, SupersedeReason};
use proto::ops::{Read, SetRead};
use proto::values::reply::Reply;
use shard::arbitration::Verdict;

test_under_current_rules_and! {
    protocol 13:
    a_strong_deletion_is_kept_until_the_gc_floor_replaces_it,
    the_gc_floor_drops_element_marks_and_blocks_older_removals,
}

fn a_strong_deletion_is_kept_until_the_gc_floor_replaces_it(rules: Rules) {
    let mut shard = Shard::new(rules);
    shard.strong("SET k v");
    let seen = shard.now();
    shard.strong("DEL k");
    let deleted = shard.now();
    let late = Operation { seen, ..operation(1, 1, 100, "SET k 7") };
    assert!(superseded_by_strong(shard.restored().commit(&late)));
    assert!(shard.shard().arbitration().wants_floor());
    shard.floor(deleted, vec![]);
    assert!(!shard.shard().arbitration().wants_floor());
    assert_eq!(shard.commit(&late), Verdict::Superseded(SupersedeReason::Floor(deleted)));
    assert_eq!(shard.get("k"), None);
    let effect = Operation { predecessor: 1, seen, ..operation(1, 2, 101, "INCR k") };
    assert_eq!(shard.commit(&effect), Verdict::Applied);
    assert_eq!(shard.get("k").as_deref(), Some("1"));
}

fn the_gc_floor_drops_element_marks_and_blocks_older_removals(rules: Rules) {
    let mut shard = Shard::new(rules);
    for number in 1..=2_000_u64 {
        let seen = shard.now();
        let add = operation(1, number, number, &format!("SADD s member{number}"));
        shard.commit(&Operation { predecessor: number - 1, seen, ..add });
        if number.is_multiple_of(50) {
            shard.floor(seen, vec![]);
        }
    }
    assert!(shard.shard().arbitration().bytes() < 400 * 256, "{}", shard.shard().arbitration().bytes());
    // For one member, no record remains of the write that added it. For the other, the record shows
    // that the removal had not seen it.
    let below = operation(2, 1, 5_000, "SREM s member1 member2000");
    let verdict = match rules {
        Rules::Current => Verdict::Superseded(SupersedeReason::Floor(shard.shard().arbitration().floor())),
        // It counts as applied, although it removes neither member.
        Rules::Legacy(_) => Verdict::Applied,
    };
    assert_eq!(shard.commit(&below), verdict);
    assert_eq!(shard.lost(), [r#"SREM "member1""#]);
    let read = Read::Set(SetRead::Card { key: key("s") });
    assert_eq!(shard.answer(&read).reply, Reply::Int(2_000));
    let seen = shard.now();
    let above = Operation { predecessor: 1, seen, ..operation(2, 2, 5_001, "SREM s member1 member2000") };
    assert_eq!(shard.commit(&above), Verdict::Applied);
    assert_eq!(shard.answer(&read).reply, Reply::Int(1_998));
}
