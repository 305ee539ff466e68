//! A crate imports only from lower layers, and a few pairs must not depend on each other.
//!
//! The table matches `ARCHITECTURE.md`. It applies to dev-dependencies too: a test that needs a
//! higher layer belongs in that layer.

use super::{Finding, Tree};

const LAYERS: &[(&str, u8)] = &[
    ("proto", 0),
    ("tls", 0),
    ("storage", 1),
    ("metadata", 1),
    ("checker", 1),
    ("workload", 1),
    ("rdb", 1),
    ("datatypes", 2),
    ("scripts", 2),
    ("node", 3),
    ("observe", 4),
    ("quartet-client", 4),
    ("resp", 5),
    ("client", 5),
    ("server", 6),
    ("sim", 6),
    ("quartet", 7),
];

/// Pairs that the layers allow and that are forbidden all the same: importer, imported crate,
/// reason.
const NEVER: &[(&str, &str, &str)] = &[
    ("quartet-client", "node", "a client knows the protocol, never the core behind it"),
    ("resp", "tls", "the driver owns sockets"),
];

/// Pairs that are allowed only as dev-dependencies, in the same form.
const ONLY_IN_TESTS: &[(&str, &str, &str)] = &[("node", "scripts", "the driver provides the interpreter")];

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let mut found = Vec::new();
    for package in &tree.workspace.members {
        let manifest = format!("{}/Cargo.toml", package.dir);
        let layer = layer_of(&package.name);
        if package.dir.starts_with("crates/") && layer.is_none() {
            found.push(Finding::new(
                &manifest,
                0,
                format!(
                    "crate `{}` has no layer: put it into ARCHITECTURE.md and xtask/src/tidy/layers.rs, or into a crate that exists",
                    package.name
                ),
            ));
        }
        // A crate depends on itself only to enable a feature for its tests.
        for dependency in package
            .dependencies
            .iter()
            .filter(|dependency| dependency.ours && dependency.name != package.name)
        {
            let whom = &dependency.name;
            let lower = match (layer, layer_of(whom)) {
                // A package outside the layers (`xtask`, benchmarks) may import any layer.
                (None, Some(_)) => true,
                (Some(mine), Some(theirs)) => theirs < mine,
                (_, None) => false,
            };
            if !lower {
                found.push(Finding::new(
                    &manifest,
                    0,
                    format!(
                        "`{}` must not import `{whom}`: a crate imports only lower layers; move the code down, or the caller up",
                        package.name
                    ),
                ));
            }
            let outside_tests = ONLY_IN_TESTS.iter().filter(|_| dependency.kind != "dev");
            if let Some((.., why)) = NEVER
                .iter()
                .chain(outside_tests)
                .find(|(who, other, _)| *who == package.name && other == whom)
            {
                found.push(Finding::new(
                    &manifest,
                    0,
                    format!("`{}` must not import `{whom}`: {why}", package.name),
                ));
            }
        }
    }
    found
}

fn layer_of(name: &str) -> Option<u8> {
    LAYERS.iter().find(|(known, _)| *known == name).map(|(_, layer)| *layer)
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
    fn a_crate_without_a_layer_is_found() {
        assert_eq!(findings("core-api", &[]), 1);
    }
}
