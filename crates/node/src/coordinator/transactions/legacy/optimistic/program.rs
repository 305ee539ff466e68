//! Optimistic execution of a script, or of a transaction that contains one.
//!
//! The keys are not known in advance, so the script runs on the local replicas, however stale they
//! are. Keys without a local replica are fetched, and the script runs again. The leaders then
//! return the current versions of all keys that it used.
//!
//! Invariant: the result of a run, even an error, is used only if its whole read set was still
//! current after the run ended. All its values were then current at that moment.

use super::Next;
use super::copies::{Copy, Seen, transaction};
use crate::by_group::GroupMap;
use crate::group::Group;
use crate::group::scripts::{Originals, Sandbox};
use crate::marks::{Mark, reached};
use crate::planted::Planted;
use crate::resources::outbox::Outbox;
use crate::siblings::Layout;
use crate::state_machine::arbitration::keys_of;
use crate::state_machine::split::assignment;
use crate::subscriber_counts::SubscriberCounts;
use bytes::Bytes;
use metadata::routing::Routing;
use proto::command::Command;
use proto::hlc::Timestamp;
use proto::ids::CoreId;
use proto::limits::{MAX_COPIED_BYTES, MAX_COPIED_KEYS};
use proto::ops::{ItemPart, Step, Transaction};
use proto::reply::Reply;
use proto::script::{Interpreter, Part, Program};
use proto::slots::slot_of;
use proto::time::{Mono, Now};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use storage::state::{Item, ShardState};

/// A larger value is not fetched while the replica here may be about to get it.
const SMALL_BYTES: u64 = 64 * 1024;
/// For so long at most.
const CATCHING_UP: Duration = Duration::from_millis(100);
/// A key that expires within this time may do so between the two phases of the commit.
const SOON_MS: u64 = 60_000;

/// The parts of the node that a program may touch.
pub(crate) struct ProgramContext<'a> {
    pub(crate) now: Now,
    pub(crate) layout: Layout,
    pub(crate) outbox: &'a mut Outbox,
    pub(crate) routing: &'a Routing,
    pub(crate) groups: &'a GroupMap<Group>,
    pub(crate) scripts: &'a mut Option<Box<dyn Interpreter>>,
    /// For PUBLISH and PUBSUB in scripts.
    pub(crate) subscribers: &'a SubscriberCounts,
}

impl ProgramContext<'_> {
    /// The core with this node's replica of a key. Without one, it is this core.
    pub(super) fn core_of(&self, key: &[u8]) -> CoreId {
        let group = self.routing.shard_of(slot_of(key)).group();
        if self.routing.replicas(group).contains(&self.outbox.me()) {
            self.layout.core_of(group)
        } else {
            self.layout.me
        }
    }
}

/// A copy from a replica of this core, and the bytes of its value.
pub(super) fn copy_here(groups: &GroupMap<Group>, routing: &Routing, key: &[u8]) -> Option<(Copy, u64)> {
    let state = &groups.get(&routing.shard_of(slot_of(key)).group())?.machine.as_shard()?.state;
    Some((Copy::of(state, key), state.bytes_of(key).unwrap_or(0)))
}

/// Supplies a sandbox from a function. Each write of the result then has one key.
struct ByKey<'a>(&'a mut dyn FnMut(&Bytes) -> Option<Item>);

impl Originals for ByKey<'_> {
    fn load(&mut self, key: &Bytes) -> Option<Item> {
        self.0(key)
    }

    fn share_a_shard(&self, _: &[&Bytes]) -> bool {
        false
    }

    fn chunk_bytes(&self) -> Option<usize> {
        None
    }
}

/// What the shards were asked.
#[derive(Debug)]
enum Stage {
    /// For the values of these keys.
    Fetches(Vec<Bytes>),
    /// For the versions of all copies. If there is a run, it counts if they are the same.
    Looks(Option<(Reply, Vec<Step>)>),
    /// Nothing: siblings have still to lend so many copies. The leaders have shown these versions.
    Borrows(usize, Option<Vec<Copy>>),
    /// To write.
    Writes(Reply),
    /// Whether it was a key that the client watches which has changed.
    ChecksWatches,
}

/// A program in progress.
#[derive(Debug)]
pub(super) struct ProgramRun {
    program: Program,
    copies: BTreeMap<Bytes, Copy>,
    /// What siblings have lent, as `copy_here` found it there.
    lent: BTreeMap<Bytes, Option<(Copy, u64)>>,
    stage: Stage,
    /// The time of a run that has missed keys. The next has the same, in case their names depend on
    /// it.
    run_at_ms: Option<u64>,
    /// Since when it waits for a replica here.
    lags_since: Option<Mono>,
    planted: Planted,
}

impl ProgramRun {
    pub(super) fn new(program: Program, planted: Planted) -> ProgramRun {
        ProgramRun {
            program,
            copies: BTreeMap::new(),
            lent: BTreeMap::new(),
            stage: Stage::Looks(None),
            run_at_ms: None,
            lags_since: None,
            planted,
        }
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

    /// Its turn has come.
    pub(super) fn begin(&mut self, ctx: &mut ProgramContext<'_>) -> Next {
        match self.not_lent(&self.contended_keys(), ctx) {
            keys if keys.is_empty() => self.run(ctx),
            keys => self.borrow(keys, None),
        }
    }

    /// Those of the keys that siblings may have, and were not asked for.
    fn not_lent<'a>(
        &self,
        keys: impl IntoIterator<Item = &'a Bytes>,
        ctx: &ProgramContext<'_>,
    ) -> Vec<Bytes> {
        keys.into_iter()
            .filter(|key| ctx.core_of(key) != ctx.layout.me && !self.lent.contains_key(*key))
            .cloned()
            .collect()
    }

    fn borrow(&mut self, keys: Vec<Bytes>, newest: Option<Vec<Copy>>) -> Next {
        self.stage = Stage::Borrows(keys.len(), newest);
        Next::Borrow(keys)
    }

    /// A sibling has answered. After the last one the program goes on.
    pub(super) fn take_lent(
        &mut self,
        lent: Vec<(Bytes, Option<(Copy, u64)>)>,
        ctx: &mut ProgramContext<'_>,
    ) -> Option<Next> {
        let Stage::Borrows(missing, newest) = &mut self.stage else { return None };
        *missing = missing.saturating_sub(lent.len());
        self.lent.extend(lent);
        Some(match (*missing == 0).then(|| newest.take())? {
            Some(newest) => self.refresh(newest, ctx),
            None => self.run(ctx),
        })
    }

    /// Runs it once.
    fn run(&mut self, ctx: &mut ProgramContext<'_>) -> Next {
        let (mut known, mut missing, mut count) = (std::mem::take(&mut self.copies), Vec::new(), 0);
        let mut original = |key: &Bytes| {
            count += 1;
            if count > MAX_COPIED_KEYS {
                return None;
            }
            let here =
                || Some(copy_here(ctx.groups, ctx.routing, key).or_else(|| self.lent.get(key)?.clone())?.0);
            let Some(copy) = known.remove(key).or_else(here) else {
                // The run goes on, so that it shows what else is missing.
                missing.push(key.clone());
                return None;
            };
            self.copies.entry(key.clone()).or_insert(copy).item.clone()
        };
        let at_ms = self.run_at_ms.take().unwrap_or(ctx.now.wall_ms);
        let mut sandbox = Sandbox::empty(Timestamp::from_wall_ms(at_ms), ctx.routing.protocol());
        let mut done = sandbox
            .run(&self.program, ctx.scripts, ctx.subscribers, Some(&mut ByKey(&mut original)))
            .transaction;
        self.lags_since = None;
        if !missing.is_empty() {
            self.run_at_ms = Some(at_ms);
            let near = self.not_lent(&missing, ctx);
            return if near.is_empty() { self.fetch(missing) } else { self.borrow(near, None) };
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

    fn fetch(&mut self, keys: Vec<Bytes>) -> Next {
        self.stage = Stage::Fetches(keys.clone());
        Next::Ask(Command::Items { keys, part: ItemPart::Whole })
    }

    fn look(&mut self, result: Option<(Reply, Vec<Step>)>) -> Next {
        self.stage = Stage::Looks(result);
        Next::Ask(Command::Items { keys: self.copies.keys().cloned().collect(), part: ItemPart::Nothing })
    }

    /// The shards have answered.
    pub(super) fn answered(&mut self, reply: &Reply, ctx: &mut ProgramContext<'_>) -> Next {
        let has_changed = *reply == Reply::NilArray;
        match std::mem::replace(&mut self.stage, Stage::ChecksWatches) {
            Stage::Fetches(keys) => Copy::all_of(reply).map_or_else(Next::Answer, |copies| {
                self.copies.extend(keys.into_iter().zip(copies));
                self.run(ctx)
            }),
            Stage::Looks(result) => Copy::all_of(reply).map_or_else(Next::Answer, |newest| {
                let are_true =
                    self.copies.values().map(|copy| copy.seen).eq(newest.iter().map(|copy| copy.seen));
                match result.filter(|_| are_true || self.planted.is(Planted::ReadSetNotValidated)) {
                    Some((result, steps)) => self.commit(result, steps, &newest),
                    None => {
                        reached(Mark::CommandCrossesAgain);
                        self.lent.clear();
                        self.refresh(newest, ctx)
                    }
                }
            }),
            Stage::Writes(result) if !has_changed => Next::Answer(result),
            Stage::Writes(_) if !self.program.watches.is_empty() => {
                Next::Ask(transaction(self.program.watches.clone(), []))
            }
            Stage::ChecksWatches if has_changed => Next::Answer(Reply::NilArray),
            Stage::Writes(_) | Stage::ChecksWatches | Stage::Borrows(..) => self.look(None),
        }
    }

    fn commit(&mut self, result: Reply, steps: Vec<Step>, newest: &[Copy]) -> Next {
        let mut watches = self.program.watches.clone();
        if steps.is_empty() && watches.is_empty() {
            return Next::Answer(result);
        }
        if !self.planted.is(Planted::WatchCheckedByCoordinator) {
            watches.extend(self.copies.keys().zip(newest).map(|(key, copy)| copy.watch(key)));
        }
        self.stage = Stage::Writes(result);
        Next::Ask(transaction(watches, steps))
    }

    /// Replaces the copies that the leaders have shown to be old.
    fn refresh(&mut self, newest: Vec<Copy>, ctx: &mut ProgramContext<'_>) -> Next {
        let old = self.copies.iter().zip(&newest).filter(|((_, copy), newest)| copy.seen != newest.seen);
        let near = self.not_lent(old.map(|((key, _), _)| key), ctx);
        if !near.is_empty() {
            return self.borrow(near, Some(newest));
        }
        let (mut missing, mut is_large) = (Vec::new(), false);
        for ((key, copy), newest) in
            self.copies.iter_mut().zip(newest).filter(|((_, copy), newest)| copy.seen != newest.seen)
        {
            match (newest.seen, copy_here(ctx.groups, ctx.routing, key).or_else(|| self.lent.remove(key)?)) {
                (Seen::Absent(_), _) => *copy = newest,
                (Seen::Present(version), Some((here, _))) if here.as_of >= version => *copy = here,
                (Seen::Present(_), here) => {
                    is_large |= here.is_some_and(|(_, bytes)| bytes > SMALL_BYTES);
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
        "ERR a cross-shard script can access at most {MAX_COPIED_KEYS} keys and transfer at most {MAX_COPIED_BYTES} bytes; nothing was applied: split the work, or use a numbered database (SELECT 1)"
    ))
}
