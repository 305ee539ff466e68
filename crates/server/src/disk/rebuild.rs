//! Empties a data directory, so that the node is rebuilt from its peers at the next start. `quartet
//! rebuild` uses this, and so does a node that finds that it has lost acknowledged state.
//!
//! The files move to a subdirectory; none is deleted. The small identity files stay, and so do
//! the conflict file and the `exemption`, which no peer can supply. A crash at any point is safe:
//! the directory is first marked, and the next start moves the remaining files before anything
//! else.
//!
//! `group::rebuild` rebuilds the replicas.

use crate::disk::DataDirDisk;
use crate::disk::lock::DataDirLock;
use crate::error::ServerError;
use metadata::MetadataState;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};
use storage::data_dir::{self, DataDirState, Phase};
use storage::disk::Disk;
use storage::{identity, metadata_copy};

/// The result of emptying a data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Emptied {
    /// The node's id.
    pub node: u64,
    /// How many files were set aside.
    pub files: usize,
    /// The subdirectory that now contains them.
    pub aside: PathBuf,
}

/// Empties the data directory of a stopped node.
///
/// # Errors
/// The directory is in use, has no identity file or has the only replica of a group, or the disk
/// failed.
pub fn empty(data: &Path) -> Result<Emptied, ServerError> {
    if !data.join(identity::IDENTITY_FILE).is_file() {
        return Err(ServerError::new(format!(
            "cannot rebuild {}: it is not the data directory of a node, because the file `{}` is missing; restore that file from a copy made after the node's last start (an older copy would reuse incarnation numbers)",
            data.display(),
            identity::IDENTITY_FILE
        )));
    }
    let _lock = DataDirLock::take(data)?;
    check_replicated(data)?;
    mark(data)?;
    let done = finish(data)?;
    done.ok_or_else(|| {
        ServerError::new("the data directory changed during the rebuild; run the command again")
    })
}

/// Fails if the stored cluster metadata shows that the node has the only replica of a group.
fn check_replicated(data: &Path) -> Result<(), ServerError> {
    let mut disk = DataDirDisk::new(data);
    let copy = metadata_copy::load(&mut disk).map_err(to_error)?;
    let metadata = copy.and_then(|(_, bytes)| MetadataState::decode(&bytes).ok());
    let (Some(metadata), Some(identity)) = (metadata, identity::load(&mut disk).map_err(to_error)?) else {
        return Ok(());
    };
    if !metadata.membership.groups.values().any(|placement| placement.is_only_on(identity.node)) {
        return Ok(());
    }
    let alternative = match metadata.members.len() {
        1 => "",
        _ => "; to continue without that data, leave the node stopped and run `quartet recover`",
    };
    Err(ServerError::new(format!(
        "cannot rebuild {}: node {} has data that no other node replicates, so nothing was changed; run `quartet restore` with a backup and a new data directory{alternative}",
        data.display(),
        identity.node
    )))
}

/// Marks the directory to be emptied. From then on no node starts on its current contents.
pub(crate) fn mark(data: &Path) -> Result<(), ServerError> {
    let mut disk = DataDirDisk::new(data);
    let known = data_dir::load(&mut disk).map_err(to_error)?.unwrap_or(DataDirState::FIRST);
    data_dir::store(&mut disk, &known.emptied(crate::os::random::number())).map_err(to_error)
}

/// Empties a marked directory. Returns `None` if it is not marked.
pub(crate) fn finish(data: &Path) -> Result<Option<Emptied>, ServerError> {
    let mut disk = DataDirDisk::new(data);
    let Some(marked) = data_dir::load(&mut disk).map_err(to_error)? else { return Ok(None) };
    if marked.phase != Phase::Clearing {
        return Ok(None);
    }
    let identity = identity::load(&mut disk).map_err(to_error)?.ok_or_else(|| {
        ServerError::new("the file `identity` is missing from the data directory; restore it")
    })?;
    let mut files = data_dir::to_set_aside(&mut disk).map_err(to_error)?;
    files.retain(|file| !crate::conflicts::is_segment(file) && file != super::exemption::FILE);
    let aside = make_aside(data)?;
    for file in &files {
        std::fs::rename(data.join(file), aside.join(file)).map_err(|error| {
            ServerError::new(format!(
                "cannot move {file} to {}: {error}; fix that and run the command again",
                aside.display()
            ))
        })?;
    }
    DataDirDisk::new(&aside).sync_dir().map_err(to_error)?;
    disk.sync_dir().map_err(to_error)?;
    data_dir::store(&mut disk, &DataDirState { phase: Phase::Empty, ..marked }).map_err(to_error)?;
    Ok(Some(Emptied { node: identity.node.0, files: files.len(), aside }))
}

fn to_error(error: impl std::fmt::Display) -> ServerError {
    ServerError::new(error.to_string())
}

/// Creates a subdirectory for the files, named after the current Unix time.
fn make_aside(data: &Path) -> Result<PathBuf, ServerError> {
    #[allow(clippy::disallowed_methods)] // the time is only used in a name
    let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs());
    let names = std::iter::once(format!("damaged-{now}")).chain((2..).map(|n| format!("damaged-{now}-{n}")));
    for name in names.take(100) {
        let aside = data.join(name);
        match crate::disk::private::create_dir(&aside) {
            Ok(()) => return Ok(aside),
            Err(error) if error.kind() == std::io::ErrorKind::AlreadyExists => {}
            Err(error) => {
                return Err(ServerError::new(format!(
                    "cannot create directory {}: {error}",
                    aside.display()
                )));
            }
        }
    }
    Err(ServerError::new(format!("cannot find an unused name for a subdirectory of {}", data.display())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::startup::bootstrap::ID_FILE;
    use proto::ids::{ClusterId, Incarnation, NodeId};
    use storage::identity::Identity;

    fn init_node_3(data: &Path) {
        let identity = Identity {
            cluster: ClusterId([7; 16]),
            node: NodeId(3),
            incarnation: Incarnation(9),
            cores: 1,
            bootstrap_record: bytes::Bytes::new(),
        };
        let mut disk = DataDirDisk::new(data);
        identity::store(&mut disk, &identity).expect("stored");
        data_dir::store(&mut disk, &DataDirState { phase: Phase::Begun, ..DataDirState::FIRST })
            .expect("stored");
        std::fs::write(data.join(ID_FILE), "f").expect("written");
        std::fs::write(data.join("log-0-00000000000000000001.seg"), "log").expect("written");
    }

    #[test]
    fn the_log_is_set_aside_and_the_data_dir_gets_a_new_number() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        init_node_3(dir.path());
        let conflicts = "conflicts-lost-0000000001.qc";
        std::fs::write(dir.path().join(conflicts), "records").expect("written");
        let done = empty(dir.path()).expect("emptied");
        assert_eq!((done.node, done.files), (3, 1));
        let kept = std::fs::read_to_string(done.aside.join("log-0-00000000000000000001.seg"));
        assert_eq!(kept.expect("it is there"), "log");
        let mut disk = DataDirDisk::new(dir.path());
        let now = data_dir::load(&mut disk).expect("whole").expect("there");
        assert!(now.number == 2 && now.nonce != 0 && now.phase == Phase::Empty);
        assert_eq!(disk.list().expect("listed"), [conflicts, data_dir::DATA_DIR_FILE, ID_FILE, "identity"]);
        // A second rebuild increments the number again, and does not collide with the first set of
        // files.
        assert_eq!(empty(dir.path()).expect("emptied").files, 0);
        assert_eq!(data_dir::load(&mut disk).expect("whole").expect("there").number, 3);
    }

    #[test]
    fn a_dir_that_has_no_identity_or_is_in_use_is_left_alone() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let error = empty(dir.path()).expect_err("it has no identity");
        assert!(error.to_string().contains("not the data directory of a node"), "{error}");
        assert!(!dir.path().join("lock").exists());
        init_node_3(dir.path());
        let _running = DataDirLock::take(dir.path()).expect("locked");
        let error = empty(dir.path()).expect_err("a node runs");
        assert!(error.to_string().contains("another node is using"), "{error}");
        assert!(dir.path().join("log-0-00000000000000000001.seg").exists());
    }
}
