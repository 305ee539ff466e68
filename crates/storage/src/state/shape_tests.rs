//! The allocated bytes of common shapes of data, without their keys. `--nocapture` prints them.
//!
//! Every collection grows one element at a time.

use super::{Collection, Entry, Hash, Item, List, ListEnd, Set, ShardState, SortedSet, Stream};
use proto::hlc::Timestamp;
use proto::values::score::Score;
use proto::values::slots::slot_of;
use proto::values::stream_id::StreamId;
use xxhash_rust::xxh3::xxh3_64;

fn mix(number: usize) -> u64 {
    xxh3_64(&number.to_le_bytes())
}

fn text(number: usize, length: usize) -> Vec<u8> {
    format!("v{:016x}", mix(number)).bytes().cycle().take(length).collect()
}

/// Checks the bytes per key, or per element if there is one key. `add` gets the index of an element
/// in its collection, and a number that is unique among all collections.
#[expect(clippy::print_stdout, reason = "the figures are documented")]
fn check<C: Collection>(
    shape: &str,
    keys: usize,
    size: usize,
    most: f64,
    add: impl Fn(&mut C, usize, usize),
) {
    let at = Timestamp(1);
    let mut state = ShardState::new(slot_of(b"k"), 1);
    let mut only_keys = ShardState::sparse(Timestamp(1));
    for number in 0..keys {
        let key = format!("{{k}}{number}").into_bytes();
        let mut first = C::created(false);
        add(&mut first, 0, number * size);
        state.put(&key, Item::new(first.into_value(), at, None));
        only_keys.put_string(&key, b"", at, None);
        for index in 1..size {
            state.edit(&key, at, |value| {
                (add(C::of_mut(value).expect("its type"), index, number * size + index), true)
            });
        }
    }
    let per_unit = |bytes: u64| bytes as f64 / if keys == 1 { size } else { keys } as f64;
    let allocated = per_unit(state.allocated_bytes() - only_keys.allocated_bytes());
    println!("{shape}: {allocated:.1} allocated, {:.1} weight", per_unit(state.bytes() - only_keys.bytes()));
    assert!(allocated <= most, "{shape} takes {allocated} bytes");
}

#[test]
fn small_hashes_are_compact() {
    let add = |hash: &mut Hash, name: String, index: usize, unique: usize| {
        let value =
            if index % 2 == 1 { text(unique, 12) } else { (mix(unique) % 100_000).to_string().into_bytes() };
        hash.insert(name.as_bytes(), &value);
    };
    for (size, most) in [(5, 104.0), (20, 472.0), (100, 2_072.0)] {
        check(&format!("hash of {size}"), 50, size, most, |hash, index, unique| {
            add(hash, format!("field_{index:02}"), index, unique);
        });
    }
}

#[test]
fn small_sets_and_sorted_sets_are_compact() {
    check("set of 20 integers", 100, 20, 116.0, |set: &mut Set, _, unique| {
        set.insert((mix(unique) % 10_000_000).to_string().as_bytes());
    });
    check("sorted set of 20", 100, 20, 430.0, |sorted: &mut SortedSet, _, unique| {
        let score = Score::new((mix(unique) % 1_000_000) as f64).expect("a number");
        sorted.insert(format!("user:{unique:07}").as_bytes(), score);
    });
}

#[test]
fn large_sets_and_sorted_sets_are_compact() {
    check("large set", 1, 2_000, 17.5, |set: &mut Set, _, unique| {
        set.insert(format!("user:{unique:07}").as_bytes());
    });
    check("large sorted set", 1, 2_000, 53.5, |sorted: &mut SortedSet, _, unique| {
        sorted.insert(format!("user:{unique:07}").as_bytes(), Score::new(unique as f64).expect("a number"));
    });
}

#[test]
fn lists_and_streams_are_compact() {
    let push = |end| move |list: &mut List, _, unique| list.push(end, text(unique, 24).into());
    check("list of 10", 100, 10, 282.0, push(ListEnd::Back));
    check("large list", 1, 20_000, 26.5, push(ListEnd::Back));
    check("large list, pushed at the head", 1, 20_000, 26.5, push(ListEnd::Front));
    check("stream", 1, 20_000, 29.6, |stream: &mut Stream, index, _| {
        let sensor = (index % 999).to_string();
        let value = (mix(index) % 100_000).to_string();
        let trace = text(index, 16);
        let fields = [(&b"sensor"[..], sensor.as_bytes()), (b"value", value.as_bytes()), (b"trace", &trace)];
        stream.add(Entry::new(
            StreamId { ms: 1_800_000_000_000 + 10 * index as u64, number: 0 },
            fields.into_iter(),
        ));
    });
}
