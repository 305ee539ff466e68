//! Runs downloads in parallel, and returns their results in order.
//!
//! Invariant: each thread holds at most one result that was not taken yet.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, sync_channel};
use std::thread::JoinHandle;

/// The threads for listings and manifests, which are small.
pub(super) const SMALL_FILES: usize = 16;
/// The threads for the objects of a chain, each of which is in memory.
pub(super) const OBJECTS: usize = 8;
/// The threads for shards, each of which is in `TMPDIR`.
pub(super) const SHARDS: usize = 4;

/// The results of some work on each item. Dropping it waits only for the items that have begun.
pub(super) struct Prefetch<T> {
    /// They take the items in turn.
    threads: Vec<(Receiver<T>, JoinHandle<()>)>,
    positions: std::ops::Range<usize>,
}

impl<T: Send + 'static> Prefetch<T> {
    pub(super) fn new<I: Send + 'static>(
        items: Vec<I>,
        threads: usize,
        work: impl Fn(I) -> T + Send + Sync + 'static,
    ) -> Prefetch<T> {
        let positions = 0..items.len();
        let mut shares: Vec<Vec<I>> = (0..threads.min(items.len())).map(|_| Vec::new()).collect();
        for (at, item) in items.into_iter().enumerate() {
            shares[at % threads].push(item);
        }
        let work = Arc::new(work);
        let start = |share: Vec<I>| {
            let work = work.clone();
            let (sender, results) = sync_channel(0);
            let thread = std::thread::spawn(move || {
                let _reader_may_have_ended = share.into_iter().try_for_each(|item| sender.send(work(item)));
            });
            (results, thread)
        };
        Prefetch { threads: shares.into_iter().map(start).collect(), positions }
    }
}

impl<T> Iterator for Prefetch<T> {
    type Item = T;

    fn next(&mut self) -> Option<T> {
        let (results, _) = &self.threads[self.positions.next()? % self.threads.len()];
        Some(results.recv().expect("the thread does not panic"))
    }
}

impl<T> Drop for Prefetch<T> {
    /// The threads must remove their temporary files before the process ends.
    fn drop(&mut self) {
        let threads: Vec<JoinHandle<()>> = self.threads.drain(..).map(|(_, thread)| thread).collect();
        for thread in threads {
            drop(thread.join());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Barrier;

    #[test]
    fn the_work_overlaps_and_the_results_keep_their_order() {
        let all_have_begun = Barrier::new(4);
        let doubled = Prefetch::new((0..12).collect(), 4, move |number: u32| {
            all_have_begun.wait();
            2 * number
        });
        assert!(doubled.eq((0..24).step_by(2)));
    }
}
