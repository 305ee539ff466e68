//! The operator in a story: adds and replaces nodes, sets zones, regions and cluster settings, and
//! waits.
//!
//! Invariant: waiting prints no elections or transfers, because their order depends on the plan.

use super::{Cluster, syntax};
use crate::faults::membership::store_welcome;
use crate::world::schedule::{MILLISECOND, SECOND};
use crate::world::{bootstrap, id_of};
use metadata::bootstrap::BootstrapNode;
use metadata::moves::obstacles;
use metadata::placement::Placement;
use metadata::state::Change;
use node::Core;
use std::collections::BTreeMap;
use worker::io::Input;
use worker::levels::StableStatus;

/// How long the operator waits for anything, in nanoseconds. Far less than the default time until
/// a node counts as lost.
const WAIT_TIMEOUT_NS: u64 = 30 * SECOND;
/// A cluster is settled when nothing is planned for this long, in nanoseconds.
const QUIET_NS: u64 = 1_500 * MILLISECOND;

impl Cluster {
    /// Carries out a command of the operator.
    pub(super) fn operate(&mut self, name: &str, words: &[String]) -> Result<String, String> {
        let nodes = self.world.nodes();
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        match (name, &words[..]) {
            ("add", [node, settings @ ..]) => self.add(syntax::node(node, nodes)?, settings)?,
            ("zone", [zone, members @ ..]) => {
                for node in members {
                    let node = id_of(syntax::node(node, nodes)?);
                    self.change(&Change::Zone { node, zone: (*zone).to_owned() })?;
                }
            }
            ("region", [region, members @ ..]) => {
                for node in members {
                    let node = id_of(syntax::node(node, nodes)?);
                    self.change(&Change::Region { node, region: (*region).to_owned() })?;
                }
            }
            ("drain", [node]) => {
                self.change(&Change::Drain { node: id_of(syntax::node(node, nodes)?), drains: true })?;
            }
            ("setting", [name, values @ ..]) => {
                self.change(&metadata::settings::change(name, &values.join(","))?)?
            }
            ("await", ["ready", node]) => {
                let node = syntax::node(node, nodes)?;
                if !self
                    .wait(|cluster| cluster.world.machines[node].core().is_some_and(|core| core.is_ready()))?
                {
                    return Ok(format!("{} is not ready\n", node + 1));
                }
            }
            ("await", ["moves"]) => {
                if !self.wait(|cluster| cluster.asked().is_ok_and(|(_, core)| is_moving(core)))? {
                    return Ok("no replica moves\n".to_owned());
                }
            }
            ("await", ["leaders"]) => {
                if !self.wait(|cluster| cluster.has_leaders())? {
                    return Ok("a shard has no leader\n".to_owned());
                }
            }
            ("await", ["resolved"]) => {
                let is_resolved = |cluster: &mut Cluster| {
                    let mut cores = cluster.world.machines.iter().filter_map(|machine| machine.core());
                    cores.all(|core| core.unresolved_writes() == 0)
                };
                if !self.wait(is_resolved)? {
                    return Ok(self.pending());
                }
            }
            ("await", ["stable-reads"]) => {
                let are_on = |cluster: &mut Cluster| {
                    let mut cores = cluster.world.machines.iter().filter_map(|machine| machine.core());
                    cores.all(|core| core.first().stable_reads().status == StableStatus::On)
                };
                if !self.wait(are_on)? {
                    return Ok("a node has no stable reads\n".to_owned());
                }
            }
            ("await", ["settled"]) => return self.settle(),
            ("voters", []) => return self.voters(),
            ("learners", []) => return self.learners(),
            _ => return Err(format!("invalid arguments for '{name}'")),
        }
        Ok(String::new())
    }

    /// The first core of the first node that runs, and that node.
    fn asked(&self) -> Result<(usize, &Core), String> {
        let mut running = self.world.machines.iter().enumerate();
        let found = running.find_map(|(node, machine)| Some((node, machine.core()?.first())));
        found.ok_or_else(|| "no node is running".to_owned())
    }

    /// Lets time pass until a condition holds. Returns whether it did in time.
    fn wait(&mut self, mut holds: impl FnMut(&mut Cluster) -> bool) -> Result<bool, String> {
        let until = self.world.now().after(WAIT_TIMEOUT_NS);
        let mut is_met = holds(self);
        while !is_met && self.world.now() < until {
            self.run(MILLISECOND)?;
            is_met = holds(self);
        }
        self.take_output();
        Ok(is_met)
    }

    /// Repeats a change until the cluster metadata reflects it.
    fn change(&mut self, change: &Change) -> Result<(), String> {
        let mut next = self.world.now();
        let is_applied = self.wait(|cluster| {
            let Ok((node, core)) = cluster.asked() else { return false };
            let outcome = core.metadata().clone().apply(change);
            if cluster.world.now() >= next {
                next = cluster.world.now().after(200 * MILLISECOND);
                cluster.world.enqueue(node, Input::Change { change: change.clone() });
            }
            outcome == metadata::ChangeOutcome::Unchanged
        })?;
        is_applied.then_some(()).ok_or_else(|| format!("the metadata group did not apply {change:?}"))
    }

    /// `add 4 at=3 memory=1000 disk=1000`: a spare machine joins with an empty disk.
    fn add(&mut self, node: usize, settings: &[&str]) -> Result<(), String> {
        let mut free_bytes = None;
        for word in settings {
            let (key, value) = syntax::setting(word);
            let number = || value.parse::<u64>().map_err(|_| format!("invalid number '{value}'"));
            match key {
                "at" => {
                    self.world.machines[node].options.address_of =
                        Some(syntax::node(value, self.world.nodes())?)
                }
                "memory" => self.world.machines[node].options.memory_limit_bytes = Some(number()?),
                "region" => self.world.machines[node].options.region = Some(value.to_owned()),
                "disk" => free_bytes = Some(number()?),
                _ => return Err(format!("unknown setting '{key}' for 'add'")),
            }
        }
        let id = bootstrap::initial_member(node).id;
        let newcomer = BootstrapNode {
            id,
            ..bootstrap::initial_member(self.world.machines[node].options.address_of.unwrap_or(node))
        };
        self.change(&Change::Admit { newcomer })?;
        let (index, metadata) = self.asked()?.1.metadata_copy();
        if metadata.admitted(id) != Some(id_of(node)) {
            return Err("spare nodes must join in numerical order".to_owned());
        }
        let metadata = metadata.clone();
        let set = self.asked()?.1.bootstrap_set().clone();
        store_welcome(&mut self.world.machines[node].disk, set, id_of(node), index, &metadata);
        self.world.start_node(node)?;
        if let Some(free_bytes) = free_bytes {
            self.world.enqueue(node, Input::DiskSpace { free_bytes });
        }
        Ok(())
    }

    /// Waits until nothing moves. Returns what the plan cannot repair.
    fn settle(&mut self) -> Result<String, String> {
        let mut busy = self.world.now();
        let is_settled = self.wait(|cluster| {
            let is_quiet = cluster.asked().is_ok_and(|(_, core)| !is_moving(core) && core.plan().is_empty());
            if !is_quiet {
                busy = cluster.world.now();
            }
            cluster.world.now() >= busy.after(QUIET_NS)
        })?;
        let (_, core) = self.asked()?;
        let mut lines = obstacles(core.metadata(), &core.situation());
        lines.extend((!is_settled).then(|| "replicas are still moving".to_owned()));
        Ok(lines.into_iter().map(|line| line + "\n").collect())
    }

    /// The number of learners on each node.
    fn learners(&self) -> Result<String, String> {
        let groups = self.asked()?.1.metadata().membership.groups.values();
        let mut counts: BTreeMap<u64, usize> = BTreeMap::new();
        for learner in groups.flat_map(|group| &group.now.learners) {
            *counts.entry(learner.node().0).or_default() += 1;
        }
        let counts: Vec<String> = counts.iter().map(|(node, count)| format!("{count} at {node}")).collect();
        Ok(format!("learners: {}\n", if counts.is_empty() { "none".to_owned() } else { counts.join(", ") }))
    }

    /// The voters of the metadata group, and the number of shards in which each node votes.
    fn voters(&self) -> Result<String, String> {
        let mut groups = self.asked()?.1.metadata().membership.groups.values();
        let nodes = |placement: &Placement| {
            let mut nodes: Vec<u64> = placement.now.voters.iter().map(|voter| voter.node().0).collect();
            nodes.sort_unstable();
            nodes
        };
        let metadata = groups.next().map(nodes).unwrap_or_default();
        let metadata: Vec<String> = metadata.iter().map(u64::to_string).collect();
        let mut votes: BTreeMap<u64, usize> = BTreeMap::new();
        for node in groups.flat_map(nodes) {
            *votes.entry(node).or_default() += 1;
        }
        let votes: Vec<String> = votes.iter().map(|(node, count)| format!("{count} at {node}")).collect();
        Ok(format!("the metadata group is at {}; shards: {}\n", metadata.join(" "), votes.join(", ")))
    }
}

fn is_moving(core: &Core) -> bool {
    core.metadata().membership.groups.values().any(|placement| placement.next.is_some())
}
