//! Arguments of the commands that run nodes or act on a stopped node's data directory.

use super::sources::Sources;
use clap::Args;
use console::terminal::values::{bytes, delay, level_port};
use metadata::Address;
use proto::limits::{MAX_REPLICAS, MAX_SHARDS};
use proto::request::level::Ladder;
use server::config::MemoryLimit;
use std::path::PathBuf;
use std::time::Duration;

/// The nodes of `quartet dev`.
const MAX_DEV_NODES: u64 = 10;

#[derive(Debug, Args)]
pub(crate) struct Rebuild {
    /// Data directory of the node
    pub(crate) data: PathBuf,
}

#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("subject").required(true).multiple(true))]
pub(crate) struct Certs {
    /// Directory for the CA and the certificates; created if it does not exist
    pub(crate) dir: PathBuf,
    /// Write node.crt and node.key for these host names and IP addresses; can be repeated
    #[arg(long, value_name = "NAME", value_delimiter = ',', num_args = 1.., group = "subject")]
    pub(crate) host: Vec<String>,
    /// Write a client certificate NAME.crt and NAME.key for this user; can be repeated
    #[arg(long, value_name = "NAME", group = "subject")]
    pub(crate) user: Vec<String>,
    /// Validity of the certificates in days; a new CA is valid for ten years
    #[arg(long, value_name = "N", default_value_t = 365, value_parser = clap::value_parser!(u16).range(1..=3650))]
    pub(crate) days: u16,
}

#[derive(Debug, Args)]
pub(crate) struct Start {
    /// Configuration file, with `name = value` lines or TOML. The command line overrides the file,
    /// and the file overrides environment variables
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Data directory; created if it does not exist
    #[arg(long, value_name = "DIR")]
    pub(crate) data: PathBuf,
    /// Host name or IP address to listen on
    #[arg(long, value_name = "HOST", default_value = "127.0.0.1")]
    pub(crate) listen: String,
    /// Host name or IP address that clients and other nodes use to reach this node [default: the
    /// listen address]
    #[arg(long, value_name = "HOST")]
    pub(crate) advertise: Option<String>,
    /// Address advertised to Redis clients, if a container or gateway remaps the port [default: the
    /// advertised host and --resp-port]
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) advertise_resp: Option<Address>,
    /// Address advertised to HTTP clients [default: the advertised host and --http-port]
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) advertise_http: Option<Address>,
    /// Address advertised to other nodes [default: the advertised host and --peer-port]
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) advertise_peer: Option<Address>,
    /// Address of the standalone port that SENTINEL advertises [default: the host advertised to
    /// Redis clients and --standalone-port]
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) advertise_standalone: Option<Address>,
    /// The same for the sentinel port
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) advertise_sentinel: Option<Address>,
    /// Master names that Sentinel clients may ask for
    #[arg(long, value_name = "NAME,…", value_delimiter = ',', default_value = "mymaster")]
    pub(crate) sentinel_name: Vec<String>,
    /// Port for the Redis protocol (RESP)
    #[arg(long, value_name = "PORT", default_value_t = 7001)]
    pub(crate) resp_port: u16,
    /// Additional RESP port whose connections default to this consistency level or ladder; can be
    /// repeated
    #[arg(long, value_name = "LADDER=PORT", value_parser = level_port)]
    pub(crate) level_port: Vec<(Ladder, u16)>,
    /// Additional RESP port on which the node presents itself as one Redis server
    #[arg(long, value_name = "PORT")]
    pub(crate) standalone_port: Option<u16>,
    /// Open a port on which the node is only a Redis Sentinel, for clients that check for one
    #[arg(long, value_name = "PORT")]
    pub(crate) sentinel_port: Option<u16>,
    /// Port for HTTP
    #[arg(long, value_name = "PORT", default_value_t = 7101)]
    pub(crate) http_port: u16,
    /// Consistency level or ladder for HTTP requests that specify none; "linearizable;300ms,
    /// eventual" stays available without a quorum
    #[arg(long, value_name = "LADDER", default_value = "linearizable")]
    pub(crate) http_level: Ladder,
    /// Port for traffic between nodes
    #[arg(long, value_name = "PORT", default_value_t = 7201)]
    pub(crate) peer_port: u16,
    /// Peer addresses of members of the cluster to join, or of the initial members with
    /// --bootstrap-expect; may include this node
    #[arg(long, value_name = "HOST:PORT,…", value_delimiter = ',')]
    pub(crate) join: Vec<String>,
    /// Bootstrap a cluster once this many nodes have found each other, or join it if it exists
    /// [default: 1 without --join]
    #[arg(long, value_name = "N")]
    pub(crate) bootstrap_expect: Option<usize>,
    /// Replicas of each shard, limited by the number of nodes; applies at bootstrap, and `quartet
    /// settings` changes it later [default: 3]
    #[arg(long, value_name = "N")]
    pub(crate) replicas: Option<u32>,
    /// Number of shards; fixed at bootstrap [default: 32]
    #[arg(long, value_name = "N")]
    pub(crate) shards: Option<u32>,
    /// Begin a new cluster with the newest backup or archive in this directory or s3://BUCKET/PATH;
    /// every initial member needs it, and restores only its own replicas
    #[arg(long, value_name = "LOCATION")]
    pub(crate) restore_from: Option<PathBuf>,
    /// Number of worker threads, each with its own shards and clients; can change between restarts
    /// [default: CPUs minus one, at most 8]
    #[arg(long, value_name = "N", env = "QUARTET_CORES")]
    pub(crate) cores: Option<u8>,
    /// Failure domain of this node, such as a machine, rack or building; a shard's replicas are
    /// spread across zones
    #[arg(long, value_name = "NAME")]
    pub(crate) zone: Option<String>,
    /// Region or site of this node, such as eu; each region gets a replica of every shard, and
    /// `quartet settings --voter-regions` chooses those that vote
    #[arg(long, value_name = "NAME")]
    pub(crate) region: Option<String>,
    /// Evict keys or reject writes when the data reaches this size, such as 512m or 2Gi; `auto` is
    /// half of the container's memory, or of the machine's, and 0 is no limit [default: maxmemory
    /// if that is set, or else auto without eviction]
    #[arg(long, value_name = "BYTES", value_parser = bytes_or_auto)]
    pub(crate) memory_limit: Option<MemoryLimit>,
    /// Maximum number of connected clients; a low limit of open files reduces it
    #[arg(long, value_name = "N", default_value_t = proto::limits::DEFAULT_MAX_CLIENTS)]
    pub(crate) max_clients: usize,
    /// Maximum work of one script, in units of one Lua instruction
    #[arg(long, value_name = "UNITS", default_value_t = proto::limits::DEFAULT_SCRIPT_BUDGET)]
    pub(crate) script_budget: u64,
    /// File whose first line is the client password [default: the password in $QUARTET_REQUIREPASS]
    #[arg(long, value_name = "FILE")]
    pub(crate) requirepass_file: Option<PathBuf>,
    /// File whose first line is the secret that authenticates nodes to each other and encrypts
    /// their links [default: the secret in $QUARTET_CLUSTER_SECRET]
    #[arg(long, value_name = "FILE")]
    pub(crate) cluster_secret_file: Option<PathBuf>,
    /// File with a second secret that is accepted, while the secret is being changed [default: the
    /// secret in $QUARTET_OLD_CLUSTER_SECRET]
    #[arg(long, value_name = "FILE")]
    pub(crate) old_cluster_secret_file: Option<PathBuf>,
    /// File with the password of the user `admin`, who has all rights on this node and cannot be
    /// changed by commands [default: the password in $QUARTET_ADMIN_PASSWORD]
    #[arg(long, value_name = "FILE")]
    pub(crate) admin_password_file: Option<PathBuf>,
    /// File with the password of the HTTP login `metrics`, which can only read /metrics and does
    /// not depend on the cluster's users [default: the password in $QUARTET_METRICS_PASSWORD]
    #[arg(long, value_name = "FILE")]
    pub(crate) metrics_password_file: Option<PathBuf>,
    /// Serve other machines even if they need no password, which gives anyone who reaches this node
    /// full access
    #[arg(long)]
    pub(crate) allow_open: bool,
    /// Host names under which HTTP serves requests without a login, besides localhost, IP addresses
    /// and the advertised names; can be repeated
    #[arg(long, value_name = "HOST,…", value_delimiter = ',')]
    pub(crate) allowed_host: Vec<String>,
    /// PEM certificate that enables TLS on the RESP and HTTP ports; reloaded when it changes
    #[arg(long, value_name = "FILE")]
    pub(crate) tls_cert: Option<PathBuf>,
    /// Private key of --tls-cert
    #[arg(long, value_name = "FILE")]
    pub(crate) tls_key: Option<PathBuf>,
    /// Whether clients must use TLS; `optional` serves both kinds on the same ports [default:
    /// required]
    #[arg(long, value_name = "MODE", value_parser = ["required", "optional"])]
    pub(crate) tls: Option<String>,
    /// CAs of client certificates; such a certificate logs in as the user that it names
    #[arg(long, value_name = "FILE")]
    pub(crate) tls_client_ca: Option<PathBuf>,
    /// Whether every client needs such a certificate, alone or with a password; no client is then
    /// `default` without a login [default: optional]
    #[arg(long, value_name = "MODE", value_parser = ["optional", "certificate", "certificate-and-password"])]
    pub(crate) tls_client_auth: Option<String>,
    /// PEM certificate that this node presents to other nodes, in addition to the cluster secret
    #[arg(long, value_name = "FILE")]
    pub(crate) peer_cert: Option<PathBuf>,
    /// Private key of --peer-cert
    #[arg(long, value_name = "FILE")]
    pub(crate) peer_key: Option<PathBuf>,
    /// Require other nodes to present a certificate from these CAs
    #[arg(long, value_name = "FILE")]
    pub(crate) peer_ca: Option<PathBuf>,
    /// Append logins, denials and administrative commands to this file as JSON lines, or to stdout
    /// for `-`; reopened on SIGHUP
    #[arg(long, value_name = "FILE")]
    pub(crate) audit_log: Option<PathBuf>,
    /// Rotate the audit log at this size, and keep only the administrative records of older files;
    /// `off` leaves rotation to you [default: 64MiB]
    #[arg(long, value_name = "BYTES", value_parser = bytes_or_off)]
    pub(crate) audit_log_size: Option<u64>,
    /// After SIGTERM, keep serving for this long while /readyz returns 503, so that load balancers
    /// can react; a bare number is seconds
    #[arg(long, value_name = "TIME", default_value = "0s", value_parser = delay)]
    pub(crate) stop_delay: Duration,
    /// If this node has already left its cluster, wait without serving instead of exiting with 2
    #[arg(long)]
    pub(crate) wait_if_left: bool,
    /// Keep the cluster's data and backups readable by the previous release, so that you can roll
    /// back; the upgrade finishes once no node has this option
    #[arg(long)]
    pub(crate) hold_upgrade: bool,
    /// Use leases for linearizable reads although this is a virtual machine; set it only if the
    /// machine is never paused, saved or migrated in a way that stops its clock
    #[arg(long)]
    pub(crate) trust_clock: bool,
    /// Allow any client to cut this node's links and pause it (`quartet fault`); for testing only
    #[arg(long)]
    pub(crate) allow_faults: bool,
    /// Switch stable reads on without waiting for a causal request (set by `dev`)
    #[arg(long, hide = true)]
    pub(crate) expect_causal: bool,
    /// Delay the frames to these nodes, as if they were far away (set by `dev`)
    #[arg(long, value_name = "NODE=MS", value_delimiter = ',', value_parser = distance, hide = true)]
    pub(crate) simulate_distance: Vec<(u64, u64)>,
    /// Divide the automatic memory limit among this many nodes (set by `dev`)
    #[arg(long, value_name = "N", hide = true)]
    pub(crate) share_memory: Option<std::num::NonZeroU64>,
    /// Exit when the parent process, which must have this ID, exits (set by `dev`)
    #[arg(long, value_name = "PID", hide = true)]
    pub(crate) exit_with_parent: Option<u32>,
    #[arg(skip)]
    pub(crate) sources: Sources,
}

#[derive(Debug, Args)]
pub(crate) struct Dev {
    /// Number of nodes [default: 3, or that of the existing cluster]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=MAX_DEV_NODES))]
    pub(crate) nodes: Option<u64>,
    /// Divide the nodes among these regions, such as us,eu,ap, with round trips of 70 ms or more
    /// between them; leaders prefer the first
    #[arg(long, value_name = "LIST")]
    pub(crate) regions: Option<String>,
    /// Directory for the cluster's data; created if it does not exist
    #[arg(long, value_name = "DIR", default_value = "./quartet-dev")]
    pub(crate) data: PathBuf,
    /// Host name or IP address to listen on; in a container, use 0.0.0.0 and publish the ports
    /// under the same numbers [default: 127.0.0.1]
    #[arg(long, value_name = "HOST", env = "QUARTET_LISTEN")]
    pub(crate) listen: Option<String>,
    /// Serve other machines even if they need no password; a --listen beyond loopback needs this or
    /// a password
    #[arg(long, env = "QUARTET_ALLOW_OPEN", value_parser = switch)]
    pub(crate) allow_open: bool,
    /// Host names under which HTTP serves requests without a login, besides localhost and IP
    /// addresses; can be repeated
    #[arg(long, value_name = "HOST,…", value_delimiter = ',', env = "QUARTET_ALLOWED_HOST")]
    pub(crate) allowed_host: Vec<String>,
    /// RESP port of the first node [default: 7001, or that of the existing cluster]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..=65_000))]
    pub(crate) port: Option<u16>,
    /// Number of shards of a new cluster [default: 32]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(MAX_SHARDS)))]
    pub(crate) shards: Option<u32>,
    /// Replicas of each shard of a new cluster [default: 3]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=MAX_REPLICAS as i64))]
    pub(crate) replicas: Option<u32>,
    /// Consistency level or ladder for HTTP requests that specify none, such as
    /// "linearizable;300ms, eventual" [default: linearizable]
    #[arg(long, value_name = "LADDER")]
    pub(crate) http_level: Option<Ladder>,
    /// Memory limit of each node, such as 256m; `auto` divides half of the memory among the nodes,
    /// and 0 is no limit [default: maxmemory if that is set, or else auto without eviction]
    #[arg(long, value_name = "BYTES", value_parser = bytes_or_auto)]
    pub(crate) memory_limit: Option<MemoryLimit>,
    /// Maximum work of one script, in units of one Lua instruction [default: as for `start`]
    #[arg(long, value_name = "UNITS", value_parser = clap::value_parser!(u64).range(proto::limits::MIN_SCRIPT_BUDGET..=proto::limits::MAX_SCRIPT_BUDGET))]
    pub(crate) script_budget: Option<u64>,
    /// Require TLS from clients, with certificates that are created in DIR/tls; stays on while
    /// they exist
    #[arg(long)]
    pub(crate) tls: bool,
    /// Run the cluster in the background, and return when it is ready
    #[arg(short, long, conflicts_with = "stop")]
    pub(crate) detach: bool,
    /// Stop the cluster that is running in the --data directory
    #[arg(long)]
    pub(crate) stop: bool,
    /// Run as the background process of --detach
    #[arg(long, hide = true)]
    pub(crate) background: bool,
    /// Print the cluster's nodes and addresses as one line of JSON when it is ready
    #[arg(long)]
    pub(crate) json: bool,
    /// Write node logs to stderr instead of files
    #[arg(long)]
    pub(crate) verbose: bool,
    /// File whose first line is the client password [default: the password in $QUARTET_REQUIREPASS]
    #[arg(long, value_name = "FILE")]
    pub(crate) requirepass_file: Option<PathBuf>,
    /// File whose first line is the secret that authenticates nodes to each other and encrypts
    /// their links [default: the secret in $QUARTET_CLUSTER_SECRET]
    #[arg(long, value_name = "FILE")]
    pub(crate) cluster_secret_file: Option<PathBuf>,
}

/// The value of an option that is on or off. An empty variable counts as unset.
pub(super) fn switch(text: &str) -> Result<bool, String> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "1" => Ok(true),
        "false" | "no" | "off" | "0" | "" => Ok(false),
        _ => Err("expected true or false".to_owned()),
    }
}

fn distance(text: &str) -> Result<(u64, u64), String> {
    let parsed = text.split_once('=').and_then(|(node, ms)| node.parse().ok().zip(ms.parse().ok()));
    parsed.ok_or_else(|| "expected a node ID and milliseconds, such as 2=35".to_owned())
}

/// A size, or 0 for `off`.
fn bytes_or_off(text: &str) -> Result<u64, String> {
    if text == "off" { Ok(0) } else { bytes(text) }
}

fn bytes_or_auto(text: &str) -> Result<MemoryLimit, String> {
    if text.trim().eq_ignore_ascii_case("auto") {
        return Ok(MemoryLimit::Auto);
    }
    bytes(text).map(MemoryLimit::Bytes).map_err(|why| format!("{why}, or auto"))
}
