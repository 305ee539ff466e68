//! Removes the chains that this archiver has given up, so that failed bases take no space.

use super::chain::ChainFiles;
use super::host::{Host, Task};
use crate::backup::fault::Kind;
use crate::backup::store::Store;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// Further chains are left to `--keep-for`. During an outage, most have no files anyway.
const MAX_CHAINS: usize = 64;
const RETRY_INTERVAL: Duration = Duration::from_secs(60);

pub(super) struct Leftovers {
    store: Arc<dyn Store>,
    /// The task removes the first.
    dirs: VecDeque<String>,
    task: Task<()>,
    next_attempt: Duration,
}

impl Leftovers {
    pub(super) fn new(store: Arc<dyn Store>) -> Leftovers {
        Leftovers { store, dirs: VecDeque::new(), task: Task::idle(), next_attempt: Duration::ZERO }
    }

    /// Adds a chain to which nothing writes any more.
    pub(super) fn add(&mut self, dir: String) {
        self.dirs.extend((self.dirs.len() < MAX_CHAINS).then_some(dir));
    }

    pub(super) fn is_busy(&self) -> bool {
        self.task.is_running()
    }

    pub(super) fn step(&mut self, host: &dyn Host) {
        match self.task.result() {
            Some(Err(fault)) if fault.kind == Kind::Outage => {
                self.dirs.rotate_left(1);
                self.next_attempt = host.now() + RETRY_INTERVAL;
            }
            Some(result) => {
                self.dirs.pop_front();
                result.unwrap_or_else(|it| {
                    host.print(&format!("warning: cannot remove an incomplete chain: {}", it.why))
                });
            }
            None => {}
        }
        if let Some(dir) = self.dirs.front()
            && !self.task.is_running()
            && host.now() >= self.next_attempt
        {
            let store = self.store.clone();
            let dir = dir.clone();
            self.task = Task::start(host, move || ChainFiles::list(&*store, &dir)?.remove(&*store));
        }
    }
}
