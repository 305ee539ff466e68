//! The options of `quartet start`, and the check that refuses impossible ones.

use crate::refusal::Refusal;
use directory::Address;
use proto::level::Ladder;
use proto::limits::{
    DEFAULT_SCRIPT_BUDGET, MAX_CORES, MAX_LEVEL_PORTS, MAX_NODES, MAX_REPLICAS, MAX_SCRIPT_BUDGET,
    MAX_SHARDS, MAX_ZONE_BYTES, MIN_SCRIPT_BUDGET,
};
use std::net::{IpAddr, Ipv6Addr};
use std::path::PathBuf;
use std::time::Duration;

/// One node's settings. They do not change while it runs.
#[derive(Clone)]
pub struct Config {
    /// The data folder; made if it is missing.
    pub data: PathBuf,
    /// The host or IP address to listen on.
    pub listen: String,
    /// The host or IP address at which others reach this node. If it is not given, it is `listen`,
    /// or one of this machine's addresses if `listen` stands for all of them.
    pub advertise: Option<String>,
    /// Where Redis clients reach this node, if that is not `advertise` with the port listened on.
    pub advertise_resp: Option<Address>,
    /// The same for HTTP clients.
    pub advertise_http: Option<Address>,
    /// The same for peers.
    pub advertise_peer: Option<Address>,
    /// The port for Redis clients.
    pub resp_port: u16,
    /// More ports for Redis clients, each with the ladder that its connections start with.
    pub level_ports: Vec<(Ladder, u16)>,
    /// The port for HTTP.
    pub http_port: u16,
    /// The ladder of HTTP requests that name no level.
    pub http_level: Ladder,
    /// The port for peers.
    pub peer_port: u16,
    /// Peer addresses of some nodes to found a cluster with; may name this node too.
    pub join: Vec<Address>,
    /// How many nodes found the cluster, this one included. If it is `None` and `join` is empty,
    /// the node founds a cluster alone.
    pub bootstrap_expect: Option<usize>,
    /// Replicas of each shard; 3 unless given. Counts when the cluster is founded.
    pub replicas: Option<u32>,
    /// Number of shards; 32 unless given. Counts when the cluster is founded.
    pub shards: Option<u32>,
    /// How many cores serve; see [`Config::wanted_cores`].
    pub cores: Option<u8>,
    /// The password of all clients.
    pub password: Option<Vec<u8>>,
    /// The secret that peers prove to each other.
    pub secret: Option<Vec<u8>>,
    /// The machine, rack or building in which this node stands.
    pub zone: Option<String>,
    /// Above this limit, writes that grow the data are refused.
    pub memory_limit_bytes: Option<u64>,
    /// The work units of a script, until `CONFIG SET script-budget` changes them.
    pub script_budget: u64,
    /// Whether this node obeys orders to cut links and to pause (`QUARTET FAULT`).
    pub allow_faults: bool,
    /// How long the node goes on serving after SIGTERM, while it reports that it is not ready.
    pub stop_delay: Duration,
    /// Whether a node that has left its cluster waits instead of exiting when it is started again.
    pub wait_if_left: bool,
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
            zone: None,
            memory_limit_bytes: None,
            script_budget: DEFAULT_SCRIPT_BUDGET,
            allow_faults: false,
            stop_delay: Duration::ZERO,
            wait_if_left: false,
        }
    }

    /// How many nodes found the cluster; `None` if the options do not determine it.
    pub fn expected_nodes(&self) -> Option<usize> {
        self.bootstrap_expect.or(if self.join.is_empty() { Some(1) } else { None })
    }

    /// Whether the operator named neither other nodes nor their number.
    pub(crate) fn is_left_to_itself(&self) -> bool {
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

    /// Replicas of each shard in a cluster that this node founds.
    pub fn wanted_replicas(&self) -> u32 {
        self.replicas.unwrap_or(3)
    }

    /// Shards of a cluster that this node founds.
    pub fn wanted_shards(&self) -> u32 {
        self.shards.unwrap_or(32)
    }

    /// The cores of this start. Unless they are given, there is one for each processor that the
    /// process may use but one, which is left to the disk threads and the kernel. More than one for
    /// each shard would have little to do.
    pub fn wanted_cores(&self, shards: u32) -> u8 {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        self.cores.unwrap_or((processors - 1).min(shards as usize).clamp(1, MAX_CORES.into()) as u8)
    }

    /// Refuses settings that cannot work, with a sentence that names the remedy.
    pub fn check(&self) -> Result<(), Refusal> {
        let refuse = |sentence: String| Err(Refusal::new(sentence));
        check_host("--listen", &self.listen)?;
        if let Some(host) = &self.advertise {
            check_host("--advertise", host)?;
            if is_unspecified(host) {
                return refuse(format!(
                    "--advertise {host}: that is no address that others can connect to; write the one at which they reach this node, or leave the option out"
                ));
            }
        }
        for (option, address) in [
            ("--advertise-resp", &self.advertise_resp),
            ("--advertise-http", &self.advertise_http),
            ("--advertise-peer", &self.advertise_peer),
        ] {
            let Some(address) = address else { continue };
            address.check().map_err(|why| Refusal::new(format!("{option}: {why}")))?;
            if is_unspecified(&address.host) {
                return refuse(format!("{option} {address}: that is no address that others can connect to"));
            }
        }
        let host = self.advertised_host();
        for (option, port) in [
            ("--resp-port", self.resp_port),
            ("--http-port", self.http_port),
            ("--peer-port", self.peer_port),
        ] {
            Address::new(host, port).check().map_err(|why| Refusal::new(format!("{option}: {why}")))?;
        }
        if self.resp_port == self.http_port
            || self.resp_port == self.peer_port
            || self.http_port == self.peer_port
        {
            return refuse(
                "--resp-port, --http-port and --peer-port must be three different ports".to_owned(),
            );
        }
        let mut taken = vec![self.resp_port, self.http_port, self.peer_port];
        for (ladder, port) in &self.level_ports {
            Address::new(host, *port)
                .check()
                .map_err(|why| Refusal::new(format!("--level-port {ladder}={port}: {why}")))?;
            if taken.contains(port) {
                return refuse(format!(
                    "--level-port {ladder}={port}: this node has another use for port {port}; choose one of its own"
                ));
            }
            taken.push(*port);
        }
        if self.level_ports.len() > MAX_LEVEL_PORTS {
            return refuse(format!("--level-port: at most {MAX_LEVEL_PORTS} of them"));
        }
        let (replicas, shards) = (self.wanted_replicas(), self.wanted_shards());
        if !(1..=MAX_REPLICAS).contains(&(replicas as usize)) {
            return refuse(format!("--replicas {replicas}: choose 1 to {MAX_REPLICAS}"));
        }
        if !(1..=MAX_SHARDS).contains(&shards) {
            return refuse(format!("--shards {shards}: choose 1 to {MAX_SHARDS}"));
        }
        if let Some(cores) = self.cores.filter(|cores| !(1..=MAX_CORES).contains(cores)) {
            return refuse(format!("--cores {cores}: choose 1 to {MAX_CORES}"));
        }
        if !(MIN_SCRIPT_BUDGET..=MAX_SCRIPT_BUDGET).contains(&self.script_budget) {
            return refuse(format!(
                "--script-budget {}: choose {MIN_SCRIPT_BUDGET} to {MAX_SCRIPT_BUDGET}",
                self.script_budget
            ));
        }
        if let Some(expect) = self.bootstrap_expect {
            if !(1..=MAX_NODES).contains(&expect) {
                return refuse(format!("--bootstrap-expect {expect}: choose 1 to {MAX_NODES}"));
            }
            if expect > 1 && self.join.is_empty() {
                return refuse(format!(
                    "--bootstrap-expect {expect} needs --join with the peer address of at least one other node"
                ));
            }
        }
        if self.zone.as_ref().is_some_and(|zone| zone.len() > MAX_ZONE_BYTES) {
            return refuse(format!("--zone: a name has at most {MAX_ZONE_BYTES} bytes"));
        }
        for (what, bytes) in [("password", &self.password), ("cluster secret", &self.secret)] {
            if bytes.as_ref().is_some_and(Vec::is_empty) {
                return refuse(format!(
                    "the {what} is empty; write one into its file, or leave the option out"
                ));
            }
        }
        Ok(())
    }
}

/// Whether a host stands for all addresses of a machine.
pub(crate) fn is_unspecified(host: &str) -> bool {
    host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified())
}

/// `--listen` and `--advertise` take a host alone, because ports have options of their own. Common
/// mistakes are named here, before a data folder keeps them.
fn check_host(option: &str, host: &str) -> Result<(), Refusal> {
    let refuse = |why: &str| {
        let shown: String = host.chars().take(80).collect();
        Err(Refusal::new(format!("{option} '{shown}': {why}")))
    };
    if host.is_empty() {
        return refuse("the host is missing; write a name or an IP address, for example 10.0.0.7");
    }
    if host.contains("://") || host.contains('/') {
        return refuse("this is no web address; write the host alone, for example 10.0.0.7");
    }
    if let Some(inner) = host.strip_prefix('[') {
        let inner = inner.split(']').next().unwrap_or_default();
        return refuse(&format!("an IPv6 address stands here without brackets and without a port: {inner}"));
    }
    let is_ipv6 = host.split('%').next().is_some_and(|address| address.parse::<Ipv6Addr>().is_ok());
    if let (false, Some((name, _))) = (is_ipv6, host.split_once(':')) {
        return refuse(&format!(
            "the host stands here without a port, as {option} {name}; ports have options of their own: --resp-port, --http-port and --peer-port"
        ));
    }
    // Any port will do: only the host is checked.
    match Address::new(host, 1).check() {
        Ok(()) => Ok(()),
        Err(why) => refuse(&why.to_string().replace(
            "HOST:PORT, for example 10.0.0.7:7201",
            "a name or an IP address, for example 10.0.0.7",
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(change: impl Fn(&mut Config)) -> String {
        let mut config = Config::new("data".into());
        assert_eq!(config.check(), Ok(()));
        change(&mut config);
        config.check().expect_err("refused").to_string()
    }

    #[test]
    fn what_cannot_work_is_refused_with_a_way_out() {
        assert!(refusal(|c| c.advertise = Some("::".into())).contains("--advertise"));
        assert!(refusal(|c| c.http_port = c.resp_port).contains("three different ports"));
        assert!(refusal(|c| c.level_ports = vec![(Ladder::default(), c.http_port)]).contains("another use"));
        assert!(refusal(|c| c.level_ports = vec![(Ladder::default(), 7011); 2]).contains("another use"));
        assert!(
            refusal(|c| c.level_ports = vec![(Ladder::default(), 0)]).contains("--level-port linearizable=0")
        );
        assert!(refusal(|c| c.peer_port = 0).contains("--peer-port"));
        assert!(refusal(|c| c.bootstrap_expect = Some(3)).contains("--join"));
        assert!(refusal(|c| c.replicas = Some(8)).contains("1 to 7"));
        assert!(refusal(|c| c.password = Some(vec![])).contains("password"));
    }
    /// People have written each of these in the place of a host. A node that took one would have
    /// sent it to its peers, which keep it for ever.
    #[test]
    fn a_host_is_a_name_or_an_address_and_nothing_else() {
        for (host, part) in [
            ("", "the host is missing"),
            ("10.0.0.7:7201", "--advertise 10.0.0.7;"),
            ("node-1.example:7201", "--advertise node-1.example;"),
            ("[::1]", "without brackets and without a port: ::1"),
            ("[fd00::7]:7201", "without a port: fd00::7"),
            ("http://10.0.0.7", "no web address"),
            ("10.0.0.7/24", "no web address"),
            ("two words", "' ' cannot stand in a host name; write a name or an IP address"),
        ] {
            let error = refusal(|config| config.advertise = Some(host.into()));
            assert!(error.starts_with("--advertise '") && error.contains(part), "{host:?} gives {error:?}");
            assert!(refusal(|config| config.listen = host.into()).starts_with("--listen '"), "{host:?}");
        }
        for host in ["node-1", "10.0.0.7", "::1", "fe80::1%eth0", "0.0.0.0", "::"] {
            let config = Config { listen: host.into(), ..Config::new("data".into()) };
            assert_eq!(config.check(), Ok(()), "{host}");
        }
    }
}
