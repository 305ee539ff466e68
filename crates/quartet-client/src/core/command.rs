//! A command as the client sends it: its words, its key, and whether it may be sent again.
//!
//! A command with a key is sent as `WITH key ladder AFTER token [MAXSTALE ms] [ACKS n] [ID …]
//! DEADLINE ms META DO …`. So the node has its session, its levels and its deadline. It applies a
//! numbered write once, and returns what was achieved. A command without a key is sent bare,
//! outside of the client's level and session.
//!
//! Invariant: a command with a key always names its session, also a new one. Sessions share the
//! connections, and a connection has a session of its own.

use super::lanes::Number;
use crate::error::Error;
use crate::terms::Terms;
use bytes::Bytes;
use proto::command::Command as Parsed;
use proto::commands::{ConnectionCommand, Family, StoredCall, parse_request, resolve};
use proto::ids::Slot;
use proto::level::{Ladder, Level};
use proto::limits::{MAX_COMMAND_BYTES, MAX_DEADLINE_MS, MAX_KEY_BYTES, MAX_VALUE_BYTES};
use proto::ops::Step;
use proto::session::NEW_SESSION;
use proto::slots::slot_of;
use std::time::Duration;

/// Commands that change settings, statistics or faults, and no data. A second try could reach a
/// node that was not meant.
const CHANGES_NODES: &[&str] = &["config|resetstat", "config|set", "quartet|fault"];

/// Whether a command may be sent a second time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Yes: the command changes nothing.
    Read,
    /// Yes: the command changes the keys of one slot, and has a number, from the client or in the
    /// caller's own `WITH`. The cluster applies it once, however often it is sent.
    Numbered,
    /// No: it might be applied twice. The client sends it again only while it is certain that
    /// nothing was applied.
    Bare,
}

/// A command that is within the limits.
#[derive(Clone, Debug)]
pub struct Command {
    words: Vec<Bytes>,
    key: Option<Bytes>,
    /// The level at the end of its own name (`GET@sequential`).
    ladder: Option<Ladder>,
    access: Access,
}

impl Command {
    /// A command whose first key is `words[key]`.
    ///
    /// # Errors
    /// `Invalid` if there is no such word, or if the first key, an argument or the whole command
    /// passes its limit. The node checks the other keys.
    pub fn new(words: Vec<Bytes>, key: usize, access: Access) -> Result<Command, Error> {
        let Some(first) = words.get(key).cloned() else {
            return Err(Error::invalid("a key is missing: name at least one"));
        };
        if first.len() > MAX_KEY_BYTES {
            return Err(Error::invalid(format!(
                "the key has {} bytes; {MAX_KEY_BYTES} is the most",
                first.len()
            )));
        }
        Command { words, key: Some(first), ladder: None, access }.within_limits()
    }

    /// A command without a key.
    ///
    /// # Errors
    /// `Invalid` if the command is empty, or if an argument or the whole command passes its limit.
    pub fn without_key(words: Vec<Bytes>, access: Access) -> Result<Command, Error> {
        if words.is_empty() {
            return Err(Error::invalid("the command is empty; name one, such as PING"));
        }
        Command { words, key: None, ladder: None, access }.within_limits()
    }

    /// Any command in the words of the Redis protocol. The command table shows its keys and whether
    /// it writes. The client sends a command that it cannot read as it is, and the node judges it.
    ///
    /// # Errors
    /// `Invalid` if the command is empty or passes a limit, or if it is about one connection:
    /// callers share the connections.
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
                    "{} is about one connection, and this client has many: set it in the options",
                    row.name.to_ascii_uppercase()
                )));
            }
            Family::Transaction(_) | Family::Subscription(_) => {
                return Err(Error::invalid(format!(
                    "{} is about one connection, and this client has many: open a Connection of its own for that",
                    row.name.to_ascii_uppercase()
                )));
            }
            Family::Payload(_) => {
                let access = if row.is_write() { Access::Bare } else { Access::Read };
                return Command::without_key(words, access);
            }
            Family::Scripts(_) if stored_call.is_none() => return Command::without_key(words, Access::Bare),
            Family::Connection(_) | Family::Server(_) | Family::Cluster(_) => {
                let is_write = row.is_write() || CHANGES_NODES.contains(&row.name);
                let access = if is_write { Access::Bare } else { Access::Read };
                return Command::without_key(words, access);
            }
            Family::Data(_) if row.is_connection_scoped() => {
                return Err(Error::invalid(match row.name {
                    "wait" => {
                        "WAIT is about one connection, and this client has many: ask for acks with each write"
                    }
                    "watch" => {
                        "WATCH is about one connection, and this client has many: open a Connection for a transaction"
                    }
                    _ => {
                        "SESSION is about one connection, and this client has many: give the client a session of its own"
                    }
                }));
            }
            Family::Data(_) | Family::Wrapper | Family::Scripts(_) => parse(),
        };
        let Ok(parsed) = parsed else { return Command::without_key(words, Access::Bare) };
        if matches!(row.family, Family::Wrapper) {
            // The client sends the caller's own wrapper as it is. The caller's number makes a write
            // safe to repeat.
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
            // The command is sent inside `WITH`, where the level has another place.
            words[0].truncate(at);
        }
        let command = match (&parsed.request.command, key) {
            (Parsed::Write { .. }, Some(key)) => Command::new(words, key, Access::Numbered),
            (Parsed::Script(script), Some(key)) if script.may_write => {
                Command::new(words, key, Access::Numbered)
            }
            (command, Some(key)) if changes(command) => Command::new(words, key, Access::Bare),
            (_, Some(key)) => Command::new(words, key, Access::Read),
            (command, None) if changes(command) => Command::without_key(words, Access::Bare),
            (_, None) => Command::without_key(words, Access::Read),
        }?;
        Ok(Command { ladder, ..command })
    }

    /// A command whose first key is `words[1]`. The node checks the limits.
    pub(crate) fn unchecked(words: Vec<Bytes>, access: Access) -> Command {
        Command { key: words.get(1).cloned(), words, ladder: None, access }
    }

    fn within_limits(self) -> Result<Command, Error> {
        if let Some(long) = self.words.iter().find(|word| word.len() > MAX_VALUE_BYTES) {
            return Err(Error::invalid(format!(
                "a value has {} bytes; {MAX_VALUE_BYTES} is the most: store it in pieces",
                long.len()
            )));
        }
        let all: usize = self.words.iter().map(Bytes::len).sum();
        if all > MAX_COMMAND_BYTES {
            return Err(Error::invalid(format!(
                "the command has {all} bytes; {MAX_COMMAND_BYTES} is the most: send it in pieces"
            )));
        }
        Ok(self)
    }

    /// Whether any replica may answer the command on these terms.
    pub(crate) fn is_for_any_node(&self, terms: &Terms) -> bool {
        self.access == Access::Read && self.ladder(terms).strongest() < Level::Linearizable
    }

    fn ladder(&self, terms: &Terms) -> Ladder {
        self.ladder.unwrap_or(terms.ladder)
    }

    /// Whether the command may be sent a second time.
    pub fn access(&self) -> Access {
        self.access
    }

    /// The slot of its first key.
    pub fn slot(&self) -> Option<Slot> {
        self.key.as_ref().map(|key| slot_of(key))
    }

    /// Whether the client numbers it. A command without a key has its number in its own words.
    pub(crate) fn wants_number(&self) -> bool {
        self.access == Access::Numbered && self.wrapped()
    }

    /// Whether it is sent inside `WITH … META DO`.
    pub(crate) fn wrapped(&self) -> bool {
        self.key.is_some()
    }

    /// The words to send for a try that ends after `left`. The node gets nine tenths of that as its
    /// deadline, so that its answer can still arrive in time.
    pub(crate) fn words(&self, terms: &Terms, number: Option<Number>, left: Duration) -> Vec<Bytes> {
        self.words_with_id(terms, number.map(|number| number.id()), left)
    }

    /// The same words for a write with this id, `NAME:NUMBER`.
    pub(crate) fn words_with_id(&self, terms: &Terms, id: Option<String>, left: Duration) -> Vec<Bytes> {
        let Some(key) = &self.key else { return self.words.clone() };
        let left_ms = u64::try_from(left.as_millis()).unwrap_or(u64::MAX);
        let deadline_ms = (left_ms - left_ms / 10).clamp(1, MAX_DEADLINE_MS);
        let ladder = Bytes::from(self.ladder(terms).to_string());
        let mut words = vec![Bytes::from_static(b"WITH"), key.clone(), ladder];
        let after = terms.after.as_deref().unwrap_or(NEW_SESSION);
        words.extend([Bytes::from_static(b"AFTER"), Bytes::copy_from_slice(after.as_bytes())]);
        if let Some(most) = terms.max_staleness {
            let most_ms = u64::try_from(most.as_millis()).unwrap_or(u64::MAX).clamp(1, MAX_DEADLINE_MS);
            words.extend([Bytes::from_static(b"MAXSTALE"), Bytes::from(most_ms.to_string())]);
        }
        if let Some(acks) = terms.acks {
            words.extend([Bytes::from_static(b"ACKS"), Bytes::from(acks.to_string())]);
        }
        if let Some(id) = id {
            words.extend([Bytes::from_static(b"ID"), Bytes::from(id)]);
        }
        words.extend([Bytes::from_static(b"DEADLINE"), Bytes::from(deadline_ms.to_string())]);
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
    fn only_writes_to_one_slot_are_numbered() {
        assert_eq!(access("SET k v"), Access::Numbered);
        assert_eq!(access("INCR k"), Access::Numbered);
        assert_eq!(access("DEL k"), Access::Numbered);
        assert_eq!(access("DEL {t}a {t}b"), Access::Numbered);
        assert_eq!(access("DEL a b"), Access::Bare);
        assert_eq!(access("MSET a 1 b 2"), Access::Bare);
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
            let words = command.words_with_id(&Terms::default(), None, Duration::from_secs(1));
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
    fn the_terms_stand_in_the_wrapper_and_a_suffix_goes_before_them() {
        let said = |text: &str, terms: &Terms| {
            let words = text.split(' ').map(|word| Bytes::from(word.to_owned())).collect();
            let words = Command::from_words(words).unwrap().words(terms, None, Duration::from_secs(1));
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
            said("GET k", &Terms::default()),
            "WITH k linearizable AFTER new DEADLINE 900 META DO GET k",
            "the connection's own session is another one"
        );
        assert_eq!(
            said("GET k", &terms),
            "WITH k linearizable;50ms, causal AFTER abc MAXSTALE 2000 ACKS 2 DEADLINE 900 META DO GET k"
        );
        assert_eq!(
            said("GET@sequential k", &Terms::default()),
            "WITH k sequential AFTER new DEADLINE 900 META DO GET k"
        );
        assert_eq!(
            said("DEL a b", &Terms { after: Some("abc".into()), ..Terms::default() }),
            "WITH a linearizable AFTER abc DEADLINE 900 META DO DEL a b",
            "what cannot be numbered belongs to the session all the same"
        );
        assert_eq!(said("DBSIZE", &terms), "DBSIZE");
    }

    #[test]
    fn what_would_change_a_shared_connection_is_refused() {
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
    fn what_passes_the_limits_is_refused_before_it_is_sent() {
        let word = |len| Bytes::from(vec![0; len]);
        assert!(Command::new(vec![word(3), word(MAX_KEY_BYTES)], 1, Access::Read).is_ok());
        assert!(Command::new(vec![word(3), word(MAX_KEY_BYTES + 1)], 1, Access::Read).is_err());
        assert!(Command::new(vec![word(3), word(1), word(MAX_VALUE_BYTES + 1)], 1, Access::Read).is_err());
        assert!(Command::new(vec![word(3)], 1, Access::Read).is_err());
        assert!(Command::without_key(vec![], Access::Read).is_err());
    }
}
