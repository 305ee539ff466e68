//! Passes a request to the core with its connection's settings, and reserves the position of its
//! reply in the pipeline.

use super::commands::transactions::Queued;
use super::connection::Connection;
use super::connection::dispatch::{CommandMeta, Dispatch};
use super::connection::pipeline::{Pending, ReplyTransform};
use super::connection::replies::{self, class_of};
use super::{RespFrontend, admission};
use bytes::Bytes;
use node::Core;
use proto::command::{Command, Request};
use proto::commands::{Meta, ParsedRequest, table};
use proto::database::Database;
use proto::ids::RequestId;
use proto::reply::Reply;
use proto::script_calls::Detail;
use proto::time::Now;
use worker::io::Input;
use worker::limits::DEFAULT_DEADLINE_MS;

impl RespFrontend {
    /// Submits a command at the linearizable level, ignoring the connection's level.
    pub(super) fn submit_linearizable(
        &mut self,
        connection: &mut Connection,
        command: Command,
        meta: CommandMeta,
        core: &mut Core,
        now: Now,
    ) -> Result<RequestId, Reply> {
        let parsed = ParsedRequest { request: Request::new(command), meta: Meta::Off };
        self.submit(connection, parsed, meta, ReplyTransform::Unchanged, core, now)
    }

    /// Submits the core command that a frontend command was translated to, or returns the error.
    /// Inside MULTI, it queues either.
    pub(super) fn submit_planned(
        &mut self,
        connection: &mut Connection,
        argv: &[Bytes],
        planned: Result<(Command, ReplyTransform), Reply>,
        meta: CommandMeta,
        core: &mut Core,
        now: Now,
    ) -> Dispatch {
        if connection.session().transaction.is_open() {
            let queued = planned
                .map_or_else(Queued::Known, |(command, transform)| Queued::Translated(command, transform));
            return Dispatch::Reply(connection.session_mut().transaction.queue(queued, argv));
        }
        let submitted = planned.and_then(|(command, transform)| {
            // A large payload or library may need more time than the default.
            let deadline_ms =
                connection.session().consistency.deadline_ms.filter(|ms| *ms > DEFAULT_DEADLINE_MS);
            let parsed =
                ParsedRequest { request: Request { deadline_ms, ..Request::new(command) }, meta: Meta::Off };
            self.submit(connection, parsed, meta, transform, core, now)
        });
        submitted.map_or_else(Dispatch::Reply, |_| Dispatch::NoReply)
    }

    /// Submits a request to the core and reserves its reply's position in the pipeline.
    pub(super) fn submit(
        &mut self,
        connection: &mut Connection,
        mut parsed: ParsedRequest,
        meta: CommandMeta,
        transform: ReplyTransform,
        core: &mut Core,
        now: Now,
    ) -> Result<RequestId, Reply> {
        if core.migration().is_migrating()
            && !connection.session().is_feed
            && !parsed.request.command.restrict_to_reads()
        {
            return Err(Reply::error(proto::migration::READ_ONLY));
        }
        if let Some(account) = &connection.session().account {
            account.sign(&mut parsed.request);
        }
        parsed.request.command.revise(core.routing().protocol());
        parsed.request.orders_writes = connection.peer().port.is_standalone();
        parsed.request.touches = match table()[meta.row].name {
            "touch" => true,
            "exists" => false,
            _ => !connection.session().is_no_touch,
        };
        let shape = replies::ReplyShape { meta: parsed.meta, level_chosen: parsed.request.level_chosen };
        let since = match parsed.request.deadline_ms {
            None => meta.arrived.max(core.last_busy()),
            Some(_) => meta.arrived,
        };
        let waited = connection.waited(since, now.mono);
        match admission::after_waiting(parsed.request.deadline_ms, waited) {
            Ok(deadline_ms) => parsed.request.deadline_ms = deadline_ms,
            Err(failure) => {
                let tally = self.tally_of(connection);
                tally.count(table()[meta.row].name, class_of(failure.kind), now.mono - meta.arrived);
                tally.failed(parsed.request.ladder.strongest(), failure.kind);
                return Err(replies::error_reply(&failure, shape.level_chosen));
            }
        }
        let version = connection.session().version;
        let mut pending = Pending::new(version, shape, meta.row, meta.bytes, meta.arrived);
        (pending.begun, pending.is_silent, pending.transform) = (now.mono, meta.is_silent, transform);
        pending.has_small_reply = parsed.request.command.has_small_reply();
        pending.level = parsed.request.ladder.strongest();
        pending.database = connection.session().database;
        if has_client_script(&parsed.request.command) {
            parsed.request.lists_calls =
                Some(if self.is_monitored() { Detail::Arguments } else { Detail::Counts });
            pending.inner = Some(Box::default());
        }
        let request = connection.pipeline_mut().push(pending);
        if !self.shared.client_caches.is_empty() {
            parsed.request.lists_reads =
                self.shared.client_caches.submitted(connection.id(), request, &parsed.request.command);
        }
        core.step(now, Input::Request { connection: connection.id(), request, body: parsed.request });
        Ok(request)
    }
}

/// The node's own scripts maintain the stored ones.
fn has_client_script(command: &Command) -> bool {
    match command {
        Command::Script(script) => script.database != Database::SCRIPTS,
        Command::Transaction { commands, .. } => commands.iter().any(has_client_script),
        _ => false,
    }
}
