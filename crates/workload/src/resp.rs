//! RESP2, as much as the loads of this crate need. Requests are arrays of bulk strings, and
//! answers come in the order of the requests.
//!
//! Not here: nested answers, RESP3, redirections. Every node of Quartet serves every key, and there
//! is only one Redis.

use crate::session::{Answer, Outcome};
use std::collections::VecDeque;
use std::io::Write;

/// WAIT gives up after so long, which is before the run gives up on a silent server.
const WAIT_S: u64 = 10;

/// Counts requests and answers: the n-th answer belongs to the n-th request.
pub struct Session {
    /// `@` and the level, behind each command's name. Empty for the server's default.
    suffix: String,
    password: Option<String>,
    /// The answer to the password is still to come.
    awaits_welcome: bool,
    /// After each write, WAIT for so many replicas.
    copies: Option<u8>,
    /// The requests whose WAIT is still to be answered, each with the answer to its write.
    waits: VecDeque<(u64, Option<Outcome>)>,
    asked: u64,
    answered: u64,
}

impl Session {
    /// A connection whose requests are at this level.
    pub fn new(level: Option<&str>, password: Option<String>) -> Session {
        let suffix = level.map(|level| format!("@{level}")).unwrap_or_default();
        Session {
            suffix,
            awaits_welcome: password.is_some(),
            password,
            copies: None,
            waits: VecDeque::new(),
            asked: 0,
            answered: 0,
        }
    }

    /// The same, where a write counts only when so many replicas have it.
    pub fn waiting_for(self, copies: Option<u8>) -> Session {
        Session { copies, ..self }
    }

    /// Appends the password, if there is one.
    pub fn greet(&self, output: &mut Vec<u8>) {
        if let Some(password) = &self.password {
            write!(output, "*2\r\n$4\r\nAUTH\r\n${}\r\n{password}\r\n", password.len())
                .expect("a vector takes every byte");
        }
    }

    /// Appends a write and returns its id.
    pub fn set(&mut self, key: &[u8], value: &[u8], output: &mut Vec<u8>) -> u64 {
        let id = self.ask("SET", &[key, value], output);
        if let Some(copies) = self.copies {
            let (copies, wait_ms) = (copies.to_string(), (WAIT_S * 1000).to_string());
            write!(
                output,
                "*3\r\n$4\r\nWAIT\r\n${}\r\n{copies}\r\n${}\r\n{wait_ms}\r\n",
                copies.len(),
                wait_ms.len()
            )
            .expect("a vector takes every byte");
            self.waits.push_back((id, None));
        }
        id
    }

    /// Appends a read of several keys and returns its id. Its outcome is that of the first.
    pub fn get_all(&mut self, keys: &[Vec<u8>], output: &mut Vec<u8>) -> u64 {
        self.ask("MGET", &keys.iter().map(Vec::as_slice).collect::<Vec<_>>(), output)
    }

    /// Appends a read and returns its id.
    pub fn get(&mut self, key: &[u8], output: &mut Vec<u8>) -> u64 {
        self.ask("GET", &[key], output)
    }

    /// Puts a member into a set, or removes it.
    pub fn toggle(&mut self, set: &[u8], member: &[u8], is_in: bool, output: &mut Vec<u8>) -> u64 {
        self.ask(if is_in { "SADD" } else { "SREM" }, &[set, member], output)
    }

    fn ask(&mut self, name: &str, words: &[&[u8]], output: &mut Vec<u8>) -> u64 {
        let name = format!("{name}{}", self.suffix);
        write!(output, "*{}\r\n", words.len() + 1).expect("a vector takes every byte");
        for word in [name.as_bytes()].iter().chain(words) {
            write!(output, "${}\r\n", word.len()).expect("a vector takes every byte");
            output.extend_from_slice(word);
            output.extend_from_slice(b"\r\n");
        }
        self.asked += 1;
        self.asked - 1
    }

    /// Reads all complete answers in `input`, and returns how many bytes it has used.
    ///
    /// # Errors
    /// The input is not of the protocol.
    pub fn read(&mut self, input: &[u8], answers: &mut Vec<Answer>) -> Result<usize, String> {
        let mut used = 0;
        while let Some((mut outcome, length)) = answer(&input[used..])? {
            let bytes = &input[used..used + length];
            used += length;
            if std::mem::take(&mut self.awaits_welcome) {
                match outcome {
                    Outcome::Written => continue,
                    other => return Err(format!("the password was not taken: {other:?}")),
                }
            }
            if self.answered == self.asked {
                return Err("an answer to nothing".to_owned());
            }
            if let Some((_, written)) = self.waits.front_mut().filter(|(id, _)| *id == self.answered) {
                match written.take() {
                    None => {
                        *written = Some(outcome);
                        continue;
                    }
                    Some(Outcome::Written) => outcome = too_few(bytes, self.copies).unwrap_or(outcome),
                    Some(refused) => outcome = refused,
                }
                self.waits.pop_front();
            }
            answers.push((self.answered, outcome));
            self.answered += 1;
        }
        Ok(used)
    }
}

/// A refusal, if this answer of WAIT names fewer replicas than were wanted.
fn too_few(answer: &[u8], wanted: Option<u8>) -> Option<Outcome> {
    let have: u8 = str::from_utf8(answer.strip_prefix(b":")?).ok()?.trim_end().parse().ok()?;
    let wanted = wanted.filter(|wanted| have < *wanted)?;
    Some(Outcome::Refused(format!(
        "only {have} of {wanted} replicas had a write after {WAIT_S} s; wait for fewer"
    )))
}

/// The answer at the start of `input` and its length in bytes, or `None` if it is not complete.
fn answer(input: &[u8]) -> Result<Option<(Outcome, usize)>, String> {
    let Some(end) = input.windows(2).position(|pair| pair == b"\r\n") else { return Ok(None) };
    let text = String::from_utf8_lossy(&input[1..end]);
    let head = end + 2;
    match input[0] {
        b'+' | b':' => Ok(Some((Outcome::Written, head))),
        b'-' => Ok(Some((Outcome::Refused(text.into_owned()), head))),
        b'*' => {
            let count: usize = text.parse().map_err(|_| format!("an array of length {text}"))?;
            let (mut first, mut whole) = (None, head);
            for _ in 0..count {
                if input.get(whole) == Some(&b'*') {
                    return Err("a nested answer, which these commands do not have".to_owned());
                }
                let Some((outcome, length)) = answer(&input[whole..])? else { return Ok(None) };
                first.get_or_insert(outcome);
                whole += length;
            }
            Ok(Some((first.unwrap_or(Outcome::Absent), whole)))
        }
        b'$' if text == "-1" => Ok(Some((Outcome::Absent, head))),
        b'$' => {
            let length: usize = text.parse().map_err(|_| format!("a bulk string of length {text}"))?;
            let whole = head + length + 2;
            if input.len() < whole {
                return Ok(None);
            }
            Ok(Some((Outcome::Value(input[head..head + length].to_vec()), whole)))
        }
        _ => Err(format!("an answer that these commands do not have: {}{text}", char::from(input[0]))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_with_too_few_copies_is_refused_in_words() {
        let (mut session, mut answers) = (Session::new(None, None).waiting_for(Some(9)), Vec::new());
        session.set(b"a", b"1", &mut Vec::new());
        assert_eq!(session.read(b"+OK\r\n:2\r\n", &mut answers), Ok(9));
        let words = "only 2 of 9 replicas had a write after 10 s; wait for fewer";
        assert_eq!(answers, [(0, Outcome::Refused(words.into()))]);
    }

    #[test]
    fn a_write_counts_when_its_wait_is_answered_and_a_range_when_it_is_whole() {
        let (mut session, mut answers) = (Session::new(None, None).waiting_for(Some(1)), Vec::new());
        session.set(b"a", b"1", &mut Vec::new());
        session.set(b"b", b"2", &mut Vec::new());
        session.get_all(&[b"a".to_vec(), b"b".to_vec()], &mut Vec::new());
        assert_eq!((session.read(b"+OK\r\n", &mut answers), answers.len()), (Ok(5), 0));
        assert_eq!(session.read(b":1\r\n-OOM\r\n:1\r\n*2\r\n$1\r\n1\r\n", &mut answers), Ok(14));
        assert_eq!(session.read(b"*2\r\n$1\r\n1\r\n$-1\r\n", &mut answers), Ok(16));
        assert_eq!(
            answers,
            [(0, Outcome::Written), (1, Outcome::Refused("OOM".into())), (2, Outcome::Value(b"1".to_vec()))]
        );
    }
}
