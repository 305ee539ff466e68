//! Generates the command reference from the command table.

use super::{assert_generated, cell};
use proto::commands::{Levels, Row, UNSUPPORTED, UNSUPPORTED_MODULES, UNSUPPORTED_OPTIONS, table};
use std::fmt::Write as _;

/// The groups of `COMMAND DOCS`, with their headings, in the order of the page.
const GROUPS: &[(&str, &str)] = &[
    ("string", "Strings"),
    ("hash", "Hashes"),
    ("list", "Lists"),
    ("set", "Sets"),
    ("sorted-set", "Sorted sets"),
    ("stream", "Streams"),
    ("bitmap", "Bitmaps"),
    ("hyperloglog", "HyperLogLog"),
    ("geo", "Geospatial"),
    ("json", "JSON"),
    ("generic", "Generic"),
    ("transactions", "Transactions"),
    ("scripting", "Scripting and functions"),
    ("pubsub", "Pub/Sub"),
    ("connection", "Connection"),
    ("server", "Server"),
    ("cluster", "Cluster"),
    ("quartet", "Quartet"),
];

fn levels(row: &Row) -> String {
    match row.levels {
        Levels::None => "–".to_owned(),
        Levels::Strong => "strong".to_owned(),
        Levels::AllButCausal => "all but causal".to_owned(),
        Levels::All => "all".to_owned(),
        Levels::AllFor(arguments) => format!("all with {arguments}; otherwise strong"),
        Levels::AllWithout(options) => format!("all; strong with `{}`", options.join("`, `")),
    }
}

fn section(group: &str, heading: &str) -> Result<String, std::fmt::Error> {
    // A container such as CLIENT is listed only if it also runs without a subcommand.
    let is_listed = |row: &&Row| row.group == group && (row.subcommands().is_empty() || row.takes(1));
    let rows: Vec<&Row> = table().iter().filter(is_listed).collect();
    let has_levels = rows.iter().any(|row| row.takes_level());
    let (column, rule) = if has_levels { (" Levels |", "---|") } else { ("", "") };
    let mut text = format!("## {heading}\n\n| Command | Summary |{column}\n|---|---|{rule}\n");
    for row in rows {
        let name = row.name.to_ascii_uppercase().replace('|', " ");
        write!(text, "| `{name}` | {} |", cell(row.summary))?;
        if has_levels {
            write!(text, " {} |", levels(row))?;
        }
        text.push('\n');
    }
    Ok(text)
}

#[test]
fn the_command_reference_matches_the_command_table() {
    for row in table() {
        assert!(GROUPS.iter().any(|(group, _)| *group == row.group), "{}: unknown group", row.name);
    }
    let sections: Vec<String> = GROUPS
        .iter()
        .map(|(group, heading)| section(group, heading).expect("writing to a string cannot fail"))
        .collect();
    assert_generated("reference/commands.md", "commands", &sections.join("\n"));

    let mut text = "| Command | Alternative |\n|---|---|\n".to_owned();
    for (names, alternative) in UNSUPPORTED {
        writeln!(text, "| {} | {} |", listed(names), cell(alternative))
            .expect("writing to a string cannot fail");
    }
    for (prefixes, alternative) in UNSUPPORTED_MODULES {
        let names = prefixes.to_ascii_uppercase().replace(' ', ".*`, `");
        writeln!(text, "| `{names}.*` | {} |", cell(alternative)).expect("writing to a string cannot fail");
    }
    assert_generated("reference/commands.md", "unsupported", &text);

    let mut text = "| Command | Option | Alternative |\n|---|---|---|\n".to_owned();
    for group in UNSUPPORTED_OPTIONS {
        let cells = [listed(group.commands), listed(group.options), cell(group.alternative)];
        writeln!(text, "| {} |", cells.join(" | ")).expect("writing to a string cannot fail");
    }
    assert_generated("reference/commands.md", "options", &text);
}

/// Names that are separated by spaces, as a list of code spans.
fn listed(names: &str) -> String {
    format!("`{}`", names.to_ascii_uppercase().replace(' ', "`, `").replace('|', " "))
}
