//! Links over real loopback sockets: which nodes link, what arrives, and the limits on peers.
//! Several nodes share one thread and take turns, so a test that hangs fails with a message.

use super::*;
use crate::config::Config;
use crate::faults::{ActiveFaults, Delay, Direction, FaultRequest};
use crate::os::clock::Clock;
use crate::security::tls::Certificates;
use mio::{Events, Poll};
use proto::limits::MAX_LINK_QUEUE_BYTES;
use proto::peer::frame::Frame;
use std::io::{ErrorKind, Read, Write};
use std::time::Instant;

const WAKER: Token = Token(0);
const FIRST: usize = 1;
const CLUSTER: ClusterId = ClusterId([5; 16]);

/// One node's links with a loop of their own.
struct Node {
    poll: Poll,
    events: Events,
    links: Links,
    clock: Clock,
    at: SocketAddr,
    received: Vec<LinkEvent>,
}

impl Node {
    fn new(secret: Option<&str>, clock: Clock) -> Node {
        let poll = Poll::new().expect("a poll");
        let waker = Arc::new(Waker::new(poll.registry(), WAKER).expect("a waker"));
        let listener = TcpListener::bind("127.0.0.1:0".parse().expect("an address")).expect("a port");
        let at = listener.local_addr().expect("bound");
        let config = Config { secret: secret.map(Into::into), ..Config::new("data".into()) };
        let metrics = Arc::new(Metrics::new());
        let security =
            LinkSecurity::new(&config, Certificates::start(&config, &metrics, || {}).expect("no files"));
        let links =
            Links::new(listener, security, poll.registry(), FIRST, &waker, &metrics, Faults::new(true))
                .expect("links");
        Node { poll, events: Events::with_capacity(64), links, clock, at, received: Vec::new() }
    }

    fn is(&mut self, node: u64, incarnation: u64) {
        self.links.set_identity(LocalIdentity {
            cluster: Some(CLUSTER),
            node: NodeId(node),
            incarnation: Incarnation(incarnation),
            start: node,
            peer: Some(Address::new("127.0.0.1", self.at.port())),
        });
    }

    fn member(&self, node: u64, incarnation: u64) -> Member {
        let at = Address::new("127.0.0.1", self.at.port());
        Member {
            node: NodeId(node),
            incarnation: Incarnation(incarnation),
            peer: at.clone(),
            resp: at.clone(),
            http: at,
        }
    }

    fn send_now(&mut self, to: NodeId, frame: Bytes) {
        let now = self.clock.mono();
        self.links.send(to, frame, now);
    }

    fn turn(&mut self) {
        self.poll.poll(&mut self.events, Some(Duration::from_millis(5))).expect("polled");
        for event in &self.events {
            if event.token() != WAKER {
                self.links.ready(event.token().0, crate::os::readiness::of(event));
            }
        }
        let now = self.clock.mono();
        let mut scratch = vec![0; 4096];
        self.links.turn(self.poll.registry(), now, &mut scratch, &mut self.received);
        self.links.flush(now);
    }
}

/// Gives all nodes turns until a condition holds.
fn until(nodes: &mut [&mut Node], mut holds: impl FnMut(&mut [&mut Node]) -> bool) {
    let begun = Instant::now();
    while !holds(nodes) {
        assert!(begun.elapsed() < Duration::from_secs(20), "timed out waiting for the condition");
        for node in &mut *nodes {
            node.turn();
        }
    }
}

fn is_up(node: &Node, peer: u64) -> bool {
    node.received.iter().any(|event| matches!(event, LinkEvent::Up(up) if up.0 == peer))
}

fn pair(secrets: [Option<&str>; 2]) -> (Node, Node) {
    let clock = Clock::start();
    let mut one = Node::new(secrets[0], clock);
    let mut two = Node::new(secrets[1], clock);
    one.is(1, 1);
    two.is(2, 1);
    let members = [one.member(1, 1), two.member(2, 1)];
    let now = clock.mono();
    one.links.set_members(members.iter(), now);
    two.links.set_members(members.iter(), now);
    (one, two)
}

fn frame(from: u64, to: u64) -> Bytes {
    let frame = Frame {
        version: Versions::FIRST,
        source: NodeId(from),
        destination: NodeId(to),
        cores: Default::default(),
        hops_left: 1,
        first_sent_ms: 0,
        messages: Vec::new(),
    };
    frame.encode()
}

#[test]
fn members_connect_and_frames_carry_the_authenticated_node_id() {
    let (mut one, mut two) = pair([Some("s"), Some("s")]);
    until(&mut [&mut one, &mut two], |nodes| is_up(nodes[0], 2) && is_up(nodes[1], 1));
    one.send_now(NodeId(2), frame(1, 2));
    one.send_now(NodeId(7), frame(1, 7)); // there is no such link: dropped
    let arrived = |node: &Node| {
        node.received.iter().any(
            |event| matches!(event, LinkEvent::Frame { from: NodeId(1), bytes } if *bytes == frame(1, 2)),
        )
    };
    until(&mut [&mut one, &mut two], |nodes| arrived(nodes[1]));
    // A member that is removed takes its link with it, and the other side notices.
    let only = [one.member(1, 1)];
    let now = one.clock.mono();
    one.links.set_members(only.iter(), now);
    until(&mut [&mut one, &mut two], |nodes| {
        nodes[0].received.iter().any(|event| matches!(event, LinkEvent::Down(NodeId(2))))
    });
}

#[test]
fn different_secrets_make_no_link() {
    let (mut one, mut two) = pair([Some("s"), Some("t")]);
    let begun = Instant::now();
    until(&mut [&mut one, &mut two], |_| begun.elapsed() > Duration::from_millis(300));
    assert!(!is_up(&one, 2) && !is_up(&two, 1));
}

#[test]
fn a_node_on_an_old_copy_of_its_data_dir_must_stop() {
    let clock = Clock::start();
    let mut old = Node::new(None, clock);
    let mut new = Node::new(None, clock);
    old.is(1, 3);
    new.is(2, 1);
    let members = [old.member(1, 4), new.member(2, 1)];
    let now = clock.mono();
    new.links.set_members(members.iter(), now);
    old.links.set_members(members[1..].iter(), now);
    until(&mut [&mut old, &mut new], |nodes| {
        nodes[0]
            .received
            .iter()
            .any(|event| matches!(event, LinkEvent::Outdated(why) if why.contains("old copy")))
    });
    assert!(!is_up(&new, 1) && !is_up(&old, 2));
}

fn outdated(node: &Node) -> Option<&str> {
    node.received.iter().find_map(|event| match event {
        LinkEvent::Outdated(why) => Some(why.as_str()),
        _ => None,
    })
}

fn removed(node: &Node) -> Option<&str> {
    node.received.iter().find_map(|event| match event {
        LinkEvent::Removed(why) => Some(why.as_str()),
        _ => None,
    })
}

#[test]
fn a_copy_beside_its_original_ends_itself_and_the_original_lives() {
    let (mut one, mut two) = pair([Some("s"), Some("s")]);
    until(&mut [&mut one, &mut two], |nodes| is_up(nodes[0], 2) && is_up(nodes[1], 1));
    // The copy has started once more often than its original, and names an address of its own.
    let mut copy = Node::new(Some("s"), one.clock);
    copy.is(1, 2);
    copy.links.me.start += 1;
    let members = [one.member(1, 1), two.member(2, 1)];
    copy.links.set_members(members.iter(), one.clock.mono());
    until(&mut [&mut one, &mut two, &mut copy], |nodes| {
        nodes[0].send_now(NodeId(2), frame(1, 2));
        nodes[1].send_now(NodeId(1), frame(2, 1));
        outdated(nodes[2]).is_some()
    });
    assert!(outdated(&copy).is_some_and(|why| why.contains("a copy must not run beside its original")));
    let state = (outdated(&one), ups(&one, 2), ups(&two, 1), ups(&copy, 2));
    assert_eq!(state, (None, 1, 1, 0));
}

#[test]
fn a_moved_node_is_found_and_a_removed_one_is_notified() {
    let (mut one, mut two) = pair([Some("s"), Some("s")]);
    // The others still have an address where nothing listens.
    let mut gone = one.member(1, 1);
    gone.peer = Address::new("127.0.0.1", 1);
    let members = [gone, two.member(2, 1)];
    two.links.set_members(members.iter(), one.clock.mono());
    until(&mut [&mut one, &mut two], |nodes| is_up(nodes[0], 2) && is_up(nodes[1], 1));
    let others = [two.member(2, 1), two.member(3, 1)];
    two.links.set_members(others.iter(), one.clock.mono());
    until(&mut [&mut one, &mut two], |nodes| removed(nodes[0]).is_some());
    assert!(removed(&one).is_some_and(|why| why.contains("node 1 was removed from the cluster")));
}

#[test]
fn the_newest_node_is_also_notified_of_its_removal() {
    let (mut one, mut two) = pair([Some("s"), Some("s")]);
    let left = [one.member(1, 1)];
    one.links.members.set_newest(NodeId(2));
    one.links.set_members(left.iter(), two.clock.mono());
    until(&mut [&mut one, &mut two], |nodes| removed(nodes[1]).is_some());
    assert!(removed(&two).is_some_and(|why| why.contains("node 2 was removed from the cluster")));
}

#[test]
fn nodes_of_two_clusters_do_not_link() {
    let (mut one, mut two) = pair([None, None]);
    let cluster = Some(ClusterId([6; 16]));
    let me = two.links.me.clone();
    two.links.set_identity(LocalIdentity { cluster, ..me });
    let members = [one.member(1, 1), two.member(2, 1)];
    let now = one.clock.mono();
    two.links.set_members(members.iter(), now);
    let begun = Instant::now();
    until(&mut [&mut one, &mut two], |_| begun.elapsed() > Duration::from_millis(300));
    assert!(!is_up(&one, 2) && !is_up(&two, 1));
}

#[test]
fn malformed_input_closes_the_connection_and_unauthenticated_ones_are_limited() {
    let mut node = Node::new(None, Clock::start());
    node.is(1, 1);
    let mut hostile = std::net::TcpStream::connect(node.at).expect("connected");
    hostile.write_all(b"GET / HTTP/1.1\r\n\r\n").expect("written");
    hostile.set_nonblocking(true).expect("set");
    until(
        &mut [&mut node],
        |_| !matches!(hostile.read(&mut [0]), Err(error) if error.kind() == ErrorKind::WouldBlock),
    );
    let silent: Vec<_> = (0..MAX_UNAUTHENTICATED + 20)
        .map(|_| std::net::TcpStream::connect(node.at).expect("connected"))
        .collect();
    until(&mut [&mut node], |nodes| nodes[0].links.accepted.iter().flatten().count() >= MAX_UNAUTHENTICATED);
    for _ in 0..20 {
        node.turn();
    }
    assert_eq!(node.links.accepted.iter().flatten().count(), MAX_UNAUTHENTICATED);
    // After the time limit they are gone.
    until(&mut [&mut node], |nodes| nodes[0].links.accepted.iter().flatten().count() == 0);
    drop(silent);
}

fn ups(node: &Node, peer: u64) -> usize {
    node.received.iter().filter(|event| matches!(event, LinkEvent::Up(up) if up.0 == peer)).count()
}

fn frames(node: &Node) -> usize {
    node.received.iter().filter(|event| matches!(event, LinkEvent::Frame { .. })).count()
}

/// Applies a fault request from the node's own client.
fn applies(node: &mut Node, request: &FaultRequest) {
    let me = node.links.me.node;
    let now = node.clock.mono();
    node.links.send_fault(me, 0, request, now).expect("the local node replies immediately");
}

fn cut_one_to_two() -> FaultRequest {
    FaultRequest::Cut(vec![Direction { from: NodeId(1), to: NodeId(2) }])
}

#[test]
fn a_cut_direction_drops_frames_times_out_and_reconnects_when_healed() {
    // Either end enforces it alone.
    for knows in [[true, true], [true, false], [false, true]] {
        let (mut one, mut two) = pair([Some("s"), Some("s")]);
        until(&mut [&mut one, &mut two], |nodes| is_up(nodes[0], 2) && is_up(nodes[1], 1));
        for node in
            [&mut one, &mut two].into_iter().zip(knows).filter_map(|(node, knows)| knows.then_some(node))
        {
            applies(node, &cut_one_to_two());
        }
        let is_down =
            |node: &Node| node.received.iter().any(|event| matches!(event, LinkEvent::Down(NodeId(2))));
        let begun = Instant::now();
        until(&mut [&mut one, &mut two], |nodes| {
            nodes[0].send_now(NodeId(2), frame(1, 2));
            nodes[1].send_now(NodeId(1), frame(2, 1));
            is_down(nodes[0])
        });
        assert!(begun.elapsed() > Duration::from_secs(1), "a cut is only detected by a timeout");
        assert_eq!(frames(&two), 0, "{knows:?}");
        assert!(frames(&one) > 0, "the other way flows");
        let begun = Instant::now();
        until(&mut [&mut one, &mut two], |nodes| {
            nodes[1].send_now(NodeId(1), frame(2, 1));
            begun.elapsed() > Duration::from_millis(1500)
        });
        assert_eq!((ups(&one, 2), ups(&two, 1)), (1, 1), "no handshake passes, and the other way is whole");
        applies(&mut one, &FaultRequest::HealAll);
        applies(&mut two, &FaultRequest::HealAll);
        until(&mut [&mut one, &mut two], |nodes| ups(nodes[0], 2) == 2);
        one.send_now(NodeId(2), frame(1, 2));
        until(&mut [&mut one, &mut two], |nodes| frames(nodes[1]) == 1);
    }
}

#[test]
fn a_cut_that_is_healed_at_once_leaves_the_link_as_it_was() {
    let (mut one, mut two) = pair([None, None]);
    until(&mut [&mut one, &mut two], |nodes| is_up(nodes[0], 2) && is_up(nodes[1], 1));
    // Only the receiver drops, so that the frames are on their way.
    applies(&mut two, &cut_one_to_two());
    let begun = Instant::now();
    until(&mut [&mut one, &mut two], |nodes| {
        nodes[0].send_now(NodeId(2), frame(1, 2));
        begun.elapsed() > Duration::from_millis(200)
    });
    assert_eq!(frames(&two), 0);
    applies(&mut two, &FaultRequest::HealAll);
    one.send_now(NodeId(2), frame(1, 2));
    until(&mut [&mut one, &mut two], |nodes| frames(nodes[1]) > 0);
    assert_eq!(ups(&one, 2), 1);
}

/// Gives both nodes turns until `two` has received `wanted` frames.
fn until_received(one: &mut Node, two: &mut Node, wanted: usize) {
    until(&mut [one, two], |nodes| frames(nodes[1]) == wanted);
}

#[test]
fn a_slow_link_holds_each_frame_at_the_end_that_sends_and_a_healed_one_none() {
    let slow = Duration::from_millis(150);
    let request = FaultRequest::Delay(vec![Delay { nodes: [NodeId(1), NodeId(2)], ms: 150 }]);
    let (mut one, mut two) = pair([None, None]);
    until(&mut [&mut one, &mut two], |nodes| is_up(nodes[0], 2) && is_up(nodes[1], 1));
    // Both ends have the delay, as after a command. Each holds the frames that it sends, and none
    // that it receives.
    applies(&mut one, &request);
    applies(&mut two, &request);
    let sent = Instant::now();
    one.send_now(NodeId(2), frame(1, 2));
    one.send_now(NodeId(2), frame(1, 2));
    assert!(one.links.deadline(one.clock.mono()) <= one.clock.mono() + slow, "the loop wakes for it");
    until_received(&mut one, &mut two, 2);
    assert!(sent.elapsed() >= slow);
    let sent = Instant::now();
    two.send_now(NodeId(1), frame(2, 1));
    until_received(&mut two, &mut one, 1);
    assert!(sent.elapsed() >= slow);
    // The receiver alone holds nothing: the sender's frames leave at once.
    applies(&mut one, &FaultRequest::HealAll);
    one.send_now(NodeId(2), frame(1, 2));
    one.turn();
    let held = |node: &Node| {
        node.links.outgoing.iter().flatten().map(|out| out.link.held.len_bytes()).sum::<usize>()
    };
    assert_eq!(held(&one), 0);
    until_received(&mut one, &mut two, 3);
    // Frames that are held when the delay ends leave before later ones; a cut drops them.
    let sent = Instant::now();
    two.send_now(NodeId(1), frame(2, 1));
    two.turn();
    assert!(held(&two) > 0 || sent.elapsed() >= slow);
    applies(&mut two, &FaultRequest::HealAll);
    two.turn();
    assert_eq!(held(&two), 0);
    until_received(&mut two, &mut one, 2);
    applies(&mut one, &request);
    one.send_now(NodeId(2), frame(1, 2));
    applies(&mut one, &cut_one_to_two());
    applies(&mut one, &FaultRequest::HealAll);
    one.send_now(NodeId(2), frame(1, 2));
    until_received(&mut one, &mut two, 4);
    assert_eq!((ups(&one, 2), ups(&two, 1)), (1, 1));
}

#[test]
fn delayed_frames_count_against_the_queue_limit() {
    let (mut one, mut two) = pair([None, None]);
    until(&mut [&mut one, &mut two], |nodes| is_up(nodes[0], 2) && is_up(nodes[1], 1));
    applies(&mut one, &FaultRequest::Delay(vec![Delay { nodes: [NodeId(1), NodeId(2)], ms: 1_000 }]));
    let large = Bytes::from(vec![0; MAX_LINK_QUEUE_BYTES / 4]); // shared, so it costs one quarter
    for _ in 0..6 {
        one.send_now(NodeId(2), large.clone());
    }
    let link = &one.links.outgoing.iter().flatten().next().expect("a link").link;
    assert_eq!(link.held.len_bytes() + link.queue.len_bytes(), MAX_LINK_QUEUE_BYTES);
}

#[test]
fn fault_requests_bypass_cuts_and_a_refused_connection_is_reported() {
    let (mut one, mut two) = pair([Some("s"), Some("s")]);
    let both = [NodeId(1), NodeId(2)].map(|from| Direction { from, to: NodeId(3 - from.0) });
    applies(&mut two, &FaultRequest::Cut(both.into()));
    let begun = Instant::now();
    until(&mut [&mut one, &mut two], |_| begun.elapsed() > Duration::from_millis(300));
    assert!(!is_up(&one, 2) && !is_up(&two, 1));
    let answer = |node: &Node, wanted: u64| {
        node.received.iter().find_map(|event| match event {
            LinkEvent::FaultReplied { from: NodeId(2), number, answer } if *number == wanted => {
                Some(answer.clone())
            }
            _ => None,
        })
    };
    let now = one.clock.mono();
    assert_eq!(one.links.send_fault(NodeId(2), 7, &FaultRequest::Query, now), None);
    one.links.send_fault(NodeId(2), 8, &FaultRequest::HealAll, now);
    until(&mut [&mut one, &mut two], |nodes| answer(nodes[0], 8).is_some());
    assert_eq!(
        answer(&one, 7),
        Some(FaultReply::Applied(ActiveFaults { cuts: both.into(), delays: vec![] }))
    );
    assert_eq!(answer(&one, 8), Some(FaultReply::Applied(ActiveFaults::default())));
    until(&mut [&mut one, &mut two], |nodes| is_up(nodes[0], 2) && is_up(nodes[1], 1));

    let mut gone = one.member(3, 1);
    gone.peer = Address::new("127.0.0.1", 1);
    let members = [one.member(1, 1), gone];
    one.links.set_members(members.iter(), now);
    one.links.send_fault(NodeId(3), 9, &FaultRequest::Query, now);
    until(&mut [&mut one], |nodes| {
        nodes[0].received.iter().any(|event| matches!(event, LinkEvent::ConnectionRefused(NodeId(3))))
    });
}
