//! The address of a running Redis or Valkey: `redis://[USER:PASSWORD@]HOST:PORT[/DATABASE]`.
//!
//! Everybody on the machine can read a command line. So the password may also be in the
//! environment, under the name that `redis-cli` uses.

use percent_encoding::percent_decode_str;
use std::fmt;
use std::net::Ipv6Addr;

/// The environment variable with the password, where the URL has none.
const PASSWORD: &str = "REDISCLI_AUTH";
const DEFAULT_PORT: u16 = 6379;

/// Where a server is, and how to log in.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Address {
    /// `HOST:PORT`.
    pub(crate) at: String,
    pub(crate) user: Option<String>,
    pub(crate) password: Option<String>,
    /// `None`: all databases.
    pub(crate) database: Option<u64>,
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

/// Reads a URL.
pub(crate) fn parse(url: &str) -> Result<Address, String> {
    if url.starts_with("rediss://") {
        return Err(
            "TLS is not spoken here; forward a local port to the server, or import an RDB file".to_owned()
        );
    }
    let form = || "write redis://HOST:PORT, or redis://USER:PASSWORD@HOST:PORT/DATABASE".to_owned();
    let rest = url.strip_prefix("redis://").ok_or_else(form)?;
    // A password may hold an @ that somebody did not encode.
    let (login, place) = rest.rsplit_once('@').unwrap_or(("", rest));
    let (at, database) = place.split_once('/').unwrap_or((place, ""));
    let (host, port) = match at.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => (host, port.parse().map_err(|_| form())?),
        _ => (at, DEFAULT_PORT),
    };
    // Messages show the host, so it must not be a query or a login that lacks its `@`.
    let is_ipv6 =
        host.trim_matches(['[', ']']).split('%').next().is_some_and(|ip| ip.parse::<Ipv6Addr>().is_ok());
    let is_name = !host.contains([':', '?', '#']) && !login.contains("?password=");
    if host.is_empty() || host.contains(char::is_whitespace) || !(is_name || is_ipv6) {
        return Err(form());
    }
    let database = if database.is_empty() { None } else { Some(database.parse().map_err(|_| form())?) };
    let decoded = |text: &str| match text {
        "" => Ok(None),
        text => {
            percent_decode_str(text).decode_utf8().map(|text| Some(text.into_owned())).map_err(|_| form())
        }
    };
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    Ok(Address { at: format!("{host}:{port}"), user: decoded(user)?, password: decoded(password)?, database })
}

impl Address {
    /// The password, from the environment if the URL has none.
    pub(crate) fn secret(&self) -> Option<String> {
        let from_environment = || std::env::var(PASSWORD).ok().filter(|password| !password.is_empty());
        self.password.clone().or_else(from_environment)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_names_server_login_and_database() {
        let read = |url: &str| {
            let Address { at, user, password, database } = parse(url).unwrap();
            let database = database.map_or("all".to_owned(), |number| number.to_string());
            format!("{at} {} {} {database}", user.unwrap_or_default(), password.unwrap_or_default())
        };
        assert_eq!(read("redis://localhost:7000"), "localhost:7000   all");
        assert_eq!(read("redis://localhost"), "localhost:6379   all");
        assert_eq!(read("redis://[::1]:7000/"), "[::1]:7000   all");
        assert_eq!(read("redis://[::1]/2"), "[::1]:6379   2");
        assert_eq!(read("redis://:p%40ss@h:1/15"), "h:1  p@ss 15");
        assert_eq!(read("redis://ann:a@b@h:1/0"), "h:1 ann a@b 0");
        assert!(!format!("{:?}", parse("redis://ann:sesame@h:1")).contains("sesame"));
        for bad in
            ["localhost:6379", "http://h:1", "redis://", "redis://h:x", "redis://h:1/x", "redis://h:70000"]
        {
            assert!(parse(bad).unwrap_err().contains("redis://HOST:PORT"), "{bad}");
        }
        assert!(parse("rediss://h:1").unwrap_err().contains("TLS"));
    }
}
