//! The arguments of `bench`: what load, on whom, and what to tell of it. What they mean is in
//! `crate::bench`.

use crate::connect::access::Access;
use crate::terminal::values::milliseconds;
use clap::{Args, ValueEnum};
use proto::level::Level;
use std::path::PathBuf;
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Store {
    /// Every node of the cluster
    Quartet,
    /// Redis, Valkey and their kin, at the addresses of --at
    Redis,
    /// etcd, at the addresses of --at
    Etcd,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Load {
    /// Writes
    Put,
    /// Reads
    Get,
    /// Half reads, half writes
    Mixed,
    /// YCSB A: half reads, half writes
    A,
    /// YCSB B: 95 % reads
    B,
    /// YCSB C: reads
    C,
    /// YCSB D: 95 % reads of the newest keys, 5 % new ones
    D,
    /// YCSB E: 95 % reads of up to 100 keys in a row, 5 % new keys
    E,
    /// YCSB F: half reads, half writes that first read
    F,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Keys {
    /// Each as often as the others
    Uniform,
    /// A few very often
    Zipfian,
}

#[derive(Debug, Args)]
pub(crate) struct Bench {
    /// What to do
    #[arg(long, value_enum, default_value = "mixed")]
    pub(crate) load: Load,
    /// Which keys come how often [default: zipfian for a to f, else uniform]
    #[arg(long, value_enum)]
    pub(crate) distribution: Option<Keys>,
    /// Different keys
    #[arg(long, value_name = "N", default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..=100_000_000))]
    pub(crate) keys: u64,
    /// Bytes of a value
    #[arg(long, value_name = "BYTES", default_value_t = 100, value_parser = clap::value_parser!(u32).range(16..=60_000))]
    pub(crate) value_size: u32,
    /// Connections
    #[arg(long, short = 'c', value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub(crate) connections: u32,
    /// Requests on their way on each connection
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1_024))]
    pub(crate) pipeline: u32,
    /// How long to measure: 10s, 500ms
    #[arg(long = "for", value_name = "TIME", default_value = "10s", value_parser = milliseconds)]
    pub(crate) span: Duration,
    /// So many requests a second, instead of as many as are answered
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) rate: Option<u32>,
    /// The level of each request, of Quartet
    #[arg(long, value_name = "LEVEL", default_value = "linearizable", value_parser = level)]
    pub(crate) consistency: Level,
    /// Who is measured
    #[arg(long, value_enum, default_value = "quartet")]
    pub(crate) store: Store,
    /// Ask each node only for keys that it leads, as a cluster client does
    #[arg(long)]
    pub(crate) follow_slots: bool,
    /// Send WAIT for so many replicas behind each write
    #[arg(long, value_name = "N")]
    pub(crate) wait: Option<u8>,
    /// The keys are there already
    #[arg(long)]
    pub(crate) no_fill: bool,
    /// Print one line of JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Write a page with the figures and curves
    #[arg(long, value_name = "FILE")]
    pub(crate) html: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) access: Access,
}

fn level(text: &str) -> Result<Level, String> {
    Level::of(text.as_bytes()).ok_or_else(|| format!("levels are {}", Level::ALL.map(Level::name).join(", ")))
}
