//! The user, password and TLS settings of a client, and addresses in the form of URLs.

use crate::core::Failed;
use crate::core::routing::split;
use crate::error::Error;
use bytes::Bytes;
use percent_encoding::percent_decode_str;
use proto::values::printable::redact_url;
use std::{fmt, io};
use tls::ClientTls;

/// The port of a URL that has none.
const DEFAULT_PORT: u16 = 7001;

/// How to connect and log in. The default uses no TLS and no password.
///
/// ```no_run
/// use quartet_client::blocking::Client;
/// use quartet_client::{ClientTls, Connector, Options};
/// use std::path::Path;
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let tls = ClientTls::from_files(Some(Path::new("ca.crt")), None)?;
/// let connector = Connector::new().user("shop").password(std::env::var("PASSWORD")?).tls(tls);
/// let client = Client::connect_with(&["db1.example:7001"], connector, Options::default())?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct Connector {
    /// Without one, the user is the one that the client certificate names, or `default`.
    pub user: Option<String>,
    /// The user's password.
    pub password: Option<String>,
    /// The trusted CAs and the client certificate, if connections use TLS.
    pub tls: Option<ClientTls>,
}

/// The password is never shown.
impl fmt::Debug for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connector")
            .field("user", &self.user)
            .field("password", &self.password.as_ref().map(|_| "…"))
            .field("tls", &self.tls.is_some())
            .finish()
    }
}

impl Connector {
    /// Returns a connector without TLS and without a password.
    pub fn new() -> Connector {
        Connector::default()
    }

    /// Logs in as this user.
    #[must_use]
    pub fn user(self, name: impl Into<String>) -> Connector {
        Connector { user: Some(name.into()), ..self }
    }

    /// Logs in with this password.
    #[must_use]
    pub fn password(self, password: impl Into<String>) -> Connector {
        Connector { password: Some(password.into()), ..self }
    }

    /// Uses TLS for all connections.
    #[must_use]
    pub fn tls(self, tls: ClientTls) -> Connector {
        Connector { tls: Some(tls), ..self }
    }

    /// Uses this password unless there already is one.
    #[must_use]
    pub fn or_password(self, password: Option<&str>) -> Connector {
        Connector { password: self.password.or(password.map(str::to_owned)), ..self }
    }

    /// Reduces the addresses to `HOST:PORT`, and adopts what the URLs among them specify. A URL is
    /// `redis://[USER[:PASSWORD]@]HOST[:PORT]`, or `rediss://…` for TLS. It applies to all
    /// addresses, and TLS trusts the system's CAs unless the connector has its own.
    ///
    /// # Errors
    /// `Invalid` if a URL is malformed, or contradicts another one or the connector.
    pub fn adopt_urls<A: AsRef<str>>(&mut self, addresses: &[A]) -> Result<Vec<String>, Error> {
        let mut plain = None;
        let mut reduce = |address: &str| {
            let invalid = |why| Error::invalid(format!("invalid address {:?}: {why}", redact_url(address)));
            let Some((scheme, rest)) = address.split_once("://") else { return Ok(address.to_owned()) };
            match scheme {
                "rediss" => drop(self.tls.get_or_insert_with(ClientTls::system)),
                "redis" => plain = Some(invalid("redis:// means no TLS; use rediss://")),
                _ => return Err(invalid("expected HOST:PORT, redis://… or rediss://…")),
            }
            let (login, location) = rest.rsplit_once('@').unwrap_or(("", rest));
            let (user, password) = login.split_once(':').unwrap_or((login, ""));
            for (known, text) in [(&mut self.user, user), (&mut self.password, password)] {
                let text = percent_decode_str(text).decode_utf8().map_err(|_| invalid("it is not UTF-8"))?;
                if !text.is_empty() && *known.get_or_insert_with(|| text.to_string()) != text {
                    return Err(invalid("another user or password is already given"));
                }
            }
            let host = location.strip_suffix("/0").or(location.strip_suffix('/')).unwrap_or(location);
            if host.contains(['/', '?', '#']) || login.contains("?password=") {
                return Err(invalid("a database, query or fragment is not supported"));
            }
            let has_port = host.contains(':') && !host.ends_with(']');
            if !has_port {
                return Ok(format!("{host}:{DEFAULT_PORT}"));
            }
            // Without `@HOST`, this may be a password, which only the whole URL lets us hide.
            if split(host).is_none() {
                return Err(invalid("expected HOST:PORT after the scheme or the @"));
            }
            Ok(host.to_owned())
        };
        let reduced = addresses.iter().map(|address| reduce(address.as_ref())).collect::<Result<_, _>>()?;
        match plain {
            Some(error) if self.tls.is_some() => Err(error),
            _ => Ok(reduced),
        }
    }

    /// The first command of a connection.
    pub(crate) fn greeting(&self) -> Vec<Bytes> {
        crate::core::greeting_as(self.user.as_deref(), self.password.as_deref())
    }
}

/// Classifies an I/O error. Retrying does not help after an error of TLS itself.
pub(crate) fn failure(error: &io::Error) -> (Failed, String) {
    match error.kind() {
        io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => crate::timing::timed_out(),
        _ => tls::explain(error)
            .map_or_else(|| (Failed::Broken, error.to_string()), |why| (Failed::Denied, why)),
    }
}

/// Reclassifies a failure before the caller's command was sent.
pub(crate) fn not_sent(failed: (Failed, String)) -> (Failed, String) {
    let (how, what) = failed;
    (if how == Failed::Denied { how } else { Failed::NotSent }, what)
}

/// Reclassifies a failure after the caller's command may have been sent.
pub(crate) fn maybe_sent(failed: (Failed, String)) -> (Failed, String) {
    let (how, what) = failed;
    (if how == Failed::Denied { Failed::Broken } else { how }, what)
}

/// Whether an error of `PING` proves that the login succeeded. A user need not have that right.
pub(crate) fn is_logged_in(error: &Error) -> bool {
    error.message.contains("NOPERM") && error.message.contains("'ping'")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn adopted(addresses: &[&str]) -> Result<String, String> {
        let mut connector = Connector::new();
        let addresses = connector.adopt_urls(addresses).map_err(|error| error.message)?.join(",");
        let Connector { user, password, tls } = connector;
        Ok(format!(
            "{addresses} {} {} {}",
            user.unwrap_or_default(),
            password.unwrap_or_default(),
            tls.is_some()
        ))
    }

    #[test]
    fn a_url_sets_the_login_and_tls_of_all_addresses() {
        assert_eq!(adopted(&["h:1"]).unwrap(), "h:1   false");
        assert_eq!(adopted(&["redis://h/0", "redis://[::1]/"]).unwrap(), "h:7001,[::1]:7001   false");
        assert_eq!(adopted(&["a:1", "rediss://ann:p%40s:s@@b:2"]).unwrap(), "a:1,b:2 ann p@s:s@ true");
        assert_eq!(adopted(&["rediss://ann@a:1", "rediss://ann@b:2"]).unwrap(), "a:1,b:2 ann  true");
    }

    #[test]
    fn a_bad_url_is_rejected_without_its_password() {
        for bad in [
            &["http://ann:sesame@h:1"][..],
            &["redis://:sesame@h:1/3"],
            &["redis://h:1?password=sesame"],
            &["redis://h:1?password=open@sesame"],
            &["redis://:sesame@a:1", "rediss://b:2"],
            &["rediss://ann:sesame@a:1", "rediss://bob:sesame@b:2"],
        ] {
            assert!(!adopted(bad).unwrap_err().contains("sesame"), "{bad:?}");
        }
        assert!(!format!("{:?}", Connector::new().password("sesame")).contains("sesame"));
    }
}
