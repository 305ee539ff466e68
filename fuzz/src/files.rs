//! Fuzz targets for files that users pass to `quartet`: histories (`check`), requests (`run`), cart
//! state, exports and RDB files (`import`), and ACL files (`users`).

use bytes::Bytes;
use checker::{Scope, SearchLimits, ShrinkLimits, check_history, counterexamples, parse_history, to_svg};
use proto::acl::{User, file};
use proto::commands::resolve;
use proto::values::database::Database;

/// An arbitrary history. The checker may find it malformed, inconclusive or in violation. The
/// report is deterministic, and records round-trip.
pub fn histories(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let history = match parse_history(&text) {
        Ok(history) => history,
        Err(error) => return assert!(error.line > 0 && !error.message.is_empty()),
    };
    let records = history.records.iter().map(|(_, record)| record.to_line() + "\n");
    let fates = history.fates.iter().map(|(_, fate)| fate.to_line() + "\n");
    let again =
        parse_history(&records.chain(fates).collect::<String>()).expect("written records can be parsed");
    let records =
        |history: &checker::History| history.records.iter().map(|(_, it)| it.clone()).collect::<Vec<_>>();
    assert_eq!(records(&again), records(&history));
    let search = SearchLimits { operations: 60, steps: 3_000, cache_bytes: 1 << 20 };
    let shrink = ShrinkLimits { checks: 60, operations: 2_000, violations: 1 };
    let Ok(report) = check_history(&history, Scope::All, search) else { return };
    let first_report = report.to_string();
    let examples = counterexamples(&history, &report, search, shrink);
    let drawn: String = examples.iter().map(ToString::to_string).collect();
    assert!(examples.is_empty() || !drawn.is_empty());
    let svg = to_svg(&examples);
    assert!(svg.ends_with("</svg>\n"));
    let report = check_history(&history, Scope::All, search).expect("as before");
    assert_eq!(report.to_string(), first_report);
}

/// An ACL file, whose rules are also those of `ACL SETUSER`. A user has the same permissions after
/// it is stored and after it is listed.
pub fn acl_files(bytes: &[u8]) {
    let users = match file::parse(bytes) {
        Ok(users) => users,
        Err(error) => return assert!(!error.why.is_empty()),
    };
    for (name, user) in &users {
        let listed = file::parse(user.line().as_bytes()).expect("a listed user can be parsed");
        for again in [&User::stored(name, &user.rules()), &listed[name]] {
            assert_eq!(again.line(), user.line());
            for command in
                ["GET a:1", "SET c v", "CONFIG GET a", "SELECT 1", "PSUBSCRIBE news.*", "SORT x BY *"]
            {
                let argv: Vec<Bytes> = command.split(' ').map(Bytes::from).collect();
                let check = |user: &User| {
                    user.rights.check(resolve(&argv).expect("a command"), &argv, Database::MAIN)
                };
                assert_eq!(check(again), check(user), "{command}");
            }
        }
    }
}

/// Configuration files of `quartet start`.
pub fn config_files(bytes: &[u8]) {
    cli::fuzz_entry::config_file(bytes);
}

/// Lines of requests, entries of a cart, and the file that keeps a cart's session.
pub fn request_files(bytes: &[u8]) {
    cli::fuzz_entry::request_file(bytes);
    cli::fuzz_entry::cart(bytes);
}

/// Lines of an export, and RDB files. Their checksum is at the end, so mutated bytes pass through
/// the whole reader before it is verified.
pub fn import_files(bytes: &[u8]) {
    transfer::import::read_all(bytes);
}

/// What a server sends after `PSYNC`.
pub fn replication_streams(bytes: &[u8]) {
    transfer::migrate::read_all(bytes);
}
