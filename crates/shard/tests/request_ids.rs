//! Request IDs with fingerprints: reuse, shortened hashes, snapshots and restores.

use crate::stored_tables::{Life, dot, hex, new_shard, unhex, write};
use proto::hlc::Timestamp;
use proto::log::entry::{ClientRequestId, EntryAction, Fingerprint, LogEntry};
use proto::log::tentative::SupersedeReason;
use proto::peer::quota::Quota;
use proto::request::error::ErrorKind;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use shard::arbitration::Verdict;

const ROOMY: Quota = Quota::of_budget(1 << 20);
/// The fingerprints of two writes, and that of any write of protocol 16.
const ONE: u64 = 0x1111;
const OTHER: u64 = 0x2222;
const NONE: u64 = 0;

fn life(quota: Quota) -> Life {
    let mut life = Life(new_shard(), 0);
    life.enter(&LogEntry::Quota { proposed: Timestamp::ZERO, quota, seed: 7 });
    life
}

fn id(name: &str, number: u64, fingerprint: u64) -> Option<ClientRequestId> {
    let fingerprint = Fingerprint::from_bits(fingerprint);
    Some(ClientRequestId { fingerprint, ..ClientRequestId::new(name, number) })
}

fn increment(life: &mut Life, id: Option<ClientRequestId>) -> Result<i64, ErrorKind> {
    match life.strong(id, EntryAction::Apply(write("INCR n"))) {
        Outcome::Done { reply: Reply::Int(count), .. } => Ok(count),
        Outcome::Failed(failure) => Err(failure.kind),
        other => panic!("{other:?}"),
    }
}

#[test]
fn an_id_without_a_fingerprint_matches_every_write() {
    let mut life = life(ROOMY);
    assert_eq!(increment(&mut life, id("c", 1, NONE)), Ok(1));
    assert_eq!(increment(&mut life, id("c", 2, ONE)), Ok(2));
    assert_eq!(increment(&mut life, id("c", 1, ONE)), Ok(1));
    assert_eq!(increment(&mut life, id("c", 2, NONE)), Ok(2));
    assert_eq!(increment(&mut life, id("c", 2, OTHER)), Err(ErrorKind::Invalid));
}

#[test]
fn a_restarted_client_gets_no_reply_of_its_predecessor() {
    // Only a few replies fit.
    let mut life = life(Quota { reply_bytes: 4_500, ..ROOMY });
    for number in 1..=80 {
        assert_eq!(increment(&mut life, id("c", number, ONE)), Ok(number as i64));
    }
    assert_eq!(increment(&mut life, id("c", 17, ONE)), Err(ErrorKind::Expired));
    for number in 1..=80 {
        let kind = if number <= 16 { ErrorKind::Expired } else { ErrorKind::Invalid };
        assert_eq!(increment(&mut life, id("c", number, OTHER)), Err(kind), "{number}");
    }
    assert_eq!(increment(&mut life, id("c", 81, OTHER)), Ok(81));
}

/// The errors that 2,000 new IDs get from a table with room for far fewer, and then their retries.
fn errors_of_a_full_table(fingerprint: u64) -> [Vec<ErrorKind>; 2] {
    let mut life = life(Quota { history_bytes: 0, reply_bytes: 5_000, filter_bytes: 4_000 });
    let mut applied = Vec::new();
    let mut of_new = Vec::new();
    for name in 0..2_000 {
        match increment(&mut life, id(&name.to_string(), 1, fingerprint)) {
            Ok(count) => applied.push((name, count)),
            Err(kind) => of_new.push(kind),
        }
    }
    assert!(applied.len() > 1_800, "only the IDs that match a hash are rejected");
    let mut of_retries = Vec::new();
    for (name, count) in applied {
        match increment(&mut life, id(&name.to_string(), 1, fingerprint)) {
            Ok(again) => assert_eq!(again, count),
            Err(kind) => of_retries.push(kind),
        }
    }
    of_new.dedup();
    of_retries.dedup();
    [of_new, of_retries]
}

#[test]
fn a_match_of_a_shortened_hash_does_not_claim_that_an_id_was_used() {
    assert_eq!(errors_of_a_full_table(ONE), [[ErrorKind::Retry], [ErrorKind::Retry]]);
    assert_eq!(errors_of_a_full_table(NONE), [[ErrorKind::Expired], [ErrorKind::Expired]]);
}

#[test]
fn fingerprints_survive_a_snapshot_and_a_restore() {
    const RECORDED: &str = include_str!("fixtures/shard-tables-fingerprints.txt");
    let mut before = life(ROOMY);
    for id in [id("a", 1, NONE), id("b", 1, NONE), id("b", 2, ONE)] {
        assert!(increment(&mut before, id).is_ok());
    }
    let verdict = before.weak_with(id("b", 2, OTHER), dot(1, 1), 100, "INCR n");
    assert_eq!(verdict, Verdict::Superseded(SupersedeReason::ReusedId));
    let frozen = before.0.freeze();
    let written = hex(&frozen.tables);
    assert!(written == RECORDED, "the tables differ from the recorded encoding:\n{written}");

    let mut loaded = Life(new_shard(), before.1);
    assert!(loaded.0.restore(frozen.slots.into_iter().collect(), &unhex(RECORDED)), "the tables decode");
    assert_eq!(loaded.0.digest(), before.0.digest());
    let mut restored = Life(new_shard(), 0);
    restored.0.take_over(&before.0);
    for mut life in [loaded, restored] {
        assert_eq!(increment(&mut life, id("b", 1, OTHER)), Ok(2));
        assert_eq!(increment(&mut life, id("b", 2, ONE)), Ok(3));
        assert_eq!(increment(&mut life, id("b", 2, OTHER)), Err(ErrorKind::Invalid));
    }
}
