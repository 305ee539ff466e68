//! Prose in comments and Markdown is at most 100 columns wide, so that it is readable in editors
//! and diffs.
//!
//! Tables, code blocks, headings, lines of links and single long words are exempt.

use super::{Finding, Tree, links};
use crate::source;

const WIDTH_COLUMNS: usize = 100;

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let mut found = Vec::new();
    let mut look = |path: &str, line: usize, text: &str| {
        if is_too_wide(text) {
            let message = format!("wrap this paragraph at {WIDTH_COLUMNS} columns");
            found.push(Finding::new(path, line, message));
        }
    };
    for (path, text) in tree.rust() {
        let comments = source::comments(text);
        let mut is_fenced = false;
        for (index, (line, comment)) in text.lines().zip(comments.lines()).enumerate() {
            is_fenced ^= comment.contains("```");
            // A comment behind code is one line, whatever its length.
            if !is_fenced && comment.trim() == line.trim() {
                look(path, index + 1, line);
            }
        }
    }
    for (path, text) in tree.ending(".md") {
        for (index, line) in links::prose(text) {
            look(path, index + 1, line);
        }
    }
    found
}

fn is_too_wide(line: &str) -> bool {
    let text = line.trim_start_matches([' ', '/', '!']);
    let stands_alone = text.starts_with(['|', '#', '<']) || text.starts_with('[') && text.contains("]:");
    let Some((end, _)) = line.char_indices().nth(WIDTH_COLUMNS) else { return false };
    let begin = line.len() - text.len();
    // There must be a place to break the line, and not only behind a mark of a list.
    !stands_alone && line.get(begin..end).is_some_and(|head| head.trim().split(' ').count() > 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(path: &str, text: &str) -> usize {
        check(&Tree::of(&[(path, text)])).len()
    }

    #[test]
    fn a_long_paragraph_is_found_and_what_cannot_be_wrapped_is_not() {
        let long = "word ".repeat(30);
        assert_eq!(findings("a.md", &format!("{long}\n")), 1);
        assert_eq!(findings("a.md", &format!("| {long} |\n```\n{long}\n```\n# {long}\n")), 0);
        assert_eq!(findings("a.rs", &format!("    /// {long}\nfn a() {{}} // {long}\n")), 1);
        assert_eq!(findings("a.rs", &format!("//! ```\n//! {long}\n//! ```\n")), 0);
        assert_eq!(findings("a.rs", &format!("const A: &str = \"// {long}\";\n// {}\n", "x".repeat(120))), 0);
    }
}
