//! Three counters that are incremented together, by transactions with or without WATCH, or by a
//! script that reads and then writes. They are read together, and one at a time in a session. Some
//! transactions push an element to one of two queues, on which workers block without a timeout.
//!
//! * No client sees the counters differ, and a session never sees one lag behind another.
//! * The counters include every acknowledged increment once, and none that was rejected.
//! * A transaction that watches a counter sees the value that its client read after the WATCH.
//! * No element is delivered twice, and at the end none remains while a worker is blocked.

use super::requests::{Checked, Draw, Received, for_each, number, require, the_same};
use super::{Ledger, State};
use crate::clients::call::Call;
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

/// What one connection knows about them.
#[derive(Default)]
pub(super) struct Session {
    /// The greatest value that it has seen.
    seen: i64,
    /// Whether it has sent WATCH, which affects its next transaction in any scenario.
    pub(super) has_sent_watch: bool,
    is_watching: bool,
    /// The value that it has read after its WATCH.
    watched_value: Option<i64>,
}

pub(super) fn draw(draw: &mut Draw<'_>) -> Vec<Checked> {
    let mut increments = for_each("INCR", &COUNTERS);
    if std::mem::take(&mut draw.session.has_sent_watch) {
        return vec![
            match (std::mem::take(&mut draw.session.is_watching), draw.session.watched_value.take()) {
                (true, Some(value)) => raise(draw.ledger, Call::multi(&increments), Some(value + 1)),
                _ => Checked::plain(Call::new("UNWATCH")),
            },
        ];
    }
    let reads = for_each("GET", &COUNTERS);
    vec![match draw.random.below(9) {
        0 => {
            increments.push(format!("RPUSH {} {}", draw.random.pick(&QUEUES), draw.unique));
            raise(draw.ledger, Call::multi(&increments), None)
        }
        1 => {
            let writes = COUNTERS.iter().enumerate().map(|(at, key)| format!("SET {key} ${at}+1"));
            let lines: Vec<String> = reads.iter().cloned().chain(writes).chain(reads.clone()).collect();
            let call = draw.script("raise", &lines);
            raise(draw.ledger, call, None)
        }
        2 => return watch(draw),
        3 => {
            let call = draw.atomically("read", &reads);
            read(draw, call, "linearizable")
        }
        4 | 5 => {
            let level = draw.strong_level();
            read(draw, Call::new(format!("MGET@{level} {}", COUNTERS.join(" "))), level)
        }
        _ => {
            let level = *draw.random.pick(&["linearizable", "sequential", "causal"]);
            let key = draw.random.pick(&COUNTERS);
            read(draw, Call::new(format!("GET@{level} {key}")), level)
        }
    }]
}

/// Checks values of the counters, none of which may be below `least`. Returns their value.
fn observe(received: &mut Received<'_>, values: &[Reply], least: i64) -> Result<i64, String> {
    let value = number(the_same(values)?)?;
    let possible = least.max(received.session.seen)..=received.ledger.counters.possible;
    require(possible.contains(&value), format!("{possible:?} were possible"))?;
    received.session.seen = value;
    Ok(value)
}

fn read(draw: &Draw<'_>, call: Call, level: &str) -> Checked {
    let is_linearizable = level == "linearizable";
    let least = if is_linearizable { draw.ledger.counters.newest } else { 0 };
    Checked::new(INVARIANT, call, move |mut received| {
        let replies = received.replies;
        let value = observe(&mut received, replies, least)?;
        let newest = &mut received.ledger.counters.newest;
        *newest = if is_linearizable { value.max(*newest) } else { *newest };
        Ok(())
    })
}

/// A request that increments the counters. With a watch, it is nil or leads to `expected`.
fn raise(ledger: &mut Ledger, call: Call, expected: Option<i64>) -> Checked {
    ledger.counters.possible += 1;
    let least = ledger.counters.newest + 1;
    let is_script = !call.is_transaction();
    let check = move |mut received: Received<'_>| {
        if expected.is_some() && received.replies == [Reply::NilArray] {
            received.ledger.counters.possible -= 1;
            return Ok(());
        }
        let first = if is_script { 2 * COUNTERS.len() } else { 0 };
        let values = received.replies.get(first..first + COUNTERS.len()).ok_or("replies are missing")?;
        let value = observe(&mut received, values, least)?;
        require(expected.is_none_or(|expected| expected == value), "the watched counter had changed")?;
        let counters = &mut received.ledger.counters;
        counters.newest = counters.newest.max(value);
        require(counters.raised.insert(value), "another increment led to the same value")
    };
    Checked::new(INVARIANT, call, check).on_rejection(|ledger| ledger.counters.possible -= 1)
}

/// Watches a counter and reads it. The client's next request is the transaction.
fn watch(draw: &mut Draw<'_>) -> Vec<Checked> {
    let key = *draw.random.pick(&COUNTERS);
    draw.session.has_sent_watch = true;
    let watch = Checked::new(INVARIANT, Call::new(format!("WATCH {key}")), |received| {
        received.session.is_watching = true;
        require(received.replies == [Reply::OK], "it failed")
    });
    let least = draw.ledger.counters.newest;
    let get = Checked::new(INVARIANT, Call::new(format!("GET {key}")), move |mut received| {
        let replies = received.replies;
        received.session.watched_value = Some(observe(&mut received, replies, least)?);
        Ok(())
    });
    vec![watch, get]
}

/// The request of a worker.
pub(super) fn block(_: &mut Draw<'_>) -> Vec<Checked> {
    let call = Call::new(format!("BLPOP {} 0", QUEUES.join(" ")));
    vec![Checked::new("an element is delivered once", call, |received| match received.replies {
        [_, Reply::Bulk(element)] if received.ledger.counters.delivered.insert(element.clone()) => Ok(()),
        _ => Err("the element is not new".to_owned()),
    })]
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
