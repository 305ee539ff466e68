//! Checks the outcomes of tentative writes. Each is resolved once, identically on every replica,
//! and an origin's writes are resolved in order. An origin's clock never goes back, whatever
//! happens to the node: a higher sequence number has a later time.
//!
//! The checker receives the verdict at each log index (`Decision`). The first observation of each
//! verdict becomes a fate in the history (`checker::Fate`), which gives the `causal` and `eventual`
//! checkers the writes that took effect and their versions.
//!
//! Not here: whether a write was right to win or lose (`checker`), and whether every acknowledged
//! write has a fate (`weak`, `world`).

use super::precedence::{follows, promptness};
use super::retried::Retried;
use crate::runner::verdict::Failure;
use crate::workload::operations::in_history;
use crate::world::id_of;
use crate::world::schedule::Instant;
use checker::{Ending, Fate};
use group::{AppliedEntry, Decision};
use proto::hlc::Timestamp;
use proto::ids::{GroupId, LogIndex};
use proto::log::entry::LogEntry;
use proto::log::tentative::{Dot, Origin, SupersedeReason};
use shard::arbitration::Verdict;
use std::collections::BTreeMap;

/// Counts of verdicts, in the order of [`NAMES`].
pub type Verdicts = [u64; NAMES.len()];

/// The verdicts on a tentative write.
pub const NAMES: [&str; 14] = [
    "applied",
    "superseded by strong",
    "superseded by newer",
    "superseded by the floor",
    "rejected by the current value",
    "repeated",
    "too early",
    "hints applied",
    "hints superseded",
    "hints repeated",
    "expired",
    "superseded by a missed expiry",
    "lacking a copy",
    "superseded for a reused ID",
];

/// All verdicts so far.
#[derive(Default)]
pub(super) struct Fates {
    places: BTreeMap<(GroupId, LogIndex, u32), Decision>,
    resolved: BTreeMap<Dot, (GroupId, LogIndex, Fate)>,
    /// By group and origin: the places of the log that resolved writes, with the writes' numbers.
    numbers: BTreeMap<(GroupId, Origin), BTreeMap<(LogIndex, u32), u64>>,
    /// By origin: the numbers that are resolved, with their times. By group too if clocks may be
    /// hours off.
    times: BTreeMap<(Option<GroupId>, Origin), BTreeMap<u64, Timestamp>>,
    /// If an origin's clock was hours ahead when it accepted a write, the leader assigns its own
    /// time to that write (`docs/internals/writes.md`, *Time*, rule 5). Times then increase only
    /// per shard. The same holds with several cores, which accept writes concurrently. Times of
    /// different shards are never compared.
    pub(super) rise_by_shard: bool,
    retried: Retried,
    verdicts: Verdicts,
}

fn wrong(explanation: String) -> Result<(), Failure> {
    Err(Failure::safety("each tentative write is resolved once, identically on all replicas", explanation))
}

impl Fates {
    pub(super) fn applied(&mut self, node: usize, entry: &AppliedEntry, now: Instant) -> Result<(), Failure> {
        let Some(decision) = entry.decision else { return Ok(()) };
        let Decision { dot, at, verdict } = decision;
        let place = (entry.group, entry.index, entry.offset);
        if let Some(known) = self.places.get(&place) {
            if *known == decision {
                return Ok(());
            }
            let text = format!(
                "group {} index {}: node {} reported {decision:?}, but another node reported {known:?}",
                place.0,
                place.1,
                id_of(node)
            );
            return wrong(text);
        }
        self.places.insert(place, decision);
        self.verdicts[number_of(verdict)] += 1;
        if dot.origin.is_hints()
            && let Some(number) = number_of_hint(verdict)
        {
            self.verdicts[number] += 1;
        }
        let operation = match entry.data.as_deref().map(postcard::from_bytes::<LogEntry>) {
            Some(Ok(LogEntry::Tentative { operation, .. })) if operation.dot == dot => operation,
            _ => {
                return wrong(format!(
                    "group {} index {} resolves {dot}, but does not contain that write",
                    place.0, place.1
                ));
            }
        };
        let mut fate = match verdict {
            Verdict::Applied => Fate::new(in_history(dot), Ending::Committed, Some(at.0)),
            Verdict::Superseded(_) | Verdict::Expired => {
                Fate::new(in_history(dot), Ending::Superseded, Some(at.0))
            }
            Verdict::Repeated | Verdict::TooEarly | Verdict::LacksCopy => return Ok(()),
        };
        fate.by = match verdict {
            Verdict::Superseded(SupersedeReason::Strong(by) | SupersedeReason::Newer { at: by, .. }) => {
                Some(by.0)
            }
            _ => None,
        };
        fate.seen = Some(follows(&operation, at).0);
        (fate.prompt_seen, fate.prompt_until) =
            promptness(&operation).map(|(own, until)| (own.0, until.0)).unzip();
        fate.time = Some(match verdict {
            Verdict::Applied => self.retried.applied(&operation, entry.has_reply).0,
            _ => operation.time.0,
        });
        fate.known_ns = Some(now.0);
        fate.node = Some(format!("n{}", id_of(node)));
        if let Some((group, index, _)) = self.resolved.insert(dot, (place.0, place.1, fate)) {
            return wrong(format!(
                "{dot} is resolved at index {index} of group {group} and at index {} of group {}",
                place.1, place.0
            ));
        }
        let group = self.rise_by_shard.then_some(place.0);
        let times = self.times.entry((group, dot.origin)).or_default();
        times.insert(dot.number, operation.time);
        let before = times.range(..dot.number).next_back().filter(|(_, time)| **time >= operation.time);
        let behind = times.range(dot.number + 1..).next().filter(|(_, time)| **time <= operation.time);
        if let Some((number, time)) = before.or(behind) {
            return Err(Failure::safety(
                "the clock of an origin never goes back",
                format!("{dot} has time {}, but write {number} has time {time}", operation.time),
            ));
        }
        let numbers = self.numbers.entry((place.0, dot.origin)).or_default();
        numbers.insert(entry.place(), dot.number);
        let before = numbers.range(..entry.place()).next_back().filter(|(_, number)| **number > dot.number);
        let behind = numbers.range(entry.place()..).nth(1).filter(|(_, number)| **number < dot.number);
        match before.or(behind) {
            None => Ok(()),
            Some(((index, _), number)) => wrong(format!(
                "group {}: origin {} is out of order, with write {} at index {} and write {number} at index {index}",
                place.0, dot.origin, dot.number, place.1
            )),
        }
    }

    /// Whether the fate of this write is known.
    pub(super) fn knows(&self, dot: Dot) -> bool {
        self.resolved.contains_key(&dot)
    }

    /// All fates so far.
    pub(super) fn all(&self) -> impl Iterator<Item = &Fate> {
        self.resolved.values().map(|(_, _, fate)| fate)
    }

    pub(super) fn verdicts(&self) -> Verdicts {
        self.verdicts
    }
}

fn number_of(verdict: Verdict) -> usize {
    match verdict {
        Verdict::Applied => 0,
        Verdict::Superseded(SupersedeReason::Strong(_)) => 1,
        Verdict::Superseded(SupersedeReason::Newer { .. }) => 2,
        Verdict::Superseded(SupersedeReason::Floor(_)) => 3,
        Verdict::Superseded(SupersedeReason::Rejected) => 4,
        Verdict::Repeated => 5,
        Verdict::TooEarly => 6,
        Verdict::Expired => 10,
        Verdict::Superseded(SupersedeReason::MissedExpiry) => 11,
        Verdict::LacksCopy => 12,
        Verdict::Superseded(SupersedeReason::ReusedId) => 13,
    }
}

/// Verdicts on hints are counted once more, by themselves.
fn number_of_hint(verdict: Verdict) -> Option<usize> {
    match verdict {
        Verdict::Applied => Some(7),
        Verdict::Superseded(_) | Verdict::Expired => Some(8),
        Verdict::Repeated => Some(9),
        Verdict::TooEarly | Verdict::LacksCopy => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use proto::ids::{NodeId, Term};
    use proto::log::tentative::Operation;
    use proto::ops::{KeyWrite, Write};

    fn dot(number: u64) -> Dot {
        Dot { origin: Origin::first_of(NodeId(1)), number }
    }

    fn operation(number: u64) -> Operation {
        Operation {
            seen: Timestamp(40),
            ..Operation::new(
                dot(number),
                number - 1,
                Timestamp(50 + number),
                Write::Key(KeyWrite::Del { keys: vec![Bytes::from_static(b"k")] }),
            )
        }
    }

    fn entry(index: u64, number: u64, verdict: Verdict) -> AppliedEntry {
        let operation = operation(number);
        let entry = LogEntry::Tentative { proposed: Timestamp(60), operation: Box::new(operation) };
        AppliedEntry {
            group: GroupId(2),
            index: LogIndex(index),
            offset: 0,
            term: Term(1),
            data: Some(postcard::to_vec(&entry).unwrap().into()),
            fresh: false,
            decision: Some(Decision { dot: dot(number), at: Timestamp(100 + index), verdict }),
            ..AppliedEntry::default()
        }
    }

    #[test]
    fn the_first_observation_sets_the_fate_and_others_must_agree() {
        let mut fates = Fates::default();
        let newer = Verdict::Superseded(SupersedeReason::Newer { dot: dot(1), at: Timestamp(107) });
        for (node, at) in [(0, 5), (1, 9)] {
            fates.applied(node, &entry(7, 1, Verdict::Applied), Instant(at)).unwrap();
            fates.applied(node, &entry(8, 2, newer), Instant(at)).unwrap();
            fates.applied(node, &entry(9, 2, Verdict::Repeated), Instant(at)).unwrap();
        }
        assert_eq!(fates.verdicts(), [1, 0, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0]);
        assert!(fates.knows(dot(2)) && !fates.knows(dot(3)));
        let lines: Vec<String> = fates.all().map(Fate::to_line).collect();
        assert_eq!(
            lines,
            [
                r#"{"decided_version":107,"dots":[["n1.0.1",1]],"fate":"decided","known":5,"node":"n1","seen":40,"time":51}"#,
                r#"{"by":107,"decided_version":108,"dots":[["n1.0.1",2]],"fate":"superseded","known":5,"node":"n1","seen":40,"time":52}"#,
            ]
        );
        let other = fates.applied(2, &entry(7, 1, Verdict::TooEarly), Instant(9)).unwrap_err();
        assert!(other.to_string().contains("node 3 reported"), "{other}");
    }

    #[test]
    fn a_write_that_is_resolved_twice_or_out_of_order_is_found() {
        let mut fates = Fates::default();
        fates.applied(0, &entry(7, 2, Verdict::Applied), Instant(5)).unwrap();
        assert!(fates.applied(0, &entry(9, 2, Verdict::Applied), Instant(5)).is_err());
        for (index, number) in [(8, 1), (5, 3)] {
            let mut fates = Fates::default();
            fates.applied(0, &entry(7, 2, Verdict::Applied), Instant(5)).unwrap();
            fates.applied(1, &entry(6, 1, Verdict::TooEarly), Instant(5)).unwrap();
            let broken = fates.applied(1, &entry(index, number, Verdict::Applied), Instant(5)).unwrap_err();
            assert!(broken.to_string().contains("is out of order"), "{broken}");
        }
    }

    #[test]
    fn an_origin_whose_clock_went_back_is_found() {
        let applied = |number: u64, time: u64| {
            let mut applied = entry(6 + number, number, Verdict::Applied);
            let operation = Operation { time: Timestamp(time), ..operation(number) };
            let brought = LogEntry::Tentative { proposed: Timestamp(60), operation: Box::new(operation) };
            applied.data = Some(postcard::to_vec(&brought).unwrap().into());
            applied
        };
        let mut fates = Fates::default();
        fates.applied(0, &applied(1, 50), Instant(5)).unwrap();
        fates.applied(0, &applied(3, 52), Instant(5)).unwrap();
        let broken = fates.applied(0, &applied(4, 51), Instant(5)).unwrap_err();
        assert!(broken.to_string().contains("never goes back"), "{broken}");
    }

    #[test]
    fn an_entry_that_resolves_a_different_write_is_found() {
        let mut wrong = entry(7, 2, Verdict::Applied);
        wrong.decision = Some(Decision { dot: dot(3), ..wrong.decision.unwrap() });
        assert!(Fates::default().applied(0, &wrong, Instant(5)).is_err());
    }
}
