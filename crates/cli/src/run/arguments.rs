//! The arguments of `run`. They are here and not with the others, because `--each` takes a request.

use super::line::{self, Line};
use crate::connect::access::{Access, Safety};
use clap::Args;
use std::path::PathBuf;

#[derive(Debug, Args)]
pub(crate) struct Run {
    /// Files of requests (`-` is stdin), or requests themselves
    #[arg(value_name = "FILE|LINE", required_unless_present = "each")]
    pub(crate) what: Vec<String>,
    /// A line that every client sends after its own; may be given again
    #[arg(long, value_name = "LINE", value_parser = request)]
    pub(crate) each: Vec<Line>,
    /// Keep each client to its node, also when that fails
    #[arg(long)]
    pub(crate) pin: bool,
    /// Print one JSON object a request, and the report as a last one
    #[arg(long)]
    pub(crate) json: bool,
    /// Write what the clients saw into this file, for `quartet check`
    #[arg(long, value_name = "FILE")]
    pub(crate) record: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) safety: Safety,
    #[command(flatten)]
    pub(crate) access: Access,
}

/// Reads a line that is not empty.
fn request(text: &str) -> Result<Line, String> {
    line::parse(text)?.ok_or_else(|| "the line is empty".to_owned())
}
