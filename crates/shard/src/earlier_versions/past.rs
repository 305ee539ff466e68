//! A shard's committed keys as of an earlier time, made from its `earlier_versions`.

use super::EarlierVersion;
use crate::ShardMachine;
use crate::arbitration::Arbitration;
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::values::slots::slot_of;
use storage::state::{Item, ShardState};

/// The committed state that a request reads.
#[derive(Clone, Copy, Debug)]
pub struct Committed<'a> {
    /// The replica's newest state, for all that is not about single keys.
    pub shard: &'a ShardMachine,
    /// The request's keys and their histories, as of `time`. Versions may be later.
    pub state: &'a ShardState,
    /// See `state`.
    pub arbitration: &'a Arbitration,
    /// The time at which the request reads.
    pub time: Timestamp,
}

impl<'a> From<&'a ShardMachine> for Committed<'a> {
    #[inline]
    fn from(shard: &'a ShardMachine) -> Committed<'a> {
        Committed { shard, state: &shard.state, arbitration: &shard.arbitration, time: shard.state.last() }
    }
}

/// Some keys as they were.
#[derive(Debug)]
pub struct PastState {
    state: ShardState,
    arbitration: Arbitration,
}

/// The item of an earlier version, as a read at this time finds it.
fn item_of(earlier: &EarlierVersion, time: Timestamp) -> Option<Item> {
    let item = earlier.item.clone()?;
    match delaying_lock_end(earlier, item.expires_at_ms(), time) {
        Some(_) => Some(with_expiry(item, Some(time.wall_ms() + 1))),
        None => Some(item),
    }
}

/// The end of an earlier version's lock, if at this time it delays an expiry at `expiry_ms`.
fn delaying_lock_end(earlier: &EarlierVersion, expiry_ms: Option<u64>, time: Timestamp) -> Option<Timestamp> {
    let (since, until) = earlier.lock?;
    let expiry_ms = expiry_ms?;
    (time < until && since.wall_ms() < expiry_ms && expiry_ms <= time.wall_ms()).then_some(until)
}

fn is_locked_at(earlier: &EarlierVersion, time: Timestamp) -> bool {
    earlier.lock.is_some_and(|(_, until)| time < until)
}

fn with_expiry(item: Item, expires_at_ms: Option<u64>) -> Item {
    let mut changed = Item::new(item.value, item.version, expires_at_ms);
    changed.past = item.past;
    changed
}

impl ShardMachine {
    /// The state at this time: `past`, or the newest one if the request's keys have not changed.
    pub fn committed_at<'a>(&'a self, time: Timestamp, past: Option<&'a PastState>) -> Committed<'a> {
        match past {
            Some(PastState { state, arbitration }) => Committed { shard: self, state, arbitration, time },
            None => Committed { time, ..self.into() },
        }
    }

    /// Whether a key, or its version, may have been different at this time.
    pub fn has_changed_after(&self, key: &[u8], time: Timestamp) -> bool {
        self.earlier_versions().is_some_and(|versions| versions.after(key, time).is_some())
            || self.is_absent_since_after(key, time)
    }

    /// Whether a key is absent with a version after this time. It may have expired since.
    pub fn is_absent_since_after(&self, key: &[u8], time: Timestamp) -> bool {
        self.state.newest_deletion(slot_of(key)) > time && self.state.get(key).is_none()
    }

    /// If at this time a lock delays the expiry of one of these keys, of any key, or of a field:
    /// when that ends. Until then, the key fits no strong state in which other keys have expired.
    pub fn expiry_delayed_until(&self, keys: Option<&[&Bytes]>, time: Timestamp) -> Option<Timestamp> {
        let versions = self.earlier_versions()?;
        let end = |earlier: &EarlierVersion| {
            delaying_lock_end(earlier, earlier.item.as_ref()?.view().changes_at_ms(), time)
        };
        match keys {
            Some(keys) => keys.iter().filter_map(|key| versions.at(key, time)).filter_map(end).max(),
            None => versions.all_at(time).filter_map(end).max(),
        }
    }

    /// The version of a key that was absent at this time.
    fn deletion_at(&self, key: &[u8], time: Timestamp) -> Timestamp {
        let slot = slot_of(key);
        let earlier = || self.earlier_versions().and_then(|versions| versions.deletion_at(key, time));
        Some(self.state.newest_deletion(slot)).filter(|at| *at <= time).or_else(earlier).unwrap_or(time)
    }

    /// The version that a key had at this time, if it has changed since.
    pub fn version_at(&self, key: &[u8], time: Timestamp) -> Option<Timestamp> {
        let item = self.earlier_versions()?.at(key, time)?.item.as_ref();
        let item =
            item.filter(|item| item.expires_at_ms().is_none_or(|ms| ms > self.state.expired_by_ms(time)));
        Some(item.map_or_else(|| self.deletion_at(key, time), |item| item.version))
    }

    /// These keys at a time from the shard's base on.
    pub fn past_of(&self, keys: &[&Bytes], time: Timestamp) -> PastState {
        let mut state = ShardState::sparse(Timestamp::ZERO);
        let mut arbitration = self.arbitration.without_keys();
        state.set_rules(self.rules());
        state.hold_expiry(self.state.holds_expiry());
        let mut is_locked = false;
        for key in keys {
            let earlier = self.earlier_versions().and_then(|versions| versions.at(key, time));
            is_locked |= earlier.is_some_and(|earlier| is_locked_at(earlier, time));
            arbitration.copy_key(&self.arbitration, key, earlier.map(|earlier| &earlier.history));
            state.note_deletion(key, self.deletion_at(key, time));
            if let Some(item) = earlier
                .map_or_else(|| self.state.stored(key).map(|item| item.to_item()), |it| item_of(it, time))
            {
                state.put_with_past(key, item);
            }
        }
        state.advance(time);
        if !is_locked {
            for key in keys {
                state.sweep_fields_of(key);
            }
        }
        PastState { state, arbitration }
    }

    /// The key space at such a time, for listing and counting. `None` if no key has changed since.
    pub fn past_keyspace(&self, time: Timestamp) -> Option<PastState> {
        let mut versions = self.earlier_versions()?.all_at(time).peekable();
        if versions.peek().is_none() && self.state.overdue_len() == 0 {
            return None;
        }
        let mut state = self.state.overlay_before(time);
        for earlier in versions {
            state.discard(&earlier.key);
            let Some(item) = item_of(earlier, time) else { continue };
            if item.expires_at_ms().is_none_or(|ms| ms > self.state.expired_by_ms(time)) {
                state.put_with_past(&earlier.key, item);
            }
            if !is_locked_at(earlier, time) {
                state.sweep_fields_of(&earlier.key);
            }
        }
        Some(PastState { state, arbitration: self.arbitration.without_keys() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::StateMachine;
    use crate::arbitration::overlay::OverlayWrite;
    use crate::arbitration::{KeyView, Supply, is_there};
    use proto::ids::NodeId;
    use proto::log::batch::{BatchId, SubBatch};
    use proto::log::entry::LogEntry;
    use proto::log::tentative::{Dot, Operation, Origin};
    use proto::ops::{HashWrite, Step, Write};
    use proto::peer::quota::first_quota;
    use proto::peer::versions::Versions;
    use proto::request::command::Command;

    static KEY: Bytes = Bytes::from_static(b"k");

    fn at(ms: u64) -> Timestamp {
        Timestamp::from_wall_ms(ms)
    }

    struct Log(StateMachine);

    impl Log {
        fn with(lines: &[&str]) -> Log {
            let mut log = Log(StateMachine::before_log(slot_of(&KEY), 1));
            log.prepare(1, lines);
            log.commit(2, 3);
            log
        }

        fn shard(&self) -> &ShardMachine {
            self.0.as_shard().unwrap()
        }

        fn begin_versions(&mut self) {
            self.0.begin_versions(Origin::first_of(NodeId(1)), 0, &crate::VersionBudget::new(u64::MAX));
        }

        fn prepare(&mut self, ms: u64, lines: &[&str]) {
            let step = |line: &&str| {
                let words: Vec<_> = line.split(' ').map(|word| Bytes::from(word.to_owned())).collect();
                match proto::commands::parse(&words).unwrap() {
                    Command::Read { read, .. } => Step::Read(read),
                    Command::Write { write, .. } => Step::Write(write),
                    other => panic!("{other:?}"),
                }
            };
            let id = BatchId { time: at(ms), node: NodeId(1) };
            let steps = lines.iter().map(step).collect();
            let sub_batch = Box::new(SubBatch { id, attempt: 1, time: at(ms), steps, ..SubBatch::default() });
            self.0.apply_decoded(Some(&mut LogEntry::BatchPrepare { proposed: at(ms), sub_batch }));
        }

        fn commit(&mut self, commit_ms: u64, outcome_ms: u64) {
            let id = self.shard().batches.prepared().unwrap().sub_batch.id;
            let proposed = at(outcome_ms);
            let committed = Some(at(commit_ms));
            let mut entry = LogEntry::BatchOutcome { is_awaited: false, proposed, id, committed };
            self.0.apply_decoded(Some(&mut entry));
        }

        fn expire(&mut self, ms: u64, most: u32) {
            self.0.apply_decoded(Some(&mut LogEntry::Expire { proposed: at(ms), most }));
        }

        fn had_key(&self, ms: u64) -> bool {
            self.shard().past_of(&[&KEY], at(ms)).state.get(&KEY).is_some()
        }

        fn keys_at(&self, ms: u64) -> usize {
            let past = self.shard().past_keyspace(at(ms));
            let state = self.shard().committed_at(at(ms), past.as_ref()).state;
            assert_eq!(state.iter().count(), state.len());
            state.len()
        }
    }

    #[test]
    fn an_earlier_state_has_the_marks_and_commit_times_of_its_time() {
        let mut log = Log::with(&["HSET k old 1"]);
        let proposed = at(4);
        log.0.apply_decoded(Some(&mut LogEntry::Quota { proposed, quota: first_quota(1 << 30, 1), seed: 7 }));
        log.0.apply_decoded(Some(&mut LogEntry::Rules { proposed, version: Versions::MIXED_LEVELS }));
        log.begin_versions();
        for (ms, line) in [(10, "HDEL k followed"), (20, "HDEL k rival"), (30, "HDEL k later")] {
            log.prepare(ms, &[line]);
            log.commit(ms + 1, ms + 3);
        }
        log.0.apply_decoded(Some(&mut LogEntry::GcFloor {
            proposed,
            gc_floor: at(25),
            watermarks: Vec::new(),
        }));
        let fields = ["followed", "rival", "later"];
        let pairs = fields.map(|field| (field.into(), "weak".into())).into();
        let operation = Operation {
            seen: at(11),
            ..Operation::new(
                Dot { origin: Origin::first_of(NodeId(2)), number: 1 },
                0,
                at(12),
                Write::Hash(HashWrite::Set { key: KEY.clone(), fields: pairs, ok_reply: false }),
            )
        };
        let past = log.shard().past_of(&[&KEY], at(25));
        let writes = [OverlayWrite::of(&operation)];
        let view = KeyView::new(log.shard().committed_at(at(25), Some(&past)), &KEY, 25, &writes, &|_| {
            Supply::Nothing
        });
        assert_eq!(
            fields.map(|field| is_there(&view.scratch(), &KEY, field.as_bytes())),
            [true, false, true]
        );
    }

    #[test]
    fn a_key_lives_from_a_commit_until_its_expiry_unless_the_batch_has_deleted_it() {
        for line in ["SCARD k", "SADD k b", "SADD k a", "SREM k b", "SET k v NX", "EXPIRE k 9 NX", "SREM k a"]
        {
            for expires_before_outcome in [false, true] {
                let mut log = Log::with(&["SADD k a", "PEXPIREAT k 30"]);
                log.begin_versions();
                log.prepare(10, &[line]);
                if expires_before_outcome {
                    log.expire(35, 9);
                }
                log.commit(20, 40);
                let expected = [true, line != "SREM k a", false, false];
                assert_eq!([15, 25, 32, 38].map(|ms| log.had_key(ms)), expected, "{line}");
                assert_eq!([15, 25, 32, 38].map(|ms| log.keys_at(ms) == 1), expected, "{line}");
            }
        }
    }

    #[test]
    fn a_batch_saves_a_key_once_and_counts_only_what_it_has_changed() {
        let members: Vec<String> = (0..20_000).map(|number| format!("member{number}")).collect();
        let mut log = Log::with(&[&format!("SADD k {}", members.join(" "))]);
        log.begin_versions();
        log.prepare(10, &["SADD k a", "SADD k b", "SREM k member7"]);
        log.commit(20, 30);
        let versions = log.shard().earlier_versions().unwrap();
        let bytes = versions.bytes();
        assert_eq!(versions.taken(), 1);
        assert!((3 * 4_096..4 * 4_096).contains(&bytes), "{bytes}");
        log.0.drop_versions(at(40));
        assert!(log.0.as_shard_mut().unwrap().state.lazy_free().bytes() <= bytes);
    }

    #[test]
    fn a_lock_delays_an_expiry_that_preceded_the_first_earlier_version() {
        for (line, swept) in [("SCARD k", 9), ("SCARD k", 0), ("SREM k b", 9), ("SADD k b", 9)] {
            let mut log = Log::with(&["SADD k a", "PEXPIREAT k 15"]);
            log.prepare(10, &[line]);
            log.expire(20, swept);
            log.begin_versions();
            log.commit(30, 40);
            assert_eq!([25, 35].map(|ms| log.had_key(ms)), [true, false], "{line}");
            assert_eq!(log.shard().expiry_delayed_until(Some(&[&KEY]), at(25)), Some(at(30)), "{line}");
        }
    }

    #[test]
    fn an_earlier_key_space_does_not_depend_on_which_items_were_swept() {
        for swept in 0..4 {
            let mut log = Log::with(&["SET k v PXAT 10", "SET {k}2 v PXAT 20", "SET {k}3 v PXAT 30"]);
            log.begin_versions();
            log.expire(40, swept);
            assert_eq!([5, 10, 25, 35].map(|ms| log.keys_at(ms)), [3, 2, 1, 0], "{swept}");
        }
    }

    #[test]
    fn a_hash_leaves_an_earlier_key_space_with_its_last_field() {
        let mut log =
            Log::with(&["HSET k f 1 g 2", "HPEXPIREAT k 10 FIELDS 1 f", "HPEXPIREAT k 20 FIELDS 1 g"]);
        log.begin_versions();
        log.expire(40, 0);
        assert_eq!([15, 25].map(|ms| (log.had_key(ms), log.keys_at(ms))), [(true, 1), (false, 0)]);
    }
}
