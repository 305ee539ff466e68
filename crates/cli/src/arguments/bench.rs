//! The arguments of `bench` and its scenarios. `crate::bench` implements them.

use clap::{ArgGroup, Args, Subcommand, ValueEnum};
use console::connect::access::Access;
use console::terminal::values::{delay, milliseconds};
use proto::request::level::Level;
use std::path::PathBuf;
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Store {
    /// A Quartet cluster; all nodes are discovered from --at
    Quartet,
    /// Redis or Valkey, at the addresses in --at
    Redis,
    /// etcd, at the addresses in --at
    Etcd,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Load {
    /// Writes
    Put,
    /// Reads
    Get,
    /// 50% reads, 50% writes
    Mixed,
    /// YCSB A: 50% reads, 50% writes
    A,
    /// YCSB B: 95% reads, 5% writes
    B,
    /// YCSB C: reads
    C,
    /// YCSB D: 95% reads of the newest keys, 5% inserts
    D,
    /// YCSB E: 95% reads of up to 100 consecutive keys, 5% inserts
    E,
    /// YCSB F: 50% reads, 50% read-modify-writes
    F,
    /// Write each key once, 16 at a time per connection, then stop
    Fill,
    /// SREM and SADD on one set, key:set, with --keys possible members
    Toggle,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum KeyDistribution {
    /// All keys are equally likely
    Uniform,
    /// A few keys are very popular
    Zipfian,
}

// Without a subcommand, `bench` measures throughput.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct Bench {
    #[command(subcommand)]
    pub(crate) scenario: Option<Scenario>,
    /// The workload
    #[arg(long, value_enum, default_value = "mixed")]
    pub(crate) load: Load,
    /// The key distribution [default: zipfian for a to f, otherwise uniform]
    #[arg(long, value_enum)]
    pub(crate) distribution: Option<KeyDistribution>,
    /// The number of distinct keys
    #[arg(long, value_name = "N", default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..=MAX_KEYS))]
    pub(crate) keys: u64,
    /// Hash tags to prefix the keys with, which limits the load to their shards
    #[arg(long, value_name = "TAG", value_delimiter = ',', value_parser = hash_tag, conflicts_with = "follow_slots")]
    pub(crate) tags: Vec<String>,
    /// The number of connections
    #[arg(long, short = 'c', value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=MAX_CONNECTIONS))]
    pub(crate) connections: u32,
    /// Requests in flight per connection
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=MAX_PIPELINE))]
    pub(crate) pipeline: u32,
    /// How long to measure, such as 10s or 500ms
    #[arg(long = "for", value_name = "TIME", default_value = "10s", value_parser = milliseconds)]
    pub(crate) duration: Duration,
    /// Unmeasured time at the start [default: 1s, or --for if that is shorter]
    #[arg(long, value_name = "TIME", value_parser = delay)]
    pub(crate) warmup: Option<Duration>,
    /// Stop early once this file exists
    #[arg(long, value_name = "FILE")]
    pub(crate) until: Option<PathBuf>,
    /// Send this many requests per second instead of as many as possible
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) rate: Option<u32>,
    /// The consistency level of each request (Quartet only)
    #[arg(long, value_name = "LEVEL", default_value = "linearizable", value_parser = level)]
    pub(crate) consistency: Level,
    /// The store to measure
    #[arg(long, value_enum, default_value = "quartet")]
    pub(crate) store: Store,
    /// Send each request to the leader of its key, as a cluster client does
    #[arg(long)]
    pub(crate) follow_slots: bool,
    /// Follow each write with WAIT for this many replicas
    #[arg(long, value_name = "N")]
    pub(crate) wait: Option<u8>,
    /// Follow each write with WAITAOF for the primary and this many replicas (Redis 7.2 or later)
    #[arg(long, value_name = "N", conflicts_with = "wait")]
    pub(crate) wait_aof: Option<u8>,
    /// Use serializable reads, which one member serves locally (etcd only)
    #[arg(long)]
    pub(crate) serializable: bool,
    /// Do not write the keys first
    #[arg(long)]
    pub(crate) no_fill: bool,
    /// Also report the CPU time and memory of these local server processes (Linux only)
    #[arg(long, value_name = "PID", value_delimiter = ',')]
    pub(crate) pids: Vec<u32>,
    /// Write an HTML report with charts
    #[arg(long, value_name = "FILE")]
    pub(crate) html: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) shared: Shared,
}

const MAX_KEYS: u64 = 100_000_000;
const MAX_CONNECTIONS: i64 = 10_000;
const MAX_PIPELINE: i64 = 1_024;
const MAX_VALUE_SIZE: i64 = proto::limits::MAX_LARGE_VALUE_BYTES as i64;

// The options of every scenario.
#[derive(Debug, Args)]
pub(crate) struct Shared {
    /// The size of each value
    #[arg(long, value_name = "BYTES", default_value_t = 100, value_parser = clap::value_parser!(u32).range(16..=MAX_VALUE_SIZE))]
    pub(crate) value_size: u32,
    /// Print one line of JSON
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Scenario {
    /// Measure how long writes pause after a fault, and verify them (exit 6 if any is lost)
    Failover(Failover),
    /// Measure the read and write latency of each consistency level at one node
    Levels(Levels),
    /// Offer more load than the store can serve, and measure the effect on another client
    Overload(Overload),
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("fault").required(true))]
pub(crate) struct Failover {
    /// The fault: kill this local process with SIGKILL
    #[arg(long, value_name = "PID", group = "fault", value_parser = clap::value_parser!(i32).range(2..))]
    pub(crate) kill_pid: Option<i32>,
    /// The fault: start this shell command in the background
    #[arg(long, value_name = "COMMAND", group = "fault")]
    pub(crate) run: Option<String>,
    /// The time from the start to the fault
    #[arg(long, value_name = "TIME", default_value = "4s", value_parser = milliseconds)]
    pub(crate) fault_after: Duration,
    /// How long to write, including the time before the fault
    #[arg(long = "for", value_name = "TIME", default_value = "12s", value_parser = milliseconds)]
    pub(crate) duration: Duration,
    /// The number of writers, each with one connection
    #[arg(long, short = 'c', value_name = "N", default_value_t = 8, value_parser = clap::value_parser!(u32).range(1..=MAX_CONNECTIONS))]
    pub(crate) connections: u32,
    /// How long a writer waits for a reply before it tries the next node
    #[arg(long, value_name = "TIME", default_value = "250ms", value_parser = milliseconds)]
    pub(crate) request_timeout: Duration,
    /// Keep each writer at its first node, and report the pause per node
    #[arg(long)]
    pub(crate) pinned: bool,
    /// The store to measure
    #[arg(long, value_enum, default_value = "quartet")]
    pub(crate) store: Store,
    #[command(flatten)]
    pub(crate) shared: Shared,
}

#[derive(Debug, Args)]
pub(crate) struct Levels {
    /// How long to measure; the last round over all levels always completes
    #[arg(long = "for", value_name = "TIME", default_value = "10s", value_parser = milliseconds)]
    pub(crate) duration: Duration,
    /// The number of keys led by the node, and the number led by other nodes
    #[arg(long, value_name = "N", default_value_t = 2_000, value_parser = clap::value_parser!(u64).range(1..=MAX_KEYS))]
    pub(crate) keys: u64,
    #[command(flatten)]
    pub(crate) shared: Shared,
}

#[derive(Debug, Args)]
pub(crate) struct Overload {
    /// The offered load, as a multiple of the measured capacity
    #[arg(long, value_name = "X", default_value = "2", value_parser = factor)]
    pub(crate) factor: f64,
    /// Send reads instead of writes
    #[arg(long)]
    pub(crate) reads: bool,
    /// The duration of each phase: idle, capacity and overload
    #[arg(long = "for", value_name = "TIME", default_value = "5s", value_parser = milliseconds)]
    pub(crate) duration: Duration,
    /// The number of distinct keys
    #[arg(long, value_name = "N", default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..=MAX_KEYS))]
    pub(crate) keys: u64,
    /// The number of connections
    #[arg(long, short = 'c', value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=MAX_CONNECTIONS))]
    pub(crate) connections: u32,
    /// Requests in flight per connection while the capacity is measured
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=MAX_PIPELINE))]
    pub(crate) pipeline: u32,
    /// Also report the memory of these local server processes (Linux only)
    #[arg(long, value_name = "PID", value_delimiter = ',')]
    pub(crate) pids: Vec<u32>,
    /// The store to measure
    #[arg(long, value_enum, default_value = "quartet")]
    pub(crate) store: Store,
    #[command(flatten)]
    pub(crate) shared: Shared,
}

fn level(text: &str) -> Result<Level, String> {
    Level::of(text.as_bytes())
        .ok_or_else(|| format!("expected one of {}", Level::ALL.map(Level::name).join(", ")))
}

fn hash_tag(text: &str) -> Result<String, String> {
    if text.is_empty() || text.contains(['{', '}']) {
        return Err("expected a non-empty hash tag without braces".to_owned());
    }
    Ok(text.to_owned())
}

fn factor(text: &str) -> Result<f64, String> {
    let factor = text.parse().ok().filter(|factor: &f64| (0.1..=100.0).contains(factor));
    factor.ok_or_else(|| "expected a number from 0.1 to 100".to_owned())
}
