//! Plain containers with one allocation for each element. Seeded tests compare the packed ones with
//! them.

pub(super) mod elements;
pub(super) mod item_trie;
pub(super) mod sorted_tree;
