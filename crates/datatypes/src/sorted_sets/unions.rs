//! Combinations of sorted sets and sets: ZUNION, ZINTER, ZDIFF, their STORE forms, and ZINTERCARD.
//!
//! A member of a plain set has the score 1. Scores are added in key order, so every replica
//! computes the same sums. A NaN result (infinity minus infinity, zero times infinity) counts as 0,
//! as in Redis.

use crate::collection::check_combination_size;
use bytes::Bytes;
use proto::ops::{Aggregate, Combination, SetOperation};
use proto::values::reply::Reply;
use proto::values::score::Score;
use std::borrow::Cow;
use storage::state::{Collection, Piece, Ranked, Set, ShardState, SortedSet, Value};

/// A set, sorted or not, or nothing.
#[derive(Clone, Copy)]
enum Input<'a> {
    Absent,
    Set(&'a Set),
    Sorted(&'a SortedSet),
}

impl<'a> Input<'a> {
    fn of(value: Option<&'a Value>) -> Result<Input<'a>, Reply> {
        let Some(value) = value else { return Ok(Input::Absent) };
        let input = SortedSet::of(value).map(Input::Sorted).or_else(|| Set::of(value).map(Input::Set));
        input.ok_or_else(Reply::wrong_type)
    }

    fn all(values: &'a [Option<Cow<'_, Value>>]) -> Result<Vec<Input<'a>>, Reply> {
        values.iter().map(|value| Input::of(value.as_deref())).collect()
    }

    fn len(self) -> usize {
        match self {
            Input::Absent => 0,
            Input::Set(set) => set.len(),
            Input::Sorted(sorted) => sorted.len(),
        }
    }

    fn score(self, name: &[u8]) -> Option<f64> {
        match self {
            Input::Absent => None,
            Input::Set(set) => set.contains(name).then_some(1.0),
            Input::Sorted(sorted) => sorted.score(name).map(Score::get),
        }
    }

    fn iter(self) -> Box<dyn Iterator<Item = (Piece<'a>, f64)> + 'a> {
        match self {
            Input::Absent => Box::new(std::iter::empty()),
            Input::Set(set) => Box::new(set.iter().map(|member| (member, 1.0))),
            // The order by position keeps the lookups in other inputs close together.
            Input::Sorted(sorted) => Box::new(sorted.scanned_from(0).map(|it| (it.name, it.score.get()))),
        }
    }
}

fn values_of<'a>(state: &'a ShardState, keys: &[Bytes]) -> Vec<Option<Cow<'a, Value>>> {
    keys.iter().map(|key| state.get(key).map(|item| item.value.open())).collect()
}

/// The score of this number; 0 for NaN.
fn number(number: f64) -> Score {
    Score::new(number).unwrap_or_default()
}

fn aggregated(how: Aggregate, a: Score, b: Score) -> Score {
    match how {
        Aggregate::Sum | Aggregate::Count => number(a.get() + b.get()),
        Aggregate::Min => a.min(b),
        Aggregate::Max => a.max(b),
    }
}

/// Combines the inputs.
pub(crate) fn combined(state: &ShardState, combination: &Combination) -> Result<SortedSet, Reply> {
    let values = values_of(state, &combination.keys);
    let inputs = Input::all(&values)?;
    check_combination_size(&sizes(&inputs), combination.operation)?;
    let weighted = |at: usize, score: f64| {
        let score = if combination.aggregate == Aggregate::Count { 1.0 } else { score };
        number(combination.weights.get(at).map_or(score, |weight| weight.get() * score))
    };
    let sum = |a, b| aggregated(combination.aggregate, a, b);
    Ok(match combination.operation {
        SetOperation::Union => {
            let mut all = Vec::with_capacity(sizes(&inputs).iter().sum());
            for (at, input) in inputs.iter().enumerate() {
                all.extend(input.iter().map(|(name, score)| Ranked { name, score: weighted(at, score) }));
            }
            // The sort is stable, so the scores of a name stay in key order.
            all.sort_by(|one, other| one.name.cmp(&other.name));
            SortedSet::of_distinct(all.chunk_by(|one, other| one.name == other.name).map(|same| Ranked {
                name: same[0].name,
                score: same[1..].iter().map(|it| it.score).fold(same[0].score, sum),
            }))
        }
        SetOperation::Intersection => {
            SortedSet::of_distinct(smallest(&inputs).iter().filter_map(|(name, _)| {
                let scores: Option<Vec<f64>> =
                    inputs.iter().map(|input| input.score(name.as_slice())).collect();
                let scores = scores?.into_iter().enumerate().map(|(at, score)| weighted(at, score));
                Some(Ranked { name, score: scores.reduce(sum)? })
            }))
        }
        SetOperation::Difference => {
            let (first, others) = inputs.split_first().unwrap_or((&Input::Absent, &[]));
            let is_alone = |name: &[u8]| others.iter().all(|other| other.score(name).is_none());
            let kept = first.iter().filter(|(name, _)| is_alone(name.as_slice()));
            SortedSet::of_distinct(kept.map(|(name, score)| Ranked { name, score: number(score) }))
        }
    })
}

/// The number of members of a set, sorted or not.
pub fn members(state: &ShardState, key: &[u8]) -> usize {
    Input::of(state.get(key).map(|item| item.value.open()).as_deref()).map_or(0, Input::len)
}

fn sizes(inputs: &[Input<'_>]) -> Vec<usize> {
    inputs.iter().map(|input| input.len()).collect()
}

fn smallest<'a>(inputs: &[Input<'a>]) -> Input<'a> {
    inputs.iter().copied().min_by_key(|input| input.len()).unwrap_or(Input::Absent)
}

/// The number of members that are in all inputs, counted up to a limit (0: none).
pub(crate) fn intersection_size(state: &ShardState, keys: &[Bytes], limit: u64) -> Result<usize, Reply> {
    let values = values_of(state, keys);
    let inputs = Input::all(&values)?;
    check_combination_size(&sizes(&inputs), SetOperation::Intersection)?;
    let most = usize::try_from(limit).ok().filter(|&limit| limit > 0).unwrap_or(usize::MAX);
    let in_all = |name: &[u8]| inputs.iter().all(|input| input.score(name).is_some());
    Ok(smallest(&inputs).iter().filter(|(name, _)| in_all(name.as_slice())).take(most).count())
}
