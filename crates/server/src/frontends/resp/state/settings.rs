//! CONFIG GET and CONFIG SET, with the parameter names that Redis clients and tools use.
//!
//! * Most parameters are Redis tuning options that do not apply here. They can be set and keep
//!   their value until the node stops, but have no effect. Their initial values describe this node.
//! * Read-only parameters describe this node. Setting one to another value fails with a reason.
//! * `commands::cluster_settings` has those that apply to the whole cluster.
//! * `script-budget` is shared with the interpreters of all workers.
//! * For any other name, GET returns nothing and SET returns an error.

use crate::frontends::resp::commands::tracking::MAX_KEYS_SETTING;
use crate::security::users::log::MAX_LEN_SETTING;
use bytes::Bytes;
use proto::commands::number::parse_i64;
use proto::glob;
use proto::limits::{MAX_COMMAND_BYTES, MAX_SCRIPT_BUDGET, MAX_VALUE_BYTES, MIN_SCRIPT_BUDGET};
use proto::reply::Reply;
use scripts::BudgetSetting;
use std::collections::BTreeMap;
use std::time::Duration;

/// The writable parameters, with their initial values.
const WRITABLE: &[(&str, &str)] = &[
    (MAX_LEN_SETTING, "128"),
    ("active-expire-effort", "1"),
    ("activedefrag", "no"),
    ("activerehashing", "yes"),
    ("aof-use-rdb-preamble", "yes"),
    ("auto-aof-rewrite-min-size", "67108864"),
    ("auto-aof-rewrite-percentage", "100"),
    ("busy-reply-threshold", "5000"),
    ("client-output-buffer-limit", "normal 0 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60"),
    ("cluster-allow-reads-when-down", "no"),
    ("cluster-node-timeout", "15000"),
    ("cluster-require-full-coverage", "no"),
    ("dynamic-hz", "yes"),
    ("hash-max-listpack-entries", "512"),
    ("hash-max-listpack-value", "64"),
    ("hash-max-ziplist-entries", "512"),
    ("hash-max-ziplist-value", "64"),
    ("hll-sparse-max-bytes", "3000"),
    ("hz", "10"),
    ("latency-monitor-threshold", "0"),
    ("latency-tracking", "yes"),
    ("latency-tracking-info-percentiles", "50 99 99.9"),
    ("lazyfree-lazy-eviction", "no"),
    ("lazyfree-lazy-expire", "no"),
    ("lazyfree-lazy-server-del", "no"),
    ("lazyfree-lazy-user-del", "no"),
    ("lazyfree-lazy-user-flush", "no"),
    ("lfu-decay-time", "1"),
    ("lfu-log-factor", "10"),
    ("list-compress-depth", "0"),
    ("list-max-listpack-size", "-2"),
    ("list-max-ziplist-size", "-2"),
    ("loglevel", "notice"),
    ("lua-time-limit", "5000"),
    ("maxmemory-clients", "0"),
    ("maxmemory-eviction-tenacity", "10"),
    ("maxmemory-samples", "5"),
    ("min-replicas-max-lag", "10"),
    ("min-replicas-to-write", "0"),
    ("no-appendfsync-on-rewrite", "no"),
    ("rdb-key-save-delay", "0"),
    ("rdbcompression", "yes"),
    ("repl-backlog-size", "1048576"),
    ("repl-diskless-sync", "yes"),
    ("repl-diskless-sync-delay", "5"),
    ("repl-ping-replica-period", "10"),
    ("repl-timeout", "60"),
    ("sanitize-dump-payload", "yes"),
    ("save", ""),
    ("set-max-intset-entries", "512"),
    ("set-max-listpack-entries", "128"),
    ("set-max-listpack-value", "64"),
    ("slowlog-log-slower-than", "10000"),
    ("slowlog-max-len", "128"),
    ("stop-writes-on-bgsave-error", "yes"),
    ("stream-node-max-bytes", "4096"),
    ("stream-node-max-entries", "100"),
    ("tcp-keepalive", "300"),
    ("timeout", "0"),
    (MAX_KEYS_SETTING, "1000000"),
    ("zset-max-listpack-entries", "128"),
    ("zset-max-listpack-value", "64"),
    ("zset-max-ziplist-entries", "128"),
    ("zset-max-ziplist-value", "64"),
];
/// Durations that have an effect: after this many seconds, an idle client is probed
/// (`tcp-keepalive`) or closed (`timeout`).
const DURATIONS: [&str; 2] = ["tcp-keepalive", "timeout"];
/// Numbers that have an effect: the slow log's threshold (microseconds; -1 disables it) and length,
/// LATENCY's threshold (milliseconds; 0 disables it), the size of the tracking table (0 for the
/// node's maximum), and the length of `ACL LOG`.
const NUMBERS: [&str; 5] = [
    MAX_LEN_SETTING,
    "latency-monitor-threshold",
    "slowlog-log-slower-than",
    "slowlog-max-len",
    MAX_KEYS_SETTING,
];
const SCRIPT_BUDGET: &str = "script-budget";
const MAX_VALUE_SHOWN_BYTES: usize = 1024;

const STARTUP_ONLY: &str = "this parameter can be set only at startup (see quartet start --help)";
const ALWAYS_DURABLE: &str = "writes are always fsynced before they are acknowledged";

/// Read-only parameters that are the same on every node, with the reason why they cannot be set.
const FIXED: &[(&str, &str, &str)] = &[
    ("acl-pubsub-default", "resetchannels", "a new user has no channels; grant them with its rules"),
    ("appendfsync", "always", ALWAYS_DURABLE),
    ("appendonly", "yes", ALWAYS_DURABLE),
    ("cluster-enabled", "yes", "the mode depends on the port; start the node with --standalone-port"),
    ("databases", "16", "there are 16 databases, 0 to 15"),
];

/// The value of a read-only parameter, and why it cannot be set.
#[derive(Clone, Debug)]
struct ReadOnly {
    value: String,
    why: &'static str,
}

/// All settings of a node as CONFIG shows them.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    writable: BTreeMap<&'static str, String>,
    read_only: BTreeMap<&'static str, ReadOnly>,
    script_budget: BudgetSetting,
}

impl Settings {
    /// The initial settings.
    pub(crate) fn new(bind: String, port: u16, has_password: bool, max_clients: usize) -> Settings {
        let read_only = [
            ("bind", bind, STARTUP_ONLY),
            ("maxclients", max_clients.to_string(), STARTUP_ONLY),
            ("port", port.to_string(), STARTUP_ONLY),
            // Clients may see that there is a password, but not the password.
            (
                "requirepass",
                if has_password { "(set)" } else { "" }.to_owned(),
                "use ACL SETUSER default, or --requirepass-file at startup",
            ),
        ];
        let fixed = FIXED.iter().map(|(name, value, why)| (*name, (*value).to_owned(), *why));
        let limits =
            [("client-query-buffer-limit", MAX_COMMAND_BYTES), ("proto-max-bulk-len", MAX_VALUE_BYTES)];
        let limits = limits.map(|(name, bytes)| (name, bytes.to_string()));
        Settings {
            writable: WRITABLE
                .iter()
                .map(|(name, value)| (*name, (*value).to_owned()))
                .chain(limits)
                .collect(),
            read_only: read_only
                .into_iter()
                .chain(fixed)
                .map(|(name, value, why)| (name, ReadOnly { value, why }))
                .collect(),
            script_budget: BudgetSetting::default(),
        }
    }

    /// The work units of a script.
    pub(crate) fn script_budget(&self) -> &BudgetSetting {
        &self.script_budget
    }

    /// A parameter of `DURATIONS`. 0 means never.
    pub(crate) fn seconds(&self, name: &str) -> Duration {
        Duration::from_secs(self.writable[name].parse().unwrap_or(0)) // `set` accepts only numbers
    }

    /// A parameter of `NUMBERS`.
    pub(crate) fn number(&self, name: &str) -> i64 {
        self.writable[name].parse().unwrap_or(-1) // `set` accepts only numbers
    }

    /// Stores the current values of the cluster's settings, for CONFIG GET.
    pub(crate) fn show_cluster_settings(
        &mut self,
        settings: impl IntoIterator<Item = (&'static str, String)>,
    ) {
        self.writable.extend(settings);
    }

    /// One setting; empty if there is none of this name.
    pub(crate) fn value(&self, name: &str) -> &str {
        let fact = self.read_only.get(name).map(|fact| &fact.value);
        fact.or_else(|| self.writable.get(name)).map_or("", String::as_str)
    }

    /// CONFIG GET pattern…
    pub(crate) fn get(&self, patterns: &[Bytes]) -> Reply {
        let writable = self.writable.iter().map(|(name, value)| (*name, value));
        let read_only = self.read_only.iter().map(|(name, fact)| (*name, &fact.value));
        let budget = self.script_budget.get().to_string();
        let all: BTreeMap<&str, &String> =
            writable.chain(read_only).chain([(SCRIPT_BUDGET, &budget)]).collect();
        let wanted = |name: &str| {
            patterns.iter().any(|pattern| glob::matches(&pattern.to_ascii_lowercase(), name.as_bytes()))
        };
        Reply::Map(
            all.into_iter()
                .filter(|(name, _)| wanted(name))
                .map(|(name, value)| (Reply::bulk(name), Reply::bulk(value.clone())))
                .collect(),
        )
    }

    /// CONFIG SET name value…: all or nothing.
    pub(crate) fn set(&mut self, pairs: &[Bytes]) -> Reply {
        let (mut changes, mut budget) = (Vec::new(), None);
        if !pairs.len().is_multiple_of(2) {
            return Reply::error("ERR wrong number of arguments for 'config|set' command");
        }
        for pair in pairs.chunks(2) {
            let name = String::from_utf8_lossy(&pair[0]).to_ascii_lowercase();
            if name == SCRIPT_BUDGET {
                let units = parse_i64(&pair[1]).and_then(|units| u64::try_from(units).ok());
                budget = units.filter(|units| (MIN_SCRIPT_BUDGET..=MAX_SCRIPT_BUDGET).contains(units));
                if budget.is_none() {
                    return Reply::error(format!(
                        "ERR CONFIG SET failed (possibly related to argument '{name}') - argument must be between {MIN_SCRIPT_BUDGET} and {MAX_SCRIPT_BUDGET} inclusive"
                    ));
                }
                continue;
            }
            if let Some(ReadOnly { value, why }) = self.read_only.get(name.as_str()) {
                // Some tools set a value that already holds: that succeeds.
                if value.as_bytes().eq_ignore_ascii_case(&pair[1]) {
                    continue;
                }
                return Reply::error(format!(
                    "ERR CONFIG SET failed (possibly related to argument '{name}') - {why}"
                ));
            }
            let Some((known, _)) = self.writable.get_key_value(name.as_str()) else {
                let shown: String = name.chars().take(64).collect();
                return Reply::error(format!(
                    "ERR Unknown option or number of arguments for CONFIG SET - '{shown}'"
                ));
            };
            if DURATIONS.contains(known)
                && !parse_i64(&pair[1]).is_some_and(|n| (0..=i64::from(i32::MAX)).contains(&n))
            {
                return Reply::error(format!(
                    "ERR CONFIG SET failed (possibly related to argument '{name}') - argument must be a number of seconds, 0 for never"
                ));
            }
            if NUMBERS.contains(known) && parse_i64(&pair[1]).is_none_or(|n| n < -1) {
                return Reply::error(format!(
                    "ERR CONFIG SET failed (possibly related to argument '{name}') - argument must be a number, -1 for none"
                ));
            }
            let value = &pair[1][..pair[1].len().min(MAX_VALUE_SHOWN_BYTES)];
            changes.push((*known, String::from_utf8_lossy(value).into_owned()));
        }
        self.writable.extend(changes);
        if let Some(units) = budget {
            self.script_budget.set(units);
        }
        Reply::OK
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(words: &[&str]) -> Vec<Bytes> {
        words.iter().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()
    }

    #[test]
    fn only_writable_parameters_change() {
        let mut settings = Settings::new("127.0.0.1".into(), 7001, true, 10_000);
        assert_eq!(settings.set(&words(&["HZ", "50", "save", "900 1"])), Reply::OK);
        assert_eq!(settings.get(&words(&["hz"])), Reply::Map(vec![(Reply::bulk("hz"), Reply::bulk("50"))]));
        assert!(settings.set(&words(&["hz", "1", "port", "1"])).is_error());
        assert_eq!(settings.get(&words(&["h?"])), Reply::Map(vec![(Reply::bulk("hz"), Reply::bulk("50"))]));
        assert!(settings.set(&words(&["nonsense", "1"])).is_error());
        assert_eq!(settings.get(&words(&["nonsense*"])), Reply::Map(vec![]));
        assert_eq!(settings.set(&words(&["appendonly", "yes"])), Reply::OK);
        let shown = format!("{:?}", settings.get(&words(&["requirepass"])));
        assert!(shown.contains("(set)"));
    }

    #[test]
    fn durations_are_applied_and_must_be_numbers() {
        let mut settings = Settings::new("127.0.0.1".into(), 7001, false, 10_000);
        let seconds = |settings: &Settings| DURATIONS.map(|name| settings.seconds(name).as_secs());
        assert_eq!(seconds(&settings), [300, 0]);
        assert_eq!(settings.set(&words(&["timeout", "7", "tcp-keepalive", "0"])), Reply::OK);
        assert_eq!(seconds(&settings), [0, 7]);
        for bad in ["-1", "soon", "99999999999"] {
            assert!(settings.set(&words(&["timeout", bad])).is_error(), "{bad}");
        }
        assert_eq!(seconds(&settings), [0, 7]);
    }

    #[test]
    fn a_read_only_parameter_accepts_only_its_current_value() {
        let mut settings = Settings::new("127.0.0.1".into(), 7001, false, 10_000);
        for (name, value) in [("databases", "32"), ("appendfsync", "everysec"), ("maxclients", "1")] {
            let before = settings.value(name).to_owned();
            let reply = settings.set(&words(&["hz", "77", name, value]));
            assert!(reply.is_error(), "{name}");
            assert_eq!((settings.value(name), settings.value("hz")), (before.as_str(), "10"));
            assert_eq!(settings.set(&words(&[name, &before])), Reply::OK);
        }
    }

    /// The first release accepted each of these, and applications set them at startup.
    #[test]
    fn common_startup_parameters_are_writable_and_start_with_actual_values() {
        let mut settings = Settings::new("127.0.0.1".into(), 7001, false, 10_000);
        for (name, truth, value) in [
            ("client-query-buffer-limit", "33554432", "1073741824"),
            ("cluster-allow-reads-when-down", "no", "yes"),
            ("cluster-require-full-coverage", "no", "yes"),
            ("maxmemory-clients", "0", "1gb"),
            ("min-replicas-to-write", "0", "2"),
            ("proto-max-bulk-len", "8388608", "536870912"),
        ] {
            assert_eq!(settings.value(name), truth);
            assert_eq!(settings.set(&words(&[name, value])), Reply::OK, "{name}");
            assert_eq!(settings.value(name), value);
        }
    }

    #[test]
    fn each_name_is_there_once_and_in_lower_case() {
        assert!(WRITABLE.is_sorted_by(|a, b| a.0 < b.0) && FIXED.is_sorted_by(|a, b| a.0 < b.0));
        let settings = Settings::new(String::new(), 1, false, 10_000);
        assert!(settings.writable.keys().all(|name| !settings.read_only.contains_key(name)));
        assert!(
            settings
                .writable
                .keys()
                .chain(settings.read_only.keys())
                .all(|name| *name == name.to_lowercase())
        );
    }
}
