//! The snapshot encoding of a shard's tables: the dedup table, the arbitration state, the rebuilt
//! replicas and the listed origins. The recorded bytes never change, because stored data must stay
//! readable.
//!
//! The first format ends before the list of origins.
//!
//! The shard's history is short and leaves something in every table. Timestamps are small numbers.

use bytes::Bytes;
use proto::commands;
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, Incarnation, NodeId, ReplicaId, Slot};
use proto::limits::SLOT_COUNT;
use proto::log::entry::{ChannelPosition, ClientRequestId, EntryAction, LogEntry};
use proto::log::tentative::{Dot, Operation, Origin, SupersedeReason, Watermark};
use proto::ops::Write;
use proto::peer::quota::Quota;
use proto::request::command::Command;
use proto::request::error::ErrorKind;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use proto::watch::Scope;
use shard::arbitration::Verdict;
use shard::{Applied, StateMachine};
use std::fmt::Write as _;

const RECORDED_1: &str = include_str!("fixtures/shard-tables-1.txt");
const RECORDED_2: &str = include_str!("fixtures/shard-tables-2.txt");

pub(crate) fn write(text: &str) -> Write {
    let argv: Vec<Bytes> = text.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
    match commands::parse(&argv).expect("a command") {
        Command::Write { write, .. } => write,
        other => panic!("no write: {other:?}"),
    }
}

fn client(number: u64) -> Option<ClientRequestId> {
    Some(ClientRequestId::new("cart-7", number))
}

pub(crate) fn dot(node: u64, number: u64) -> Dot {
    Dot { origin: Origin::first_of(NodeId(node)), number }
}

/// The shard, and the number of strong writes that it has applied.
pub(crate) struct Life(pub(crate) StateMachine, pub(crate) u64);

impl Life {
    pub(crate) fn enter(&mut self, entry: &LogEntry) -> Applied {
        self.0.apply(&postcard::to_vec(entry).expect("encoding to memory cannot fail"))
    }

    pub(crate) fn strong(&mut self, client: Option<ClientRequestId>, action: EntryAction) -> Outcome {
        self.1 += 1;
        let position = ChannelPosition {
            coordinator: CoordinatorId(9),
            incarnation: Incarnation(2),
            number: self.1,
            previous: self.1 - 1,
            acknowledged: 1,
        };
        match self.enter(&LogEntry::Write { proposed: Timestamp::ZERO, position, client, action }) {
            Applied::Write { outcome, .. } => outcome,
            other => panic!("{other:?}"),
        }
    }

    fn weak(&mut self, dot: Dot, time: u64, text: &str) -> Verdict {
        self.weak_with(None, dot, time, text)
    }

    pub(crate) fn weak_with(
        &mut self,
        client: Option<ClientRequestId>,
        dot: Dot,
        time: u64,
        text: &str,
    ) -> Verdict {
        let operation = Operation {
            seen: Timestamp(time / 2),
            dots: [Dot { number: 3, ..self::dot(8, 3) }].into_iter().collect(),
            client,
            ..Operation::new(
                dot,
                dot.number - 1,
                Timestamp(time),
                write(text).into_tentative(0).expect("the command supports weak levels").remove(0),
            )
        }
        .into_legacy(proto::peer::versions::Rules::Original);
        match self.enter(&LogEntry::Tentative { proposed: Timestamp::ZERO, operation: Box::new(operation) }) {
            Applied::Tentative { verdict, .. } => verdict,
            other => panic!("{other:?}"),
        }
    }
}

pub(crate) fn new_shard() -> StateMachine {
    StateMachine::before_log(Slot(0), SLOT_COUNT).with_initial_members([1, 2, 3].map(NodeId).to_vec())
}

/// The history whose tables were recorded in the first format.
fn earlier_life() -> Life {
    let mut life = Life(new_shard(), 0);
    for text in [
        "SET a 1 GET",
        "SADD s x y z",
        "HSET h f v",
        "ZADD z 1.5 m",
        "ZADD z INCR 2 m",
        "RPUSH l 1 2 3",
        "LPOP l 2",
        "SMOVE s {s}t x",
        "INCR h",
        "GETDEL nothing",
        "ZPOPMIN z 1",
        "SET b 1",
        "PERSIST b",
        "COPY b {b}c",
    ] {
        life.strong(None, EntryAction::Apply(write(text)));
    }
    life.strong(client(3), EntryAction::Apply(write("INCRBY n 40")));
    life.strong(client(4), EntryAction::Nothing);
    life.strong(None, EntryAction::RejectOutOfMemory);
    life.strong(None, EntryAction::RejectDiskFull);
    // These are late writes: one that wins, one that had not seen a strong write, an older one, one
    // on a value of another type, adds and removals of members, and a field.
    assert_eq!(life.weak(dot(1, 1), 100, "SET a 2"), Verdict::Applied);
    std::assert_matches!(life.weak(dot(1, 2), 4, "SET b 2"), Verdict::Superseded(SupersedeReason::Strong(_)));
    assert!(matches!(
        life.weak(dot(2, 1), 90, "SET a 3"),
        Verdict::Superseded(SupersedeReason::Newer { .. })
    ));
    assert_eq!(life.weak(dot(2, 2), 91, "INCR h"), Verdict::Superseded(SupersedeReason::Rejected));
    assert_eq!(life.weak(dot(2, 3), 92, "SADD u p q"), Verdict::Applied);
    assert_eq!(life.weak(dot(2, 4), 93, "SREM u p"), Verdict::Applied);
    assert_eq!(life.weak(dot(1, 3), 94, "HSET k f v"), Verdict::Applied);
    assert_eq!(life.weak(dot(1, 4), 95, "PERSIST {b}c"), Verdict::Applied);
    let watermark = Watermark { origin: dot(2, 0).origin, number: 2, at: Timestamp(25) };
    life.enter(&LogEntry::GcFloor {
        proposed: Timestamp::ZERO,
        gc_floor: Timestamp(22),
        watermarks: vec![watermark],
    });
    std::assert_matches!(life.weak(dot(1, 5), 40, "SET d 1"), Verdict::Superseded(SupersedeReason::Floor(_)));
    life.enter(&LogEntry::Rebuilt {
        proposed: Timestamp::ZERO,
        replica: ReplicaId(2),
        nonce: 77,
        data_dir: 2,
    });
    life.enter(&LogEntry::Closed { proposed: Timestamp::ZERO, origin: Origin::first_of(NodeId(3)) });
    life
}

fn life() -> Life {
    let mut life = earlier_life();
    let proposed = Timestamp::ZERO;
    let replica = ReplicaId(1);
    life.enter(&LogEntry::Admitted { proposed, replica, nonce: 78, data_dir: 2, base: 300 });
    life
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.chunks(64).fold(String::new(), |mut text, row| {
        for byte in row {
            write!(text, "{byte:02x}").expect("in-memory operations cannot fail");
        }
        text.push('\n');
        text
    })
}

pub(crate) fn unhex(text: &str) -> Vec<u8> {
    let digits: Vec<u8> = text.bytes().filter(u8::is_ascii_hexdigit).collect();
    let pairs = digits.chunks(2).map(|pair| std::str::from_utf8(pair).expect("ASCII"));
    pairs.map(|pair| u8::from_str_radix(pair, 16).expect("a byte")).collect()
}

/// Two replicas may have started on the new version with snapshots of different places in the log.
/// Their states must be equal all the same.
#[test]
fn tables_without_a_list_of_origins_get_the_one_that_their_log_makes() {
    let before = earlier_life();
    let frozen = before.0.freeze();
    let earlier = unhex(RECORDED_1);
    assert!(frozen.tables.starts_with(&earlier), "the first format is an unchanged prefix");
    let mut after = new_shard();
    assert!(after.restore(frozen.slots.into_iter().collect(), &earlier), "the tables decode");
    assert_eq!(after.digest(), before.0.digest());
    assert_eq!(after.freeze().tables, frozen.tables);
    let listed = after.as_shard().expect("it has the expected type").origins().iter().collect::<Vec<_>>();
    let second = |number| Origin::of_data_dir(NodeId(2), number);
    assert_eq!(listed, [Origin::first_of(NodeId(1)), second(1), second(2)], "that of node 3 is closed");
}

#[test]
fn the_encoding_of_snapshot_tables_is_unchanged() {
    let before = life();
    let frozen = before.0.freeze();
    let written = hex(&frozen.tables);
    assert!(written == RECORDED_2, "a shard's tables differ from the recorded encoding:\n{written}");

    let mut after = Life(new_shard(), before.1);
    assert!(after.0.restore(frozen.slots.into_iter().collect(), &unhex(RECORDED_2)), "the tables decode");
    assert_eq!(after.0.digest(), before.0.digest());
    assert_eq!(after.0.freeze().tables, frozen.tables);

    // The restored tables work: a repeated request ID returns its first reply, and a resolved late
    // write is not resolved again.
    let repeated = after.strong(client(3), EntryAction::Apply(write("INCRBY n 40")));
    std::assert_matches!(repeated, Outcome::Done { reply: Reply::Int(40), .. }, "{repeated:?}");
    assert_eq!(after.weak(dot(2, 4), 93, "SREM u p"), Verdict::Repeated);
    assert_eq!(after.weak(dot(3, 1), 300, "SET late 1"), Verdict::Repeated, "its origin is closed");
}

#[test]
fn the_encoding_of_a_history_of_changes_is_unchanged() {
    const RECORDED: &str = include_str!("fixtures/shard-tables-history.txt");
    let mut before = Life(new_shard(), 0);
    for scope in [Scope::Prefix("a".into()), Scope::Key("b".into())].map(Some) {
        before.enter(&LogEntry::RecordChanges { proposed: Timestamp::ZERO, scope, max_bytes: 700 });
    }
    for line in ["SET b dropped", "SET a1 v PX 9000", "SADD a2 m", "SET unwatched v", "DEL b"] {
        before.strong(None, EntryAction::Apply(write(line)));
    }
    let frozen = before.0.freeze();
    assert!(
        hex(&frozen.tables) == RECORDED,
        "the history differs from the recorded encoding:\n{}",
        hex(&frozen.tables)
    );
    let mut after = new_shard();
    assert!(after.restore(frozen.slots.into_iter().collect(), &unhex(RECORDED)), "the tables decode");
    assert_eq!((after.digest(), after.freeze().tables), (before.0.digest(), frozen.tables));
}

pub(crate) fn id(name: &str, number: u64) -> Option<ClientRequestId> {
    Some(ClientRequestId::new(name, number))
}

fn error(outcome: Outcome) -> Option<ErrorKind> {
    match outcome {
        Outcome::Failed(failure) => Some(failure.kind),
        Outcome::Done { .. } => None,
    }
}

/// A shard whose replies have reached the legacy limits: for one client, and for all.
fn life_with_a_full_table() -> Life {
    let mut life = Life(new_shard(), 0);
    life.strong(None, EntryAction::Apply(write("SETRANGE large 1048576 x")));
    let read = || EntryAction::Apply(write("GETEX large PERSIST"));
    life.strong(id("one", 1), EntryAction::Apply(write("INCR n")));
    life.strong(id("one", 2), read());
    for worker in 0..15 {
        assert_eq!(error(life.strong(id(&format!("worker-{worker}"), 1), read())), None);
    }
    life
}

/// The digest is that of release e636056.
#[test]
fn entries_of_protocol_13_keep_their_effect_on_a_full_table_of_request_ids() {
    let mut life = life_with_a_full_table();
    let increment = || EntryAction::Apply(write("INCR n"));
    assert_eq!(error(life.strong(id("one", 1), increment())), Some(ErrorKind::Expired));
    assert_eq!(error(life.strong(id("other", 1), increment())), Some(ErrorKind::Retry));
    assert_eq!(life.weak_with(id("one", 1), dot(1, 1), 100, "INCR n"), Verdict::Applied);
    assert_eq!(life.weak_with(id("other", 1), dot(1, 2), 101, "INCR n"), Verdict::Applied);
    std::assert_matches!(life.strong(None, increment()), Outcome::Done { reply: Reply::Int(4), .. });
    assert_eq!(format!("{:032x}", life.0.digest()), "79bf4dfbff3fd37feae94dc4cd800cd9");
}

#[test]
fn the_first_quota_frees_a_full_table_and_its_ids_stay_applied() {
    let mut life = life_with_a_full_table();
    let increment = || EntryAction::Apply(write("INCR n"));
    assert_eq!(error(life.strong(id("other", 1), increment())), Some(ErrorKind::Retry));
    let quota = Quota::of_parts([8 << 20; 3]);
    life.enter(&LogEntry::Quota { proposed: Timestamp::ZERO, quota, seed: 7 });
    assert!(matches!(life.strong(id("other", 1), increment()), Outcome::Done { reply: Reply::Int(2), .. }));
    assert_eq!(error(life.strong(id("worker-0", 1), increment())), Some(ErrorKind::Expired));
    let newest = life.strong(id("worker-14", 1), increment());
    std::assert_matches!(newest, Outcome::Done { reply: Reply::Bulk(_), .. });
}

/// The tables have a reply, a number without its reply, shortened and whole hashes, and compacted
/// histories.
#[test]
fn the_encoding_of_a_shard_with_a_quota_is_unchanged() {
    const RECORDED: &str = include_str!("fixtures/shard-tables-quota.txt");
    let increment = || EntryAction::Apply(write("INCR n"));
    let mut before = Life(new_shard(), 0);
    let set_quota = |life: &mut Life, filter_bytes| {
        let quota = Quota { history_bytes: 1_000, reply_bytes: 2_200, filter_bytes };
        life.enter(&LogEntry::Quota { proposed: Timestamp::ZERO, quota, seed: 7 });
    };
    set_quota(&mut before, 1_500);
    let ids = (1..=65).map(|number| id("busy", number)).chain(["a", "b", "c"].map(|name| id(name, 1)));
    for id in ids {
        assert_eq!(error(before.strong(id, increment())), None);
    }
    set_quota(&mut before, 4_000);
    for line in ["SET a 1", "PEXPIREAT a 900000", "GETDEL b", "GETDEL c", "SET d 1", "PEXPIREAT d 900000"] {
        before.strong(None, EntryAction::Apply(write(line)));
    }
    before.strong(id("d", 1), increment());
    // A new incarnation of the coordinator replaces its replies.
    let position = ChannelPosition {
        coordinator: CoordinatorId(9),
        incarnation: Incarnation(3),
        number: 1,
        previous: 0,
        acknowledged: 0,
    };
    before.enter(&LogEntry::Write { proposed: Timestamp::ZERO, position, client: None, action: increment() });
    let frozen = before.0.freeze();
    let written = hex(&frozen.tables);
    assert!(written == RECORDED, "the tables differ from the recorded encoding:\n{written}");

    let mut after = Life(new_shard(), 0);
    assert!(after.0.restore(frozen.slots.into_iter().collect(), &unhex(RECORDED)), "the tables decode");
    assert_eq!(after.0.digest(), before.0.digest());
    assert_eq!(after.weak_with(id("d", 1), dot(1, 1), 200, "INCR n"), Verdict::Applied);
    for (number, id) in (2..).zip([id("a", 1), id("busy", 1), id("busy", 9)]) {
        let uncertain = after.weak_with(id, dot(1, number), 2, "INCR n");
        std::assert_matches!(uncertain, Verdict::Superseded(SupersedeReason::Floor(_)), "{uncertain:?}");
    }
    let version = |life: &Life| life.0.as_shard().expect("a shard").state().version_of(b"n");
    assert_eq!(version(&after), version(&before), "no attempt has taken effect");
}
