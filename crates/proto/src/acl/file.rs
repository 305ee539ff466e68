//! The ACL file of Redis: a line `user NAME rule…` for each user. Empty lines and lines that start
//! with `#` are skipped.

use super::{User, check_name, redact};
use crate::limits::{MAX_ACL_FILE_BYTES, MAX_USERS};
use std::collections::BTreeMap;
use std::fmt;

/// Why a file is invalid. It contains no password.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileError {
    /// The number of the line, from 1. `None` if the whole file is meant.
    pub line: Option<usize>,
    /// What is wrong.
    pub why: String,
}

impl fmt::Display for FileError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            Some(line) => write!(f, "line {line}: {}", self.why),
            None => f.write_str(&self.why),
        }
    }
}

impl std::error::Error for FileError {}

/// The users in a file, by name.
///
/// # Errors
/// The first invalid line. A file without users is invalid, because it would delete all of them.
pub fn parse(text: &[u8]) -> Result<BTreeMap<String, User>, FileError> {
    if text.len() > MAX_ACL_FILE_BYTES {
        return Err(FileError { line: None, why: format!("it is longer than {MAX_ACL_FILE_BYTES} bytes") });
    }
    let mut users = BTreeMap::new();
    let end_of_line = if text.contains(&b'\n') { b'\n' } else { b'\r' };
    for (line, number) in text.split(|byte| *byte == end_of_line).zip(1..) {
        let invalid = |why: String| FileError { line: Some(number), why };
        let words: Vec<&[u8]> = line.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty()).collect();
        let (name, rules) = match &words[..] {
            [] | [[b'#', ..], ..] => continue,
            [b"user", name, rules @ ..] => (check_name(name).map_err(invalid)?, rules),
            _ => return Err(invalid("expected `user NAME` and the user's rules".to_owned())),
        };
        // A password hash also starts with `#`.
        let is_hash = |rest: &[u8]| rest.len() >= 16 && rest.iter().take(16).all(u8::is_ascii_hexdigit);
        if rules.iter().any(|rule| rule.strip_prefix(b"#").is_some_and(|rest| !is_hash(rest))) {
            return Err(invalid(
                "`#` must begin a password hash; put a comment on a line of its own".to_owned(),
            ));
        }
        let user = User::new(name).with_rules(rules).map_err(|error| {
            invalid(format!("invalid rule '{}': {}", redact(error.rule.as_bytes()), error.why))
        })?;
        if users.insert(name.to_owned(), user).is_some() {
            return Err(invalid(format!("user {name} is defined twice")));
        }
        if users.len() > MAX_USERS {
            return Err(invalid(format!("a cluster has at most {MAX_USERS} users")));
        }
    }
    if users.is_empty() {
        return Err(FileError { line: None, why: "it defines no user".to_owned() });
    }
    Ok(users)
}
