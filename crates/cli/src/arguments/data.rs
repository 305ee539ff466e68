//! Arguments of the commands that read and write keys.

use clap::Args;
use console::connect::access::{Access, ConsistencyOptions, DurabilityOptions};
use console::terminal::values::{delay, seconds};
use proto::values::stream_id::StreamId;
use std::ffi::OsString;
use std::time::Duration;

#[derive(Debug, Args)]
pub(crate) struct Database {
    /// Database of the keys
    #[arg(long = "db", value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(u8).range(..16))]
    pub(crate) number: u8,
}

/// The options of a read, or of a write that is always strong.
#[derive(Debug, Args)]
pub(crate) struct KeyOptions {
    #[command(flatten)]
    pub(crate) database: Database,
    #[command(flatten)]
    pub(crate) consistency: ConsistencyOptions,
    #[command(flatten)]
    pub(crate) access: Access,
}

/// The options of a write at any level.
#[derive(Debug, Args)]
pub(crate) struct WriteOptions {
    #[command(flatten)]
    pub(crate) database: Database,
    #[command(flatten)]
    pub(crate) consistency: ConsistencyOptions,
    #[command(flatten)]
    pub(crate) durability: DurabilityOptions,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Get {
    /// Keys to read. One key prints its raw value, or a line for each element of its collection;
    /// several print one line each: key, tab, value
    #[arg(required = true, value_name = "KEY")]
    pub(crate) keys: Vec<OsString>,
    /// Treat each KEY as a prefix
    #[arg(long)]
    pub(crate) prefix: bool,
    /// With several keys or a collection, end each key and value with a NUL instead of a tab and
    /// newline
    #[arg(short = '0', long)]
    pub(crate) null: bool,
    #[command(flatten)]
    pub(crate) options: KeyOptions,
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
    pub(crate) options: WriteOptions,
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
    pub(crate) options: WriteOptions,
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
    pub(crate) database: Database,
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
    pub(crate) options: KeyOptions,
}

#[derive(Debug, Args)]
pub(crate) struct Incr {
    /// Key to increment
    pub(crate) key: OsString,
    /// Amount to add; may be negative
    #[arg(default_value_t = 1, allow_negative_numbers = true)]
    pub(crate) by: i64,
    #[command(flatten)]
    pub(crate) options: WriteOptions,
}

#[derive(Debug, Args)]
pub(crate) struct Append {
    /// Key to append to
    pub(crate) key: OsString,
    /// Value to append; `-` reads it from stdin
    #[arg(allow_negative_numbers = true)]
    pub(crate) value: OsString,
    #[command(flatten)]
    pub(crate) options: WriteOptions,
}

#[derive(Debug, Args)]
#[command(override_usage = "quartet conflicts [OPTIONS] KEY\n       quartet conflicts [OPTIONS] --all [KEY]")]
pub(crate) struct Conflicts {
    /// Key whose conflicts to show
    #[arg(required_unless_present = "all")]
    pub(crate) key: Option<OsString>,
    /// Print the complete records in the conflict files of all nodes; KEY is then optional. This
    /// uses each node's HTTP port
    #[arg(long, conflicts_with_all = ["ladder", "session", "max_staleness", "meta"])]
    pub(crate) all: bool,
    /// Database of the key [default: 0; with --all, every database]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(0..=15))]
    pub(crate) db: Option<u8>,
    /// With --all: omit expired writes, duplicates and superseded expiries
    #[arg(long, requires = "all")]
    pub(crate) skip_routine: bool,
    /// Print one JSON object, as GET /conflicts/KEY returns it; with --all, one for each record
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) consistency: ConsistencyOptions,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Watch {
    /// Key prefix; '' watches all keys
    pub(crate) prefix: OsString,
    /// Watch only the key with exactly this name
    #[arg(long)]
    pub(crate) exact: bool,
    /// List the existing keys first, and again if the watch falls too far behind
    #[arg(long)]
    pub(crate) initial: bool,
    /// Resume after this ID
    #[arg(long, value_name = "ID", value_parser = change_id)]
    pub(crate) after: Option<StreamId>,
    /// Exit after this many changes
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) count: Option<u64>,
    #[command(flatten)]
    pub(crate) database: Database,
    #[command(flatten)]
    pub(crate) access: Access,
}

fn change_id(text: &str) -> Result<StreamId, &'static str> {
    StreamId::parse(text.as_bytes(), 0).ok_or("expected the `id` of a line that `quartet watch` has printed")
}

#[derive(Debug, Args)]
pub(crate) struct Lock {
    /// Key of the lock
    pub(crate) key: OsString,
    /// Time after which the lock of a failed holder expires; at least 1s
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = seconds)]
    pub(crate) ttl: Duration,
    /// Exit with 3 if the lock is not free within this time; 0 tries once [default: no limit]
    #[arg(long, value_name = "TIME", value_parser = delay)]
    pub(crate) wait: Option<Duration>,
    /// Name with which the key's value begins, for those who read or watch it
    #[arg(long, value_name = "NAME")]
    pub(crate) owner: Option<String>,
    /// Become the command, as the child of this guard
    #[arg(long, value_name = "PID", hide = true)]
    pub(crate) held_by: Option<u32>,
    /// Run as a helper process of a holder
    #[arg(long, value_enum, hide = true)]
    pub(crate) helper: Option<crate::lock::Helper>,
    /// Command to run, with the fencing token in $QUARTET_LOCK_TOKEN
    #[arg(last = true, required = true, value_name = "COMMAND")]
    pub(crate) command: Vec<OsString>,
    #[command(flatten)]
    pub(crate) database: Database,
    #[command(flatten)]
    pub(crate) access: Access,
}
