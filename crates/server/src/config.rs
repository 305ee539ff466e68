//! The options of `quartet start` and their validation.

use crate::error::ServerError;
use crate::limits::{MAX_ALLOWED_HOSTS, MAX_LEVEL_PORTS, MAX_SENTINEL_NAMES};
use metadata::Address;
use proto::limits::{
    DEFAULT_MAX_CLIENTS, DEFAULT_SCRIPT_BUDGET, MAX_CORES, MAX_NODES, MAX_REPLICAS, MAX_SCRIPT_BUDGET,
    MAX_SHARDS, MAX_ZONE_BYTES, MIN_SCRIPT_BUDGET,
};
use proto::request::level::Ladder;
use resp::ClientPorts;
use resp::limits::MAX_CONNECTIONS;
pub use resp::security::ClientAuth;
use std::net::{IpAddr, Ipv6Addr};
use std::num::NonZeroU64;
use std::path::PathBuf;
use std::time::Duration;

const DEFAULT_REPLICAS: u32 = 3;
const DEFAULT_SHARDS: u32 = 32;

/// One node's settings. They do not change while it runs.
#[derive(Clone)]
pub struct Config {
    /// The data directory; created if it is missing.
    pub data: PathBuf,
    /// The host or IP address to listen on.
    pub listen: String,
    /// The host or IP address at which others reach this node. If it is not given, it is `listen`,
    /// or one of this machine's addresses if `listen` is a wildcard address.
    pub advertise: Option<String>,
    /// Where Redis clients reach this node, if that is not `advertise` with the port listened on.
    pub advertise_resp: Option<Address>,
    /// Where HTTP clients reach this node, if that is not `advertise` with the port listened on.
    pub advertise_http: Option<Address>,
    /// Where peers reach this node, if that is not `advertise` with the port listened on.
    pub advertise_peer: Option<Address>,
    /// Where clients reach the standalone port, if that is not `advertise` with the port listened
    /// on.
    pub advertise_standalone: Option<Address>,
    /// Where clients reach the sentinel port, if that is not `advertise` with the port listened on.
    pub advertise_sentinel: Option<Address>,
    /// The master names to which SENTINEL answers.
    pub sentinel_names: Vec<String>,
    /// The port for Redis clients.
    pub resp_port: u16,
    /// More ports for Redis clients, each with the ladder that its connections start with.
    pub level_ports: Vec<(Ladder, u16)>,
    /// A port for Redis clients on which the node presents itself as one server.
    pub standalone_port: Option<u16>,
    /// A port on which it presents itself as a Redis Sentinel.
    pub sentinel_port: Option<u16>,
    /// The port for HTTP.
    pub http_port: u16,
    /// The ladder of HTTP requests that name no level.
    pub http_level: Ladder,
    /// The port for peers.
    pub peer_port: u16,
    /// Peer addresses of nodes to bootstrap with or join; may include this node.
    pub join: Vec<Address>,
    /// The number of initial members, this node included. If it is `None` and `join` is empty, the
    /// node bootstraps a one-node cluster.
    pub bootstrap_expect: Option<usize>,
    /// Replicas of each shard; 3 by default. Used only at bootstrap.
    pub replicas: Option<u32>,
    /// Number of shards; 32 by default. Used only at bootstrap.
    pub shards: Option<u32>,
    /// The number of workers; see [`Config::wanted_cores`].
    pub cores: Option<u8>,
    /// The password of the default user, until the cluster stores that user.
    pub password: Option<Vec<u8>>,
    /// The secret that peers prove to each other.
    pub secret: Option<Vec<u8>>,
    /// A second secret that is accepted during a rotation.
    pub old_secret: Option<Vec<u8>>,
    /// The password of the user `admin`, which exists only on this node and cannot be changed.
    pub admin_password: Option<Vec<u8>>,
    /// The password of the HTTP login `metrics`, which can only read this node's metrics.
    pub metrics_password: Option<Vec<u8>>,
    /// Whether other machines are served even if they need no password.
    pub allows_open: bool,
    /// Further host names under which HTTP serves requests without a login.
    pub allowed_hosts: Vec<String>,
    /// The certificate of the client ports, and the CA of client certificates.
    pub tls: Option<TlsFiles>,
    /// Whether those ports then also serve clients without TLS.
    pub tls_mode: TlsMode,
    /// Whether clients need a certificate.
    pub client_auth: ClientAuth,
    /// The certificate for peer links, and the CA whose certificates peers must have.
    pub peer_tls: Option<TlsFiles>,
    /// The file of the audit log.
    pub audit_log: Option<PathBuf>,
    /// The size at which that file is rotated; 0 for never.
    pub audit_log_bytes: u64,
    /// This node's failure domain: a machine, rack or building.
    pub zone: Option<String>,
    /// This node's region. An empty name removes the recorded one.
    pub region: Option<String>,
    /// For `dev`: the time that frames take to each of these nodes, in milliseconds.
    pub simulated_distances: Vec<(u64, u64)>,
    /// The node's own memory limit. Without one, it has `maxmemory` or the default limit.
    pub memory_limit: Option<MemoryLimit>,
    /// For `dev`: the number of nodes among which the automatic limit is divided.
    pub nodes_sharing_memory: NonZeroU64,
    /// The clients that may be connected at once, if the limit of open files allows that.
    pub max_clients: usize,
    /// The work units of a script, until `CONFIG SET script-budget` changes them.
    pub script_budget: u64,
    /// Whether this node accepts fault injection (`QUARTET FAULT`).
    pub allow_faults: bool,
    /// Whether stable reads are on from the start, even if no port has the causal level.
    pub expects_causal: bool,
    /// How long the node keeps serving after SIGTERM, while it reports that it is not ready.
    pub stop_delay: Duration,
    /// Whether a node that has left its cluster waits instead of exiting when it is started again.
    pub wait_if_left: bool,
    /// Whether the node keeps the cluster at the previous release's peer protocol version.
    pub holds_upgrade: bool,
    /// Whether the operator vouches that the machine's clock never stops, so that leases are safe.
    pub trusts_clock: bool,
}

/// A value of `--memory-limit`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemoryLimit {
    /// A share of the container's or the machine's memory.
    Auto,
    /// A size. Zero means no limit.
    Bytes(u64),
}

impl std::fmt::Display for MemoryLimit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            MemoryLimit::Auto => f.write_str("auto"),
            MemoryLimit::Bytes(bytes) => write!(f, "{bytes}"),
        }
    }
}

/// The PEM files of a TLS server. The node reloads them when they change.
#[derive(Clone, Debug)]
pub struct TlsFiles {
    /// Its certificate, followed by any intermediate ones.
    pub certificate: PathBuf,
    /// Its private key.
    pub key: PathBuf,
    /// The CAs that sign the certificates of the other side.
    pub ca: Option<PathBuf>,
}

/// Which clients a port with a certificate serves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TlsMode {
    /// Only those with TLS.
    #[default]
    Required,
    /// Those with and without TLS.
    Optional,
}

impl Config {
    /// Settings of a cluster of one that listens on 127.0.0.1.
    pub fn new(data: PathBuf) -> Config {
        Config {
            data,
            listen: "127.0.0.1".to_owned(),
            advertise: None,
            advertise_resp: None,
            advertise_http: None,
            advertise_peer: None,
            resp_port: 7001,
            level_ports: Vec::new(),
            standalone_port: None,
            sentinel_port: None,
            advertise_sentinel: None,
            advertise_standalone: None,
            sentinel_names: vec!["mymaster".to_owned()],
            http_port: 7101,
            http_level: Ladder::default(),
            peer_port: 7201,
            join: Vec::new(),
            bootstrap_expect: None,
            replicas: None,
            shards: None,
            cores: None,
            password: None,
            secret: None,
            old_secret: None,
            admin_password: None,
            metrics_password: None,
            allows_open: false,
            allowed_hosts: Vec::new(),
            tls: None,
            tls_mode: TlsMode::default(),
            client_auth: ClientAuth::default(),
            peer_tls: None,
            audit_log: None,
            audit_log_bytes: crate::limits::DEFAULT_AUDIT_LOG_BYTES,
            zone: None,
            region: None,
            simulated_distances: Vec::new(),
            memory_limit: None,
            nodes_sharing_memory: NonZeroU64::MIN,
            max_clients: DEFAULT_MAX_CLIENTS,
            script_budget: DEFAULT_SCRIPT_BUDGET,
            allow_faults: false,
            expects_causal: false,
            stop_delay: Duration::ZERO,
            wait_if_left: false,
            holds_upgrade: false,
            trusts_clock: false,
        }
    }

    /// The number of initial members; `None` if the options do not determine it.
    pub fn expected_nodes(&self) -> Option<usize> {
        self.bootstrap_expect.or(if self.join.is_empty() { Some(1) } else { None })
    }

    /// Whether neither `--join` nor `--bootstrap-expect` is set.
    pub(crate) fn is_standalone(&self) -> bool {
        self.bootstrap_expect.is_none() && self.join.is_empty()
    }

    /// The host at which others reach this node.
    pub fn advertised_host(&self) -> &str {
        self.advertise.as_deref().unwrap_or(&self.listen)
    }

    /// The addresses at which others reach this node: peers, Redis clients, HTTP clients.
    pub(crate) fn advertised(&self) -> [Address; 3] {
        let at = |named: &Option<Address>, port| {
            named.clone().unwrap_or_else(|| Address::new(self.advertised_host(), port))
        };
        [
            at(&self.advertise_peer, self.peer_port),
            at(&self.advertise_resp, self.resp_port),
            at(&self.advertise_http, self.http_port),
        ]
    }

    /// The addresses at which clients reach the optional ports.
    pub(crate) fn client_ports(&self) -> ClientPorts {
        let [_, resp, _] = self.advertised();
        let address =
            |port, given: &Option<Address>| given.clone().unwrap_or(Address { port, ..resp.clone() });
        ClientPorts {
            standalone: self.standalone_port.map(|port| address(port, &self.advertise_standalone)),
            sentinel: self.sentinel_port.map(|port| address(port, &self.advertise_sentinel)),
        }
    }

    /// Replicas of each shard if this node bootstraps a cluster.
    pub fn wanted_replicas(&self) -> u32 {
        self.replicas.unwrap_or(DEFAULT_REPLICAS)
    }

    /// The number of shards if this node bootstraps a cluster.
    pub fn wanted_shards(&self) -> u32 {
        self.shards.unwrap_or(DEFAULT_SHARDS)
    }

    /// The number of workers.
    pub fn wanted_cores(&self) -> u8 {
        let cpus = std::thread::available_parallelism().map_or(1, usize::from);
        self.cores.unwrap_or(default_cores(cpus))
    }

    /// Validates the settings. The error explains how to fix them.
    pub fn check(&self) -> Result<(), ServerError> {
        let reject = |message: String| Err(ServerError::new(message));
        check_host("--listen", &self.listen)?;
        if let Some(host) = &self.advertise {
            check_host("--advertise", host)?;
            if is_unspecified(host) {
                return reject(format!(
                    "--advertise {host}: clients and peers cannot connect to a wildcard address; use this node's reachable address, or omit the option"
                ));
            }
        }
        for (option, address) in [
            ("--advertise-resp", &self.advertise_resp),
            ("--advertise-http", &self.advertise_http),
            ("--advertise-peer", &self.advertise_peer),
        ] {
            let Some(address) = address else { continue };
            address.check().map_err(|why| ServerError::new(format!("{option}: {why}")))?;
            if is_unspecified(&address.host) {
                return reject(format!(
                    "{option} {address}: cannot connect to a wildcard address; use this node's reachable address"
                ));
            }
        }
        let host = self.advertised_host();
        for (option, port) in [
            ("--resp-port", self.resp_port),
            ("--http-port", self.http_port),
            ("--peer-port", self.peer_port),
        ] {
            Address::new(host, port).check().map_err(|why| ServerError::new(format!("{option}: {why}")))?;
        }
        if self.resp_port == self.http_port
            || self.resp_port == self.peer_port
            || self.http_port == self.peer_port
        {
            return reject(
                "--resp-port, --http-port and --peer-port must be three different ports".to_owned(),
            );
        }
        let mut taken = vec![self.resp_port, self.http_port, self.peer_port];
        for (ladder, port) in &self.level_ports {
            Address::new(host, *port)
                .check()
                .map_err(|why| ServerError::new(format!("--level-port {ladder}={port}: {why}")))?;
            if taken.contains(port) {
                return reject(format!(
                    "--level-port {ladder}={port}: port {port} is already used by another option; choose a different port"
                ));
            }
            taken.push(*port);
        }
        for (option, port) in
            [("--standalone-port", self.standalone_port), ("--sentinel-port", self.sentinel_port)]
        {
            let Some(port) = port else { continue };
            Address::new(host, port).check().map_err(|why| ServerError::new(format!("{option}: {why}")))?;
            if taken.contains(&port) {
                return reject(format!(
                    "{option} {port}: the port is already used by another option; choose a different port"
                ));
            }
            taken.push(port);
        }
        if self.level_ports.len() > MAX_LEVEL_PORTS {
            return reject(format!("--level-port can be given at most {MAX_LEVEL_PORTS} times"));
        }
        let replicas = self.wanted_replicas();
        let shards = self.wanted_shards();
        if !(1..=MAX_REPLICAS).contains(&(replicas as usize)) {
            return reject(format!("--replicas {replicas}: must be between 1 and {MAX_REPLICAS}"));
        }
        if !(1..=MAX_SHARDS).contains(&shards) {
            return reject(format!("--shards {shards}: must be between 1 and {MAX_SHARDS}"));
        }
        if let Some(cores) = self.cores.filter(|cores| !(1..=MAX_CORES).contains(cores)) {
            return reject(format!("--cores {cores}: must be between 1 and {MAX_CORES}"));
        }
        if !(1..=MAX_CONNECTIONS).contains(&self.max_clients) {
            return reject(format!(
                "--max-clients {}: must be between 1 and {MAX_CONNECTIONS}",
                self.max_clients
            ));
        }
        if !(MIN_SCRIPT_BUDGET..=MAX_SCRIPT_BUDGET).contains(&self.script_budget) {
            return reject(format!(
                "--script-budget {}: must be between {MIN_SCRIPT_BUDGET} and {MAX_SCRIPT_BUDGET}",
                self.script_budget
            ));
        }
        if let Some(expect) = self.bootstrap_expect {
            if !(1..=MAX_NODES).contains(&expect) {
                return reject(format!("--bootstrap-expect {expect}: must be between 1 and {MAX_NODES}"));
            }
            if expect > 1 && self.join.is_empty() {
                return reject(format!(
                    "--bootstrap-expect {expect} needs --join with the peer address of at least one other node"
                ));
            }
        }
        if self.advertise_standalone.is_some() && self.standalone_port.is_none() {
            return reject("--advertise-standalone needs --standalone-port".to_owned());
        }
        if self.advertise_sentinel.is_some() && self.sentinel_port.is_none() {
            return reject("--advertise-sentinel needs --sentinel-port".to_owned());
        }
        let is_word = |name: &String| !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_graphic());
        if self.sentinel_names.len() > MAX_SENTINEL_NAMES || !self.sentinel_names.iter().all(is_word) {
            return reject(format!(
                "--sentinel-name: specify at most {MAX_SENTINEL_NAMES} names, in ASCII and without spaces"
            ));
        }
        if self.allowed_hosts.len() > MAX_ALLOWED_HOSTS {
            return reject(format!("--allowed-host: specify at most {MAX_ALLOWED_HOSTS} names"));
        }
        if let Some(name) = self.allowed_hosts.iter().find(|name| !is_host_name(name)) {
            let shown: String = name.chars().take(80).collect();
            return reject(format!(
                "--allowed-host {shown:?}: expected a host name in ASCII, without a scheme, port or wildcard, for example db.example.com"
            ));
        }
        if self.zone.as_ref().is_some_and(|zone| zone.len() > MAX_ZONE_BYTES) {
            return reject(format!("--zone: the name is too long; the limit is {MAX_ZONE_BYTES} bytes"));
        }
        if let Some(Err(why)) =
            self.region.as_deref().filter(|it| !it.is_empty()).map(metadata::regions::check_name)
        {
            return reject(format!("--region: {why}"));
        }
        for (option, is_set) in [
            ("--old-cluster-secret-file", self.old_secret.is_some()),
            ("--peer-cert", self.peer_tls.is_some()),
        ] {
            if is_set && self.secret.is_none() {
                return reject(format!(
                    "{option} needs a cluster secret; set --cluster-secret-file or QUARTET_CLUSTER_SECRET"
                ));
            }
        }
        for (what, bytes) in [
            ("password", &self.password),
            ("admin password", &self.admin_password),
            ("metrics password", &self.metrics_password),
            ("cluster secret", &self.secret),
            ("old cluster secret", &self.old_secret),
        ] {
            if bytes.as_ref().is_some_and(Vec::is_empty) {
                return reject(format!("the {what} is empty; set a value, or omit the option"));
            }
        }
        Ok(())
    }
}

/// Whether a host is a wildcard address.
pub(crate) fn is_unspecified(host: &str) -> bool {
    host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified())
}

/// Whether this can be the name in an HTTP `Host` header.
fn is_host_name(name: &str) -> bool {
    let is_label = |label: &str| {
        !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    name.parse::<IpAddr>().is_ok() || name.strip_suffix('.').unwrap_or(name).split('.').all(is_label)
}

/// `--listen` and `--advertise` take a host without a port. This reports common mistakes before the
/// value is stored in a data directory.
fn check_host(option: &str, host: &str) -> Result<(), ServerError> {
    let reject = |why: &str| {
        let shown: String = host.chars().take(80).collect();
        Err(ServerError::new(format!("{option} '{shown}': {why}")))
    };
    if host.is_empty() {
        return reject("the host is missing; write a name or an IP address, for example 10.0.0.7");
    }
    if host.contains("://") || host.contains('/') {
        return reject("expected a host, not a URL or network; write only the host, for example 10.0.0.7");
    }
    if let Some(inner) = host.strip_prefix('[') {
        let inner = inner.split(']').next().unwrap_or_default();
        return reject(&format!("write an IPv6 address without brackets and without a port: {inner}"));
    }
    let is_ipv6 = host.split('%').next().is_some_and(|address| address.parse::<Ipv6Addr>().is_ok());
    if let (false, Some((name, _))) = (is_ipv6, host.split_once(':')) {
        return reject(&format!(
            "expected a host without a port, as in {option} {name}; set ports with --resp-port, --http-port and --peer-port"
        ));
    }
    // Any port will do: only the host is checked.
    match Address::new(host, 1).check() {
        Ok(()) => Ok(()),
        Err(why) => reject(&why.to_string().replace(
            "HOST:PORT, for example 10.0.0.7:7201",
            "a name or an IP address, for example 10.0.0.7",
        )),
    }
}

/// The most workers that a node starts by default. Each costs CPU time and memory at rest, and with
/// this many the first is already the busiest.
pub const MAX_DEFAULT_CORES: usize = 8;

/// One CPU is left to the disk threads and the kernel. A worker without a shard still serves
/// clients.
fn default_cores(cpus: usize) -> u8 {
    (cpus - 1).clamp(1, MAX_DEFAULT_CORES) as u8
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_option_gives_more_than_eight_workers() {
        assert_eq!([1, 4, 64].map(default_cores), [1, 3, 8]);
        assert_eq!(Config { cores: Some(32), ..Config::new("data".into()) }.wanted_cores(), 32);
    }

    fn error_of(change: impl Fn(&mut Config)) -> String {
        let mut config = Config::new("data".into());
        assert_eq!(config.check(), Ok(()));
        change(&mut config);
        config.check().expect_err("invalid options").to_string()
    }

    #[test]
    fn invalid_options_are_rejected_with_a_remedy() {
        assert!(error_of(|c| c.advertise = Some("::".into())).contains("--advertise"));
        assert!(error_of(|c| c.http_port = c.resp_port).contains("three different ports"));
        assert!(
            error_of(|c| c.level_ports = vec![(Ladder::default(), c.http_port)]).contains("already used")
        );
        assert!(error_of(|c| c.level_ports = vec![(Ladder::default(), 7011); 2]).contains("already used"));
        assert!(
            error_of(|c| c.level_ports = vec![(Ladder::default(), 0)])
                .contains("--level-port linearizable=0")
        );
        assert!(error_of(|c| c.standalone_port = Some(0)).contains("--standalone-port"));
        assert!(error_of(|c| c.standalone_port = Some(c.resp_port)).contains("already used"));
        let twice = |c: &mut Config| {
            c.level_ports = vec![(Ladder::default(), 7011)];
            c.standalone_port = Some(7011);
        };
        assert!(error_of(twice).starts_with("--standalone-port 7011: the port is already used"));
        assert!(error_of(|c| c.peer_port = 0).contains("--peer-port"));
        assert!(error_of(|c| c.bootstrap_expect = Some(3)).contains("--join"));
        assert!(error_of(|c| c.replicas = Some(8)).contains("between 1 and 7"));
        assert!(error_of(|c| c.password = Some(vec![])).contains("password"));
        for name in ["", "*", "*.example", ".example", "db.example:443", "https://db.example", "a b"] {
            assert!(
                error_of(|c| c.allowed_hosts = vec![name.into()]).starts_with("--allowed-host"),
                "{name}"
            );
        }
    }
    /// Each of these is a common mistake. A node that accepted one would send it to its peers,
    /// which store it permanently.
    #[test]
    fn a_host_is_a_name_or_an_address_and_nothing_else() {
        for (host, part) in [
            ("", "the host is missing"),
            ("10.0.0.7:7201", "--advertise 10.0.0.7;"),
            ("node-1.example:7201", "--advertise node-1.example;"),
            ("[::1]", "without brackets and without a port: ::1"),
            ("[fd00::7]:7201", "without a port: fd00::7"),
            ("http://10.0.0.7", "not a URL"),
            ("10.0.0.7/24", "not a URL"),
            ("two words", "' ' is not allowed in a host name; write a name or an IP address"),
        ] {
            let error = error_of(|config| config.advertise = Some(host.into()));
            assert!(error.starts_with("--advertise '") && error.contains(part), "{host:?} gives {error:?}");
            assert!(error_of(|config| config.listen = host.into()).starts_with("--listen '"), "{host:?}");
        }
        for host in ["node-1", "10.0.0.7", "::1", "fe80::1%eth0", "0.0.0.0", "::"] {
            let config = Config { listen: host.into(), ..Config::new("data".into()) };
            assert_eq!(config.check(), Ok(()), "{host}");
        }
    }
}
