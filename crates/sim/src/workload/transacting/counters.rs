//! Three counters that are incremented together, by transactions with or without WATCH, or by a
//! script that reads and then writes. They are read together, and one at a time in a session. Some
//! transactions push an element to one of two queues, on which workers block without a timeout.
//!
//! * No client sees the counters differ, and a session never sees one lag behind another.
//! * The counters include every acknowledged increment once, and none that was rejected.
//! * A transaction that watches a counter sees the value that its client read after the WATCH.
//! * No element is delivered twice, and at the end none remains while a worker is blocked.

use super::checks::{Stop, number, require, the_same};
use super::client::Transactor;
use super::{State, for_each};
use crate::clients::call::Call;
use crate::clients::client::CallError;
use bytes::Bytes;
use proto::values::reply::Reply;
use std::collections::BTreeSet;

const INVARIANT: &str = "transactions are atomic and applied once";
const COUNTERS: [&str; 3] = ["{a}raised", "{b}raised", "{c}raised"];
const QUEUES: [&str; 2] = ["{a}job-queue", "{b}job-queue"];

/// What all clients know about the counters.
#[derive(Default)]
pub(super) struct Counters {
    /// Increments that were sent and not rejected.
    possible: i64,
    /// The values to which acknowledged increments have led.
    raised: BTreeSet<i64>,
    /// The greatest value in a linearizable reply.
    newest: i64,
    delivered: BTreeSet<Bytes>,
}

pub(super) async fn act(client: &mut Transactor) -> Result<(), Stop> {
    let reads = for_each("GET", &COUNTERS);
    let kind = client.random().below(9);
    match kind {
        0 => {
            let queue = *client.random().pick(&QUEUES);
            let mut lines = for_each("INCR", &COUNTERS);
            lines.push(format!("RPUSH {queue} {}", client.unique));
            raise(client, Call::multi(&lines), None).await
        }
        1 => {
            let writes = COUNTERS.iter().enumerate().map(|(at, key)| format!("SET {key} ${at}+1"));
            let lines: Vec<String> = reads.iter().cloned().chain(writes).chain(reads.clone()).collect();
            let call = client.script("raise", &lines);
            raise(client, call, None).await
        }
        2 => raise_with_watch(client).await,
        3 => {
            let call = client.atomically("read", &reads);
            read(client, call, "linearizable").await
        }
        4 | 5 => {
            let level = client.strong_level();
            read(client, Call::new(format!("MGET@{level} {}", COUNTERS.join(" "))), level).await
        }
        _ => {
            let level = *client.random().pick(&["linearizable", "sequential", "causal"]);
            let key = *client.random().pick(&COUNTERS);
            read(client, Call::new(format!("GET@{level} {key}")), level).await
        }
    }
}

/// Checks values of the counters, none of which may be below `least`. Returns their value.
fn observe(client: &mut Transactor, values: &[Reply], least: i64) -> Result<i64, String> {
    let value = number(the_same(values)?)?;
    let possible = least.max(client.seen)..=client.ledger().counters.possible;
    require(possible.contains(&value), format!("{possible:?} were possible"))?;
    client.seen = value;
    Ok(value)
}

async fn read(client: &mut Transactor, call: Call, level: &str) -> Result<(), Stop> {
    let is_linearizable = level == "linearizable";
    let least = if is_linearizable { client.ledger().counters.newest } else { 0 };
    let replies = client.call(INVARIANT, call).await?;
    let value = observe(client, &replies, least)?;
    if is_linearizable {
        let counters = &mut client.ledger().counters;
        counters.newest = counters.newest.max(value);
    }
    Ok(())
}

/// Sends a request that increments the counters. With a watch, it is nil or leads to `expected`.
async fn raise(client: &mut Transactor, call: Call, expected: Option<i64>) -> Result<(), Stop> {
    // A script reads and writes each counter before it returns their values.
    let first = if call.is_transaction() { 0 } else { 2 * COUNTERS.len() };
    let least = client.ledger().counters.newest + 1;
    client.ledger().counters.possible += 1;
    let result = client.call(INVARIANT, call).await;
    let is_aborted = expected.is_some() && matches!(result.as_deref(), Ok([Reply::NilArray]));
    if is_aborted || result == Err(CallError::Rejected) {
        client.ledger().counters.possible -= 1;
        return Ok(());
    }
    let replies = result?;
    let values = replies.get(first..first + COUNTERS.len()).ok_or("replies are missing".to_owned())?;
    let value = observe(client, values, least)?;
    require(expected.is_none_or(|expected| expected == value), "the watched counter had changed")?;
    let counters = &mut client.ledger().counters;
    counters.newest = counters.newest.max(value);
    Ok(require(counters.raised.insert(value), "another increment led to the same value")?)
}

/// Watches a counter and reads it. The transaction follows in the client's next turn.
async fn raise_with_watch(client: &mut Transactor) -> Result<(), Stop> {
    let key = *client.random().pick(&COUNTERS);
    let least = client.ledger().counters.newest;
    client.send(INVARIANT, Call::new(format!("WATCH {key}"))).await;
    client.send(INVARIANT, Call::new(format!("GET {key}"))).await;
    let watch = client.receive().await;
    if let Ok(replies) = &watch {
        require(*replies == [Reply::OK], "it failed")?;
    }
    let value = match client.receive().await {
        Ok(replies) => Some(observe(client, &replies, least)?),
        Err(_) => None,
    };
    if !client.continues().await {
        return Ok(());
    }
    match (watch, value) {
        (Ok(_), Some(value)) => {
            raise(client, Call::multi(&for_each("INCR", &COUNTERS)), Some(value + 1)).await
        }
        // The watch would affect the connection's next transaction in any scenario.
        _ => client.execute(Call::new("UNWATCH")).await,
    }
}

/// The turn of a worker.
pub(super) async fn take_job(client: &mut Transactor) -> Result<(), Stop> {
    let call = Call::new(format!("BLPOP {} 0", QUEUES.join(" ")));
    match &client.call("an element is delivered once", call).await?[..] {
        [_, Reply::Bulk(element)] if client.ledger().counters.delivered.insert(element.clone()) => Ok(()),
        _ => Err(Stop::Violated("the element is not new".to_owned())),
    }
}

pub(super) fn check_state(state: &State<'_>) -> Result<(), String> {
    the_same(&state.read_all(&for_each("GET", &COUNTERS))).map(drop).map_err(|why| format!("counters: {why}"))
}

impl Counters {
    pub(super) fn check_end(&self, state: &State<'_>) -> Result<(), String> {
        let lengths = state.read_all(&for_each("LLEN", &QUEUES));
        require(
            lengths == [Reply::Int(0), Reply::Int(0)],
            format!("workers block on queues of {lengths:?}"),
        )?;
        let value = number(&state.read(&format!("GET {}", COUNTERS[0])))?;
        let possible = self.newest..=self.possible;
        require(possible.contains(&value), format!("the counters are {value}, not in {possible:?}"))
    }
}
