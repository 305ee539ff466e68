//! A small unordered map from groups to large values, for the groups at which a connection is busy.
//!
//! The groups are stored apart from the values, so a search reads one cache line.
//!
//! Invariant: both lists have the same length and order.

use proto::ids::GroupId;
use smallvec::SmallVec;

/// One value for each of a few groups.
#[derive(Debug, Default)]
pub(crate) struct ByGroup<T> {
    groups: SmallVec<GroupId, 16>,
    values: Vec<T>,
}

impl<T> ByGroup<T> {
    #[inline]
    fn position(&self, group: GroupId) -> Option<usize> {
        self.groups.iter().position(|known| *known == group)
    }

    #[inline]
    pub(crate) fn get(&self, group: GroupId) -> Option<&T> {
        self.position(group).map(|at| &self.values[at])
    }

    #[inline]
    pub(crate) fn get_mut(&mut self, group: GroupId) -> Option<&mut T> {
        self.position(group).map(|at| &mut self.values[at])
    }

    #[inline]
    pub(crate) fn get_or_insert_with(&mut self, group: GroupId, new: impl FnOnce() -> T) -> &mut T {
        let at = self.position(group).unwrap_or_else(|| {
            self.groups.push(group);
            self.values.push(new());
            self.values.len() - 1
        });
        &mut self.values[at]
    }

    #[inline]
    pub(crate) fn remove(&mut self, group: GroupId) {
        if let Some(at) = self.position(group) {
            self.groups.swap_remove(at);
            self.values.swap_remove(at);
        }
    }

    #[inline]
    pub(crate) fn values(&self) -> &[T] {
        &self.values
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        self.values.iter()
    }

    #[cfg(debug_assertions)]
    pub(crate) fn len(&self) -> usize {
        self.values.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.values.is_empty()
    }
}
