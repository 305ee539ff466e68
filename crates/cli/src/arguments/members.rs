//! Arguments of the commands that change membership, replica placement and cluster settings.

use clap::Args;
use console::connect::access::Access;
use console::terminal::values::seconds;
use metadata::regions;
use proto::limits::MAX_REPLICAS;
use std::time::Duration;

/// Options for the cluster's safety checks of a change.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct SafetyChecks {
    /// Only check the operation and print its warnings; change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Proceed even if the cluster rejects the operation as unsafe
    #[arg(long)]
    pub(crate) allow_unsafe: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Drain {
    /// Node ID, host name or advertised address
    pub(crate) node: String,
    /// Cancel the drain, so that the node can hold replicas again
    #[arg(long, conflicts_with_all = ["dry_run", "allow_unsafe"])]
    pub(crate) undo: bool,
    /// Return once the drain has started, without waiting for it to finish
    #[arg(long)]
    pub(crate) no_wait: bool,
    #[command(flatten)]
    pub(crate) checks: SafetyChecks,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Leave {
    /// Node ID, host name or advertised address
    pub(crate) node: String,
    /// Remove a permanently lost node; its replicas are replaced, and writes that only it holds are
    /// lost
    #[arg(long)]
    pub(crate) force: bool,
    #[command(flatten)]
    pub(crate) checks: SafetyChecks,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Settings {
    /// Set the number of voting replicas of each shard
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=MAX_REPLICAS as i64))]
    pub(crate) replicas: Option<u32>,
    /// Set the time after which an unreachable node's replicas are replaced, such as 30s or 10m
    #[arg(long, value_name = "TIME", value_parser = seconds)]
    pub(crate) replace_after: Option<Duration>,
    /// Set whether nodes keep causal requests available in a partition; `auto` does once clients
    /// use that level
    #[arg(long, value_name = "MODE", value_parser = ["auto", "on", "off"])]
    pub(crate) stable_reads: Option<String>,
    /// Set the size of each shard's history of changes for watches, such as 16mb
    #[arg(long, value_name = "SIZE", value_parser = metadata::settings::watch_history)]
    pub(crate) watch_history: Option<u64>,
    /// Set the regions that get votes, such as us,eu,ap; leaders go to the first that is available,
    /// and `auto` restores the default
    #[arg(long, value_name = "LIST", value_parser = voter_regions)]
    pub(crate) voter_regions: Option<String>,
    /// Set whether `doctor` expects an archiver; a running one sets `expected`, so stop it before
    /// `off`
    #[arg(long, value_name = "MODE", value_parser = ["expected", "off"])]
    pub(crate) archive: Option<String>,
    /// Set whether nearby followers serve linearizable reads; with `off`, no write waits for more
    /// than a majority
    #[arg(long, value_name = "MODE", value_parser = ["auto", "off"])]
    pub(crate) local_reads: Option<String>,
    #[command(flatten)]
    pub(crate) checks: SafetyChecks,
    #[command(flatten)]
    pub(crate) access: Access,
}

/// The list without spaces.
fn voter_regions(list: &str) -> Result<String, String> {
    if list == regions::AUTO { Ok(list.to_owned()) } else { Ok(regions::parse_list(list)?.join(",")) }
}

#[derive(Debug, Args)]
pub(crate) struct Plan {
    /// Start no new replica moves until --resume; moves in progress finish
    #[arg(long, conflicts_with = "resume")]
    pub(crate) pause: bool,
    /// Resume replica moves
    #[arg(long)]
    pub(crate) resume: bool,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Recover {
    /// Groups to recover: `metadata` (or `directory`) for the metadata group, or `shard` followed
    /// by shard numbers [default: all that have lost their quorum]
    #[arg(value_name = "GROUP")]
    pub(crate) groups: Vec<String>,
    /// Perform the recovery; writes that only the lost nodes held are discarded, and those nodes
    /// can never rejoin
    #[arg(long)]
    pub(crate) force: bool,
    #[command(flatten)]
    pub(crate) access: Access,
}
