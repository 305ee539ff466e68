//! Tests steady replication (`replication`, `work`) against the Raft library (`reference`).
//!
//! Every member of a group is a pair of replicas, one of each kind. A seeded schedule gives both
//! the same proposals, ticks, fsyncs, membership changes and snapshots, and the same messages,
//! which it loses, duplicates and reorders. Their states must be equal after every step, and so
//! must their work.

mod reference;

use super::{InitialState, LibraryWork, RaftTimeouts, Reconfiguration, Replica, Work, bootstrap_point};
use bytes::Bytes;
use instruments::fast_paths::{FastPath, FastPaths};
use instruments::marks::{self, Mark};
use proto::ids::{GroupId, LogIndex, NodeId, ReplicaId, Term};
use proto::peer::{ConsensusKind, ConsensusMessage, EntryKind, SnapshotPoint};
use reference::{Output, Reference};
use std::collections::{BTreeMap, VecDeque};
use std::fmt::Debug;
use storage::log::HardState;

const SEEDS: u64 = 24;
const STEPS: u64 = 4_000;
/// The first three are the initial voters.
const MEMBERS: u64 = 5;
/// Three entries of this size need two appends. One seed's large entries fit into one work.
const LARGE_BYTES: usize = 400 * 1024;
const LARGE_ENTRIES: usize = 6;

type Messages = Vec<(ReplicaId, ConsensusMessage)>;

struct Pair {
    steady: Replica,
    reference: Reference,
    unpersisted: VecDeque<Unpersisted>,
}

/// A work of both replicas that is not durable yet.
struct Unpersisted {
    steady: Option<u64>,
    reference: Option<u64>,
    responses: Messages,
}

#[derive(Clone)]
enum Content {
    Message(ConsensusMessage),
    Snapshot(Term, SnapshotPoint),
}

struct Group {
    seed: u64,
    draws: u64,
    pairs: Vec<Pair>,
    /// What is in flight, with its sender and receiver.
    network: VecDeque<(ReplicaId, ReplicaId, Content)>,
    isolated: Option<ReplicaId>,
    large_entries_left: usize,
    /// How often each situation has occurred.
    seen: BTreeMap<&'static str, u64>,
}

/// The state that both replicas of a pair must share.
fn state_of(replica: &Replica) -> impl PartialEq + Debug {
    assert_eq!(replica.poisoned(), None);
    let raft = &replica.raft.as_ref().expect("the replica is running").raft;
    let log = &raft.raft_log;
    let progress: BTreeMap<_, _> = raft.prs().iter().collect();
    (
        (replica.view(), replica.frozen(), replica.commit_unsent(), replica.vote_hold_ticks),
        (raft.state, raft.vote, raft.lead_transferee, raft.pending_conf_index, raft.election_elapsed),
        (log.first_index(), log.last_term(), log.persisted),
        (progress, raft.store().point()),
    )
}

fn is_acknowledgement(message: &ConsensusMessage) -> bool {
    message.kind == ConsensusKind::AppendResponse && !message.reject
}

/// Asserts that each receiver gets the same messages. Acknowledgements may change their position,
/// and one may be missing if a later one says at least as much.
fn compare_messages(steady: &Messages, reference: &Messages) {
    let others = |messages: &Messages| {
        let mut others: Messages =
            messages.iter().filter(|(_, message)| !is_acknowledgement(message)).cloned().collect();
        others.sort_by_key(|(to, _)| *to);
        others
    };
    assert_eq!(others(steady), others(reference));
    let acknowledgements = || steady.iter().filter(|(_, message)| is_acknowledgement(message));
    for sent in acknowledgements() {
        assert!(reference.contains(sent), "{sent:?} is not in {reference:?}");
    }
    for sent in reference.iter().filter(|sent| is_acknowledgement(&sent.1) && !steady.contains(sent)) {
        let says = |message: &ConsensusMessage| (message.term, message.index, message.commit);
        assert!(acknowledgements().any(|(_, later)| says(later) > says(&sent.1)), "{sent:?} is missing");
    }
}

impl Pair {
    fn new(replica: ReplicaId, seed: u64) -> Pair {
        let start = |fast_paths| {
            Replica::new(InitialState {
                group: GroupId(1),
                replica,
                seed,
                point: bootstrap_point((1..=3).map(ReplicaId).collect()),
                hard_state: HardState::default(),
                entries: Vec::new(),
                pace: RaftTimeouts { election_timeout_ticks: 8, heartbeat_ticks: 2 },
                fast_paths,
            })
        };
        let all = FastPaths::default();
        let reference = Reference(start(all.without(FastPath::SteadyReplication)));
        Pair { steady: start(all), reference, unpersisted: VecDeque::new() }
    }

    fn compare(&self) {
        assert_eq!(state_of(&self.steady), state_of(&self.reference.0));
    }

    /// Calls a function that both kinds of replica share.
    fn both<R: PartialEq + Debug>(&mut self, call: impl Fn(&mut Replica) -> R) -> R {
        let result = call(&mut self.steady);
        assert_eq!(result, call(&mut self.reference.0));
        self.compare();
        result
    }

    /// Takes and compares the next work. Returns the steady replica's, and the other's number.
    fn take_work(&mut self, congested: Option<NodeId>) -> Option<(Output, Option<u64>)> {
        let mut work = Work::default();
        let mut lagging = Vec::new();
        let has_work = self.steady.take_work(|node, _| Some(node) != congested, &mut work);
        self.steady.take_lagging(|node| lagging.push(node));
        let reference = match self.reference.take_work(congested) {
            None if !has_work => return None,
            output => output.unwrap_or_default(),
        };
        let entries = |indexes: std::ops::Range<u64>| {
            if indexes.is_empty() { Vec::new() } else { self.steady.entries(indexes).cloned().collect() }
        };
        let mut rest = work.library.map_or_else(LibraryWork::default, |library| *library);
        for append in work.appends {
            rest.now.push((
                append.to,
                ConsensusMessage { entries: entries(append.entries.clone()), ..append.message() },
            ));
        }
        rest.after_persist.extend(work.acknowledgement.map(|sent| (sent.to, sent.message())));
        let steady = Output {
            number: has_work.then_some(work.number),
            entries: entries(work.entries),
            hard_state: work.hard_state,
            committed: entries(work.committed),
            lagging,
            rest,
        };
        assert_eq!(steady.entries, reference.entries);
        assert_eq!(steady.hard_state, reference.hard_state);
        assert_eq!(steady.committed, reference.committed);
        assert_eq!(steady.lagging, reference.lagging);
        assert_eq!(steady.rest.snapshots, reference.rest.snapshots);
        assert_eq!(steady.rest.restore, reference.rest.restore);
        assert_eq!(steady.rest.reads, reference.rest.reads);
        compare_messages(&steady.rest.now, &reference.rest.now);
        compare_messages(&steady.rest.after_persist, &reference.rest.after_persist);
        self.compare();
        Some((steady, reference.number))
    }
}

impl Group {
    fn new(seed: u64) -> Group {
        Group {
            seed,
            draws: 0,
            pairs: (1..=MEMBERS).map(|id| Pair::new(ReplicaId(id), seed)).collect(),
            network: VecDeque::new(),
            isolated: None,
            large_entries_left: LARGE_ENTRIES,
            seen: BTreeMap::new(),
        }
    }

    fn below(&mut self, limit: u64) -> u64 {
        self.draws += 1;
        xxhash_rust::xxh3::xxh3_64_with_seed(&self.draws.to_le_bytes(), self.seed) % limit
    }

    fn any_member(&mut self) -> ReplicaId {
        ReplicaId(1 + self.below(MEMBERS))
    }

    fn pair(&mut self, id: ReplicaId) -> &mut Pair {
        &mut self.pairs[id.0 as usize - 1]
    }

    fn note(&mut self, situation: &'static str, has_occurred: bool) {
        *self.seen.entry(situation).or_default() += u64::from(has_occurred);
    }

    fn send(&mut self, from: ReplicaId, messages: Messages) {
        self.network.extend(messages.into_iter().map(|(to, message)| (from, to, Content::Message(message))));
    }

    /// Executes all work of a member, as `group::persist` does.
    fn pump(&mut self, id: ReplicaId) {
        let congested = (self.below(10) == 0).then(|| self.any_member().node());
        while let Some((work, reference)) = self.pair(id).take_work(congested) {
            let LibraryWork { now, snapshots, after_persist, reads, restore } = work.rest;
            self.note("a snapshot is restored", restore.is_some());
            self.note("a read is proven", !reads.is_empty());
            self.note(
                "a large append is sent",
                now.iter().any(|(_, sent)| sent.entries.iter().any(|entry| entry.data.len() == LARGE_BYTES)),
            );
            self.send(id, now);
            let term = self.pair(id).steady.view().term;
            self.network
                .extend(snapshots.into_iter().map(|(to, point)| (id, to, Content::Snapshot(term, point))));
            let unpersisted = &mut self.pair(id).unpersisted;
            unpersisted.push_back(Unpersisted { steady: work.number, reference, responses: after_persist });
            if work.hard_state.is_none() && unpersisted.len() == 1 {
                self.persist(id, 1);
            }
            for entry in work.committed {
                if entry.kind != EntryKind::Normal {
                    let changed = self.pair(id).both(|replica| replica.apply_configuration_change(&entry));
                    self.note("a learner is a member", !changed.learners.is_empty());
                    self.note("a configuration is joint", !changed.voters_outgoing.is_empty());
                    if !changed.voters.contains(&id) && !changed.voters_outgoing.contains(&id) {
                        self.pair(id).both(Replica::step_down);
                    }
                }
                self.pair(id).both(|replica| replica.applied(entry.index, entry.term));
            }
        }
    }

    /// Makes the oldest works of a member durable.
    fn persist(&mut self, id: ReplicaId, works: usize) {
        let pair = self.pair(id);
        let durable: Vec<_> = pair.unpersisted.drain(..works.min(pair.unpersisted.len())).collect();
        if let Some(number) = durable.iter().filter_map(|work| work.steady).max() {
            pair.steady.persisted(number);
        }
        if let Some(number) = durable.iter().filter_map(|work| work.reference).max() {
            pair.reference.persisted(number);
        }
        pair.compare();
        for work in durable {
            self.send(id, work.responses);
        }
    }

    /// Delivers, loses or duplicates something in flight, usually the oldest.
    fn deliver(&mut self) {
        let position = if self.below(20) == 0 { self.below(8) } else { 0 };
        let Some((from, to, content)) = self.network.remove(position as usize) else { return };
        match self.below(40) {
            0 => self.network.push_back((from, to, content.clone())),
            1 | 2 => self.network.push_front((from, to, content.clone())),
            _ => {}
        }
        let is_lost = self.below(30) == 0 || self.isolated.is_some_and(|id| id == from || id == to);
        match content {
            Content::Message(_) if is_lost => {}
            Content::Message(mut message) => {
                // Elections rarely leave two logs of equal length that end in different terms.
                let committed = self.pair(to).steady.view().committed;
                if message.kind == ConsensusKind::Append && message.index > committed && self.below(100) == 0
                {
                    message.log_term.0 -= 1;
                }
                let _ = self.pair(to).both(|replica| replica.step(from, message.clone()));
            }
            Content::Snapshot(term, point) => {
                if !is_lost {
                    self.offer_snapshot(from, to, term, &point);
                }
                self.pair(from).both(|replica| replica.report_snapshot(to, !is_lost));
            }
        }
        if self.below(3) > 0 {
            self.pump(to);
        }
    }

    /// Offers a snapshot. Sometimes an append arrives before the next work: a late one for the end
    /// of the replaced log, or one with the entry after the snapshot.
    fn offer_snapshot(&mut self, from: ReplicaId, to: ReplicaId, term: Term, point: &SnapshotPoint) {
        let append = |index, log_term| ConsensusMessage {
            log_term,
            ..ConsensusMessage::new(ConsensusKind::Append, term, index, LogIndex(0))
        };
        let receiver = &self.pair(to).steady;
        let late = append(receiver.view().last, receiver.last_term());
        let sender = &self.pair(from).steady.raft.as_ref().expect("the replica is running").raft;
        let tail = sender.store();
        let index = point.index.0 + 1;
        let has_next = sender.term == term.0 && tail.term_at(index - 1).and(tail.term_at(index)).is_some();
        let next = has_next.then(|| ConsensusMessage {
            entries: vec![tail.entry(index).clone()],
            ..append(point.index, point.term)
        });
        self.pair(to).both(|replica| replica.offer_snapshot(from, term, point));
        for message in [Some(late), next].into_iter().flatten() {
            if self.below(4) == 0 {
                let _ = self.pair(to).both(|replica| replica.step(from, message.clone()));
            }
        }
    }

    /// Proposes entries. As in `Group::pump`, the work follows at once.
    fn propose(&mut self, id: ReplicaId, entries: &[Bytes]) {
        let pair = self.pair(id);
        assert_eq!(pair.steady.propose(entries.iter().cloned()), pair.reference.propose(entries));
        pair.compare();
        self.pump(id);
    }

    fn small_entries(&mut self) -> Vec<Bytes> {
        (0..=self.below(3)).map(|_| Bytes::from(self.below(u64::MAX).to_string())).collect()
    }

    /// Sends a follower entries that it lacks.
    fn catch_up(&mut self, id: ReplicaId, to: ReplicaId) {
        self.pump(id);
        let pair = self.pair(id);
        let steady = pair.steady.catch_up(to.node(), LogIndex(u64::MAX), usize::MAX).map(|(append, _)| {
            let entries = pair.steady.entries(append.entries.clone()).cloned().collect();
            (append.to, ConsensusMessage { entries, ..append.message() })
        });
        assert_eq!(steady, pair.reference.catch_up(to));
        pair.compare();
        self.note("a follower catches up", steady.is_some());
        self.send(id, steady.into_iter().collect());
    }

    /// Proposes the next membership change. At least three voters remain.
    fn reconfigure(&mut self, id: ReplicaId, member: ReplicaId) {
        let current = self.pair(id).steady.configuration();
        let steps = match member {
            _ if !current.voters_outgoing.is_empty() => vec![],
            _ if current.learners.contains(&member) => vec![Reconfiguration::AddVoter(member)],
            _ if !current.voters.contains(&member) => vec![Reconfiguration::AddLearner(member)],
            _ if current.voters.len() > 3 => vec![Reconfiguration::Remove(member)],
            _ => return,
        };
        let is_joint = !steps.is_empty() && self.below(2) == 0;
        self.pair(id).both(|replica| replica.reconfigure(&steps, is_joint));
    }

    fn step(&mut self) {
        let member = self.any_member();
        let draw = self.draws;
        // Two replicas may both believe that they lead.
        let leaders = self.pairs.iter().map(|pair| &pair.steady).filter(|replica| replica.view().leads);
        let leaders: Vec<ReplicaId> = leaders.map(Replica::id).collect();
        let leader = leaders.get(draw as usize % leaders.len().max(1)).copied().unwrap_or(member);
        self.note("two replicas lead", leaders.len() > 1);
        match self.below(1_000) {
            0..430 => {
                for _ in 0..=self.network.len() / 16 {
                    self.deliver();
                }
            }
            430..650 => {
                let works = if self.below(3) == 0 { 1 } else { usize::MAX };
                self.persist(member, works);
                self.pump(member);
            }
            650..810 => {
                self.pump(member);
                self.pair(member).both(Replica::tick);
            }
            810..870 => {
                let entries = self.small_entries();
                self.propose(leader, &entries);
            }
            870..940 if member != leader => self.catch_up(leader, member),
            940..955 => self.pair(leader).both(Replica::broadcast_commit),
            955..965 if leaders.contains(&leader) => {
                self.pair(leader).both(|replica| replica.read_index(draw))
            }
            965..975 => self.reconfigure(leader, member),
            975..980 => self.pair(leader).both(|replica| replica.report_unreachable(member)),
            980..986 => self.pair(leader).both(|replica| replica.compact(replica.view().applied)),
            986..988 => self.pair(leader).both(|replica| replica.transfer(member)),
            988 => self.isolated = Some(member),
            989 => self.isolated = Some(leader),
            990..993 => self.isolated = None,
            993 if self.large_entries_left > 0 => {
                self.large_entries_left -= 3;
                self.propose(leader, &vec![Bytes::from(vec![7; LARGE_BYTES]); 3]);
            }
            994 if self.below(8) == 0 => self.fill_windows(leader),
            _ => {}
        }
    }

    /// Proposes until the followers have too many appends in flight to get another.
    fn fill_windows(&mut self, id: ReplicaId) {
        for _ in 0..300 {
            self.propose(id, &[Bytes::from_static(b"burst")]);
        }
        let raft = &self.pair(id).steady.raft.as_ref().expect("the replica is running").raft;
        let is_full = raft.prs().iter().any(|(_, progress)| progress.ins.full());
        self.note("a window is full", is_full);
    }
}

#[test]
#[allow(clippy::print_stdout, reason = "a failure shows its seed")]
fn steady_replication_has_the_state_and_the_messages_of_the_library() {
    let mut seen = BTreeMap::new();
    for seed in 0..SEEDS {
        println!("seed {seed}");
        let mut group = Group::new(seed);
        for _ in 0..STEPS {
            group.step();
        }
        for (situation, count) in group.seen {
            *seen.entry(situation).or_insert(0) += count;
        }
    }
    let (reached, _) = marks::take();
    for (situation, count) in seen {
        assert!(count > 0, "this never happened: {situation}");
    }
    for (mark, least) in [
        (Mark::SteadyAppend, 100 * SEEDS),
        (Mark::SteadyAcknowledgement, 100 * SEEDS),
        (Mark::ElectionBegun, 2 * SEEDS),
        (Mark::TailReplaced, SEEDS / 2),
    ] {
        let count = reached[mark as usize];
        assert!(count >= least, "{}: only {count} times", mark.text());
    }
}
