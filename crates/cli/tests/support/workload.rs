//! A load through the client crate that records a history: every operation, its times and its
//! reply.
//!
//! Threads use counters (`count`), their own `journal` keys (appends) and shared registers. Keys
//! are renamed every few seconds, so that each history stays small enough for the checkers to
//! search. An operation without a reply is *unknown*, and its client continues under a new name.
//! Acknowledged writes to write-once keys are recorded separately, and verified after a crash.

use super::socket::until;
use checker::{Class, Level, OpName, Record, Status, check_records};
use quartet_client::blocking::Client;
use quartet_client::{Answer, Bytes, Error, ErrorKind, Reply};
use seeded::Random;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

const THREADS: usize = 6;
const REGISTERS: u64 = 4;
/// How long a register keeps its name.
const ERA: Duration = Duration::from_secs(5);
/// The maximum operations of one thread on the keys of one era, which bounds the checkers' search.
const OPERATIONS_PER_ERA: u64 = 200;

/// A running load.
pub(crate) struct Load {
    stop: Arc<AtomicBool>,
    done: Arc<AtomicU64>,
    threads: Vec<JoinHandle<History>>,
}

/// The records of one thread, or of all.
#[derive(Default)]
pub(crate) struct History {
    pub(crate) records: Vec<Record>,
    /// Operations that did not succeed.
    pub(crate) errors: Vec<Error>,
    /// The longest time that one operation took.
    pub(crate) longest: Duration,
    /// Keys that were written once, with the value that was acknowledged.
    acknowledged: Vec<(String, String)>,
}

impl Load {
    /// Starts the threads. `name` separates the keys of several loads.
    pub(crate) fn start(client: &Client, name: &str) -> Load {
        let stop = Arc::new(AtomicBool::new(false));
        let done = Arc::new(AtomicU64::new(0));
        let started = Instant::now();
        let threads = (0..THREADS)
            .map(|thread| {
                let worker = Worker {
                    client: client.clone(),
                    name: name.to_owned(),
                    thread,
                    life: 0,
                    started,
                    random: Random::new(thread as u64),
                    history: History::default(),
                };
                let stop = stop.clone();
                let done = done.clone();
                std::thread::spawn(move || worker.run(&stop, &done))
            })
            .collect();
        Load { stop, done, threads }
    }

    /// The number of operations that have succeeded.
    pub(crate) fn done(&self) -> u64 {
        self.done.load(Ordering::Relaxed)
    }

    /// Waits until this many more operations have succeeded.
    pub(crate) fn wait_for_ops(&self, more: u64) {
        let wanted = self.done() + more;
        until(&format!("the load has made {wanted} operations"), || self.done() >= wanted);
    }

    /// Stops the threads and joins their records.
    pub(crate) fn finish(self) -> History {
        self.stop.store(true, Ordering::Relaxed);
        let mut history = History::default();
        for thread in self.threads {
            let outcome = thread.join().expect("a worker panicked");
            history.records.extend(outcome.records);
            history.errors.extend(outcome.errors);
            history.longest = history.longest.max(outcome.longest);
            history.acknowledged.extend(outcome.acknowledged);
        }
        history
    }
}

impl History {
    /// Asserts that the history is linearizable.
    #[track_caller]
    pub(crate) fn assert_linearizable(&self) {
        // A history without one of the operations, or without a CAS that wrote, would prove little.
        let ok = || self.records.iter().filter(|record| record.status == Status::Ok);
        for op in [OpName::Get, OpName::Set, OpName::Del, OpName::Cas, OpName::Incr, OpName::Append] {
            assert!(ok().any(|record| record.op == op), "no {op:?} succeeded");
        }
        assert!(ok().any(|record| record.op == OpName::Cas && record.swapped == Some(true)), "no CAS wrote");
        let records: Vec<_> =
            self.records.iter().cloned().enumerate().map(|(at, record)| (at + 1, record)).collect();
        let report = check_records(&records, Level::Linearizable, checker::SearchLimits::default())
            .unwrap_or_else(|error| panic!("invalid history: {error}"));
        assert_eq!(report.class(), Class::Legal, "{report}");
    }

    /// Asserts that every acknowledged write-once key has its value.
    #[track_caller]
    pub(crate) fn assert_durable(&self, client: &Client) {
        assert!(!self.acknowledged.is_empty(), "nothing was acknowledged");
        for part in self.acknowledged.chunks(200) {
            let keys: Vec<&str> = part.iter().map(|(key, _)| &**key).collect();
            let values = client.mget(&keys).expect("the values are read");
            for ((key, written), found) in part.iter().zip(values) {
                assert_eq!(found.as_deref(), Some(written.as_bytes()), "{key} was acknowledged");
            }
        }
    }

    /// The history as the text of a file.
    pub(crate) fn lines(&self) -> String {
        self.records.iter().map(|record| record.to_line() + "\n").collect()
    }
}

struct Worker {
    client: Client,
    name: String,
    thread: usize,
    life: u32,
    started: Instant,
    random: Random,
    history: History,
}

impl Worker {
    fn run(mut self, stop: &AtomicBool, done: &AtomicU64) -> History {
        let mut count = 0;
        while !stop.load(Ordering::Relaxed) {
            count += 1;
            let era = self.started.elapsed().as_secs() / ERA.as_secs() * 1000 + count / OPERATIONS_PER_ERA;
            if self.operation(count, era) {
                done.fetch_add(1, Ordering::Relaxed);
            }
        }
        self.history
    }

    fn operation(&mut self, count: u64, era: u64) -> bool {
        let name = self.name.clone();
        let thread = self.thread;
        let register = format!("{name}:register:{era}:{}", self.random.below(REGISTERS));
        let unique = format!("{thread}-{count}");
        match self.random.below(8) {
            0 | 1 => self.perform(OpName::Get, register, None, None),
            2 => self.perform(OpName::Set, register, Some(unique), None),
            3 => {
                let seen = self.last_seen(&register);
                self.perform(OpName::Cas, register, Some(unique), seen)
            }
            4 if self.random.below(4) == 0 => self.perform(OpName::Del, register, None, None),
            4 | 5 => self.perform(
                OpName::Incr,
                format!("{name}:count:{era}:{}", thread % 2),
                Some("1".to_owned()),
                None,
            ),
            6 => self.perform(
                OpName::Append,
                format!("{name}:journal:{era}:{thread}"),
                Some(format!("{unique},")),
                None,
            ),
            _ => {
                let key = format!("{name}:once:{unique}");
                let acknowledged = self.perform(OpName::Set, key.clone(), Some(unique.clone()), None);
                if acknowledged {
                    self.history.acknowledged.push((key, unique));
                }
                acknowledged
            }
        }
    }

    /// The last value of the register that this thread has seen. A CAS that never matches would
    /// test little.
    fn last_seen(&self, key: &str) -> Option<String> {
        let newest = self.history.records.iter().rev().find(|record| {
            record.key == key && record.status == Status::Ok && matches!(record.op, OpName::Get | OpName::Set)
        });
        newest.and_then(|record| record.value.clone())
    }

    fn now_ns(&self) -> u64 {
        self.started.elapsed().as_nanos() as u64
    }

    /// Runs and records one operation. Returns `false` if it failed.
    fn perform(&mut self, op: OpName, key: String, value: Option<String>, expect: Option<String>) -> bool {
        let mut record =
            Record::invoked(format!("{}.{}", self.thread, self.life), op, key.clone(), self.now_ns());
        record.value.clone_from(&value);
        record.expect.clone_from(&expect);
        let value = value.unwrap_or_default();
        let answer = match (op, &expect) {
            (OpName::Get, _) => self.client.ask(&["GET", &key]),
            (OpName::Set, _) => self.client.ask(&["SET", &key, &value]),
            (OpName::Del, _) => self.client.ask(&["DEL", &key]),
            (OpName::Cas, Some(expect)) => self.client.ask(&["SET", &key, &value, "IFEQ", expect]),
            (OpName::Cas, None) => self.client.ask(&["SET", &key, &value, "NX"]),
            (OpName::Incr, _) => self.client.ask(&["INCRBY", &key, &value]),
            (OpName::Append, _) => self.client.ask(&["APPEND", &key, &value]),
        };
        let returned = self.now_ns();
        self.history.longest = self.history.longest.max(Duration::from_nanos(returned - record.invoke_ns));
        let answered = match answer {
            Ok(answer) => {
                record.return_ns = Some(returned);
                record.status = Status::Ok;
                fill_in(&mut record, answer);
                true
            }
            Err(error) => {
                record.status = match error.kind {
                    ErrorKind::Unknown => Status::Unknown,
                    ErrorKind::NoQuorum | ErrorKind::Behind | ErrorKind::Unreachable | ErrorKind::Closed => {
                        Status::Fail
                    }
                    ErrorKind::Invalid | ErrorKind::Refused => panic!("{op:?} {key}: {error}"),
                };
                if record.status == Status::Fail {
                    record.return_ns = Some(returned);
                }
                self.history.errors.push(error);
                self.life += 1;
                false
            }
        };
        self.history.records.push(record);
        answered
    }
}

fn fill_in(record: &mut Record, answer: Answer) {
    let achieved = answer.achieved.expect("a command with a key has one");
    record.version = Some(achieved.version.0);
    record.as_of = Some(achieved.as_of.0);
    let text = |bytes: Bytes| String::from_utf8(bytes.to_vec()).expect("only text was written");
    match (record.op, answer.reply) {
        (OpName::Get, Reply::Bulk(bytes)) => record.value = Some(text(bytes)),
        (OpName::Get, Reply::Nil) => record.value = None,
        (OpName::Set, Reply::Status(_) | Reply::Simple(_)) => {}
        (OpName::Cas, Reply::Status(_) | Reply::Simple(_)) => record.swapped = Some(true),
        (OpName::Cas, Reply::Nil) => record.swapped = Some(false),
        (OpName::Del, Reply::Int(count)) => record.swapped = Some(count == 1),
        (OpName::Incr | OpName::Append, Reply::Int(result)) => record.result = Some(result),
        (op, reply) => panic!("{op:?} returned {reply:?}"),
    }
}
