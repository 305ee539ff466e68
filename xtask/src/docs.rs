//! `cargo xtask docs`: builds the manual into a searchable site with mdBook.
//!
//! The tables of the README are the table of contents, so there is no second list of pages. Files
//! keep their paths, so that links work both in the repository and on the site.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

use crate::files::{self, Files};
use crate::package::succeed;

/// The default preprocessors would rename each README, and break the links to it.
const SETTINGS: &str = r#"[book]
title = "Quartet"

[build]
build-dir = "site"
create-missing = false
use-default-preprocessors = false

[output.html]
no-section-label = true
fold.enable = true
"#;

pub(crate) fn run(root: &Path, target: &Path) -> Result<()> {
    let (book, files) = (target.join("docs"), files::load(root)?);
    let source = book.join("src");
    if source.exists() {
        fs::remove_dir_all(&source)?;
    }
    for (page, text) in files.iter().filter(|(path, _)| path.ends_with(".md")) {
        let linked = links(text).map(|link| Path::new(page).with_file_name(link));
        for path in [page.into()].into_iter().chain(linked).filter(|path| root.join(path).is_file()) {
            fs::create_dir_all(source.join(&path).with_file_name(""))?;
            fs::copy(root.join(&path), source.join(&path))?;
        }
    }
    fs::write(source.join("SUMMARY.md"), summary(&files))?;
    fs::write(book.join("book.toml"), SETTINGS)?;
    succeed(Command::new("mdbook").arg("build").arg(&book))
        .context("mdBook failed; `cargo install --locked mdbook` installs it")?;
    println!("{}", book.join("site/index.html").display());
    Ok(())
}

/// The path of each link.
fn links(text: &str) -> impl Iterator<Item = &str> {
    text.split("](").skip(1).filter_map(|rest| rest.split([')', '#']).next())
}

/// Lists every page once: where the README has it, below the README of its directory, or last.
fn summary(files: &Files) -> String {
    let mut unlisted: BTreeSet<&str> = files
        .keys()
        .map(String::as_str)
        .filter(|path| path.ends_with(".md") && *path != "README.md")
        .collect();
    let entry = |path: &str| {
        let title = files[path].lines().find_map(|line| line.strip_prefix("# ")).unwrap_or(path);
        format!("- [{title}]({path})\n")
    };
    let mut summary = "[Quartet](README.md)\n".to_owned();
    for row in files["README.md"].lines().skip_while(|line| *line != "## Documentation") {
        if let Some((first, rest)) =
            row.strip_prefix("| ").and_then(|row| row.strip_suffix(" | |")?.split_at_checked(1))
        {
            summary += &format!("\n# {}{rest}\n\n", first.to_uppercase());
        }
        for path in links(row) {
            summary.extend(unlisted.take(path).map(entry));
            if let Some(directory) = path.strip_suffix("README.md") {
                summary.extend(
                    unlisted
                        .extract_if(.., |page| page.starts_with(directory))
                        .map(|page| format!("  {}", entry(page))),
                );
            }
        }
    }
    summary + "\n# Project\n\n" + &unlisted.into_iter().map(entry).collect::<String>()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_page_is_listed_once() {
        let readme = "[early](z.md)\n## Documentation\n| guide | |\n| [b](b.md#top), [again](b.md) | [d](d/README.md) |";
        let pages = [
            ("README.md", readme),
            ("b.md", "# B"),
            ("d/README.md", "# D"),
            ("d/1.md", "# One"),
            ("z.md", "# Z"),
        ];
        let expected = "[Quartet](README.md)\n\n# Guide\n\n- [B](b.md)\n- [D](d/README.md)\n  - [One](d/1.md)\n\n# Project\n\n- [Z](z.md)\n";
        assert_eq!(summary(&files::of(&pages)), expected);
    }
}
