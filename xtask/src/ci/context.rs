//! The directories and source files of a run. From them come the placeholders and the environment
//! of each command (see `step.rs`).

use std::ffi::OsStr;
use std::hash::{BuildHasher, RandomState};
use std::path::{Path, PathBuf};

use super::step::Step;
use crate::files::Files;
use crate::tiers::{self, Tier};

/// The list of scripts that are exempt from linting.
const UNLINTED: &str = ".ci/unlinted.txt";

/// What the steps of one run have in common.
pub(super) struct Context {
    pub(super) root: PathBuf,
    pub(super) target: PathBuf,
    pub(super) files: Files,
    /// This program. It is looked up once, because a build may replace the file.
    xtask: PathBuf,
    seed: u64,
}

impl Context {
    pub(super) fn new(root: PathBuf, target: PathBuf, files: Files) -> Context {
        // 48 bits are short enough to type, and far from the fixed seeds.
        let seed = RandomState::new().hash_one(()) >> 16;
        Context { root, target, files, xtask: std::env::current_exe().unwrap_or_default(), seed }
    }

    /// The directory into which `.ci/run` installs tools.
    pub(super) fn tools(&self) -> PathBuf {
        self.root.join("target/gate")
    }

    /// Splits a command into arguments and replaces its placeholders.
    pub(super) fn expand(&self, command: &str) -> Vec<String> {
        let mut arguments = Vec::new();
        for word in command.split_whitespace() {
            match word.strip_prefix("{scripts:").and_then(|rest| rest.strip_suffix('}')) {
                Some(extension) => arguments.extend(self.scripts(extension)),
                None => arguments.push(self.expand_word(word)),
            }
        }
        arguments
    }

    fn expand_word(&self, word: &str) -> String {
        let mut word = word
            .replace("{target}", &self.target.to_string_lossy())
            .replace("{tools}", &self.tools().to_string_lossy())
            .replace("{xtask}", &self.xtask.to_string_lossy())
            .replace("{seed}", &self.seed.to_string());
        for (placeholder, tier) in [("{tests:ci}", Tier::Ci), ("{tests:soak}", Tier::Soak)] {
            if word.contains(placeholder) {
                word = word.replace(placeholder, &tiers::filter(&self.files, tier));
            }
        }
        word
    }

    fn scripts(&self, extension: &str) -> Vec<String> {
        let exempt: Vec<&str> = self.files.get(UNLINTED).map_or(Vec::new(), |list| list.lines().collect());
        let is_linted = |(path, text): &(&String, &String)| {
            language(path, text) == Some(extension) && !exempt.contains(&path.as_str())
        };
        self.files.iter().filter(is_linted).map(|(path, _)| path.clone()).collect()
    }

    /// The variables that tell programs where the installed tools are.
    pub(super) fn tool_variables(&self) -> Vec<(String, String)> {
        [("PYTHONPATH", "python"), ("NODE_PATH", "node/node_modules"), ("REDIS_SOURCE", "redis")]
            .map(|(name, directory)| (name.to_owned(), self.tools().join(directory).display().to_string()))
            .into()
    }

    /// The variables that a step adds to the inherited environment.
    pub(super) fn environment(&self, step: &Step) -> Vec<(String, String)> {
        let mut variables = self.tool_variables();
        variables.push(("PYTHONUNBUFFERED".to_owned(), "1".to_owned()));
        if let Some(build) = step.build {
            let binary = self.target.join(build.binary());
            variables.push(("QUARTET_BIN".to_owned(), binary.display().to_string()));
        }
        variables.extend(step.environment.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())));
        variables
    }
}

/// The usual extension of a script's language. A file without an extension is classified by its
/// first line.
fn language(path: &str, text: &str) -> Option<&'static str> {
    let interpreter = || text.lines().next()?.strip_prefix("#!")?.rsplit(['/', ' ']).next();
    match Path::new(path).extension().and_then(OsStr::to_str).or_else(interpreter)? {
        "py" | "python3" => Some("py"),
        "js" | "cjs" | "mjs" | "node" => Some("js"),
        "sh" | "bash" => Some("sh"),
        _ => None,
    }
}

#[cfg(test)]
impl Context {
    /// A context with a few files, for tests.
    pub(super) fn of(files: &[(&str, &str)]) -> Context {
        Context::new(".".into(), "/t".into(), crate::files::of(files))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_are_found_by_extension_or_interpreter() {
        let context = Context::of(&[("a.mjs", ""), ("hook", "#!/usr/bin/env bash\n"), ("LICENSE", "sh")]);
        assert_eq!(context.expand("{scripts:js} {scripts:sh}"), ["a.mjs", "hook"]);
    }

    #[test]
    fn placeholders_are_replaced() {
        let context = Context { seed: 7, ..Context::of(&[]) };
        assert_eq!(context.expand("{target}/debug/sim --from {seed}"), ["/t/debug/sim", "--from", "7"]);
    }

    #[test]
    fn every_script_is_linted_unless_it_is_listed() {
        let files =
            [(UNLINTED, "# old\nold.py\n"), ("old.py", ""), ("a/old.py", ""), ("b.py", ""), ("c.sh", "")];
        assert_eq!(Context::of(&files).expand("ruff {scripts:py}"), ["ruff", "a/old.py", "b.py"]);
    }
}
