//! The coordinator's short path and direct reads against their general paths, and all fast paths
//! during a rolling upgrade.
//!
//! The short path changes no timing. So two clusters, with and without it, get the same requests
//! and faults, and every reply must be identical, with its certificate, token and time of arrival.
//!
//! A read on the general path wakes its group, which can make background work happen sooner. Two
//! such clusters would drift apart. So one cluster under the same load is stopped at random
//! moments, and serves a read on both paths. Whole runs are compared on a node that finishes all
//! work between two pipelines.
//!
//! `consensus::differential` tests steady replication.

use crate::cluster::Cluster;
use crate::cluster::lines::words;
use instruments::fast_paths::{FastPath, FastPaths};
use instruments::marks::{self, Mark};
use node::{Core, WholeNode};
use proto::ids::{ConnectionId, GroupId, NodeId};
use proto::log::entry::ClientRequestId;
use proto::peer::versions::Versions;
use proto::request::command::{Command, Request};
use proto::request::level::{Ladder, Level};
use proto::request::outcome::{Achieved, Outcome};
use proto::time::Now;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use worker::io::Input;

const SHARDS: u32 = 2;
/// With three replicas, some node has no replica of a shard.
const NODES: usize = 4;
const CONNECTIONS: u64 = 6;
const SEEDS: u64 = 2;
const RUN_MS: u64 = 5_000;

const TAGS: &str = "{a},{b},{c}";
/// In these commands `K` is a hash tag. Some fail, because their key has another type.
const WRITES: &str = "SET Ks 1,SET Ks text,SET Ks 2 PX 30,SET Ks 3 NX,SET Ks 4 GET,GETDEL Ks,INCR Ks,INCR Kn,\
    APPEND Ks x,DEL Ks,PEXPIRE Kh 20,HSET Kh f v,HINCRBY Kh n 1,RPUSH Kl a,LPOP Kl,LPUSH Ks a,SADD Ke a b c,\
    SREM Ke a,ZINCRBY Kz 1 a,XADD Kx * f v,RENAME Ks Kn,MSET {a}s 5 {b}s 6 {c}s 7";
const READS: &str = "GET Ks,GET Ks,GET Kn,GET Kh,GET Kabsent,PTTL Ks,TYPE Ks,EXISTS Ks,MGET Ks Kn,HGETALL Kh,\
    LRANGE Kl 0 -1,SMEMBERS Ke,ZSCORE Kz a,XLEN Kx,OBJECT ENCODING Ks";
const OTHERS: &str = "SPOP Ke,SRANDMEMBER Ke,MGET {a}s {b}s {c}s,DBSIZE,WAIT 1 20";
const LADDERS: [&str; 8] = [
    "sequential",
    "sequential",
    "causal",
    "eventual",
    "eventual",
    "linearizable;20ms,causal",
    "sequential,eventual",
    "sequential;1ms,eventual",
];

/// A cluster under a seeded load.
struct Run {
    cluster: Cluster,
    seed: u64,
    draws: u64,
    /// The node, connection and hash tag of the newest request.
    newest: (usize, ConnectionId, &'static str),
    /// The node, connection and description of each request without a reply.
    pending: BTreeMap<u64, (usize, ConnectionId, String)>,
    /// Each reply with its request's description and number, and its time.
    replies: Vec<(String, u64, u64, Outcome, Achieved)>,
}

/// A read that did not wait.
struct Served {
    is_direct: bool,
    result: (Outcome, Achieved),
}

fn cluster_with(fast_paths: FastPaths, nodes: usize, protocol: u8) -> Cluster {
    let mut cluster = Cluster::new(nodes as u16, SHARDS);
    cluster.fast_paths = fast_paths;
    cluster.speaking(protocol).upgraded()
}

fn parse(line: &str) -> Request {
    proto::commands::parse_request(&words(line)).expect(line).request
}

impl Run {
    fn new(seed: u64, fast_paths: FastPaths) -> Run {
        Run {
            cluster: cluster_with(fast_paths, NODES, Versions::OURS.newest),
            seed,
            draws: 0,
            newest: (0, ConnectionId(1), "{a}"),
            pending: BTreeMap::new(),
            replies: Vec::new(),
        }
    }

    fn below(&mut self, limit: u64) -> u64 {
        self.draws += 1;
        xxhash_rust::xxh3::xxh3_64_with_seed(&self.draws.to_le_bytes(), self.seed) % limit
    }

    fn pick(&mut self, commands: &'static str) -> &'static str {
        let commands: Vec<&str> = commands.split(',').collect();
        commands[self.below(commands.len() as u64) as usize]
    }

    /// One of these commands for the newest connection and hash tag, with random options, and its
    /// description.
    fn request(&mut self, commands: &'static str) -> (Request, String) {
        let (at, connection, tag) = self.newest;
        let line = &self.pick(commands).replace(" K", &format!(" {tag}"));
        let mut body = parse(line);
        // Some connections stay at the default level, so that their sessions rarely have dots.
        if connection.0 > 2 && self.below(3) > 0 {
            let ladder = LADDERS[self.below(LADDERS.len() as u64) as usize];
            body.ladder = Ladder::parse(ladder.as_bytes()).expect(ladder);
        }
        body.wants_token = self.below(5) == 0;
        body.is_ordered_by_slot = connection.0 != 1;
        match self.below(24) {
            0 => body.deadline_ms = Some(0),
            1 => body.deadline_ms = Some(50),
            2 | 3 => body.deadline_ms = Some(1_000),
            4 => body.max_staleness_ms = Some(5),
            5 => body.acks = Some(2),
            6..9 if matches!(body.command, Command::Write { .. }) => {
                // Many of these IDs are repeated or outdated.
                let number = 1 + self.cluster.next_request / 50 + self.below(3);
                body.client = Some(ClientRequestId::new("client", number));
            }
            _ => {}
        }
        let description = format!("node {at}, {connection:?}: {line} at {}", body.ladder);
        (body, description)
    }

    /// Sends a request on the newest connection.
    fn send(&mut self, body: Request, description: String) -> u64 {
        let (at, connection, _) = self.newest;
        let request = self.cluster.send_by(at, connection, body);
        self.pending.insert(request, (at, connection, description));
        request
    }

    /// Chooses another connection and hash tag.
    fn choose_connection(&mut self) {
        let at = self.below(NODES as u64) as usize;
        let connection = ConnectionId(1 + self.below(CONNECTIONS));
        self.newest = (at, connection, self.pick(TAGS));
    }

    /// Whether the newest connection is open and has few requests in flight.
    fn may_send(&self) -> bool {
        let (at, connection, _) = self.newest;
        let in_flight = self.pending.values().filter(|(node, on, _)| (*node, *on) == (at, connection));
        self.cluster.cores[at].is_some() && in_flight.count() <= 4
    }

    fn send_pipeline(&mut self) {
        self.choose_connection();
        for _ in 0..=self.below(3) {
            let commands = match self.below(12) {
                0 => OTHERS,
                1..6 => WRITES,
                _ => READS,
            };
            if self.below(2) == 0 {
                self.newest.2 = self.pick(TAGS);
            }
            if self.may_send() {
                let (body, description) = self.request(commands);
                self.send(body, description);
            }
        }
    }

    /// Sends a read while time stands still, and holds back all earlier inputs and all fsyncs. Only
    /// if it `may_forward` do new frames arrive. Returns its result if it need not wait for those.
    fn read_now(
        &mut self,
        read: (Request, String),
        may_be_direct: bool,
        may_forward: bool,
    ) -> Option<Served> {
        let at = self.newest.0;
        let mut held = std::mem::take(&mut self.cluster.inputs);
        let allow = |cluster: &mut Cluster, is_allowed| {
            for core in cluster.cores.iter_mut().flatten() {
                core.allow_direct_reads(is_allowed);
            }
        };
        allow(&mut self.cluster, may_be_direct);
        marks::take();
        let earlier_replies = self.cluster.answers.len();
        let (body, description) = read;
        let key = (at, self.send(body, description));
        // Enough for a relay in both directions, and for the recheck of the lease.
        for _ in 0..8 {
            if !self.cluster.answers.contains_key(&key) {
                self.cluster.step_and_flush();
                let arrives =
                    |(_, input): &(usize, Input)| may_forward && matches!(input, Input::Frame { .. });
                let (frames, others): (VecDeque<_>, VecDeque<_>) =
                    self.cluster.inputs.drain(..).partition(arrives);
                self.cluster.inputs = frames;
                held.extend(others);
            }
        }
        held.append(&mut self.cluster.inputs);
        self.cluster.inputs = held;
        allow(&mut self.cluster, true);
        let is_direct = marks::take().0[Mark::ReadAnsweredDirectly as usize] > 0;
        assert!(may_be_direct || !is_direct);
        // The mark may be that of another read, which has waited to be sent.
        let is_direct = is_direct && self.cluster.answers.len() == earlier_replies + 1;
        let outcome = self.cluster.answers.get(&key)?.clone();
        Some(Served { is_direct, result: (outcome, self.cluster.achieved_by[&key].clone()) })
    }

    /// Repeats a read on both paths. If it can be direct, the general path must return the same
    /// without waiting. Returns its level then, and whether it was forwarded.
    fn compare_read(&mut self) -> Option<(Level, bool)> {
        if self.below(2) == 0 {
            self.choose_connection();
        }
        let (body, description) = self.may_send().then(|| self.request(READS))?;
        let read = (Request { wants_token: true, ..body }, description);
        // The first read advances the session, which would hide that the second fails to.
        let (direct, general) = if self.below(3) > 0 {
            let direct = self.read_now(read.clone(), true, true).filter(|served| served.is_direct)?;
            (direct, self.read_now(read.clone(), false, true))
        } else {
            let general = self.read_now(read.clone(), false, false)?;
            (self.read_now(read.clone(), true, false).filter(|served| served.is_direct)?, Some(general))
        };
        assert_eq!(
            Some(&direct.result),
            general.as_ref().map(|served| &served.result),
            "seed {}, {}",
            self.seed,
            read.1
        );
        let (Outcome::Done { certificate, .. }, achieved) = direct.result else {
            panic!("a direct read cannot fail")
        };
        Some((achieved.level, certificate.served_by != NodeId(self.newest.0 as u64 + 1)))
    }

    fn pass_one_ms(&mut self) {
        self.cluster.round();
        for (key, outcome) in std::mem::take(&mut self.cluster.answers) {
            let (_, _, description) = self.pending.remove(&key.1).expect("each request has one reply");
            let achieved = self.cluster.achieved_by.remove(&key).expect("recorded with the reply");
            self.replies.push((description, key.1, self.cluster.now.wall_ms, outcome, achieved));
        }
    }

    fn leader(&self) -> usize {
        let leads =
            |core: &Core| core.views().any(|(group, view, _)| group != GroupId::METADATA && view.serves);
        self.cluster
            .cores
            .iter()
            .position(|core| core.as_ref().is_some_and(leads))
            .expect("a shard has a leader")
    }

    /// Runs the load while one leader is isolated beyond the default deadline and another crashes.
    fn load(&mut self, mut after_each_ms: impl FnMut(&mut Run)) {
        let mut crashed = 0;
        for ms in 0..RUN_MS {
            match ms {
                1_000 => self.cluster.cut = Some(self.leader()),
                3_200 => self.cluster.cut = None,
                3_800 => {
                    crashed = self.leader();
                    self.cluster.kill(crashed);
                    self.pending.retain(|_, (at, ..)| *at != crashed);
                    self.cluster.answers.retain(|(at, _), _| *at != crashed);
                }
                4_300 => self.cluster.start(crashed),
                500 | 800 => self.cluster.inputs.push_back((0, Input::FollowChanges { is_on: ms == 500 })),
                _ if self.below(3) == 0 => self.send_pipeline(),
                _ => {}
            }
            self.pass_one_ms();
            after_each_ms(self);
        }
    }

    /// Waits for all replies, asks for the tokens of all sessions, and returns the final state.
    fn finish(&mut self) -> Vec<String> {
        for at in 0..NODES {
            for connection in (1..=CONNECTIONS).map(ConnectionId) {
                let request = self.cluster.send_by(at, connection, parse("SESSION TOKEN"));
                self.pending.insert(request, (at, connection, format!("node {at}, {connection:?}: token")));
            }
        }
        while !self.pending.is_empty() {
            self.pass_one_ms();
        }
        let state = |core: &Core| {
            let groups: Vec<_> =
                core.views().map(|(group, view, _)| (group, view, core.digest(group))).collect();
            let stats = WholeNode(vec![core]).info_stats(self.cluster.now);
            format!("{groups:?}, {:?}, {} step-downs", stats.lookups, stats.step_downs)
        };
        self.cluster.cores.iter().flatten().map(state).collect()
    }
}

#[test]
#[ignore = "ci: slow"]
fn the_short_path_changes_no_reply_token_or_state() {
    let all = FastPaths::default().without(FastPath::MergedSets);
    for seed in 0..SEEDS {
        let [(short, short_state, taken), (general, general_state, not_taken)] =
            [all, all.without(FastPath::ShortPath)].map(|fast_paths| {
                let mut run = Run::new(seed, fast_paths);
                run.load(|_| {});
                let state = run.finish();
                (run.replies, state, marks::take().0)
            });
        for (short, general) in short.iter().zip(&general) {
            assert_eq!(short, general, "seed {seed}");
        }
        assert_eq!((short.len(), short_state), (general.len(), general_state), "seed {seed}");
        for (mark, least) in [(Mark::RequestCompletesOnShortPath, 200), (Mark::RequestLeavesShortPath, 20)] {
            assert!(taken[mark as usize] >= least, "{}: {} times", mark.text(), taken[mark as usize]);
            assert_eq!(not_taken[mark as usize], 0, "{}", mark.text());
        }
        let succeeded = short.iter().filter(|(.., outcome, _)| matches!(outcome, Outcome::Done { .. }));
        let levels: BTreeSet<Level> = succeeded.clone().map(|(.., achieved)| achieved.level).collect();
        assert_eq!(levels.len(), Level::ALL.len());
        assert!(
            (short.len() / 2..short.len()).contains(&succeeded.count()),
            "most requests succeed, not all"
        );
    }
}

#[test]
fn a_direct_read_returns_what_the_general_path_returns_without_waiting() {
    for seed in 0..SEEDS {
        let mut compared = BTreeMap::new();
        Run::new(seed, FastPaths::default()).load(|run| {
            if let Some(kind) = (run.below(2) == 0).then(|| run.compare_read()).flatten() {
                *compared.entry(kind).or_insert(0) += 1;
            }
        });
        for kind in Level::ALL.map(|level| (level, false)).into_iter().chain([(Level::Linearizable, true)]) {
            assert!(compared.get(&kind) >= Some(&10), "{kind:?} is rare in {compared:?}");
        }
    }
}

/// A cluster of one node with two workers, whose clients are at the first.
fn two_workers(fast_paths: FastPaths) -> Cluster {
    let mut cluster = Cluster::stopped(1, SHARDS);
    cluster.fast_paths = fast_paths;
    cluster.configure = |config| config.cores = 2;
    cluster.start(0);
    for _ in 0..200 {
        pass_10_ms(&mut cluster);
    }
    assert!(cluster.cores.iter().flatten().all(Core::is_ready));
    cluster
}

fn pass_10_ms(cluster: &mut Cluster) {
    let Now { mono, wall_ms } = cluster.now;
    cluster.now = Now { mono: mono + Duration::from_millis(10), wall_ms: wall_ms + 10 };
    assert!(cluster.finish_work(1_000));
}

/// Lets 10 ms pass, sends the lines, and does all that follows from them.
fn pipeline(cluster: &mut Cluster, connection: u64, lines: &[String]) {
    pass_10_ms(cluster);
    for line in lines {
        cluster.send_by(0, ConnectionId(connection), Request { wants_token: true, ..parse(line) });
    }
    assert!(cluster.finish_work(1_000));
}

/// New sessions read a newer and then an older key, at each pair of levels and in each shard. The
/// other worker declines to read the large list.
#[test]
fn direct_reads_at_either_worker_change_no_reply_token_or_state() {
    compare_two_workers("off");
    compare_two_workers("on");
}

fn compare_two_workers(stable_reads: &str) {
    let all = FastPaths::default();
    let [(fast, fast_state, taken), (general, general_state, not_taken)] =
        [all, all.without(FastPath::DirectReads)].map(|fast_paths| {
            let mut node = two_workers(fast_paths);
            let change = metadata::settings::change("stable-reads", stable_reads).expect("it is valid");
            node.inputs.push_back((0, Input::Change { change }));
            for _ in 0..=30 {
                pass_10_ms(&mut node);
            }
            let mut connection = 0;
            for tag in ["{a}", "{b}"] {
                let list = format!("RPUSH {tag}list{}", " x".repeat(300));
                pipeline(&mut node, 0, &[format!("SET {tag}old 1"), list, format!("SET {tag}new 2")]);
                for (first, second) in
                    Level::ALL.into_iter().flat_map(|first| Level::ALL.map(|second| (first, second)))
                {
                    let new = format!("GET@{first} {tag}new");
                    let old = format!("GET@{second} {tag}old");
                    let large = format!("LRANGE@{first} {tag}list 0 -1");
                    let write = format!("INCR {tag}new");
                    for lines in
                        [vec![new.clone(), old.clone()], vec![large, old], vec![new.clone(), write, new]]
                    {
                        connection += 1;
                        pipeline(&mut node, connection, &lines);
                        pipeline(&mut node, connection, &["SESSION TOKEN".to_owned()]);
                    }
                }
            }
            let reply = |request| {
                (request, (node.answers[&(0, request)].clone(), node.achieved_by[&(0, request)].clone()))
            };
            let mut replies: BTreeMap<_, _> = (1..node.next_request).map(reply).collect();
            // Which cut is published depends on the order in which the workers report.
            if stable_reads == "on" {
                for (outcome, achieved) in replies.values_mut() {
                    achieved.age_ms = 0;
                    if let (Outcome::Done { certificate, .. }, Level::Causal) = (outcome, achieved.level) {
                        certificate.as_of = certificate.version;
                    }
                }
            }
            let state = |core: &Core| core.views().map(|(group, ..)| core.digest(group)).collect::<Vec<_>>();
            let lookups = WholeNode(node.workers().collect()).info_stats(node.now).lookups;
            (replies, (node.workers().map(state).collect::<Vec<_>>(), lookups), marks::take().0)
        });
    for (fast, general) in fast.iter().zip(&general) {
        assert_eq!(fast, general);
    }
    assert_eq!(fast_state, general_state);
    for mark in [Mark::ReadAnsweredDirectly, Mark::SiblingReadSentBack, Mark::HeldReadRepeated] {
        assert!(taken[mark as usize] >= 16, "{}: {} times", mark.text(), taken[mark as usize]);
        assert_eq!(not_taken[mark as usize], 0, "{}", mark.text());
    }
}

/// Writes and reads through every node of three. Asserts that nearly all of that takes the fast
/// paths.
fn assert_fast(cluster: &mut Cluster, stage: &str) {
    const PAIRS: u64 = 30;
    cluster.ready();
    marks::take();
    for pair in 0..PAIRS {
        let at = pair as usize % 3;
        cluster.call(at, &format!("SET k {pair}"));
        cluster.call(at, "GET k");
    }
    let (reached, _) = marks::take();
    // A read that finds no lease takes the general path, and so do appends that repair a log.
    for (mark, expected) in [
        (Mark::SteadyAppend, 2 * PAIRS),
        (Mark::SteadyAcknowledgement, 2 * PAIRS),
        (Mark::RequestCompletesOnShortPath, PAIRS + PAIRS * 2 / 3),
        (Mark::ReadAnsweredDirectly, PAIRS),
        (Mark::ForwardedReadAnsweredDirectly, PAIRS * 2 / 3),
    ] {
        let count = reached[mark as usize];
        assert!(count >= expected * 9 / 10, "{stage}: {}: {count} of {expected} times", mark.text());
    }
}

/// The upgrade to this build, and one from this build to a version that adds nothing.
#[test]
fn all_fast_paths_are_taken_at_every_stage_of_a_rolling_upgrade() {
    let mut cluster = cluster_with(FastPaths::default(), 3, Versions::OURS.oldest);
    for version in [Versions::OURS.newest, Versions::OURS.newest + 1] {
        for at in 0..3 {
            let used = cluster.cores[at].as_ref().expect("the node is running").metadata().protocol();
            assert!(used < version);
            assert_fast(&mut cluster, &format!("{at} nodes support version {version}"));
            cluster.kill(at);
            cluster.speaks[at] = version;
            cluster.start(at);
            cluster.ready();
        }
        cluster = cluster.upgraded();
    }
    assert_fast(&mut cluster, "the upgrades are complete");
}
