//! `demo levels`: shows how each level behaves on both sides of a partition, and the outcome of the
//! writes after it heals.
//!
//! The table is that of `docs/reference/guarantees.md`, *In a partition*, from live nodes. Nodes 1
//! and 2 have a quorum (*left*), and node 3 is isolated (*right*). Each level has a key that both
//! sides write. Three more keys show which writes merge and which are superseded. An end-to-end
//! test compares the output with the page.
//!
//! Each row is a plain line, printed as its replies arrive, so the demo needs no terminal.

use super::cell;
use super::cluster::DemoCluster;
use crate::data::conflicts;
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use proto::request::superseded::Superseded;
use quartet_client::blocking::{PinnedAnswer, PinnedSession};
use quartet_client::{Error, Level, Reply, Session, State};
use std::time::{Duration, Instant};

const LEFT: u64 = 1;
const RIGHT: u64 = 3;
/// The deadline of a request that the isolated node cannot serve.
const DEADLINE: Duration = Duration::from_millis(600);
/// The deadline of every other request.
const TIMEOUT: Duration = Duration::from_secs(20);
/// The interval between polls for convergence.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

const LOCK: &str = "demo:lock";
const VISITS: &str = "demo:visits";
const GUESTS: &str = "demo:guests";

type Answer = Result<PinnedAnswer, Error>;

fn key(level: Level) -> String {
    format!("demo:{level}")
}

/// One side of the partition, at one level, in its own session.
struct Side {
    name: &'static str,
    session: PinnedSession,
}

pub(super) fn run(port: Option<u16>) -> Result<Exit, Failure> {
    output::eprint(format_args!("starting three nodes"));
    let mut demo = DemoCluster::start(port)?;
    output::print(format_args!(
        "three nodes are running in the temporary directory {}",
        demo.dir().display()
    ))?;
    prepare(&demo)?;
    output::print_lines(format_args!(
        "every key holds \"before\"; isolating node {RIGHT} (fault isolate {RIGHT})\n"
    ))?;
    demo.isolate(RIGHT)?;
    table(&demo)?;
    let isolated = merging(&demo)?;
    output::print_lines(format_args!("\npartition healed (fault heal); final values:"))?;
    demo.heal(RIGHT)?;
    let all_settled = settled(&demo)?;
    superseded(&demo, &isolated)?;
    Ok(if all_settled { Exit::Done } else { Exit::Unreachable })
}

/// Writes the keys, and waits until every node has them.
fn prepare(demo: &DemoCluster) -> Result<(), Failure> {
    let mut writer = demo.session(LEFT, TIMEOUT);
    let keys: Vec<String> = Level::ALL.into_iter().map(key).chain([LOCK.to_owned()]).collect();
    for key in &keys {
        writer.write(Level::Linearizable, &[b"SET", key.as_bytes(), b"before"])?;
    }
    for place in demo.places() {
        let mut reader = demo.session(place.node, TIMEOUT).in_session(&continued(&writer));
        for key in &keys {
            reader.read(Level::Sequential, &[b"GET", key.as_bytes()])?;
        }
        await_cut(demo, place.node)?;
    }
    Ok(())
}

/// Waits until a node's cut has the last of those keys. Once the node is isolated, new sessions see
/// only its cut.
fn await_cut(demo: &DemoCluster, node: u64) -> Result<(), Failure> {
    let end = Instant::now() + TIMEOUT;
    while demo.session(node, TIMEOUT).read(Level::Causal, &[b"GET", LOCK.as_bytes()])?.reply == Reply::Nil {
        demo.check_interrupted()?;
        if Instant::now() >= end {
            return Err(Failure::new(Exit::Unreachable, format!("node {node} has not caught up")));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

/// A new session that has seen what this one has.
fn continued(session: &PinnedSession) -> Session {
    let token = session.token();
    token.map_or_else(Session::new, |token| token.parse().expect("a node issued the token"))
}

fn timed(request: impl FnOnce() -> Answer) -> (Answer, Duration) {
    let started = Instant::now();
    let answer = request();
    (answer, started.elapsed())
}

fn get(session: &mut PinnedSession, level: Level) -> String {
    let key = key(level);
    let (answer, took) = timed(|| session.read(level, &[b"GET", key.as_bytes()]));
    cell::read(&answer, took)
}

fn row(name: &str, left: &str, right: &str) -> Result<(), Failure> {
    output::print(format_args!("{}", format!("{name:<32}  {left:<38}  {right}").trim_end()))
}

/// Prints the rows of the partition table.
fn table(demo: &DemoCluster) -> Result<(), Failure> {
    row("", "left: nodes 1 and 2", "right: node 3, isolated")?;
    for level in Level::ALL {
        demo.check_interrupted()?;
        let needs_quorum = matches!(level, Level::Linearizable | Level::Sequential);
        let mut left = Side { name: "left", session: demo.session(LEFT, TIMEOUT) };
        let mut right = Side {
            name: "right",
            session: demo.session(RIGHT, if needs_quorum { DEADLINE } else { TIMEOUT }),
        };
        let written: Vec<String> = [&mut left, &mut right]
            .into_iter()
            .map(|side| {
                let key = key(level);
                let value = side.name.as_bytes();
                let (answer, took) = timed(|| side.session.write(level, &[b"SET", key.as_bytes(), value]));
                cell::write(&answer, took)
            })
            .collect();
        row(&format!("{level} write"), &written[0], &written[1])?;
        let reads = |name: &str, left: &mut PinnedSession, right: &mut PinnedSession| {
            let cells = (get(left, level), get(right, level));
            row(&format!("{level} read{name}"), &cells.0, &cells.1)
        };
        let mut continued_right = demo.session(RIGHT, DEADLINE).in_session(&continued(&left.session));
        match level {
            Level::Linearizable | Level::Eventual => reads("", &mut left.session, &mut right.session)?,
            Level::Sequential => {
                reads(", left's session", &mut left.session, &mut continued_right)?;
                let mut one = demo.session(LEFT, TIMEOUT);
                let mut other = demo.session(RIGHT, TIMEOUT);
                reads(", new session", &mut one, &mut other)?;
            }
            Level::Causal => {
                reads(", own session", &mut left.session, &mut right.session)?;
                reads(", left's session", &mut left.session, &mut continued_right)?;
            }
        }
    }
    Ok(())
}

/// Writes the same three keys on both sides: a lock, a counter and a set. Each write has its own
/// session. Returns the session in which the isolated side took the lock.
fn merging(demo: &DemoCluster) -> Result<Session, Failure> {
    output::print(format_args!(""))?;
    let in_session = |session: &mut PinnedSession, level, words: &[&str]| {
        let words: Vec<&[u8]> = words.iter().map(|word| word.as_bytes()).collect();
        let (answer, took) = timed(|| session.write(level, &words));
        cell::write(&answer, took)
    };
    let mut write = |node, level, words: &[&str]| in_session(&mut demo.session(node, TIMEOUT), level, words);
    let accepted = write(LEFT, Level::Linearizable, &["SET", LOCK, "left"]);
    let mut isolated = demo.session(RIGHT, TIMEOUT);
    let tentative = in_session(&mut isolated, Level::Causal, &["SET", LOCK, "right"]);
    row("SET demo:lock", &format!("linearizable: {accepted}"), &format!("causal: {tentative}"))?;
    let visits = |write: &mut dyn FnMut(u64, Level, &[&str]) -> String, node, times| {
        (0..times).map(|_| write(node, Level::Causal, &["INCR", VISITS])).last().unwrap_or_default()
    };
    let left = visits(&mut write, LEFT, 3);
    let right = visits(&mut write, RIGHT, 2);
    row("INCR demo:visits, causal", &format!("3 times: {left}"), &format!("2 times: {right}"))?;
    let left = write(LEFT, Level::Causal, &["SADD", GUESTS, "ann", "bob"]);
    let right = write(RIGHT, Level::Causal, &["SADD", GUESTS, "bob", "cid"]);
    row("SADD demo:guests, causal", &format!("ann bob: {left}"), &format!("bob cid: {right}"))?;
    Ok(continued(&isolated))
}

fn all_keys() -> Vec<String> {
    let weak = [LOCK, VISITS, GUESTS].map(str::to_owned);
    Level::ALL.into_iter().map(key).chain(weak).collect()
}

/// Waits until all nodes return the same committed value for each key. Returns `false` on timeout.
fn settled(demo: &DemoCluster) -> Result<bool, Failure> {
    let end = Instant::now() + TIMEOUT;
    let mut all = true;
    for key in all_keys() {
        let replies = loop {
            demo.check_interrupted()?;
            let replies: Vec<(u64, Answer)> = demo
                .places()
                .into_iter()
                .map(|place| (place.node, read_at(demo, place.node, &key)))
                .collect();
            if agreed(&replies).is_some() || Instant::now() >= end {
                break replies;
            }
            std::thread::sleep(POLL_INTERVAL);
        };
        let shown = agreed(&replies).map(|value| format!("{value} on all nodes"));
        all &= shown.is_some();
        let shown = shown.unwrap_or_else(|| {
            let one = |(node, answer): &(u64, Answer)| match answer {
                Ok(PinnedAnswer { reply, achieved, .. }) => {
                    format!("{} ({}) on node {node}", cell::value(reply), achieved.state.name())
                }
                Err(error) => format!("{error} on node {node}"),
            };
            replies.iter().map(one).collect::<Vec<_>>().join("; ")
        });
        output::print(format_args!("  {key:<20} {shown}"))?;
    }
    Ok(all)
}

fn read_at(demo: &DemoCluster, node: u64, key: &str) -> Answer {
    let words: [&[u8]; 2] =
        if key == GUESTS { [b"SMEMBERS", key.as_bytes()] } else { [b"GET", key.as_bytes()] };
    demo.session(node, TIMEOUT).read(Level::Eventual, &words)
}

/// The value, if it is committed and the same on all nodes.
fn agreed(replies: &[(u64, Answer)]) -> Option<String> {
    let mut values = replies.iter().map(|(_, answer)| match answer {
        Ok(answer) if answer.achieved.state == State::Committed => Some(cell::value(&answer.reply)),
        _ => None,
    });
    let first = values.next()??;
    values.all(|value| value.as_ref() == Some(&first)).then_some(first)
}

/// Prints the superseded writes, and what superseded them.
///
/// All nodes can return the winner before the loser is resolved. So this reads in the loser's
/// session: a linearizable read waits until that session's writes are resolved.
fn superseded(demo: &DemoCluster, isolated: &Session) -> Result<(), Failure> {
    output::print(format_args!("superseded writes (quartet conflicts KEY):"))?;
    let mut reader = demo.session(LEFT, TIMEOUT).in_session(isolated);
    for key in all_keys() {
        match reader.read(Level::Linearizable, &[b"CONFLICTS", key.as_bytes()])?.reply {
            Reply::Error(text) => return output::print(format_args!("  {text}")),
            replies => {
                for lost in Superseded::read(&replies).unwrap_or_default() {
                    let write = &lost.write;
                    let by = conflicts::winner(&lost.by);
                    output::print(format_args!("  {key:<15} {write} of {} lost to {by}", lost.operation))?;
                }
            }
        }
    }
    Ok(())
}
