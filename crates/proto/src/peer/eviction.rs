//! Eviction: its settings, and the messages that nodes exchange for it.
//!
//! The settings are stored in the cluster metadata, under the names that `CONFIG` uses.

use crate::hlc::Timestamp;
use crate::limits::{MAX_EVICTION_PREFIXES, MAX_SETTING_VALUE_BYTES};
use crate::values::database::{self, Database};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The memory limit of every node, in bytes.
pub const MAXMEMORY: &str = "maxmemory";
/// The eviction policy.
pub const POLICY: &str = "maxmemory-policy";
/// The prefixes of the keys that may be evicted.
pub const PREFIXES: &str = "maxmemory-prefixes";
/// The databases whose keys may be evicted.
pub const DATABASES: &str = "maxmemory-databases";
/// The default policy.
pub const NO_EVICTION: &str = "noeviction";

/// Which keys are evicted first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// The least recently used.
    Lru,
    /// The least frequently used.
    Lfu,
    /// Any.
    Random,
    /// Those that expire first.
    Ttl,
}

/// A policy other than `noeviction`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Policy {
    /// Its name in Redis.
    pub name: &'static str,
    /// Which keys it evicts first.
    pub order: Order,
    /// Whether it evicts only keys with an expiry.
    pub is_volatile: bool,
}

/// All policies that evict.
pub const POLICIES: [Policy; 7] = [
    Policy { name: "volatile-lru", order: Order::Lru, is_volatile: true },
    Policy { name: "volatile-lfu", order: Order::Lfu, is_volatile: true },
    Policy { name: "volatile-random", order: Order::Random, is_volatile: true },
    Policy { name: "volatile-ttl", order: Order::Ttl, is_volatile: true },
    Policy { name: "allkeys-lru", order: Order::Lru, is_volatile: false },
    Policy { name: "allkeys-lfu", order: Order::Lfu, is_volatile: false },
    Policy { name: "allkeys-random", order: Order::Random, is_volatile: false },
];

/// The cluster's eviction settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EvictionSettings {
    /// `maxmemory`; `None` if it is 0.
    pub limit_bytes: Option<u64>,
    /// `None` for `noeviction`.
    pub policy: Option<Policy>,
    prefixes: Vec<String>,
    databases: Vec<Database>,
}

impl EvictionSettings {
    /// Reads the stored settings. If one is invalid, nothing is evicted.
    pub fn of(stored: &BTreeMap<String, String>) -> EvictionSettings {
        let value = |name: &str| stored.get(name).map_or("", String::as_str);
        let databases = parse_databases(value(DATABASES));
        EvictionSettings {
            limit_bytes: parse_bytes(value(MAXMEMORY)).filter(|bytes| *bytes > 0),
            policy: POLICIES.into_iter().find(|policy| policy.name == value(POLICY) && databases.is_some()),
            prefixes: value(PREFIXES).split_ascii_whitespace().map(str::to_owned).collect(),
            databases: databases.unwrap_or_default(),
        }
    }

    /// Whether the key with this stored name may be evicted.
    pub fn allows(&self, key: &[u8], has_expiry: bool) -> bool {
        let (database, name) = (Database::of(key), database::plain(key));
        self.policy.is_some_and(|policy| has_expiry || !policy.is_volatile)
            && database != Database::SCRIPTS
            && (self.prefixes.is_empty() && self.databases.is_empty()
                || self.databases.contains(&database)
                || self.prefixes.iter().any(|prefix| name.starts_with(prefix.as_bytes())))
    }

    /// The databases with keys that may be evicted; `None` stands for all.
    pub fn only_databases(&self) -> Option<&[Database]> {
        (self.prefixes.is_empty() && !self.databases.is_empty()).then_some(&self.databases)
    }
}

/// The form in which a setting's value is stored. It is empty for the default.
///
/// # Errors
/// The value is invalid.
pub fn stored_form(name: &str, value: &[u8]) -> Result<String, String> {
    let value = str::from_utf8(value).ok().filter(|text| text.len() <= MAX_SETTING_VALUE_BYTES);
    let value =
        value.ok_or_else(|| format!("argument must be UTF-8 of at most {MAX_SETTING_VALUE_BYTES} bytes"))?;
    let words: Vec<&str> = value.split_ascii_whitespace().collect();
    match name {
        MAXMEMORY => match parse_bytes(value).ok_or("argument must be a memory value")? {
            0 => Ok(String::new()),
            bytes => Ok(bytes.to_string()),
        },
        POLICY if value.eq_ignore_ascii_case(NO_EVICTION) => Ok(String::new()),
        POLICY => {
            let names = POLICIES.map(|policy| policy.name);
            names.into_iter().find(|name| name.eq_ignore_ascii_case(value)).map(str::to_owned).ok_or_else(
                || format!("argument(s) must be one of the following: {}, {NO_EVICTION}", names.join(", ")),
            )
        }
        DATABASES if parse_databases(value).is_none() => {
            Err("argument must be numbers from 0 to 15, separated by spaces".to_owned())
        }
        PREFIXES if words.len() > MAX_EVICTION_PREFIXES => {
            Err(format!("argument must have at most {MAX_EVICTION_PREFIXES} prefixes"))
        }
        PREFIXES if words.iter().any(|prefix| prefix.contains(['*', ','])) => {
            Err("argument must be prefixes separated by spaces, without '*' or ','".to_owned())
        }
        _ => Ok(words.join(" ")),
    }
}

/// A size with one of Redis's units: `k` is 1,000 bytes and `kb` is 1,024.
pub fn parse_bytes(text: &str) -> Option<u64> {
    let (digits, unit) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
    let factor: u64 = match unit.to_ascii_lowercase().as_str() {
        "" | "b" => 1,
        "k" => 1_000,
        "m" => 1_000_000,
        "g" => 1_000_000_000,
        "kb" => 1 << 10,
        "mb" => 1 << 20,
        "gb" => 1 << 30,
        _ => return None,
    };
    factor.checked_mul(digits.parse().ok()?).filter(|bytes| i64::try_from(*bytes).is_ok())
}

fn parse_databases(text: &str) -> Option<Vec<Database>> {
    text.split_ascii_whitespace().map(|number| Database::selected(number.parse().ok()?)).collect()
}

/// Keys of one shard that a node has chosen for eviction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Victims {
    /// Each key is removed only if it still has this version.
    pub keys: Vec<(Bytes, Timestamp)>,
    /// If set, the shard drops its oldest key histories while they need more memory than this.
    pub max_history_bytes: Option<u64>,
}

impl Victims {
    /// The approximate size of the encoding.
    pub fn weight_bytes(&self) -> usize {
        32 + self.keys.iter().map(|(key, _)| key.len() + 12).sum::<usize>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_normalized_or_rejected() {
        for (name, value, stored) in [
            (MAXMEMORY, "2MB", Some("2097152")),
            (MAXMEMORY, "2m", Some("2000000")),
            (MAXMEMORY, "0", Some("")),
            (MAXMEMORY, "-1", None),
            (MAXMEMORY, "1.5gb", None),
            (MAXMEMORY, "18446744073709551615", None),
            (POLICY, "AllKeys-LRU", Some("allkeys-lru")),
            (POLICY, "noeviction", Some("")),
            (POLICY, "allkeys-ttl", None),
            (DATABASES, " 2  3", Some("2 3")),
            (DATABASES, "16", None),
            (PREFIXES, "cache: page:", Some("cache: page:")),
            (PREFIXES, "cache:*", None),
        ] {
            assert_eq!(stored_form(name, value.as_bytes()).ok().as_deref(), stored, "{name} {value}");
        }
    }

    #[test]
    fn only_the_listed_prefixes_and_databases_are_evicted() {
        let second = Database::selected(2).unwrap();
        let keys = [
            (Database::MAIN, "c:1"),
            (Database::MAIN, "k"),
            (second, "c:1"),
            (second, "k"),
            (Database::SCRIPTS, "c:1"),
        ];
        for (values, allowed) in [
            (["", "c:", "2"], [false; 5]),
            (["volatile-lru", "", ""], [false; 5]),
            (["allkeys-lru", "", "corrupt"], [false; 5]),
            (["allkeys-lru", "", ""], [true, true, true, true, false]),
            (["allkeys-lru", "c:", ""], [true, false, true, false, false]),
            (["allkeys-lru", "", "2"], [false, false, true, true, false]),
            (["allkeys-lru", "c:", "2"], [true, false, true, true, false]),
        ] {
            let names = [POLICY, PREFIXES, DATABASES].map(str::to_owned);
            let settings = EvictionSettings::of(&names.into_iter().zip(values.map(str::to_owned)).collect());
            let found =
                keys.map(|(database, key)| settings.allows(&database.stored(&Bytes::from(key)), false));
            assert_eq!(found, allowed, "{values:?}");
        }
    }
}
