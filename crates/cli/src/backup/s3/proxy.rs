//! Chooses the HTTP proxy for a URL from the environment, by the conventions of curl.
//!
//! `ureq` can read these variables itself, but it uses the first one that is set whatever the URL's
//! scheme, and does not trim the entries of `NO_PROXY`.

use std::net::IpAddr;
use ureq::{Proxy, ProxyProtocol};
use url::{Host, Url};

/// The proxy variables: each with the name under which it was found.
pub(super) struct Proxies {
    http: Option<(String, String)>,
    https: Option<(String, String)>,
    no_proxy: String,
}

impl Proxies {
    /// Reads the variables. A name in lower case has precedence.
    pub(super) fn new(variable: &impl Fn(&str) -> Option<String>) -> Proxies {
        let find = |name: &str| {
            let names = [name.to_owned(), name.to_ascii_uppercase()];
            names.into_iter().find_map(|name| variable(&name).map(|value| (name, value)))
        };
        Proxies {
            http: find("http_proxy").or_else(|| find("all_proxy")),
            https: find("https_proxy").or_else(|| find("all_proxy")),
            no_proxy: find("no_proxy").map(|(_, list)| list.to_ascii_lowercase()).unwrap_or_default(),
        }
    }

    /// The proxy for this URL. The error does not contain the variable's value, which may have a
    /// password.
    pub(super) fn for_url(&self, url: &Url) -> Result<Option<Proxy>, String> {
        let chosen = if url.scheme() == "https" { &self.https } else { &self.http };
        let mut exceptions = self.no_proxy.split([',', ' ', '\t']).filter(|entry| !entry.is_empty());
        if exceptions.any(|entry| covers(entry, url)) {
            return Ok(None);
        }
        let Some((name, value)) = chosen else { return Ok(None) };
        match Proxy::new(value.trim()) {
            Ok(proxy) if matches!(proxy.protocol(), ProxyProtocol::Http | ProxyProtocol::Https) => {
                Ok(Some(proxy))
            }
            _ => Err(format!(
                "{name} is not the URL of an HTTP or HTTPS proxy; correct it, or add the object store's host to NO_PROXY"
            )),
        }
    }
}

/// Whether an entry of `NO_PROXY` covers a URL. An entry is `*`, a CIDR range, or an address or
/// domain with an optional port. A domain covers its subdomains.
fn covers(entry: &str, url: &Url) -> bool {
    let (entry, port) = match entry.rsplit_once(':') {
        Some((host, port)) if host.ends_with(']') || !host.contains(':') => (host, Some(port)),
        _ => (entry, None),
    };
    if port.is_some_and(|port| port.parse().ok() != url.port_or_known_default()) {
        return false;
    }
    match url.host() {
        _ if entry == "*" => true,
        Some(Host::Domain(host)) => {
            let domain = entry.trim_start_matches('*').trim_matches('.');
            let subdomain = host.trim_end_matches('.').strip_suffix(domain);
            subdomain.is_some_and(|subdomain| subdomain.is_empty() || subdomain.ends_with('.'))
        }
        Some(Host::Ipv4(address)) => is_in_range(entry, address.into()),
        Some(Host::Ipv6(address)) => is_in_range(entry, address.into()),
        None => false,
    }
}

fn is_in_range(range: &str, address: IpAddr) -> bool {
    let (network, prefix) =
        range.split_once('/').map_or((range, None), |(network, bits)| (network, Some(bits)));
    let (equal_bits, all_bits) = match (network.trim_matches(['[', ']']).parse(), address) {
        (Ok(IpAddr::V4(network)), IpAddr::V4(address)) => {
            ((network.to_bits() ^ address.to_bits()).leading_zeros(), 32)
        }
        (Ok(IpAddr::V6(network)), IpAddr::V6(address)) => {
            ((network.to_bits() ^ address.to_bits()).leading_zeros(), 128)
        }
        _ => return false,
    };
    prefix.map_or(Ok(all_bits), str::parse::<u32>).is_ok_and(|wanted| equal_bits >= wanted)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn proxy(url: &str, variables: &[(&str, &str)]) -> Result<Option<String>, String> {
        let variable = |name: &str| {
            variables.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned())
        };
        let found = Proxies::new(&variable).for_url(&url.parse().unwrap())?;
        Ok(found.map(|proxy| proxy.host().to_owned()))
    }

    #[test]
    fn the_scheme_of_the_url_selects_the_variable() {
        let secure = ("HTTPS_PROXY", "http://secure.test:3128");
        assert_eq!(proxy("http://s3.test", &[secure]), Ok(None));
        assert_eq!(proxy("https://s3.test", &[("HTTP_PROXY", "plain.test:80")]), Ok(None));
        let all = [secure, ("ALL_PROXY", "all.test:80")];
        assert_eq!(proxy("https://s3.test", &all), Ok(Some("secure.test".into())));
        assert_eq!(proxy("http://s3.test", &all), Ok(Some("all.test".into())));
        let error = proxy("http://s3.test", &[("all_proxy", "socks5://ann:secret@socks.test")]).unwrap_err();
        assert!(error.contains("all_proxy") && !error.contains("secret"), "{error}");
    }

    #[test]
    fn no_proxy_takes_domains_addresses_ranges_and_ports() {
        for (list, url, is_direct) in [
            ("localhost, 127.0.0.1", "http://127.0.0.1:9000", true),
            ("localhost 127.0.0.1", "http://localhost", true),
            ("*", "http://s3.test", true),
            ("Corp.Test", "http://s3.corp.test", true),
            (".corp.test", "http://corp.test", true),
            ("*.corp.test", "http://s3.corp.test", true),
            ("corp.test", "http://megacorp.test", false),
            ("s3.test:9000", "http://s3.test:9000", true),
            ("s3.test:9000", "http://s3.test", false),
            ("10.0.0.0/8", "http://10.1.2.3", true),
            ("10.0.0.0/16", "http://10.1.2.3", false),
            ("0.0.1", "http://127.0.0.1", false),
            ("::1", "http://[::1]:9000", true),
            ("[::1]:9000", "http://[::1]:9000", true),
            (",", "http://s3.test", false),
        ] {
            let found = proxy(url, &[("http_proxy", "proxy.test:80"), ("NO_PROXY", list)]).unwrap();
            assert_eq!(found.is_none(), is_direct, "{list} for {url}");
        }
    }
}
