//! The ACL categories of commands, such as `@read` and `@dangerous`. They equal those of Redis.
//!
//! A row's flags imply some categories. The others come from its group, or from `Row::acl`. The
//! groups `server` and `quartet` have no default, so the build fails if such a row names none.

use super::Row;
use serde::{Deserialize, Serialize};

/// A set of categories.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Categories(u32);

/// The names in the order of their bits, which are part of the peer protocol.
const NAMES: [&str; 22] = [
    "@keyspace",
    "@read",
    "@write",
    "@set",
    "@sortedset",
    "@list",
    "@hash",
    "@string",
    "@bitmap",
    "@hyperloglog",
    "@geo",
    "@stream",
    "@pubsub",
    "@admin",
    "@fast",
    "@slow",
    "@blocking",
    "@dangerous",
    "@connection",
    "@transaction",
    "@scripting",
    "@json",
];

/// The categories of a group's commands, unless a row names its own.
const OF_GROUP: [(&str, Categories); 16] = [
    ("bitmap", Categories::of(&["@bitmap"])),
    ("cluster", Categories::of(&[])),
    ("connection", Categories::of(&["@connection"])),
    ("generic", Categories::of(&["@keyspace"])),
    ("geo", Categories::of(&["@geo"])),
    ("hash", Categories::of(&["@hash"])),
    ("hyperloglog", Categories::of(&["@hyperloglog"])),
    ("json", Categories::of(&["@json"])),
    ("list", Categories::of(&["@list"])),
    ("pubsub", Categories::of(&[])),
    ("scripting", Categories::SCRIPTING),
    ("set", Categories::of(&["@set"])),
    ("sorted-set", Categories::of(&["@sortedset"])),
    ("stream", Categories::of(&["@stream"])),
    ("string", Categories::of(&["@string"])),
    ("transactions", Categories::of(&["@transaction"])),
];

/// The categories that a flag implies.
const OF_FLAG: [(&str, Categories); 5] = [
    ("admin", Categories::of(&["@admin", "@dangerous"])),
    ("blocking", Categories::of(&["@blocking"])),
    ("fast", Categories::of(&["@fast"])),
    ("pubsub", Categories::of(&["@pubsub"])),
    ("write", Categories::of(&["@write"])),
];

impl Categories {
    /// `@admin`
    pub const ADMIN: Categories = Categories::of(&["@admin"]);
    /// `@read`
    pub const READ: Categories = Categories::of(&["@read"]);
    /// `@scripting`
    pub const SCRIPTING: Categories = Categories::of(&["@scripting"]);
    /// The commands that access data.
    pub const DATA: Categories = Categories::of(&["@keyspace", "@read", "@write"]);

    pub(super) const fn of(mut names: &[&str]) -> Categories {
        let mut bits = 0;
        while let [name, rest @ ..] = names {
            bits |= 1 << position(&NAMES, name).expect("unknown ACL category");
            names = rest;
        }
        Categories(bits)
    }

    /// The category with this name, which has no `@`. Ignores case.
    pub fn named(name: &[u8]) -> Option<Categories> {
        let at = NAMES.iter().position(|known| known.as_bytes()[1..].eq_ignore_ascii_case(name))?;
        Some(Categories(1 << at))
    }

    /// All categories.
    pub fn all() -> Categories {
        Categories((1 << NAMES.len()) - 1)
    }

    /// Whether the two sets have a category in common.
    pub const fn intersects(self, other: Categories) -> bool {
        self.0 & other.0 != 0
    }

    /// The names, each with its `@`.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        NAMES.into_iter().enumerate().filter(move |(at, _)| self.0 >> at & 1 == 1).map(|(_, name)| name)
    }
}

impl Row {
    /// Its ACL categories.
    #[inline]
    pub fn categories(&self) -> Categories {
        self.categories.unwrap_or_default()
    }

    /// Completes the categories from the group and the flags.
    pub(super) const fn categorized(self) -> Row {
        let is_container = self.arity == -2 && self.flags.is_empty();
        let mut bits = match (self.categories, default_of(self.group)) {
            (Some(categories), _) => categories.0,
            _ if is_container => 0,
            (None, Some(categories)) => categories.0,
            (None, None) if position(self.flags, "admin").is_some() => 0,
            (None, None) => panic!("a row of this group needs `.acl(…)`"),
        };
        let mut at = 0;
        while at < OF_FLAG.len() {
            if position(self.flags, OF_FLAG[at].0).is_some() {
                bits |= OF_FLAG[at].1.0;
            }
            at += 1;
        }
        if position(self.flags, "readonly").is_some() && bits & Categories::SCRIPTING.0 == 0 {
            bits |= Categories::READ.0;
        }
        if position(self.flags, "fast").is_none() {
            bits |= const { Categories::of(&["@slow"]).0 };
        }
        Row { categories: Some(Categories(bits)), ..self }
    }
}

const fn default_of(group: &str) -> Option<Categories> {
    let mut at = 0;
    while at < OF_GROUP.len() {
        if is_same(OF_GROUP[at].0.as_bytes(), group.as_bytes()) {
            return Some(OF_GROUP[at].1);
        }
        at += 1;
    }
    None
}

pub(super) const fn position(words: &[&str], word: &str) -> Option<usize> {
    let mut at = 0;
    while at < words.len() {
        if is_same(words[at].as_bytes(), word.as_bytes()) {
            return Some(at);
        }
        at += 1;
    }
    None
}

const fn is_same(word: &[u8], other: &[u8]) -> bool {
    match (word, other) {
        ([], []) => true,
        ([byte, word @ ..], [other_byte, other @ ..]) => *byte == *other_byte && is_same(word, other),
        _ => false,
    }
}
