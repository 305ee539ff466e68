//! Serves the dashboard, whose files in `crates/server/dashboard` are compiled into the binary.
//!
//! Any user who can log in gets the files. Its permissions apply to the routes that they call.

use axum::extract::Request;
use axum::http::{HeaderName, StatusCode, Uri, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};

/// The page loads only these files, and its scripts cannot turn text into markup.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'";
const DIRECTORY: &str = "/dashboard/";
const PAGE: &str = "index.html";
/// Without a login, this page can load no other file, so it has its own styles.
const LOGIN_PAGE: &str = include_str!("login.html");
const LOGIN_POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'";

macro_rules! files {
    ($($name:literal)*) => {
        &[$(($name, include_str!(concat!("../../../dashboard/", $name)))),*]
    };
}

const FILES: &[(&str, &str)] = files![
    "activity.js" "api.js" "base.css" "bytes.js" "chart.js" "clients.js" "cluster.js" "commands.js"
    "console/history.js" "console/hot-keys.js" "console/replies.js" "console/session.js" "console/view.js"
    "countdown.js" "diagram.js" "difference.js" "dom.js" "faults.js" "favicon.svg" "figures.js" "findings.js"
    "format.js" "header.js" "identity.js" "index.html" "keys/address.js" "keys/bulk-deletion.js"
    "keys/byte-pages.js" "keys/cells.js" "keys/changes.js" "keys/collection.js" "keys/collections.js"
    "keys/creation.js" "keys/detail.js" "keys/dialog.js" "keys/document.js" "keys/download.js" "keys/edits.js"
    "keys/element-search.js" "keys/element-table.js" "keys/entry.js" "keys/finder.js" "keys/groups.js"
    "keys/inputs.js" "keys/json.js" "keys/key-actions.js" "keys/keys.css" "keys/limits.js" "keys/listing.js"
    "keys/notations.js" "keys/pages.js" "keys/pattern.js" "keys/redis.js" "keys/replication.js"
    "keys/rights.js" "keys/row-focus.js" "keys/search.js" "keys/stream.js" "keys/string.js"
    "keys/tree-focus.js" "keys/tree-rows.js" "keys/tree.js" "keys/types.js" "keys/view.js" "keys/viewer.js"
    "keys/watch.js" "lessons.js" "login.js" "lost-writes/repeat.js" "lost-writes/scan.js"
    "lost-writes/view.js" "main.js" "memory.js" "network.js" "nodes.js" "playground.js" "poll.js" "quoting.js"
    "replicas.js" "samples.js" "shard.js" "shards.js" "slowlog.js" "status.js" "text.js" "theme.js" "tour.js"
    "views.css" "widgets.js"
];

/// Whether the dashboard serves this path.
pub(super) fn has_path(path: &str) -> bool {
    path == "/" || path.starts_with(DIRECTORY)
}

pub(super) async fn file(uri: Uri) -> Response {
    // The page's relative URLs work only at `/`.
    let name =
        uri.path().strip_prefix(DIRECTORY).map_or(Some(PAGE), |name| Some(name).filter(|name| *name != PAGE));
    let Some((name, content)) = FILES.iter().find(|(known, _)| Some(*known) == name) else {
        return super::unknown_path().await.into_response();
    };
    let kind = match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        _ => "image/svg+xml",
    };
    let headers: [(HeaderName, &str); 3] = [
        (header::CONTENT_TYPE, kind),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::REFERRER_POLICY, "no-referrer"),
    ];
    (headers, *content).into_response()
}

/// A browser shows the body of a 401 when its prompt is cancelled, so it gets a page, not JSON.
pub(super) async fn explain_login(request: Request, next: Next) -> Response {
    let accepted = request.headers().get(header::ACCEPT).and_then(|kinds| kinds.to_str().ok());
    let wants_page = request.uri().path() == "/" && accepted.is_some_and(|kinds| kinds.contains("text/html"));
    let response = next.run(request).await;
    if wants_page && let Some(challenge) = response.headers().get(header::WWW_AUTHENTICATE) {
        let challenge = [(header::WWW_AUTHENTICATE, challenge.clone())];
        let headers = [
            (header::CONTENT_TYPE, "text/html; charset=utf-8"),
            (header::CONTENT_SECURITY_POLICY, LOGIN_POLICY),
        ];
        return (StatusCode::UNAUTHORIZED, challenge, headers, LOGIN_PAGE).into_response();
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names_below(directory: &std::path::Path) -> Vec<String> {
        let mut names = Vec::new();
        for entry in std::fs::read_dir(directory).unwrap().map(Result::unwrap) {
            let name = entry.file_name().into_string().unwrap();
            if entry.path().is_dir() {
                names.extend(names_below(&entry.path()).iter().map(|file| format!("{name}/{file}")));
            } else {
                names.push(name);
            }
        }
        names
    }

    #[test]
    fn every_file_of_the_directory_is_served() {
        let mut names = names_below(concat!(env!("CARGO_MANIFEST_DIR"), "/dashboard").as_ref());
        names.retain(|name| [".html", ".css", ".js", ".svg"].iter().any(|ending| name.ends_with(ending)));
        names.sort();
        assert_eq!(FILES.iter().map(|(name, _)| *name).collect::<Vec<_>>(), names);
    }
}
