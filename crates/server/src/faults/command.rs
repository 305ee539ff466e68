//! Parsing and validation of fault commands, from the Redis port or from JSON over HTTP.
//!
//! `CUT a b` · `ONEWAY a b` · `ISOLATE a` or a region · `DELAY ms [a b]` · `HEAL [a b]` ·
//! `PAUSE a [FOR span]` · `LIST`. The default is `LIST`.
//!
//! A command may only name cluster members, and a link needs two different ones. Validation happens
//! before any request is sent, so an invalid command has no effect.

use super::{Delay, Direction, FaultRequest};
use crate::limits::{DEFAULT_FAULT_PAUSE_MS, MAX_FAULT_DELAY_MS, MAX_FAULT_PAUSE_MS};
use bytes::Bytes;
use metadata::geography::Geography;
use metadata::regions;
use proto::ids::NodeId;
use proto::values::reply::Reply;
use proto::values::span::DurationFormat;
use std::collections::BTreeSet;
use std::fmt;

/// A fault command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum FaultCommand {
    /// List the cuts and delays.
    List,
    /// Cut both directions.
    Cut(NodeId, NodeId),
    /// Cut the direction from the first node to the second.
    Oneway(NodeId, NodeId),
    /// Cut a node from all others.
    Isolate(NodeId),
    /// Cut the nodes of a region from all others.
    IsolateRegion(String),
    /// Delay every frame on all links by this many milliseconds.
    Delay(u64),
    /// Delay every frame on one link by this many milliseconds.
    DelayPair(NodeId, NodeId, u64),
    /// Heal everything.
    Heal,
    /// Heal both directions of a pair.
    HealPair(NodeId, NodeId),
    /// Pause a node for this many milliseconds.
    Pause(NodeId, u64),
}

/// How a command failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultErrorKind {
    /// The command is invalid, or both ends of the link are down. Nothing was changed.
    Invalid,
    /// This node was started without `--allow-faults`; nothing was done.
    NotAllowed,
    /// This node cannot accept it now; nothing was done.
    NotReady,
    /// Another node was started without `--allow-faults`; the others applied it.
    Partly,
    /// A node did not reply and may still apply it; the others applied it.
    NoReply,
}

/// Why a command failed, and the remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FaultError {
    /// The kind of failure.
    pub kind: FaultErrorKind,
    /// The error message.
    pub message: String,
}

impl FaultError {
    /// Creates an error.
    pub(crate) fn new(kind: FaultErrorKind, message: impl Into<String>) -> FaultError {
        FaultError { kind, message: message.into() }
    }

    /// The error for a Redis client.
    pub(crate) fn reply(&self) -> Reply {
        let word = match self.kind {
            FaultErrorKind::Invalid | FaultErrorKind::NotAllowed | FaultErrorKind::Partly => "ERR",
            FaultErrorKind::NotReady => "TRYAGAIN",
            // As with writes, it may have taken effect or may still do so.
            FaultErrorKind::NoReply => "UNKNOWN",
        };
        Reply::error(format!("{word} {}", self.message))
    }

    pub(super) fn invalid(message: impl Into<String>) -> FaultError {
        FaultError::new(FaultErrorKind::Invalid, message)
    }
}

/// The request that a command translates to, and its recipients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Plan {
    pub request: FaultRequest,
    /// All recipients.
    pub recipients: BTreeSet<NodeId>,
    /// The nodes that must reply for the command to succeed.
    pub affected: BTreeSet<NodeId>,
}

const USAGE: &str = "expected one of: CUT a b, ONEWAY a b, ISOLATE a, ISOLATE region, DELAY ms [a b], HEAL [a b], PAUSE a [FOR 5s], LIST";

impl FaultCommand {
    /// Parses the arguments of `QUARTET FAULT`.
    pub(crate) fn from_words(words: &[Bytes]) -> Result<FaultCommand, FaultError> {
        let words: Vec<_> = words.iter().map(|word| String::from_utf8_lossy(word)).collect();
        let Some((first, rest)) = words.split_first() else { return Ok(FaultCommand::List) };
        if let [region] = rest
            && let Ok(command) = FaultCommand::of_region(first, region)
        {
            return Ok(command);
        }
        let (nodes, span) = match rest {
            [nodes @ .., word, span] if word.eq_ignore_ascii_case("for") => (nodes, Some(&**span)),
            nodes => (nodes, None),
        };
        let (nodes, ms) = match nodes {
            [ms, nodes @ ..] if first.eq_ignore_ascii_case("delay") => {
                (nodes, Some(ms.parse().map_err(|_| bad_delay())?))
            }
            nodes => (nodes, None),
        };
        let nodes = nodes.iter().map(|word| node(word)).collect::<Result<Vec<_>, _>>()?;
        FaultCommand::new(first, &nodes, span, ms)
    }

    /// Builds a command for a region.
    pub(crate) fn of_region(fault: &str, region: &str) -> Result<FaultCommand, FaultError> {
        if !fault.eq_ignore_ascii_case("isolate") {
            return Err(FaultError::invalid("only isolate takes a region"));
        }
        regions::check_name(region).map_err(FaultError::invalid)?;
        Ok(FaultCommand::IsolateRegion(region.to_owned()))
    }

    /// Builds a command from its parts. Only `pause` takes `span`, and only `delay` takes `ms`.
    pub(crate) fn new(
        fault: &str,
        nodes: &[NodeId],
        span: Option<&str>,
        ms: Option<u64>,
    ) -> Result<FaultCommand, FaultError> {
        let name = fault.to_ascii_lowercase();
        let command = match (&*name, nodes) {
            ("list", []) => FaultCommand::List,
            ("cut", &[a, b]) => FaultCommand::Cut(a, b),
            ("oneway", &[a, b]) => FaultCommand::Oneway(a, b),
            ("isolate", &[a]) => FaultCommand::Isolate(a),
            ("heal", []) => FaultCommand::Heal,
            ("heal", &[a, b]) => FaultCommand::HealPair(a, b),
            ("delay", []) => FaultCommand::Delay(delay_ms(ms)?),
            ("delay", &[a, b]) => FaultCommand::DelayPair(a, b, delay_ms(ms)?),
            ("pause", &[a]) => FaultCommand::Pause(a, span.map_or(Ok(DEFAULT_FAULT_PAUSE_MS), span_ms)?),
            ("cut" | "oneway", _) => {
                return Err(FaultError::invalid(format!(
                    "{name} requires two nodes, for example: {name} 1 2"
                )));
            }
            ("isolate" | "pause", _) => {
                return Err(FaultError::invalid(format!("{name} requires one node, for example: {name} 3")));
            }
            ("heal", _) => {
                return Err(FaultError::invalid(
                    "heal requires two nodes, or none to heal everything, for example: heal 1 2",
                ));
            }
            ("delay", _) => return Err(bad_delay()),
            ("list", _) => return Err(FaultError::invalid("list takes no arguments")),
            _ => {
                let shown: String = name.chars().take(32).collect();
                return Err(FaultError::invalid(format!("unknown fault '{shown}'; {USAGE}")));
            }
        };
        if span.is_some() && !matches!(command, FaultCommand::Pause(..)) {
            return Err(FaultError::invalid(format!(
                "only pause takes a duration; {name} lasts until it is healed"
            )));
        }
        if ms.is_some() && !matches!(command, FaultCommand::Delay(..) | FaultCommand::DelayPair(..)) {
            return Err(FaultError::invalid(format!("only delay takes milliseconds; {name} does not")));
        }
        Ok(command)
    }

    /// The request and its recipients in a cluster with these members.
    pub(super) fn plan(&self, members: &BTreeSet<NodeId>, geography: &Geography) -> Result<Plan, FaultError> {
        let all = members.clone();
        let plan = |request, affected: &[NodeId]| Plan {
            request,
            recipients: all.clone(),
            affected: affected.iter().copied().collect(),
        };
        Ok(match *self {
            FaultCommand::List => plan(FaultRequest::Query, &[]),
            FaultCommand::Cut(a, b) => {
                pair(a, b, members)?;
                plan(FaultRequest::Cut(Direction::both(a, b).into()), &[a, b])
            }
            FaultCommand::Oneway(from, to) => {
                pair(from, to, members)?;
                plan(FaultRequest::Cut(vec![Direction { from, to }]), &[from, to])
            }
            FaultCommand::Isolate(a) => {
                member(a, members)?;
                let others = members.iter().filter(|other| **other != a);
                let directions: Vec<_> = others.flat_map(|&other| Direction::both(a, other)).collect();
                if directions.is_empty() {
                    return Err(FaultError::invalid(
                        "cannot isolate the node: this cluster has only one node",
                    ));
                }
                plan(FaultRequest::Cut(directions), &members.iter().copied().collect::<Vec<_>>())
            }
            FaultCommand::IsolateRegion(ref region) => plan(
                FaultRequest::Cut(around(region, geography)?),
                &members.iter().copied().collect::<Vec<_>>(),
            ),
            FaultCommand::Delay(ms) => {
                let pairs = all.iter().flat_map(|&a| all.range(a..).skip(1).map(move |&b| [a, b]));
                let delays: Vec<_> = pairs.map(|nodes| Delay { nodes, ms }).collect();
                if delays.is_empty() {
                    return Err(FaultError::invalid("cannot delay links: this cluster has only one node"));
                }
                plan(FaultRequest::Delay(delays), &members.iter().copied().collect::<Vec<_>>())
            }
            FaultCommand::DelayPair(a, b, ms) => {
                pair(a, b, members)?;
                plan(FaultRequest::Delay(vec![Delay { nodes: [a.min(b), a.max(b)], ms }]), &[a, b])
            }
            FaultCommand::Heal => plan(FaultRequest::HealAll, &members.iter().copied().collect::<Vec<_>>()),
            FaultCommand::HealPair(a, b) => {
                pair(a, b, members)?;
                plan(FaultRequest::Heal(Direction::both(a, b).into()), &[a, b])
            }
            FaultCommand::Pause(a, ms) => {
                member(a, members)?;
                Plan { request: FaultRequest::Pause(ms), recipients: [a].into(), affected: [a].into() }
            }
        })
    }
}

impl fmt::Display for FaultCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FaultCommand::List => f.write_str("list"),
            FaultCommand::Cut(a, b) => write!(f, "cut {a} {b}"),
            FaultCommand::Oneway(from, to) => write!(f, "oneway {from} {to}"),
            FaultCommand::Isolate(a) => write!(f, "isolate {a}"),
            FaultCommand::IsolateRegion(region) => write!(f, "isolate {region}"),
            FaultCommand::Delay(ms) => write!(f, "delay {ms}"),
            FaultCommand::DelayPair(a, b, ms) => write!(f, "delay {ms} {a} {b}"),
            FaultCommand::Heal => f.write_str("heal"),
            FaultCommand::HealPair(a, b) => write!(f, "heal {a} {b}"),
            FaultCommand::Pause(a, ms) if ms % 1_000 == 0 => write!(f, "pause {a} for {}s", ms / 1_000),
            FaultCommand::Pause(a, ms) => write!(f, "pause {a} for {ms}ms"),
        }
    }
}

/// All directions between a region and the others.
fn around(region: &str, geography: &Geography) -> Result<Vec<Direction>, FaultError> {
    let mut others = geography.by_region();
    let Some(inside) = others.remove(region) else {
        let known: Vec<&str> = others.into_keys().filter(|name| !name.is_empty()).collect();
        let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
        return Err(FaultError::invalid(format!("there is no region {region}; the cluster has {known}")));
    };
    if others.is_empty() {
        return Err(FaultError::invalid("cannot isolate the region: this cluster has no other"));
    }
    let pairs = others.values().flatten().flat_map(|b| inside.iter().map(|a| Direction::both(*a, *b)));
    Ok(pairs.flatten().collect())
}

fn node(word: &str) -> Result<NodeId, FaultError> {
    word.parse().map(NodeId).map_err(|_| {
        let shown: String = word.chars().take(32).collect();
        FaultError::invalid(format!("invalid node id '{shown}': use a number such as 2; {USAGE}"))
    })
}

fn member(node: NodeId, members: &BTreeSet<NodeId>) -> Result<(), FaultError> {
    if members.contains(&node) {
        return Ok(());
    }
    let known: Vec<_> = members.iter().map(NodeId::to_string).collect();
    Err(FaultError::invalid(format!("there is no node {node}; the cluster has {}", known.join(", "))))
}

fn pair(a: NodeId, b: NodeId, members: &BTreeSet<NodeId>) -> Result<(), FaultError> {
    member(a, members)?;
    member(b, members)?;
    if a == b {
        return Err(FaultError::invalid(format!("a link needs two different nodes, but both are node {a}")));
    }
    Ok(())
}

fn delay_ms(ms: Option<u64>) -> Result<u64, FaultError> {
    ms.filter(|ms| (1..=MAX_FAULT_DELAY_MS).contains(ms)).ok_or_else(bad_delay)
}

fn bad_delay() -> FaultError {
    FaultError::invalid(format!(
        "delay requires 1 to {MAX_FAULT_DELAY_MS} whole milliseconds, and two nodes or none for all links, for example: delay 10 1 2; use heal to remove a delay"
    ))
}

/// `500ms`, `5s`, `1m`; a bare number counts seconds.
fn span_ms(text: &str) -> Result<u64, FaultError> {
    let units = &["ms", "s", "m"];
    let spans = DurationFormat { bare_ms: Some(1_000), units, blanks: false, max_ms: MAX_FAULT_PAUSE_MS };
    spans.read(text).ok_or_else(|| {
        FaultError::invalid(format!(
            "pause requires a duration such as 500ms or 5s, more than 0 and at most {}s",
            MAX_FAULT_PAUSE_MS / 1_000
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<FaultCommand, FaultErrorKind> {
        let words: Vec<_> =
            line.split_whitespace().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
        FaultCommand::from_words(&words).map_err(|error| error.kind)
    }

    #[test]
    fn valid_commands_are_parsed() {
        let one = NodeId(1);
        let two = NodeId(2);
        assert_eq!(parse(""), Ok(FaultCommand::List));
        assert_eq!(parse("list"), Ok(FaultCommand::List));
        assert_eq!(parse("CUT 1 2"), Ok(FaultCommand::Cut(one, two)));
        assert_eq!(parse("oneway 2 1"), Ok(FaultCommand::Oneway(two, one)));
        assert_eq!(parse("isolate 2"), Ok(FaultCommand::Isolate(two)));
        assert_eq!(parse("isolate ap"), Ok(FaultCommand::IsolateRegion("ap".to_owned())));
        assert_eq!(parse("delay 10"), Ok(FaultCommand::Delay(10)));
        assert_eq!(parse("DELAY 1000 2 1"), Ok(FaultCommand::DelayPair(two, one, 1_000)));
        assert_eq!(parse("heal"), Ok(FaultCommand::Heal));
        assert_eq!(parse("heal 1 2"), Ok(FaultCommand::HealPair(one, two)));
        assert_eq!(parse("pause 2"), Ok(FaultCommand::Pause(two, DEFAULT_FAULT_PAUSE_MS)));
        assert_eq!(parse("pause 2 FOR 500ms"), Ok(FaultCommand::Pause(two, 500)));
        assert_eq!(parse("pause 2 for 5"), Ok(FaultCommand::Pause(two, 5_000)));
    }

    #[test]
    fn invalid_commands_are_rejected() {
        for line in [
            "cut",
            "cut 1",
            "cut 1 2 3",
            "cut one 2",
            "cut 1 -2",
            "isolate",
            "isolate 1 2",
            "heal 1",
            "list 1",
            "sever 1 2",
            "pause 1 for 0s",
            "pause 1 for 61s",
            "pause 1 for ever",
            "pause 1 for",
            "cut 1 2 for 5s",
            "pause for 5s",
            "pause 1 for 99999999999999999999s",
            "pause 1 for ５s",
            "delay",
            "delay 0",
            "delay 1001",
            "delay -1",
            "delay 1.5",
            "delay 10ms",
            "delay 10 1",
            "delay 10 1 2 3",
            "delay 10 1 x",
            "delay 10 for 5s",
            "delay 99999999999999999999",
        ] {
            assert_eq!(parse(line), Err(FaultErrorKind::Invalid), "{line}");
        }
    }

    #[test]
    fn commands_need_members_and_links_need_two_nodes() {
        let members: BTreeSet<_> = (1..=3).map(NodeId).collect();
        let error = |line| {
            parse(line)
                .expect("it parses")
                .plan(&members, &Geography::default())
                .expect_err("rejected")
                .message
        };
        assert!(error("cut 1 4").contains("no node 4") && error("cut 1 4").contains("1, 2, 3"));
        assert!(error("cut 2 2").contains("two different nodes"));
        assert!(error("isolate 0").contains("no node 0"));
        assert!(error("isolate ap").contains("no region ap; the cluster has none"));
        assert!(error("pause 9").contains("no node 9"));
        assert!(error("delay 10 1 4").contains("no node 4"));
        assert!(error("delay 10 2 2").contains("two different nodes"));
        let plan = parse("delay 10")
            .expect("it parses")
            .plan(&members, &Geography::default())
            .expect("it is possible");
        let pairs = [[1, 2], [1, 3], [2, 3]].map(|pair| Delay { nodes: pair.map(NodeId), ms: 10 });
        assert_eq!((plan.request, plan.affected), (FaultRequest::Delay(pairs.into()), members.clone()));
        assert!(FaultCommand::Delay(10).plan(&[NodeId(1)].into(), &Geography::default()).is_err());
        assert!(FaultCommand::new("cut", &[NodeId(1), NodeId(2)], None, Some(10)).is_err());
        assert!(FaultCommand::new("delay", &[], None, None).is_err());
        let plan = parse("isolate 3")
            .expect("it parses")
            .plan(&members, &Geography::default())
            .expect("it is possible");
        assert_eq!(plan.affected, members);
        std::assert_matches!(plan.request, FaultRequest::Cut(directions) if directions.len() == 4);
        assert!(FaultCommand::Isolate(NodeId(1)).plan(&[NodeId(1)].into(), &Geography::default()).is_err());
    }
}
