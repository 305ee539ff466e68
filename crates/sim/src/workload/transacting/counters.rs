//! Three counters that are incremented together, by transactions with or without WATCH, or by a
//! script that reads and then writes. They are read together, and one at a time in a session. Some
//! transactions push an element to one of two queues, on which workers block without a timeout.
//!
//! * No client sees the counters differ, and a session never sees one lag behind another.
//! * The counters include every acknowledged increment once, and none that was rejected.
//! * A transaction that watches a counter sees the value that its client read after the WATCH.
//! * No element is delivered twice, and at the end none remains while a worker is blocked.

use super::requests::{Checked, Draw, Received, for_each, number, request, require, the_same, transaction};
use super::{Ledger, State};
use bytes::Bytes;
use proto::command::{Command, Request};
use proto::hlc::Timestamp;
use proto::ops::Watch;
use proto::reply::Reply;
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
    watch: Option<Watch>,
    /// The value that it has read after its WATCH.
    watched_value: Option<i64>,
}

pub(super) fn draw(draw: &mut Draw<'_>) -> Vec<Checked> {
    let mut increments = for_each("INCR", &COUNTERS);
    if let (Some(watch), Some(value)) = (draw.session.watch.take(), draw.session.watched_value.take()) {
        let mut body = transaction(&increments);
        if let Command::Transaction { watches, .. } = &mut body.command {
            watches.push(watch);
        }
        return vec![raise(draw.ledger, body, Some(value + 1))];
    }
    let reads = for_each("GET", &COUNTERS);
    vec![match draw.random.below(9) {
        0 => {
            increments.push(format!("RPUSH {} {}", draw.random.pick(&QUEUES), draw.unique));
            raise(draw.ledger, transaction(&increments), None)
        }
        1 => {
            let writes = COUNTERS.iter().enumerate().map(|(at, key)| format!("SET {key} ${at}+1"));
            let lines: Vec<String> = reads.iter().cloned().chain(writes).chain(reads.clone()).collect();
            let body = draw.script("raise", &lines);
            raise(draw.ledger, body, None)
        }
        2 => return watch(draw),
        3 => {
            let body = draw.atomically("read", &reads);
            read(draw, body, "linearizable")
        }
        4 | 5 => {
            let level = draw.strong_level();
            read(draw, request(&format!("MGET@{level} {}", COUNTERS.join(" "))), level)
        }
        _ => {
            let level = *draw.random.pick(&["linearizable", "sequential", "causal"]);
            let key = draw.random.pick(&COUNTERS);
            read(draw, request(&format!("GET@{level} {key}")), level)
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

fn read(draw: &Draw<'_>, body: Request, level: &str) -> Checked {
    let is_linearizable = level == "linearizable";
    let least = if is_linearizable { draw.ledger.counters.newest } else { 0 };
    Checked::new(INVARIANT, body, move |mut received| {
        let replies = received.replies;
        let value = observe(&mut received, replies, least)?;
        let newest = &mut received.ledger.counters.newest;
        *newest = if is_linearizable { value.max(*newest) } else { *newest };
        Ok(())
    })
}

/// A request that increments the counters. With a watch, it is nil or leads to `expected`.
pub(super) fn raise(ledger: &mut Ledger, body: Request, expected: Option<i64>) -> Checked {
    ledger.counters.possible += 1;
    let (least, is_script) = (ledger.counters.newest + 1, matches!(body.command, Command::Script(_)));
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
    Checked::new(INVARIANT, body, check).on_rejection(|ledger| ledger.counters.possible -= 1)
}

/// Watches a counter and reads it. The client's next request in this scenario is the transaction.
fn watch(draw: &mut Draw<'_>) -> Vec<Checked> {
    let key = *draw.random.pick(&COUNTERS);
    let watch = Request::new(Command::Watch { keys: vec![Bytes::from(key)] });
    let watch = Checked::new(INVARIANT, watch, move |received| {
        let time =
            |reply: &Reply| if let Reply::Int(time) = reply { Some(Timestamp(*time as u64)) } else { None };
        let [Reply::Array(seen)] = received.replies else { return Err("no version".to_owned()) };
        let (version, as_of) = (time(&seen[0]), time(&seen[1]).unwrap_or_default());
        received.session.watch = Some(Watch { key: Bytes::from(key), version, as_of });
        Ok(())
    });
    let least = draw.ledger.counters.newest;
    let get = Checked::new(INVARIANT, request(&format!("GET {key}")), move |mut received| {
        let replies = received.replies;
        received.session.watched_value = Some(observe(&mut received, replies, least)?);
        Ok(())
    });
    vec![watch, get]
}

/// The request of a worker.
pub(super) fn block(_: &mut Draw<'_>) -> Vec<Checked> {
    let body = request(&format!("BLPOP {} 0", QUEUES.join(" ")));
    vec![Checked::new("an element is delivered once", body, |received| match received.replies {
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
        let (value, possible) =
            (number(&state.read(&format!("GET {}", COUNTERS[0])))?, self.newest..=self.possible);
        require(possible.contains(&value), format!("the counters are {value}, not in {possible:?}"))
    }
}
