//! Nodes that join, leave or are permanently lost, and the simulated operator who manages them.
//!
//! In some worlds only some of the nodes bootstrap the cluster, and the others join while clients
//! write, so a cluster grows from one node to three or more. Nodes may then leave: the operator
//! drains, removes and stops one, or removes it by force if its machine is lost.
//!
//! The operator polls the cluster about twice a second and takes the next step. A change that began
//! before healing must complete after it.
//!
//! Invariant: nodes join one at a time, so node number `n` (from 0) gets the id `n + 1`.

use crate::coverage::Incident;
use crate::disasters::Disaster;
use crate::params::Params;
use crate::runner::verdict::Failure;
use crate::world::cores::Node;
use crate::world::disk::SimDisk;
use crate::world::random::Random;
use crate::world::schedule::{Instant, MILLISECOND};
use crate::world::{Event, World, bootstrap, id_of};
use metadata::bootstrap::{BootstrapSet, StoredBootstrap};
use metadata::state::{Change, MetadataState};
use proto::ids::{Incarnation, LogIndex, NodeId};
use std::fmt;
use storage::identity::Identity;
use worker::io::Input;

/// The membership changes of a world.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MemberParams {
    /// How many nodes join later. The others bootstrap the cluster.
    pub newcomers: usize,
    /// This many leave, or are lost.
    pub leavers: usize,
}

impl MemberParams {
    /// Draws them, given the world's other parameters.
    pub fn draw(random: &mut Random, params: &Params) -> MemberParams {
        if let Some(layout) = params.network.regions {
            return MemberParams { newcomers: random.between(0, layout.sites() as u64) as usize, leavers: 0 };
        }
        let may = params.moves.is_on && params.nodes >= 3 && params.disasters.at_end == Disaster::None;
        if !may || !random.chance(1, 3) {
            return MemberParams::default();
        }
        let initial_members =
            if random.chance(1, 2) { 1 } else { random.between(1, params.nodes as u64) as usize };
        let spare = params.nodes.saturating_sub(params.replicas);
        MemberParams {
            newcomers: params.nodes - initial_members,
            leavers: random.between(0, spare as u64) as usize,
        }
    }
}

impl fmt::Display for MemberParams {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == MemberParams::default() {
            return Ok(());
        }
        write!(f, ", {} nodes join later, {} leave", self.newcomers, self.leavers)
    }
}

/// The simulated operator's plan.
#[derive(Debug)]
pub(crate) struct Operator {
    random: Random,
    /// When the next node joins or leaves.
    next: Instant,
    /// The operator waits up to a quarter of this between two nodes, in nanoseconds.
    length_ns: u64,
    /// How many nodes have yet to leave.
    leavers: usize,
    /// The node that is leaving.
    leaving: Option<usize>,
}

impl Operator {
    /// Plans to begin within the first seconds of a run.
    pub(crate) fn new(mut random: Random, params: &Params, now: Instant) -> Operator {
        let length_ns = params.safety_ns;
        let next = now.after(random.between(length_ns / 60, length_ns / 6));
        Operator { random, next, length_ns, leavers: params.members.leavers, leaving: None }
    }

    /// The node whose removal is in progress.
    pub(crate) fn is_busy_with(&self) -> Option<usize> {
        self.leaving
    }
}

/// Writes the identity and a copy of the cluster metadata to the empty disk of a joining node.
pub(crate) fn store_welcome(
    disk: &mut SimDisk,
    set: BootstrapSet,
    node: NodeId,
    index: LogIndex,
    metadata: &MetadataState,
) {
    let cluster = set.cluster;
    let bootstrap_record = StoredBootstrap { set, bootstrapped: true }.encode();
    let identity = Identity { cluster, node, incarnation: Incarnation(0), cores: 1, bootstrap_record };
    let copy = storage::metadata_copy::store_ops(index, &metadata.encode());
    storage::identity::store(disk, &identity).expect("a new disk is writable");
    storage::disk::run(disk, &copy).expect("a new disk is writable");
}

impl World {
    /// Begins the operator's work, if the world has some.
    pub(crate) fn begin_members(&mut self) {
        self.begin_regions();
        let first = self.params.initial_members();
        for machine in &mut self.machines[first..] {
            machine.is_outside = true;
        }
        if self.params.members != MemberParams::default() {
            self.schedule.after(500 * MILLISECOND, Event::OperatorPolls);
        }
    }

    /// Polls the cluster and takes the operator's next step.
    pub(crate) fn operator_polls(&mut self) {
        let span_ns = self.operator.random.between(300, 700) * MILLISECOND;
        self.schedule.after(span_ns, Event::OperatorPolls);
        let is_healed = self.plan.is_none();
        let now = self.now();
        let members: Vec<usize> = (0..self.nodes())
            .filter(|node| self.machines[*node].core().is_some_and(|core| core.is_ready()))
            .filter(|node| Some(*node) != self.operator.leaving)
            .collect();
        let Some(asked) = (!members.is_empty()).then(|| *self.operator.random.pick(&members)) else { return };
        let (index, metadata) = self.machines[asked].core().expect("it serves").first().metadata_copy();
        let metadata = metadata.clone();
        if let Some(node) = self.operator.leaving {
            return self.continue_removal(node, asked, &metadata);
        }
        if now < self.operator.next && !is_healed {
            return;
        }
        if let Some(node) = self.machines.iter().position(|machine| machine.is_outside) {
            self.joins(node, asked, index, &metadata);
        } else if self.operator.leavers > 0 && !is_healed {
            self.chooses_leaver(&metadata);
        }
    }

    /// Adds a node: the metadata group admits it, and it receives its identity and the cluster
    /// metadata.
    fn joins(&mut self, node: usize, asked: usize, index: LogIndex, metadata: &MetadataState) {
        let newcomer = bootstrap::initial_member(node);
        let Some(id) = metadata.admitted(newcomer.id) else {
            return self.enqueue(asked, Input::Change { change: Change::Admit { newcomer } });
        };
        if id != id_of(node) {
            let what = format!("joining node {node} got the id {id}");
            return self.fail(Failure::safety("node ids are assigned once and in order", what));
        }
        let set = self.machines[asked].core().expect("it serves").first().bootstrap_set().clone();
        let machine = &mut self.machines[node];
        store_welcome(&mut machine.disk, set, id, index, metadata);
        machine.is_outside = false;
        self.coverage.incident(Incident::NodeJoined);
        self.note(node, "joins", String::new);
        self.start_after(node, MILLISECOND);
        self.waits();
    }

    fn waits(&mut self) {
        let max_ns = self.operator.length_ns / 4;
        let span_ns = self.operator.random.between(100 * MILLISECOND, max_ns);
        self.operator.next = self.now().after(span_ns);
    }

    /// Chooses the next node to leave. Half of them are lost with their disks at once, if the
    /// cluster can tolerate that.
    fn chooses_leaver(&mut self, metadata: &MetadataState) {
        self.waits();
        if metadata.members.len() <= self.params.replicas.max(1) {
            return;
        }
        let candidates: Vec<usize> =
            (0..self.nodes()).filter(|node| metadata.members.contains_key(&id_of(*node))).collect();
        let node = *self.operator.random.pick(&candidates);
        let is_lost = self.operator.random.chance(1, 2);
        if is_lost && !self.may_damage(node) {
            return;
        }
        self.operator.leavers -= 1;
        self.operator.leaving = Some(node);
        if is_lost {
            self.coverage.incident(Incident::NodeLost);
            self.note(node, "is lost", String::new);
            self.machines[node].is_lost = true;
            self.machines[node].is_damaged = true;
            self.end_process(node, true);
        }
    }

    /// Takes the next step of removing a node.
    fn continue_removal(&mut self, node: usize, asked: usize, metadata: &MetadataState) {
        let id = id_of(node);
        let is_lost = self.machines[node].is_lost;
        let is_member = metadata.members.contains_key(&id);
        // It may still hold the only copy of some writes, such as hints, and it accepts more while
        // it has a replica.
        let is_empty = |core: &Node| core.unresolved_writes() == 0 && core.views().next().is_none();
        let holds_nothing = self.machines[node].core().is_some_and(is_empty);
        if !is_member && (is_lost || holds_nothing) {
            if !is_lost {
                self.coverage.incident(Incident::NodeLeft);
                self.note(node, "leaves", String::new);
                self.machines[node].is_lost = true;
                self.end_process(node, false);
            }
            self.machines[node].is_damaged = false;
            self.operator.leaving = None;
            return self.waits();
        }
        let change = if is_lost {
            Change::Remove { node: id, force: true }
        } else if !metadata.membership.draining.contains(&id) {
            Change::Drain { node: id, drains: true }
        } else if holds_nothing && !metadata.membership.has_replicas(id) {
            Change::Remove { node: id, force: false }
        } else {
            return;
        };
        self.enqueue(asked, Input::Change { change });
    }

    /// Whether every group is fully replicated according to the newest metadata. A growing cluster
    /// must not lose its only replica.
    pub(crate) fn is_fully_replicated(&self) -> bool {
        let copies = self
            .machines
            .iter()
            .filter_map(|machine| machine.core())
            .map(|core| core.first().metadata_copy());
        let newest = copies.max_by_key(|(index, _)| *index).map(|(_, metadata)| metadata);
        let is_whole = |metadata: &MetadataState| {
            let mut groups = metadata.membership.groups.values();
            groups.all(|placement| placement.now.voters.len() >= self.params.replicas.min(3))
        };
        self.params.members == MemberParams::default() || newest.is_some_and(is_whole)
    }
}
