//! Seeded tests of pages: their trees against a vector, and the items in them against a trie.

use super::item_pages::ItemPages;
use super::models::item_trie::ItemTrie;
use super::page::{NewRecord, Record};
use super::page_nodes::Order;
use super::page_tree::PageTree;
use super::slot::position_of;
use super::{Collection, Hash, Item, List, ListEnd, Past, Place, Set, ShardState, SortedSet, Value};
use crate::state::packed_tests::random_content;
use proto::hlc::Timestamp;
use proto::values::score::Score;
use proto::values::slots::slot_of;
use seeded::Random;

/// A record begins with a number, whose higher bits are its rank. Many records have the same rank.
#[derive(Clone, Debug)]
struct Numbered;

fn number_of(record: Record<'_, u32>) -> u32 {
    u32::from_le_bytes(*record.bytes.first_chunk().expect("a number"))
}

impl Order for Numbered {
    type Held = u32;

    fn rank(record: Record<'_, u32>) -> u64 {
        u64::from(number_of(record) / 64)
    }
}

/// The number, the padding and what is held of each record.
type Model = Vec<(u32, usize, Option<u32>)>;

fn check(tree: &PageTree<Numbered>, model: &Model) {
    tree.check_invariants();
    let plain = |record: Record<'_, u32>| (number_of(record), record.bytes.len() - 4, record.held.copied());
    assert!(tree.range(0..usize::MAX).map(plain).eq(model.iter().copied()));
    assert!(tree.range(3..usize::MAX).rev().map(plain).eq(model.iter().skip(3).rev().copied()));
}

fn put(tree: &mut PageTree<Numbered>, number: u32, padding: usize, held: Option<u32>) {
    let new = NewRecord { tag: number as u8, parts: &[&number.to_le_bytes(), &vec![7; padding]], held };
    match tree.place(u64::from(number / 64), |record| number_of(record).cmp(&number)) {
        (spot, Some(_)) => tree.replace(spot, new),
        (spot, None) => tree.insert(spot, new),
    }
}

#[test]
fn a_tree_and_its_clones_match_a_sorted_vector() {
    for (seed, longest) in [(1, 20), (2, 150), (3, 660)] {
        let mut rng = Random::new(seed);
        let mut tree = PageTree::default();
        let mut model = Model::new();
        let mut clones = vec![];
        for step in 0..12_000 {
            let adds = rng.index(10) < if step < 5_000 { 9 } else { 2 };
            let number = if adds || model.is_empty() {
                rng.index(8_000) as u32
            } else {
                model[rng.index(model.len())].0
            };
            let known = model.binary_search_by_key(&number, |record| record.0);
            let rank = u64::from(number / 64);
            let found = tree.find(rank, number as u8, |record| number_of(record).cmp(&number)).map(|it| it.0);
            assert_eq!(found.map(|spot| tree.index_of(spot)), known.ok());
            assert_eq!(tree.count_below(rank), model.partition_point(|it| it.0 / 64 < number / 64));
            assert_eq!(tree.partition_point(|it| number_of(it) < number), known.unwrap_or_else(|at| at));
            let padding = rng.index(longest);
            let held = (rng.index(3) == 0).then_some(step);
            let record = (number, padding, held);
            match (known, found) {
                (Ok(at), Some(spot)) if !adds => {
                    tree.remove(spot);
                    model.remove(at);
                }
                (Ok(at), _) => {
                    put(&mut tree, number, padding, held);
                    model[at] = record;
                }
                (Err(at), _) => {
                    put(&mut tree, number, padding, held);
                    model.insert(at, record);
                }
            }
            if step % 900 == 0 {
                clones.push((tree.clone(), model.clone()));
            }
        }
        assert!(model.len() < 500, "the tree has shrunk again");
        clones.push((tree, model));
        for (tree, model) in &clones {
            check(tree, model);
        }
    }
}

#[test]
fn pages_stay_full_whatever_the_order_of_insertions_and_removals() {
    let fill = |tree: &PageTree<Numbered>| tree.len() * 50 * 100 / tree.room();
    type NumberAt = fn(u32) -> u32;
    let orders: [(NumberAt, usize); 3] =
        [(|step| step, 97), (|step| 20_000 - step, 75), (|step| step.wrapping_mul(2_654_435_761), 86)];
    for (number_at, least) in orders {
        let mut tree = PageTree::default();
        let mut rng = Random::new(1);
        for step in 0..8_000 {
            put(&mut tree, number_at(step), 43, None);
        }
        assert!(fill(&tree) >= least, "{} % after insertions", fill(&tree));
        while tree.len() > 1_000 {
            tree.remove(tree.get(rng.index(tree.len())).expect("a record").0);
        }
        assert!(fill(&tree) >= 70, "{} % after removals", fill(&tree));
    }
}

/// A value of any form.
fn value(rng: &mut Random) -> Value {
    let elements: Vec<Vec<u8>> =
        (0..[1, 3, 30, 200][rng.index(4)]).map(|_| random_content(rng, 400)).collect();
    let mut set = Set::default();
    let mut hash = Hash::created(rng.index(2) == 0);
    let mut sorted = SortedSet::default();
    match rng.index(12) {
        0 => {
            for name in &elements {
                set.insert(&name[..]);
            }
        }
        1 => {
            for name in &elements {
                hash.insert(name, b"v");
            }
        }
        2 => {
            for name in &elements {
                sorted.insert(name, Score::default());
            }
        }
        3 => {
            let mut list = List::default();
            list.push_all(ListEnd::Back, elements.iter().map(|element| element[..].into()));
            return list.into_value();
        }
        _ => return Value::string(&vec![b'x'; rng.index(300)]),
    }
    if rng.index(4) == 0 {
        hash.expire(&elements[0], 1 << 45);
    }
    let all = [set.into_value(), hash.into_value(), sorted.into_value()];
    all.into_iter().find(|value| value.elements() > 0).expect("one was filled")
}

fn item(rng: &mut Random) -> Item {
    let now_ms = 1 << 40;
    let expiry = [None, Some(1 << 44), Some(u64::MAX)][rng.index(3)];
    let mut item = Item::new(value(rng), Timestamp::from_wall_ms(now_ms), expiry);
    let born_ms = [0, now_ms, now_ms - 1, now_ms - u64::from(u32::MAX), 5, now_ms + 1][rng.index(6)];
    item.past = Past::born_at(born_ms).with_open(rng.index(5) == 0).with_compacted(rng.index(5) == 0);
    if rng.index(5) == 0 { item.edited() } else { item }
}

#[test]
fn items_of_every_form_match_a_trie() {
    let mut rng = Random::new(5);
    let mut pages = ItemPages::default();
    let mut trie = ItemTrie::default();
    for step in 0..2_500 {
        let number = rng.index(600);
        let key = format!("{number:0width$}", width = [1, 16, 200, 201, 5_000][number % 5]).into_bytes();
        let position = position_of(&key);
        let found = pages.find(position, &key);
        assert_eq!(found.map(|(_, item)| item), trie.get(position, &key).map(Item::view));
        match found.map(|(handle, _)| handle) {
            Some(handle) if rng.index(2_500) < step => {
                pages.remove(handle);
                trie.remove(position, &key);
            }
            handle => {
                let item = item(&mut rng);
                pages.store(position, &key, handle, item.view());
                trie.insert(position, &key, item);
            }
        }
        if step % 500 == 0 {
            pages.check_invariants();
            let expected = trie.iter_from(position).map(|entry| (entry.key.as_slice(), entry.item.view()));
            assert!(pages.iter_from(pages.count_below(position)).eq(expected));
            let middle = trie.nth(trie.len() / 2).map(|entry| entry.key.as_slice());
            assert_eq!(pages.iter_from(pages.len() / 2).next().map(|(key, _)| key), middle);
        }
    }
}

#[test]
fn a_slot_stores_hashes_with_more_lists_of_names_than_its_table_has() {
    let mut state = ShardState::new(slot_of(b"k"), 1);
    let hash = |number: usize| {
        let mut hash = Hash::default();
        hash.insert(format!("name {}", number / 3).as_bytes(), number.to_string().as_bytes());
        hash.into_value()
    };
    let key = |number: usize| format!("{{k}}{number}").into_bytes();
    for number in 0..900 {
        state.put(&key(number), Item::new(hash(number), Timestamp(1), None));
    }
    for number in (0..900).rev() {
        assert_eq!(state.remove(&key(number), Timestamp(1)).map(|item| item.value), Some(hash(number)));
        #[cfg(debug_assertions)]
        (number % 100 == 0).then(|| state.check_invariants());
    }
}

#[test]
fn compaction_moves_what_no_snapshot_shares_and_changes_nothing_else() {
    let mut rng = Random::new(9);
    let mut state = ShardState::new(slot_of(b"k"), 2);
    for number in 0..400 {
        state.put(format!("{{k}}{number}").as_bytes(), item(&mut rng));
    }
    state.put_string(b"{k}flat", &[1; 5_000], Timestamp(1), None);
    state.put(b"{k}chunked", Item::string(&[1; 50_000], Timestamp(1)).edited());
    let addresses = |state: &ShardState| -> Vec<*const u8> {
        let texts = state.iter().filter_map(|(_, item)| item.value.text());
        texts.flat_map(|text| text.runs(0..usize::MAX)).map(|(_, bytes)| bytes.as_ptr()).collect()
    };
    let content = |state: &ShardState| {
        let items = state.iter().map(|(key, item)| super::encode_item(key, item));
        (items.collect::<Vec<_>>(), state.slot_digests(), state.allocated_bytes())
    };
    let pass = |state: &mut ShardState| {
        let step = |place: &Place| state.compact(*place, 8_192, &mut super::Targets::ignored());
        std::iter::successors(Some(Place::default()), step).count()
    };
    let before = content(&state);
    let old = addresses(&state);
    let snapshot = state.freeze();
    pass(&mut state);
    assert_eq!(addresses(&state), old, "a snapshot shares everything");
    drop(snapshot);
    assert!(pass(&mut state) > 30, "the pass has short steps");
    let stayed = addresses(&state).iter().zip(&old).filter(|(new, old)| new == old).count();
    assert!(stayed < old.len() / 20, "{stayed} of {} have stayed", old.len());
    assert!(content(&state) == before);
    #[cfg(debug_assertions)]
    state.check_invariants();
}
