//! Wraps some linearizable commands in transactions. Some of those include a no-op script, and some
//! read a key of another shard, which makes them cross-shard. The replies are unwrapped again, so
//! the checkers treat them as plain commands.
//!
//! A transaction that pushes to a list also appends to a stream, delivers the entry to a consumer,
//! and fills a queue. Some list reads become blocking pops on that queue, and some of those move
//! the element to another shard. No element may be delivered twice. `checkers::contents` checks the
//! streams.
//!
//! Not here: clients that send their own transactions (`transacting`).

use bytes::Bytes;
use proto::blocking::Blocking;
use proto::command::{Command, Request};
use proto::database::Database;
use proto::error::ErrorKind;
use proto::ids::{ConnectionId, RequestId, Slot};
use proto::level::Level;
use proto::limits::SLOT_COUNT;
use proto::ops::{
    Condition, End, KeyRead, KeyWrite, ListRead, ListWrite, NewId, Read, Step, StreamCursor, StreamWrite,
    StringWrite, Write,
};
use proto::outcome::Outcome;
use proto::reply::Reply;
use proto::script::Script;
use proto::slots::slot_of;
use proto::stream_id::StreamId;
use std::collections::{BTreeMap, BTreeSet};

/// How long a client waits at a queue.
const BLOCK_TIMEOUT_MS: u64 = 300;

/// How a request travels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RequestForm {
    Transaction,
    AtQueue,
}

/// The requests that are in flight in another form than their clients asked for.
#[derive(Debug, Default)]
pub(crate) struct Together {
    wrapped: BTreeMap<(ConnectionId, RequestId), RequestForm>,
    /// The strings with a cross-shard write that may still take effect, and its request. Two such
    /// writes could share a batch, and so a version, which the history checkers do not allow.
    crossing: BTreeMap<Bytes, (ConnectionId, RequestId)>,
    handed_out: BTreeSet<Bytes>,
    /// Whether no transaction reads a key of another shard.
    pub(crate) stays_in_shards: bool,
}

fn beside(key: &[u8], what: &str) -> Bytes {
    Bytes::from([b"{", key, b"}", what.as_bytes()].concat())
}

/// What else happens when a list gets these values.
fn more(key: &[u8], values: &[Bytes]) -> Vec<Command> {
    let (stream, queue) = (beside(key, "stream"), beside(key, "queue"));
    let group = Bytes::from_static(b"group");
    let consumer = Bytes::from_static(b"consumer");
    let fields = values.iter().map(|value| (Bytes::from_static(b"value"), value.clone())).collect();
    let start = StreamCursor::After(StreamId::ZERO);
    let writes = [
        Write::Stream(StreamWrite::CreateGroup {
            key: stream.clone(),
            group: group.clone(),
            from: start,
            entries_read: None,
            make_stream: true,
        }),
        Write::Stream(StreamWrite::Add {
            key: stream.clone(),
            id: NewId::Next,
            fields,
            trim: None,
            only_if_present: false,
        }),
        Write::Stream(StreamWrite::ReadGroup {
            keys: vec![stream],
            after: vec![None],
            group,
            consumer,
            count: 1,
            no_ack: false.into(),
        }),
        Write::List(ListWrite::Push {
            key: queue,
            values: values.to_vec(),
            end: End::Right,
            only_if_present: false,
        }),
    ];
    writes.map(|write| Command::Write { slot: slot_of(key), write }).into()
}

/// A key of another shard than that of this slot, if there is one.
fn elsewhere(own: Slot, shards: u32, what: &str) -> Option<Bytes> {
    let shard_of = |slot: Slot| ((u32::from(slot.0) + 1) * shards - 1) / u32::from(SLOT_COUNT);
    let mut keys = (0..64).map(|number| Bytes::from(format!("elsewhere:{number}{what}")));
    keys.find(|key| shard_of(slot_of(key)) != shard_of(own))
}

/// Looks at a key of another shard. Two commands in one shard would have no version.
fn look_elsewhere(own: Slot, shards: u32) -> Option<Command> {
    let key = elsewhere(own, shards, "")?;
    let slot = slot_of(&key);
    Some(Command::Read { slot, read: Read::Key(KeyRead::Exists { keys: vec![key] }) })
}

/// Takes the first element of a queue, and perhaps moves it to another shard.
fn take_from(queue: Bytes, shards: u32, moves: bool) -> ListWrite {
    let end = End::Left;
    match elsewhere(slot_of(&queue), shards, "queue").filter(|_| moves) {
        Some(to) => ListWrite::Move { from: queue, to, from_end: end, to_end: end },
        None => ListWrite::PopFirst { keys: vec![queue], end },
    }
}

impl Together {
    /// The request as it is sent. Every attempt of an idempotent write is wrapped the same way,
    /// because any of them may receive the first one's reply.
    pub(crate) fn wrap(
        &mut self,
        connection: ConnectionId,
        request: RequestId,
        body: Request,
        shards: u32,
    ) -> Request {
        let is_strong = body.ladder.steps().iter().all(|step| step.level == Level::Linearizable);
        // Clients that change nodes often must not begin every connection with the same form.
        let number = body.client.as_ref().map_or(connection.0 + request.0, |client| client.number);
        let is_one = matches!(body.command, Command::Read { .. } | Command::Write { .. });
        if !is_strong || !is_one {
            return body;
        }
        if let Command::Read { slot, read: Read::List(ListRead::Range { key, .. }) } = &body.command
            && number % 5 > 1
        {
            self.wrapped.insert((connection, request), RequestForm::AtQueue);
            let pop = take_from(beside(key, "queue"), shards, number.is_multiple_of(3));
            let tries = vec![(*slot, Step::Write(Write::List(pop)))];
            let blocking = Blocking { tries, timeout_ms: Some(BLOCK_TIMEOUT_MS), waited_ms: 0 };
            return Request { command: Command::Blocking(Box::new(blocking)), ..body };
        }
        if number % 5 > 1 {
            return body;
        }
        self.wrapped.insert((connection, request), RequestForm::Transaction);
        // The entry of a script has no version of what was only read.
        let has_script = number % 5 == 1 && matches!(body.command, Command::Write { .. });
        let others = match &body.command {
            Command::Write { write: Write::List(ListWrite::Push { key, values, .. }), .. } => {
                more(key, values)
            }
            _ => Vec::new(),
        };
        let own = body.command.slots().and_then(|slots| slots.first().copied());
        let crosses = !has_script
            && !self.stays_in_shards
            && body.client.is_none()
            && !number.is_multiple_of(3)
            && self.may_cross(&body.command, (connection, request));
        let mut commands = vec![body.command];
        commands.extend(others);
        if crosses {
            commands.extend(own.and_then(|slot| look_elsewhere(slot, shards)));
        }
        if has_script {
            commands.push(Command::Script(Box::new(idle())));
        }
        Request { command: Command::Transaction { watches: Vec::new(), commands }, ..body }
    }

    /// Whether the history can record a command without a version in its reply. If so, the command
    /// counts as sent.
    fn may_cross(&mut self, command: &Command, request: (ConnectionId, RequestId)) -> bool {
        let Command::Write { write, .. } = command else { return true };
        match write {
            Write::String(
                StringWrite::Set { key, condition: Condition::Always, .. }
                | StringWrite::IncrBy { key, .. }
                | StringWrite::Append { key, .. },
            ) => *self.crossing.entry(key.clone()).or_insert(request) == request,
            Write::Key(KeyWrite::Del { keys }) => keys[0].starts_with(b"collection"),
            // A failed condition has the version of an earlier write.
            Write::String(_) => false,
            _ => true,
        }
    }

    /// The reply as the plain command would have it.
    ///
    /// # Errors
    /// What is wrong with it.
    pub(crate) fn unwrap(
        &mut self,
        connection: ConnectionId,
        request: RequestId,
        outcome: Outcome,
    ) -> Result<Outcome, String> {
        let way = self.wrapped.remove(&(connection, request));
        if !matches!(&outcome, Outcome::Failed(failure) if matches!(failure.kind, ErrorKind::Unknown | ErrorKind::Closed))
        {
            self.crossing.retain(|_, sent| *sent != (connection, request));
        }
        let (mut replies, certificate) = match outcome {
            Outcome::Done { reply: Reply::Array(replies), certificate } => (replies, certificate),
            Outcome::Done { reply: moved @ Reply::Bulk(_), certificate }
                if way == Some(RequestForm::AtQueue) =>
            {
                (vec![moved], certificate)
            }
            outcome => return Ok(outcome),
        };
        match way {
            Some(RequestForm::Transaction) if !replies.is_empty() => {
                Ok(Outcome::Done { reply: replies.swap_remove(0), certificate })
            }
            Some(RequestForm::AtQueue) => {
                if let Some(Reply::Bulk(element)) = replies.pop()
                    && !self.handed_out.insert(element.clone())
                {
                    return Err(format!("{} was delivered twice", element.escape_ascii()));
                }
                Ok(Outcome::Done { reply: Reply::Array(Vec::new()), certificate })
            }
            _ => Ok(Outcome::Done { reply: Reply::Array(replies), certificate }),
        }
    }
}

fn idle() -> Script {
    Script {
        source: Default::default(),
        keys: Vec::new(),
        arguments: Vec::new(),
        database: Database::MAIN,
        may_write: false,
        rights: None,
        seed: 0,
    }
}
