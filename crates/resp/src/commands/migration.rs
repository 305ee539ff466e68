//! QUARTET MIGRATION and QUARTET FEED: the node's side of `quartet migrate`
//! (`docs/internals/migration.md`).
//!
//! During a migration, only attached connections write. They keep their records beside the stored
//! scripts, where `FLUSHALL` and other clients do not reach.

use crate::Host;
use crate::connection::Connection;
use bytes::Bytes;
use metadata::state::Change;
use node::Core;
use observe::metrics::Metrics;
use proto::commands::number::parse_u64;
use proto::commands::parse_in;
use proto::log::migration::SETTING;
use proto::request::command::Command;
use proto::values::database::Database;
use proto::values::reply::Reply;
use worker::io::Input;

const SYNTAX: &str = "ERR syntax error; this command is for `quartet migrate`";

/// QUARTET FEED LAG, at each node.
pub(super) fn record_lag(argv: &[Bytes], host: &dyn Host, metrics: &Metrics) -> Reply {
    let Some(lag_ms) = argv.get(3).and_then(|word| parse_u64(word)) else { return Reply::error(SYNTAX) };
    metrics.node.migrated_up_to((host.wall_us() / 1_000).saturating_sub(lag_ms));
    Reply::OK
}

/// A command on one record.
pub(crate) fn on_record(words: &[Bytes]) -> Result<Command, Reply> {
    let name = words[0].to_ascii_lowercase();
    let record = &words[1];
    let arguments = &words[2..];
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

/// QUARTET MIGRATION. A stage is only proposed: the status shows whether it was reached.
pub(crate) fn run(
    connection: &mut Connection,
    argv: &[Bytes],
    core: &Core,
    core_inputs: &mut Vec<Input>,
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
            core_inputs.push(Input::Change { change });
        }
        _ => return Reply::error(SYNTAX),
    }
    Reply::OK
}
