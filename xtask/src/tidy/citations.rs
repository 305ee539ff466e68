//! Pages and headings that comments cite must exist.
//!
//! A citation is a path in backticks, optionally followed by a heading between asterisks, as in
//! *`docs/internals/reads.md`, \*Sessions\*, rule 2*. It can continue on the next line.

use super::{Finding, Tree, links};
use crate::source;

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let mut found = Vec::new();
    for (path, text) in tree.rust() {
        if path.starts_with("xtask/src/tidy/") {
            continue;
        }
        let comments = source::comments(text);
        let mut at = 0;
        while let Some(begin) = comments[at..].find("`docs/").map(|begin| at + begin + 1) {
            at = begin;
            let Some(end) = comments[begin..].find('`').map(|end| begin + end) else { break };
            let page = &comments[begin..end];
            if !page.ends_with(".md") {
                continue;
            }
            let line = source::line_of(&comments, begin);
            let Some(content) = tree.text(page) else {
                found.push(Finding::new(path, line, format!("`{page}` is cited and does not exist")));
                continue;
            };
            let Some(heading) = heading_after(&comments[end + 1..]) else { continue };
            if !links::prose(content).any(|(_, line)| title(line) == Some(heading.as_str())) {
                let message = format!("`{page}` has no heading *{heading}*: fix the citation");
                found.push(Finding::new(path, line, message));
            }
        }
    }
    found
}

/// The heading between asterisks that follows a path, if any.
fn heading_after(text: &str) -> Option<String> {
    let text = text.strip_prefix(',')?.trim_start_matches([' ', '\n', '/', '!']);
    let (heading, _) = text.strip_prefix('*')?.split_once('*')?;
    let words = heading.lines().map(|line| line.trim_start_matches([' ', '/', '!']));
    Some(words.collect::<Vec<_>>().join(" ").trim().to_owned())
}

fn title(line: &str) -> Option<&str> {
    line.starts_with('#').then(|| line.trim_start_matches('#').trim())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(comment: &str) -> usize {
        let page = ("docs/rules.md", "# Rules\n\n## Of the house\n");
        check(&Tree::of(&[("crates/node/src/a.rs", comment), page])).len()
    }

    #[test]
    fn a_page_or_a_heading_that_is_gone_is_found() {
        assert_eq!(findings("//! As in `docs/gone.md`.\n"), 1);
        assert_eq!(findings("// (`docs/rules.md`, *Of the garden*, rule 3)\n"), 1);
    }

    #[test]
    fn what_is_there_may_be_cited_over_two_lines() {
        assert_eq!(findings("// (`docs/rules.md`, *Of the\n// house*, rule 3) and `docs/rules.md`\n"), 0);
        assert_eq!(findings("const A: &str = \"`docs/gone.md`\";\n"), 0);
    }
}
