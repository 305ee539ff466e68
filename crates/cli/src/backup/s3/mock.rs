//! An in-process S3 server with one bucket, for tests. A hook sees every request and injects
//! faults. It checks `Content-MD5`, and rejects empty path segments as MinIO does. It checks no
//! signatures.

use super::Store;
use base64::prelude::{BASE64_STANDARD, Engine};
use md5::{Digest, Md5};
use percent_encoding::percent_decode_str;
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use url::Url;

/// The modification time that the mock reports for every object.
pub(crate) const MODIFIED_MS: u64 = 1_795_893_918_007;
const MODIFIED: &str = "2026-11-28T19:25:18.007Z";
/// Listings are short, so that they need several pages.
const PAGE: usize = 4;

#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) method: String,
    pub(crate) key: String,
    pub(crate) query: BTreeMap<String, String>,
    pub(crate) headers: BTreeMap<String, String>,
    pub(crate) body: Vec<u8>,
}

/// What the hook does instead of the normal response.
pub(crate) enum Fault {
    /// Responds with this status, these header lines and this S3 error code.
    Error(u16, String, &'static str),
    /// Executes the request, and closes the connection without a response.
    LostResponse,
    /// Responds with success and this body.
    Body(String),
}

type Hook = Box<dyn FnMut(&mut Request) -> Option<Fault> + Send>;
type Response = (u16, String, Vec<u8>);

#[derive(Default)]
pub(crate) struct State {
    pub(crate) objects: BTreeMap<String, Vec<u8>>,
    pub(crate) uploads: BTreeMap<String, BTreeMap<u16, Vec<u8>>>,
    pub(crate) requests: Vec<Request>,
    /// The client's pause before each retry.
    pub(crate) pauses: Vec<Duration>,
    /// The number of names in one page of a listing.
    pub(crate) page: usize,
    hook: Option<Hook>,
}

pub(crate) struct Mock {
    pub(crate) endpoint: String,
    state: Arc<Mutex<State>>,
}

impl Mock {
    pub(crate) fn start() -> Mock {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mock = Mock {
            endpoint: format!("http://{}", listener.local_addr().unwrap()),
            state: Arc::new(Mutex::new(State { page: PAGE, ..State::default() })),
        };
        let state = mock.state.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming() {
                serve(&stream.unwrap(), &state);
            }
        });
        mock
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    pub(crate) fn inject(&self, hook: impl FnMut(&mut Request) -> Option<Fault> + Send + 'static) {
        self.state().hook = Some(Box::new(hook));
    }

    /// A client that records its pauses instead of waiting, and uploads in parts of this size.
    pub(crate) fn store(&self, part_bytes: u64) -> Store {
        let variable = |name: &str| match name {
            "AWS_ENDPOINT_URL" => Some(self.endpoint.clone()),
            "AWS_ACCESS_KEY_ID" | "AWS_SECRET_ACCESS_KEY" => Some("test".to_owned()),
            _ => None,
        };
        let mut store = Store { part_bytes, ..Store::new("bucket", variable).unwrap() };
        let state = self.state.clone();
        store.transport.sleep = Box::new(move |pause| state.lock().unwrap().pauses.push(pause));
        store
    }
}

fn serve(mut stream: &TcpStream, state: &Mutex<State>) {
    let mut request = read_request(stream);
    let mut state = state.lock().unwrap();
    state.requests.push(request.clone());
    let (status, headers, body) = match state.hook.as_mut().and_then(|hook| hook(&mut request)) {
        Some(Fault::Error(status, headers, code)) => (status, headers, error(status, code).2),
        Some(Fault::LostResponse) => return drop(state.handle(request)),
        Some(Fault::Body(text)) => ok(text),
        None => state.handle(request),
    };
    drop(state);
    let head = format!(
        "HTTP/1.1 {status} X\r\n{headers}Connection: close\r\nContent-Length: {}\r\n\r\n",
        body.len()
    );
    let _client_is_gone = stream.write_all(&[head.as_bytes(), &body].concat());
}

fn read_request(stream: &TcpStream) -> Request {
    let mut reader = BufReader::new(stream);
    let head: Vec<String> =
        (&mut reader).lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect();
    let words: Vec<&str> = head[0].split(' ').collect();
    let url = Url::parse(&format!("http://mock.test{}", words[1])).unwrap();
    let fields = head[1..].iter().map(|line| line.split_once(": ").unwrap());
    let headers: BTreeMap<_, _> =
        fields.map(|(name, value)| (name.to_lowercase(), value.to_owned())).collect();
    let mut body = vec![0; headers.get("content-length").map_or(0, |length| length.parse().unwrap())];
    reader.read_exact(&mut body).unwrap();
    let query = url.query_pairs().into_owned().collect();
    Request { method: words[0].to_owned(), key: key_of(url.path()), query, headers, body }
}

fn key_of(path: &str) -> String {
    percent_decode_str(path.strip_prefix("/bucket/").unwrap()).decode_utf8().unwrap().into_owned()
}

fn error(status: u16, code: &str) -> Response {
    (status, String::new(), format!("<Error><Code>{code}</Code><Message>mock</Message></Error>").into())
}

fn ok(body: impl Into<Vec<u8>>) -> Response {
    (200, String::new(), body.into())
}

impl State {
    fn handle(&mut self, Request { method, key, query, headers, body }: Request) -> Response {
        let digest = Md5::digest(&body);
        if headers.get("content-md5").is_some_and(|sent| *sent != BASE64_STANDARD.encode(digest)) {
            return error(400, "BadDigest");
        }
        let hex: String = digest.iter().map(|byte| format!("{byte:02x}")).collect();
        let stored = (200, format!("ETag: \"{hex}\"\r\n"), Vec::new());
        match (method.as_str(), query.get("uploadId")) {
            _ if key.starts_with('/') || key.contains("//") => error(400, "XMinioInvalidObjectName"),
            ("GET", _) if key.is_empty() => self.list(&query),
            ("GET", _) => {
                self.objects.get(&key).map_or_else(|| error(404, "NoSuchKey"), |bytes| ok(&bytes[..]))
            }
            ("PUT", None) => {
                match headers.get("x-amz-copy-source").map(|from| self.objects.get(&key_of(from))) {
                    Some(None) => error(404, "NoSuchKey"),
                    source => {
                        let content = source.flatten().cloned().unwrap_or(body);
                        self.objects.insert(key, content);
                        stored
                    }
                }
            }
            ("DELETE", None) => self.objects.remove(&key).map_or_else(|| error(404, "NoSuchKey"), |_| ok("")),
            // The root element is the one that `rclone serve s3` sends.
            ("POST", None) => {
                self.uploads.insert("a&b".to_owned(), BTreeMap::new());
                ok("<InitiateMultipartUpload><UploadId>a&amp;b</UploadId></InitiateMultipartUpload>")
            }
            (_, Some(id)) if !self.uploads.contains_key(id) => error(404, "NoSuchUpload"),
            ("PUT", Some(id)) => {
                self.uploads.get_mut(id).unwrap().insert(query["partNumber"].parse().unwrap(), body);
                stored
            }
            (_, Some(id)) => {
                let parts = self.uploads.remove(id).unwrap();
                if method == "POST" {
                    self.objects.insert(key, parts.into_values().flatten().collect());
                }
                ok("<CompleteMultipartUploadResult><ETag>x-1</ETag></CompleteMultipartUploadResult>")
            }
            _ => error(501, "NotImplemented"),
        }
    }

    fn list(&self, query: &BTreeMap<String, String>) -> Response {
        let prefix = &query["prefix"];
        let mut text = "<ListBucketResult>".to_owned();
        let after = query.get("start-after").map(|key| format!("{key}!"));
        // The token is the lowest key of the next page.
        let mut from = query.get("continuation-token").cloned().or(after).unwrap_or(prefix.clone());
        for _ in 0..self.page {
            let Some((key, bytes)) =
                self.objects.range(from..).next().filter(|(key, _)| key.starts_with(prefix))
            else {
                return ok(text + "</ListBucketResult>");
            };
            if let Some((dir, _)) = key[prefix.len()..].split_once('/')
                && query.contains_key("delimiter")
            {
                text += &format!("<CommonPrefixes><Prefix>{prefix}{dir}/</Prefix></CommonPrefixes>");
                from = format!("{prefix}{dir}0");
            } else {
                let size = bytes.len();
                text += &format!(
                    "<Contents><Key>{key}</Key><LastModified>{MODIFIED}</LastModified><Size>{size}</Size></Contents>"
                );
                from = format!("{key}!");
            }
        }
        ok(format!("{text}<NextContinuationToken>{from}</NextContinuationToken></ListBucketResult>"))
    }
}
