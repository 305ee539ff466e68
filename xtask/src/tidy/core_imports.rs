//! In the crate `node`, only `lib.rs` and `core/` refer to the module `core`.
//!
//! `core/` owns the other modules and calls them, so an import in the other direction is a cycle.

use super::{Finding, Tree};
use crate::source;

const CRATE: &str = "crates/node/src/";

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let mut found = Vec::new();
    for (path, text) in tree.rust() {
        let Some(file) = path.strip_prefix(CRATE) else { continue };
        if file == "lib.rs" || file.starts_with("core/") {
            continue;
        }
        let code = source::code(text);
        let is_core = |import: &str| format!("{import}::").starts_with("crate::core::");
        let imports = source::imports(&code).into_iter().filter(|(_, import)| is_core(import));
        let paths = ["crate::core::", "super::core::"].into_iter().flat_map(|path| code.match_indices(path));
        let offsets = imports.map(|(at, _)| at).chain(paths.map(|(at, _)| at));
        let lines: std::collections::BTreeSet<usize> = offsets.map(|at| source::line_of(&code, at)).collect();
        for line in lines {
            let message = "only lib.rs and core/ may use `crate::core`; move the item out of core/";
            found.push(Finding::new(path, line, message));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(file: &str, text: &str) -> usize {
        check(&Tree::of(&[(&format!("{CRATE}{file}"), text)])).len()
    }

    #[test]
    fn imports_from_other_modules_are_found() {
        assert_eq!(findings("group/mod.rs", "use crate::core::Core;"), 1);
        assert_eq!(findings("group/mod.rs", "use crate::{io, core::peers::Peers};"), 1);
        assert_eq!(findings("group/reads.rs", "fn a(b: super::super::core::Core) {}"), 1);
    }

    #[test]
    fn the_module_itself_and_the_crate_root_may_import_it() {
        assert_eq!(findings("core/disk/mod.rs", "use crate::core::Core;"), 0);
        assert_eq!(findings("lib.rs", "pub use crate::core::Core;"), 0);
        assert_eq!(findings("group/mod.rs", "use core::fmt;\nuse crate::cores::Count;"), 0);
    }
}
