//! The state file of a data directory: its generation number, whether its WAL was created, and
//! whether it was cleared for a rebuild.
//!
//! A node that has lost votes or acknowledged writes must not start as if it were new. The file
//! therefore records that a WAL was created: if the WAL is missing later, that is damage and not a
//! first start. A directory that was cleared to be rebuilt from peers has a nonce
//! (`group::rebuild`). Each generation is a separate origin of tentative writes.
//! `docs/internals/formats/data-dir-state.md` describes the format.
//!
//! `quartet rebuild` clears a directory in three steps. It stores [`DataDirState::emptied`], whose
//! phase is *clearing*; moves away the files that [`to_set_aside`] returns; and stores the phase
//! *empty*. A crash in between leaves the phase *clearing*, in which a node does not start.
//!
//! Invariant: the file is replaced atomically. `server::rebuild` moves the other files.

use crate::disk::{Disk, DiskError};
use crate::identity::IDENTITY_FILE;
use crate::metadata_copy::METADATA_FILE;
use std::fmt;

/// The name of the file.
pub const DATA_DIR_FILE: &str = "folder";
const TEMPORARY_FILE: &str = "folder.tmp";
const MAGIC: [u8; 8] = *b"QRTFOLDR";
const VERSION: u16 = 1;
const LEN_BYTES: usize = 28;

/// The files that hold the node's identity and its peers' addresses. Clearing a directory keeps
/// them.
const KEPT: [&str; 6] = [IDENTITY_FILE, DATA_DIR_FILE, METADATA_FILE, "founder", "founding", "offers"];

/// The lifecycle phase of a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The directory is being cleared, and no node may start on it.
    Clearing,
    /// The WAL may not exist yet.
    Empty,
    /// A WAL was created here. If it is missing, that is damage.
    Begun,
}

/// The content of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DataDirState {
    /// The generation of the node's data directory, starting at 1.
    pub number: u32,
    /// A random number generated when the directory was cleared for a rebuild, or 0 if it never
    /// was.
    pub nonce: u64,
    /// The phase.
    pub phase: Phase,
}

impl DataDirState {
    /// The state of a node's first data directory.
    pub const FIRST: DataDirState = DataDirState { number: 1, nonce: 0, phase: Phase::Empty };

    /// Returns the state to store while this directory is cleared. If a crash interrupted an
    /// earlier attempt, its nonce is kept.
    pub fn emptied(self, random: u64) -> DataDirState {
        match self.phase {
            Phase::Clearing => self,
            _ => DataDirState { number: self.number + 1, nonce: random.max(1), phase: Phase::Clearing },
        }
    }
}

/// An error that makes the file unusable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DataDirError {
    /// The file is corrupt.
    Damaged,
    /// A newer Quartet version wrote the file.
    TooNew(u16),
    /// The disk failed.
    Disk(DiskError),
}

impl fmt::Display for DataDirError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DataDirError::Damaged => write!(
                f,
                "the file `{DATA_DIR_FILE}` in the data directory is damaged, so the node cannot determine whether it has lost data; restore this file (28 bytes) from a copy of the directory, because the node cannot be rebuilt without it"
            ),
            DataDirError::TooNew(version) => write!(
                f,
                "the file `{DATA_DIR_FILE}` in the data directory has format version {version}, but this build supports up to {VERSION}; use a newer Quartet version"
            ),
            DataDirError::Disk(error) => {
                write!(f, "cannot read or write the file `{DATA_DIR_FILE}`: {error}")
            }
        }
    }
}

impl std::error::Error for DataDirError {}

impl From<DiskError> for DataDirError {
    fn from(error: DiskError) -> Self {
        DataDirError::Disk(error)
    }
}

/// Reads the file; `None` if there is none yet.
///
/// # Errors
/// [`DataDirError`].
pub fn load(disk: &mut dyn Disk) -> Result<Option<DataDirState>, DataDirError> {
    let Some(len_bytes) = disk.len_bytes(DATA_DIR_FILE)? else { return Ok(None) };
    let bytes = disk.read(DATA_DIR_FILE, 0, len_bytes.min(LEN_BYTES as u64))?;
    let Some((body, checksum)) = bytes.split_last_chunk::<4>() else { return Err(DataDirError::Damaged) };
    if bytes.len() != LEN_BYTES
        || len_bytes != LEN_BYTES as u64
        || body[..8] != MAGIC
        || crc32c::crc32c(body) != u32::from_le_bytes(*checksum)
    {
        return Err(DataDirError::Damaged);
    }
    let version = u16::from_le_bytes(array(body, 8));
    if version > VERSION {
        return Err(DataDirError::TooNew(version));
    }
    let phase = match u16::from_le_bytes(array(body, 10)) {
        0 => Phase::Clearing,
        1 => Phase::Empty,
        2 => Phase::Begun,
        _ => return Err(DataDirError::Damaged),
    };
    let number = u32::from_le_bytes(array(body, 12));
    let nonce = u64::from_le_bytes(array(body, 16));
    Ok(Some(DataDirState { number, nonce, phase }))
}

/// Replaces the file atomically and durably.
///
/// # Errors
/// A disk operation failed.
pub fn store(disk: &mut dyn Disk, state: &DataDirState) -> Result<(), DiskError> {
    let mut bytes = Vec::with_capacity(LEN_BYTES);
    bytes.extend_from_slice(&MAGIC);
    bytes.extend_from_slice(&VERSION.to_le_bytes());
    let phase: u16 = match state.phase {
        Phase::Clearing => 0,
        Phase::Empty => 1,
        Phase::Begun => 2,
    };
    bytes.extend_from_slice(&phase.to_le_bytes());
    bytes.extend_from_slice(&state.number.to_le_bytes());
    bytes.extend_from_slice(&state.nonce.to_le_bytes());
    let checksum = crc32c::crc32c(&bytes);
    bytes.extend_from_slice(&checksum.to_le_bytes());
    disk.create(TEMPORARY_FILE, 0)?;
    disk.write(TEMPORARY_FILE, 0, &bytes)?;
    disk.sync(TEMPORARY_FILE)?;
    disk.rename(TEMPORARY_FILE, DATA_DIR_FILE)?;
    disk.sync_dir()
}

/// Returns the files to move away when a directory is cleared: all except those in `KEPT`.
///
/// # Errors
/// A disk operation failed.
pub fn to_set_aside(disk: &mut dyn Disk) -> Result<Vec<String>, DiskError> {
    let mut files = disk.list()?;
    files.retain(|file| !KEPT.contains(&file.as_str()));
    Ok(files)
}

/// `N` bytes at `at`. The caller has checked the length.
fn array<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    bytes[at..at + N].try_into().expect("a slice of N bytes")
}
