//! The links in `/openapi.json`, from a response to follow-up requests for the same key.
//!
//! A program that follows them (an API tester, a generated client) writes a value, reads it,
//! overwrites the version that it read, deletes it, and finds it gone.
//!
//! They are added to the document's JSON, because `utoipa` serializes links with field names that
//! OpenAPI does not define.
//!
//! Invariant, checked by a test: every link refers to an operation and parameters in the document.

use serde_json::{Map, Value, json};

/// The version in the response.
const ETAG: &str = "$response.header.ETag";

/// An operation, a status, and the links of that response.
const LINKS: &[(&str, &str, &[Link])] = &[
    ("put_key", "200", WRITTEN),
    ("put_key", "201", WRITTEN),
    ("put_key", "412", &[Link { name: "ReadIt", operation: "get_key", version_in: None }]),
    (
        "get_key",
        "200",
        &[
            Link { name: "IsItStillSo", operation: "get_key", version_in: Some("If-None-Match") },
            Link { name: "WriteOverIt", operation: "put_key", version_in: Some("If-Match") },
            Link { name: "DeleteIt", operation: "delete_key", version_in: Some("If-Match") },
            Link { name: "WhatLost", operation: "get_conflicts", version_in: None },
        ],
    ),
    ("get_key", "404", &[Link { name: "WriteIt", operation: "put_key", version_in: None }]),
    (
        "delete_key",
        "200",
        &[
            Link { name: "ReadIt", operation: "get_key", version_in: None },
            Link { name: "DeleteItAgain", operation: "delete_key", version_in: None },
            Link { name: "WriteItAgain", operation: "put_key", version_in: None },
        ],
    ),
];

const WRITTEN: &[Link] = &[
    Link { name: "ReadIt", operation: "get_key", version_in: None },
    Link { name: "WriteOverIt", operation: "put_key", version_in: Some("If-Match") },
    Link { name: "DeleteIt", operation: "delete_key", version_in: Some("If-Match") },
    Link { name: "WhatLost", operation: "get_conflicts", version_in: None },
];

/// A follow-up request.
struct Link {
    name: &'static str,
    operation: &'static str,
    /// The request header that takes the response's version.
    version_in: Option<&'static str>,
}

/// Adds the links to the document.
pub(super) fn describe(document: &mut Value) {
    for (from, status, links) in LINKS {
        let of_operation = |operation: &&mut Value| operation["operationId"] == *from;
        let paths = document["paths"].as_object_mut().into_iter().flat_map(Map::values_mut);
        let operations = paths.filter_map(Value::as_object_mut).flat_map(Map::values_mut);
        for operation in operations.filter(of_operation) {
            let Some(response) = operation["responses"].get_mut(*status) else { continue };
            response["links"] = links.iter().map(|link| (link.name.to_owned(), link.to_json())).collect();
        }
    }
}

impl Link {
    fn to_json(&self) -> Value {
        let mut parameters = json!({ "path.key": "$request.path.key" });
        if let Some(header) = self.version_in {
            parameters[format!("header.{header}")] = json!(ETAG);
        }
        json!({ "operationId": self.operation, "parameters": parameters })
    }
}
