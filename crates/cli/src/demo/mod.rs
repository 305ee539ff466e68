//! `demo`: shows what Quartet does, on a cluster of its own.
//!
//! `levels` is the demonstration, `stage` its cluster, and `cell` an answer in a few words.

mod cell;
mod levels;
mod cluster;

use crate::arguments::{Demo, Demonstration};
use crate::terminal::exit::{Exit, Failure};

pub(crate) fn run(arguments: &Demo) -> Result<Exit, Failure> {
    match &arguments.what {
        Demonstration::Levels(arguments) => levels::run(arguments.port),
    }
}
