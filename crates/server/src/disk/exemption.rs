//! The file that records whether a node is exempt from the default memory limit. It has one word.
//!
//! Releases without a default limit neither write nor read it. So a node that has served and lacks
//! the file is being upgraded (`startup::memory_limit`).

use super::DataDirDisk;
use crate::error::ServerError;
use storage::disk::{Disk, DiskError};

pub(crate) const FILE: &str = "default-limit";
const TEMPORARY_FILE: &str = "default-limit.tmp";
const EXEMPT: &str = "exempt";
const APPLIES: &str = "applies";
const MAX_FILE_BYTES: u64 = 64;

/// Whether the node is exempt; `None` if that is not decided yet.
pub(crate) fn load(disk: &mut DataDirDisk) -> Result<Option<bool>, ServerError> {
    let failed = |error: DiskError| ServerError::new(format!("cannot read the data directory: {error}"));
    if disk.len_bytes(FILE).map_err(failed)?.is_none() {
        return Ok(None);
    }
    let content = disk.read(FILE, 0, MAX_FILE_BYTES).map_err(failed)?;
    match str::from_utf8(content.trim_ascii()) {
        Ok(EXEMPT) => Ok(Some(true)),
        Ok(APPLIES) => Ok(Some(false)),
        _ => Err(ServerError::new(format!(
            "the file `{FILE}` in the data directory is damaged; delete it, and the node decides again whether its data fits within the default memory limit"
        ))),
    }
}

pub(crate) fn store(disk: &mut DataDirDisk, is_exempt: bool) -> Result<(), ServerError> {
    let content = format!("{}\n", if is_exempt { EXEMPT } else { APPLIES });
    let mut replace = || {
        disk.create(TEMPORARY_FILE, 0)?;
        disk.write_durably(TEMPORARY_FILE, 0, content.as_bytes())?;
        disk.rename(TEMPORARY_FILE, FILE)?;
        disk.sync_dir()
    };
    replace().map_err(|error| ServerError::new(format!("cannot write to the data directory: {error}")))
}
