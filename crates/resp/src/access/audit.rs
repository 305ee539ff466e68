//! Writes the audit records of Redis commands, once their outcome is known.

use crate::connection::Connection;
use crate::connection::dispatch::Dispatch;
use crate::security::Security;
use crate::security::audit::{Event, Record};
use bytes::Bytes;
use proto::commands::{Family, Row, TransactionCommand};
use proto::ids::{ConnectionId, RequestId};
use proto::request::outcome::Outcome;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;

/// The records of a command that is about to run, and the request that it would become.
pub(crate) struct Audited(RequestId, Vec<Record>);

impl Audited {
    /// A queued command gets its record at EXEC, and a deferred one when it runs.
    pub(crate) fn of(connection: &Connection, row: &Row, argv: &[Bytes]) -> Option<Audited> {
        let record = |row: &Row, argv: &[Bytes]| {
            let record =
                Record::new(Event::of(row)?, connection.user(), Some(connection.peer().remote), row.name);
            Some(record.with_arguments(row, argv))
        };
        let transaction = &connection.session().transaction;
        let records: Vec<Record> = match row.family {
            Family::Transaction(TransactionCommand::Exec) => {
                transaction.undeferred_lines().filter_map(|line| record(line.row, &line.argv)).collect()
            }
            _ if transaction.is_open() => return None,
            _ => vec![record(row, argv)?],
        };
        (!records.is_empty()).then(|| Audited(connection.pipeline().next_request(), records))
    }
}

/// The records of the requests in flight.
#[derive(Debug)]
pub(crate) struct PendingAudits {
    security: Arc<Security>,
    records: BTreeMap<(ConnectionId, RequestId), Vec<Record>>,
}

impl PendingAudits {
    pub(crate) fn new(security: Arc<Security>) -> PendingAudits {
        PendingAudits { security, records: BTreeMap::new() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// Writes the records of a command that has ended, or keeps them until it does.
    pub(crate) fn dispatched(
        &mut self,
        connection: &Connection,
        Audited(request, records): Audited,
        dispatch: &Dispatch,
    ) {
        match dispatch {
            Dispatch::Reply(reply) | Dispatch::ForcedReply(reply) | Dispatch::ReplyAndClose(reply) => {
                for record in records {
                    self.security.audit.write(|| record.ended_with(reply));
                }
            }
            Dispatch::NoReply => self.records.entry((connection.id(), request)).or_default().extend(records),
        }
    }

    /// Writes the records of a request that has completed.
    pub(crate) fn completed(&mut self, connection: ConnectionId, request: RequestId, outcome: &Outcome) {
        for record in self.records.remove(&(connection, request)).into_iter().flatten() {
            self.security.audit.write(|| record.ended_as(outcome));
        }
    }

    /// Writes the records of a closed connection's requests, which may still take effect.
    pub(crate) fn closed(&mut self, connection: ConnectionId) {
        let own = (connection, RequestId(0))..=(connection, RequestId(u64::MAX));
        for record in self.records.extract_if(own, |_, _| true).flat_map(|(_, records)| records) {
            self.security.audit.write(|| record.ended("unknown"));
        }
    }
}
