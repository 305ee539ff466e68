//! How long things take in a world: drawn from its seed, or exact.
//!
//! With exact timing, a process steps as soon as an input arrives, its workers exchange messages
//! at once, and a disk job takes a millisecond. A new draw in the simulator therefore changes no
//! scripted run.
//!
//! Invariant: exact timing draws no random number. Not here: the latency of frames (`network`).

use crate::params::DiskParams;
use crate::world::cores::Cores;
use crate::world::machine::Machine;
use crate::world::network::Network;
use crate::world::random::Random;
use crate::world::schedule::{Instant, MILLISECOND};
use node::Core;
use proto::time::Now;
use storage::disk::{DiskJob, DiskOp};

/// How long a disk job takes with exact timing, in nanoseconds.
pub(crate) const EXACT_JOB_NS: u64 = MILLISECOND;
/// How long a silent link stays up with exact timing, in nanoseconds.
pub(crate) const EXACT_NOTICE_NS: u64 = 500 * MILLISECOND;
/// No drawn disk job takes longer, in nanoseconds. Otherwise a slow disk could outlast healing.
const MAX_JOB_NS: u64 = 10_000 * MILLISECOND;

/// The source of a world's delays.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Timing {
    /// Each delay is drawn from the seed.
    Drawn,
    /// Each kind of delay is a constant.
    Exact,
}

/// What one end of a link has yet to notice.
#[derive(Clone, Copy, Debug)]
pub(crate) enum LinkChange {
    /// The peer can be reached.
    Reachable,
    /// The peer's process has ended.
    ProcessEnded,
    /// The peer's machine has lost power.
    PowerLost,
    /// A direction is cut.
    Cut,
}

impl Timing {
    /// A short delay of the operating system, below `limit_ns`.
    pub(crate) fn jitter_ns(self, limit_ns: u64, random: &mut Random) -> u64 {
        match self {
            Timing::Drawn if limit_ns > 0 => random.below(limit_ns),
            Timing::Drawn | Timing::Exact => 0,
        }
    }

    /// How long a reply takes from its node to its client.
    pub(crate) fn client_latency_ns(self) -> u64 {
        match self {
            Timing::Drawn => MILLISECOND / 10,
            Timing::Exact => 0,
        }
    }

    /// How long a job takes on a disk that is `slowness` times as slow as usual.
    pub(crate) fn disk_job_ns(
        self,
        job: &DiskJob,
        disk: DiskParams,
        slowness: u64,
        random: &mut Random,
    ) -> u64 {
        match self {
            Timing::Drawn => {
                let syncs = job.ops.iter().filter(|op| is_sync(op)).count() as u64;
                let usual = syncs * disk.sync_ns + (job.ops.len() as u64 - syncs) * disk.operation_ns;
                (random.span(usual) * slowness).min(MAX_JOB_NS)
            }
            Timing::Exact => EXACT_JOB_NS * slowness,
        }
    }

    /// How long one end of a link takes to notice a change.
    pub(crate) fn link_notice_ns(self, change: LinkChange, network: &mut Network) -> u64 {
        match (self, change) {
            (Timing::Drawn, LinkChange::Reachable) => network.reconnect_ns(),
            (Timing::Drawn, LinkChange::ProcessEnded | LinkChange::PowerLost) => network.notice_process_ns(),
            (Timing::Drawn, LinkChange::Cut) => network.notice_cut_ns(),
            (Timing::Exact, LinkChange::Reachable) => 20 * MILLISECOND,
            (Timing::Exact, LinkChange::ProcessEnded) => MILLISECOND,
            (Timing::Exact, LinkChange::PowerLost | LinkChange::Cut) => EXACT_NOTICE_NS,
        }
    }

    /// Starts the monotonic clock of a machine's next process.
    pub(crate) fn start_clock(self, machine: &mut Machine, now: Instant, random: &mut Random) {
        match self {
            Timing::Drawn => machine.clocks.begin_process(now, random),
            Timing::Exact => machine.clocks.begin_process_with_drift(now, machine.options.drift_ppm),
        }
    }

    /// The scheduling of a new process's workers.
    pub(crate) fn schedule_cores(self, cores: Vec<Core>, now: Now, random: Random) -> Cores {
        match self {
            Timing::Drawn => Cores::new(cores, now, random),
            Timing::Exact => Cores::new(cores, now, random).without_draws(),
        }
    }
}

fn is_sync(op: &DiskOp) -> bool {
    matches!(op, DiskOp::Sync { .. } | DiskOp::Rename { .. } | DiskOp::SyncDir)
}
