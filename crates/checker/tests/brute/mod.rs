//! Brute-force reference checkers that try every order and every replica state. They share no code
//! with the real checkers, have no optimizations, and handle at most eight operations.
//!
//! * `linearizable`: the crate `todc-utils` with a separate specification. All unknown outcomes are
//!   tried.
//! * `sequential`: every total order of the cluster's committed writes and sequential reads.
//! * `causal`: happened-before as a transitive closure, and for each reply every replica state that
//!   could have produced it.
//! * `generator`: small histories of a faulty store, some legal and some not.
//!
//! They read only the public fields of records. Every value is written once, by a plain write, so
//! the write that a reply shows is unambiguous. Only `linearizable` supports all operations and
//! repeated values.

pub(crate) mod causal;
pub(crate) mod generator;
pub(crate) mod linearizable;
pub(crate) mod sequential;

use checker::{Fate, History, Level, OpName, Record, Status};

/// The level of a record.
fn level(record: &Record) -> Level {
    record.level.as_deref().map_or(Level::Linearizable, |name| name.parse().unwrap())
}

fn is_write(record: &Record) -> bool {
    record.op == OpName::Set
}

/// The fate of a tentative write. In these histories all observations agree.
fn fate<'a>(history: &'a History, record: &Record) -> Option<&'a Fate> {
    let dot = record.dots.first()?;
    history.fates.iter().map(|(_, fate)| fate).find(|fate| fate.dot == *dot)
}

/// Whether the first operation completed before the second was sent, in the same session or in one
/// whose token it imported. An operation that took no time is concurrent with those that were sent
/// at its instant.
fn is_directly_before(first: &Record, second: &Record) -> bool {
    let (Some(end_ns), Status::Ok) = (first.return_ns, first.status) else { return false };
    let at_once = first.invoke_ns == end_ns && end_ns == second.invoke_ns;
    if first.session.is_none() || second.session.is_none() || at_once {
        return false;
    }
    (first.session == second.session && end_ns <= second.invoke_ns)
        || second
            .joins
            .iter()
            .any(|(session, at_ns)| first.session.as_ref() == Some(session) && end_ns <= *at_ns)
}

/// `[a][b]`: a is ordered before b, directly or through others. Only operations that touch a
/// session have an order.
fn session_order(records: &[&Record]) -> Vec<Vec<bool>> {
    let touches = |record: &Record| level(record) != Level::Eventual && record.status != Status::Fail;
    let before = |a: &Record, b: &Record| touches(a) && touches(b) && is_directly_before(a, b);
    closed(records.iter().map(|a| records.iter().map(|b| before(a, b)).collect()).collect())
}

/// Closes the relation by repeating until nothing changes.
fn closed(mut before: Vec<Vec<bool>>) -> Vec<Vec<bool>> {
    let n = before.len();
    loop {
        let mut changed = false;
        for a in 0..n {
            for b in 0..n {
                for c in 0..n {
                    if before[a][b] && before[b][c] && !before[a][c] {
                        before[a][c] = true;
                        changed = true;
                    }
                }
            }
        }
        if !changed {
            return before;
        }
    }
}
