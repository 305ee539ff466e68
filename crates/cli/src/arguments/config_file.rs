//! The syntax of the file that `start --config` names.
//!
//! It is TOML without tables, in which a value may also be unquoted. A TOML library parses quoted
//! strings and arrays. Lines are split here, so that the meaning of one line never depends on
//! whether the other lines are valid TOML.
//!
//! Invariant: quotes and comments never silently become part of a value. Options and their values
//! are validated in `sources`.

use console::terminal::text;
use toml_edit::{Document, Value};

/// One `name = value` of a file.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Setting {
    /// The line on which it begins, from 1.
    pub(super) line: usize,
    /// In lower case, with dashes for underscores.
    pub(super) name: String,
    pub(super) value: RawValue,
}

/// A value as it was written.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum RawValue {
    /// The rest of the line, which may end in a comment.
    Bare(String),
    /// A string in double quotes.
    Quoted(String),
    /// A string in single quotes.
    Literal(String),
    /// An array of strings.
    List(Vec<String>),
}

/// The settings of a file, or the number of the first invalid line and the reason.
pub(super) fn parse(bytes: &[u8]) -> Result<Vec<Setting>, (usize, String)> {
    // Invalid UTF-8 is harmless in a comment. In a value it is rejected later.
    let text = String::from_utf8_lossy(&text::utf8(bytes)).replace("\r\n", "\n").replace('\r', "\n");
    if let Some(index) = text.lines().position(|line| line.contains('\0')) {
        return Err((index + 1, format!("the line {}", text::CONTAINS_NUL)));
    }
    let mut lines = text.lines().zip(1..);
    let mut settings = Vec::new();
    while let Some((text, line)) = lines.next() {
        let text = text.trim_start_matches('\u{feff}').trim();
        if text.is_empty() || text.starts_with(['#', ';']) {
            continue;
        }
        if text.starts_with('[') {
            return Err((line, "sections are not supported; remove this line".to_owned()));
        }
        let (name, value) =
            text.split_once('=').ok_or_else(|| (line, "expected `name = value`".to_owned()))?;
        let name = name.trim().trim_matches(['"', '\'']).to_ascii_lowercase().replace('_', "-");
        let value = parse_value(value, lines.by_ref().map(|(text, _)| text)).map_err(|why| (line, why))?;
        settings.push(Setting { line, name, value });
    }
    Ok(settings)
}

/// Reads the text after the equals sign, and further lines if a TOML value continues on them.
fn parse_value<'a>(first: &str, mut more: impl Iterator<Item = &'a str>) -> Result<RawValue, String> {
    let start = first.trim_start();
    // An IPv6 address begins with a bracket too.
    let is_array = start.strip_prefix('[').is_some_and(|rest| {
        rest.trim_start().chars().next().is_none_or(|next| matches!(next, '"' | '\'' | ']' | '#'))
    });
    if !is_array && !start.starts_with(['"', '\'']) {
        return Ok(RawValue::Bare(first.to_owned()));
    }
    let end =
        if is_array { Some("]") } else { ["\"\"\"", "'''"].into_iter().find(|end| start.starts_with(end)) };
    let mut source = format!("value = {start}");
    let document = loop {
        let error = match Document::parse(source.clone()) {
            Ok(document) => break document,
            Err(error) => error,
        };
        let is_extended = end.is_some_and(|end| {
            more.any(|line| {
                source.extend(["\n", line]);
                line.contains(end)
            })
        });
        if !is_extended {
            let (what, example) =
                if is_array { ("array", "[\"a\", \"b\"]") } else { ("quoted string", "\"a\"") };
            return Err(format!("invalid {what} ({}); write it as in TOML, like {example}", error.message()));
        }
    };
    match document.get("value").and_then(toml_edit::Item::as_value) {
        Some(Value::String(text)) if start.starts_with('"') => Ok(RawValue::Quoted(text.value().clone())),
        Some(Value::String(text)) => Ok(RawValue::Literal(text.value().clone())),
        value => value
            .and_then(Value::as_array)
            .and_then(|items| items.iter().map(|item| item.as_str().map(str::to_owned)).collect())
            .map(RawValue::List)
            .ok_or_else(|| "every item of an array must be a string in quotes".to_owned()),
    }
}

/// A bare number, address or other value that cannot contain `#`, without its comment.
pub(super) fn bare_value(rest: &str) -> String {
    let value = rest.split('#').next().unwrap_or_default().trim();
    // TOML also writes integers as 1_000 or 0x10.
    let integer = value.parse::<Value>().ok().and_then(|value| value.as_integer());
    match integer {
        Some(integer) if value.contains(['_', 'x']) => integer.to_string(),
        _ => value.to_owned(),
    }
}

/// A bare path or name without its comment, which begins at a `#` after white space.
pub(super) fn bare_text(rest: &str) -> Result<String, String> {
    let after_space = |mark: &str| {
        rest.match_indices(mark).map(|(at, _)| at).find(|at| rest[..*at].ends_with(char::is_whitespace))
    };
    let end = after_space("#").unwrap_or(rest.len());
    let value = rest[..end].trim();
    let is_inside =
        |mark: &str| after_space(mark).is_some_and(|at| at < end && !rest[..at].trim().is_empty());
    let ambiguity = if rest[end..].chars().nth(1).is_some_and(|next| next.is_ascii_digit()) {
        "`#` before a digit may be part of the value or start a comment"
    } else if is_inside(";") || is_inside("//") || value.ends_with(';') {
        "only `#` starts a comment after a value"
    } else if value.starts_with(['“', '”', '„', '‘', '’', '«', '`']) {
        "only \" and ' are quotes"
    } else if value.ends_with('"') && value.matches('"').count() == 1 {
        "the opening quote is missing"
    } else {
        return Ok(value.to_owned());
    };
    Err(format!("the value is ambiguous: {ambiguity}; put the value in quotes"))
}

/// The value as earlier releases parsed it: everything after the equals sign.
pub(super) fn legacy_value<'a>(bytes: &'a [u8], name: &str) -> Option<&'a str> {
    let mut pairs = std::str::from_utf8(bytes).ok()?.lines().filter_map(|line| line.split_once('='));
    pairs.find(|(known, _)| known.trim() == name).map(|(_, value)| value.trim())
}

/// Reads a file and each of its bare values in both ways; for the fuzz targets.
pub(crate) fn read_all(bytes: &[u8]) {
    for setting in parse(bytes).unwrap_or_default() {
        if let RawValue::Bare(rest) = &setting.value {
            assert!(!bare_value(rest).contains('#'));
            assert!(!bare_text(rest).is_ok_and(|text| text.contains(" #")));
        }
    }
}
