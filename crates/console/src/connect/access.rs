//! Options that many commands share: cluster addresses, deadline, login, TLS, consistency level and
//! durability.

use super::secret::Password;
use crate::terminal::values::milliseconds;
use clap::Args;
use proto::limits::MAX_REPLICAS;
use proto::request::level::Ladder;
use quartet_client::Session;
use std::path::PathBuf;
use std::time::Duration;

const LOGIN: &str = "Login and TLS";

/// How to connect to the cluster. The parent module interprets these options.
#[derive(Clone, Debug, Args)]
#[allow(rustdoc::broken_intra_doc_links, reason = "the comments are the text of --help")]
pub struct Access {
    /// RESP addresses of one or more nodes, separated by commas; the default port is 7001, and
    /// rediss://[USER@]HOST:PORT uses TLS
    /// [default: $QUARTET_AT, or 127.0.0.1:7001]
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    pub at: Vec<String>,
    /// Timeout, such as 500ms or 2s; a bare number is milliseconds
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = milliseconds)]
    pub deadline: Duration,
    /// The user and the TLS settings.
    #[command(flatten)]
    pub login: Login,
}

impl Access {
    /// Forgets the password, so that its file is read again. A pipe can be read only once.
    pub fn forget_password(&mut self) {
        if self.login.requirepass_file.as_ref().is_some_and(|file| file.is_file()) {
            self.login.password = Password::default();
        }
    }
}

/// The user and the TLS settings of a command.
#[derive(Clone, Debug, Args)]
pub struct Login {
    /// User to log in as [default: $QUARTET_USER, the user of --cert, or default]
    #[arg(long = "user", id = "login_user", value_name = "NAME", help_heading = LOGIN)]
    pub(super) user: Option<String>,
    /// File whose first line is the password [default: the password in $QUARTET_REQUIREPASS]
    #[arg(long, value_name = "FILE", help_heading = LOGIN)]
    pub(super) requirepass_file: Option<PathBuf>,
    #[arg(skip)]
    pub(super) password: Password,
    /// Use TLS, and trust the CAs in this PEM file instead of the system's [default:
    /// $QUARTET_CACERT]
    #[arg(long, value_name = "FILE", help_heading = LOGIN)]
    pub(super) cacert: Option<PathBuf>,
    /// Use TLS, and expect this name in the certificate of every node instead of its host [default:
    /// $QUARTET_SNI]
    #[arg(long, value_name = "HOST", help_heading = LOGIN)]
    pub(super) sni: Option<String>,
    /// Use TLS with this client certificate [default: $QUARTET_CERT]
    #[arg(long, value_name = "FILE", help_heading = LOGIN)]
    pub(super) cert: Option<PathBuf>,
    /// Private key of the client certificate [default: $QUARTET_KEY]
    #[arg(long = "key", id = "login_key", value_name = "FILE", help_heading = LOGIN)]
    pub(super) key: Option<PathBuf>,
}

/// The consistency options of an operation.
#[derive(Debug, Args)]
pub struct ConsistencyOptions {
    /// Consistency level, or a ladder of levels to try in order, such as "linearizable;50ms,
    /// sequential"
    #[arg(long = "consistency", value_name = "LADDER", default_value = "linearizable")]
    pub ladder: Ladder,
    /// Continue the session with this token, and observe everything that it wrote or read
    #[arg(long, value_name = "TOKEN")]
    pub session: Option<Session>,
    /// Maximum age of the state that a read may return, such as 500ms or 2s
    #[arg(long, value_name = "TIME", value_parser = milliseconds)]
    pub max_staleness: Option<Duration>,
    /// Print the achieved level, session token, age, version and node to stderr as one line of JSON
    #[arg(long)]
    pub meta: bool,
}

/// The durability options of a causal or eventual write.
#[derive(Clone, Copy, Debug, Default, Args)]
pub struct DurabilityOptions {
    /// Number of nodes that must persist a causal or eventual write before it is acknowledged
    /// [default: 1]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=MAX_REPLICAS as i64))]
    pub acks: Option<u8>,
}
