//! A script on copies, or a transaction with one (`docs/decisions/0059`).
//!
//! Nobody knows its keys beforehand. So it runs on whatever this node's replicas have, however old.
//! Keys without a replica here are fetched, and it runs again. Then the leaders are asked for the
//! versions of all keys that it has used.
//!
//! Invariant: nothing of a run counts, not even an error, unless all its copies were still true
//! after it had ended. Then they were all true at that moment.

use super::Next;
use super::copies::{Copy, Seen, transaction};
use crate::by_group::GroupMap;
use crate::group::Group;
use crate::group::scripts::Sandbox;
use crate::planted::Planted;
use crate::state_machine::arbitration::keys_of;
use crate::state_machine::split::assignment;
use bytes::Bytes;
use directory::routing::Routing;
use proto::command::Command;
use proto::hlc::Timestamp;
use proto::limits::{MAX_COPIED_BYTES, MAX_COPIED_KEYS};
use proto::ops::{ItemPart, Step, Transaction};
use proto::reply::Reply;
use proto::script::{Interpreter, Part, Program};
use proto::slots::slot_of;
use proto::time::{Mono, Now};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use storage::state::ShardState;

/// A larger value is not fetched while the replica here may be about to get it.
const SMALL_BYTES: u64 = 64 * 1024;
/// For so long at most.
const CATCHING_UP: Duration = Duration::from_millis(100);
/// A key that expires within this time may do so between the two phases of the commit.
const SOON_MS: u64 = 60_000;

/// The parts of the node that a program may touch.
pub(crate) struct ProgramContext<'a> {
    pub(crate) now: Now,
    pub(crate) routing: &'a Routing,
    pub(crate) groups: &'a GroupMap<Group>,
    pub(crate) scripts: &'a mut Option<Box<dyn Interpreter>>,
}

fn replica<'a>(groups: &'a GroupMap<Group>, routing: &Routing, key: &[u8]) -> Option<&'a ShardState> {
    Some(&groups.get(&routing.shard_of(slot_of(key)).group())?.machine.as_shard()?.state)
}

/// What the shards were asked.
#[derive(Debug)]
enum Stage {
    /// For the values of these keys.
    Fetches(Vec<Bytes>),
    /// For the versions of all copies. If there is a run, it counts if they are the same.
    Looks(Option<(Reply, Vec<Step>)>),
    /// To write.
    Writes(Reply),
    /// Whether it was a key that the client watches which has changed.
    ChecksWatches,
}

/// A program that is under way.
#[derive(Debug)]
pub(super) struct ProgramRun {
    program: Program,
    copies: BTreeMap<Bytes, Copy>,
    stage: Stage,
    /// Since when it waits for a replica here.
    lags_since: Option<Mono>,
    planted: Planted,
}

impl ProgramRun {
    pub(super) fn new(program: Program, planted: Planted) -> ProgramRun {
        ProgramRun { program, copies: BTreeMap::new(), stage: Stage::Looks(None), lags_since: None, planted }
    }

    /// The keys that it names and may write.
    pub(super) fn contended_keys(&self) -> BTreeSet<Bytes> {
        let of = |part: &Part| match part {
            Part::Script(script) if script.may_write => {
                script.keys.iter().map(|key| script.database.stored(key)).collect()
            }
            Part::Step(Step::Write(write)) => keys_of(write).into_iter().cloned().collect(),
            _ => Vec::new(),
        };
        self.program.parts.iter().flat_map(of).collect()
    }

    /// Runs it once. Returns what to ask the shards next.
    pub(super) fn run(&mut self, ctx: &mut ProgramContext<'_>) -> Command {
        let (mut known, mut missing, mut count) = (std::mem::take(&mut self.copies), Vec::new(), 0);
        let mut original = |key: &Bytes| {
            count += 1;
            if count > MAX_COPIED_KEYS {
                return None;
            }
            let here = || replica(ctx.groups, ctx.routing, key).map(|state| Copy::of(state, key));
            let Some(copy) = known.remove(key).or_else(here) else {
                // The run goes on, so that it shows what else is missing.
                missing.push(key.clone());
                return None;
            };
            self.copies.entry(key.clone()).or_insert(copy).item.clone()
        };
        let mut sandbox = Sandbox::empty(Timestamp::from_wall_ms(ctx.now.wall_ms), ctx.routing.protocol());
        let mut done = sandbox.run(&self.program, ctx.scripts, Some(&mut original));
        self.lags_since = None;
        if !missing.is_empty() {
            return self.fetch(missing);
        }
        self.assign_expiring(&mut done, sandbox.state(), ctx.now.wall_ms);
        if count > MAX_COPIED_KEYS || done.weight_bytes() > MAX_COPIED_BYTES {
            return self.look(Some((too_much(), Vec::new())));
        }
        // Only its shard's log may say that a key has expired.
        let is_due = |copy: &Copy| {
            copy.item
                .as_ref()
                .and_then(|item| item.expires_at_ms())
                .is_some_and(|at_ms| at_ms <= ctx.now.wall_ms)
        };
        let result = done.script.filter(|_| !self.copies.values().any(is_due));
        self.look(result.map(|result| (result.reply, done.steps)))
    }

    /// An increment of a key that has just expired would make one that never does. So keys that
    /// expire soon are written whole, as the program has left them.
    fn assign_expiring(&self, done: &mut Transaction, left: &ShardState, now_ms: u64) {
        let is_soon = |key: &&Bytes| {
            let at_ms = self.copies.get(*key).and_then(|copy| copy.item.as_ref()?.changes_at_ms());
            at_ms.is_some_and(|at_ms| at_ms <= now_ms + SOON_MS)
                && !self.planted.is(Planted::LockedKeyExpires)
        };
        let keys: BTreeSet<Bytes> = done.writes().flat_map(keys_of).filter(is_soon).cloned().collect();
        done.steps.extend(keys.iter().map(|key| Step::Write(assignment(left, key))));
    }

    fn fetch(&mut self, keys: Vec<Bytes>) -> Command {
        self.stage = Stage::Fetches(keys.clone());
        Command::Items { keys, part: ItemPart::Whole }
    }

    fn look(&mut self, result: Option<(Reply, Vec<Step>)>) -> Command {
        self.stage = Stage::Looks(result);
        Command::Items { keys: self.copies.keys().cloned().collect(), part: ItemPart::Nothing }
    }

    /// The shards have answered.
    pub(super) fn answered(&mut self, reply: &Reply, ctx: &mut ProgramContext<'_>) -> Next {
        let has_changed = *reply == Reply::NilArray;
        match std::mem::replace(&mut self.stage, Stage::ChecksWatches) {
            Stage::Fetches(keys) => Copy::all_of(reply).map_or_else(Next::Answer, |copies| {
                self.copies.extend(keys.into_iter().zip(copies));
                Next::Ask(self.run(ctx))
            }),
            Stage::Looks(result) => Copy::all_of(reply).map_or_else(Next::Answer, |newest| {
                let are_true =
                    self.copies.values().map(|copy| copy.seen).eq(newest.iter().map(|copy| copy.seen));
                match result.filter(|_| are_true || self.planted.is(Planted::LooksOnce)) {
                    Some((result, steps)) => self.commit(result, steps, &newest),
                    None => Next::Again(self.refresh(newest, ctx)),
                }
            }),
            Stage::Writes(result) if !has_changed => Next::Answer(result),
            Stage::Writes(_) if !self.program.watches.is_empty() => {
                Next::Ask(transaction(self.program.watches.clone(), []))
            }
            Stage::ChecksWatches if has_changed => Next::Answer(Reply::NilArray),
            Stage::Writes(_) | Stage::ChecksWatches => Next::Again(self.look(None)),
        }
    }

    fn commit(&mut self, result: Reply, steps: Vec<Step>, newest: &[Copy]) -> Next {
        let mut watches = self.program.watches.clone();
        if steps.is_empty() && watches.is_empty() {
            return Next::Answer(result);
        }
        if !self.planted.is(Planted::WatchedByTheFront) {
            watches.extend(self.copies.keys().zip(newest).map(|(key, copy)| copy.watch(key)));
        }
        self.stage = Stage::Writes(result);
        Next::Ask(transaction(watches, steps))
    }

    /// Replaces the copies that the leaders have shown to be old.
    fn refresh(&mut self, newest: Vec<Copy>, ctx: &mut ProgramContext<'_>) -> Command {
        let (mut missing, mut is_large) = (Vec::new(), false);
        for ((key, copy), newest) in self.copies.iter_mut().zip(newest) {
            match (newest.seen, replica(ctx.groups, ctx.routing, key)) {
                (seen, _) if seen == copy.seen => {}
                (Seen::Absent(_), _) => *copy = newest,
                (Seen::Present(version), Some(state)) if state.last() >= version => {
                    *copy = Copy::of(state, key)
                }
                (Seen::Present(_), state) => {
                    is_large |= state.and_then(|state| state.bytes_of(key)) > Some(SMALL_BYTES);
                    missing.push(key.clone());
                }
            }
        }
        if missing.is_empty() {
            self.run(ctx)
        } else if is_large && ctx.now.mono - *self.lags_since.get_or_insert(ctx.now.mono) < CATCHING_UP {
            self.look(None)
        } else {
            self.fetch(missing)
        }
    }
}

fn too_much() -> Reply {
    Reply::error(format!(
        "ERR a script over several shards uses at most {MAX_COPIED_KEYS} keys and moves at most {MAX_COPIED_BYTES} bytes; nothing was applied: do less at once, or use a numbered database (SELECT 1)"
    ))
}
