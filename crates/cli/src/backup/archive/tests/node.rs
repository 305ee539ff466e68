//! A simulated cluster of one node and one shard. Its entries, bases and health checks are real.
//! Every write adds a key, so the number of keys identifies a state.

use crate::backup::archive::cluster::{Cluster, CopyBase, Polled, Times};
use crate::backup::fault::{Fault, Kind};
use bytes::Bytes;
use metadata::archive::Expectation;
use observe::archive_reports::{ArchiveReport, ArchiveReports};
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, Incarnation, LogIndex, ShardId, Slot, Term};
use proto::limits::SLOT_COUNT;
use proto::log::entry::{ChannelPosition, EntryAction, LogEntry};
use proto::peer::SnapshotPoint;
use proto::request::command::Command;
use proto::status::archive::{LogPage, LogPosition};
use proto::status::{MetadataPlacement, ProcessStatus, SecurityStatus, Status};
use proto::time::ClockLead;
use serde_json::json;
use server::backup::archive::ObjectBuilder;
use server::backup::{Manifest, ShardFile, checksum};
use server::doctor::Survey;
use shard::StateMachine;
use std::cell::RefCell;
use std::rc::Rc;
use storage::snapshot::SnapshotWriter;

const SHARD: ShardId = ShardId(0);

pub(super) struct Node {
    pub(super) cluster: String,
    machine: StateMachine,
    log: Vec<Bytes>,
    /// An archiver can read the entries from this index on.
    first_kept: usize,
    /// The times of the writes.
    pub(super) writes: Vec<Timestamp>,
    /// Its wall clock, and the cluster time, which never goes back.
    clock_ms: u64,
    time_ms: u64,
    started_ms: u64,
    /// How its archiver's calls fail.
    pub(super) fault: Option<Kind>,
    pub(super) expectation: Expectation,
    reports: ArchiveReports,
    /// The time that the archiver has reported last, with its counter.
    reported: Timestamp,
}

impl Node {
    pub(super) fn new(cluster: String, clock_ms: u64) -> Node {
        Node {
            cluster,
            machine: StateMachine::before_log(Slot(0), SLOT_COUNT),
            log: Vec::new(),
            first_kept: 0,
            writes: Vec::new(),
            clock_ms,
            time_ms: clock_ms,
            started_ms: clock_ms,
            fault: None,
            expectation: Expectation::Off,
            reports: ArchiveReports::default(),
            reported: Timestamp::ZERO,
        }
    }

    pub(super) fn now(&self) -> Timestamp {
        Timestamp::from_wall_ms(self.time_ms)
    }

    /// Time has passed, and the clock shows this now. Cluster time slews while it is ahead.
    pub(super) fn pass(&mut self, elapsed_ms: u64, clock_ms: u64) {
        self.clock_ms = clock_ms;
        self.time_ms = clock_ms.max(self.time_ms + elapsed_ms * 9 / 10);
    }

    /// Loses all that the process had in memory.
    pub(super) fn restart(&mut self) {
        self.apply(&LogEntry::Empty { proposed: self.now() });
        self.first_kept = self.log.len();
        self.started_ms = self.clock_ms;
        self.reports = ArchiveReports::default();
    }

    /// Becomes the cluster that is restored from its latest state.
    pub(super) fn restore_as(&mut self, cluster: String) {
        self.cluster = cluster;
        self.expectation = Expectation::Restored { at_s: self.clock_ms / 1_000 };
        self.restart();
    }

    pub(super) fn write(&mut self) {
        let number = self.writes.len() as u64 + 1;
        let words = ["SET".to_owned(), format!("{{key}}{number}"), "value".to_owned()].map(Bytes::from);
        let Ok(Command::Write { write, .. }) = proto::commands::parse(&words) else {
            panic!("SET is a write")
        };
        let position = ChannelPosition {
            coordinator: CoordinatorId(1),
            incarnation: Incarnation(1),
            number,
            previous: number - 1,
            acknowledged: number - 1,
        };
        let action = EntryAction::Apply(write);
        self.apply(&LogEntry::Write { proposed: self.now(), position, client: None, action });
        self.writes.push(self.machine.last());
    }

    fn apply(&mut self, entry: &LogEntry) {
        let data = Bytes::from(postcard::to_vec(entry).unwrap());
        self.machine.apply(&data);
        self.log.push(data);
    }

    /// The restorable time in its metrics.
    pub(super) fn reported(&self) -> Option<Timestamp> {
        self.reports.restorable_s().map(|at_s| match self.reported {
            exact if exact.wall_ms() / 1_000 == at_s => exact,
            _ => Timestamp::from_wall_ms(at_s * 1_000),
        })
    }

    /// The kinds of the findings and notes of `doctor`.
    pub(super) fn doctor(&self) -> Vec<String> {
        let age_s = |at_s: u64| (self.time_ms / 1_000).saturating_sub(at_s);
        let status = Status {
            node: 1,
            ready: true,
            replication_factor: 1,
            clock: "ok".to_owned(),
            metadata_placement: MetadataPlacement {
                replicas: vec![1],
                learners: Vec::new(),
                leader: Some(1),
            },
            archive: self.expectation.status(self.clock_ms / 1_000),
            time_ahead_ms: Some((self.time_ms - self.clock_ms) as i64),
            process: ProcessStatus {
                uptime_s: self.clock_ms.saturating_sub(self.started_ms) / 1_000,
                restorable_age_s: self.reports.restorable_s().map(age_s),
                archiver_age_s: self.reports.first_call_s().map(age_s),
                ..ProcessStatus::default()
            },
            security: SecurityStatus { has_password: Some(true), ..SecurityStatus::default() },
            ..Status::default()
        };
        let report = Survey::new(json!(status).to_string().as_bytes()).unwrap().report();
        report.findings.into_iter().chain(report.notes).map(|finding| finding.kind).collect()
    }
}

/// An archiver's connection to the node.
pub(super) struct Reader {
    node: Rc<RefCell<Node>>,
    cluster: String,
    id: u64,
    /// The number of entries that it has read.
    position: usize,
    times: Times,
}

impl Reader {
    pub(super) fn connect(node: &Rc<RefCell<Node>>, id: u64) -> Result<Reader, Fault> {
        let cluster = node.borrow().cluster.clone();
        let mut reader = Reader { node: node.clone(), cluster, id, position: 0, times: Times::default() };
        reader.call(Timestamp::ZERO).map(|()| reader)
    }

    fn call(&mut self, reported: Timestamp) -> Result<(), Fault> {
        let mut node = self.node.borrow_mut();
        if let Some(kind) = node.fault.or((node.cluster != self.cluster).then_some(Kind::Final)) {
            return Err(Fault::new(kind, format!("{kind:?} of the cluster")));
        }
        let is_unexpected =
            std::mem::replace(&mut node.expectation, Expectation::Expected) != Expectation::Expected;
        let [restorable_s, at_s] = [reported, node.now()].map(|at| at.wall_ms() / 1_000);
        node.reports.add(ArchiveReport { archiver: self.id, restorable_s, at_s, is_unexpected });
        node.reported = if reported == Timestamp::ZERO { node.reported } else { reported };
        self.times.now = node.now();
        self.times.lead = ClockLead::between(node.time_ms, node.clock_ms);
        Ok(())
    }
}

impl Cluster for Reader {
    fn id(&self) -> &str {
        &self.cluster
    }

    fn times(&self) -> Times {
        self.times
    }

    fn pause(&mut self, reported: Timestamp) -> Result<(), Fault> {
        self.times.restorable = Timestamp::ZERO;
        self.call(reported)
    }

    fn start(&mut self, reported: Timestamp) -> Result<(), Fault> {
        self.pause(reported).map(|()| self.position = self.node.borrow().log.len())
    }

    fn poll(&mut self, object: &mut ObjectBuilder, reported: Timestamp, wants_time: bool) -> Polled {
        if let Err(fault) = self.call(reported) {
            return Polled::Stalled(fault);
        }
        let mut node = self.node.borrow_mut();
        if self.position < node.first_kept {
            return Polled::Gap(SHARD);
        } else if wants_time {
            let proposed = node.now();
            node.apply(&LogEntry::Empty { proposed });
        }
        let end = LogPosition { index: LogIndex(node.log.len() as u64), last: node.machine.last() };
        let entries = node.log[self.position..].to_vec();
        let safe_time = node.machine.safe_time();
        object.add(SHARD, &LogPage { entries, end, safe_time, flushes: Vec::new() });
        self.position = node.log.len();
        self.times.restorable = safe_time;
        self.times.written_at = node.writes.last().copied().unwrap_or_default();
        Polled::CaughtUp
    }

    fn base(&self) -> CopyBase {
        let node = self.node.borrow();
        let content = node.machine.freeze();
        let index = node.log.len() as u64;
        let file =
            ShardFile { last_slot: SLOT_COUNT - 1, index, keys: content.keys(), ..ShardFile::default() };
        let manifest = Manifest {
            format: 4,
            cluster: self.cluster.clone(),
            at: node.machine.last().0,
            time_ahead_until_ms: None,
            replicas: 1,
            undecided: 0,
            settings: Default::default(),
            users: Default::default(),
            shards: Vec::new(),
        };
        Box::new(move |target| {
            let point =
                SnapshotPoint { index: LogIndex(index), term: Term(1), configuration: Default::default() };
            let mut writer = SnapshotWriter::new(SHARD.group(), point, content.slots, content.tables);
            let pieces = std::iter::repeat_with(|| resp::support::backups::next_bytes(&mut writer, 1 << 20));
            let staged = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(
                &staged,
                pieces.take_while(|piece| !piece.is_empty()).collect::<Vec<_>>().concat(),
            )
            .unwrap();
            target.put_file(&file.name(), staged.path())?;
            let (checksum, bytes) = checksum(staged.path()).unwrap();
            target.complete(Manifest { shards: vec![ShardFile { checksum, bytes, ..file }], ..manifest })
        })
    }

    fn leave(&mut self) {}
}
