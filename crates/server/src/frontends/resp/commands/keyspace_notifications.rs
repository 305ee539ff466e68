//! CONFIG SET notify-keyspace-events, which applies to the whole cluster.
//!
//! The setting is stored in the cluster metadata, because any shard leader may publish a
//! notification. The client gets its reply once every reachable node has the setting, so it misses
//! no later event.

use crate::frontends::resp::RespFront;
use crate::frontends::resp::connection::{Awaited, Connection};
use crate::frontends::resp::connection::dispatch::{Asked, Said};
use crate::frontends::resp::connection::pipeline::Pending;
use bytes::Bytes;
use directory::state::Change;
use node::core::Core;
use node::io::Input;
use proto::ids::{ConnectionId, RequestId};
use proto::key_events::{KeyEvents, SETTING};
use proto::outcome::{Achieved, Certificate, Outcome};
use proto::reply::Reply;
use proto::time::{Mono, Now};
use std::time::Duration;

/// After this time the client gets `UNKNOWN`.
const PATIENCE: Duration = Duration::from_secs(5);
/// How often the change is proposed again, in case the metadata leader has changed.
const ASK_AGAIN: Duration = Duration::from_millis(500);

const LETTERS: &str = "ERR CONFIG SET failed (possibly related to argument 'notify-keyspace-events') - Invalid event class character. Use 'Ag$lshzxetdnKE'.";
const LATE: &str =
    "UNKNOWN not all nodes applied the setting in time, but they may still do so; check with CONFIG GET, or set it again";

/// A client that waits for its setting.
#[derive(Debug)]
pub(crate) struct AskedEvents {
    connection: ConnectionId,
    request: RequestId,
    value: String,
    until: Mono,
    asked: Mono,
}

/// The cluster's current value.
pub(crate) fn current(core: &Core) -> &str {
    core.directory().settings.get(SETTING).map_or("", String::as_str)
}

/// Whether CONFIG SET names this setting.
pub(crate) fn is_named(argv: &[Bytes]) -> bool {
    argv.iter().skip(2).step_by(2).any(|name| name.eq_ignore_ascii_case(SETTING.as_bytes()))
}

impl RespFront {
    /// CONFIG SET that includes this setting. Other settings in the command are applied only if
    /// this one is valid.
    pub(crate) fn set_events(
        &mut self,
        connection: &mut Connection,
        argv: &[Bytes],
        asked: Asked,
        core: &mut Core,
        now: Now,
    ) -> Said {
        let is_own = |pair: &&[Bytes]| pair[0].eq_ignore_ascii_case(SETTING.as_bytes());
        let (own, others): (Vec<&[Bytes]>, Vec<&[Bytes]>) = argv[2..].chunks(2).partition(is_own);
        let letters = own.last().and_then(|pair| pair.get(1));
        let Some(letters) = letters else {
            return Said::Reply(Reply::error("ERR wrong number of arguments for 'config|set' command"));
        };
        let Some(events) = KeyEvents::parse(letters) else { return Said::Reply(Reply::error(LETTERS)) };
        let reply = self.shared.set(&others.concat());
        let value = events.to_string();
        if reply.is_error() || value == current(core) && core.is_directory_everywhere() {
            return Said::Reply(reply);
        }
        let shape = Connection::shape(false, false);
        let mut pending =
            Pending::new(connection.session.version, shape, asked.row, asked.bytes, asked.arrived);
        pending.is_silent = asked.is_silent;
        let request = connection.pipeline.push(pending);
        // Later commands do not start until it completes.
        connection.awaited = Some((request, Awaited::Element));
        let (id, until) = (connection.id, now.mono + PATIENCE);
        self.asked_events.push(AskedEvents { connection: id, request, value, until, asked: Mono::default() });
        self.look_at_events(core, now);
        Said::Nothing
    }

    /// Replies to clients whose setting has reached all nodes or timed out, and retries the rest.
    pub(crate) fn look_at_events(&mut self, core: &mut Core, now: Now) {
        if self.asked_events.is_empty() {
            return;
        }
        let is_everywhere = core.is_directory_everywhere();
        for mut waiting in std::mem::take(&mut self.asked_events) {
            let has_it = waiting.value == current(core);
            if has_it && is_everywhere || now.mono >= waiting.until {
                let reply = if has_it && is_everywhere { Reply::OK } else { Reply::error(LATE) };
                let outcome = Outcome::Done { reply, certificate: Certificate::default() };
                self.answer(waiting.connection, waiting.request, outcome, Achieved::default(), now.mono);
                continue;
            }
            if !has_it && (waiting.asked == Mono::default() || now.mono - waiting.asked >= ASK_AGAIN) {
                waiting.asked = now.mono;
                let change = Change::Setting { name: SETTING.to_owned(), value: waiting.value.clone() };
                core.step(now, Input::Change { change });
            }
            self.asked_events.push(waiting);
        }
    }
}
