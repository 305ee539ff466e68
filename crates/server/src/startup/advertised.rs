//! Chooses the advertised address of a node that listens on all interfaces and has no
//! `--advertise`, such as `--listen 0.0.0.0` in a container.
//!
//! A single node advertises its first non-loopback address. It chooses again at each start, because
//! a container's address may change. Cluster members store each other's addresses, so an initial
//! member keeps the address that it bootstrapped with. A machine with several addresses needs
//! `--advertise` to bootstrap a cluster with other nodes.
//!
//! `config` handles explicit addresses.

use crate::config::{Config, is_unspecified};
use crate::error::ServerError;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Sets `advertise` if the operator did not, and logs the choice. `before` is the host with which
/// this node bootstrapped a cluster of several nodes.
pub(crate) fn settle(config: &mut Config, before: Option<&str>) -> Result<(), ServerError> {
    let ports = [&config.advertise_peer, &config.advertise_resp, &config.advertise_http];
    let is_named = config.advertise.is_some() || ports.iter().all(|named| named.is_some());
    if is_named || !is_unspecified(&config.listen) {
        return Ok(());
    }
    let host = match before {
        Some(before) => before.to_owned(),
        None => {
            let is_alone = config.expected_nodes() == Some(1);
            choose(&config.listen, &addresses(), is_alone)?.to_string()
        }
    };
    if host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback()) {
        tracing::warn!(
            "this machine has only a loopback address, so other machines cannot reach this node; advertising {host} (override with --advertise)"
        );
    } else {
        tracing::info!(
            "listening on {}, advertising {host} to clients and peers (override with --advertise)",
            config.listen
        );
    }
    config.advertise = Some(host);
    Ok(())
}

/// The addresses of this machine, in the order of its interfaces; none where the system does not
/// list them.
fn addresses() -> Vec<IpAddr> {
    let found = if_addrs::get_if_addrs().unwrap_or_else(|error| {
        tracing::debug!("cannot list this machine's addresses: {error}");
        Vec::new()
    });
    found.into_iter().map(|interface| interface.ip()).collect()
}

/// The first address that others may reach; loopback if there is none.
fn choose(listen: &str, addresses: &[IpAddr], is_alone: bool) -> Result<IpAddr, ServerError> {
    let takes_ipv6 = listen.contains(':');
    let is_reachable = |ip: &&IpAddr| match ip {
        IpAddr::V4(ip) => !ip.is_loopback() && !ip.is_link_local() && !ip.is_unspecified(),
        IpAddr::V6(ip) => {
            takes_ipv6 && !ip.is_loopback() && !ip.is_unicast_link_local() && !ip.is_unspecified()
        }
    };
    let mut found: Vec<IpAddr> = addresses.iter().filter(is_reachable).copied().collect();
    // A socket that listens on `::` takes IPv4 too, which more clients use.
    found.sort_by_key(IpAddr::is_ipv6);
    let Some(&first) = found.first() else {
        return Ok(if takes_ipv6 { Ipv6Addr::LOCALHOST.into() } else { Ipv4Addr::LOCALHOST.into() });
    };
    if !is_alone && found.len() > 1 {
        let all: Vec<String> = found.iter().map(IpAddr::to_string).collect();
        return Err(ServerError::new(format!(
            "cannot choose an address to advertise: this machine has several ({}); set --advertise to the one that the other nodes can reach",
            all.join(", ")
        )));
    }
    Ok(first)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(listen: &str, addresses: &[&str], is_alone: bool) -> String {
        let addresses: Vec<IpAddr> =
            addresses.iter().map(|address| address.parse().expect("an address")).collect();
        match choose(listen, &addresses, is_alone) {
            Ok(ip) => ip.to_string(),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn the_first_reachable_address_is_advertised() {
        let container = ["127.0.0.1", "::1", "fe80::42", "169.254.7.7", "fd00::2", "10.88.0.2", "10.99.0.2"];
        assert_eq!(chosen("0.0.0.0", &container, true), "10.88.0.2");
        assert_eq!(chosen("::", &container, true), "10.88.0.2");
        assert_eq!(chosen("::", &["::1", "fe80::42", "fd00::2"], true), "fd00::2");
        assert_eq!(chosen("0.0.0.0", &["127.0.0.1", "::1", "fd00::2"], true), "127.0.0.1");
        assert_eq!(chosen("0.0.0.0", &[], true), "127.0.0.1");
        assert_eq!(chosen("::", &["::1"], true), "::1");
    }

    #[test]
    fn a_cluster_member_with_several_addresses_needs_advertise() {
        assert_eq!(chosen("0.0.0.0", &["127.0.0.1", "10.0.0.7"], false), "10.0.0.7");
        let error = chosen("0.0.0.0", &["10.0.0.7", "192.168.0.7"], false);
        assert!(error.contains("(10.0.0.7, 192.168.0.7)") && error.contains("--advertise"), "{error}");
    }
}
