//! The tables of a snapshot come from a peer or a disk. Whatever they contain, a shard rejects them
//! or keeps working: it neither panics nor hangs.
//!
//! Each case changes one number or one length of valid tables.

use crate::stored_tables::{dot, id, unhex, write};
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, GroupId, Incarnation, NodeId, ReplicaId, Slot};
use proto::legacy::two_phase::{Prepare, TransactionId};
use proto::limits::SLOT_COUNT;
use proto::log::batch::{BatchId, Effect, SubBatch};
use proto::log::entry::{ChannelPosition, ClientRequestId, EntryAction, LogEntry};
use proto::log::tentative::{Operation, Watermark};
use proto::ops::{Step, Transaction};
use proto::peer::quota::Quota;
use proto::values::slots::slot_of;
use proto::watch::Scope;
use shard::StateMachine;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

const RECORDED: [&str; 4] = [
    include_str!("fixtures/shard-tables-1.txt"),
    include_str!("fixtures/shard-tables-2.txt"),
    include_str!("fixtures/shard-tables-history.txt"),
    include_str!("fixtures/shard-tables-quota.txt"),
];
const ZERO: Timestamp = Timestamp::ZERO;
const BATCH: BatchId = BatchId { time: Timestamp(5), node: NodeId(1) };
const TRANSACTION: TransactionId = TransactionId {
    coordinator: CoordinatorId(9),
    incarnation: Incarnation(2),
    number: 1,
    decider: GroupId(1),
    latest: Timestamp(1 << 40),
};

fn shard(first: Slot, count: u16) -> StateMachine {
    StateMachine::before_log(first, count).with_initial_members([1, 2, 3].map(NodeId).to_vec())
}

/// The shard of the keys with the hash tag `{a}`.
fn narrow_shard() -> StateMachine {
    shard(slot_of(b"a"), 1)
}

fn apply(shard: &mut StateMachine, entries: &[LogEntry]) {
    for entry in entries {
        shard.apply(&postcard::to_vec(entry).expect("encoding to memory cannot fail"));
    }
}

/// The only write of this incarnation of a coordinator.
fn strong(incarnation: u64, client: Option<ClientRequestId>, action: EntryAction) -> LogEntry {
    let coordinator = CoordinatorId(9);
    let incarnation = Incarnation(incarnation);
    let position = ChannelPosition { coordinator, incarnation, number: 1, previous: 0, acknowledged: 0 };
    LogEntry::Write { proposed: ZERO, position, client, action }
}

fn command(incarnation: u64, client: Option<ClientRequestId>, line: &str) -> LogEntry {
    strong(incarnation, client, EntryAction::Apply(write(line)))
}

fn weak(node: u64, number: u64, client: Option<ClientRequestId>, line: &str) -> LogEntry {
    let operation = Operation {
        seen: ZERO,
        dep_hlc: ZERO,
        client,
        ..Operation::new(
            dot(node, number),
            number - 1,
            Timestamp(number),
            write(line).into_tentative(0).expect("the command supports weak levels").remove(0),
        )
    }
    .into_legacy(proto::peer::versions::Rules::Original);
    LogEntry::Tentative { proposed: ZERO, operation: Box::new(operation) }
}

fn quota(bytes: u64) -> LogEntry {
    LogEntry::Quota { proposed: ZERO, quota: Quota::of_budget(bytes), seed: 7 }
}

fn record_changes() -> LogEntry {
    LogEntry::RecordChanges { proposed: ZERO, scope: Some(Scope::Prefix("{a}".into())), max_bytes: 400 }
}

/// Entries that use every table, and then empty it.
fn later_entries() -> Vec<LogEntry> {
    let watermarks = vec![Watermark { origin: dot(1, 1).origin, number: 9, at: Timestamp(90) }];
    let promises = vec![(dot(1, 1).origin, Timestamp(40))];
    vec![
        LogEntry::Empty { proposed: ZERO },
        LogEntry::BatchOutcome { is_awaited: true, proposed: ZERO, id: BATCH, committed: Some(Timestamp(9)) },
        LogEntry::LegacyDecided { proposed: ZERO, id: TRANSACTION, committed: Some(Timestamp(9)) },
        command(2, id("busy", 66), "INCR a"),
        command(50, id("cart-7", 5), "GETDEL a"),
        weak(1, 1, id("busy", 2), "SET a 1"),
        weak(1, 6, None, "SET a 1"),
        weak(2, 2, id("new", 1), "SREM {a}s m"),
        record_changes(),
        LogEntry::Stepped { proposed: ZERO, by_ms: 5 },
        quota(3_000),
        quota(0),
        command(51, id("other", 1), "INCR a"),
        LogEntry::Promises { proposed: ZERO, promises, hints: Timestamp(40), watermarks },
        LogEntry::Closed { proposed: ZERO, origin: dot(2, 1).origin },
        LogEntry::Empty { proposed: Timestamp::from_wall_ms(1 << 40) },
    ]
}

/// The tables with the number at this offset replaced, or taken as a length that has grown.
fn mutations(tables: &[u8], at: usize) -> Vec<Vec<u8>> {
    let splice = |from: usize, to: usize, new: &[u8]| [&tables[..from], new, &tables[to..]].concat();
    let end = tables[at..].iter().position(|byte| *byte < 0x80).map_or(tables.len(), |last| at + last + 1);
    let encoded = |number: u64| postcard::to_vec(&number).expect("encoding to memory cannot fail");
    let mut all: Vec<_> = [0, u32::MAX.into(), u64::MAX].map(|it| splice(at, end, &encoded(it))).into();
    all.push(splice(at, at + 1, &[tables[at] ^ 1]));
    let end_of_content = at + 1 + usize::from(tables[at]);
    if tables[at] < 0x7f && end_of_content <= tables.len() {
        let mut longer = splice(end_of_content, end_of_content, &[0]);
        longer[at] += 1;
        all.push(longer);
    }
    all
}

/// Damages the tables at every `step`th offset.
fn survives_damage(tables: &[u8], step: usize, empty: impl Fn() -> StateMachine) {
    let entries = later_entries();
    let is_accepted = |tables: &[u8]| {
        let mut shard = empty();
        if !shard.restore(BTreeMap::new(), tables) {
            return false;
        }
        let _ = (shard.digest(), shard.bytes(), shard.safe_time());
        apply(&mut shard, &entries);
        let frozen = shard.freeze();
        assert!(shard.restore(frozen.slots.into_iter().collect(), &frozen.tables), "its own snapshot");
        true
    };
    assert!(is_accepted(tables));
    let mut accepted = 0;
    let mut panics = Vec::new();
    for at in (0..tables.len()).step_by(step) {
        for (kind, damaged) in mutations(tables, at).iter().enumerate().filter(|(_, it)| *it != tables) {
            match catch_unwind(AssertUnwindSafe(|| is_accepted(damaged))) {
                Ok(is_accepted) => accepted += usize::from(is_accepted),
                Err(_) => panics.push((at, kind)),
            }
        }
    }
    assert!(panics.is_empty(), "these offsets and mutations cause a panic: {panics:?}");
    assert!(accepted > 0, "no damaged tables were used");
}

fn survives_damage_after(entries: &[LogEntry]) {
    let mut shard = narrow_shard();
    apply(&mut shard, entries);
    survives_damage(&shard.freeze().tables, 1, narrow_shard);
}

#[test]
fn damaged_histories_and_request_ids_cause_no_panic() {
    survives_damage_after(&[
        quota(1 << 20),
        record_changes(),
        command(1, id("busy", 1), "SET a 1 PX 9000"),
        weak(2, 1, id("busy", 2), "SADD {a}s m"),
        weak(3, 1, None, "SET a 2"),
        LogEntry::Admitted { proposed: ZERO, replica: ReplicaId(1), nonce: 78, data_dir: 2, base: 3 },
    ]);
}

#[test]
#[ignore = "ci: slow"]
fn damaged_filters_cause_no_panic() {
    for budget_bytes in [600, 0] {
        let writes =
            [1, 2, 3].map(|n| command(n, id(&format!("client-{n}"), 1), &format!("GETDEL {{a}}{n}")));
        survives_damage_after(&[&[quota(budget_bytes)], &writes[..]].concat());
    }
}

#[test]
fn damaged_prepared_sub_batches_cause_no_panic() {
    let steps = vec![Step::Write(write("INCR {a}n"))];
    let sub_batch = SubBatch {
        id: BATCH,
        reads: vec!["{a}r".into()],
        effects: vec![Effect { write: write("SET {a}e 1 PX 9000"), cause: None, staged: None }],
        steps: steps.clone(),
        ..SubBatch::default()
    };
    survives_damage_after(&[
        command(1, None, "SET {a}r 1 PX 5"),
        LogEntry::BatchPrepare { proposed: ZERO, sub_batch: Box::new(sub_batch) },
        LogEntry::Empty { proposed: Timestamp::from_wall_ms(10) },
    ]);
    let prepare = Prepare { id: TRANSACTION, transaction: Transaction { steps, ..Transaction::default() } };
    survives_damage_after(&[strong(1, None, EntryAction::LegacyPrepare(Box::new(prepare)))]);
}

fn recorded_tables_survive_damage(step: usize) {
    for recorded in RECORDED.into_iter().rev() {
        survives_damage(&unhex(recorded), step, || shard(Slot(0), SLOT_COUNT));
    }
}

#[test]
#[ignore = "ci: slow"]
fn damage_to_some_bytes_of_the_recorded_tables_causes_no_panic() {
    recorded_tables_survive_damage(23);
}

#[test]
#[ignore = "soak: takes long"]
fn damage_to_any_byte_of_the_recorded_tables_causes_no_panic() {
    recorded_tables_survive_damage(1);
}

/// The first format has no list of origins, so a shard derives it in the same way.
#[test]
fn an_absurd_number_of_data_directories_lists_only_the_newest() {
    let mut shard = narrow_shard();
    let rebuilt = LogEntry::Rebuilt { proposed: ZERO, replica: ReplicaId(2), nonce: 7, data_dir: u32::MAX };
    apply(&mut shard, &[rebuilt]);
    assert_eq!(shard.as_shard().expect("a shard").origins().iter().count(), 3 + 128);
}
