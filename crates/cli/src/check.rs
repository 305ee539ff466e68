//! `check FILE`: checks a recorded history with the `checker` crate. The format is described in
//! `docs/reference/history-format.md`.
//!
//! For each violation it prints a minimal counterexample as a timeline, and optionally writes it as
//! SVG.

use crate::arguments::Check;
use checker::{
    Class, Scope, SearchLimits, ShrinkLimits, check_history, counterexamples, parse_history, to_svg,
};
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use console::terminal::text;
use std::borrow::Cow;
use std::path::Path;

pub(crate) fn run(arguments: &Check) -> Result<Exit, Failure> {
    let shown = arguments.file.display();
    let text = read(&arguments.file)
        .map_err(|error| Failure::bad_input(format!("cannot read history file {shown}: {error}")))?;
    let scope: Scope = arguments.level.parse().map_err(|error: String| Failure::bad_input(error))?;
    let bad = |error| Failure::bad_input(format!("{shown}: {error}"));
    let history = parse_history(&text).map_err(bad)?;
    let limits = SearchLimits::default();
    let report = check_history(&history, scope, limits).map_err(bad)?;
    output::print_lines(format_args!("{report}"))?;
    let examples = counterexamples(&history, &report, limits, ShrinkLimits::default());
    for example in &examples {
        output::print_lines(format_args!("{example}"))?;
    }
    if let Some(file) = &arguments.svg {
        if examples.is_empty() {
            output::print(format_args!("no violation found, so {} was not written", file.display()))?;
        } else {
            std::fs::write(file, to_svg(&examples)).map_err(|error| {
                Failure::bad_input(format!("cannot write SVG file {}: {error}", file.display()))
            })?;
        }
    }
    Ok(match report.class() {
        Class::Legal => Exit::Done,
        Class::Violation => Exit::Violation,
        Class::Undecided | Class::CheckersDisagree => Exit::Inconclusive,
    })
}

/// Reads a history file. If a spreadsheet saved it, each line is a quoted cell with doubled quotes.
fn read(file: &Path) -> std::io::Result<String> {
    let text = text::read(file)?;
    if !text.contains("\"{\"\"") {
        return Ok(text);
    }
    let in_one_cell = |line, separator| {
        text::cells(line, separator).filter(|cells| cells[1..].iter().all(|cell| cell.is_empty()))
    };
    let lines = text.lines().map(|line| {
        let cells = [',', ';', '\t'].into_iter().find_map(|separator| in_one_cell(line, separator));
        cells.map_or(Cow::Borrowed(line), |cells| Cow::Owned(cells[0].to_string())) + "\n"
    });
    Ok(lines.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_histories_saved_by_editors_and_spreadsheets() {
        let line =
            r#"{"client":"a","op":"get","key":"k, or so","value":null,"invoke":0,"return":9,"status":"ok"}"#;
        let in_a_sheet = format!("\u{feff}\"{}\",,\r\n,,\r\n", line.replace('"', "\"\""));
        let file = tempfile::NamedTempFile::new().unwrap();
        for saved in [format!("{line}\r"), in_a_sheet] {
            std::fs::write(file.path(), &saved).unwrap();
            let text = read(file.path()).unwrap();
            assert_eq!(text.trim_end(), line, "{saved:?}");
        }
    }
}
