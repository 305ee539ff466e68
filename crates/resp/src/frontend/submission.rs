//! Passes a request to the core with its connection's settings, and reserves the position of its
//! reply in the pipeline.

use super::output::BurstRead;
use crate::bursts::{self, Series};
use crate::commands::migration::on_record;
use crate::commands::scripts::ScriptStep;
use crate::commands::transactions::Queued;
use crate::commands::{change_log, node_scope, order, scripts, with_multi};
use crate::connection::dispatch::{CommandMeta, Dispatch, Planned};
use crate::connection::pipeline::{Pending, ReplyTransform};
use crate::connection::replies::class_of;
use crate::connection::{Awaited, Connection, ParsedCommand, replies};
use crate::support::add_fingerprint;
use crate::{RespFrontend, admission, row_number};
use bytes::Bytes;
use node::Core;
use observe::metrics::OutcomeClass;
use proto::commands::{Meta, ParsedRequest, Row, lookup, parse_resolved, resolve, table};
use proto::ids::RequestId;
use proto::request::command::{Command, Request};
use proto::request::script_calls::{Detail, Ending};
use proto::time::Now;
use proto::values::database::Database;
use proto::values::reply::Reply;
use proto::watch::WatchRequest;
use std::time::Duration;
use worker::io::Input;
use worker::limits::DEFAULT_DEADLINE_MS;

impl RespFrontend {
    /// Starts a read that `bursts` admits. It is submitted if the core cannot serve it at once.
    #[inline]
    pub(super) fn read_in_burst(
        &mut self,
        connection: &mut Connection,
        head: ParsedCommand,
        row: &'static Row,
        series: &mut Series,
        core: &mut Core,
        now: Now,
    ) {
        let meta =
            CommandMeta { row: row_number(row), bytes: head.bytes, arrived: head.arrived, is_silent: false };
        if series.differs_from(meta.row, meta.arrived) {
            self.end_series(connection, series, now);
        }
        series.keep_timing(core.execution_clock());
        let mut result = parse_resolved(row, connection.session().database, &head.argv);
        let Some(parsed) =
            result.as_mut().ok().filter(|parsed| bursts::is_plain_read(&parsed.request.command))
        else {
            self.end_series(connection, series, now);
            return self.execute(connection, head, core, &mut [], now);
        };
        connection.note_command(meta.row, now.mono);
        self.shared.statistics.count_command();
        connection.fill(&mut parsed.request, now.mono);
        prepare(&mut parsed.request, connection, row, core);
        let is_encoded = encode_listing(parsed, connection, core);
        if let Some(found) =
            core.read_in_burst(connection.id(), connection.pipeline().next_request(), &parsed.request)
        {
            return self.reply_in_burst(
                connection,
                head.argv,
                BurstRead { meta, is_encoded },
                found,
                series,
                now,
            );
        }
        self.end_series(connection, series, now);
        let transform = if is_encoded { ReplyTransform::Encoded } else { ReplyTransform::Unchanged };
        match result.and_then(|it| self.submit(connection, it, meta, transform, core, now)) {
            Ok(_) => connection.keep_submitted(head.argv),
            Err(rejection) => {
                self.shared.statistics.count_timed_call(meta.row, Ending::Failed, Duration::ZERO);
                connection.reject(rejection, true, now.mono);
            }
        }
    }

    /// Parses and submits a command on keys, which has this row.
    pub(super) fn data_command(
        &mut self,
        connection: &mut Connection,
        row: &Row,
        argv: &[Bytes],
        meta: CommandMeta,
        core: &mut Core,
        now: Now,
    ) -> Dispatch {
        let mut parsed = match parse_resolved(row, connection.session().database, argv) {
            Ok(parsed) => parsed,
            Err(rejection) => {
                self.tallies.of(connection).count(
                    table()[meta.row].name,
                    OutcomeClass::Error,
                    Duration::ZERO,
                );
                if table()[meta.row].name == "watch" {
                    connection.session_mut().transaction.lose_watch();
                }
                return Dispatch::Reply(rejection);
            }
        };
        if let Some(mut watch) = WatchRequest::of(&parsed.request.command) {
            connection.restrict_watch(&mut watch, &table()[meta.row], argv);
            parsed.request.command = Command::Changes(watch);
        }
        connection.fill(&mut parsed.request, now.mono);
        let awaited = match &parsed.request.command {
            Command::Watch { keys } => return self.watch_keys(connection, keys.clone(), meta, core, now),
            // Later commands do not start until it completes.
            Command::Blocking(blocking) if blocking.timeout_ms == Some(0) => Some(Awaited::Attempt),
            Command::Changes(watch) if !watch.blocks() => Some(Awaited::Attempt),
            Command::Blocking(_) | Command::Changes(_) => Some(Awaited::Element(Default::default())),
            Command::SessionResume { .. } => Some(Awaited::Session { sends_reply: !meta.is_silent }),
            Command::Script(script) => {
                if self.shared.scripts.keep(&script.source, &mut self.outbox)
                    && !table()[meta.row].calls_stored_script()
                {
                    scripts::share(&script.source, core, now);
                }
                None
            }
            _ => None,
        };
        self.shared.trace.record_command(connection.trace_number(), argv);
        let row = &table()[meta.row];
        let is_encoded = encode_listing(&mut parsed, connection, core);
        let transform = match parsed.request.command {
            _ if is_encoded => ReplyTransform::Encoded,
            Command::Wait { .. } if row.name == "waitaof" => ReplyTransform::WaitAof,
            _ => connection.hiding_keys(row, node_scope::limit(&mut parsed.request, connection, core)),
        };
        // The core rejects a flush at a weak level.
        let is_strong = !parsed.request.ladder.strongest().is_weak();
        match self.submit(connection, parsed, meta, transform, core, now) {
            Ok(request) => {
                if is_strong {
                    change_log::flush(connection, row, Some(connection.session().database));
                }
                if let Some(awaited) = awaited {
                    connection.await_reply(request, awaited);
                }
                Dispatch::NoReply
            }
            Err(rejection) => Dispatch::Reply(rejection),
        }
    }

    /// WATCH of keys with these stored names.
    fn watch_keys(
        &mut self,
        connection: &mut Connection,
        keys: Vec<Bytes>,
        meta: CommandMeta,
        core: &mut Core,
        now: Now,
    ) -> Dispatch {
        if connection.session().transaction.is_open() {
            return Dispatch::Reply(Reply::error("ERR WATCH inside MULTI is not allowed"));
        }
        // It is linearizable, whatever the connection's level.
        let request = Request::new(Command::Watch { keys: keys.clone() });
        let parsed = ParsedRequest { request, meta: Meta::Off };
        let submitted = self.submit(connection, parsed, meta, ReplyTransform::Unchanged, core, now);
        if submitted.is_err() {
            connection.session_mut().transaction.lose_watch();
        }
        submitted.map_or_else(Dispatch::Reply, |request| {
            connection.await_reply(request, Awaited::Versions { keys });
            Dispatch::NoReply
        })
    }

    /// Submits `WITH … DO MULTI`. `words` are the `queued_words` of `argv`.
    pub(super) fn with_multi(
        &mut self,
        connection: &mut Connection,
        argv: &[Bytes],
        words: &[Bytes],
        meta: CommandMeta,
        core: &mut Core,
        now: Now,
    ) -> Dispatch {
        let (mut parsed, queued) =
            match with_multi::parse(&self.shared.security, connection, argv, words, now) {
                Ok(parsed) => parsed,
                Err(rejection) => {
                    self.tallies.of(connection).count("with", OutcomeClass::Error, Duration::ZERO);
                    return Dispatch::Reply(rejection);
                }
            };
        connection.fill(&mut parsed.request, now.mono);
        self.shared.trace.record_command(connection.trace_number(), argv);
        let submitted = self.submit(connection, parsed, meta, ReplyTransform::Unchanged, core, now);
        if let Some(calls) = submitted.as_ref().ok().and_then(|it| connection.pipeline_mut().inner_calls(*it))
        {
            calls.queued = queued;
        }
        submitted.map_or_else(Dispatch::Reply, |_| Dispatch::NoReply)
    }

    /// QUARTET FEED. Inside MULTI, it is queued.
    pub(super) fn feed_command(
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

    /// Continues EVALSHA, FCALL or SCRIPT FLUSH.
    pub(super) fn continue_script(
        &mut self,
        connection: &mut Connection,
        head: ParsedCommand,
        step: ScriptStep,
        meta: CommandMeta,
        core: &mut Core,
        now: Now,
    ) -> Dispatch {
        let (command, awaited) = match step {
            ScriptStep::Read(read) => read,
            ScriptStep::Reply(reply) => return Dispatch::Reply(reply),
            ScriptStep::Submit(planned) => {
                return self.submit_planned(connection, &head.argv, planned, meta, core, now);
            }
            ScriptStep::Eval(eval) => {
                let dispatch = resolve(&eval).map_or_else(Dispatch::Reply, |row| {
                    self.data_command(connection, row, &eval, meta, core, now)
                });
                connection.keep_arguments(head.argv, &dispatch);
                return dispatch;
            }
        };
        let counted_as = if matches!(awaited, Awaited::Function { .. }) { "function" } else { "script" };
        let (deadline_ms, level_chosen) = connection.deadline_and_choice(&head.argv);
        let request = Request { deadline_ms, level_chosen, ..Request::new(command) };
        // The metrics count the call itself once, when it runs.
        let row = row_number(lookup(counted_as.as_bytes()).expect("it is in the table"));
        let silent = CommandMeta { row, is_silent: true, bytes: 0, ..meta };
        let parsed = ParsedRequest { request, meta: Meta::Off };
        match self.submit(connection, parsed, silent, ReplyTransform::Unchanged, core, now) {
            Ok(request) => {
                connection.put_back(head);
                connection.await_reply(request, awaited);
                Dispatch::NoReply
            }
            Err(rejection) => Dispatch::Reply(rejection),
        }
    }

    /// Submits the core command that a frontend command was translated to, or returns the error.
    /// Inside MULTI, it queues either.
    pub(super) fn submit_planned(
        &mut self,
        connection: &mut Connection,
        argv: &[Bytes],
        planned: Planned,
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
            return Err(Reply::error(proto::log::migration::READ_ONLY));
        }
        if let Some(account) = &connection.session().account {
            account.sign(&mut parsed.request);
        }
        add_fingerprint(&mut parsed.request, core);
        prepare(&mut parsed.request, connection, &table()[meta.row], core);
        let shape = replies::ReplyShape { meta: parsed.meta, level_chosen: parsed.request.level_chosen };
        let since = match parsed.request.deadline_ms {
            None => meta.arrived.max(core.last_busy()),
            Some(_) => meta.arrived,
        };
        let waited = connection.waited(since, now.mono);
        match admission::after_waiting(parsed.request.deadline_ms, waited) {
            Ok(deadline_ms) => parsed.request.deadline_ms = deadline_ms,
            Err(failure) => {
                let tally = self.tallies.of(connection);
                tally.count(table()[meta.row].name, class_of(failure.kind), now.mono - meta.arrived);
                tally.failed(parsed.request.ladder.strongest(), failure.kind);
                return Err(replies::error_reply(&failure, shape.level_chosen));
            }
        }
        let version = connection.session().version;
        let mut pending = Pending::new(version, shape, meta.row, meta.bytes, meta.arrived);
        pending.begun = now.mono;
        pending.is_silent = meta.is_silent;
        pending.transform = transform;
        pending.has_small_reply = parsed.request.command.has_small_reply();
        pending.level = parsed.request.ladder.strongest();
        pending.database = connection.session().database;
        if has_client_script(&parsed.request.command) {
            parsed.request.lists_calls =
                Some(if self.monitors.is_active() { Detail::Arguments } else { Detail::Counts });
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

/// Lets the replica encode the reply, if the frontend would only pass it on. Returns whether it
/// may.
#[inline]
fn encode_listing(parsed: &mut ParsedRequest, connection: &Connection, core: &Core) -> bool {
    matches!(parsed.meta, Meta::Off)
        && parsed.request.command.encode_listing(connection.session().version, || core.routing().protocol())
}

/// Completes a request for the core. `row` is the client's command.
#[inline]
fn prepare(request: &mut Request, connection: &Connection, row: &Row, core: &Core) {
    request.is_ordered_by_slot = order::is_by_slot(connection, core);
    request.touches = match row.name {
        "touch" => true,
        "exists" => false,
        _ => !connection.session().is_no_touch,
    };
}

/// The node's own scripts maintain the stored ones.
fn has_client_script(command: &Command) -> bool {
    match command {
        Command::Script(script) => script.database != Database::SCRIPTS,
        Command::Transaction { commands, .. } => commands.iter().any(has_client_script),
        _ => false,
    }
}
