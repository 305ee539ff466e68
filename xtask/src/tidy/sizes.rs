//! Limits how much state one line of code can touch: the fields of a struct, and the number of
//! files with methods of one struct. Tests do not count.
//!
//! The largest structs are listed with their counts, which may only fall.

use std::collections::{BTreeMap, BTreeSet};

use super::{Finding, Tree, modules};
use crate::source;

const MAX_FIELDS: usize = 30;
const MAX_METHOD_FILES: usize = 8;

/// A crate, a struct, its fields, and the files with its methods. Never add a row or raise a count.
const LARGE: &[(&str, &str, usize, usize)] = &[
    ("coordinator", "Coordinator", 28, 18),
    ("group", "Group", 22, 12),
    ("node", "Core", 29, 14),
    ("resp", "Connection", 24, 15),
    ("resp", "RespFrontend", 25, 8),
    ("shard", "ShardMachine", 23, 15),
    ("sim", "Cluster", 10, 11),
    ("sim", "World", 38, 33),
    ("storage", "ShardState", 14, 11),
    ("weak", "Tentative", 21, 20),
];

/// Files whose structs only list flags or metrics, and so grow with the product.
const LISTS: &[&str] = &["crates/cli/src/arguments/node.rs", "crates/observe/src/metrics.rs"];

#[derive(Default)]
struct Counts<'a> {
    path: &'a str,
    fields: usize,
    method_files: BTreeSet<&'a str>,
}

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    check_with(tree, LARGE)
}

fn check_with(tree: &Tree, large: &[(&str, &str, usize, usize)]) -> Vec<Finding> {
    let tests = modules::walk(tree).test_only;
    let mut found = Vec::new();
    for package in &tree.workspace.members {
        let mut structs = BTreeMap::new();
        let directory = format!("{}/src/", package.dir);
        for (path, text) in tree.rust().filter(|it| it.0.starts_with(&directory) && !tests.contains(it.0)) {
            let code = source::without_tests(&source::code(text));
            count(path, &code, &mut structs);
        }
        structs.retain(|_, counts| counts.fields > 0 && !LISTS.contains(&counts.path));
        for (name, Counts { path, fields, method_files }) in structs {
            let files = method_files.len();
            let listed = large.iter().find(|row| row.0 == package.name && row.1 == name);
            let most = listed.map_or((MAX_FIELDS, MAX_METHOD_FILES), |row| (row.2, row.3));
            let fix = if fields > most.0 || files > most.1 {
                "give a part of its state a type of its own"
            } else if listed.is_some() && (fields, files) != most {
                "lower its row in xtask/src/tidy/sizes.rs"
            } else {
                continue;
            };
            let message = format!("`{name}` has {fields} fields, and methods in {files} files; {fix}");
            found.push(Finding::new(path, 0, message));
        }
    }
    found
}

/// Relies on the layout of rustfmt. A struct whose fields are all `pub` is plain data, such as a
/// report, and may have any number of them.
fn count<'a>(path: &'a str, code: &str, structs: &mut BTreeMap<String, Counts<'a>>) {
    let name = |text: &str| text.chars().take_while(|it| it.is_alphanumeric()).collect::<String>();
    let mut lines = code.lines();
    while let Some(line) = lines.find(|line| !line.starts_with(' ') && line.ends_with('{')) {
        if line.starts_with("impl") && !line.contains(" for ") {
            let rest = line.strip_prefix("impl ").or(line.split_once("> ").map(|it| it.1));
            structs.entry(name(rest.unwrap_or_default())).or_default().method_files.insert(path);
        } else if let Some((_, rest)) = line.split_once("struct ") {
            let body = lines.by_ref().take_while(|line| *line != "}").filter_map(|line| line.get(4..));
            let fields: Vec<&str> = body.filter(|line| line.starts_with(char::is_alphabetic)).collect();
            let counts = structs.entry(name(rest)).or_default();
            if fields.len() > counts.fields && !fields.iter().all(|field| field.starts_with("pub ")) {
                counts.path = path;
                counts.fields = fields.len();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(text: &str, files: usize, large: &[(&str, &str, usize, usize)]) -> usize {
        let paths: Vec<String> = (0..files).map(|n| format!("crates/node/src/{n}.rs")).collect();
        let mut all = vec![("crates/node/src/lib.rs", text)];
        all.extend(paths.iter().map(|path| (path.as_str(), "impl<'a> Core<'a> {\n}")));
        check_with(&Tree::of(&all).with_crate("node", &[]), large).len()
    }

    #[test]
    fn a_struct_stays_within_the_limits_or_has_exactly_its_listed_counts() {
        let core =
            |fields| format!("pub struct Core<'a> {{\n{}}}", "    /// A.\n    a: u8,\n".repeat(fields));
        let usual = [(30, 8), (31, 8), (30, 9)].map(|(fields, files)| findings(&core(fields), files, &[]));
        assert_eq!(usual, [0, 1, 1]);
        let listed = [19, 20, 21].map(|fields| findings(&core(fields), 12, &[("node", "Core", 20, 12)]));
        assert_eq!(listed, [1, 0, 1]);
    }
}
