//! The files and functions that the pages about the code name must exist.
//!
//! A file is a path in backticks that ends in `.rs`. It is relative to the repository, or to the
//! `src` directory of the crate that its first segment names. Names in
//! backticks that directly follow it, separated by commas, are functions in that file:
//! `` `group/mod.rs` `propose`, `apply` ``.

use super::{Finding, Tree, links};
use crate::source;

const PAGES: &[&str] = &[
    "docs/internals/tour.md",
    "docs/internals/writes.md",
    "docs/internals/workers.md",
    "docs/internals/reads.md",
    "docs/internals/weak-writes.md",
    "docs/internals/arbitration.md",
    "docs/internals/transactions.md",
    "docs/internals/watches.md",
    "docs/internals/memory.md",
    "docs/internals/storage.md",
    "docs/internals/membership.md",
    "docs/internals/failures.md",
    "ARCHITECTURE.md",
    "CONTRIBUTING.md",
];

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let mut found = Vec::new();
    for page in PAGES {
        for (line, text) in links::prose(tree.text(page).unwrap_or_default()) {
            found.extend(problems(tree, text).into_iter().map(|message| Finding::new(page, line, message)));
        }
    }
    found
}

fn problems(tree: &Tree, line: &str) -> Vec<String> {
    // Odd parts are between backticks.
    let parts: Vec<&str> = line.split('`').collect();
    let mut problems = Vec::new();
    for (index, file) in parts.iter().enumerate().skip(1).step_by(2) {
        if !file.ends_with(".rs") {
            continue;
        }
        let Some(text) = resolve(tree, file) else {
            problems.push(format!("`{file}` does not exist; fix the path"));
            continue;
        };
        let code = source::code(text);
        for (position, &[separator, name]) in parts[index + 1..].as_chunks::<2>().0.iter().enumerate() {
            if separator != if position == 0 { " " } else { ", " } || name.ends_with(".rs") {
                break;
            }
            if source::path_uses(&code, &format!("fn {name}")).is_empty() {
                problems.push(format!("`{file}` has no function `{name}`; fix the reference"));
            }
        }
    }
    problems
}

fn resolve<'a>(tree: &'a Tree, file: &str) -> Option<&'a str> {
    let in_crate = || {
        let (name, rest) = file.split_once('/')?;
        tree.text(&format!("crates/{name}/src/{rest}"))
    };
    tree.text(file).or_else(in_crate)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(page: &str) -> usize {
        check(&Tree::of(&[
            (PAGES[0], page),
            ("crates/group/src/mod.rs", "fn propose() {}\nfn apply_all() {}\n// fn notify()"),
            ("crates/server/src/driver.rs", "pub fn read<T>() {}"),
        ]))
        .len()
    }

    #[test]
    fn existing_files_and_functions_are_accepted() {
        assert_eq!(findings("| `server/driver.rs` `read`; `group/mod.rs` `propose`, `apply_all` |"), 0);
        assert_eq!(findings("`crates/server/src/driver.rs`, `group/mod.rs`, `SET` and `GET`"), 0);
    }

    #[test]
    fn missing_files_and_functions_are_found() {
        assert_eq!(findings("`group/gone.rs` `propose`"), 1);
        assert_eq!(findings("`group/mod.rs` `propose`, `apply`, `notify`"), 2);
        assert_eq!(findings("`group/mod.rs` `read`; `server/driver.rs` `propose`"), 2);
    }
}
