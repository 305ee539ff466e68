//! The response headers that describe how a request was served. Every response from the state has
//! them, including 404 and 412.
//!
//! Other errors have none of them, so the client's session does not change.

use axum::http::HeaderValue;
use axum::response::Response;
use proto::request::outcome::{Achieved, Certificate};
use resp::support::known_age_ms;

/// Their names and descriptions.
pub(super) const HEADERS: [(&str, &str); 10] = [
    ("Consistency", "The consistency level that was achieved"),
    (
        "Session",
        "The session token after this request. Send it with the next request, to any node and over either protocol, to continue the session",
    ),
    ("ETag", "The version of the value; absent if the key does not exist"),
    (
        "Version",
        "The version that was written or read, also if a precondition failed. For a missing key, the version of the latest deletion in its slot, or 0. For a tentative value, the version of the underlying committed value",
    ),
    (
        "As-Of",
        "A timestamp. Sequential: the position of the response in the cluster's total order. Linearizable: the last entry that the leader had applied. Causal and eventual: the last entry that the replica had applied",
    ),
    (
        "Age-Max",
        "An upper bound on the staleness of the state that served the request, subject to the accuracy of the nodes' clocks; absent if that state was never written",
    ),
    (
        "State",
        "`committed`: the result is final. `tentative`: it depends on unresolved writes and may still change",
    ),
    ("Dot", "The ID of a tentative write, as used in conflict records; absent for other requests"),
    (
        "Dots",
        "The IDs of the possibly unresolved tentative writes that the response depends on; absent if there are none",
    ),
    ("Served-By", "The ID of the node whose state served the request"),
];

/// The metadata of a response from the state.
#[derive(Debug)]
pub(super) struct ResponseMeta {
    pub certificate: Certificate,
    pub achieved: Achieved,
}

impl ResponseMeta {
    /// Adds the headers to a response. `has_version`: a value exists, and the certificate has its
    /// version.
    pub(super) fn add_to(&self, mut response: Response, has_version: bool) -> Response {
        let certificate = &self.certificate;
        let achieved = &self.achieved;
        let headers = response.headers_mut();
        let mut insert = |name: &'static str, value: &str| {
            headers.insert(name, HeaderValue::from_str(value).expect("digits, letters and quotes"));
        };
        if has_version {
            insert("etag", &format!("\"{}\"", certificate.version));
        }
        insert("version", &certificate.version.to_string());
        if let Some(token) = &achieved.token {
            insert("session", token);
        }
        insert("consistency", achieved.level.name());
        insert("as-of", &certificate.as_of.to_string());
        if let Some(age_ms) = known_age_ms(achieved) {
            insert("age-max", &format!("{age_ms}ms"));
        }
        insert("state", achieved.state.name());
        if let Some(dot) = achieved.dot {
            insert("dot", &dot.to_string());
        }
        if !achieved.dots.is_empty() {
            let dots: Vec<String> = achieved.dots.iter().map(|dot| dot.to_string()).collect();
            insert("dots", &dots.join(", "));
        }
        insert("served-by", &certificate.served_by.to_string());
        response
    }
}
