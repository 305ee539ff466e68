//! The arguments of `import`. They are defined here because `--from-redis` has its own address
//! type.

use super::address::{self, Address, SourceTls};
use clap::Args;
use console::connect::access::Access;
use std::path::PathBuf;

/// The arguments of `import`.
#[derive(Debug, Args)]
pub struct Import {
    /// An export, an RDB file, an AOF, or the directory of a multi-part AOF [default: stdin]
    pub(crate) file: Option<PathBuf>,
    /// Import from a running Redis or Valkey server: redis://[USER:PASSWORD@]HOST:PORT[/DB], or
    /// rediss:// for TLS. The password can also be set in REDISCLI_AUTH. /DB works like --db
    #[arg(id = "source", long = "from-redis", value_name = "URL", value_parser = address::parse, conflicts_with_all = ["file", "db"])]
    pub(crate) from_redis: Option<Address>,
    #[command(flatten)]
    pub(crate) source_tls: SourceTls,
    /// Import only this database of the file, into database 0 or --into-db [default: all, keeping
    /// their numbers]
    #[arg(long, value_name = "N")]
    pub(crate) db: Option<u64>,
    /// Write the keys into this database. If the source has several, choose one with --db or /DB
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(0..=15))]
    pub(crate) into_db: Option<u8>,
    /// Keep existing keys instead of replacing them
    #[arg(long)]
    pub(crate) keep_existing: bool,
    #[command(flatten)]
    pub(crate) access: Access,
}
