//! Watches of the blocking client: it runs the commands of `crate::watch`, one at a time.

use super::Client;
use crate::error::Error;
use crate::watch::{WatchOptions, WatchState};
use proto::watch::WatchEvent;

/// Every committed change of a key or a prefix, once and in order. It continues at another node if
/// its own fails.
#[derive(Debug)]
pub struct Watch {
    client: Client,
    state: WatchState,
}

impl Client {
    /// Starts a watch. It reports every write that begins after this returns.
    ///
    /// # Errors
    /// See [`Watch::next_event`].
    pub fn watch(&self, options: WatchOptions) -> Result<Watch, Error> {
        let mut watch = Watch { client: self.clone(), state: WatchState::new(options) };
        while watch.state.events.is_empty() {
            watch.fetch()?;
        }
        Ok(watch)
    }
}

impl Watch {
    /// Waits for the next event. A quiet watch reports its progress every two seconds.
    ///
    /// # Errors
    /// After a [temporary](Error::is_temporary) error, call this again: no change is lost. A watch
    /// that is [too old](Error::is_too_old) cannot continue.
    pub fn next_event(&mut self) -> Result<WatchEvent, Error> {
        loop {
            if let Some(event) = self.state.events.pop_front() {
                return Ok(event);
            }
            self.fetch()?;
        }
    }

    fn fetch(&mut self) -> Result<(), Error> {
        let result = self.client.run(self.state.command()?);
        self.state.handle(result)
    }
}
