//! Bounds the bytes of cross-shard requests on a large value that the sequencer's node lacks.
//!
//! The value has a random type. Scripts, transactions and commands use a small part of it, and a
//! direct write precedes each, so that no copy could be reused. Every request must cost far less
//! than the value, counting all frames on all links. So must a script that scans a few keys.

use super::callers::Caller;
use super::layout::Layout;
use super::settle;
use crate::clients::call::Call;
use crate::runner::verdict::Failure;
use crate::workload::lua::script;
use crate::world::World;
use crate::world::random::Random;
use crate::world::schedule::SECOND;
use proto::values::reply::Reply;

const INVARIANT: &str = "the traffic of a cross-shard request follows its work";
/// The value has this many elements, of `ELEMENT_BYTES` each.
const ELEMENTS: usize = 600;
const ELEMENT_BYTES: usize = 500;
const REQUESTS: usize = 6;
/// What a request may cause, above the traffic of the idle cluster.
const MAX_REQUEST_BYTES: u64 = 60_000;
/// What a scan may cause, above the traffic of the idle cluster. It may copy small shards.
const MAX_SCAN_BYTES: u64 = 200_000;
/// What a world with regions may add to both.
const REGION_BYTES: u64 = 40_000;

/// A type, as command lines in which `K` is the large key, `O` a key of another shard, and `E` a
/// new element.
struct Shape {
    /// Creates the value, followed by `element` for each of its elements.
    create: &'static str,
    element: &'static str,
    /// Adds one element.
    add: &'static str,
    /// Returns the number of elements.
    count: &'static str,
    /// Removes one element.
    take: &'static str,
    /// A cross-shard command that leaves the number of elements as it is.
    command: &'static str,
}

const SHAPES: [Shape; 4] = [
    Shape {
        create: "RPUSH K",
        element: "E",
        add: "RPUSH K E",
        count: "LLEN K",
        take: "LPOP K",
        command: "EXISTS K O",
    },
    Shape {
        create: "SADD K",
        element: "E",
        add: "SADD K E",
        count: "SCARD K",
        take: "SPOP K",
        command: "SMOVE K O absent",
    },
    Shape {
        create: "ZADD K",
        element: "1 E",
        add: "ZADD K 2 E",
        count: "ZCARD K",
        take: "ZPOPMIN K",
        command: "ZINTERCARD 2 K O",
    },
    Shape {
        create: "RPUSH K",
        element: "E",
        add: "LPUSH K E",
        count: "LLEN K",
        take: "LMOVE K O RIGHT LEFT",
        command: "MSETNX K x O y",
    },
];

/// Fills in the command lines of a shape.
struct Lines {
    large: String,
    other: String,
    counter: String,
    elements: usize,
}

impl Lines {
    fn expand(&mut self, pattern: &str) -> String {
        let words = pattern.split(' ').map(|word| match word {
            "K" => self.large.clone(),
            "O" => self.other.clone(),
            "E" => {
                self.elements += 1;
                format!("{:.>ELEMENT_BYTES$}", self.elements)
            }
            word => word.to_owned(),
        });
        words.collect::<Vec<String>>().join(" ")
    }

    /// A request that takes an element and counts the rest, with a write in another shard.
    fn take_one(&mut self, shape: &Shape, random: &mut Random) -> Call {
        let lines = [format!("INCR {}", self.counter), self.expand(shape.take), self.expand(shape.count)];
        if random.chance(1, 4) { Call::multi(&lines) } else { script("take", 1 + random.index(2), &lines) }
    }
}

pub(super) fn run(world: &mut World, layout: &Layout, random: &mut Random) -> Result<(), Failure> {
    let remote: Vec<usize> = layout.shards().filter(|shard| layout.is_remote(*shard)).collect();
    if remote.is_empty() {
        return Ok(());
    }
    world.trace.add(world.schedule.now(), None, "drill", &[], || "a large value".to_owned());
    world.workload.stats.drills.large_values += 1;
    let shard = *random.pick(&remote);
    let shape = random.pick(&SHAPES);
    let others: Vec<usize> = layout.shards().filter(|other| *other != shard).collect();
    let mut lines = Lines {
        large: layout.key(shard, "large"),
        other: layout.key(*random.pick(&others), "other"),
        counter: layout.key(*random.pick(&others), "taken"),
        elements: 0,
    };
    let [producer, consumer] = [(); 2].map(|()| Caller::connect(world, *random.pick(layout.serving())));
    let elements = vec![shape.element; ELEMENTS].join(" ");
    producer.call(world, Call::new(lines.expand(&format!("{} {elements}", shape.create))))?;
    settle(world)?;

    let meter = Meter::calibrate(world);
    for _ in 0..REQUESTS {
        producer.call(world, Call::new(lines.expand(shape.add)))?;
        let reply = meter.call(world, consumer, lines.take_one(shape, random), MAX_REQUEST_BYTES)?;
        if !matches!(&reply, Reply::Array(replies) if replies.last() == Some(&Reply::Int(ELEMENTS as i64))) {
            let explanation = format!("{ELEMENTS} elements must remain, but the reply is {reply:?}");
            return Err(Failure::safety("a call on a remote value is applied once", explanation));
        }
    }
    producer.call(world, Call::new(lines.expand(shape.add)))?;
    meter.call(world, consumer, Call::new(lines.expand(shape.command)), MAX_REQUEST_BYTES)?;
    let cursor = layout.first_cursor(shard);
    let scan = script("scan", 1, &[format!("GET {}", lines.counter), format!("SCAN {cursor} COUNT 10")]);
    meter.call(world, consumer, scan, MAX_SCAN_BYTES)?;
    settle(world)
}

/// Counts the bytes of requests.
struct Meter {
    idle_bytes_per_second: u64,
}

impl Meter {
    fn calibrate(world: &mut World) -> Meter {
        let before = world.wires.sent_bytes();
        world.run_until(world.now().after(SECOND));
        Meter { idle_bytes_per_second: world.wires.sent_bytes() - before }
    }

    /// Runs a request until its outcome has had time to reach all replicas.
    fn call(&self, world: &mut World, caller: Caller, call: Call, allowed: u64) -> Result<Reply, Failure> {
        let began = world.now();
        let before = world.wires.sent_bytes();
        let command = call.to_string();
        let reply = caller.call(world, call)?;
        world.run_until(world.now().after(SECOND / 50 + 4 * world.round_ns()));
        let idle_bytes = self.idle_bytes_per_second * (world.now().0 - began.0) / SECOND;
        // The nodes of a region also report their progress to each other, for as long as a distant
        // request takes.
        let allowed = if world.params.network.regions.is_some() { allowed + REGION_BYTES } else { allowed };
        let bytes = (world.wires.sent_bytes() - before).saturating_sub(idle_bytes);
        world.trace.add(world.schedule.now(), None, "drill", &[], || format!("{bytes} of {allowed} bytes"));
        if bytes > allowed {
            let explanation = format!("{command} caused {bytes} bytes, and {allowed} are allowed");
            return Err(Failure::safety(INVARIANT, explanation));
        }
        Ok(reply)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::drills::run_one;
    use crate::faults::upgrade::Protocol;

    #[test]
    fn a_sequencer_that_copies_the_value_exceeds_the_bound() {
        let failure = |small_value_bytes: usize| {
            let mut world = World::idle_with(|params| {
                params.replicas = 1;
                params.shards = 3;
                params.small_value_bytes = small_value_bytes;
                params.protocol = Protocol::Newest;
            });
            // The cluster switches to that protocol.
            world.run_until(world.now().after(2 * SECOND));
            run_one(&mut world, run, &mut Random::new(1));
            assert_eq!(world.workload.stats.drills.large_values, 1);
            world.failure.map(|failure| failure.invariant)
        };
        assert_eq!(failure(worker::limits::MAX_SMALL_VALUE_BYTES), None);
        assert_eq!(failure(2 * ELEMENTS * ELEMENT_BYTES), Some(INVARIANT));
    }
}
