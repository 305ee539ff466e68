//! Control flow is written with `if` and `for`, and a function names each of its parameters.
//!
//! The rule reads text, so it also finds a form that clippy has no lint for.

use super::{Finding, Tree};
use crate::source;

/// Each form, with what to write instead.
const FORMS: [(&str, &str); 2] = [
    (".for_each(", "write `for`, or `if let` for an `Option`"),
    (".filter(|_|", "write this condition with `if` or a `let` chain"),
];

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let mut found = Vec::new();
    for (path, text) in tree.rust() {
        let code = source::code(text);
        let mut add = |at, message| found.push(Finding::new(path, source::line_of(&code, at), message));
        for (form, message) in FORMS {
            for (at, _) in code.match_indices(form) {
                add(at, message);
            }
        }
        for (at, _) in code.match_indices("true =>") {
            if code[..at].trim_end().ends_with(['{', '}', ',']) {
                add(at, "write `if` and `else` in place of this `match`");
            }
        }
        for (at, _) in code.match_indices("fn ") {
            if has_tuple_parameter(&code[at..]) {
                add(at, "write separate parameters, or a struct with a name");
            }
        }
    }
    found
}

/// Whether the function that begins this text takes a tuple apart in its list of parameters.
fn has_tuple_parameter(function: &str) -> bool {
    let signature = function.split(['{', ';']).next().unwrap_or(function);
    signature.contains("): (") || signature.contains("): &(")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(code: &str) -> usize {
        check(&Tree::of(&[("a.rs", code)])).len()
    }

    #[test]
    fn hidden_control_flow_and_tuple_parameters_are_found() {
        for code in [
            "fn f() { copy.into_iter().for_each(|it| g(it)); }",
            "fn f() { value.filter(|_| is_new) }",
            "fn f() { match a { true => 1, false => 2 } }",
            "fn f() { match a { false => { 2 } true => 1 } }",
            "fn f(\n    a: u8,\n    (b, c): (u8, u8),\n) {}",
        ] {
            assert_eq!(findings(code), 1, "{code}");
        }
    }

    #[test]
    fn plain_forms_are_allowed() {
        for code in [
            "fn f() { value.filter(|it| *it > 0).try_for_each(g) }",
            "fn f() { match a { Some(true) => 1, _ => 2 } }",
            "fn f(pair: (u8, u8), (time, dot): Stamp) { let (a, b): (u8, u8) = pair; }",
            "// copy.into_iter().for_each(g);",
        ] {
            assert_eq!(findings(code), 0, "{code}");
        }
    }
}
