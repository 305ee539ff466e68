//! `completions` and `man`: shell completion scripts and man pages, generated from the same
//! definitions as `--help`.
//!
//! Packaging runs both commands, so the installed files always match the program.

use crate::arguments::{Arguments, Completions, Man};
use clap::{Command, CommandFactory};
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use std::path::Path;

/// The program name, regardless of the executable's file name.
const NAME: &str = "quartet";

pub(crate) fn completions(arguments: &Completions) -> Result<Exit, Failure> {
    let mut script = Vec::new();
    clap_complete::generate(arguments.shell, &mut Arguments::command(), NAME, &mut script);
    output::print_bytes(&script).map(|()| Exit::Done)
}

pub(crate) fn man(arguments: &Man) -> Result<Exit, Failure> {
    let pages = pages();
    if let Some(dir) = &arguments.to {
        write(dir, &pages).map_err(|error| {
            Failure::bad_input(format!("cannot write man pages to {}: {error}", dir.display()))
        })?;
        return Ok(Exit::Done);
    }
    let wanted = match &arguments.command {
        Some(command) => format!("{NAME}-{command}.1"),
        None => format!("{NAME}.1"),
    };
    match pages.iter().find(|page| page.file == wanted) {
        Some(page) => output::print_bytes(&page.text).map(|()| Exit::Done),
        None => Err(Failure::bad_input(format!("no man page {wanted}; `{NAME} --help` lists the commands"))),
    }
}

fn write(dir: &Path, pages: &[Page]) -> std::io::Result<()> {
    std::fs::create_dir_all(dir)?;
    pages.iter().try_for_each(|page| std::fs::write(dir.join(&page.file), &page.text))
}

/// A man page of section 1.
struct Page {
    file: String,
    text: Vec<u8>,
}

/// One page for the program, and one for each command.
fn pages() -> Vec<Page> {
    let mut root = Arguments::command().disable_help_subcommand(true);
    root.build();
    let mut pages = Vec::new();
    add(&root, &mut pages);
    pages
}

fn add(command: &Command, pages: &mut Vec<Page>) {
    let man = clap_mangen::Man::new(command.clone());
    let mut text = Vec::new();
    man.render(&mut text).expect("writing to a vector cannot fail");
    // The text below the options of `--help`.
    let text = String::from_utf8(text).expect("help text is UTF-8").replace(".SH EXTRA", ".SH NOTES");
    pages.push(Page { file: man.get_filename(), text: text.into_bytes() });
    for below in command.get_subcommands().filter(|below| !below.is_hide_set()) {
        add(below, pages);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_has_a_page_with_its_options_and_examples() {
        let pages = pages();
        let text = |file: &str| {
            let page = pages.iter().find(|page| page.file == file).unwrap_or_else(|| panic!("no {file}"));
            String::from_utf8(page.text.clone()).unwrap()
        };
        assert!(text("quartet.1").contains("Exit codes"));
        let get = text("quartet-get.1");
        assert!(get.contains("max\\-staleness") && get.contains("quartet get greeting"), "{get}");
        assert!(text("quartet-demo-levels.1").contains("Isolate a node"));
        for command in Arguments::command().get_subcommands() {
            assert!(text(&format!("quartet-{}.1", command.get_name())).starts_with(".ie"), "a page");
        }
    }

    #[test]
    fn completion_scripts_list_commands_and_options() {
        for shell in [clap_complete::Shell::Bash, clap_complete::Shell::Zsh, clap_complete::Shell::Fish] {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Arguments::command(), NAME, &mut script);
            let script = String::from_utf8(script).unwrap();
            assert!(script.contains("max-staleness") && script.contains("conflicts"), "{shell}");
        }
    }
}
