//! QUARTET RECOVER: forced recovery of a group that has permanently lost its quorum.
//!
//! `OK` means that the request passed the checks and was submitted. QUARTET STATUS shows when it
//! has completed. The command line, which queries all nodes, chooses the most up-to-date replica.
//!
//! Invariant: no request gives up a node that is reachable from this node, or from a node that this
//! one reaches. Reachability from the operator's machine does not matter. A voter that waits to be
//! rebuilt does not count toward a quorum, but its node stays a member.

use crate::state::context::Context;
use crate::state::startup::Startup;
use crate::support::Voters;
use bytes::Bytes;
use metadata::state::{Change, ChangeOutcome, MetadataState};
use proto::ids::{GroupId, NodeId, ShardId};
use proto::status::NodeStatus;
use proto::values::reply::Reply;
use std::collections::BTreeMap;
use std::time::Duration;
use worker::io::Input;

const USAGE: &str = "ERR use QUARTET RECOVER SHARD shard node, QUARTET RECOVER DIRECTORY [node …] with the lost nodes, or QUARTET RECOVER REMOVE node";
/// A node that has just started is not yet connected to all running members. They reconnect within
/// a second.
const STARTUP_GRACE: Duration = Duration::from_secs(3);

/// Parses and checks the command. Returns the input for the core, or an error reply.
pub(crate) fn parse_and_check(
    argv: &[Bytes],
    context: &Context<'_>,
    startup: &Startup,
) -> Result<Input, Reply> {
    let node = context.node();
    let core = node.first();
    let is_starting = startup.uptime(context.now.mono) < STARTUP_GRACE;
    let members = core.status(context.now).nodes;
    check(argv, core.metadata(), &contacts(&members, is_starting), &|group| {
        node.of(group).rebuilding_voters(group)
    })
}

/// What is known about a member that does not count as lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Contact {
    Reachable,
    /// This node has not run for long enough to tell.
    Unknown,
}

fn contacts(members: &[NodeStatus], is_starting: bool) -> BTreeMap<NodeId, Contact> {
    let is_reachable = |node: u64| {
        let mut responding = members.iter().filter(|member| member.responds());
        responding.any(|other| other.id == node || other.hears.iter().any(|(id, _)| *id == node))
    };
    let contact = |member: &NodeStatus| match (member.state.as_str(), member.leaving.as_str()) {
        _ if is_reachable(member.id) => Some((NodeId(member.id), Contact::Reachable)),
        ("never heard", "no" | "drains") if is_starting => Some((NodeId(member.id), Contact::Unknown)),
        _ => None,
    };
    members.iter().filter_map(contact).collect()
}

fn check(
    argv: &[Bytes],
    metadata: &MetadataState,
    contacts: &BTreeMap<NodeId, Contact>,
    rebuilding: &dyn Fn(GroupId) -> Vec<NodeId>,
) -> Result<Input, Reply> {
    let numbers: Option<Vec<u64>> =
        argv.iter().skip(3).map(|word| std::str::from_utf8(word).ok()?.parse().ok()).collect();
    let what = argv.get(2).map(|word| word.to_ascii_lowercase()).unwrap_or_default();
    let checked = |change: Change| match metadata.clone().apply(&change) {
        ChangeOutcome::Rejected(why) => Err(Reply::error(format!("ERR {why}"))),
        _ => Ok(Input::Change { change }),
    };
    match (&what[..], numbers.as_deref()) {
        (b"shard", Some([shard, node])) => {
            let is_known = |number: &u32| (*number as usize) < metadata.map.shards.len();
            let Some(group) = u32::try_from(*shard).ok().filter(is_known).map(|shard| ShardId(shard).group())
            else {
                return Err(Reply::error(format!("ERR there is no shard {shard}")));
            };
            check_quorum_is_lost(group, metadata, contacts, rebuilding)?;
            let from = metadata.membership.groups[&group].now.clone();
            checked(Change::Recover { group, from, node: NodeId(*node) })
        }
        (b"directory", Some(lost)) => {
            let lost: Vec<NodeId> = lost.iter().copied().map(NodeId).collect();
            check_quorum_is_lost(GroupId::METADATA, metadata, contacts, rebuilding)?;
            lost.iter().try_for_each(|node| check_node_is_lost(*node, contacts))?;
            Ok(Input::RecoverMetadata { lost })
        }
        (b"remove", Some([node])) => {
            let node = NodeId(*node);
            check_node_is_lost(node, contacts)?;
            let mut groups = metadata.membership.groups.iter();
            let is_needed = groups.any(|(group, placement)| {
                placement.now.on(node).is_some()
                    && check_quorum_is_lost(*group, metadata, contacts, rebuilding).is_ok()
            });
            if !is_needed && metadata.members.contains_key(&node) {
                return Err(Reply::error(format!(
                    "ERR node {node} has no replica of a group that has lost its quorum; use `quartet remove`"
                )));
            }
            checked(Change::Remove { node, force: true })
        }
        _ => Err(Reply::error(USAGE)),
    }
}

fn still_starting() -> Reply {
    Reply::error(
        "TRYAGAIN this node has just started and cannot determine yet which nodes are lost; retry in a few seconds",
    )
}

fn check_node_is_lost(node: NodeId, contacts: &BTreeMap<NodeId, Contact>) -> Result<(), Reply> {
    match contacts.get(&node) {
        Some(Contact::Reachable) => {
            Err(Reply::error(format!("ERR node {node} is not lost: it is reachable from the cluster")))
        }
        Some(Contact::Unknown) => Err(still_starting()),
        None => Ok(()),
    }
}

fn check_quorum_is_lost(
    group: GroupId,
    metadata: &MetadataState,
    contacts: &BTreeMap<NodeId, Contact>,
    rebuilding: &dyn Fn(GroupId) -> Vec<NodeId>,
) -> Result<(), Reply> {
    let voters = &metadata.membership.groups[&group].now.voters;
    let rebuilding = rebuilding(group);
    let counting = |counted: &[Contact]| {
        let is_reachable =
            |node| contacts.get(&NodeId(node)).is_some_and(|contact| counted.contains(contact));
        Voters::of(voters.iter().map(|voter| voter.node().0), is_reachable, |node| {
            rebuilding.contains(&NodeId(node))
        })
    };
    let certain = counting(&[Contact::Reachable]);
    if certain.has_quorum() {
        let reached = certain.able.len();
        let name =
            group.shard().map_or_else(|| "the metadata group".to_owned(), |shard| format!("shard {shard}"));
        let count = voters.len();
        return Err(Reply::error(format!(
            "ERR {name} is not lost: {reached} of its {count} voters are reachable"
        )));
    }
    if counting(&[Contact::Reachable, Contact::Unknown]).has_quorum() {
        Err(still_starting())
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use metadata::Address;
    use metadata::bootstrap::{BootstrapNode, BootstrapSet, Pattern};
    use proto::ids::ClusterId;

    /// Three members in these states, as node 1 sees them.
    fn members(states: [&'static str; 3]) -> Vec<NodeStatus> {
        let member = |(state, id): (&str, u64)| NodeStatus {
            id,
            resp: String::new(),
            http: String::new(),
            peer: String::new(),
            incarnation: 1,
            newest_protocol: None,
            state: state.to_owned(),
            heard_ms_ago: None,
            round_trip: None,
            slow: false,
            slowness: None,
            fsync_us: None,
            is_deaf: false,
            is_link_lossy: false,
            hears: Vec::new(),
            via: None,
            leads: 0,
            replicas: 3,
            leaving: "no".to_owned(),
            zone: None,
            region: None,
            may_vote: true,
            replaced_by: None,
            clock_ahead_ms: None,
        };
        states.into_iter().zip(1..).map(member).collect()
    }

    /// `OK`, or the error.
    fn reply(members: &[NodeStatus], is_starting: bool, arguments: &str) -> String {
        let member = |id: u16| {
            let at = |port| Address::new("127.0.0.1", port);
            BootstrapNode { id: u128::from(id), peer: at(id), resp: at(id + 100), http: at(id + 200) }
        };
        let initial = (1..=3).map(member).collect();
        let set = BootstrapSet {
            cluster: ClusterId([1; 16]),
            token_key: [2; 32],
            members: initial,
            replicas: 3,
            shards: 2,
            pattern: Pattern::Ring,
        };
        let argv: Vec<Bytes> =
            format!("QUARTET RECOVER {arguments}").split(' ').map(|word| word.to_owned().into()).collect();
        match check(&argv, &MetadataState::genesis(&set), &contacts(members, is_starting), &|_| Vec::new()) {
            Ok(_) => "OK".to_owned(),
            Err(Reply::Error(text)) => text,
            Err(other) => panic!("{other:?}"),
        }
    }

    const REQUESTS: [&str; 3] = ["SHARD 0 1", "DIRECTORY 2 3", "REMOVE 2"];

    #[test]
    fn recovery_requires_quorum_loss() {
        for arguments in REQUESTS {
            assert_eq!(reply(&members(["up", "silent", "never heard"]), false, arguments), "OK");
            for states in [["up", "up", "up"], ["up", "stopping", "silent"]] {
                assert!(
                    reply(&members(states), false, arguments).contains("is not lost"),
                    "{arguments} {states:?}"
                );
            }
        }
        assert!(reply(&members(["up", "silent", "up"]), false, "REMOVE 2").contains("use `quartet remove`"));
        let lost = members(["up", "silent", "silent"]);
        assert!(reply(&lost, false, "DIRECTORY 1 2").contains("node 1 is not lost"));
        assert_eq!(reply(&lost, false, "SHARD 4294967295 1"), "ERR there is no shard 4294967295");
    }

    #[test]
    fn a_node_reachable_from_another_member_is_not_lost() {
        let mut all = members(["up", "silent", "up"]);
        all[2].hears = vec![(2, 40)];
        assert_eq!(
            reply(&all, false, "REMOVE 2"),
            "ERR node 2 is not lost: it is reachable from the cluster"
        );
        // The last report of an unreachable node proves nothing.
        all[2].state = "silent".to_owned();
        assert_eq!(reply(&all, false, "REMOVE 2"), "OK");
    }

    #[test]
    fn a_node_that_has_just_started_rejects_recovery() {
        let mut all = members(["up", "never heard", "never heard"]);
        for arguments in REQUESTS {
            assert!(reply(&all, true, arguments).starts_with("TRYAGAIN "), "{arguments}");
        }
        // Recovery restarts the node after it has removed the lost ones.
        all[1].leaving = "removed".to_owned();
        all[2].leaving = "removed".to_owned();
        assert_eq!(reply(&all, true, "SHARD 0 1"), "OK");
    }
}
