//! The commands and their options. `--help`, completions and man pages are generated from these
//! definitions.
//!
//! * Options by kind of command: `node`, `data`, `backup`, `admin`, `members`, `tools` and
//!   `bench`. The module `run` and the crate `transfer` define their own.
//! * `examples` has the text below the options, and `groups` their headings.
//! * `usage` redacts errors.
//! * `sources` adds options of `start` from the environment and from a `config_file`.
//!   `restart` classifies them by what a change does to an existing node.

pub(crate) mod admin;
mod backup;
pub(crate) mod bench;
pub(crate) mod config_file;
mod data;
mod examples;
mod groups;
mod members;
mod node;
mod restart;
mod sources;
mod tools;
mod usage;

use crate::run::Run;
use clap::error::{ContextKind, ContextValue};
use clap::{CommandFactory, Parser, Subcommand};
use console::terminal::exit;
use transfer::import::Import;
use transfer::migrate::Migrate;

pub(crate) use admin::{Doctor, Fault, FaultAction, Status, Trace, Users, UsersAction, Wait, Where};
pub(crate) use backup::{Backup, Export, Restore};
pub(crate) use bench::Bench;
pub(crate) use data::{
    Append, Cas, Conflicts, Del, Get, Incr, KeyOptions, Keys, Lock, Put, Watch, WriteOptions,
};
pub(crate) use members::{Drain, Leave, Plan, Recover, SafetyChecks, Settings};
pub(crate) use node::{Certs, Dev, Rebuild, Start};
pub use restart::{AtRestart, at_restart};
pub use sources::environment_variable;
pub(crate) use tools::{Cart, Check, Completions, Demo, Demonstration, Man};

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
    let mut arguments: Arguments =
        usage::parse(&command_line.words).unwrap_or_else(|error| with_tip(error).exit());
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
    /// Show acknowledged writes that did not take effect: a key's latest, or all
    #[command(after_help = examples::CONFLICTS)]
    Conflicts(Conflicts),
    /// Print every change of the keys with a prefix, as JSON lines
    #[command(after_help = examples::WATCH)]
    Watch(Watch),
    /// Run a command while holding a lock (exit 3 if the lock is lost)
    #[command(after_help = examples::LOCK)]
    Lock(Lock),
    /// Export keys and values as JSON lines, or as an RDB file
    #[command(after_help = examples::EXPORT)]
    Export(Export),
    /// Import keys from an export, an RDB file, an AOF, or a running Redis or Valkey server
    #[command(after_help = examples::IMPORT)]
    Import(Import),
    /// Move in from a running Redis or Valkey, without stopping its writers
    #[command(after_help = examples::MIGRATE)]
    Migrate(Migrate),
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
    /// Benchmark a Quartet cluster, or Redis or etcd for comparison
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
    /// Move all replicas off a node that will be offline for a long time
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
    /// List the cluster's users, or replace them from an ACL file
    #[command(after_help = examples::USERS)]
    Users(Users),
    /// Create a CA and TLS certificates for nodes and users
    #[command(after_help = examples::CERTS)]
    Certs(Certs),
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
    /// Print the newest peer protocol version that this build supports
    PeerProtocol,
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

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
        assert_eq!(get.options.consistency.ladder.to_string(), "linearizable;50ms, sequential");
        assert_eq!(get.options.consistency.max_staleness, Some(Duration::from_secs(2)));
        assert_eq!(get.options.consistency.session.unwrap().to_string(), "abc");
        assert!(args(&["--consistency", "strong"]).unwrap_err().contains("unknown consistency level"));
        assert!(args(&["--max-staleness", "0ms"]).unwrap_err().contains("500ms"));
        assert!(args(&["--session", "a b"]).unwrap_err().contains("invalid session token"));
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
        assert_eq!(put.options.durability.acks, Some(2));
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
        assert_eq!(
            (cas.first, cas.second, &*cas.options.access.at[0]),
            ("old".into(), Some("new".into()), "h:1")
        );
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
            (fault.action, &*fault.targets, fault.span.as_deref()),
            (Some(FaultAction::Pause), &["2".to_owned()][..], Some("5s"))
        );
        assert!(Arguments::try_parse_from(["quartet", "fault", "sever", "1", "2"]).is_err());
        let arguments = Arguments::try_parse_from(["quartet", "fault", "cut", "1", "two"]);
        let Command::Fault(fault) = arguments.unwrap().command else { panic!("another command") };
        assert!(fault.check().unwrap_err().contains("two"));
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
        std::assert_matches!(set.command, Command::Put(_), "`set` is an alias of `put`");
    }

    #[test]
    fn negative_numbers_are_not_options() {
        let arguments = Arguments::try_parse_from(["quartet", "incr", "k", "-5"]).unwrap();
        std::assert_matches!(arguments.command, Command::Incr(Incr { by: -5, .. }));
    }
}
