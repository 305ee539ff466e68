//! The rules for a tentative write of protocol 14 or 15, which carries its lifetime, in the order
//! in which they are tested:
//!
//! 1. A write expires with its value. It does not count in a later value of its key.
//! 2. A transaction is superseded whole if any part loses. Only a final change of the expiry may
//!    lose alone.
//! 3. The expiry is a field of its own. It supersedes no element, and never loses on an *open* key.
//!    From protocol 15 on it supersedes no SET or DEL either, and an older SET keeps it.
//! 4. A write that missed its value's expiry does not create a permanent key.
//! 5. If the value has expired in the log but not at the origin, the write starts from a copy. No
//!    copy undoes a strong write or a removal.
//! 6. A write that creates the key or assigns its expiry sets the expiry to its lifetime.

use crate::arbitration::Verdict;
use crate::arbitration::contest::Contest;
use crate::arbitration::copies::{Forecast, Supply};
use crate::arbitration::key_histories::{Winner, newest};
use crate::arbitration::resolver::{Context, Resolution, Resolver};
use instruments::Planted;
use instruments::marks::Mark;
use proto::hlc::Timestamp;
use proto::log::lifetime::{Lifetime, ValueCopy};
use proto::log::tentative::{Operation, SupersedeReason};
use proto::ops::Write;
use proto::peer::versions::Rules;
use proto::request::conflict_record::Loss;
use storage::state::{Item, ItemRef, Past, ShardState, encode_item};

/// What will happen to a write.
enum Plan {
    /// It is an `EXPIRE … NX`, and the key is absent or has an expiry.
    Unmet,
    Expired,
    Superseded(SupersedeReason),
    Apply {
        wants_copy: bool,
        /// Why the final change of the expiry loses, if it does.
        expiry_loses: Option<SupersedeReason>,
    },
}

/// The writes before a final EXPIRE or PERSIST, and that write.
fn split(operation: &Operation) -> (impl Iterator<Item = &Write> + Clone, Option<&Write>) {
    let mut body = operation.writes();
    let expiry = body.clone().next_back().filter(|last| last.changes_only_expiry());
    if expiry.is_some() {
        body.next_back();
    }
    (body, expiry)
}

impl Contest<'_> {
    pub(in crate::arbitration) fn forecast_as_legacy(&self, lifetime: Lifetime) -> Forecast {
        match self.plan(lifetime) {
            Plan::Unmet | Plan::Expired | Plan::Superseded(_) => Forecast::NoEffect,
            Plan::Apply { wants_copy: true, .. } => Forecast::NeedsCopy,
            Plan::Apply { .. } => Forecast::Other,
        }
    }

    fn plan(&self, lifetime: Lifetime) -> Plan {
        let operation = self.operation;
        let item = self.item();
        if operation.write.is_expire_nx() && item.is_none_or(|item| item.expires_at_ms().is_some()) {
            return Plan::Unmet;
        }
        if self.is_over(item, lifetime) && !operation.replaces_value() {
            return Plan::Expired;
        }
        let (body, expiry) = split(operation);
        let is_transaction = operation.writes().nth(1).is_some();
        let is_atomic = is_transaction && !self.arbitration.planted.is(Planted::TransactionInParts);
        let is_open =
            item.map_or_else(|| body.clone().any(Write::may_create_key), |item| item.past.is_open());
        let loses = |write: &Write| {
            if write.changes_only_expiry() {
                self.expiry_loses(lifetime, is_open)
            } else {
                self.supersession_of(write).filter(|it| it.is_whole || is_atomic).map(|it| it.why)
            }
        };
        // A single write on an existing value is checked when it is applied.
        if (is_atomic || !is_transaction && item.is_none() && operation.found().is_some())
            && let Some(why) = body.clone().find_map(loses)
        {
            return Plan::Superseded(why);
        }
        let expiry_loses = expiry.and_then(loses);
        match expiry_loses {
            Some(why) if !is_transaction => Plan::Superseded(why),
            _ if item.is_some() => Plan::Apply { wants_copy: false, expiry_loses },
            _ if body.clone().any(Write::may_create_key) && self.has_missed_expiry(lifetime) => {
                self.place.reached(Mark::ExpiryMissed);
                Plan::Superseded(SupersedeReason::MissedExpiry)
            }
            _ => {
                let wants_copy = operation.may_need_copy(&lifetime) && self.may_restore_after(operation.seen);
                Plan::Apply { wants_copy: wants_copy && !self.was_supplied(), expiry_loses }
            }
        }
    }

    fn expiry_loses(&self, lifetime: Lifetime, is_open: bool) -> Option<SupersedeReason> {
        let newer = || {
            let winners = self.history()?.expiry_winners();
            winners
                .into_iter()
                .flatten()
                .find_map(|winner| self.newer_than(winner, self.expiry_stamp(lifetime)))
        };
        if is_open { None } else { self.strong_wins().or_else(newer) }
    }

    /// The tentative write that has last set the key's expiry, from protocol 15 on.
    fn renewal(&self) -> Option<Winner> {
        let applies = !self.arbitration.has_legacy_order() || !self.operation.has_legacy_order();
        if applies { self.known.expiry_winner } else { None }
    }

    /// Whether the write replaces a value whose expiry a newer tentative write has set.
    fn replaces_renewed_value(&self, lifetime: Lifetime) -> bool {
        self.renewal().is_some_and(|winner| self.newer_than(winner, self.expiry_stamp(lifetime)).is_some())
            && self.operation.replaces_value()
    }
}

impl Resolver<'_> {
    /// Resolves a write that has this lifetime.
    pub(super) fn resolve_with(
        &mut self,
        lifetime: Lifetime,
        copy: &mut dyn FnMut() -> Supply,
    ) -> Resolution {
        let operation = self.operation;
        let resolution = match self.contest().plan(lifetime) {
            Plan::Unmet => return Resolution::nothing(),
            Plan::Expired => self.expire(),
            Plan::Superseded(why) => Resolution::superseded(operation.writes(), why),
            Plan::Apply { wants_copy: false, expiry_loses } => self.apply_all(lifetime, None, expiry_loses),
            Plan::Apply { wants_copy: true, expiry_loses } => {
                let copy = match copy() {
                    Supply::Missing => {
                        return Resolution { verdict: Verdict::LacksCopy, ..Resolution::nothing() };
                    }
                    Supply::Nothing => None,
                    Supply::Value(copy) => Some(copy).filter(|copy| self.contest().may_restore(copy)),
                };
                if copy.is_none() {
                    // Otherwise each of the origin's later writes would wait for the same answer.
                    self.place.reached(Mark::CopyNotUsable);
                    self.update_history(|history, _| history.note_supplied(operation));
                }
                self.apply_all(lifetime, copy, expiry_loses)
            }
        };
        if lifetime.until_ms.is_some() && !operation.writes().all(Write::replaces_value) {
            self.update_history(|history, at| history.provenance.timed = at);
        }
        resolution
    }

    fn apply_all(
        &mut self,
        lifetime: Lifetime,
        copy: Option<ValueCopy<Item>>,
        expiry_loses: Option<SupersedeReason>,
    ) -> Resolution {
        let operation = self.operation;
        let key = self.key;
        let is_transaction = operation.writes().nth(1).is_some();
        if is_transaction {
            let item = copy.as_ref().map(|copy| copy.item.view()).or_else(|| self.state.get(key));
            if let Some(rejection) = self.rejection(item) {
                return rejection;
            }
            // All parts were checked together.
            self.known.reads_filters = false;
        }
        let is_renewed = self.contest().replaces_renewed_value(lifetime);
        let is_renewed_value_gone = self.contest().renewal().is_some() && self.state.get(key).is_none();
        let renewed = is_renewed.then(|| self.state.get(key)).flatten().filter(|item| !item.past.is_open());
        let newer_expiry = renewed.map(ItemRef::expires_at_ms);
        let own_until_ms = lifetime.until_ms;
        let lifetime = Lifetime { until_ms: newer_expiry.unwrap_or(own_until_ms), ..lifetime };
        let mut is_open = copy.is_some() || self.state.get(key).is_some_and(|item| item.past.is_open());
        let mut sets_expiry = copy.is_some();
        let mut is_new = false;
        if let Some(copy) = copy {
            self.restore(copy, lifetime);
        }
        let (body, expiry) = split(operation);
        let winning_expiry = if expiry_loses.is_none() { expiry } else { None };
        let mut result = Resolution::nothing();
        for write in body.chain(winning_expiry) {
            let creates = write.replaces_value() || self.state.get(key).is_none();
            let mut part = if write.changes_only_expiry() {
                self.assign_expiry(lifetime)
            } else {
                self.resolve_part(&write.with_expiry(lifetime.until_ms))
            };
            if let (Some(_), Verdict::Superseded(why)) = (newer_expiry, part.verdict) {
                // The record has what the client wrote, and not the expiry that it would have kept.
                part.losses = vec![Loss::Superseded(vec![write.with_expiry(own_until_ms).into_owned()], why)];
            }
            result.losses.append(&mut part.losses);
            if part.verdict != Verdict::Applied && !is_transaction {
                return Resolution { losses: result.losses, ..part };
            }
            result = Resolution { losses: result.losses, replaces: result.replaces || part.replaces, ..part };
            let assigns_expiry = write.replaces_value() || write.changes_only_expiry();
            is_open = (is_open || creates) && !assigns_expiry;
            is_new = is_new || creates;
            sets_expiry = sets_expiry || creates || assigns_expiry;
        }
        result.verdict = Verdict::Applied;
        result
            .losses
            .extend(expiry.zip(expiry_loses).map(|(lost, why)| Loss::Superseded(vec![lost.clone()], why)));
        let is_present = self.state.get(key).is_some();
        let is_next_value = is_renewed_value_gone && is_present;
        if is_next_value || is_renewed && (newer_expiry.is_none() || !is_present) {
            // The renewal has gone with its value, so the next value has its own expiry.
            self.update_history(|history, _| history.weak_writes().expiry_winner = None);
        }
        let has_assigned_expiry = winning_expiry.is_some();
        if result.replaces && lifetime.renewed_by.is_some() || is_next_value && has_assigned_expiry {
            let stamp = self.contest().expiry_stamp(lifetime);
            self.update_history(|history, at| newest(&mut history.weak_writes().expiry_winner, stamp, at));
        }
        let Some(item) = self.state.get(key) else { return result };
        let expires_at_ms = if sets_expiry { lifetime.until_ms } else { item.expires_at_ms() };
        if expires_at_ms != item.expires_at_ms() {
            result.version = self.apply(&Write::expiry(key.clone(), expires_at_ms)).version;
        }
        let born = is_new.then(|| Past::born_at(operation.time.wall_ms()));
        self.state
            .change_past(key, |past| born.unwrap_or(past).with_open(is_open && expires_at_ms.is_none()));
        result
    }

    /// The result for a transaction of which a write would return an error on this value.
    fn rejection(&self, item: Option<ItemRef<'_>>) -> Option<Resolution> {
        let mut trial = ShardState::sparse(Timestamp::ZERO).with_rules(Rules::Original);
        let at = Timestamp::ZERO;
        if let Some(item) = item {
            trial.put(self.key, item.to_item());
        }
        let writes = || self.operation.writes();
        let reply =
            writes().map(|write| datatypes::apply(&mut trial, at, write).reply).find(|it| it.is_error())?;
        Some(Resolution { reply, ..Resolution::superseded(writes(), SupersedeReason::Rejected) })
    }

    /// Applies an EXPIRE or PERSIST that does not lose.
    fn assign_expiry(&mut self, lifetime: Lifetime) -> Resolution {
        let item = self.state.get(self.key);
        let is_present = item.is_some();
        // A single server would have started a new value with the later changes.
        let is_late = |item: &ItemRef<'_>| {
            // Its origin's earlier writes came in time, however late the log applies them.
            let Operation { dot, time, .. } = *self.operation;
            let history =
                if lifetime.is_over_at(time.wall_ms()) { None } else { self.arbitration.keys.get(self.key) };
            let changed = history
                .map_or(item.version, |it| it.written_by_others(dot.origin).max(it.provenance.forgotten));
            matches!(self.place, Context::Log(_)) && lifetime.is_over_at(changed.min(item.version).wall_ms())
        };
        let removed = item.filter(is_late).map(|item| Loss::LateExpiry(encode_item(self.key, item)));
        let mut resolution = self.apply(&Write::expiry(self.key.clone(), lifetime.until_ms));
        resolution.losses.extend(removed);
        if is_present || self.removes {
            let stamp = self.contest().expiry_stamp(lifetime);
            let assigns_key = self.arbitration.planted.is(Planted::ExpirySupersedesFields);
            let beats_values = self.operation.has_legacy_order()
                || self.arbitration.planted.is(Planted::RenewalSupersedesValue);
            let own_stamp = self.operation.stamp();
            self.note_without_winning(|history, at| {
                if beats_values {
                    newest(&mut history.winner, own_stamp, at);
                }
                newest(&mut history.weak_writes().expiry_winner, stamp, at);
                if assigns_key {
                    history.whole_winner = Some(Winner::of(stamp, at));
                }
            });
        }
        resolution
    }
}
