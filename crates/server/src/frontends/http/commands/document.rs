//! The routes in the OpenAPI document. They share one handler, so they are not derived from it.

use crate::frontends::http::parameters::HeaderOptions;
use serde_json::{Value, json};
use utoipa::IntoParams;
use utoipa::openapi::path::ParameterIn;

const ERRORS: [(&str, &str); 11] = [
    ("400", "The request is invalid, or its command or transaction has failed"),
    ("401", "The user or password is missing or wrong"),
    ("403", "The user may not do this, or a page of another site has sent it"),
    ("408", "The body has stalled or arrives too slowly"),
    ("409", "The idempotency key is too old"),
    ("413", "The body exceeds 96 MiB, a stored string or field value 64 MiB, or another argument 8 MiB"),
    ("415", "The Content-Type is not application/json"),
    ("422", "A different write has used the idempotency key; code `reused`"),
    ("503", "Nothing was applied; code `no_quorum`, `behind` or `busy`"),
    ("504", "The command may or may not have been applied"),
    ("507", "The memory limit is reached, or the disk is nearly full"),
];

pub(in crate::frontends::http) fn describe(document: &mut Value) {
    let many = |items: &Value| json!({ "type": "array", "minItems": 1, "items": items });
    let binary = json!({
        "type": "object", "required": ["base64"], "additionalProperties": false,
        "properties": { "base64": { "type": "string", "format": "byte" } },
    });
    let command = many(&json!({ "anyOf": [{ "type": ["string", "number", "boolean"] }, binary] }));
    let result = json!({ "type": "object", "properties": { "result": {}, "error": { "type": "string" } } });
    let problem =
        json!({ "application/problem+json": { "schema": { "$ref": "#/components/schemas/Problem" } } });
    let mut headers: Vec<Value> =
        HeaderOptions::into_params(|| Some(ParameterIn::Header)).iter().map(|it| json!(it)).collect();
    headers.push(json!({
        "name": "Upstash-Encoding", "in": "header", "schema": { "type": "string", "enum": ["base64"] },
        "description": "Encodes all strings of the results, except errors and a top-level OK",
    }));
    let database = json!({ "name": "db", "in": "path", "required": true, "schema": { "type": "integer", "minimum": 0, "maximum": 15 } });
    for (end, name, summary, body, results) in [
        ("", "command", "Runs one command.", command.clone(), result.clone()),
        ("/pipeline", "pipeline", "Runs commands in order.", many(&command), many(&result)),
        ("/multi-exec", "transaction", "Runs commands atomically.", many(&command), many(&result)),
        ("/dry-run", "dry_run", "Checks whether the user may run commands.", many(&command), many(&result)),
    ] {
        let mut responses = json!({ "200": { "description": "The results, in the shapes of RESP2", "content": { "application/json": { "schema": results } } } });
        for (status, description) in ERRORS {
            responses[status] = json!({ "description": description, "content": problem });
        }
        for (middle, suffix, parameter) in [("", "", None), ("/db/{db}", "_in_database", Some(&database))] {
            document["paths"][format!("{}{middle}{end}", super::PREFIX)]["post"] = json!({
                "tags": ["commands"],
                "operationId": format!("run_{name}{suffix}"),
                "summary": summary,
                "parameters": headers.iter().chain(parameter).collect::<Vec<_>>(),
                "requestBody": { "required": true, "content": { "application/json": { "schema": body } } },
                "responses": responses,
            });
        }
    }
}
