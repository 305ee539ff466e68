//! All clients pipeline reads and increments of a few counters in different shards, and one order
//! must explain their replies (`checkers::connection_order`).
//!
//! Some writes have request IDs and are sent twice. They must get the same reply again, and no two
//! values of a counter may share a version.

use super::checks::{Stop, number, require};
use super::client::Transactor;
use crate::checkers::connection_order::{Access, ConnectionOrder, Kind, Operation};
use crate::clients::call::Call;
use crate::workload::lua::script;
use proto::hlc::Timestamp;
use proto::log::entry::ClientRequestId;
use proto::request::level::Level;
use proto::values::reply::Reply;
use std::collections::BTreeMap;

const INVARIANT: &str = "the commands of a connection take effect in order";
const KEYS: [&str; 4] = ["{a}piped", "{b}piped", "{c}piped", "{d}piped"];
const MAX_CALLS: u64 = 9;

/// What the pipelines have returned.
#[derive(Default)]
pub(super) struct Pipelines {
    order: ConnectionOrder,
    versions: BTreeMap<(usize, i64), Timestamp>,
    counts: BTreeMap<(usize, Timestamp), i64>,
}

/// A call, and for each of its replies the counter and whether it is only read.
struct Step {
    call: Call,
    kind: Kind,
    accesses: Vec<(usize, bool)>,
}

pub(super) async fn act(client: &mut Transactor) -> Result<(), Stop> {
    let is_by_slot = client.random().chance(1, 8);
    if is_by_slot {
        client.execute(Call::new("CLIENT ORDER SLOT")).await?;
    }
    let result = pipeline(client, is_by_slot).await;
    if is_by_slot && client.is_connected() {
        client.execute(Call::new("CLIENT ORDER ALL")).await?;
    }
    result
}

async fn pipeline(client: &mut Transactor, is_by_slot: bool) -> Result<(), Stop> {
    let write_percent = *client.random().pick(&[0, 0, 50, 100]);
    let has_ids = client.random().chance(1, 3);
    let mut level = Level::Linearizable;
    let mut steps = Vec::new();
    let count = client.random().between(2, MAX_CALLS);
    for nth in 0..count {
        if nth == 0 || client.random().chance(1, 8) {
            level = *client.random().pick(&[Level::Linearizable, Level::Sequential]);
        }
        let is_write = client.random().below(100) < write_percent;
        steps.push(match (is_write, has_ids) {
            (false, _) => read(client, level),
            (true, false) => write(client, is_by_slot),
            (true, true) => write_with_id(client, nth),
        });
    }
    let first = exchange(client, &steps, Some(is_by_slot)).await?;
    if has_ids && client.is_connected() && client.random().chance(1, 3) {
        let second = exchange(client, &steps, None).await?;
        for (step, replies) in steps.iter().zip(first.into_iter().zip(second)) {
            if let (Some(_), (Some(first), Some(second))) = (&step.call.id, replies) {
                require(
                    first == second,
                    format!("{} has returned {first:?}, and then {second:?}", step.call),
                )?;
            }
        }
    }
    Ok(client.ledger().pipelines.order.check()?)
}

fn two_keys(client: &Transactor) -> [usize; 2] {
    let first = client.random().index(KEYS.len());
    let distance = 1 + client.random().index(KEYS.len() - 1);
    [first, (first + distance) % KEYS.len()]
}

fn read(client: &Transactor, level: Level) -> Step {
    let [first, second] = two_keys(client);
    let kind = if level == Level::Sequential { Kind::SequentialRead } else { Kind::LinearizableRead };
    if client.random().chance(1, 6) {
        let call = Call::new(format!("MGET {} {}", KEYS[first], KEYS[second])).at(level);
        return Step { call, kind, accesses: vec![(first, true), (second, true)] };
    }
    Step { call: Call::new(format!("GET {}", KEYS[first])).at(level), kind, accesses: vec![(first, true)] }
}

/// A script may not declare its second key, which then has no order in a connection `is_by_slot`.
fn write(client: &Transactor, is_by_slot: bool) -> Step {
    let [first, second] = two_keys(client);
    let increment = |key: usize| format!("INCR {}", KEYS[key]);
    let form = client.random().below(8);
    let (call, other) = match form {
        0 => (Call::multi(&[increment(first), format!("GET {}", KEYS[second])]), Some((second, true))),
        1 if !is_by_slot => (client.script("pair", &[first, second].map(increment)), Some((second, false))),
        _ => {
            let mut call = Call::new(increment(first));
            call.wants_meta = form == 2;
            (call, None)
        }
    };
    Step { call, kind: Kind::Write, accesses: [(first, false)].into_iter().chain(other).collect() }
}

/// A write as the client packages send it.
fn write_with_id(client: &Transactor, nth: u64) -> Step {
    let [key, other] = two_keys(client);
    let increments = [key, other].map(|key| format!("INCR {}", KEYS[key]));
    let id = ClientRequestId::new(format!("piped-{}", client.number), client.unique * MAX_CALLS + nth);
    let has_token = client.random().chance(1, 2);
    let form = if client.all.has_home_request_ids { client.random().below(6) } else { 5 };
    let (call, count) = match form {
        0 => (Call::multi(&increments), 2),
        1 => (script("pair", 2, &increments), 2),
        _ => (Call::new(increments[0].clone()), 1),
    };
    let mut call = call.with_id(id).after(has_token.then(|| "new".to_owned()));
    call.wants_meta = true;
    Step {
        call,
        kind: if has_token { Kind::WriteWithToken } else { Kind::Write },
        accesses: [(key, false), (other, false)][..count].to_vec(),
    }
}

/// Sends a pipeline, and returns the replies of the calls that have succeeded. With `is_by_slot`,
/// it also records their order; a repetition has none.
async fn exchange(
    client: &mut Transactor,
    steps: &[Step],
    is_by_slot: Option<bool>,
) -> Result<Vec<Option<Vec<Reply>>>, Stop> {
    let connection = client.connection_number();
    let sent = client.raw.now();
    for step in steps {
        client.send(INVARIANT, step.call.clone()).await;
    }
    let mut all = Vec::new();
    for step in steps {
        let Ok(replies) = client.receive().await else {
            all.push(None);
            continue;
        };
        require(replies.len() == step.accesses.len(), "a reply is missing")?;
        let mut accesses = Vec::new();
        for (&(key, is_read), reply) in step.accesses.iter().zip(&replies) {
            accesses.push(Access { key, count: number(reply)?, is_read });
        }
        let pipelines = &mut client.ledger().pipelines;
        if let [access] = accesses[..] {
            pipelines.note_version(access, client.version())?;
        }
        if let Some(is_by_slot) = is_by_slot {
            let answered = client.raw.now();
            pipelines.order.record(Operation {
                kind: step.kind,
                connection,
                is_by_slot,
                accesses,
                sent,
                answered,
            });
        }
        all.push(Some(replies));
    }
    Ok(all)
}

impl Pipelines {
    /// Records the version in a reply, if it has one and the counter exists.
    fn note_version(&mut self, Access { key, count, .. }: Access, version: Timestamp) -> Result<(), String> {
        if version == Timestamp::ZERO || count == 0 {
            return Ok(());
        }
        require(
            *self.versions.entry((key, count)).or_insert(version) == version,
            "a value has two versions",
        )?;
        require(*self.counts.entry((key, version)).or_insert(count) == count, "two values share a version")
    }
}
