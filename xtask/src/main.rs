//! Development tasks, run as `cargo xtask`: `tidy` checks the repository's rules, `ci` runs CI or
//! the soak, and `package` builds packages.
//!
//! They are written in Rust so that they have unit tests. This crate is outside the layers: it
//! imports none of the product's crates, and none of them imports it.
//!
//! `tidy` and `ci` only read the source tree. Only `fmt` rewrites files.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a command-line tool prints its results")]

mod ci;
mod docs;
mod files;
mod licences;
#[cfg(test)]
mod one_build;
mod package;

mod source;
mod tidy;
mod tiers;
mod workspace;

use std::process::{Command, ExitCode};

use anyhow::{Result, bail};

const HELP: &str = "\
cargo xtask COMMAND

  tidy            check the repository's rules (layers, determinism, headers, links, and so on)
  ci              run the lints and tests of CI; steps whose tools are missing are skipped
    --soak        run the soak instead: the release binary, real faults, long simulations
    --list        print the steps, their commands and the tools that they need
    --only A,B    run only the steps with these names, or whose names contain these words
    --resume      leave out the steps that have already passed on the same source
    --strict      fail if a tool is missing
  package         build a Debian package and a tar file of the release binary, below target/package
  docs            build the manual as a searchable site, below target/docs; needs mdbook
  fmt             format all Rust code
";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match run(&arguments) {
        Ok(code) => code,
        Err(error) => {
            eprintln!("xtask: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &[String]) -> Result<ExitCode> {
    let root = workspace::root();
    let target = std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| root.join("target"), Into::into);
    let rest = arguments.get(1..).unwrap_or_default();
    let wants_help = rest.iter().any(|word| word == "--help" || word == "-h");
    let task = if wants_help { None } else { arguments.first().map(String::as_str) };
    match task {
        Some("tidy") => tidy::run(&root),
        Some("ci") => ci::run(&root, &target, &ci::Options::parse(rest)?),
        Some("package") => match rest.first() {
            Some(other) => bail!("`package` has no option `{other}`; see `cargo xtask help`"),
            None => package::run(&root, &target).map(|()| ExitCode::SUCCESS),
        },

        Some("docs") => docs::run(&root, &target).map(|()| ExitCode::SUCCESS),
        Some("fmt") => {
            let status = Command::new("cargo").args(["fmt", "--all"]).current_dir(&root).status()?;
            if status.success() { Ok(ExitCode::SUCCESS) } else { bail!("cargo fmt failed") }
        }
        None | Some("help" | "--help" | "-h") => {
            print!("{HELP}");
            Ok(ExitCode::SUCCESS)
        }
        Some(other) => bail!("unknown command `{other}`; see `cargo xtask help`"),
    }
}
