//! Checks which cross-shard scripts run at the memory limit.
//!
//! A queue is filled until its shard rejects writes. A script that only adds data then has its
//! whole effect or none. A worker's script, which pops a job and records it in another shard, must
//! still run, and the queue must lose exactly the jobs that it returned.

use super::callers::{Caller, success};
use super::layout::Layout;
use super::settle;
use crate::clients::call::Call;
use crate::runner::verdict::Failure;
use crate::workload::lua::script;
use crate::workload::transacting::number;
use crate::world::World;
use crate::world::random::Random;
use proto::request::error::ErrorKind;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;

const INVARIANT: &str = "at the memory limit, a script can drain a queue";
const JOB_BYTES: usize = 4_000;
/// More jobs than fit within the largest limit of a world.
const MAX_JOBS: usize = 100;
const WORKED_JOBS: i64 = 3;

pub(super) fn run(world: &mut World, layout: &Layout, random: &mut Random) -> Result<(), Failure> {
    let mut shards: Vec<usize> = layout.shards().collect();
    random.shuffle(&mut shards);
    let queue = layout.key(shards[0], "jobs");
    let done = layout.key(shards[1], "done");
    let caller = Caller::connect(world, *random.pick(layout.serving()));
    let job = "j".repeat(JOB_BYTES);
    let jobs = fill(world, caller, &format!("RPUSH {queue} {job}"))?;
    if jobs == 0 {
        return Ok(());
    }
    world.trace.add(world.schedule.now(), None, "drill", &[], || format!("memory is full after {jobs} jobs"));
    world.workload.stats.drills.full_memory += 1;

    // Expiries may free some memory meanwhile, so this script need not be rejected.
    let adds = script("add", 2, &[format!("INCR {done}"), format!("RPUSH {queue} {job}")]);
    let added = i64::from(!is_out_of_memory(caller.attempt(world, adds)?)?);
    let worked = jobs.min(WORKED_JOBS);
    for _ in 0..worked {
        let works = script("work", 1 + random.index(2), &[format!("LPOP {queue}"), format!("INCR {done}")]);
        let outcome = caller.attempt(world, works)?;
        success(outcome).map_err(|why| Failure::liveness(INVARIANT, format!("a worker got {why}")))?;
    }
    let mut read = |line: String| -> Result<i64, Failure> {
        let reply: Reply = caller.call(world, Call::new(line))?;
        number(&reply).map_err(|why| Failure::safety("replies are valid", why))
    };
    let found = [read(format!("LLEN {queue}"))?, read(format!("GET {done}"))?];
    let expected = [jobs + added - worked, added + worked];
    if found != expected {
        let explanation = format!("the queue and the counter have {found:?}, not {expected:?}");
        return Err(Failure::safety("transactions are atomic and applied once", explanation));
    }
    settle(world)
}

/// Repeats a write until it is rejected. Returns how often it succeeded.
fn fill(world: &mut World, caller: Caller, line: &str) -> Result<i64, Failure> {
    for jobs in 0..MAX_JOBS {
        if is_out_of_memory(caller.attempt(world, Call::new(line))?)? {
            return Ok(jobs as i64);
        }
    }
    Err(Failure::safety(
        "the memory limit holds",
        format!("{MAX_JOBS} jobs of {JOB_BYTES} bytes were stored"),
    ))
}

/// Any other error fails the run.
fn is_out_of_memory(outcome: Outcome) -> Result<bool, Failure> {
    match outcome {
        Outcome::Failed(failure) if failure.kind == ErrorKind::OutOfMemory => Ok(true),
        outcome => success(outcome).map(|_| false).map_err(|why| Failure::liveness(INVARIANT, why)),
    }
}
