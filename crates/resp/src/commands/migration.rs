//! QUARTET MIGRATION and QUARTET FEED: the node's side of `quartet migrate`
//! (`docs/internals/migration.md`).
//!
//! During a migration, only attached connections write. They keep their records beside the stored
//! scripts, where `FLUSHALL` and other clients do not reach.

use crate::RespFrontend;
use crate::connection::Connection;
use crate::connection::dispatch::{CommandMeta, Dispatch};
use crate::connection::pipeline::ReplyTransform;
use crate::state::context::Context;
use bytes::Bytes;
use metadata::state::Change;
use node::Core;
use proto::command::Command;
use proto::commands::number::parse_u64;
use proto::commands::parse_in;
use proto::database::Database;
use proto::migration::SETTING;
use proto::reply::Reply;
use proto::time::Now;
use worker::io::Input;

const SYNTAX: &str = "ERR syntax error; this command is for `quartet migrate`";

/// QUARTET FEED LAG, at each node.
pub(super) fn record_lag(argv: &[Bytes], context: &Context<'_>) -> Reply {
    let Some(lag_ms) = argv.get(3).and_then(|word| parse_u64(word)) else { return Reply::error(SYNTAX) };
    context
        .shared
        .metrics
        .node
        .migrated_up_to((context.shared.host.wall_us() / 1_000).saturating_sub(lag_ms));
    Reply::OK
}

/// A command on one record.
fn on_record(words: &[Bytes]) -> Result<Command, Reply> {
    let (name, record, arguments) = (words[0].to_ascii_lowercase(), &words[1], &words[2..]);
    let is_allowed = matches!(
        (&name[..], arguments),
        (b"get" | b"del" | b"watch" | b"smembers", []) | (b"set" | b"sadd" | b"srem", [_, ..])
    );
    if !is_allowed {
        return Err(Reply::error(SYNTAX));
    }
    let key = [b"migration:", &record[..]].concat();
    parse_in(Database::SCRIPTS, &[&[name.into(), key.into()], arguments].concat())
}

impl RespFrontend {
    /// QUARTET MIGRATION. A stage is only proposed: the status shows whether it was reached.
    pub(crate) fn migration_command(
        &mut self,
        connection: &mut Connection,
        argv: &[Bytes],
        core: &Core,
    ) -> Reply {
        match (&argv[2].to_ascii_lowercase()[..], &argv[3..]) {
            _ if core.awaits_protocol() => {
                return Reply::error(
                    "TRYAGAIN this node has not reached a quorum since the cluster was created or upgraded; start a majority of the nodes, then retry",
                );
            }
            (b"attach", []) => connection.session_mut().is_feed = true,
            (b"stage", [stage]) if let Some(stage) = parse_u64(stage) => {
                let change = Change::Setting { name: SETTING.to_owned(), value: stage.to_string() };
                self.shared.core_inputs.push(Input::Change { change });
            }
            _ => return Reply::error(SYNTAX),
        }
        Reply::OK
    }

    /// QUARTET FEED. Inside MULTI, it is queued.
    pub(crate) fn feed_command(
        &mut self,
        connection: &mut Connection,
        argv: &[Bytes],
        meta: CommandMeta,
        core: &mut Core,
        now: Now,
    ) -> Dispatch {
        let planned = match on_record(&argv[2..]) {
            _ if !connection.session().is_feed => {
                Err(Reply::error("ERR send QUARTET MIGRATION ATTACH first"))
            }
            Ok(Command::Watch { keys }) => return self.watch_keys(connection, keys, meta, core, now),
            Err(_) if argv[2].eq_ignore_ascii_case(b"lag") && !connection.session().transaction.is_open() => {
                return self.run_everywhere(connection, argv, meta, core, &mut [], now);
            }
            planned => planned.map(|command| (command, ReplyTransform::Unchanged)),
        };
        self.submit_planned(connection, argv, planned, meta, core, now)
    }

    /// When a migration begins, disconnects the blocked clients, which would pop what it copies.
    #[inline]
    pub(crate) fn follow_migration(&mut self, core: &mut Core, now: Now) {
        if std::mem::replace(&mut self.migration, core.migration()) == core.migration()
            || !self.migration.is_migrating()
        {
            return;
        }
        for at in 0..self.connections.len() {
            if self.connections[at].as_ref().is_some_and(|connection| connection.is_blocked()) {
                self.disconnect(at, core, now, "it was blocked when a migration began");
            }
        }
    }
}
