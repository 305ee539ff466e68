//! Arguments of `export`, `backup` and `restore`. Those of `import` are in the crate `transfer`.

use clap::Args;
use clap::builder::{OsStringValueParser, TypedValueParser};
use console::connect::access::Access;
use console::terminal::values::{bytes, seconds};
use proto::hlc::Timestamp;
use proto::limits::{MAX_SHARDS, SLOT_COUNT};
use std::ffi::OsString;
use std::num::NonZeroUsize;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

#[derive(Debug, Args)]
pub(crate) struct Export {
    /// Export only keys with these prefixes [default: all keys]
    #[arg(value_name = "PREFIX")]
    pub(crate) prefixes: Vec<OsString>,
    /// Export only this database [default: all]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(0..=15))]
    pub(crate) db: Option<u8>,
    /// Write to this file, and replace it only when the export is complete [default: stdout]
    #[arg(long, value_name = "FILE")]
    pub(crate) output: Option<PathBuf>,
    /// Write an RDB file for Redis or Valkey instead of JSON lines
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
    /// Verify the newest backup and the archive instead of creating one (exit 3 if damaged)
    #[arg(long)]
    pub(crate) verify: bool,
    /// Archive all changes until stopped, so that any time can be restored
    #[arg(long, conflicts_with_all = ["verify", "keep"])]
    pub(crate) follow: bool,
    /// With --follow, keep at least this much history, such as 7d [default: all]
    #[arg(long, value_name = "TIME", value_parser = seconds, requires = "follow")]
    pub(crate) keep_for: Option<Duration>,
    /// With --follow, create this file once a base is complete, for a readiness probe [default:
    /// $QUARTET_READY_FILE]
    #[arg(long, value_name = "FILE", requires = "follow")]
    pub(crate) ready_file: Option<PathBuf>,
    /// List the backups, the restorable times and the flushes instead of creating a backup
    #[arg(long, conflicts_with_all = ["verify", "follow", "keep"])]
    pub(crate) list: bool,
    /// After the backup, delete all but the newest N backups of this cluster
    #[arg(long, value_name = "N")]
    pub(crate) keep: Option<NonZeroUsize>,
    /// Limit reads to this many bytes per second, such as 512k or 50m
    #[arg(long, value_name = "BYTES", value_parser = bytes)]
    pub(crate) rate: Option<u64>,
    #[command(flatten)]
    pub(crate) access: Access,
}

/// The argument of `restore --time`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NamedTime {
    pub(crate) at: Timestamp,
    /// Whether it was read from a clock. A time in a form that `quartet` prints is the cluster's.
    pub(crate) is_by_clock: bool,
}

impl NamedTime {
    fn parse(text: &str) -> Result<NamedTime, &'static str> {
        use console::terminal::time;
        let at = time::parse(text)?;
        Ok(NamedTime { at, is_by_clock: text != time::exact(at) && text != time::utc(at) })
    }
}

#[derive(Debug, Args)]
pub(crate) struct Restore {
    /// A backup; a directory or s3://BUCKET/PREFIX with backups or an archive; or the data
    /// directories of stopped nodes
    #[arg(value_name = "FROM", required = true)]
    pub(crate) locations: Vec<PathBuf>,
    /// Restore the state as of this time, such as 2027-01-01T14:03:00Z [default: the latest]
    #[arg(long, value_name = "TIME", value_parser = NamedTime::parse)]
    pub(crate) time: Option<NamedTime>,
    /// The ID of the cluster, if the location has the backups or archives of several
    #[arg(long, value_name = "ID")]
    pub(crate) cluster: Option<String>,
    /// Restore from data directories although shards or writes may be missing
    #[arg(long)]
    pub(crate) accept_partial: bool,
    /// Data directory to create; an existing one must be empty, and keeps its owner and mode
    #[arg(long, value_name = "DIR")]
    pub(crate) data: PathBuf,
    /// Number of shards [default: as in the backup]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(MAX_SHARDS)))]
    pub(crate) shards: Option<u32>,
    /// Replicas of each shard [default: as in the backup]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=proto::limits::MAX_REPLICAS as i64))]
    pub(crate) replicas: Option<u32>,
    /// Leave out the keys that start with this prefix, in every database; can be repeated
    #[arg(long, value_name = "PREFIX", value_parser = OsStringValueParser::new().try_map(prefix))]
    pub(crate) without_prefix: Vec<OsString>,
    /// Leave out this database; can be repeated
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(0..=15))]
    pub(crate) without_db: Vec<u8>,
    /// Restore only the keys of these hash slots, such as 0-4095
    #[arg(long, value_name = "A-B", value_parser = slots)]
    pub(crate) slots: Option<RangeInclusive<u16>>,
}

fn prefix(text: OsString) -> Result<OsString, &'static str> {
    if text.is_empty() { Err("an empty prefix would leave out every key") } else { Ok(text) }
}

fn slots(text: &str) -> Result<RangeInclusive<u16>, &'static str> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    match (first.parse(), last.parse()) {
        (Ok(first), Ok(last)) if first <= last && last < SLOT_COUNT => Ok(first..=last),
        _ => Err("expected a range within 0-16383, such as 0-5460"),
    }
}
