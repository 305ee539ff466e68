//! The commands and their options. `--help`, completions and man pages all come from this table.
//!
//! The module of each command does its work; [`run`](crate::run) also has its arguments. `examples`
//! has the text below the options.

mod bench;
pub(crate) mod config_file;
mod examples;
mod sources;
mod members;
mod usage;

use crate::connect::access::{Access, ConsistencyOptions, DurabilityOptions};
use crate::terminal::exit;
use crate::import::Import;
use crate::run::Run;
use crate::terminal::values::{bytes, delay, level_port, milliseconds, seconds};
use clap::error::{ContextKind, ContextValue};
use clap::{Args, CommandFactory, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;
use client::Session;
use metadata::Address;
use proto::level::Ladder;
use proto::limits::{MAX_REPLICAS, MAX_SHARDS};
use std::ffi::OsString;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

pub(crate) use bench::{Bench, Keys as BenchKeys, Load as BenchLoad, Store as BenchStore};
pub(crate) use members::{SafetyChecks, Drain, Leave, Plan, Recover, Settings};

/// Quartet: a sharded, Raft-replicated key-value store with per-request consistency levels,
/// compatible with Redis clients
#[derive(Debug, Parser)]
#[command(name = "quartet", version = env!("QUARTET_VERSION"), after_help = exit::TABLE, max_term_width = 110)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// Command names from other tools, and their equivalents here. clap itself suggests corrections for
/// typos.
const OTHER_NAMES: [(&str, &str); 14] = [
    ("rm", "del"),
    ("unset", "del"),
    ("read", "get"),
    ("cat", "get"),
    ("write", "put"),
    ("ls", "keys"),
    ("list", "keys"),
    ("scan", "keys"),
    ("dump", "export"),
    ("benchmark", "bench"),
    ("load", "import"),
    ("up", "dev"),
    ("stop", "dev --stop"),
    ("down", "dev --stop"),
];

/// Parses the process's arguments. Prints help or a usage error and exits if needed; a usage error
/// exits with 2.
pub(crate) fn parse() -> Arguments {
    let command_line = sources::all(std::env::args_os().collect(), |name| std::env::var_os(name));
    let command_line = command_line.unwrap_or_else(|why| usage::invalid(Arguments::command(), &why).exit());
    let mut arguments: Arguments = usage::parse(&command_line.words).unwrap_or_else(|error| with_tip(error).exit());
    if let Command::Start(start) = &mut arguments.command {
        start.sources = command_line.sources;
    }
    arguments
}

/// Suggests the equivalent command if the user typed another tool's name for it.
fn with_tip(mut error: clap::Error) -> clap::Error {
    if let Some(ContextValue::String(args)) = error.get(ContextKind::InvalidSubcommand)
        && let Some((_, expected)) = OTHER_NAMES.iter().find(|(other, _)| other == args)
    {
        let expected = ContextValue::Strings(vec![(*expected).to_owned()]);
        error.insert(ContextKind::SuggestedSubcommand, expected);
    }
    error
}

#[derive(Debug, Subcommand)]
#[allow(clippy::large_enum_variant)] // one value per process
pub(crate) enum Command {
    /// Run one node
    #[command(after_help = examples::START)]
    Start(Start),
    /// Run a local development cluster
    #[command(after_help = examples::DEV)]
    Dev(Dev),
    /// Print the value of one or more keys (exit 1 if a key is not found)
    #[command(after_help = examples::GET)]
    Get(Get),
    /// Set the value of a key
    #[command(visible_alias = "set", after_help = examples::PUT)]
    Put(Put),
    /// Delete keys (exit 1 if a key is not found)
    Del(Del),
    /// List keys, optionally by prefix or pattern
    #[command(after_help = examples::KEYS)]
    Keys(Keys),
    /// Compare and set: write a key only if it has the expected value (exit 3 if not)
    #[command(after_help = examples::CAS)]
    Cas(Cas),
    /// Increment the integer value of a key and print the result
    Incr(Incr),
    /// Append to a key's value and print the new length in bytes
    Append(Append),
    /// Show a key's superseded writes from the conflict log
    #[command(after_help = examples::CONFLICTS)]
    Conflicts(Conflicts),
    /// Export keys and values as JSON lines
    #[command(after_help = examples::EXPORT)]
    Export(Export),
    /// Import keys from an export, an RDB file, an AOF, or a running Redis or Valkey server
    #[command(after_help = examples::IMPORT)]
    Import(Import),
    /// Write a point-in-time backup of a running cluster to a directory or S3
    #[command(after_help = examples::BACKUP)]
    Backup(Backup),
    /// Create the data directory of a new cluster from a backup
    #[command(after_help = examples::RESTORE)]
    Restore(Restore),
    /// Run files of requests concurrently, with a consistency level per request
    #[command(after_help = examples::RUN)]
    Run(Run),
    /// Use an example shopping cart at the causal level
    #[command(after_help = examples::CART)]
    Cart(Cart),
    /// Run a demonstration on a temporary cluster
    Demo(Demo),
    /// Show nodes, links, shards and leaders
    Status(Status),
    /// Measure how fast a cluster answers, or a Redis or etcd beside it
    #[command(after_help = examples::BENCH)]
    Bench(Bench),
    /// Wait until the cluster is ready (exit 5 on timeout)
    #[command(after_help = examples::WAIT)]
    Wait(Wait),
    /// Show a key's slot, shard, leader and replicas
    Where(Where),
    /// Inject or heal link faults and node pauses (requires --allow-faults)
    #[command(after_help = examples::FAULT)]
    Fault(Fault),
    /// Move all replicas off a node, for example before maintenance
    #[command(after_help = examples::DRAIN)]
    Drain(Drain),
    /// Drain a node and remove it from the cluster permanently
    #[command(visible_alias = "remove", after_help = examples::LEAVE)]
    Leave(Leave),
    /// Force recovery after permanent quorum loss (can lose acknowledged writes)
    #[command(after_help = examples::RECOVER)]
    Recover(Recover),
    /// Show, pause or resume replica moves
    Plan(Plan),
    /// Show or change cluster settings
    #[command(after_help = examples::SETTINGS)]
    Settings(Settings),
    /// Run health checks and suggest fixes (exit 3 if a problem is found)
    Doctor(Doctor),
    /// Record the messages and events of all nodes as a ShiViz log
    #[command(after_help = examples::TRACE)]
    Trace(Trace),
    /// Check a recorded history against a consistency level (exit 6 on a violation)
    Check(Check),
    /// Reset a stopped node's damaged data directory, to be rebuilt from other nodes
    #[command(after_help = examples::REBUILD)]
    Rebuild(Rebuild),
    /// Print a shell completion script
    #[command(after_help = examples::COMPLETIONS)]
    Completions(Completions),
    /// Print or install man pages
    #[command(after_help = examples::MAN)]
    Man(Man),
}

#[derive(Debug, Args)]
pub(crate) struct Completions {
    /// Shell to generate the script for
    pub(crate) shell: Shell,
}

#[derive(Debug, Args)]
pub(crate) struct Man {
    /// Command whose page to print [default: the main page]
    #[arg(conflicts_with = "to")]
    pub(crate) command: Option<String>,
    /// Write all pages to this directory, creating it if needed
    #[arg(long, value_name = "DIR")]
    pub(crate) to: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct Rebuild {
    /// Data directory of the node
    pub(crate) data: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct Start {
    /// Configuration file, with `name = value` lines or TOML. The command line overrides the file,
    /// and the file overrides environment variables
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Data directory; created if it does not exist
    #[arg(long, value_name = "DIR")]
    pub(crate) data: PathBuf,
    /// Host name or IP address to listen on
    #[arg(long, value_name = "HOST", default_value = "127.0.0.1")]
    pub(crate) listen: String,
    /// Host name or IP address that clients and other nodes use to reach this node [default: the
    /// listen address]
    #[arg(long, value_name = "HOST")]
    pub(crate) advertise: Option<String>,
    /// Address advertised to Redis clients, if a container or gateway remaps the port [default: the
    /// advertised host and --resp-port]
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) advertise_resp: Option<Address>,
    /// Address advertised to HTTP clients [default: the advertised host and --http-port]
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) advertise_http: Option<Address>,
    /// Address advertised to other nodes [default: the advertised host and --peer-port]
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) advertise_peer: Option<Address>,
    /// Port for the Redis protocol (RESP)
    #[arg(long, value_name = "PORT", default_value_t = 7001)]
    pub(crate) resp_port: u16,
    /// Additional RESP port whose connections default to this consistency level or ladder; can be
    /// repeated
    #[arg(long, value_name = "LADDER=PORT", value_parser = level_port)]
    pub(crate) level_port: Vec<(Ladder, u16)>,
    /// Port for HTTP
    #[arg(long, value_name = "PORT", default_value_t = 7101)]
    pub(crate) http_port: u16,
    /// Consistency level or ladder for HTTP requests that specify none; "linearizable;300ms,
    /// eventual" stays available without a quorum
    #[arg(long, value_name = "LADDER", default_value = "linearizable")]
    pub(crate) http_level: Ladder,
    /// Port for traffic between nodes
    #[arg(long, value_name = "PORT", default_value_t = 7201)]
    pub(crate) peer_port: u16,
    /// Peer addresses of members of the cluster to join, or of the initial members with
    /// --bootstrap-expect; may include this node
    #[arg(long, value_name = "HOST:PORT,…", value_delimiter = ',')]
    pub(crate) join: Vec<String>,
    /// Bootstrap a cluster once this many nodes have found each other, or join it if it exists
    /// [default: 1 without --join]
    #[arg(long, value_name = "N")]
    pub(crate) bootstrap_expect: Option<usize>,
    /// Replicas of each shard, limited by the number of nodes; applies at bootstrap, and `quartet
    /// settings` changes it later [default: 3]
    #[arg(long, value_name = "N")]
    pub(crate) replicas: Option<u32>,
    /// Number of shards; fixed at bootstrap [default: 32]
    #[arg(long, value_name = "N")]
    pub(crate) shards: Option<u32>,
    /// Number of worker threads, each with its own shards and clients; can change between restarts
    /// [default: CPUs minus one, at most one per shard]
    #[arg(long, value_name = "N", env = "QUARTET_CORES")]
    pub(crate) cores: Option<u8>,
    /// Failure domain of this node, such as a machine, rack or building; a shard's replicas are
    /// spread across zones
    #[arg(long, value_name = "NAME")]
    pub(crate) zone: Option<String>,
    /// Reject writes that would grow the data beyond this size, such as 512m or 2Gi [default: no
    /// limit]
    #[arg(long, value_name = "BYTES", value_parser = bytes)]
    pub(crate) memory_limit: Option<u64>,
    /// Maximum work of one script, in units of one Lua instruction
    #[arg(long, value_name = "UNITS", default_value_t = proto::limits::DEFAULT_SCRIPT_BUDGET)]
    pub(crate) script_budget: u64,
    /// File whose first line is the client password [default: the password in $QUARTET_REQUIREPASS]
    #[arg(long, value_name = "FILE")]
    pub(crate) requirepass_file: Option<PathBuf>,
    /// File whose first line is the secret that authenticates nodes to each other [default: the
    /// secret in $QUARTET_CLUSTER_SECRET]
    #[arg(long, value_name = "FILE")]
    pub(crate) cluster_secret_file: Option<PathBuf>,
    /// After SIGTERM, keep serving for this long while /readyz returns 503, so that load balancers
    /// can react
    #[arg(long, value_name = "TIME", default_value = "0s", value_parser = delay)]
    pub(crate) stop_delay: Duration,
    /// If this node has already left its cluster, wait without serving instead of exiting with 2
    #[arg(long)]
    pub(crate) wait_if_left: bool,
    /// Allow any client to cut this node's links and pause it (`quartet fault`); for testing only
    #[arg(long)]
    pub(crate) allow_faults: bool,
    /// Exit when the parent process, which must have this ID, exits (set by `dev`)
    #[arg(long, value_name = "PID", hide = true)]
    pub(crate) exit_with_parent: Option<u32>,
    #[arg(skip)]
    pub(crate) sources: sources::Sources,
}

#[derive(Debug, Args)]
pub(crate) struct Dev {
    /// Number of nodes [default: 3, or that of the existing cluster]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=10))]
    pub(crate) nodes: Option<u64>,
    /// Directory for the cluster's data; created if it does not exist
    #[arg(long, value_name = "DIR", default_value = "./quartet-dev")]
    pub(crate) data: PathBuf,
    /// RESP port of the first node [default: 7001, or that of the existing cluster]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..=65_000))]
    pub(crate) port: Option<u16>,
    /// Number of shards of a new cluster [default: 32]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(MAX_SHARDS)))]
    pub(crate) shards: Option<u32>,
    /// Replicas of each shard of a new cluster [default: 3]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=MAX_REPLICAS as i64))]
    pub(crate) replicas: Option<u32>,
    /// Consistency level or ladder for HTTP requests that specify none, such as
    /// "linearizable;300ms, eventual" [default: linearizable]
    #[arg(long, value_name = "LADDER")]
    pub(crate) http_level: Option<Ladder>,
    /// Maximum work of one script, in units of one Lua instruction [default: as for `start`]
    #[arg(long, value_name = "UNITS", value_parser = clap::value_parser!(u64).range(proto::limits::MIN_SCRIPT_BUDGET..=proto::limits::MAX_SCRIPT_BUDGET))]
    pub(crate) script_budget: Option<u64>,
    /// Run the cluster in the background, and return when it is ready
    #[arg(short, long, conflicts_with = "stop")]
    pub(crate) detach: bool,
    /// Stop the cluster that is running in the --data directory
    #[arg(long)]
    pub(crate) stop: bool,
    /// Run as the background process of --detach
    #[arg(long, hide = true)]
    pub(crate) background: bool,
    /// Print the cluster's nodes and addresses as one line of JSON when it is ready
    #[arg(long)]
    pub(crate) json: bool,
    /// Write node logs to stderr instead of files
    #[arg(long)]
    pub(crate) verbose: bool,
    /// File whose first line is the client password [default: the password in $QUARTET_REQUIREPASS]
    #[arg(long, value_name = "FILE")]
    pub(crate) requirepass_file: Option<PathBuf>,
    /// File whose first line is the secret that authenticates nodes to each other [default: the
    /// secret in $QUARTET_CLUSTER_SECRET]
    #[arg(long, value_name = "FILE")]
    pub(crate) cluster_secret_file: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct Get {
    /// Keys to read. One key prints its raw value; several print one line each: key, tab, value
    #[arg(required = true, value_name = "KEY")]
    pub(crate) keys: Vec<OsString>,
    /// Treat each KEY as a prefix
    #[arg(long)]
    pub(crate) prefix: bool,
    /// With several keys, end each key and value with a NUL instead of a tab and newline
    #[arg(short = '0', long)]
    pub(crate) null: bool,
    #[command(flatten)]
    pub(crate) consistency: ConsistencyOptions,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Put {
    /// Key to write
    pub(crate) key: OsString,
    /// Value to write; `-` reads it from stdin
    #[arg(allow_negative_numbers = true)]
    pub(crate) value: OsString,
    /// Time to live, such as 10s, 5m, 2h or 7d; a bare number is seconds
    #[arg(long, value_name = "TIME", value_parser = seconds)]
    pub(crate) ttl: Option<Duration>,
    #[command(flatten)]
    pub(crate) consistency: ConsistencyOptions,
    #[command(flatten)]
    pub(crate) durability: DurabilityOptions,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Del {
    /// Keys to delete
    #[arg(required = true, value_name = "KEY")]
    pub(crate) keys: Vec<OsString>,
    /// Treat each KEY as a prefix
    #[arg(long)]
    pub(crate) prefix: bool,
    #[command(flatten)]
    pub(crate) consistency: ConsistencyOptions,
    #[command(flatten)]
    pub(crate) durability: DurabilityOptions,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Keys {
    /// Key prefix, or a glob pattern if it contains *, ? or [
    #[arg(value_name = "PREFIX|PATTERN")]
    pub(crate) wanted: Option<OsString>,
    /// End each key with a NUL instead of a newline
    #[arg(short = '0', long)]
    pub(crate) null: bool,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
#[command(
    override_usage = "quartet cas [OPTIONS] KEY OLD NEW\n       quartet cas [OPTIONS] --absent KEY NEW"
)]
pub(crate) struct Cas {
    /// Key to write
    pub(crate) key: OsString,
    /// Expected value; with --absent, the value to write
    #[arg(value_name = "OLD", allow_negative_numbers = true)]
    pub(crate) first: OsString,
    /// Value to write
    #[arg(value_name = "NEW", allow_negative_numbers = true)]
    pub(crate) second: Option<OsString>,
    /// Write only if the key does not exist
    #[arg(long)]
    pub(crate) absent: bool,
    #[command(flatten)]
    pub(crate) consistency: ConsistencyOptions,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Incr {
    /// Key to increment
    pub(crate) key: OsString,
    /// Amount to add; may be negative
    #[arg(default_value_t = 1, allow_negative_numbers = true)]
    pub(crate) by: i64,
    #[command(flatten)]
    pub(crate) consistency: ConsistencyOptions,
    #[command(flatten)]
    pub(crate) durability: DurabilityOptions,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Append {
    /// Key to append to
    pub(crate) key: OsString,
    /// Value to append; `-` reads it from stdin
    #[arg(allow_negative_numbers = true)]
    pub(crate) value: OsString,
    #[command(flatten)]
    pub(crate) consistency: ConsistencyOptions,
    #[command(flatten)]
    pub(crate) durability: DurabilityOptions,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Conflicts {
    /// Key whose conflicts to show
    pub(crate) key: OsString,
    /// Print one JSON object, as GET /conflicts/KEY returns it
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) consistency: ConsistencyOptions,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Export {
    /// Export only keys with these prefixes [default: all keys]
    #[arg(value_name = "PREFIX")]
    pub(crate) prefixes: Vec<OsString>,
    /// Export only this database [default: all]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(0..=15))]
    pub(crate) db: Option<u8>,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Backup {
    /// Directory or s3://BUCKET/PREFIX; each backup gets a subdirectory named after its time
    #[arg(value_name = "TO")]
    pub(crate) location: PathBuf,
    /// Verify the newest backup instead of creating one (exit 3 if it is damaged)
    #[arg(long)]
    pub(crate) verify: bool,
    /// After the backup, delete all but the newest N backups of this cluster
    #[arg(long, value_name = "N")]
    pub(crate) keep: Option<NonZeroUsize>,
    /// Limit reads to this many bytes per second, such as 512k or 50m
    #[arg(long, value_name = "BYTES", value_parser = bytes)]
    pub(crate) rate: Option<u64>,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Restore {
    /// A backup, or a directory or s3://BUCKET/PREFIX from which the newest backup is used
    #[arg(value_name = "FROM")]
    pub(crate) location: PathBuf,
    /// Data directory to create; an existing one must be empty, and keeps its owner and mode
    #[arg(long, value_name = "DIR")]
    pub(crate) data: PathBuf,
    /// Number of shards [default: as in the backup]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(MAX_SHARDS)))]
    pub(crate) shards: Option<u32>,
    /// Replicas of each shard [default: as in the backup]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=proto::limits::MAX_REPLICAS as i64))]
    pub(crate) replicas: Option<u32>,
}

#[derive(Debug, Args)]
pub(crate) struct Cart {
    /// login NAME, put ITEM, remove ITEM, get, finalize or logout [default: read commands from
    /// stdin]
    #[arg(value_name = "COMMAND")]
    pub(crate) words: Vec<String>,
    /// With login, store the cart as a list instead of a set
    #[arg(long)]
    pub(crate) list: bool,
    /// Merge the session with this token into the saved session
    #[arg(long, value_name = "TOKEN")]
    pub(crate) session: Option<Session>,
    /// File that stores the login and the session between calls
    #[arg(long, value_name = "FILE", default_value = "./quartet-dev/cart.json")]
    pub(crate) state: PathBuf,
    #[command(flatten)]
    pub(crate) durability: DurabilityOptions,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Demo {
    #[command(subcommand)]
    pub(crate) what: Demonstration,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Demonstration {
    /// Isolate a node, show how each level behaves on both sides, then heal and show the result
    Levels(Levels),
}

#[derive(Debug, Args)]
pub(crate) struct Levels {
    /// RESP port of the first node [default: a free port from 10000 up]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..=65_000))]
    pub(crate) port: Option<u16>,
}

#[derive(Debug, Args)]
pub(crate) struct Status {
    /// Print the node's status as JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Show every shard, and the nodes' peer addresses
    #[arg(long)]
    pub(crate) shards: bool,
    /// Refresh every second until Ctrl-C
    #[arg(long)]
    pub(crate) watch: bool,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Wait {
    /// Also wait until all tentative writes are resolved and all replicas have caught up
    #[arg(long)]
    pub(crate) settled: bool,
    /// RESP addresses of one or more nodes, separated by commas [default: $QUARTET_AT, or
    /// 127.0.0.1:7001]
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    pub(crate) at: Vec<String>,
    /// Timeout, such as 30s; a bare number is milliseconds
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = milliseconds)]
    pub(crate) deadline: Duration,
    /// File whose first line is the password [default: the password in $QUARTET_REQUIREPASS]
    #[arg(long, value_name = "FILE")]
    pub(crate) requirepass_file: Option<PathBuf>,
}

impl Wait {
    /// The connection options. They are declared separately for their longer default deadline.
    pub(crate) fn access(&self) -> Access {
        let Wait { at, deadline, requirepass_file, .. } = self;
        Access { at: at.clone(), deadline: *deadline, requirepass_file: requirepass_file.clone() }
    }
}

#[derive(Debug, Args)]
pub(crate) struct Where {
    /// Key to locate
    pub(crate) key: OsString,
    /// Print the node's reply as JSON
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) access: Access,
}

/// The actions of `fault`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum FaultAction {
    /// List the active faults
    List,
    /// Cut a link in both directions
    Cut,
    /// Drop messages from the first node to the second
    Oneway,
    /// Cut all links of a node
    Isolate,
    /// Add latency in each direction to one link or all links
    Delay,
    /// Remove the faults of one link, or all faults
    Heal,
    /// Pause a node for a limited time
    Pause,
}

#[derive(Debug, Args)]
#[command(override_usage = "quartet fault [list] [OPTIONS]
       quartet fault cut|oneway A B [OPTIONS]
       quartet fault isolate A [OPTIONS]
       quartet fault delay MS [A B] [OPTIONS]
       quartet fault pause A [--for TIME] [OPTIONS]
       quartet fault heal [A B] [OPTIONS]")]
pub(crate) struct Fault {
    /// Action to perform [default: list]
    #[arg(value_enum)]
    pub(crate) action: Option<FaultAction>,
    /// Node IDs; for delay, preceded by the latency in milliseconds
    #[arg(value_name = "NODE")]
    pub(crate) numbers: Vec<u64>,
    /// Duration of a pause, such as 500ms or 5s; at most 60s [default: 10s]
    #[arg(long = "for", value_name = "TIME")]
    pub(crate) span: Option<String>,
    /// Print the node's reply as JSON
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Trace {
    /// Duration of the trace, such as 500ms or 5s; at most 9 minutes
    #[arg(long = "for", value_name = "TIME", default_value = "5s", value_parser = milliseconds)]
    pub(crate) span: Duration,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Doctor {
    /// Print the findings as JSON, as GET /admin/doctor returns them
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Check {
    /// History file with one JSON object per line (docs/reference/history-format.md); `-` reads
    /// stdin
    pub(crate) file: PathBuf,
    /// Level to check; `all` checks every level that the operations use
    #[arg(long, default_value = "all", value_parser = ["all", "linearizable", "sequential", "causal", "eventual"])]
    pub(crate) level: String,
    /// On a violation, write the minimal counterexample to this SVG file
    #[arg(long, value_name = "FILE")]
    pub(crate) svg: Option<PathBuf>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn clap_definitions_are_valid() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn parses_consistency_options() {
        let args = |words: &[&str]| {
            let all = ["quartet", "get", "k"].iter().chain(words);
            Arguments::try_parse_from(all).map_err(|error| error.to_string())
        };
        let arguments = args(&[
            "--consistency",
            "linearizable;50ms, sequential",
            "--max-staleness",
            "2s",
            "--session",
            "abc",
        ]);
        let Command::Get(get) = arguments.unwrap().command else { panic!("another command") };
        assert_eq!(get.consistency.ladder.to_string(), "linearizable;50ms, sequential");
        assert_eq!(get.consistency.max_staleness, Some(Duration::from_secs(2)));
        assert_eq!(get.consistency.session.unwrap().to_string(), "abc");
        assert!(args(&["--consistency", "strong"]).unwrap_err().contains("unknown consistency level"));
        assert!(args(&["--max-staleness", "0ms"]).unwrap_err().contains("500ms"));
        assert!(args(&["--session", "a b"]).unwrap_err().contains("no session token"));
    }

    #[test]
    fn acks_is_a_node_count_for_commands_with_tentative_writes() {
        let args = |words: &str| {
            let all = ["quartet"].into_iter().chain(words.split(' '));
            Arguments::try_parse_from(all).map_err(|error| error.to_string())
        };
        let Ok(Command::Put(put)) = args("put k v --acks 2").map(|args| args.command) else {
            panic!("no put")
        };
        assert_eq!(put.durability.acks, Some(2));
        let Ok(Command::Cart(cart)) = args("cart --acks 3 get").map(|args| args.command) else {
            panic!("no cart")
        };
        assert_eq!(cart.durability.acks, Some(3));
        for bad in ["0", "8", "-1", "two", "2.5", "256"] {
            let why = args(&format!("incr k --acks={bad}")).unwrap_err();
            assert!(why.contains("--acks") && why.contains(bad), "{why}");
        }
        assert!(args("put k v --acks 8").unwrap_err().contains("1..=7"));
        for none in ["get k", "cas k a b", "conflicts k"] {
            assert!(args(&format!("{none} --acks 2")).is_err(), "{none} makes no tentative writes");
        }
    }

    #[test]
    fn options_may_follow_values() {
        let arguments =
            Arguments::try_parse_from(["quartet", "cas", "k", "old", "new", "--at", "h:1"]).unwrap();
        let Command::Cas(cas) = arguments.command else { panic!("another command") };
        assert_eq!((cas.first, cas.second, &*cas.access.at[0]), ("old".into(), Some("new".into()), "h:1"));
        let arguments = Arguments::try_parse_from(["quartet", "put", "k", "--ttl", "5", "-"]).unwrap();
        let Command::Put(put) = arguments.command else { panic!("another command") };
        assert_eq!(put.ttl, Some(Duration::from_secs(5)));
    }

    #[test]
    fn fault_accepts_options_in_any_position() {
        let arguments =
            Arguments::try_parse_from(["quartet", "fault", "--at", "h:1", "pause", "2", "--for", "5s"]);
        let Command::Fault(fault) = arguments.unwrap().command else { panic!("another command") };
        assert_eq!(
            (fault.action, &*fault.numbers, fault.span.as_deref()),
            (Some(FaultAction::Pause), &[2][..], Some("5s"))
        );
        assert!(Arguments::try_parse_from(["quartet", "fault", "sever", "1", "2"]).is_err());
        assert!(Arguments::try_parse_from(["quartet", "fault", "cut", "1", "two"]).is_err());
    }

    #[test]
    fn command_names_of_other_tools_get_a_suggestion() {
        let error_text = |words: &[&str]| {
            let error = Arguments::try_parse_from(["quartet"].iter().chain(words)).unwrap_err();
            with_tip(error).to_string()
        };
        assert!(error_text(&["rm", "k"]).contains("'del'"), "{}", error_text(&["rm", "k"]));
        assert!(error_text(&["ls"]).contains("'keys'"));
        assert!(error_text(&["gett", "k"]).contains("'get'"), "clap's own");
        let set = Arguments::try_parse_from(["quartet", "set", "a", "b"]).unwrap();
        assert!(matches!(set.command, Command::Put(_)), "`set` is an alias of `put`");
    }

    #[test]
    fn negative_numbers_are_not_options() {
        let arguments = Arguments::try_parse_from(["quartet", "incr", "k", "-5"]).unwrap();
        assert!(matches!(arguments.command, Command::Incr(Incr { by: -5, .. })));
    }
}
