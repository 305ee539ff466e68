//! The operations on an S3 bucket that backups need.
//!
//! The environment variables of the AWS tools select the endpoint (`regions`) and the
//! `credentials`. `transport` sends the requests.

#[cfg(test)]
mod credential_tests;
mod credentials;
#[cfg(test)]
pub(super) mod mock;
mod profiles;
mod proxy;
mod regions;
mod roles;
#[cfg(test)]
mod tests;
mod transport;

use super::failed;
use base64::prelude::{BASE64_STANDARD, Engine};
use console::terminal::exit::{Exit, Failure};
use credentials::Provider;
use md5::{Digest, Md5};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use proto::values::printable::redact_url;
use proxy::Proxies;
use rusty_s3::actions::{ListObjectsV2, ListObjectsV2Response};
use rusty_s3::{Bucket, Credentials, S3Action, UrlStyle};
use std::fs::File;
use std::io::{Read, Write};
use std::ops::ControlFlow;
use std::path::Path;
use transport::{Error, Transport, element, header, xml};

/// Larger files are uploaded in parts of this size, one of which is in memory.
const PART_BYTES: u64 = 16 * 1024 * 1024;
/// The limit for an object that is read into memory. It is far above the largest one of an archive.
const MAX_READ_BYTES: u64 = 4 * 1024 * 1024 * 1024;
/// The size of one read of a download.
const PIECE_BYTES: usize = 256 * 1024;
/// The maximum number of parts that S3 accepts for one object.
const MAX_PARTS: u64 = 10_000;
/// The characters of a key that must be escaped in a header.
const UNSAFE: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// A bucket, and the credentials for it.
pub(super) struct Store {
    bucket: Bucket,
    credentials: Provider,
    transport: Transport,
    part_bytes: u64,
}

/// An object in a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Object {
    pub(super) key: String,
    /// `None` if the store does not list sizes.
    pub(super) bytes: Option<u64>,
    /// When it was written.
    pub(super) modified: Option<jiff::Timestamp>,
}

/// What is known about an object after its upload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub(super) enum Upload {
    /// The store has confirmed the checksum of every byte.
    Confirmed,
    /// It has not, or its response was lost. The caller must read the object back.
    Unconfirmed,
}

impl Store {
    /// The bucket of this name, at the store that the environment names.
    pub(super) fn from_environment(bucket: &str) -> Result<Store, Failure> {
        Store::new(bucket, |name| std::env::var(name).ok().filter(|value| !value.trim().is_empty()))
    }

    fn new(bucket: &str, setting: impl Fn(&str) -> Option<String>) -> Result<Store, Failure> {
        let region = regions::selected(&setting)?;
        let credentials = Provider::new(&setting, &region)?;
        let own = setting("AWS_ENDPOINT_URL_S3").or_else(|| setting("AWS_ENDPOINT_URL"));
        // Certificates of AWS are not valid for bucket names with dots in them.
        let style =
            if own.is_some() || bucket.contains('.') { UrlStyle::Path } else { UrlStyle::VirtualHost };
        let endpoint = own.unwrap_or_else(|| regions::endpoint("s3", &region));
        let wrong = |why: String| {
            let endpoint = redact_url(&endpoint);
            Failure::bad_input(format!("{endpoint} (AWS_ENDPOINT_URL) with the bucket {bucket:?}: {why}"))
        };
        let url = endpoint.parse().map_err(|error| wrong(format!("{error}")))?;
        let bucket =
            Bucket::new(url, style, bucket.to_owned(), region).map_err(|error| wrong(format!("{error}")))?;
        let transport = Transport::new(bucket.base_url(), bucket.region(), Proxies::new(&setting))
            .map_err(Failure::bad_input)?;
        Ok(Store { bucket, credentials, transport, part_bytes: PART_BYTES })
    }

    /// Makes a request with the current credentials. If the store rejects it, and there are newer
    /// ones, it is made once more.
    fn signed<T>(&self, request: impl Fn(Option<&Credentials>) -> Result<T, Error>) -> Result<T, Error> {
        let credentials = self.credentials.current().map_err(Error::NoCredentials)?;
        let result = request(Some(&credentials));
        if matches!(result, Err(Error::Permanent(_)))
            && let Some(newer) = self.credentials.instead_of(&credentials).map_err(Error::NoCredentials)?
        {
            return request(Some(&newer));
        }
        result
    }

    /// Visits the objects whose keys begin with this prefix, in the order of their keys.
    pub(super) fn list(
        &self,
        prefix: &str,
        mut visit: impl FnMut(Object) -> ControlFlow<()>,
    ) -> Result<(), Failure> {
        self.pages(prefix, &[], |page| {
            page.contents.into_iter().try_for_each(|object| {
                visit(Object { key: object.key, bytes: object.size, modified: object.last_modified })
            })
        })
    }

    /// The keys that begin with this prefix, each up to the next slash, and without repetitions.
    /// Those of objects have their sizes.
    pub(super) fn list_level(&self, prefix: &str) -> Result<Vec<(String, Option<u64>)>, Failure> {
        let mut keys = Vec::new();
        self.pages(prefix, &[("delimiter", "/")], |page| {
            keys.extend(page.contents.into_iter().map(|object| (object.key, object.size)));
            keys.extend(page.common_prefixes.into_iter().map(|common| (common.prefix, None)));
            ControlFlow::Continue(())
        })?;
        Ok(keys)
    }

    /// The first key with this prefix, or the first that follows another one.
    pub(super) fn next_key(&self, prefix: &str, after: Option<&str>) -> Result<Option<String>, Failure> {
        let parameters: Vec<_> = after.map(|key| ("start-after", key)).into_iter().collect();
        let mut first = None;
        self.pages(prefix, &parameters, |page| {
            first = page.contents.into_iter().next().map(|object| object.key);
            if first.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        match first {
            Some(key) if Some(&key[..]) <= after => Err(unexpected(&"the listing does not advance")),
            first => Ok(first),
        }
    }

    fn pages(
        &self,
        prefix: &str,
        parameters: &[(&str, &str)],
        mut visit: impl FnMut(ListObjectsV2Response) -> ControlFlow<()>,
    ) -> Result<(), Failure> {
        let mut from = None::<String>;
        loop {
            let text = self.signed(|credentials| {
                let mut action = self.bucket.list_objects_v2(credentials);
                action.with_prefix(prefix);
                for (name, value) in parameters {
                    action.query_mut().insert(*name, *value);
                }
                if let Some(token) = &from {
                    action.with_continuation_token(token.as_str());
                }
                self.transport.send(action, &[], xml)
            })?;
            let mut page = ListObjectsV2::parse_response(&with_namespace("ListBucketResult", &text))
                .map_err(|error| unexpected(&error))?;
            let next = page.next_continuation_token.take();
            if visit(page).is_break() || next.is_none() {
                return Ok(());
            } else if next == from {
                return Err(unexpected(&"the listing does not advance"));
            }
            from = next;
        }
    }

    /// The content of an object, if there is one.
    pub(super) fn get(&self, key: &str) -> Result<Option<Vec<u8>>, Failure> {
        self.download(key, MAX_READ_BYTES, || Ok(Vec::new()))
    }

    /// Copies up to `max_bytes` of an object, if there is one. Each attempt opens its target again.
    pub(super) fn download<W: Write>(
        &self,
        key: &str,
        max_bytes: u64,
        open: impl Fn() -> std::io::Result<W>,
    ) -> Result<Option<W>, Failure> {
        let here = |error| Error::Permanent(Failure::temporary_file(&error).message.unwrap_or_default());
        let copy = |response: ureq::http::Response<ureq::Body>| {
            let mut from = response.into_body().into_reader().take(max_bytes);
            let mut piece = vec![0; PIECE_BYTES];
            let mut target = open().map_err(here)?;
            loop {
                match from.read(&mut piece).map_err(|error| Error::Transient(error.to_string(), None))? {
                    0 => return Ok(target),
                    read => target.write_all(&piece[..read]).map_err(here)?,
                }
            }
        };
        found(self.signed(|it| self.transport.send(self.bucket.get_object(it, key), &[], copy)))
    }

    /// Writes an object in one request.
    pub(super) fn put(&self, key: &str, content: &[u8]) -> Result<Upload, Failure> {
        let (_, upload) = self.signed(|it| self.send_checked(self.bucket.put_object(it, key), content))?;
        Ok(upload)
    }

    /// Uploads an object or a part with `Content-MD5`, and returns its ETag. Some stores ignore
    /// that header, so only an ETag that equals the MD5 confirms the upload. With SSE-KMS the ETag
    /// is not an MD5, and the header is trusted.
    fn send_checked<'a>(
        &self,
        mut action: impl S3Action<'a>,
        content: &[u8],
    ) -> Result<(Option<String>, Upload), Error> {
        let digest = Md5::digest(content);
        let hex: String = digest.iter().map(|byte| format!("{byte:02x}")).collect();
        action.headers_mut().insert("content-md5", BASE64_STANDARD.encode(digest));
        self.transport.send(action, content, |response| {
            let tag = header(&response, "etag").map(str::to_owned);
            let is_confirmed =
                tag.as_ref().is_some_and(|tag| tag.trim_matches('"').eq_ignore_ascii_case(&hex))
                    || header(&response, "x-amz-server-side-encryption")
                        .is_some_and(|how| how.starts_with("aws:kms"));
            xml(response)?;
            Ok((tag, if is_confirmed { Upload::Confirmed } else { Upload::Unconfirmed }))
        })
    }

    /// Writes a file as an object, completely or not at all.
    pub(super) fn upload(&self, key: &str, path: &Path) -> Result<Upload, Failure> {
        let bytes = std::fs::metadata(path).map_err(|error| failed(path, &error))?.len();
        if bytes <= self.part_bytes {
            return self.put(key, &std::fs::read(path).map_err(|error| failed(path, &error))?);
        }
        let started =
            self.signed(|it| self.transport.send(self.bucket.create_multipart_upload(it, key), &[], xml))?;
        let id =
            element(&started, "UploadId").ok_or_else(|| unexpected(&"a multipart upload has no UploadId"))?;
        let sent = self.upload_parts(key, &id, path, self.part_bytes.max(bytes.div_ceil(MAX_PARTS)));
        if sent.is_err() {
            // The parts would otherwise be stored and billed until a lifecycle rule removes them.
            let _best_effort = self.signed(|it| {
                self.transport.send_once(&mut self.bucket.abort_multipart_upload(it, key, &id), &[])
            });
        }
        sent
    }

    fn upload_parts(&self, key: &str, id: &str, path: &Path, part_bytes: u64) -> Result<Upload, Failure> {
        let file = File::open(path).map_err(|error| failed(path, &error))?;
        let mut tags = Vec::new();
        let mut is_confirmed = true;
        loop {
            let mut part = Vec::new();
            (&file).take(part_bytes).read_to_end(&mut part).map_err(|error| failed(path, &error))?;
            if part.is_empty() {
                break;
            }
            let number = u16::try_from(tags.len() + 1).expect("at most MAX_PARTS parts");
            let (tag, upload) =
                self.signed(|it| self.send_checked(self.bucket.upload_part(it, key, number, id), &part))?;
            tags.push(tag.ok_or_else(|| unexpected(&"an uploaded part has no ETag"))?);
            is_confirmed &= upload == Upload::Confirmed;
        }
        let completed = self.signed(|credentials| {
            let action = || {
                self.bucket.complete_multipart_upload(credentials, key, id, tags.iter().map(String::as_str))
            };
            let body = action().body().expect("writing to memory cannot fail");
            self.transport.send(action(), body.as_bytes(), xml)
        });
        // If an earlier attempt succeeded and its response was lost, the upload is unknown now.
        let result = found(completed)?;
        let is_complete = result.is_some_and(|text| element(&text, "ETag").is_some());
        Ok(if is_confirmed && is_complete { Upload::Confirmed } else { Upload::Unconfirmed })
    }

    /// Copies an object within the bucket.
    pub(super) fn copy(&self, from: &str, to: &str) -> Result<(), Failure> {
        let source = format!("/{}/{}", self.bucket.name(), utf8_percent_encode(from, UNSAFE));
        self.signed(|credentials| {
            let mut action = self.bucket.put_object(credentials, to);
            action.headers_mut().insert("x-amz-copy-source", source.as_str());
            self.transport.send(action, &[], xml)
        })?;
        Ok(())
    }

    /// Deletes an object, if it exists.
    pub(super) fn delete(&self, key: &str) -> Result<(), Failure> {
        found(self.signed(|it| self.transport.send(self.bucket.delete_object(it, key), &[], xml))).map(drop)
    }
}

/// Whether a failure ends by itself, or when someone frees space. Stores report a full quota with
/// codes of their own, which all have this word.
pub(super) fn is_outage(failure: &Failure) -> bool {
    failure.exit == Exit::Unreachable
        || failure.message.as_ref().is_some_and(|why| why.contains("QuotaExceeded"))
}

/// Turns 404 into `None`.
fn found<T>(result: Result<T, Error>) -> Result<Option<T>, Failure> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(Error::NotFound) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// The response with Amazon's XML namespace. Other stores have an older one, or none.
fn with_namespace(root: &str, text: &str) -> String {
    let content = text.split_once(&format!("<{root}")).and_then(|(_, rest)| rest.split_once('>'));
    let content = content.map_or(text, |(_, content)| content);
    format!("<{root} xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">{content}")
}

fn unexpected(error: &dyn std::fmt::Display) -> Failure {
    Failure::new(Exit::Rejected, format!("the object store's response is not valid S3: {error}"))
}
