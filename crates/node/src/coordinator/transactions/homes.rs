//! Tracks which scripts stay at home, that is, in the shard of their declared keys.
//!
//! A script that accesses another shard must restart, so no later request of its connection may
//! have started. Running every script alone for that reason would make script pipelines slow. A
//! script that has always stayed at home may therefore run concurrently with other requests. If it
//! does access another shard, its client gets TRYAGAIN, and from then on the script goes straight
//! to the sequencer.
//!
//! A script of a numbered database always starts at home, because listing that database at the
//! sequencer locks all shards. It is expected to stay, unless it names a command that can leave.

use crate::coordinator::transactions::plan;
use crate::group::scripts::ELSEWHERE;
use metadata::routing::Routing;
use proto::command::{Command, Request};
use proto::database::Database;
use proto::error::{ErrorKind, Failure};
use proto::limits::MAX_OBSERVED_SCRIPTS;
use proto::outcome::Outcome;
use proto::reply::Reply;
use proto::script::Script;
use std::collections::BTreeMap;
use xxhash_rust::xxh3::xxh3_64_with_seed;

const SURPRISED: &str = "this script accessed an undeclared key in another shard for the first time; nothing was applied: retry it";

/// Stands for the texts of a request's scripts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ScriptHash {
    /// Scripts of which one starts in database 0.
    Main(u64),
    /// Scripts that start in numbered databases.
    Numbered(u64),
    /// All such scripts that name a command which can leave the database.
    Leaving,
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
            match script.database {
                Database::MAIN => has_main = true,
                Database::SCRIPTS => continue,
                _ if may_leave_its_database(script) => return Some(ScriptHash::Leaving),
                _ => {}
            }
            hash = Some(xxh3_64_with_seed(&script.source, hash.unwrap_or(0)));
        }
        hash.map(if has_main { ScriptHash::Main } else { ScriptHash::Numbered })
    }
}

/// Whether a quoted string or an argument names a command that can leave the database.
fn may_leave_its_database(script: &Script) -> bool {
    const COMMANDS: [&[u8]; 4] = [b"select", b"move", b"copy", b"flushall"];
    let is_command = |word: &[u8]| COMMANDS.iter().any(|name| word.eq_ignore_ascii_case(name));
    let mut start = 0;
    let ends_command =
        |quote: usize| is_command(&script.source[std::mem::replace(&mut start, quote + 1)..quote]);
    memchr::memchr2_iter(b'"', b'\'', &script.source).any(ends_command)
        || script.arguments.iter().any(|word| is_command(word))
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
