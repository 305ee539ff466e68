//! SCAN across shards: one call continues into further shards until it has examined COUNT keys.
//!
//! The legs for all shards that a call may visit (`MAX_SCAN_SHARDS`) are registered in the
//! connection's order from the start, so no later command overtakes the scan. The coordinator
//! queries the first shard, then as many more as should hold the missing keys, extrapolating from
//! the shards so far. If a shard fails, the call ends before it.
//!
//! The call also ends at a shard that has not examined all its keys. Such a shard reports at least
//! the requested number of keys, which completes the count.

use crate::life_cycle::Record;
use crate::life_cycle::attempt::LegOperation;
use crate::plan::Gather;
use proto::ops::{KeyRead, Read};
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;

/// Each round queries at most this multiple of the shards queried so far. If the new shards hold
/// many keys, most of their replies are wasted.
const GROWTH: usize = 4;

/// Called when all sent legs of a request have completed. Adds legs if the request is a scan that
/// has examined too few keys. Returns whether it did.
pub(crate) fn add_legs(record: &mut Record) -> bool {
    let Gather::Scan { count } = record.plan.gather else { return false };
    let asked = record.attempt.legs.len();
    let looked: Option<usize> =
        record.attempt.legs.iter().map(|leg| leg.outcome.as_ref().and_then(looked_at)).sum();
    let missing = looked.map_or(0, |looked| (count as usize).saturating_sub(looked));
    let next = shards_to_ask(missing, looked.unwrap_or(0), asked).min(record.attempt.later.len());
    if next == 0 {
        return false;
    }
    record.attempt.legs.extend(record.attempt.later.drain(..next));
    for leg in &mut record.attempt.legs[asked..] {
        if let LegOperation::Read { read: Read::Key(KeyRead::Scan { count, .. }), .. } = &mut leg.what {
            *count = u32::try_from(missing).unwrap_or(u32::MAX);
        }
    }
    true
}

/// Estimates how many more shards hold the missing keys.
fn shards_to_ask(missing: usize, looked: usize, asked: usize) -> usize {
    (missing * asked).div_ceil(looked.max(1)).min(GROWTH * asked)
}

/// The number of keys that a shard examined. Its reply is `[next cursor, matching keys, examined]`.
fn looked_at(outcome: &Outcome) -> Option<usize> {
    let Outcome::Done { reply: Reply::Array(parts), .. } = outcome else { return None };
    let [_, _, Reply::Int(looked)] = parts[..] else { return None };
    // The counts of all shards are added up.
    usize::try_from(looked.min(u32::MAX.into())).ok()
}

/// The outcomes before the first failure, or the failure if it comes first. The next call starts at
/// the failed shard.
pub(crate) fn until_first_failure(mut outcomes: Vec<Outcome>) -> Vec<Outcome> {
    if let Some(failed) = outcomes.iter().position(|outcome| looked_at(outcome).is_none()) {
        outcomes.truncate(failed.max(1));
    }
    outcomes
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::request::error::{ErrorKind, Failure};
    use worker::combine;
    use worker::outcomes::plain;

    #[test]
    fn scan_fan_out_adapts_to_key_density() {
        assert_eq!(shards_to_ask(0, 10, 1), 0);
        assert_eq!(shards_to_ask(10, 0, 1), 4);
        assert_eq!(shards_to_ask(999, 1, 5), 20);
        assert_eq!(shards_to_ask(5, 50, 10), 1);
        assert_eq!(shards_to_ask(60, 30, 3), 6);
    }

    #[test]
    fn a_scan_ends_in_front_of_a_shard_that_has_failed() {
        let found = |next: &'static str| {
            plain(Reply::Array(vec![Reply::bulk(next), Reply::Array(vec![Reply::bulk(next)]), Reply::Int(1)]))
        };
        let failed = || Outcome::Failed(Failure::new(ErrorKind::NoQuorum, "no"));
        let all =
            crate::plan::gather(Gather::Scan { count: 10 }, false, vec![found("7"), failed(), found("9")]);
        assert_eq!(all, plain(Reply::Array(vec![Reply::bulk("7"), Reply::Array(vec![Reply::bulk("7")])])));
        assert_eq!(crate::plan::gather(Gather::Scan { count: 10 }, false, vec![failed()]), failed());
    }

    #[test]
    fn absurd_counts_of_peers_do_not_overflow() {
        let found =
            |looked| Reply::Array(vec![Reply::bulk("7"), Reply::Array(Vec::new()), Reply::Int(looked)]);
        let nothing = Reply::Array(vec![Reply::bulk("7"), Reply::Array(Vec::new())]);
        assert_eq!(combine::scan(10, vec![found(1), found(i64::MAX)]), nothing);
    }
}
