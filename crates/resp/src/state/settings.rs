//! CONFIG GET and CONFIG SET, with the parameter names that Redis clients and tools use.
//!
//! * Most parameters are Redis tuning options that do not apply here. They can be set and keep
//!   their value until the node stops, but have no effect. Their initial values describe this node.
//!   They accept the values that Redis accepts (`setting_values`).
//! * Read-only parameters describe this node. Setting one to another value fails with a reason.
//! * `commands::cluster_settings` has those that apply to the whole cluster.
//! * `script-budget` is shared with the interpreters of all workers.
//! * For any other name, GET returns nothing and SET returns an error.

use super::setting_values::Values::{
    self, Boolean, BufferLimits, Integer, Memory, MemoryOrPercentage, OneOf, Percentiles, SavePoints,
};
use crate::commands::tracking::MAX_KEYS_SETTING;
use crate::security::users::log::MAX_LEN_SETTING;
use bytes::Bytes;
use proto::limits::{MAX_LARGE_COMMAND_BYTES, MAX_LARGE_VALUE_BYTES, MAX_SCRIPT_BUDGET, MIN_SCRIPT_BUDGET};
use proto::values::glob;
use proto::values::reply::Reply;
use scripts::BudgetSetting;
use std::collections::BTreeMap;
use std::time::Duration;

/// The writable parameters, with their initial values and those that they accept.
const WRITABLE: &[(&str, &str, Values)] = &[
    (MAX_LEN_SETTING, "128", Integer(0, i64::MAX)),
    ("active-expire-effort", "1", Integer(1, 10)),
    ("activedefrag", "no", Boolean),
    ("activerehashing", "yes", Boolean),
    ("aof-use-rdb-preamble", "yes", Boolean),
    ("auto-aof-rewrite-min-size", "67108864", Memory(0)),
    ("auto-aof-rewrite-percentage", "100", Integer(0, INT_MAX)),
    ("busy-reply-threshold", "5000", Integer(0, i64::MAX)),
    (
        "client-output-buffer-limit",
        "normal 0 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60",
        BufferLimits,
    ),
    ("cluster-allow-reads-when-down", "no", Boolean),
    ("cluster-node-timeout", "15000", Integer(0, i64::MAX)),
    ("cluster-require-full-coverage", "no", Boolean),
    ("dynamic-hz", "yes", Boolean),
    ("hash-max-listpack-entries", "512", Integer(0, i64::MAX)),
    ("hash-max-listpack-value", "64", Memory(0)),
    ("hash-max-ziplist-entries", "512", Integer(0, i64::MAX)),
    ("hash-max-ziplist-value", "64", Memory(0)),
    ("hll-sparse-max-bytes", "3000", Memory(0)),
    ("hz", "10", Integer(0, INT_MAX)),
    ("latency-monitor-threshold", "0", Integer(0, i64::MAX)),
    ("latency-tracking", "yes", Boolean),
    ("latency-tracking-info-percentiles", "50 99 99.9", Percentiles),
    ("lazyfree-lazy-eviction", "no", Boolean),
    ("lazyfree-lazy-expire", "no", Boolean),
    ("lazyfree-lazy-server-del", "no", Boolean),
    ("lazyfree-lazy-user-del", "no", Boolean),
    ("lazyfree-lazy-user-flush", "no", Boolean),
    ("lfu-decay-time", "1", Integer(0, INT_MAX)),
    ("lfu-log-factor", "10", Integer(0, INT_MAX)),
    ("list-compress-depth", "0", Integer(0, INT_MAX)),
    ("list-max-listpack-size", "-2", Integer(INT_MIN, INT_MAX)),
    ("list-max-ziplist-size", "-2", Integer(INT_MIN, INT_MAX)),
    ("loglevel", "notice", OneOf(&["debug", "verbose", "notice", "warning", "nothing"])),
    ("lua-time-limit", "5000", Integer(0, i64::MAX)),
    ("maxmemory-clients", "0", MemoryOrPercentage),
    ("maxmemory-eviction-tenacity", "10", Integer(0, 100)),
    ("maxmemory-samples", "5", Integer(1, 64)),
    ("min-replicas-max-lag", "10", Integer(0, INT_MAX)),
    ("min-replicas-to-write", "0", Integer(0, INT_MAX)),
    ("no-appendfsync-on-rewrite", "no", Boolean),
    ("rdb-key-save-delay", "0", Integer(INT_MIN, INT_MAX)),
    ("rdbcompression", "yes", Boolean),
    ("repl-backlog-size", "1048576", Memory(1)),
    ("repl-diskless-sync", "yes", Boolean),
    ("repl-diskless-sync-delay", "5", Integer(0, INT_MAX)),
    ("repl-ping-replica-period", "10", Integer(1, INT_MAX)),
    ("repl-timeout", "60", Integer(1, INT_MAX)),
    ("sanitize-dump-payload", "yes", OneOf(&["no", "yes", "clients"])),
    ("save", "", SavePoints),
    ("set-max-intset-entries", "512", Integer(0, i64::MAX)),
    ("set-max-listpack-entries", "128", Integer(0, i64::MAX)),
    ("set-max-listpack-value", "64", Integer(0, i64::MAX)),
    ("slowlog-log-slower-than", "10000", Integer(-1, i64::MAX)),
    ("slowlog-max-len", "128", Integer(0, i64::MAX)),
    ("stop-writes-on-bgsave-error", "yes", Boolean),
    ("stream-node-max-bytes", "4096", Memory(0)),
    ("stream-node-max-entries", "100", Integer(0, i64::MAX)),
    ("tcp-keepalive", "300", Integer(0, INT_MAX)),
    ("timeout", "0", Integer(0, INT_MAX)),
    (MAX_KEYS_SETTING, "1000000", Integer(0, i64::MAX)),
    ("zset-max-listpack-entries", "128", Integer(0, i64::MAX)),
    ("zset-max-listpack-value", "64", Memory(0)),
    ("zset-max-ziplist-entries", "128", Integer(0, i64::MAX)),
    ("zset-max-ziplist-value", "64", Memory(0)),
];
/// The writable parameters whose initial values are limits of this node, in bytes.
const LIMITS: [(&str, usize, Values); 2] = [
    ("client-query-buffer-limit", MAX_LARGE_COMMAND_BYTES, Memory(1 << 20)),
    ("proto-max-bulk-len", MAX_LARGE_VALUE_BYTES, Memory(1 << 20)),
];
const INT_MIN: i64 = i32::MIN as i64;
const INT_MAX: i64 = i32::MAX as i64;
const SCRIPT_BUDGET: &str = "script-budget";
const MAX_PARAMETER_BYTES: usize = 1024;

/// Why a command that names a parameter twice is rejected.
pub(crate) const DUPLICATE: &str = "duplicate parameter";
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
        let limits = LIMITS.map(|(name, bytes, _)| (name, bytes.to_string()));
        Settings {
            writable: WRITABLE
                .iter()
                .map(|(name, value, _)| (*name, (*value).to_owned()))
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

    /// `tcp-keepalive` or `timeout`: after this time an idle client is probed or closed. 0 means
    /// never.
    pub(crate) fn seconds(&self, name: &str) -> Duration {
        Duration::from_secs(self.writable[name].parse().unwrap_or(0)) // `set` accepts only numbers
    }

    /// A parameter that is an integer.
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
        let mut unmatched: BTreeMap<&str, &String> =
            writable.chain(read_only).chain([(SCRIPT_BUDGET, &budget)]).collect();
        let mut wanted = BTreeMap::new();
        let longest = unmatched.keys().map(|name| name.len()).max().unwrap_or(0);
        for pattern in patterns {
            let matches = glob::matcher(&pattern.to_ascii_lowercase(), longest);
            wanted.extend(unmatched.extract_if(.., |name, _| matches(name.as_bytes())));
        }
        Reply::Map(
            wanted.into_iter().map(|(name, value)| (Reply::bulk(name), Reply::bulk(value.clone()))).collect(),
        )
    }

    /// CONFIG SET name value…: all or nothing.
    pub(crate) fn set(&mut self, pairs: &[Bytes]) -> Reply {
        let (pairs, []) = pairs.as_chunks::<2>() else {
            return Reply::error("ERR wrong number of arguments for 'config|set' command");
        };
        let mut changes = BTreeMap::new();
        for [name, value] in pairs {
            let name = String::from_utf8_lossy(name).to_ascii_lowercase();
            if let Some(ReadOnly { value: fixed, why }) = self.read_only.get(name.as_str()) {
                // Some tools set a value that already holds: that succeeds.
                if fixed.as_bytes().eq_ignore_ascii_case(value) {
                    continue;
                }
                return rejection(&name, why);
            }
            let Some((known, values)) = values_of(&name) else {
                let shown: String = name.chars().take(64).collect();
                return Reply::error(format!(
                    "ERR Unknown option or number of arguments for CONFIG SET - '{shown}'"
                ));
            };
            if value.len() > MAX_PARAMETER_BYTES {
                return rejection(known, &format!("argument must have at most {MAX_PARAMETER_BYTES} bytes"));
            }
            let value = String::from_utf8_lossy(value).into_owned();
            if let Err(why) = values.check(&value) {
                return rejection(known, &why);
            }
            if changes.insert(known, value).is_some() {
                return rejection(known, DUPLICATE);
            }
        }
        for (name, value) in &changes {
            tracing::info!(
                "CONFIG SET has set `{name}` to `{}` on this node",
                proto::values::printable::escape(value)
            );
        }
        if let Some(units) = changes.remove(SCRIPT_BUDGET).and_then(|units| units.parse().ok()) {
            self.script_budget.set(units);
        }
        self.writable.extend(changes);
        Reply::OK
    }
}

/// A writable parameter of this node, and the values that it accepts.
fn values_of(name: &str) -> Option<(&'static str, Values)> {
    let budget = Integer(MIN_SCRIPT_BUDGET.cast_signed(), MAX_SCRIPT_BUDGET.cast_signed());
    let tuning = WRITABLE.iter().map(|(name, _, values)| (*name, *values));
    let limits = LIMITS.map(|(name, _, values)| (name, values));
    tuning.chain(limits).chain([(SCRIPT_BUDGET, budget)]).find(|(known, _)| *known == name)
}

/// Whether this is the name of a node's setting whose value is no secret.
pub(crate) fn is_public(name: &[u8]) -> bool {
    let name = String::from_utf8_lossy(name).to_ascii_lowercase();
    values_of(&name).is_some()
        || FIXED.iter().any(|(fixed, ..)| *fixed == name)
        || ["bind", "maxclients", "port"].contains(&name.as_str())
}

/// The error of CONFIG SET for a parameter.
pub(crate) fn rejection(name: &str, why: &str) -> Reply {
    Reply::error(format!("ERR CONFIG SET failed (possibly related to argument '{name}') - {why}"))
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
    fn an_invalid_value_or_a_repeated_name_changes_nothing() {
        let mut settings = Settings::new("127.0.0.1".into(), 7001, false, 10_000);
        for (name, value) in [("hz", "banana"), ("save", "900"), ("dynamic-hz", "1"), ("timeout", "8")] {
            assert!(settings.set(&words(&["timeout", "7", name, value])).is_error(), "{name}");
            assert_eq!(settings.value("timeout"), "0");
        }
    }

    /// Tools read the configuration and write it back.
    #[test]
    fn every_initial_value_is_accepted() {
        let mut settings = Settings::new("127.0.0.1".into(), 7001, false, 10_000);
        for (name, value) in settings.writable.clone() {
            assert_eq!(settings.set(&words(&[name, &value])), Reply::OK, "{name}");
        }
    }

    #[test]
    fn durations_are_applied_and_must_be_numbers() {
        let mut settings = Settings::new("127.0.0.1".into(), 7001, false, 10_000);
        let seconds =
            |settings: &Settings| ["tcp-keepalive", "timeout"].map(|name| settings.seconds(name).as_secs());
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
            ("client-query-buffer-limit", "100663296", "1073741824"),
            ("cluster-allow-reads-when-down", "no", "yes"),
            ("cluster-require-full-coverage", "no", "yes"),
            ("maxmemory-clients", "0", "1gb"),
            ("min-replicas-to-write", "0", "2"),
            ("proto-max-bulk-len", "67108864", "536870912"),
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
