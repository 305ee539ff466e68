//! The values of the crates' numeric constants.
//!
//! They are read from the source, so that a constant need not be public to appear in the manual.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// The file and the expression of each definition, by the constant's name.
#[derive(Default)]
pub(super) struct Constants(BTreeMap<String, Vec<(PathBuf, String)>>);

impl Constants {
    pub(super) fn read() -> Constants {
        let mut constants = Constants::default();
        let crates = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the directory of crates");
        let mut pending: Vec<PathBuf> = children(crates).map(|dir| dir.join("src")).collect();
        while let Some(path) = pending.pop() {
            if path.is_dir() {
                pending.extend(children(&path));
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                let file = path.strip_prefix(crates).expect("a file of a crate");
                constants.add(file, &fs::read_to_string(&path).expect("a source file"));
            }
        }
        constants
    }

    pub(super) fn add(&mut self, file: &Path, source: &str) {
        for item in source.split("const ").skip(1) {
            if let Some((item, _)) = item.split_once(';')
                && let Some((name, rest)) = item.split_once(':')
                && let Some((_, expression)) = rest.split_once('=')
            {
                let definition = (file.with_extension(""), expression.to_owned());
                self.0.entry(name.to_owned()).or_default().push(definition);
            }
        }
    }

    /// Evaluates numbers and constants with `+ - * /` and parentheses. A `Duration` gives its
    /// milliseconds. `file` is where the expression stands, if that is in the source.
    pub(super) fn evaluate(&self, expression: &str, file: Option<&Path>) -> f64 {
        let expression = expression.trim();
        let value = |part: &str| self.evaluate(part, file);
        let inside = |opening: &str| expression.strip_prefix(opening)?.strip_suffix(')');
        let operation =
            split_at_last(expression, ['+', '-']).or_else(|| split_at_last(expression, ['*', '/']));
        if let Some((left, operator, right)) = operation {
            match operator {
                '+' => value(left) + value(right),
                '-' => value(left) - value(right),
                '*' => value(left) * value(right),
                _ => value(left) / value(right),
            }
        } else if let Some(inner) = inside("(").or_else(|| inside("Duration::from_millis(")) {
            value(inner)
        } else if let Some(seconds) = inside("Duration::from_secs(") {
            1_000.0 * value(seconds)
        } else if let Ok(number) = expression.replace('_', "").parse() {
            number
        } else {
            let (file, definition) = self.find(expression, file);
            self.evaluate(definition, Some(file))
        }
    }

    /// The segments before the name may be any of the constant's crate and modules. Among several
    /// matches, that in `file` counts, or else that in a module `limits`.
    fn find(&self, path: &str, file: Option<&Path>) -> &(PathBuf, String) {
        let mut segments: Vec<&str> = path.split("::").collect();
        let name = segments.pop().expect("a name");
        let mut matches: Vec<_> = self.0.get(name).into_iter().flatten().collect();
        matches.retain(|(place, _)| segments.iter().all(|segment| place.iter().any(|it| it == *segment)));
        if let Some(local) = matches.iter().find(|(place, _)| Some(place.as_path()) == file) {
            return local;
        }
        if matches.len() > 1 && matches.iter().any(|(place, _)| place.ends_with("limits")) {
            matches.retain(|(place, _)| place.ends_with("limits"));
        }
        assert!(matches.len() == 1, "`{path}` must name one constant, but matches {matches:?}");
        matches[0]
    }
}

fn children(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(dir).expect("a directory").map(|entry| entry.expect("an entry").path())
}

/// Splits at the last of these operators that is outside parentheses.
fn split_at_last(expression: &str, operators: [char; 2]) -> Option<(&str, char, &str)> {
    let mut depth = 0;
    for (at, letter) in expression.char_indices().rev() {
        depth += i32::from(letter == ')') - i32::from(letter == '(');
        if depth == 0 && operators.contains(&letter) {
            return Some((&expression[..at], letter, &expression[at + 1..]));
        }
    }
    None
}
