//! Bootstrap messages for the operator: why a node is waiting or has failed, and what to do.

use super::BootstrapRound;
use crate::address::Address;
use crate::bootstrap::{BootstrapMessage, BootstrapNode, BootstrapSet, RestorePlan, Stage};
use std::fmt::Display;

/// Why the node is waiting. Never empty.
pub(super) fn waiting(bootstrap: &BootstrapRound) -> String {
    match &bootstrap.stored {
        Some(stored) => unconfirmed(bootstrap, &stored.set),
        None => seeking(bootstrap),
    }
}

fn seeking(bootstrap: &BootstrapRound) -> String {
    let expect = bootstrap.options.expect;
    let reachable: Vec<&Address> = bootstrap.candidates().map(|node| &node.peer).collect();
    let mut parts = vec![if reachable.is_empty() {
        format!(
            "Waiting to bootstrap a cluster of {expect} nodes; this node ({}) has not reached any other.",
            bootstrap.me.peer
        )
    } else {
        format!(
            "Waiting to bootstrap a cluster of {expect} nodes; this node ({}) has reached {}.",
            bootstrap.me.peer,
            list(&reachable)
        )
    }];
    let targets = bootstrap.targets();
    let silent: Vec<&Address> = targets.iter().filter(|address| bootstrap.fresh(address).is_none()).collect();
    if !silent.is_empty() {
        parts.push(format!(
            "No reply from {}: start it, or check that the nodes can reach each other's peer addresses.",
            list(&silent)
        ));
    }
    if targets.len() + 1 < expect {
        parts.push(format!(
            "Only {} of {expect} addresses are known: add more nodes to --join.",
            targets.len() + 1
        ));
    }
    parts.extend(bootstrap.reachable().flat_map(|view| differences(bootstrap, view)));
    let mut clones: Vec<u128> =
        bootstrap.reachable().map(|view| view.sender.id).filter(|&id| bootstrap.is_cloned(id)).collect();
    clones.sort_unstable();
    clones.dedup();
    for clone in clones {
        let places: Vec<&Address> = bootstrap
            .reachable()
            .filter(|view| view.sender.id == clone)
            .map(|view| &view.sender.peer)
            .collect();
        parts.push(format!(
            "{} are running on clones of one data directory: restart one of them with an empty data directory.",
            list(&places)
        ));
    }
    if bootstrap.has_address_conflict() {
        parts.push(format!(
            "Another node also advertises {}: give each node a unique address (--advertise, --peer-port).",
            bootstrap.me.peer
        ));
    }
    for view in bootstrap.bound_elsewhere() {
        parts.push(bound_elsewhere(&bootstrap.me, view));
    }
    for view in bootstrap.reachable() {
        if let Stage::Confirmed { set } = &view.stage
            && set.member(bootstrap.me.id).is_some()
        {
            parts.push(cannot_confirm(bootstrap, view, set));
        }
    }
    if bootstrap.waits_for_every_address() {
        let why = if bootstrap.is_crowded() {
            format!("{} addresses are known and {expect} nodes are expected", targets.len() + 1)
        } else {
            format!("--join lists {expect} other nodes, which may already have a cluster")
        };
        parts.push(format!(
            "{why}, so every address must reply first to prevent a second cluster: start those nodes, or remove them from --join."
        ));
    }
    let choice = bootstrap.choice();
    let ids: Vec<u128> = choice.iter().map(|node| node.id).collect();
    let disagreeing: Vec<&Address> = bootstrap
        .reachable()
        .filter(|view| ids.contains(&view.sender.id))
        .filter(|view| matches!(&view.stage, Stage::Seeking { choice } if *choice != ids))
        .map(|view| &view.sender.peer)
        .collect();
    if !disagreeing.is_empty() {
        parts.push(format!(
            "{} does not see the same set of nodes yet: check that all initial members can reach each other.",
            list(&disagreeing)
        ));
    } else if !choice.is_empty() && !ids.contains(&bootstrap.me.id) {
        let nodes: Vec<&Address> = choice.iter().map(|node| &node.peer).collect();
        parts.push(format!(
            "More nodes are reachable than expected: {} will bootstrap the cluster, and this node will then join it.",
            list(&nodes)
        ));
    }
    parts.join(" ")
}

fn differences(bootstrap: &BootstrapRound, view: &BootstrapMessage) -> Vec<String> {
    let mine = &bootstrap.options;
    let peer = &view.sender.peer;
    // The other options may come from the backup.
    let [theirs, ours] = [&view.restore, &mine.restore].map(|plan| plan.as_ref().map(RestorePlan::checksum));
    if theirs != ours {
        return vec![format!(
            "{peer} and this node do not restore the same backup: use --restore-from with the same one on all initial members."
        )];
    }
    let mut parts = Vec::new();
    let mut compare = |option: &str, theirs: u64, ours: u64| {
        if theirs != ours {
            parts.push(format!("{peer} was started with {option} {theirs}, this node with {ours}: use the same value on all initial members."));
        }
    };
    compare("--bootstrap-expect", u64::from(view.expect), mine.expect as u64);
    compare("--replicas", u64::from(view.replicas), u64::from(mine.replicas));
    compare("--shards", u64::from(view.shards), u64::from(mine.shards));
    parts
}

fn bound_elsewhere(me: &BootstrapNode, view: &BootstrapMessage) -> String {
    let peer = &view.sender.peer;
    let members = match &view.stage {
        Stage::OtherCluster { members, .. } => members,
        Stage::Confirmed { set } | Stage::Bootstrapped { set } => &set.members,
        Stage::Seeking { .. }
        | Stage::Joining
        | Stage::Welcome { .. }
        | Stage::Rejected { .. }
        | Stage::Discovering => {
            return String::new();
        }
    };
    let bound = format!("{peer} has confirmed the initial members {}", peers(members));
    if members.iter().any(|member| member.peer == me.peer) {
        format!(
            "{bound}, but with a different data directory at {}: restart this node with its original data directory. If that is lost, follow the instructions in the log of {peer}.",
            me.peer
        )
    } else {
        format!(
            "{bound}, which do not include this node. Bootstrap is incomplete: start those nodes and follow the instructions in their logs."
        )
    }
}

fn cannot_confirm(bootstrap: &BootstrapRound, view: &BootstrapMessage, set: &BootstrapSet) -> String {
    let proposer = &view.sender.peer;
    if let Some(record) = set.member(bootstrap.me.id)
        && *record != bootstrap.me
    {
        return format!(
            "{proposer} expects this node at {}, but it is running at {}: restart it with its previous addresses or, if this data directory is a clone, with an empty one.",
            record.peer, bootstrap.me.peer
        );
    }
    let replaced = set
        .members
        .iter()
        .find(|member| bootstrap.fresh(&member.peer).is_some_and(|heard| heard.view.sender.id != member.id));
    match replaced {
        Some(member) => format!(
            "{proposer} has confirmed an initial member at {} whose data directory has since been replaced: restore that directory, or empty the data directory of {proposer} too (it has served no clients) and restart it.",
            member.peer
        ),
        None => format!(
            "{proposer} has confirmed a cluster of {} nodes with {} replicas and {} shards, which does not match this node's options: restart this node with those values.",
            set.members.len(),
            set.replicas,
            set.shards
        ),
    }
}

fn unconfirmed(bootstrap: &BootstrapRound, set: &BootstrapSet) -> String {
    let mut parts = vec![format!(
        "Bootstrap is incomplete. This node has confirmed the initial members {}.",
        peers(&set.members)
    )];
    let others = || set.members.iter().filter(|member| member.id != bootstrap.me.id);
    let mut silent = Vec::new();
    let mut replaced = Vec::new();
    let mut bound_elsewhere = Vec::new();
    // Nodes that are known to be waiting like this one, so their data directories can be emptied.
    let mut waiting = vec![&bootstrap.me.peer];
    for member in others() {
        let peer = &member.peer;
        let confirmed = bootstrap.confirmed_by.contains(&member.id);
        match bootstrap.fresh(peer).map(|heard| &heard.view) {
            None => {
                silent.push(peer);
                let known =
                    if confirmed { "which has confirmed" } else { "whose confirmation has not arrived" };
                parts.push(format!("No reply from {peer}, {known}: restart it with its data directory."));
            }
            Some(view) if view.sender.id != member.id => {
                replaced.push(peer);
                parts.push(format!(
                    "{peer} is running on a different data directory than before: restore the original one."
                ));
            }
            Some(_) if confirmed => waiting.push(peer),
            Some(view) => match &view.stage {
                Stage::Joining | Stage::Welcome { .. } | Stage::Rejected { .. } | Stage::Discovering => {}
                Stage::Seeking { .. } => parts.push(format!("{peer} has not confirmed yet.")),
                // Its message arrived before this node had stored the set. The next one counts.
                Stage::Confirmed { set: theirs } | Stage::Bootstrapped { set: theirs } if theirs == set => {
                    parts.push(format!("{peer} has not repeated its confirmation yet."));
                }
                Stage::Confirmed { .. } | Stage::Bootstrapped { .. } | Stage::OtherCluster { .. } => {
                    bound_elsewhere.push(peer);
                    parts.push(format!("{peer} has confirmed a different set of initial members."));
                }
            },
        }
    }
    let remedy = format!(
        "empty the data directories of {}, which hold no data yet, and restart those nodes.",
        list(&waiting)
    );
    if !bound_elsewhere.is_empty() {
        parts.push(format!("Bootstrap cannot complete: {remedy}"));
    } else if !replaced.is_empty() && silent.is_empty() {
        parts.push(format!("If that data directory is lost, bootstrap cannot complete: {remedy}"));
    } else if !replaced.is_empty() {
        // Never advise emptying on a guess: an unreachable member may be serving an existing
        // cluster.
        parts.push(
            "If that data directory is lost, start the other nodes first: they may have completed bootstrap."
                .to_owned(),
        );
    }
    parts.join(" ")
}

/// The bootstrap file in the data directory belongs to another node.
pub(super) fn foreign_bootstrap_file() -> String {
    "cannot bootstrap: the bootstrap file in this data directory belongs to another node; start this node with its own data directory, or with an empty one".to_owned()
}

/// Another address replies with this node's data directory id.
pub(super) fn cloned_data_dir(other: &Address) -> String {
    format!(
        "cannot bootstrap: the node at {other} is running on a copy of this data directory; restart one of the two nodes with an empty data directory"
    )
}

/// The cluster was bootstrapped with this data directory, which has no record of it.
pub(super) fn old_copy(members: &[BootstrapNode]) -> String {
    format!(
        "cannot bootstrap: {} already bootstrapped a cluster that includes this node, so this data directory is an old copy; start the node with its current data directory, or with an empty one",
        peers(members)
    )
}

fn peers(members: &[BootstrapNode]) -> String {
    list(&members.iter().map(|member| &member.peer).collect::<Vec<_>>())
}

fn list<T: Display>(items: &[T]) -> String {
    match items {
        [] => String::new(),
        [one] => one.to_string(),
        [rest @ .., last] => {
            let rest: Vec<String> = rest.iter().map(ToString::to_string).collect();
            format!("{} and {last}", rest.join(", "))
        }
    }
}
