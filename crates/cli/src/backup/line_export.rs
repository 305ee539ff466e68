//! `export`: writes JSON lines from a snapshot of the cluster, if the user may take one. Otherwise
//! `transfer` scans the keys.
//!
//! A snapshot has all keys, so this module leaves out those that the user may not read. The lines
//! are in the order of their databases, on which `import --into-db` relies.

use super::source_failure;
use crate::arguments::Export;
use console::connect::access::Access;
use console::connect::reply::text_of;
use console::connect::{self, Retry};
use console::terminal::exit::{Exit, Failure};
use console::terminal::time;
use proto::acl::{DEFAULT_USER, User};
use proto::commands::resolve;
use proto::hlc::Timestamp;
use proto::values::database::Database;
use quartet_client::Bytes;
use server::backup::Manifest;
use server::backup::exported_keys::{Entry, Selection};
use server::backup::source::Source;
use std::collections::BTreeSet;
use transfer::export::{Destination, LineExport};

const ONLY_READABLE_KEYS: &str = "the export has only the keys that this user may read";

pub(crate) fn run(arguments: &Export, to: &mut Destination<'_>) -> Result<Exit, Failure> {
    let mut export = LineExport::begin(to)?;
    let selection = arguments.selection();
    if let Some(mut source) = snapshot(&arguments.access)?
        && let Some(user) = user(&arguments.access, &source.manifest())?
        && databases(&selection).any(|database| may_scan(&user, database))
    {
        let manifest = source.manifest();
        write_snapshot(&mut source, &selection, &user, &mut export)?;
        if manifest.undecided > 0 {
            export.note(format_args!(
                "{} causal or eventual writes were unresolved at that time and are not included",
                manifest.undecided
            ));
        }
        return export.end(&format!("as of {}", time::utc(Timestamp(manifest.at))));
    }
    export.scan(&arguments.access, &selection.prefixes, selection.database, selection.has_libraries)?;
    // Such a user may not read its own rules either.
    export.note(format_args!("{ONLY_READABLE_KEYS}"));
    export.end(
        "each whole, but read at different times; for one point in time, grant this user +quartet|backup and the rules of `status`",
    )
}

/// `None` if the user may not take one.
fn snapshot(access: &Access) -> Result<Option<Source>, Failure> {
    match super::snapshot(access) {
        Err(failure) if failure.message.as_ref().is_some_and(|why| why.contains("NOPERM")) => Ok(None),
        taken => taken.map(Some),
    }
}

/// The user of this command; `None` if its rules are unknown.
fn user(access: &Access, manifest: &Manifest) -> Result<Option<User>, Failure> {
    if manifest.users.is_empty() {
        return Ok(Some(User::unrestricted(DEFAULT_USER, None)));
    }
    let ask = |words: &[&[u8]]| {
        let reply = connect::send(access, words, Retry::UntilDeadline)?;
        Ok::<_, Failure>(if reply.is_error() { None } else { text_of(&reply) })
    };
    let mut name = ask(&[b"ACL", b"WHOAMI"])?;
    if name.is_none() {
        let info = ask(&[b"CLIENT", b"INFO"])?.unwrap_or_default();
        name = info.split_whitespace().find_map(|field| field.strip_prefix("user=")).map(str::to_owned);
    }
    // A user that the cluster does not store comes from a node's options, and has no restrictions.
    Ok(name.map(|name| match manifest.users.get(&name) {
        Some(rules) => User::stored(&name, &rules.0),
        None => User::unrestricted(&name, None),
    }))
}

fn databases(selection: &Selection) -> impl Iterator<Item = Database> {
    let all = (0..).map_while(Database::selected);
    all.filter(|database| selection.database.is_none_or(|only| only == database.number()))
}

fn may_scan(user: &User, database: Database) -> bool {
    let scan = ["SCAN", "0"].map(Bytes::from);
    resolve(&scan).is_ok_and(|row| user.rights.check(row, &scan, database).is_ok())
}

fn write_snapshot(
    source: &mut Source,
    selection: &Selection,
    user: &User,
    export: &mut LineExport<'_>,
) -> Result<(), Failure> {
    tempfile::tempfile().map_err(|error| Failure::temporary_file(&error))?;
    let scratch = std::env::temp_dir();
    let (allowed, denied): (Vec<_>, Vec<_>) = databases(selection).partition(|it| may_scan(user, *it));
    let may_read = |database, key: &[u8]| allowed.contains(&database) && user.rights.may_read(database, key);

    // Each later database is in one shard, which is read again if the database has keys.
    let mut later = BTreeSet::new();
    selection.visit_cluster(source, &scratch, source_failure, &mut |entry| match entry {
        Entry::Library(code) => export.add_library(code),
        Entry::Key(database, key, _) if !may_read(database, key) => Ok(()),
        Entry::Key(database, key, item) if database == allowed[0] => export.add_key(database, key, item),
        Entry::Key(database, ..) => {
            later.insert(database.number());
            Ok(())
        }
    })?;
    for number in later {
        let only = Selection { database: Some(number), has_libraries: false, ..selection.clone() };
        only.visit_cluster(source, &scratch, source_failure, &mut |entry| match entry {
            Entry::Key(database, key, item) if may_read(database, key) => export.add_key(database, key, item),
            _ => Ok(()),
        })?;
    }

    export.note_denied(&denied);
    let reads_all = |database: &Database| {
        selection.prefixes.iter().all(|prefix| user.rights.may_read_prefix(*database, prefix))
    };
    if !allowed.iter().all(reads_all) {
        export.note(format_args!("{ONLY_READABLE_KEYS}"));
    }
    Ok(())
}
