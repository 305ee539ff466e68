//! The arguments of `import`. They are here and not with the others, because `--from-redis` takes
//! an address of its own kind.

use super::address::{self, Address};
use crate::connect::access::Access;
use clap::Args;
use std::path::PathBuf;

#[derive(Debug, Args)]
pub(crate) struct Import {
    /// An export, an RDB file, an AOF, or the directory of a multi-part AOF [default: stdin]
    pub(crate) file: Option<PathBuf>,
    /// Read a running Redis or Valkey instead: redis://[USER:PASSWORD@]HOST:PORT[/DB]; the password
    /// may also be in the environment's REDISCLI_AUTH. /DB works as --db does
    #[arg(long, value_name = "URL", value_parser = address::parse, conflicts_with_all = ["file", "db"])]
    pub(crate) from_redis: Option<Address>,
    /// Import only this database of the file, into database 0 or --into-db [default: all, and each
    /// keeps its number]
    #[arg(long, value_name = "N")]
    pub(crate) db: Option<u64>,
    /// Write the keys into this database. If the source has several, choose one with --db or /DB
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(0..=15))]
    pub(crate) into_db: Option<u8>,
    /// Leave keys alone that are there already; else they are replaced
    #[arg(long)]
    pub(crate) keep_existing: bool,
    #[command(flatten)]
    pub(crate) access: Access,
}
