//! Finds the keys of an export with `SCAN`, for a user that may not take a snapshot.
//!
//! A key that exists throughout the scan is found once. One that cannot be read at one moment is
//! named, and the export fails after the other keys.

use super::LineExport;
use super::reader::{Reader, Reading};
use crate::parts::{libraries, quoted, words};
use console::connect;
use console::connect::access::Access;
use console::connect::scan::{each_page, prefix_pattern};
use console::terminal::exit::{Exit, Failure};
use console::terminal::progress;
use proto::values::database::Database;
use quartet_client::Bytes;
use quartet_client::blocking::Client;
use quartet_client::core::{self, Command};
use std::io::BufReader;

pub(super) fn run(
    export: &mut LineExport<'_>,
    access: &Access,
    prefixes: &[Vec<u8>],
    only: Option<u8>,
    has_libraries: bool,
) -> Result<(), Failure> {
    let client = connect::client_for_large_values(access)?.without_touch();
    if has_libraries {
        for source in library_sources(&client)? {
            export.add_library(&source)?;
        }
    }
    let prefixes = disjoint(prefixes.iter().map(Vec::as_slice).collect());
    let mut denied = Vec::new();
    let mut unstable = 0;
    for database in (0..).map_while(Database::selected) {
        if only.is_some_and(|only| only != database.number()) {
            continue;
        }
        match add_database(export, &client, database, &prefixes) {
            Ok(count) => unstable += count,
            Err(failure) if only.is_none() && denies_database(&failure) => denied.push(database),
            Err(failure) => return Err(failure),
        }
    }
    export.note_denied(&denied);
    if unstable == 0 {
        return Ok(());
    }
    export.output.flush()?;
    Err(Failure::new(
        Exit::Rejected,
        format!(
            "the export is incomplete: it lacks {} that kept changing (listed above); pause the writers, or export as a user with +quartet|backup",
            progress::keys(unstable)
        ),
    ))
}

/// Returns the number of keys that kept changing.
fn add_database(
    export: &mut LineExport<'_>,
    client: &Client,
    database: Database,
    prefixes: &[&[u8]],
) -> Result<u64, Failure> {
    let client = client.in_database(database.number());
    let reader = Reader::new(&client, database);
    let mut unstable = 0;
    let mut add = |key: &Bytes, reading: Reading| {
        match reading {
            Reading::Absent => return Ok(()),
            Reading::Unstable => {
                unstable += 1;
                let number = database.number();
                export.note(format_args!("{} in database {number} changed during each read", quoted(key)));
                return Ok(());
            }
            Reading::Parts(parts) => {
                for part in parts {
                    export.output.add_part(part)?;
                }
                export.output.end_key()?;
            }
            Reading::Lines(file) => export.output.add_lines(BufReader::new(file))?,
        }
        export.count_key();
        Ok(())
    };
    for prefix in prefixes {
        let pattern = (!prefix.is_empty()).then(|| prefix_pattern(prefix));
        each_page(&client, pattern.as_deref(), |keys| reader.read(keys, &mut add))?;
    }
    Ok(unstable)
}

fn denies_database(failure: &Failure) -> bool {
    failure.message.as_ref().is_some_and(|text| text.contains("No permissions to access database"))
}

fn library_sources(client: &Client) -> Result<Vec<Bytes>, Failure> {
    let list = Command::without_key(words(libraries::LIST), core::Access::Read)?;
    libraries::sources(client.perform(list)?.reply).map_err(Failure::bad_input)
}

/// Removes prefixes that start with another prefix, so that no key is exported twice.
fn disjoint(mut prefixes: Vec<&[u8]>) -> Vec<&[u8]> {
    prefixes.sort_unstable();
    let mut disjoint: Vec<&[u8]> = Vec::new();
    for prefix in prefixes {
        // After sorting, all extensions of a prefix directly follow it.
        if !disjoint.last().is_some_and(|last| prefix.starts_with(last)) {
            disjoint.push(prefix);
        }
    }
    disjoint
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_prefixes_export_no_key_twice() {
        let prefixes: Vec<&[u8]> = vec![b"user:1", b"b", b"user:", b"a", b"b", b"user:1:x"];
        assert_eq!(disjoint(prefixes), [&b"a"[..], b"b", b"user:"]);
        assert_eq!(disjoint(vec![b"a", b""]), [b""]);
    }
}
