//! Only files in `crates/node/src/consensus/` use the Raft library and its dependencies.
//!
//! Replacing the library then changes one directory, and no other code can parse its generated
//! types from untrusted bytes.

use super::{Finding, Tree};
use crate::source;

const LIBRARY: &[&str] = &["raft", "raft_proto", "protobuf", "slog"];
const PACKAGES: &[&str] = &["raft", "raft-proto", "protobuf", "slog"];

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let mut found = Vec::new();
    for (path, text) in tree.rust() {
        if path.starts_with("crates/node/src/consensus/") {
            continue;
        }
        let code = source::code(text);
        let mut places = Vec::new();
        for name in LIBRARY {
            places.extend(source::path_uses(&code, &format!("{name}::")).into_iter().map(|at| (at, *name)));
            for (at, import) in source::imports(&code) {
                if import == *name {
                    places.push((at, *name));
                }
            }
        }
        for (at, name) in places {
            let line = source::line_of(&code, at);
            let message =
                format!("`{name}` may be used only in crates/node/src/consensus/; use its wrappers");
            found.push(Finding::new(path, line, message));
        }
    }
    for package in tree.workspace.members.iter().filter(|package| package.name != "node") {
        for dependency in &package.dependencies {
            if PACKAGES.contains(&dependency.name.as_str()) {
                let manifest = format!("{}/Cargo.toml", package.dir);
                found.push(Finding::new(
                    &manifest,
                    0,
                    format!("only crate node may depend on `{}`", dependency.name),
                ));
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_one_file_may_name_the_library() {
        let text = "use raft::Storage;\nfn a(x: slog::Logger) {}";
        assert_eq!(check(&Tree::of(&[("crates/node/src/group.rs", text)])).len(), 2);
        assert!(check(&Tree::of(&[("crates/node/src/consensus/mod.rs", text)])).is_empty());
        assert!(check(&Tree::of(&[("crates/node/src/consensus/timeouts.rs", text)])).is_empty());
    }

    #[test]
    fn a_module_of_ours_may_have_the_same_name() {
        assert!(check(&Tree::of(&[("crates/sim/src/lib.rs", "use crate::raft::X;")])).is_empty());
    }

    #[test]
    fn another_crate_may_not_depend_on_it() {
        assert_eq!(check(&Tree::default().with_crate("server", &["raft"])).len(), 1);
    }
}
