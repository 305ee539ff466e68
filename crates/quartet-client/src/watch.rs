//! The options and the state of a watch, for both clients.

use crate::answer::Answer;
use crate::core::Command;
use crate::error::{Error, ErrorKind};
use bytes::Bytes;
use proto::limits::MAX_WATCH_SILENCE_MS;
use proto::values::reply::Reply;
use proto::values::stream_id::StreamId;
use proto::watch::{Follower, WatchEvent, WatchTarget, position};
use std::collections::VecDeque;
use std::time::Duration;

/// How long one read waits for a change.
const BLOCK: Duration = Duration::from_secs(2);

/// What to watch, and from where. By default, a watch starts at the present.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchOptions {
    target: WatchTarget,
    after: Option<StreamId>,
    lists: bool,
}

impl WatchOptions {
    /// Watches all keys with a prefix.
    pub fn prefix(prefix: impl AsRef<[u8]>) -> WatchOptions {
        WatchOptions {
            target: WatchTarget::Prefix(Bytes::copy_from_slice(prefix.as_ref())),
            after: None,
            lists: false,
        }
    }

    /// Watches one key.
    pub fn key(key: impl AsRef<[u8]>) -> WatchOptions {
        WatchOptions {
            target: WatchTarget::Key(Bytes::copy_from_slice(key.as_ref())),
            after: None,
            lists: false,
        }
    }

    /// Resumes after the [ID](WatchEvent::id) of an earlier event.
    pub fn after(self, id: StreamId) -> WatchOptions {
        WatchOptions { after: Some(id), ..self }
    }

    /// Lists the existing keys first, unless the watch can resume. A watch that falls too far
    /// behind then reports [`WatchEvent::Reset`] and lists again, instead of failing.
    pub fn initial(self) -> WatchOptions {
        WatchOptions { lists: true, ..self }
    }
}

/// A watch between two commands.
#[derive(Debug)]
pub(crate) struct WatchState {
    follower: Follower,
    pub(crate) events: VecDeque<WatchEvent>,
}

impl WatchState {
    pub(crate) fn new(WatchOptions { target, after, lists }: WatchOptions) -> WatchState {
        WatchState { follower: Follower::new(target, after, lists), events: VecDeque::new() }
    }

    /// The next command. It waits for a change for at most `BLOCK`.
    pub(crate) fn command(&self) -> Result<Command, Error> {
        let command = Command::from_words(self.follower.command(BLOCK.as_millis() as u64))?;
        let wait = BLOCK + Duration::from_millis(MAX_WATCH_SILENCE_MS);
        Ok(command.of_watch(if self.follower.blocks() { wait } else { Duration::ZERO }))
    }

    /// Handles the command's result. After an error, the same command is next.
    pub(crate) fn handle(&mut self, result: Result<Answer, Error>) -> Result<(), Error> {
        let (reply, reached) = match result {
            Ok(Answer { reply, achieved }) => {
                (reply, achieved.map(|achieved| position::after(achieved.as_of)))
            }
            Err(error) if error.is_too_old() && self.follower.lists() => (Reply::Error(error.message), None),
            Err(error) => return Err(error),
        };
        let why = "the reply is not that of a change stream";
        self.events
            .extend(self.follower.handle(reply, reached).map_err(|_| Error::new(ErrorKind::Refused, why))?);
        Ok(())
    }
}
