//! Joining an existing cluster: the new node sends join requests to its known addresses until a
//! member replies with a [`Welcome`].
//!
//! A request carries the id of the node's data directory. The metadata group assigns one node id
//! per data directory, however often it is requested, so lost and duplicated messages are harmless.
//! The new node persists the reply before it uses that id.
//!
//! The driver authenticates peers with the cluster secret.

use super::message::{BootstrapMessage, Stage};
use super::set::{BootstrapNode, BootstrapSet};
use crate::address::Address;
use bytes::Bytes;
use proto::ids::{LogIndex, NodeId};
use proto::time::Mono;
use std::time::Duration;

/// Interval between join requests.
const REQUEST_INTERVAL: Duration = Duration::from_millis(200);
/// Minimum interval between status messages.
const STATUS_INTERVAL: Duration = Duration::from_secs(1);

/// A member's reply to a successful join request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Welcome {
    /// The cluster's bootstrap set.
    pub set: BootstrapSet,
    /// The id assigned to the new node.
    pub node: NodeId,
    /// The metadata group's log index at which the metadata was read.
    pub index: LogIndex,
    /// The encoded cluster metadata. It includes the new node.
    pub metadata: Bytes,
}

/// An output of [`Joining`]. The driver handles outputs in order.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant)] // there are only a few each second
pub enum JoinOutput {
    /// Send this; it may be lost.
    Send {
        /// The address to connect to.
        to: Address,
        /// The message.
        message: BootstrapMessage,
    },
    /// The cluster admitted the node.
    Welcome(Welcome),
    /// A status message that explains the wait. At most one a second, and only if it changed.
    Waiting(String),
}

/// The state machine of a joining node.
#[derive(Debug)]
pub struct Joining {
    me: BootstrapNode,
    /// Addresses of members.
    join: Vec<Address>,
    next_request: Option<Mono>,
    /// The reason given by the last peer that did not admit this node.
    last_reply: Option<String>,
    status: String,
    status_at: Mono,
    is_over: bool,
}

impl Joining {
    /// Creates the state machine. The first step produces the first outputs.
    pub fn new(me: BootstrapNode, join: Vec<Address>) -> Joining {
        let last_reply = None;
        let status = String::new();
        Joining { me, join, next_request: None, last_reply, status, status_at: Mono(0), is_over: false }
    }

    /// Advances time and handles an optional message.
    pub fn step(&mut self, now: Mono, message: Option<BootstrapMessage>) -> Vec<JoinOutput> {
        let mut out = Vec::new();
        if let Some(message) = message
            && !self.is_over
        {
            let peer = message.sender.peer;
            match message.stage {
                Stage::Welcome { set, node, index, metadata } => {
                    self.is_over = true;
                    out.push(JoinOutput::Welcome(Welcome { set, node, index, metadata }));
                }
                Stage::Rejected { why } => {
                    self.last_reply = Some(format!("{peer} rejected the request: {why}."))
                }
                Stage::Joining => self.last_reply = Some(format!("{peer} is also waiting to join.")),
                Stage::Seeking { .. } | Stage::Confirmed { .. } => {
                    self.last_reply = Some(format!(
                        "{peer} is not in a cluster yet: it is waiting for the initial members (--bootstrap-expect)."
                    ));
                }
                // The member is waiting for the metadata group to admit this node.
                Stage::Bootstrapped { .. } | Stage::OtherCluster { .. } | Stage::Discovering => {}
            }
        }
        if self.is_over || self.next_request.is_some_and(|at| now < at) {
            return out;
        }
        let is_first = self.next_request.replace(now + REQUEST_INTERVAL).is_none();
        for to in self.join.iter().filter(|to| **to != self.me.peer) {
            let message = BootstrapMessage::about_joining(self.me.clone(), to.clone(), Stage::Joining);
            out.push(JoinOutput::Send { to: to.clone(), message });
        }
        if is_first {
            self.status_at = now;
        } else if now - self.status_at >= STATUS_INTERVAL {
            let status = self.waiting();
            if status != self.status {
                self.status_at = now;
                self.status.clone_from(&status);
                out.push(JoinOutput::Waiting(status));
            }
        }
        out
    }

    fn waiting(&self) -> String {
        let at: Vec<String> = self.join.iter().map(ToString::to_string).collect();
        let waits = format!("Waiting to join the cluster at {}.", at.join(", "));
        match &self.last_reply {
            Some(last_reply) => format!("{waits} {last_reply}"),
            None => format!(
                "{waits} No reply yet: check that a member is running there, and that this is its peer address (--peer-port)."
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bootstrap::Pattern;

    fn bootstrap_node(port: u16) -> BootstrapNode {
        let at = |port| Address::new("127.0.0.1", port);
        BootstrapNode { id: u128::from(port), peer: at(port), resp: at(port + 1), http: at(port + 2) }
    }

    fn status_of(outputs: &[JoinOutput]) -> Option<&str> {
        outputs.iter().find_map(|output| match output {
            JoinOutput::Waiting(status) => Some(status.as_str()),
            _ => None,
        })
    }

    #[test]
    fn a_joining_node_retries_until_admitted_and_reports_its_status() {
        let member = bootstrap_node(100).peer;
        let mut joining = Joining::new(bootstrap_node(200), vec![member.clone()]);
        let second = |number: u64| Mono(number * 1_000_000_000);
        let first = joining.step(second(1), None);
        assert!(matches!(&first[..], [JoinOutput::Send { to, message }]
            if *to == member && message.stage == Stage::Joining && message.sender.id == 200));
        assert!(joining.step(second(1), None).is_empty(), "no immediate retry");
        assert!(status_of(&joining.step(second(3), None)).unwrap().contains("No reply yet"));
        let turned = Stage::Rejected { why: "the cluster is full".to_owned() };
        let message = BootstrapMessage::about_joining(bootstrap_node(100), member, turned);
        assert!(status_of(&joining.step(second(5), Some(message))).unwrap().contains("the cluster is full"));
        let set = BootstrapSet {
            cluster: proto::ids::ClusterId([1; 16]),
            token_key: [2; 32],
            members: vec![bootstrap_node(100)],
            replicas: 3,
            shards: 1,
            pattern: Pattern::Striped,
        };
        let index = LogIndex(7);
        let metadata = Bytes::from_static(b"copy");
        let stage = Stage::Welcome { set: set.clone(), node: NodeId(2), index, metadata: metadata.clone() };
        let message = BootstrapMessage::about_joining(bootstrap_node(100), bootstrap_node(200).peer, stage);
        assert_eq!(BootstrapMessage::decode(&message.encode()), Ok(message.clone()));
        let welcome = Welcome { set, node: NodeId(2), index, metadata };
        assert_eq!(joining.step(second(6), Some(message)), [JoinOutput::Welcome(welcome)]);
        assert!(joining.step(second(9), None).is_empty(), "no output after the welcome");
    }
}
