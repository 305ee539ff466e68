//! The cut from which a node serves causal requests, and what its workers report about it.
//! `weak::stable` computes it.

use proto::hlc::Timestamp;
use proto::log::tentative::{Dot, Dots, Origin};
use proto::peer::GroupBits;
use proto::request::session::Session;
use proto::status::StableReadsStatus;
use proto::time::Mono;
use serde::{Deserialize, Serialize};

/// What all shards of a node or a region have reached.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cut {
    /// The *stable time*, at which requests read. No region peer's horizon is earlier.
    pub time: Timestamp,
    /// The *stable dots*: no shard lacks a write that they cover. They need not have the node's own
    /// origin, and have all numbers of its region peers: their writes are never far away.
    pub dots: Dots,
    /// Every shard's state is final up to here, and depends only on `dots`. It is `time` if the
    /// node has no region peers.
    pub horizon: Timestamp,
    /// The node's own shards, and the dots of which none of them lacks a write.
    pub shards: GroupBits,
    /// See `shards`.
    pub covered: Dots,
}

impl Cut {
    /// Whether a session depends on nothing beyond it.
    pub fn covers(&self, session: &Session, own: Origin) -> bool {
        session.hlc <= self.time && are_within(&session.dots, &self.dots, own)
    }

    /// Whether a session can have come from this cut, or from a region peer's.
    pub fn admits(&self, session: &Session, own: Origin) -> bool {
        session.hlc <= self.horizon && self.admits_dots(&session.dots, own)
    }

    /// Whether a session's dots can have come from this cut, or from a region peer's. A region
    /// peer's stable dots are within this node's coverage.
    pub fn admits_dots(&self, dots: &Dots, own: Origin) -> bool {
        dots.iter().all(|it| {
            it.origin == own || it.number <= self.dots.of(it.origin).max(self.covered.of(it.origin))
        })
    }
}

/// Whether `bound` covers these dots, apart from those of the origin `own`.
pub fn are_within(dots: &Dots, bound: &Dots, own: Origin) -> bool {
    dots.iter().all(|dot| dot.origin == own || dot.number <= bound.of(dot.origin))
}

/// The dots that both cover.
pub fn meet(one: &Dots, other: &Dots) -> Dots {
    one.iter().map(|dot| Dot { number: dot.number.min(other.of(dot.origin)), ..dot }).collect()
}

/// Whether a node keeps the promise of stable reads, or why not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StableStatus {
    /// It does.
    On,
    /// It keeps earlier versions, but its cut has not reached the oldest ones of every shard.
    Starting,
    /// No client has made a causal request lately.
    #[default]
    Unused,
    /// The setting is `off`.
    Disabled,
    /// The cluster has not enabled the oldest protocol version of this build yet.
    Upgrading,
    /// The node lacks a shard, and so do the nodes of its region that keep a cut.
    LacksShards,
    /// Its disk keeps it far behind the others, so they serve its clients.
    Behind,
}

impl StableStatus {
    /// The word for it in reports.
    pub const fn name(self) -> &'static str {
        match self {
            StableStatus::On => "on",
            StableStatus::Starting => "starting",
            StableStatus::Unused => "unused",
            StableStatus::Disabled => "off",
            StableStatus::Upgrading => "upgrading",
            StableStatus::LacksShards => "lacks-shards",
            StableStatus::Behind => "behind",
        }
    }
}

/// Why a node has dropped its cut and started again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestartCause {
    /// Its earlier versions grew too large.
    Memory,
    /// Its cut stood still while its logs advanced.
    Stall,
}

impl RestartCause {
    /// The word for it in reports.
    pub const fn name(self) -> &'static str {
        match self {
            RestartCause::Memory => "memory",
            RestartCause::Stall => "stall",
        }
    }
}

/// What a node reports about its stable reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StableReport {
    /// Whether it keeps the promise, or why not.
    pub status: StableStatus,
    /// Whether its clients have made a causal request in the last hour.
    pub is_used: bool,
    /// How far the cut is behind the newest entry of any shard.
    pub lag_ms: u64,
    /// The age of the cut by the node's clock. It also grows while nothing is written.
    pub age_ms: u64,
    /// The memory of the earlier versions.
    pub version_bytes: u64,
    /// How often it has dropped its cut and started again.
    pub restarts: u64,
    /// Why it last did, until it has a cut again.
    pub restart_cause: Option<RestartCause>,
}

impl From<StableReport> for StableReadsStatus {
    fn from(report: StableReport) -> StableReadsStatus {
        let StableReport { status, is_used, lag_ms, age_ms, version_bytes, restarts, restart_cause } = report;
        let status = status.name().to_owned();
        let restart_cause = restart_cause.map(|cause| cause.name().to_owned());
        StableReadsStatus { status, is_used, lag_ms, age_ms, version_bytes, restarts, restart_cause }
    }
}

/// A message about stable reads between two workers.
#[derive(Debug)]
pub enum StableMessage {
    /// To the first worker: a client of the sender has made a causal request.
    Used,
    /// To the first worker: the sender's report in this epoch.
    Report(u64, ShardsReport),
    /// From the first worker.
    State(Publication),
    /// Requests wait for a cut that covers this session, at most until this time.
    Wanted(Session, Mono),
}

/// The node's state, which the first worker maintains for all.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Publication {
    /// How often stable reads were started.
    pub epoch: u64,
    /// Whether the node keeps the promise of stable reads.
    pub status: StableStatus,
    /// What has ended the previous epoch, unless they were switched off.
    pub restart_cause: Option<RestartCause>,
    /// Whether requests use the cut: it has once reached the bases of all shards.
    pub is_serving: bool,
    /// The current cut.
    pub cut: Cut,
    /// The next cut, which other workers may already use.
    pub announced: Cut,
}

impl Publication {
    /// Whether shards must keep the earlier versions of their keys.
    pub fn keeps_versions(&self) -> bool {
        matches!(self.status, StableStatus::On | StableStatus::Starting)
    }
}

/// How far the shards of one worker are.
#[derive(Clone, Debug, PartialEq)]
pub struct ShardsReport {
    /// The node's shards, as that worker knows them. It reports on its own among them.
    pub shards: GroupBits,
    /// Their states are final up to this time, and depend only on stable dots.
    pub time: Timestamp,
    /// None of them lacks a write that these dots cover. `None` if the worker has no shard.
    pub covered: Option<Dots>,
    /// All can be read from this time on.
    pub base: Timestamp,
    /// The time of their newest entry.
    pub newest: Timestamp,
    /// The memory of their earlier versions.
    pub version_bytes: u64,
    /// Whether one of them has dropped its earlier versions for lack of memory.
    pub has_exceeded_budget: bool,
}
