//! Replays the operations of Redis 8 that combine keys and that a node does not have. Redis logs
//! the command, not its result, so the result is computed here.

use super::replay::{is, number};
use crate::parts::words;
use proto::score::Score;
use quartet_client::Bytes;
use std::collections::BTreeMap;
use storage::state::{Piece, ShardState, Value};

/// ZUNIONSTORE or ZINTERSTORE with `AGGREGATE COUNT` as commands that store the result: a member's
/// score is the sum of the weights of the keys that have it. `None` for the other aggregates.
pub(super) fn counts(arguments: &[Bytes], needs_all: bool, state: &ShardState) -> Option<Vec<Vec<Bytes>>> {
    let [target, count, rest @ ..] = arguments else { return None };
    let (keys, mut rest) = rest.split_at_checked(usize::try_from(number(count).ok()?).ok()?)?;
    let (mut weights, mut is_count) = (vec![1.0; keys.len()], false);
    while let Some(option) = rest.split_off_first() {
        if is(option, "weights") {
            let parse = |weight: &Bytes| Score::parse(weight).map(Score::get);
            weights = rest.split_off(..keys.len())?.iter().map(parse).collect::<Option<_>>()?;
        } else if is(option, "aggregate") {
            is_count = is(rest.split_off_first()?, "count");
        } else {
            return None;
        }
    }
    if !is_count {
        return None;
    }
    let mut members: BTreeMap<Piece<'_>, (usize, f64)> = BTreeMap::new();
    let values: Vec<_> = keys.iter().map(|key| state.get(key).map(|item| item.value.open())).collect();
    for (value, weight) in values.iter().zip(weights) {
        let names: Vec<Piece<'_>> = match value.as_deref() {
            Some(Value::Set(set)) => set.iter().collect(),
            Some(Value::SortedSet(sorted)) => sorted.iter().map(|ranked| ranked.name).collect(),
            Some(_) => return None,
            None => Vec::new(),
        };
        for name in names {
            let (times, sum) = members.entry(name).or_default();
            *times += 1;
            *sum = Some(*sum + weight).filter(|sum| !sum.is_nan()).unwrap_or(0.0);
        }
    }
    let kept = members.into_iter().filter(|(_, (times, _))| !needs_all || *times == keys.len());
    let adds = kept
        .map(|(name, (_, sum))| words(&[b"ZADD", target, format!("{sum:e}").as_bytes(), name.as_slice()]));
    Some([words(&[b"DEL", target])].into_iter().chain(adds).collect())
}
