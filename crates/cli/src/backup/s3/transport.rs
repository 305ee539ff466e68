//! Sends signed S3 requests: connections, redirects, retries, and what an error response means.
//!
//! Transient failures are retried with exponential backoff and jitter, or after the time in
//! `Retry-After`. A store that has never responded gets few attempts, so that a wrong endpoint is
//! reported quickly. Every attempt is signed again.

use super::proxy::Proxies;
use console::terminal::exit::{Exit, Failure};
use rusty_s3::{Method, S3Action};
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};
use ureq::http::{Request, Response};
use ureq::tls::{Certificate, RootCerts, TlsConfig};
use ureq::{Agent, Body, ProxyProtocol};
use url::{Host, Position, Url};

/// The limit for a response that is read into memory.
const MAX_RESPONSE_BYTES: u64 = 16 * 1024 * 1024;
/// How long a request is retried after its first failure.
const RETRY_FOR: Duration = Duration::from_secs(120);
/// Attempts while the store has never responded.
const FIRST_CONTACT_ATTEMPTS: u32 = 5;
/// The backoff doubles from the first value to the second.
const FIRST_BACKOFF: Duration = Duration::from_millis(200);
const MAX_BACKOFF: Duration = Duration::from_secs(20);
const MAX_REDIRECTS: usize = 5;
/// The connect timeout, and the timeout of each read or write.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const IO_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a signature is valid.
const SIGNATURE_LIFETIME: Duration = Duration::from_secs(3600);
/// Error codes that are transient regardless of the HTTP status. The last two mean that the body
/// was damaged in transit.
const TRANSIENT_CODES: [&str; 11] = [
    "IDPCommunicationError",
    "InternalError",
    "OperationAborted",
    "RequestLimitExceeded",
    "RequestTimeout",
    "ServiceUnavailable",
    "SlowDown",
    "Throttling",
    "ThrottlingException",
    "BadDigest",
    "IncompleteBody",
];

/// Why a request has failed.
#[derive(Debug)]
pub(super) enum Error {
    /// It may succeed later, perhaps after the time that the store names.
    Transient(String, Option<Duration>),
    /// There is no such object or upload.
    NotFound,
    /// It would fail again.
    Permanent(String),
    /// It could not be signed.
    NoCredentials(Failure),
}

/// The connections to one store.
pub(super) struct Transport {
    agent: Agent,
    proxies: Proxies,
    region: String,
    has_responded: AtomicBool,
    /// Waits between attempts. Tests replace it.
    pub(super) sleep: Box<dyn Fn(Duration) + Send + Sync>,
}

impl Transport {
    pub(super) fn new(endpoint: &Url, region: &str, proxies: Proxies) -> Result<Transport, String> {
        Ok(Transport {
            agent: agent(endpoint, &proxies)?,
            proxies,
            region: region.to_owned(),
            has_responded: AtomicBool::new(false),
            sleep: Box::new(std::thread::sleep),
        })
    }

    /// Sends a request and reads its successful response, with retries.
    pub(super) fn send<'a, T>(
        &self,
        mut action: impl S3Action<'a>,
        body: &[u8],
        read: impl Fn(Response<Body>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let mut backoff = FIRST_BACKOFF;
        let mut waited = Duration::ZERO;
        let mut attempts = 0;
        let mut first_failure = None;
        loop {
            let (why, retry_after) = match self.send_once(&mut action, body).and_then(&read) {
                Err(Error::Transient(why, retry_after)) => (why, retry_after),
                result => return result,
            };
            attempts += 1;
            let spent = waited.max(first_failure.get_or_insert_with(Instant::now).elapsed());
            if spent >= RETRY_FOR
                || !self.has_responded.load(Ordering::Relaxed) && attempts >= FIRST_CONTACT_ATTEMPTS
            {
                return Err(Error::Transient(format!("{why} ({attempts} attempts)"), None));
            }
            let pause =
                retry_after.map_or_else(|| jittered(backoff), |time| time.clamp(FIRST_BACKOFF, RETRY_FOR));
            (self.sleep)(pause);
            waited += pause;
            backoff = MAX_BACKOFF.min(2 * backoff);
        }
    }

    /// One attempt, which follows redirects.
    pub(super) fn send_once<'a, A: S3Action<'a>>(
        &self,
        action: &mut A,
        body: &[u8],
    ) -> Result<Response<Body>, Error> {
        let mut url = action.sign(SIGNATURE_LIFETIME);
        let mut agent = self.agent.clone();
        for _ in 0..=MAX_REDIRECTS {
            let response = exchange(&agent, &url, action, body)?;
            self.has_responded.store(true, Ordering::Relaxed);
            let status = response.status().as_u16();
            if (200..300).contains(&status) {
                return Ok(response);
            }
            // The other redirects may change the method, which would turn an upload into a read.
            let is_followed = matches!((status, A::METHOD), (307 | 308, _) | (301..=303, Method::Get));
            let is_same_region = header(&response, REGION_HEADER).is_none_or(|region| region == self.region);
            let location = match header(&response, "location") {
                Some(location) if is_followed && is_same_region => location,
                _ => return Err(self.explain(response)),
            };
            url = redirected(&url, location, action).map_err(Error::Permanent)?;
            agent = self::agent(&url, &self.proxies).map_err(Error::Permanent)?;
        }
        Err(Error::Permanent(format!("more than {MAX_REDIRECTS} redirects")))
    }

    /// Classifies an error response.
    fn explain(&self, response: Response<Body>) -> Error {
        let status = response.status().as_u16();
        let retry_after = header(&response, "retry-after").and_then(retry_after);
        let region = header(&response, REGION_HEADER).map(str::to_owned);
        let text = String::from_utf8_lossy(&bytes(response).unwrap_or_default()).into_owned();
        let other_region =
            region.or_else(|| element(&text, "Region")).filter(|region| *region != self.region);
        match (classify(status, &text, retry_after), other_region) {
            (Error::Permanent(why), Some(region)) if status <= 400 => Error::Permanent(format!(
                "{why}; the bucket is in region {region}, not in {}: set AWS_REGION={region}",
                self.region
            )),
            (error, _) => error,
        }
    }
}

const REGION_HEADER: &str = "x-amz-bucket-region";

fn exchange<'a, A: S3Action<'a>>(
    agent: &Agent,
    url: &Url,
    action: &mut A,
    body: &[u8],
) -> Result<Response<Body>, Error> {
    let mut request = Request::builder().method(A::METHOD.to_str()).uri(url.as_str());
    for (name, value) in action.headers_mut().iter() {
        request = request.header(name, value);
    }
    let invalid = |error: ureq::http::Error| Error::Permanent(error.to_string());
    let response = match A::METHOD {
        Method::Put | Method::Post => agent.run(request.body(body).map_err(invalid)?),
        _ => agent.run(request.body(()).map_err(invalid)?),
    };
    response.map_err(unsent)
}

/// Classifies the failure of a request that has no response.
pub(super) fn unsent(error: ureq::Error) -> Error {
    match error {
        ureq::Error::Rustls(_) | ureq::Error::Tls(_) | ureq::Error::BadUri(_) | ureq::Error::Http(_) => {
            Error::Permanent(error.to_string())
        }
        error => Error::Transient(error.to_string(), None),
    }
}

/// The URL for the request after a redirect. A signature covers the host, so the same request at
/// another host is signed again. Any other target is taken as it is.
fn redirected<'a>(from: &Url, location: &str, action: &mut impl S3Action<'a>) -> Result<Url, String> {
    let mut target =
        from.join(location).map_err(|error| format!("a redirect has an invalid target: {error}"))?;
    if target.scheme() != "https" && target.scheme() != from.scheme() {
        return Err(format!("a redirect from {} to {} is not followed", from.scheme(), target.scheme()));
    }
    let is_link_local = match target.host() {
        Some(Host::Ipv4(address)) => address.is_link_local(),
        Some(Host::Ipv6(address)) => address.is_unicast_link_local(),
        _ => false,
    };
    if is_link_local && target.host() != from.host() {
        return Err("a redirect to a link-local address is not followed".to_owned());
    }
    let signature = |url: &Url| {
        url.query_pairs().find(|(name, _)| name == "X-Amz-Signature").map(|(_, value)| value.into_owned())
    };
    if target.path() == from.path() && (target.query().is_none() || signature(&target) == signature(from)) {
        action.headers_mut().insert("host", target[Position::BeforeHost..Position::AfterPort].to_owned());
        target.set_query(action.sign(SIGNATURE_LIFETIME).query());
        action.headers_mut().remove("host");
    }
    Ok(target)
}

/// Classifies an error response by its status and its XML body.
pub(super) fn classify(status: u16, text: &str, retry_after: Option<Duration>) -> Error {
    let code = element(text, "Code");
    let why = match (&code, element(text, "Message")) {
        (Some(code), Some(message)) => format!("{status} {code}: {message}"),
        (Some(code), None) => format!("{status} {code}"),
        (None, _) => format!("{status} {}", text.chars().take(200).collect::<String>()),
    };
    match (status, code.as_deref().unwrap_or_default()) {
        (_, code) if TRANSIENT_CODES.contains(&code) => Error::Transient(why, retry_after),
        (404, code) if code != "NoSuchBucket" => Error::NotFound,
        (200, "NoSuchKey" | "NoSuchUpload") => Error::NotFound,
        (501 | 505, _) => Error::Permanent(why),
        (408 | 429 | 500.., _) => Error::Transient(why, retry_after),
        _ => Error::Permanent(why),
    }
}

/// The value of `Retry-After`: seconds, or a date.
fn retry_after(value: &str) -> Option<Duration> {
    let until = || httpdate::parse_http_date(value).ok()?.duration_since(SystemTime::now()).ok();
    value.parse().ok().map(Duration::from_secs).or_else(until)
}

/// Between half of the backoff and all of it.
fn jittered(backoff: Duration) -> Duration {
    let per_mille = 500 + (RandomState::new().hash_one(()) % 501) as u32;
    backoff * per_mille / 1000
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        match error {
            Error::Transient(why, _) => Failure::new(
                Exit::Unreachable,
                format!("the object store is unavailable: {why}; check AWS_ENDPOINT_URL, or try again later"),
            ),
            Error::NoCredentials(failure) => failure,
            Error::NotFound => Failure::new(Exit::Rejected, "the object store returned 404 Not Found"),
            Error::Permanent(why) => {
                Failure::new(Exit::Rejected, format!("the object store request failed: {why}"))
            }
        }
    }
}

/// A client for this URL, which uses the system's CA certificates.
pub(super) fn agent(url: &Url, proxies: &Proxies) -> Result<Agent, String> {
    let proxy = proxies.for_url(url)?;
    let needs_tls = url.scheme() == "https"
        || proxy.as_ref().is_some_and(|proxy| proxy.protocol() == ProxyProtocol::Https);
    let mut config = Agent::config_builder()
        .proxy(proxy)
        .max_redirects(0)
        .http_status_as_error(false)
        .timeout_connect(Some(CONNECT_TIMEOUT))
        .timeout_per_read(Some(IO_TIMEOUT))
        .timeout_per_write(Some(IO_TIMEOUT));
    if needs_tls {
        let found = rustls_native_certs::load_native_certs().certs;
        if found.is_empty() {
            return Err(
                "no CA certificates were found: install the ca-certificates package, or set SSL_CERT_FILE"
                    .to_owned(),
            );
        }
        let roots = found.iter().map(|der| Certificate::from_der(der).to_owned());
        let settings = TlsConfig::builder()
            .root_certs(RootCerts::from(roots))
            .unversioned_rustls_crypto_provider(tls::provider());
        config = config.tls_config(settings.build());
    }
    Ok(config.build().into())
}

pub(super) fn header<'r>(response: &'r Response<Body>, name: &str) -> Option<&'r str> {
    response.headers().get(name)?.to_str().ok()
}

/// The body of a response.
pub(super) fn bytes(response: Response<Body>) -> Result<Vec<u8>, Error> {
    let mut body = response.into_body();
    body.with_config().limit(MAX_RESPONSE_BYTES).read_to_vec().map_err(|error| match error {
        ureq::Error::BodyExceedsLimit(_) => Error::Permanent(error.to_string()),
        error => Error::Transient(error.to_string(), None),
    })
}

/// The XML body of a response. Slow requests send status 200 first, and may then fail.
pub(super) fn xml(response: Response<Body>) -> Result<String, Error> {
    let text = String::from_utf8_lossy(&bytes(response)?).into_owned();
    if text.contains("<Error>") || text.contains("<Error ") {
        Err(classify(200, &text, None))
    } else {
        Ok(text)
    }
}

/// The text of the first XML element of this name. Stores differ in the root element and in its
/// namespace, so both are ignored.
pub(super) fn element(xml: &str, name: &str) -> Option<String> {
    let (_, rest) = xml.split_once(&format!("<{name}>"))?;
    let (text, _) = rest.split_once(&format!("</{name}>"))?;
    let entities = [
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&quot;", "\""),
        ("&#34;", "\""),
        ("&apos;", "'"),
        ("&#39;", "'"),
        ("&amp;", "&"),
    ];
    Some(entities.iter().fold(text.to_owned(), |text, (entity, plain)| text.replace(entity, plain)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rusty_s3::{Bucket, Credentials, UrlStyle};

    #[test]
    fn a_redirect_keeps_tls_and_is_signed_for_its_host() {
        let bucket = Bucket::new("https://a.test".parse().unwrap(), UrlStyle::Path, "b", "r").unwrap();
        let credentials = Credentials::new("key", "secret");
        let mut action = bucket.get_object(Some(&credentials), "k");
        let from = action.sign(SIGNATURE_LIFETIME);
        let mut follow = |location: &str| redirected(&from, location, &mut action);
        let moved = follow(from.as_str().replace("a.test", "other.test").as_str()).unwrap();
        assert_eq!((moved.host_str(), moved.path()), (Some("other.test"), "/b/k"));
        assert!(moved.query().unwrap().contains("X-Amz-Signature") && moved.query() != from.query());
        assert_eq!(follow("https://cdn.test/x?token=1").unwrap().as_str(), "https://cdn.test/x?token=1");
        assert!(follow("http://a.test/b/k").unwrap_err().contains("not followed"));
        assert!(follow("https://169.254.0.7/").unwrap_err().contains("link-local"));
    }

    #[test]
    fn retry_after_is_a_number_of_seconds_or_a_date() {
        assert_eq!(retry_after("5"), Some(Duration::from_secs(5)));
        let tomorrow = httpdate::fmt_http_date(SystemTime::now() + Duration::from_secs(86_400));
        assert!(retry_after(&tomorrow).is_some_and(|time| time > Duration::from_secs(80_000)));
        assert_eq!(retry_after("soon"), None);
    }
}
