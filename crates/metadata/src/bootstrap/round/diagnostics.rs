//! Bootstrap messages for the operator: why a node is waiting or has failed, and what to do.

use super::Founding;
use crate::bootstrap::{Founder, FoundingMessage, FoundingSet, Stage};
use crate::address::Address;
use std::fmt::Display;

/// Why the node is waiting. Never empty.
pub(super) fn waiting(founding: &Founding) -> String {
    match &founding.stored {
        Some(stored) => unconfirmed(founding, &stored.set),
        None => seeking(founding),
    }
}

fn seeking(founding: &Founding) -> String {
    let expect = founding.wanted.expect;
    let here: Vec<&Address> = founding.candidates().map(|founder| &founder.peer).collect();
    let mut said = vec![if here.is_empty() {
        format!(
            "Waiting to bootstrap a cluster of {expect} nodes; this node ({}) has not reached any other.",
            founding.me.peer
        )
    } else {
        format!(
            "Waiting to bootstrap a cluster of {expect} nodes; this node ({}) has reached {}.",
            founding.me.peer,
            list(&here)
        )
    }];
    let targets = founding.targets();
    let silent: Vec<&Address> = targets.iter().filter(|address| founding.fresh(address).is_none()).collect();
    if !silent.is_empty() {
        said.push(format!(
            "No reply from {}: start it, or check that the nodes can reach each other's peer addresses.",
            list(&silent)
        ));
    }
    if targets.len() + 1 < expect {
        said.push(format!(
            "Only {} of {expect} addresses are known: add more nodes to --join.",
            targets.len() + 1
        ));
    }
    said.extend(founding.here().flat_map(|view| differences(founding, view)));
    let mut doubles: Vec<u128> =
        founding.here().map(|view| view.founder.id).filter(|&id| founding.runs_twice(id)).collect();
    doubles.sort_unstable();
    doubles.dedup();
    for double in doubles {
        let places: Vec<&Address> =
            founding.here().filter(|view| view.founder.id == double).map(|view| &view.founder.peer).collect();
        said.push(format!(
            "{} are running on clones of one data directory: restart one of them with an empty data directory.",
            list(&places)
        ));
    }
    if founding.has_rival() {
        said.push(format!(
            "Another node also advertises {}: give each node a unique address (--advertise, --peer-port).",
            founding.me.peer
        ));
    }
    for view in founding.bound_elsewhere() {
        said.push(bound_elsewhere(&founding.me, view));
    }
    for view in founding.here() {
        if let Stage::Confirmed { set } = &view.stage
            && set.member(founding.me.id).is_some()
        {
            said.push(cannot_confirm(founding, view, set));
        }
    }
    if founding.waits_for_every_address() {
        let why = if founding.is_crowded() {
            format!("{} addresses are known and {expect} nodes are expected", targets.len() + 1)
        } else {
            format!("--join lists {expect} other nodes, which may already have a cluster")
        };
        said.push(format!(
            "{why}, so every address must reply first to prevent a second cluster: start those nodes, or remove them from --join."
        ));
    }
    let choice = founding.choice();
    let ids: Vec<u128> = choice.iter().map(|founder| founder.id).collect();
    let undecided: Vec<&Address> = founding
        .here()
        .filter(|view| ids.contains(&view.founder.id))
        .filter(|view| matches!(&view.stage, Stage::Seeking { choice } if *choice != ids))
        .map(|view| &view.founder.peer)
        .collect();
    if !undecided.is_empty() {
        said.push(format!(
            "{} does not see the same set of nodes yet: check that all initial members can reach each other.",
            list(&undecided)
        ));
    } else if !choice.is_empty() && !ids.contains(&founding.me.id) {
        let founders: Vec<&Address> = choice.iter().map(|founder| &founder.peer).collect();
        said.push(format!(
            "More nodes are reachable than expected: {} will bootstrap the cluster, and this node will then join it.",
            list(&founders)
        ));
    }
    said.join(" ")
}

fn differences(founding: &Founding, view: &FoundingMessage) -> Vec<String> {
    let mine = &founding.wanted;
    let peer = &view.founder.peer;
    let mut said = Vec::new();
    let mut compare = |option: &str, theirs: u64, ours: u64| {
        if theirs != ours {
            said.push(format!("{peer} was started with {option} {theirs}, this node with {ours}: use the same value on all initial members."));
        }
    };
    compare("--bootstrap-expect", u64::from(view.expect), mine.expect as u64);
    compare("--replicas", u64::from(view.replicas), u64::from(mine.replicas));
    compare("--shards", u64::from(view.shards), u64::from(mine.shards));
    said
}

fn bound_elsewhere(me: &Founder, view: &FoundingMessage) -> String {
    let peer = &view.founder.peer;
    let members = match &view.stage {
        Stage::Elsewhere { members, .. } => members,
        Stage::Confirmed { set } | Stage::Founded { set } => &set.members,
        Stage::Seeking { .. }
        | Stage::Joining
        | Stage::Welcome { .. }
        | Stage::TurnedAway { .. }
        | Stage::Looking => {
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

fn cannot_confirm(founding: &Founding, view: &FoundingMessage, set: &FoundingSet) -> String {
    let proposer = &view.founder.peer;
    if let Some(record) = set.member(founding.me.id)
        && *record != founding.me
    {
        return format!(
            "{proposer} expects this node at {}, but it is running at {}: restart it with its previous addresses or, if this data directory is a clone, with an empty one.",
            record.peer, founding.me.peer
        );
    }
    let replaced = set
        .members
        .iter()
        .find(|member| founding.fresh(&member.peer).is_some_and(|heard| heard.view.founder.id != member.id));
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

fn unconfirmed(founding: &Founding, set: &FoundingSet) -> String {
    let mut said = vec![format!("Bootstrap is incomplete. This node has confirmed the initial members {}.", peers(&set.members))];
    let others = || set.members.iter().filter(|member| member.id != founding.me.id);
    let (mut silent, mut replaced, mut bound_elsewhere) = (Vec::new(), Vec::new(), Vec::new());
    // Nodes that are known to be waiting like this one, so their data directories can be emptied.
    let mut waiting = vec![&founding.me.peer];
    for member in others() {
        let peer = &member.peer;
        let confirmed = founding.confirmed_by.contains(&member.id);
        match founding.fresh(peer).map(|heard| &heard.view) {
            None => {
                silent.push(peer);
                let known = if confirmed {
                    "which has confirmed"
                } else {
                    "whose confirmation has not arrived"
                };
                said.push(format!("No reply from {peer}, {known}: restart it with its data directory."));
            }
            Some(view) if view.founder.id != member.id => {
                replaced.push(peer);
                said.push(format!("{peer} is running on a different data directory than before: restore the original one."));
            }
            Some(_) if confirmed => waiting.push(peer),
            Some(view) => match &view.stage {
                Stage::Joining | Stage::Welcome { .. } | Stage::TurnedAway { .. } | Stage::Looking => {}
                Stage::Seeking { .. } => said.push(format!("{peer} has not confirmed yet.")),
                Stage::Confirmed { .. } | Stage::Founded { .. } | Stage::Elsewhere { .. } => {
                    bound_elsewhere.push(peer);
                    said.push(format!("{peer} has confirmed a different set of initial members."));
                }
            },
        }
    }
    let way_out = format!(
        "empty the data directories of {}, which hold no data yet, and restart those nodes.",
        list(&waiting)
    );
    if !bound_elsewhere.is_empty() {
        said.push(format!("Bootstrap cannot complete: {way_out}"));
    } else if !replaced.is_empty() && silent.is_empty() {
        said.push(format!("If that data directory is lost, bootstrap cannot complete: {way_out}"));
    } else if !replaced.is_empty() {
        // Never advise emptying on a guess: an unreachable member may be serving an existing
        // cluster.
        said.push(
            "If that data directory is lost, start the other nodes first: they may have completed bootstrap."
                .to_owned(),
        );
    }
    said.join(" ")
}

/// The bootstrap file in the data directory belongs to another node.
pub(super) fn foreign_founding_file() -> String {
    "cannot bootstrap: the bootstrap file in this data directory belongs to another node; start this node with its own data directory, or with an empty one".to_owned()
}

/// Another address replies with this node's data directory id.
pub(super) fn copied_folder(other: &Address) -> String {
    format!(
        "cannot bootstrap: the node at {other} is running on a copy of this data directory; restart one of the two nodes with an empty data directory"
    )
}

/// The cluster was bootstrapped with this data directory, which has no record of it.
pub(super) fn old_copy(members: &[Founder]) -> String {
    format!(
        "cannot bootstrap: {} already bootstrapped a cluster that includes this node, so this data directory is an old copy; start the node with its current data directory, or with an empty one",
        peers(members)
    )
}

fn peers(members: &[Founder]) -> String {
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
