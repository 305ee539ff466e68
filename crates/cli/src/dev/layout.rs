//! The file `dev.json` in the directory of a `dev` cluster. It stores the number of nodes and the
//! first port, so that the cluster restarts with the same layout.

use super::cluster::DevError;
use crate::terminal::text;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

const DEFAULT_NODES: usize = 3;
const DEFAULT_PORT: u16 = 7001;

/// The contents of `dev.json`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Remembered {
    pub(super) nodes: usize,
    pub(super) port: u16,
}

fn path(folder: &Path) -> PathBuf {
    folder.join("dev.json")
}

/// Returns the stored layout of this directory, or the requested one for a new cluster.
pub(super) fn settle(folder: &Path, nodes: Option<usize>, port: Option<u16>) -> Result<Remembered, DevError> {
    let path = path(folder);
    let before: Remembered = match text::read(&path) {
        Ok(text) => serde_json::from_str(&text).map_err(|error| {
            DevError(format!(
                "{} is damaged ({error}); move the directory away, or choose another with --data",
                path.display()
            ))
        })?,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            return Ok(Remembered {
                nodes: nodes.unwrap_or(DEFAULT_NODES),
                port: port.unwrap_or(DEFAULT_PORT),
            });
        }
        Err(error) => return Err(DevError(format!("cannot read {}: {error}", path.display()))),
    };
    let folder = folder.display();
    if nodes.is_some_and(|nodes| nodes != before.nodes) {
        return Err(DevError(format!(
            "{folder} holds a cluster of {} nodes: start it with --nodes {}, or choose another directory with --data",
            before.nodes, before.nodes
        )));
    }
    if port.is_some_and(|port| port != before.port) {
        return Err(DevError(format!(
            "{folder} holds a cluster at port {}: start it with --port {}, or choose another directory with --data",
            before.port, before.port
        )));
    }
    Ok(before)
}

/// Writes `dev.json`.
pub(super) fn remember(folder: &Path, remembered: Remembered) -> Result<(), DevError> {
    let text = serde_json::to_string(&remembered).expect("two numbers are valid JSON");
    let path = path(folder);
    std::fs::create_dir_all(folder).and_then(|()| std::fs::write(&path, text + "\n")).map_err(|error| {
        DevError(format!("cannot write {}: {error}; choose another directory with --data", path.display()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_existing_cluster_restarts_only_with_its_stored_layout() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path();
        assert_eq!(settle(path, None, None).unwrap(), Remembered { nodes: 3, port: 7001 });
        remember(path, Remembered { nodes: 5, port: 8001 }).unwrap();
        assert_eq!(settle(path, None, None).unwrap(), Remembered { nodes: 5, port: 8001 });
        assert!(settle(path, Some(5), Some(8001)).is_ok());
        assert!(settle(path, Some(3), None).unwrap_err().to_string().contains("--nodes 5"));
        assert!(settle(path, None, Some(7001)).unwrap_err().to_string().contains("--port 8001"));
        std::fs::write(path.join("dev.json"), "{").unwrap();
        assert!(settle(path, None, None).is_err());
    }
}
