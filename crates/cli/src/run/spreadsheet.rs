//! Normalizes a request file that a spreadsheet saved. Its cells may be quoted, or separated by
//! semicolons or tabs. Its rows are padded to the length of the longest, and some are empty.
//!
//! Each line becomes `LEVEL,OP,REST`, which [`line`](super::line) parses. A file without these
//! features stays unchanged.

use console::terminal::text::cells;
use std::borrow::Cow;

/// The cells before the key: level and operation.
const FIRST: usize = 2;

/// Converts the lines to the plain format.
pub(super) fn normalize(lines: &[&str]) -> Vec<String> {
    // Excel may write a first line that declares the separator. It is not a row.
    let names_separator =
        |line: &str| line.strip_prefix("sep=").is_some_and(|rest| rest.chars().count() == 1);
    let lines: Vec<&str> = lines.iter().map(|&line| if names_separator(line) { "" } else { line }).collect();
    let split: Vec<(char, Option<Vec<Cow<'_, str>>>)> =
        lines.iter().map(|line| (separator(line), cells(line, separator(line)))).collect();
    // If any line has other quoting, quotes are part of the text in all lines.
    let is_sheet = split.iter().all(|(_, cells)| cells.is_some());
    let rows: Vec<&[Cow<'_, str>]> = split.iter().filter_map(|(_, cells)| cells.as_deref()).collect();
    let is_padded = is_sheet && is_padded(&rows);
    let normalized = lines.iter().zip(&split).map(|(line, (separator, cells))| {
        if line.chars().all(|letter| letter == *separator || letter.is_whitespace()) {
            return String::new();
        }
        let plain = || line.split(*separator).map(Cow::Borrowed).collect();
        let mut cells: Vec<Cow<'_, str>> = if is_sheet { cells.clone().unwrap_or_default() } else { plain() };
        while is_padded && cells.len() > FIRST + 1 && cells.last().is_some_and(|cell| cell.is_empty()) {
            cells.pop();
        }
        let rest = cells.split_off(cells.len().min(FIRST));
        let rest = (!rest.is_empty()).then(|| Cow::Owned(rest.join(&separator.to_string())));
        cells.into_iter().chain(rest).collect::<Vec<_>>().join(",")
    });
    normalized.collect()
}

/// Whether a line has the same meaning whatever the other lines are: it has no padding, and no
/// quotes that a spreadsheet may have added.
pub(super) fn stands_alone(line: &str) -> bool {
    let (line, separator) = (line.trim_end_matches(['\r', '\n']), separator(line));
    let is_unquoted = |cells: Vec<Cow<'_, str>>| cells.into_iter().eq(line.split(separator));
    cells(line, separator).is_none_or(|cells| is_unquoted(cells) && !line.ends_with(separator))
}

/// The separator after the first cell.
fn separator(line: &str) -> char {
    let line = line.trim_start();
    let Some(at) = line.find([',', ';', '\t']) else { return ',' };
    match line.as_bytes()[at] {
        b';' => ';',
        // A tab before a comma is only white space.
        b'\t' if !line[at..].trim_start().starts_with(',') => '\t',
        _ => ',',
    }
}

/// Whether the rows are padded: one is empty, or several are all longer than necessary.
fn is_padded(rows: &[&[Cow<'_, str>]]) -> bool {
    let is_empty = |row: &&&[Cow<'_, str>]| row.iter().all(|cell| cell.trim().is_empty());
    if rows.iter().any(|row| row.len() > 1 && is_empty(&row)) {
        return true;
    }
    let mut full = rows.iter().filter(|row| !is_empty(row));
    let (Some(first), Some(second)) = (full.next(), full.next()) else { return false };
    first.len() > FIRST + 1 && first.len() == second.len() && full.all(|row| row.len() == first.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::line::parse;

    const PLAIN: [&str; 4] = ["1, 1, color ::: red, or so", "3, 2, color", "", "4, 2, a;b"];

    #[track_caller]
    fn means_the_same(saved: &[&str]) {
        let read = normalize(saved);
        for (plain, read) in PLAIN.iter().zip(&read) {
            assert_eq!(parse(read), parse(plain), "{read:?}");
        }
        assert!(read[PLAIN.len()..].iter().all(|line| parse(line) == Ok(None)), "{read:?}");
    }

    #[test]
    fn spreadsheets_write_the_same_requests_in_many_ways() {
        means_the_same(&PLAIN);
        means_the_same(&["1;1;color ::: red, or so", "3;2;color", "", "4;2;\"a;b\""]);
        means_the_same(&["1\t1\tcolor ::: red, or so", "3\t2\tcolor", "\t\t", "4\t2\ta;b", "\t\t"]);
        means_the_same(&["1,1,\"color ::: red, or so\"", "3,2,color", ",,", "4,2,a;b", ",,", ",,"]);
        means_the_same(&[
            "\"1\",\"1\",\"color ::: red, or so\"",
            "\"3\",\"2\",\"color\"",
            "",
            "\"4\",\"2\",\"a;b\"",
        ]);
        means_the_same(&["1, 1, color ::: red, or so", "3, 2, color,", ",,,", "4, 2, a;b,"]);
        assert_eq!(
            normalize(&["1,1,k ::: a,b", "1,2,k,"]),
            ["1,1,k ::: a,b", "1,2,k"],
            "padded, without an empty row"
        );
        assert_eq!(normalize(&["sep=;", "1;1;k ::: a;", "1;2;k;"]), ["", "1,1,k ::: a", "1,2,k"]);
    }

    #[test]
    fn plain_lines_are_unchanged() {
        for line in
            ["1, 2, k,", "1, 1, \"k\" ::: \"v\"", "\t1,\t1,\tkey\t:::\tvalue", "1, 1, a\tb ::: c;d", "odd"]
        {
            assert_eq!(parse(&normalize(&[line])[0]), parse(line), "{line:?}");
        }
        // Quotes around a key are part of the key in each of these lines.
        let lines = ["1,1,\"k\" ::: \"v\"", "1,2,\"k\""];
        assert_eq!(normalize(&lines), lines);
    }
}
