//! Arguments of `export`, `backup` and `restore`. Those of `import` are in its own module.

use crate::connect::access::Access;
use crate::terminal::values::bytes;
use clap::Args;
use proto::limits::MAX_SHARDS;
use std::ffi::OsString;
use std::num::NonZeroUsize;
use std::path::PathBuf;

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
