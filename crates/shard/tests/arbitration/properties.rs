//! Properties of random histories.

use super::harness::{Rules, Shard, dot, get, hearing, key, members, ms, text, write};
use proptest::prelude::*;
use proptest::test_runner::TestCaseResult;
use proto::hlc::Timestamp;
use proto::log::tentative::{Dot, Dots, Heard, Operation, Watermark};
use proto::ops::{HashRead, Read, SetRead, Write, keys_of_read, single_key};
use proto::request::outcome::State;
use proto::values::reply::Reply;
use shard::arbitration::Verdict;
use shard::query::ReadResult;
use std::collections::BTreeMap;

test_under_current_rules_and! {
    protocol 13:
    a_machine_restored_from_a_snapshot_behaves_like_the_original,
    the_overlay_equals_resolving_all_writes_in_time_order,
    assignments_and_members_converge_in_any_order_that_the_log_allows,
}

/// One step of a history. A weak write has its origin, how far behind its view is, and how much
/// older its time is. All times are in milliseconds.
#[derive(Clone, Debug)]
enum Step {
    Strong(Write),
    Weak { node: u64, write: Write, lag: u64, older: u64, sees_others: bool, carries: bool, is_live: bool },
    GcFloor { behind: u64, watermarks: bool },
    Later(u64),
}

fn weak_write() -> impl Strategy<Value = Write> {
    let name = (0..3u8).prop_map(|n| format!("k{n}"));
    (name, 0..16u8, 0..3u8, 0..9u8).prop_map(|(name, kind, one, two)| {
        write(&match kind {
            0..=2 => format!("SET {name} {two}"),
            3 => format!("DEL {name}"),
            4 | 5 => format!("INCR {name}"),
            6 => format!("PERSIST {name}"),
            7 | 8 => format!("SADD {{s}}{name} {one} {two}"),
            9 | 10 => format!("SREM {{s}}{name} {one} {two}"),
            11 => format!("HSET {{h}}{name} {one} {two} {two} {one}"),
            12 => format!("HDEL {{h}}{name} {one} {two}"),
            13 => format!("HINCRBY {{h}}{name} {one} 1"),
            14 => format!("ZADD {{z}}{name} {two} {one}"),
            _ => format!("ZREM {{z}}{name} {one}"),
        })
    })
}

fn strong_write() -> impl Strategy<Value = Write> {
    prop_oneof![
        6 => weak_write(),
        1 => (0..3u8, 1..30u64).prop_map(|(n, ms)| write(&format!("SET k{n} 5 PX {ms}"))),
        1 => (0..3u8, 0..3u8).prop_map(|(a, b)| write(&format!("RENAME {{s}}k{a} {{s}}k{b}"))),
        1 => (0..3u8).prop_map(|n| write(&format!("SPOP {{s}}k{n}"))),
        1 => Just(write("FLUSHALL")),
    ]
}

fn step() -> impl Strategy<Value = Step> {
    let weak = (1..4u64, weak_write(), 0..24u64, 0..6u64, any::<[bool; 3]>()).prop_map(
        |(node, write, lag, older, [sees_others, carries, is_live])| Step::Weak {
            node,
            write,
            lag,
            older,
            sees_others,
            carries,
            is_live,
        },
    );
    prop_oneof![
        8 => weak,
        3 => strong_write().prop_map(Step::Strong),
        1 => (0..40u64, any::<bool>()).prop_map(|(behind, watermarks)| Step::GcFloor { behind, watermarks }),
        1 => (0..20u64).prop_map(Step::Later),
    ]
}

/// Makes valid tentative writes from steps: those of each origin in order, with rising times.
#[derive(Default)]
struct Origins {
    newest: BTreeMap<u64, (u64, u64)>,
    clock: u64,
}

impl Origins {
    fn dots(&self) -> Dots {
        self.newest.iter().map(|(node, (number, _))| dot(*node, *number)).collect()
    }

    fn take(&mut self, now: Timestamp, step: Step) -> Operation {
        let Step::Weak { node, write, lag, older, sees_others, carries, is_live } = step else {
            panic!("no operation")
        };
        self.clock = self.clock.max(now.wall_ms()) + 2;
        let seen = earlier(now, lag);
        let marks = self.dots();
        let (number, time) = self.newest.entry(node).or_default();
        let predecessor = *number;
        *number += 1;
        *time = (*time + 1).max(self.clock.saturating_sub(older)).max(seen.wall_ms() + 1);
        let operation = Operation {
            seen,
            held: if sees_others { marks.clone() } else { Dots::NONE },
            dep_hlc: Timestamp(now.0 / 2),
            dots: if carries { marks } else { Dots::NONE },
            ..Operation::new(dot(node, *number), predecessor, ms(*time), write)
        };
        if is_live { hearing(Heard { time: seen, is_live }, operation) } else { operation }
    }
}

fn earlier(time: Timestamp, by_ms: u64) -> Timestamp {
    Timestamp(time.0.saturating_sub(ms(by_ms).0))
}

impl Shard {
    fn run(&mut self, origins: &mut Origins, step: Step) {
        match step {
            Step::Strong(write) => drop(self.strong_write(write)),
            Step::GcFloor { behind, watermarks } => {
                let watermarks = if watermarks {
                    let watermark = |newest: Dot| Watermark {
                        origin: newest.origin,
                        number: newest.number / 2,
                        at: self.now(),
                    };
                    origins.dots().iter().map(watermark).collect()
                } else {
                    vec![]
                };
                self.floor(earlier(self.now(), behind), watermarks);
            }
            Step::Later(ms) => self.at(self.now().wall_ms() + ms),
            weak @ Step::Weak { .. } => {
                let operation = origins.take(self.now(), weak);
                let verdict = self.commit(&operation);
                assert!(!matches!(verdict, Verdict::Repeated | Verdict::TooEarly | Verdict::LacksCopy));
            }
        }
    }
}

fn reads() -> Vec<Read> {
    let named = |n: u8, kind: &str| key(&format!("{kind}k{n}"));
    let of = |n: u8| {
        [
            get(&format!("k{n}")),
            Read::Set(SetRead::Members { key: named(n, "{s}") }),
            Read::Hash(HashRead::GetAll { key: named(n, "{h}") }),
            Read::SortedSet(proto::ops::SortedSetRead::Count {
                key: named(n, "{z}"),
                range: proto::ops::Range::Rank { start: 0, stop: -1 },
            }),
            Read::SortedSet(proto::ops::SortedSetRead::Scores {
                key: named(n, "{z}"),
                members: vec![key("0"), key("1"), key("2")],
            }),
        ]
    };
    (0..3).flat_map(of).collect()
}

fn config() -> ProptestConfig {
    ProptestConfig { cases: 100, failure_persistence: None, ..ProptestConfig::default() }
}

fn a_machine_restored_from_a_snapshot_behaves_like_the_original(rules: Rules) {
    proptest!(config(), |(
        steps in proptest::collection::vec(step(), 1..80),
        cut in 0..80usize
    )| {
        let mut whole = Shard::new(rules);
        let mut twin = Shard::new(rules);
        let mut origins = Origins::default();
        let mut twin_origins = Origins::default();
        for (number, step) in steps.into_iter().enumerate() {
            if number == cut {
                twin = twin.restored();
            }
            whole.run(&mut origins, step.clone());
            twin.run(&mut twin_origins, step);
            prop_assert_eq!(whole.shard().arbitration(), twin.shard().arbitration());
        }
        prop_assert_eq!(whole.machine.digest(), twin.machine.digest());
        prop_assert_eq!(whole.machine.bytes(), twin.machine.bytes());
    });
}

/// Compares what a reader depends on before and after the log has resolved the `held` writes.
fn compare_dots(read: &Read, held: &[Operation], shown: &ReadResult, settled: &ReadResult) -> TestCaseResult {
    let mut before = shown.dots.clone();
    let mut after = settled.dots.clone();
    for operation in held {
        if !keys_of_read(read).into_iter().flatten().eq(single_key(&operation.write)) {
            continue;
        }
        if shown.state == State::Tentative {
            // Only the overlay has the dots of the writes themselves.
            if shown.dots.of(operation.dot.origin) == operation.dot.number {
                after.add(operation.dot);
            }
        } else {
            // No write is visible. The log may still keep the session of one that has lost all its
            // elements, which no reader of the overlay needs.
            for dot in operation.dots.iter() {
                if settled.dots.of(dot.origin) == dot.number {
                    before.add(dot);
                }
            }
        }
    }
    prop_assert_eq!(before, after, "{:?}", read);
    Ok(())
}

fn the_overlay_equals_resolving_all_writes_in_time_order(rules: Rules) {
    proptest!(config(), |(
        decided in proptest::collection::vec(step(), 0..40),
        unresolved in proptest::collection::vec(step(), 1..12)
    )| {
        let mut shard = Shard::new(rules);
        let mut origins = Origins::default();
        for step in decided {
            shard.run(&mut origins, step);
        }
        let now = shard.now();
        let mut held: Vec<Operation> = unresolved
            .into_iter()
            .filter(|step| matches!(step, Step::Weak { .. }))
            .map(|step| Operation { held: Dots::NONE, ..origins.take(now, step) })
            .collect();
        // The log stays within this millisecond, so nothing expires between the reads.
        shard.at(origins.clock.max(now.wall_ms()) + 1);
        let now = shard.now();
        let before = shard.machine.digest();
        let operations: Vec<&Operation> = held.iter().rev().collect();
        let shown: Vec<ReadResult> = reads().iter().map(|read| shard.shown(&operations, read)).collect();
        prop_assert_eq!(shard.machine.digest(), before, "a read changed the shard");
        held.sort_by_key(|operation| (operation.time, operation.dot));
        for operation in &held {
            shard.commit(operation);
        }
        for (read, shown) in reads().iter().zip(shown) {
            let settled = shard.answer(read);
            prop_assert_eq!(&shown.reply, &settled.reply, "{:?}", read);
            match rules {
                Rules::Current => compare_dots(read, &held, &shown, &settled)?,
                Rules::Legacy(_) => prop_assert_eq!(&shown.dots, &settled.dots, "{:?}", read),
            }
            prop_assert!(shown.version <= now && shown.seen <= settled.seen.max(shown.version).max(now));
        }
    });
}

fn assignments_and_members_converge_in_any_order_that_the_log_allows(rules: Rules) {
    proptest!(config(), |(
        steps in proptest::collection::vec((1..4u64, 0..7u8, 0..3u8, 0..6u64, any::<bool>()), 1..24),
        order in proptest::collection::vec(0..3usize, 0..200)
    )| {
        let mut origins = Origins::default();
        let mut queues: Vec<Vec<Operation>> = vec![vec![]; 3];
        let mut straight = Shard::new(rules);
        for (node, kind, one, older, sees_others) in steps {
            let text = match kind {
                0 | 1 => format!("SET k{one} {}", origins.clock),
                2 => format!("HSET h {one} {}", origins.clock),
                3 if one == 0 => "DEL k0".to_owned(),
                3 => format!("HDEL h {one}"),
                4 | 5 => format!("SADD s {one} {older}"),
                _ => format!("SREM s {one}"),
            };
            let write = write(&text);
            let step = Step::Weak { node, write, lag: 0, older, sees_others, carries: false, is_live: false };
            let operation = origins.take(Timestamp::ZERO, step);
            straight.commit(&operation);
            queues[node as usize - 1].insert(0, operation);
        }
        let mut other = Shard::new(rules);
        for queue in order.into_iter().chain([0, 1, 2].repeat(24)) {
            if let Some(operation) = queues[queue].pop()
                && other.commit(&operation) == Verdict::TooEarly
            {
                queues[queue].push(operation);
            }
        }
        prop_assert!(queues.iter().all(Vec::is_empty));
        prop_assert_eq!(straight.answer(&members("s")).reply, other.answer(&members("s")).reply);
        for name in ["k0", "k1", "k2"] {
            prop_assert_eq!(straight.get(name), other.get(name));
        }
        let all = Read::Hash(HashRead::GetAll { key: key("h") });
        let mut hashes = [straight.answer(&all).reply, other.answer(&all).reply];
        if rules == Rules::Current {
            // A small hash lists its fields in the order in which the log has added them.
            for hash in &mut hashes {
                let Reply::Map(fields) = hash else { panic!("{hash:?}") };
                fields.sort_by_key(|pair| text(pair.0.clone()));
            }
        }
        prop_assert_eq!(&hashes[0], &hashes[1]);
    });
}
