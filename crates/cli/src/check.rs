//! `check FILE`: judges a recorded history with the `checker` crate. `docs/reference/history-format.md` has the
//! format.
//!
//! For a broken level it also shows the smallest part of the history that breaks it: as a timeline
//! on stdout, and as SVG if the person asks for it.

use crate::arguments::Check;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output; use crate::terminal::text;
use checker::{
    Class, Scope, SearchLimits, ShrinkLimits, check_history, counterexamples, parse_history, to_svg,
};
use std::borrow::Cow;
use std::path::Path;

pub(crate) fn run(arguments: &Check) -> Result<Exit, Failure> {
    let shown = arguments.file.display();
    let text = read(&arguments.file)
        .map_err(|error| Failure::bad_input(format!("cannot read the history {shown}: {error}")))?;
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
            output::print(format_args!("no level is broken, so {} was not written", file.display()))?;
        } else {
            std::fs::write(file, to_svg(&examples)).map_err(|error| {
                Failure::bad_input(format!("cannot write the picture {}: {error}", file.display()))
            })?;
        }
    }
    Ok(match report.class() {
        Class::Legal => Exit::Done,
        Class::Violation => Exit::Violation,
        Class::Undecided | Class::CheckersDisagree => Exit::Undecided,
    })
}

/// The text of a history. If a spreadsheet saved it, each line is a quoted cell with its own quotes
/// doubled.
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
    fn a_history_is_read_as_it_was_saved() {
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
