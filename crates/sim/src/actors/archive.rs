//! An archive stores large files, replaces them, and deletes a few. Nine tenths of them are in
//! database 1, so one shard has most of the cluster's data.
//!
//! Each file must end with its last acknowledged content, or that of a write with an unknown
//! outcome. Full memory must never prevent a deletion.

use super::Launcher;
use crate::clients::call::Call;
use crate::clients::client::{CallError, Client};
use crate::clients::replies::{padded, text};
use crate::clients::style::Style;
use crate::world::schedule::{MILLISECOND, SECOND};

/// The size of every file.
pub(crate) const FILE_BYTES: usize = 8_000;
/// The files of the whole archive.
pub(crate) const FILES: usize = 60;
/// How often a file is written in the safety phase, on average.
const WRITES_PER_FILE: u64 = 2;

#[derive(Clone, Debug, Default)]
struct Versions {
    /// `None` stands for an absent file.
    acknowledged: Option<String>,
    unknown: Vec<Option<String>>,
}

pub(super) fn launch(launcher: &mut Launcher<'_>) {
    let span_ns = launcher.world.params.safety_ns.saturating_sub(SECOND).max(500 * MILLISECOND);
    for (database, tenths) in [(1, 3), (1, 3), (1, 3), (0, 1)] {
        let files = FILES * tenths / 10;
        let think_ns = span_ns / (WRITES_PER_FILE * files as u64);
        let style = Style { database, think_ns, retries: false, ..launcher.style().linearizable() };
        launcher.spawn(style, move |client| store(client, files));
    }
}

async fn store(mut client: Client, count: usize) {
    let file = |_| (format!("{}file:{}", super::KEY_MARK, client.unique()), Versions::default());
    let mut files: Vec<_> = (0..count).map(file).collect();
    let mut next: usize = 0;
    while client.continues().await {
        let content = client.random.chance(9, 10).then(|| client.unique());
        let (key, versions) = &mut files[if content.is_some() { next } else { client.random.index(count) }];
        next = (next + 1) % count;
        let call = match &content {
            Some(content) => Call::new(format!("SET {key}")).arg(padded(content, FILE_BYTES)),
            None => Call::new(format!("DEL {key}")),
        };
        let result = client.call(call).await;
        let is_full = client.take_error_texts().iter().any(|error| error.starts_with("OOM"));
        client.check(content.is_some() || !is_full, "deletions need no memory", || format!("{key} got OOM"));
        match result {
            Ok(_) => versions.acknowledged = content,
            Err(CallError::Unknown) => versions.unknown.push(content),
            Err(CallError::Rejected) => {}
        }
    }
    client.settle().await;
    let found = client.read_settled(files.iter().map(|(key, _)| Call::new(format!("GET {key}")))).await;
    for ((key, versions), content) in files.iter().zip(found.iter().map(text)) {
        let is_possible = content == versions.acknowledged || versions.unknown.contains(&content);
        client.check(is_possible, "a file has its last content", || {
            format!("{key} is {content:?}, not {versions:?}")
        });
    }
}
