//! Seeded tests of sets, hashes and sorted sets against plain trees, which never pack their
//! elements.

use super::elements;
use super::models::elements::{Element, Elements, Field, Member, Paired};
use super::models::sorted_tree::SortedTree;
use super::pairs::Pairs;
use super::{Collection, Hash, Item, Pair, Piece, Set, SortedSet, Value, decode_item, encode_item};
use bytes::BytesMut;
use proto::hlc::Timestamp;
use proto::values::score::Score;
use seeded::Random;

/// One of 300 texts and integers. A few have up to `longest` bytes.
pub(super) fn random_content(rng: &mut Random, longest: usize) -> Vec<u8> {
    let number = rng.index(300);
    match number % 5 {
        0 => number.to_string(),
        1 => (-(number as i64).pow(7)).to_string(),
        2 if number < 50 => "z".repeat(longest * (number - 2) / 45),
        _ => format!("0{number}{}", "y".repeat(number % 29)),
    }
    .into_bytes()
}

const STEPS: usize = 1_600;

/// Whether a step adds an element. The collection grows and shrinks twice.
fn adds(rng: &mut Random, step: usize) -> bool {
    rng.index(10) < if (step / (STEPS / 4)).is_multiple_of(2) { 9 } else { 2 }
}

/// Checks that a value encodes these elements, and that it survives a snapshot.
fn check_encoding<E: Element>(value: Value, model: &Elements<E>) {
    let mut elements = BytesMut::new();
    for element in model.iter() {
        element.encode(&mut elements);
    }
    if model.len() > 0 && elements.len() < 60_000 {
        #[cfg(debug_assertions)]
        value.check_invariants();
        let item = Item::new(value, Timestamp(1), None);
        let encoded = encode_item(b"k", &item);
        assert!(encoded.ends_with(&elements));
        assert_eq!(decode_item(&encoded), Ok(item));
    }
}

fn pairs_match_a_tree<E: Paired, P: elements::Element>(into_value: impl Fn(Pairs<P>) -> Value) {
    for longest in [40, 300, 9_000] {
        let mut rng = Random::new(longest as u64);
        let mut pairs = Pairs::<P>::default();
        let mut model = Elements::<E>::default();
        let mut changes_of_form = 0;
        for step in 0..STEPS {
            let name = random_content(&mut rng, longest);
            let value = random_content(&mut rng, longest);
            let value = if P::HAS_VALUE { Piece::from(&value[..]) } else { Piece::EMPTY };
            let pair = Pair { name: name[..].into(), value };
            let was_packed = pairs.packed().is_some();
            if adds(&mut rng, step) {
                assert_eq!(pairs.insert(pair), model.insert(E::of(pair)).is_none());
            } else if step % 4 == 0 {
                let mut indices = Vec::new();
                for index in 0..model.len() {
                    if rng.index(12) == 0 {
                        indices.push(index);
                    }
                }
                pairs.remove_all(&indices);
                model.remove_all(&indices);
            } else {
                assert_eq!(pairs.remove(&name), model.remove(&name).is_some());
            }
            changes_of_form += usize::from(was_packed != pairs.packed().is_some());
            assert_eq!(
                (pairs.len(), pairs.sum(), pairs.weight()),
                (model.len(), model.sum(), model.weight())
            );
            let name = random_content(&mut rng, longest);
            assert_eq!(pairs.contains(&name), model.contains(&name));
            assert!(!P::HAS_VALUE || pairs.value(&name) == model.get(&name).map(|it| it.pair().value));
            if step % 8 == 0 {
                let from = rng.index(model.len() + 2);
                let position = (rng.index(256) as u64) << 40;
                assert!(pairs.iter_from(from).eq(model.iter_from(from).map(E::pair)));
                let (found, next) = model.scan(position, 9, 200);
                assert_eq!(pairs.scan(position, 9, 200), (found.into_iter().map(E::pair).collect(), next));
                check_encoding(into_value(pairs.clone()), &model);
            }
        }
        assert!(changes_of_form >= 2, "the form has changed {changes_of_form} times");
    }
}

#[test]
fn a_set_matches_a_tree() {
    pairs_match_a_tree::<Member, _>(|members| Set(members).into_value());
}

#[test]
fn a_hash_matches_a_tree() {
    pairs_match_a_tree::<Field, _>(|fields| {
        let mut hash = Hash::default();
        *hash.fields_mut() = fields;
        hash.into_value()
    });
}

#[test]
fn a_sorted_set_matches_a_tree() {
    const SCORES: [f64; 8] =
        [f64::NEG_INFINITY, f64::INFINITY, 0.5, 1e300, i64::MAX as f64, i64::MIN as f64, 1e18, 1e-9];
    for longest in [40, 9_000] {
        let mut rng = Random::new(longest as u64);
        let mut sorted = SortedSet::default();
        let mut model = SortedTree::default();
        for step in 0..STEPS {
            let name = random_content(&mut rng, longest);
            let number = rng.index(40);
            let score =
                Score::new(SCORES.get(number).copied().unwrap_or(number as f64 - 20.0)).expect("a number");
            let start = rng.index(model.len() + 1);
            let ranks = start..model.len().min(start + rng.index(5));
            if adds(&mut rng, step) {
                assert_eq!(sorted.insert(&name, score), model.insert(&name, score));
            } else if step % 3 == 0 {
                sorted.remove_ranks(ranks.clone());
                model.remove_ranks(ranks.clone());
            } else {
                assert_eq!(sorted.remove(&name), model.remove(&name));
            }
            let members = model.members();
            assert_eq!(
                (sorted.len(), sorted.sum(), sorted.weight()),
                (model.len(), members.sum(), members.weight())
            );
            let name = random_content(&mut rng, longest);
            assert_eq!((sorted.score(&name), sorted.rank(&name)), (model.score(&name), model.rank(&name)));
            assert_eq!(
                sorted.partition_point(|it| it.score < score),
                model.order().partition_point(|it| it.score < score)
            );
            let expected =
                model.order().range(ranks.clone()).rev().map(|it| (it.score, Piece::from(&it.name)));
            assert!(sorted.range(ranks).rev().map(|it| (it.score, it.name)).eq(expected));
            if step % 8 == 0 {
                let position = (rng.index(256) as u64) << 40;
                let (found, next) = sorted.scan(position, 9, 200);
                let expected = members.scan(position, 9, 200);
                assert!(
                    found.iter().map(|it| it.name).eq(expected.0.iter().map(|it| Piece::from(it.name())))
                );
                assert_eq!(next, expected.1);
                check_encoding(sorted.clone().into_value(), members);
            }
        }
    }
}

#[test]
fn a_collection_that_is_built_at_once_equals_one_that_has_grown() {
    for seed in 1..200 {
        let mut rng = Random::new(seed);
        let len = rng.index(300);
        let longest = [3, 40, 400][rng.index(3)];
        let names: Vec<Vec<u8>> = (0..len).map(|_| random_content(&mut rng, longest)).collect();
        let mut set = Set::default();
        let mut sorted = SortedSet::default();
        for name in &names {
            set.insert(&name[..]);
            sorted.insert(name, Score::new(rng.index(9) as f64 / 2.0).expect("a number"));
        }
        let built = [
            names.iter().map(|name| Piece::from(&name[..])).collect::<Set>().into_value(),
            SortedSet::of_distinct(sorted.scanned_from(0)).into_value(),
        ];
        for (built, grown) in built.into_iter().zip([set.into_value(), sorted.clone().into_value()]) {
            assert_eq!((built.weight(), &built), (grown.weight(), &grown), "seed {seed}");
        }
    }
}

#[test]
fn a_collection_is_packed_again_after_a_snapshot_and_after_it_has_shrunk() {
    let with = |members: u32| {
        let mut set = Set::default();
        for number in 0..members {
            assert!(set.insert(number.to_string().as_bytes()));
        }
        set
    };
    let is_packed = |set: &Set| set.0.packed().is_some();
    assert!(is_packed(&with(128)) && !is_packed(&with(129)));
    let mut set = with(129);
    set.remove_all(&(65..129).collect::<Vec<_>>());
    let item = decode_item(&encode_item(b"k", &Item::new(set.clone().into_value(), Timestamp(1), None)));
    assert!(!is_packed(&set) && item.is_ok_and(|item| Set::of(&item.value).is_some_and(is_packed)));
    set.remove_all(&[0]);
    assert!(is_packed(&set));
}
