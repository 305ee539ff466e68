//! `watch PREFIX`: prints the events of a watch as JSON lines, and outlasts an unavailable cluster.

use crate::arguments::Watch;
use console::connect;
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use quartet_client::{WatchEvent, WatchOptions};
use std::os::unix::ffi::OsStrExt;

pub(crate) fn run(arguments: &Watch) -> Result<Exit, Failure> {
    let name = arguments.prefix.as_bytes();
    let options = if arguments.exact { WatchOptions::key(name) } else { WatchOptions::prefix(name) };
    let options = if arguments.initial { options.initial() } else { options };
    let options = arguments.after.into_iter().fold(options, WatchOptions::after);
    let client = connect::client(&arguments.access)?.in_database(arguments.database.number).without_touch();
    let mut watch = client.watch(options)?;
    let mut changes = 0;
    let mut is_interrupted = false;
    while arguments.count != Some(changes) {
        let event = match watch.next_event() {
            Err(error) if error.is_temporary() => {
                if !std::mem::replace(&mut is_interrupted, true) {
                    output::eprint(format_args!("quartet: the watch is interrupted, retrying: {error}"));
                }
                continue;
            }
            result => result?,
        };
        if std::mem::take(&mut is_interrupted) {
            output::eprint(format_args!("quartet: the watch has resumed"));
        }
        if !matches!(event, WatchEvent::Progress(_)) {
            output::print_json(serde_json::to_string(&event).expect("texts and numbers are valid JSON"))?;
        }
        changes += u64::from(matches!(event, WatchEvent::Change(_)));
    }
    Ok(Exit::Done)
}
