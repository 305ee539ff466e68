//! Passes the versions of the subscriber counts from the first worker to its siblings.
//!
//! Each version in the queue of a busy sibling keeps the parts of the table that later changes have
//! replaced. So a sibling that is `MAX_QUEUED_CHANGES` behind gets no further version until it has
//! confirmed one, and then gets the newest.

use super::Layout;
use maps::SmallMap;
use proto::ids::CoreId;

/// A change keeps up to about 4 KiB. Siblings confirm half of this many at a time.
const MAX_QUEUED_CHANGES: u64 = 1_024;

/// The versions of one sibling, each named by its number of changes.
#[derive(Debug, Default)]
struct Window {
    sent: u64,
    confirmed: u64,
}

/// Decides when a worker sends or confirms a version.
#[derive(Debug, Default)]
pub struct SharedCounts {
    /// At the first worker: the versions of each sibling.
    windows: SmallMap<CoreId, Window>,
    /// At the others: the last version that it has confirmed.
    confirmed: u64,
}

impl SharedCounts {
    /// At the first worker, the siblings to which it must send this version now.
    pub fn recipients(&mut self, layout: Layout, version: u64) -> impl Iterator<Item = CoreId> {
        layout.siblings().filter(move |sibling| {
            let window = self.windows.entry(*sibling).or_default();
            window.sent - window.confirmed < MAX_QUEUED_CHANGES
                && std::mem::replace(&mut window.sent, version) < version
        })
    }

    /// Records that this sibling has received a version. Returns whether it must confirm it.
    pub fn receive(&mut self, version: u64) -> bool {
        let is_due = version - self.confirmed >= MAX_QUEUED_CHANGES / 2;
        if is_due {
            self.confirmed = version;
        }
        is_due
    }

    /// At the first worker, records a sibling's confirmation.
    pub fn confirm(&mut self, sibling: CoreId, version: u64) {
        self.windows.entry(sibling).or_default().confirmed = version;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_sibling_gets_a_limited_number_of_versions_and_then_the_newest() {
        let layout = Layout { me: CoreId::FIRST, last: CoreId(1), shards: 2 };
        let mut first = SharedCounts::default();
        let mut sibling = SharedCounts::default();
        let newest = 10 * MAX_QUEUED_CHANGES;
        let queued: Vec<u64> = (1..=newest).filter(|it| first.recipients(layout, *it).count() == 1).collect();
        assert_eq!(queued, Vec::from_iter(1..=MAX_QUEUED_CHANGES));
        for version in queued.into_iter().filter(|it| sibling.receive(*it)) {
            first.confirm(CoreId(1), version);
        }
        assert_eq!(first.recipients(layout, newest).count(), 1);
        assert!(sibling.receive(newest));
        first.confirm(CoreId(1), newest);
        assert_eq!(first.recipients(layout, newest).count(), 0, "nothing has changed");
    }
}
