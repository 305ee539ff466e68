//! Bursts: reads that go from a connection's input to its reply buffer, without being in flight
//! (`docs/internals/reads.md`, *The fast path*).
//!
//! A connection whose next command reads one key waits for the clock reading of the next flush.
//! Then its commands on keys start one after another, up to its quota. Each read is parsed, checked
//! and executed by the same functions as on any other path, but its result comes straight from the
//! core. A read that the core declines is submitted, as is a write, and the burst goes on behind
//! it.
//!
//! A burst skips `frontend::execution`. So [`admits`] must rule out every command for which that
//! would do more than submit it. It names every field of a session and of [`Shared`], so that a new
//! one does not compile until it is classified.
//!
//! `series` counts and times the reads.

mod series;

pub(crate) use series::Series;

use crate::connection::{Connection, ParsedCommand, ReplyMode, Session};
use crate::state::context::Shared;
use proto::commands::consistency::Consistency;
use proto::commands::{Family, Row, lookup};
use proto::ops::Read;
use proto::request::command::Command;
use proto::request::level::Level;
use proto::resp::first_arguments;
use proto::time::Mono;
use proto::watch::WatchRequest;
use storage::state::KeyPlace;

/// The length of `GET k` on the wire.
const SHORTEST_READ_BYTES: usize = 20;
/// Fewer reads save too little to justify delaying the writes behind them.
const MIN_WAITING_READS: usize = 4;

/// What of the frontend, apart from [`Shared`], may need to see each command.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Observers {
    pub has_monitors: bool,
    pub is_stopping: bool,
}

/// The row of a connection's next command, if that may be served in a burst.
#[inline]
pub(crate) fn admits(
    connection: &Connection,
    shared: &Shared,
    Observers { has_monitors, is_stopping }: Observers,
    now: Mono,
) -> Option<&'static Row> {
    let ParsedCommand { argv, row, progress, bytes: _, arrived: _ } = connection.head()?;
    let row = row.filter(|row| row.reads_first_key(argv.len()))?;
    // Do not add `..` to these patterns.
    let Session {
        account,
        users_generation,
        replies,
        rejections,
        database,
        transaction,
        subscriptions,
        // A burst applies these.
        version: _,
        consistency: _,
        is_no_touch: _,
        is_ordered_by_slot: _,
        // These do not affect a read.
        name: _,
        library: _,
        library_version: _,
        is_monitor: _,
        is_feed: _,
        sync: _,
    } = connection.session();
    let Shared {
        security,
        pause,
        client_caches,
        trace,
        statistics,
        // A burst keeps these up to date.
        hot_keys: _,
        buffers: _,
        metrics: _,
        // These do not affect a read.
        sentinel: _,
        host: _,
        settings: _,
        startup: _,
        scripts: _,
        backups: _,
        core_inputs: _,
    } = shared;
    let account = account.as_ref()?;
    if *users_generation != security.users.generation() {
        return None;
    }
    let is_plain = progress.is_none()
        && *replies == ReplyMode::On
        && rejections.are_none()
        && !transaction.is_open()
        && transaction.deferred.is_none()
        && subscriptions.is_empty()
        && !connection.is_exchange()
        && !connection.is_between_sessions()
        && !connection.peer().port.is_sentinel()
        && client_caches.mode(connection.id()).is_none()
        && !has_monitors
        && !is_stopping
        && !pause.is_active(now)
        && !trace.is_recording()
        // A log of all commands shows them in their order, but a burst may pass a write in flight.
        && !statistics.slow_log().keeps_all();
    let is_allowed = || account.is_unrestricted || account.user.rights.check(row, argv, *database).is_ok();
    (is_plain && is_allowed()).then_some(row)
}

/// Whether such a read, once it is parsed, goes to one shard as it is.
#[inline]
pub(crate) fn is_plain_read(command: &Command) -> bool {
    match command {
        Command::Read { read: Read::Stream(_), .. } => WatchRequest::of(command).is_none(),
        Command::Read { .. } => true,
        _ => false,
    }
}

/// Whether a command that [`admits`] rejects may start in the middle of a burst. Any other could
/// take long in the frontend, and the flush would then have an old clock reading.
#[inline]
pub(crate) fn continues(command: &ParsedCommand) -> bool {
    command.row.is_some_and(|row| matches!(row.family, Family::Data(_) | Family::Wrapper))
}

/// About the most commands that a connection's input holds, if its next command begins a burst.
#[inline]
pub(crate) fn commands_of(connection: &Connection) -> usize {
    1 + connection.unparsed().len().div_ceil(SHORTEST_READ_BYTES)
}

/// Finds the places of the keys that a connection's next `count` commands probably access. Returns
/// the level of the first.
pub(crate) fn look_ahead(connection: &Connection, count: usize, places: &mut Vec<KeyPlace>) -> Level {
    places.clear();
    let Some([name, key, ..]) = connection.head().map(|head| &head.argv[..]) else { return Level::default() };
    let session = connection.session();
    let level = session.consistency.level_of(name);
    let place = |key: &[u8]| KeyPlace::of(&session.database.stored_name(key));
    places.push(place(key));
    for (name, key) in first_arguments(connection.unparsed()).take(count - 1) {
        // Prefetching a key in vain costs less than this test, but waiting for its replica does
        // not.
        if level != Level::Sequential || lookup(name).is_some_and(|row| row.reads_first_key(2)) {
            places.push(place(key));
        }
    }
    level
}

/// Whether a burst with so many reads at this level should wait in the input buffer if their
/// replicas lag. Only the coordinator can limit a wait by the connection's own options.
pub(crate) fn may_wait(connection: &Connection, level: Level, reads: usize) -> bool {
    let Consistency { ladder, max_staleness_ms, deadline_ms, acks: _ } = &connection.session().consistency;
    level == Level::Sequential
        && reads >= MIN_WAITING_READS
        && ladder.as_ref().is_none_or(|ladder| ladder.steps().len() == 1)
        && max_staleness_ms.is_none()
        && deadline_ms.is_none()
        && connection.may_parse()
}
