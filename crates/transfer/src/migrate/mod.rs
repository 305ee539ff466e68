//! `migrate`: moves the data of a running Redis or Valkey into an empty cluster
//! (`docs/internals/migration.md`).
//!
//! * Commands: `check` with its `samples`, `follow` with its `lag`, `verify`, and `finish` with
//!   `abort`.
//! * The two sides: `source` and `target`, which has the `records`.
//! * A `feed` follows one primary: `link` copies its socket to a `spool`, `stream` parses that,
//!   `translate` rewrites the commands, and `writer` applies them exactly once. The keys of a
//!   command that the cluster cannot run get `marks`, and `repair` reads them again. So do those
//!   of a command whose numbers the source may change by `rounding`.
//! * `resharding` follows the `slots` of a source cluster to other primaries.
//! * `comparison` compares keys by the `digest` that a `reader` of each side returns.
//!
//! Invariants: all state is in the target, so every command can be killed and run again. Only
//! `finish` changes the source, and `abort` undoes that.

mod arguments;
mod check;
mod comparison;
mod digest;
mod feed;
mod finish;
mod follow;
mod interruption;
mod lag;
mod link;
mod marks;
mod reader;
mod records;
mod repair;
mod resharding;
mod rounding;
mod samples;
mod slots;
mod source;
mod spool;
mod stream;
mod target;
mod translate;
mod verify;
mod writer;

pub use arguments::Migrate;

use arguments::Action;
use console::terminal::exit::{Exit, Failure};

/// Runs the command.
pub fn run(arguments: &Migrate) -> Result<Exit, Failure> {
    match &arguments.action {
        Action::Check(arguments) => check::run(arguments),
        Action::Follow(arguments) => follow::run(arguments),
        Action::Verify(sides) => verify::run(sides),
        Action::Finish(arguments) => finish::run(arguments),
        Action::Abort(sides) => finish::abort(sides),
    }
}

fn rejected(why: impl Into<String>) -> Failure {
    Failure::new(Exit::Rejected, why)
}

fn unreachable(why: impl Into<String>) -> Failure {
    Failure::new(Exit::Unreachable, why)
}

/// Reads what a server sends after `PSYNC`, for the fuzz targets.
#[doc(hidden)]
pub fn read_all(mut bytes: &[u8]) {
    let Ok(start) = stream::start(&mut bytes) else { return };
    if matches!(start, stream::Start::Copy { .. }) && stream::snapshot(&mut bytes, &mut |_| Ok(())).is_err() {
        return;
    }
    let mut unread = bytes.len();
    while let Ok(command) = stream::command(&mut bytes) {
        assert_eq!(command.bytes, (std::mem::replace(&mut unread, bytes.len()) - bytes.len()) as u64);
        let _stopped = translate::Filter::new(&["skip*".to_owned()], None).translate(0, command);
    }
}
