//! A load at all four levels that records a history. Each thread has one connection, and so one
//! session, to one node. When the connection breaks, the thread continues on the next node as a new
//! client.
//!
//! The load never retries. An operation ends with a reply and its certificate, with an error that
//! applied nothing, or as *unknown*. Replies have the dots of the writes that they show. The
//! history lacks the outcomes of tentative writes, which only the nodes' logs have, so the checkers
//! are less strict with them than in the simulator (`docs/reference/history-format.md`).

use super::socket::until;
use checker::{Class, Commitment, Dot, History, OpName, Record, Scope, SearchLimits, Status, check_history};
use quartet_client::Reply;
use quartet_client::blocking::Connection;
use seeded::Random;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

const THREADS: u64 = 8;
/// The others make no strong write or linearizable read, so their sessions stay within a node's
/// cut.
const STRONG_THREADS: u64 = 5;
const KEYS: u64 = 6;
/// How long a key is used, so that its history stays small enough for the checkers to search.
const ERA: Duration = Duration::from_secs(4);
/// The deadline of each request; the connection waits a little longer.
const DEADLINE_MS: u64 = 1_500;
/// The pause between two operations of one thread. Some checkers compare every pair of operations.
const PAUSE: Duration = Duration::from_millis(8);
const LEVELS: [&str; 4] = ["linearizable", "sequential", "causal", "eventual"];

/// A running load.
pub(crate) struct Mixed {
    stop: Arc<AtomicBool>,
    done: Arc<AtomicU64>,
    threads: Vec<JoinHandle<Vec<Record>>>,
    /// The times of the history count from here.
    pub(crate) started: Instant,
}

struct Worker {
    addresses: Vec<String>,
    password: Option<String>,
    thread: u64,
    life: u64,
    started: Instant,
    pause: Duration,
    random: Random,
    records: Vec<Record>,
}

impl Mixed {
    /// Starts the threads against these addresses.
    pub(crate) fn start(addresses: &[String], password: Option<&str>) -> Mixed {
        Mixed::start_with(addresses, password, PAUSE)
    }

    /// Starts the threads against these addresses, with this pause between two operations of one
    /// thread, for a test that takes long.
    pub(crate) fn start_with(addresses: &[String], password: Option<&str>, pause: Duration) -> Mixed {
        let stop = Arc::<AtomicBool>::default();
        let done = Arc::<AtomicU64>::default();
        let started = Instant::now();
        let threads = (0..THREADS)
            .map(|thread| {
                let worker = Worker {
                    addresses: addresses.to_vec(),
                    password: password.map(str::to_owned),
                    thread,
                    life: thread,
                    started,
                    pause,
                    random: Random::new(thread),
                    records: Vec::new(),
                };
                let stop = stop.clone();
                let done = done.clone();
                std::thread::spawn(move || worker.run(&stop, &done))
            })
            .collect();
        Mixed { stop, done, threads, started }
    }

    /// Waits until this many more operations have succeeded.
    pub(crate) fn wait_for_ops(&self, more: u64) {
        let wanted = self.done.load(Ordering::Relaxed) + more;
        until("the mixed load makes progress", || self.done.load(Ordering::Relaxed) >= wanted);
    }

    /// Stops the load, and asserts that the history is valid at every level.
    #[track_caller]
    pub(crate) fn finish_and_check(self) -> Vec<Record> {
        self.stop.store(true, Ordering::Relaxed);
        let records: Vec<Record> =
            self.threads.into_iter().flat_map(|thread| thread.join().expect("a worker panicked")).collect();
        let mut answered: BTreeMap<&str, u64> = BTreeMap::new();
        for record in records.iter().filter(|record| record.status == Status::Ok) {
            *answered.entry(record.level.as_deref().expect("set with each answer")).or_default() += 1;
        }
        for level in LEVELS {
            assert!(
                answered.get(level).is_some_and(|&count| count > 50),
                "too few replies at {level}: {answered:?}"
            );
        }
        let text: String = records.iter().map(|record| record.to_line() + "\n").collect();
        let history: History = checker::parse_history(&text).expect("it is a history");
        let report = check_history(&history, Scope::All, SearchLimits::default()).expect("it can be checked");
        // Linearizability is checked per key, the other levels over the whole history.
        assert_eq!(report.levels.len(), LEVELS.len() - 1, "{report}");
        assert!(report.keys.iter().all(|key| key.class() == Class::Legal), "{report}");
        if !report.levels.iter().all(|level| level.class == Class::Legal) {
            let path = std::env::temp_dir().join(format!("quartet-history-{}.jsonl", std::process::id()));
            std::fs::write(&path, &text).expect("a writable directory");
            panic!("{report}\nthe history is in {}", path.display());
        }
        records
    }
}

impl Worker {
    fn run(mut self, stop: &AtomicBool, done: &AtomicU64) -> Vec<Record> {
        let mut connection = None;
        let mut count = 0;
        while !stop.load(Ordering::Relaxed) {
            let at = (self.life % self.addresses.len() as u64) as usize;
            let Some(open) = &mut connection else {
                match Connection::open(&self.addresses[at], self.password.as_deref(), Duration::from_secs(1))
                {
                    Ok(open) => connection = Some(open),
                    Err(_) => {
                        self.life += 1;
                        std::thread::sleep(Duration::from_millis(20));
                    }
                }
                continue;
            };
            count += 1;
            if self.operation(open, count) {
                done.fetch_add(1, Ordering::Relaxed);
                std::thread::sleep(self.pause);
            } else {
                connection = None;
                self.life += 1;
            }
        }
        self.records
    }

    fn now_ns(&self) -> u64 {
        self.started.elapsed().as_nanos() as u64
    }

    /// Runs one read or write at a random level. Returns `false` if the session has ended.
    fn operation(&mut self, connection: &mut Connection, count: u64) -> bool {
        let era = self.started.elapsed().as_secs() / ERA.as_secs() * 1_000 + count / 150;
        let key = format!("mixed:{era}:{}", self.random.below(KEYS));
        let is_write = self.random.below(2) == 0;
        let strongest = if self.thread < STRONG_THREADS { 0 } else { 1 + u64::from(is_write) };
        let level = LEVELS[(strongest + self.random.below(4 - strongest)) as usize];
        let value = format!("{}-{count}", self.thread);
        let op = if is_write { OpName::Set } else { OpName::Get };
        let name = format!("{}.{}", self.thread, self.life);
        let mut record = Record::invoked(name.clone(), op, key.clone(), self.now_ns());
        record.session = Some(name);
        record.level = Some(level.to_owned());
        record.value = is_write.then(|| value.clone());
        let deadline = DEADLINE_MS.to_string();
        let mut words = vec!["WITH", &key, level, "DEADLINE", &deadline, "META", "DO"];
        words.extend(if is_write { vec!["SET", &*key, &*value] } else { vec!["GET", &*key] });
        let words: Vec<&[u8]> = words.into_iter().map(str::as_bytes).collect();
        let reply = connection.call(&words, Duration::from_millis(2 * DEADLINE_MS));
        let returned = self.now_ns();
        let is_alive = match reply {
            Ok(Reply::Array(pair)) => {
                let [reply, meta] = <[Reply; 2]>::try_from(pair).expect("a reply and its metadata");
                record.status = Status::Ok;
                record.return_ns = Some(returned);
                if let (false, Reply::Bulk(bytes)) = (is_write, &reply) {
                    record.value = Some(String::from_utf8(bytes.to_vec()).expect("only text was written"));
                }
                fill_in(&mut record, &meta);
                true
            }
            Ok(Reply::Error(text)) => {
                let word = text.split(' ').next().unwrap_or_default();
                match word {
                    "NOQUORUM" | "BEHIND" | "CLUSTERDOWN" | "LOADING" | "OVERLOADED" | "TRYAGAIN"
                    | "DISKFULL" => {
                        record.status = Status::Fail;
                        record.return_ns = Some(returned);
                    }
                    "UNKNOWN" => record.status = Status::Unknown,
                    _ => panic!("{op:?} {key} at {level}: {text}"),
                }
                // An error also starts a new session on another node. Other tests move a session
                // between nodes.
                false
            }
            Ok(other) => panic!("{op:?} {key} at {level}: {other:?}"),
            Err(_) => {
                record.status = Status::Unknown;
                false
            }
        };
        self.records.push(record);
        is_alive
    }
}

fn fill_in(record: &mut Record, meta: &Reply) {
    let Reply::Map(pairs) = meta else { panic!("no map: {meta:?}") };
    let entry = |name: &'static str| {
        pairs.iter().find(|(known, _)| *known == Reply::bulk(name)).map(|(_, value)| value)
    };
    let number = |name| match entry(name) {
        Some(Reply::Int(number)) => Some(*number as u64),
        _ => None,
    };
    let text = |name| match entry(name) {
        Some(Reply::Bulk(bytes)) => Some(String::from_utf8_lossy(bytes).into_owned()),
        _ => None,
    };
    record.version = number("version");
    record.as_of = number("as_of");
    record.level = text("level");
    record.node = number("node").map(|node| node.to_string());
    record.state = match text("state").as_deref() {
        Some("tentative") => Some(Commitment::Tentative),
        _ => Some(Commitment::Committed),
    };
    let is_weak = matches!(record.level.as_deref(), Some("causal" | "eventual"));
    let dot = |text: &str| {
        let (origin, number) = text.rsplit_once(':').expect("an origin and a number");
        Dot { origin: origin.to_owned(), number: number.parse().expect("a number") }
    };
    record.dots = match (text("dot"), entry("dots")) {
        (Some(own), _) => vec![dot(&own)],
        (None, Some(Reply::Array(shown))) if is_weak && record.op == OpName::Get => {
            let named = |reply: &Reply| match reply {
                Reply::Bulk(bytes) => dot(&String::from_utf8_lossy(bytes)),
                other => panic!("no dot: {other:?}"),
            };
            shown.iter().map(named).collect()
        }
        _ => Vec::new(),
    };
}
