//! CONFIG SET notify-keyspace-events, which applies to the whole cluster.
//!
//! The setting is stored in the cluster metadata, because any shard leader may publish a
//! notification. The client gets its reply once every reachable node has the setting, so it misses
//! no later event.

use crate::frontends::resp::RespFrontend;
use crate::frontends::resp::connection::dispatch::{CommandMeta, Dispatch};
use crate::frontends::resp::connection::pipeline::Pending;
use crate::frontends::resp::connection::{Awaited, Connection};
use bytes::Bytes;
use metadata::state::Change;
use node::core::Core;
use node::io::Input;
use proto::ids::{ConnectionId, RequestId};
use proto::key_events::{KeyEvents, SETTING};
use proto::outcome::{Achieved, Certificate, Outcome};
use proto::reply::Reply;
use proto::time::{Mono, Now};
use std::time::Duration;

/// After this time the client gets `UNKNOWN`.
const SETTING_TIMEOUT: Duration = Duration::from_secs(5);
/// How often the change is proposed again, in case the metadata leader has changed.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

const INVALID_FLAGS: &str = "ERR CONFIG SET failed (possibly related to argument 'notify-keyspace-events') - Invalid event class character. Use 'Ag$lshzxetdnKE'.";
const TIMED_OUT: &str = "UNKNOWN not all nodes applied the setting in time, but they may still do so; check with CONFIG GET, or set it again";

/// A client that waits for its setting.
#[derive(Debug)]
pub(crate) struct PendingSetting {
    connection: ConnectionId,
    request: RequestId,
    value: String,
    until: Mono,
    proposed_at: Mono,
}

/// The cluster's current value.
pub(crate) fn current(core: &Core) -> &str {
    core.metadata().settings.get(SETTING).map_or("", String::as_str)
}

/// Whether CONFIG SET names this setting.
pub(crate) fn is_named(argv: &[Bytes]) -> bool {
    argv.iter().skip(2).step_by(2).any(|name| name.eq_ignore_ascii_case(SETTING.as_bytes()))
}

impl RespFrontend {
    /// CONFIG SET that includes this setting. Other settings in the command are applied only if
    /// this one is valid.
    pub(crate) fn set_events(
        &mut self,
        connection: &mut Connection,
        argv: &[Bytes],
        meta: CommandMeta,
        core: &mut Core,
        now: Now,
    ) -> Dispatch {
        let is_own = |pair: &&[Bytes]| pair[0].eq_ignore_ascii_case(SETTING.as_bytes());
        let (own, others): (Vec<&[Bytes]>, Vec<&[Bytes]>) = argv[2..].chunks(2).partition(is_own);
        let flags = own.last().and_then(|pair| pair.get(1));
        let Some(flags) = flags else {
            return Dispatch::Reply(Reply::error("ERR wrong number of arguments for 'config|set' command"));
        };
        let Some(events) = KeyEvents::parse(flags) else {
            return Dispatch::Reply(Reply::error(INVALID_FLAGS));
        };
        let reply = self.shared.set(&others.concat());
        let value = events.to_string();
        if reply.is_error() || value == current(core) && core.is_metadata_everywhere() {
            return Dispatch::Reply(reply);
        }
        let shape = Connection::shape(false, false);
        let mut pending = Pending::new(connection.session.version, shape, meta.row, meta.bytes, meta.arrived);
        pending.is_silent = meta.is_silent;
        let request = connection.pipeline.push(pending);
        // Later commands do not start until it completes.
        connection.awaited = Some((request, Awaited::Element));
        let (id, until) = (connection.id, now.mono + SETTING_TIMEOUT);
        self.pending_settings.push(PendingSetting {
            connection: id,
            request,
            value,
            until,
            proposed_at: Mono::default(),
        });
        self.poll_pending_settings(core, now);
        Dispatch::NoReply
    }

    /// Replies to clients whose setting has reached all nodes or timed out, and retries the rest.
    pub(crate) fn poll_pending_settings(&mut self, core: &mut Core, now: Now) {
        if self.pending_settings.is_empty() {
            return;
        }
        let is_everywhere = core.is_metadata_everywhere();
        for mut waiting in std::mem::take(&mut self.pending_settings) {
            let has_it = waiting.value == current(core);
            if has_it && is_everywhere || now.mono >= waiting.until {
                let reply = if has_it && is_everywhere { Reply::OK } else { Reply::error(TIMED_OUT) };
                let outcome = Outcome::Done { reply, certificate: Certificate::default() };
                self.complete(waiting.connection, waiting.request, outcome, Achieved::default(), now.mono);
                continue;
            }
            if !has_it
                && (waiting.proposed_at == Mono::default()
                    || now.mono - waiting.proposed_at >= RETRY_INTERVAL)
            {
                waiting.proposed_at = now.mono;
                let change = Change::Setting { name: SETTING.to_owned(), value: waiting.value.clone() };
                core.step(now, Input::Change { change });
            }
            self.pending_settings.push(waiting);
        }
    }
}
