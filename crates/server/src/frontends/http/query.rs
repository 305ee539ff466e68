//! The query parameters of the routes that list and inspect keys.

use super::problem::Problem;
use axum::http::Uri;
use bytes::Bytes;
use percent_encoding::percent_decode_str;
use proto::values::database::Database;
use std::str::FromStr;

fn pairs(uri: &Uri) -> impl Iterator<Item = (&str, &str)> {
    let pairs = uri.query().unwrap_or_default().split('&').filter(|pair| !pair.is_empty());
    pairs.map(|pair| pair.split_once('=').unwrap_or((pair, "")))
}

/// The decoded value of a parameter.
pub(super) fn bytes(uri: &Uri, name: &str) -> Result<Option<Bytes>, Problem> {
    let mut values = pairs(uri).filter(|(given, _)| *given == name).map(|(_, value)| value);
    match (values.next(), values.next()) {
        (value, None) => Ok(value.map(|value| percent_decode_str(&value.replace('+', " ")).collect())),
        _ => Err(Problem::bad_request(
            "contradiction",
            format!("{name} is repeated in the query; specify it once"),
        )),
    }
}

/// The parsed value of a parameter. `expected` describes the valid values.
pub(super) fn parsed<T: FromStr>(uri: &Uri, name: &str, expected: &str) -> Result<Option<T>, Problem> {
    let parse = |value: Bytes| std::str::from_utf8(&value).ok()?.parse().ok();
    bytes(uri, name)?.map(|value| parse(value).ok_or_else(|| invalid(name, expected))).transpose()
}

pub(super) fn invalid(name: &str, expected: &str) -> Problem {
    Problem::bad_request("bad_parameter", format!("{name} must be {expected}"))
}

/// The parameter `db`.
pub(super) fn database(uri: &Uri) -> Result<Database, Problem> {
    const EXPECTED: &str = "a database from 0 to 15";
    Database::selected(parsed(uri, "db", EXPECTED)?.unwrap_or(0)).ok_or_else(|| invalid("db", EXPECTED))
}

/// Rejects other parameters than these.
pub(super) fn allow_only(uri: &Uri, names: &[&str]) -> Result<(), Problem> {
    pairs(uri).find(|(name, _)| !names.contains(name)).map_or(Ok(()), |(name, _)| Err(unknown(name)))
}

pub(super) fn unknown(name: &str) -> Problem {
    let shown: String = name.chars().take(64).collect();
    Problem::bad_request("unknown_parameter", format!("unknown query parameter {shown:?}; see /openapi.json"))
}
