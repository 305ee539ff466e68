//! The generated parts of the manual match the code.
//!
//! A generated part stands between `<!-- generated: NAME -->` and `<!-- end generated -->`. To
//! update all of them, run `UPDATE_DOCS=1 cargo test --workspace --test e2e_default reference::`.

mod commands;
mod configuration;
mod constants;
mod limits;
mod metrics;

use std::path::Path;
use std::sync::Mutex;

/// Several tests can update the same page.
static PAGES: Mutex<()> = Mutex::new(());

/// Asserts that the part `name` of `page`, a path below `docs/`, is `expected`. With `UPDATE_DOCS`
/// set, replaces the part instead.
fn assert_generated(page: &str, name: &str, expected: &str) {
    let _guard = PAGES.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs").join(page);
    let text = std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("docs/{page}: {error}"));
    let marker = format!("<!-- generated: {name} -->\n");
    let start = text.find(&marker).unwrap_or_else(|| panic!("docs/{page} lacks {marker}")) + marker.len();
    let end = start + text[start..].find("<!-- end generated -->").expect("the part has an end marker");
    let expected = format!("\n{}\n\n", expected.trim_matches('\n'));
    if std::env::var_os("UPDATE_DOCS").is_some() {
        std::fs::write(&path, [&text[..start], &expected, &text[end..]].concat()).expect("a writable page");
        return;
    }
    let difference = text[start..end].lines().zip(expected.lines()).find(|(old, new)| old != new);
    assert!(
        text[start..end] == expected,
        "docs/{page} is out of date in '{name}' (first difference: {difference:?}); \
         run UPDATE_DOCS=1 cargo test --workspace --test e2e_default reference::"
    );
}

/// Escapes `text` for a cell of a Markdown table.
fn cell(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ").replace('|', "\\|")
}
