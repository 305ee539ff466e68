//! An archiver, its supervisor, a node and a location, in virtual time. The work of the archiver's
//! threads runs between its steps, after random delays.

use super::node::{Node, Reader};
use crate::backup::archive::archiver::Archiver;
use crate::backup::archive::host::Host;
use crate::backup::choice::Choice;
use crate::backup::fault::Fault;
use crate::backup::sources::{Sources, Wanted};
use crate::backup::store::Store;
use crate::backup::store::memory::MemoryStore;
use console::terminal::exit::Failure;
use console::terminal::progress::Progress;
use proto::hlc::Timestamp;
use seeded::Random;
use std::cell::{RefCell, RefMut};
use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

pub(super) const SECOND: Duration = Duration::from_secs(1);
pub(super) const MINUTE: Duration = Duration::from_secs(60);
pub(super) const HOUR: Duration = Duration::from_secs(3_600);
pub(super) const DAY: Duration = Duration::from_secs(86_400);
/// The true time at the start: the beginning of 2027.
pub(super) const START_MS: u64 = 1_798_761_600_000;
/// The time between two steps of the archiver, while a test looks closely.
const STEP: Duration = Duration::from_secs(5);

pub(super) struct Machine {
    now: Duration,
    /// How far its wall clock is ahead of the true time.
    pub(super) ahead_ms: i64,
    random: Random,
    work: Vec<Box<dyn FnOnce() + Send>>,
    pub(super) output: Vec<String>,
}

/// The archiver's machine.
pub(super) struct VirtualHost(Mutex<Machine>);

impl VirtualHost {
    pub(super) fn new(seed: u64) -> Arc<VirtualHost> {
        let random = Random::new(seed);
        let machine =
            Machine { now: Duration::ZERO, ahead_ms: 0, random, work: Vec::new(), output: Vec::new() };
        Arc::new(VirtualHost(Mutex::new(machine)))
    }

    pub(super) fn machine(&self) -> MutexGuard<'_, Machine> {
        self.0.lock().unwrap()
    }
}

impl Host for VirtualHost {
    fn now(&self) -> Duration {
        self.machine().now
    }

    fn clock_ms(&self) -> u64 {
        let machine = self.machine();
        (START_MS + machine.now.as_millis() as u64).saturating_add_signed(machine.ahead_ms)
    }

    fn random(&self) -> u32 {
        self.machine().random.bits() as u32
    }

    fn sleep(&self, span: Duration) {
        let waiting = std::mem::take(&mut self.machine().work);
        for work in waiting {
            if span <= STEP && self.random().is_multiple_of(5) { self.spawn(work) } else { work() }
        }
        self.machine().now += span;
    }

    fn spawn(&self, work: Box<dyn FnOnce() + Send>) {
        self.machine().work.push(work);
    }

    fn print(&self, line: &str) {
        self.machine().output.push(line.to_owned());
    }
}

pub(super) struct World {
    pub(super) host: Arc<VirtualHost>,
    pub(super) store: Arc<MemoryStore>,
    node: Rc<RefCell<Node>>,
    /// How far the node's clock is ahead of the true time.
    pub(super) node_ahead_ms: u64,
    pub(super) keep_for: Option<Duration>,
    archiver: Option<Archiver<Reader>>,
    /// Whether an archiver is started when none runs.
    pub(super) is_supervised: bool,
    /// The errors with which archivers have ended.
    pub(super) exits: Vec<Fault>,
}

impl World {
    /// A cluster with some keys. Its archiver starts with the first step.
    pub(super) fn new(seed: u64, keep_for: Option<Duration>) -> World {
        let mut node = Node::new("cluster-0".to_owned(), START_MS);
        for _ in 0..20 {
            node.write();
        }
        World {
            host: VirtualHost::new(seed),
            store: Arc::default(),
            node: Rc::new(RefCell::new(node)),
            node_ahead_ms: 0,
            keep_for,
            archiver: None,
            is_supervised: true,
            exits: Vec::new(),
        }
    }

    pub(super) fn node(&self) -> RefMut<'_, Node> {
        self.node.borrow_mut()
    }

    pub(super) fn true_ms(&self) -> u64 {
        START_MS + self.host.now().as_millis() as u64
    }

    /// Runs the archiver step by step.
    pub(super) fn run(&mut self, span: Duration) {
        for _ in 0..span.as_secs().div_ceil(STEP.as_secs()) {
            self.step(STEP);
        }
    }

    /// Passes a long time, in which the archiver gets a few steps every half hour.
    pub(super) fn skip(&mut self, span: Duration) {
        for _ in 0..span.as_secs() / 1_800 {
            self.step(30 * MINUTE - 2 * STEP);
            self.run(2 * STEP);
        }
        self.run(MINUTE);
    }

    fn step(&mut self, span: Duration) {
        self.host.sleep(span);
        let clock_ms = self.true_ms() + self.node_ahead_ms;
        self.node().pass(span.as_millis() as u64, clock_ms);
        if self.node().fault.is_none() && self.host.random().is_multiple_of(16) {
            self.node().write();
        }
        if self.archiver.is_none() && self.is_supervised {
            self.archiver = self.start().ok();
        }
        if let Some(Err(fault)) = self.archiver.as_mut().map(Archiver::step) {
            if let Some(archiver) = self.archiver.take() {
                archiver.close();
            }
            self.kill();
            self.exits.push(fault);
        }
    }

    fn start(&self) -> Result<Archiver<Reader>, Fault> {
        self.store.children("")?;
        let reader = Reader::connect(&self.node, self.host.random().into())?;
        Archiver::new(self.host.clone(), self.store.clone(), reader, self.keep_for)
    }

    pub(super) fn kill(&mut self) {
        self.archiver = None;
        self.host.machine().work.clear();
    }

    /// Stops the archiver as a signal does.
    pub(super) fn stop(&mut self) -> Result<Timestamp, Fault> {
        let stopped = self.archiver.take().expect("an archiver is running").stop();
        self.kill();
        stopped
    }

    pub(super) fn doctor_finds(&self, kind: &str) -> bool {
        self.node().doctor().iter().any(|found| found == kind)
    }

    /// How many lines of the archivers have this text.
    pub(super) fn printed(&self, text: &str) -> usize {
        self.host.machine().output.iter().filter(|line| line.contains(text)).count()
    }

    /// The files as a restore finds them, also while the archiver cannot reach them.
    pub(super) fn sources(&self, wanted: Wanted, cluster: Option<&str>) -> Result<Sources, Failure> {
        let copy = MemoryStore::default();
        copy.state().files = self.store.state().files.clone();
        Sources::find(Arc::new(copy), wanted, cluster)
    }

    /// Replays a time, and returns its number of keys.
    pub(super) fn keys_at(&self, cluster: &str, at: Timestamp) -> Result<u64, Failure> {
        let sources = self.sources(Wanted::At(at), Some(cluster))?;
        Choice::at(&sources, at)?.load(&mut Progress::new(false), |mut loaded, _| loaded.count_keys(u64::MAX))
    }

    /// Does what `restore` without `--time` does. Returns the number of keys, and the remarks.
    pub(super) fn restore_latest(&self, cluster: Option<&str>) -> Result<(u64, String), Failure> {
        let sources = self.sources(Wanted::Latest, cluster)?;
        let choice = Choice::latest(&sources, Timestamp::from_wall_ms(self.true_ms()))?;
        let keys = choice.load(&mut Progress::new(false), |mut loaded, _| loaded.count_keys(u64::MAX))?;
        Ok((keys, choice.remarks(false).join("\n")))
    }

    /// Checks that the node's restorable time is recent, and restores exactly. Returns it, with its
    /// number of keys.
    pub(super) fn check_reported(&self) -> Result<(Timestamp, u64), String> {
        let node = self.node();
        let at = node.reported().ok_or("no time is reported")?;
        let age_ms = node.now().wall_ms().saturating_sub(at.wall_ms());
        let written = node.writes.partition_point(|write| *write <= at) as u64;
        match self.keys_at(&node.cluster, at) {
            Ok(keys) if keys == written && age_ms <= 200_000 => Ok((at, keys)),
            Ok(keys) => {
                Err(format!("the reported time is {age_ms} ms old, and has {keys} of {written} keys"))
            }
            Err(failure) => Err(failure.message.unwrap_or_default()),
        }
    }
}
