//! `backup --follow`: writes chains of a base and its objects, until it is stopped.
//!
//! It keeps no state between runs, and begins a new chain at each start. So two archivers never
//! write to the same chain. A planned chain gets the same objects as the one before it, until its
//! base is restorable.
//!
//! Invariant: a chain's objects have every entry from its start on. If entries are lost, all chains
//! end.

use super::base::BaseJob;
use super::catalog::Catalog;
use super::log_reader::{LogReader, Polled};
use super::names::{self, ObjectName};
use super::uploader::{MAX_WAITING_BYTES, Uploader};
use crate::arguments::Backup;
use crate::backup::rejected;
use console::terminal::exit::{Exit, Failure};
use console::terminal::{output, time};
use proto::hlc::Timestamp;
use server::backup::Manifest;
use server::backup::archive::ObjectBuilder;
use signal_hook::consts::{SIGINT, SIGTERM};
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// An object is written after this time or at this size, and without writes after `IDLE_INTERVAL`.
const OBJECT_INTERVAL: Duration = Duration::from_secs(5);
const OBJECT_BYTES: usize = 16 * 1024 * 1024;
const IDLE_INTERVAL: Duration = Duration::from_secs(60);
/// Idle shards are asked for their time this long before an object is written.
const TIME_LEAD: Duration = Duration::from_secs(1);
/// A new chain begins after this time, or when the entries outgrow both the base and these bytes.
const CHAIN_INTERVAL: Duration = Duration::from_secs(24 * 3600);
const MIN_CHAIN_BYTES: u64 = 256 * 1024 * 1024;
/// The archiver warns if an object is this late.
const STALL_TIME: Duration = Duration::from_secs(15);
/// The pause after a base has failed doubles, from the first to the second.
const BASE_RETRY_INTERVALS: [Duration; 2] = [Duration::from_secs(10), Duration::from_secs(600)];
/// With less, an archiver could remove the chain of another one that is only late.
const MIN_KEEP_FOR: Duration = Duration::from_secs(3600);
const RETENTION_INTERVAL: Duration = Duration::from_secs(3600);
/// How long a stopping archiver waits for its last entries to be stored.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);

enum Base {
    /// The copy ends when the second part is dropped.
    Copying(JoinHandle<Result<Manifest, Failure>>, #[expect(dead_code)] Arc<()>),
    /// With its time and its size.
    Stored(Timestamp, u64),
}

/// A chain that gets the next object.
struct OpenChain {
    dir: String,
    base: Base,
    begun: Instant,
    objects: u64,
    entry_bytes: u64,
    /// The restorable time of its last object that is stored.
    stored: Timestamp,
}

impl OpenChain {
    fn restorable(&self) -> Option<Timestamp> {
        matches!(self.base, Base::Stored(at, _) if at <= self.stored).then_some(self.stored)
    }

    fn is_long(&self) -> bool {
        matches!(self.base, Base::Stored(_, bytes) if self.entry_bytes > bytes.max(MIN_CHAIN_BYTES) || self.begun.elapsed() > CHAIN_INTERVAL)
    }
}

struct Archiver<'a> {
    arguments: &'a Backup,
    reader: LogReader,
    uploader: Uploader,
    /// The older one first; at most two.
    chains: Vec<OpenChain>,
    object: ObjectBuilder,
    /// When the last object was queued, and its restorable time.
    last_object: (Instant, Timestamp),
    /// The latest time that the stored files can restore.
    restorable: Timestamp,
    next_base: Instant,
    base_retry_interval: Duration,
    next_retention: Instant,
    /// The warning that was printed last, while it holds.
    warning: Option<String>,
}

pub(in crate::backup) fn follow(arguments: &Backup) -> Result<Exit, Failure> {
    if arguments.keep_for.is_some_and(|keep_for| keep_for < MIN_KEEP_FOR) {
        return Err(Failure::bad_input("--keep-for must be at least 1h; give it a unit, as in 7d"));
    }
    // A wrong location or login fails now, instead of being retried.
    crate::backup::repository::open(&arguments.location)?.names()?;
    let is_stopping = Arc::new(AtomicBool::new(false));
    for signal in [SIGINT, SIGTERM] {
        signal_hook::flag::register(signal, is_stopping.clone()).map_err(rejected)?;
    }
    let mut archiver = Archiver {
        arguments,
        reader: LogReader::connect(&arguments.access)?,
        uploader: Uploader::start(&arguments.location)?,
        chains: Vec::new(),
        object: ObjectBuilder::default(),
        last_object: (Instant::now(), Timestamp::ZERO),
        restorable: Timestamp::ZERO,
        next_base: Instant::now(),
        base_retry_interval: BASE_RETRY_INTERVALS[0],
        next_retention: Instant::now(),
        warning: None,
    };
    output::eprint(format_args!(
        "archiving cluster {} to {}",
        archiver.reader.cluster,
        arguments.location.display()
    ));
    while !is_stopping.load(Ordering::Relaxed) {
        if archiver.step() != Polled::Behind {
            std::thread::sleep(POLL_INTERVAL);
        }
    }
    archiver.stop()
}

impl Archiver<'_> {
    fn step(&mut self) -> Polled {
        self.collect_results();
        if let Err(why) = self.begin_chain_if_due() {
            self.warn(Some(why.clone()));
            return Polled::Stalled(why);
        }
        // A chain is restorable only once an object has passed the time of its base.
        let awaits_object = |chain: &OpenChain| matches!(chain.base, Base::Stored(at, _) if at > self.last_object.1 || chain.objects == 0);
        let interval = match self.chains.iter().any(awaits_object) {
            true => TIME_LEAD,
            false if self.reader.written_at > self.last_object.1 => OBJECT_INTERVAL,
            false => IDLE_INTERVAL,
        };
        let age = self.last_object.0.elapsed();
        let polled = self.reader.poll(&mut self.object, self.restorable, age + TIME_LEAD >= interval);
        let has_advanced = self.reader.restorable() > self.last_object.1 || interval == TIME_LEAD;
        match &polled {
            Polled::Gap(_) => {}
            Polled::Stalled(why) => self.warn(Some(why.clone())),
            _ if !has_advanced && age > interval + STALL_TIME => {
                self.warn(Some("some shard applies no entries; check `quartet doctor`".to_owned()))
            }
            _ => self.warn(None),
        }
        if let Polled::Gap(shard) = polled {
            self.queue_object();
            self.end_chains(&format!("no replica has the next entry of shard {shard}"));
        } else if age >= interval && has_advanced || self.object.bytes() >= OBJECT_BYTES {
            self.queue_object();
        }
        polled
    }

    fn warn(&mut self, why: Option<String>) {
        match &why {
            Some(why) if self.warning.is_none() => {
                output::eprint(format_args!("warning: the archive does not advance: {why}"))
            }
            None if self.warning.is_some() => output::eprint(format_args!("the archive advances again")),
            _ => {}
        }
        self.warning = why;
    }

    /// # Errors
    /// Why there is no chain.
    fn begin_chain_if_due(&mut self) -> Result<(), String> {
        match &self.chains[..] {
            [] if self.uploader.waiting_bytes() > MAX_WAITING_BYTES / 2 => {
                return Err("entries wait for the store".to_owned());
            }
            [] if Instant::now() < self.next_base => return Err("it has no base".to_owned()),
            [] => {
                self.reader.reset();
                self.object = ObjectBuilder::default();
                self.reader.start(self.restorable)?;
            }
            [chain] if chain.is_long() && Instant::now() >= self.next_base => self.queue_object(),
            _ => return Ok(()),
        }
        let Backup { location, access, rate, .. } = self.arguments;
        let cluster = self.reader.cluster.clone();
        let indexes = self.reader.indexes();
        if indexes.is_empty() {
            return Err("it has no base".to_owned());
        }
        let dir = names::chain(&cluster, self.reader.now, RandomState::new().hash_one(0) as u32);
        let job = BaseJob {
            access: access.clone(),
            cluster,
            location: location.clone(),
            dir: dir.clone(),
            indexes,
            rate: *rate,
        };
        let is_wanted = Arc::new(());
        let weak = Arc::downgrade(&is_wanted);
        let base = Base::Copying(std::thread::spawn(move || job.run(&weak)), is_wanted);
        self.chains.push(OpenChain {
            dir,
            base,
            begun: Instant::now(),
            objects: 0,
            entry_bytes: 0,
            stored: Timestamp::ZERO,
        });
        Ok(())
    }

    /// Queues what was read as the next object of each chain.
    fn queue_object(&mut self) {
        let builder = std::mem::take(&mut self.object);
        let restorable = self.reader.restorable();
        let bytes = builder.bytes() as u64;
        let object = builder.finish(self.reader.cluster.clone(), restorable);
        let name_in = |chain: &mut OpenChain| {
            chain.objects += 1;
            chain.entry_bytes += bytes;
            let name = ObjectName {
                number: chain.objects,
                has_base: matches!(chain.base, Base::Stored(..)),
                restorable,
                has_flush: !object.flushes.is_empty(),
            };
            format!("{}/{}", chain.dir, name.file())
        };
        let names = self.chains.iter_mut().map(name_in).collect();
        self.last_object = (Instant::now(), restorable);
        match self.uploader.push(names, restorable, &object.encode()) {
            Err(failure) => self.end_chains(&failure.message.unwrap_or_default()),
            Ok(()) if self.uploader.waiting_bytes() > MAX_WAITING_BYTES => {
                self.end_chains(&format!("{} MiB of entries wait for the store", MAX_WAITING_BYTES >> 20))
            }
            Ok(()) => {}
        }
    }

    fn end_chains(&mut self, why: &str) {
        output::eprint(format_args!(
            "warning: {why}; the times from {} until the next base cannot be restored",
            time::utc(self.last_object.1)
        ));
        self.chains.clear();
        self.reader.reset();
    }

    /// Notes the objects and bases that were stored.
    fn collect_results(&mut self) {
        let was_restorable = self.chains.last().is_some_and(|chain| chain.restorable().is_some());
        while let Some(upload) = self.uploader.next_stored() {
            let has_it =
                |chain: &&mut OpenChain| upload.names.iter().any(|name| name.starts_with(&chain.dir));
            self.chains.iter_mut().filter(has_it).for_each(|chain| chain.stored = upload.restorable);
        }
        if let Some(chain) =
            self.chains.pop_if(|chain| matches!(&chain.base, Base::Copying(job, _) if job.is_finished()))
            && let Base::Copying(job, _) = chain.base
        {
            match job.join().unwrap_or_else(|_| Err(rejected("its thread has panicked"))) {
                Ok(Manifest { at, shards, .. }) => {
                    let base = Base::Stored(Timestamp(at), shards.iter().map(|file| file.bytes).sum());
                    self.chains.push(OpenChain { base, ..chain });
                    self.base_retry_interval = BASE_RETRY_INTERVALS[0];
                }
                Err(failure) => {
                    let why = failure.message.unwrap_or_default();
                    output::eprint(format_args!("warning: cannot copy a base: {why}; trying again"));
                    self.next_base = Instant::now() + self.base_retry_interval;
                    self.base_retry_interval = (2 * self.base_retry_interval).min(BASE_RETRY_INTERVALS[1]);
                }
            }
        }
        self.restorable =
            self.chains.iter().filter_map(OpenChain::restorable).fold(self.restorable, Timestamp::max);
        if let Some(newest @ OpenChain { base: Base::Stored(at, _), .. }) = self.chains.last()
            && newest.restorable().is_some()
        {
            if !was_restorable {
                output::eprint(format_args!(
                    "the base is complete; any time from {} on can be restored",
                    time::utc(*at)
                ));
                self.next_retention = Instant::now();
            }
            self.chains.drain(..self.chains.len() - 1);
            self.remove_old_chains_if_due();
        }
    }

    /// A thread does that, because the nodes keep only so many entries.
    fn remove_old_chains_if_due(&mut self) {
        let Some(keep_for) = self.arguments.keep_for.filter(|_| Instant::now() >= self.next_retention) else {
            return;
        };
        self.next_retention = Instant::now() + RETENTION_INTERVAL;
        let location = self.arguments.location.clone();
        let cluster = self.reader.cluster.clone();
        let now = self.reader.now;
        let cutoff = Timestamp::from_wall_ms(now.wall_ms().saturating_sub(keep_for.as_millis() as u64));
        std::thread::spawn(move || {
            if let Err(failure) =
                Catalog::open(&location, Some(&cluster)).and_then(|it| it.remove_before(cutoff, now))
            {
                output::eprint(format_args!(
                    "warning: --keep-for cannot remove old files: {}",
                    failure.message.unwrap_or_default()
                ));
            }
        });
    }

    /// Stores the entries up to now. Only the shards' safe times prove that none is missing.
    fn stop(mut self) -> Result<Exit, Failure> {
        let end = Instant::now() + STOP_TIMEOUT;
        let mut wanted = None;
        while !self.chains.is_empty()
            && wanted.is_none_or(|wanted| self.reader.restorable() < wanted)
            && Instant::now() < end - STOP_TIMEOUT / 2
        {
            let polled = self.reader.poll(&mut self.object, self.restorable, true);
            if matches!(polled, Polled::Behind | Polled::CaughtUp) {
                wanted.get_or_insert(self.reader.now);
            }
            if self.object.bytes() >= OBJECT_BYTES {
                self.queue_object();
            } else if polled != Polled::Behind {
                std::thread::sleep(POLL_INTERVAL / 5);
            }
        }
        self.collect_results();
        self.queue_object();
        self.reader.leave();
        while self.uploader.waiting_bytes() > 0 && Instant::now() < end {
            std::thread::sleep(POLL_INTERVAL / 5);
            self.collect_results();
        }
        let until = time::utc(self.restorable);
        match self.restorable {
            Timestamp::ZERO => {
                Err(rejected("stopped before a base was complete, so this run has archived nothing"))
            }
            at if wanted.is_none_or(|wanted| at < wanted) => {
                Err(rejected(format!("stopped, and any writes after {until} are not archived")))
            }
            _ => {
                output::eprint(format_args!("stopped; the archive can be restored up to {until}"));
                Ok(Exit::Done)
            }
        }
    }
}
