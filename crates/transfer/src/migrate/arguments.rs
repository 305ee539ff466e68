//! The actions of `migrate` and their options. All name the source and the target in the same way.

use crate::import::address::{self, Address, SourceTls};
use clap::{Args, Subcommand};
use console::connect::access::Access;
use console::terminal::values::bytes;

/// The arguments of `migrate`.
#[derive(Debug, Args)]
pub struct Migrate {
    #[command(subcommand)]
    pub(super) action: Action,
}

#[derive(Debug, Subcommand)]
pub(super) enum Action {
    /// Report what would not work, and the memory that the data needs (exit 3 on a problem)
    Check(Check),
    /// Copy the source into an empty cluster, and follow its changes until the migration ends
    Follow(Follow),
    /// Compare all keys while the source's writers run (exit 3 if one differs)
    Verify(Sides),
    /// Stop the source's writes, apply the last ones, and open the cluster for writes
    Finish(Finish),
    /// End the migration without switching; the keys copied so far remain
    #[command(mut_arg("source", |url| url.required(false)))]
    Abort(Sides),
}

/// How to reach the source and the target.
#[derive(Debug, Args)]
pub(super) struct Sides {
    /// A server, a node of a cluster, or a sentinel: redis://[USER:PASSWORD@]HOST:PORT, or
    /// rediss:// for TLS. The password can also be set in REDISCLI_AUTH
    #[arg(id = "source", value_name = "URL", required = true, value_parser = address::parse)]
    pub(super) url: Option<Address>,
    /// The name of the primary, if the URL is a sentinel that monitors several. A sentinel's own
    /// password goes in QUARTET_SENTINEL_AUTH
    #[arg(long, value_name = "NAME")]
    pub(super) sentinel: Option<String>,
    #[command(flatten)]
    pub(super) tls: SourceTls,
    #[command(flatten)]
    pub(super) access: Access,
}

#[derive(Debug, Args)]
pub(super) struct Check {
    /// Leave out the keys that match this glob pattern; can be repeated
    #[arg(long, value_name = "PATTERN")]
    pub(super) skip: Vec<String>,
    /// The name for PSYNC that a hosted service has given you; it is not tried
    #[arg(long, value_name = "NAME")]
    pub(super) psync_command: Option<String>,
    #[command(flatten)]
    pub(super) sides: Sides,
}

#[derive(Debug, Args)]
pub(super) struct Follow {
    /// Leave out the keys that match this glob pattern; can be repeated. Other patterns than before
    /// cause a new copy [default: as before]
    #[arg(long, value_name = "PATTERN")]
    pub(super) skip: Vec<String>,
    /// Delete what was copied, and begin again
    #[arg(long)]
    pub(super) copy_again: bool,
    /// Disk space in TMPDIR for what each primary has sent and the cluster has not applied
    #[arg(long, value_name = "BYTES", default_value = "8g", value_parser = bytes)]
    pub(super) spool_size: u64,
    /// The name for PSYNC that a hosted service has given you
    #[arg(long, value_name = "NAME", default_value = "PSYNC")]
    pub(super) psync_command: String,
    #[command(flatten)]
    pub(super) sides: Sides,
}

#[derive(Debug, Args)]
pub(super) struct Finish {
    /// Do not change the source, because you have stopped all its writers; needed without CONFIG
    #[arg(long)]
    pub(super) writers_stopped: bool,
    #[command(flatten)]
    pub(super) sides: Sides,
}
