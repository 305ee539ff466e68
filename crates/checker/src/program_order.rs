//! Program order: the replies that a session had received before it sent an operation.
//!
//! An operation is ordered after those in its session that had completed when it was sent.
//! Operations that overlap are concurrent. Unlike in real-time order between clients, equal times
//! count as ordered, because one client received the reply and then sent the next operation. An
//! imported token adds all replies that the other session had received by then.
//!
//! One *n* log *n* sweep visits all invocations and replies in time order. It keeps a running
//! maximum per session, so memory is linear.
//!
//! Not here: the meaning of the timestamps (`sequential`), and causality through reads (`causal`).

use std::collections::BTreeMap;

/// An operation, with all that the sweep needs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Step<'a> {
    pub(crate) session: Option<&'a str>,
    pub(crate) joins: &'a [(String, u64)],
    pub(crate) invoke_ns: u64,
    pub(crate) return_ns: Option<u64>,
    /// The timestamp that the session's later operations must respect.
    pub(crate) time: Option<u64>,
}

/// The events of one instant, in this order: replies to earlier operations, invocations, replies
/// that took no time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Moment {
    Completed,
    Sent,
    CompletedAtOnce,
}

/// All invocations and replies by time: `(ns, event, place of the step)`.
pub(crate) fn moments(spans: impl Iterator<Item = (u64, Option<u64>)>) -> Vec<(u64, Moment, usize)> {
    let mut moments = Vec::new();
    for (index, (invoke_ns, return_ns)) in spans.enumerate() {
        moments.push((invoke_ns, Moment::Sent, index));
        if let Some(end_ns) = return_ns {
            let what = if end_ns == invoke_ns { Moment::CompletedAtOnce } else { Moment::Completed };
            moments.push((end_ns, what, index));
        }
    }
    moments.sort_unstable();
    moments
}

/// A timestamp, and the index of the step that set it.
pub(crate) type Bound = Option<(u64, usize)>;

/// For each step, the largest timestamp that its session had received before the step was sent.
pub(crate) fn newest_before(steps: &[Step<'_>]) -> Vec<Bound> {
    let mut bounds = vec![None; steps.len()];
    let mut sessions: BTreeMap<&str, Vec<(u64, Bound)>> = BTreeMap::new();
    for (now_ns, what, index) in moments(steps.iter().map(|step| (step.invoke_ns, step.return_ns))) {
        let step = &steps[index];
        let Some(session) = step.session else { continue };
        if what == Moment::Sent {
            let own = sessions.get(session).and_then(|past| past.last()).and_then(|(_, bound)| *bound);
            let joined = step.joins.iter().map(|(other, at_ns)| {
                let past = sessions.get(other.as_str()).map_or(&[][..], Vec::as_slice);
                let completed = past.partition_point(|(ns, _)| ns <= at_ns);
                completed.checked_sub(1).and_then(|last| past[last].1)
            });
            bounds[index] = joined.fold(own, Ord::max);
        } else {
            let past = sessions.entry(session).or_default();
            let before = past.last().and_then(|(_, bound)| *bound);
            let own = step.time.map(|time| (time, index));
            past.push((now_ns, before.max(bounds[index]).max(own)));
        }
    }
    bounds
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step(session: &'static str, invoke_ns: u64, return_ns: Option<u64>, time: u64) -> Step<'static> {
        Step { session: Some(session), joins: &[], invoke_ns, return_ns, time: Some(time) }
    }

    #[test]
    fn an_operation_follows_those_that_completed_before_it_was_sent() {
        let steps = [
            step("a", 0, Some(10), 7),
            step("a", 5, Some(20), 9),
            step("a", 10, Some(30), 1),
            step("b", 40, Some(50), 1),
            step("a", 40, None, 99),
            step("a", 60, Some(60), 1),
            step("a", 60, Some(60), 1),
        ];
        let bounds = newest_before(&steps);
        assert_eq!(bounds[0..4], [None, None, Some((7, 0)), None]);
        assert_eq!(bounds[4..], [Some((9, 1)); 3]);
    }

    #[test]
    fn a_token_imports_the_other_sessions_timestamp() {
        let joins = [("a".to_owned(), 15)];
        let later = [("b".to_owned(), 40)];
        let steps = [
            step("a", 0, Some(10), 7),
            step("a", 11, Some(20), 9),
            Step { joins: &joins, ..step("b", 30, Some(40), 1) },
            Step { joins: &later, ..step("c", 50, Some(60), 1) },
        ];
        assert_eq!(newest_before(&steps), [None, Some((7, 0)), Some((7, 0)), Some((7, 0))]);
    }
}
