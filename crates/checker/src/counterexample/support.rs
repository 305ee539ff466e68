//! The writes that a counterexample must keep to explain the values in its replies.
//!
//! A reply depends on the write of its version, and on the tentative writes of its key whose dots
//! it lists. If none of these is known, it depends on all writes of its value. Keeping them ensures
//! that a value never appears to come from nowhere only because its write was removed.
//!
//! If the search checker found the violation, versions do not help. Any reply other than a plain
//! read of a plainly written value then depends on all writes of its key.
//!
//! Not here: predecessors in real time or session order. Removing those makes the violation
//! disappear, so `shrink` keeps them anyway.

use std::collections::{BTreeMap, BTreeSet};

use crate::committed::{CommitState, Fates, Lines};
use crate::fate::Dot;
use crate::history::{History, OpName, Record, Status};

/// For each record, the indexes of the records that it depends on.
pub(super) struct Support(Vec<Vec<usize>>);

impl Support {
    /// Finds the support of each record. `by_search`: the checker takes no order from versions.
    pub(super) fn new(history: &History, by_search: bool) -> Support {
        let fates = Fates::new(Lines::from(history));
        let mut by_version: BTreeMap<(&str, u64), usize> = BTreeMap::new();
        let mut by_dot: BTreeMap<&Dot, usize> = BTreeMap::new();
        let mut writes: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        let mut by_value: BTreeMap<(&str, Option<&str>), Vec<usize>> = BTreeMap::new();
        for (index, (line, record)) in history.records.iter().enumerate() {
            if record.status == Status::Fail || !record.may_write() {
                continue;
            }
            if let Ok(CommitState::Committed(version)) = fates.commit_state(*line, record) {
                by_version.entry((&record.key, version)).or_insert(index);
            }
            writes.entry(&record.key).or_default().push(index);
            by_dot.extend(record.dots.first().map(|dot| (dot, index)));
            by_value.entry((&record.key, record.value.as_deref())).or_default().push(index);
        }
        let of = |(index, (_, record)): (usize, &(usize, Record))| {
            let mut rests: Vec<usize> = Vec::new();
            if by_search {
                let of_key = writes.get(&*record.key).map_or(&[][..], Vec::as_slice);
                let computed = of_key.iter().any(|write| {
                    matches!(history.records[*write].1.op, OpName::Incr | OpName::Append | OpName::Del)
                });
                match record.op {
                    OpName::Set => {}
                    OpName::Get if !computed => {
                        rests.extend(
                            by_value.get(&(&*record.key, record.value.as_deref())).into_iter().flatten(),
                        );
                    }
                    _ => rests.extend(of_key),
                }
                rests.retain(|other| *other != index);
                return rests;
            }
            if record.status != Status::Ok || record.may_write() {
                return rests;
            }
            let version = record.version.unwrap_or_default();
            rests.extend(by_version.get(&(&*record.key, version)));
            let named = record.dots.iter().filter_map(|dot| by_dot.get(dot).copied());
            rests.extend(named.filter(|write| history.records[*write].1.key == record.key));
            if rests.is_empty() && record.value.is_some() {
                rests.extend(by_value.get(&(&*record.key, record.value.as_deref())).into_iter().flatten());
            }
            rests.retain(|other| *other != index);
            rests
        };
        Support(history.records.iter().enumerate().map(of).collect())
    }

    /// Returns these indexes and their transitive dependencies, sorted.
    pub(super) fn closed(&self, indexes: impl IntoIterator<Item = usize>) -> Vec<usize> {
        let mut open: Vec<usize> = indexes.into_iter().collect();
        let mut all = BTreeSet::new();
        while let Some(index) = open.pop() {
            if all.insert(index) {
                open.extend(&self.0[index]);
            }
        }
        all.into_iter().collect()
    }
}
