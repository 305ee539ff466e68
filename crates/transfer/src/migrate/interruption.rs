//! Turns a signal into an error, so that `finish` can undo its changes before it ends.

use super::rejected;
use console::terminal::exit::Failure;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Whether a signal has arrived. Until `catch`, signals end the process as usual.
#[derive(Debug, Default)]
pub(super) struct Interruption(Arc<AtomicBool>);

impl Interruption {
    pub(super) fn catch(&self) -> Result<(), Failure> {
        let register = |signal| signal_hook::flag::register(signal, self.0.clone()).map(drop);
        [SIGHUP, SIGINT, SIGTERM]
            .into_iter()
            .try_for_each(register)
            .map_err(|error| rejected(format!("cannot handle signals: {error}")))
    }

    pub(super) fn check(&self) -> Result<(), Failure> {
        if self.0.load(Ordering::Relaxed) {
            Err(rejected("the command was interrupted by a signal"))
        } else {
            Ok(())
        }
    }
}
