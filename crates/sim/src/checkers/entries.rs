//! Checks that every replica applies the same entry at each index (`checker::LogAgreement`), and
//! that each idempotent write takes effect once (`checker::ExactlyOnce`).
//!
//! Both checkers receive every entry that a core applies. A write has up to two identifiers, and
//! both are checked: its sequence number in its coordinator's write channel, and the request ID
//! from its client.

use crate::runner::verdict::Failure;
use checker::{Application, ExactlyOnce, LogAgreement, LogObservation};
use group::AppliedEntry;
use proto::ids::{GroupId, LogIndex};
use proto::log::entry::LogEntry;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// Both checkers. Write channel sequence numbers and client request IDs are checked separately.
#[derive(Default)]
pub(super) struct Entries {
    agreement: LogAgreement,
    by_stream: ExactlyOnce,
    by_client: ExactlyOnce,
}

const LAST_OFFSET: u32 = 0xffff;

/// One number for an index and an offset in its run, in their order.
fn number(index: LogIndex, offset: u32) -> u64 {
    index.0 << 16 | u64::from(offset)
}

impl Entries {
    /// Records that a replica loaded its state from disk at startup, or from a snapshot.
    pub(super) fn restored(&mut self, node: usize, group: GroupId, applied: LogIndex) {
        let group = u64::from(group.0);
        let replica = node as u64 + 1;
        self.by_stream.restored(group, replica, number(applied, LAST_OFFSET));
        self.by_client.restored(group, replica, number(applied, LAST_OFFSET));
    }

    pub(super) fn applied(&mut self, node: usize, entry: AppliedEntry) -> Result<(), Failure> {
        let group = u64::from(entry.group.0);
        let replica = node as u64 + 1;
        let (index, offset) = entry.place();
        let place = number(index, offset);
        let Some(data) = entry.data else {
            self.restored(node, entry.group, entry.index);
            return Ok(());
        };
        let observation =
            LogObservation { replica, group, index: place, term: entry.term.0, digest: xxh3_64(&data) };
        self.agreement
            .observe(observation)
            .map_err(|broken| Failure::safety("logs agree", broken.to_string()))?;
        if !entry.fresh {
            return Ok(());
        }
        let Ok(LogEntry::Write { position, client, .. }) = postcard::from_bytes::<LogEntry>(&data) else {
            return Ok(());
        };
        let application =
            |stream: u64, number: u64| Application { group, replica, stream, number, log_index: place };
        let stream = position.coordinator.0 << 32 | position.incarnation.0;
        let mut checked = self.by_stream.applied(application(stream, position.number));
        if let Some(client) = client {
            let stream = xxh3_64_with_seed(&client.client, 1);
            checked = checked.and(self.by_client.applied(application(stream, client.number)));
        }
        checked.map_err(|broken| Failure::safety("an idempotent write takes effect once", broken.to_string()))
    }

    pub(super) fn places(&self) -> u64 {
        self.agreement.places() as u64
    }

    pub(super) fn numbered(&self) -> u64 {
        (self.by_stream.operations() + self.by_client.operations()) as u64
    }
}
