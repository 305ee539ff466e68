//! Tests with small clusters of meshes that exchange link states, without the rest of a node.

use super::*;
use maps::SmallMap;

const INTERVAL: Duration = Duration::from_millis(100);
const SILENCE: Duration = Duration::from_millis(1_000);

/// Meshes in steps of 10 ms. A message arrives in the next step, unless its direction is cut.
struct World {
    now: Mono,
    meshes: SmallMap<NodeId, Mesh>,
    cut: BTreeSet<(u64, u64)>,
    in_flight: Vec<(NodeId, NodeId, Vec<LinkState>)>,
    states_sent: usize,
}

impl World {
    fn new(nodes: u64) -> World {
        let ids = || (1..=nodes).map(NodeId);
        let now = Mono(1_000_000_000);
        let mut meshes: SmallMap<NodeId, Mesh> =
            ids().map(|id| (id, Mesh::new(id, Incarnation(1), INTERVAL, SILENCE))).collect();
        for (id, mesh) in &mut meshes {
            for peer in ids().filter(|peer| peer != id) {
                mesh.set_linked(peer, true, now);
            }
        }
        World { now, meshes, cut: BTreeSet::new(), in_flight: Vec::new(), states_sent: 0 }
    }

    fn cut(&mut self, pairs: &[(u64, u64)]) {
        for (a, b) in pairs {
            self.cut.extend([(*a, *b), (*b, *a)]);
        }
    }

    fn post(&mut self, from: NodeId, nodes: &[NodeId]) {
        let mesh = self.meshes.get_mut(&from).expect("a node");
        let own = mesh.own_link_state(self.now);
        for (peer, mut states) in self.meshes[&from].pass_on(nodes) {
            states.push(own.clone());
            self.states_sent += states.len();
            if !self.cut.contains(&(from.0, peer.0)) {
                self.in_flight.push((from, peer, states));
            }
        }
    }

    fn run(&mut self, ms: u64) {
        for _ in 0..ms / 10 {
            self.now = self.now + Duration::from_millis(10);
            for (from, to, states) in std::mem::take(&mut self.in_flight) {
                let mesh = self.meshes.get_mut(&to).expect("a node");
                mesh.frame_received(from, self.now);
                let changed_nodes = mesh.learn(states, self.now, |_| true);
                if !changed_nodes.is_empty() {
                    self.post(to, &changed_nodes);
                }
            }
            let is_round = (self.now.0 / 10_000_000).is_multiple_of(10);
            for id in self.meshes.keys().copied().collect::<Vec<_>>() {
                let mesh = self.meshes.get_mut(&id).expect("a node");
                let (_, peers_changed) = mesh.update(self.now);
                if is_round || peers_changed {
                    let fresh = mesh.fresh();
                    self.post(id, &fresh);
                }
            }
        }
    }

    /// The path of a frame as each node relays it. It ends where a node has no next hop.
    fn path(&self, from: u64, to: u64) -> Vec<u64> {
        let mut at = NodeId(from);
        let mut came_from = NodeId(from);
        let mut path = vec![from];
        while at.0 != to && path.len() <= self.meshes.len() {
            let Some(hop) = self.meshes[&at].relay(NodeId(to), came_from) else { break };
            if self.cut.contains(&(at.0, hop.0)) {
                break;
            }
            came_from = at;
            at = hop;
            path.push(at.0);
        }
        path
    }

    fn all_arrive(&self) -> bool {
        let nodes = self.meshes.len() as u64;
        (1..=nodes).all(|from| (1..=nodes).all(|to| self.path(from, to).last() == Some(&to)))
    }
}

fn pairs_without(nodes: u64, kept: impl Fn(u64, u64) -> bool) -> Vec<(u64, u64)> {
    (1..=nodes).flat_map(|a| (a + 1..=nodes).map(move |b| (a, b))).filter(|(a, b)| !kept(*a, *b)).collect()
}

#[test]
fn full_mesh_routes_directly_and_forwards_nothing() {
    let mut world = World::new(5);
    world.run(1_000);
    assert!((1..=5).all(|from| (1..=5).all(|to| world.path(from, to).len() <= 2)));
    world.states_sent = 0;
    world.run(1_000);
    assert_eq!(world.states_sent, 5 * 4 * 10, "only each node's own link state, ten a second to each peer");
}

#[test]
fn a_broken_link_is_routed_around_within_half_a_second_and_taken_again_when_it_works() {
    let mut world = World::new(3);
    world.run(1_000);
    world.cut(&[(1, 3)]);
    world.run(500);
    assert_eq!((world.path(1, 3), world.path(3, 1)), (vec![1, 2, 3], vec![3, 2, 1]));
    world.cut.clear();
    world.run(500);
    assert_eq!((world.path(1, 3), world.path(3, 1)), (vec![1, 3], vec![3, 1]));
}

#[test]
fn connected_topologies_converge_within_a_second() {
    for nodes in [3, 5, 7] {
        type Kept = fn(u64, u64, u64) -> bool;
        let shapes: [(&str, Kept); 4] = [
            ("a hub", |_, a, b| a == 2 || b == 2),
            ("a chain", |_, a, b| b - a == 1),
            ("a ring", |n, a, b| b - a == 1 || b - a == n - 1),
            ("a bridge", |n, a, b| (a <= n / 2 + 1) == (b <= n / 2 + 1) || a == n / 2 + 1 || b == n / 2 + 1),
        ];
        for (name, kept) in shapes {
            let mut world = World::new(nodes);
            world.run(1_000);
            world.cut(&pairs_without(nodes, |a, b| kept(nodes, a, b)));
            world.run(1_000);
            assert!(world.all_arrive(), "{name} of {nodes}");
        }
    }
}

#[test]
fn one_way_failure_reroutes_only_that_direction() {
    let mut world = World::new(3);
    world.run(1_000);
    world.cut.insert((1, 2));
    world.run(600);
    assert_eq!((world.path(1, 2), world.path(2, 1)), (vec![1, 3, 2], vec![2, 1]));
}

#[test]
fn partitioned_node_has_no_route_and_rejoins_quickly() {
    let mut world = World::new(5);
    world.run(1_000);
    world.cut(&[(1, 5), (2, 5), (3, 5), (4, 5)]);
    world.run(1_500);
    for node in 1..=4 {
        world.meshes.get_mut(&NodeId(node)).expect("a node").set_linked(NodeId(5), false, world.now);
    }
    world.run(10);
    assert!((1..=4).all(|node| world.path(node, 5) == [node]));
    for node in 1..=4 {
        world.meshes.get_mut(&NodeId(node)).expect("a node").set_linked(NodeId(5), true, world.now);
    }
    world.cut.clear();
    world.run(600);
    assert!(world.all_arrive());
}

#[test]
fn stale_and_non_member_link_states_are_ignored() {
    let mut mesh = Mesh::new(NodeId(1), Incarnation(1), INTERVAL, SILENCE);
    let now = Mono(1_000_000_000);
    let state = |node, incarnation, number, hears: &[u64]| LinkState {
        node: NodeId(node),
        incarnation: Incarnation(incarnation),
        number,
        hears: hears.iter().map(|peer| (NodeId(*peer), 0)).collect(),
    };
    let is_member = |node: NodeId| node.0 <= 3;
    assert_eq!(mesh.learn(vec![state(2, 2, 1, &[1])], now, is_member), [NodeId(2)]);
    assert_eq!(mesh.learn(vec![state(2, 1, 9, &[])], now, is_member), []);
    assert_eq!(mesh.learn(vec![state(2, 2, 1, &[])], now, is_member), []);
    assert_eq!(mesh.learn(vec![state(9, 1, 1, &[1]), state(1, 9, 9, &[])], now, is_member), []);
    assert_eq!(mesh.heard_by(NodeId(2)), [(NodeId(1), 0)]);
}

#[test]
fn the_link_states_of_former_members_do_not_accumulate() {
    let mut mesh = Mesh::new(NodeId(1), Incarnation(1), INTERVAL, SILENCE);
    let mut now = Mono(0);
    for node in (2..20).map(NodeId) {
        let state = LinkState { node, incarnation: Incarnation(1), number: 1, hears: Vec::new() };
        mesh.learn(vec![state], now, |other| other == node);
        now = now + 2 * SILENCE;
        mesh.update(now);
    }
    assert_eq!(mesh.states.len(), 1);
}
