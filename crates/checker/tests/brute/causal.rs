//! The guarantees of `causal` (`docs/reference/guarantees.md`), checked by trying every replica
//! state. They are read your writes, monotonic reads, monotonic writes, writes follow reads, and
//! causal order between sessions, through reads or a token. Writes that were superseded or lost are
//! exempt.
//!
//! *Happened before* is a matrix. It begins with each session's order, with tokens, and with each
//! write before the replies that show it. It is closed by repeating until nothing changes.
//!
//! *A reply* is right if some replica could have given it. That replica has applied the key's
//! committed writes up to the version in the reply, and holds some set of tentative writes. It
//! lacks nothing that happened before the reply, and shows what the reply shows. All sets are
//! tried.
//!
//! *A write* is committed after the writes of its key that happened before it, and does not lose to
//! a strong one among them.

use checker::{Commitment, Ending, History, Level, Record, Status};

use super::{closed, fate, is_write, level, session_order};

struct Past<'a> {
    history: &'a History,
    records: Vec<&'a Record>,
    /// `order[a][b]`: a is ordered before b in a session's order, or through tokens.
    order: Vec<Vec<bool>>,
    /// `before[a][b]`: a happened before b.
    before: Vec<Vec<bool>>,
}

/// Whether the guarantees hold.
pub(crate) fn holds(history: &History) -> bool {
    let records: Vec<&Record> = history.records.iter().map(|(_, record)| record).collect();
    let n = records.len();
    let mut past = Past { history, order: session_order(&records), before: vec![vec![false; n]; n], records };
    past.close();
    (0..n).all(|at| past.is_right(at))
}

impl<'a> Past<'a> {
    /// Whether the operation belongs to a session's order.
    fn counts(&self, at: usize) -> bool {
        level(self.records[at]) != Level::Eventual && self.records[at].status == Status::Ok
    }

    /// The write that a reply shows. A committed reply shows that of its version, a tentative one
    /// that of its value, which is written only once.
    fn shown(&self, at: usize) -> Option<usize> {
        let record = self.records[at];
        if record.state != Some(Commitment::Tentative) {
            let made = |other: &usize| {
                self.records[*other].key == record.key && self.committed(*other) == record.version
            };
            return (0..self.records.len()).find(|other| record.version > Some(0) && made(other));
        }
        (0..self.records.len()).find(|other| {
            let write = self.records[*other];
            is_write(write)
                && write.key == record.key
                && write.value == record.value
                && level(write).is_weak()
        })
    }

    fn close(&mut self) {
        let mut before = self.order.clone();
        let replies = (0..self.records.len()).filter(|at| !is_write(self.records[*at]) && self.counts(*at));
        for at in replies {
            // Other checks cover a strong read that shows a write that began later.
            let completed_ns = self.records[at].return_ns;
            let strong = level(self.records[at]) != Level::Causal;
            let begun = |write: &usize| !strong || Some(self.records[*write].invoke_ns) < completed_ns;
            // A reply also depends on the writes that it names by a dot.
            let named = (0..self.records.len()).filter(|other| {
                let write = self.records[*other];
                let reply = self.records[at];
                is_write(write)
                    && write.key == reply.key
                    && reply.state == Some(Commitment::Tentative)
                    && write.dots.first().is_some_and(|dot| reply.dots.contains(dot))
            });
            for write in self.shown(at).filter(begun).into_iter().chain(named) {
                before[write][at] = true;
            }
        }
        self.before = closed(before);
    }

    /// The version at which a write was committed, if it was.
    fn committed(&self, at: usize) -> Option<u64> {
        let record = self.records[at];
        if !is_write(record) {
            return None;
        }
        if !level(record).is_weak() {
            return record.version;
        }
        let fate = fate(self.history, record)?;
        if fate.ending == Ending::Committed { fate.decided_version } else { None }
    }

    fn is_right(&self, at: usize) -> bool {
        let record = self.records[at];
        if record.status != Status::Ok {
            return true;
        }
        if is_write(record) {
            return !self.counts(at) || record.session.is_none() || self.write_is_right(at);
        }
        match level(record) {
            Level::Eventual => true,
            _ => self.reply_is_right(at),
        }
    }

    /// The operations on its key that happened before it, without those that its own reply brings.
    /// A reply need not show the operations that it brings (`docs/internals/reads.md`, *Sessions*,
    /// rule 3, waives it for plain registers).
    fn past_of_key(&self, at: usize) -> Vec<usize> {
        let same_key = |other: &usize| self.records[*other].key == self.records[at].key;
        let session = self.records[at].session.is_some();
        let n = self.records.len();
        let by_way = |other: usize, of: usize| self.order[of][at] && (other == of || self.before[other][of]);
        let past = (0..n).filter(|other| session && (0..n).any(|of| by_way(*other, of)));
        past.filter(same_key).collect()
    }

    /// The newest version of its key that operations before it committed at a strong level or saw
    /// committed.
    fn seen_committed(&self, at: usize) -> u64 {
        let versions = self.past_of_key(at).into_iter().filter_map(|other| {
            let record = self.records[other];
            let is_committed = if is_write(record) { !level(record).is_weak() } else { self.counts(other) };
            if is_committed { record.version } else { None }
        });
        versions.max().unwrap_or(0)
    }

    fn write_is_right(&self, at: usize) -> bool {
        let record = self.records[at];
        let weak = level(record).is_weak();
        let own = if weak { fate(self.history, record) } else { None };
        if let Some(version) = self.committed(at) {
            let made = self.past_of_key(at).into_iter().filter_map(|other| self.committed(other));
            return version > made.max().unwrap_or(0).max(self.seen_committed(at));
        }
        let Some(winner) = own.and_then(|fate| fate.by) else { return true };
        let strong = (0..self.records.len()).any(|other| {
            let write = self.records[other];
            is_write(write)
                && write.key == record.key
                && !level(write).is_weak()
                && write.version == Some(winner)
        });
        !strong || winner > self.seen_committed(at)
    }

    fn reply_is_right(&self, at: usize) -> bool {
        let record = self.records[at];
        let applied = record.version.unwrap();
        let writes: Vec<usize> = (0..self.records.len())
            .filter(|other| is_write(self.records[*other]) && self.records[*other].key == record.key)
            .collect();
        if record.session.is_some() && self.seen_committed(at) > applied {
            return false;
        }
        let needed: Vec<usize> =
            self.past_of_key(at).into_iter().filter(|other| level(self.records[*other]).is_weak()).collect();
        let weak: Vec<usize> =
            writes.iter().copied().filter(|other| level(self.records[*other]).is_weak()).collect();
        if level(record) != Level::Causal {
            // This reply shows committed state only. Its value is left to other checks.
            return needed
                .iter()
                .all(|write| self.committed(*write).is_none_or(|version| version <= applied));
        }
        (0..1_usize << weak.len()).any(|set| {
            let held: Vec<usize> =
                weak.iter().enumerate().filter(|(bit, _)| set & (1 << bit) != 0).map(|(_, at)| *at).collect();
            let has_all = needed.iter().all(|write| {
                self.committed(*write).is_none_or(|version| version <= applied || held.contains(write))
            });
            has_all && self.shows(at, applied, &held)
        })
    }

    /// Whether a replica with this committed state and these tentative writes gives this reply.
    fn shows(&self, at: usize, applied: u64, held: &[usize]) -> bool {
        let record = self.records[at];
        let begun = |write: usize| self.records[write].invoke_ns <= record.return_ns.unwrap();
        if record.state != Some(Commitment::Tentative) {
            // No tentative write is on top: all that are held are committed beneath, superseded or
            // lost.
            let settled =
                held.iter().all(|write| self.committed(*write).is_none_or(|version| version <= applied));
            let of_key = (0..self.records.len()).filter(|other| self.records[*other].key == record.key);
            let committed = of_key
                .filter_map(|other| Some((self.committed(other)?, other)))
                .filter(|(at, _)| *at <= applied)
                .max();
            let maker = committed.filter(|(version, _)| *version == applied).map(|(_, write)| write);
            return settled
                && match maker {
                    Some(maker) => self.records[maker].value == record.value && begun(maker),
                    // The key was always absent. The version may be that of another key's deletion
                    // in the slot.
                    None => record.value.is_none() && committed.is_none(),
                };
        }
        let named_have_begun = (0..self.records.len()).all(|other| {
            let write = self.records[other];
            let named = is_write(write) && write.dots.first().is_some_and(|dot| record.dots.contains(dot));
            !named || begun(other)
        });
        let Some(shown) = self.shown(at).filter(|shown| held.contains(shown) && begun(*shown)) else {
            return false;
        };
        let write = self.records[shown];
        let dot = &write.dots[0];
        let named = record.dots.iter().any(|other| other.origin == dot.origin && other.number >= dot.number);
        if !named || !named_have_begun {
            return false;
        }
        let fate = fate(self.history, write);
        let as_of = record.as_of.unwrap();
        if fate.and_then(|fate| fate.decided_version).is_some_and(|version| version <= as_of) {
            return false;
        }
        // A strong write hides a tentative one that, by its fate, had not seen it.
        let seen = fate.and_then(|fate| fate.seen).or(write.as_of).unwrap();
        let hidden = fate.is_some()
            && self.records.iter().any(|strong| {
                is_write(strong)
                    && strong.key == record.key
                    && !level(strong).is_weak()
                    && strong.status != Status::Fail
                    && strong.version.is_some_and(|version| seen < version && version <= as_of)
            });
        // Of the held writes the one that is committed last is on top. One that lost in the end is
        // exempt.
        let on_top = held.iter().all(|other| {
            self.committed(*other).is_none_or(|version| {
                version <= applied || self.committed(shown).is_none_or(|shown| version <= shown)
            })
        });
        !hidden && on_top
    }
}
