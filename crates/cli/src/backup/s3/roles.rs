//! Fetches the temporary credentials of a role: from STS for a web identity token, or from the
//! endpoint that a container platform provides.
//!
//! Token files are read for every request, because the platform renews them. No redirect is
//! followed, so a token goes only to the address that the environment names.

use super::credentials::{Issued, credentials, read_secret};
use super::proxy::Proxies;
use super::regions;
use super::transport::{self, Error, element};
use console::terminal::exit::{Exit, Failure};
use proto::values::printable::redact_url;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::path::PathBuf;
use std::time::Duration;
use ureq::http::Response;
use ureq::{Agent, Body};
use url::{Host, Url};

const TIMEOUT: Duration = Duration::from_secs(10);
/// The pauses between the attempts after a transient error.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(1)];
/// STS also returns this for a valid token, when it cannot fetch the keys of its issuer in time.
const INVALID_TOKEN: &str = "InvalidIdentityToken";
/// STS cannot reach the issuer of the token. The status is 400, although it is an outage.
const ISSUER_UNREACHABLE: &str = "IDPCommunicationError";
/// No role's credentials last longer. It bounds an expiry that is far in the future.
const MAX_LIFETIME: Duration = Duration::from_secs(36 * 3600);
/// Where ECS serves the credentials of a task.
const ECS_AGENT: Ipv4Addr = Ipv4Addr::new(169, 254, 170, 2);
/// Where EKS serves those of a pod.
const EKS_AGENT: (Ipv4Addr, Ipv6Addr) =
    (Ipv4Addr::new(169, 254, 170, 23), Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x23));

/// A role that is assumed with a token, as on EKS with IRSA.
pub(super) struct WebIdentity {
    agent: Agent,
    endpoint: Url,
    token_file: PathBuf,
    role: String,
    session: String,
}

impl WebIdentity {
    /// `None` if the environment names no token.
    pub(super) fn new(
        setting: &impl Fn(&str) -> Option<String>,
        region: &str,
        proxies: &Proxies,
    ) -> Result<Option<WebIdentity>, Failure> {
        let Some(token_file) = setting("AWS_WEB_IDENTITY_TOKEN_FILE") else { return Ok(None) };
        let role = setting("AWS_ROLE_ARN").ok_or_else(|| {
            Failure::bad_input("AWS_WEB_IDENTITY_TOKEN_FILE needs a role; set AWS_ROLE_ARN")
        })?;
        let own = setting("AWS_ENDPOINT_URL_STS").or_else(|| setting("AWS_ENDPOINT_URL"));
        let endpoint = own.unwrap_or_else(|| regions::endpoint("sts", region));
        let endpoint = web_address(&endpoint, "AWS_ENDPOINT_URL_STS")?;
        Ok(Some(WebIdentity {
            agent: transport::agent(&endpoint, proxies).map_err(Failure::bad_input)?,
            endpoint,
            token_file: token_file.into(),
            role,
            session: setting("AWS_ROLE_SESSION_NAME").unwrap_or_else(|| "quartet".to_owned()),
        }))
    }

    pub(super) fn fetch(&self) -> Result<Issued, Failure> {
        let token = read_secret(&self.token_file, "web identity token")?;
        let form = [
            ("Action", "AssumeRoleWithWebIdentity"),
            ("Version", "2011-06-15"),
            ("RoleArn", &self.role),
            ("RoleSessionName", &self.session),
            ("WebIdentityToken", &token),
        ];
        let send = || {
            let request = self.agent.post(self.endpoint.as_str());
            request.config().timeout_global(Some(TIMEOUT)).build().send_form(form)
        };
        let what = format!("the credentials of {}", self.role);
        issued(&what, &self.endpoint, send, "SessionToken", element)
    }
}

/// The credentials endpoint of a container, as on ECS, or on EKS with Pod Identity.
pub(super) struct Container {
    agent: Agent,
    endpoint: Url,
    token_file: Option<PathBuf>,
    token: Option<String>,
}

impl Container {
    /// `None` if the environment names no endpoint.
    pub(super) fn new(setting: &impl Fn(&str) -> Option<String>) -> Result<Option<Container>, Failure> {
        let [relative, full] =
            ["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_CONTAINER_CREDENTIALS_FULL_URI"];
        let endpoint = match (setting(relative), setting(full)) {
            (Some(path), _) => {
                web_address(&format!("http://{ECS_AGENT}/{}", path.trim_start_matches('/')), relative)?
            }
            (None, Some(url)) => web_address(&url, full)?,
            (None, None) => return Ok(None),
        };
        if !keeps_secrets(&endpoint) {
            return Err(Failure::bad_input(format!(
                "{full} would send credentials over the network in plain text; use https, a loopback address, or the address of the ECS or EKS agent"
            )));
        }
        Ok(Some(Container {
            // The endpoint belongs to this machine, so a proxy could not reach it.
            agent: transport::agent(&endpoint, &Proxies::new(&|_| None)).map_err(Failure::bad_input)?,
            endpoint,
            token_file: setting("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE").map(PathBuf::from),
            token: setting("AWS_CONTAINER_AUTHORIZATION_TOKEN"),
        }))
    }

    pub(super) fn fetch(&self) -> Result<Issued, Failure> {
        let from_file = self.token_file.as_ref().map(|path| read_secret(path, "authorization token"));
        let token = from_file.transpose()?.or_else(|| self.token.clone());
        let send = || {
            let request = self.agent.get(self.endpoint.as_str());
            let request = token.iter().fold(request, |request, token| request.header("authorization", token));
            request.config().timeout_global(Some(TIMEOUT)).build().call()
        };
        let field = |json: &str, name: &str| {
            Some(serde_json::from_str::<serde_json::Value>(json).ok()?.get(name)?.as_str()?.to_owned())
        };
        issued("the container's credentials", &self.endpoint, send, "Token", field)
    }
}

fn web_address(text: &str, variable: &str) -> Result<Url, Failure> {
    let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    url.ok_or_else(|| {
        Failure::bad_input(format!("{} ({variable}) is no http or https URL", redact_url(text)))
    })
}

/// Whether requests to this URL are encrypted, or stay on the machine.
pub(super) fn keeps_secrets(url: &Url) -> bool {
    url.scheme() == "https"
        || match url.host() {
            Some(Host::Ipv4(address)) => address.is_loopback() || [ECS_AGENT, EKS_AGENT.0].contains(&address),
            Some(Host::Ipv6(address)) => address.is_loopback() || address == EKS_AGENT.1,
            name => name == Some(Host::Domain("localhost")),
        }
}

/// Sends a request, with retries, and takes the credentials from the fields of its response.
fn issued(
    what: &str,
    endpoint: &Url,
    send: impl Fn() -> Result<Response<Body>, ureq::Error>,
    token_field: &str,
    field: impl Fn(&str, &str) -> Option<String>,
) -> Result<Issued, Failure> {
    let failed = |exit, why: &str| {
        Failure::new(
            exit,
            format!("cannot get {what} from {}: {why}", endpoint.origin().ascii_serialization()),
        )
    };
    let mut pauses = RETRY_INTERVALS.into_iter();
    let text = loop {
        match send().map_err(transport::unsent).and_then(successful) {
            Ok(text) => break text,
            Err(Error::Transient(why, _)) => {
                std::thread::sleep(pauses.next().ok_or_else(|| failed(Exit::Unreachable, &why))?)
            }
            Err(Error::Permanent(why)) if why.contains(INVALID_TOKEN) => {
                std::thread::sleep(pauses.next().ok_or_else(|| failed(Exit::Rejected, &why))?)
            }
            Err(Error::Permanent(why)) => return Err(failed(Exit::Rejected, &why)),
            Err(Error::NotFound) => return Err(failed(Exit::Rejected, "404 Not Found")),
            Err(Error::NoCredentials(failure)) => return Err(failure),
        }
    };
    let required = |name| {
        field(&text, name).ok_or_else(|| failed(Exit::Rejected, &format!("the response has no {name}")))
    };
    let expiry = field(&text, "Expiration").and_then(|time| time.parse::<jiff::Timestamp>().ok());
    let left = |at: jiff::Timestamp| {
        Duration::try_from(at.duration_since(jiff::Timestamp::now())).unwrap_or_default()
    };
    Ok(Issued {
        credentials: credentials(
            required("AccessKeyId")?,
            required("SecretAccessKey")?,
            field(&text, token_field),
        ),
        lifetime: Some(expiry.map_or(MAX_LIFETIME, left).min(MAX_LIFETIME)),
    })
}

fn successful(response: Response<Body>) -> Result<String, Error> {
    let status = response.status();
    let text = String::from_utf8_lossy(&transport::bytes(response)?).into_owned();
    if status.is_success() {
        return Ok(text);
    }
    Err(match transport::classify(status.as_u16(), &text, None) {
        Error::Permanent(why) if why.contains(ISSUER_UNREACHABLE) => Error::Transient(why, None),
        error => error,
    })
}
