//! The story commands that inspect the cluster: leaders, replica contents, logs.
//!
//! Invariant: inspection changes nothing that a client could observe. Some commands are `eventual`
//! reads.

use super::Cluster;
use super::output;
use super::setup::SEGMENT_BYTES;
use crate::world::cores::Node;
use bytes::Bytes;
use proto::ids::{GroupId, Incarnation, LogIndex};
use proto::log::compound_entry;
use proto::ops::{KeyRead, Read};
use proto::values::reply::Reply;
use proto::values::slots::slot_of;
use std::collections::BTreeMap;
use storage::log::{Log, LogOwner, SegmentSizes};

impl Cluster {
    fn shards(&self) -> impl Iterator<Item = GroupId> + use<> {
        (1..=self.world.params.shards).map(GroupId)
    }

    fn cores(&self) -> impl Iterator<Item = (usize, &Node)> {
        self.world.machines.iter().enumerate().filter_map(|(at, machine)| Some((at + 1, machine.core()?)))
    }

    /// The nodes that believe that they lead, shard by shard.
    pub(super) fn leaders(&self) -> String {
        let mut printed = String::new();
        for shard in self.shards() {
            let mut leads = Vec::new();
            for (node, core) in self.cores() {
                let view = core.views().find(|(group, _, _)| *group == shard).map(|(_, view, _)| view);
                if let Some(view) = view.filter(|view| view.leads) {
                    leads.push(format!(
                        "{node} leads{} in term {}",
                        self.of_shard(shard),
                        self.term(shard, view.term)
                    ));
                }
            }
            if leads.is_empty() {
                leads.push(format!("no node leads{}", self.of_shard(shard)));
            }
            printed += &format!("{}\n", leads.join("; "));
        }
        printed
    }

    /// For each node, the groups that it leads and the nodes that it has marked as slow.
    pub(super) fn placement(&self) -> String {
        let mut printed = String::new();
        for (node, core) in self.cores() {
            let mut led: Vec<GroupId> =
                core.views().filter(|(_, view, _)| view.leads).map(|(id, ..)| id).collect();
            led.sort_unstable();
            let name = |id: &GroupId| id.shard().map_or("metadata".to_owned(), |shard| shard.to_string());
            let led: Vec<String> = led.iter().map(name).collect();
            printed += &format!("{node} leads [{}]", led.join(" "));
            let status = core.status(self.world.machines[node - 1].clocks.now(self.world.now()));
            for member in status.nodes.iter().filter(|member| member.slow) {
                printed += &format!(", avoids {}", member.id);
            }
            printed += "\n";
        }
        printed
    }

    /// Whether every shard has a leader that has committed its whole log.
    pub(super) fn has_leaders(&self) -> bool {
        self.shards().all(|shard| {
            let mut views = self.cores().flat_map(|(_, core)| core.views());
            views.any(|(group, view, _)| group == shard && view.leads && view.committed == view.last)
        })
    }

    /// The contents of a key at each replica: the committed value and, if it differs, the value
    /// with the overlay applied.
    pub(super) fn state(&mut self, key: &str) -> Result<String, String> {
        let mut held: Vec<(String, Vec<usize>)> = Vec::new();
        for node in 0..self.world.nodes() {
            let Some(decided) = self.decided(node, key) else { continue };
            let shown = self.shown(node, key)?;
            let text = if shown == decided { decided } else { format!("{decided}, shown as {shown}") };
            match held.iter_mut().find(|(known, _)| *known == text) {
                Some((_, nodes)) => nodes.push(node + 1),
                None => held.push((text, vec![node + 1])),
            }
        }
        let line = |(text, nodes): (String, Vec<usize>)| {
            let nodes: Vec<String> = nodes.iter().map(usize::to_string).collect();
            format!("{key} at {}: {text}\n", nodes.join(" "))
        };
        Ok(held.into_iter().map(line).collect())
    }

    fn decided(&self, node: usize, key: &str) -> Option<String> {
        let core = self.world.machines[node].core()?;
        let kind = core.look(&Read::Key(KeyRead::Type { key: Bytes::from(key.to_owned()) }))?;
        let line = reading(&kind, key);
        match proto::commands::parse(&line.iter().map(|word| Bytes::from(word.clone())).collect::<Vec<_>>()) {
            Ok(proto::request::command::Command::Read { read, .. }) => {
                core.look(&read).map(|reply| output::reply(&reply))
            }
            _ => None,
        }
    }

    fn shown(&mut self, node: usize, key: &str) -> Result<String, String> {
        let who = format!("{}.look", node + 1);
        let ask = |cluster: &mut Cluster, line: &[String]| -> Result<String, String> {
            let printed = cluster.ask(&who, line, &[])?;
            Ok(printed.trim_end().split_once(" → ").map_or_else(String::new, |(_, answer)| answer.to_owned()))
        };
        let kind = ask(self, &["TYPE@eventual".to_owned(), key.to_owned()])?;
        let kind = kind.split(' ').next().unwrap_or_default().to_owned();
        let mut line = reading(&Reply::Status(kind), key);
        line[0] += "@eventual";
        let shown = ask(self, &line)?;
        Ok(shown.strip_suffix(" (tentative)").unwrap_or(&shown).to_owned())
    }

    /// The entries for a key in the conflict log of every replica.
    pub(super) fn conflicts(&mut self, key: &str) -> Result<String, String> {
        let line = ["CONFLICTS@eventual".to_owned(), key.to_owned()];
        let mut printed: Vec<(String, Vec<String>)> = Vec::new();
        for node in 0..self.world.nodes() {
            if self.decided(node, key).is_none() {
                continue;
            }
            let description = self.ask(&format!("{}.look", node + 1), &line, &[])?;
            let description = description
                .split_once(" → ")
                .map_or(String::new(), |(_, description)| description.replace("[]", "no conflicts"));
            match printed.iter_mut().find(|(known, _)| *known == description) {
                Some((_, nodes)) => nodes.push((node + 1).to_string()),
                None => printed.push((description, vec![(node + 1).to_string()])),
            }
        }
        Ok(printed
            .into_iter()
            .map(|(description, nodes)| format!("at {}: {description}", nodes.join(" ")))
            .collect())
    }

    /// The log of a shard on a node's disk, whether or not the node runs.
    pub(super) fn log(&mut self, node: usize, shard: GroupId) -> Result<String, String> {
        let mut disk = self.world.machines[node].disk.clone();
        let id = crate::world::id_of(node);
        let cluster = crate::world::bootstrap::ready_set(&self.world.params).cluster;
        let owner = LogOwner { cluster, node: id, incarnation: Incarnation(1), core: 0 };
        let sizes = SegmentSizes { first_bytes: SEGMENT_BYTES, largest_bytes: SEGMENT_BYTES };
        let recovered = match Log::open_sized(&mut disk, &owner, sizes) {
            Ok((_, recovered)) => recovered,
            Err(error) => return Ok(format!("{error}\n")),
        };
        let group = recovered.groups.get(&shard).cloned().unwrap_or_default();
        let view =
            self.world.machines[node].core().and_then(|core| core.views().find(|(id, _, _)| *id == shard));
        let stored = group.hard_state.map_or(LogIndex(0), |state| state.commit);
        let decided = view.map_or(stored, |(_, view, _)| view.committed);
        let mut printed = String::new();
        if recovered.truncated_tail.is_some() {
            printed += "its end is torn\n";
        }
        if group.mark.is_some() {
            printed += "a snapshot replaces the first entries\n";
        }
        let logged = group.entries.iter();
        for (entry, decoded) in
            logged.flat_map(|entry| compound_entry::entries(&entry.data).map(move |decoded| (entry, decoded)))
        {
            let Some(description) = decoded.as_ref().and_then(output::entry) else { continue };
            let fate = if entry.index <= decided { "" } else { ", uncommitted" };
            printed += &format!("term {}: {description}{fate}\n", self.term(shard, entry.term));
        }
        if printed.is_empty() {
            printed += "an empty log\n";
        }
        Ok(printed)
    }

    /// The shard of a key, and the nodes that have its replicas.
    pub(super) fn place(&self, key: &str) -> Result<String, String> {
        let (_, core) = self.cores().next().ok_or("no node is running")?;
        let shard = core.first().routing().shard_of(slot_of(key.as_bytes()));
        let placement = core.first().routing().placement(shard).ok_or("no such shard")?;
        let nodes: Vec<String> = placement.replicas.iter().map(ToString::to_string).collect();
        Ok(format!("{key} is in shard {shard}, at {}\n", nodes.join(" ")))
    }

    /// Unresolved tentative writes and hints, node by node.
    pub(super) fn pending(&self) -> String {
        let mut printed = String::new();
        for (node, core) in self.cores() {
            let now = self.world.machines[node - 1].clocks.now(self.world.now());
            let status = core.status(now);
            let own = status.unresolved - status.hints;
            let hints = status.hints;
            if own > 0 {
                printed += &format!("{node} holds {own} unresolved\n");
            }
            if hints > 0 {
                printed += &format!("{node} holds hints: {hints}\n");
            }
        }
        if printed.is_empty() { "nothing is unresolved\n".to_owned() } else { printed }
    }

    /// Whether the replicas of each shard are byte for byte the same.
    pub(super) fn equality(&self) -> String {
        for shard in self.shards() {
            let mut digests: BTreeMap<u128, Vec<String>> = BTreeMap::new();
            for (node, core) in self.cores() {
                if let Some(digest) = core.digest(shard) {
                    digests.entry(digest).or_default().push(node.to_string());
                }
            }
            if digests.len() > 1 {
                let mut sides: Vec<String> = digests.into_values().map(|nodes| nodes.join(" ")).collect();
                sides.sort_unstable();
                return format!("the replicas{} differ: {}\n", self.of_shard(shard), sides.join(" from "));
            }
        }
        "all replicas are equal\n".to_owned()
    }

    /// The leader of a shard with the newest term, and that term, for messages in the leader's
    /// name.
    pub(super) fn newest_leader(&self, shard: GroupId) -> Option<(usize, proto::ids::Term)> {
        let views = self.cores().filter_map(|(node, core)| {
            core.views()
                .find(|(id, view, _)| *id == shard && view.leads)
                .map(|(_, view, _)| (node - 1, view.term))
        });
        views.max_by_key(|(_, term)| *term)
    }
}

/// The command that reads all of a key of this type.
fn reading(kind: &Reply, key: &str) -> Vec<String> {
    let name = match kind {
        Reply::Simple(name) => name,
        Reply::Status(name) => name.as_str(),
        _ => "",
    };
    let words: &[&str] = match name {
        "hash" => &["HGETALL", key],
        "set" => &["SMEMBERS", key],
        "list" => &["LRANGE", key, "0", "-1"],
        "zset" => &["ZRANGE", key, "0", "-1"],
        proto::values::json::TYPE_NAME => &["JSON.GET", key],
        _ => &["GET", key],
    };
    words.iter().map(|word| (*word).to_owned()).collect()
}
