//! The hints of protocol 13, which follow nothing, applied entry by entry to a state machine.

use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, Incarnation, NodeId, Slot};
use proto::limits::SLOT_COUNT;
use proto::log::entry::{ChannelPosition, EntryAction, LogEntry};
use proto::log::tentative::{Dot, Dots, Operation, Origin, SupersedeReason};
use proto::ops::{StringRead, Write};
use proto::peer::versions::Rules;
use proto::values::reply::Reply;
use shard::arbitration::Verdict;
use shard::{Applied, StateMachine};

/// One shard's state machine, entry by entry. Every entry commits one after the one before.
struct Shard {
    machine: StateMachine,
    written: u64,
    hinted: u64,
}

fn write(line: &str) -> Write {
    let argv: Vec<Bytes> = line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
    match proto::commands::parse(&argv).expect("a command") {
        proto::request::command::Command::Write { write, .. } => write,
        proto::request::command::Command::Del { keys } => Write::Key(proto::ops::KeyWrite::Del { keys }),
        other => panic!("no write: {other:?}"),
    }
}

impl Shard {
    fn new() -> Shard {
        Shard { machine: StateMachine::before_log(Slot(0), SLOT_COUNT), written: 0, hinted: 0 }
    }

    fn enter(&mut self, entry: &LogEntry) -> Applied {
        self.machine.apply(&postcard::to_vec(entry).expect("encoding to memory cannot fail"))
    }

    fn strong(&mut self, line: &str) -> Timestamp {
        let coordinator = NodeId(9);
        let incarnation = Incarnation(1);
        let previous = self.written;
        self.written += 1;
        let position = ChannelPosition {
            coordinator: CoordinatorId(coordinator.0),
            incarnation,
            number: self.written,
            previous,
            acknowledged: previous,
        };
        let action = EntryAction::Apply(write(line));
        self.enter(&LogEntry::Write { proposed: Timestamp::ZERO, position, client: None, action });
        self.machine.last()
    }

    fn commit(&mut self, origin: Origin, number: u64, time: u64, seen: Timestamp, line: &str) -> Verdict {
        let tentative = write(line).into_tentative(0).expect("the command supports weak levels");
        let operation = Operation {
            seen,
            ..Operation::new(
                Dot { origin, number },
                number - 1,
                Timestamp(time),
                tentative.into_iter().next().expect("of one key"),
            )
        }
        .into_legacy(Rules::Original);
        match self.enter(&LogEntry::Tentative { proposed: Timestamp::ZERO, operation: Box::new(operation) }) {
            Applied::Tentative { verdict, .. } => verdict,
            other => panic!("{other:?}"),
        }
    }

    /// Applies a hint of node 5.
    fn hint(&mut self, time: u64, line: &str) -> Verdict {
        self.hinted += 1;
        self.commit(Origin::hints_of(NodeId(5)), self.hinted, time, Timestamp::ZERO, line)
    }

    /// Applies a tentative write of a replica that has seen everything.
    fn weak(&mut self, number: u64, time: u64, line: &str) -> Verdict {
        let seen = self.machine.last();
        self.commit(Origin::first_of(NodeId(1)), number, time, seen, line)
    }

    /// Raises the gc floor, and drops everything that may go.
    fn floor(&mut self) {
        let gc_floor = self.machine.last();
        let watermark = proto::log::tentative::Watermark {
            origin: Origin::first_of(NodeId(1)),
            number: 99,
            at: gc_floor,
        };
        for _ in 0..2 {
            self.enter(&LogEntry::GcFloor {
                proposed: Timestamp::ZERO,
                gc_floor,
                watermarks: vec![watermark],
            });
        }
        assert!(
            self.machine.as_shard().expect("it has the expected type").arbitration().is_empty(),
            "all is forgotten"
        );
    }

    fn get(&self, key: &str) -> Option<String> {
        let shard = self.machine.as_shard().expect("it has the expected type");
        let read = proto::ops::Read::String(StringRead::Get { key: Bytes::copy_from_slice(key.as_bytes()) });
        match shard::query::answer(shard, 0, &read).reply {
            Reply::Bulk(bytes) => Some(String::from_utf8(bytes.to_vec()).expect("text")),
            _ => None,
        }
    }

    fn dots_of(&self, key: &str) -> Dots {
        let shard = self.machine.as_shard().expect("it has the expected type");
        let read = proto::ops::Read::String(StringRead::Get { key: Bytes::copy_from_slice(key.as_bytes()) });
        shard::query::answer(shard, 0, &read).dots
    }
}

fn is_unsure(verdict: Verdict) -> bool {
    matches!(verdict, Verdict::Superseded(SupersedeReason::Floor(_)))
}

#[test]
fn a_hint_takes_effect_where_nothing_was_written_whatever_the_floor() {
    let mut shard = Shard::new();
    shard.weak(1, 10, "SET other v");
    shard.floor();
    assert_eq!(shard.hint(20, "SET k v"), Verdict::Applied);
    assert_eq!(shard.get("k").as_deref(), Some("v"));
    assert!(shard.dots_of("k").is_empty(), "nothing depends on a hint");
}

#[test]
fn among_hints_and_other_tentative_writes_the_newest_wins() {
    let mut shard = Shard::new();
    assert_eq!(shard.weak(1, 30, "SET k newer"), Verdict::Applied);
    let lost = shard.hint(20, "SET k older");
    std::assert_matches!(lost, Verdict::Superseded(SupersedeReason::Newer { .. }), "{lost:?}");
    assert_eq!(shard.hint(40, "SET k newest"), Verdict::Applied);
    assert_eq!(shard.hint(41, "DEL k"), Verdict::Applied);
    assert_eq!(shard.hint(42, "SET k again"), Verdict::Applied, "its own deletion is remembered");
    assert_eq!(shard.get("k").as_deref(), Some("again"));
    assert_eq!(shard.commit(Origin::first_of(NodeId(1)), 2, 41, shard.machine.last(), "SET k late"), {
        let at = shard.machine.last();
        Verdict::Superseded(SupersedeReason::Newer {
            dot: Dot { origin: Origin::hints_of(NodeId(5)), number: 4 },
            at: Timestamp(at.0 - 1),
        })
    });
}

#[test]
fn a_hint_loses_to_every_strong_write_however_it_was_overwritten() {
    let mut shard = Shard::new();
    let at = shard.strong("SET k strong");
    assert_eq!(shard.hint(90, "SET k hint"), Verdict::Superseded(SupersedeReason::Strong(at)));
    assert_eq!(shard.weak(1, 50, "SET k weak"), Verdict::Applied);
    assert_eq!(shard.hint(91, "SET k hint"), Verdict::Superseded(SupersedeReason::Strong(at)));
    shard.floor();
    assert!(is_unsure(shard.hint(92, "SET k hint")), "what made it is forgotten");
    assert_eq!(shard.get("k").as_deref(), Some("weak"));
    assert!(is_unsure(shard.hint(93, "DEL k")));
    assert!(is_unsure(shard.hint(94, "EXPIRE k 100")));
    assert_eq!(shard.hint(95, "APPEND k +"), Verdict::Applied, "an effect never loses");
    assert_eq!(shard.get("k").as_deref(), Some("weak+"));
}

#[test]
fn a_hint_does_not_undo_a_deletion_that_is_forgotten() {
    for is_strong in [true, false] {
        let mut shard = Shard::new();
        let mut number = 0;
        let mut write = |shard: &mut Shard, line: &str| {
            if is_strong {
                shard.strong(line);
            } else {
                number += 1;
                assert_eq!(shard.weak(number, 10 + number, line), Verdict::Applied);
            }
        };
        write(&mut shard, "SET k v");
        write(&mut shard, "DEL k");
        shard.floor();
        assert!(is_unsure(shard.hint(90, "SET k back")));
        assert_eq!(shard.get("k"), None);
        // A replica's own write recreates the key, with a history that lacks the deletion.
        write(&mut shard, "SADD k2 a");
        assert_eq!(shard.weak(number + 1, 20, "SET k new"), Verdict::Applied);
        let late = shard.hint(91, "SET k back");
        assert!(is_unsure(late), "the deletion was not seen: {late:?}");
        assert_eq!(shard.get("k").as_deref(), Some("new"));
    }
}

#[test]
fn fields_are_resolved_by_the_same_rule() {
    let mut shard = Shard::new();
    assert_eq!(shard.hint(10, "HSET h a 1"), Verdict::Applied);
    let at = shard.strong("HSET h b 2");
    for line in ["HSET h b 3", "HSET h a 3", "HDEL h a"] {
        assert_eq!(
            shard.hint(20, line),
            Verdict::Superseded(SupersedeReason::Strong(at)),
            "whatever the field"
        );
    }
    assert_eq!(shard.strong("DEL h"), shard.machine.last());
    shard.floor();
    assert!(is_unsure(shard.hint(30, "HSET h a 4")));
    assert_eq!(shard.hint(31, "HINCRBY h a 4"), Verdict::Applied, "an effect");
}

/// The marks of a key's elements go one by one, while the key's history is still there.
#[test]
fn a_hint_does_not_undo_what_is_forgotten_of_one_field() {
    let mut shard = Shard::new();
    assert_eq!(shard.weak(1, 50, "HSET h a newer"), Verdict::Applied);
    assert_eq!(shard.weak(2, 51, "SADD s theirs"), Verdict::Applied);
    let passed = shard.machine.last();
    // Unresolved dots keep the keys' histories. Another element is written, and the first one's
    // mark goes.
    shard.enter(&LogEntry::GcFloor { proposed: Timestamp::ZERO, gc_floor: passed, watermarks: Vec::new() });
    assert_eq!(shard.weak(3, 60, "HSET h b v"), Verdict::Applied);
    assert_eq!(shard.weak(4, 61, "SADD s other"), Verdict::Applied);
    let lost = shard.hint(40, "HSET h a older");
    std::assert_matches!(lost, Verdict::Superseded(SupersedeReason::Newer { .. }), "{lost:?}");
    assert!(is_unsure(shard.hint(70, "SREM s theirs")), "the write that added it is forgotten");
    assert_eq!(shard.hint(71, "SADD s theirs"), Verdict::Applied);
    assert!(is_unsure(shard.hint(72, "SREM s theirs")), "also if it was put in twice");
    assert_eq!(shard.hint(73, "HSET h a newest"), Verdict::Applied);
}

/// A strong DEL of an absent key is a write. Its client relies on the reply that the key is absent,
/// even after the key's history is dropped.
#[test]
fn a_hint_does_not_undo_a_strong_deletion_that_found_nothing() {
    for keep_marks in [true, false] {
        let mut shard = Shard::new();
        if keep_marks {
            shard.weak(1, 10, "SET other v");
        }
        shard.strong("DEL k");
        shard.floor();
        assert!(is_unsure(shard.hint(90, "SET k back")));
    }
}

#[test]
fn a_hint_removes_only_the_members_that_its_custodian_added() {
    let mut shard = Shard::new();
    shard.weak(1, 10, "SADD s theirs");
    shard.hint(20, "SADD s mine");
    assert_eq!(shard.hint(21, "SREM s mine theirs"), Verdict::Applied);
    let read = proto::ops::Read::Set(proto::ops::SetRead::Members { key: Bytes::from_static(b"s") });
    let machine = shard.machine.as_shard().expect("it has the expected type");
    let left = format!("{:?}", shard::query::answer(machine, 0, &read).reply);
    assert!(left.contains("theirs") && !left.contains("mine"), "{left}");
}
