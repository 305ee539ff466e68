//! SENTINEL: lets clients that know one server at a time fail over between nodes.
//!
//! Every node is a sentinel. Any node can serve every key, but these clients expect all sentinels
//! to name the same master. So the master is the leader of the metadata group: the nodes agree on
//! it, it has a majority, and it changes only when it must.
//!
//! In a cluster with regions, each region has a master of its own, and a sentinel lists only the
//! nodes of its region. So a client stays in the region of the sentinels that it was given.
//!
//! A node in a voter region that knows no leader names no master, so that clients ask the next
//! sentinel.
//!
//! Every port serves these commands. On `--sentinel-port` the node is nothing but a sentinel, for
//! clients that check that.

use crate::Port;
use crate::lock::{Mutex, locked};
use bytes::Bytes;
use metadata::Address;
use node::Core;
use proto::commands::{Family, Row, SentinelCommand};
use proto::ids::NodeId;
use proto::peer::subscribers::Publication;
use proto::time::Mono;
use proto::values::reply::Reply;
use std::collections::BTreeMap;
use std::time::Duration;

/// A master that knows no leader for this long sends its clients away.
const ISOLATION_TIMEOUT: Duration = Duration::from_secs(3);

/// The advertised addresses of a node's optional ports.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientPorts {
    /// That of `--standalone-port`.
    pub standalone: Option<Address>,
    /// That of `--sentinel-port`.
    pub sentinel: Option<Address>,
}

/// The state of `SENTINEL`, which all workers share.
#[derive(Debug)]
pub struct Sentinel {
    names: Vec<String>,
    own: ClientPorts,
    /// Those of the members that this node has had a link to.
    others: Mutex<BTreeMap<NodeId, ClientPorts>>,
}

impl Sentinel {
    /// A sentinel for masters with these names, on a node with these ports.
    pub fn new(names: Vec<String>, own: ClientPorts) -> Sentinel {
        Sentinel { names, own, others: Mutex::default() }
    }

    /// Whether this node has no standalone port to advertise.
    pub(crate) fn advertises_main_port(&self) -> bool {
        self.own.standalone.is_none()
    }

    /// Records the addresses that linked members have announced.
    pub fn learn(&self, addresses: impl Iterator<Item = (NodeId, ClientPorts)>) {
        locked(&self.others).extend(addresses);
    }

    /// The host and the port of a member's standalone port, or else of its main port.
    fn address(&self, node: NodeId, core: &Core) -> Option<[String; 2]> {
        let standalone = if node == core.node() {
            self.own.standalone.clone()
        } else {
            locked(&self.others).get(&node).and_then(|ports| ports.standalone.clone())
        };
        let main = &core.metadata().members.get(&node)?.resp;
        let address = standalone.as_ref().unwrap_or(main);
        Some([address.host.clone(), address.port.to_string()])
    }

    /// The host and the port of another member's sentinel port.
    fn sentinel_address(&self, node: NodeId) -> Option<[String; 2]> {
        locked(&self.others).get(&node)?.sentinel.as_ref().map(|it| [it.host.clone(), it.port.to_string()])
    }

    /// ROLE on the sentinel port.
    pub(super) fn role(&self) -> Reply {
        let names = self.names.iter().cloned().map(Reply::bulk).collect();
        Reply::Array(vec![Reply::bulk("sentinel"), Reply::Array(names)])
    }

    /// The lines of INFO SENTINEL.
    pub(super) fn info(&self, master: Option<NodeId>, core: &Core) -> Vec<String> {
        let sentinels = neighbours(core).count();
        let address = self.address(master.unwrap_or(core.node()), core).unwrap_or_default().join(":");
        let status = if master.is_some() { "ok" } else { "odown" };
        let replicas = sentinels.saturating_sub(1);
        let masters = self.names.iter().enumerate().map(|(at, name)| {
            format!("master{at}:name={name},status={status},address={address},slaves={replicas},sentinels={sentinels}")
        });
        [format!("sentinel_masters:{}", self.names.len()), "sentinel_tilt:0".to_owned()]
            .into_iter()
            .chain(masters)
            .collect()
    }

    pub(super) fn run(
        &self,
        command: SentinelCommand,
        argv: &[Bytes],
        port: Port,
        master: Option<NodeId>,
        core: &Core,
    ) -> Reply {
        let name = self.names.iter().find(|name| argv.get(2).is_some_and(|asked| asked == name.as_bytes()));
        let me = core.node();
        let count = core.metadata().active_members();
        let all_but = |excluded: NodeId, role: &str| {
            let others = neighbours(core).filter(|node| *node != excluded);
            Reply::Array(
                others.filter_map(|node| self.describe(node, role, None, port, master, core)).collect(),
            )
        };
        let describe_master =
            |name: &String| self.describe(master.unwrap_or(me), "master", Some(name), port, master, core);
        match (command, name) {
            (SentinelCommand::MyId, _) => Reply::bulk(id_of(me, core)),
            (SentinelCommand::Masters, _) => {
                Reply::Array(self.names.iter().filter_map(describe_master).collect())
            }
            (SentinelCommand::Address, name) => {
                match name.and(master).and_then(|master| self.address(master, core)) {
                    Some(address) => Reply::Array(address.map(Reply::bulk).into()),
                    None => Reply::NilArray,
                }
            }
            (_, None) => Reply::error("ERR No such master with that name"),
            (SentinelCommand::Master, Some(name)) => describe_master(name).unwrap_or(Reply::Nil),
            (SentinelCommand::Replicas, _) => all_but(master.unwrap_or(me), "slave"),
            (SentinelCommand::Sentinels, _) => all_but(me, "sentinel"),
            (SentinelCommand::CheckQuorum, _) => {
                let usable = members(core).filter(|node| core.answers(*node)).count();
                match master {
                    Some(_) => Reply::Status(format!(
                        "OK {usable} usable Sentinels. Quorum and failover authorization can be reached"
                    )),
                    None => Reply::error(format!(
                        "NOQUORUM {usable} usable Sentinels of {count}. The cluster metadata has no leader"
                    )),
                }
            }
        }
    }

    /// The fields that Redis Sentinel shows for an instance. Only a master has a `name`.
    fn describe(
        &self,
        node: NodeId,
        role: &str,
        name: Option<&String>,
        asked_at: Port,
        master: Option<NodeId>,
        core: &Core,
    ) -> Option<Reply> {
        let address = if role == "sentinel" && asked_at.is_sentinel() {
            self.sentinel_address(node)
        } else {
            self.address(node, core)
        };
        let [host, port] = address?;
        let state = match name {
            Some(_) if master.is_none() => ",s_down,o_down",
            _ if !core.answers(node) => ",s_down,disconnected",
            _ => "",
        };
        let others = neighbours(core).count().saturating_sub(1);
        let mut fields = vec![
            ("name", name.cloned().unwrap_or_else(|| format!("{host}:{port}"))),
            ("ip", host),
            ("port", port),
            ("runid", id_of(node, core)),
            ("flags", format!("{role}{state}")),
        ];
        if name.is_some() {
            let quorum = core.routing().geography().active_voting_members() / 2 + 1;
            fields.extend(
                [("num-slaves", others), ("num-other-sentinels", others), ("quorum", quorum)]
                    .map(|(field, count)| (field, count.to_string())),
            );
        } else if role == "slave" {
            fields.push((
                "master-link-status",
                if state.is_empty() && master.is_some() { "ok" } else { "err" }.to_owned(),
            ));
            fields.extend(
                ["master-host", "master-port"]
                    .into_iter()
                    .zip(self.address(master.unwrap_or(core.node()), core)?),
            );
        }
        Some(Reply::Map(
            fields.into_iter().map(|(field, value)| (Reply::bulk(field), Reply::bulk(value))).collect(),
        ))
    }
}

/// The error for a command that a sentinel does not have.
pub(crate) fn rejection(row: &Row) -> Option<Reply> {
    let name = row.container().unwrap_or(row.name);
    let is_known = matches!(row.family, Family::Subscription(_))
        || matches!(
            name,
            "acl" | "auth" | "client" | "command" | "hello" | "info" | "ping" | "quit" | "role" | "sentinel"
        );
    (!is_known).then(|| {
        Reply::error(format!("ERR unknown command '{name}' on the sentinel port; send it to the master"))
    })
}

/// The members that have not been removed or replaced.
fn members(core: &Core) -> impl Iterator<Item = NodeId> {
    let metadata = core.metadata();
    metadata
        .members
        .keys()
        .copied()
        .filter(|node| !metadata.is_replaced(*node) && !metadata.membership.removed.contains(node))
}

/// Those of them in this node's region.
fn neighbours(core: &Core) -> impl Iterator<Item = NodeId> {
    members(core).filter(|node| core.routing().geography().share_region(core.node(), *node))
}

fn id_of(node: NodeId, core: &Core) -> String {
    super::cluster::id_of(core.metadata().cluster, node)
}

/// Notices when the master changes.
#[derive(Debug, Default)]
pub(crate) struct MasterWatch {
    /// The node that the latest message named, with its address.
    announced: Option<(NodeId, [String; 2])>,
    leaderless_since: Option<Mono>,
}

impl MasterWatch {
    /// The `+switch-master` messages for this node's subscribers.
    pub(crate) fn poll(&mut self, sentinel: &Sentinel, core: &Core, now: Mono) -> Vec<Publication> {
        let me = core.node();
        let announced = self.announced.as_ref().map(|(node, _)| *node);
        let next = match core.sentinel_master() {
            Some(leader) => {
                self.leaderless_since = None;
                Some(leader)
            }
            // The majority has probably chosen another node. Any message makes a client ask again,
            // and every node would serve one that does not.
            None if announced == Some(me)
                && now - *self.leaderless_since.get_or_insert(now) >= ISOLATION_TIMEOUT =>
            {
                members(core).find(|node| *node != me)
            }
            None => None,
        };
        let Some(next) = next.filter(|next| announced != Some(*next)) else { return Vec::new() };
        let Some(new) = sentinel.address(next, core) else { return Vec::new() };
        let Some((before, known)) = self.announced.replace((next, new.clone())) else { return Vec::new() };
        let old = sentinel.address(before, core).unwrap_or(known);
        let message = |name: &String| Publication {
            channel: Bytes::from_static(b"+switch-master"),
            message: format!("{name} {} {}", old.join(" "), new.join(" ")).into(),
            is_sharded: false,
        };
        sentinel.names.iter().map(message).collect()
    }
}
