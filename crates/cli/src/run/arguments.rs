//! The arguments of `run`. They are defined here because `--each` takes a request.

use super::line::{self, Line};
use clap::Args;
use console::connect::access::{Access, DurabilityOptions};
use std::path::PathBuf;

#[derive(Debug, Args)]
pub(crate) struct Run {
    /// Request files (`-` is stdin), or individual requests
    #[arg(value_name = "FILE|LINE", required_unless_present = "each")]
    pub(crate) what: Vec<String>,
    /// Request that every client sends after its own requests; can be repeated
    #[arg(long, value_name = "LINE", value_parser = request)]
    pub(crate) each: Vec<Line>,
    /// Pin each client to its node, even if that node fails
    #[arg(long)]
    pub(crate) pin: bool,
    /// Print one JSON object per request, followed by the report
    #[arg(long)]
    pub(crate) json: bool,
    /// Record the history in this file, for `quartet check`
    #[arg(long, value_name = "FILE")]
    pub(crate) record: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) durability: DurabilityOptions,
    #[command(flatten)]
    pub(crate) access: Access,
}

/// Reads a line that is not empty.
fn request(text: &str) -> Result<Line, String> {
    line::parse(text)?.ok_or_else(|| "the line is empty".to_owned())
}
