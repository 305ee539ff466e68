//! Compares the commands with the model, on sketches of every origin.

use super::model::{self, HyperLogLog};
use super::*;
use crate::Report;
use crate::random::SeededRandom;
use proto::ids::Slot;
use storage::state::{Item, Value};

const KEYS: [&[u8]; 3] = [b"a", b"b", b"c"];
const MAX_SPARSE_BYTES: usize = 3_000;

/// The commands of one implementation, with their own state.
struct Store {
    state: ShardState,
    is_model: bool,
}

enum Command {
    Add(&'static [u8], Vec<Bytes>),
    Merge(&'static [u8], Vec<Bytes>),
    Count(Vec<Bytes>),
}

impl Store {
    fn new(is_model: bool) -> Store {
        Store { state: ShardState::new(Slot(0), 16_384), is_model }
    }

    fn set(&mut self, key: &[u8], bytes: &[u8]) {
        let expires_at_ms = Some(u64::MAX >> 20);
        self.state.put(key, Item::new(Value::string(bytes), self.state.last(), expires_at_ms));
    }

    /// The reply, the events, and all keys afterwards.
    fn run(&mut self, command: &Command) -> (Result<Reply, Reply>, String, [Option<Item>; 3]) {
        self.state.advance(self.state.last().next());
        let mut report = Report::new(true);
        let state = &mut Writer::new(&mut self.state, &mut report);
        let reply = match (command, self.is_model) {
            (Command::Add(key, elements), false) => add(state, key, elements),
            (Command::Add(key, elements), true) => model::add(state, key, elements),
            (Command::Merge(to, keys), false) => merge(state, to, keys),
            (Command::Merge(to, keys), true) => model::merge(state, to, keys),
            (Command::Count(keys), false) => count(state, keys),
            (Command::Count(keys), true) => model::count(state, keys),
        };
        (reply, format!("{report:?}"), KEYS.map(|key| self.state.get(key).map(|item| item.to_item())))
    }
}

fn elements(numbers: impl Iterator<Item = usize>) -> Vec<Bytes> {
    numbers.map(|number| Bytes::from(format!("element {number}"))).collect()
}

/// A valid sparse body whose runs are divided at random. `gap` bounds the length of a run of zeros.
fn sparse_body(random: &mut SeededRandom, gap: usize) -> Vec<u8> {
    let mut body = Vec::new();
    let mut left = REGISTERS;
    while left > 0 {
        let is_zero = random.below(2) == 0;
        let extra = random.below(left.min(if is_zero { gap } else { 4 }));
        if !is_zero {
            body.push(0x80 | [0, 0, 0, 1, 2, 31][random.below(6)] << 2 | extra as u8);
        } else if extra < 64 && random.below(4) > 0 {
            body.push(extra as u8);
        } else {
            body.extend([0x40 | (extra >> 8) as u8, extra as u8]);
        }
        left -= extra + 1;
    }
    body
}

/// A string that a client might store with SET: a sketch with any header, sometimes damaged.
fn foreign_sketch(random: &mut SeededRandom) -> Vec<u8> {
    let is_sparse = random.below(4) > 0;
    let mut bytes = [b"HYLL", &[u8::from(is_sparse)][..]].concat();
    bytes.extend((bytes.len()..HEADER_BYTES).map(|_| random.below(256) as u8));
    if is_sparse {
        let gap = [2, 16, 20, 70, 300, REGISTERS][random.below(6)];
        bytes.extend(sparse_body(random, gap));
    } else {
        let one_in = [1, 20, 5_000][random.below(3)];
        bytes.extend(
            (0..dense::BODY_BYTES).map(|_| u8::from(random.below(one_in) == 0) * random.below(256) as u8),
        );
    }
    let at = random.below(bytes.len());
    match random.below(20) {
        0 => bytes.truncate(at),
        1 => bytes.truncate(at % (HEADER_BYTES + 2)),
        2 => bytes.push(random.below(256) as u8),
        3 => bytes[at] ^= 1 << random.below(8),
        4 => bytes[at % 5] ^= 1 << random.below(2),
        _ => {}
    }
    bytes
}

fn any_command(random: &mut SeededRandom) -> Command {
    let key = KEYS[random.below(KEYS.len())];
    let keys = (0..=random.below(2)).map(|_| Bytes::from_static(KEYS[random.below(KEYS.len())])).collect();
    match random.below(6) {
        0 => Command::Merge(key, keys),
        1 | 2 => Command::Count(keys),
        _ => {
            let count = [0, 1, 1, 5, 700][random.below(5)];
            let range = [3, 1_000_000][random.below(2)];
            Command::Add(key, elements((0..count).map(|_| random.below(range))))
        }
    }
}

#[test]
fn commands_have_the_replies_events_and_bytes_of_the_model() {
    let mut store = Store::new(false);
    let mut model = Store::new(true);
    let mut errors = std::collections::BTreeSet::new();
    for seed in 0..120 {
        let mut random = SeededRandom::new(seed);
        for key in KEYS {
            let bytes = (random.below(3) > 0).then(|| foreign_sketch(&mut random));
            for store in [&mut store, &mut model] {
                store.state.remove(key, store.state.last());
                if let Some(bytes) = &bytes {
                    store.set(key, bytes);
                }
            }
        }
        for step in 0..12 {
            let command = any_command(&mut random);
            let outcome = store.run(&command);
            assert!(outcome == model.run(&command), "seed {seed}, step {step}");
            errors.extend(outcome.0.err().map(|error| format!("{error:?}")));
        }
    }
    assert_eq!(errors.len(), 2, "the seeds must reach invalid headers and invalid runs: {errors:?}");
}

#[test]
fn a_sketch_becomes_dense_at_the_same_element_as_in_the_model() {
    let mut store = Store::new(false);
    let mut model = Store::new(true);
    let mut longest_sparse = 0;
    for numbers in std::iter::once(0..1_550).chain((1_550..1_800).map(|number| number..number + 1)) {
        let command = Command::Add(KEYS[0], elements(numbers.clone()));
        assert!(store.run(&command) == model.run(&command), "{numbers:?}");
        let bytes = model::string(&store.state, KEYS[0]).expect("a string");
        if bytes.starts_with(SPARSE_HEADER) {
            longest_sparse = longest_sparse.max(bytes.len());
        }
    }
    assert!(longest_sparse > MAX_SPARSE_BYTES - 3, "{longest_sparse}");
    assert!(model::string(&store.state, KEYS[0]).is_ok_and(|bytes| bytes.starts_with(DENSE_HEADER)));
}

/// Elements reach neither high values nor chosen registers, so this test raises registers directly.
#[test]
fn raised_registers_are_encoded_as_in_the_model_at_every_boundary() {
    let check = |raises: &[(usize, u8)]| {
        let mut registers = vec![0; REGISTERS];
        let mut bytes = [SPARSE_HEADER, EMPTY_BODY].concat();
        for some in raises.chunks(raises.len().div_ceil(15)) {
            for (at, value) in some {
                registers[*at] = registers[*at].max(*value);
            }
            let raised = Sketch::parse(&bytes).expect("a header").raised(some.iter().copied());
            bytes = raised.expect("valid runs").unwrap_or(bytes);
            assert!(bytes == HyperLogLog(registers.clone()).encode(), "{raises:?}");
        }
        assert!(bytes == Registers(registers.try_into().expect("all")).encode(), "{raises:?}");
        bytes.len()
    };
    for value in [1, 32, 33, 51] {
        for at in [0, 1, 63, 64, 65, 256, 257, REGISTERS - 66, REGISTERS - 65, REGISTERS - 1] {
            check(&[(at, value)]);
        }
    }
    for seed in 0..100 {
        let mut random = SeededRandom::new(seed);
        let first = [0, 100, REGISTERS - 12][random.below(3)];
        check(&[(); 30].map(|()| (first + random.below(12), 1 + random.below(8) as u8 / 7)));
    }
    let alternating = |count| (0..count).map(|at| (at, 1 + at as u8 % 2)).collect::<Vec<_>>();
    assert_eq!(check(&alternating(2_982)), MAX_SPARSE_BYTES);
    assert_eq!(check(&alternating(2_983)), HEADER_BYTES + dense::BODY_BYTES);
}

#[test]
fn a_single_redundant_run_far_from_the_raised_register_is_made_canonical() {
    let short_zeros_in_two_bytes: &[u8] = &[0x40, 63, 0x80];
    let divided_zeros: &[u8] = &[31, 31, 0x80];
    let divided_values: &[u8] = &[59, 0x82, 0x81];
    for first_65 in [short_zeros_in_two_bytes, divided_zeros, divided_values] {
        let stored = [SPARSE_HEADER, first_65, &(0x4000 | (REGISTERS as u16 - 66)).to_be_bytes()].concat();
        let [found, expected] = [false, true].map(|is_model| {
            let mut store = Store::new(is_model);
            store.set(KEYS[0], &stored);
            store.run(&Command::Add(KEYS[0], elements(0..1)))
        });
        assert!(found.0 == Ok(Reply::Int(1)) && found == expected, "{first_65:?}");
    }
}

#[test]
fn the_error_of_the_estimate_stays_small() {
    let mut store = Store::new(false);
    let mut added = 0;
    for exact in [0, 1, 10, 100, 1_000, 10_000, 200_000] {
        let mut report = Report::new(false);
        let state = &mut Writer::new(&mut store.state, &mut report);
        add(state, KEYS[0], &elements(added..exact)).expect("a sketch");
        added = exact;
        let Ok(Reply::Int(estimate)) = count(state, &[Bytes::from_static(KEYS[0])]) else {
            panic!("no count")
        };
        assert!(estimate.abs_diff(exact as i64) * 100 <= 3 * exact as u64, "{estimate} for {exact}");
    }
}
