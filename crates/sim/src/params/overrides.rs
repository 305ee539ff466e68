//! Command-line overrides for a seed's world. The shrinker tries them, and prints the final set so
//! that its result can be reproduced.
//!
//! Overrides only remove things: faults, clients, nodes, sources of disturbance, time.
//!
//! A *variant* of a world has the same parameters and fault plan, but different random draws for
//! everything else. A reduced world may fail differently or not at all, so a few variants are
//! tried.
//!
//! Invariant: [`Overrides::parse`] reads what `Display` writes.

use crate::params::Params;
use crate::world::schedule::{MILLISECOND, SECOND};
use clap::builder::PossibleValue;
use clap::{Args, Command, FromArgMatches, ValueEnum};
use instruments::fast_paths::FastPath;
use std::collections::BTreeSet;
use std::fmt;

/// A source of disturbance that can be disabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Without {
    /// Random frame loss.
    Loss,
    /// Duplicated frames.
    Duplication,
    /// Frames that overtake each other.
    Reordering,
    /// Long latencies.
    Latency,
    /// Monotonic clocks that drift.
    Drift,
    /// Wall clocks that are off.
    Skew,
    /// A memory limit.
    Memory,
    /// Bootstrap by messages.
    Bootstrap,
    /// Steps that wait for more inputs.
    Batching,
    /// Slow disks.
    SlowDisks,
    /// Snapshots and log truncation.
    Snapshots,
    /// Clients with several requests in flight.
    Pipelines,
    /// Large values.
    LargeValues,
    /// Several cores in a node.
    Cores,
    /// Changes of users.
    Users,
    /// Watchers.
    Watchers,
    /// The clients that write keys with short expiries.
    Offline,
    /// A small budget for bookkeeping.
    Budget,
    /// A fast path.
    FastPath(FastPath),
}

impl Without {
    /// All of them.
    pub const ALL: [Without; 22] = [
        Without::Loss,
        Without::Duplication,
        Without::Reordering,
        Without::Latency,
        Without::Drift,
        Without::Skew,
        Without::Memory,
        Without::Bootstrap,
        Without::Batching,
        Without::SlowDisks,
        Without::Snapshots,
        Without::Pipelines,
        Without::LargeValues,
        Without::Cores,
        Without::Users,
        Without::Watchers,
        Without::Offline,
        Without::Budget,
        Without::FastPath(FastPath::SteadyReplication),
        Without::FastPath(FastPath::ShortPath),
        Without::FastPath(FastPath::DirectReads),
        Without::FastPath(FastPath::MergedSets),
    ];

    pub(super) fn word(self) -> &'static str {
        match self {
            Without::Loss => "loss",
            Without::Duplication => "duplication",
            Without::Reordering => "reordering",
            Without::Latency => "latency",
            Without::Drift => "drift",
            Without::Skew => "skew",
            Without::Memory => "memory",
            Without::Bootstrap => "founding",
            Without::Batching => "batching",
            Without::SlowDisks => "slow-disks",
            Without::Snapshots => "snapshots",
            Without::Pipelines => "pipelines",
            Without::LargeValues => "large-values",
            Without::Cores => "cores",
            Without::Users => "users",
            Without::Watchers => "watchers",
            Without::Offline => "offline",
            Without::Budget => "budget",
            Without::FastPath(FastPath::SteadyReplication) => "steady-replication",
            Without::FastPath(FastPath::ShortPath) => "short-path",
            Without::FastPath(FastPath::DirectReads) => "direct-reads",
            Without::FastPath(FastPath::MergedSets) => "merged-sets",
        }
    }

    fn take_from(self, params: &mut Params) {
        match self {
            Without::Loss => params.network.loss_ppm = 0,
            Without::Duplication => params.network.duplication_ppm = 0,
            Without::Reordering => params.network.reordering_ppm = 0,
            Without::Latency => params.network.latency_ns = 100_000,
            Without::Drift => {
                params.drift_ppm = 0;
                params.wall_drift_ppm = 0;
            }
            Without::Skew => params.wall_offset_ms = 0,
            Without::Memory => params.memory_limit_bytes = None,
            Without::Bootstrap => params.bootstraps_by_messages = false,
            Without::Batching => params.batch_ns = 0,
            Without::SlowDisks => {
                params.disk.sync_ns = 100_000;
                params.disk.operation_ns = 10_000;
            }
            Without::Snapshots => {
                params.segment_bytes = 1 << 26;
                params.snapshot_log_bytes = 1 << 26;
            }
            Without::Pipelines => params.workload.pipeline = 1,
            Without::LargeValues => {
                params.workload.cold_value_bytes = 16;
                params.chunking = Default::default();
            }
            Without::Cores => params.max_cores = 1,
            Without::Users => params.administrators = 0,
            Without::Watchers => params.watch_history_bytes = None,
            Without::Offline => params.offline = None,
            Without::Budget => params.budget_per_shard_bytes = None,
            Without::FastPath(path) => params.fast_paths = params.fast_paths.without(path),
        }
    }
}

/// The limits within which a run carries out its parameters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    /// Only these faults of the plan happen, by their places in it from 1; `None`: all.
    pub only_faults: Option<BTreeSet<u64>>,
    /// Overrides the calm interval before each fault, in nanoseconds.
    pub calm_ns: Option<u64>,
    /// Only these clients send anything before healing, from 0; `None`: all.
    pub only_clients: Option<BTreeSet<usize>>,
    /// At most this many operations begin before healing.
    pub max_operations: Option<u64>,
    /// The variant of the world. 0 is the seed's own.
    pub variant: u64,
}

/// Changes to a seed's world.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Overrides {
    /// The limits of the run.
    pub limits: Limits,
    /// When the faults end, in nanoseconds.
    pub until_ns: Option<u64>,
    /// The number of nodes.
    pub nodes: Option<usize>,
    /// The number of shards.
    pub shards: Option<u32>,
    /// The number of checked keys of each kind.
    pub hot_keys: Option<u64>,
    /// The sources of disturbance that are disabled.
    pub without: BTreeSet<Without>,
}

/// The overrides as `clap` parses them.
#[derive(Args)]
#[command(next_help_heading = "Overrides (with --seed; printed by --shrink)")]
pub(crate) struct OverrideArguments {
    /// Inject only these faults, by their numbers in the plan (0: none)
    #[arg(long, value_name = "LIST", value_parser = numbers::<u64>)]
    only_faults: Option<BTreeSet<u64>>,
    /// Wait this long before each fault, such as 1s
    #[arg(long, value_name = "TIME", value_parser = parse_span)]
    calm: Option<u64>,
    /// Run only these clients or actors, numbered from 0, or "none"
    #[arg(long, value_name = "LIST", value_parser = numbers::<usize>)]
    only_clients: Option<BTreeSet<usize>>,
    /// Start at most this many operations before healing
    #[arg(long, value_name = "N")]
    operations: Option<u64>,
    /// Heal all faults at this virtual time, such as 12.5s
    #[arg(long, value_name = "TIME", value_parser = parse_span)]
    until: Option<u64>,
    /// Use at most this many nodes
    #[arg(long, value_name = "N")]
    nodes: Option<usize>,
    /// Use at most this many shards
    #[arg(long, value_name = "N")]
    shards: Option<u32>,
    /// Use at most this many hot keys of each kind
    #[arg(long, value_name = "N")]
    hot_keys: Option<u64>,
    /// Disable these sources of disturbance
    #[arg(long, value_name = "LIST", value_delimiter = ',')]
    no: Vec<Without>,
    /// Keep the parameters and the fault plan, but change all other random draws
    #[arg(long, value_name = "K", default_value_t = 0)]
    variant: u64,
}

impl From<OverrideArguments> for Overrides {
    fn from(arguments: OverrideArguments) -> Overrides {
        Overrides {
            limits: Limits {
                only_faults: arguments.only_faults,
                calm_ns: arguments.calm,
                only_clients: arguments.only_clients,
                max_operations: arguments.operations,
                variant: arguments.variant,
            },
            until_ns: arguments.until,
            nodes: arguments.nodes,
            shards: arguments.shards,
            hot_keys: arguments.hot_keys,
            without: arguments.no.into_iter().collect(),
        }
    }
}

impl ValueEnum for Without {
    fn value_variants<'a>() -> &'a [Without] {
        &Without::ALL
    }

    fn to_possible_value(&self) -> Option<PossibleValue> {
        Some(PossibleValue::new(self.word()))
    }
}

/// Parses a duration such as `12.5s` or `300ms` into nanoseconds.
pub fn parse_span(text: &str) -> Result<u64, String> {
    let wrong = || "expected a time such as 5m, 12.5s or 300ms".to_owned();
    let (number, unit_ns) = match (text.strip_suffix("ms"), text.strip_suffix('s')) {
        (Some(number), _) => (number, MILLISECOND),
        (None, Some(number)) => (number, SECOND),
        (None, None) => (text.strip_suffix('m').ok_or_else(wrong)?, 60 * SECOND),
    };
    let number: f64 = number.parse().map_err(|_| wrong())?;
    if !(0.0..1e9).contains(&number) {
        return Err(wrong());
    }
    Ok((number * unit_ns as f64) as u64)
}

/// Parses a comma-separated list, or `none` for the empty list.
fn numbers<T: std::str::FromStr + Ord>(text: &str) -> Result<BTreeSet<T>, String> {
    if text == "none" {
        return Ok(BTreeSet::new());
    }
    let one = |word: &str| word.parse().map_err(|_| "expected comma-separated numbers".to_owned());
    text.split(',').map(one).collect()
}

impl Overrides {
    /// Parses whitespace-separated override options, as `Display` writes them.
    ///
    /// # Errors
    /// An option is unknown or has an invalid value.
    pub fn parse(text: &str) -> Result<Overrides, clap::Error> {
        let command = OverrideArguments::augment_args(Command::new("sim").no_binary_name(true));
        let matches = command.try_get_matches_from(text.split_whitespace())?;
        OverrideArguments::from_arg_matches(&matches).map(Overrides::from)
    }

    /// Changes the parameters of a world.
    pub fn apply(&self, params: &mut Params) {
        if let Some(until_ns) = self.until_ns {
            params.safety_ns = until_ns;
        }
        if let Some(nodes) = self.nodes {
            params.nodes = nodes.clamp(1, params.nodes);
            params.replicas = params.replicas.min(params.nodes);
            params.members.newcomers = params.members.newcomers.min(params.nodes - 1);
        }
        if let Some(shards) = self.shards {
            params.shards = shards.clamp(1, params.shards);
        }
        if let Some(hot_keys) = self.hot_keys {
            params.workload.hot_keys = hot_keys.clamp(1, params.workload.hot_keys);
        }
        for without in &self.without {
            without.take_from(params);
        }
        params.limits = self.limits.clone();
    }
}

fn joined<T: fmt::Display>(all: impl IntoIterator<Item = T>) -> String {
    all.into_iter().map(|one| one.to_string()).collect::<Vec<_>>().join(",")
}

impl fmt::Display for Overrides {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let limits = &self.limits;
        if let Some(only) = &limits.only_faults {
            let none = BTreeSet::from([0]);
            write!(f, " --only-faults {}", joined(if only.is_empty() { &none } else { only }))?;
        }
        if let Some(calm_ns) = limits.calm_ns {
            write!(f, " --calm {}ms", calm_ns / MILLISECOND)?;
        }
        if let Some(only) = &limits.only_clients {
            write!(f, " --only-clients {}", if only.is_empty() { "none".to_owned() } else { joined(only) })?;
        }
        if let Some(most) = limits.max_operations {
            write!(f, " --operations {most}")?;
        }
        if let Some(until_ns) = self.until_ns {
            write!(f, " --until {}ms", until_ns / MILLISECOND)?;
        }
        if let Some(nodes) = self.nodes {
            write!(f, " --nodes {nodes}")?;
        }
        if let Some(shards) = self.shards {
            write!(f, " --shards {shards}")?;
        }
        if let Some(hot_keys) = self.hot_keys {
            write!(f, " --hot-keys {hot_keys}")?;
        }
        if !self.without.is_empty() {
            write!(f, " --no {}", joined(self.without.iter().map(|without| without.word())))?;
        }
        if limits.variant > 0 {
            write!(f, " --variant {}", limits.variant)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overrides_round_trip() {
        let written = Overrides {
            limits: Limits {
                only_faults: Some([3, 7].into()),
                calm_ns: Some(SECOND),
                only_clients: Some([1].into()),
                max_operations: Some(40),
                variant: 2,
            },
            until_ns: Some(12_500 * MILLISECOND),
            nodes: Some(3),
            shards: Some(1),
            hot_keys: Some(1),
            without: Without::ALL.into(),
        };
        assert_eq!(Overrides::parse(&written.to_string()).unwrap(), written);
        let limits = Limits { only_clients: Some(BTreeSet::new()), ..Limits::default() };
        let no_clients = Overrides { limits, ..Overrides::default() };
        assert_eq!(Overrides::parse(&no_clients.to_string()).unwrap(), no_clients);
    }

    #[test]
    fn invalid_overrides_are_rejected() {
        for text in ["--only-faults x", "--until 12", "--no sense", "--until=-1s", "--nodes", "--threads 2"] {
            assert!(Overrides::parse(text).is_err(), "{text}");
        }
        assert_eq!(Overrides::parse("").unwrap(), Overrides::default());
        assert_eq!(parse_span("0.5s"), Ok(SECOND / 2));
    }
}
