//! `demo`: demonstrations on a temporary cluster.
//!
//! `levels` is the demonstration, `cluster` runs its nodes, and `cell` formats replies.

mod cell;
mod cluster;
mod levels;

use crate::arguments::{Demo, Demonstration};
use console::terminal::exit::{Exit, Failure};

pub(crate) fn run(arguments: &Demo) -> Result<Exit, Failure> {
    match &arguments.what {
        Demonstration::Levels(arguments) => levels::run(arguments.port),
    }
}
