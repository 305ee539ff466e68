//! Items in a radix trie over their positions, ordered by (position, key).

use crate::state::{Blob, Item};
use std::cmp::Ordering;
use std::sync::Arc;

const POSITION_BITS: u32 = 48;
/// The bits of a position that select a child.
const DIGIT_BITS: u32 = 4;
const FAN: usize = 1 << DIGIT_BITS;
/// The capacity of a trie that is a single leaf.
pub(in crate::state) const ROOT_ITEMS: usize = 512;
/// The capacity of any other leaf.
const LEAF_ITEMS: usize = 64;

/// A key with its item.
#[derive(Clone, Debug)]
pub(in crate::state) struct Entry {
    pub(in crate::state) position: u64,
    pub(in crate::state) key: Blob,
    pub(in crate::state) item: Item,
}

/// A trie or a part of one. All positions below a node agree in their first bits, its *prefix*.
#[derive(Clone, Debug)]
pub(in crate::state) enum ItemTrie {
    Leaf(Vec<Entry>),
    Branch { len: usize, children: Box<[Arc<ItemTrie>; FAN]> },
}

impl Default for ItemTrie {
    fn default() -> ItemTrie {
        ItemTrie::Leaf(Vec::new())
    }
}

/// The position without its prefix, as a fraction of 2^48.
fn suffix(position: u64, prefix_bits: u32) -> u64 {
    (position << prefix_bits) & ((1 << POSITION_BITS) - 1)
}

fn digit(position: u64, prefix_bits: u32) -> usize {
    (suffix(position, prefix_bits) >> (POSITION_BITS - DIGIT_BITS)) as usize
}

fn capacity(prefix_bits: u32) -> usize {
    match prefix_bits {
        0 => ROOT_ITEMS,
        POSITION_BITS => usize::MAX,
        _ => LEAF_ITEMS,
    }
}

/// The index that a position would have in a leaf if all were spread exactly evenly.
fn guess(entries: &[Entry], prefix_bits: u32, position: u64) -> usize {
    ((suffix(position, prefix_bits) * entries.len() as u64) >> POSITION_BITS) as usize
}

/// The index of a key in a leaf, or the index at which it would be. The first guess is a few
/// entries off. Walking from there touches one or two cache lines, where a binary search would
/// touch six.
fn find(entries: &[Entry], prefix_bits: u32, position: u64, key: &[u8]) -> Result<usize, usize> {
    let compare = |entry: &Entry| entry.position.cmp(&position).then_with(|| entry.key.as_slice().cmp(key));
    if prefix_bits == POSITION_BITS {
        return entries.binary_search_by(compare); // keys that were made to collide
    }
    let mut at = guess(entries, prefix_bits, position);
    while at > 0 && compare(&entries[at - 1]).is_ge() {
        at -= 1;
    }
    while at < entries.len() {
        match compare(&entries[at]) {
            Ordering::Less => at += 1,
            Ordering::Equal => return Ok(at),
            Ordering::Greater => return Err(at),
        }
    }
    Err(at)
}

impl ItemTrie {
    fn from_sorted(entries: Vec<Entry>, prefix_bits: u32) -> ItemTrie {
        if entries.len() <= capacity(prefix_bits) {
            return ItemTrie::Leaf(entries);
        }
        let len = entries.len();
        let mut rest = entries.into_iter();
        let children = std::array::from_fn(|child| {
            let count = rest.as_slice().partition_point(|entry| digit(entry.position, prefix_bits) == child);
            Arc::new(ItemTrie::from_sorted(rest.by_ref().take(count).collect(), prefix_bits + DIGIT_BITS))
        });
        ItemTrie::Branch { len, children: Box::new(children) }
    }

    pub(in crate::state) fn len(&self) -> usize {
        match self {
            ItemTrie::Leaf(entries) => entries.len(),
            ItemTrie::Branch { len, .. } => *len,
        }
    }

    /// The leaf of a position, and the length of its prefix.
    fn leaf(&self, position: u64) -> (&[Entry], u32) {
        let mut node = self;
        let mut prefix_bits = 0;
        loop {
            match node {
                ItemTrie::Leaf(entries) => return (entries, prefix_bits),
                ItemTrie::Branch { children, .. } => node = &children[digit(position, prefix_bits)],
            }
            prefix_bits += DIGIT_BITS;
        }
    }

    pub(in crate::state) fn get(&self, position: u64, key: &[u8]) -> Option<&Item> {
        let (entries, prefix_bits) = self.leaf(position);
        find(entries, prefix_bits, position, key).ok().map(|at| &entries[at].item)
    }

    /// The entries from a position to the end of its leaf, and the first position of the next leaf.
    pub(in crate::state) fn rest_of_leaf(&self, position: u64) -> (&[Entry], u64) {
        let (entries, prefix_bits) = self.leaf(position);
        let (Ok(at) | Err(at)) = find(entries, prefix_bits, position, &[]);
        let suffix_bits = POSITION_BITS - prefix_bits;
        (&entries[at..], ((position >> suffix_bits) + 1) << suffix_bits)
    }

    /// The entries from a position on.
    pub(in crate::state) fn iter_from(&self, position: u64) -> impl Iterator<Item = &Entry> {
        let mut next = position;
        let leaves = std::iter::from_fn(move || {
            let entries;
            (entries, next) = (next < 1 << POSITION_BITS).then(|| self.rest_of_leaf(next))?;
            Some(entries)
        });
        leaves.flatten()
    }

    /// The entry with this index.
    pub(in crate::state) fn nth(&self, mut index: usize) -> Option<&Entry> {
        let children = match self {
            ItemTrie::Leaf(entries) => return entries.get(index),
            ItemTrie::Branch { children, .. } => children,
        };
        for child in children.iter() {
            match index.checked_sub(child.len()) {
                Some(rest) => index = rest,
                None => return child.nth(index),
            }
        }
        None
    }

    /// Stores an item, and returns the one that it replaces.
    pub(in crate::state) fn insert(&mut self, position: u64, key: &[u8], item: Item) -> Option<Item> {
        self.insert_below(0, position, key, item)
    }

    fn insert_below(&mut self, prefix_bits: u32, position: u64, key: &[u8], item: Item) -> Option<Item> {
        match self {
            ItemTrie::Branch { len, children } => {
                let child = Arc::make_mut(&mut children[digit(position, prefix_bits)]);
                let old = child.insert_below(prefix_bits + DIGIT_BITS, position, key, item);
                *len += usize::from(old.is_none());
                old
            }
            ItemTrie::Leaf(entries) => {
                let at = match find(entries, prefix_bits, position, key) {
                    Ok(at) => return Some(std::mem::replace(&mut entries[at].item, item)),
                    Err(at) => at,
                };
                if entries.len() == entries.capacity() {
                    entries.reserve_exact(2.max(entries.len() / 8));
                }
                entries.insert(at, Entry { position, key: Blob::from(key), item });
                if entries.len() > capacity(prefix_bits) {
                    *self = ItemTrie::from_sorted(std::mem::take(entries), prefix_bits);
                }
                None
            }
        }
    }

    pub(in crate::state) fn remove(&mut self, position: u64, key: &[u8]) -> Option<Item> {
        self.remove_below(0, position, key)
    }

    fn remove_below(&mut self, prefix_bits: u32, position: u64, key: &[u8]) -> Option<Item> {
        match self {
            ItemTrie::Branch { len, children } => {
                let child = Arc::make_mut(&mut children[digit(position, prefix_bits)]);
                let old = child.remove_below(prefix_bits + DIGIT_BITS, position, key)?;
                *len -= 1;
                if *len < capacity(prefix_bits) / 4 {
                    *self = ItemTrie::Leaf(std::mem::take(self).into_entries().collect());
                }
                Some(old)
            }
            ItemTrie::Leaf(entries) => {
                let old = entries.remove(find(entries, prefix_bits, position, key).ok()?);
                if entries.len() < entries.capacity() / 2 {
                    entries.shrink_to(entries.len() + entries.len() / 8);
                }
                Some(old.item)
            }
        }
    }

    /// All entries, in order. Each leaf is freed when the iterator has passed it.
    pub(in crate::state) fn into_entries(self) -> Box<dyn Iterator<Item = Entry> + Send> {
        match self {
            ItemTrie::Leaf(entries) => Box::new(entries.into_iter()),
            ItemTrie::Branch { children, .. } => {
                Box::new((*children).into_iter().flat_map(|child| Arc::unwrap_or_clone(child).into_entries()))
            }
        }
    }
}
