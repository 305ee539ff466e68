//! The small file `folder`: which of the node's data folders this is, whether its log was begun,
//! and whether it was emptied on purpose.
//!
//! A node that has lost part of what it promised must not go on as if it had promised nothing. So
//! the file records that a log was begun; if the log is gone later, that is damage and not a first
//! start. A folder that was emptied to be rebuilt from the peers has a nonce
//! (`node::group::rebuild`). With each folder number the node is another origin of tentative
//! writes. `docs/internals/formats/folder.md` has the bytes.
//!
//! `quartet rebuild` empties a folder in three steps. It stores [`Folder::emptied`], whose phase is
//! *clearing*; it moves away the files that [`to_set_aside`] names; it stores the phase *empty*. A
//! crash in between leaves *clearing*, and no node starts on that.
//!
//! Invariant: the file is always the old one or the new one, whole. Not here: who moves the files,
//! and where to (`server::rebuild`).

use crate::disk::{Disk, DiskError};
use crate::identity::IDENTITY_FILE;
use crate::metadata_copy::METADATA_FILE;
use std::fmt;

/// The name of the file.
pub const FOLDER_FILE: &str = "folder";
const TEMPORARY_FILE: &str = "folder.tmp";
const MAGIC: [u8; 8] = *b"QRTFOLDR";
const VERSION: u16 = 1;
const LEN_BYTES: usize = 28;

/// Small files with the identity of the node, and where the others are. They stay when a folder is
/// emptied.
const KEPT: [&str; 5] = [IDENTITY_FILE, FOLDER_FILE, METADATA_FILE, "founder", "founding"];

/// The phase of a folder's life.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The folder is being emptied: no node may start on it.
    Clearing,
    /// There may be no log yet.
    Empty,
    /// A log was begun here. If it is missing, that is damage.
    Begun,
}

/// The content of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Folder {
    /// Which of the node's data folders this is, from 1.
    pub number: u32,
    /// The nonce, drawn when the folder was emptied to be rebuilt from the peers. 0 if that never
    /// happened.
    pub nonce: u64,
    /// The phase.
    pub phase: Phase,
}

impl Folder {
    /// The first folder of a node.
    pub const FIRST: Folder = Folder { number: 1, nonce: 0, phase: Phase::Empty };

    /// The content of the file while this folder is emptied. If a crash cut an earlier attempt
    /// short, its nonce stays.
    pub fn emptied(self, drawn: u64) -> Folder {
        match self.phase {
            Phase::Clearing => self,
            _ => Folder { number: self.number + 1, nonce: drawn.max(1), phase: Phase::Clearing },
        }
    }
}

/// Why the file cannot be used, and what to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FolderError {
    /// The bytes are not those that were written.
    Damaged,
    /// A later Quartet wrote it.
    TooNew(u16),
    /// The disk failed.
    Disk(DiskError),
}

impl fmt::Display for FolderError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FolderError::Damaged => write!(
                f,
                "the file `{FOLDER_FILE}` in the data folder is damaged: it is not known any more what this node has promised. Restore this file (28 bytes) from a copy of the folder; without it the node cannot be rebuilt"
            ),
            FolderError::TooNew(version) => write!(
                f,
                "the file `{FOLDER_FILE}` in the data folder has format version {version}, and this Quartet reads up to {VERSION}; start a newer Quartet on it"
            ),
            FolderError::Disk(error) => {
                write!(f, "the file `{FOLDER_FILE}` cannot be read or written: {error}")
            }
        }
    }
}

impl std::error::Error for FolderError {}

impl From<DiskError> for FolderError {
    fn from(error: DiskError) -> Self {
        FolderError::Disk(error)
    }
}

/// Reads the file; `None` if there is none yet.
///
/// # Errors
/// [`FolderError`].
pub fn load(disk: &mut dyn Disk) -> Result<Option<Folder>, FolderError> {
    let Some(len_bytes) = disk.len_bytes(FOLDER_FILE)? else { return Ok(None) };
    let bytes = disk.read(FOLDER_FILE, 0, len_bytes.min(LEN_BYTES as u64))?;
    let Some((body, checksum)) = bytes.split_last_chunk::<4>() else { return Err(FolderError::Damaged) };
    if bytes.len() != LEN_BYTES
        || len_bytes != LEN_BYTES as u64
        || body[..8] != MAGIC
        || crc32c::crc32c(body) != u32::from_le_bytes(*checksum)
    {
        return Err(FolderError::Damaged);
    }
    let version = u16::from_le_bytes(array(body, 8));
    if version > VERSION {
        return Err(FolderError::TooNew(version));
    }
    let phase = match u16::from_le_bytes(array(body, 10)) {
        0 => Phase::Clearing,
        1 => Phase::Empty,
        2 => Phase::Begun,
        _ => return Err(FolderError::Damaged),
    };
    let (number, nonce) = (u32::from_le_bytes(array(body, 12)), u64::from_le_bytes(array(body, 16)));
    Ok(Some(Folder { number, nonce, phase }))
}

/// Writes the file. It is whole and durable when this returns.
///
/// # Errors
/// Those of the disk.
pub fn store(disk: &mut dyn Disk, folder: &Folder) -> Result<(), DiskError> {
    let mut bytes = Vec::with_capacity(LEN_BYTES);
    bytes.extend_from_slice(&MAGIC);
    bytes.extend_from_slice(&VERSION.to_le_bytes());
    let phase: u16 = match folder.phase {
        Phase::Clearing => 0,
        Phase::Empty => 1,
        Phase::Begun => 2,
    };
    bytes.extend_from_slice(&phase.to_le_bytes());
    bytes.extend_from_slice(&folder.number.to_le_bytes());
    bytes.extend_from_slice(&folder.nonce.to_le_bytes());
    let checksum = crc32c::crc32c(&bytes);
    bytes.extend_from_slice(&checksum.to_le_bytes());
    disk.create(TEMPORARY_FILE, 0)?;
    disk.write(TEMPORARY_FILE, 0, &bytes)?;
    disk.sync(TEMPORARY_FILE)?;
    disk.rename(TEMPORARY_FILE, FOLDER_FILE)?;
    disk.sync_folder()
}

/// The files to move away when a folder is emptied: all but those with the identity of the node.
///
/// # Errors
/// Those of the disk.
pub fn to_set_aside(disk: &mut dyn Disk) -> Result<Vec<String>, DiskError> {
    let mut files = disk.list()?;
    files.retain(|file| !KEPT.contains(&file.as_str()));
    Ok(files)
}

/// `N` bytes at `at`. The caller has checked the length.
fn array<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    bytes[at..at + N].try_into().expect("a slice of N bytes")
}
