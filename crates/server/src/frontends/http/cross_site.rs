//! Protects the admin routes and `/redis` from cross-site request forgery (CSRF).
//!
//! A web page can make a browser POST to a node, even to one that only the browser's machine can
//! reach, and with a password that the browser has stored. But the page cannot suppress the headers
//! that the browser adds: `Sec-Fetch-Site` or, failing that, `Origin`. Other programs send neither.
//!
//! Requests for keys need no check, because PUT and DELETE need a CORS permission that no node
//! grants. `open_access` rejects a page that has made itself same-origin by DNS rebinding.

use super::problem::Problem;
use axum::http::{HeaderMap, Method, StatusCode, header};

/// Rejects a change that a browser sent for a page of another origin.
pub(super) fn check(method: &Method, headers: &HeaderMap) -> Result<(), Problem> {
    if method.is_safe() {
        return Ok(());
    }
    let header_value = |name: &str| {
        let value = headers.get(name)?;
        Some(String::from_utf8_lossy(value.as_bytes()).trim().to_ascii_lowercase())
    };
    let is_cross_site = match (header_value("sec-fetch-site"), header_value("origin")) {
        // Behind a proxy, `Host` may differ from the origin, so `Sec-Fetch-Site` takes precedence.
        (Some(site), _) => !matches!(site.as_str(), "same-origin" | "none"),
        (None, Some(origin)) => authority_of(&origin) != Some(&header_value("host").unwrap_or_default()),
        (None, None) => false,
    };
    if is_cross_site {
        return Err(Problem::new(
            StatusCode::FORBIDDEN,
            "cross_site",
            "cross-site request rejected: a browser sent it for a page of another site; programs must omit the Origin and Sec-Fetch-Site headers",
        ));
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

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(headers: &[(&'static str, &'static str)]) -> Result<(), &'static str> {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            map.insert(*name, header::HeaderValue::from_static(value));
        }
        check(&Method::POST, &map).map_err(|problem| problem.code)
    }

    #[test]
    fn programs_are_allowed_and_cross_site_pages_are_rejected() {
        const HOST: (&str, &str) = ("host", "127.0.0.1:7101");
        assert_eq!(outcome(&[HOST]), Ok(()));
        assert_eq!(outcome(&[HOST, ("content-type", "application/x-www-form-urlencoded")]), Ok(()));
        assert_eq!(outcome(&[HOST, ("content-type", "application/json; charset=utf-8")]), Ok(()));
        for kind in ["text/plain", "Text/Plain; charset=UTF-8", "multipart/form-data; boundary=x"] {
            assert_eq!(outcome(&[HOST, ("content-type", kind)]), Err("not_json"), "{kind}");
        }
        for site in ["cross-site", "same-site"] {
            assert_eq!(outcome(&[HOST, ("sec-fetch-site", site)]), Err("cross_site"), "{site}");
        }
        for origin in ["http://evil.example", "null", "http://127.0.0.1:3000", "http://127.0.0.1"] {
            assert_eq!(outcome(&[HOST, ("origin", origin)]), Err("cross_site"), "{origin}");
        }
        // The node's own page.
        assert_eq!(outcome(&[HOST, ("origin", "http://127.0.0.1:7101")]), Ok(()));
        assert_eq!(outcome(&[HOST, ("sec-fetch-site", "same-origin")]), Ok(()));
        let evil = HeaderMap::from_iter([(header::ORIGIN, header::HeaderValue::from_static("null"))]);
        assert!(check(&Method::GET, &evil).is_ok());
    }
}
