//! CONFIG for the settings that apply to the whole cluster: its name, keyspace notifications,
//! eviction, `node_scope` and `order`.
//!
//! They are stored in the cluster metadata, and those of one command change in one step. The client
//! gets its reply once every reachable node has them.

use super::{node_scope, order};
use crate::limits::MAX_CLUSTER_NAME_BYTES;
use crate::node_wide::relayed::Caller;
use crate::security::Security;
use crate::state::settings::{DUPLICATE, rejection};
use bytes::Bytes;
use metadata::state::{Change, PIPELINE_ORDER_SETTING};
use node::Core;
use proto::peer::eviction;
use proto::request::key_events;
use proto::request::key_events::KeyEvents;
use proto::time::{Mono, Now};
use proto::values::reply::Reply;
use std::collections::BTreeMap;
use std::time::Duration;
use worker::io::Input;

/// After this time the client gets `UNKNOWN`.
const SETTING_TIMEOUT: Duration = Duration::from_secs(5);
/// How often the change is proposed again, in case the metadata leader has changed.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// A label for people. Nodes identify their cluster by its ID.
const CLUSTER_NAME: &str = "cluster-name";

/// The settings, with their defaults. The metadata stores only other values.
const SETTINGS: [(&str, &str); 8] = [
    (node_scope::SETTING, "no"),
    (CLUSTER_NAME, ""),
    (PIPELINE_ORDER_SETTING, "all"),
    (eviction::MAXMEMORY, "0"),
    (eviction::DATABASES, ""),
    (eviction::POLICY, eviction::NO_EVICTION),
    (eviction::PREFIXES, ""),
    (key_events::SETTING, ""),
];

const INVALID_FLAGS: &str = "Invalid event class character. Use 'Ag$lshzxetdnKE'.";
const TIMED_OUT: &str = "UNKNOWN not all nodes applied the setting in time, but they may still do so; check with CONFIG GET, or set it again";

/// A client that waits for its setting.
#[derive(Debug)]
struct PendingSetting {
    caller: Caller,
    settings: Vec<(String, String)>,
    until: Mono,
    proposed_at: Mono,
    /// The generation of the users that has authorized it.
    generation: u64,
}

fn stored<'a>(core: &'a Core, name: &str) -> &'a str {
    core.metadata().settings.get(name).map_or("", String::as_str)
}

fn are_stored(core: &Core, settings: &[(String, String)]) -> bool {
    settings.iter().all(|(name, value)| stored(core, name) == value)
}

/// The settings as CONFIG GET shows them. `maxmemory` is the limit in force at this node.
pub(crate) fn current(core: &Core) -> [(&'static str, String); SETTINGS.len()] {
    SETTINGS.map(|(name, default)| match (name, stored(core, name)) {
        (eviction::MAXMEMORY, _) => (name, core.memory_limit_bytes().unwrap_or(0).to_string()),
        (_, "") => (name, default.to_owned()),
        (_, value) => (name, value.to_owned()),
    })
}

/// The eviction settings of the cluster, regardless of this node's own memory limit.
pub(crate) fn of_eviction(core: &Core) -> BTreeMap<&'static str, &str> {
    let value = |name, default| Some(stored(core, name)).filter(|value| !value.is_empty()).unwrap_or(default);
    let settings = SETTINGS.into_iter().filter(|(name, _)| name.starts_with(eviction::MAXMEMORY));
    settings.map(|(name, default)| (name, value(name, default))).collect()
}

/// The name of the eviction policy.
pub(crate) fn eviction_policy(core: &Core) -> &str {
    Some(stored(core, eviction::POLICY)).filter(|name| !name.is_empty()).unwrap_or(eviction::NO_EVICTION)
}

/// The cluster's name, if it has one.
pub fn cluster_name(core: &Core) -> Option<&str> {
    Some(stored(core, CLUSTER_NAME)).filter(|name| !name.is_empty())
}

fn parse_cluster_name(value: &[u8]) -> Result<String, String> {
    let is_valid = |name: &&str| name.len() <= MAX_CLUSTER_NAME_BYTES && !name.contains(char::is_control);
    std::str::from_utf8(value).ok().filter(is_valid).map(|name| name.trim().to_owned()).ok_or_else(|| {
        format!(
            "argument must be at most {MAX_CLUSTER_NAME_BYTES} bytes of UTF-8, without control characters"
        )
    })
}

/// The setting of this name, in any case.
pub(crate) fn setting_named(name: &[u8]) -> Option<&'static str> {
    SETTINGS.into_iter().map(|(known, _)| known).find(|known| name.eq_ignore_ascii_case(known.as_bytes()))
}

/// Whether CONFIG SET names one of these settings.
pub(crate) fn is_named(argv: &[Bytes]) -> bool {
    argv.iter().skip(2).step_by(2).any(|name| setting_named(name).is_some())
}

/// The cluster settings among the arguments of CONFIG SET, in their stored form.
fn parse(pairs: &[Bytes]) -> Result<Vec<(String, String)>, Reply> {
    let (pairs, []) = pairs.as_chunks::<2>() else {
        return Err(Reply::error("ERR wrong number of arguments for 'config|set' command"));
    };
    let mut settings: Vec<(String, String)> = Vec::new();
    for [name, value] in pairs {
        let Some(name) = setting_named(name) else { continue };
        let value = match name {
            node_scope::SETTING => match &value.to_ascii_lowercase()[..] {
                b"yes" => Ok("yes".to_owned()),
                b"no" => Ok(String::new()),
                _ => Err("argument must be 'yes' or 'no'".to_owned()),
            },
            PIPELINE_ORDER_SETTING => match order::parse(value) {
                Some(true) => Ok("slot".to_owned()),
                Some(false) => Ok(String::new()),
                None => Err("argument must be 'all' or 'slot'".to_owned()),
            },
            CLUSTER_NAME => parse_cluster_name(value),
            key_events::SETTING => KeyEvents::parse(value)
                .map(|events| events.to_string())
                .ok_or_else(|| INVALID_FLAGS.to_owned()),
            _ => eviction::stored_form(name, value),
        };
        if settings.iter().any(|(earlier, _)| earlier == name) {
            return Err(rejection(name, DUPLICATE));
        }
        settings.push((name.to_owned(), value.map_err(|why| rejection(name, &why))?));
    }
    Ok(settings)
}

/// Begins a CONFIG SET that includes cluster settings. It applies the others if these are valid.
/// Returns the settings to propose, or else the reply.
pub(crate) fn prepare(
    argv: &[Bytes],
    core: &Core,
    set_locally: impl FnOnce(&[Bytes]) -> Reply,
) -> Result<Vec<(String, String)>, Reply> {
    let settings = parse(&argv[2..])?;
    let others = argv[2..].chunks(2).filter(|pair| setting_named(&pair[0]).is_none());
    let reply = set_locally(&others.flatten().cloned().collect::<Vec<_>>());
    let is_over = reply.is_error() || are_stored(core, &settings) && core.is_metadata_everywhere();
    if is_over { Err(reply) } else { Ok(settings) }
}

/// The clients that wait until all nodes have their settings.
#[derive(Debug, Default)]
pub(crate) struct SettingChanges(Vec<PendingSetting>);

impl SettingChanges {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds a change that this generation of the users has authorized.
    pub(crate) fn add(
        &mut self,
        caller: Caller,
        settings: Vec<(String, String)>,
        generation: u64,
        now: Mono,
    ) {
        let until = now + SETTING_TIMEOUT;
        self.0.push(PendingSetting { caller, settings, until, proposed_at: Mono::default(), generation });
    }

    /// Returns the replies for settings that have reached all nodes or timed out. Retries the rest.
    pub(crate) fn poll(&mut self, security: &Security, core: &mut Core, now: Now) -> Vec<(Caller, Reply)> {
        let mut replies = Vec::new();
        let is_everywhere = core.is_metadata_everywhere();
        for mut waiting in std::mem::take(&mut self.0) {
            let has_it = are_stored(core, &waiting.settings);
            let is_doubtful = !has_it && security.users.has_missed_revocation_since(waiting.generation);
            if has_it && is_everywhere || is_doubtful || now.mono >= waiting.until {
                let reply = if has_it && is_everywhere { Reply::OK } else { Reply::error(TIMED_OUT) };
                replies.push((waiting.caller, reply));
                continue;
            }
            if !has_it
                && (waiting.proposed_at == Mono::default()
                    || now.mono - waiting.proposed_at >= RETRY_INTERVAL)
            {
                waiting.proposed_at = now.mono;
                core.step(now, Input::Change { change: Change::Settings(waiting.settings.clone()) });
            }
            self.0.push(waiting);
        }
        replies
    }
}
