//! Runs the `causal` and `eventual` checkers of the crate `checker`: causal order, session
//! guarantees, arbitration of tentative writes, and convergence.
//!
//! Keys used by multi-key commands are excluded, as in `sequentiality`.

use crate::checkers::excuses::Excuse;
use crate::runner::verdict::Failure;
use checker::{Class, History, Level, Record, SearchLimits, Status, check_history};
use std::collections::BTreeMap;
use std::mem::take;

/// The search limits. They are low, because the search is only a cross-check and runs often.
const LIMITS: SearchLimits = SearchLimits { operations: 200, steps: 20_000, cache_bytes: 4 << 20 };

/// Returns how many replies at weak levels were checked, in a history without keys that are read
/// and written several at a time.
pub(super) fn check(history: &History, has_ended_waits: bool) -> Result<u64, Failure> {
    let checked = check_levels(history);
    if Excuse::CauseForgotten.applies(checked.is_err() && has_ended_waits) {
        check_levels(&without_strong_sessions(history))
    } else {
        checked
    }
}

/// A copy of a history in which each session begins with its first causal request.
fn without_strong_sessions(history: &History) -> History {
    let mut begins_ns = BTreeMap::new();
    for (_, record) in
        history.records.iter().filter(|(_, it)| it.level.as_deref() == Some(Level::Causal.as_str()))
    {
        let first_ns = begins_ns.entry(&record.session).or_insert(u64::MAX);
        *first_ns = record.invoke_ns.min(*first_ns);
    }
    let mut records = history.records.clone();
    for (line, record) in &mut records {
        if begins_ns.get(&record.session).is_none_or(|first_ns| record.invoke_ns < *first_ns) {
            record.session = record.session.take().map(|session| format!("{session}, line {line}"));
            record.joins.clear();
        }
    }
    History { records, fates: history.fates.clone() }
}

fn check_levels(history: &History) -> Result<u64, Failure> {
    let is_weak = |record: &Record| {
        record
            .level
            .as_deref()
            .is_some_and(|name| [Level::Causal, Level::Eventual].iter().any(|level| name == level.as_str()))
    };
    let answered = |(_, record): &&(usize, Record)| is_weak(record) && record.status == Status::Ok;
    let answers = history.records.iter().filter(answered).count();
    if answers == 0 {
        return Ok(0);
    }
    let mut may_be_empty = true;
    for (level, invariant) in [
        (Level::Causal, "no read shows an effect without its dependencies"),
        (
            Level::Eventual,
            "tentative writes are resolved once by the arbitration rules, and replicas converge",
        ),
    ] {
        let report = match check_history(history, level, LIMITS) {
            Ok(report) => report,
            // All replies may be for the other checker.
            Err(error) if error.message.starts_with("nothing to check") && take(&mut may_be_empty) => {
                continue;
            }
            Err(error) => return Err(Failure::crash(format!("cannot check the history: {error}"))),
        };
        Excuse::UndecidedHistory.applies(report.class() == Class::Undecided);
        match report.class() {
            Class::Legal | Class::Undecided => {}
            Class::Violation | Class::CheckersDisagree => {
                return Err(Failure::safety(invariant, report.to_string()));
            }
        }
    }
    Ok(answers as u64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::sequentiality;
    use checker::parse_history;

    const HISTORY: &str = r#"
        {"client":"a","session":"a","op":"set","key":"register-1","value":"x","invoke":1,"return":2,"status":"ok","version":0,"as_of":5,"level":"causal","state":"tentative","dots":[["n1.0.1",1]]}
        {"client":"a","session":"a","op":"get","key":"register-1","value":"x","invoke":3,"return":4,"status":"ok","version":0,"as_of":5,"level":"causal","state":"tentative","dots":[["n1.0.1",1]]}
        {"client":"a","session":"a","op":"get","key":"several-1","value":"x","invoke":3,"return":4,"status":"ok"}
        {"fate":"decided","dots":[["n1.0.1",1]],"decided_version":9,"seen":5,"time":7}"#;

    #[test]
    fn weak_replies_are_checked_against_their_fates() {
        let checker =
            |text: &str| check(&sequentiality::without_several(&parse_history(text).unwrap()), true);
        assert_eq!(checker(HISTORY), Ok(2));
        let lost = HISTORY.replace("n1.0.1\",1]],\"decided", "n1.0.1\",2]],\"decided");
        let failure = checker(&lost).unwrap_err();
        assert!(failure.explanation.contains("has no fate"), "{failure}");
        let forgets = HISTORY
            .replace(r#""op":"get","key":"register-1","value":"x""#, r#""op":"get","key":"register-1""#);
        let forgets = forgets.replace(
            r#""as_of":5,"level":"causal","state":"tentative","dots":[["n1.0.1",1]]}
        {"client":"a","session":"a","op":"get","key":"several"#,
            r#""as_of":5,"level":"causal"}
        {"client":"a","session":"a","op":"get","key":"several"#,
        );
        let failure = checker(&forgets).unwrap_err();
        assert!(failure.invariant.contains("dependencies"), "{failure}");
    }
}
