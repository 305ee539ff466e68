//! The coordinator in isolation: the messages that it sends, and the replies that its clients
//! receive.
//!
//! It runs on node 1 of three, and every shard has replicas on all nodes. The tests take its
//! messages from the loopback and reply in place of the shards.

use bytes::Bytes;
use coordinator::{ClientReply, Coordinator, Options, ReadReply, Rejection};
use metadata::address::Address;
use metadata::bootstrap::{BootstrapNode, BootstrapSet, Pattern};
use metadata::routing::Routing;
use metadata::state::MetadataState;
use proto::hlc::Timestamp;
use proto::ids::{
    ClusterId, ConnectionId, CoordinatorId, GroupId, Incarnation, NodeId, RequestId, ShardId, Term,
};
use proto::log::tentative::{Dot, Dots, Origin, Watermark};
use proto::ops::{KeyRead, Read};
use proto::peer::{Message, ReadRequirement, RejectReason, RejectedRequest};
use proto::request::error::ErrorKind;
use proto::request::level::Level;
use proto::request::outcome::{Certificate, Lookups, Outcome, State};
use proto::request::session::{Session, TokenKey};
use proto::time::{Mono, Now};
use proto::values::reply::Reply;
use std::collections::BTreeMap;
use worker::network::Outbox;

const ME: NodeId = NodeId(1);
const START: Incarnation = Incarnation(1);
const CLIENT: ConnectionId = ConnectionId(1);

struct Alone {
    now: Mono,
    coordinator: Coordinator,
    outbox: Outbox,
    routing: Routing,
    /// The messages to this node that have no reply yet.
    messages: Vec<Message>,
    answers: BTreeMap<u64, ClientReply>,
    next: u64,
}

fn dot(node: u64, number: u64) -> Dot {
    Dot { origin: Origin::first_of(NodeId(node)), number }
}

fn session(hlc: u64, dots: &[Dot]) -> Session {
    Session::new(Timestamp(hlc), dots.iter().copied().collect())
}

fn causal(hlc: u64, dots: &[Dot]) -> Session {
    Session { is_causal: true, ..session(hlc, dots) }
}

fn done() -> Outcome {
    Outcome::Done { reply: Reply::OK, certificate: Certificate::default() }
}

fn key() -> TokenKey {
    TokenKey::new(ClusterId([1; 16]), [2; 32])
}

impl Alone {
    fn new(leader: Option<NodeId>) -> Alone {
        let initial_member = |port: u16| BootstrapNode {
            id: u128::from(port),
            peer: Address::new("h", port),
            resp: Address::new("h", port + 1_000),
            http: Address::new("h", port + 2_000),
        };
        let mut routing = Routing::new(&MetadataState::genesis(&BootstrapSet {
            cluster: ClusterId([1; 16]),
            token_key: [2; 32],
            members: vec![initial_member(1), initial_member(2), initial_member(3)],
            replicas: 3,
            shards: 1,
            pattern: Pattern::Ring,
        }));
        if let Some(leader) = leader {
            routing.learn_leader(ShardId(0).group(), Term(1), leader);
        }
        Alone {
            now: Mono(0),
            coordinator: Coordinator::new(CoordinatorId(ME.0), START, key(), Options::default()),
            outbox: Outbox::new(ME),
            routing,
            messages: Vec::new(),
            answers: BTreeMap::new(),
            next: 1,
        }
    }

    fn settle(&mut self) {
        loop {
            self.coordinator.send(Timestamp::ZERO, &self.routing, &mut self.outbox);
            let before = self.messages.len();
            while let Some(message) = self.outbox.next_loopback() {
                self.messages.push(message);
            }
            self.coordinator.resume(&self.routing);
            let answers: Vec<_> = self.coordinator.take_replies(&self.routing).collect();
            let is_still = answers.is_empty() && before == self.messages.len();
            self.answers.extend(answers.into_iter().map(|answer| (answer.request.0, answer)));
            if is_still {
                return;
            }
        }
    }

    fn ask(&mut self, line: &str) -> u64 {
        let argv: Vec<Bytes> = line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
        let body = proto::commands::parse_request(&argv).expect("a data command").request;
        let request = self.next;
        self.next += 1;
        self.coordinator.request(CLIENT, RequestId(request), body, &self.routing);
        self.settle();
        request
    }

    fn pass(&mut self, ms: u64) {
        for _ in 0..ms {
            self.now.0 += 1_000_000;
            self.coordinator.set_now(Now { mono: self.now, wall_ms: 0 });
            self.coordinator.timers(&self.routing);
            self.settle();
        }
    }

    /// The pending weak writes that were sent to the local replica, with their numbers and
    /// sessions.
    fn weak(&self) -> Vec<(u64, Option<Session>)> {
        let of = |message: &Message| match message {
            Message::ForwardTentative { id, session, .. } => Some((*id, session.clone())),
            _ => None,
        };
        self.messages.iter().filter_map(of).collect()
    }

    fn take(&mut self, after: &Session, dot: Dot) {
        let (id, _) = self.weak()[0];
        self.messages
            .retain(|message| !matches!(message, Message::ForwardTentative { id: of, .. } if *of == id));
        self.coordinator.handle_tentative_reply(ME, START, id, done(), after, Some(dot));
        self.settle();
    }

    fn reject(&mut self, id: u64) {
        let what = RejectedRequest::Tentative(id);
        let why = RejectReason::Busy;
        let rejection = Rejection { from: ME, why, now: self.now, outbox: &self.outbox };
        self.coordinator.not_taken(ShardId(0).group(), START, what, &rejection, &self.routing);
        self.messages
            .retain(|message| !matches!(message, Message::ForwardTentative { id: of, .. } if *of == id));
        self.settle();
    }

    /// The strong writes that were handed to this node, with their numbers and sessions.
    fn strong(&self) -> Vec<(GroupId, u64, Timestamp)> {
        let of = |message: &Message| match message {
            Message::ForwardWrite { group, forward } => {
                Some((*group, forward.position.number, forward.session))
            }
            _ => None,
        };
        self.messages.iter().filter_map(of).collect()
    }

    /// Whether it has sent nothing but reads without keys, which ask for the resolution of a write.
    fn has_only_probes(&self) -> bool {
        let probe = Read::Key(KeyRead::Exists { keys: Vec::new() });
        self.messages
            .iter()
            .all(|message| matches!(message, Message::ForwardRead { read, .. } if *read == probe))
    }

    /// The reads that were handed to a leader, the first one first.
    fn reads(&self) -> Vec<u64> {
        let of = |message: &Message| match message {
            Message::ForwardRead { id, demand: ReadRequirement::Everything { .. }, .. } => Some(*id),
            _ => None,
        };
        self.messages.iter().filter_map(of).collect()
    }

    /// Replies to a read as the leader, from the state at `as_of`.
    fn show(&mut self, read: u64, as_of: u64) {
        let certificate = Certificate { as_of: Timestamp(as_of), ..Certificate::default() };
        let outcome = Outcome::Done { reply: Reply::OK, certificate };
        let observed = session(as_of, &[]);
        let state = State::Committed;
        let lookups = Lookups::default();
        self.coordinator.handle_read_reply(
            START,
            read,
            ReadReply { outcome, observed, state, age_ms: 0, lookups },
        );
        self.settle();
    }

    fn fold(&mut self, node: u64, number: u64, at: u64) {
        let watermark = Watermark { origin: Origin::first_of(NodeId(node)), number, at: Timestamp(at) };
        self.coordinator.folded(watermark, &self.routing);
        self.settle();
    }

    fn kind(&self, request: u64) -> Option<ErrorKind> {
        match &self.answers.get(&request)?.outcome {
            Outcome::Failed(failure) => Some(failure.kind),
            Outcome::Done { .. } => None,
        }
    }

    fn token(&mut self) -> Session {
        let request = self.ask("SESSION TOKEN");
        match &self.answers[&request].outcome {
            Outcome::Done { reply: Reply::Bulk(token), .. } => key().open(token).expect("genuine"),
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn a_weak_write_is_accepted_locally_and_joins_its_session() {
    let mut alone = Alone::new(None);
    let request = alone.ask("SET@causal k v");
    assert_eq!(alone.weak()[0].1, Some(causal(0, &[])));
    alone.take(&session(5, &[dot(1, 1)]), dot(1, 1));
    let achieved = &alone.answers[&request].achieved;
    assert_eq!(
        (achieved.level, achieved.state, achieved.dot),
        (Level::Causal, State::Tentative, Some(dot(1, 1)))
    );
    assert!(achieved.dots.is_empty(), "it depends on nothing else");
    assert_eq!(alone.token(), causal(5, &[dot(1, 1)]));
    alone.ask("SET@eventual k v");
    assert_eq!(alone.weak()[0].1, None, "an eventual one depends on nothing");
    alone.take(&Session::default(), dot(1, 2));
    assert_eq!(alone.token(), causal(5, &[dot(1, 1)]), "and its session does not know it");
}

#[test]
fn a_strong_write_waits_until_its_session_is_resolved() {
    let mut alone = Alone::new(Some(ME));
    alone.ask("SET@causal k v");
    alone.take(&session(5, &[dot(1, 1), dot(2, 7)]), dot(1, 1));
    let write = alone.ask("SET k w");
    let behind = alone.ask("GET@eventual k");
    assert!(alone.has_only_probes(), "what is behind it waits too");
    alone.fold(1, 1, 10);
    assert!(alone.strong().is_empty());
    alone.fold(2, 9, 20);
    assert_eq!(alone.strong()[0].2, Timestamp(20));
    let (group, number, _) = alone.strong()[0];
    let certificate = Certificate { as_of: Timestamp(30), ..Certificate::default() };
    let outcome = Outcome::Done { reply: Reply::OK, certificate };
    let dots: Dots = [dot(3, 4)].into_iter().collect();
    alone.coordinator.handle_write_reply(group, START, number, outcome, (&dots, Lookups::default()));
    alone.settle();
    assert!(alone.answers.contains_key(&write) && !alone.answers.contains_key(&behind));
    assert!(alone.messages.iter().any(|message| matches!(
        message,
        Message::ForwardRead { demand: ReadRequirement::Nothing { max_staleness_ms: None }, .. }
    )));
}

#[test]
fn a_strong_write_whose_session_stays_unresolved_gets_noquorum_at_its_deadline() {
    let mut alone = Alone::new(Some(ME));
    alone.ask("SET@causal k v");
    alone.take(&session(5, &[dot(2, 7)]), dot(1, 1));
    let write = alone.ask("WITH k sequential DEADLINE 50 DO SET k w");
    assert_eq!(alone.coordinator.next_deadline(), Some(Mono(alone.now.0 + 50_000_000)));
    alone.pass(51);
    assert_eq!(alone.kind(write), Some(ErrorKind::NoQuorum));
    assert!(alone.strong().is_empty());
}

#[test]
fn a_write_whose_session_is_unresolved_steps_down_in_time() {
    let mut alone = Alone::new(Some(ME));
    alone.ask("SET@causal k v");
    alone.take(&session(5, &[dot(1, 1)]), dot(1, 1));
    let write = alone.ask("WITH k linearizable;30ms,causal DO SET k w");
    alone.pass(29);
    assert!(alone.has_only_probes());
    alone.pass(2);
    assert_eq!(alone.weak()[0].1, Some(causal(5, &[dot(1, 1)])));
    alone.take(&session(5, &[dot(1, 2)]), dot(1, 2));
    let achieved = &alone.answers[&write].achieved;
    assert_eq!(achieved.level, Level::Causal);
    assert_eq!(achieved.dots, [dot(1, 1)].into_iter().collect(), "its own dot is not what it depends on");
}

#[test]
fn a_write_steps_down_only_if_it_was_never_sent() {
    let mut alone = Alone::new(None);
    let unsent = alone.ask("WITH k linearizable;30ms,causal DO INCR k");
    alone.pass(31);
    assert_eq!(alone.weak().len(), 1, "no leader is known");
    alone.take(&session(0, &[dot(1, 1)]), dot(1, 1));
    assert!(alone.answers.contains_key(&unsent));
    alone.fold(1, 1, 1);
    let mut alone = Alone::new(Some(ME));
    let sent = alone.ask("WITH k linearizable;30ms,causal DEADLINE 100 DO INCR k");
    assert_eq!(alone.strong().len(), 1);
    alone.pass(101);
    assert!(alone.weak().is_empty());
    assert_eq!(alone.kind(sent), Some(ErrorKind::Unknown));
}

#[test]
fn an_unsupported_level_is_rejected_before_anything_is_sent() {
    let mut alone = Alone::new(None);
    for line in
        ["SET@causal k v NX", "SPOP@eventual k", "FLUSHALL@eventual", "KEYS@causal *", "DBSIZE@causal"]
    {
        let request = alone.ask(line);
        assert_eq!(alone.kind(request), Some(ErrorKind::Level), "{line}");
    }
    let request = alone.ask("WITH k causal ACKS 4 DO SET k v");
    assert_eq!(alone.kind(request), Some(ErrorKind::Invalid), "there are three replicas");
    assert!(alone.messages.is_empty());
}

#[test]
fn weak_writes_are_pipelined_and_everything_else_waits_for_them() {
    let mut alone = Alone::new(Some(ME));
    alone.ask("SET@causal k a");
    alone.ask("SET@causal k b");
    alone.ask("SET@eventual k c");
    alone.ask("GET k");
    assert_eq!(alone.weak().len(), 2);
    alone.take(&session(1, &[dot(1, 1)]), dot(1, 1));
    assert_eq!(alone.weak().len(), 1);
    alone.take(&session(1, &[dot(1, 2)]), dot(1, 2));
    assert_eq!(alone.weak()[0].1, None, "the eventual write starts");
    assert_eq!(alone.messages.len(), 1);
    alone.take(&Session::default(), dot(1, 3));
    let dots = match &alone.messages[..] {
        [Message::ForwardRead { demand: ReadRequirement::Everything { dots, .. }, .. }] => dots.clone(),
        other => panic!("{other:?}"),
    };
    assert_eq!(dots, [dot(1, 3)].into_iter().collect(), "it also follows its node's eventual write");
}

#[test]
fn a_rejected_weak_write_is_retried_unless_a_later_one_was_sent() {
    let mut alone = Alone::new(None);
    let only = alone.ask("SET@causal k a");
    let (id, _) = alone.weak()[0].clone();
    alone.reject(id);
    let next = alone.ask("SET@causal k b");
    assert!(alone.weak().is_empty());
    alone.pass(12);
    assert_eq!(alone.weak().len(), 1, "the second waits for the first");
    assert_ne!(alone.weak()[0].0, id);
    alone.take(&session(1, &[dot(1, 1)]), dot(1, 1));
    let (id, _) = alone.weak()[0].clone();
    let third = alone.ask("SET@causal k c");
    alone.reject(id);
    assert_eq!(alone.kind(next), Some(ErrorKind::Retry));
    alone.take(&session(1, &[dot(1, 2)]), dot(1, 2));
    assert!(alone.kind(only).is_none() && alone.kind(third).is_none());
}

#[test]
fn a_causal_write_that_was_not_accepted_steps_down_to_eventual() {
    let mut alone = Alone::new(None);
    let request = alone.ask("WITH k causal;40ms,eventual DO SET k v");
    let (id, _) = alone.weak()[0].clone();
    alone.messages.clear();
    let behind = Outcome::Failed(proto::request::error::Failure::new(ErrorKind::Behind, "too far"));
    alone.coordinator.handle_tentative_reply(ME, START, id, behind, &Session::default(), None);
    alone.pass(41);
    assert_eq!(alone.weak()[0].1, None);
    alone.take(&Session::default(), dot(1, 1));
    assert_eq!(alone.answers[&request].achieved.level, Level::Eventual);
}

#[test]
fn a_session_never_becomes_wider_than_a_token() {
    let mut alone = Alone::new(None);
    let wide = |from: u64, to: u64| (from..=to).map(|node| dot(node, 1)).collect::<Vec<_>>();
    let token = |from, to| key().seal(&session(1, &wide(from, to)));
    let resume = alone.ask(&format!("SESSION RESUME {}.{}", token(1, 10), token(5, 14)));
    assert!(!alone.answers.contains_key(&resume));
    for node in 1..=3 {
        alone.fold(node, 1, 9);
    }
    assert!(alone.answers.contains_key(&resume));
    assert_eq!(alone.token(), session(9, &wide(4, 14)));
    let taken = alone.ask("SET@causal k v");
    alone.take(&session(9, &wide(20, 21)), dot(20, 1));
    assert!(!alone.answers.contains_key(&taken), "kept until there is room");
    alone.fold(4, 1, 10);
    assert!(alone.answers.contains_key(&taken));
    assert_eq!(alone.token().dots.len(), 12);
    let full = alone.ask("WITH k causal DEADLINE 20 DO SET k v");
    assert!(alone.weak().is_empty());
    alone.pass(21);
    assert_eq!(alone.kind(full), Some(ErrorKind::Behind));
}

#[test]
fn a_write_that_no_replica_has_is_never_unknown() {
    let mut alone = Alone::new(None);
    let handed = alone.ask("WITH k causal DEADLINE 50 DO SET k v");
    alone.pass(51);
    assert_eq!(alone.kind(handed), Some(ErrorKind::Unknown));
    let refused = alone.ask("WITH k eventual DEADLINE 50 DO SET k v");
    while let Some((id, _)) = alone.weak().last().cloned()
        && alone.kind(refused).is_none()
    {
        alone.reject(id);
        alone.pass(5);
        if alone.now.0 > 1_200_000_000 {
            break;
        }
        if alone.weak().is_empty() {
            alone.pass(6);
        }
    }
    alone.pass(60);
    assert_eq!(alone.kind(refused), Some(ErrorKind::NoQuorum));
}

#[test]
fn pipelined_reads_return_states_in_request_order() {
    let mut alone = Alone::new(Some(ME));
    let [first, second, third] = ["GET k", "GET k", "GET k"].map(|line| alone.ask(line));
    let asked = alone.reads();
    assert_eq!(asked.len(), 3, "all are in flight together");
    alone.show(asked[1], 20);
    assert!(alone.answers.is_empty(), "the earlier read has no reply yet");
    alone.show(asked[0], 30);
    assert!(alone.answers.contains_key(&first) && !alone.answers.contains_key(&second));
    let again = alone.reads();
    assert_eq!(again.len(), 4, "a read older than its predecessor is resent");
    alone.show(asked[2], 40);
    assert!(!alone.answers.contains_key(&third));
    alone.show(again[3], 35);
    assert!(alone.answers.contains_key(&second) && alone.answers.contains_key(&third));
    let [lost, last] = ["WITH k linearizable DEADLINE 50 DO GET k", "GET k"].map(|line| alone.ask(line));
    let asked = alone.reads();
    alone.show(asked[5], 50);
    alone.pass(51);
    assert_eq!(alone.kind(lost), Some(ErrorKind::NoQuorum));
    assert!(alone.answers.contains_key(&last), "a failed read does not block later ones");
}

#[test]
fn stale_reads_are_resent_together() {
    let mut alone = Alone::new(Some(ME));
    let requests = ["GET k"; 4].map(|line| alone.ask(line));
    let asked = alone.reads();
    for read in &asked[1..] {
        alone.show(*read, 20);
    }
    alone.show(asked[0], 30);
    let again = alone.reads();
    assert_eq!(again.len(), 7);
    for read in &again[4..] {
        alone.show(*read, 30);
    }
    assert!(requests.iter().all(|request| alone.answers.contains_key(request)));
}

#[test]
fn a_read_that_times_out_does_not_fail_later_reads() {
    let mut alone = Alone::new(Some(ME));
    let requests = ["WITH k linearizable DEADLINE 50 DO GET k"; 3].map(|line| alone.ask(line));
    let asked = alone.reads();
    alone.show(asked[1], 20);
    alone.show(asked[2], 20);
    alone.pass(51);
    assert_eq!(requests.map(|request| alone.kind(request)), [Some(ErrorKind::NoQuorum), None, None]);
    let done = |request: &u64| matches!(alone.answers[request].outcome, Outcome::Done { .. });
    assert!(requests[1..].iter().all(done), "they had the same deadline and a buffered reply");
}

#[test]
fn buffered_replies_of_a_closed_connection_are_released() {
    let mut alone = Alone::new(Some(ME));
    for line in ["GET k"; 2] {
        alone.ask(line);
    }
    let asked = alone.reads();
    alone.show(asked[1], 20);
    alone.coordinator.close(CLIENT);
    alone.settle();
    assert_eq!(alone.coordinator.in_progress(), 1, "only the read without a reply remains");
}
