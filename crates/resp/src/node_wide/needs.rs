//! What each command needs of the node's other workers.

use super::rounds::Detail;
use crate::connection::Connection;
use bytes::Bytes;
use node::Core;
use proto::commands::{
    ClusterCommand, ConnectionCommand, Family, Row, ServerCommand, TrackingCommand, TransactionCommand,
};
use proto::ids::CoreId;
use proto::values::slots::slot_of;

/// In the order of their cost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Need {
    /// What they have posted since the command arrived.
    Round(Detail),
    /// It only reads the core of this worker, which runs it.
    Worker(CoreId),
    /// All workers, while their threads are paused.
    AllWorkers,
}

const FIGURES: Need = Need::Round(Detail::Figures);

impl Need {
    /// `None` if the worker of this core can run the command at once.
    pub(crate) fn of(row: &Row, argv: &[Bytes], core: &Core) -> Option<Need> {
        use ConnectionCommand::*;
        let need = match row.family {
            Family::Server(command) => Need::of_server(command, argv, core)?,
            Family::Cluster(ClusterCommand::Info) => FIGURES,
            Family::Connection(ClientList) => Need::Round(Detail::Clients),
            Family::Connection(ClientKill | ClientPause | ClientUnpause | ClientUnblock) => Need::AllWorkers,
            Family::Connection(Tracking(TrackingCommand::Tracking)) if !core.layout().is_alone() => {
                // A round ends the connection's turn. So the other workers are told to report
                // changes before its next read begins.
                let redirects = argv.iter().any(|word| word.eq_ignore_ascii_case(b"redirect"));
                if redirects { Need::AllWorkers } else { FIGURES }
            }
            _ => return None,
        };
        // Even with one worker, many requests share one status.
        let is_met = need == Need::Worker(core.layout().me) || core.layout().is_alone() && need != FIGURES;
        (!is_met).then_some(need)
    }

    /// What a client's command must be parked for.
    pub(crate) fn of_client(connection: &Connection, row: &Row, argv: &[Bytes], core: &Core) -> Option<Need> {
        let transaction = &connection.session().transaction;
        match row.family {
            _ if connection.session().account.is_none() => None,
            Family::Transaction(TransactionCommand::Exec) => {
                let need = transaction.own().filter_map(|(row, argv)| Need::of(row, argv, core)).max()?;
                Some(if let Need::Worker(_) = need { Need::AllWorkers } else { need })
            }
            _ if transaction.is_open() => None,
            _ => Need::of(row, argv, core).filter(|need| !matches!(need, Need::Worker(_))),
        }
    }

    fn of_server(command: ServerCommand, argv: &[Bytes], core: &Core) -> Option<Need> {
        use ServerCommand::*;
        match command {
            BgRewriteAof
            | BgSave
            | Command
            | CommandCount
            | CommandDocs
            | CommandGetKeys
            | CommandGetKeysAndFlags
            | CommandInfo
            | CommandList
            | ConfigGet
            | Help
            | LastSave
            | ModuleList
            | QuartetDoctor
            | QuartetFault
            | QuartetFeed
            | QuartetRelay
            | ReplConf
            | Role
            | QuartetWaits
            | Save
            | SlowlogGet
            | SlowlogLen
            | SlowlogReset
            | Time => None,
            Info | LatencyDoctor | LatencyHistogram | LatencyHistory | LatencyLatest | LatencyReset
            | MemoryStats | QuartetActivity | QuartetStatus | Sentinel(_) => Some(FIGURES),
            QuartetPlan | QuartetSettings if argv.len() == 2 => Some(Need::Worker(CoreId::FIRST)),
            QuartetReplica | QuartetWhere => Some(Need::Worker(worker_of(argv.get(2)?, core))),
            ConfigResetStat | ConfigSet | Debug | HotKeys | Monitor | QuartetBackup | QuartetMember
            | QuartetMigration | QuartetPlan | QuartetRecover | QuartetSettings | QuartetTrace | Sync => {
                Some(Need::AllWorkers)
            }
        }
    }
}

/// The worker that has the shard of a key.
pub(crate) fn worker_of(key: &[u8], core: &Core) -> CoreId {
    core.layout().core_of(core.routing().shard_of(slot_of(key)).group())
}
