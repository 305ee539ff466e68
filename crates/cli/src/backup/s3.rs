//! Requests to an object store that speaks S3: they are signed, and sent again when the store or
//! the way to it fails.
//!
//! The environment says where the store is and who asks, under the names that the tools of AWS use.
//! Nobody else is asked for credentials.

use crate::exit::{Exit, Failure};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use proto::printable::redact_url;
use rusty_s3::actions::{CreateMultipartUpload, ListObjectsV2};
use rusty_s3::{Bucket, Credentials, Method, S3Action, UrlStyle};
use std::fs::File;
use std::io::{Read, Write};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use ureq::http::{Request, Response};
use ureq::tls::{Certificate, RootCerts, TlsConfig};
use ureq::{Agent, Body};

/// Larger files are sent in pieces of this size, which wait in memory.
const PIECE_BYTES: u64 = 16 * 1024 * 1024;
/// The most pieces that a file may have.
const MAX_PIECES: u64 = 10_000;
/// An answer that is no file is shorter.
const MAX_ANSWER_BYTES: u64 = 16 * 1024 * 1024;
/// How often a request is sent before the store counts as unreachable.
const TRIES: u32 = 5;
/// The pause after the first try. It doubles each time.
const PAUSE: Duration = Duration::from_millis(200);
/// How long a connection may take, and how long the store may say nothing.
const CONNECT: Duration = Duration::from_secs(10);
const SILENCE: Duration = Duration::from_secs(60);
/// What a key may not have where it stands in a header.
const UNSAFE: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'_').remove(b'.').remove(b'~');
/// How long a signature is valid.
const SIGNED: Duration = Duration::from_secs(3600);

/// A bucket, and who asks.
pub(super) struct Store {
    bucket: Bucket,
    credentials: Credentials,
    agent: Agent,
}

/// An object, as lists have it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Object {
    pub(super) key: String,
    pub(super) bytes: u64,
}

/// Why a request has failed.
enum Failed {
    /// It may succeed later.
    ForNow(String),
    /// There is no such object.
    Absent,
    /// It would fail again.
    ForGood(String),
}

impl Store {
    /// The bucket of this name, at the store that the environment names.
    pub(super) fn from_environment(bucket: &str) -> Result<Store, Failure> {
        Store::new(bucket, |name| std::env::var(name).ok().filter(|value| !value.trim().is_empty()))
    }

    fn new(bucket: &str, setting: impl Fn(&str) -> Option<String>) -> Result<Store, Failure> {
        let (Some(key), Some(secret)) = (setting("AWS_ACCESS_KEY_ID"), setting("AWS_SECRET_ACCESS_KEY"))
        else {
            return Err(Failure::bad_input(
                "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; whoever logs in to AWS in another way has \
                 them from `aws configure export-credentials --format env`",
            ));
        };
        let credentials = match setting("AWS_SESSION_TOKEN") {
            Some(token) => Credentials::new_with_token(key, secret, token),
            None => Credentials::new(key, secret),
        };
        let region = setting("AWS_REGION").or_else(|| setting("AWS_DEFAULT_REGION"));
        let region = region.unwrap_or_else(|| "us-east-1".to_owned());
        let own = setting("AWS_ENDPOINT_URL_S3").or_else(|| setting("AWS_ENDPOINT_URL"));
        // Certificates of AWS are not valid for bucket names with dots in them.
        let style =
            if own.is_some() || bucket.contains('.') { UrlStyle::Path } else { UrlStyle::VirtualHost };
        let endpoint = own.unwrap_or_else(|| format!("https://s3.{region}.amazonaws.com"));
        let wrong = |why: String| {
            let endpoint = redact_url(&endpoint);
            Failure::bad_input(format!("{endpoint} (AWS_ENDPOINT_URL) with the bucket {bucket:?}: {why}"))
        };
        let url = endpoint.parse().map_err(|error| wrong(format!("{error}")))?;
        let bucket =
            Bucket::new(url, style, bucket.to_owned(), region).map_err(|error| wrong(format!("{error}")))?;
        Ok(Store { bucket, credentials, agent: agent(endpoint.starts_with("https:"))? })
    }

    /// All objects whose keys begin with these letters, in the order of their keys.
    pub(super) fn list(&self, prefix: &str) -> Result<Vec<Object>, Failure> {
        let (mut found, mut from) = (Vec::new(), None::<String>);
        loop {
            let mut action = self.bucket.list_objects_v2(Some(&self.credentials));
            action.with_prefix(prefix);
            if let Some(token) = from {
                action.with_continuation_token(token);
            }
            let text = self.text(action, None)?;
            let page = ListObjectsV2::parse_response(&usual("ListBucketResult", &text))
                .map_err(|error| strange(&error))?;
            let objects = page.contents.into_iter();
            found.extend(objects.map(|object| Object { key: object.key, bytes: object.size.unwrap_or(0) }));
            match page.next_continuation_token {
                Some(token) => from = Some(token),
                None => return Ok(found),
            }
        }
    }

    /// The content of a small object, if there is one.
    pub(super) fn get(&self, key: &str) -> Result<Option<Vec<u8>>, Failure> {
        let action = self.bucket.get_object(Some(&self.credentials), key);
        match self.ask(action, None, &whole) {
            Ok(bytes) => Ok(Some(bytes)),
            Err(Failed::Absent) => Ok(None),
            Err(failed) => Err(failed.into()),
        }
    }

    /// Writes an object into a file.
    pub(super) fn download(&self, key: &str, path: &Path) -> Result<(), Failure> {
        let action = self.bucket.get_object(Some(&self.credentials), key);
        let here = |error: std::io::Error| Failed::ForGood(format!("{}: {error}", path.display()));
        let written = self.ask(action, None, &|response: Response<Body>| {
            let (mut from, mut piece) = (response.into_body().into_reader(), vec![0; 1024 * 1024]);
            let mut file = File::create(path).map_err(here)?;
            loop {
                match from.read(&mut piece).map_err(|error| Failed::ForNow(error.to_string()))? {
                    0 => return Ok(()),
                    read => file.write_all(&piece[..read]).map_err(here)?,
                }
            }
        });
        written.map_err(Failure::from)
    }

    /// Writes a small object.
    pub(super) fn put(&self, key: &str, content: &[u8]) -> Result<(), Failure> {
        let action = self.bucket.put_object(Some(&self.credentials), key);
        self.text(action, Some(content)).map(drop)
    }

    /// Writes a file as an object, whole or not at all.
    pub(super) fn upload(&self, key: &str, path: &Path) -> Result<(), Failure> {
        let here =
            |error: std::io::Error| Failure::new(Exit::Refused, format!("{}: {error}", path.display()));
        let mut file = File::open(path).map_err(here)?;
        let bytes = file.metadata().map_err(here)?.len();
        if bytes <= PIECE_BYTES {
            let mut content = Vec::new();
            file.read_to_end(&mut content).map_err(here)?;
            return self.put(key, &content);
        }
        let credentials = Some(&self.credentials);
        let begun = self.text(self.bucket.create_multipart_upload(credentials, key), None)?;
        let begun = CreateMultipartUpload::parse_response(&usual("InitiateMultipartUploadResult", &begun))
            .map_err(|error| strange(&error))?;
        let upload = begun.upload_id();
        let sent = self.pieces(key, upload, &mut file, PIECE_BYTES.max(bytes.div_ceil(MAX_PIECES)), &here);
        if sent.is_err() {
            // What has come would be stored, and paid for, until somebody says this.
            let _best_effort = self.text(self.bucket.abort_multipart_upload(credentials, key, upload), None);
        }
        sent
    }

    fn pieces(
        &self,
        key: &str,
        upload: &str,
        file: &mut File,
        piece_bytes: u64,
        here: &impl Fn(std::io::Error) -> Failure,
    ) -> Result<(), Failure> {
        let credentials = Some(&self.credentials);
        let mut tags: Vec<String> = Vec::new();
        loop {
            let mut piece = Vec::new();
            file.take(piece_bytes).read_to_end(&mut piece).map_err(here)?;
            if piece.is_empty() {
                break;
            }
            let number = u16::try_from(tags.len() + 1).expect("fewer pieces than the store takes");
            let action = self.bucket.upload_part(credentials, key, number, upload);
            let tag = self.ask(action, Some(&piece), &|response: Response<Body>| {
                let tag = response.headers().get("etag").and_then(|tag| tag.to_str().ok());
                tag.map(str::to_owned).ok_or_else(|| Failed::ForGood("a piece has no ETag".to_owned()))
            });
            tags.push(tag.map_err(Failure::from)?);
        }
        let names = || tags.iter().map(String::as_str);
        let body = self.bucket.complete_multipart_upload(credentials, key, upload, names()).body();
        let action = self.bucket.complete_multipart_upload(credentials, key, upload, names());
        self.text(action, Some(body.as_bytes())).map(drop)
    }

    /// Makes an object from another one, without sending it. `false` if the store cannot.
    pub(super) fn copy(&self, from: &str, to: &str) -> bool {
        let source = format!("/{}/{}", self.bucket.name(), utf8_percent_encode(from, UNSAFE));
        let mut action = self.bucket.put_object(Some(&self.credentials), to);
        action.headers_mut().insert("x-amz-copy-source", source);
        self.text(action, Some(b"")).is_ok()
    }

    pub(super) fn delete(&self, key: &str) -> Result<(), Failure> {
        self.text(self.bucket.delete_object(Some(&self.credentials), key), None).map(drop)
    }

    /// The answer to a request, as text.
    fn text<'a>(&self, action: impl S3Action<'a>, body: Option<&[u8]>) -> Result<String, Failure> {
        let answer = self.ask(action, body, &|response| {
            let text = String::from_utf8_lossy(&whole(response)?).into_owned();
            // Some requests are answered before they are done, and then fail.
            if text.contains("<Error>") { Err(Failed::ForNow(reason(&text))) } else { Ok(text) }
        });
        answer.map_err(Failure::from)
    }

    /// Sends a request until it succeeds, fails for good, or has been sent often enough.
    fn ask<'a, T>(
        &self,
        mut action: impl S3Action<'a>,
        body: Option<&[u8]>,
        read: &dyn Fn(Response<Body>) -> Result<T, Failed>,
    ) -> Result<T, Failed> {
        let mut pause = PAUSE;
        for _ in 1..TRIES {
            match self.once(&mut action, body).and_then(read) {
                Err(Failed::ForNow(_)) => std::thread::sleep(pause),
                ended => return ended,
            }
            pause *= 2;
        }
        self.once(&mut action, body).and_then(read)
    }

    fn once<'a, A: S3Action<'a>>(
        &self,
        action: &mut A,
        body: Option<&[u8]>,
    ) -> Result<Response<Body>, Failed> {
        let mut request = Request::builder().method(A::METHOD.to_str()).uri(action.sign(SIGNED).as_str());
        for (name, value) in action.headers_mut().iter() {
            request = request.header(name, value);
        }
        let unfit = |error: ureq::http::Error| Failed::ForGood(error.to_string());
        let response = match (body, A::METHOD) {
            (None, Method::Put | Method::Post) => self.agent.run(request.body(&b""[..]).map_err(unfit)?),
            (None, _) => self.agent.run(request.body(()).map_err(unfit)?),
            (Some(body), _) => self.agent.run(request.body(body).map_err(unfit)?),
        };
        let response = response.map_err(|error| match error {
            ureq::Error::Rustls(_) | ureq::Error::Tls(_) | ureq::Error::BadUri(_) => {
                Failed::ForGood(error.to_string())
            }
            error => Failed::ForNow(error.to_string()),
        })?;
        let status = response.status().as_u16();
        if (200..300).contains(&status) {
            return Ok(response);
        }
        let said = reason(&String::from_utf8_lossy(&whole(response).unwrap_or_default()));
        Err(match status {
            404 if !said.contains("NoSuchBucket") => Failed::Absent,
            408 | 429 | 500.. => Failed::ForNow(format!("{status} {said}")),
            _ => Failed::ForGood(format!("{status} {said}")),
        })
    }
}

impl From<Failed> for Failure {
    fn from(failed: Failed) -> Failure {
        match failed {
            Failed::ForNow(why) => {
                Failure::new(Exit::Unreachable, format!("the object store cannot be reached: {why}"))
            }
            Failed::Absent => {
                Failure::new(Exit::Refused, "the object store has lost an object of the backup")
            }
            Failed::ForGood(why) => Failure::new(Exit::Refused, format!("the object store refuses: {why}")),
        }
    }
}

/// Speaks HTTP, and HTTPS with the certificates that this machine trusts.
fn agent(encrypted: bool) -> Result<Agent, Failure> {
    let mut config = Agent::config_builder()
        .http_status_as_error(false)
        .timeout_connect(Some(CONNECT))
        .timeout_per_read(Some(SILENCE))
        .timeout_per_write(Some(SILENCE));
    if encrypted {
        let found = rustls_native_certs::load_native_certs().certs;
        if found.is_empty() {
            return Err(Failure::bad_input(
                "this machine trusts nobody: install its package of CA certificates, or name a file of them \
                 in SSL_CERT_FILE",
            ));
        }
        let roots = found.iter().map(|der| Certificate::from_der(der).to_owned());
        #[expect(
            deprecated,
            reason = "it has no post-quantum algorithms; the one that has takes long to build"
        )]
        let provider = rustls::crypto::ring::default_provider();
        let tls = TlsConfig::builder()
            .root_certs(RootCerts::from(roots))
            .unversioned_rustls_crypto_provider(Arc::new(provider));
        config = config.tls_config(tls.build());
    }
    Ok(config.build().into())
}

fn whole(response: Response<Body>) -> Result<Vec<u8>, Failed> {
    let mut body = response.into_body();
    body.with_config()
        .limit(MAX_ANSWER_BYTES)
        .read_to_vec()
        .map_err(|error| Failed::ForNow(error.to_string()))
}

/// The answer with the name space of Amazon's. Other stores have an older one, or none.
fn usual(root: &str, text: &str) -> String {
    let content = text.split_once(&format!("<{root}")).and_then(|(_, rest)| rest.split_once('>'));
    let content = content.map_or(text, |(_, content)| content);
    format!("<{root} xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">{content}")
}

fn strange(error: &dyn std::fmt::Display) -> Failure {
    Failure::new(Exit::Refused, format!("the object store answers in a form that is not S3's: {error}"))
}

/// What an error of the store says.
fn reason(text: &str) -> String {
    let within = |name: &str| {
        let (_, rest) = text.split_once(&format!("<{name}>"))?;
        rest.split_once(&format!("</{name}>")).map(|(inner, _)| inner)
    };
    match (within("Code"), within("Message")) {
        (Some(code), Some(message)) => format!("{code}: {message}"),
        _ => text.chars().take(200).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn store(bucket: &str, settings: &[(&str, &str)]) -> Result<Store, Failure> {
        let login = [("AWS_ACCESS_KEY_ID", "key"), ("AWS_SECRET_ACCESS_KEY", "secret")];
        let all = [&login[..], settings].concat();
        Store::new(bucket, |name| all.iter().find(|(known, _)| *known == name).map(|(_, v)| (*v).to_owned()))
    }

    #[test]
    fn the_environment_says_where_the_store_is() {
        let base =
            |bucket: &str, settings: &[_]| store(bucket, settings).unwrap().bucket.base_url().to_string();
        let own = ("AWS_ENDPOINT_URL", "http://127.0.0.1:9000");
        assert_eq!(base("shop", &[own]), "http://127.0.0.1:9000/shop/");
        let other = ("AWS_ENDPOINT_URL_S3", "http://127.0.0.1:9001");
        assert_eq!(base("shop", &[own, other]), "http://127.0.0.1:9001/shop/");
        assert!(store("shop", &[("AWS_ENDPOINT_URL", "ftp://127.0.0.1")]).is_err());
    }

    #[test]
    fn without_credentials_nobody_is_asked() {
        let refused = Store::new("shop", |_| None).err().and_then(|failure| failure.sentence);
        assert!(refused.is_some_and(|text| text.contains("AWS_ACCESS_KEY_ID")));
    }

    #[test]
    fn the_name_space_of_an_answer_does_not_matter() {
        for space in ["", " xmlns=\"http://doc.s3.amazonaws.com/2006-03-01/\""] {
            let text = format!(
                "<?xml version=\"1.0\"?><ListBucketResult{space}><Contents><Key>a</Key><Size>3</Size></Contents>\
                 </ListBucketResult>"
            );
            let page = ListObjectsV2::parse_response(&usual("ListBucketResult", &text)).unwrap();
            assert_eq!(page.contents[0].size, Some(3));
        }
    }

    #[test]
    fn the_stores_reasons_are_told() {
        let text = "<?xml version=\"1.0\"?><Error><Code>AccessDenied</Code><Message>No</Message></Error>";
        assert_eq!(reason(text), "AccessDenied: No");
        assert_eq!(reason("Bad gateway"), "Bad gateway");
    }
}
