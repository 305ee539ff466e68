//! A minimal RESP2 client. Requests are arrays of bulk strings, and replies arrive in request
//! order.
//!
//! Nested arrays, RESP3 and redirects are not implemented: every Quartet node serves every key, and
//! Redis is measured without cluster mode.
//!
//! The decoder of `proto` would cost more CPU, above all because it copies every element of an
//! array. With values of 100 bytes, encoding a request and parsing its reply would take 4% more
//! instructions for `SET`, 5% more for `GET`, and 25% more for an `MGET` of 50 keys.

use crate::session::{Outcome, ParsedReply};
use std::collections::VecDeque;
use std::io::Write;

/// The timeout of `WAIT`. It is shorter than the reply timeout of a scenario.
const WAIT_TIMEOUT_S: u64 = 10;

/// The command that follows each write, with the number of replicas that it waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    /// `WAIT`: the replicas have received the write.
    Received(u8),
    /// `WAITAOF`: the primary and the replicas have fsynced it.
    Fsynced(u8),
}

/// The arguments of `AUTH`. This is not `Debug`, because it can hold a password.
#[derive(Clone, Default)]
pub struct Login {
    /// The user, unless it is the default one.
    pub user: Option<String>,
    /// The password.
    pub password: Option<String>,
}

/// Matches replies to requests by counting them.
pub struct Session {
    /// `@` and the level, appended to each command name. Empty for the server's default level.
    suffix: String,
    login: Login,
    /// Whether the reply to `AUTH` is outstanding.
    awaits_auth: bool,
    wait: Option<Wait>,
    /// The writes whose `WAIT` is outstanding, each with its own reply once that has arrived.
    waits: VecDeque<(u64, Option<Outcome>)>,
    sent: u64,
    received: u64,
}

impl Session {
    /// Creates a session whose requests use this level.
    pub fn new(level: Option<&str>, login: Login) -> Session {
        let suffix = level.map(|level| format!("@{level}")).unwrap_or_default();
        Session {
            suffix,
            awaits_auth: login.user.is_some() || login.password.is_some(),
            login,
            wait: None,
            waits: VecDeque::new(),
            sent: 0,
            received: 0,
        }
    }

    /// Makes a write succeed only once this many replicas have it.
    pub fn waiting_for(self, wait: Option<Wait>) -> Session {
        Session { wait, ..self }
    }

    /// Appends `AUTH` if there is a user or a password.
    pub fn handshake(&self, output: &mut Vec<u8>) {
        let words = match (&self.login.user, self.login.password.as_deref()) {
            (Some(user), password) => vec![user, password.unwrap_or_default()],
            (None, Some(password)) => vec![password],
            (None, None) => return,
        };
        encode("AUTH", &words, output);
    }

    /// Appends a write and returns its id.
    pub fn set(&mut self, key: &[u8], value: &[u8], output: &mut Vec<u8>) -> u64 {
        let id = self.append_request("SET", &[key, value], output);
        if let Some(wait) = self.wait {
            let wait_ms = (WAIT_TIMEOUT_S * 1000).to_string();
            match wait {
                Wait::Received(replicas) => encode("WAIT", &[replicas.to_string(), wait_ms], output),
                Wait::Fsynced(replicas) => encode("WAITAOF", &["1", &replicas.to_string(), &wait_ms], output),
            }
            self.waits.push_back((id, None));
        }
        id
    }

    /// Appends a read of several keys and returns its id. Its outcome is that of the first.
    pub fn get_all(&mut self, keys: &[Vec<u8>], output: &mut Vec<u8>) -> u64 {
        self.append_request("MGET", &keys.iter().map(Vec::as_slice).collect::<Vec<_>>(), output)
    }

    /// Appends a read and returns its id.
    pub fn get(&mut self, key: &[u8], output: &mut Vec<u8>) -> u64 {
        self.append_request("GET", &[key], output)
    }

    /// Appends `SADD` if `add` is true, or else `SREM`, and returns its id.
    pub fn toggle(&mut self, set: &[u8], member: &[u8], add: bool, output: &mut Vec<u8>) -> u64 {
        self.append_request(if add { "SADD" } else { "SREM" }, &[set, member], output)
    }

    fn append_request(&mut self, name: &str, words: &[&[u8]], output: &mut Vec<u8>) -> u64 {
        encode(&format!("{name}{}", self.suffix), words, output);
        self.sent += 1;
        self.sent - 1
    }

    /// Parses all complete replies in `input`, and returns the number of bytes consumed.
    ///
    /// # Errors
    /// The server violated the protocol or rejected the password.
    pub fn read(&mut self, input: &[u8], parsed: &mut Vec<ParsedReply>) -> Result<usize, String> {
        let mut used = 0;
        while let Some((mut outcome, length)) = parse_reply(&input[used..], true)? {
            let bytes = &input[used..used + length];
            used += length;
            if std::mem::take(&mut self.awaits_auth) {
                match outcome {
                    Outcome::Written => continue,
                    Outcome::Rejected(message) => return Err(format!("authentication failed: {message}")),
                    other => return Err(format!("unexpected reply to AUTH: {other:?}")),
                }
            }
            if self.received == self.sent {
                return Err("received a reply without a request".to_owned());
            }
            if let Some((_, written)) = self.waits.front_mut().filter(|(id, _)| *id == self.received) {
                match written.take() {
                    None => {
                        *written = Some(outcome);
                        continue;
                    }
                    Some(Outcome::Written) => outcome = check_wait_reply(bytes, self.wait).unwrap_or(outcome),
                    Some(rejected) => outcome = rejected,
                }
                self.waits.pop_front();
            }
            parsed.push((self.received, outcome));
            self.received += 1;
        }
        Ok(used)
    }
}

/// Appends a command, without an allocation for its arguments.
fn encode(name: &str, words: &[impl AsRef<[u8]>], output: &mut Vec<u8>) {
    write!(output, "*{}\r\n", words.len() + 1).expect("writing to a Vec cannot fail");
    for word in [name.as_bytes()].into_iter().chain(words.iter().map(AsRef::as_ref)) {
        write!(output, "${}\r\n", word.len()).expect("writing to a Vec cannot fail");
        output.extend_from_slice(word);
        output.extend_from_slice(b"\r\n");
    }
}

/// Returns an error if this `WAIT` reply reports fewer replicas than requested.
fn check_wait_reply(reply: &[u8], wait: Option<Wait>) -> Option<Outcome> {
    let (wanted, before_count, flag) = match wait? {
        Wait::Received(wanted) => (wanted, ":", "--wait"),
        Wait::Fsynced(wanted) => (wanted, "*2\r\n:1\r\n:", "--wait-aof"),
    };
    let reply = str::from_utf8(reply).ok()?;
    if reply.starts_with("*2\r\n:0\r\n") {
        return Some(Outcome::Rejected(format!(
            "the primary did not fsync a write within {WAIT_TIMEOUT_S} s"
        )));
    }
    let have =
        reply.strip_prefix(before_count)?.trim_end().parse().ok().filter(|have: &u8| *have < wanted)?;
    Some(Outcome::Rejected(format!(
        "only {have} of {wanted} replicas acknowledged a write within {WAIT_TIMEOUT_S} s; lower {flag}"
    )))
}

/// Parses the first reply in `input`. Returns it with its length, or `None` if it is incomplete.
/// A value is left empty unless `copies_value`.
fn parse_reply(input: &[u8], copies_value: bool) -> Result<Option<(Outcome, usize)>, String> {
    let Some(end) = input.windows(2).position(|pair| pair == b"\r\n") else { return Ok(None) };
    let text = String::from_utf8_lossy(input.get(1..end).unwrap_or_default());
    let head = end + 2;
    match input[0] {
        b'+' | b':' => Ok(Some((Outcome::Written, head))),
        b'-' => Ok(Some((Outcome::Rejected(text.into_owned()), head))),
        b'*' => {
            let count: usize = text.parse().map_err(|_| format!("invalid RESP array length {text:?}"))?;
            let mut whole = head;
            for _ in 0..count {
                if input.get(whole) == Some(&b'*') {
                    return Err("unexpected nested RESP array".to_owned());
                }
                let Some((_, length)) = parse_reply(&input[whole..], false)? else { return Ok(None) };
                whole += length;
            }
            let first = parse_reply(&input[head..whole], copies_value)?;
            Ok(Some((first.map_or(Outcome::Absent, |(outcome, _)| outcome), whole)))
        }
        b'$' if text == "-1" => Ok(Some((Outcome::Absent, head))),
        b'$' => {
            let length: usize = text.parse().map_err(|_| format!("invalid RESP string length {text:?}"))?;
            let whole = head + length + 2;
            if input.len() < whole {
                return Ok(None);
            }
            let value = if copies_value { input[head..head + length].to_vec() } else { Vec::new() };
            Ok(Some((Outcome::Value(value), whole)))
        }
        _ => Err(format!("unexpected RESP reply: {}", input[..end].escape_ascii())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn write_with_too_few_replicas_is_an_error() {
        let mut session = Session::new(None, Login::default()).waiting_for(Some(Wait::Received(9)));
        let mut parsed = Vec::new();
        session.set(b"a", b"1", &mut Vec::new());
        assert_eq!(session.read(b"+OK\r\n:2\r\n", &mut parsed), Ok(9));
        let words = "only 2 of 9 replicas acknowledged a write within 10 s; lower --wait";
        assert_eq!(parsed, [(0, Outcome::Rejected(words.into()))]);
    }

    #[test]
    fn a_write_with_waitaof_succeeds_only_if_the_primary_and_the_replicas_fsync_it() {
        let mut session = Session::new(None, Login::default()).waiting_for(Some(Wait::Fsynced(1)));
        let mut parsed = Vec::new();
        let mut sent = Vec::new();
        for _ in 0..3 {
            session.set(b"k", b"v", &mut sent);
        }
        assert!(sent.ends_with(b"*4\r\n$7\r\nWAITAOF\r\n$1\r\n1\r\n$1\r\n1\r\n$5\r\n10000\r\n"));
        let replies = b"+OK\r\n*2\r\n:1\r\n:2\r\n+OK\r\n*2\r\n:1\r\n:0\r\n+OK\r\n*2\r\n:0\r\n:1\r\n";
        assert_eq!(session.read(replies, &mut parsed), Ok(replies.len()));
        let written: Vec<bool> = parsed.iter().map(|(_, outcome)| *outcome == Outcome::Written).collect();
        assert_eq!(written, [true, false, false]);
    }

    #[test]
    fn replies_complete_only_after_wait_and_the_whole_array() {
        let mut session = Session::new(None, Login::default()).waiting_for(Some(Wait::Received(1)));
        let mut parsed = Vec::new();
        session.set(b"a", b"1", &mut Vec::new());
        session.set(b"b", b"2", &mut Vec::new());
        session.get_all(&[b"a".to_vec(), b"b".to_vec()], &mut Vec::new());
        assert_eq!((session.read(b"+OK\r\n", &mut parsed), parsed.len()), (Ok(5), 0));
        assert_eq!(session.read(b":1\r\n-OOM\r\n:1\r\n*2\r\n$1\r\n1\r\n", &mut parsed), Ok(14));
        assert_eq!(session.read(b"*2\r\n$1\r\n1\r\n$-1\r\n", &mut parsed), Ok(16));
        assert_eq!(
            parsed,
            [(0, Outcome::Written), (1, Outcome::Rejected("OOM".into())), (2, Outcome::Value(b"1".to_vec()))]
        );
    }
}
