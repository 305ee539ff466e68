//! An acknowledged write is applied or recorded: every replica that resolves a tentative write
//! without its whole effect hands a conflict record to its driver.
//!
//! A record is due if the write was superseded or had expired, if `lifetimes` finds that it is a
//! duplicate, and if any replica has made one. A process that ends need not have handed over its
//! last records, because its replica applies the entries again or gets a snapshot.
//!
//! Not here: whether the records have all lost elements and values (`lifetimes`).

use crate::runner::verdict::Failure;
use crate::workload::offline::elements::{Element, elements_of, elements_of_item, is_offline_key};
use crate::world::id_of;
use bytes::Bytes;
use group::{AppliedEntry, Decision};
use proto::log::tentative::Dot;
use proto::request::conflict_record::{ConflictRecord, Loss};
use shard::arbitration::Verdict;
use std::collections::{BTreeMap, BTreeSet};
use storage::state::decode_item;

pub(super) const INVARIANT: &str = "an acknowledged write is applied or recorded";

/// One tentative write. Each mask has a bit for each node.
#[derive(Default)]
struct Resolved {
    applied_mask: u64,
    recorded_mask: u64,
    is_due: bool,
    /// The elements in its records.
    elements: BTreeSet<Element>,
}

/// The conflict records of all nodes.
#[derive(Default)]
pub(crate) struct Records {
    writes: BTreeMap<Dot, Resolved>,
    /// The elements in any record.
    elements: BTreeSet<Element>,
    /// The keys of which an origin has recorded a renewed value.
    values: BTreeSet<Bytes>,
}

impl Records {
    pub(super) fn applied(&mut self, node: usize, entry: &AppliedEntry) {
        let Some(Decision { dot, verdict, .. }) = entry.decision else { return };
        if matches!(verdict, Verdict::Applied | Verdict::Superseded(_) | Verdict::Expired) {
            let write = self.writes.entry(dot).or_default();
            write.applied_mask |= 1 << node;
            write.is_due |= verdict != Verdict::Applied;
        }
    }

    /// Requires a record of a write whose verdict does not show its loss.
    pub(super) fn require(&mut self, dot: Dot) {
        self.writes.entry(dot).or_default().is_due = true;
    }

    pub(super) fn restarted(&mut self, node: usize) {
        for write in self.writes.values_mut() {
            write.applied_mask &= !(1 << node);
        }
    }

    /// Takes a record that a node's driver has received.
    pub(crate) fn appended(&mut self, node: usize, record: &ConflictRecord) {
        let elements = match &record.loss {
            _ if !is_offline_key(&record.key) => Vec::new(),
            Loss::Superseded(writes, _) | Loss::Expired(writes) | Loss::Duplicate(writes) => {
                writes.iter().flat_map(elements_of).collect()
            }
            Loss::LateExpiry(item) | Loss::NotRestored(item) | Loss::ExpiredValue { item, .. } => {
                elements_of_item(&record.key, &decode_item(item).expect("a record has a valid item"))
            }
        };
        self.elements.extend(&elements);
        if matches!(record.loss, Loss::NotRestored(_)) {
            self.values.insert(record.key.clone());
        } else if !matches!(record.loss, Loss::ExpiredValue { was_renewed: false, .. }) {
            let write = self.writes.entry(record.dot).or_default();
            write.recorded_mask |= 1 << node;
            write.is_due = true;
            write.elements.extend(elements);
        }
    }

    /// Whether a record of this write has this element.
    pub(super) fn has(&self, dot: Dot, element: Element) -> bool {
        self.writes.get(&dot).is_some_and(|write| write.elements.contains(&element))
    }

    /// Whether any record has this element.
    pub(super) fn has_element(&self, element: Element) -> bool {
        self.elements.contains(&element)
    }

    /// Whether an origin has recorded a value of this key that the log did not restore.
    pub(super) fn has_value_of(&self, key: &Bytes) -> bool {
        self.values.contains(key)
    }

    /// After quiescence: a running node has made all records that are due.
    pub(super) fn check(&self, node: usize) -> Result<(), Failure> {
        let lacks = |it: &Resolved| it.is_due && (it.applied_mask & !it.recorded_mask) >> node & 1 == 1;
        match self.writes.iter().find(|(_, write)| lacks(write)) {
            Some((dot, _)) => Err(Failure::safety(
                INVARIANT,
                format!("{dot} did not take effect, and node {} has no record of it", id_of(node)),
            )),
            None => Ok(()),
        }
    }
}
