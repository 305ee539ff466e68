//! Checks that the location still has what the archiver has stored, by the rule that a restore
//! uses. Files may have been deleted by hand or by a lifecycle rule, or truncated by the crash of a
//! file server, or a volume been replaced.
//!
//! It lists names and sizes, so it needs no permission to read, and finds no changed bytes.

use super::catalog::Catalog;
use super::chain::ChainFiles;
use super::host::{Host, Task};
use crate::backup::fault::{Fault, Kind};
use crate::backup::store::Store;
use proto::hlc::Timestamp;
use server::backup::Manifest;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// An inspection vouches for later objects for this long. With the three minutes of `doctor`, a
/// loss is then reported within five.
const VALID_FOR: Duration = Duration::from_secs(100);
/// How many damaged chains are remembered. No older ones count for the restorable time.
const MAX_DAMAGED: usize = 16;

/// A chain that should restore the times from its base up to `end`.
pub(super) struct Claim {
    pub(super) dir: String,
    pub(super) base: Arc<Manifest>,
    pub(super) end: Timestamp,
    /// The sizes of its objects.
    pub(super) object_bytes: Vec<u64>,
}

/// What has become of a chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// It can restore the times up to this one, which was claimed.
    Intact(Timestamp),
    /// Some of its files are missing or have a wrong size. It has no time after this one.
    Damaged(Timestamp),
    /// All that is left are objects, which are of no use.
    Gone,
}

/// The result of an inspection.
pub(super) struct Inspection {
    /// By directory.
    pub(super) verdicts: Vec<(String, Verdict)>,
    /// If no chain is intact: the latest time that the location can restore, which may be zero.
    pub(super) remaining: Option<Timestamp>,
}

pub(super) struct Inspector {
    store: Arc<dyn Store>,
    cluster: String,
    task: Task<Inspection>,
    /// When the last inspection began, and the last that succeeded.
    begun: Option<Duration>,
    succeeded: Option<Duration>,
    /// The last times of the damaged chains. Without its claim, a chain may look intact.
    damaged: BTreeMap<String, Timestamp>,
}

impl Inspector {
    pub(super) fn new(store: Arc<dyn Store>, cluster: &str) -> Inspector {
        Inspector {
            store,
            cluster: cluster.to_owned(),
            task: Task::idle(),
            begun: None,
            succeeded: None,
            damaged: BTreeMap::new(),
        }
    }

    /// Whether objects that are stored now may be taken as restorable.
    pub(super) fn is_recent(&self, now: Duration) -> bool {
        self.succeeded.is_some_and(|begun| now <= begun + VALID_FOR)
    }

    /// `is_urgent`: it is due at once, unless the last one has just failed.
    pub(super) fn start_if_due(
        &mut self,
        host: &dyn Host,
        is_urgent: bool,
        claims: impl FnOnce() -> Vec<Claim>,
    ) {
        let pause = match (self.begun == self.succeeded, is_urgent) {
            (false, _) => RETRY_INTERVAL,
            (true, false) => INTERVAL,
            (true, true) => Duration::ZERO,
        };
        if self.task.is_running() || self.begun.is_some_and(|begun| host.now() < begun + pause) {
            return;
        }
        self.begun = Some(host.now());
        let store = self.store.clone();
        let cluster = self.cluster.clone();
        let claims = claims();
        let damaged = self.damaged.clone();
        self.task = Task::start(host, move || inspect(&store, &cluster, claims, damaged));
    }

    pub(super) fn result(&mut self) -> Option<Result<Inspection, Fault>> {
        let result = self.task.result()?;
        if let Ok(inspection) = &result {
            self.succeeded = self.begun;
            remember_damage(&mut self.damaged, &inspection.verdicts);
        }
        Some(result)
    }
}

fn remember_damage(damaged: &mut BTreeMap<String, Timestamp>, verdicts: &[(String, Verdict)]) {
    for (dir, verdict) in verdicts {
        if let Verdict::Damaged(last) = verdict {
            damaged.insert(dir.clone(), *last);
        }
    }
    while damaged.len() > MAX_DAMAGED {
        damaged.pop_first();
    }
}

fn inspect(
    store: &Arc<dyn Store>,
    cluster: &str,
    claims: Vec<Claim>,
    mut damaged: BTreeMap<String, Timestamp>,
) -> Result<Inspection, Fault> {
    let mut verdicts = Vec::new();
    for Claim { dir, base, end, object_bytes } in claims {
        let files = ChainFiles::list(&**store, &dir)?;
        let verdict = match files.end_as_written(&base, &object_bytes) {
            Some(found) if found >= end => Verdict::Intact(end),
            _ if files.has_only_objects() => Verdict::Gone,
            found => Verdict::Damaged(found.unwrap_or_default()),
        };
        verdicts.push((dir, verdict));
    }
    if verdicts.iter().any(|(_, verdict)| matches!(verdict, Verdict::Intact(_))) {
        return Ok(Inspection { verdicts, remaining: None });
    }
    remember_damage(&mut damaged, &verdicts);
    let remaining = match Catalog::open(store, cluster)?.recent_time(&damaged) {
        // An archiver may be allowed to write and to list, but not to read.
        Err(fault) if fault.kind == Kind::Rejection => None,
        found => found?,
    };
    Ok(Inspection { verdicts, remaining: Some(remaining.unwrap_or_default()) })
}
