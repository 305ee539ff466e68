//! Merges the rows of all modules into one table, sorted by name at compile time.
//!
//! Sorting puts subcommands directly after their container, and fixes the order of the replies to
//! `COMMAND`. A duplicate name, or a row without a summary, key usage or ACL categories, fails the
//! build.

use super::{
    Row, acl, bitmaps, blocking, cluster, connection, consistency, field_expiries, geo, hashes, json, keys,
    lists, pubsub, scripts, sentinel, server, sets, sort, sorted_set_ranges, sorted_sets, stream_groups,
    streams, strings, transactions, wait, with,
};

const MODULES: &[&[Row]] = &[
    acl::ROWS,
    bitmaps::ROWS,
    blocking::ROWS,
    cluster::ROWS,
    connection::ROWS,
    consistency::ROWS,
    field_expiries::ROWS,
    geo::ROWS,
    hashes::ROWS,
    json::ROWS,
    keys::ROWS,
    lists::ROWS,
    pubsub::ROWS,
    scripts::ROWS,
    sentinel::ROWS,
    server::ROWS,
    sets::ROWS,
    sort::ROWS,
    sorted_set_ranges::ROWS,
    sorted_sets::ROWS,
    stream_groups::ROWS,
    streams::ROWS,
    strings::ROWS,
    transactions::ROWS,
    wait::ROWS,
    with::ROWS,
];

const COUNT: usize = {
    let mut count = 0;
    let mut module = 0;
    while module < MODULES.len() {
        count += MODULES[module].len();
        module += 1;
    }
    count
};

/// Built by insertion sort, because the sorts of the standard library are not `const`.
pub(super) static ROWS: [Row; COUNT] = {
    let mut rows = [MODULES[0][0]; COUNT];
    let mut len = 0;
    let mut module = 0;
    while module < MODULES.len() {
        let mut rest = MODULES[module];
        while let [row, later @ ..] = rest {
            assert!(!row.summary.is_empty(), "a row lacks `.docs(…)`");
            assert!(row.keys.first == 0 || !row.key_usage.is_empty(), "a row has keys but no key usage");
            let mut at = len;
            while at > 0 && precedes(row.name.as_bytes(), rows[at - 1].name.as_bytes()) {
                rows[at] = rows[at - 1];
                at -= 1;
            }
            rows[at] = row.categorized();
            len = len + 1;
            rest = later;
        }
        module += 1;
    }
    rows
};

/// Whether one name sorts before another, different one.
const fn precedes(name: &[u8], other: &[u8]) -> bool {
    match (name, other) {
        ([], []) => panic!("two rows have the same name"),
        ([], _) => true,
        (_, []) => false,
        ([byte, name @ ..], [other_byte, other @ ..]) if *byte == *other_byte => precedes(name, other),
        ([byte, ..], [other_byte, ..]) => *byte < *other_byte,
    }
}
