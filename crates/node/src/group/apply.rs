//! Applies committed entries to the state machine and distributes the results.

use crate::group::applied_entry::{AppliedEntry, Decision};
use crate::group::state_digests::EVERY_ENTRIES;
use crate::group::{Group, GroupContext};
use crate::planted::Planted;
use crate::state_machine::batch::BatchProgress;
use crate::state_machine::{Applied, Touched};
use bytes::Bytes;
use proto::changed_keys::Cause;
use proto::peer::{ConsensusEntry, EntryKind};

impl Group {
    pub(super) fn apply(&mut self, committed: Vec<ConsensusEntry>, ctx: &mut GroupContext<'_>) {
        let Some((index, term)) = committed.last().map(|entry| (entry.index, entry.term)) else { return };
        self.machine.set_key_events(ctx.key_events);
        for entry in committed {
            self.applied_count += 1;
            let data = if entry.kind == EntryKind::Normal { &entry.data[..] } else { &[] };
            if ctx.planted.is(Planted::ExpiryByReplicaClock) {
                self.machine.expire_by(ctx.now.wall_ms);
            }
            let is_capture_late = ctx.planted.is(Planted::CutTooLate);
            if !is_capture_late {
                self.capture_point_in_time(entry.index, data, ctx);
            }
            let (is_followed, has_waiting) = (ctx.changed.are_wanted(self.id), !self.waiting_pops.is_empty());
            self.machine.note_touched((is_followed || has_waiting).then(Touched::default));
            let applied = self.machine.apply(data);
            let touched = self.machine.take_touched();
            if is_followed {
                let cause = match applied {
                    Applied::Batch(BatchProgress::Applied(_, committed)) => Cause::Batch(committed),
                    _ => Cause::Write,
                };
                ctx.changed.touched(self.id, self.machine.last(), &touched, cause);
                ctx.changed.complete(self.id, self.machine.safe_time());
            }
            self.waiting_pops.touched(touched.keys);
            self.count_missing_write(data, &applied);
            if let Applied::Batch(progress) = applied {
                // Reads are served between this entry and the next.
                self.applied = (entry.index, entry.term);
                self.complete_point_in_time(progress);
            }
            let published = self.machine.take_published();
            // The leader of an earlier term may already have published the messages of its own
            // entries.
            if self.led == Some(entry.term) {
                self.published.extend(published);
            }
            if is_capture_late {
                self.capture_point_in_time(entry.index, data, ctx);
            }
            let expired = self.machine.take_expired();
            self.expired_keys += if self.led.is_some() { expired } else { 0 };
            if let Some(recorded) = &mut self.recorded {
                recorded.push(AppliedEntry {
                    group: self.id,
                    index: entry.index,
                    term: entry.term,
                    data: Some(Bytes::copy_from_slice(data)),
                    fresh: matches!(
                        applied,
                        Applied::Write { fresh: true, .. }
                            | Applied::Finished { outcome: Some(_), .. }
                            | Applied::Batch(BatchProgress::Prepared | BatchProgress::Applied(..))
                    ),
                    decision: Decision::of(&applied),
                });
            }
            if entry.kind != EntryKind::Normal {
                self.replica.0.apply_configuration_change(&entry);
            }
            self.notify(applied, ctx);
            if entry.index.0.is_multiple_of(EVERY_ENTRIES) {
                self.hashed.push((entry.index, self.machine.digest()));
            }
        }
        self.applied = (index, term);
        self.growing.applied(Some(index), ctx.memory);
        self.growing.count(self.machine.bytes(), ctx.memory);
        ctx.clock.merge_committed(self.machine.last());
        self.replica.0.applied(index, term);
    }
}
