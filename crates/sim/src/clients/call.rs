//! A *call* is a command or a transaction with its options. It has one result, although it may take
//! several lines on the wire.
//!
//! Each call takes the plainest form that can express its options: the bare command, a level
//! suffix, `WITH`, or `CONSISTENCY` before it.

use bytes::Bytes;
use proto::commands::consistency::Consistency;
use proto::commands::{Family, Row, inner_command, parse, resolve};
use proto::log::entry::ClientRequestId;
use proto::request::command::Command;
use proto::request::level::{Ladder, Level};
use proto::values::reply::Reply;
use std::fmt;

/// The name and the arguments of a command.
pub type Argv = Vec<Bytes>;

/// Traces show this much of an argument.
const SHOWN_BYTES: usize = 60;

/// Splits a line at its spaces.
pub fn words(line: &str) -> Argv {
    line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()
}

/// A command or a transaction, with its options.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Call {
    commands: Vec<Argv>,
    is_transaction: bool,
    /// The ladder, deadline, staleness bound and number of acks.
    pub consistency: Consistency,
    /// The request ID.
    pub id: Option<ClientRequestId>,
    /// The token of its session, unless that is the connection's.
    pub token: Option<Bytes>,
    /// Whether it asks for the reply metadata, which has the new token.
    pub wants_meta: bool,
    /// The error with which it finds its key absent, if its program expects that, and a session
    /// that has seen the key.
    absence: Option<(&'static str, Option<u64>)>,
    /// Whether its program expects any error, and a closed connection.
    may_fail: bool,
}

impl Call {
    /// A command whose arguments contain no spaces.
    pub fn new(line: impl AsRef<str>) -> Call {
        Call::of(words(line.as_ref()))
    }

    /// Any command.
    pub fn of(argv: Argv) -> Call {
        Call { commands: vec![argv], ..Call::default() }
    }

    /// `EVAL` of a script with these keys.
    pub fn script(source: &str, keys: &[&str]) -> Call {
        let call = Call::new("EVAL").arg(source.to_owned()).arg(keys.len().to_string());
        keys.iter().fold(call, |call, key| call.arg(key.to_string()))
    }

    /// A transaction of the commands of these calls.
    pub fn transaction(calls: impl IntoIterator<Item = Call>) -> Call {
        let commands = calls.into_iter().flat_map(|call| call.commands).collect();
        Call { commands, is_transaction: true, ..Call::default() }
    }

    /// A transaction of these command lines.
    pub fn multi(lines: &[String]) -> Call {
        Call::transaction(lines.iter().map(Call::new))
    }

    /// One line as a command, or several as a transaction.
    pub fn of_lines(lines: &[String]) -> Call {
        if let [line] = lines { Call::new(line) } else { Call::multi(lines) }
    }

    /// Keeps the commands, and takes the options of another call.
    pub fn with_options_of(self, other: Call) -> Call {
        Call { commands: self.commands, is_transaction: self.is_transaction, ..other }
    }

    /// Sets the request ID.
    pub fn with_id(self, id: ClientRequestId) -> Call {
        Call { id: Some(id), ..self }
    }

    /// Sets or removes the session token.
    pub fn after(self, token: Option<String>) -> Call {
        Call { token: token.map(Bytes::from), ..self }
    }

    /// Sets the deadline.
    pub fn within_ms(mut self, deadline_ms: u64) -> Call {
        self.consistency.deadline_ms = Some(deadline_ms);
        self
    }

    /// Appends an argument to the last command.
    pub fn arg(mut self, argument: impl Into<Bytes>) -> Call {
        self.commands.last_mut().expect("a call has a command").push(argument.into());
        self
    }

    /// Sets the level. A linearizable call names none, like that of a Redis client.
    pub fn at(mut self, level: Level) -> Call {
        self.consistency.ladder = (level != Level::Linearizable).then(|| Ladder::of(level));
        self
    }

    /// Allows this error at a weak level, where the replica may not have the key yet. A causal call
    /// must find the key in the session by which it was `seen`.
    pub fn unless_absent(self, error: &'static str, seen: Option<u64>) -> Call {
        Call { absence: Some((error, seen)), ..self }
    }

    /// Allows any error, and the end of its connection.
    pub fn expecting_errors(self) -> Call {
        Call { may_fail: true, ..self }
    }

    /// Whether it does.
    pub fn may_fail(&self) -> bool {
        self.may_fail
    }

    /// Whether this reply says that a weak call, or the first command of its transaction, found no
    /// key, and its program expects that in this session.
    pub fn found_absent(&self, reply: &Reply, session: u64) -> bool {
        let Some((expected, seen)) = self.absence else { return false };
        let first = match reply {
            Reply::Array(replies) if self.is_transaction => replies.first(),
            _ => Some(reply),
        };
        let may_lag = match self.weakest() {
            Level::Causal => seen != Some(session),
            level => level.is_weak(),
        };
        may_lag && matches!(first, Some(Reply::Error(error)) if error == expected)
    }

    /// Its command, or those of its transaction.
    pub fn commands(&self) -> &[Argv] {
        &self.commands
    }

    /// Whether it is a transaction.
    pub fn is_transaction(&self) -> bool {
        self.is_transaction
    }

    /// What it asks of the shards, for a check.
    ///
    /// # Panics
    /// Unless all its commands are valid data commands.
    pub fn parsed(&self) -> Command {
        let parsed = |argv: &Argv| parse(argv).unwrap_or_else(|error| panic!("{self}: {error:?}"));
        if self.is_transaction {
            Command::Transaction { watches: Vec::new(), commands: self.commands.iter().map(parsed).collect() }
        } else {
            parsed(&self.commands[0])
        }
    }

    /// Whether it is a single command that only reads.
    pub fn is_read(&self) -> bool {
        !self.is_transaction && self.rows().all(|row| row.flags.contains(&"readonly"))
    }

    /// Whether it has options that only `WITH` can express.
    pub fn needs_with(&self) -> bool {
        self.id.is_some() || self.token.is_some() || self.wants_meta
    }

    /// Whether its reply has metadata, also if its own words ask for that.
    pub(super) fn has_meta(&self) -> bool {
        let asks = |argv: &Argv| {
            let options = inner_command(argv).map_or(&[][..], |inner| &argv[3..argv.len() - inner.len()]);
            options.iter().any(|word| word.eq_ignore_ascii_case(b"META"))
        };
        self.wants_meta
            || self.commands.iter().any(|argv| argv[0].eq_ignore_ascii_case(b"WITH") && asks(argv))
    }

    /// The weakest level that it allows.
    pub fn weakest(&self) -> Level {
        let last = self.consistency.ladder.and_then(|ladder| ladder.steps().last().map(|step| step.level));
        last.unwrap_or(Level::Linearizable)
    }

    /// The rows of its commands in the command table.
    pub fn rows(&self) -> impl Iterator<Item = &'static Row> {
        self.commands.iter().filter_map(|argv| resolve(argv).ok())
    }

    /// The keys of its commands.
    pub fn keys(&self) -> impl Iterator<Item = &Bytes> {
        self.commands.iter().flat_map(|argv| {
            let positions = resolve(argv).map(|row| row.key_positions(argv));
            positions.unwrap_or_default().into_iter().map(|at| &argv[at])
        })
    }

    /// Its lines on a connection with these defaults, which it updates. The reply to the last line
    /// is its result.
    pub(super) fn lines(&self, defaults: &mut Consistency) -> Vec<Argv> {
        // A connection keeps its deadline while the levels of its calls vary.
        let timed = Consistency { deadline_ms: self.consistency.deadline_ms, ..Consistency::default() };
        let is_data = || !self.is_transaction && self.rows().any(|row| matches!(row.family, Family::Data(_)));
        let (needed, mut lines) = match self.consistency.ladder {
            _ if self.needs_with() => {
                (if *defaults == timed { timed } else { Consistency::default() }, vec![self.with()])
            }
            Some(ladder) if timed == Consistency { ladder: None, ..self.consistency } && is_data() => {
                let mut argv = self.commands[0].clone();
                argv[0] = format!("{}@{ladder}", argv[0].escape_ascii()).into();
                (timed, vec![argv])
            }
            _ if self.is_transaction => {
                (self.consistency, [&[words("MULTI")], &self.commands[..], &[words("EXEC")]].concat())
            }
            _ => (self.consistency, self.commands.clone()),
        };
        if std::mem::replace(defaults, needed) != needed {
            lines.insert(0, words(&format!("CONSISTENCY {needed}")));
        }
        lines
    }

    /// The call as one `WITH` command.
    fn with(&self) -> Argv {
        let key = self.keys().next().unwrap_or_else(|| panic!("the options of {self} need a key"));
        let mut argv = vec![Bytes::from_static(b"WITH"), key.clone()];
        argv.extend(words(&self.consistency.to_string().replace(", ", ",")));
        if let Some(token) = &self.token {
            argv.extend([Bytes::from_static(b"AFTER"), token.clone()]);
        }
        if let Some(ClientRequestId { client, number, .. }) = &self.id {
            argv.extend([
                Bytes::from_static(b"ID"),
                [&client[..], format!(":{number}").as_bytes()].concat().into(),
            ]);
        }
        argv.extend(words(if self.wants_meta { "META DO" } else { "DO" }));
        argv.extend(self.is_transaction.then(|| Bytes::from_static(b"MULTI")));
        for command in &self.commands {
            argv.extend(self.is_transaction.then(|| command.len().to_string().into()));
            argv.extend_from_slice(command);
        }
        argv
    }
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = |word: &Bytes| match word.get(..SHOWN_BYTES) {
            Some(start) => format!("{}… ({} bytes)", start.escape_ascii(), word.len()),
            None => word.escape_ascii().to_string(),
        };
        let line = |argv: &Argv| argv.iter().map(shown).collect::<Vec<_>>().join(" ");
        let lines: Vec<String> = self.commands.iter().map(line).collect();
        write!(
            f,
            "{}{} [{}",
            if self.is_transaction { "MULTI " } else { "" },
            lines.join("; "),
            self.consistency
        )?;
        if let Some(id) = &self.id {
            write!(f, " ID {}:{}", id.client.escape_ascii(), id.number)?;
        }
        f.write_str("]")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn on_wire(calls: &[Call]) -> String {
        let mut defaults = Consistency::default();
        let lines = calls.iter().flat_map(|call| call.lines(&mut defaults));
        lines.map(|argv| String::from_utf8(argv.join(&b' ')).unwrap()).collect::<Vec<_>>().join("; ")
    }

    #[test]
    fn the_level_of_a_transaction_does_not_outlast_it() {
        let incr = Call::new("INCR k");
        let weak = Call::transaction([incr.clone()]).at(Level::Causal);
        assert_eq!(
            on_wire(&[incr.clone().at(Level::Eventual), weak, incr]),
            "INCR@eventual k; CONSISTENCY causal; MULTI; INCR k; EXEC; CONSISTENCY linearizable; INCR k"
        );
    }

    #[test]
    fn a_transaction_with_a_request_id_is_one_command() {
        let mut call = Call::transaction([Call::new("INCR k"), Call::new("EXPIRE k 9")]);
        call.id = Some(ClientRequestId::new("web", 7));
        assert_eq!(on_wire(&[call]), "WITH k linearizable ID web:7 DO MULTI 2 INCR k 3 EXPIRE k 9");
    }
}
