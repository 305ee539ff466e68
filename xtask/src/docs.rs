//! `cargo xtask docs`: builds the manual into a searchable site with mdBook.
//!
//! The lists of `docs/README.md` are the table of contents, so there is no second list of pages.
//! Files keep their paths, so that links work both in the repository and on the site.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

use crate::files::{self, Files};
use crate::package::succeed;

const CONTENTS: &str = "docs/README.md";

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
    let book = target.join("docs");
    let files = files::load(root)?;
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

/// Lists every page once: where the contents have it, below the README of its directory, or last.
fn summary(files: &Files) -> String {
    let mut unlisted: BTreeSet<&str> = files
        .keys()
        .map(String::as_str)
        .filter(|path| path.ends_with(".md") && !["README.md", CONTENTS].contains(path))
        .collect();
    let entry = |path: &str| {
        let title = files[path].lines().find_map(|line| line.strip_prefix("# ")).unwrap_or(path);
        format!("- [{title}]({path})\n")
    };
    let mut summary = format!("[Quartet](README.md)\n[Contents]({CONTENTS})\n");
    for line in files[CONTENTS].lines().skip_while(|line| !line.starts_with("## ")) {
        if let Some(part) = line.strip_prefix("## ") {
            summary += &format!("\n# {part}\n\n");
        }
        for link in links(line) {
            let path = link.strip_prefix("../").map_or_else(|| format!("docs/{link}"), str::to_owned);
            summary.extend(unlisted.take(path.as_str()).map(entry));
            if let Some(directory) = path.strip_suffix("README.md") {
                summary.extend(
                    unlisted
                        .extract_if(.., |page| page.starts_with(directory))
                        .map(|page| format!("  {}", entry(page))),
                );
            }
        }
    }
    summary + &unlisted.into_iter().map(entry).collect::<String>()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_page_is_listed_once() {
        let contents = "[early](z.md)\n## Start\n| [b](b.md#top), [again](b.md) | [d](../d/README.md) |";
        let pages = [
            ("README.md", ""),
            (CONTENTS, contents),
            ("docs/b.md", "# B"),
            ("d/README.md", "# D"),
            ("d/1.md", "# One"),
            ("docs/z.md", "# Z"),
        ];
        let expected = "[Quartet](README.md)\n[Contents](docs/README.md)\n\n# Start\n\n- [B](docs/b.md)\n- [D](d/README.md)\n  - [One](d/1.md)\n- [Z](docs/z.md)\n";
        assert_eq!(summary(&files::of(&pages)), expected);
    }
}
