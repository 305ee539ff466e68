//! Sends the same request through either frontend, so that a test can check one guarantee for both
//! the Redis protocol and HTTP.

use super::harness::TestCluster;
use super::socket::Socket;
use super::web::request;
use quartet_client::Reply;

/// A frontend of one node.
#[derive(Clone, Debug)]
pub(crate) enum Frontend {
    Redis(String),
    Http(String),
}

/// The options of a request.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RequestOptions<'a> {
    /// A level or a ladder.
    pub(crate) consistency: &'a str,
    pub(crate) after: Option<&'a str>,
    pub(crate) max_staleness_ms: Option<u64>,
    pub(crate) deadline_ms: u64,
}

/// A reply that was served from the state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Served {
    /// The value that was read. A write and an absent key have none.
    pub(crate) value: Option<String>,
    pub(crate) level: String,
    pub(crate) state: String,
    pub(crate) token: Option<String>,
}

/// Options for this level, with a deadline of half a second.
pub(crate) fn at(consistency: &str) -> RequestOptions<'_> {
    RequestOptions { consistency, deadline_ms: 500, ..RequestOptions::default() }
}

impl<'a> RequestOptions<'a> {
    pub(crate) fn after(self, token: &'a str) -> RequestOptions<'a> {
        RequestOptions { after: Some(token), ..self }
    }

    pub(crate) fn within_ms(self, deadline_ms: u64) -> RequestOptions<'a> {
        RequestOptions { deadline_ms, ..self }
    }
}

/// Both frontends of a node.
pub(crate) fn frontends(cluster: &TestCluster, node: u64) -> [Frontend; 2] {
    let node = cluster.node(node);
    [Frontend::Redis(node.resp.clone()), Frontend::Http(node.http.clone())]
}

impl Frontend {
    /// Reads a string. An error is reduced to its code: `NOQUORUM`, `BEHIND`, `UNKNOWN`, `LEVEL`…
    pub(crate) fn get(&self, key: &str, options: RequestOptions<'_>) -> Result<Served, String> {
        self.ask(key, None, false, options)
    }

    pub(crate) fn set(&self, key: &str, value: &str, options: RequestOptions<'_>) -> Result<Served, String> {
        self.ask(key, Some(value), false, options)
    }

    pub(crate) fn del(&self, key: &str, options: RequestOptions<'_>) -> Result<Served, String> {
        self.ask(key, None, true, options)
    }

    fn ask(
        &self,
        key: &str,
        value: Option<&str>,
        del: bool,
        options: RequestOptions<'_>,
    ) -> Result<Served, String> {
        match self {
            Frontend::Redis(address) => {
                let inner = match (value, del) {
                    (Some(value), _) => vec!["SET", key, value],
                    (None, true) => vec!["DEL", key],
                    (None, false) => vec!["GET", key],
                };
                redis(address, &inner, options)
            }
            Frontend::Http(address) => {
                let method = match (value, del) {
                    (Some(_), _) => "PUT",
                    (None, true) => "DELETE",
                    (None, false) => "GET",
                };
                http(address, method, key, value.unwrap_or_default(), options)
            }
        }
    }
}

fn redis(address: &str, inner: &[&str], options: RequestOptions<'_>) -> Result<Served, String> {
    let deadline = options.deadline_ms.to_string();
    let staleness = options.max_staleness_ms.map(|ms| ms.to_string());
    let mut words = vec!["WITH", inner[1], options.consistency];
    words.extend(options.after.iter().flat_map(|token| ["AFTER", token]));
    words.extend(staleness.iter().flat_map(|ms| ["MAXSTALE", ms]));
    words.extend(["DEADLINE", &deadline, "META", "DO"]);
    words.extend(inner);
    let reply = Socket::resp3(address).call_words(&words);
    let rejected = |text: &str| Err(text.split(' ').next().unwrap_or_default().to_owned());
    let pair = match reply {
        Reply::Error(text) => return rejected(&text),
        Reply::Array(pair) => <[Reply; 2]>::try_from(pair),
        other => panic!("{words:?}: {other:?}"),
    };
    let (value, meta) = match pair.expect("a reply and its metadata") {
        [Reply::Error(text), _] => return rejected(&text),
        [Reply::Bulk(bytes), Reply::Map(meta)] if inner[0] == "GET" => {
            (Some(String::from_utf8_lossy(&bytes).into_owned()), meta)
        }
        [_, Reply::Map(meta)] => (None, meta),
        other => panic!("{words:?}: {other:?}"),
    };
    let achieved = |name: &'static str| match meta.iter().find(|(key, _)| *key == Reply::bulk(name)) {
        Some((_, Reply::Bulk(bytes))) => Some(String::from_utf8_lossy(bytes).into_owned()),
        _ => None,
    };
    let level = achieved("level").expect("a level");
    let state = achieved("state").expect("a state");
    Ok(Served { value, level, state, token: achieved("token") })
}

fn http(
    address: &str,
    method: &str,
    key: &str,
    body: &str,
    options: RequestOptions<'_>,
) -> Result<Served, String> {
    let deadline = format!("{}ms", options.deadline_ms);
    let staleness = options.max_staleness_ms.map(|ms| format!("{ms}ms"));
    let mut headers = vec![("Consistency", options.consistency), ("Deadline", &deadline)];
    headers.extend(options.after.map(|token| ("Session", token)));
    headers.extend(staleness.as_deref().map(|span| ("Max-Staleness", span)));
    let response = request(address, method, &format!("/kvs/{key}"), &headers, body.as_bytes());
    let header = |name| response.header(name).map(str::to_owned);
    // The response for a missing key also has a level.
    match (response.status, header("consistency")) {
        (200..300 | 404, Some(level)) => Ok(Served {
            value: (method == "GET" && response.status == 200).then(|| response.text()),
            level,
            state: header("state").expect("a state"),
            token: header("session"),
        }),
        _ => {
            let code = response.json()["code"].as_str().expect("a code").to_owned();
            Err(match &*code {
                "no_quorum" => "NOQUORUM".to_owned(),
                other => other.to_ascii_uppercase(),
            })
        }
    }
}
