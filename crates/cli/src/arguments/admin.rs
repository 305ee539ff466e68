//! Arguments of the commands that inspect a cluster or inject faults.

use clap::{Args, Subcommand, ValueEnum};
use console::connect::access::{Access, Login};
use console::terminal::values::milliseconds;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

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
    /// RESP addresses of one or more nodes, separated by commas; rediss://[USER@]HOST:PORT uses TLS
    /// [default: $QUARTET_AT, or 127.0.0.1:7001]
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    pub(crate) at: Vec<String>,
    /// Timeout, such as 30s; a bare number is milliseconds
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = milliseconds)]
    pub(crate) deadline: Duration,
    #[command(flatten)]
    pub(crate) login: Login,
}

impl Wait {
    /// The connection options. They are declared separately for their longer default deadline.
    pub(crate) fn access(&self) -> Access {
        Access { at: self.at.clone(), deadline: self.deadline, login: self.login.clone() }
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
    /// Cut a node or a region from all others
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
       quartet fault isolate A|REGION [OPTIONS]
       quartet fault delay MS [A B] [OPTIONS]
       quartet fault pause A [--for TIME] [OPTIONS]
       quartet fault heal [A B] [OPTIONS]")]
pub(crate) struct Fault {
    /// Action to perform [default: list]
    #[arg(value_enum)]
    pub(crate) action: Option<FaultAction>,
    /// Node IDs; for delay, preceded by the latency in milliseconds; for isolate, also a region
    #[arg(value_name = "NODE")]
    pub(crate) targets: Vec<String>,
    /// Duration of a pause, such as 500ms or 5s; at most 60s [default: 10s]
    #[arg(long = "for", value_name = "TIME")]
    pub(crate) span: Option<String>,
    /// Print the node's reply as JSON
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) access: Access,
}

impl Fault {
    /// Rejects a word in place of a number. Only `isolate` takes one.
    pub(crate) fn check(&self) -> Result<(), String> {
        match self.targets.iter().find(|target| target.parse::<u64>().is_err()) {
            Some(word) if self.action != Some(FaultAction::Isolate) => {
                Err(format!("{word:?} is not a number; only `isolate` takes a region"))
            }
            _ => Ok(()),
        }
    }
}

#[derive(Debug, Args)]
pub(crate) struct Trace {
    /// Duration of the trace, such as 500ms or 5s; at most 590s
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
pub(crate) struct Users {
    #[command(subcommand)]
    pub(crate) action: UsersAction,
}

#[derive(Debug, Subcommand)]
pub(crate) enum UsersAction {
    /// Print all users as an ACL file, with password hashes
    List {
        #[command(flatten)]
        access: Access,
    },
    /// Replace all users by those of an ACL file; `default` is kept if the file omits it
    Apply {
        /// File in the format of Redis's aclfile: `user NAME RULE…` on each line
        file: PathBuf,
        /// Print the changes without making them
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        access: Access,
    },
}
