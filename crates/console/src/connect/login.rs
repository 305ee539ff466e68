//! The addresses, user, password and TLS settings of a command, from its options and the
//! environment.

use super::access::Access;
use super::secret;
use crate::terminal::exit::Failure;
use proto::values::printable::redact_url;
use quartet_client::blocking::Client;
use quartet_client::{ClientTls, Connector, Options};
use std::path::{Path, PathBuf};

/// The environment variable that `--at` defaults to.
const AT_VARIABLE: &str = "QUARTET_AT";
/// The first node of `dev`.
const DEFAULT_HOST: &str = "127.0.0.1";
const DEFAULT_PORT: u16 = 7001;

/// The addresses in `--at`, or else in the environment, as `HOST:PORT`.
pub fn addresses(access: &Access) -> Result<Vec<String>, Failure> {
    let addresses = Connector::new().adopt_urls(&urls(access)?)?;
    // This checks the addresses and opens no connection.
    Client::new(&addresses, Options::default())?;
    Ok(addresses)
}

/// The addresses as the user wrote them, with their ports.
fn urls(access: &Access) -> Result<Vec<String>, Failure> {
    let named = match variable(AT_VARIABLE)? {
        _ if !access.at.is_empty() => access.at.clone(),
        Some(named) => named.split(',').map(|address| address.trim().to_owned()).collect(),
        None => vec![DEFAULT_HOST.to_owned()],
    };
    if named.iter().any(|address| has_password(address)) {
        // A password may contain a comma, so the list is redacted as a whole.
        return Err(Failure::bad_input(format!(
            "invalid address {:?}; use HOST:PORT or rediss://USER@HOST:PORT, and pass a password with --requirepass-file or {}",
            redact_url(&named.join(",")),
            secret::REQUIREPASS
        )));
    }
    Ok(named.into_iter().map(with_port).collect())
}

/// Adds the default port to a plain host. A number alone is more likely a port, and stays invalid.
fn with_port(address: String) -> String {
    let is_name = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
    let is_host = address.chars().all(is_name) && !address.chars().all(|c| c.is_ascii_digit());
    let is_ipv6 = address.starts_with('[') && address.ends_with(']');
    if is_host || is_ipv6 { format!("{address}:{DEFAULT_PORT}") } else { address }
}

/// Whether an address has any credentials besides the user of a URL.
pub fn has_password(address: &str) -> bool {
    let login = address.rsplit_once('@').map(|(login, _)| login);
    login.is_some_and(|login| login.split_once("://").is_none_or(|(_, login)| login.contains(':')))
}

/// The user, the password and the TLS settings. Options and URLs override the environment.
pub fn connector(access: &Access) -> Result<Connector, Failure> {
    let login = &access.login;
    let urls = urls(access)?;
    let is_plain = urls.iter().any(|url| url.starts_with("redis://"));
    let tls_variable = |name| {
        let value = variable(name)?;
        Ok::<_, Failure>(if is_plain { None } else { value })
    };
    let file = |option: &Option<PathBuf>, name| {
        Ok::<_, Failure>(option.clone().or(tls_variable(name)?.map(PathBuf::from)))
    };
    let certificate = file(&login.cert, "QUARTET_CERT")?;
    let key = file(&login.key, "QUARTET_KEY")?;
    if certificate.is_some() != key.is_some() {
        return Err(Failure::bad_input(
            "a client certificate needs both --cert and --key, or QUARTET_CERT and QUARTET_KEY",
        ));
    }
    let mut connector = Connector::new();
    connector.user.clone_from(&login.user);
    connector.password = login.password.get(login.requirepass_file.as_deref())?;
    let ca = file(&login.cacert, "QUARTET_CACERT")?;
    connector.tls = client_tls(ca.as_deref(), certificate.as_deref().zip(key.as_deref()))?;
    if let Some(name) = login.sni.clone().or(tls_variable("QUARTET_SNI")?) {
        let tls = connector.tls.take().unwrap_or_else(ClientTls::system).with_server_name(&name);
        let why = "invalid --sni or QUARTET_SNI; use a host name, without a scheme or port";
        connector.tls = Some(tls.map_err(|_| Failure::bad_input(why))?);
    }
    connector.adopt_urls(&urls)?;
    connector.user = connector.user.or(variable("QUARTET_USER")?);
    Ok(connector)
}

/// The TLS settings for these files, or `None` if there are none.
pub fn client_tls(
    ca: Option<&Path>,
    certificate: Option<(&Path, &Path)>,
) -> Result<Option<ClientTls>, Failure> {
    let tls = (ca.is_some() || certificate.is_some()).then(|| ClientTls::from_files(ca, certificate));
    tls.transpose().map_err(|error| Failure::bad_input(error.to_string()))
}

/// An empty variable counts as unset.
fn variable(name: &str) -> Result<Option<String>, Failure> {
    match std::env::var(name) {
        Ok(value) => Ok(Some(value).filter(|value| !value.trim().is_empty())),
        Err(std::env::VarError::NotPresent) => Ok(None),
        Err(error) => Err(Failure::bad_input(format!("{name}: {error}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_plain_host_gets_the_default_port() {
        for host in ["db-1.example", "10.0.0.7", "[::1]"] {
            assert_eq!(with_port(host.to_owned()), format!("{host}:7001"));
        }
        for other in ["db:7002", "7002", "", "::1", "redis://db", "a b"] {
            assert_eq!(with_port(other.to_owned()), other);
        }
    }
}
