//! Measures write downtime when links break: one partition in an otherwise fault-free world, with
//! clients that only write.
//!
//! For each node and shard, a client writes one key through that node, 20 ms after each reply. The
//! partition begins at second 10 and heals at second 16. The result is the longest interval without
//! an acknowledged write, over all clients whose node is in the largest connected component. The
//! partition benchmark in `benches` measures etcd in the same way.
//!
//! Histories are not checked here. The seed still determines latencies, start times, the nodes'
//! roles in the partition, and the parameters that `calm` does not set.

use crate::clients::call::Call;
use crate::clients::sockets::{Owner, SocketId};
use crate::params::Params;
use crate::trace::TraceParams;
use crate::world::network::Shape;
use crate::world::schedule::{Instant, MILLISECOND, SECOND};
use crate::world::{Event, World, id_of};
use proto::ids::{GroupId, Term};
use proto::request::outcome::Outcome;
use proto::values::slots::slot_of;
use std::collections::BTreeMap;

const STEP_NS: u64 = 2 * MILLISECOND;
const THINK_NS: u64 = 20 * MILLISECOND;
const CUT_AT: Instant = Instant(10 * SECOND);
const HEALED_AT: Instant = Instant(16 * SECOND);
const ENDS_AT: Instant = Instant(19 * SECOND);
/// For how long a flapping link is down, and then up, in nanoseconds.
const FLAP_NS: u64 = 250 * MILLISECOND;

/// How links are broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Breakage {
    /// A shape that stays until it heals.
    Shape(Shape),
    /// The link between a leader and one other node repeatedly fails and recovers.
    Flapping,
}

impl Breakage {
    /// All that are measured, with their names.
    pub const ALL: [(&'static str, Breakage); 8] = [
        ("quorum loss", Breakage::Shape(Shape::QuorumLoss)),
        ("constrained election", Breakage::Shape(Shape::ConstrainedElection)),
        ("chained", Breakage::Shape(Shape::Chained)),
        ("one way", Breakage::Shape(Shape::OneWay)),
        ("bridge", Breakage::Shape(Shape::Bridge)),
        ("ring", Breakage::Shape(Shape::Ring)),
        ("isolate", Breakage::Shape(Shape::Isolate)),
        ("flapping", Breakage::Flapping),
    ];
}

/// The result of one measurement.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Gaps {
    /// Writers whose node was in the largest connected part.
    pub writers: usize,
    /// The longest span without an acknowledged write of the slowest of them, from the cut on, in
    /// nanoseconds.
    pub longest_ns: u64,
    /// How much the term rose, from the cut to the end, in the group where it rose most.
    pub terms: u64,
    /// Writes that were acknowledged.
    pub acknowledged: u64,
}

/// One client.
struct Writer {
    node: usize,
    socket: SocketId,
    call: Call,
    in_flight: bool,
    ask_at: Instant,
    last: Instant,
    longest_ns: u64,
}

/// All writers of a world.
pub(crate) struct Writers {
    writers: Vec<Writer>,
    acknowledged: u64,
}

/// A calm world of this size.
fn calm(seed: u64, nodes: usize, replicas: usize) -> Params {
    let mut params = Params::usual(seed);
    params.nodes = nodes;
    params.replicas = replicas;
    params.shards = 2;
    params.bootstraps_by_messages = false;
    params.network.latency_ns = MILLISECOND / 2;
    params.network.loss_ppm = 0;
    params.network.duplication_ppm = 0;
    params.network.reordering_ppm = 0;
    // TCP gives a silent connection up after seconds.
    params.network.notice_ns = 4 * SECOND;
    params.disk.sync_ns = MILLISECOND / 2;
    params.batch_ns = 50_000;
    params.drift_ppm = 50;
    params.wall_offset_ms = 5;
    params.workload.clients = 0;
    params
}

/// Breaks links of one world and measures.
pub fn measure(seed: u64, nodes: usize, replicas: usize, breakage: Breakage) -> Gaps {
    let mut world = World::new(calm(seed, nodes, replicas), TraceParams::default());
    world.plan = None;
    world.run_until(Instant(8 * SECOND));
    let writers = writers_of(&mut world);
    world.writers = Some(Writers { writers, acknowledged: 0 });
    world.writers_ask();
    world.run_until(CUT_AT);
    let leader = world.victim(crate::faults::Victim::Leader);
    let terms_before = terms(&world);
    let flaps = breakage == Breakage::Flapping;
    if let Breakage::Shape(shape) = breakage {
        world.network.partition(shape, leader);
        world.update_links();
    }
    let majority = world.network.largest_part();
    let writers = world.writers.as_mut().expect("just made");
    for writer in &mut writers.writers {
        writer.last = CUT_AT;
        writer.longest_ns = 0;
    }
    let acknowledged = writers.acknowledged;
    if flaps {
        let other = (leader + 1) % nodes;
        let mut at = CUT_AT;
        while at < HEALED_AT {
            world.network.cut_pair(leader, other);
            world.update_links();
            world.run_until(at.after(FLAP_NS));
            world.network.heal();
            world.update_links();
            at = at.after(2 * FLAP_NS);
            world.run_until(at);
        }
    }
    world.run_until(HEALED_AT);
    world.network.heal();
    world.update_links();
    world.run_until(ENDS_AT);
    let rose = terms(&world)
        .into_iter()
        .map(|(group, term)| term.0 - terms_before.get(&group).map_or(0, |term| term.0))
        .max()
        .unwrap_or(0);
    let writers = world.writers.take().expect("still there");
    let counted: Vec<&Writer> =
        writers.writers.iter().filter(|writer| majority.contains(&writer.node)).collect();
    assert!(world.failure.is_none(), "{:?}", world.failure);
    Gaps {
        writers: counted.len(),
        // A span that is still open counts too.
        longest_ns: counted
            .iter()
            .map(|writer| writer.longest_ns.max(ENDS_AT.0 - writer.last.0))
            .max()
            .unwrap_or(0),
        terms: rose,
        acknowledged: writers.acknowledged - acknowledged,
    }
}

/// One writer for each node and shard.
fn writers_of(world: &mut World) -> Vec<Writer> {
    let core = world.machines[0].core().expect("it serves by now");
    let mut tags = BTreeMap::new();
    for number in 0u32.. {
        let tag = format!("{{gap-{number}}}");
        tags.entry(core.first().routing().shard_of(slot_of(tag.as_bytes()))).or_insert(tag);
        if tags.len() == world.params.shards as usize {
            break;
        }
    }
    let places = (0..world.nodes()).flat_map(|node| tags.values().map(move |tag| (node, tag)));
    let writer = |(node, tag): (usize, &String)| Writer {
        node,
        socket: world.connect(node, Owner::Controller).expect("it serves by now"),
        // A connection that names a level stays open in a partition.
        call: Call::new(format!("INCR@linearizable {tag}-by-{}", node + 1)),
        in_flight: false,
        ask_at: world.now(),
        last: world.now(),
        longest_ns: 0,
    };
    places.map(writer).collect()
}

impl World {
    /// Takes the replies, sends a request for each writer that is due, and schedules the next poll.
    pub(crate) fn writers_ask(&mut self) {
        let now = self.now();
        let Some(mut all) = self.writers.take() else { return };
        for writer in &mut all.writers {
            if let Some(response) = self.sockets.take_response(|socket| socket == writer.socket) {
                writer.in_flight = false;
                writer.ask_at = now.after(THINK_NS);
                if matches!(response.outcome, Outcome::Done { .. }) {
                    writer.longest_ns = writer.longest_ns.max(now.0 - writer.last.0);
                    writer.last = now;
                    all.acknowledged += 1;
                }
            }
            if !writer.in_flight && writer.ask_at <= now {
                writer.in_flight = true;
                self.send_call(writer.socket, &writer.call);
            }
        }
        self.writers = Some(all);
        self.schedule.after(STEP_NS, Event::WritersAsk);
    }
}

/// The highest term of each group.
fn terms(world: &World) -> BTreeMap<GroupId, Term> {
    let mut terms = BTreeMap::new();
    for (node, machine) in world.machines.iter().enumerate() {
        let core = machine.core().unwrap_or_else(|| panic!("node {} serves", id_of(node)));
        for (group, view, _) in core.views() {
            let term = terms.entry(group).or_insert(view.term);
            *term = view.term.max(*term);
        }
    }
    terms
}
