//! One client sends pipelines of writes to different shards, and the others read them atomically.
//!
//! On the standalone port, each write follows all earlier ones. Otherwise a push follows the
//! earlier writes that are no pushes. A cross-shard transaction is ordered with all others. If one
//! acknowledged write must follow another, it has no earlier time, and no reader sees it alone.

use super::requests::{Checked, Draw, Received, require};
use crate::clients::call::Call;
use proto::hlc::Timestamp;
use proto::values::reply::Reply;
use std::collections::BTreeMap;

const INVARIANT: &str = "pipelined writes keep their order across shards";
const MAX_WRITES: u64 = 7;
/// Older pipelines are not checked any more.
const MAX_KEPT: usize = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Record,
    Push,
    Transaction,
}

#[derive(Debug)]
struct Pipeline {
    orders_writes: bool,
    /// Each write, with its time if it was acknowledged.
    writes: Vec<(Kind, Option<Timestamp>)>,
    /// For each read, which writes it has seen.
    reads: Vec<Vec<bool>>,
}

/// The latest pipelines, by their numbers.
#[derive(Default)]
pub(super) struct Pipelines(BTreeMap<u64, Pipeline>);

pub(super) fn draw(draw: &mut Draw<'_>) -> Vec<Checked> {
    let pipelines = &mut draw.ledger.pipelines.0;
    let latest = pipelines.last_key_value();
    if draw.client > 0
        && let Some((&number, pipeline)) = latest
    {
        return vec![read(number, pipeline)];
    }
    let number = latest.map_or(0, |(number, _)| number + 1);
    let kinds =
        [Kind::Record, Kind::Record, Kind::Record, Kind::Push, Kind::Push, Kind::Push, Kind::Transaction];
    let writes = (0..draw.random.between(2, MAX_WRITES)).map(|_| (*draw.random.pick(&kinds), None)).collect();
    let pipeline = Pipeline { orders_writes: draw.is_standalone, writes, reads: Vec::new() };
    let requests = (0..pipeline.writes.len()).map(|at| write(number, &pipeline, at)).collect();
    pipelines.insert(number, pipeline);
    if pipelines.len() > MAX_KEPT {
        pipelines.pop_first();
    }
    requests
}

fn write(number: u64, pipeline: &Pipeline, at: usize) -> Checked {
    let record = format!("SETBIT record-{at} {number} 1");
    let call = match pipeline.writes[at].0 {
        Kind::Record => Call::new(record),
        Kind::Push => Call::new(format!("RPUSH announced-{at}-queue {number}")),
        Kind::Transaction => Call::multi(&[record, "EXISTS {a}absent {b}absent".to_owned()]),
    };
    Checked::new(INVARIANT, call, move |received| {
        let as_of = received.as_of;
        update(received, number, |pipeline| pipeline.writes[at].1 = Some(as_of))
    })
}

fn read(number: u64, pipeline: &Pipeline) -> Checked {
    let line = |(at, (kind, _)): (usize, &(Kind, _))| match kind {
        Kind::Push => format!("LPOS announced-{at}-queue {number}"),
        Kind::Record | Kind::Transaction => format!("GETBIT record-{at} {number}"),
    };
    let lines: Vec<String> = pipeline.writes.iter().enumerate().map(line).collect();
    Checked::new(INVARIANT, Call::multi(&lines), move |received| {
        let replies = received.replies;
        let is_seen = |((kind, _), reply): (&(Kind, _), &Reply)| match kind {
            Kind::Push => *reply != Reply::Nil,
            Kind::Record | Kind::Transaction => *reply == Reply::Int(1),
        };
        update(received, number, |pipeline| {
            pipeline.reads.push(pipeline.writes.iter().zip(replies).map(is_seen).collect());
        })
    })
}

/// Records a reply, and checks its pipeline with everything that is known by now.
fn update(received: Received<'_>, number: u64, record: impl FnOnce(&mut Pipeline)) -> Result<(), String> {
    require(!received.replies.iter().any(Reply::is_error), "a valid command failed")?;
    let Some(pipeline) = received.ledger.pipelines.0.get_mut(&number) else { return Ok(()) };
    record(pipeline);
    pipeline.check()
}

impl Pipeline {
    fn check(&self) -> Result<(), String> {
        for (second, (second_kind, second_time)) in self.writes.iter().enumerate() {
            for (first, (first_kind, first_time)) in self.writes[..second].iter().enumerate() {
                let Some(first_time) = first_time else { continue };
                let must_follow = self.orders_writes
                    || matches!(
                        (first_kind, second_kind),
                        (Kind::Record, Kind::Push) | (Kind::Transaction, _) | (_, Kind::Transaction)
                    );
                let has_overtaken = second_time.is_some_and(|time| time < *first_time)
                    || self.reads.iter().any(|seen| seen[second] && !seen[first]);
                if must_follow && has_overtaken {
                    return Err(format!("write {second} has overtaken write {first} in {self:?}"));
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_write_that_must_follow_another_may_not_overtake_it() {
        let passes = |orders_writes, kinds: [Kind; 2], second_time, seen: [bool; 2]| {
            let writes = vec![(kinds[0], Some(Timestamp(5))), (kinds[1], Some(Timestamp(second_time)))];
            Pipeline { orders_writes, writes, reads: vec![seen.to_vec()] }.check().is_ok()
        };
        assert!(passes(true, [Kind::Record; 2], 5, [true, false]));
        assert!(!passes(true, [Kind::Record; 2], 4, [true, false]));
        assert!(!passes(true, [Kind::Record; 2], 6, [false, true]));
        assert!(!passes(false, [Kind::Record, Kind::Push], 6, [false, true]));
        assert!(passes(false, [Kind::Push, Kind::Record], 4, [false, true]));
    }
}
