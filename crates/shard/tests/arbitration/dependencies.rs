//! The dots on which the readers of a key depend.
//!
//! A resolved write leaves the dots of its session. The key's version stands for the write itself.

use super::harness::{Rules, Shard, dot, dots, get, ms, operation, origin, write};
use proto::hlc::Timestamp;
use proto::log::tentative::{Dots, Operation, Watermark};

#[test]
fn a_resolved_write_leaves_its_version_in_place_of_its_own_dot() {
    let mut shard = Shard::new(Rules::Current);
    let set = operation(1, 1, 1, "SET k v");
    assert_eq!(shard.shown(&[&set], &get("k")).dots, dots([set.dot]));
    shard.commit(&set);
    let answered = shard.answer(&get("k"));
    assert_eq!((answered.dots, answered.version), (Dots::NONE, shard.now()));
}

#[test]
fn a_strong_write_of_a_string_leaves_no_history_and_a_blind_one_takes_it_away() {
    let mut shard = Shard::new(Rules::Current);
    for text in ["SET k v", "INCR n", "MSET a 1 b 2", "SETNX k w", "EXPIRE absent 9"] {
        shard.strong(text);
    }
    assert!(shard.shard().arbitration().is_empty());
    let carried = Operation { dots: dots([dot(5, 9)]), ..operation(1, 1, 10, "APPEND k x") };
    shard.commit(&carried);
    assert_eq!(shard.answer(&get("k")).dots, dots([dot(5, 9)]));
    let (_, joined) = shard.strong_write(write("APPEND k y"));
    assert_eq!(joined, dots([dot(5, 9)]));
    assert_eq!(shard.answer(&get("k")).dots, joined, "a write that reads the key keeps its dots");
    assert_eq!(shard.strong_write(write("SET k v")).1, Dots::NONE);
    assert_eq!(shard.answer(&get("k")).dots, Dots::NONE);
    assert!(shard.shard().arbitration().is_empty());
}

#[test]
fn dots_follow_a_renamed_key_and_stay_with_a_deleted_one() {
    let mut shard = Shard::new(Rules::Current);
    shard.commit(&Operation { dots: dots([dot(5, 9)]), ..operation(1, 1, 1, "SET {t}a v") });
    shard.strong("RENAME {t}a {t}b");
    assert_eq!(shard.answer(&get("{t}b")).dots, dots([dot(5, 9)]));
    assert_eq!(shard.strong_write(write("GETDEL {t}b")).1, dots([dot(5, 9)]));
    assert_eq!(shard.answer(&get("{t}b")).dots, dots([dot(5, 9)]));
}

#[test]
fn folded_dots_leave_the_keys_and_their_time_is_seen() {
    let mut shard = Shard::new(Rules::Current);
    shard.commit(&Operation { dots: dots([dot(5, 9)]), ..operation(1, 1, 1, "SET k v") });
    assert_eq!(shard.answer(&get("k")).dots, dots([dot(5, 9)]));
    let watermark = Watermark { origin: origin(5), number: 9, at: ms(77) };
    shard.floor(Timestamp::ZERO, vec![watermark]);
    let answered = shard.answer(&get("k"));
    assert_eq!((answered.dots, answered.seen), (Dots::NONE, ms(77)));
    shard.floor(shard.now(), vec![]);
    assert_eq!(shard.answer(&get("k")).seen, ms(77), "after its mark was dropped, too");
    assert_eq!(shard.shard().arbitration().all_dots(), Dots::NONE);
}
