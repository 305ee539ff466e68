//! Hosts for one test: a network namespace for each node, all on one bridge, with links that can be
//! cut in one or both directions.
//!
//! `quartet fault` drops frames inside the processes. Here the network itself drops packets
//! silently: TCP retransmits, and no process gets an error. A cut direction has a permanent
//! neighbour entry with an unused hardware address, so the test needs `ip` but no firewall. Clients
//! reach every host over the bridge, regardless of the cuts between nodes.
//!
//! This needs root, `ip` and bash.

use cli::dev::Host;
use std::process::{Command, Stdio};

/// A hardware address that no host has.
const UNUSED_MAC: &str = "02:51:74:00:00:00";

/// The hosts. They are removed with the test.
pub(crate) struct Hosts {
    name: String,
    net: String,
    count: u64,
}

fn ip(words: &[&str]) -> bool {
    let status = Command::new("ip").args(words).stdout(Stdio::null()).stderr(Stdio::null()).status();
    status.is_ok_and(|status| status.success())
}

impl Hosts {
    /// Makes this many hosts, numbered from 1.
    pub(crate) fn make(count: u64) -> Hosts {
        // Creating the bridge reserves its number. A test that shared one would remove the other's
        // bridge, whose clients would then follow the default route out of the machine.
        let number = (20..220)
            .find(|number| ip(&["link", "add", &format!("qt{number}b"), "type", "bridge"]))
            .expect("this test needs root and ip (iproute2)");
        let hosts = Hosts { name: format!("qt{number}"), net: format!("10.91.{number}"), count };
        let bridge = hosts.bridge();
        let made = ip(&["addr", "add", &format!("{}.254/24", hosts.net), "dev", &bridge])
            && ip(&["link", "set", &bridge, "up"])
            && (1..=count).all(|host| hosts.add(host));
        assert!(made, "cannot create network namespaces");
        hosts
    }

    fn add(&self, host: u64) -> bool {
        let space = self.space(host);
        let outer = self.outer_end(host);
        ip(&["netns", "add", &space])
            && ip(&["link", "add", &outer, "type", "veth", "peer", "name", "eth0", "netns", &space])
            && ip(&["link", "set", &outer, "master", &self.bridge(), "up"])
            && ip(&["-n", &space, "link", "set", "lo", "up"])
            && ip(&["-n", &space, "addr", "add", &format!("{}/24", self.address(host)), "dev", "eth0"])
            && ip(&["-n", &space, "link", "set", "eth0", "up"])
    }

    fn bridge(&self) -> String {
        format!("{}b", self.name)
    }

    fn outer_end(&self, host: u64) -> String {
        format!("{}v{host}", self.name)
    }

    fn space(&self, host: u64) -> String {
        format!("{}n{host}", self.name)
    }

    fn address(&self, host: u64) -> String {
        format!("{}.{host}", self.net)
    }

    /// The hosts for a cluster's plan.
    pub(crate) fn plan(&self) -> Vec<Host> {
        let host = |host| Host {
            address: self.address(host),
            launcher: ["ip", "netns", "exec", &self.space(host)].map(Into::into).to_vec(),
        };
        (1..=self.count).map(host).collect()
    }

    /// Drops everything that `from` sends to `to` from now on.
    pub(crate) fn cut_one_way(&self, from: u64, to: u64) {
        let cut = [
            "-n",
            &self.space(from),
            "neigh",
            "replace",
            &self.address(to),
            "lladdr",
            UNUSED_MAC,
            "nud",
            "permanent",
            "dev",
            "eth0",
        ];
        assert!(ip(&cut), "cannot cut the link from host {from} to host {to}");
    }

    /// Cuts both directions.
    pub(crate) fn cut(&self, a: u64, b: u64) {
        self.cut_one_way(a, b);
        self.cut_one_way(b, a);
    }

    /// Cuts every pair except those that are kept.
    pub(crate) fn keep_only(&self, kept: impl Fn(u64, u64) -> bool) {
        for a in 1..=self.count {
            for b in a + 1..=self.count {
                if !kept(a, b) {
                    self.cut(a, b);
                }
            }
        }
    }

    /// Heals all links.
    pub(crate) fn heal(&self) {
        for from in 1..=self.count {
            for to in (1..=self.count).filter(|to| *to != from) {
                // This fails if nothing was cut and nothing was sent.
                ip(&["-n", &self.space(from), "neigh", "del", &self.address(to), "dev", "eth0"]);
            }
        }
    }

    /// Resets every TCP connection between this host and the others. Returns their number.
    pub(crate) fn reset_connections(&self, host: u64) -> usize {
        let others = format!("{}.0/25", self.net);
        let kill = [
            "netns",
            "exec",
            &self.space(host),
            "ss",
            "-K",
            "-n",
            "-t",
            "-H",
            "state",
            "established",
            "dst",
            &others,
        ];
        let output = Command::new("ip").args(kill).stderr(Stdio::null()).output();
        output.map_or(0, |output| String::from_utf8_lossy(&output.stdout).lines().count())
    }

    /// Whether one host can connect to an address of another, which needs both directions. Tests
    /// use it to verify that a fault is active.
    pub(crate) fn reaches(&self, from: u64, address: &str) -> bool {
        let (host, port) = address.split_once(':').expect("HOST:PORT");
        let connect = format!("exec 3<>/dev/tcp/{host}/{port}");
        ip(&["netns", "exec", &self.space(from), "timeout", "2", "bash", "-c", &connect])
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        for host in 1..=self.count {
            // The kernel would remove it only later, when the next test may need its name.
            ip(&["link", "del", &self.outer_end(host)]);
            ip(&["netns", "del", &self.space(host)]);
        }
        ip(&["link", "del", &self.bridge()]);
    }
}

#[test]
#[ignore = "soak: needs root and ip"]
fn two_tests_in_one_process_have_networks_of_their_own() {
    let first = Hosts::make(1);
    let second = Hosts::make(1);
    assert_ne!(first.address(1), second.address(1));
    drop(second);
    assert!(ip(&["link", "show", &first.bridge()]));
}
