//! A statement assigns one thing: `let (a, b) = (x, y);` makes the reader match names to values by
//! position, and a change of one value shows as a change of all.
//!
//! The form is allowed where the right side uses a name from the left, as a swap does.

use super::{Finding, Tree};
use crate::source;
use std::ops::Range;

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let mut found = Vec::new();
    for (path, text) in tree.rust() {
        let code = source::code(text);
        for (left, right) in tuple_assignments(&code) {
            // The text has the names in format strings, which the code lacks.
            let values = &text[right];
            if !places(&code[left.clone()]).iter().any(|place| is_used(place, values)) {
                let line = source::line_of(&code, left.start);
                found.push(Finding::new(path, line, "write one statement for each of these assignments"));
            }
        }
    }
    found
}

/// The two sides of each statement that assigns a tuple expression to a tuple.
fn tuple_assignments(code: &str) -> Vec<(Range<usize>, Range<usize>)> {
    let at_parenthesis = |(start, _)| {
        if !begins_assignment(code[..start].trim_end()) {
            return None;
        }
        let left = start..tuple_end(code, start)?;
        let mut rest = code[left.end..].trim_start();
        if let Some(types) = rest.strip_prefix(':').map(str::trim_start).filter(|it| it.starts_with('(')) {
            rest = types[tuple_end(types, 0)?..].trim_start();
        }
        let rest = rest.strip_prefix('=').map(str::trim_start).filter(|it| it.starts_with('('))?;
        let right_start = code.len() - rest.len();
        let right = right_start..tuple_end(code, right_start)?;
        code[right.end..].trim_start().starts_with([';', ',', '}', ')']).then_some((left, right))
    };
    code.match_indices('(').filter_map(at_parenthesis).collect()
}

fn begins_assignment(before: &str) -> bool {
    let before = before.strip_suffix("let").map_or(before, str::trim_end);
    before.ends_with([';', '{', '}', '|', ']']) || before.ends_with("=>")
}

/// The end of the parentheses that begin here, if they have a comma of their own.
fn tuple_end(code: &str, start: usize) -> Option<usize> {
    let mut depth = 0;
    let mut has_comma = false;
    for (offset, byte) in code[start..].bytes().enumerate() {
        match byte {
            b'(' | b'[' | b'{' => depth += 1,
            b')' if depth == 1 => return has_comma.then_some(start + offset + 1),
            b')' | b']' | b'}' => depth -= 1,
            b',' if depth == 1 => has_comma = true,
            _ => {}
        }
    }
    None
}

/// The variables and fields in a text, such as `["self", "count"]`. A method counts as a use of the
/// whole place that it is called on.
fn places(text: &str) -> Vec<Vec<&str>> {
    let is_name = |it: char| it.is_alphanumeric() || it == '_';
    let mut found: Vec<Vec<&str>> = Vec::new();
    let mut is_in_place = false;
    let mut rest = text;
    while let Some(start) = rest.find(is_name) {
        let gap = rest[..start].trim();
        let len = rest[start..].find(|it| !is_name(it)).unwrap_or(rest.len() - start);
        let name = &rest[start..start + len];
        rest = &rest[start + len..];
        let is_member = gap.ends_with('.') && !gap.ends_with("..");
        let is_call = rest.starts_with(['(', ':']) && is_member;
        match found.last_mut() {
            Some(place) if is_in_place && gap == "." && !is_call => place.push(name),
            _ if is_member || matches!(name, "mut" | "ref" | "_") => is_in_place = false,
            _ => {
                found.push(vec![name]);
                is_in_place = true;
            }
        }
    }
    found
}

/// Whether a text uses a place, a part of it, or something that contains it.
fn is_used(place: &[&str], text: &str) -> bool {
    places(text).iter().any(|used| used.starts_with(place) || place.starts_with(used))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(statement: &str) -> usize {
        check(&Tree::of(&[("a.rs", &format!("fn f() {{\n    {statement}\n}}"))])).len()
    }

    #[test]
    fn unrelated_assignments_in_a_tuple_are_found() {
        for statement in [
            "let (a, mut b) = (f(1, 2), c.b);",
            "let (a, b): (u8, u8) =\n (1, 2);",
            "(self.a, self.b) = (self.c, 0);",
            "match x { 1 => (a, *b) = (1, 2), _ => {} }",
            "x.each(|it| (it.a, it.b) = (1, 2));",
        ] {
            assert_eq!(findings(statement), 1, "{statement}");
        }
    }

    #[test]
    fn swaps_patterns_and_results_of_calls_are_allowed() {
        for statement in [
            "(a, b) = (b, a);",
            "(self.a, self.b) = (1, self.count());",
            "let (a, b) = (1, format!(\"{a}\"));",
            "let (a, b) = f(x, y);",
            "let (a, b) = (x, y).into();",
            "let (Some(a), Some(b)) = (x, y) else { return };",
            "if let (Some(a), 1) = (x, y) {}",
            "// let (a, b) = (x, y);",
        ] {
            assert_eq!(findings(statement), 0, "{statement}");
        }
    }
}
