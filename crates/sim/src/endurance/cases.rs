//! The table of endurance cases, and the mechanisms that each must reach.

use crate::world::schedule::MILLISECOND;
use instruments::marks::Mark;

/// Loads, budgets and link rates are this many times smaller than in a real cluster.
pub(super) const SCALE: u64 = 16;
/// A scaled mebibyte.
const MIB: u64 = (1 << 20) / SCALE;

/// What happens to the *victim*, which is the farthest node or else the sequencer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    Killed,
    Frozen,
    CutOff,
    /// Instead of one victim, all regions but the first are cut off.
    ShopsCutOff,
}

/// A load that a case adds during its outage (`bursts`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Burst {
    Deletions,
    Cache,
    Backlog,
    HotCounter,
    LateAttempts,
    Renewals,
}

/// Something that must happen between the fault and the end of a case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mechanism {
    Branch(Mark),
    /// A replica catches up from a snapshot. A short outage without bursts writes too little.
    Snapshot,
    /// The victim returns with at least this many bytes of unresolved writes.
    Backlog(u64),
}

/// A cluster, its load and its fault.
#[derive(Debug, PartialEq, Eq)]
pub struct Case {
    /// The value for `--case`.
    pub name: &'static str,
    pub(super) fault: Fault,
    pub(super) nodes: usize,
    pub(super) shards: u32,
    pub(super) workers: u8,
    /// Whether the links are those of a wide-area network.
    pub(super) is_far: bool,
    /// Whether each node has a web shop, and the fault comes during a rush of writes.
    pub(super) has_shops: bool,
    pub(super) memory_limit_bytes: u64,
    /// The time of a disk operation other than an fsync, which limits how fast snapshots arrive.
    pub(super) disk_operation_ns: u64,
    /// Each burst, with its number of writes.
    pub(super) bursts: &'static [(Burst, u64)],
    pub(super) reaches: &'static [Mechanism],
}

impl Case {
    /// The case with this name.
    pub fn named(name: &str) -> Option<&'static Case> {
        CASES.iter().find(|case| case.name == name)
    }
}

const COMPACTION: Mechanism = Mechanism::Branch(Mark::HistoryCompacted);
const STABLE_READS: Mechanism = Mechanism::Branch(Mark::CutPublished);

const THREE: Case = Case {
    name: "",
    fault: Fault::CutOff,
    nodes: 3,
    shards: 3,
    workers: 1,
    is_far: false,
    has_shops: false,
    memory_limit_bytes: 32 * MIB,
    disk_operation_ns: 0,
    bursts: &[],
    reaches: &[Mechanism::Snapshot],
};
const FIVE: Case = Case { nodes: 5, shards: 5, ..THREE };
const SHOP: Case = Case { has_shops: true, reaches: &[STABLE_READS, Mechanism::Backlog(1)], ..THREE };

/// All cases.
pub const CASES: &[Case] = &[
    Case { name: "killed", fault: Fault::Killed, ..THREE },
    Case { name: "killed-five-far", fault: Fault::Killed, workers: 2, is_far: true, ..FIVE },
    Case { name: "frozen-far", fault: Fault::Frozen, workers: 2, is_far: true, ..THREE },
    Case { name: "frozen-five", fault: Fault::Frozen, ..FIVE },
    Case {
        name: "cut-off",
        workers: 2,
        bursts: &[(Burst::HotCounter, 5_000 / SCALE), (Burst::LateAttempts, 200), (Burst::Renewals, 40)],
        reaches: &[Mechanism::Branch(Mark::NumberedBefore), Mechanism::Branch(Mark::ValueRestored)],
        ..THREE
    },
    Case {
        name: "cut-off-five-far",
        is_far: true,
        reaches: &[Mechanism::Branch(Mark::WriteBecomesHint)],
        ..FIVE
    },
    Case { name: "shop", ..SHOP },
    Case { name: "shop-two-workers", workers: 2, ..SHOP },
    Case {
        name: "backlog-far",
        is_far: true,
        memory_limit_bytes: 64 * MIB,
        bursts: &[(Burst::Backlog, 20_000 / SCALE)],
        reaches: &[Mechanism::Backlog(16 * MIB)],
        ..THREE
    },
    Case {
        name: "deletions",
        fault: Fault::Killed,
        memory_limit_bytes: 8 * MIB,
        bursts: &[(Burst::Deletions, 40_000 / SCALE)],
        reaches: &[COMPACTION, Mechanism::Snapshot],
        ..THREE
    },
    Case {
        name: "cache",
        // With a disk job for each slot, the snapshots would take over ten seconds.
        disk_operation_ns: 2 * MILLISECOND,
        memory_limit_bytes: 16 * MIB,
        bursts: &[(Burst::Cache, 40_000 / SCALE)],
        reaches: &[Mechanism::Branch(Mark::KeyEvicted), COMPACTION, Mechanism::Snapshot],
        ..THREE
    },
    Case {
        name: "head-office",
        fault: Fault::ShopsCutOff,
        nodes: 9,
        shards: 2,
        is_far: true,
        reaches: &[Mechanism::Branch(Mark::CutRecovered), Mechanism::Backlog(1)],
        ..THREE
    },
];
