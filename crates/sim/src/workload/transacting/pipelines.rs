//! One client sends pipelines of writes to different shards, and the others read them atomically.
//!
//! On the standalone port, each write follows all earlier ones. Otherwise a push follows the
//! earlier writes that are no pushes. A cross-shard transaction is ordered with all others. If one
//! acknowledged write must follow another, it has no earlier time, and no reader sees it alone.

use super::checks::{Stop, require_no_errors};
use super::client::Transactor;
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

/// Each write is one of these.
const KINDS: [Kind; 7] =
    [Kind::Record, Kind::Record, Kind::Record, Kind::Push, Kind::Push, Kind::Push, Kind::Transaction];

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

pub(super) async fn act(client: &mut Transactor) -> Result<(), Stop> {
    let latest = client.ledger().pipelines.latest();
    match latest {
        Some((number, kinds)) if client.number > 0 => read(client, number, &kinds).await,
        Some((number, _)) => write(client, number + 1).await,
        None => write(client, 0).await,
    }
}

async fn write(client: &mut Transactor, number: u64) -> Result<(), Stop> {
    let count = client.random().between(2, MAX_WRITES);
    let kinds: Vec<Kind> = (0..count).map(|_| *client.random().pick(&KINDS)).collect();
    client.ledger().pipelines.add(number, &kinds, client.is_standalone());
    for (at, kind) in kinds.iter().enumerate() {
        let record = format!("SETBIT record-{at} {number} 1");
        let call = match kind {
            Kind::Record => Call::new(record),
            Kind::Push => Call::new(format!("RPUSH announced-{at}-queue {number}")),
            Kind::Transaction => Call::multi(&[record, "EXISTS {a}absent {b}absent".to_owned()]),
        };
        client.send(INVARIANT, call).await;
    }
    for at in 0..kinds.len() {
        if let Ok(replies) = client.receive().await {
            require_no_errors(&replies)?;
            client.ledger().pipelines.update(number, |it| it.writes[at].1 = Some(client.as_of()))?;
        }
    }
    Ok(())
}

async fn read(client: &mut Transactor, number: u64, kinds: &[Kind]) -> Result<(), Stop> {
    let line = |(at, kind): (usize, &Kind)| match kind {
        Kind::Push => format!("LPOS announced-{at}-queue {number}"),
        Kind::Record | Kind::Transaction => format!("GETBIT record-{at} {number}"),
    };
    let lines: Vec<String> = kinds.iter().enumerate().map(line).collect();
    let replies = client.call(INVARIANT, Call::multi(&lines)).await?;
    require_no_errors(&replies)?;
    let is_seen = |(kind, reply): (&Kind, &Reply)| match kind {
        Kind::Push => *reply != Reply::Nil,
        Kind::Record | Kind::Transaction => *reply == Reply::Int(1),
    };
    let seen = kinds.iter().zip(&replies).map(is_seen).collect();
    Ok(client.ledger().pipelines.update(number, |it| it.reads.push(seen))?)
}

impl Pipelines {
    /// The number of the latest one, and its writes.
    fn latest(&self) -> Option<(u64, Vec<Kind>)> {
        let (number, pipeline) = self.0.last_key_value()?;
        Some((*number, pipeline.writes.iter().map(|(kind, _)| *kind).collect()))
    }

    fn add(&mut self, number: u64, kinds: &[Kind], orders_writes: bool) {
        let writes = kinds.iter().map(|kind| (*kind, None)).collect();
        self.0.insert(number, Pipeline { orders_writes, writes, reads: Vec::new() });
        if self.0.len() > MAX_KEPT {
            self.0.pop_first();
        }
    }

    /// Records a reply, and checks its pipeline with everything that is known by now.
    fn update(&mut self, number: u64, record: impl FnOnce(&mut Pipeline)) -> Result<(), String> {
        let Some(pipeline) = self.0.get_mut(&number) else { return Ok(()) };
        record(pipeline);
        pipeline.check()
    }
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
