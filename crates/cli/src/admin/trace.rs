//! `trace`: records the messages and events of all nodes as a ShiViz log.
//!
//! Each node keeps its own records. This command fetches them as they arise, merges them so that no
//! message is received before it is sent, and assigns vector clocks.

use crate::arguments::Trace;
use checker::shiviz::{Host, ShiViz, Stamp};
use console::connect::access::Access;
use console::connect::reply::json_of;
use console::connect::{self, Member};
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use serde::Deserialize;
use std::collections::{HashMap, HashSet, VecDeque};
use std::time::{Duration, Instant};

/// Nodes record this much longer than requested, because the command contacts them one by one.
const MARGIN: Duration = Duration::from_secs(10);
/// With the margin, this is the longest trace that a node accepts.
const MAX_SPAN: Duration = Duration::from_secs(590);
/// A node that is killed loses its events of at most this long.
const FETCH_INTERVAL: Duration = Duration::from_millis(100);
/// The events that are kept of one node. Further ones are counted.
const MAX_RECORDS: usize = 50_000;

pub(crate) fn run(arguments: &Trace) -> Result<Exit, Failure> {
    let Trace { span, access } = arguments;
    if *span > MAX_SPAN {
        return Err(Failure::bad_input("--for can be at most 590s"));
    }
    let mut nodes = Member::all_up(access, &connect::status(access)?)?;
    let seconds = (*span + MARGIN).as_secs().to_string();
    for node in &mut nodes {
        call(access, node, &[b"QUARTET", b"TRACE", seconds.as_bytes()])?;
    }
    output::eprint(format_args!("tracing {} nodes for {:?}", nodes.len(), span));
    let end = Instant::now() + *span;
    let all = connect::in_parallel(&mut nodes, |node| collect(access, node, end));
    let all = all.into_iter().collect::<Result<Vec<Records>, Failure>>()?;
    let lost: u64 = all.iter().map(|records| records.lost).sum();
    if lost > 0 {
        output::eprint(format_args!(
            "{lost} events were dropped because the buffer was full; trace for a shorter time"
        ));
    }
    output::print_lines(format_args!("{}", merge(all).trim_end()))?;
    output::eprint(format_args!("to view the log, paste it into https://bestchai.bitbucket.io/shiviz/"));
    Ok(Exit::Done)
}

/// Fetches a node's records until the end of the trace, so that few are lost if it is killed.
fn collect(access: &Access, node: &mut Member, end: Instant) -> Result<Records, Failure> {
    let mut all = Records { node: node.id, records: VecDeque::new(), lost: 0 };
    loop {
        std::thread::sleep(end.saturating_duration_since(Instant::now()).min(FETCH_INTERVAL));
        let is_last = Instant::now() >= end;
        match call(access, node, &[b"QUARTET", b"TRACE", if is_last { b"END" } else { b"TAKE" }]) {
            Ok(text) => all.append(serde_json::from_str(&text).map_err(|error| {
                Failure::bad_input(format!("cannot parse the trace of node {}: {error}", node.id))
            })?),
            // A node may have died during the trace, which is often the point of tracing.
            Err(_) if is_last => {
                output::eprint(format_args!("node {} is unreachable: its last events are missing", node.id));
            }
            Err(_) => {}
        }
        if is_last {
            return Ok(all);
        }
    }
}

fn call(access: &Access, node: &mut Member, words: &[&[u8]]) -> Result<String, Failure> {
    match node.call(words, access.deadline)? {
        quartet_client::Reply::Error(text) => {
            Err(Failure::bad_input(text.strip_prefix("ERR ").unwrap_or(&text).to_owned()))
        }
        quartet_client::Reply::Simple(_) => Ok(String::new()),
        reply => json_of(&reply).map(str::to_owned).map_err(Failure::bad_input),
    }
}

/// The records of one node.
#[derive(Debug, Deserialize)]
struct Records {
    node: u64,
    records: VecDeque<Record>,
    lost: u64,
}

impl Records {
    fn append(&mut self, mut later: Records) {
        self.records.append(&mut later.records);
        self.lost += later.lost + self.records.len().saturating_sub(MAX_RECORDS) as u64;
        self.records.truncate(MAX_RECORDS);
    }
}

#[derive(Debug, Deserialize)]
struct Record {
    at_ms: u64,
    frame: Option<String>,
    #[serde(rename = "came")]
    is_received: bool,
    text: String,
}

/// Merges the records of all nodes into one log.
fn merge(mut all: Vec<Records>) -> String {
    let sent = |record: &&Record| record.frame.is_some() && !record.is_received;
    let mut unsent: HashSet<String> = all
        .iter()
        .flat_map(|records| records.records.iter().filter(sent).filter_map(|record| record.frame.clone()))
        .collect();
    let mut stamps: HashMap<String, Stamp> = HashMap::new();
    let mut log = ShiViz::default();
    loop {
        // Takes the earliest event that does not depend on a pending send. This keeps causes before
        // effects when clocks differ.
        let is_ready = |record: &Record| {
            !record.is_received || record.frame.as_ref().is_none_or(|frame| !unsent.contains(frame))
        };
        let heads = || all.iter().enumerate().filter_map(|(at, of)| Some((at, of.records.front()?)));
        let ready = heads().filter(|(_, record)| is_ready(record)).min_by_key(|(_, record)| record.at_ms);
        let next = ready.or_else(|| heads().min_by_key(|(_, record)| record.at_ms));
        let Some(at) = next.map(|(at, _)| at) else { break };
        let host = Host::Node(usize::try_from(all[at].node.saturating_sub(1)).unwrap_or(usize::MAX));
        let Record { frame, is_received, text, .. } =
            all[at].records.pop_front().expect("the queue is not empty");
        match frame {
            Some(frame) if is_received => match stamps.get(&frame) {
                Some(stamp) => log.received(host, *stamp, &text),
                None => log.happened(host, &text),
            },
            Some(frame) => {
                unsent.remove(&frame);
                let stamp = log.sent(host, &text);
                stamps.insert(frame, stamp);
            }
            None => log.happened(host, &text),
        }
    }
    log.into_log()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(at_ms: u64, frame: Option<&str>, is_received: bool, text: &str) -> Record {
        Record { at_ms, frame: frame.map(str::to_owned), is_received, text: text.to_owned() }
    }

    #[test]
    fn causes_precede_effects_despite_clock_skew() {
        let first =
            [record(500, Some("a"), false, "sends request"), record(501, Some("b"), true, "receives reply")];
        let second = [
            record(100, Some("a"), true, "receives request"),
            record(101, Some("b"), false, "sends reply"),
            record(102, Some("x"), true, "receives untraced message"),
        ];
        let node = |node, records: Vec<Record>| Records { node, records: records.into(), lost: 0 };
        let text = merge(vec![node(1, first.into()), node(2, second.into())]);
        let lines: Vec<&str> = text.lines().skip(2).collect();
        assert_eq!(
            lines,
            [
                "n1 {\"n1\":1}",
                "sends request",
                "n2 {\"n1\":1,\"n2\":1}",
                "receives request",
                "n2 {\"n1\":1,\"n2\":2}",
                "sends reply",
                "n2 {\"n1\":1,\"n2\":3}",
                "receives untraced message",
                "n1 {\"n1\":2,\"n2\":2}",
                "receives reply",
            ]
        );
    }
}
