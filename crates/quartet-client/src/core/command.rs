//! A command ready to send: its arguments, its key, and whether it can be retried.
//!
//! A command with a key is sent as `WITH key ladder AFTER token [MAXSTALE ms] [ACKS n] [ID …]
//! DEADLINE ms META DO …`, which passes the levels, session and deadline to the node. The node
//! applies a write with a request ID at most once and returns metadata with the reply. A command
//! without a key is sent unwrapped and ignores the client's level and session.
//!
//! Invariant: a command with a key always specifies its session, even a new one. Sessions share
//! connections, and without `AFTER` the node would use the connection's own session.

use super::lanes::RequestId;
use crate::error::Error;
use crate::terms::Terms;
use bytes::Bytes;
use proto::commands::long_arguments::{TooLong, check_arguments, check_length, long_bytes};
use proto::commands::{AclCommand, ConnectionCommand, Family, StoredCall, parse_request, resolve};
use proto::ids::Slot;
use proto::limits::{
    MAX_COMMAND_BYTES, MAX_DEADLINE_MS, MAX_KEY_BYTES, MAX_LARGE_COMMAND_BYTES, MAX_VALUE_BYTES,
};
use proto::ops::Step;
use proto::request::command::Command as Parsed;
use proto::request::level::{Ladder, Level};
use proto::request::session::NEW_SESSION;
use proto::values::reply::Reply;
use proto::values::slots::slot_of;
use std::time::Duration;

/// Commands that change a node's settings, statistics or injected faults, but no data. A retry
/// could reach a different node.
const CHANGES_NODES: &[&str] =
    &["config|resetstat", "config|set", "quartet|block", "quartet|fault", "quartet|unblock"];

/// Commands whose reply can have a large value. `GET` is also an option of `SET`.
const RETURN_VALUES: &str = "dump get getdel getex getrange getset hget hgetall hgetdel hgetex hmget hrandfield hscan hvals mget substr";

/// Whether a command can be retried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Safe to retry: the command changes nothing.
    Read,
    /// Safe to retry: the command has a request ID, assigned by the client
    /// or in the caller's own `WITH`. The cluster applies it at most once.
    Numbered,
    /// Not idempotent. The client retries it only if it was certainly not applied.
    Bare,
}

/// A command that is within the size limits.
#[derive(Clone, Debug)]
pub struct Command {
    words: Vec<Bytes>,
    key: Option<Bytes>,
    /// The level suffix of the command name (`GET@sequential`).
    ladder: Option<Ladder>,
    access: Access,
    wait: Wait,
}

/// How long the node may hold a command, in addition to the timeouts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    None,
    /// A read of a watch.
    Watch(Duration),
    /// A place in the queue of a lock.
    Queue(Duration),
}

impl Command {
    /// Creates a command whose first key is `words[key]`.
    ///
    /// # Errors
    /// `Invalid` if `key` is out of bounds, or if the first key, an argument or the whole command
    /// exceeds its limit. The node checks the other keys.
    pub fn new(words: Vec<Bytes>, key: usize, access: Access) -> Result<Command, Error> {
        let Some(first) = words.get(key).cloned() else {
            return Err(Error::invalid("the command requires at least one key"));
        };
        if first.len() > MAX_KEY_BYTES {
            return Err(Error::invalid(format!(
                "the key is {} bytes long; the limit is {MAX_KEY_BYTES}",
                first.len()
            )));
        }
        Command { words, key: Some(first), ladder: None, access, wait: Wait::None }.within_limits()
    }

    /// Creates a command without a key.
    ///
    /// # Errors
    /// `Invalid` if the command is empty, or if an argument or the whole command exceeds its limit.
    pub fn without_key(words: Vec<Bytes>, access: Access) -> Result<Command, Error> {
        if words.is_empty() {
            return Err(Error::invalid("the command is empty; specify a command name, such as PING"));
        }
        Command { words, key: None, ladder: None, access, wait: Wait::None }.within_limits()
    }

    /// Creates a command from its name and arguments. The command table determines its keys and
    /// whether it writes. A command that does not parse is sent unchanged, and the node validates
    /// it.
    ///
    /// # Errors
    /// `Invalid` if the command is empty, exceeds a limit, or depends on a connection: connections
    /// are pooled.
    pub fn from_words(mut words: Vec<Bytes>) -> Result<Command, Error> {
        if words.is_empty() {
            return Command::without_key(words, Access::Bare);
        }
        let Ok(row) = resolve(&words) else { return Command::without_key(words, Access::Bare) };
        let stored_call = StoredCall::of(row, &words);
        // The source is not known here. A script counts as a write unless its command is read-only.
        let parse = || match stored_call {
            Some(call) => parse_request(&call.as_eval(&words, Bytes::new())),
            None => parse_request(&words),
        };
        let parsed = match row.family {
            Family::Connection(command)
                if !matches!(command, ConnectionCommand::Ping | ConnectionCommand::Echo) =>
            {
                return Err(Error::invalid(format!(
                    "{} is not supported on pooled connections; use the client options instead",
                    row.name.to_ascii_uppercase()
                )));
            }
            Family::Transaction(_) | Family::Subscription(_) => {
                return Err(Error::invalid(format!(
                    "{} is not supported on pooled connections; open a dedicated Connection",
                    row.name.to_ascii_uppercase()
                )));
            }
            Family::Payload(_) => {
                let access = if row.is_write() { Access::Bare } else { Access::Read };
                return Command::without_key(words, access);
            }
            Family::Scripts(_) if stored_call.is_none() => return Command::without_key(words, Access::Bare),
            Family::Acl(AclCommand::SetUser | AclCommand::DelUser | AclCommand::Apply) => {
                return Command::without_key(words, Access::Bare);
            }
            Family::Connection(_) | Family::Server(_) | Family::Cluster(_) | Family::Acl(_) => {
                let is_write = row.is_write() || CHANGES_NODES.contains(&row.name);
                let access = if is_write { Access::Bare } else { Access::Read };
                return Command::without_key(words, access);
            }
            Family::Data(_) if row.is_connection_scoped() => {
                return Err(Error::invalid(match row.name {
                    "wait" | "waitaof" => {
                        "WAIT is not supported on pooled connections; use Client::acks instead"
                    }
                    "watch" => "WATCH is not supported on pooled connections; open a dedicated Connection",
                    _ => "SESSION is not supported on pooled connections; use Client::in_session instead",
                }));
            }
            Family::Data(_) | Family::Wrapper | Family::Scripts(_) => parse(),
        };
        let Ok(parsed) = parsed else { return Command::without_key(words, Access::Bare) };
        if matches!(row.family, Family::Wrapper) {
            // The caller's own `WITH` is sent unchanged. A write is safe to retry if the caller
            // gave it a request ID.
            let access = match (changes(&parsed.request.command), &parsed.request.client) {
                (false, _) => Access::Read,
                (true, Some(_)) => Access::Numbered,
                (true, None) => Access::Bare,
            };
            return Command::without_key(words, access);
        }
        let key = row.key_positions(&words).first().copied();
        let ladder = parsed.request.level_chosen.then_some(parsed.request.ladder);
        if let (Some(_), Some(_), Some(at)) = (key, ladder, words[0].iter().position(|&byte| byte == b'@')) {
            // The level moves from the command name to the `WITH` wrapper.
            words[0].truncate(at);
        }
        let command = match (&parsed.request.command, key) {
            (command, Some(key)) if command.takes_request_id() && changes(command) => {
                Command::new(words, key, Access::Numbered)
            }
            (command, Some(key)) if changes(command) => Command::new(words, key, Access::Bare),
            (_, Some(key)) => Command::new(words, key, Access::Read),
            (command, None) if changes(command) => Command::without_key(words, Access::Bare),
            (_, None) => Command::without_key(words, Access::Read),
        }?;
        Ok(Command { ladder, ..command })
    }

    /// Creates a transaction of data commands with keys, which is sent as one `DO MULTI`.
    pub(crate) fn transaction(commands: Vec<Vec<Bytes>>) -> Result<Command, Error> {
        let mut words = vec![Bytes::from_static(b"MULTI")];
        let mut key = None;
        let mut access = Access::Read;
        for command in commands {
            let Command { words: own, key: Some(own_key), ladder: None, access: own_access, .. } =
                Command::from_words(command)?
            else {
                return Err(Error::invalid(
                    "a command of the transaction is invalid, has no key or has a level suffix; use data commands, and choose the level with Client::at",
                ));
            };
            if own_access != Access::Read {
                access = Access::Numbered;
            }
            key.get_or_insert(own_key);
            words.push(Bytes::from(own.len().to_string()));
            words.extend(own);
        }
        if key.is_none() {
            return Err(Error::invalid("the transaction is empty; specify at least one command"));
        }
        let command = Command { words, key, ladder: None, access, wait: Wait::None };
        let bytes = command.bytes();
        let limit = MAX_LARGE_COMMAND_BYTES.min(MAX_COMMAND_BYTES + long_bytes(&command.words));
        if bytes > limit {
            return Err(Error::invalid(format!(
                "the transaction is {bytes} bytes long and the limit is {limit}; split it into several"
            )));
        }
        Ok(command)
    }

    /// Marks a watch's read, which the node may hold for this long in addition to the timeouts.
    pub(crate) fn of_watch(self, wait: Duration) -> Command {
        Command { access: Access::Read, wait: Wait::Watch(wait), ..self }
    }

    /// Marks a command that waits in the queue of a lock for this long.
    pub(crate) fn queued(self, wait: Duration) -> Command {
        Command { wait: Wait::Queue(wait), ..self }
    }

    pub(super) fn wait(&self) -> Wait {
        self.wait
    }

    /// A command whose first key is `words[1]`. The node checks the limits.
    pub(crate) fn unchecked(words: Vec<Bytes>, access: Access) -> Command {
        Command { key: words.get(1).cloned(), words, ladder: None, access, wait: Wait::None }
    }

    fn within_limits(self) -> Result<Command, Error> {
        if self.bytes() <= MAX_VALUE_BYTES {
            return Ok(self);
        }
        let invalid = |limit: TooLong| Error::invalid(format!("the {limit}"));
        let mut total_bytes = 0;
        for word in &self.words {
            total_bytes += word.len();
            check_length(&self.words[0], word.len(), total_bytes).map_err(invalid)?;
        }
        check_arguments(&self.words).map_err(invalid)?;
        // The parser finds a long key or field.
        if self.sends_large_value()
            && resolve(&self.words).is_ok_and(|row| matches!(row.family, Family::Data(_)))
            && let Err(Reply::Error(why) | Reply::Abort(why)) = parse_request(&self.words)
        {
            return Err(Error::invalid(why));
        }
        Ok(self)
    }

    fn bytes(&self) -> usize {
        self.words.iter().map(Bytes::len).sum()
    }

    /// Whether it has an argument that the node passes on in chunks.
    pub(super) fn sends_large_value(&self) -> bool {
        long_bytes(&self.words) > 0
    }

    /// Whether its reply might have a large value. A key with the name of a command counts too.
    pub(super) fn may_return_large_value(&self) -> bool {
        RETURN_VALUES
            .split(' ')
            .any(|name| self.words.iter().any(|it| it.eq_ignore_ascii_case(name.as_bytes())))
    }

    /// Whether any replica can serve the command under these terms.
    pub(crate) fn is_for_any_node(&self, terms: &Terms) -> bool {
        self.access == Access::Read && self.ladder(terms).strongest() < Level::Linearizable
    }

    fn ladder(&self, terms: &Terms) -> Ladder {
        self.ladder.unwrap_or(terms.ladder)
    }

    /// Whether the command can be retried.
    pub fn access(&self) -> Access {
        self.access
    }

    /// The slot of its first key.
    pub fn slot(&self) -> Option<Slot> {
        self.key.as_ref().map(|key| slot_of(key))
    }

    /// Whether the client must assign a request ID. An unwrapped command already contains its own.
    pub(crate) fn needs_request_id(&self) -> bool {
        self.access == Access::Numbered && self.wrapped()
    }

    /// Makes it a write without a request ID, which is not safe to retry.
    pub(crate) fn forgo_request_id(&mut self) {
        self.access = Access::Bare;
    }

    /// Whether it is sent inside `WITH … META DO`.
    pub(crate) fn wrapped(&self) -> bool {
        self.key.is_some()
    }

    /// Returns the arguments for an attempt that times out after `left`. The node gets 90% of that
    /// as its deadline, so that its reply arrives before the timeout. With `None`, the node uses
    /// its default deadline, which allows for large values.
    pub(crate) fn words(
        &self,
        terms: &Terms,
        number: Option<RequestId>,
        left: Option<Duration>,
    ) -> Vec<Bytes> {
        self.words_with_id(terms, number.map(|number| number.id()), left)
    }

    /// Like `words`, with an explicit request ID (`NAME:NUMBER`).
    pub(crate) fn words_with_id(
        &self,
        terms: &Terms,
        id: Option<String>,
        left: Option<Duration>,
    ) -> Vec<Bytes> {
        let Some(key) = &self.key else { return self.words.clone() };
        let ladder = Bytes::from(self.ladder(terms).to_string());
        let mut words = vec![Bytes::from_static(b"WITH"), key.clone(), ladder];
        let after = terms.after.as_deref().unwrap_or(NEW_SESSION);
        words.extend([Bytes::from_static(b"AFTER"), Bytes::copy_from_slice(after.as_bytes())]);
        if let Some(max) = terms.max_staleness {
            let max_ms = u64::try_from(max.as_millis()).unwrap_or(u64::MAX).clamp(1, MAX_DEADLINE_MS);
            words.extend([Bytes::from_static(b"MAXSTALE"), Bytes::from(max_ms.to_string())]);
        }
        if let Some(acks) = terms.acks {
            words.extend([Bytes::from_static(b"ACKS"), Bytes::from(acks.to_string())]);
        }
        if let Some(id) = id {
            words.extend([Bytes::from_static(b"ID"), Bytes::from(id)]);
        }
        if let Some(left) = left {
            let left_ms = u64::try_from(left.as_millis()).unwrap_or(u64::MAX);
            let deadline_ms = (left_ms - left_ms / 10).clamp(1, MAX_DEADLINE_MS);
            words.extend([Bytes::from_static(b"DEADLINE"), Bytes::from(deadline_ms.to_string())]);
        }
        words.extend(matches!(self.wait, Wait::Watch(_)).then(|| Bytes::from_static(b"CHANGES")));
        words.extend([Bytes::from_static(b"META"), Bytes::from_static(b"DO")]);
        words.extend(self.words.iter().cloned());
        words
    }
}

fn changes(command: &Parsed) -> bool {
    match command {
        Parsed::Write { .. }
        | Parsed::MSet { .. }
        | Parsed::Del { .. }
        | Parsed::FlushAll
        | Parsed::FlushMain
        | Parsed::Transaction { .. }
        | Parsed::Blocking(_) => true,
        Parsed::Script(script) => script.may_write,
        Parsed::Across(across) => !matches!(across.step, Step::Read(_)),
        Parsed::Read { .. }
        | Parsed::MGet { .. }
        | Parsed::Exists { .. }
        | Parsed::Watch { .. }
        | Parsed::Items { .. }
        | Parsed::Changes(_)
        | Parsed::ToSubscribers(_)
        | Parsed::DbSize
        | Parsed::Keys { .. }
        | Parsed::Scan { .. }
        | Parsed::RandomKey
        | Parsed::SessionToken
        | Parsed::SessionResume { .. }
        | Parsed::Wait { .. } => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn access(text: &str) -> Access {
        let words = text.split(' ').map(|word| Bytes::from(word.to_owned())).collect();
        Command::from_words(words).unwrap().access()
    }

    #[test]
    fn writes_of_keys_get_a_request_id() {
        assert_eq!(access("SET k v"), Access::Numbered);
        assert_eq!(access("INCR k"), Access::Numbered);
        assert_eq!(access("DEL k"), Access::Numbered);
        assert_eq!(access("DEL {t}a {t}b"), Access::Numbered);
        assert_eq!(access("DEL a b"), Access::Numbered);
        assert_eq!(access("MSET a 1 b 2"), Access::Numbered);
        assert_eq!(access("FLUSHALL"), Access::Bare);
        assert_eq!(access("GET k"), Access::Read);
        assert_eq!(access("MGET a b"), Access::Read);
        assert_eq!(access("DBSIZE"), Access::Read);
        assert_eq!(access("PING"), Access::Read);
        assert_eq!(access("CONFIG GET timeout"), Access::Read);
        assert_eq!(access("CONFIG SET timeout 5"), Access::Bare);
        assert_eq!(access("QUARTET STATUS"), Access::Read);
        assert_eq!(access("QUARTET FAULT pause"), Access::Bare);
        assert_eq!(access("NOSUCH k"), Access::Bare);
        assert_eq!(access("WITH k linearizable ID me:1 DO SET k v"), Access::Numbered);
        assert_eq!(access("WITH k linearizable DO SET k v"), Access::Bare);
        assert_eq!(access("WITH k linearizable DO GET k"), Access::Read);
    }

    #[test]
    fn stored_scripts_are_sent_as_eval_is() {
        let sent = |text: String| {
            let words = text.split(' ').map(|word| Bytes::from(word.to_owned())).collect();
            let command = Command::from_words(words).unwrap();
            let words = command.words_with_id(&Terms::default(), None, Some(Duration::from_secs(1)));
            (command.access(), command.slot(), String::from_utf8(words.join(&b' ')).unwrap())
        };
        let pairs =
            [("EVALSHA", "EVAL"), ("FCALL", "EVAL"), ("EVALSHA_RO", "EVAL_RO"), ("FCALL_RO", "EVAL_RO")];
        for (name, eval) in pairs {
            for form in ["? s 1 k", "?@sequential s 1 k", "? s 0", "WITH k linearizable ID me:1 DO ? s 1 k"] {
                let (access, slot, words) = sent(form.replace('?', eval));
                assert_eq!(sent(form.replace('?', name)), (access, slot, words.replace(eval, name)));
            }
        }
        assert_eq!(access("EVALSHA s 1 k"), Access::Numbered);
        assert_eq!(access("FCALL_RO f 1 k"), Access::Read);
        assert_eq!(access("SCRIPT LOAD s"), Access::Bare);
    }

    #[test]
    fn wrapper_carries_the_terms_and_a_level_suffix_overrides_them() {
        let command_line = |text: &str, terms: &Terms| {
            let words = text.split(' ').map(|word| Bytes::from(word.to_owned())).collect();
            let words = Command::from_words(words).unwrap().words(terms, None, Some(Duration::from_secs(1)));
            let words: Vec<_> = words.iter().map(|word| String::from_utf8_lossy(word).into_owned()).collect();
            words.join(" ")
        };
        let terms = Terms {
            ladder: "linearizable;50ms, causal".parse().unwrap(),
            max_staleness: Some(Duration::from_secs(2)),
            acks: Some(2),
            after: Some("abc".into()),
        };
        assert_eq!(
            command_line("GET k", &Terms::default()),
            "WITH k linearizable AFTER new DEADLINE 900 META DO GET k",
            "a new session must not inherit the connection's session"
        );
        assert_eq!(
            command_line("GET k", &terms),
            "WITH k linearizable;50ms, causal AFTER abc MAXSTALE 2000 ACKS 2 DEADLINE 900 META DO GET k"
        );
        assert_eq!(
            command_line("GET@sequential k", &Terms::default()),
            "WITH k sequential AFTER new DEADLINE 900 META DO GET k"
        );
        assert_eq!(
            command_line("DEL a b", &Terms { after: Some("abc".into()), ..Terms::default() }),
            "WITH a linearizable AFTER abc DEADLINE 900 META DO DEL a b",
            "a write without a request ID still belongs to the session"
        );
        assert_eq!(command_line("DBSIZE", &terms), "DBSIZE");
    }

    #[test]
    fn connection_commands_are_rejected() {
        let refused = [
            vec!["AUTH", "x"],
            vec!["CLIENT", "REPLY", "OFF"],
            vec!["QUIT"],
            vec!["CONSISTENCY"],
            vec!["SESSION", "TOKEN"],
            vec!["WAIT", "1", "100"],
        ];
        for words in refused {
            let words = words.into_iter().map(|word| Bytes::from_static(word.as_bytes())).collect();
            assert!(Command::from_words(words).is_err());
        }
    }

    #[test]
    fn oversized_commands_are_rejected_locally() {
        let word = |len| Bytes::from(vec![0; len]);
        assert!(Command::new(vec![word(3), word(MAX_KEY_BYTES)], 1, Access::Read).is_ok());
        assert!(Command::new(vec![word(3), word(MAX_KEY_BYTES + 1)], 1, Access::Read).is_err());
        assert!(Command::new(vec![word(3), word(1), word(MAX_VALUE_BYTES + 1)], 1, Access::Read).is_err());
        assert!(Command::new(vec![word(3)], 1, Access::Read).is_err());
        assert!(Command::without_key(vec![], Access::Read).is_err());
    }

    #[test]
    fn only_strings_and_values_of_fields_may_be_large() {
        let zeros = Bytes::from(vec![0; proto::limits::MAX_LARGE_VALUE_BYTES + 1]);
        let word = |word: &'static str| match word {
            "8" => zeros.slice(..MAX_VALUE_BYTES),
            "9" => zeros.slice(..=MAX_VALUE_BYTES),
            "64" => zeros.slice(1..),
            "65" => zeros.clone(),
            _ => Bytes::from(word),
        };
        let words = |line: &'static str| line.split(' ').map(word).collect();
        let error = |lines: &'static str| {
            if lines.contains('|') {
                Command::transaction(lines.split('|').map(words).collect()).err()
            } else {
                Command::from_words(words(lines)).err()
            }
        };
        for lines in ["SET k 64", "SET@sequential k 64", "HSET k 8 64", "SET a 64|HSET b f 9|RPUSH c 8"] {
            assert_eq!(error(lines), None, "{lines}");
        }
        for (lines, expected) in [
            ("SET k 65", "value is longer than 64 MiB"),
            ("HSET k 9 v", "value is longer than 8 MiB"),
            ("SET k v IFEQ 9", "value is longer than 8 MiB"),
            ("GET a|RPUSH k 9", "value is longer than 8 MiB"),
            ("MSET a 64 b 64", "command is longer than 96 MiB"),
            ("SET a 64|SET b 64", "the limit is 100663296"),
            ("MSET a 8 b 8|MSET c 8 d 8", "the limit is 33554432"),
        ] {
            let message = error(lines).expect(lines).message;
            assert!(message.contains(expected), "{lines}: {message}");
        }
    }
}
