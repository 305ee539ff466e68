//! Compares the `sequential` checker with a brute-force search that tries every total order. They
//! must agree on thousands of small histories from a store that meets the guarantee, corrupted or
//! not. On larger ones the checker must accept the store's replies, and find each reply that is
//! certainly invalid.

use crate::cluster::Cluster;
use crate::lines::{check_level, text};
use checker::{Class, History, Level, OpName, Record, Rule, SearchLimits, Status, check_history};
use seeded::Random;
use std::collections::BTreeMap;

/// A place in the order: the timestamp, and whether it is a read, which is ordered after the
/// writes.
type Position = (u64, bool);

/// An operation that the search places.
struct Item<'a> {
    record: &'a Record,
    weak: bool,
    open: bool,
    /// `None`: a write of unknown outcome. The search may put it anywhere or nowhere.
    place: Option<Position>,
}

fn writes(record: &Record) -> bool {
    match record.op {
        OpName::Get => false,
        OpName::Cas | OpName::Del => record.status == Status::Unknown || record.swapped == Some(true),
        _ => true,
    }
}

/// Whether there is a total order, sorted by timestamps, that every session agrees with and in
/// which every reply is true.
fn brute_force(history: &History) -> bool {
    let mut fates = BTreeMap::new();
    for (_, fate) in &history.fates {
        fates.insert(fate.dot.clone(), fate);
    }
    let mut items = Vec::new();
    for (_, record) in &history.records {
        let weak = matches!(record.level.as_deref(), Some("causal" | "eventual"));
        let place = match (record.status, weak) {
            (Status::Fail, _) => continue,
            (_, true) if record.op == OpName::Get => continue,
            (_, true) => match record.dots.first().and_then(|dot| fates.get(dot)) {
                None => None,
                Some(fate) if fate.ending == checker::Ending::Committed => {
                    Some((fate.decided_version.unwrap(), false))
                }
                Some(_) => continue,
            },
            (Status::Unknown, _) if record.op == OpName::Get => continue,
            (Status::Unknown, _) => None,
            (Status::Ok, _) if writes(record) => Some((record.version.unwrap(), false)),
            (Status::Ok, _) if record.level.as_deref() != Some("sequential") => continue,
            (Status::Ok, _) => {
                if record.version > record.as_of {
                    return false;
                }
                Some((record.as_of.unwrap(), true))
            }
        };
        items.push(Item { record, weak, open: place.is_none(), place });
    }
    let last = items.iter().filter_map(|item| item.place).map(|(time, _)| time).max().unwrap_or(0);
    let open: Vec<usize> = (0..items.len()).filter(|at| items[*at].place.is_none()).collect();
    assign(&mut items, &open, last + 1)
}

/// Tries every version, and none, for every unknown write.
fn assign(items: &mut Vec<Item<'_>>, open: &[usize], last: u64) -> bool {
    let Some((first, rest)) = open.split_first() else {
        let chosen: Vec<&Item<'_>> = items.iter().filter(|item| item.place.is_some()).collect();
        return exists(&chosen, &mut vec![false; chosen.len()], &mut BTreeMap::new(), 0);
    };
    items[*first].place = None;
    if assign(items, rest, last) {
        return true;
    }
    for version in 1..=last {
        items[*first].place = Some((version, false));
        if assign(items, rest, last) {
            return true;
        }
    }
    items[*first].place = None;
    false
}

type Key = (Option<String>, u64);

/// Whether the other operations can follow those that are placed, in any order.
fn exists(
    items: &[&Item<'_>],
    placed: &mut Vec<bool>,
    keys: &mut BTreeMap<String, Key>,
    count: usize,
) -> bool {
    if count == items.len() {
        return true;
    }
    for at in 0..items.len() {
        if placed[at] {
            continue;
        }
        let next = items[at];
        let sorted = (0..items.len()).all(|other| placed[other] || items[other].place >= next.place);
        let in_session = items.iter().enumerate().all(|(other, before)| {
            let ordered = before.record.session.is_some()
                && before.record.session == next.record.session
                && before.record.status == Status::Ok
                // An operation that took no time is concurrent with all that were sent at that
                // instant.
                && before.record.return_ns.unwrap().max(before.record.invoke_ns + 1) <= next.record.invoke_ns
                && !before.weak
                && !next.weak;
            let strictly = next.place.unwrap().1 || before.place.unwrap().0 < next.place.unwrap().0;
            !ordered || (placed[other] && strictly)
        });
        let key = keys.get(&next.record.key).cloned().unwrap_or((None, 0));
        if !sorted || !in_session {
            continue;
        }
        let Some(after) = step(items, next, &key) else { continue };
        placed[at] = true;
        keys.insert(next.record.key.clone(), after);
        if exists(items, placed, keys, count + 1) {
            return true;
        }
        placed[at] = false;
        keys.insert(next.record.key.clone(), key);
    }
    false
}

/// The key after the operation, or `None` if its reply is wrong here.
fn step(items: &[&Item<'_>], item: &Item<'_>, key: &Key) -> Option<Key> {
    let (value, version) = key;
    let record = item.record;
    let (time, reads) = item.place.unwrap();
    let number = || value.as_ref().map_or(Some(0), |text| text.parse::<i64>().ok());
    let blind = item.weak || record.status == Status::Unknown;
    if reads {
        let fits = match record.op {
            OpName::Get => record.value == *value,
            OpName::Cas => record.expect != *value,
            _ => value.is_none(),
        };
        let shown = record.version.unwrap();
        let same = if value.is_some() { shown == *version } else { shown >= *version };
        let began = items.iter().all(|writer| {
            value.is_none()
                || writer.record.key != record.key
                || writer.place != Some((shown, false))
                || writer.open
                || writer.record.invoke_ns <= record.return_ns.unwrap()
        });
        return (fits && same && began).then(|| (value.clone(), *version));
    }
    if time <= *version {
        return None;
    }
    let after = match record.op {
        OpName::Set => record.value.clone(),
        OpName::Del if item.weak => None,
        OpName::Del => {
            value.as_ref()?;
            None
        }
        OpName::Cas => {
            if *value != record.expect {
                return None;
            }
            record.value.clone()
        }
        _ => {
            let sum = number()? + record.value.as_ref().unwrap().parse::<i64>().unwrap();
            if !blind && record.result.is_some_and(|result| result != sum) {
                return None;
            }
            Some(sum.to_string())
        }
    };
    Some((after, time))
}

const CI_SEEDS: std::ops::Range<u64> = 0..6_000;
const SOAK_SEEDS: std::ops::Range<u64> = 6_000..400_000;

/// Spreads the timestamps. The search finds that nothing fits between two neighbouring ones. The
/// checker counts only what fits between two versions of a key, so there it is more lenient. Real
/// clocks leave room.
fn make_room(history: &mut History) {
    let spread = |time: &mut Option<u64>| *time = time.map(|time| 4 * time);
    for (_, record) in &mut history.records {
        spread(&mut record.version);
        spread(&mut record.as_of);
    }
    for (_, fate) in &mut history.fates {
        spread(&mut fate.decided_version);
    }
}

fn agree(seeds: std::ops::Range<u64>) {
    let mut legal = 0;
    let mut wrong = 0;
    for seed in seeds {
        let mut random = Random::new(seed);
        let mut history = Cluster::small(&mut random).history;
        for _ in 0..random.below(7) {
            crate::cluster::corrupt(&mut random, &mut history);
        }
        make_room(&mut history);
        // The checker rejects a history that has nothing for it.
        let Ok(report) = check_history(&history, Level::Sequential, SearchLimits::default()) else {
            continue;
        };
        let report = report.level(Level::Sequential).unwrap();
        // This rule is about real time, which `brute_force` compares.
        if report.violations.first().is_some_and(|violation| violation.rule == Rule::SeenBeforeBegun) {
            continue;
        }
        let expected = brute_force(&history);
        let found = if expected { Class::Legal } else { Class::Violation };
        assert_eq!(report.class, found, "seed {seed}: {report}\n{}", text(&history));
        if expected { legal += 1 } else { wrong += 1 }
    }
    assert!(legal > wrong / 6 && wrong > legal / 6, "one-sided: {legal} legal, {wrong} wrong");
}

#[test]
fn the_checker_agrees_with_a_search_of_all_orders() {
    agree(CI_SEEDS);
}

#[test]
fn a_correct_store_always_passes() {
    for seed in 0..600 {
        let mut random = Random::new(seed);
        let history = Cluster::run(&mut random, 120).history;
        let report = check_level(&history, Level::Sequential);
        assert_eq!(report.class, Class::Legal, "seed {seed}: {report}\n{}", text(&history));
    }
}

/// Changes one reply so that no store can have given it. Returns the rules that may be reported, or
/// `None` if no change fits.
fn surely_wrong(random: &mut Random, history: &mut History) -> Option<&'static [Rule]> {
    let versions_of = |history: &History, key: &str| -> Vec<u64> {
        let strong = history.records.iter().filter(|(_, record)| {
            record.key == key && record.status == Status::Ok && writes(record) && record.dots.is_empty()
        });
        strong.filter_map(|(_, record)| record.version).collect()
    };
    let reads: Vec<usize> = (0..history.records.len())
        .filter(|at| {
            let record = &history.records[*at].1;
            record.op == OpName::Get
                && record.status == Status::Ok
                && record.level.as_deref() == Some("sequential")
        })
        .collect();
    let at = *reads.get(random.below(reads.len().max(1) as u64) as usize)?;
    let record = history.records[at].1.clone();
    let versions = versions_of(history, &record.key);
    match random.below(4) {
        // A value that was never written.
        0 => history.records[at].1.value = Some("never written".to_owned()),
        // As of a time at which there was a newer value.
        1 => {
            let newer = versions.into_iter().filter(|version| Some(*version) > record.as_of).min()?;
            history.records[at].1.as_of = Some(newer);
        }
        // As of a time before the value was written.
        2 => history.records[at].1.as_of = Some(record.version?.checked_sub(1)?),
        // As of a time before the session's own write.
        _ => {
            let before = history.records.iter().filter(|(_, before)| {
                before.session == record.session
                    && before.status == Status::Ok
                    && before.return_ns.unwrap() <= record.invoke_ns
                    && writes(before)
                    && before.dots.is_empty()
            });
            let own = before.filter_map(|(_, before)| before.version).max()?;
            let record = &mut history.records[at].1;
            record.as_of = Some(own.checked_sub(1)?);
        }
    }
    Some(&[Rule::Legality, Rule::OneOrder, Rule::Certificate, Rule::SessionOrder])
}

#[test]
fn a_corrupted_reply_is_found() {
    let mut found: BTreeMap<Rule, u32> = BTreeMap::new();
    for seed in 0..1_500 {
        let mut random = Random::new(seed);
        let mut history = Cluster::run(&mut random, 60).history;
        let Some(rules) = surely_wrong(&mut random, &mut history) else { continue };
        let report = check_level(&history, Level::Sequential);
        assert_eq!(report.class, Class::Violation, "seed {seed}: {report}\n{}", text(&history));
        let rule = report.violations[0].rule;
        assert!(rules.contains(&rule), "seed {seed}: {report}");
        *found.entry(rule).or_default() += 1;
    }
    assert!(found.len() == 4 && found.values().all(|count| *count > 10), "{found:?}");
}

#[test]
#[ignore = "soak: slow"]
fn the_checker_agrees_with_a_search_on_many_more_histories() {
    agree(SOAK_SEEDS);
}
