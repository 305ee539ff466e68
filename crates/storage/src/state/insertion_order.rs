//! The order in which the fields of a small hash were inserted.
//!
//! Fields are stored by the hashes of their names. The order lists their indexes, from the oldest
//! field to the newest. An index is one byte for up to 256 fields, and otherwise a u16 le. The
//! digest of the hash covers these bytes, so they must not change.

use either::Either;
use proto::limits::MAX_ORDERED_FIELDS;
use std::ops::Range;
use xxhash_rust::xxh3::xxh3_128;

const MAX_NARROW_FIELDS: usize = 256;

/// The encoded order of some fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct InsertionOrder<'a>(pub(super) &'a [u8]);

fn encode(len: usize, indexes: impl Iterator<Item = usize>) -> Vec<u8> {
    if len <= MAX_NARROW_FIELDS {
        indexes.map(|index| index as u8).collect()
    } else {
        indexes.flat_map(|index| (index as u16).to_le_bytes()).collect()
    }
}

impl<'a> InsertionOrder<'a> {
    fn is_narrow(self) -> bool {
        self.0.len() <= MAX_NARROW_FIELDS
    }

    fn len(self) -> usize {
        if self.is_narrow() { self.0.len() } else { self.0.len() / 2 }
    }

    /// The indexes of the fields, oldest first.
    pub(super) fn indexes(self) -> impl Iterator<Item = usize> + use<'a> {
        if self.is_narrow() {
            Either::Left(self.0.iter().map(|index| usize::from(*index)))
        } else {
            Either::Right(self.0.as_chunks().0.iter().map(|index| usize::from(u16::from_le_bytes(*index))))
        }
    }

    /// The order after a new field got this index; `None` if that is one too many.
    pub(super) fn with(self, new: usize) -> Option<Vec<u8>> {
        let indexes = self.indexes().map(|index| index + usize::from(index >= new)).chain([new]);
        (self.len() < MAX_ORDERED_FIELDS).then(|| encode(self.len() + 1, indexes))
    }

    /// The order after the fields with these indexes were removed.
    pub(super) fn without(self, old: Range<usize>) -> Vec<u8> {
        let others = self.indexes().filter(|index| !old.contains(index));
        encode(
            self.len() - old.len(),
            others.map(|index| if index < old.start { index } else { index - old.len() }),
        )
    }

    /// What it adds to the sum of the hashes of the fields.
    pub(super) fn digest(self) -> u128 {
        xxh3_128(self.0)
    }

    #[cfg(debug_assertions)]
    pub(super) fn check_invariants(self, fields: usize) {
        let mut indexes: Vec<usize> = self.indexes().collect();
        indexes.sort_unstable();
        assert!(indexes.into_iter().eq(0..fields), "an insertion order does not list each field once");
    }
}

#[cfg(test)]
mod tests {
    use crate::state::packed_tests::random_content;
    use crate::state::{Collection, Hash, Item, ItemError, decode_item, encode_item};
    use proto::hlc::Timestamp;
    use seeded::Random;

    fn item(hash: &Hash) -> Item {
        Item::new(hash.clone().into_value(), Timestamp(2), None)
    }

    fn ordered(names: &[&[u8]]) -> Hash {
        let mut hash = Hash::created(false);
        for name in names {
            assert!(hash.insert(name, b"v"));
        }
        hash
    }

    #[test]
    fn a_hash_matches_a_vector_through_all_forms_and_snapshots() {
        for longest in [10, 3_000] {
            let mut rng = Random::new(longest as u64);
            let mut hash = Hash::created(false);
            let mut model: Vec<(Vec<u8>, Vec<u8>)> = Vec::new();
            for step in 0..3_000 {
                let name = rng.index(500).to_string().into_bytes();
                let value = random_content(&mut rng, longest);
                let known = model.iter().position(|(other, _)| *other == name);
                if step % 1_500 < 1_000 && rng.index(10) > 0 || model.len() < 2 {
                    assert_eq!(hash.insert(&name, &value), known.is_none());
                    if let Some(at) = known { model[at].1 = value } else { model.push((name, value)) }
                } else if step % 5 == 0 {
                    hash.expire(&name, 9);
                } else {
                    assert!(hash.remove(&model.remove(rng.index(model.len())).0));
                }
                if step % 10 == 0 {
                    let expected = model.iter().map(|(name, value)| (name[..].into(), value[..].into()));
                    assert!(hash.iter().map(|field| (field.name, field.value)).eq(expected), "step {step}");
                }
                if step % 50 == 0 {
                    #[cfg(debug_assertions)]
                    hash.check_invariants();
                    let decoded = decode_item(&encode_item(b"k", &item(&hash))).expect("an item");
                    assert_eq!((decoded.digest(b"k"), &decoded), (item(&hash).digest(b"k"), &item(&hash)));
                }
            }
        }
    }

    #[test]
    fn a_hash_permanently_loses_its_order_with_its_513th_field() {
        let mut hash = Hash::created(false);
        let mut plain = Hash::default();
        for number in 0..513_u32 {
            assert_ne!(item(&hash).digest(b"k"), item(&plain).digest(b"k"));
            assert!(hash.insert(&number.to_le_bytes(), b"v") && plain.insert(&number.to_le_bytes(), b"v"));
        }
        for number in 9..513_u32 {
            assert!(hash.remove(&number.to_le_bytes()) && plain.remove(&number.to_le_bytes()));
        }
        assert_eq!(encode_item(b"k", &item(&hash)), encode_item(b"k", &item(&plain)));
    }

    #[test]
    fn the_order_counts_in_the_digest_but_not_in_the_weight() {
        let one = item(&ordered(&[b"a", b"b"]));
        let other = item(&ordered(&[b"b", b"a"]));
        assert!(one != other && one.digest(b"k") != other.digest(b"k"));
        assert_eq!((one.value.weight(), other.value.weight()), (128 + 2 * 72, 128 + 2 * 72));
    }

    #[test]
    fn the_bytes_of_an_ordered_hash_are_fixed_and_repeat_no_field() {
        let mut hash = ordered(&[b"b", b"a"]);
        let mut expected =
            *b"\x01\x08\0\x02\0\0\0\0\0\0\0\x01\0\0\0k\x02\0\0\0\x01\0\0\0b\x01\0\0\0v\x01\0\0\0a\x01\0\0\0v";
        assert_eq!(encode_item(b"k", &item(&hash))[..], expected);
        assert_eq!(item(&hash).digest(b"k"), 0x8452a4de_a99b4643_66055833_c8c1332f);
        expected[34] = b'b';
        assert_eq!(decode_item(&expected), Err(ItemError::Order));
        hash.expire(b"a", 7);
        assert_eq!(encode_item(b"k", &item(&hash))[1], 9);
    }
}
