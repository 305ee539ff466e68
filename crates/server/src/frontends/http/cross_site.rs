//! Protects the admin routes and `/redis` from cross-site request forgery (CSRF).
//!
//! A web page can make a browser POST to a node, even to one that only the browser's machine can
//! reach, and with a password that the browser has stored. But the page cannot suppress the headers
//! that the browser adds: `Sec-Fetch-Site` or, failing that, `Origin`. Other programs send neither.
//!
//! *DNS rebinding.* A page's owner can point its host name at this machine. The browser then treats
//! the page as same-origin, and only the host name reveals the attack. So a node that listens on
//! loopback without a password serves the admin routes only if the host is an IP address or
//! `localhost`.
//!
//! Requests for keys are not checked, because a proxy that forwards its public name looks the same.
//! Cross-origin pages cannot write keys, because PUT needs a CORS permission that no node grants. A
//! password also protects against rebinding, because the attacking page does not have it.

use super::problem::Problem;
use axum::http::{HeaderMap, Method, StatusCode, header};
use std::net::IpAddr;

const FOREIGN_HOST: &str = "this node has no password, so it does not serve /admin under a domain name; use localhost or an IP address as the Host, or set a password";

/// Rejects a request that a browser sent for a page of another origin. `is_open`: the node listens
/// on loopback and has no password.
pub(super) fn check(method: &Method, headers: &HeaderMap, is_open: bool) -> Result<(), Problem> {
    let header_value = |name: &str| {
        let value = headers.get(name)?;
        Some(String::from_utf8_lossy(value.as_bytes()).trim().to_ascii_lowercase())
    };
    // A page's reads have no header that sets them apart from those of programs. Those may use a
    // name without a dot, which cannot be registered.
    if method.is_safe() {
        return match header_value("host")
            .filter(|host| is_open && host.contains('.') && !is_ip_or_localhost(host))
        {
            Some(_) => Err(Problem::new(StatusCode::FORBIDDEN, "cross_site", FOREIGN_HOST)),
            None => Ok(()),
        };
    }
    let rejected = |what: &str| {
        Problem::new(
            StatusCode::FORBIDDEN,
            "cross_site",
            format!(
                "cross-site request rejected: a browser sent it for {what}; programs must omit the Origin and Sec-Fetch-Site headers"
            ),
        )
    };
    let site = header_value("sec-fetch-site");
    if site.as_deref().is_some_and(|site| !matches!(site, "same-origin" | "none")) {
        return Err(rejected("a page of another site"));
    }
    if let Some(origin) = header_value("origin") {
        let host = header_value("host").unwrap_or_default();
        // Behind a proxy, `Host` may differ from the origin, so `Sec-Fetch-Site` takes precedence.
        if site.is_none() && authority_of(&origin) != Some(host.as_str()) {
            return Err(rejected("a page of another site"));
        }
        if is_open && !is_ip_or_localhost(&host) {
            return Err(rejected("a page whose host is neither localhost nor an IP address"));
        }
    }
    // A form can send these two types without a preflight. It can also send
    // `x-www-form-urlencoded`, but that is curl's default, and all browsers send `Origin` with such
    // a form.
    let kind = header_value(header::CONTENT_TYPE.as_str()).unwrap_or_default();
    let kind = kind.split(';').next().unwrap_or_default().trim_end();
    if matches!(kind, "text/plain" | "multipart/form-data") {
        return Err(Problem::new(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            "not_json",
            format!("unsupported Content-Type {kind}; send JSON with Content-Type: application/json"),
        ));
    }
    Ok(())
}

/// `host:port` of an origin such as `http://host:port`; `null` has none.
fn authority_of(origin: &str) -> Option<&str> {
    origin.split_once("://").map(|(_, authority)| authority)
}

/// Whether a `Host` is an address or `localhost`.
fn is_ip_or_localhost(host: &str) -> bool {
    let name = match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next().unwrap_or_default(),
        None => host.rsplit_once(':').map_or(host, |(name, _)| name),
    };
    let name = name.trim_end_matches('.');
    name == "localhost" || name.ends_with(".localhost") || name.parse::<IpAddr>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(is_open: bool, headers: &[(&'static str, &'static str)]) -> Result<(), &'static str> {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            map.insert(*name, header::HeaderValue::from_static(value));
        }
        check(&Method::POST, &map, is_open).map_err(|problem| problem.code)
    }

    #[test]
    fn programs_are_allowed_and_cross_site_pages_are_rejected() {
        const HOST: (&str, &str) = ("host", "127.0.0.1:7101");
        assert_eq!(outcome(true, &[HOST]), Ok(()));
        assert_eq!(outcome(true, &[HOST, ("content-type", "application/x-www-form-urlencoded")]), Ok(()));
        assert_eq!(outcome(true, &[HOST, ("content-type", "application/json; charset=utf-8")]), Ok(()));
        for kind in ["text/plain", "Text/Plain; charset=UTF-8", "multipart/form-data; boundary=x"] {
            assert_eq!(outcome(true, &[HOST, ("content-type", kind)]), Err("not_json"), "{kind}");
        }
        for site in ["cross-site", "same-site"] {
            assert_eq!(outcome(true, &[HOST, ("sec-fetch-site", site)]), Err("cross_site"), "{site}");
        }
        for origin in ["http://evil.example", "null", "http://127.0.0.1:3000", "http://127.0.0.1"] {
            assert_eq!(outcome(true, &[HOST, ("origin", origin)]), Err("cross_site"), "{origin}");
        }
        // The node's own page.
        assert_eq!(outcome(true, &[HOST, ("origin", "http://127.0.0.1:7101")]), Ok(()));
        assert_eq!(outcome(true, &[HOST, ("sec-fetch-site", "same-origin")]), Ok(()));
        let evil = HeaderMap::from_iter([(header::ORIGIN, header::HeaderValue::from_static("null"))]);
        assert!(check(&Method::GET, &evil, true).is_ok());
    }

    #[test]
    fn dns_rebinding_is_rejected_on_loopback_without_a_password() {
        let page = |host: &'static str, origin: &'static str| [("host", host), ("origin", origin)];
        let rebound = page("evil.example:7101", "http://evil.example:7101");
        assert_eq!(outcome(true, &rebound), Err("cross_site"));
        assert_eq!(outcome(false, &rebound), Ok(()));
        let read = HeaderMap::from_iter([(header::HOST, header::HeaderValue::from_static("evil.example"))]);
        assert_eq!([true, false].map(|is_open| check(&Method::GET, &read, is_open).is_ok()), [false, true]);
        for (host, origin) in [
            ("localhost:7101", "http://localhost:7101"),
            ("db.localhost:7101", "http://db.localhost:7101"),
            ("[::1]:7101", "http://[::1]:7101"),
        ] {
            assert_eq!(outcome(true, &page(host, origin)), Ok(()), "{host}");
        }
    }
}
