//! Rejects private terms that have a standard equivalent, in prose, strings, identifiers and file
//! names.
//!
//! Text is compared as a sequence of lowercase words, so `for_good`, `ForGood` and a phrase that is
//! wrapped over two comment lines all match. Only unambiguous terms are listed; the glossary of
//! `docs/internals/tour.md` has the preferred ones.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use super::{Finding, Tree};

/// Spellings of a retired term, and its replacement.
const RETIRED: &[(&[&str], &str)] = &[
    (&["folder", "folders"], "directory, or data directory"),
    (&["founding", "founded"], "bootstrap"),
    (&["founder", "founders"], "initial member"),
    (&["refound", "refounded", "refounding"], "forced recovery"),
    (&["refusal", "refusals"], "rejection, or error"),
    (&["judge", "judges", "judged", "judging", "judgement", "judgements"], "checker, check or verdict"),
    (&["the gate"], "CI"),
    (&["processor", "processors"], "CPU"),
    (&["numbered write", "numbered writes"], "idempotent write"),
    (&["send ahead", "sends ahead"], "pipeline"),
    (&["change of leader", "changes of leader"], "failover"),
    (&["under way", "underway"], "in flight, or in progress"),
    (&["rung", "rungs"], "step"),
    (&["deed", "deeds"], "action"),
    (&["seat", "seats"], "replica, or replica set"),
    (&["mate", "mates"], "region peer"),
    (&["lookout", "lookouts"], "shared pull"),
    (&["lender", "lenders"], "key source"),
    (&["passenger", "passengers"], "optionally sequenced"),
    (&["pulse"], "failure detector"),
    (&["stir", "stirs", "stirred"], "mark active"),
    (&["patience"], "timeout"),
    (&["glance"], "poll interval"),
    (&["for good"], "permanently"),
    (&["anew"], "again"),
    (&["lest"], "to avoid"),
    (&["kin"], "related"),
    (&["mend", "mends", "mended", "mending"], "fix"),
    (&["for want of"], "out of"),
    (&["belong into", "belongs into"], "belongs in"),
    (&["sleeping feed", "sleeping feeds"], "sleeping puller"),
    (&["prepare share", "granted share"], "fraction of the limits"),
    (&["released rule", "released rules"], "legacy rules"),
    (&["entry run", "run builder"], "compound entry"),
    (&["message runs"], "shared headers"),
    (&["read in run", "reads in runs"], "read in a burst"),
    (&["bundle part", "bundle parts"], "leg of a bundle"),
    (&["table parts"], "table sections"),
    (&["batch part", "part rejection"], "sub-batch"),
    (&["whoever", "somebody", "nobody", "anybody", "everybody"], "the name of the component"),
];

/// Each spelling with its replacement, by the first word of the spelling.
static BY_FIRST_WORD: LazyLock<BTreeMap<&str, Vec<(&str, &str)>>> = LazyLock::new(|| {
    let mut terms = BTreeMap::<_, Vec<_>>::new();
    for (spellings, replacement) in RETIRED {
        for term in *spellings {
            terms.entry(term.split(' ').next().unwrap_or(term)).or_default().push((*term, *replacement));
        }
    }
    terms
});

/// Released and serialized names, which cannot change. They are matched exactly.
const RELEASED: &[&str] = &[
    // Files in a data directory.
    "\"folder\"",
    "\"folder.tmp\"",
    "\"founder\"",
    "\"founding\"",
    "\"founding.tmp\"",
    "`folder`",
    "`founder`",
    "`founding`",
    // A key in fixtures, and a trace event that the fingerprints of simulations cover.
    "\"founded\"",
    // JSON fields.
    "requests_under_way",
    "generator_processors",
    // The client API.
    "patience_ms",
    // An error that coordinators of earlier releases compare.
    "a numbered write must stay within one",
];

/// This file must name what it rejects.
const THIS: &str = "xtask/src/tidy/retired_terms.rs";
/// Scripts that predate the linters are exempt from this rule too.
const EXEMPT_SCRIPTS: &str = ".ci/unlinted.txt";
/// Recorded data, replicated messages, and texts that others wrote.
const EXEMPT_PATHS: &[&str] = &[
    "/fixtures/",
    "/tests/stored/",
    "proto/src/values/stored_errors.rs",
    "fuzz/corpus/",
    "LICENSE",
    "Cargo.lock",
];

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let scripts: Vec<&str> = tree.text(EXEMPT_SCRIPTS).unwrap_or_default().lines().collect();
    let mut found = Vec::new();
    for (path, text) in &tree.files {
        let is_exempt = [THIS, EXEMPT_SCRIPTS].contains(&path.as_str())
            || scripts.contains(&path.as_str())
            || EXEMPT_PATHS.iter().any(|part| path.contains(part));
        if is_exempt {
            continue;
        }
        let in_name = occurrences(path, RELEASED).into_iter().map(|(_, message)| (0, message));
        for (line, message) in in_name.chain(occurrences(text, RELEASED)) {
            found.push(Finding::new(path, line, message));
        }
    }
    found
}

/// The line of each retired term in `text`, with a message.
fn occurrences(text: &str, released: &[&str]) -> Vec<(usize, String)> {
    let text = released.iter().fold(text.to_owned(), |text, name| text.replace(name, "."));
    let words = words(&text);
    let words: Vec<(usize, &str)> = words
        .lines()
        .enumerate()
        .flat_map(|(index, line)| line.split_ascii_whitespace().map(move |word| (index + 1, word)))
        .collect();
    let mut found = Vec::new();
    for (index, (line, word)) in words.iter().enumerate() {
        for (term, replacement) in BY_FIRST_WORD.get(word).into_iter().flatten() {
            let following = words[index..].iter().map(|(_, word)| *word);
            if following.take(term.split(' ').count()).eq(term.split(' ')) {
                found.push((*line, format!("`{term}` is a retired term; use {replacement}")));
            }
        }
    }
    found
}

/// `text` in lowercase, with spaces between words and with its line breaks. Punctuation that
/// ends a phrase becomes the word `.`; comment markers and the separators in names are dropped.
fn words(text: &str) -> String {
    let mut words = String::new();
    let mut previous = ' ';
    for letter in text.chars() {
        match letter {
            'A'..='Z' if previous.is_ascii_lowercase() => words.extend([' ', letter.to_ascii_lowercase()]),
            _ if letter.is_alphanumeric() => words.push(letter.to_ascii_lowercase()),
            '\n' => words.push('\n'),
            ' ' | '_' | '-' | '/' | '!' | '#' | '\\' => words.push(' '),
            _ => words.push_str(" . "),
        }
        previous = letter;
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(path: &str, text: &str) -> Vec<usize> {
        check(&Tree::of(&[(path, text)])).iter().map(|finding| finding.line).collect()
    }

    #[test]
    fn terms_are_found_in_prose_strings_identifiers_and_file_names() {
        assert_eq!(lines("docs/a.md", "# A\n\nThe data folder is lost."), [3]);
        assert_eq!(lines("a.rs", "fn a() { fail(\"start it anew\") }"), [1]);
        assert_eq!(lines("a.rs", "struct UnderWay;\nconst DIAL_PATIENCE: u8 = 1;"), [1, 2]);
        assert_eq!(lines("a.rs", "\n/// It is lost for\n/// good."), [2]);
        assert_eq!(lines("src/founding/mod.rs", ""), [0]);
    }

    #[test]
    fn parts_of_other_words_and_separate_phrases_are_accepted() {
        assert!(lines("docs/a.md", "This kind of command is recommended.").is_empty());
        assert!(lines("docs/a.md", "What is it for? Good question.").is_empty());
    }

    #[test]
    fn released_names_fixtures_and_old_scripts_are_exempt() {
        assert_eq!(occurrences("open(\"folder\")\n// the folder", &["\"folder\""]).len(), 1);
        assert!(lines("crates/a/tests/fixtures/founding", "founding").is_empty());
        let tree = Tree::of(&[(EXEMPT_SCRIPTS, "old.py\n"), ("old.py", "folder"), ("new.py", "folder")]);
        assert_eq!(check(&tree).iter().map(|finding| &finding.path).collect::<Vec<_>>(), ["new.py"]);
    }
}
