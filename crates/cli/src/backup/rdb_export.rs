//! `export --rdb`: writes a backup, taken now or stored, as an RDB file for Redis or Valkey.

use super::sources::{Sources, Wanted};
use crate::arguments::Export;
use console::terminal::exit::{Exit, Failure};
use console::terminal::progress::{Progress, and_libraries, keys};
use console::terminal::time;
use server::backup::rdb_export::{ExportError, Exported, RdbExport};
use std::fs::File;
use std::io::IsTerminal;
use transfer::quoted;

/// Unless this fails, the file is valid.
pub(crate) fn run(arguments: &Export, file: &File) -> Result<Exit, Failure> {
    let mut progress = Progress::new(true);
    let Export { version, from, access, .. } = arguments;
    if file.is_terminal() {
        return Err(Failure::bad_input(
            "an RDB file is binary; redirect it, as in `quartet export --rdb > dump.rdb`",
        ));
    }
    let export = || RdbExport::new(file, version.unwrap_or_default(), arguments.selection());
    let show = |done: Exported| progress.show(format_args!("{} exported", keys(done.keys)));
    let done = match from {
        Some(location) => {
            let sources = Sources::find(super::store::open(location)?, Wanted::Backups, None)?;
            sources.files_of(sources.newest_backup()?).map(|mut files| export().of_backup(&mut files, show))
        }
        None => {
            tempfile::tempfile().map_err(|error| Failure::temporary_file(&error))?;
            super::snapshot(access)
                .map(|mut source| export().of_cluster(&mut source, &std::env::temp_dir(), show))
        }
    };
    let Exported { at, keys: count, libraries, unresolved } = done?.map_err(failure_of)?;
    progress.eprint(format_args!(
        "{} exported{}, as of {}",
        keys(count),
        and_libraries(libraries),
        time::utc(at)
    ));
    if unresolved > 0 {
        progress.eprint(format_args!(
            "quartet: the file is valid, but lacks {unresolved} causal or eventual writes that were unresolved at that time; stop the writers and export again"
        ));
        return Ok(Exit::Rejected);
    }
    Ok(Exit::Done)
}

fn failure_of(error: ExportError) -> Failure {
    let why = match error {
        ExportError::FieldExpiry(key) => format!(
            "{} has fields that expire, which only Redis 7.4, Valkey 9 and later store, and differently; name the server and its version, as in --for redis-7.4 or --for valkey-9.1",
            quoted(&key)
        ),
        ExportError::AmbiguousLength(key, bytes) => format!(
            "the stream {} has an element of {bytes} bytes, which some releases of Redis and Valkey encode differently; name the server with its full version, as in --for redis-8.8.5 or --for valkey-9.1.0",
            quoted(&key)
        ),
        ExportError::Numbered(database) => {
            format!(
                "database {database} has keys, but a Redis Cluster has only database 0; add --db 0 to leave them out"
            )
        }
        ExportError::Io(error) => return super::source_failure(error),
    };
    Failure::new(Exit::Rejected, format!("the file is incomplete: {why}"))
}
