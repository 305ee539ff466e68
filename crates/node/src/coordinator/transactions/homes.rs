//! Tracks which scripts stay at home, that is, in the shard of their declared keys.
//!
//! A script that accesses another shard must restart, so no later request of its connection may
//! have started. Running every script alone for that reason would make script pipelines slow. A
//! script that has always stayed at home may therefore run concurrently with other requests. If it
//! does access another shard, its client gets TRYAGAIN, and from then on the script goes straight
//! to the sequencer.
//!
//! A script of a numbered database always starts at home, because the sequencer cannot list the
//! keys of that database. If it may leave the database, it runs alone.

use crate::coordinator::transactions::plan;
use crate::group::scripts::{ELSEWHERE, may_leave_its_database};
use metadata::routing::Routing;
use proto::command::{Command, Request};
use proto::database::Database;
use proto::error::{ErrorKind, Failure};
use proto::limits::MAX_OBSERVED_SCRIPTS;
use proto::outcome::Outcome;
use proto::reply::Reply;
use proto::versions::Versions;
use std::collections::BTreeMap;
use xxhash_rust::xxh3::xxh3_64_with_seed;

const SURPRISED: &str = "this pipelined script accessed an undeclared key in another shard for the first time; nothing was applied: retry it";

/// Stands for the texts of a request's scripts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ScriptHash(u64);

impl ScriptHash {
    /// Stands for all scripts that may leave a numbered database.
    pub(crate) const NUMBERED: ScriptHash = ScriptHash(0);

    /// `None` if the request has no script that may go on over several shards.
    pub(crate) fn of(request: &Request, routing: &Routing) -> Option<ScriptHash> {
        if request.client.is_some() || routing.map().shards.len() == 1 {
            return None;
        }
        let may_leave =
            |command: &Command| matches!(command, Command::Script(script) if may_leave_its_database(script));
        if plan::commands(&request.command).iter().any(may_leave) && routing.protocol() >= Versions::BATCHES {
            return Some(ScriptHash::NUMBERED);
        }
        let more = |hash: Option<u64>, command: &Command| match command {
            Command::Script(script) if script.database == Database::MAIN => {
                Some(xxh3_64_with_seed(&script.source, hash.unwrap_or(0)))
            }
            _ => hash,
        };
        plan::commands(&request.command).iter().fold(None, more).map(ScriptHash)
    }
}

/// Whether each script that was observed has always stayed.
#[derive(Debug, Default)]
pub(crate) struct Homes(BTreeMap<ScriptHash, bool>);

impl Homes {
    pub(crate) fn stays(&self, script: ScriptHash) -> bool {
        self.0.get(&script) == Some(&true)
    }

    pub(crate) fn has_left_before(&self, script: ScriptHash) -> bool {
        self.0.get(&script) == Some(&false)
    }

    /// A leader has run the script.
    pub(crate) fn observe(&mut self, script: ScriptHash, outcome: &mut Outcome, is_alone: bool) {
        let Outcome::Done { reply, .. } = outcome else { return };
        if self.0.len() >= MAX_OBSERVED_SCRIPTS {
            self.0.clear();
        }
        *self.0.entry(script).or_insert(true) &= !has_left(reply);
        if has_left(reply) && !is_alone {
            *outcome = Outcome::Failed(Failure::new(ErrorKind::Retry, SURPRISED));
        }
    }
}

/// Whether a leader says by this answer that the script needs other shards.
pub(in crate::coordinator) fn has_left(reply: &Reply) -> bool {
    matches!(reply, Reply::Error(text) if text == ELSEWHERE)
}
