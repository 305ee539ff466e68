//! `cargo xtask tidy`: checks the repository's rules.
//!
//! A rule is a function from the [`Tree`] to findings. Each has its own file and a unit test that
//! shows it can fail. A finding names the location, the problem and the fix. Rules read only the
//! tree in memory and write nothing.

mod changelog;
mod citations;
mod code_references;
mod dead_files;
mod dependency_lines;
mod determinism;
mod drivers;
mod harnesses;
mod headers;
mod ignored_tests;
mod layers;
mod links;
mod modules;
mod old_protocols;
mod outside;
mod packed_assignments;
mod plain_forms;
mod planted;
mod retired_terms;
mod sizes;
mod widths;
mod words;

use std::path::Path;
use std::process::ExitCode;

use anyhow::Result;

use crate::files::{self, Files};
use crate::licences;
use crate::workspace::Workspace;

/// The repository as the rules read it: every file that git tracks or would track, and the
/// workspace as cargo describes it.
#[derive(Default)]
pub(crate) struct Tree {
    files: Files,
    workspace: Workspace,
}

/// A violation of a rule.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Finding {
    path: String,
    /// From 1; 0 when the whole file is meant.
    line: usize,
    message: String,
}

impl Finding {
    fn new(path: &str, line: usize, message: impl Into<String>) -> Finding {
        Finding { path: path.to_owned(), line, message: message.into() }
    }
}

type Rule = fn(&Tree) -> Vec<Finding>;

const RULES: &[(&str, Rule)] = &[
    ("layers", layers::check),
    ("determinism", determinism::check),
    ("drivers", drivers::check),
    ("harnesses", harnesses::check),
    ("planted bugs", planted::check),
    ("ignored tests", ignored_tests::check),
    ("headers", headers::check),
    ("sizes", sizes::check),
    ("packed assignments", packed_assignments::check),
    ("plain forms", plain_forms::check),
    ("old protocols", old_protocols::check),
    ("dead files", dead_files::check),
    ("words", words::check),
    ("retired terms", retired_terms::check),
    ("dependency lines", dependency_lines::check),
    ("links", links::check),
    ("citations", citations::check),
    ("code references", code_references::check),
    ("widths", widths::check),
    ("outside", outside::check),
    ("changelog", changelog::check),
    ("licences", licence_findings),
];

/// Runs every rule and prints what they found.
pub(crate) fn run(root: &Path) -> Result<ExitCode> {
    let tree = Tree::load(root)?;
    let mut failed = 0;
    for (name, rule) in RULES {
        let mut findings = rule(&tree);
        findings.sort();
        for Finding { path, line, message } in &findings {
            let place = if *line == 0 { path.clone() } else { format!("{path}:{line}") };
            println!("{place}: [{name}] {message}");
        }
        failed += findings.len();
    }
    if failed == 0 {
        println!("tidy: {} rules hold for {} files", RULES.len(), tree.files.len());
        Ok(ExitCode::SUCCESS)
    } else {
        println!("tidy: {failed} findings");
        Ok(ExitCode::FAILURE)
    }
}

fn licence_findings(tree: &Tree) -> Vec<Finding> {
    licences::check(&tree.workspace)
        .into_iter()
        .map(|message| Finding::new("Cargo.lock", 0, message))
        .collect()
}

impl Tree {
    fn load(root: &Path) -> Result<Tree> {
        Ok(Tree { files: files::load(root)?, workspace: Workspace::load(root)? })
    }

    /// Every file whose path ends so, with its text.
    fn ending<'a>(&'a self, ending: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.files
            .iter()
            .filter(move |(path, _)| path.ends_with(ending))
            .map(|(path, text)| (path.as_str(), text.as_str()))
    }

    /// Every Rust file.
    fn rust(&self) -> impl Iterator<Item = (&str, &str)> {
        self.ending(".rs")
    }

    fn text(&self, path: &str) -> Option<&str> {
        self.files.get(path).map(String::as_str)
    }
}

#[cfg(test)]
impl Tree {
    /// A tree of a few files, for a rule's own test.
    fn of(files: &[(&str, &str)]) -> Tree {
        Tree { files: files::of(files), workspace: Workspace::default() }
    }

    /// Adds a package of ours in `crates/`, with a library at `src/lib.rs` and path dependencies on
    /// others of ours.
    fn with_crate(mut self, name: &str, ours: &[&str]) -> Tree {
        use crate::workspace::{Dependency, EntryFile, Package};
        let dependencies = ours
            .iter()
            .map(|name| Dependency {
                name: (*name).into(),
                kind: "normal".into(),
                features: vec![],
                ours: true,
            })
            .collect();
        self.workspace.members.push(Package {
            name: name.into(),
            version: "0.1.0".into(),
            dir: format!("crates/{name}"),
            dependencies,
            entry_files: vec![EntryFile { path: format!("crates/{name}/src/lib.rs"), kind: "lib".into() }],
            ..Package::default()
        });
        self
    }
}
