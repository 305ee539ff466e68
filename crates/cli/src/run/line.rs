//! Parses one line of a request file. `LEVEL, 1, KEY ::: VALUE` sets, `LEVEL, 2, KEY` gets, `LEVEL,
//! 3, KEY` deletes, and `sleep TIME` waits. Spaces around `,` and `:::` are ignored, and names may
//! replace the numbers.
//!
//! The format comes from an older program with four consistency levels, whose files run unchanged.

use console::terminal::values::seconds;
use quartet_client::Level;
use std::time::Duration;

/// A parsed line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Line {
    Request(Request),
    /// The client waits this long before its next line.
    Sleep(Duration),
}

/// An operation on a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Request {
    pub(crate) level: Level,
    pub(crate) key: String,
    pub(crate) action: Action,
}

/// The kind of operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Set(String),
    Get,
    Delete,
}

impl Request {
    /// The name of the operation.
    pub(crate) fn op(&self) -> &'static str {
        match self.action {
            Action::Set(_) => "set",
            Action::Get => "get",
            Action::Delete => "delete",
        }
    }

    /// The value that the operation writes.
    pub(crate) fn value(&self) -> Option<&str> {
        match &self.action {
            Action::Set(value) => Some(value),
            Action::Get | Action::Delete => None,
        }
    }
}

/// Whether a command-line argument may be a request rather than a file name.
pub(super) fn is_line(word: &str) -> bool {
    word.contains(',') || sleep(word).is_some()
}

/// Parses a line. Returns `None` for a blank line.
pub(crate) fn parse(line: &str) -> Result<Option<Line>, String> {
    if line.trim().is_empty() {
        return Ok(None);
    }
    if let Some(time) = sleep(line) {
        return seconds(time).map(Line::Sleep).map(Some);
    }
    let mut fields = line.splitn(3, ',').map(str::trim);
    let level = fields.next().unwrap_or_default();
    let op = fields.next();
    let rest = fields.next();
    let level = level_of(level)?;
    let op = op.ok_or("the operation is missing; use LEVEL, 1, KEY ::: VALUE or LEVEL, 2, KEY")?;
    let rest = rest.filter(|rest| !rest.is_empty());
    let (key, value) = match rest.and_then(|rest| rest.split_once(":::")) {
        Some((key, value)) => (key.trim_end(), Some(value.trim_start())),
        None => (rest.unwrap_or_default(), None),
    };
    let action = match (op, value) {
        ("1" | "set" | "put", Some(value)) => Action::Set(value.to_owned()),
        ("2" | "get", None) => Action::Get,
        ("3" | "delete" | "del", None) => Action::Delete,
        _ if key.is_empty() && is_op(op) => return Err("the key is missing".to_owned()),
        ("1" | "set" | "put", None) => {
            return Err("the value is missing; use LEVEL, 1, KEY ::: VALUE".to_owned());
        }
        ("2" | "get", Some(_)) => return Err("a get takes no value; use LEVEL, 2, KEY".to_owned()),
        ("3" | "delete" | "del", Some(_)) => {
            return Err("a delete takes no value; use LEVEL, 3, KEY".to_owned());
        }
        _ => return Err(format!("invalid operation '{op}'; use 1 (set), 2 (get) or 3 (delete)")),
    };
    match key {
        "" => Err("the key is missing".to_owned()),
        key => Ok(Some(Line::Request(Request { level, key: key.to_owned(), action }))),
    }
}

fn is_op(op: &str) -> bool {
    matches!(op, "1" | "2" | "3" | "set" | "put" | "get" | "delete" | "del")
}

/// The duration after `sleep`, which may be in its own cell.
fn sleep(line: &str) -> Option<&str> {
    let separators = |letter: char| letter == ',' || letter.is_whitespace();
    let rest = line.trim().strip_prefix("sleep")?;
    (rest.is_empty() || rest.starts_with(separators)).then(|| rest.trim_matches(separators))
}

fn level_of(field: &str) -> Result<Level, String> {
    match field {
        "1" | "linearizable" => Ok(Level::Linearizable),
        "2" | "sequential" => Ok(Level::Sequential),
        "3" | "causal" => Ok(Level::Causal),
        "4" | "eventual" => Ok(Level::Eventual),
        _ => Err(format!(
            "invalid level '{field}'; use 1 (linearizable), 2 (sequential), 3 (causal) or 4 (eventual)"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn asks(level: Level, key: &str, action: Action) -> Result<Option<Line>, String> {
        Ok(Some(Line::Request(Request { level, key: key.to_owned(), action })))
    }

    fn sets(level: Level, key: &str, value: &str) -> Result<Option<Line>, String> {
        asks(level, key, Action::Set(value.to_owned()))
    }

    #[test]
    fn a_line_sets_gets_or_deletes_at_one_of_four_levels() {
        assert_eq!(parse("1, 1, key ::: value"), sets(Level::Linearizable, "key", "value"));
        assert_eq!(parse("2, 1, a ::: b"), sets(Level::Sequential, "a", "b"));
        assert_eq!(parse("3, 2, key"), asks(Level::Causal, "key", Action::Get));
        assert_eq!(parse("4, 2, key"), asks(Level::Eventual, "key", Action::Get));
        assert_eq!(parse("1, 3, key"), asks(Level::Linearizable, "key", Action::Delete));
        assert_eq!(parse("causal, set, a ::: b"), sets(Level::Causal, "a", "b"));
        assert_eq!(parse("eventual, delete, a"), asks(Level::Eventual, "a", Action::Delete));
    }

    #[test]
    fn a_line_may_wait() {
        for (line, ms) in
            [("sleep 2", 2_000), ("  sleep 500ms ", 500), ("sleep, 2", 2_000), ("sleep 1,,", 1_000)]
        {
            assert_eq!(parse(line), Ok(Some(Line::Sleep(Duration::from_millis(ms)))), "{line:?}");
            assert!(is_line(line));
        }
        assert!(parse("sleep").unwrap_err().contains("10s"));
        assert!(!is_line("sleepers.txt"));
    }

    #[test]
    fn spaces_around_separators_are_ignored() {
        for line in ["1,1,key:::value", "  1 ,1 ,  key:::  value  ", "\t1,\t1,\tkey\t:::\tvalue\r"] {
            assert_eq!(parse(line), sets(Level::Linearizable, "key", "value"), "{line:?}");
        }
        assert_eq!(parse("   \r"), Ok(None));
    }

    #[test]
    fn keys_and_values_may_contain_separators() {
        assert_eq!(parse("1, 1, a, b ::: c, d ::: e"), sets(Level::Linearizable, "a, b", "c, d ::: e"));
        assert_eq!(parse("1, 1, k :::"), sets(Level::Linearizable, "k", ""));
        assert_eq!(
            parse("1, 2, two words: one key"),
            asks(Level::Linearizable, "two words: one key", Action::Get)
        );
    }

    #[test]
    fn malformed_lines_are_reported() {
        for (line, why) in [
            ("5, 1, k ::: v", "invalid level '5'"),
            ("strong, 1, k ::: v", "invalid level 'strong'"),
            (", 1, k", "invalid level ''"),
            ("1", "the operation is missing"),
            ("1, 4, k", "invalid operation '4'"),
            ("1, 1", "the key is missing"),
            ("1, 2,  ", "the key is missing"),
            ("1, 1, ::: v", "the key is missing"),
            ("1, 1, k", "the value is missing"),
            ("1, 1, k :: v", "the value is missing"),
            ("1, 2, k ::: v", "a get takes no value"),
            ("1, 3, k ::: v", "a delete takes no value"),
        ] {
            let error = parse(line).expect_err(line);
            assert!(error.contains(why), "{line}: {error}");
        }
    }
}
