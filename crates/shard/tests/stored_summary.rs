//! The snapshot encoding of what protocol 17 keeps of compacted histories and expired values.

use crate::stored_tables::{Life, hex, new_shard, unhex, write};
use proto::hlc::Timestamp;
use proto::ids::NodeId;
use proto::log::entry::{EntryAction, LogEntry};
use proto::log::tentative::Origin;
use proto::peer::quota::Quota;
use proto::peer::versions::Versions;

/// The tables have hashes of protocol 16, facts with and without their times, a silent origin and
/// an expired value.
#[test]
fn the_encoding_of_a_shard_with_a_summary_is_unchanged() {
    const RECORDED: &str = include_str!("fixtures/shard-tables-summary.txt");
    let proposed = Timestamp::ZERO;
    let run = |life: &mut Life, lines: &str| {
        for line in lines.split("; ") {
            life.strong(None, EntryAction::Apply(write(line)));
        }
    };
    let set_quota = |life: &mut Life, filter_bytes| {
        let quota = Quota { history_bytes: 0, reply_bytes: 1_000, filter_bytes };
        life.enter(&LogEntry::Quota { proposed, quota, seed: 7 });
    };
    let mut before = Life(new_shard(), 0);
    set_quota(&mut before, 120);
    before.enter(&LogEntry::Rules { proposed, version: Versions::EXACT_REPLIES - 1 });
    run(&mut before, "DEL released");
    before.enter(&LogEntry::Rules { proposed, version: Versions::EXACT_REPLIES });
    run(&mut before, "DEL a; DEL b; DEL c; DEL d; DEL e; DEL f");
    set_quota(&mut before, 4_000);
    run(&mut before, "HSET cart tea 1; PEXPIREAT cart 5");
    let promises = [1, 2].map(|node| (Origin::first_of(NodeId(node)), Timestamp(1))).to_vec();
    let expiry = Timestamp::from_wall_ms(5);
    before.enter(&LogEntry::Promises { proposed: expiry, promises, hints: proposed, watermarks: Vec::new() });
    let frozen = before.0.freeze();
    let written = hex(&frozen.tables);
    assert!(written == RECORDED, "the tables differ from the recorded encoding:\n{written}");

    let mut after = new_shard();
    assert!(after.restore(frozen.slots.into_iter().collect(), &unhex(RECORDED)), "the tables decode");
    assert_eq!(after.digest(), before.0.digest());
    let usage = |machine: &shard::StateMachine| machine.as_shard().expect("a shard").bookkeeping();
    assert_eq!(usage(&after), usage(&before.0));
}

#[test]
fn a_replica_from_a_snapshot_of_protocol_16_begins_with_the_same_summary() {
    let proposed = Timestamp::from_wall_ms(5);
    let mut first = Life(new_shard(), 0);
    first.enter(&LogEntry::Quota { proposed, quota: Quota::of_budget(1 << 20), seed: 7 });
    first.enter(&LogEntry::Rules { proposed, version: Versions::EXACT_REPLIES - 1 });
    let promises = [1, 2, 3].map(|node| (Origin::first_of(NodeId(node)), proposed)).to_vec();
    first.enter(&LogEntry::Promises { proposed, promises, hints: proposed, watermarks: Vec::new() });
    let frozen = first.0.freeze();
    let mut second = Life(new_shard(), 0);
    assert!(second.0.restore(frozen.slots.into_iter().collect(), &frozen.tables), "the tables decode");
    for replica in [&mut first, &mut second] {
        replica.enter(&LogEntry::Rules { proposed, version: Versions::EXACT_REPLIES });
    }
    assert_eq!(first.0.digest(), second.0.digest());
}
