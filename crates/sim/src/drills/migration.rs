//! Checks the hold on expiry, with the writes of a follower that lags behind its source.
//!
//! Keys and fields get expiries in the past, move between shards, and outlast a crash. Some are
//! then renewed. When the migration ends, exactly the others disappear.

use super::callers::Caller;
use super::layout::Layout;
use super::settle;
use crate::clients::call::Call;
use crate::runner::verdict::Failure;
use crate::world::World;
use crate::world::random::Random;
use crate::world::schedule::{MILLISECOND, SECOND};
use metadata::Change;
use proto::log::migration::{SETTING, Stage};
use proto::values::reply::Reply;
use worker::io::Input;

const INVARIANT: &str = "nothing expires during a migration, and everything that is due after it";
const ATTEMPTS: usize = 100;

pub(super) fn run(world: &mut World, layout: &Layout, random: &mut Random) -> Result<(), Failure> {
    let names = ["counter", "moved", "hash", "copy"];
    let [counter, moved, hash, copy] =
        names.map(|name| layout.key(random.index(layout.shards().len()), name));
    world.trace.add(world.schedule.now(), None, "drill", &[], || "a migration begins".to_owned());
    world.workload.stats.drills.migrations += 1;
    enter(world, layout, random, Stage(1))?;
    let overdue = [
        (format!("INCR {counter}"), 1),
        (format!("PEXPIREAT {counter} 1"), 1),
        (format!("INCR {counter}"), 2),
        (format!("HSETEX {hash} PXAT 1 FIELDS 2 a 1 b 1"), 1),
    ];
    check(world, layout, random, &overdue)?;
    world.crash_for(*random.pick(layout.serving()), false, SECOND);
    world.run_until(world.now().after(2 * SECOND));
    settle(world)?;
    let renewed = [
        (format!("COPY {counter} {moved}"), 1),
        (format!("COPY {hash} {copy}"), 1),
        (format!("INCR {moved}"), 3),
        (format!("PERSIST {moved}"), 1),
        (format!("HSET {copy} a 2"), 0),
    ];
    check(world, layout, random, &renewed)?;
    let counts =
        |keys, fields| [(format!("EXISTS {counter} {moved} {hash}"), keys), (format!("HLEN {copy}"), fields)];
    check(world, layout, random, &counts(3, 2))?;
    enter(world, layout, random, Stage(2))?;
    check(world, layout, random, &counts(1, 1))?;
    settle(world)
}

/// Runs commands in transactions of a random size, and checks their replies.
fn check(
    world: &mut World,
    layout: &Layout,
    random: &mut Random,
    lines: &[(String, i64)],
) -> Result<(), Failure> {
    let caller = Caller::connect(world, *random.pick(layout.serving()));
    caller.call(world, Call::new("QUARTET MIGRATION ATTACH"))?;
    for lines in lines.chunks(1 + random.index(lines.len())) {
        let found = caller.call(world, Call::transaction(lines.iter().map(|(line, _)| Call::new(line))))?;
        if found != Reply::Array(lines.iter().map(|(_, expected)| Reply::Int(*expected)).collect()) {
            return Err(Failure::safety(INVARIANT, format!("{lines:?} returned {found:?}")));
        }
    }
    Ok(())
}

/// Proposes a stage until some replica of each shard has reached it.
fn enter(world: &mut World, layout: &Layout, random: &mut Random, stage: Stage) -> Result<(), Failure> {
    for _ in 0..ATTEMPTS {
        let change = Change::Setting { name: SETTING.to_owned(), value: stage.0.to_string() };
        world.enqueue(*random.pick(layout.serving()), Input::Change { change });
        world.run_until(world.now().after(200 * MILLISECOND));
        let nodes = layout.serving().iter().filter_map(|node| world.machines[*node].core());
        let statuses: Vec<_> = nodes.map(|node| node.status(Default::default())).collect();
        let has_it = |shard: usize| {
            statuses
                .iter()
                .filter_map(|it| it.shards[shard].local.as_ref())
                .any(|it| it.migration == Some(stage))
        };
        if layout.shards().all(has_it) {
            return Ok(());
        }
    }
    Err(Failure::liveness(INVARIANT, format!("not all shards have reached {stage:?}")))
}
