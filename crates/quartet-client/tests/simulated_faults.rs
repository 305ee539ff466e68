//! Tests the client core against simulated nodes that reject requests, close connections, time out,
//! and apply writes without replying.
//!
//! Three nodes forward to one counter. A seed determines the outcome of each attempt, and the world
//! records the request IDs that it applied. The test checks that:
//!
//! * a call ends by its deadline;
//! * a result is that of the first application;
//! * a call that fails with an error other than `Unknown` was never applied;
//! * no write is applied twice.

use proto::time::Mono;
use quartet_client::core::{Attempt, Call, Command, Core, Failed, Step};
use quartet_client::{Bytes, Error, ErrorKind, Reply, Terms};
use seeded::Random;
use std::collections::BTreeMap;
use std::time::Duration;

const NODES: [&str; 3] = ["a:1", "b:1", "c:1"];
const DEADLINE: Duration = Duration::from_secs(3);
const ATTEMPT: Duration = Duration::from_millis(400);

/// The counter, and its replies by request ID.
#[derive(Default)]
struct World {
    counter: i64,
    remembered: BTreeMap<String, i64>,
}

impl World {
    /// Applies an `INCR` once per request ID. A retry gets the reply of the first application.
    fn apply(&mut self, attempt: &Attempt) -> i64 {
        let id = id_of(attempt);
        if let Some(&before) = self.remembered.get(&id) {
            return before;
        }
        self.counter += 1;
        self.remembered.insert(id, self.counter);
        self.counter
    }
}

fn id_of(attempt: &Attempt) -> String {
    let words = &attempt.commands[0];
    let at = words.iter().position(|word| word == "ID").expect("writes have a request ID") + 1;
    String::from_utf8(words[at].to_vec()).expect("an id is text")
}

fn all(attempt: &Attempt, reply: Reply) -> Vec<Reply> {
    let slot = |node: &str| {
        let host = node.split(':').next().unwrap_or_default().to_owned();
        Reply::Array(vec![
            Reply::Int(0),
            Reply::Int(16_383),
            Reply::Array(vec![Reply::bulk(host), Reply::Int(1)]),
        ])
    };
    let mut replies = vec![reply];
    if attempt.commands.len() > 1 {
        replies.push(Reply::Array(vec![slot(NODES[1])]));
    }
    replies
}

/// Simulates one attempt with a random outcome, and returns the time at which it ended.
fn simulate_attempt(
    world: &mut World,
    random: &mut Random,
    core: &mut Core,
    call: &mut Call,
    now: Mono,
    attempt: &Attempt,
) -> Mono {
    let certified = |reply| Reply::Array(vec![reply, Reply::Map(Vec::new())]);
    let soon = now + Duration::from_millis(1 + random.below(30));
    let rejections =
        ["CLUSTERDOWN no leader", "TRYAGAIN busy", "NOQUORUM alone", "LOADING", "MOVED 3 c:1", "MOVED x"];
    match random.below(10) {
        0 => call.failed(soon, core.routing(), Failed::NotSent, "refused"),
        1 => call.failed(soon, core.routing(), Failed::Broken, "hung up before it was read"),
        2 => {
            world.apply(attempt);
            call.failed(soon, core.routing(), Failed::Broken, "hung up after it was applied");
        }
        3 => {
            if random.below(2) == 0 {
                world.apply(attempt);
            }
            call.failed(attempt.until, core.routing(), Failed::TimedOut, "silence");
            return attempt.until;
        }
        4 | 5 => {
            let rejection = rejections[random.below(rejections.len() as u64) as usize];
            call.answered(soon, core.routing(), all(attempt, Reply::error(rejection)));
        }
        6 => {
            if random.below(2) == 0 {
                world.apply(attempt);
            }
            call.answered(soon, core.routing(), all(attempt, Reply::error("UNKNOWN timed out")));
        }
        7 => call.answered(soon, core.routing(), all(attempt, Reply::error("OOM no memory"))),
        _ => {
            let reply = certified(Reply::Int(world.apply(attempt)));
            call.answered(soon, core.routing(), all(attempt, reply));
        }
    }
    soon
}

struct Completed {
    result: Result<i64, Error>,
    at: Mono,
    ids: Vec<String>,
}

fn run(world: &mut World, random: &mut Random, core: &mut Core, begin: Mono) -> Completed {
    let command =
        Command::from_words(vec![Bytes::from_static(b"INCR"), Bytes::from_static(b"n")]).expect("a command");
    let mut call = core.begin(begin, command, Terms::default(), DEADLINE, ATTEMPT);
    let mut now = begin;
    let mut ids = Vec::new();
    let result = loop {
        match call.next(now, core.routing()) {
            Step::Done(result) => break result,
            Step::Wait(until) => {
                assert!(until > now, "a wait must advance the clock");
                now = until;
            }
            Step::Attempt(attempt) => {
                assert!(attempt.until > now && attempt.until <= begin + DEADLINE);
                ids.push(id_of(&attempt));
                now = simulate_attempt(world, random, core, &mut call, now, &attempt);
            }
        }
    };
    core.finish(&mut call);
    let result = result.map(|answer| match answer.reply {
        Reply::Int(n) => n,
        other => panic!("{other:?}"),
    });
    Completed { result, at: now, ids }
}

#[test]
fn results_match_what_was_applied() {
    let mut kinds = BTreeMap::new();
    for seed in 0..3_000 {
        let mut random = Random::new(seed);
        let mut world = World::default();
        let addresses: Vec<String> = NODES.iter().map(|node| (*node).to_owned()).collect();
        let mut core = Core::new(&addresses, u128::from(seed)).expect("a core");
        let mut now = Mono(0);
        let mut used: Vec<String> = Vec::new();
        for _ in 0..5 {
            let begin = now;
            let ended = run(&mut world, &mut random, &mut core, begin);
            now = ended.at;
            assert!(
                now - begin <= DEADLINE + Duration::from_millis(30),
                "seed {seed}: a call ends by its deadline"
            );
            assert!(
                ended.ids.windows(2).all(|pair| pair[0] == pair[1]),
                "seed {seed}: all attempts use one request ID"
            );
            let applied = ended.ids.first().and_then(|id| world.remembered.get(id)).copied();
            if let Some(id) = ended.ids.first() {
                assert!(!used.contains(id), "seed {seed}: a request ID was reused");
                used.push(id.clone());
            }
            match &ended.result {
                Ok(n) => assert_eq!(applied, Some(*n), "seed {seed}: not the first application's result"),
                Err(error) if error.kind == ErrorKind::Unknown => {}
                Err(error) => assert_eq!(applied, None, "seed {seed}: {error}, but the write was applied"),
            }
            *kinds.entry(ended.result.as_ref().err().map(|error| error.kind)).or_insert(0) += 1;
        }
    }
    // Faults must be frequent enough to produce each of these outcomes.
    for kind in [None, Some(ErrorKind::Unknown), Some(ErrorKind::Refused)] {
        assert!(kinds.get(&kind).is_some_and(|&count| count > 50), "{kinds:?}");
    }
}

#[test]
fn same_seed_gives_the_same_trace() {
    let trace = |seed| {
        let mut random = Random::new(seed);
        let mut world = World::default();
        let mut core = Core::new(&["a:1".to_owned()], 1).expect("a core");
        let ended = run(&mut world, &mut random, &mut core, Mono(0));
        (ended.result, ended.at, ended.ids)
    };
    for seed in 0..100 {
        assert_eq!(trace(seed), trace(seed));
    }
}
