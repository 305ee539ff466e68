//! Options that many commands share: where the cluster is, how long the command may take, and what
//! an operation promises.

use crate::terminal::values::milliseconds;
use clap::Args;
use client::Session;
use proto::level::Ladder;
use proto::limits::MAX_REPLICAS;
use std::path::PathBuf;
use std::time::Duration;

/// How to reach the cluster. What it means is in `reach`.
#[derive(Clone, Debug, Args)]
pub(crate) struct Access {
    /// The RESP address of any node; several with commas [else: QUARTET_AT; default:
    /// 127.0.0.1:7001]
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    pub(crate) at: Vec<String>,
    /// Give up after this time: 500ms, 2s; a bare number counts milliseconds
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = milliseconds)]
    pub(crate) deadline: Duration,
    /// A file whose first line is the password [else: the environment's QUARTET_REQUIREPASS]
    #[arg(long, value_name = "FILE")]
    pub(crate) requirepass_file: Option<PathBuf>,
}

/// What one operation is to promise, and whether to say what it did.
#[derive(Debug, Args)]
pub(crate) struct Promise {
    /// The level, or levels to try one after the other: sequential, or "linearizable;50ms,
    /// sequential"
    #[arg(long, value_name = "LADDER", default_value = "linearizable")]
    pub(crate) consistency: Ladder,
    /// Go on from the session with this token: what it wrote and saw is seen
    #[arg(long, value_name = "TOKEN")]
    pub(crate) session: Option<Session>,
    /// How old the state that answers a read may be: 500ms, 2s
    #[arg(long, value_name = "TIME", value_parser = milliseconds)]
    pub(crate) max_staleness: Option<Duration>,
    /// Print on stderr, as one line of JSON, what was achieved: level, session, age, version, node
    #[arg(long)]
    pub(crate) meta: bool,
}

/// How safe a write below sequential is to be.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct Safety {
    /// On how many nodes a write that is answered at causal or eventual is durable before that
    /// [default: 1]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=MAX_REPLICAS as i64))]
    pub(crate) acks: Option<u8>,
}
