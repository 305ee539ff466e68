//! The file `identity`: the cluster and node that own a data directory, and the node's incarnation.
//!
//! A node writes it first on every start, so that nothing from before a restart is mistaken for
//! new. It is replaced atomically (write, fsync, rename). `docs/internals/formats/identity.md`
//! describes the format.
//!
//! A full disk has no room for a second file, so the incarnation is then advanced in place. In a
//! file of several sectors, a crash can leave the new incarnation with the previous checksum.
//!
//! Invariant: [`load`] returns only data that the checksum confirms. It does not check that the
//! directory belongs to the expected cluster: see [`Identity::check_cluster`].

use crate::disk::{Disk, DiskError};
use bytes::Bytes;
use proto::ids::{ClusterId, Incarnation, NodeId};
use std::fmt;

/// The name of the file.
pub const IDENTITY_FILE: &str = "identity";
const TEMPORARY_FILE: &str = "identity.tmp";
const MAGIC: [u8; 8] = *b"QRTIDENT";
const VERSION: u16 = 1;
const FIXED_BYTES: usize = 52;
const INCARNATION_OFFSET: usize = 36;
/// A write within one sector is atomic.
const SECTOR_BYTES: usize = 512;
/// The size limit of the bootstrap record. It is enough for the addresses of 64 nodes.
const MAX_BOOTSTRAP_RECORD_BYTES: usize = 1024 * 1024;

/// The content of the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The cluster that owns the directory.
    pub cluster: ClusterId,
    /// The node that owns the directory.
    pub node: NodeId,
    /// The number of times the node has started, including this one.
    pub incarnation: Incarnation,
    /// The number of WALs in the directory. Always 1: the workers of a node share one.
    pub cores: u16,
    /// The encoded record of the cluster's bootstrap. It is opaque to this crate.
    pub bootstrap_record: Bytes,
}

impl Identity {
    /// Checks that the directory belongs to the cluster that the node is joining.
    ///
    /// # Errors
    /// [`IdentityError::OtherCluster`].
    pub fn check_cluster(&self, expected: ClusterId) -> Result<(), IdentityError> {
        if self.cluster == expected {
            return Ok(());
        }
        Err(IdentityError::OtherCluster { found: self.cluster, expected })
    }
}

/// An error that makes the identity file unusable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IdentityError {
    /// The file is corrupt.
    Damaged {
        /// The check that failed.
        why: String,
    },
    /// A newer Quartet version wrote the file.
    TooNew {
        /// The version of its format.
        version: u16,
    },
    /// It belongs to another cluster.
    OtherCluster {
        /// The cluster that owns the directory.
        found: ClusterId,
        /// The expected cluster.
        expected: ClusterId,
    },
    /// The disk failed.
    Disk(DiskError),
}

impl fmt::Display for IdentityError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            IdentityError::Damaged { why } => write!(
                f,
                "the file `{IDENTITY_FILE}` in the data directory is damaged ({why}); restore this file from a copy of the directory, because the node cannot be identified or rebuilt without it"
            ),
            IdentityError::TooNew { version } => write!(
                f,
                "the file `{IDENTITY_FILE}` in the data directory has format version {version}, but this build supports up to {VERSION}; use a newer Quartet version"
            ),
            IdentityError::OtherCluster { found, expected } => write!(
                f,
                "the data directory belongs to cluster {found}, not to {expected}; use another directory for --data, or join the cluster that it belongs to"
            ),
            IdentityError::Disk(error) => {
                write!(f, "cannot read or write the file `{IDENTITY_FILE}`: {error}")
            }
        }
    }
}

impl std::error::Error for IdentityError {}

impl From<DiskError> for IdentityError {
    fn from(error: DiskError) -> Self {
        IdentityError::Disk(error)
    }
}

/// Reads the identity file; `None` if it does not exist yet.
///
/// # Errors
/// [`IdentityError::Damaged`], [`IdentityError::TooNew`], [`IdentityError::Disk`].
pub fn load(disk: &mut dyn Disk) -> Result<Option<Identity>, IdentityError> {
    let Some(len_bytes) = disk.len_bytes(IDENTITY_FILE)? else { return Ok(None) };
    let longest = (FIXED_BYTES + MAX_BOOTSTRAP_RECORD_BYTES) as u64;
    if len_bytes > longest {
        return Err(damaged("it is too long"));
    }
    let bytes = disk.read(IDENTITY_FILE, 0, len_bytes)?;
    decode(&bytes).map(Some)
}

/// Replaces the identity file atomically and durably. If it only increments the incarnation, it
/// needs no free space.
///
/// # Errors
/// [`IdentityError::Disk`].
///
/// # Panics
/// If the bootstrap record is longer than 1 MiB.
pub fn store(disk: &mut dyn Disk, identity: &Identity) -> Result<(), IdentityError> {
    match replace(disk, identity) {
        Err(error) if error.full => {
            let precedes = |old: &Identity| {
                *identity == Identity { incarnation: Incarnation(old.incarnation.0 + 1), ..old.clone() }
            };
            let old = load(disk)?.filter(precedes).ok_or(error)?;
            Ok(overwrite(disk, &old, identity)?)
        }
        replaced => Ok(replaced?),
    }
}

fn overwrite(disk: &mut dyn Disk, old: &Identity, new: &Identity) -> Result<(), DiskError> {
    // This completes an interrupted overwrite, so the checksum is never two incarnations behind.
    disk.write_durably(IDENTITY_FILE, 0, &encode(old))?;
    let bytes = encode(new);
    disk.write_durably(IDENTITY_FILE, 0, &bytes[..bytes.len().min(SECTOR_BYTES)])?;
    disk.write_durably(IDENTITY_FILE, 0, &bytes)
}

/// Whether a crash has interrupted [`overwrite`]. The checksum can span two sectors, so each of its
/// bytes belongs to this incarnation or to the previous one.
fn is_partly_overwritten(body: &[u8], checksum: [u8; 4]) -> bool {
    let previous = u64::from_le_bytes(array(body, INCARNATION_OFFSET)).wrapping_sub(1);
    let mut old = body.to_vec();
    old[INCARNATION_OFFSET..][..8].copy_from_slice(&previous.to_le_bytes());
    let [old, new] = [&old[..], body].map(|body| crc32c::crc32c(body).to_le_bytes());
    body.len() + checksum.len() > SECTOR_BYTES && (0..4).all(|at| [old[at], new[at]].contains(&checksum[at]))
}

fn replace(disk: &mut dyn Disk, identity: &Identity) -> Result<(), DiskError> {
    disk.create(TEMPORARY_FILE, 0)?;
    disk.write(TEMPORARY_FILE, 0, &encode(identity))?;
    disk.sync(TEMPORARY_FILE)?;
    disk.rename(TEMPORARY_FILE, IDENTITY_FILE)?;
    disk.sync_dir()
}

fn encode(identity: &Identity) -> Vec<u8> {
    assert!(
        identity.bootstrap_record.len() <= MAX_BOOTSTRAP_RECORD_BYTES,
        "the bootstrap record is too large: {} bytes",
        identity.bootstrap_record.len()
    );
    let mut out = Vec::with_capacity(FIXED_BYTES + identity.bootstrap_record.len());
    out.extend_from_slice(&MAGIC);
    out.extend_from_slice(&VERSION.to_le_bytes());
    out.extend_from_slice(&identity.cores.to_le_bytes());
    out.extend_from_slice(&identity.cluster.0);
    out.extend_from_slice(&identity.node.0.to_le_bytes());
    out.extend_from_slice(&identity.incarnation.0.to_le_bytes());
    out.extend_from_slice(&(identity.bootstrap_record.len() as u32).to_le_bytes());
    out.extend_from_slice(&identity.bootstrap_record);
    let checksum = crc32c::crc32c(&out);
    out.extend_from_slice(&checksum.to_le_bytes());
    out
}

fn decode(bytes: &Bytes) -> Result<Identity, IdentityError> {
    let Some((body, checksum)) = bytes.split_last_chunk::<4>() else {
        return Err(damaged("it is too short"));
    };
    if bytes.len() < FIXED_BYTES {
        return Err(damaged("it is too short"));
    }
    if body[..8] != MAGIC {
        return Err(damaged("its magic number is wrong"));
    }
    if crc32c::crc32c(body) != u32::from_le_bytes(*checksum) && !is_partly_overwritten(body, *checksum) {
        return Err(damaged("its checksum does not match"));
    }
    let version = u16::from_le_bytes(array(body, 8));
    if version > VERSION {
        return Err(IdentityError::TooNew { version });
    }
    let record_bytes = u32::from_le_bytes(array(body, 44)) as usize;
    if version == 0 || body.len() != FIXED_BYTES - 4 + record_bytes {
        return Err(damaged("its length fields are inconsistent"));
    }
    Ok(Identity {
        cores: u16::from_le_bytes(array(body, 10)),
        cluster: ClusterId(array(body, 12)),
        node: NodeId(u64::from_le_bytes(array(body, 28))),
        incarnation: Incarnation(u64::from_le_bytes(array(body, INCARNATION_OFFSET))),
        bootstrap_record: bytes.slice(FIXED_BYTES - 4..bytes.len() - 4),
    })
}

/// `N` bytes at `at`. The caller has checked the length.
fn array<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    bytes[at..at + N].try_into().expect("a slice of N bytes")
}

fn damaged(why: &str) -> IdentityError {
    IdentityError::Damaged { why: why.to_owned() }
}
