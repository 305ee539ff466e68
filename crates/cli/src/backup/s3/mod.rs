//! The operations on an S3 bucket that backups need.
//!
//! The endpoint and the credentials come from the environment variables that the AWS tools use. No
//! metadata service is asked for credentials. `transport` sends the requests.

#[cfg(test)]
pub(super) mod mock;
mod proxy;
#[cfg(test)]
mod tests;
mod transport;

use super::failed;
use base64::prelude::{BASE64_STANDARD, Engine};
use console::terminal::exit::{Exit, Failure};
use md5::{Digest, Md5};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use proto::printable::redact_url;
use proxy::Proxies;
use rusty_s3::actions::ListObjectsV2;
use rusty_s3::{Bucket, Credentials, S3Action, UrlStyle};
use std::fs::File;
use std::io::{Read, Write};
use std::path::Path;
use transport::{Error, Transport, element, header, xml};

/// Larger files are uploaded in parts of this size, one of which is in memory.
const PART_BYTES: u64 = 16 * 1024 * 1024;
/// The maximum number of parts that S3 accepts for one object.
const MAX_PARTS: u64 = 10_000;
/// The characters of a key that must be escaped in a header.
const UNSAFE: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// A bucket, and the credentials for it.
pub(super) struct Store {
    bucket: Bucket,
    credentials: Credentials,
    transport: Transport,
    part_bytes: u64,
}

/// An object in a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Object {
    pub(super) key: String,
    pub(super) bytes: u64,
    /// When it was written, as `2026-12-20T02:23:55.000Z`.
    pub(super) modified: Option<String>,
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
        let (Some(key), Some(secret)) = (setting("AWS_ACCESS_KEY_ID"), setting("AWS_SECRET_ACCESS_KEY"))
        else {
            return Err(Failure::bad_input(
                "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; for a profile or a role, \
                 `aws configure export-credentials --format env` prints them",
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
        let transport = Transport::new(bucket.base_url(), bucket.region(), Proxies::new(&setting))
            .map_err(Failure::bad_input)?;
        Ok(Store { bucket, credentials, transport, part_bytes: PART_BYTES })
    }

    /// All objects whose keys begin with this prefix, in the order of their keys.
    pub(super) fn list(&self, prefix: &str) -> Result<Vec<Object>, Failure> {
        let mut found = Vec::new();
        let mut from = None::<String>;
        loop {
            let mut action = self.bucket.list_objects_v2(Some(&self.credentials));
            action.with_prefix(prefix);
            if let Some(token) = from.clone() {
                action.with_continuation_token(token);
            }
            let text = self.transport.send(action, &[], xml)?;
            let page = ListObjectsV2::parse_response(&with_namespace("ListBucketResult", &text))
                .map_err(|error| unexpected(&error))?;
            found.extend(page.contents.into_iter().map(|object| Object {
                key: object.key,
                bytes: object.size.unwrap_or(0),
                modified: object.last_modified,
            }));
            match page.next_continuation_token {
                None => return Ok(found),
                token if token == from => return Err(unexpected(&"the listing does not advance")),
                token => from = token,
            }
        }
    }

    /// The content of a small object, if there is one.
    pub(super) fn get(&self, key: &str) -> Result<Option<Vec<u8>>, Failure> {
        let action = self.bucket.get_object(Some(&self.credentials), key);
        found(self.transport.send(action, &[], transport::bytes))
    }

    /// Writes an object into a file, up to `max_bytes`. Returns whether the object exists.
    pub(super) fn download(&self, key: &str, path: &Path, max_bytes: u64) -> Result<bool, Failure> {
        let action = self.bucket.get_object(Some(&self.credentials), key);
        let here = |error: std::io::Error| Error::Permanent(format!("{}: {error}", path.display()));
        let written = self.transport.send(action, &[], |response| {
            let mut from = response.into_body().into_reader().take(max_bytes);
            let mut piece = vec![0; 1024 * 1024];
            let mut file = server::private::create_file(path).map_err(here)?;
            loop {
                match from.read(&mut piece).map_err(|error| Error::Transient(error.to_string(), None))? {
                    0 => return Ok(()),
                    read => file.write_all(&piece[..read]).map_err(here)?,
                }
            }
        });
        Ok(found(written)?.is_some())
    }

    /// Writes a small object.
    pub(super) fn put(&self, key: &str, content: &[u8]) -> Result<Upload, Failure> {
        let (_, upload) = self.send_checked(self.bucket.put_object(Some(&self.credentials), key), content)?;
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
        let credentials = Some(&self.credentials);
        let started = self.transport.send(self.bucket.create_multipart_upload(credentials, key), &[], xml)?;
        let id =
            element(&started, "UploadId").ok_or_else(|| unexpected(&"a multipart upload has no UploadId"))?;
        let sent = self.upload_parts(key, &id, path, self.part_bytes.max(bytes.div_ceil(MAX_PARTS)));
        if sent.is_err() {
            // The parts would otherwise be stored and billed until a lifecycle rule removes them.
            let mut abort = self.bucket.abort_multipart_upload(credentials, key, &id);
            let _best_effort = self.transport.send_once(&mut abort, &[]);
        }
        sent
    }

    fn upload_parts(&self, key: &str, id: &str, path: &Path, part_bytes: u64) -> Result<Upload, Failure> {
        let credentials = Some(&self.credentials);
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
                self.send_checked(self.bucket.upload_part(credentials, key, number, id), &part)?;
            tags.push(tag.ok_or_else(|| unexpected(&"an uploaded part has no ETag"))?);
            is_confirmed &= upload == Upload::Confirmed;
        }
        let action =
            || self.bucket.complete_multipart_upload(credentials, key, id, tags.iter().map(String::as_str));
        // If an earlier attempt succeeded and its response was lost, the upload is unknown now.
        let result = found(self.transport.send(action(), action().body().as_bytes(), xml))?;
        let is_complete = result.is_some_and(|text| element(&text, "ETag").is_some());
        Ok(if is_confirmed && is_complete { Upload::Confirmed } else { Upload::Unconfirmed })
    }

    /// Copies an object within the bucket.
    pub(super) fn copy(&self, from: &str, to: &str) -> Result<(), Failure> {
        let source = format!("/{}/{}", self.bucket.name(), utf8_percent_encode(from, UNSAFE));
        let mut action = self.bucket.put_object(Some(&self.credentials), to);
        action.headers_mut().insert("x-amz-copy-source", source);
        self.transport.send(action, &[], xml)?;
        Ok(())
    }

    /// Deletes an object, if it exists.
    pub(super) fn delete(&self, key: &str) -> Result<(), Failure> {
        found(self.transport.send(self.bucket.delete_object(Some(&self.credentials), key), &[], xml))
            .map(drop)
    }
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
