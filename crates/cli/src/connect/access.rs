//! Options that many commands share: cluster addresses, deadline, password, consistency level and
//! durability.

use crate::terminal::values::milliseconds;
use clap::Args;
use proto::level::Ladder;
use proto::limits::MAX_REPLICAS;
use quartet_client::Session;
use std::path::PathBuf;
use std::time::Duration;

/// How to connect to the cluster. The parent module interprets these options.
#[derive(Clone, Debug, Args)]
pub(crate) struct Access {
    /// RESP addresses of one or more nodes, separated by commas [default: $QUARTET_AT, or
    /// 127.0.0.1:7001]
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    pub(crate) at: Vec<String>,
    /// Timeout, such as 500ms or 2s; a bare number is milliseconds
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = milliseconds)]
    pub(crate) deadline: Duration,
    /// File whose first line is the password [default: the password in $QUARTET_REQUIREPASS]
    #[arg(long, value_name = "FILE")]
    pub(crate) requirepass_file: Option<PathBuf>,
}

/// The consistency options of an operation.
#[derive(Debug, Args)]
pub(crate) struct ConsistencyOptions {
    /// Consistency level, or a ladder of levels to try in order, such as "linearizable;50ms,
    /// sequential"
    #[arg(long = "consistency", alias = "level", value_name = "LADDER", default_value = "linearizable")]
    pub(crate) ladder: Ladder,
    /// Continue the session with this token, and observe everything that it wrote or read
    #[arg(long, value_name = "TOKEN")]
    pub(crate) session: Option<Session>,
    /// Maximum age of the state that a read may return, such as 500ms or 2s
    #[arg(long, value_name = "TIME", value_parser = milliseconds)]
    pub(crate) max_staleness: Option<Duration>,
    /// Print the achieved level, session token, age, version and node to stderr as one line of JSON
    #[arg(long)]
    pub(crate) meta: bool,
}

/// The durability options of a causal or eventual write.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct DurabilityOptions {
    /// Number of nodes that must persist a causal or eventual write before it is acknowledged
    /// [default: 1]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=MAX_REPLICAS as i64))]
    pub(crate) acks: Option<u8>,
}
