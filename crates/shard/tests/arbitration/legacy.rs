//! The logs and writes of earlier protocols, and the results that only their rules give.
//!
//! Stored logs still have such entries, so these results never change.

use super::harness::{Rules, Shard, dot, dots, field, first_quota, get, ms, operation, origin, write};
use super::retries::{after_retry, follower_of_retry};
use super::strong_marks::{fields_won, restored_with_marks};
use proto::hlc::Timestamp;
use proto::log::entry::LogEntry;
use proto::log::tentative::{Dots, Operation, SupersedeReason, Watermark};
use proto::peer::versions;
use proto::peer::versions::Versions;
use proto::values::reply::Reply;
use shard::arbitration::Verdict;

/// Applies the entries with which a shard's log began under this protocol.
pub(super) fn begin_log(shard: &mut Shard, protocol: u8) {
    if protocol >= 14 {
        shard.enter(&first_quota());
    }
    if protocol >= Versions::MIXED_LEVELS {
        shard.enter(&LogEntry::Rules { proposed: Timestamp::ZERO, version: protocol });
    }
}

/// A write for a shard of this protocol. It has no details under protocol 13, and otherwise the
/// form of protocol 15, in which it has found no value.
pub(super) fn accept(operation: &Operation, protocol: u8) -> Operation {
    if protocol < 14 {
        return operation.clone().into_legacy(versions::Rules::Original);
    }
    operation.clone().into_legacy(versions::Rules::MixedLevels)
}

#[test]
fn an_assignment_of_the_whole_key_must_beat_its_elements_and_they_must_beat_it() {
    let mut shard = Shard::new(Rules::Legacy(13));
    shard.commit(&operation(1, 1, 10, "HSET h f v"));
    std::assert_matches!(shard.commit(&operation(2, 1, 9, "DEL h")), Verdict::Superseded(_));
    assert_eq!(shard.commit(&Operation { predecessor: 1, ..operation(2, 2, 20, "DEL h") }), Verdict::Applied);
    let late = Operation { predecessor: 1, ..operation(1, 2, 15, "HSET h g v") };
    std::assert_matches!(shard.commit(&late), Verdict::Superseded(SupersedeReason::Newer { .. }));
    assert_eq!(shard.answer(&field("h", "g")).reply, Reply::Nil);
}

#[test]
fn a_deletion_loses_whole_to_a_strong_write_of_any_member_even_if_that_changes_nothing() {
    for strong in ["SADD k a", "SREM k b"] {
        for has_other_history in [false, true] {
            let mut shard = Shard::new(Rules::Legacy(13));
            shard.strong("SADD k a");
            if has_other_history {
                shard.commit(&operation(3, 1, 1, "APPEND other x"));
            }
            let seen = shard.now();
            let at = shard.strong(strong);
            let late = Operation { seen, ..operation(1, 1, 100, "DEL k") };
            let verdict = shard.restored().commit(&late);
            assert_eq!(verdict, Verdict::Superseded(SupersedeReason::Strong(at)), "{strong}");
            assert_eq!(shard.commit(&Operation { seen: at, ..late }), Verdict::Applied, "{strong}");
        }
    }
}

#[test]
fn a_strong_write_of_a_key_without_marks_leaves_none_and_a_blind_one_takes_them_away() {
    let mut shard = Shard::new(Rules::Legacy(13));
    for text in
        ["SET k v", "INCR n", "HSET h f v", "SADD s a", "MSET a 1 b 2", "SETNX k w", "EXPIRE absent 9"]
    {
        shard.strong(text);
    }
    assert!(shard.shard().arbitration().is_empty());
    let carried = Operation { dots: dots([dot(5, 9)]), ..operation(1, 1, 1, "APPEND k x") };
    shard.commit(&carried);
    assert_eq!(shard.answer(&get("k")).dots, dots([dot(1, 1), dot(5, 9)]));
    let (_, joined) = shard.strong_write(write("APPEND k y"));
    assert_eq!(joined, dots([dot(1, 1), dot(5, 9)]));
    assert_eq!(shard.answer(&get("k")).dots, joined, "a write that reads the key keeps its dots");
    assert_eq!(shard.strong_write(write("SET k v")).1, Dots::NONE);
    assert_eq!(shard.answer(&get("k")).dots, Dots::NONE);
    assert!(shard.shard().arbitration().is_empty());
}

#[test]
fn dots_follow_a_renamed_key_and_stay_with_a_deleted_one() {
    let mut shard = Shard::new(Rules::Legacy(13));
    shard.commit(&operation(1, 1, 1, "SET {t}a v"));
    shard.strong("RENAME {t}a {t}b");
    assert_eq!(shard.answer(&get("{t}b")).dots, dots([dot(1, 1)]));
    assert_eq!(shard.strong_write(write("GETDEL {t}b")).1, dots([dot(1, 1)]));
    assert_eq!(shard.answer(&get("{t}b")).dots, dots([dot(1, 1)]));
}

#[test]
fn folded_dots_leave_the_keys_and_their_time_is_seen() {
    let mut shard = Shard::new(Rules::Legacy(13));
    shard.commit(&operation(1, 1, 1, "SET k v"));
    let watermark = Watermark { origin: origin(1), number: 1, at: ms(77) };
    shard.floor(Timestamp::ZERO, vec![watermark]);
    let answered = shard.answer(&get("k"));
    assert_eq!((answered.dots, answered.seen), (Dots::NONE, ms(77)));
    shard.floor(shard.now(), vec![]);
    assert_eq!(shard.answer(&get("k")).seen, ms(77), "after its mark was dropped, too");
    assert_eq!(shard.shard().arbitration().all_dots(), Dots::NONE);
}

#[test]
fn under_the_rules_of_protocol_14_only_the_times_decide() {
    let mut shard = after_retry(Rules::Legacy(14));
    shard.commit(&follower_of_retry(4));
    assert_eq!(shard.get("k").unwrap(), "retried");
}

#[test]
fn a_write_of_protocol_14_keeps_its_rules() {
    let mut shard = after_retry(Rules::Legacy(15));
    shard.resolve(&follower_of_retry(4).into_legacy(versions::Rules::Original));
    assert_eq!(shard.get("k").unwrap(), "retried");
}

#[test]
fn the_marks_of_strong_writes_begin_with_the_rules_and_travel_in_snapshots() {
    let mut shard = Shard::new(Rules::Legacy(13));
    shard.enter(&first_quota());
    shard.strong("HSET earlier 0 strong");
    shard.enter(&LogEntry::Rules { proposed: Timestamp::ZERO, version: Versions::MIXED_LEVELS });
    let mut restored = restored_with_marks(shard);
    assert!(fields_won(&mut restored, 2, "earlier").is_empty());
    assert_eq!(fields_won(&mut restored, 3, "queued"), ["own"]);
    assert_eq!(fields_won(&mut restored, 4, "indexed"), ["own"]);
}
