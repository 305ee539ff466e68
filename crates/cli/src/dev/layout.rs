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
pub(super) struct Layout {
    pub(super) nodes: usize,
    pub(super) port: u16,
}

fn path(dir: &Path) -> PathBuf {
    dir.join("dev.json")
}

/// Returns the stored layout of this directory, or the requested one for a new cluster.
pub(super) fn resolve(dir: &Path, nodes: Option<usize>, port: Option<u16>) -> Result<Layout, DevError> {
    let path = path(dir);
    let before: Layout = match text::read(&path) {
        Ok(text) => serde_json::from_str(&text).map_err(|error| {
            DevError(format!(
                "{} is damaged ({error}); move the directory away, or choose another with --data",
                path.display()
            ))
        })?,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            return Ok(Layout { nodes: nodes.unwrap_or(DEFAULT_NODES), port: port.unwrap_or(DEFAULT_PORT) });
        }
        Err(error) => return Err(DevError(format!("cannot read {}: {error}", path.display()))),
    };
    let dir = dir.display();
    if nodes.is_some_and(|nodes| nodes != before.nodes) {
        return Err(DevError(format!(
            "{dir} holds a cluster of {} nodes: start it with --nodes {}, or choose another directory with --data",
            before.nodes, before.nodes
        )));
    }
    if port.is_some_and(|port| port != before.port) {
        return Err(DevError(format!(
            "{dir} holds a cluster at port {}: start it with --port {}, or choose another directory with --data",
            before.port, before.port
        )));
    }
    Ok(before)
}

/// Writes `dev.json`.
pub(super) fn save(dir: &Path, layout: Layout) -> Result<(), DevError> {
    let text = serde_json::to_string(&layout).expect("two numbers are valid JSON");
    let path = path(dir);
    std::fs::create_dir_all(dir).and_then(|()| std::fs::write(&path, text + "\n")).map_err(|error| {
        DevError(format!("cannot write {}: {error}; choose another directory with --data", path.display()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_existing_cluster_restarts_only_with_its_stored_layout() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path();
        assert_eq!(resolve(path, None, None).unwrap(), Layout { nodes: 3, port: 7001 });
        save(path, Layout { nodes: 5, port: 8001 }).unwrap();
        assert_eq!(resolve(path, None, None).unwrap(), Layout { nodes: 5, port: 8001 });
        assert!(resolve(path, Some(5), Some(8001)).is_ok());
        assert!(resolve(path, Some(3), None).unwrap_err().to_string().contains("--nodes 5"));
        assert!(resolve(path, None, Some(7001)).unwrap_err().to_string().contains("--port 8001"));
        std::fs::write(path.join("dev.json"), "{").unwrap();
        assert!(resolve(path, None, None).is_err());
    }
}
