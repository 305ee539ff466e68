//! The classes of keyspace notifications (`notify-keyspace-events`), with Redis's flag letters.

use std::fmt;

/// The name of the cluster's setting.
pub const SETTING: &str = "notify-keyspace-events";

/// A set of event classes, and the channels on which they are published.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyEvents(u16);

/// The letters in the order in which Redis shows them.
const LETTERS: [(char, KeyEvents); 13] = [
    ('g', KeyEvents::GENERIC),
    ('$', KeyEvents::STRING),
    ('l', KeyEvents::LIST),
    ('s', KeyEvents::SET),
    ('h', KeyEvents::HASH),
    ('z', KeyEvents::SORTED_SET),
    ('x', KeyEvents::EXPIRED),
    ('e', KeyEvents::EVICTED),
    ('t', KeyEvents::STREAM),
    ('d', KeyEvents::MODULE),
    ('n', KeyEvents::NEW),
    ('K', KeyEvents::BY_KEY),
    ('E', KeyEvents::BY_EVENT),
];

impl KeyEvents {
    /// No events.
    pub const NONE: KeyEvents = KeyEvents(0);
    /// Events of keys of any type: `del`, `expire`, `rename_from` …
    pub const GENERIC: KeyEvents = KeyEvents(1);
    /// Writes to strings.
    pub const STRING: KeyEvents = KeyEvents(1 << 1);
    /// Writes to lists.
    pub const LIST: KeyEvents = KeyEvents(1 << 2);
    /// Writes to sets.
    pub const SET: KeyEvents = KeyEvents(1 << 3);
    /// Writes to hashes.
    pub const HASH: KeyEvents = KeyEvents(1 << 4);
    /// Writes to sorted sets.
    pub const SORTED_SET: KeyEvents = KeyEvents(1 << 5);
    /// Keys that have expired.
    pub const EXPIRED: KeyEvents = KeyEvents(1 << 6);
    /// Evicted keys. Quartet never evicts.
    pub const EVICTED: KeyEvents = KeyEvents(1 << 7);
    /// Writes to streams.
    pub const STREAM: KeyEvents = KeyEvents(1 << 8);
    /// Writes to JSON documents, which are module events in Redis.
    pub const MODULE: KeyEvents = KeyEvents(1 << 9);
    /// Newly created keys.
    pub const NEW: KeyEvents = KeyEvents(1 << 10);
    /// Events are published on `__keyspace@DATABASE__:KEY`.
    pub const BY_KEY: KeyEvents = KeyEvents(1 << 11);
    /// Events are published on `__keyevent@DATABASE__:EVENT`.
    pub const BY_EVENT: KeyEvents = KeyEvents(1 << 12);
    /// The classes of the alias `A`.
    const ALL: KeyEvents = KeyEvents((1 << 10) - 1);

    /// Parses flag letters. `None` if a letter is unknown.
    pub fn parse(letters: &[u8]) -> Option<KeyEvents> {
        letters.iter().try_fold(KeyEvents::NONE, |all, letter| {
            let named = match letter {
                b'A' => KeyEvents::ALL,
                _ => LETTERS.iter().find(|(known, _)| *known == char::from(*letter))?.1,
            };
            Some(KeyEvents(all.0 | named.0))
        })
    }

    /// Whether this set contains all of `others`.
    pub fn contains(self, others: KeyEvents) -> bool {
        self.0 & others.0 == others.0
    }

    /// Whether at least one notification channel is enabled.
    pub fn is_enabled(self) -> bool {
        self.contains(KeyEvents::BY_KEY) || self.contains(KeyEvents::BY_EVENT)
    }
}

impl fmt::Display for KeyEvents {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let has_all = self.contains(KeyEvents::ALL);
        if has_all {
            write!(formatter, "A")?;
        }
        let named = LETTERS
            .iter()
            .filter(|(_, one)| self.contains(*one) && !(has_all && KeyEvents::ALL.contains(*one)));
        named.into_iter().try_for_each(|(letter, _)| write!(formatter, "{letter}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn letters_are_shown_in_the_order_of_redis() {
        for (given, shown) in [
            ("", ""),
            ("gKE", "gKE"),
            ("EKx", "xKE"),
            ("KA", "AK"),
            ("KEA", "AKE"),
            ("nAE", "AnE"),
            ("g$lshzxetdK", "AK"),
        ] {
            assert_eq!(
                KeyEvents::parse(given.as_bytes()).map(|kinds| kinds.to_string()).as_deref(),
                Some(shown)
            );
        }
        assert_eq!(KeyEvents::parse(b"KEq"), None);
    }

    #[test]
    fn notifications_are_disabled_without_a_channel() {
        assert!(!KeyEvents::parse(b"A").expect("a letter").is_enabled());
        assert!(KeyEvents::parse(b"Ex").expect("letters").is_enabled());
    }
}
