//! A crate imports only from lower layers, and a few pairs must not depend on each other.
//!
//! The table matches the diagram in `ARCHITECTURE.md`. It applies to dev-dependencies too: a test
//! that needs a higher layer belongs in that layer.

use super::{Finding, Tree};
use crate::workspace::Dependency;

/// From the lowest.
const LAYERS: &[&[&str]] = &[
    &["proto", "tls", "seeded"],
    &["storage", "metadata", "checker", "workload", "rdb", "maps", "instruments"],
    &["datatypes", "consensus", "scripts", "quartet-client"],
    &["shard", "worker", "console"],
    &["coordinator", "group", "transfer"],
    &["weak", "sequencer"],
    &["node"],
    &["observe", "scenarios"],
    &["resp"],
    &["server", "sim"],
    &["quartet"],
];

/// The Raft library and its dependencies, which only `consensus` may use. Replacing the library
/// then changes one crate, and no other can parse its generated types from untrusted bytes.
const RAFT: &[&str] = &["raft", "raft-proto", "protobuf", "slog"];

/// Pairs that the layers allow and that are forbidden all the same: importer, imported crate,
/// reason.
const NEVER: &[(&str, &str, &str)] = &[
    ("coordinator", "shard", "it reaches a replica only by messages, even on its own node"),
    ("weak", "coordinator", "it replies by messages"),
    ("sequencer", "coordinator", "it replies by messages"),
    ("resp", "tls", "the driver owns sockets"),
];

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let mut found = Vec::new();
    for package in &tree.workspace.members {
        let name = package.name.as_str();
        let manifest = format!("{}/Cargo.toml", package.dir);
        if package.dir.starts_with("crates/") && layer_of(name).is_none() {
            let message = "the crate has no layer; add it to ARCHITECTURE.md and xtask/src/tidy/layers.rs";
            found.push(Finding::new(&manifest, 0, message));
        }
        // A crate depends on itself only to enable a feature for its tests.
        for dependency in package.dependencies.iter().filter(|dependency| dependency.name != name) {
            if let Some(why) = objection(name, dependency) {
                let message = format!("`{name}` must not import `{}`: {why}", dependency.name);
                found.push(Finding::new(&manifest, 0, message));
            }
        }
    }
    found
}

fn objection(importer: &str, dependency: &Dependency) -> Option<&'static str> {
    let name = dependency.name.as_str();
    // A package outside the layers (`xtask`, benchmarks) may import any layer.
    let layer = layer_of(importer).unwrap_or(LAYERS.len());
    if RAFT.contains(&name) {
        (importer != "consensus").then_some("use the wrappers in `consensus`")
    } else if dependency.ours && layer_of(name).is_none_or(|other| other >= layer) {
        Some("a crate imports only lower layers; move the code down, or the caller up")
    } else if name == "scripts" && dependency.kind != "dev" && Some(layer) <= layer_of("node") {
        Some("the driver provides the interpreter")
    } else {
        NEVER.iter().find(|pair| (pair.0, pair.1) == (importer, name)).map(|pair| pair.2)
    }
}

fn layer_of(name: &str) -> Option<usize> {
    LAYERS.iter().position(|layer| layer.contains(&name))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(name: &str, ours: &[&str]) -> usize {
        check(&Tree::default().with_crate(name, ours)).len()
    }

    #[test]
    fn lower_layers_may_be_imported() {
        assert_eq!(findings("node", &["proto", "storage", "checker"]), 0);
        assert_eq!(findings("quartet", &["server", "sim", "quartet-client", "proto"]), 0);
    }

    #[test]
    fn equal_and_higher_layers_may_not() {
        assert_eq!(findings("server", &["sim"]), 1);
        assert_eq!(findings("sim", &["server"]), 1);
        assert_eq!(findings("node", &["observe"]), 1);
        assert_eq!(findings("resp", &["observe", "server", "tls"]), 2);
        assert_eq!(findings("storage", &["metadata", "node"]), 2);
        assert_eq!(findings("quartet", &["xtask"]), 1);
    }

    #[test]
    fn the_client_never_imports_the_node() {
        assert_eq!(findings("quartet-client", &["proto", "node"]), 1);
    }

    #[test]
    fn only_the_tests_of_the_node_import_lua() {
        let mut tree = Tree::default().with_crate("node", &["scripts"]);
        assert_eq!(check(&tree).len(), 1);
        tree.workspace.members[0].dependencies[0].kind = "dev".into();
        assert_eq!(check(&tree).len(), 0);
    }

    #[test]
    fn only_one_crate_imports_the_raft_library() {
        assert_eq!((findings("consensus", &["raft"]), findings("group", &["raft"])), (0, 1));
    }

    #[test]
    fn a_crate_without_a_layer_is_found() {
        assert_eq!(findings("core-api", &[]), 1);
    }
}
