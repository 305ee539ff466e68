//! Limits how much state one line of code can touch: the fields of a struct, and the number of
//! files with methods of one struct. Tests do not count.
//!
//! The largest structs are listed with their counts, which may only fall. The structs through which
//! components share state have a lower limit, and few functions may take all of `Env` as mutable.

use std::collections::{BTreeMap, BTreeSet};

use super::{Finding, Tree, modules};
use crate::source;

const MAX_FIELDS: usize = 30;
const MAX_METHOD_FILES: usize = 8;
const MAX_SHARED_FIELDS: usize = 15;
const MAX_MUTABLE_ENV_FUNCTIONS: usize = 40;

/// The structs whose fields are open to many functions, with their crates.
const SHARED: &[(&str, &str)] =
    &[("group", "GroupContext"), ("node", "Env"), ("resp", "Shared"), ("weak", "TentativeContext")];

/// A crate, a struct, its fields, and the files with its methods. Never add a row or raise a count.
const LARGE: &[(&str, &str, usize, usize)] = &[
    ("coordinator", "Coordinator", 28, 18),
    ("group", "Group", 22, 12),
    ("node", "Core", 29, 14),
    ("resp", "Connection", 24, 15),
    ("resp", "RespFrontend", 25, 8),
    ("shard", "ShardMachine", 21, 15),
    ("sim", "Cluster", 10, 11),
    ("sim", "World", 38, 32),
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
        let mut sources = Vec::new();
        let directory = format!("{}/src/", package.dir);
        for (path, text) in tree.rust().filter(|it| it.0.starts_with(&directory) && !tests.contains(it.0)) {
            let code = source::without_tests(&source::code(text));
            count(&package.name, path, &code, &mut structs);
            sources.push(code);
        }
        if package.name == "node"
            && let Some(env) = structs.get("Env")
        {
            let functions = mutable_env_functions(&sources.join("\n"));
            if functions > MAX_MUTABLE_ENV_FUNCTIONS {
                let message = format!(
                    "{functions} functions take `&mut Env`, but at most {MAX_MUTABLE_ENV_FUNCTIONS} may; pass each only the parts that it uses"
                );
                found.push(Finding::new(env.path, 0, message));
            }
        }
        structs.retain(|_, counts| counts.fields > 0 && !LISTS.contains(&counts.path));
        for (name, Counts { path, fields, method_files }) in structs {
            let files = method_files.len();
            let listed = large.iter().find(|row| row.0 == package.name && row.1 == name);
            let max_fields = if is_shared(&package.name, &name) { MAX_SHARED_FIELDS } else { MAX_FIELDS };
            let most = listed.map_or((max_fields, MAX_METHOD_FILES), |row| (row.2, row.3));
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

fn is_shared(package: &str, name: &str) -> bool {
    SHARED.contains(&(package, name))
}

/// The identifier at the start of `text`.
fn name(text: &str) -> String {
    text.chars().take_while(|it| it.is_alphanumeric()).collect()
}

/// The type whose inherent methods follow this line, if it begins such a block.
fn implemented(line: &str) -> Option<String> {
    let is_inherent = line.starts_with("impl") && !line.contains(" for ");
    let rest = line.strip_prefix("impl ").or(line.split_once("> ").map(|it| it.1));
    is_inherent.then(|| name(rest.unwrap_or_default()))
}

/// Relies on the layout of rustfmt. A struct whose fields are all `pub` is plain data, such as a
/// report, and may have any number of them, unless it is in `SHARED`.
fn count<'a>(package: &str, path: &'a str, code: &str, structs: &mut BTreeMap<String, Counts<'a>>) {
    let mut lines = code.lines();
    while let Some(line) = lines.find(|line| !line.starts_with(' ') && line.ends_with('{')) {
        if let Some(name) = implemented(line) {
            structs.entry(name).or_default().method_files.insert(path);
        } else if let Some((_, rest)) = line.split_once("struct ") {
            let body = lines.by_ref().take_while(|line| *line != "}").filter_map(|line| line.get(4..));
            let fields: Vec<&str> = body.filter(|line| line.starts_with(char::is_alphabetic)).collect();
            let is_open = fields.iter().all(|field| field.starts_with("pub "));
            let counts = structs.entry(name(rest)).or_default();
            if fields.len() > counts.fields && (!is_open || is_shared(package, &name(rest))) {
                counts.path = path;
                counts.fields = fields.len();
            }
        }
    }
}

/// Counts the functions that take `&mut Env`, or a mutable context that holds one, as a parameter
/// or as `self`.
fn mutable_env_functions(code: &str) -> usize {
    let borrows = |text: &str, wanted: &str| text.split("mut ").skip(1).any(|rest| name(rest) == wanted);
    let mut types = vec!["Env".to_owned()];
    for item in code.split("\n}") {
        let fields = item.split_once("struct ").filter(|(_, rest)| !rest.contains("fn "));
        types.extend(fields.filter(|(_, rest)| borrows(rest, "Env")).map(|(_, rest)| name(rest)));
    }
    let mut functions = 0;
    for item in code.split("\n}") {
        let has_own_methods = item.lines().find_map(implemented).is_some_and(|it| types.contains(&it));
        let signatures = item.split("fn ").skip(1).filter_map(|rest| rest.split(" {\n").next());
        let takes_env = |signature: &&str| {
            has_own_methods && borrows(signature, "self") || types.iter().any(|it| borrows(signature, it))
        };
        functions += signatures.filter(takes_env).count();
    }
    functions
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

    #[test]
    fn a_shared_struct_has_a_lower_limit_even_if_its_fields_are_public() {
        let open = |name, fields| format!("pub struct {name} {{\n{}}}", "    pub a: u8,\n".repeat(fields));
        let cases = [("Env", 15), ("Env", 16), ("Report", 31)];
        assert_eq!(cases.map(|(name, fields)| findings(&open(name, fields), 0, &[])), [0, 1, 0]);
    }

    #[test]
    fn few_functions_take_the_whole_environment_as_mutable() {
        let three = "struct Env {\n    a: u8,\n}\n\
            impl Env {\n    fn reads(&self) {\n    }\n    fn first(&mut self) {\n    }\n}\n\
            struct Context<'a> {\n    env: &'a mut Env,\n}\n\
            impl Context<'_> {\n    fn second(&mut self) {\n    }\n}\n\
            fn third(\n    ctx: &mut Context<'_>,\n) {\n}\n\
            fn reads(env: &Env, other: &mut Envelope) {\n}\n";
        let with = |more| findings(&(three.to_owned() + &"fn f(env: &mut Env) {\n}\n".repeat(more)), 0, &[]);
        assert_eq!([37, 38].map(with), [0, 1]);
    }
}
