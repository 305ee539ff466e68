//! Chooses the path of a script whose declared keys are in one shard.
//!
//! It starts in that shard, and is returned if it accesses another.
//!
//! A script that has left before goes straight to the sequencer, which changes only its speed. That
//! excludes numbered databases, because listing one at the sequencer locks all shards.

use crate::life_cycle::Record;
use crate::limits::MAX_OBSERVED_SCRIPTS;
use crate::plan::{Gather, Operation};
use crate::transactions::cross_shard;
use crate::transactions::hot_keys::HotKeys;
use metadata::routing::Routing;
use proto::ids::GroupId;
use proto::log::entry::EntryAction;
use proto::request::command::{Command, Request};
use proto::time::Mono;
use proto::values::database::Database;
use std::collections::BTreeSet;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Stands for the texts of a request's scripts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ScriptHash {
    /// Scripts of which one starts in database 0.
    Main(u64),
    /// Scripts that start in numbered databases.
    Numbered(u64),
}

impl ScriptHash {
    /// `None` if the request has no script that may go on over several shards.
    pub(crate) fn of(
        request: &Request,
        operations: &[(GroupId, Operation)],
        routing: &Routing,
    ) -> Option<ScriptHash> {
        let keeps_its_id = || {
            matches!(operations, [(group, Operation::Atomic(EntryAction::Run(program)))]
                if program.can_take_id_to_sequencer(*group, routing.protocol()))
        };
        if request.client.is_some() && !keeps_its_id() || routing.map().shards.len() == 1 {
            return None;
        }
        let mut hash = None;
        let mut has_main = false;
        for command in super::plan::commands(&request.command) {
            let Command::Script(script) = command else { continue };
            if script.database != Database::SCRIPTS {
                has_main |= script.database == Database::MAIN;
                hash = Some(xxh3_64_with_seed(&script.source, hash.unwrap_or(0)));
            }
        }
        hash.map(if has_main { ScriptHash::Main } else { ScriptHash::Numbered })
    }
}

/// What earlier scripts suggest about the path of the next one.
#[derive(Debug, Default)]
pub(crate) struct ScriptPaths {
    /// The scripts that have left the shard of their declared keys.
    leaving: BTreeSet<ScriptHash>,
    hot_keys: HotKeys,
}

impl ScriptPaths {
    /// Records that a script has accessed another shard than that of its declared keys.
    pub(crate) fn note_leaving(&mut self, script: ScriptHash) {
        if self.leaving.len() >= MAX_OBSERVED_SCRIPTS {
            self.leaving.clear();
        }
        self.leaving.insert(script);
    }

    /// Records the keys of a newly planned request, if it needs the sequencer.
    pub(crate) fn note_planned(&mut self, record: &Record, now: Mono) {
        if cross_shard::request_in(&record.plan.operations).is_some() {
            self.hot_keys.record(&record.body.command, now);
        }
    }

    pub(crate) fn sequencer_replied(&mut self, now: Mono) {
        self.hot_keys.sequencer_replied(now);
    }

    /// Completes the plan of a request that has scripts.
    pub(crate) fn route(&self, record: &mut Record, is_sequencer_available: bool, now: Mono) {
        let Record { body, retry, plan, .. } = record;
        let Some(scripts) = plan.scripts else { return };
        let prefers_sequencer = matches!(scripts, ScriptHash::Main(_))
            && (self.leaving.contains(&scripts) || self.hot_keys.are_used_by(&body.command, now));
        if (retry.needs_sequencer || prefers_sequencer && is_sequencer_available)
            && let Ok(sequenced) =
                cross_shard::of_plan(&body.command, (Gather::Single, plan.operations.clone()))
        {
            plan.send_to_sequencer(sequenced);
            plan.is_optionally_sequenced = !retry.needs_sequencer;
        }
    }
}
