//! Charges a running program for its commands, and ends it when it exceeds a limit.

use super::Run;
use crate::limits::{MAX_SPLIT_WRITE_BYTES, MAX_UNCONFIRMED_UNITS};
use datatypes::keys::too_large;
use datatypes::script_cost;
use proto::limits::{
    MAX_SCRIPT_EFFECT_BYTES, MAX_SCRIPT_GROWTH_BYTES, MAX_SCRIPT_KEY_BYTES, MAX_SCRIPT_MEMORY_BYTES,
    MAX_SCRIPT_REPLY_BYTES,
};
use proto::ops::{Read, SelectionRead, Step};
use proto::request::script::Exceeded;
use proto::scaling::Limit;
use proto::values::reply::Reply;
use shard::limits::MAX_TRANSFERRED_BYTES;
use storage::state::Value;

impl Run<'_> {
    /// Takes the reply of one part, or returns the error of the limit that was exceeded.
    pub(super) fn admit(&mut self, reply: Reply) -> Result<Reply, Reply> {
        self.reply_bytes += reply.weight_bytes();
        if self.reply_bytes > Limit::ScriptReply.of(MAX_SCRIPT_REPLY_BYTES) {
            self.budget.exceed(Exceeded::Reply);
        }
        if self.key_bytes > Limit::ScriptKeys.of(MAX_SCRIPT_KEY_BYTES) {
            self.budget.exceed(Exceeded::Keys);
        }
        self.budget.error().map_or(Ok(reply), Err)
    }

    /// Executes a command of a script, and charges it to the budget.
    pub(super) fn run_charged(&mut self, mut step: Step) -> Reply {
        if let Err(rejection) = self.prepare(&step) {
            return rejection;
        }
        // As in Redis, a script gets a set in lexical order even from a SORT that keeps the order.
        if let Step::Read(Read::Selection(SelectionRead::Sorted { key, query })) = &mut step
            && query.by.as_ref().is_some_and(|pattern| !pattern.contains(&b'*'))
            && self.sandbox.state.get(key).is_some_and(|item| matches!(*item.value.open(), Value::Set(_)))
        {
            query.by = None;
            query.as_text = true;
        }
        if !matches!(step, Step::Read(_)) {
            self.effect_bytes += step.weight_bytes();
        }
        let cost = script_cost::estimate(&self.sandbox.state, &step);
        self.budget.spend(cost.units);
        for (is_exceeded, limit) in [
            (self.effect_bytes > Limit::ScriptEffects.of(MAX_SCRIPT_EFFECT_BYTES), Exceeded::Effects),
            (self.key_bytes > Limit::ScriptKeys.of(MAX_SCRIPT_KEY_BYTES), Exceeded::Keys),
            (cost.reply_bytes > MAX_SCRIPT_MEMORY_BYTES as u64, Exceeded::Memory),
        ] {
            if is_exceeded {
                self.budget.exceed(limit);
            }
        }
        if let Some(error) = self.budget.error() {
            return error;
        }
        let before = self.grown_bytes;
        self.shipped_units = 0;
        let reply = self.execute(step);
        self.budget.spend(self.shipped_units);
        self.budget.spend(cost.afterwards(&reply, self.grown_bytes.abs_diff(before)));
        if self.grown_bytes > Limit::ScriptGrowth.of(MAX_SCRIPT_GROWTH_BYTES as usize) as i64 {
            self.budget.exceed(Exceeded::Growth);
        }
        reply
    }

    /// Ends a program whose result would be discarded. Returns the error.
    pub(super) fn stop(&mut self) -> Reply {
        self.budget.exceed(Exceeded::Stopped);
        self.budget.error().unwrap_or(Reply::Nil)
    }

    /// Inputs that were never true together can make a script loop. So from the first unconfirmed
    /// one on, the programs get only a part of their budgets.
    pub(super) fn limit_unconfirmed_work(&mut self) {
        if self.source.originals().is_some_and(|originals| originals.is_unconfirmed()) {
            let used = self.sandbox.units.saturating_add(self.budget.used);
            let allowance = *self
                .sandbox
                .allowance
                .get_or_insert(used.saturating_mul(8).saturating_add(MAX_UNCONFIRMED_UNITS));
            self.budget.allowance = allowance.saturating_sub(self.sandbox.units);
        }
    }

    /// The error if the program has passed too much between shards.
    pub(super) fn check_split_bytes(&mut self) -> Option<Reply> {
        if self.staged_bytes > Limit::MovedValues.of(MAX_TRANSFERRED_BYTES) {
            return Some(self.exceed(Limit::MovedValues, MAX_TRANSFERRED_BYTES));
        }
        (self.split_bytes > Limit::SplitWrites.of(MAX_SPLIT_WRITE_BYTES))
            .then(|| self.exceed(Limit::SplitWrites, MAX_SPLIT_WRITE_BYTES))
    }

    /// Rejects the program, because it passes more than this between shards. Returns the error.
    pub(super) fn exceed(&mut self, limit: Limit, limit_bytes: usize) -> Reply {
        self.exceeded.get_or_insert_with(|| too_large(limit, limit_bytes)).clone()
    }
}
