//! The plan of a `dev` cluster: a data directory and the ports of each node, derived from the node
//! count and the first port.

use super::regions::Regions;
use crate::certs::{Authority, Subject};
use metadata::Address;
use quartet_client::{ClientTls, Connector};
use std::ffi::OsString;
use std::net::{IpAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};

/// The default address of all nodes.
pub(super) const LOOPBACK: &str = "127.0.0.1";
/// The distance from a node's RESP port to its HTTP port.
const HTTP_OFFSET: u16 = 100;
/// The distance from a node's RESP port to its peer port.
const PEER_OFFSET: u16 = 200;
/// The distance from a node's RESP port to its standalone port, which is 7379 by default. It is not
/// round, because a second cluster on the machine usually is a round distance away.
const STANDALONE_OFFSET: u16 = 378;
/// The distance from a node's RESP port to its sentinel port.
const SENTINEL_OFFSET: u16 = 448;

/// The validity of the nodes' certificate, which each start renews.
const CERTIFICATE_DAYS: u16 = 365;

/// A separate host for a node, which lets tests cut the network between nodes.
#[derive(Clone, Debug)]
pub struct Host {
    /// The address that the node listens on. This host can reach it.
    pub address: String,
    /// The prefix of the command that starts the node, such as `ip netns exec NAME`. It must `exec`
    /// that command.
    pub launcher: Vec<OsString>,
}

/// A cluster that `dev` can start.
#[derive(Clone)]
pub struct Plan {
    /// The binary `quartet`.
    pub program: PathBuf,
    /// The cluster's directory, which contains each node's data directory.
    pub data: PathBuf,
    /// The number of nodes.
    pub nodes: usize,
    /// The regions among which they are divided.
    pub regions: Regions,
    /// The first node's RESP port.
    pub port: u16,
    /// Whether each node opens a standalone and a sentinel port, provided that they are free.
    pub has_optional_ports: bool,
    /// The address that the nodes listen on, unless they have hosts of their own.
    pub listen: String,
    /// A host for each node. If there are none, all nodes are on this host.
    pub hosts: Vec<Host>,
    /// Further flags for each `quartet start`, such as `--shards 4`.
    pub flags: Vec<OsString>,
    /// Further environment for each node.
    pub environment: Vec<(String, String)>,
    /// The client password, if any. `dev` needs it to query the nodes' status.
    pub password: Option<String>,
    /// The TLS settings with which `dev` connects, if the nodes use TLS.
    pub tls: Option<ClientTls>,
    /// Whether the nodes log to this process's stderr instead of to files.
    pub verbose: bool,
}

/// Leaves out the password, and the environment, which may contain secrets.
impl std::fmt::Debug for Plan {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Plan")
            .field("data", &self.data)
            .field("nodes", &self.nodes)
            .field("port", &self.port)
            .field("flags", &self.flags)
            .finish_non_exhaustive()
    }
}

/// One node of a plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodePlan {
    /// The id of the node, from 1.
    pub id: u64,
    /// `HOST:PORT` of the Redis protocol.
    pub resp: String,
    /// `HOST:PORT` of HTTP.
    pub http: String,
    /// `HOST:PORT` for peers.
    pub peer: String,
    /// `HOST:PORT` of the standalone port, if the node opens it.
    pub standalone: Option<String>,
    /// `HOST:PORT` of the sentinel port, if the node opens it.
    pub sentinel: Option<String>,
    /// Its data directory.
    pub data: PathBuf,
    /// Its log file.
    pub log: PathBuf,
    /// The address at which it is reached.
    pub(super) host: String,
    launcher: Vec<OsString>,
    ports: [u16; 3],
}

impl Plan {
    /// A plan without a password or further flags.
    pub fn new(program: impl Into<PathBuf>, data: impl Into<PathBuf>, nodes: usize, port: u16) -> Plan {
        Plan {
            program: program.into(),
            data: data.into(),
            nodes,
            regions: Regions::default(),
            port,
            has_optional_ports: false,
            listen: LOOPBACK.to_owned(),
            hosts: Vec::new(),
            flags: Vec::new(),
            environment: Vec::new(),
            password: None,
            tls: None,
            verbose: false,
        }
    }

    /// Makes the nodes require TLS, with certificates from [`Plan::certificates`]. It creates or
    /// renews those.
    ///
    /// # Errors
    /// The certificates cannot be written.
    pub fn enable_tls(&mut self) -> Result<(), String> {
        let dir = self.certificates();
        let mut hosts = vec![LOOPBACK.to_owned(), "localhost".to_owned()];
        hosts.extend(Some(self.address().to_owned()).filter(|address| !hosts.contains(address)));
        hosts.extend(self.hosts.iter().map(|host| host.address.clone()));
        Authority::open(&dir)?.issue(&Subject::Nodes(&hosts), CERTIFICATE_DAYS)?;
        for (flag, file) in
            [("--tls-cert", "node.crt"), ("--tls-key", "node.key"), ("--tls-client-ca", "ca.crt")]
        {
            self.flags.extend([flag.into(), dir.join(file).into()]);
        }
        self.trust_certificates()
    }

    /// Connects with TLS, to nodes that have the certificates from [`Plan::certificates`].
    pub(super) fn trust_certificates(&mut self) -> Result<(), String> {
        let tls = ClientTls::from_files(Some(&self.certificates().join("ca.crt")), None);
        self.tls = Some(tls.map_err(|error| error.to_string())?);
        Ok(())
    }

    /// The directory of the CA and the certificates.
    pub fn certificates(&self) -> PathBuf {
        self.data.join("tls")
    }

    /// Whether an earlier start has enabled TLS.
    pub(super) fn has_certificates(&self) -> bool {
        self.certificates().join("node.crt").exists()
    }

    /// How to connect to the nodes.
    pub fn connector(&self) -> Connector {
        let mut connector = Connector::new().or_password(self.password.as_deref());
        connector.tls.clone_from(&self.tls);
        connector
    }

    /// All nodes, in the order of their ids.
    pub fn node_plans(&self) -> Vec<NodePlan> {
        (0..self.nodes).map(|index| self.node(index)).collect()
    }

    /// Whether the nodes listen on every address of this host.
    fn listens_everywhere(&self) -> bool {
        self.listen.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified())
    }

    /// The address that the nodes advertise. Loopback also works through a container's published
    /// ports.
    fn address(&self) -> &str {
        if self.listens_everywhere() { LOOPBACK } else { &self.listen }
    }

    /// Whether other machines may reach the nodes.
    pub(super) fn is_exposed(&self) -> bool {
        // As in a node, the first address counts. A node reports a name that it cannot resolve.
        let address = (self.listen.as_str(), 0).to_socket_addrs().ok().and_then(|mut found| found.next());
        address.is_some_and(|address| !address.ip().to_canonical().is_loopback())
    }

    fn node(&self, index: usize) -> NodePlan {
        let resp = self.port + index as u16;
        let ports = [resp, resp + HTTP_OFFSET, resp + PEER_OFFSET];
        let host = self.hosts.get(index);
        let address = host.map_or(self.address(), |host| &host.address);
        let at = |port: u16| Address::new(address, port).to_string();
        NodePlan {
            id: index as u64 + 1,
            host: address.to_owned(),
            launcher: host.map(|host| host.launcher.clone()).unwrap_or_default(),
            resp: at(ports[0]),
            http: at(ports[1]),
            peer: at(ports[2]),
            standalone: self.has_optional_ports.then(|| at(resp + STANDALONE_OFFSET)),
            sentinel: self.has_optional_ports.then(|| at(resp + SENTINEL_OFFSET)),
            data: self.data.join(format!("node-{}", index + 1)),
            log: self.data.join(format!("node-{}.log", index + 1)),
            ports,
        }
    }

    /// The arguments of `quartet` that start this node.
    pub(super) fn arguments(&self, node: &NodePlan) -> Vec<OsString> {
        let listen = if self.listens_everywhere() { &self.listen } else { &node.host };
        let mut arguments = start_arguments(&node.data, Some(listen), node.ports[0]);
        if *listen != node.host {
            arguments.extend(["--advertise".into(), node.host.clone().into()]);
        }
        for (name, _, port) in node.optional_ports().into_iter().filter(|(_, is_open, _)| *is_open) {
            arguments.extend([format!("--{name}-port").into(), port.to_string().into()]);
        }
        if self.nodes > 1 {
            let peers: Vec<String> = self.node_plans().into_iter().map(|node| node.peer).collect();
            arguments.extend(["--join".into(), peers.join(",").into()]);
            arguments.extend(["--bootstrap-expect".into(), self.nodes.to_string().into()]);
        }
        // Development nodes allow fault injection, and a first causal request may follow a fault.
        arguments.extend(["--allow-faults".into(), "--expect-causal".into()]);
        // They share one machine, so a pause stops all their clocks together.
        arguments.push("--trust-clock".into());
        arguments.extend(self.regions.flags(node.id, self.nodes));
        arguments.extend(self.flags.iter().cloned());
        arguments
    }

    /// The full command that starts this node, including its launcher.
    pub(super) fn words(&self, node: &NodePlan) -> Vec<OsString> {
        let program = self.program.clone().into_os_string();
        node.launcher.iter().cloned().chain([program]).chain(self.arguments(node)).collect()
    }

    /// The shell command that starts this node manually.
    pub fn restart_line(&self, node: &NodePlan) -> String {
        self.words(node).iter().map(|word| shell_quoted(word)).collect::<Vec<_>>().join(" ")
    }

    /// The shell command that resets this node's damaged data directory.
    pub(super) fn rebuild_line(&self, node: &NodePlan) -> String {
        format!("{} rebuild {}", shell_quoted(self.program.as_os_str()), shell_quoted(node.data.as_os_str()))
    }
}

/// The arguments of `quartet` that start a node with this RESP port, and with its other ports at
/// the usual distances.
pub fn start_arguments(data: &Path, host: Option<&str>, port: u16) -> Vec<OsString> {
    let mut arguments = vec!["start".into(), "--data".into(), data.into()];
    arguments.extend(host.into_iter().flat_map(|host| ["--listen".into(), host.into()]));
    for (flag, offset) in [("--resp-port", 0), ("--http-port", HTTP_OFFSET), ("--peer-port", PEER_OFFSET)] {
        arguments.extend([flag.into(), (port + offset).to_string().into()]);
    }
    arguments
}

impl NodePlan {
    /// Its ports: RESP, HTTP, peers.
    pub(super) fn ports(&self) -> [u16; 3] {
        self.ports
    }

    /// The name of each optional port, whether it opens it, and its number.
    pub(super) fn optional_ports(&self) -> [(&'static str, bool, u16); 2] {
        [
            ("standalone", self.standalone.is_some(), self.ports[0] + STANDALONE_OFFSET),
            ("sentinel", self.sentinel.is_some(), self.ports[0] + SENTINEL_OFFSET),
        ]
    }
}

/// Quotes an argument for a shell.
pub(super) fn shell_quoted(word: &std::ffi::OsStr) -> String {
    let text = Path::new(word).display().to_string();
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_./:,=+@%".contains(c);
    if !text.is_empty() && text.chars().all(plain) {
        text
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn derives_ports_and_data_dirs() {
        let plan = Plan::new("quartet", "/d", 3, 7001);
        let node = &plan.node_plans()[1];
        assert_eq!(
            (node.id, &*node.resp, &*node.http, &*node.peer),
            (2, "127.0.0.1:7002", "127.0.0.1:7102", "127.0.0.1:7202")
        );
        assert_eq!(node.data, Path::new("/d/node-2"));
    }

    #[test]
    fn nodes_that_listen_everywhere_advertise_loopback() {
        for (listen, resp, flags, is_exposed) in [
            ("0.0.0.0", "127.0.0.1:7001", "--peer-port 7201 --advertise 127.0.0.1 --allow-faults", true),
            ("192.0.2.1", "192.0.2.1:7001", "--peer-port 7201 --allow-faults", true),
            ("localhost", "localhost:7001", "--peer-port 7201 --allow-faults", false),
            ("::1", "[::1]:7001", "--peer-port 7201 --allow-faults", false),
        ] {
            let plan = Plan { listen: listen.to_owned(), ..Plan::new("quartet", "/d", 1, 7001) };
            let node = &plan.node_plans()[0];
            let line = plan.restart_line(node);
            assert!(line.contains(&format!("--listen {listen} ")) && line.contains(flags), "{line}");
            assert_eq!((&*node.resp, plan.is_exposed()), (resp, is_exposed));
        }
    }

    #[test]
    fn the_restart_command_is_shell_quoted() {
        let plan = Plan::new("quartet", "/my data", 1, 7001);
        let line = plan.restart_line(&plan.node_plans()[0]);
        assert_eq!(
            line,
            "quartet start --data '/my data/node-1' --listen 127.0.0.1 --resp-port 7001 --http-port 7101 --peer-port 7201 --allow-faults --expect-causal --trust-clock"
        );
    }
}
