//! One node with handcrafted messages from its peers. These tests cover rules that randomized runs
//! rarely reach.

use crate::address::Address;
use crate::bootstrap::*;
use proto::ids::ClusterId;
use proto::time::Mono;

struct SingleNode {
    bootstrap: BootstrapRound,
    now: Mono,
    /// The newest round that it sent.
    round: u64,
    outputs: Vec<Output>,
}

fn bootstrap_node(number: u16) -> BootstrapNode {
    let at = |offset: u16| Address::new("10.0.0.1", 7_000 + number + offset);
    BootstrapNode { id: 900 + u128::from(number), peer: at(0), resp: at(100), http: at(200) }
}

fn set(cluster: u8, members: &[u16]) -> BootstrapSet {
    BootstrapSet {
        cluster: ClusterId([cluster; 16]),
        token_key: [cluster; 32],
        members: members.iter().map(|&number| bootstrap_node(number)).collect(),
        replicas: 3,
        shards: 8,
        pattern: Pattern::Ring,
    }
}

impl SingleNode {
    /// Node 1 of three, which has the addresses of nodes 2 and 3.
    fn new(stored: Option<BootstrapSet>) -> SingleNode {
        let join = vec![bootstrap_node(2).peer, bootstrap_node(3).peer];
        let drawn = ProposedIdentity { cluster: ClusterId([1; 16]), token_key: [1; 32] };
        let wanted = BootstrapOptions { expect: 3, join, replicas: 3, shards: 8, restore: None };
        let stored = stored.map(|set| StoredBootstrap { set, bootstrapped: false });
        let bootstrap = BootstrapRound::new(bootstrap_node(1), wanted, drawn, stored);
        let mut single = SingleNode { bootstrap, now: Mono(0), round: 0, outputs: Vec::new() };
        single.pass_ms(0);
        single
    }

    fn step(&mut self, input: Input) {
        self.bootstrap.step(self.now, input);
        while let Some(output) = self.bootstrap.drain() {
            if let Output::Send { message, .. } = &output {
                self.round = message.round;
            }
            self.outputs.push(output);
        }
    }

    fn pass_ms(&mut self, ms: u64) {
        self.now.0 += ms * 1_000_000;
        self.step(Input::Tick);
    }

    /// Delivers a message from a peer that has just received from this node.
    fn deliver(&mut self, from: &BootstrapNode, stage: Stage) {
        let round = self.round;
        self.deliver_with_echo(from, stage, Some(round));
    }

    fn deliver_with_echo(&mut self, from: &BootstrapNode, stage: Stage, echo: Option<u64>) {
        let view = BootstrapMessage {
            sender: from.clone(),
            expect: 3,
            replicas: 3,
            shards: 8,
            round: self.round,
            dialed: bootstrap_node(1).peer,
            aliases: Vec::new(),
            heard: echo.iter().map(|&echo| (bootstrap_node(1).id, echo)).collect(),
            knows: Vec::new(),
            stage,
            restore: None,
        };
        self.step(Input::Message(view));
    }

    fn stores(&self) -> Vec<&StoredBootstrap> {
        self.outputs
            .iter()
            .filter_map(|output| if let Output::Store(what) = output { Some(what) } else { None })
            .collect()
    }

    fn agree(&mut self, echo: impl Fn(u64) -> Option<u64>) {
        let choice: Vec<u128> = [1, 2, 3].map(|number| bootstrap_node(number).id).to_vec();
        for number in [2, 3] {
            let echo = echo(self.round);
            self.deliver_with_echo(&bootstrap_node(number), Stage::Seeking { choice: choice.clone() }, echo);
        }
    }
}

#[test]
fn a_confirmation_of_another_set_is_not_counted() {
    let mut single = SingleNode::new(Some(set(5, &[1, 2, 3])));
    single.deliver(&bootstrap_node(2), Stage::Confirmed { set: set(5, &[1, 2, 3]) });
    single.deliver(&bootstrap_node(3), Stage::Confirmed { set: set(6, &[1, 3, 4]) });
    // The same cluster id, but other members: not the set that was confirmed here.
    single.deliver(&bootstrap_node(3), Stage::Confirmed { set: set(5, &[1, 3, 4]) });
    assert_eq!(single.stores(), Vec::<&StoredBootstrap>::new());
    single.deliver(&bootstrap_node(3), Stage::Confirmed { set: set(5, &[1, 2, 3]) });
    assert_eq!(single.stores(), [&StoredBootstrap { set: set(5, &[1, 2, 3]), bootstrapped: true }]);
    assert!(
        !single.outputs.iter().any(|output| matches!(output, Output::Bootstrapped(_))),
        "bootstrapped before it is durable"
    );
    single.step(Input::Stored);
    assert!(single.outputs.iter().any(|output| matches!(output, Output::Bootstrapped(_))));
}

#[test]
fn only_fresh_echoes_make_a_proposal() {
    let echoes: [fn(u64) -> Option<u64>; 4] =
        [|_| None, |round| Some(round.wrapping_sub(1_000)), |round| Some(round + 1), |_| Some(0)];
    for echo in echoes {
        let mut single = SingleNode::new(None);
        single.agree(echo);
        assert!(single.stores().is_empty());
    }
    let mut late = SingleNode::new(None);
    let early = late.round;
    for _ in 0..20 {
        late.pass_ms(200);
    }
    late.agree(|_| Some(early));
    assert!(late.stores().is_empty(), "a four-second-old echo was accepted");
    late.agree(Some);
    assert_eq!(late.stores(), [&StoredBootstrap { set: set(1, &[1, 2, 3]), bootstrapped: false }]);
}

#[test]
fn a_proposal_waits_until_all_send_the_same_choice() {
    let mut single = SingleNode::new(None);
    let other = vec![bootstrap_node(2).id, bootstrap_node(3).id, bootstrap_node(4).id];
    single.deliver(&bootstrap_node(2), Stage::Seeking { choice: other });
    single.deliver(&bootstrap_node(3), Stage::Seeking { choice: Vec::new() });
    assert!(single.stores().is_empty());
    single.agree(Some);
    assert_eq!(single.stores().len(), 1);
}

#[test]
fn only_a_set_with_matching_options_and_data_dirs_is_confirmed() {
    let offer = |set: &BootstrapSet| {
        let mut single = SingleNode::new(None);
        single.deliver(&bootstrap_node(2), Stage::Confirmed { set: set.clone() });
        single.stores().len()
    };
    assert_eq!(offer(&set(5, &[1, 2, 3])), 1);
    assert_eq!(offer(&BootstrapSet { replicas: 5, ..set(5, &[1, 2, 3]) }), 0);
    assert_eq!(offer(&BootstrapSet { shards: 9, ..set(5, &[1, 2, 3]) }), 0);
    assert_eq!(offer(&set(5, &[1, 2])), 0);
    assert_eq!(offer(&set(5, &[1, 2, 3, 4])), 0);
    assert_eq!(offer(&set(5, &[2, 3, 4])), 0);
    let mut moved = set(5, &[1, 2, 3]);
    moved.members[0].http.port += 1;
    assert_eq!(offer(&moved), 0);

    let mut single = SingleNode::new(None);
    let replacement = BootstrapNode { id: 77, ..bootstrap_node(3) };
    single.deliver(&replacement, Stage::Seeking { choice: Vec::new() });
    single.deliver(&bootstrap_node(2), Stage::Confirmed { set: set(5, &[1, 2, 3]) });
    assert!(single.stores().is_empty(), "confirmed with a data directory that was replaced");
}

#[test]
fn nothing_is_confirmed_twice() {
    let mut single = SingleNode::new(None);
    single.deliver(&bootstrap_node(2), Stage::Confirmed { set: set(5, &[1, 2, 3]) });
    single.deliver(&bootstrap_node(3), Stage::Confirmed { set: set(6, &[1, 2, 3]) });
    single.step(Input::Stored);
    single.deliver(&bootstrap_node(3), Stage::Confirmed { set: set(6, &[1, 2, 3]) });
    single.step(Input::Stored);
    assert_eq!(single.stores(), [&StoredBootstrap { set: set(5, &[1, 2, 3]), bootstrapped: false }]);
}

#[test]
fn with_2n_addresses_every_address_must_reply_first() {
    let mut single = SingleNode::new(None);
    single.deliver(&bootstrap_node(4), Stage::Seeking { choice: Vec::new() });
    single.deliver(&bootstrap_node(5), Stage::Seeking { choice: Vec::new() });
    // Node 6 has sent a view, but does not receive from this node. There are six addresses, so
    // two sets of three could be disjoint.
    single.deliver_with_echo(&bootstrap_node(6), Stage::Seeking { choice: Vec::new() }, None);
    single.agree(Some);
    assert!(single.stores().is_empty());
    single.deliver(&bootstrap_node(6), Stage::Seeking { choice: Vec::new() });
    assert_eq!(single.stores().len(), 1);
}

#[test]
fn while_another_set_is_unsettled_nothing_is_proposed() {
    let mut single = SingleNode::new(None);
    let members = set(6, &[4, 5, 6]).members;
    single.deliver(
        &bootstrap_node(4),
        Stage::OtherCluster { cluster: ClusterId([6; 16]), members: members.clone(), bootstrapped: false },
    );
    single.agree(Some);
    assert!(single.stores().is_empty());
    single.deliver(
        &bootstrap_node(4),
        Stage::OtherCluster { cluster: ClusterId([6; 16]), members, bootstrapped: true },
    );
    assert_eq!(
        single.outputs.last(),
        Some(&Output::Join([2, 3, 4].map(|it| bootstrap_node(it).peer).to_vec()))
    );
}

#[test]
fn a_confirmed_node_joins_another_cluster_only_if_its_own_set_cannot_complete() {
    let joins = |from: u16, initial_members: &[u16]| {
        let mut single = SingleNode::new(Some(set(5, &[1, 2, 3])));
        let members = set(6, initial_members).members;
        single.deliver(
            &bootstrap_node(from),
            Stage::OtherCluster { cluster: ClusterId([6; 16]), members, bootstrapped: true },
        );
        single.outputs.iter().any(|output| matches!(output, Output::Join(_)))
    };
    assert!(joins(4, &[3, 4, 5]), "node 3 has bootstrapped the other cluster");
    assert!(joins(3, &[4, 5, 6]), "node 3 has joined the other cluster");
    assert!(!joins(4, &[4, 5, 6]), "nodes 2 and 3 may be serving the set that was confirmed here");
}

#[test]
fn an_old_copy_of_an_initial_members_data_dir_does_not_join() {
    let mut single = SingleNode::new(None);
    single.deliver(&bootstrap_node(2), Stage::Bootstrapped { set: set(5, &[1, 2, 3]) });
    std::assert_matches!(single.outputs.last(), Some(Output::Failed(why)) if why.contains("old copy"));
}
