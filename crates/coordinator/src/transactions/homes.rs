//! Chooses the path of a script whose declared keys are in one shard, its *home*.
//!
//! It starts at home, and is returned if it accesses another shard. Until it has completed, it
//! holds back its connection's requests to other shards, which it might then have to precede.
//!
//! Cluster clients pipeline scripts to many shards. So on ports without one order of all writes, a
//! script that has always stayed holds back nothing. If it does leave after a later request has
//! started in another shard, it fails without effect.
//!
//! A script that has left before goes straight to the sequencer, which changes only its speed. That
//! excludes numbered databases, because listing one at the sequencer locks all shards.

use crate::connections::QueuedRequest;
use crate::limits::MAX_OBSERVED_SCRIPTS;
use crate::plan::Gather;
use crate::request_plan::RequestPlan;
use crate::script_order::ScriptOrder;
use crate::transactions::{cross_shard, plan};
use metadata::routing::Routing;
use proto::command::{Command, Request};
use proto::database::Database;
use std::collections::BTreeMap;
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
    pub(crate) fn of(request: &Request, routing: &Routing) -> Option<ScriptHash> {
        if request.client.is_some() || routing.map().shards.len() == 1 {
            return None;
        }
        let (mut hash, mut has_main) = (None, false);
        for command in plan::commands(&request.command) {
            let Command::Script(script) = command else { continue };
            if script.database != Database::SCRIPTS {
                has_main |= script.database == Database::MAIN;
                hash = Some(xxh3_64_with_seed(&script.source, hash.unwrap_or(0)));
            }
        }
        hash.map(if has_main { ScriptHash::Main } else { ScriptHash::Numbered })
    }
}

/// What the coordinator knows about a script's path, apart from its past.
#[derive(Clone, Copy)]
pub(crate) struct Circumstances {
    pub(crate) is_sequencer_available: bool,
    /// Whether it declares one of the `HotKeys`.
    pub(crate) is_contended: bool,
}

/// Whether each script that was observed has always stayed.
#[derive(Debug, Default)]
pub(crate) struct Homes(BTreeMap<ScriptHash, bool>);

impl Homes {
    /// Records a run of the script at its home.
    pub(crate) fn observe(&mut self, script: ScriptHash, has_stayed: bool) {
        if self.0.len() >= MAX_OBSERVED_SCRIPTS {
            self.0.clear();
        }
        *self.0.entry(script).or_insert(true) &= has_stayed;
    }

    /// Completes the plan of a request with these scripts.
    pub(crate) fn route(
        &self,
        queued: &QueuedRequest,
        planned: &mut RequestPlan,
        scripts: ScriptHash,
        now: Circumstances,
    ) {
        let stays = self.0.get(&scripts).copied();
        let (needs_sequencer, is_overtaken) =
            queued.retry.as_ref().map_or((false, false), |retry| (retry.needs_sequencer, retry.is_overtaken));
        planned.script_order = match stays {
            Some(true) if !queued.body.orders_writes => ScriptOrder::Concurrent,
            _ => ScriptOrder::HoldsOtherShards,
        };
        let prefers_sequencer =
            matches!(scripts, ScriptHash::Main(_)) && (stays == Some(false) || now.is_contended);
        if needs_sequencer || prefers_sequencer && now.is_sequencer_available && !is_overtaken {
            let direct = (Gather::Single, planned.operations.clone());
            if let Ok(plan) = cross_shard::of_plan(&queued.body.command, direct) {
                planned.send_to_sequencer(plan);
                planned.is_passenger = !needs_sequencer;
            }
        }
    }
}
