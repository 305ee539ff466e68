//! A key that only one origin writes behaves as on one server, through any partition.
//!
//! The reference runs the client's commands one after the other on a single item, as strong
//! commands. A write runs at the time that its origin logged. Any other command runs between the
//! clock readings of its request and its reply. All replies and the final value must agree.
//!
//! A difference is excused only after a filter may have matched by mistake, after a value that is
//! too large for a spare copy was recorded, or if the origin has lost its replica and the log has
//! resolved writes as expired.

use super::lifetimes::{Contents, Lifetimes};
use super::records::Records;
use super::resolved::Supply;
use super::used_ids::Attempt;
use crate::checkers::excuses::Excuse;
use crate::runner::verdict::Failure;
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::log::tentative::Dot;
use proto::request::command::Command;
use proto::values::reply::Reply;
use shard::arbitration::Verdict;
use shard::query;
use storage::state::{Item, ShardState, encode_item};
use weak::limits::MAX_SPARE_COPY_BYTES;

const INVARIANT: &str = "a key with one origin behaves as on one server";
/// How far a hybrid clock can be ahead of all wall clocks, in milliseconds.
const CLOCK_LEAD_MS: u64 = 2;

/// A request with its reply.
pub(crate) struct Exchange {
    pub(crate) command: Command,
    pub(crate) reply: Reply,
    pub(crate) dot: Option<Dot>,
    /// Whether an earlier attempt was acknowledged, so that this one must have no effect.
    pub(crate) is_retry: bool,
    /// The bounds of the node's clock when it ran the command.
    pub(crate) earliest_ms: u64,
    pub(crate) latest_ms: u64,
}

/// All requests for one key, in the order in which they were sent.
pub(crate) struct PrivateKey {
    key: Bytes,
    exchanges: Vec<Exchange>,
    /// Whether no other write of the key can have followed them.
    is_complete: bool,
    lost_replica: bool,
}

impl PrivateKey {
    pub(crate) fn new(key: Bytes) -> PrivateKey {
        PrivateKey { key, exchanges: Vec::new(), is_complete: true, lost_replica: false }
    }

    /// Records that the origin no longer has the replica that accepted the writes.
    pub(crate) fn lose_replica(&mut self) {
        self.lost_replica = true;
    }

    /// Adds a request. Returns `false` if another origin has accepted it, which ends the checks.
    pub(crate) fn record(&mut self, exchange: Exchange) -> bool {
        let first = self.exchanges.iter().find_map(|earlier| earlier.dot);
        let is_other = |dot: Dot| dot.origin.is_hints() || first.is_some_and(|it| it.origin != dot.origin);
        self.is_complete &= !Excuse::SecondOrigin.applies(exchange.dot.is_some_and(is_other));
        self.exchanges.extend(self.is_complete.then_some(exchange));
        self.is_complete
    }

    /// Records that a write may have taken effect, which ends the checks.
    pub(crate) fn lose_track(&mut self) {
        self.is_complete = false;
    }

    pub(crate) fn check(&self, lifetimes: &Lifetimes, records: &Records) -> Result<(), Failure> {
        if Excuse::MissedEntry.applies(lifetimes.is_incomplete) {
            return Ok(());
        }
        let mut lacked_large_copy = false;
        let compared = self.compare(lifetimes, &mut lacked_large_copy);
        let key = &self.key;
        let differs = compared.is_err();
        let has_expired_write = || lifetimes.writes_of(key).any(|it| it.verdict == Verdict::Expired);
        let has_mistaken_id = || lifetimes.writes_of(key).any(|it| it.attempt == Attempt::Mistaken);
        if Excuse::LargeValue.applies(differs && lacked_large_copy && records.has_value_of(key))
            || Excuse::FirstWritesExpired.applies(differs && self.lost_replica && has_expired_write())
            || Excuse::MistakenId.applies(differs && has_mistaken_id())
            || Excuse::FalseMatch.applies(differs && lifetimes.writes_of(key).any(|it| it.seen < it.undated))
        {
            return Ok(());
        }
        compared.map_err(|why| Failure::safety(INVARIANT, why + &lifetimes.describe(key)))
    }

    /// Finds the first difference from the reference.
    fn compare(&self, lifetimes: &Lifetimes, lacked_large_copy: &mut bool) -> Result<(), String> {
        let key = &self.key;
        let mut item = None;
        let mut written_ms = 0;
        let mut last = None;
        for Exchange { command, reply, dot, is_retry, earliest_ms, latest_ms } in &self.exchanges {
            if Excuse::NewEstimate.applies(*is_retry) {
                continue;
            }
            let resolved = dot.and_then(|dot| lifetimes.resolved(dot));
            let times_ms = match resolved {
                // The origin's clock was so far ahead that the leader has replaced the time.
                Some(resolved) if Excuse::UnknownTime.applies(resolved.time_ms < *earliest_ms) => {
                    return Ok(());
                }
                Some(resolved) => [resolved.time_ms; 2],
                None => [*earliest_ms, latest_ms + CLOCK_LEAD_MS].map(|ms| ms.max(written_ms)),
            };
            let is_large = |item: &Item| encode_item(b"", item).len() > MAX_SPARE_COPY_BYTES;
            *lacked_large_copy |=
                resolved.is_some_and(|it| it.copy == Supply::Lacking) && item.as_ref().is_some_and(is_large);
            let [(early, after), (late, _)] = times_ms.map(|ms| self.run(item.as_ref(), command, ms));
            if ![&early, &late].map(sorted).contains(&sorted(reply)) {
                let explanation = format!(
                    "{command:?} ({dot:?}) got {reply:?} within {times_ms:?}, instead of {early:?} or {late:?}"
                );
                return Err(explanation);
            }
            if resolved.is_some() {
                item = after;
                written_ms = times_ms[0];
                last = resolved;
            }
        }
        if !self.is_complete {
            return Ok(());
        }
        let Some(last) = last else { return Ok(()) };
        let expected = item.map(|item| Contents::of(key, &item)).filter(|it| it.lives_at(last.at));
        if expected != last.contents {
            let explanation = format!("{key:?} ends as {:?} instead of {expected:?}", last.contents);
            return Err(explanation);
        }
        Ok(())
    }

    /// The reply and the item of one server that runs this command at this time.
    fn run(&self, item: Option<&Item>, command: &Command, now_ms: u64) -> (Reply, Option<Item>) {
        let mut state = ShardState::sparse(Timestamp::from_wall_ms(now_ms));
        if let Some(item) = item.filter(|item| item.expires_at_ms().is_none_or(|at_ms| at_ms > now_ms)) {
            state.put(&self.key, item.clone());
        }
        (execute(&mut state, command), state.get(&self.key).map(|item| item.to_item()))
    }
}

fn execute(state: &mut ShardState, command: &Command) -> Reply {
    let now = state.last();
    match command {
        Command::Read { read, .. } => query::read(state, now.wall_ms(), read).reply,
        Command::Write { write, .. } => datatypes::apply(state, now, write).reply,
        Command::Transaction { commands, .. } => {
            Reply::Array(commands.iter().map(|command| execute(state, command)).collect())
        }
        other => panic!("{other:?} is not a command of one key"),
    }
}

/// A reply with its sets and maps in a fixed order.
fn sorted(reply: &Reply) -> Reply {
    let mut reply = reply.clone();
    match &mut reply {
        Reply::Array(replies) => {
            for reply in replies {
                *reply = sorted(reply);
            }
        }
        Reply::Set(members) => members.sort_by_cached_key(|member| format!("{member:?}")),
        Reply::Map(fields) => fields.sort_by_cached_key(|field| format!("{field:?}")),
        _ => {}
    }
    reply
}
