//! `drain`, `leave` and `plan`: remove replicas and nodes, and show the replica placement plan.
//!
//! The metadata group does the work, and continues if this process exits. The command only submits
//! the request and reports progress.

use crate::admin::request::{self, AdminRequest, Moves, Progress};
use crate::arguments::{Drain, Leave, Plan, SafetyChecks};
use console::connect::access::Access;
use console::connect::{self};
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use console::terminal::progress::counted;
use metadata::Address;
use proto::status::{NodeStatus, Status};
use std::net::IpAddr;

pub(crate) fn drain(arguments: &Drain) -> Result<Exit, Failure> {
    let Drain { node, undo, no_wait, checks, access } = arguments;
    let node = find(&connect::status(access)?.nodes, node, true)?;
    if !undo {
        return drain_node(access, node, *checks, *no_wait);
    }
    let limit = no_wait.then_some(access.deadline);
    AdminRequest::new(&["MEMBER", "KEEP", &node.to_string()]).repeat(access, limit, || {
        let is_marked = member(&connect::status(access)?, node).is_some_and(|member| member.leaving != "no");
        Ok(if is_marked { Progress::Unconfirmed } else { Progress::Done })
    })
}

fn drain_node(access: &Access, node: u64, checks: SafetyChecks, no_wait: bool) -> Result<Exit, Failure> {
    let mut change = AdminRequest::new(&["MEMBER", "DRAIN", &node.to_string()]);
    change.check(access, checks)?;
    if checks.dry_run {
        return Ok(Exit::Done);
    }
    change.repeat(access, no_wait.then_some(access.deadline), || {
        Ok(match member(&connect::status(access)?, node) {
            Some(member) if member.leaving == "no" => Progress::Unconfirmed,
            Some(member) if member.replicas > 0 && !no_wait => Progress::Pending(left(member)),
            _ => Progress::Done,
        })
    })
}

pub(crate) fn leave(arguments: &Leave) -> Result<Exit, Failure> {
    let Leave { node, force, checks, access } = arguments;
    let before = connect::status(access)?;
    let node = find(&before.nodes, node, !force)?;
    let id = node.to_string();
    let change = if *force {
        let mut change = AdminRequest::new(&["MEMBER", "REMOVE", &id, "FORCE"]);
        change.check(access, *checks)?;
        change
    } else {
        check_reachable(access, &before, node)?;
        drain_node(access, node, *checks, false)?;
        AdminRequest::new(&["MEMBER", "REMOVE", &id])
    };
    if checks.dry_run {
        return Ok(Exit::Done);
    }
    if !force {
        check_still_reachable(&connect::status(access)?, node)?;
    }
    // A node exits when it is removed, so another member must confirm that.
    let is_contact_node = before.node == node;
    let mut at = connect::addresses(access)?;
    let others =
        before.nodes.iter().filter(|other| is_contact_node && other.id != node && other.state == "up");
    at.extend(others.map(|other| other.resp.clone()));
    let access = &Access { at, ..access.clone() };
    let removed = change.repeat(access, None, || {
        let now = connect::status(access)?;
        if now.cluster != before.cluster {
            return Err(Failure::new(
                Exit::Unreachable,
                "the reply came from a node of another cluster; check --at",
            ));
        }
        if !force {
            check_still_reachable(&now, node)?;
        }
        Ok(member(&now, node).map_or(Progress::Done, |member| Progress::Pending(left(member))))
    });
    removed.map_err(|failure| match failure.exit {
        Exit::Unreachable if is_contact_node => Failure::new(
            Exit::Unknown,
            format!(
                "node {node} stopped responding and has probably left, but no other member is reachable to confirm this; run `quartet status` against another node"
            ),
        ),
        _ => failure,
    })
}

/// Finds a member by ID, advertised address, host name, or the first label of its host name. With
/// `prefers_running`, a running node takes precedence over the nodes that it replaced.
fn find(nodes: &[NodeStatus], name: &str, prefers_running: bool) -> Result<u64, Failure> {
    let is_host = |host: &str| {
        let label = if host.parse::<IpAddr>().is_ok() { None } else { host.split('.').next() };
        host.eq_ignore_ascii_case(name.trim_matches(['[', ']']))
            || label.is_some_and(|label| label.eq_ignore_ascii_case(name))
    };
    let is_match = |node: &&NodeStatus| match name.parse::<u64>() {
        Ok(id) => node.id == id,
        Err(_) => [&node.resp, &node.http, &node.peer].into_iter().any(|address| {
            address.eq_ignore_ascii_case(name)
                || address.parse::<Address>().is_ok_and(|address| is_host(&address.host))
        }),
    };
    let is_replaced = |node: &NodeStatus| {
        node.state != "up" && nodes.iter().any(|other| other.state == "up" && other.peer == node.peer)
    };
    let mut found: Vec<&NodeStatus> = nodes.iter().filter(is_match).collect();
    if prefers_running && found.iter().any(|node| !is_replaced(node)) {
        found.retain(|node| !is_replaced(node));
    }
    match found[..] {
        [node] => Ok(node.id),
        [] => Err(Failure::bad_input(format!(
            "the cluster has no node {name}; `quartet status` lists the nodes"
        ))),
        _ => {
            let shown = |node: &&NodeStatus| format!("node {} at {} ({})", node.id, node.peer, node.state);
            let all: Vec<String> = found.iter().map(shown).collect();
            Err(Failure::bad_input(format!("{name} matches {}; specify the node ID", all.join(" and "))))
        }
    }
}

fn is_unreachable(member: &NodeStatus) -> bool {
    !matches!(member.state.as_str(), "up" | "stopping")
}

/// Fails if the leaving member is unreachable. The member is also queried directly, because other
/// nodes need some time to detect that it has stopped.
fn check_reachable(access: &Access, view: &Status, node: u64) -> Result<(), Failure> {
    let Some(member) = member(view, node) else { return Ok(()) };
    let failed =
        |cause: Option<&quartet_client::Error>| unreachable_member(node, cause, "Nothing was changed");
    if is_unreachable(member) {
        return Err(failed(None));
    }
    match connect::Member::new(access, view, member)?.view(access.deadline) {
        Ok(_) => Ok(()),
        Err(error) => Err(failed(Some(&error))),
    }
}

/// Fails if a member has stopped responding since its drain began.
fn check_still_reachable(view: &Status, node: u64) -> Result<(), Failure> {
    if member(view, node).is_some_and(is_unreachable) {
        Err(unreachable_after_drain(node, None))
    } else {
        Ok(())
    }
}

fn unreachable_after_drain(node: u64, cause: Option<&quartet_client::Error>) -> Failure {
    let state = format!("The node stays drained; to keep it, run `quartet drain --undo {node}`");
    unreachable_member(node, cause, &state)
}

fn unreachable_member(node: u64, cause: Option<&quartet_client::Error>, state: &str) -> Failure {
    let cause = cause.map(|error| format!(" ({})", error.message)).unwrap_or_default();
    Failure::new(
        Exit::Unreachable,
        format!(
            "node {node} is unreachable{cause} and may hold writes that no other node has; start it, or use --force to discard them. {state}"
        ),
    )
}

pub(crate) fn plan(arguments: &Plan) -> Result<Exit, Failure> {
    let access = &arguments.access;
    if arguments.pause || arguments.resume {
        let word = if arguments.pause { "PAUSE" } else { "RESUME" };
        return AdminRequest::new(&["PLAN", word]).repeat(access, None, || {
            Ok(if connect::status(access)?.moves_paused == arguments.pause {
                Progress::Done
            } else {
                Progress::Unconfirmed
            })
        });
    }
    for line in planned(&request::moves(access)?) {
        output::print(format_args!("{line}"))?;
    }
    Ok(Exit::Done)
}

fn planned(moves: &Moves) -> Vec<String> {
    let mut lines = Vec::new();
    for (label, sentences) in [("now", &moves.now), ("next", &moves.next), ("blocked", &moves.blocked)] {
        lines.extend(sentences.iter().map(|message| format!("{label}: {message}")));
    }
    if moves.paused {
        lines.push("paused: no new move starts until `quartet plan --resume`".to_owned());
    } else if lines.is_empty() {
        // Scripts wait for this line.
        lines.push("every shard is where it should be".to_owned());
    }
    lines
}

/// Describes how many replicas a node still has to hand over.
fn left(member: &NodeStatus) -> String {
    format!("node {} has {} left", member.id, counted(member.replicas as u64, "replica"))
}

fn member(view: &Status, node: u64) -> Option<&NodeStatus> {
    view.nodes.iter().find(|member| member.id == node)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(name: &str, prefers_running: bool) -> Result<u64, String> {
        let node = |id: u64, host: &str, port: u16, state: &str| {
            let at = |above: u16| format!("{host}:{}", port + above);
            NodeStatus {
                id,
                resp: at(0),
                http: at(100),
                peer: at(200),
                state: state.to_owned(),
                ..NodeStatus::default()
            }
        };
        let nodes = [
            node(1, "10.0.0.7", 7001, "up"),
            node(2, "10.0.0.7", 7002, "up"),
            node(3, "quartet-2.quartet.svc", 7001, "silent"),
            node(4, "quartet-2.quartet.svc", 7001, "up"),
            node(5, "quartet-21.quartet.svc", 7001, "silent"),
            node(6, "[fd00::6]", 7001, "up"),
        ];
        find(&nodes, name, prefers_running).map_err(|failure| failure.message.unwrap_or_default())
    }

    #[test]
    fn a_node_is_found_by_id_address_or_host_name() {
        for (name, id) in [
            ("3", 3),
            ("10.0.0.7:7002", 2),
            ("10.0.0.7:7201", 1),
            ("quartet-2", 4),
            ("Quartet-21.quartet.svc", 5),
            ("fd00::6", 6),
            ("[fd00::6]:7101", 6),
        ] {
            assert_eq!(found(name, true), Ok(id), "{name}");
        }
        for unknown in ["10", "quartet", "10.0.0.7:1", ""] {
            assert!(found(unknown, true).unwrap_err().contains("has no node"), "{unknown}");
        }
    }

    #[test]
    fn a_failure_after_the_drain_explains_how_to_undo_it() {
        let failure = unreachable_after_drain(3, None);
        assert_eq!(failure.exit, Exit::Unreachable);
        assert!(failure.message.unwrap().contains("`quartet drain --undo 3`"));
    }

    #[test]
    fn an_ambiguous_name_is_rejected() {
        assert!(found("10.0.0.7", true).unwrap_err().contains("node 1 at 10.0.0.7:7201 (up) and node 2"));
        assert!(found("quartet-2", false).unwrap_err().contains("specify the node ID"));
    }
}
