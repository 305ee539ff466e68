//! Decides which releases can read a backup, so that none reports a newer backup as damaged.
//!
//! New kinds of stored data start with a peer protocol version. From version 15 on, a backup has
//! its cluster's version among its settings, and only a build that supports it reads the files.
//! Releases up to 0.2.0 check only the manifest's format, so such a backup has one that they
//! reject. A backup of an earlier version has neither.

use super::{Files, Manifest};
use crate::error::ServerError;
use metadata::Change;
use metadata::state::PROTOCOL_SETTING;
use proto::peer::versions::Versions;
use resp::support::backups::protocol;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

const FIRST_FORMAT: u32 = 1;
/// Releases without users reject it, so they cannot restore an open cluster.
const FORMAT_WITH_USERS: u32 = 2;
pub(super) const FORMAT_WITH_PROTOCOL: u32 = 3;
/// The base of an archive, whose shards have no common time. It is no backup by itself.
pub(super) const FORMAT_OF_BASE: u32 = 4;

/// The lowest format that a manifest with this content can have.
pub(super) fn format(settings: &BTreeMap<String, String>, has_users: bool) -> u32 {
    match protocol(settings) {
        Some(_) => FORMAT_WITH_PROTOCOL,
        None if has_users => FORMAT_WITH_USERS,
        None => FIRST_FORMAT,
    }
}

/// Rejects a newer format before the other fields are read, because it may have changed them.
pub(super) fn check_format(fields: &Map<String, Value>, newest: u32) -> Result<(), String> {
    match fields.get("format").and_then(Value::as_u64) {
        Some(format) if format > u64::from(newest) => {
            Err(format!("format {format} is newer than this version supports; upgrade Quartet"))
        }
        _ => Ok(()),
    }
}

/// The manifest of a backup, if this build can decode its files.
pub(super) fn supported_manifest(from: &mut dyn Files) -> Result<Manifest, ServerError> {
    supported(from.manifest()?)
}

/// Returns the manifest, if this build can decode the files of its backup.
pub(super) fn supported(manifest: Manifest) -> Result<Manifest, ServerError> {
    match protocol(&manifest.settings) {
        Some(version) if version > Versions::OURS.newest => Err(ServerError::new(format!(
            "cannot read the backup: its cluster used peer protocol {version}, which is newer than this version supports; upgrade Quartet"
        ))),
        _ => Ok(manifest),
    }
}

/// The change that starts a restored cluster at the backup's version. At an older one, it would
/// admit nodes, and label its own backups for releases, that cannot read its data.
pub(super) fn protocol_change(manifest: &Manifest) -> Option<Change> {
    let value = protocol(&manifest.settings)?.to_string();
    Some(Change::Setting { name: PROTOCOL_SETTING.to_owned(), value })
}
