//! Every Rust file must belong to a target. Otherwise it is never compiled.

use super::{Finding, Tree, modules};

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let reached = modules::walk(tree).all;
    // A package that is not a member of the workspace is built on its own, and cargo does not list
    // its targets here.
    let strangers: Vec<&str> = tree
        .ending("/Cargo.toml")
        .map(|(path, _)| path.trim_end_matches("Cargo.toml"))
        .filter(|dir| tree.workspace.members.iter().all(|package| format!("{}/", package.dir) != **dir))
        .collect();
    tree.rust()
        .filter(|(path, _)| !reached.contains(*path) && !strangers.iter().any(|dir| path.starts_with(dir)))
        .map(|(path, _)| {
            Finding::new(path, 0, "no target reaches this file: name it in a `mod`, or delete it")
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_no_module_names_is_found() {
        let tree = Tree::of(&[
            ("crates/node/src/lib.rs", "mod used;"),
            ("crates/node/src/used.rs", ""),
            ("crates/node/src/dead.rs", ""),
            ("fuzz/Cargo.toml", ""),
            ("fuzz/fuzz_targets/resp.rs", ""),
        ])
        .with_crate("node", &[]);
        let found = check(&tree);
        assert_eq!(found.len(), 1, "{found:?}");
        assert_eq!(found[0].path, "crates/node/src/dead.rs");
    }
}
