//! Decides whether a request is served that has neither a password nor a certificate.
//!
//! *Its address* must be loopback, unless the node has `--allow-open`. A proxy on this machine also
//! connects from there, so the same applies to every client address that a proxy reports. These
//! headers only ever reject a request, so a client gains nothing by forging them.
//!
//! *Its `Host`* must be an IP address, `localhost` or a configured name, even with `--allow-open`.
//! The owner of a web page can point the page's host name at this node (DNS rebinding). The browser
//! then treats the node as the page's origin, and only that name reveals the attack.
//!
//! A request that has logged in needs neither check, because such a page has no credentials. Probes
//! and `/metrics` are exempt: they return no keys, and monitoring uses any address and name.

use super::AppState;
use super::access::Client;
use super::problem::Problem;
use crate::config::Config;
use axum::Extension;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use resp::security::{DENIED, UsersPhase};
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

const UNKNOWN_HOST: &str = "without a login, this node serves only requests whose Host is localhost, an IP address or an advertised name; use one of these, log in with a password, or restart the node with --allowed-host NAME";

/// The host names that are known to belong to this node.
#[derive(Clone, Debug)]
pub(crate) struct AllowedHosts(Arc<BTreeSet<String>>);

impl AllowedHosts {
    /// The names of `--listen`, the `--advertise` options and `--allowed-host`.
    pub(crate) fn of(config: &Config) -> AllowedHosts {
        let advertised = config.advertised().map(|address| address.host);
        let names = advertised.iter().chain(&config.advertise).chain(&config.allowed_hosts);
        AllowedHosts(Arc::new(names.chain([&config.listen]).map(|name| normalized(name)).collect()))
    }

    /// Whether every `Host` header is allowed. A request without one is not from a browser.
    pub(super) fn allow(&self, headers: &HeaderMap) -> bool {
        let mut hosts = headers.get_all(header::HOST).iter();
        hosts.all(|host| host.to_str().is_ok_and(|host| self.has(host)))
    }

    fn has(&self, host: &str) -> bool {
        let name = normalized(without_port(host));
        name == "localhost"
            || name.ends_with(".localhost")
            || name.parse::<IpAddr>().is_ok()
            || self.0.contains(&name)
    }
}

fn normalized(name: &str) -> String {
    name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase()
}

/// The host of `HOST`, `HOST:PORT` or `[IPV6]:PORT`, without brackets.
fn without_port(text: &str) -> &str {
    match text.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        Some((address, _)) => address,
        None => text.split_once(':').map_or(text, |(host, _)| host),
    }
}

/// The client addresses that proxies have reported. `None` is a hidden or invalid one.
pub(super) fn forwarded_for(headers: &HeaderMap) -> Vec<Option<IpAddr>> {
    let address = |text: &str| {
        let text = text.trim().trim_matches('"');
        text.parse().or_else(|_| without_port(text).parse()).ok()
    };
    let values = |name: &'static str| {
        headers.get_all(name).into_iter().map(|value| String::from_utf8_lossy(value.as_bytes()))
    };
    let mut addresses = Vec::new();
    for list in values("x-forwarded-for").chain(values("x-real-ip")) {
        addresses.extend(list.split(',').map(address));
    }
    for list in values("forwarded") {
        for (name, value) in list.split([',', ';']).filter_map(|pair| pair.split_once('=')) {
            if name.trim().eq_ignore_ascii_case("for") {
                addresses.push(address(value));
            }
        }
    }
    addresses
}

/// Checks a request that has proved no identity.
pub(super) fn check(app: &AppState, remote: SocketAddr, headers: &HeaderMap) -> Result<(), Problem> {
    let security = &app.security;
    let is_admitted = |address: Option<IpAddr>| {
        address.map_or(security.options.allows_open, |address| security.admits_open_login(address))
    };
    let (code, why) =
        if !is_admitted(Some(remote.ip())) || !forwarded_for(headers).into_iter().all(is_admitted) {
            ("loopback_only", DENIED.trim_start_matches("DENIED "))
        } else if !app.allowed_hosts.allow(headers) {
            ("cross_site", UNKNOWN_HOST)
        } else {
            return Ok(());
        };
    // The request may have a password that the cluster's users will accept.
    if security.users.phase() == UsersPhase::Starting {
        let why = "this node is starting, and does not know the cluster's users yet; retry later";
        return Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not_ready", why));
    }
    Err(Problem::new(StatusCode::FORBIDDEN, code, why))
}

/// Checks the requests for pages that need no login, while `default` needs no password.
pub(super) async fn check_public(
    State(app): State<AppState>,
    Extension(client): Extension<Arc<Client>>,
    request: Request,
    next: Next,
) -> Response {
    if app.security.users.table().is_open()
        && let Err(problem) = check(&app, client.remote, request.headers())
    {
        return problem.into_response();
    }
    next.run(request).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::{HeaderName, HeaderValue};
    use metadata::Address;

    fn headers(name: &'static str, values: &[&'static str]) -> HeaderMap {
        values.iter().map(|value| (HeaderName::from_static(name), HeaderValue::from_static(value))).collect()
    }

    #[test]
    fn a_host_is_an_address_localhost_or_a_configured_name() {
        let hosts = AllowedHosts::of(&Config {
            advertise: Some("node-1.example".into()),
            advertise_http: Some(Address::new("gateway.example", 443)),
            allowed_hosts: vec!["DB.example.".into()],
            ..Config::new("data".into())
        });
        let allows = |values: &[&'static str]| hosts.allow(&headers("host", values));
        for host in [
            "10.0.0.7",
            "127.0.0.1:7101",
            "[::1]",
            "[::1]:7101",
            "LOCALHOST.:7101",
            "db.localhost",
            "node-1.example:7101",
            "gateway.example",
            "db.example",
        ] {
            assert!(allows(&[host]), "{host}");
        }
        for host in ["shop.example", "shop", "localhost.example", "127.0.0.1.example", "a.db.example", ""] {
            assert!(!allows(&[host]), "{host}");
        }
        assert!(allows(&[]) && !allows(&["localhost", "shop.example"]));
    }

    #[test]
    fn every_address_that_a_proxy_reports_is_found() {
        let found = |name, values| -> Vec<String> {
            let shown = |address: Option<IpAddr>| address.map_or("?".to_owned(), |it| it.to_string());
            forwarded_for(&headers(name, values)).into_iter().map(shown).collect()
        };
        assert_eq!(found("x-forwarded-for", &["::1, 192.0.2.7:80", "unknown"]), ["::1", "192.0.2.7", "?"]);
        assert_eq!(found("x-real-ip", &["2001:db8::7"]), ["2001:db8::7"]);
        assert_eq!(
            found("forwarded", &["by=127.0.0.1;For=\"[2001:db8::7]:80\", for=_hidden;proto=https"]),
            ["2001:db8::7", "?"]
        );
        assert!(found("via", &["1.1 proxy"]).is_empty());
    }
}
