//! `ACL LOG`: this node's recent denials and failed logins, newest first. Repetitions share an
//! entry.

use crate::limits::MAX_ACL_LOG_ENTRIES;
use proto::values::reply::Reply;
use std::collections::{BTreeMap, VecDeque};

/// The setting that limits the number of entries.
pub(crate) const MAX_LEN_SETTING: &str = "acllog-max-len";
const DEFAULT_MAX_LEN: usize = 128;
/// A repetition is looked for among this many entries, and within this time.
const RECENT_ENTRIES: usize = 10;
const RECENT_MS: u64 = 60_000;

/// Where a command was denied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Context {
    /// On its own.
    TopLevel,
    /// In a transaction.
    Transaction,
    /// In a script.
    Script,
    /// In an HTTP request.
    Http,
}

#[derive(Debug)]
struct Entry {
    id: u64,
    count: u64,
    /// The reason and the object.
    what: (&'static str, String),
    context: Context,
    user: String,
    client: String,
    created_ms: u64,
    updated_ms: u64,
}

#[derive(Debug)]
pub(crate) struct AclLog {
    entries: VecDeque<Entry>,
    next_id: u64,
    max_len: usize,
    /// The number of events for each reason since the start, or since CONFIG RESETSTAT.
    pub totals: BTreeMap<&'static str, u64>,
}

impl Default for AclLog {
    fn default() -> AclLog {
        AclLog { entries: VecDeque::new(), next_id: 0, max_len: DEFAULT_MAX_LEN, totals: BTreeMap::new() }
    }
}

impl AclLog {
    pub(crate) fn add(
        &mut self,
        now_ms: u64,
        what: (&'static str, String),
        context: Context,
        user: &str,
        client: String,
    ) {
        *self.totals.entry(what.0).or_default() += 1;
        let is_same = |entry: &Entry| {
            (&entry.what, entry.context, entry.user.as_str()) == (&what, context, user)
                && now_ms.saturating_sub(entry.updated_ms) < RECENT_MS
        };
        let earlier = self.entries.iter().take(RECENT_ENTRIES).position(is_same);
        let (id, count, created_ms) = match earlier.and_then(|at| self.entries.remove(at)) {
            Some(entry) => (entry.id, entry.count + 1, entry.created_ms),
            None => {
                self.next_id += 1;
                (self.next_id - 1, 1, now_ms)
            }
        };
        let user = user.to_owned();
        self.entries.push_front(Entry {
            id,
            count,
            what,
            context,
            user,
            client,
            created_ms,
            updated_ms: now_ms,
        });
        self.entries.truncate(self.max_len);
    }

    pub(crate) fn set_max_len(&mut self, max_len: i64) {
        self.max_len = usize::try_from(max_len).unwrap_or(0).min(MAX_ACL_LOG_ENTRIES);
    }

    pub(crate) fn reset(&mut self) {
        self.entries.clear();
    }

    /// The newest entries.
    pub(crate) fn reply(&self, now_ms: u64, count: usize) -> Reply {
        let shown = |entry: &Entry| {
            let context = match entry.context {
                Context::TopLevel => "toplevel",
                Context::Transaction => "multi",
                Context::Script => "lua",
                Context::Http => "http",
            };
            let fields = [
                ("count", Reply::Int(entry.count as i64)),
                ("reason", Reply::bulk(entry.what.0)),
                ("context", Reply::bulk(context)),
                ("object", Reply::bulk(entry.what.1.clone())),
                ("username", Reply::bulk(entry.user.clone())),
                ("age-seconds", Reply::Double(now_ms.saturating_sub(entry.updated_ms) as f64 / 1_000.0)),
                ("client-info", Reply::bulk(entry.client.clone())),
                ("entry-id", Reply::Int(entry.id as i64)),
                ("timestamp-created", Reply::Int(entry.created_ms as i64)),
                ("timestamp-last-updated", Reply::Int(entry.updated_ms as i64)),
            ];
            Reply::Map(fields.into_iter().map(|(name, value)| (Reply::bulk(name), value)).collect())
        };
        Reply::Array(self.entries.iter().take(count).map(shown).collect())
    }
}
