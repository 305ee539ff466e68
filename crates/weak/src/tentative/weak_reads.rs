//! Serves a read whose session's dependencies are present (`weak_requests`).
//!
//! A causal or eventual read sees the committed state plus the overlay, and expires keys by the
//! node's clock. A sequential read comes here only if its session uses the node's cut. It sees the
//! committed state at its lens's time, and waits only for its own keys: for their unresolved
//! writes, for their expiry, and for the end of a lock that delays it.

use super::at_cut::Scene;
use super::overlays::Viewer;
use super::weak_requests::{MissingDependency, Turn, WeakRequest};
use super::{Tentative, TentativeContext};
use crate::stable::Lens;
use bytes::Bytes;
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::log::tentative::{Dots, Operation};
use proto::ops::{Read, keys_of_read};
use proto::peer::Message;
use proto::request::outcome::{Certificate, Outcome, State};
use proto::request::session::Session;
use proto::request::timing::Execution;
use shard::ShardMachine;
use shard::arbitration::overlay::{self, OverlayWrite};
use shard::query::{self, ReadResult};

/// The keys of a read, each once. `None` for a read of the key space.
fn distinct_keys(read: &Read) -> Option<Vec<&Bytes>> {
    let mut keys = keys_of_read(read)?;
    keys.sort_unstable();
    keys.dedup();
    Some(keys)
}

/// Whether a leader could append an entry for this replica.
fn reaches_leader(ctx: &TentativeContext<'_>, id: GroupId) -> bool {
    ctx.groups.view(id).is_some_and(|view| {
        view.serves || view.leader.0 != 0 && !view.leads && ctx.outbox.may_hand_to(view.leader.node())
    })
}

/// The wait for a state in which the keys have expired that the node's clock has passed. The
/// session can then join the time of the expiry, so that no other replica shows the key again.
fn expiry_wait(turn: Turn<'_>, now_ms: u64) -> MissingDependency {
    let now = Timestamp::from_wall_ms(now_ms);
    turn.lens.map_or(MissingDependency::Expiry(now), |_| MissingDependency::Cut(Session::at(now)))
}

fn reply(
    ctx: &mut TentativeContext<'_>,
    request: &WeakRequest,
    shown: ReadResult,
    as_of: Timestamp,
    execution: Execution,
) {
    let certificate = Certificate { version: shown.version, as_of, served_by: ctx.outbox.me(), execution };
    let message = Message::ReadReply {
        incarnation: request.incarnation,
        id: request.id,
        outcome: Outcome::Done { reply: shown.reply, certificate },
        seen: shown.seen,
        dots: shown.dots,
        state: shown.state,
        age_ms: ctx.facts.now.wall_ms.saturating_sub(as_of.wall_ms()),
        lookups: shown.lookups,
    };
    ctx.outbox.answer(request.coordinator, message);
}

impl Tentative {
    /// Serves a causal or eventual read.
    pub(super) fn weak_read(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        id: GroupId,
        request: &WeakRequest,
        read: &Read,
        turn: Turn<'_>,
    ) -> Result<(), MissingDependency> {
        let (Some(machine), Some(shard)) = (ctx.groups.shard(id), self.shards.get_mut(&id)) else {
            return Ok(());
        };
        let safe = machine.safe_time_for_read(read);
        if request.session.is_some() && turn.lens.is_none() && machine.shows_later_version(read) {
            return Err(MissingDependency::Time(machine.last()));
        }
        let timer = ctx.facts.config.execution_clock.start();
        let mut views = shard.views(ctx, machine, self.origin, turn.withheld);
        let source = views.source;
        let needs_keys = turn.lens.is_some() || !source.holdings.is_empty();
        let mut keys = needs_keys.then(|| distinct_keys(read)).flatten().unwrap_or_default();
        let past = views.past_of(turn.lens, &keys, Some(Viewer::Reader))?;
        let scene = Scene { lens: turn.lens, past: past.as_ref() };
        let beneath = keys.iter().find_map(|key| scene.version_beneath(source, key));
        let mut own_dots = Dots::NONE;
        for key in &keys {
            scene.join_own_writes(source, key, &mut own_dots);
        }
        keys.retain(|key| past.is_some() || source.holdings.has_key_after(key, machine.resolved()));
        let mut taken = Vec::with_capacity(keys.len());
        let has_all =
            keys.iter().try_for_each(|key| views.take(scene, key, Viewer::Reader).map(|it| taken.push(it)));
        let committed = scene.committed(source);
        let mut hidden = Session::default();
        let borrowed: Vec<_> = keys.iter().copied().zip(taken.iter().map(|view| &**view)).collect();
        let shown = has_all.map(|()| overlay::read_views(committed, &borrowed, source.now_ms, read));
        let has_expiry = taken.iter().any(|view| view.is_ahead_of(committed))
            || query::needs_empty_entry(committed.state, source.now_ms, read);
        let is_plain = taken.iter().all(|it| it.only_assigns());
        let lacks_copy = taken.iter().any(|it| it.lacks_copy());
        for (key, view) in keys.iter().zip(taken) {
            scene.join_hidden(source, key, &view, &mut hidden);
            views.put_back(scene, Viewer::Reader, view);
        }
        let mut shown = shown?;
        let now_ms = source.now_ms;
        if has_expiry && query::counts_keys(read) {
            let counted = machine.state().counting_at(Timestamp::from_wall_ms(now_ms));
            shown.reply = datatypes::read(&counted, now_ms, read);
        }
        let as_of = turn.lens.map_or(safe, Lens::time);
        if let Some(version) = beneath {
            shown.version = shown.version.min(version);
            shown.state = State::Tentative;
            shown.dots.join(&own_dots);
        }
        if request.session.is_some() {
            if turn.may_wait && has_expiry && as_of.wall_ms() < now_ms && reaches_leader(ctx, id) {
                return Err(expiry_wait(turn, now_ms));
            }
            if turn.may_wait && !hidden.is_empty() && ctx.stable.waits_for_changes() {
                return Err(MissingDependency::Cut(hidden));
            }
            if lacks_copy {
                return Err(MissingDependency::Operations);
            }
            let needed = (!is_plain).then_some(safe);
            self.check_dependencies(
                (id, machine),
                turn,
                self.own(),
                needed,
                &mut shown.seen,
                &mut shown.dots,
            )?;
        }
        reply(ctx, request, shown, as_of, timer.stop());
        Ok(())
    }

    /// Serves a sequential read.
    pub(super) fn sequential_read(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        id: GroupId,
        request: &WeakRequest,
        read: &Read,
        turn: Turn<'_>,
    ) -> Result<(), MissingDependency> {
        let (Some(machine), Some(session)) = (ctx.groups.shard(id), &request.session) else { return Ok(()) };
        let keys = distinct_keys(read);
        let now_ms = ctx.now_ms(machine);
        let time = turn.lens.map_or_else(|| machine.safe_time_for_read(read), Lens::time);
        if turn.lens.is_none() && machine.shows_later_version(read) {
            return Err(MissingDependency::Time(machine.last()));
        }
        let skips_writes = ctx.facts.planted().is(Planted::SequentialSkipsWrites);
        if !skips_writes && self.awaits_resolution(id, machine, keys.as_deref(), session) {
            return Err(MissingDependency::Operations);
        }
        let unreadable_until = turn.lens.and_then(|_| {
            let resolved =
                if skips_writes { None } else { resolved_after(machine, keys.as_deref(), session, time) };
            resolved.max(machine.expiry_delayed_until(keys.as_deref(), time))
        });
        match unreadable_until {
            Some(at) if turn.may_wait => return Err(MissingDependency::Cut(Session::at(at))),
            Some(_) => return Err(MissingDependency::Operations),
            None => {}
        }
        let past = turn.lens.and_then(|_| match &keys {
            Some(keys) => keys
                .iter()
                .any(|key| machine.has_changed_after(key, time))
                .then(|| machine.past_of(keys, time)),
            None => machine.past_keyspace(time),
        });
        let committed = machine.committed_at(time, past.as_ref());
        // Keys that expire while the read waits do not make it wait again.
        let arrived_ms = now_ms.saturating_sub(turn.waited.as_millis() as u64);
        let is_due = |state| query::needs_empty_entry(state, arrived_ms, read);
        // A past key space has no index of the expiries of its unchanged keys.
        let has_expiry = is_due(committed.state)
            || keys.is_none()
                && (is_due(machine.state()) || machine.state().overdue_len() > 0 && past.is_some());
        if has_expiry && time.wall_ms() < arrived_ms {
            return Err(match turn.lens {
                None => MissingDependency::Time(Timestamp::from_wall_ms(arrived_ms)),
                Some(_) if turn.may_wait => expiry_wait(turn, now_ms),
                Some(_) => MissingDependency::Operations,
            });
        }
        let timer = ctx.facts.config.execution_clock.start();
        let mut shown = query::serve_within_limit(committed, now_ms, read);
        if let Some(lens) = turn.lens {
            shown.seen = lens.cap(shown.seen);
            shown.dots = lens.cap_dots(&shown.dots);
        }
        reply(ctx, request, shown, time, timer.stop());
        Ok(())
    }

    /// Whether a session may depend on an unresolved write of these keys, or of any key.
    fn awaits_resolution(
        &self,
        id: GroupId,
        machine: &ShardMachine,
        keys: Option<&[&Bytes]>,
        session: &Session,
    ) -> bool {
        let (Some(shard), resolved) = (self.shards.get(&id), machine.resolved()) else { return false };
        session.dots.iter().any(|dot| {
            let mark = resolved.of(dot.origin);
            let has_write = |key: &&Bytes| {
                let mut writes = shard.holdings.of_origin(key, dot.origin, mark, dot.number);
                writes.any(|held| may_depend_on(session, &held.operation))
            };
            let next = || shard.holdings.next(dot.origin, mark);
            keys.map_or_else(
                || next().is_some_and(|held| held.operation.dot.number <= dot.number),
                |keys| keys.iter().any(has_write),
            )
        })
    }
}

fn may_depend_on(session: &Session, write: &Operation) -> bool {
    write.dot.number <= session.dots.of(write.dot.origin) && write.dep_hlc <= session.hlc
}

/// When the newest write of these keys, or of any key, on which a session may depend was resolved,
/// if that was after this time.
fn resolved_after(
    machine: &ShardMachine,
    keys: Option<&[&Bytes]>,
    session: &Session,
    time: Timestamp,
) -> Option<Timestamp> {
    if session.dots.is_empty() {
        return None;
    }
    let versions = machine.earlier_versions()?;
    let matters =
        |(write, at): (OverlayWrite<'_>, Timestamp)| may_depend_on(session, write.operation).then_some(at);
    match keys {
        Some(keys) => keys.iter().flat_map(|key| versions.writes_after(key, time)).filter_map(matters).max(),
        None => versions.all_writes_after(time).filter_map(matters).max(),
    }
}
