//! Empties a data folder, so that the node's peers can fill it at the next start. `quartet rebuild`
//! does that, and a node whose folder has forgotten what the node had promised.
//!
//! It moves the files into a folder inside the data folder and deletes none. The small files with
//! the node's identity stay (`storage::folder`). A crash at any point is safe: the folder is first
//! marked as being emptied, and the next start moves the rest before anything else.
//!
//! Not here: how the replicas are rebuilt (`node::group::rebuild`).

use crate::disk::FolderDisk;
use crate::lock::FolderLock;
use crate::refusal::Refusal;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};
use storage::disk::Disk;
use storage::folder::{self, Folder, Phase};
use storage::identity;

/// The result of emptying a folder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Emptied {
    /// The node's id.
    pub node: u64,
    /// How many files were set aside.
    pub files: usize,
    /// The folder that has them now.
    pub aside: PathBuf,
}

/// Empties the data folder of a node that does not run.
///
/// # Errors
/// A sentence: the folder is no node's, a node runs on it, its identity is missing, or the disk
/// failed.
pub fn empty(data: &Path) -> Result<Emptied, Refusal> {
    if !data.join(identity::IDENTITY_FILE).is_file() {
        return Err(Refusal::new(format!(
            "{} is not the data folder of a node: it has no file `{}`. Without that file nothing says which node this is, and it cannot be rebuilt; restore the file from a copy of the folder that was made after the node's last start (an older one would give numbers out twice)",
            data.display(),
            identity::IDENTITY_FILE
        )));
    }
    let _lock = FolderLock::take(data)?;
    mark(data)?;
    let done = finish(data)?;
    done.ok_or_else(|| Refusal::new("the file `folder` has just changed"))
}

/// Marks the folder as one that is to be emptied. From then on no node starts on it as it is.
pub(crate) fn mark(data: &Path) -> Result<(), Refusal> {
    let mut disk = FolderDisk::new(data);
    let known = folder::load(&mut disk).map_err(sentence)?.unwrap_or(Folder::FIRST);
    folder::store(&mut disk, &known.emptied(crate::random::number())).map_err(sentence)
}

/// Empties a folder that is marked. Returns `None` if it is not.
pub(crate) fn finish(data: &Path) -> Result<Option<Emptied>, Refusal> {
    let mut disk = FolderDisk::new(data);
    let Some(marked) = folder::load(&mut disk).map_err(sentence)? else { return Ok(None) };
    if marked.phase != Phase::Clearing {
        return Ok(None);
    }
    let identity = identity::load(&mut disk)
        .map_err(sentence)?
        .ok_or_else(|| Refusal::new("the file `identity` is missing from the data folder; restore it"))?;
    let files = folder::to_set_aside(&mut disk).map_err(sentence)?;
    let aside = make_aside(data)?;
    for file in &files {
        std::fs::rename(data.join(file), aside.join(file)).map_err(|error| {
            Refusal::new(format!(
                "{file} cannot be moved to {}: {error}; mend that and run the command again",
                aside.display()
            ))
        })?;
    }
    FolderDisk::new(&aside).sync_folder().map_err(sentence)?;
    disk.sync_folder().map_err(sentence)?;
    folder::store(&mut disk, &Folder { phase: Phase::Empty, ..marked }).map_err(sentence)?;
    Ok(Some(Emptied { node: identity.node.0, files: files.len(), aside }))
}

fn sentence(error: impl std::fmt::Display) -> Refusal {
    Refusal::new(error.to_string())
}

/// A new folder for the files, named after the present second.
fn make_aside(data: &Path) -> Result<PathBuf, Refusal> {
    #[allow(clippy::disallowed_methods)] // a name for people, and no decision rests on it
    let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs());
    let names = std::iter::once(format!("damaged-{now}")).chain((2..).map(|n| format!("damaged-{now}-{n}")));
    for name in names.take(100) {
        let aside = data.join(name);
        match crate::private::create_dir(&aside) {
            Ok(()) => return Ok(aside),
            Err(error) if error.kind() == std::io::ErrorKind::AlreadyExists => {}
            Err(error) => {
                return Err(Refusal::new(format!("cannot make the folder {}: {error}", aside.display())));
            }
        }
    }
    Err(Refusal::new(format!("cannot find a name for a new folder in {}", data.display())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::ids::{ClusterId, Incarnation, NodeId};
    use storage::identity::Identity;

    fn folder_of_node_3(data: &Path) {
        let identity = Identity {
            cluster: ClusterId([7; 16]),
            node: NodeId(3),
            incarnation: Incarnation(9),
            cores: 1,
            founding: bytes::Bytes::new(),
        };
        let mut disk = FolderDisk::new(data);
        identity::store(&mut disk, &identity).expect("stored");
        folder::store(&mut disk, &Folder { phase: Phase::Begun, ..Folder::FIRST }).expect("stored");
        std::fs::write(data.join("founder"), "f").expect("written");
        std::fs::write(data.join("log-0-00000000000000000001.seg"), "log").expect("written");
    }

    #[test]
    fn the_log_is_set_aside_and_the_folder_says_that_it_is_another_one_now() {
        let folder = tempfile::tempdir().expect("a folder");
        folder_of_node_3(folder.path());
        let done = empty(folder.path()).expect("emptied");
        assert_eq!((done.node, done.files), (3, 1));
        let kept = std::fs::read_to_string(done.aside.join("log-0-00000000000000000001.seg"));
        assert_eq!(kept.expect("it is there"), "log");
        let mut disk = FolderDisk::new(folder.path());
        let now = folder::load(&mut disk).expect("whole").expect("there");
        assert!(now.number == 2 && now.nonce != 0 && now.phase == Phase::Empty);
        assert_eq!(disk.list().expect("listed"), ["folder", "founder", "identity"]);
        // A second time: it counts as yet another folder, and the first set of files is not in the
        // way.
        assert_eq!(empty(folder.path()).expect("emptied").files, 0);
        assert_eq!(folder::load(&mut disk).expect("whole").expect("there").number, 3);
    }

    #[test]
    fn a_folder_that_is_no_nodes_or_is_in_use_is_left_alone() {
        let folder = tempfile::tempdir().expect("a folder");
        let error = empty(folder.path()).expect_err("it has no identity");
        assert!(error.to_string().contains("not the data folder of a node"), "{error}");
        assert!(!folder.path().join("lock").exists());
        folder_of_node_3(folder.path());
        let _running = FolderLock::take(folder.path()).expect("locked");
        let error = empty(folder.path()).expect_err("a node runs");
        assert!(error.to_string().contains("another node is using"), "{error}");
        assert!(folder.path().join("log-0-00000000000000000001.seg").exists());
    }
}
