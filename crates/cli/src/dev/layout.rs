//! The file `dev.json` in the directory of a `dev` cluster. It stores the number of nodes, their
//! regions and the first port, so that the cluster restarts with the same layout.

use super::cluster::DevError;
use super::regions::Regions;
use console::terminal::text;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

const DEFAULT_NODES: usize = 3;
const DEFAULT_PORT: u16 = 7001;

/// The contents of `dev.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Layout {
    pub(super) nodes: usize,
    pub(super) port: u16,
    #[serde(default, skip_serializing_if = "Regions::is_empty")]
    pub(super) regions: Regions,
    /// The address that the last start listened on. A later start does not inherit it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) listen: Option<String>,
}

fn path(dir: &Path) -> PathBuf {
    dir.join("dev.json")
}

/// Returns the stored layout of this directory, or the requested one for a new cluster.
pub(super) fn resolve(
    dir: &Path,
    nodes: Option<usize>,
    port: Option<u16>,
    regions: Option<Regions>,
) -> Result<Layout, DevError> {
    let path = path(dir);
    let before: Layout = match text::read(&path) {
        Ok(text) => serde_json::from_str(&text).map_err(|error| {
            DevError(format!(
                "{} is damaged ({error}); move the directory away, or choose another with --data",
                path.display()
            ))
        })?,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            let regions = regions.unwrap_or_default();
            let nodes = nodes.unwrap_or(DEFAULT_NODES.max(regions.len()));
            if nodes < regions.len() {
                return Err(DevError(format!("{0} regions need at least --nodes {0}", regions.len())));
            }
            return Ok(Layout { nodes, port: port.unwrap_or(DEFAULT_PORT), regions, listen: None });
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
    if regions.is_some_and(|regions| regions != before.regions) {
        let stored = if before.regions.is_empty() {
            "no regions".to_owned()
        } else {
            format!("the regions {}", before.regions.list())
        };
        return Err(DevError(format!(
            "{dir} holds a cluster with {stored}: omit --regions, or choose another directory with --data"
        )));
    }
    Ok(before)
}

/// Writes `dev.json`.
pub(super) fn save(dir: &Path, layout: &Layout) -> Result<(), DevError> {
    let text = serde_json::to_string(layout).expect("numbers and names are valid JSON");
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
        let regions = |list| Regions::parse(list).ok();
        assert_eq!(
            resolve(path, None, None, None).unwrap(),
            Layout { nodes: 3, port: 7001, regions: Regions::default(), listen: None }
        );
        assert!(resolve(path, Some(1), None, regions("a,b")).unwrap_err().to_string().contains("--nodes 2"));
        let layout = resolve(path, None, Some(8001), regions("a,b,c,d,e")).unwrap();
        save(path, &layout).unwrap();
        assert_eq!((layout.nodes, resolve(path, None, None, None).unwrap()), (5, layout));
        assert!(resolve(path, None, None, regions("a")).unwrap_err().to_string().contains("a,b,c,d,e"));
        assert!(resolve(path, Some(5), Some(8001), None).is_ok());
        assert!(resolve(path, Some(3), None, None).unwrap_err().to_string().contains("--nodes 5"));
        assert!(resolve(path, None, Some(7001), None).unwrap_err().to_string().contains("--port 8001"));
        std::fs::write(path.join("dev.json"), "{").unwrap();
        assert!(resolve(path, None, None, None).is_err());
    }
}
