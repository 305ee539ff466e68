//! The check before a node serves as a cluster of one, although `--join` names other nodes.
//!
//! Such a node was restored from a backup, or was first started without `--join`. If the nodes of
//! `--join` have data too, each would accept writes on its own. So the node serves only when every
//! address of `--join` has a node without data. For a restored node, a refused connection is
//! enough, because the machines of its new cluster may not be ready yet.
//!
//! A node listens before it probes, and keeps listening. So of two such nodes that list each
//! other, the later one cannot find the earlier one's port closed, and at most one of them passes.
//! Nodes without data are notified that the cluster exists, so that they join it instead of
//! bootstrapping another.

use super::message::BootstrapMessage;
use super::set::{BootstrapNode, BootstrapSet};
use crate::address::Address;
use proto::ids::{ClusterId, NodeId};
use proto::time::Mono;
use std::collections::BTreeMap;
use std::time::Duration;

/// How long no peer may have been bootstrapping before the check passes: five bootstrap rounds.
const QUIET: Duration = Duration::from_secs(1);
const ONLY_ITSELF: &str = "this data directory holds a cluster of one node, but --bootstrap-expect names a larger one; list the other nodes in --join and start them with empty data directories, or start this node without both options";

/// The result of connecting to a peer address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Probe {
    /// The first attempt has not ended.
    Pending,
    /// A timeout, an unknown name or a failed handshake. A node may be running there.
    Unreachable,
    /// The connection was refused: nothing listens there.
    Closed,
    /// The address leads to this process.
    Itself,
    /// A node that belongs to no cluster yet.
    Empty,
    /// A node that belongs to a cluster.
    Member {
        /// Its cluster.
        cluster: ClusterId,
        /// Its id in that cluster.
        node: NodeId,
    },
}

/// An output of the check. The driver handles outputs in order.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant)] // there are only a few each second
pub enum JoinCheckOutput {
    /// Send this; it may be lost.
    Send {
        /// The address to connect to.
        to: Address,
        /// The message.
        message: BootstrapMessage,
    },
    /// Why the node waits. Only when the reason has changed.
    Waiting(String),
    /// The node must not start. Record this for the next start.
    Conflict(String),
    /// The node may serve.
    Passed,
}

/// Why a node is the only member of its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cause {
    Restored,
    StartedAlone,
}

/// The check of one start.
#[derive(Debug)]
pub struct JoinCheck {
    me: BootstrapNode,
    set: BootstrapSet,
    cause: Cause,
    /// The other addresses of `--join`, with their latest results.
    peers: BTreeMap<Address, Probe>,
    /// Whether a closed port is not enough.
    needs_replies: bool,
    /// Whether `--bootstrap-expect` names a larger cluster, for which `--join` needs another node.
    needs_another_node: bool,
    /// Until then an empty peer may still be bootstrapping.
    quiet_at: Mono,
    reason: String,
}

impl JoinCheck {
    /// The check of a restored node's first start. `expect` is the value of `--bootstrap-expect`.
    /// `had_conflict` is whether an earlier start ended in [`JoinCheckOutput::Conflict`].
    pub fn restored(
        me: BootstrapNode,
        set: BootstrapSet,
        join: &[Address],
        expect: Option<usize>,
        had_conflict: bool,
    ) -> JoinCheck {
        let check = JoinCheck::started_alone(me, set, join, None);
        // After a conflict the other node may only be restarting. With a partial list, a peer that
        // starts later may not have this node's address to probe.
        let needs_replies = had_conflict || expect.is_some_and(|expect| check.peers.len() + 1 < expect);
        JoinCheck { cause: Cause::Restored, needs_replies, ..check }
    }

    /// The check of a node that has served before, and that no other node has ever joined. The
    /// cluster that `join` names may only be down, so every address must reply.
    pub fn started_alone(
        me: BootstrapNode,
        set: BootstrapSet,
        join: &[Address],
        expect: Option<usize>,
    ) -> JoinCheck {
        let others = join.iter().filter(|address| **address != me.peer);
        let peers = others.map(|peer| (peer.clone(), Probe::Pending)).collect();
        JoinCheck {
            me,
            set,
            cause: Cause::StartedAlone,
            peers,
            needs_replies: true,
            needs_another_node: expect.is_some_and(|expect| expect > 1),
            quiet_at: Mono(0),
            reason: String::new(),
        }
    }

    /// Takes a message if one has arrived, and the current state of the connection to each peer.
    pub fn step(
        &mut self,
        now: Mono,
        message: Option<&BootstrapMessage>,
        mut probe: impl FnMut(&Address) -> Probe,
    ) -> Vec<JoinCheckOutput> {
        let mut to_notify = Vec::new();
        if let Some(message) = message.filter(|message| message.stage.is_bootstrapping()) {
            self.quiet_at = now + QUIET;
            to_notify.push(message.sender.peer.clone());
        }
        let mut silent = Vec::new();
        for (address, result) in &mut self.peers {
            let before = std::mem::replace(result, probe(address));
            match *result {
                // The node stopped before it had stored the admission of this member.
                Probe::Member { cluster, node }
                    if self.cause == Cause::StartedAlone
                        && cluster == self.set.cluster
                        && node > NodeId(1) =>
                {
                    return vec![JoinCheckOutput::Passed];
                }
                Probe::Member { cluster, .. } => {
                    return vec![JoinCheckOutput::Conflict(self.cause.conflict(address, cluster))];
                }
                Probe::Empty if before != Probe::Empty => {
                    self.quiet_at = now + QUIET;
                    to_notify.push(address.clone());
                }
                Probe::Unreachable => silent.push(address.to_string()),
                Probe::Closed if self.needs_replies => silent.push(address.to_string()),
                Probe::Pending | Probe::Closed | Probe::Itself | Probe::Empty => {}
            }
        }
        if self.needs_another_node && self.peers.values().all(|result| *result == Probe::Itself) {
            return vec![JoinCheckOutput::Conflict(ONLY_ITSELF.to_owned())];
        }
        let tell = |to: Address| {
            let message = BootstrapMessage::cluster_exists(self.me.clone(), to.clone(), &self.set);
            JoinCheckOutput::Send { to, message }
        };
        let mut out: Vec<JoinCheckOutput> = to_notify.into_iter().map(tell).collect();
        if !silent.is_empty() {
            let reason = self.cause.waiting(&silent.join(", "));
            if reason != self.reason {
                self.reason.clone_from(&reason);
                out.push(JoinCheckOutput::Waiting(reason));
            }
        } else if now >= self.quiet_at && self.peers.values().all(|result| *result != Probe::Pending) {
            out.push(JoinCheckOutput::Passed);
        }
        out
    }
}

impl Cause {
    fn waiting(self, silent: &str) -> String {
        let what = match self {
            Cause::Restored => "was restored from a backup",
            Cause::StartedAlone => "has data as a cluster of its own",
        };
        format!(
            "This node {what} and must check that the nodes of --join have no data. No reply from {silent}: start them with empty data directories, or start this node without --join and --bootstrap-expect."
        )
    }

    fn conflict(self, address: &Address, cluster: ClusterId) -> String {
        let (what, remedy) = match self {
            Cause::Restored => ("was restored from a backup", "Restore on one node only"),
            Cause::StartedAlone => ("holds a cluster of its own", "Keep the data of one cluster only"),
        };
        format!(
            "this data directory {what}, but {address} in --join has data too (cluster {cluster}), and the two would be separate clusters. {remedy}, and start the others with empty data directories: they join it. To run a separate cluster, remove the other cluster's addresses from --join"
        )
    }
}
