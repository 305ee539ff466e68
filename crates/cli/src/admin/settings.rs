//! `settings`: shows or changes the replication factor, the time after which an unreachable node's
//! replicas are replaced, stable and local reads, the history of watches, the voter regions, and
//! whether an archiver is expected. Also shows the eviction settings, which CONFIG SET changes.

use crate::admin::request::{self, AdminRequest, Progress};
use crate::arguments::Settings;
use console::connect::access::Access;
use console::connect::reply::json_of;
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use metadata::settings::{
    ARCHIVE, LOCAL_READS, REPLACE_AFTER, REPLICAS, STABLE_READS, VOTER_REGIONS, WATCH_HISTORY,
};
use serde::Deserialize;
use std::collections::BTreeMap;

/// The reply to `QUARTET SETTINGS`.
#[derive(Debug, Deserialize)]
struct Current {
    replicas: u32,
    replace_after_ms: u64,
    stable_reads: String,
    watch_history_bytes: u64,
    voter_regions: Vec<String>,
    archive: String,
    local_reads: String,
    eviction: BTreeMap<String, String>,
}

impl Current {
    /// The voter regions as an operator writes them.
    fn voter_regions(&self) -> String {
        if self.voter_regions.is_empty() {
            metadata::regions::AUTO.to_owned()
        } else {
            self.voter_regions.join(",")
        }
    }
}

pub(crate) fn run(arguments: &Settings) -> Result<Exit, Failure> {
    let Settings {
        replicas,
        replace_after,
        stable_reads,
        watch_history,
        voter_regions,
        archive,
        local_reads,
        checks,
        access,
    } = arguments;
    let replace_after_ms = replace_after.map(|span| u64::try_from(span.as_millis()).unwrap_or(u64::MAX));
    let mut now = current(access)?;
    let mut words = vec!["SETTINGS".to_owned()];
    words.extend(replicas.iter().flat_map(|count| [REPLICAS.to_owned(), count.to_string()]));
    words.extend(replace_after_ms.iter().flat_map(|ms| [REPLACE_AFTER.to_owned(), format!("{ms}ms")]));
    words.extend(stable_reads.iter().flat_map(|mode| [STABLE_READS.to_owned(), mode.clone()]));
    words.extend(watch_history.iter().flat_map(|bytes| [WATCH_HISTORY.to_owned(), bytes.to_string()]));
    words.extend(voter_regions.iter().flat_map(|list| [VOTER_REGIONS.to_owned(), list.clone()]));
    words.extend(archive.iter().flat_map(|mode| [ARCHIVE.to_owned(), mode.clone()]));
    words.extend(local_reads.iter().flat_map(|mode| [LOCAL_READS.to_owned(), mode.clone()]));
    if words.len() > 1 {
        let mut change = AdminRequest::new(&words);
        change.check(access, *checks)?;
        if checks.dry_run {
            return Ok(Exit::Done);
        }
        change.repeat(access, Some(access.deadline), || {
            now = current(access)?;
            let is_set = replicas.is_none_or(|count| count == now.replicas)
                && replace_after_ms.is_none_or(|ms| ms == now.replace_after_ms)
                && stable_reads.as_ref().is_none_or(|mode| *mode == now.stable_reads)
                && watch_history.is_none_or(|bytes| bytes == now.watch_history_bytes)
                && voter_regions.as_ref().is_none_or(|list| *list == now.voter_regions())
                && archive.as_ref().is_none_or(|mode| *mode == now.archive)
                && local_reads.as_ref().is_none_or(|mode| *mode == now.local_reads);
            Ok(if is_set { Progress::Done } else { Progress::Unconfirmed })
        })?;
        if archive.as_deref() == Some(metadata::archive::Expectation::Off.name()) {
            output::eprint(format_args!(
                "note: an archiver that is still running turns this setting on again"
            ));
        }
    }
    output::print(format_args!("{REPLICAS:<20} {}", now.replicas))?;
    output::print(format_args!("{REPLACE_AFTER:<20} {}", span(now.replace_after_ms)))?;
    for (name, value) in &now.eviction {
        let value = if value.is_empty() { "(not set)" } else { value };
        output::print(format_args!("{name:<20} {}", proto::values::printable::escape(value)))?;
    }
    for (name, value) in [
        (STABLE_READS, &now.stable_reads),
        (WATCH_HISTORY, &size(now.watch_history_bytes)),
        (VOTER_REGIONS, &now.voter_regions()),
        (ARCHIVE, &now.archive),
        (LOCAL_READS, &now.local_reads),
    ] {
        output::print(format_args!("{name:<20} {}", proto::values::printable::escape(value)))?;
    }
    Ok(Exit::Done)
}

fn current(access: &Access) -> Result<Current, Failure> {
    let reply = request::send(access, &["SETTINGS".to_owned()])?;
    serde_json::from_str(json_of(&request::accepted(reply)?).map_err(Failure::bad_input)?)
        .map_err(|error| Failure::bad_input(format!("cannot parse the node's settings: {error}")))
}

/// Formats the stored value of a setting for display.
pub(crate) fn shown(name: &str, value: &str) -> String {
    match (name, value.parse()) {
        (REPLACE_AFTER, Ok(ms)) => span(ms),
        (WATCH_HISTORY, Ok(bytes)) => size(bytes),
        (ARCHIVE, _) => metadata::archive::Expectation::Expected.name().to_owned(),
        _ => value.to_owned(),
    }
}

/// Formats a size in the largest unit that represents it exactly.
fn size(bytes: u64) -> String {
    let units = [(1 << 20, "mb"), (1 << 10, "kb")];
    let (length, unit) =
        units.into_iter().find(|(length, _)| bytes.is_multiple_of(*length)).unwrap_or((1, ""));
    format!("{}{unit}", bytes / length)
}

/// Formats a duration in the largest unit that represents it exactly.
fn span(ms: u64) -> String {
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1_000, "s")];
    let (length, unit) =
        units.into_iter().find(|(length, _)| ms.is_multiple_of(*length)).unwrap_or((1, "ms"));
    format!("{}{unit}", ms / length)
}
