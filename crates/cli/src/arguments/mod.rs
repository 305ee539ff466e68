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

use crate::connect::access::{Access, Promise, Safety};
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
pub(crate) use members::{Checks, Drain, Leave, Plan, Recover, Settings};

/// Quartet: a distributed key-value store, replicated, with a consistency level for every request,
/// for any Redis client.
#[derive(Debug, Parser)]
#[command(name = "quartet", version = env!("QUARTET_VERSION"), after_help = exit::TABLE, max_term_width = 110)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// What other tools call a command, and what it is called here. Letters that are nearly right get a
/// tip without this.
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

/// The process's arguments. Help and usage errors are printed here, and end the process, the latter
/// with 2.
pub(crate) fn parse() -> Arguments {
    let given = sources::all(std::env::args_os().collect(), |name| std::env::var_os(name));
    let given = given.unwrap_or_else(|why| usage::invalid(Arguments::command(), &why).exit());
    let mut arguments: Arguments = usage::parse(&given.words).unwrap_or_else(|error| with_tip(error).exit());
    if let Command::Start(start) = &mut arguments.command {
        start.sources = given.sources;
    }
    arguments
}

/// Names the command that was meant, if what was said is another tool's word for it.
fn with_tip(mut error: clap::Error) -> clap::Error {
    if let Some(ContextValue::String(said)) = error.get(ContextKind::InvalidSubcommand)
        && let Some((_, meant)) = OTHER_NAMES.iter().find(|(other, _)| other == said)
    {
        let meant = ContextValue::Strings(vec![(*meant).to_owned()]);
        error.insert(ContextKind::SuggestedSubcommand, meant);
    }
    error
}

#[derive(Debug, Subcommand)]
#[allow(clippy::large_enum_variant)] // there is one in a process
pub(crate) enum Command {
    /// Run one node
    #[command(after_help = examples::START)]
    Start(Start),
    /// Run a cluster of node processes on this machine
    #[command(after_help = examples::DEV)]
    Dev(Dev),
    /// Print a key's value, or those of several (exit 1 if one is absent)
    #[command(after_help = examples::GET)]
    Get(Get),
    /// Write a key
    #[command(visible_alias = "set", after_help = examples::PUT)]
    Put(Put),
    /// Delete keys (exit 1 if one was absent)
    Del(Del),
    /// List keys: all, those with a prefix, or those that match a pattern
    #[command(after_help = examples::KEYS)]
    Keys(Keys),
    /// Write a key only if it holds a certain value (exit 3 if not)
    #[command(after_help = examples::CAS)]
    Cas(Cas),
    /// Add to the number that a key holds, and print the new one
    Incr(Incr),
    /// Append to a key's value, and print the new length in bytes
    Append(Append),
    /// Show the writes of a key that were superseded, and by what
    #[command(after_help = examples::CONFLICTS)]
    Conflicts(Conflicts),
    /// Print keys with their values as JSON lines: all, or those with a prefix
    #[command(after_help = examples::EXPORT)]
    Export(Export),
    /// Write keys from an export, an RDB file, an AOF, or a running Redis or Valkey
    #[command(after_help = examples::IMPORT)]
    Import(Import),
    /// Write the state of the whole cluster as of one time into a folder, while it serves
    #[command(after_help = examples::BACKUP)]
    Backup(Backup),
    /// Make the data folder of a new cluster from a backup
    #[command(after_help = examples::RESTORE)]
    Restore(Restore),
    /// Send batches of requests, each at its level, all files at once (exit 0 if all went well)
    #[command(after_help = examples::RUN)]
    Run(Run),
    /// Keep a shopping cart at causal level: login, put, remove, get, finalize, logout
    #[command(after_help = examples::CART)]
    Cart(Cart),
    /// Show on a cluster of its own what Quartet does
    Demo(Demo),
    /// Show nodes, links, shards and leaders
    Status(Status),
    /// Measure how fast a cluster answers, or a Redis or etcd beside it
    #[command(after_help = examples::BENCH)]
    Bench(Bench),
    /// Wait until the cluster serves (exit 5 if it does not in time)
    #[command(after_help = examples::WAIT)]
    Wait(Wait),
    /// Show where a key lives: slot, shard, leader and replicas
    Where(Where),
    /// Cut or slow links between nodes, halt a node, heal: on nodes that were started with
    /// --allow-faults
    #[command(after_help = examples::FAULT)]
    Fault(Fault),
    /// Let a node hand its replicas to others, as before a repair (`leave` does that too)
    #[command(after_help = examples::DRAIN)]
    Drain(Drain),
    /// Let a node leave the cluster for good
    #[command(visible_alias = "remove", after_help = examples::LEAVE)]
    Leave(Leave),
    /// Go on without nodes that are lost for good, although a majority of copies is lost with them
    #[command(after_help = examples::RECOVER)]
    Recover(Recover),
    /// Show which shards change their nodes, and why; pause that, or let it go on
    Plan(Plan),
    /// Show or change the number of replicas, and the time until a node counts as lost
    #[command(after_help = examples::SETTINGS)]
    Settings(Settings),
    /// Name what is wrong with the cluster, and what to do (exit 3 if something is)
    Doctor(Doctor),
    /// Record for a while what all nodes send and notice, as a log that ShiViz draws
    #[command(after_help = examples::TRACE)]
    Trace(Trace),
    /// Judge a recorded history against a consistency level (exit 6 if it breaks it)
    Check(Check),
    /// Empty the damaged data folder of a node that does not run, so that the next start fills it
    /// from the other nodes
    #[command(after_help = examples::REBUILD)]
    Rebuild(Rebuild),
    /// Print the script with which a shell completes this program's commands and options
    #[command(after_help = examples::COMPLETIONS)]
    Completions(Completions),
    /// Print a man page, or write them all
    #[command(after_help = examples::MAN)]
    Man(Man),
}

#[derive(Debug, Args)]
pub(crate) struct Completions {
    pub(crate) shell: Shell,
}

#[derive(Debug, Args)]
pub(crate) struct Man {
    /// The command that the page is about [default: the program]
    #[arg(conflicts_with = "to")]
    pub(crate) command: Option<String>,
    /// Write all pages into this folder; made if it is missing
    #[arg(long, value_name = "DIR")]
    pub(crate) to: Option<PathBuf>,
}

/// What is to be rebuilt.
#[derive(Debug, Args)]
pub(crate) struct Rebuild {
    /// The node's data folder
    pub(crate) data: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct Start {
    /// A file with these options, as `name = value` lines or TOML. The command line overrides the
    /// file, and the file overrides variables such as QUARTET_PEER_PORT
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// The folder of this node's data; made if it is missing
    #[arg(long, value_name = "DIR")]
    pub(crate) data: PathBuf,
    /// The address to listen on
    #[arg(long, value_name = "HOST", default_value = "127.0.0.1")]
    pub(crate) listen: String,
    /// The address that others reach this node at [default: the one it listens on]
    #[arg(long, value_name = "HOST")]
    pub(crate) advertise: Option<String>,
    /// The address that Redis clients reach this node at, where a container or a gateway changes
    /// the port [default: --advertise and the port listened on]
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) advertise_resp: Option<Address>,
    /// The same for HTTP clients
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) advertise_http: Option<Address>,
    /// The same for other nodes
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) advertise_peer: Option<Address>,
    /// The port for the Redis protocol
    #[arg(long, value_name = "PORT", default_value_t = 7001)]
    pub(crate) resp_port: u16,
    /// One more port for the Redis protocol, whose connections start with this level or ladder; may
    /// be given again
    #[arg(long, value_name = "LADDER=PORT", value_parser = level_port)]
    pub(crate) level_port: Vec<(Ladder, u16)>,
    /// The port for HTTP
    #[arg(long, value_name = "PORT", default_value_t = 7101)]
    pub(crate) http_port: u16,
    /// At which level, or ladder, an HTTP request is tried that names none: "linearizable;300ms,
    /// eventual" goes on without a majority
    #[arg(long, value_name = "LADDER", default_value = "linearizable")]
    pub(crate) http_level: Ladder,
    /// The port for peers
    #[arg(long, value_name = "PORT", default_value_t = 7201)]
    pub(crate) peer_port: u16,
    /// Peer addresses of some nodes: of the cluster to join, or with --bootstrap-expect of those to
    /// form one with; may name this node itself
    #[arg(long, value_name = "HOST:PORT,…", value_delimiter = ',')]
    pub(crate) join: Vec<String>,
    /// Bootstrap a cluster once this many nodes have found each other, or join it if it exists
    #[arg(long, value_name = "N")]
    pub(crate) bootstrap_expect: Option<usize>,
    /// Copies of each shard; chosen when the cluster forms, and kept [default: 3; fewer while there
    /// are fewer nodes]
    #[arg(long, value_name = "N")]
    pub(crate) replicas: Option<u32>,
    /// Shards; chosen when the cluster forms, and kept [default: 32]
    #[arg(long, value_name = "N")]
    pub(crate) shards: Option<u32>,
    /// Threads that serve, each with its own shards and clients; may differ from start to start
    /// [default: all processors but one]
    #[arg(long, value_name = "N", env = "QUARTET_CORES")]
    pub(crate) cores: Option<u8>,
    /// The machine, rack or building in which this node stands: copies of a shard go to different
    /// ones
    #[arg(long, value_name = "NAME")]
    pub(crate) zone: Option<String>,
    /// Refuse writes that grow the data beyond this size, such as 512m or 2Gi [default: no limit]
    #[arg(long, value_name = "BYTES", value_parser = bytes)]
    pub(crate) memory_limit: Option<u64>,
    /// The work that one script may do, in units of one Lua instruction
    #[arg(long, value_name = "UNITS", default_value_t = proto::limits::DEFAULT_SCRIPT_BUDGET)]
    pub(crate) script_budget: u64,
    /// A file whose first line is the password for clients [else: the environment's
    /// QUARTET_REQUIREPASS]
    #[arg(long, value_name = "FILE")]
    pub(crate) requirepass_file: Option<PathBuf>,
    /// A file whose first line is the secret that nodes prove to each other [else:
    /// QUARTET_CLUSTER_SECRET]
    #[arg(long, value_name = "FILE")]
    pub(crate) cluster_secret_file: Option<PathBuf>,
    /// After SIGTERM, keep serving for this long while /readyz answers 503, so that load balancers
    /// can react
    #[arg(long, value_name = "TIME", default_value = "0s", value_parser = delay)]
    pub(crate) stop_delay: Duration,
    /// If this node has already left its cluster, wait without serving instead of exiting with 2
    #[arg(long)]
    pub(crate) wait_if_left: bool,
    /// Let every client cut this node's links and halt it (`quartet fault`); for trying things out
    /// only
    #[arg(long)]
    pub(crate) allow_faults: bool,
    /// End when the process with this id, which must be the parent, ends (`dev` says this)
    #[arg(long, value_name = "PID", hide = true)]
    pub(crate) exit_with_parent: Option<u32>,
    #[arg(skip)]
    pub(crate) sources: sources::Sources,
}

#[derive(Debug, Args)]
pub(crate) struct Dev {
    /// How many nodes [default: 3, or as many as the folder has]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=10))]
    pub(crate) nodes: Option<u64>,
    /// The folder of the cluster's data; made if it is missing
    #[arg(long, value_name = "DIR", default_value = "./quartet-dev")]
    pub(crate) data: PathBuf,
    /// The first node's RESP port [default: 7001, or the folder's]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..=65_000))]
    pub(crate) port: Option<u16>,
    /// The number of shards of a new cluster [default: 32]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(MAX_SHARDS)))]
    pub(crate) shards: Option<u32>,
    /// The number of replicas of each shard of a new cluster [default: 3]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=MAX_REPLICAS as i64))]
    pub(crate) replicas: Option<u32>,
    /// At which level, or ladder, an HTTP request is tried that names none, as in
    /// "linearizable;300ms, eventual" [default: linearizable]
    #[arg(long, value_name = "LADDER")]
    pub(crate) http_level: Option<Ladder>,
    /// The work that one script may do, in units of one Lua instruction [default: as for `start`]
    #[arg(long, value_name = "UNITS", value_parser = clap::value_parser!(u64).range(proto::limits::MIN_SCRIPT_BUDGET..=proto::limits::MAX_SCRIPT_BUDGET))]
    pub(crate) script_budget: Option<u64>,
    /// Return when the cluster serves; it runs on in the background
    #[arg(short, long, conflicts_with = "stop")]
    pub(crate) detach: bool,
    /// Stop the cluster that runs in the folder of --data, wherever it was started
    #[arg(long)]
    pub(crate) stop: bool,
    /// Be the process that `--detach` leaves behind
    #[arg(long, hide = true)]
    pub(crate) background: bool,
    /// Once the cluster serves, print one line of JSON that describes it
    #[arg(long)]
    pub(crate) json: bool,
    /// Show the nodes' logs on stderr instead of writing them to files
    #[arg(long)]
    pub(crate) verbose: bool,
    /// A file whose first line is the password for clients [else: the environment's
    /// QUARTET_REQUIREPASS]
    #[arg(long, value_name = "FILE")]
    pub(crate) requirepass_file: Option<PathBuf>,
    /// A file whose first line is the secret that nodes prove to each other [else:
    /// QUARTET_CLUSTER_SECRET]
    #[arg(long, value_name = "FILE")]
    pub(crate) cluster_secret_file: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct Get {
    /// Of one key the value is printed as it is; of several a line each: key, tab, value
    #[arg(required = true, value_name = "KEY")]
    pub(crate) keys: Vec<OsString>,
    /// All keys that begin with KEY
    #[arg(long)]
    pub(crate) prefix: bool,
    /// Several: a NUL behind each key and value, and no tab and newline
    #[arg(short = '0', long)]
    pub(crate) null: bool,
    #[command(flatten)]
    pub(crate) promise: Promise,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Put {
    pub(crate) key: OsString,
    /// The value; `-` reads it from stdin
    #[arg(allow_negative_numbers = true)]
    pub(crate) value: OsString,
    /// Delete the key after this time: 10s, 5m, 2h, 7d; a bare number counts seconds
    #[arg(long, value_name = "TIME", value_parser = seconds)]
    pub(crate) ttl: Option<Duration>,
    #[command(flatten)]
    pub(crate) promise: Promise,
    #[command(flatten)]
    pub(crate) safety: Safety,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Del {
    #[arg(required = true, value_name = "KEY")]
    pub(crate) keys: Vec<OsString>,
    /// All keys that begin with KEY
    #[arg(long)]
    pub(crate) prefix: bool,
    #[command(flatten)]
    pub(crate) promise: Promise,
    #[command(flatten)]
    pub(crate) safety: Safety,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Keys {
    /// What the keys begin with; or a pattern, if it has a * ? or [
    #[arg(value_name = "PREFIX|PATTERN")]
    pub(crate) wanted: Option<OsString>,
    /// A NUL behind each key, and no newline: for keys that hold newlines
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
    pub(crate) key: OsString,
    /// The value that the key must hold; with --absent the one to write
    #[arg(value_name = "OLD", allow_negative_numbers = true)]
    pub(crate) first: OsString,
    /// The value to write
    #[arg(value_name = "NEW", allow_negative_numbers = true)]
    pub(crate) second: Option<OsString>,
    /// The key must be absent
    #[arg(long)]
    pub(crate) absent: bool,
    #[command(flatten)]
    pub(crate) promise: Promise,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Incr {
    pub(crate) key: OsString,
    /// What to add; may be negative
    #[arg(default_value_t = 1, allow_negative_numbers = true)]
    pub(crate) by: i64,
    #[command(flatten)]
    pub(crate) promise: Promise,
    #[command(flatten)]
    pub(crate) safety: Safety,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Append {
    pub(crate) key: OsString,
    /// What to append; `-` reads it from stdin
    #[arg(allow_negative_numbers = true)]
    pub(crate) value: OsString,
    #[command(flatten)]
    pub(crate) promise: Promise,
    #[command(flatten)]
    pub(crate) safety: Safety,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Conflicts {
    pub(crate) key: OsString,
    /// Print one JSON object, as HTTP's /conflicts/KEY answers it
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) promise: Promise,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Export {
    /// What the keys begin with; left out, all keys are exported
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
    /// Where all backups are: a folder, or s3://BUCKET/PREFIX; each gets a folder of its own there,
    /// named by its time
    #[arg(value_name = "TO")]
    pub(crate) place: PathBuf,
    /// Make none, but read all of the newest one there, and name what is damaged (exit 3)
    #[arg(long)]
    pub(crate) verify: bool,
    /// Afterwards remove this cluster's backups there, except for the newest N
    #[arg(long, value_name = "N")]
    pub(crate) keep: Option<NonZeroUsize>,
    /// Read at most so many bytes a second (suffixes k, m, g)
    #[arg(long, value_name = "BYTES", value_parser = bytes)]
    pub(crate) rate: Option<u64>,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Restore {
    /// A backup, or the folder or s3://BUCKET/PREFIX in which they are: then the newest
    #[arg(value_name = "FROM")]
    pub(crate) place: PathBuf,
    /// The data directory to fill; it must be empty or missing, and keeps its owner and mode
    #[arg(long, value_name = "DIR")]
    pub(crate) data: PathBuf,
    /// Another number of shards than the backup has
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(MAX_SHARDS)))]
    pub(crate) shards: Option<u32>,
    /// Another number of replicas for each shard than the backed-up cluster had
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=proto::limits::MAX_REPLICAS as i64))]
    pub(crate) replicas: Option<u32>,
}

#[derive(Debug, Args)]
pub(crate) struct Cart {
    /// login NAME, put ITEM, remove ITEM, get, finalize or logout; left out, lines of these are
    /// read from stdin
    #[arg(value_name = "WORD")]
    pub(crate) words: Vec<String>,
    /// (login) Keep the cart as a list, not as a set
    #[arg(long)]
    pub(crate) list: bool,
    /// Go on from the session with this token, too: what it wrote and saw is seen besides what the
    /// kept one did
    #[arg(long, value_name = "TOKEN")]
    pub(crate) session: Option<Session>,
    /// The file that keeps the name and the session from one call to the next
    #[arg(long, value_name = "FILE", default_value = "./quartet-dev/cart.json")]
    pub(crate) state: PathBuf,
    #[command(flatten)]
    pub(crate) safety: Safety,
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
    /// Cut a node off, show what each level answers on each side, heal, and show what settled
    Levels(Levels),
}

#[derive(Debug, Args)]
pub(crate) struct Levels {
    /// The first node's RESP port [default: one that is free, from 10000 on]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..=65_000))]
    pub(crate) port: Option<u16>,
}

#[derive(Debug, Args)]
pub(crate) struct Status {
    /// Print what the node said, as JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Show every shard, and the nodes' addresses for their peers
    #[arg(long)]
    pub(crate) shards: bool,
    /// Show it again every second, until Ctrl-C
    #[arg(long)]
    pub(crate) watch: bool,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Wait {
    /// Also until no write below sequential waits to be decided, and every node has what the others
    /// have
    #[arg(long)]
    pub(crate) settled: bool,
    /// The RESP address of any node; several with commas [else: QUARTET_AT; default:
    /// 127.0.0.1:7001]
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    pub(crate) at: Vec<String>,
    /// Give up after this time
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = milliseconds)]
    pub(crate) deadline: Duration,
    /// A file whose first line is the password [else: the environment's QUARTET_REQUIREPASS]
    #[arg(long, value_name = "FILE")]
    pub(crate) requirepass_file: Option<PathBuf>,
}

impl Wait {
    /// Like other commands', but for the deadline that holds unless one is said.
    pub(crate) fn access(&self) -> Access {
        let Wait { at, deadline, requirepass_file, .. } = self;
        Access { at: at.clone(), deadline: *deadline, requirepass_file: requirepass_file.clone() }
    }
}

#[derive(Debug, Args)]
pub(crate) struct Where {
    pub(crate) key: OsString,
    /// Print what the node said, as JSON
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) access: Access,
}

/// What can be done about faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum FaultAction {
    /// Show what is cut and slow
    List,
    /// Cut a link, both directions
    Cut,
    /// Lose what the first node says to the second
    Oneway,
    /// Cut a node from all others
    Isolate,
    /// Let a link, or all links, take so many milliseconds more, each way
    Delay,
    /// Make a link, or everything, whole again
    Heal,
    /// Let a node stand still for a while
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
    /// What to do [default: list]
    #[arg(value_enum)]
    pub(crate) action: Option<FaultAction>,
    /// The nodes, by number; with delay, the milliseconds come first
    #[arg(value_name = "NODE")]
    pub(crate) numbers: Vec<u64>,
    /// How long a paused node stands still, such as 500ms or 5s; 60s at most [default: 10s]
    #[arg(long = "for", value_name = "TIME")]
    pub(crate) span: Option<String>,
    /// Print what the node said, as JSON
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Trace {
    /// For how long: 500ms, 5s; 9 minutes at most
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
    /// The history: one JSON object a line (docs/reference/history-format.md); `-` reads stdin
    pub(crate) file: PathBuf,
    /// The level that it must keep; `all` is every one that its operations call for
    #[arg(long, default_value = "all", value_parser = ["all", "linearizable", "sequential", "causal", "eventual"])]
    pub(crate) level: String,
    /// Where a level is broken, draw the smallest counterexample into this file, for a browser
    #[arg(long, value_name = "FILE")]
    pub(crate) svg: Option<PathBuf>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn the_definition_is_sound() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn a_level_and_a_session_can_be_said() {
        let said = |words: &[&str]| {
            let all = ["quartet", "get", "k"].iter().chain(words);
            Arguments::try_parse_from(all).map_err(|error| error.to_string())
        };
        let arguments = said(&[
            "--consistency",
            "linearizable;50ms, sequential",
            "--max-staleness",
            "2s",
            "--session",
            "abc",
        ]);
        let Command::Get(get) = arguments.unwrap().command else { panic!("another command") };
        assert_eq!(get.promise.consistency.to_string(), "linearizable;50ms, sequential");
        assert_eq!(get.promise.max_staleness, Some(Duration::from_secs(2)));
        assert_eq!(get.promise.session.unwrap().to_string(), "abc");
        assert!(said(&["--consistency", "strong"]).unwrap_err().contains("unknown consistency level"));
        assert!(said(&["--max-staleness", "0ms"]).unwrap_err().contains("500ms"));
        assert!(said(&["--session", "a b"]).unwrap_err().contains("no session token"));
    }

    #[test]
    fn acks_are_a_number_of_nodes_and_belong_to_what_is_taken_below_sequential() {
        let said = |words: &str| {
            let all = ["quartet"].into_iter().chain(words.split(' '));
            Arguments::try_parse_from(all).map_err(|error| error.to_string())
        };
        let Ok(Command::Put(put)) = said("put k v --acks 2").map(|said| said.command) else {
            panic!("no put")
        };
        assert_eq!(put.safety.acks, Some(2));
        let Ok(Command::Cart(cart)) = said("cart --acks 3 get").map(|said| said.command) else {
            panic!("no cart")
        };
        assert_eq!(cart.safety.acks, Some(3));
        for bad in ["0", "8", "-1", "two", "2.5", "256"] {
            let why = said(&format!("incr k --acks={bad}")).unwrap_err();
            assert!(why.contains("--acks") && why.contains(bad), "{why}");
        }
        assert!(said("put k v --acks 8").unwrap_err().contains("1..=7"));
        for none in ["get k", "cas k a b", "conflicts k"] {
            assert!(said(&format!("{none} --acks 2")).is_err(), "{none}: nothing is taken there");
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
    fn faults_take_their_options_anywhere() {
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
    fn words_of_other_tools_get_a_tip() {
        let told = |words: &[&str]| {
            let error = Arguments::try_parse_from(["quartet"].iter().chain(words)).unwrap_err();
            with_tip(error).to_string()
        };
        assert!(told(&["rm", "k"]).contains("'del'"), "{}", told(&["rm", "k"]));
        assert!(told(&["ls"]).contains("'keys'"));
        assert!(told(&["gett", "k"]).contains("'get'"), "clap's own");
        let set = Arguments::try_parse_from(["quartet", "set", "a", "b"]).unwrap();
        assert!(matches!(set.command, Command::Put(_)), "the Redis protocol's word is as good");
    }

    #[test]
    fn negative_numbers_are_numbers() {
        let arguments = Arguments::try_parse_from(["quartet", "incr", "k", "-5"]).unwrap();
        assert!(matches!(arguments.command, Command::Incr(Incr { by: -5, .. })));
    }
}
