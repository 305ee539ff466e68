//! Arguments of the examples (`cart`, `demo`), the history checker, and the documentation commands.

use clap::{Args, Subcommand};
use clap_complete::Shell;
use console::connect::access::{Access, DurabilityOptions};
use quartet_client::Session;
use std::path::PathBuf;

#[derive(Debug, Args)]
pub(crate) struct Completions {
    /// Shell to generate the script for
    pub(crate) shell: Shell,
}

#[derive(Debug, Args)]
pub(crate) struct Man {
    /// Command whose page to print [default: the main page]
    #[arg(conflicts_with = "to")]
    pub(crate) command: Option<String>,
    /// Write all pages to this directory, creating it if needed
    #[arg(long, value_name = "DIR")]
    pub(crate) to: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct Cart {
    /// login NAME, put ITEM, remove ITEM, get, finalize or logout [default: read commands from
    /// stdin]
    #[arg(value_name = "COMMAND")]
    pub(crate) words: Vec<String>,
    /// With login, store the cart as a list instead of a set
    #[arg(long)]
    pub(crate) list: bool,
    /// Merge the session with this token into the saved session
    #[arg(long, value_name = "TOKEN")]
    pub(crate) session: Option<Session>,
    /// File that stores the login and the session between calls
    #[arg(long, value_name = "FILE", default_value = "./quartet-dev/cart.json")]
    pub(crate) state: PathBuf,
    #[command(flatten)]
    pub(crate) durability: DurabilityOptions,
    #[command(flatten)]
    pub(crate) access: Access,
}

#[derive(Debug, Args)]
pub(crate) struct Demo {
    #[command(subcommand)]
    pub(crate) what: Demonstration,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Demonstration {
    /// Isolate a node, show how each level behaves on both sides, then heal and show the result
    Levels(Levels),
}

#[derive(Debug, Args)]
pub(crate) struct Levels {
    /// RESP port of the first node [default: a free port from 10000 up]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..=65_000))]
    pub(crate) port: Option<u16>,
}

#[derive(Debug, Args)]
pub(crate) struct Check {
    /// History file with one JSON object per line (docs/reference/history-format.md); `-` reads
    /// stdin
    pub(crate) file: PathBuf,
    /// Level to check; `all` checks every level that the operations use
    #[arg(long, default_value = "all", value_parser = ["all", "linearizable", "sequential", "causal", "eventual"])]
    pub(crate) level: String,
    /// On a violation, write the minimal counterexample to this SVG file
    #[arg(long, value_name = "FILE")]
    pub(crate) svg: Option<PathBuf>,
}
