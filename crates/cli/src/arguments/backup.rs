//! Arguments of `export`, `backup` and `restore`. Those of `import` are in the crate `transfer`.

use clap::Args;
use console::connect::access::Access;
use console::terminal::values::bytes;
use proto::limits::{MAX_SHARDS, SLOT_COUNT};
use std::ffi::OsString;
use std::num::NonZeroUsize;
use std::ops::RangeInclusive;
use std::path::PathBuf;

#[derive(Debug, Args)]
pub(crate) struct Export {
    /// Export only keys with these prefixes [default: all keys]
    #[arg(value_name = "PREFIX")]
    pub(crate) prefixes: Vec<OsString>,
    /// Export only this database [default: all]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(0..=15))]
    pub(crate) db: Option<u8>,
    /// Write an RDB file for Redis or Valkey, with the data of one point in time
    #[arg(long)]
    pub(crate) rdb: bool,
    /// The server that loads it, such as redis-8.8 or valkey-9.1; some hashes and streams need it
    #[arg(long = "for", id = "for", value_name = "SERVER", requires = "rdb")]
    pub(crate) version: Option<rdb::file::Server>,
    /// Write the file for the primary of a Redis Cluster that has these slots
    #[arg(long, value_name = "A-B", requires = "rdb", value_parser = slots)]
    pub(crate) slots: Option<RangeInclusive<u16>>,
    /// Convert a backup, or the newest in a directory or s3://BUCKET/PREFIX; needs no cluster
    #[arg(long, value_name = "BACKUP", requires = "rdb")]
    pub(crate) from: Option<PathBuf>,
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

fn slots(text: &str) -> Result<RangeInclusive<u16>, &'static str> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    match (first.parse(), last.parse()) {
        (Ok(first), Ok(last)) if first <= last && last < SLOT_COUNT => Ok(first..=last),
        _ => Err("expected a range within 0-16383, such as 0-5460"),
    }
}
