//! What a migration stores in its target, as JSON.

use super::rejected;
use super::slots::Slots;
use super::source::Primary;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use console::terminal::exit::Failure;
use proto::log::migration::Stage;
use quartet_client::{Bytes, Reply};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The name of a record.
#[derive(Clone, Copy, Debug)]
pub(super) enum Record {
    Plan,
    /// That of the feed with this number.
    Position(usize),
    /// A set of the keys that `finish` must compare.
    Unchecked,
}

impl Record {
    /// A command on this record of a migration.
    pub(super) fn command(
        self,
        migration: Stage,
        name: &'static str,
        arguments: impl IntoIterator<Item = Bytes>,
    ) -> Vec<Bytes> {
        let record = match self {
            Record::Plan => format!("{}:plan", migration.0),
            Record::Position(feed) => format!("{}:position:{feed}", migration.0),
            Record::Unchecked => format!("{}:unchecked", migration.0),
        };
        ["QUARTET".into(), "FEED".into(), name.into(), record.into()].into_iter().chain(arguments).collect()
    }

    pub(super) fn set(self, migration: Stage, value: &impl Serialize) -> Vec<Bytes> {
        self.command(migration, "SET", [serde_json::to_vec(value).expect("a record is valid JSON").into()])
    }
}

/// The record in a reply; `None` if it does not exist.
pub(super) fn parse<T: DeserializeOwned>(reply: &Reply) -> Result<Option<T>, Failure> {
    let Reply::Bulk(json) = reply else { return Ok(None) };
    serde_json::from_slice(json).map_err(|error| {
        rejected(format!("a record of the migration is invalid ({error}); use the version that began it"))
    })
}

/// What is migrated. `abort` deletes it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Plan {
    /// The source's address, without credentials.
    pub(super) source: String,
    /// Counts the copies that the user has asked for, and the changes of `feeds`. The positions of
    /// earlier ones are void.
    pub(super) round: u64,
    /// The slots of each primary; `None` outside a cluster.
    pub(super) feeds: Vec<Option<Slots>>,
    pub(super) skip: Vec<String>,
    /// By primary, the former values of the settings that `finish` may have changed.
    pub(super) former_settings: BTreeMap<String, Vec<(String, String)>>,
    /// Grows around each restoring of those settings, so that no `finish` relies on them.
    pub(super) reversals: u64,
    /// Set by an `abort` that has yet to restore them.
    pub(super) is_aborted: bool,
    /// No feed writes once this is set.
    pub(super) is_finished: bool,
}

impl Plan {
    /// Whether its feeds have the slots of these primaries. Fails if only one side has slots.
    pub(super) fn has_same_slots(&self, primaries: &[Primary]) -> Result<bool, Failure> {
        let slots = primaries.iter().map(|primary| &primary.slots);
        let is_same = slots.clone().eq(&self.feeds);
        if !is_same && slots.chain(&self.feeds).any(Option::is_none) {
            return Err(rejected(format!("the cluster follows another source, {}", self.source)));
        }
        Ok(is_same)
    }
}

/// A place between two commands of a replication stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct StreamPoint {
    pub(super) offset: u64,
    /// The database that is selected there.
    pub(super) database: u64,
}

/// How far a feed has come. Each of its transactions stores one.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Position {
    pub(super) round: u64,
    /// A random number of the process that has written it.
    pub(super) owner: u64,
    pub(super) transactions: u64,
    /// The source's replication ID; `None` until the copy is complete.
    #[serde(rename = "history")]
    pub(super) replid: Option<String>,
    pub(super) applied: StreamPoint,
    /// Up to here, each command was seen to succeed, or its keys are in [`Record::Unchecked`].
    pub(super) confirmed: StreamPoint,
    /// The commands that cannot have come from an expiry.
    pub(super) writes: u64,
    /// The others.
    #[serde(default)]
    pub(super) deletions: u64,
    /// The keys that must be read again (`marks`).
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) marked: BTreeSet<Key>,
    /// The slots whose keys must be listed again (`resharding`).
    #[serde(default, skip_serializing_if = "Slots::is_empty")]
    pub(super) stale_slots: Slots,
    /// Why the feed cannot continue.
    pub(super) stopped: Option<String>,
}

impl Position {
    /// Whether nothing must be read again.
    pub(super) fn is_repaired(&self) -> bool {
        self.marked.is_empty() && self.stale_slots.is_empty()
    }

    /// The replication ID, or why the feed's keys are not a copy of the source's.
    pub(super) fn following(&self, plan: &Plan) -> Result<&str, Failure> {
        match (&self.stopped, &self.replid) {
            (Some(why), _) if self.round == plan.round => Err(stopped(why)),
            (_, Some(replid)) if self.round == plan.round => Ok(replid),
            _ => Err(rejected(
                "the copy is not complete; run `quartet migrate follow`, and wait until it has caught up",
            )),
        }
    }
}

pub(super) fn stopped(why: &str) -> Failure {
    rejected(format!(
        "the migration has stopped: {why}; run `quartet migrate follow` with --skip PATTERN to leave such keys out, or with --copy-again once the cause is gone"
    ))
}

/// A key with its database.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub(super) struct Key {
    pub(super) database: u8,
    pub(super) name: Bytes,
}

impl Key {
    /// Its form in [`Record::Unchecked`].
    pub(super) fn member(&self) -> Bytes {
        [&[self.database], &self.name[..]].concat().into()
    }

    pub(super) fn of_member(member: &Bytes) -> Option<Key> {
        Some(Key { database: *member.first()?, name: member.slice(1..) })
    }
}

/// In JSON, a key is its member in base64.
impl From<Key> for String {
    fn from(key: Key) -> String {
        STANDARD.encode(key.member())
    }
}

impl TryFrom<String> for Key {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Key, &'static str> {
        STANDARD.decode(text).ok().and_then(|member| Key::of_member(&member.into())).ok_or("not a key")
    }
}
