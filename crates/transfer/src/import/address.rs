//! The address of a running Redis or Valkey: `redis://[USER:PASSWORD@]HOST:PORT[/DATABASE]`, or
//! `rediss://…` for TLS.
//!
//! Every user of the machine can read a command line, so the password may also be in the
//! environment, under the name that `redis-cli` uses.

use clap::Args;
use console::connect;
use console::terminal::exit::Failure;
use percent_encoding::percent_decode_str;
use quartet_client::ClientTls;
use std::fmt;
use std::net::Ipv6Addr;
use std::path::PathBuf;
use url::Url;

/// The environment variable with the password, if the URL has none.
const PASSWORD: &str = "REDISCLI_AUTH";
const DEFAULT_PORT: u16 = 6379;

/// A server's address and credentials.
#[derive(Clone)]
pub(crate) struct Address {
    /// `HOST:PORT`.
    pub(crate) at: String,
    pub(crate) user: Option<String>,
    pub(crate) password: Option<String>,
    /// `None`: all databases.
    pub(crate) database: Option<u64>,
    pub(crate) tls: Option<ClientTls>,
}

/// The TLS options for the server of the argument `source`.
#[derive(Debug, Args)]
pub(crate) struct SourceTls {
    /// CAs of the source server, instead of the system's, or its own certificate
    #[arg(long, value_name = "FILE", requires = "source")]
    source_cacert: Option<PathBuf>,
    /// Name that the source's certificate must have, instead of the host of each address
    #[arg(long, value_name = "NAME", requires = "source")]
    source_sni: Option<String>,
    /// Client certificate for the source server
    #[arg(long, value_name = "FILE", requires_all = ["source", "source_key"])]
    source_cert: Option<PathBuf>,
    /// Private key of --source-cert
    #[arg(long, value_name = "FILE", requires = "source_cert")]
    source_key: Option<PathBuf>,
}

impl SourceTls {
    pub(crate) fn apply_to(&self, address: &Address) -> Result<Address, Failure> {
        let identity = self.source_cert.as_deref().zip(self.source_key.as_deref());
        let tls = connect::client_tls(self.source_cacert.as_deref(), identity)?;
        if (tls.is_some() || self.source_sni.is_some()) && address.tls.is_none() {
            return Err(Failure::bad_input(
                "--source-cacert, --source-cert and --source-sni need a rediss:// URL",
            ));
        }
        let Some(mut tls) = tls.or(address.tls.clone()) else { return Ok(address.clone()) };
        if let Some(ca) = &self.source_cacert {
            tls = tls.with_pinned(ca).map_err(|error| Failure::bad_input(error.to_string()))?;
        }
        if let Some(name) = &self.source_sni {
            tls = tls
                .with_server_name(name)
                .map_err(|error| Failure::bad_input(format!("--source-sni: {error}")))?;
        }
        Ok(Address { tls: Some(tls), ..address.clone() })
    }
}

/// The password is never shown.
impl fmt::Debug for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Address")
            .field("at", &self.at)
            .field("database", &self.database)
            .finish_non_exhaustive()
    }
}

/// Parses a URL. The error never quotes it, because it may contain a password.
pub(crate) fn parse(text: &str) -> Result<Address, String> {
    let address = match text.split_once("://") {
        Some(("redis" | "valkey", rest)) => parse_after_scheme(rest),
        Some(("rediss" | "valkeys", rest)) => {
            parse_after_scheme(rest).map(|address| Address { tls: Some(ClientTls::system()), ..address })
        }
        _ => None,
    };
    address.ok_or_else(|| {
        "expected redis://HOST:PORT or redis://USER:PASSWORD@HOST:PORT/DATABASE, or rediss:// for TLS"
            .to_owned()
    })
}

fn parse_after_scheme(rest: &str) -> Option<Address> {
    // The credentials are split off first: a password may contain an unencoded `/`, `?` or `#`, at
    // which `Url` would end the authority.
    let (login, location) = rest.rsplit_once('@').unwrap_or(("", rest));
    // Messages show the host, so it must not be the end of a password in a query.
    if login.contains("?password=") || location.contains(char::is_whitespace) {
        return None;
    }
    let ipv6 = ipv6_host(location);
    let standard = ipv6.map_or(location.to_owned(), |host| location.replacen(host, "[::]", 1));
    let url = Url::parse(&format!("redis://{standard}")).ok()?;
    if url.query().is_some() || url.fragment().is_some() {
        return None;
    }
    let host = match ipv6 {
        Some(host) => host.to_owned(),
        None => decode(url.host_str().filter(|host| !host.is_empty())?)?,
    };
    let database = match url.path().strip_prefix('/').unwrap_or_default() {
        "" => None,
        number => Some(number.parse().ok()?),
    };
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    Some(Address {
        at: format!("{host}:{}", url.port().unwrap_or(DEFAULT_PORT)),
        user: Some(decode(user)?).filter(|user| !user.is_empty()),
        password: Some(decode(password)?).filter(|password| !password.is_empty()),
        database,
        tls: None,
    })
}

/// The host as written, if it is an IPv6 address. `Url` rejects one that has a zone
/// (`[fe80::1%eth0]`) or no brackets.
fn ipv6_host(location: &str) -> Option<&str> {
    let authority = location.split('/').next()?;
    let host =
        authority.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')).map_or(authority, |it| it.0);
    host.trim_matches(['[', ']']).split('%').next()?.parse::<Ipv6Addr>().is_ok().then_some(host)
}

fn decode(text: &str) -> Option<String> {
    percent_decode_str(text).decode_utf8().ok().map(String::from)
}

impl Address {
    /// The password, from the environment if the URL has none. An empty one means no login.
    pub(crate) fn secret(&self) -> Option<String> {
        self.password.clone().or_else(|| std::env::var(PASSWORD).ok()).filter(|password| !password.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(url: &str) -> String {
        let Address { at, user, password, database, .. } = parse(url).expect(url);
        let database = database.map_or("all".to_owned(), |number| number.to_string());
        format!("{at} {} {} {database}", user.unwrap_or_default(), password.unwrap_or_default())
    }

    #[test]
    fn parses_host_port_and_database() {
        assert_eq!(read("redis://localhost:7000"), "localhost:7000   all");
        assert_eq!(read("valkey://localhost:7000"), "localhost:7000   all");
        assert_eq!(read("redis://localhost"), "localhost:6379   all");
        assert_eq!(read("redis://My_Host.test/3"), "My_Host.test:6379   3");
        assert_eq!(read("redis://köln:1"), "köln:1   all");
        assert_eq!(read("redis://[::1]:7000/"), "[::1]:7000   all");
        assert_eq!(read("redis://[::1]/2"), "[::1]:6379   2");
        assert_eq!(read("redis://[fe80::1%2]:7000/1"), "[fe80::1%2]:7000   1");
        assert_eq!(read("redis://::1:7000"), "::1:7000   all");
    }

    #[test]
    fn passwords_may_be_encoded_or_not() {
        assert_eq!(read("redis://:p%40ss@h:1/15"), "h:1  p@ss 15");
        assert_eq!(read("redis://ann:a@b@h:1/0"), "h:1 ann a@b 0");
        assert_eq!(read("redis://ann:a/b?c#d:e 100%@h:1"), "h:1 ann a/b?c#d:e 100% all");
        assert_eq!(read("redis://ann@h:1"), "h:1 ann  all");
        assert!(!format!("{:?}", parse("redis://ann:sesame@h:1")).contains("sesame"));
    }

    #[test]
    fn invalid_urls_are_rejected_without_quoting_them() {
        for bad in [
            "localhost:6379",
            "http://h:1",
            "redis://",
            "redis:///1",
            "redis://:1",
            "redis://h:x",
            "redis://h:1/x",
            "redis://h:70000",
            "redis://h\t:1",
            "redis://ann:sesame",
            "redis://:sesame:1",
            "redis://:sesame%ff@h",
            "redis://h#sesame",
            "redis://h?password=sesame",
            "redis://h?password=open@sesame",
        ] {
            let error = parse(bad).expect_err(bad);
            assert!(error.contains("redis://HOST:PORT") && !error.contains("sesame"), "{bad}");
        }
        assert!(parse("rediss://h:1").is_ok_and(|address| address.tls.is_some()));
    }
}
