//! `GET /kvs/?prefix=`: lists keys in pages, in the order of SCAN.
//!
//! With a delimiter, a page counts the keys of each longer prefix instead of listing them. A client
//! can then draw one level of a tree without receiving the name of every key.

use super::access::Caller;
use super::key_details::{self, KeyDetails};
use super::kvs::{submit, unexpected};
use super::options::Options;
use super::parameters::{HeaderOptions, QueryOptions};
use super::problem::Problem;
use super::query;
use crate::limits::MAX_LISTED_KEYS;
use axum::Json;
use axum::http::{HeaderMap, Method, Uri};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use proto::commands::{parse_in, resolve};
use proto::limits::{MAX_KEY_BYTES, MAX_PATTERN_BYTES};
use proto::request::level::Level;
use proto::values::database::Database;
use proto::values::glob::pattern_of_prefix;
use proto::values::reply::Reply;
use resp::limits::MAX_SHOWN_VALUE_BYTES;
use resp::support::Text;
use serde::Serialize;
use std::collections::BTreeMap;
use utoipa::ToSchema;

pub(super) const PARAMETERS: [&str; 9] =
    ["prefix", "match", "type", "delimiter", "limit", "cursor", "values", "details", "db"];
const DEFAULT_LIMIT: usize = 100;
/// The SCAN calls of one page. They bound its time if few keys match.
const MAX_CALLS: usize = 12;

/// One page of keys.
#[derive(Serialize, ToSchema)]
pub(super) struct Page {
    keys: Vec<Entry>,
    /// With `delimiter`: the prefixes of the other keys. One prefix can occur on several pages.
    #[serde(skip_serializing_if = "Option::is_none")]
    prefixes: Option<Vec<Prefix>>,
    /// The most keys that the node examined for this page, whether or not they match.
    examined: usize,
    /// The weakest consistency level at which the node read the keys of this page. Absent if that
    /// is `linearizable`.
    #[serde(skip_serializing_if = "Option::is_none")]
    level: Option<&'static str>,
    /// Pass this as `cursor` to get the next page. Null on the last page.
    cursor: Option<String>,
    /// Present if the user's key patterns do not cover the prefix, so that keys may be hidden. It
    /// does not reveal whether any are.
    #[serde(skip_serializing_if = "Option::is_none")]
    restricted: Option<bool>,
}

#[derive(Serialize, ToSchema)]
struct Entry {
    key: Text,
    /// With `values=true`: the first 4 KiB of the value, if it is a string.
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<Text>,
    #[serde(flatten)]
    details: KeyDetails,
}

/// The keys of a page that are equal up to the first delimiter after the listing's prefix.
#[derive(Serialize, ToSchema)]
struct Prefix {
    /// It ends with the delimiter.
    prefix: Text,
    keys: usize,
}

/// Which keys a listing returns, and how it groups them.
struct Selection {
    prefix: Bytes,
    pattern: Bytes,
    kind: Option<Bytes>,
    delimiter: Option<Bytes>,
}

impl Selection {
    fn read(uri: &Uri) -> Result<Selection, Problem> {
        let prefix = query::bytes(uri, "prefix")?.unwrap_or_default();
        let pattern = query::bytes(uri, "match")?;
        if pattern.as_ref().is_some_and(|pattern| pattern.len() > MAX_PATTERN_BYTES) {
            return Err(query::invalid("match", &format!("a pattern of at most {MAX_PATTERN_BYTES} bytes")));
        }
        let delimiter = query::bytes(uri, "delimiter")?;
        if delimiter.as_ref().is_some_and(Bytes::is_empty) {
            return Err(query::invalid("delimiter", "at least one byte"));
        }
        let pattern = pattern.unwrap_or_else(|| pattern_of_prefix(&prefix));
        Ok(Selection { prefix, pattern, kind: query::bytes(uri, "type")?, delimiter })
    }

    /// The longer prefix under which a key is counted, if any.
    fn prefix_of(&self, key: &Bytes) -> Option<Bytes> {
        let delimiter = self.delimiter.as_ref()?;
        let at = key[self.prefix.len()..].windows(delimiter.len()).position(|part| part == delimiter)?;
        Some(key.slice(..self.prefix.len() + at + delimiter.len()))
    }
}

/// What the SCAN calls of one page have returned.
#[derive(Default)]
struct Found {
    keys: Vec<Bytes>,
    prefixes: BTreeMap<Bytes, usize>,
}

impl Found {
    fn add(&mut self, keys: Vec<Bytes>, selection: &Selection) {
        for key in keys.into_iter().filter(|key| key.starts_with(&selection.prefix)) {
            match selection.prefix_of(&key) {
                Some(prefix) => *self.prefixes.entry(prefix).or_default() += 1,
                None => self.keys.push(key),
            }
        }
    }

    fn len(&self) -> usize {
        self.keys.len() + self.prefixes.len()
    }
}

/// Whether a request asks for a listing instead of one key.
pub(super) fn is_listing(method: &Method, uri: &Uri) -> bool {
    method.is_safe() && has_prefix(uri)
}

pub(super) fn has_prefix(uri: &Uri) -> bool {
    uri.path() == "/kvs/" && !matches!(query::bytes(uri, "prefix"), Ok(None))
}

/// Lists the keys with a prefix. A page may be short or empty although `cursor` is not null.
#[utoipa::path(get, path = "/kvs/", operation_id = "list_keys", tag = "kvs",
    params(
        ("prefix" = String, Query, description = "The beginning of the keys; may be empty"),
        ("match" = Option<String>, Query, max_length = 1024, description = "A pattern as in SCAN, which the whole key must match too"),
        ("type" = Option<String>, Query, description = "Only the keys of this type, named as by TYPE"),
        ("delimiter" = Option<String>, Query, min_length = 1, description = "Count the keys that contain it after the prefix in `prefixes`, instead of listing them"),
        ("limit" = Option<u32>, Query, minimum = 1, maximum = 1000, description = "The approximate number of keys and prefixes; 100 by default"),
        ("cursor" = Option<String>, Query, description = "From the previous page"),
        ("values" = Option<bool>, Query, description = "Also return the values of strings"),
        ("details" = Option<bool>, Query, description = "Also return the type, size and time to live of each key, where the user may read them"),
        ("db" = Option<u8>, Query, maximum = 15, description = "The database; 0 by default"),
        HeaderOptions,
        QueryOptions,
    ),
    responses(
        (status = 200, description = "The keys that the user may read", body = Page, content_type = "application/json"),
        (status = 400, description = "The request is invalid; code `bad_parameter` and others", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "No replica could serve the request in time; code `no_quorum`, `behind` or `busy`", body = Problem, content_type = "application/problem+json"),
    ))]
pub(super) async fn list(caller: &Caller, headers: &HeaderMap, uri: &Uri) -> Result<Response, Problem> {
    let options = Options::read(headers, uri)?;
    options.for_read()?;
    if !options.preconditions.are_none() || query::bytes(uri, "key")?.is_some() {
        return Err(Problem::bad_request(
            "contradiction",
            "a listing takes no key, If-Match or If-None-Match",
        ));
    }
    let expected = format!("a number from 1 to {MAX_LISTED_KEYS}");
    let limit = query::parsed(uri, "limit", &expected)?.unwrap_or(DEFAULT_LIMIT);
    if !(1..=MAX_LISTED_KEYS).contains(&limit) {
        return Err(query::invalid("limit", &expected));
    }
    let has_values = query::parsed(uri, "values", "true or false")?.unwrap_or(false);
    let has_details = query::parsed(uri, "details", "true or false")?.unwrap_or(false);
    let mut cursor: u64 = query::parsed(uri, "cursor", "the cursor of the previous page")?.unwrap_or(0);
    let selection = Selection::read(uri)?;
    let reader = Reader { caller, options, database: query::database(uri)? };
    let mut found = Found::default();
    let mut count = limit;
    let mut examined = 0;
    let mut level = Level::Linearizable;
    for _ in 0..MAX_CALLS {
        let (next, keys, achieved) = reader.scan(cursor, &selection, count).await?;
        let before = found.len();
        found.add(keys, &selection);
        examined += count;
        // Expect the same density in the next call.
        let missing = limit.saturating_sub(found.len());
        count =
            (count * missing / (found.len() - before).max(1)).clamp(1, 4 * count).min(10 * MAX_LISTED_KEYS);
        cursor = next;
        level = level.min(achieved);
        if cursor == 0 || missing == 0 {
            break;
        }
    }
    let details = if has_details {
        key_details::read(caller, &reader.options, reader.database, level, &found.keys).await
    } else {
        vec![KeyDetails::default(); found.keys.len()]
    };
    let mut keys = Vec::new();
    for (key, details) in found.keys.into_iter().zip(details) {
        let value = if has_values { reader.value(&key).await? } else { None };
        keys.push(Entry { key: Text::new(&key, MAX_KEY_BYTES), value, details });
    }
    let counted = |(prefix, keys): (Bytes, usize)| Prefix { prefix: Text::new(&prefix, MAX_KEY_BYTES), keys };
    let prefixes = selection.delimiter.map(|_| found.prefixes.into_iter().map(counted).collect());
    let rights = &caller.account.user.rights;
    let restricted = (!rights.may_read_prefix(reader.database, &selection.prefix)).then_some(true);
    let cursor = (cursor != 0).then(|| cursor.to_string());
    let level = (level != Level::Linearizable).then(|| level.name());
    Ok(Json(Page { keys, prefixes, examined, level, cursor, restricted }).into_response())
}

struct Reader<'a> {
    caller: &'a Caller,
    options: Options,
    database: Database,
}

impl Reader<'_> {
    /// Runs a Redis command with the caller's permissions. Also returns the level that it achieved.
    async fn run(&self, argv: &[Bytes]) -> Result<(Reply, Level), Problem> {
        let row = resolve(argv).map_err(unexpected)?;
        self.caller.check(row, argv, self.database)?;
        let command = parse_in(self.database, argv).map_err(unexpected)?;
        let label = self.caller.label(row.name, self.database, argv);
        let (mut reply, meta) = submit(self.caller, label, command, &self.options).await?;
        self.caller.account.user.rights.hide_keys(row, self.database, &mut reply);
        Ok((reply, meta.achieved.level))
    }

    async fn scan(
        &self,
        cursor: u64,
        selection: &Selection,
        count: usize,
    ) -> Result<(u64, Vec<Bytes>, Level), Problem> {
        let cursor = cursor.to_string().into();
        let count = count.to_string().into();
        let mut argv =
            vec!["SCAN".into(), cursor, "MATCH".into(), selection.pattern.clone(), "COUNT".into(), count];
        argv.extend(selection.kind.iter().flat_map(|kind| ["TYPE".into(), kind.clone()]));
        let (reply, level) = self.run(&argv).await?;
        if let Reply::Array(parts) = &reply
            && let [Reply::Bulk(next), Reply::Array(keys)] = &parts[..]
            && let Ok(next) = String::from_utf8_lossy(next).parse()
        {
            let key = |key: &Reply| if let Reply::Bulk(key) = key { Some(key.clone()) } else { None };
            return Ok((next, keys.iter().filter_map(key).collect(), level));
        }
        Err(unexpected(reply))
    }

    async fn value(&self, key: &Bytes) -> Result<Option<Text>, Problem> {
        Ok(match self.run(&["GET".into(), key.clone()]).await?.0 {
            Reply::Bulk(value) => Some(Text::new(&value, MAX_SHOWN_VALUE_BYTES)),
            _ => None,
        })
    }
}
