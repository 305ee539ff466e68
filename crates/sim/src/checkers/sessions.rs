//! Checks that a strong write is ordered after all dependencies of its session. Everything that the
//! session had written or read at weak levels must be resolved at an earlier timestamp
//! (`docs/internals/reads.md`, *Sessions*, rule 1).
//!
//! The level checkers detect a write that is ordered too early only if a client reads both keys in
//! between, which is rare. This checker compares the write's version directly with the fates of the
//! dots.
//!
//! Not here: imported session tokens, and multi-key commands, which have no version.

use crate::runner::verdict::Failure;
use checker::{Dot, History, Level, OpName, Record, Status};
use std::collections::BTreeMap;

/// The version of a strong write that took effect.
fn version_of_strong_write(record: &Record) -> Option<u64> {
    let is_strong = [Level::Linearizable, Level::Sequential]
        .iter()
        .any(|level| record.level.as_deref() == Some(level.as_str()));
    let took_effect = match record.op {
        OpName::Get => false,
        OpName::Cas | OpName::Del => record.swapped == Some(true),
        OpName::Set | OpName::Incr | OpName::Append => true,
    };
    if is_strong && took_effect && record.status == Status::Ok { record.version } else { None }
}

pub(super) fn check(history: &History) -> Result<(), Failure> {
    let resolved: BTreeMap<&Dot, u64> =
        history.fates.iter().filter_map(|(_, fate)| Some((&fate.dot, fate.decided_version?))).collect();
    let mut sessions: BTreeMap<&str, Vec<&Record>> = BTreeMap::new();
    for (_, record) in &history.records {
        if let Some(session) = &record.session {
            sessions.entry(session).or_default().push(record);
        }
    }
    for (session, records) in sessions {
        // For each reply, in order: the latest resolution time among the dots received so far, with
        // its dot.
        let mut answers: Vec<(u64, u64, &Dot)> = Vec::new();
        for record in &records {
            let is_causal = record.level.as_deref() == Some(Level::Causal.as_str());
            if !is_causal {
                continue;
            }
            let Some(return_ns) = record.return_ns else { continue };
            let times = record.dots.iter().filter_map(|dot| Some((return_ns, *resolved.get(dot)?, dot)));
            answers.extend(times);
        }
        answers.sort_unstable();
        let mut newest: Option<(u64, &Dot)> = None;
        for answer in &mut answers {
            newest = newest.max(Some((answer.1, answer.2)));
            (answer.1, answer.2) = newest.expect("just set");
        }
        for record in records {
            let Some(version) = version_of_strong_write(record) else { continue };
            let before = answers.partition_point(|(return_ns, ..)| *return_ns <= record.invoke_ns);
            let Some((_, at, dot)) = before.checked_sub(1).map(|last| answers[last]) else { continue };
            if version <= at {
                let op = record.op.as_str();
                let key = &record.key;
                return Err(Failure::safety(
                    "a strong write is ordered after its session's dependencies",
                    format!(
                        "session {session}: {op} of {key}, sent at {} ns, has version {version}, but {dot}, which the session had received, was resolved at {at}",
                        record.invoke_ns
                    ),
                ));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use checker::parse_history;

    const HISTORY: &str = r#"
        {"client":"a","session":"a","op":"set","key":"x","value":"1","invoke":1,"return":2,"status":"ok","version":0,"as_of":5,"level":"causal","state":"tentative","dots":[["n1.0.1",1]]}
        {"client":"a","session":"a","op":"set","key":"y","value":"2","invoke":3,"return":4,"status":"ok","version":10,"as_of":10,"level":"linearizable"}
        {"fate":"decided","dots":[["n1.0.1",1]],"decided_version":9,"seen":5,"time":7}"#;

    #[test]
    fn a_strong_write_ordered_before_its_sessions_weak_write_is_found() {
        let checker = |text: &str| check(&parse_history(text).unwrap());
        assert_eq!(checker(HISTORY), Ok(()));
        let early = HISTORY.replace("\"version\":10", "\"version\":9");
        assert!(checker(&early).unwrap_err().explanation.contains("resolved at 9"));
        let concurrent = early.replace("\"invoke\":3", "\"invoke\":1");
        assert_eq!(checker(&concurrent), Ok(()), "the weak write was still in flight");
        let other = early.replacen("\"session\":\"a\"", "\"session\":\"b\"", 1);
        assert_eq!(checker(&other), Ok(()));
    }
}
