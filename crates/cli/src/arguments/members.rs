//! The arguments of the commands by which nodes and replicas go.

use crate::connect::access::Access;
use crate::terminal::values::seconds;
use clap::Args;
use proto::limits::MAX_REPLICAS;
use std::time::Duration;

/// What to do with the cluster's checks of an order.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct Checks {
    /// Only check the operation and print its warnings; change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Proceed even if the cluster rejects the operation as unsafe
    #[arg(long)]
    pub(crate) allow_unsafe: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Drain {
    /// The node: its id, host name or advertised address
    pub(crate) node: String,
    /// Let it have replicas again
    #[arg(long, conflicts_with_all = ["dry_run", "allow_unsafe"])]
    pub(crate) undo: bool,
    /// Return when the drain has begun; it goes on
    #[arg(long)]
    pub(crate) no_wait: bool,
    #[command(flatten)]
    pub(crate) checks: Checks,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Leave {
    /// The node: its id, host name or advertised address
    pub(crate) node: String,
    /// The node is lost: others replace its replicas, and writes that only it has are given up
    #[arg(long)]
    pub(crate) force: bool,
    #[command(flatten)]
    pub(crate) checks: Checks,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Settings {
    /// Set the number of voting replicas of each shard
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=MAX_REPLICAS as i64))]
    pub(crate) replicas: Option<u32>,
    /// Set the time after which a silent node's replicas are replaced: 30s, 10m
    #[arg(long, value_name = "TIME", value_parser = seconds)]
    pub(crate) replace_after: Option<Duration>,
    #[command(flatten)]
    pub(crate) checks: Checks,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Plan {
    /// Begin no change until --resume; those that have begun are finished
    #[arg(long, conflicts_with = "resume")]
    pub(crate) pause: bool,
    /// Go on
    #[arg(long)]
    pub(crate) resume: bool,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Recover {
    /// What to recover: `directory`, or `shard` and numbers [default: all that is lost]
    #[arg(value_name = "WHAT")]
    pub(crate) what: Vec<String>,
    /// Do it: what only the lost nodes had is gone, and they can never come back
    #[arg(long)]
    pub(crate) force: bool,
    #[command(flatten)]
    pub(crate) access: Access,
}
