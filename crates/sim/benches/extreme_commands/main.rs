//! Sends each command of the command table to a node, with its largest and most repetitive
//! arguments: `extreme_commands memory|work SEED DRAWS [NAME…]`.
//!
//! It prints one line of JSON for each case, with the memory that the node has needed, and the
//! sizes and the estimate that should bound that. `tests/instructions/extremes.py` counts the
//! instructions of each call of `measured`, and checks both.
//!
//! Values and requests are scaled down, and so is the work limit: a case that is estimated above it
//! is drawn again with fewer repetitions.

mod arguments;
mod node;
mod values;

use arguments::Drawing;
use bytes::Bytes;
use node::{Exchange, Node};
use peak_alloc::PeakAlloc;
use proto::commands::{Family, Row, parse, table};
use proto::values::reply::Reply;
use seeded::Random;
use values::Sample;

#[global_allocator]
static ALLOCATOR: PeakAlloc = PeakAlloc;

/// How often an argument, or a command in a transaction, is repeated.
const MOST_REPETITIONS: usize = 256;
/// The attempts to draw arguments that the parser accepts.
const ATTEMPTS: usize = 200;
/// What a transaction counts for each argument beside its bytes.
const ARGUMENT_BYTES: usize = 32;
/// A case that needs more memory is measured twice.
const REPEATED_ABOVE_BYTES: usize = 256 * 1024;
/// These stop the node or change its members, so no later case could run.
const DISRUPTIVE: &str =
    "client|pause debug quartet|member quartet|migration quartet|recover quartet|settings";
/// These always fail here. One needs an eviction policy, and the other a token.
const FAILING: &str = "object|freq session|resume";

type Argv = Vec<Bytes>;

/// What a run is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Purpose {
    Memory,
    /// valgrind makes this run much slower.
    Work,
}

impl Purpose {
    fn work_limit(self) -> u64 {
        match self {
            Purpose::Memory => 200_000_000,
            Purpose::Work => 10_000_000,
        }
    }
}

/// Where a case has its repetitions.
#[derive(Clone, Copy, Debug)]
enum Form {
    Arguments,
    Transaction,
}

fn is_listed(row: &Row, names: &str) -> bool {
    names.split(' ').any(|name| name == row.name)
}

fn commands_of(row: &Row, sample: &Sample, seed: u64, form: Form, repetitions: usize) -> Vec<Argv> {
    match form {
        Form::Arguments => vec![Drawing::new(row, sample, seed, repetitions).command()],
        Form::Transaction => {
            let command = Drawing::new(row, sample, seed, 1).command();
            let repeated = std::iter::repeat_n(command, repetitions);
            [vec!["MULTI".into()]].into_iter().chain(repeated).chain([vec!["EXEC".into()]]).collect()
        }
    }
}

/// A seed that gives arguments which the command's parser accepts.
fn legal_seed(row: &Row, sample: &Sample, random: &mut Random) -> Option<u64> {
    let has_parser = matches!(row.family, Family::Data(_));
    let is_legal = |seed: &u64| !has_parser || parse(&Drawing::new(row, sample, *seed, 1).command()).is_ok();
    (0..ATTEMPTS).map(|_| random.bits()).find(is_legal)
}

/// valgrind starts a new profile at each call.
#[inline(never)]
fn measured(node: &mut Node, exchange: &mut Exchange) -> usize {
    std::hint::black_box(added_memory(node, exchange))
}

/// Runs an exchange, and returns the most memory that it has added.
fn added_memory(node: &mut Node, exchange: &mut Exchange) -> usize {
    ALLOCATOR.reset_peak_usage();
    let before = ALLOCATOR.current_usage();
    node.run(exchange);
    ALLOCATOR.peak_usage() - before
}

/// The limit at which a reply was given up, if it is such an error.
fn abandoned_bytes(reply: &Reply) -> usize {
    match reply {
        Reply::Array(replies) => replies.iter().map(abandoned_bytes).max().unwrap_or(0),
        Reply::Error(text) => text
            .strip_prefix("ERR the answer would be larger than ")
            .and_then(|rest| rest.split(' ').next()?.parse().ok())
            .unwrap_or(0),
        _ => 0,
    }
}

fn elements_of(reply: &Reply) -> usize {
    if let Reply::Array(replies) = reply { 1 + replies.iter().map(elements_of).sum::<usize>() } else { 1 }
}

fn shown(command: &Argv) -> String {
    let word = |word: &Bytes| String::from_utf8_lossy(&word[..word.len().min(40)]).into_owned();
    command.iter().take(12).map(word).collect::<Vec<_>>().join(" ")
}

/// Runs a case, and prints its figures. Returns whether the command has succeeded.
#[allow(clippy::print_stdout, reason = "this is the program's output")]
fn run_case(node: &mut Node, row: &Row, sample: &Sample, seed: u64, form: Form, purpose: Purpose) -> bool {
    let data = node.install(sample, row);
    let fewer = |repetitions: &usize| Some(repetitions / 4).filter(|it| *it > 0);
    let mut cases = std::iter::successors(Some(MOST_REPETITIONS), fewer).map(|repetitions| {
        let commands = commands_of(row, sample, seed, form, repetitions);
        (node.estimate(&commands), commands)
    });
    let Some((estimate, commands)) =
        cases.find(|(estimate, _)| estimate.unwrap_or(0) <= purpose.work_limit())
    else {
        return false;
    };
    let mut exchange = node.prepare(&commands);
    let mut memory_bytes = measured(node, &mut exchange);
    let replies = node.finish(exchange);
    // The simulated disk is in memory, and a file that grows is copied now and then.
    if purpose == Purpose::Memory && memory_bytes > REPEATED_ABOVE_BYTES {
        node.install(sample, row);
        let mut exchange = node.prepare(&commands);
        memory_bytes = memory_bytes.min(added_memory(node, &mut exchange));
        node.finish(exchange);
    }
    let words = || commands.iter().flatten();
    let figures = serde_json::json!({
        "case": format!("{form:?} on {}: {}", sample.name, shown(&commands[commands.len() / 2])),
        "commands": commands.len(),
        "estimate_ns": estimate,
        "memory_bytes": memory_bytes,
        "request_bytes": words().map(|word| word.len() + ARGUMENT_BYTES).sum::<usize>(),
        "request_elements": words().count(),
        "reply_bytes": replies.iter().map(Reply::weight_bytes).sum::<usize>(),
        "reply_elements": replies.iter().map(elements_of).sum::<usize>(),
        "abandoned_bytes": replies.iter().map(abandoned_bytes).max().unwrap_or(0),
        "data_bytes": data.bytes,
        "data_elements": data.elements,
    });
    println!("{figures}");
    match (form, replies.get(commands.len() - 1)) {
        (Form::Transaction, Some(Reply::Array(results))) => results.first().is_some_and(|it| !it.is_error()),
        (_, reply) => reply.is_some_and(|reply| !reply.is_error()),
    }
}

fn main() {
    let mut arguments: Vec<String> =
        std::env::args().skip(1).filter(|argument| argument != "--bench").collect();
    if arguments.is_empty() {
        arguments = ["memory", "1", "1"].map(str::to_owned).into();
    }
    let usage = "usage: extreme_commands memory|work SEED DRAWS [NAME…]";
    let [purpose, seed, draws, names @ ..] = &arguments[..] else { panic!("{usage}") };
    let purpose = match purpose.as_str() {
        "memory" => Purpose::Memory,
        "work" => Purpose::Work,
        _ => panic!("{usage}"),
    };
    let seed: u64 = seed.parse().expect(usage);
    let draws: usize = draws.parse().expect(usage);
    let samples = values::samples(purpose);
    let mut node = Node::start();
    let mut unserved = Vec::new();
    for (index, row) in (0..).zip(table()) {
        let is_wanted = names.is_empty() || names.iter().any(|name| name == row.name);
        if !is_wanted || !row.subcommands().is_empty() || is_listed(row, DISRUPTIVE) {
            continue;
        }
        let mut random = Random::new(seed.rotate_left(16) ^ index);
        let fitting: Vec<&Sample> = samples.iter().filter(|sample| sample.fits(row)).collect();
        let mut needs_success = matches!(row.family, Family::Data(_)) && !is_listed(row, FAILING);
        let first = random.index(fitting.len());
        // Arguments that the parser accepts can still be wrong for the value.
        for draw in 0..draws + ATTEMPTS {
            if draw >= draws && !needs_success {
                break;
            }
            let sample = fitting[(first + draw / 2) % fitting.len()];
            let form = if draw % 2 == 0 { Form::Arguments } else { Form::Transaction };
            if let Some(seed) = legal_seed(row, sample, &mut random) {
                needs_success &= !run_case(&mut node, row, sample, seed, form, purpose);
            }
        }
        unserved.extend(needs_success.then_some(row.name));
    }
    assert!(unserved.is_empty(), "no case of {unserved:?} has succeeded; add values to `arguments.rs`");
}
