//! The figures of `docs/reference/limits.md` come from the constants.
//!
//! The page is prose, and a comment behind each figure gives its source, as in
//! `64 KiB<!--MAX_KEY_BYTES-->`. The comment is an expression of [`Constants`], in bytes,
//! milliseconds or items. The page chooses the unit. `about` before the expression drops the
//! decimals. `<!--unchecked-->` marks a figure that no constant defines, such as a measurement.

use super::assert_generated;
use super::constants::Constants;
use std::path::Path;

const UNITS: &[(&str, f64)] = &[
    (" bytes", 1.0),
    (" KiB", 1024.0),
    (" MiB", 1024.0 * 1024.0),
    (" GiB", 1024.0 * 1024.0 * 1024.0),
    (" MB", 1e6),
    (" GB", 1e9),
    (" million", 1e6),
    (" billion", 1e9),
    (" ms", 1.0),
    (" s", 1_000.0),
    (" min", 60_000.0),
    (" h", 3_600_000.0),
    ("%", 0.01),
];
const FRACTIONS: &[(&str, f64)] =
    &[("half", 0.5), ("a quarter", 0.25), ("an eighth", 0.125), ("a tenth", 0.1)];
/// A number after one of these words is a name.
const LABELS: &[&str] = &["HTTP", "shard", "version"];

#[test]
fn the_limits_are_those_of_the_code() {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/limits.md");
    let page = std::fs::read_to_string(page).expect("the page exists");
    let (_, part) = page.split_once("<!-- generated: figures -->").expect("the page has a marker");
    let (part, _) = part.split_once("<!-- end generated -->").expect("the part has an end marker");
    assert_generated("reference/limits.md", "figures", &with_figures(part, &Constants::read()));
}

#[test]
fn a_figure_follows_its_constant() {
    let mut constants = Constants::default();
    constants.add(Path::new("a/src/limits.rs"), "const SIZE: usize = 3 * HALF;\nconst HALF: usize = 512;");
    constants.add(Path::new("b/src/lib.rs"), "const SIZE: Duration = Duration::from_secs(2 * 60);");
    let page = "1 KiB<!--SIZE-->, 1 KiB<!--about SIZE-->, (7<!--(SIZE - 36) * 1_000-->) in 1 min<!--b::SIZE-->, \
                half<!--1 / 8-->";
    let expected = "1.5 KiB<!--SIZE-->, 1 KiB<!--about SIZE-->, (1,500,000<!--(SIZE - 36) * 1_000-->) in \
                    2 min<!--b::SIZE-->, an eighth<!--1 / 8-->";
    assert_eq!(with_figures(page, &constants), expected);
}

#[test]
#[should_panic(expected = "`9` has no source")]
fn a_figure_without_a_source_is_rejected() {
    with_figures("1. `GET 2` gets HTTP 400 above 3<!--unchecked--> or 9 MiB", &Constants::default());
}

/// Replaces the figure before each comment with the comment's value.
fn with_figures(page: &str, constants: &Constants) -> String {
    let mut result = String::new();
    let mut rest = page;
    while let Some((text, after)) = rest.split_once("<!--") {
        let (source, after) = after.split_once("-->").expect("the comment ends");
        let (prose, old, unit) = split_off_figure(text);
        assert!(!old.is_empty(), "`{source}` follows no figure");
        assert_has_no_figure(prose);
        let figure = if source == "unchecked" {
            old.to_owned()
        } else if let Some((name, scale)) = unit {
            let value = constants.evaluate(source.trim_start_matches("about "), None) / scale;
            with_commas(if source.starts_with("about ") { value.trunc() } else { value }) + name
        } else {
            let value = constants.evaluate(source, None);
            let words = FRACTIONS.iter().find(|(_, fraction)| *fraction == value);
            words.unwrap_or_else(|| panic!("`{source}` is {value}, which has no words")).0.to_owned()
        };
        result += &format!("{prose}{figure}<!--{source}-->");
        rest = after;
    }
    assert_has_no_figure(rest);
    result + rest
}

/// The text before the figure at the end, that figure, and its unit unless it is a fraction.
fn split_off_figure(text: &str) -> (&str, &str, Option<(&'static str, f64)>) {
    if let Some(prose) = FRACTIONS.iter().find_map(|(words, _)| text.strip_suffix(words)) {
        return (prose, &text[prose.len()..], None);
    }
    let unit = UNITS.iter().copied().find(|(name, _)| text.ends_with(name)).unwrap_or(("", 1.0));
    let is_of_number = |letter: char| letter.is_ascii_digit() || matches!(letter, ',' | '.');
    let prose = text[..text.len() - unit.0.len()].trim_end_matches(is_of_number);
    (prose, &text[prose.len()..], Some(unit))
}

/// Code, the numbers of a list and names such as `HTTP 503` are no figures.
fn assert_has_no_figure(text: &str) {
    let prose: String = text.split('`').step_by(2).collect();
    for line in prose.lines() {
        let mut previous = None;
        for word in line.split([' ', '(', '[']) {
            let is_name = previous.map_or(word.ends_with('.'), |previous| LABELS.contains(&previous));
            assert!(
                is_name || !word.starts_with(|letter: char| letter.is_ascii_digit()),
                "`{word}` has no source in '{line}'; add a comment with its constant behind it"
            );
            previous = Some(word);
        }
    }
}

fn with_commas(value: f64) -> String {
    let mut text = value.to_string();
    let mut end = text.find('.').unwrap_or(text.len());
    while end > 3 {
        end -= 3;
        text.insert(end, ',');
    }
    text
}
