//! Errors in ACL rules, and the form in which a rule may be shown.

use crate::values::printable::escape;
use std::fmt;

pub(super) const SYNTAX: &str = "Syntax error";
pub(super) const UNMATCHED: &str = "Unmatched parenthesis in acl selector";
const REDACTED: &str = "(redacted)";
/// The rules that are a fixed word.
const KEYWORDS: [&str; 18] = [
    "allchannels",
    "allcommands",
    "alldbs",
    "allkeys",
    "clearselectors",
    "nocommands",
    "nopass",
    "nosanitize-payload",
    "off",
    "on",
    "reset",
    "resetchannels",
    "resetdbs",
    "resetkeys",
    "resetlevel",
    "resetpass",
    "sanitize-payload",
    "skip-sanitize-payload",
];

/// An invalid rule. The user is unchanged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RuleError {
    /// The rule, without a password or hash.
    pub rule: String,
    /// What is wrong with it.
    pub why: String,
}

impl RuleError {
    pub(super) fn new(rule: &[u8], why: impl Into<String>) -> RuleError {
        const MAX_SHOWN_CHARS: usize = 128;
        let shown = hide_words(rule, |word| !word.starts_with(['>', '<', '#', '!']));
        RuleError { rule: shown.chars().take(MAX_SHOWN_CHARS).collect(), why: why.into() }
    }
}

impl fmt::Display for RuleError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.why == UNMATCHED {
            return write!(f, "{UNMATCHED} starting at '{}'.", self.rule);
        }
        write!(f, "Error in ACL SETUSER modifier '{}': {}", self.rule, self.why)
    }
}

impl std::error::Error for RuleError {}

/// A rule for a log. Unknown words are hidden too, because they may be a password without its `>`.
pub fn redact(rule: &[u8]) -> String {
    hide_words(rule, |word| {
        let word = word.trim_end_matches(')').to_ascii_lowercase();
        word.is_empty()
            || KEYWORDS.contains(&word.as_str())
            || ["+", "-", "~", "%", "&", "db=", "level="].iter().any(|start| word.starts_with(start))
    })
}

/// Hides everything from the first word that is not safe on, because a password may have spaces.
fn hide_words(rule: &[u8], is_safe: impl Fn(&str) -> bool) -> String {
    let text = String::from_utf8_lossy(rule);
    let mut shown: Vec<&str> = Vec::new();
    for word in text.split(|letter: char| letter.is_whitespace() || letter.is_control()) {
        if !is_safe(word.trim_start_matches('(')) {
            shown.push(REDACTED);
            break;
        }
        shown.push(word);
    }
    escape(&shown.join(" ")).into_owned()
}
