//! Rows of the transaction commands, which the frontend executes. WATCH is in `keys`.

use super::{Family, Row, TransactionCommand};

pub(super) const ROWS: &[Row] = &[
    Row::new(
        "discard",
        1,
        &["noscript", "loading", "stale", "fast", "allow_busy"],
        Family::Transaction(TransactionCommand::Discard),
    )
    .docs("transactions", "2.0.0", "Abandons the open transaction."),
    Row::new(
        "exec",
        1,
        &["noscript", "loading", "stale", "skip_slowlog"],
        Family::Transaction(TransactionCommand::Exec),
    )
    .docs("transactions", "1.2.0", "Runs the commands queued since MULTI atomically."),
    Row::new(
        "multi",
        1,
        &["noscript", "loading", "stale", "fast", "allow_busy"],
        Family::Transaction(TransactionCommand::Multi),
    )
    .docs("transactions", "1.2.0", "Begins queuing commands for a transaction."),
    Row::new(
        "unwatch",
        1,
        &["noscript", "loading", "stale", "fast", "allow_busy"],
        Family::Transaction(TransactionCommand::Unwatch),
    )
    .docs("transactions", "2.2.0", "Stops watching all keys."),
];
