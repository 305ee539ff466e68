//! Node selection: the map from slots to leaders, and the backoff for failed nodes.
//!
//! The map is only an optimization. Every node forwards requests for any key, so a stale map costs
//! one hop and never a wrong result. The client therefore pipelines map refreshes with other
//! commands and never waits for one.
//!
//! A node that the map has named only as a replica is a *standby*. It may be in a distant region,
//! so the client uses it only when no other node is usable.
//!
//! After a failure, the client avoids a node for 100 ms. The backoff doubles with each failure, up
//! to 5 s, until the node replies. If all nodes are in backoff, the client waits for the earliest
//! one.

use crate::error::Error;
use bytes::Bytes;
use proto::ids::Slot;
use proto::limits::{MAX_HOST_BYTES, MAX_NODES, SLOT_COUNT};
use proto::time::Mono;
use proto::values::printable::redact_url;
use proto::values::reply::Reply;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const INITIAL_BACKOFF: Duration = Duration::from_millis(100);
const MAX_BACKOFF: Duration = Duration::from_secs(5);
/// The refresh interval for a map that appears to be correct.
const MAP_REFRESH_INTERVAL: Duration = Duration::from_secs(5);
/// The minimum refresh interval for a map that appears to be stale.
const STALE_MAP_REFRESH_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug)]
struct Node {
    address: Arc<str>,
    /// Failures since the node's last reply.
    failures: u32,
    /// Ignored while `failures` is 0.
    backoff_until: Mono,
    is_standby: bool,
}

/// A range of slots with one leader. `node` is an index into `Routing::nodes`.
#[derive(Debug)]
struct SlotRange {
    first: u16,
    last: u16,
    node: usize,
}

/// The node for the next attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Choice {
    Node(Arc<str>),
    /// Every node is in backoff until this time.
    WaitUntil(Mono),
}

/// The nodes and slot leaders that a client has discovered.
#[derive(Debug)]
pub struct Routing {
    nodes: Vec<Node>,
    /// Sorted, without overlaps.
    ranges: Vec<SlotRange>,
    /// Slots redirected with `MOVED` since the last map refresh.
    moved: BTreeMap<u16, usize>,
    refreshed_at: Option<Mono>,
    is_stale: bool,
    /// Whether advertised addresses are ignored unless they are already known.
    is_restricted: bool,
    turn: usize,
}

impl Routing {
    pub(crate) fn new(addresses: &[String]) -> Result<Routing, Error> {
        let mut routing = Routing {
            nodes: Vec::new(),
            ranges: Vec::new(),
            moved: BTreeMap::new(),
            refreshed_at: None,
            is_stale: true,
            is_restricted: false,
            turn: 0,
        };
        for address in addresses {
            if split(address).is_none() {
                let address = redact_url(address);
                return Err(Error::invalid(format!(
                    "invalid address {address:?}: expected HOST:PORT, the Redis protocol address of any node"
                )));
            }
            routing.index_of(address);
        }
        if routing.nodes.is_empty() {
            Err(Error::invalid("no address given; specify at least one node as HOST:PORT"))
        } else {
            Ok(routing)
        }
    }

    /// Stops discovering addresses. Requests for a slot with an unknown leader go to any known
    /// node.
    pub(crate) fn restrict(&mut self) {
        self.is_restricted = true;
    }

    fn may_use(&self, address: &str) -> bool {
        !self.is_restricted || self.find(address).is_some()
    }

    /// Returns all known addresses, the initial ones first.
    pub fn addresses(&self) -> impl Iterator<Item = &Arc<str>> {
        self.nodes.iter().map(|node| &node.address)
    }

    /// Returns the address of the slot's leader, according to the map.
    pub fn leader_of(&self, slot: Slot) -> Option<&Arc<str>> {
        self.leader_index(slot).map(|node| &self.nodes[node].address)
    }

    /// Selects a node for this slot, other than `avoid` if possible.
    pub(crate) fn choose(&mut self, now: Mono, slot: Option<Slot>, avoid: Option<&str>) -> Choice {
        let usable = |node: &Node| node.failures == 0 || node.backoff_until <= now;
        let avoided = |node: &Node| Some(&*node.address) == avoid;
        if let Some(leader) = slot.and_then(|slot| self.leader_index(slot)) {
            let leader = &self.nodes[leader];
            if usable(leader) && !avoided(leader) {
                return Choice::Node(leader.address.clone());
            }
        }
        self.turn = self.turn.wrapping_add(1);
        let count = self.nodes.len();
        let in_turn = || (0..count).map(|step| &self.nodes[self.turn.wrapping_add(step) % count]);
        let best = in_turn().filter(|node| usable(node)).min_by_key(|node| (avoided(node), node.is_standby));
        if let Some(node) = best {
            return Choice::Node(node.address.clone());
        }
        let until = self.nodes.iter().map(|node| node.backoff_until).min().expect("there is always a node");
        Choice::WaitUntil(until)
    }

    /// Whether the next attempt should also refresh the map. If so, records the refresh time.
    pub(crate) fn should_refresh_map(&mut self, now: Mono) -> bool {
        let pause = if self.is_stale { STALE_MAP_REFRESH_INTERVAL } else { MAP_REFRESH_INTERVAL };
        let due = self.refreshed_at.is_none_or(|asked| now - asked >= pause);
        if due {
            self.refreshed_at = Some(now);
        }
        due
    }

    /// Resets the backoff of a node that replied.
    pub(crate) fn answered(&mut self, address: &str) {
        if let Some(node) = self.find(address) {
            self.nodes[node].failures = 0;
        }
    }

    /// Starts or extends the backoff of a node that failed.
    pub(crate) fn failed(&mut self, now: Mono, address: &str) {
        self.is_stale = true;
        let Some(node) = self.find(address) else { return };
        let node = &mut self.nodes[node];
        let backoff = (INITIAL_BACKOFF * 2u32.pow(node.failures.min(16))).min(MAX_BACKOFF);
        node.failures += 1;
        node.backoff_until = now + backoff;
    }

    /// Records a `MOVED` redirect.
    pub(crate) fn moved(&mut self, slot: Slot, address: &str) {
        self.is_stale = true;
        if split(address).is_some() && slot.0 < SLOT_COUNT && self.may_use(address) {
            let node = self.index_of(address);
            self.moved.insert(slot.0, node);
        }
    }

    /// Marks the map as possibly stale, for example after an error caused by an election.
    pub(crate) fn mark_stale(&mut self) {
        self.is_stale = true;
    }

    /// Replaces the map with the reply to `CLUSTER SLOTS` from the node at `from`. A malformed
    /// reply leaves the map unchanged.
    pub fn learn(&mut self, from: &str, reply: &Reply) {
        let Reply::Array(rows) = reply else { return };
        let Some((from_host, _)) = split(from) else { return };
        let mut ranges = Vec::with_capacity(rows.len());
        for row in rows {
            let Some((first, last, address, replicas)) = slots_row(row, from_host) else { return };
            for replica in replicas.iter().filter_map(|replica| address_of(replica, from_host)) {
                self.add_standby(&replica);
            }
            if self.may_use(&address) {
                let node = self.index_of(&address);
                ranges.push(SlotRange { first, last, node });
            }
        }
        ranges.sort_by_key(|run| run.first);
        self.is_stale = rows.is_empty();
        self.ranges = ranges;
        self.moved.clear();
    }

    fn leader_index(&self, slot: Slot) -> Option<usize> {
        if let Some(&node) = self.moved.get(&slot.0) {
            return Some(node);
        }
        let run = self.ranges.partition_point(|run| run.last < slot.0);
        self.ranges.get(run).filter(|run| run.first <= slot.0).map(|run| run.node)
    }

    fn find(&self, address: &str) -> Option<usize> {
        self.nodes.iter().position(|node| &*node.address == address)
    }

    fn add_standby(&mut self, address: &str) {
        if !self.is_restricted && self.nodes.len() < MAX_NODES && self.find(address).is_none() {
            let node = self.index_of(address);
            self.nodes[node].is_standby = true;
        }
    }

    /// Returns the index of an address in regular use, adding it if it is new. Addresses are
    /// untrusted input, so the table is bounded: when it is full, a new address replaces the last
    /// one.
    fn index_of(&mut self, address: &str) -> usize {
        if let Some(node) = self.find(address) {
            self.nodes[node].is_standby = false;
            return node;
        }
        let node =
            Node { address: address.into(), failures: 0, backoff_until: Mono::default(), is_standby: false };
        if self.nodes.len() == MAX_NODES {
            self.nodes.pop();
        }
        self.nodes.push(node);
        self.nodes.len() - 1
    }
}

/// Host and port of `HOST:PORT`. The host of an IPv6 address keeps its brackets.
pub(crate) fn split(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    let port = port.parse().ok().filter(|&port| port != 0)?;
    let plain = !host.contains(':') || (host.starts_with('[') && host.ends_with(']'));
    (plain && !host.contains(['@', '/']) && !host.is_empty() && host.len() <= MAX_HOST_BYTES)
        .then_some((host, port))
}

/// Parses `[first, last, leader, replica, …]`, except for the replicas.
fn slots_row<'a>(row: &'a Reply, from_host: &str) -> Option<(u16, u16, String, &'a [Reply])> {
    let Reply::Array(row) = row else { return None };
    let [Reply::Int(first), Reply::Int(last), leader, replicas @ ..] = &row[..] else { return None };
    let slot = |slot: i64| u16::try_from(slot).ok().filter(|&slot| slot < SLOT_COUNT);
    Some((slot(*first)?, slot(*last)?, address_of(leader, from_host)?, replicas))
}

/// Parses `[host, port, id, …]`. An empty host means the node that replied.
fn address_of(node: &Reply, from_host: &str) -> Option<String> {
    let Reply::Array(node) = node else { return None };
    let [host, Reply::Int(port), ..] = &node[..] else { return None };
    let host = match host {
        Reply::Bulk(host) => std::str::from_utf8(host).ok()?,
        Reply::Nil => "",
        _ => return None,
    };
    let host = match host {
        "" => from_host.to_owned(),
        host if host.contains(':') && !host.starts_with('[') => format!("[{host}]"),
        host => host.to_owned(),
    };
    let address = format!("{host}:{port}");
    split(&address)?;
    Some(address)
}

/// The command that fetches the slot map for `learn`.
pub(crate) fn slot_map_request() -> Vec<Bytes> {
    vec![Bytes::from_static(b"CLUSTER"), Bytes::from_static(b"SLOTS")]
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;

    fn node(port: i64) -> Reply {
        Reply::Array(vec![Reply::bulk("h"), Reply::Int(port), Reply::bulk("id")])
    }

    fn row(first: i64, last: i64, port: i64) -> Reply {
        Reply::Array(vec![Reply::Int(first), Reply::Int(last), node(port)])
    }

    fn routing() -> Routing {
        let mut routing = Routing::new(&["h:1".to_owned()]).unwrap();
        routing.learn("h:1", &Reply::Array(vec![row(8192, 16383, 2), row(0, 8191, 1)]));
        routing
    }

    fn at(choice: Choice) -> String {
        match choice {
            Choice::Node(address) => address.to_string(),
            Choice::WaitUntil(until) => format!("wait {}", until.0 / MS),
        }
    }

    #[test]
    fn slot_routes_to_its_leader_except_during_backoff() {
        let mut routing = routing();
        assert_eq!(at(routing.choose(Mono(0), Some(Slot(9000)), None)), "h:2");
        assert_eq!(at(routing.choose(Mono(0), Some(Slot(0)), None)), "h:1");
        routing.failed(Mono(0), "h:2");
        assert_eq!(at(routing.choose(Mono(1), Some(Slot(9000)), None)), "h:1");
        assert_eq!(at(routing.choose(Mono(100 * MS), Some(Slot(9000)), None)), "h:2");
    }

    #[test]
    fn a_replica_is_used_only_when_the_others_have_failed_or_once_it_has_led() {
        let mut routing = Routing::new(&["h:1".to_owned()]).unwrap();
        let with_replica = Reply::Array(vec![Reply::Int(0), Reply::Int(16383), node(1), node(2)]);
        routing.learn("h:1", &Reply::Array(vec![with_replica]));
        let two_turns = |routing: &mut Routing| {
            let mut nodes = [(); 2].map(|()| at(routing.choose(Mono(0), None, None)));
            nodes.sort();
            nodes
        };
        assert_eq!(two_turns(&mut routing), ["h:1", "h:1"]);
        routing.failed(Mono(0), "h:1");
        assert_eq!(at(routing.choose(Mono(0), Some(Slot(0)), None)), "h:2");
        routing.answered("h:1");
        routing.learn("h:2", &Reply::Array(vec![row(0, 16383, 2)]));
        assert_eq!(two_turns(&mut routing), ["h:1", "h:2"]);
    }

    #[test]
    fn backoff_doubles_until_the_node_replies() {
        let mut routing = Routing::new(&["h:1".to_owned()]).unwrap();
        for expected in [100, 200, 400, 800, 1600, 3200, 5000, 5000] {
            routing.failed(Mono(0), "h:1");
            assert_eq!(at(routing.choose(Mono(0), None, None)), format!("wait {expected}"));
        }
        routing.answered("h:1");
        assert_eq!(at(routing.choose(Mono(0), None, None)), "h:1");
    }

    #[test]
    fn a_move_corrects_one_slot_until_the_map_is_learned_again() {
        let mut routing = routing();
        routing.moved(Slot(7), "h:3");
        assert_eq!(at(routing.choose(Mono(0), Some(Slot(7)), None)), "h:3");
        assert_eq!(at(routing.choose(Mono(0), Some(Slot(8)), None)), "h:1");
        routing.learn("h:1", &Reply::Array(vec![row(0, 16383, 2)]));
        assert_eq!(at(routing.choose(Mono(0), Some(Slot(7)), None)), "h:2");
    }

    #[test]
    fn a_restricted_client_uses_only_the_addresses_that_it_was_given() {
        let mut routing = Routing::new(&["h:1".to_owned(), "h:3".to_owned()]).unwrap();
        routing.restrict();
        routing.learn("h:1", &Reply::Array(vec![row(0, 8191, 2), row(8192, 16383, 3)]));
        routing.moved(Slot(7), "h:4");
        assert_eq!(routing.addresses().map(|address| &**address).collect::<Vec<_>>(), ["h:1", "h:3"]);
        assert_eq!(routing.leader_of(Slot(7)), None);
        assert_eq!(at(routing.choose(Mono(0), Some(Slot(9000)), None)), "h:3");
    }

    #[test]
    fn a_broken_map_changes_nothing() {
        let mut routing = routing();
        for bad in [
            Reply::Nil,
            Reply::Array(vec![row(0, 16384, 5)]),
            Reply::Array(vec![row(-1, 5, 5)]),
            Reply::Array(vec![row(0, 5, 0)]),
            Reply::Array(vec![Reply::Array(vec![Reply::Int(0)])]),
        ] {
            routing.learn("h:1", &bad);
            assert_eq!(routing.leader_of(Slot(0)).map(|a| &**a), Some("h:1"), "{bad:?}");
        }
    }

    #[test]
    fn an_empty_host_means_the_node_that_was_asked() {
        let mut routing = Routing::new(&["seed.example:1".to_owned()]).unwrap();
        let leader = Reply::Array(vec![Reply::bulk(""), Reply::Int(9), Reply::bulk("id")]);
        routing.learn(
            "seed.example:1",
            &Reply::Array(vec![Reply::Array(vec![Reply::Int(0), Reply::Int(16383), leader])]),
        );
        assert_eq!(routing.leader_of(Slot(0)).map(|a| &**a), Some("seed.example:9"));
    }

    #[test]
    fn a_url_is_rejected_without_its_password() {
        for url in ["redis://:sesame@h:1", "ann:sesame@h:1", "redis://h:1?password=sesame", "[a:sesame@h]:1"]
        {
            let error = Routing::new(&[url.to_owned()]).unwrap_err();
            assert!(!format!("{error} {error:?}").contains("sesame"), "{error}");
        }
    }

    #[test]
    fn addresses_are_host_and_port() {
        for bad in ["", "h", "h:", ":1", "h:0", "h:70000", "::1:7001"] {
            assert!(Routing::new(&[bad.to_owned()]).is_err(), "{bad}");
        }
        assert!(Routing::new(&["[::1]:7001".to_owned()]).is_ok());
        assert!(Routing::new(&[]).is_err());
    }
}
