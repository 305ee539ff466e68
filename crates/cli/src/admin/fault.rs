//! `fault`: injects, heals and lists faults: cut or delayed links, and paused nodes.
//!
//! The command sends `QUARTET FAULT` to one node, which forwards it to all others
//! (`docs/guide/fault-injection.md`). It never retries, because a five-second pause must not
//! become a ten-second one.

use crate::admin::status;
use crate::arguments::{Fault, FaultAction};
use console::connect::reply::json_of;
use console::connect::{self, Retry};
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use proto::status::{CutDirection, LinkDelay};
use quartet_client::Reply;
use serde::Deserialize;

/// The reply to `QUARTET FAULT …`.
#[derive(Debug, Deserialize)]
struct Report {
    #[serde(default)]
    done: Option<String>,
    cuts: Vec<CutDirection>,
    #[serde(default)]
    delays: Vec<LinkDelay>,
    nodes: Vec<NodeReport>,
}

#[derive(Debug, Deserialize)]
struct NodeReport {
    node: u64,
    answer: String,
    #[serde(default)]
    cuts: Option<Vec<CutDirection>>,
    #[serde(default)]
    delays: Option<Vec<LinkDelay>>,
}

pub(crate) fn run(arguments: &Fault) -> Result<Exit, Failure> {
    arguments.check().map_err(Failure::bad_input)?;
    let words = words(arguments);
    let words: Vec<&[u8]> = words.iter().map(String::as_bytes).collect();
    let reply = connect::send(&arguments.access, &words, Retry::Never)?;
    if let Reply::Error(text) = &reply {
        return Err(failure(text));
    }
    let text = json_of(&reply).map_err(Failure::bad_input)?;
    if arguments.json {
        return output::print_json(text).map(|()| Exit::Done);
    }
    let report: Report = serde_json::from_str(text)
        .map_err(|error| Failure::bad_input(format!("cannot parse the node's reply: {error}")))?;
    for line in lines(&report, arguments.action == Some(FaultAction::Pause)) {
        output::print(format_args!("{line}"))?;
    }
    Ok(Exit::Done)
}

/// Builds the command. The node validates its arguments.
fn words(arguments: &Fault) -> Vec<String> {
    let action = match arguments.action.unwrap_or(FaultAction::List) {
        FaultAction::List => "LIST",
        FaultAction::Cut => "CUT",
        FaultAction::Oneway => "ONEWAY",
        FaultAction::Isolate => "ISOLATE",
        FaultAction::Delay => "DELAY",
        FaultAction::Heal => "HEAL",
        FaultAction::Pause => "PAUSE",
    };
    let mut words: Vec<String> = ["QUARTET", "FAULT", action].map(str::to_owned).into();
    words.extend(arguments.targets.iter().cloned());
    words.extend(arguments.span.iter().flat_map(|span| ["FOR".to_owned(), span.clone()]));
    words
}

fn failure(text: &str) -> Failure {
    let (word, message) = text.split_once(' ').unwrap_or(("ERR", text));
    match word {
        "ERR" => Failure::bad_input(message),
        "UNKNOWN" => Failure::new(Exit::Unknown, message),
        "TRYAGAIN" | "LOADING" | "CLUSTERDOWN" => Failure::new(Exit::Unreachable, message),
        _ => Failure::bad_input(text),
    }
}

/// Formats the active faults. A listing also shows the faults that each node reports.
fn lines(report: &Report, is_pause: bool) -> Vec<String> {
    let mut lines = Vec::new();
    if let (true, Some(done)) = (is_pause, &report.done) {
        return vec![done.clone()];
    }
    lines.push(format!("faults   {}", status::faults(&report.cuts, &report.delays)));
    for node in &report.nodes {
        let slow = node.delays.as_deref().unwrap_or_default();
        let reported = node.cuts.as_ref().map(|cuts| status::faults(cuts, slow));
        let text = match &*node.answer {
            "ok" if report.done.is_some() => continue,
            "ok" => reported.unwrap_or_default(),
            "down" => "down".to_owned(),
            "silent" => "no reply: paused, stopped or unreachable".to_owned(),
            "not allowed" => "fault injection is disabled: started without --allow-faults".to_owned(),
            other => other.to_owned(),
        };
        lines.push(format!("node {:<3} {text}", node.node));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listing_shows_every_node_and_a_change_only_failed_nodes() {
        let json = r#"{"node":1,"cuts":[{"from":1,"to":2},{"from":2,"to":1}],"nodes":[
            {"node":1,"answer":"ok","cuts":[{"from":1,"to":2},{"from":2,"to":1}]},
            {"node":2,"answer":"ok","cuts":[],"delays":[{"nodes":[1,3],"ms":10}]},{"node":3,"answer":"down"}]}"#;
        let mut report: Report = serde_json::from_str(json).expect("a report");
        assert_eq!(
            lines(&report, false),
            ["faults   1–2 cut", "node 1   1–2 cut", "node 2   1–3 10 ms", "node 3   down"]
        );
        report.done = Some("cut 1 2".to_owned());
        assert_eq!(lines(&report, false), ["faults   1–2 cut", "node 3   down"]);
    }

    #[test]
    fn error_codes_map_to_exit_codes() {
        assert_eq!(failure("ERR no node 4").exit, Exit::BadInput);
        assert_eq!(failure("UNKNOWN node 2 did not answer").exit, Exit::Unknown);
        assert_eq!(failure("NOAUTH Authentication required.").exit, Exit::BadInput);
        assert_eq!(failure("LOADING waiting").exit, Exit::Unreachable);
    }
}
