//! `migrate follow`: begins or joins a migration, runs a feed for each primary, and shows the lag.

use super::arguments::Follow;
use super::feed::{Feed, Observed};
use super::lag::{CAUGHT_UP, LagGauge, describe};
use super::records::Plan;
use super::source::{Info, Primary, Source, are_slots_moving};
use super::target::Target;
use super::writer::{Writer, check_plan};
use super::{rejected, resharding};
use crate::parts::words;
use console::terminal::exit::{Exit, Failure};
use console::terminal::progress::Progress;
use std::io::{self, IsTerminal};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::{Duration, Instant};

const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);
const TOPOLOGY_INTERVAL: Duration = Duration::from_secs(1);
/// How often a line is printed if stderr is not a terminal.
const LOG_INTERVAL: Duration = Duration::from_secs(5);
/// A resharding moves slot after slot, so it has ended only after this many equal checks.
const STEADY_CHECKS: u32 = 2;
const MIN_SPOOL_BYTES: u64 = 64 * 1024;

pub(super) fn run(arguments: &Follow) -> Result<Exit, Failure> {
    if arguments.spool_size < MIN_SPOOL_BYTES {
        return Err(Failure::bad_input("--spool-size must be at least 64k"));
    }
    let mut source = Source::open(&arguments.sides)?;
    let mut target = Target::open(&arguments.sides.access)?;
    let mut plan = join(arguments, &mut source, &mut target)?;
    let mut progress = Progress::new(false);
    progress.eprint(format_args!(
        "following {}; the cluster rejects other writes until `quartet migrate finish` or `abort`",
        plan.source
    ));
    if arguments.sides.url.as_ref().is_some_and(|url| url.database.is_some()) {
        progress.eprint(format_args!("note: all databases are copied, although the URL names one"));
    }
    // From here on, the command outlasts any outage of the cluster.
    let mut target = target.patient();
    loop {
        follow(arguments, &plan, &source, &target, &mut progress)?;
        progress.eprint(format_args!("slots have moved on the source; reading their keys again"));
        plan = loop {
            // Another follower or an `abort` may have come first.
            let stored = check_plan(target.plan()?, plan.round)?;
            match with_current_slots(&mut source, &mut target, stored) {
                Err(failure) if failure.exit == Exit::Unreachable => std::thread::sleep(TOPOLOGY_INTERVAL),
                next => break next?,
            }
        };
    }
}

/// Runs the feeds of a plan. It succeeds, and ends them, when the source has other slots than that.
fn follow(
    arguments: &Follow,
    plan: &Plan,
    source: &Source,
    target: &Target,
    progress: &mut Progress,
) -> Result<(), Failure> {
    let (ends, first_end) = sync_channel(1);
    let mut gauges = Vec::new();
    for number in 0..plan.feeds.len() {
        let writer = Writer::claim(target.patient(), number, plan.round)?;
        let observed = Observed::default();
        gauges.push(LagGauge::new(observed.clone()));
        let plan = plan.clone();
        let source = source.clone();
        let spool_bytes = arguments.spool_size;
        let psync = arguments.psync_command.clone();
        spawn(&ends, move || {
            Err(Feed {
                plan: &plan,
                number,
                source,
                writer,
                observed,
                spool_bytes,
                psync,
                rounds_numbers: false,
            }
            .run())
        });
    }
    let (reports, reported) = sync_channel(0);
    let reporter = target.patient();
    let round = plan.round;
    spawn(&ends, move || report(reporter, round, &reported));
    let feeds: Vec<Observed> = gauges.iter().map(|gauge| gauge.observed.clone()).collect();
    let are_slots_moving = Arc::new(AtomicBool::new(false));
    let watched = source.clone();
    let plan = plan.clone();
    let is_moving = are_slots_moving.clone();
    spawn(&ends, move || watch_primaries(watched, &plan, &feeds, &is_moving));
    let mut logged = None::<Instant>;
    let mut was_caught_up = false;
    loop {
        if let Ok(end) = first_end.recv_timeout(SAMPLE_INTERVAL) {
            for gauge in &gauges {
                gauge.observed.retire();
            }
            return end;
        }
        let is_moving = are_slots_moving.load(Ordering::Relaxed);
        let measured = gauges.iter_mut().map(|gauge| gauge.measure(source)).min().flatten();
        let reached = if is_moving { None } else { measured };
        let _busy = reports.try_send(reached);
        let line = if is_moving {
            "waiting until no slot of the source moves; `redis-cli --cluster check` names open ones"
                .to_owned()
        } else {
            describe(&gauges, reached)
        };
        let is_caught_up = reached.is_some_and(|at| at.elapsed() < CAUGHT_UP);
        if is_caught_up && !was_caught_up {
            progress.eprint(format_args!(
                "caught up; keep this running, and next run `quartet migrate verify`, then `finish`"
            ));
            logged = None;
        }
        was_caught_up = is_caught_up || was_caught_up && reached.is_some();
        if !io::stderr().is_terminal() && logged.is_none_or(|at| at.elapsed() >= LOG_INTERVAL) {
            progress.eprint(format_args!("{line}"));
            logged = Some(Instant::now());
        }
        progress.show(format_args!("{line}"));
    }
}

/// Starts a thread whose end is the end of all feeds.
fn spawn(ends: &SyncSender<Result<(), Failure>>, run: impl FnOnce() -> Result<(), Failure> + Send + 'static) {
    let ends = ends.clone();
    std::thread::spawn(move || {
        ends.send(
            catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|_| Err(rejected("a thread has panicked"))),
        )
    });
}

/// The plan of the migration, which begins unless one is in progress.
fn join(arguments: &Follow, source: &mut Source, target: &mut Target) -> Result<Plan, Failure> {
    let not_empty = || {
        rejected(
            "the cluster is not empty, and a migration needs an empty one; FLUSHALL deletes all its keys",
        )
    };
    let primaries = source.primaries()?;
    if !target.is_migrating() && target.has_keys()? {
        return Err(not_empty());
    }
    // Under another name, the command would start a copy.
    if arguments.psync_command.eq_ignore_ascii_case("psync") {
        for primary in &primaries {
            source.psync_obstacle(&primary.at)?.map_or(Ok(()), |why| Err(rejected(why)))?;
        }
    }
    target.set_migrating(true)?;
    // A client has written just before. Another follower would have stored its plan first.
    let has_keys = target.has_keys()?;
    let stored = target.plan()?;
    if has_keys && stored.is_none() {
        return target.set_migrating(false).and(Err(not_empty()));
    }
    let mut plan = Plan { source: source.name(), ..stored.clone().unwrap_or_default() };
    if plan.is_finished {
        return Err(rejected("`quartet migrate finish` was interrupted at its last step; run it again"));
    }
    if let Some(stored) =
        stored.as_ref().filter(|stored| stored.source != plan.source && !arguments.copy_again)
        && !continues_first_feed(source, &primaries, target)?
    {
        return Err(rejected(format!(
            "the cluster follows another source, {}; --copy-again replaces its data",
            stored.source
        )));
    }
    let skip = if arguments.skip.is_empty() { plan.skip.clone() } else { arguments.skip.clone() };
    if stored.is_none() || arguments.copy_again || skip != plan.skip {
        plan = Plan {
            round: plan.round + 1,
            feeds: primaries.into_iter().map(|primary| primary.slots).collect(),
            skip,
            ..plan
        };
    }
    target.change_plan(0, |found, _| {
        if found == stored || found.as_ref() == Some(&plan) {
            Ok(Some(plan.clone()))
        } else {
            Err(rejected("another `quartet migrate` has just changed the migration; try again"))
        }
    })?;
    with_current_slots(source, target, plan)
}

/// Whether one of the primaries has the history that the cluster has followed.
fn continues_first_feed(
    source: &Source,
    primaries: &[Primary],
    target: &mut Target,
) -> Result<bool, Failure> {
    let position = target.position(0)?;
    primaries.iter().try_fold(false, |found, primary| {
        Ok(found || Info::of(&mut source.connect(&primary.at)?, "replication")?.continues(&position))
    })
}

/// The plan, after it was adapted to slots that have moved.
fn with_current_slots(source: &mut Source, target: &mut Target, plan: Plan) -> Result<Plan, Failure> {
    let primaries = source.primaries()?;
    if plan.has_same_slots(&primaries)? {
        Ok(plan)
    } else {
        resharding::replan(source, target, &plan, &primaries)
    }
}

/// Tells the nodes the lag, and notices the end of the migration while no feed writes.
fn report(mut target: Target, round: u64, reached: &Receiver<Option<Instant>>) -> Result<(), Failure> {
    reached.iter().try_for_each(|reached| {
        if let Some(at) = reached {
            target.call(words(&[
                b"QUARTET",
                b"FEED",
                b"LAG",
                at.elapsed().as_millis().to_string().as_bytes(),
            ]))?;
        }
        check_plan(target.plan()?, round).map(drop)
    })
}

/// Ends the links to former primaries, which may be frozen. Succeeds when slots have moved, and
/// have then stayed where they are for a few checks.
fn watch_primaries(
    mut source: Source,
    plan: &Plan,
    feeds: &[Observed],
    is_moving: &AtomicBool,
) -> Result<(), Failure> {
    let mut latest = Vec::new();
    let mut steady_checks = 0;
    while steady_checks < STEADY_CHECKS {
        std::thread::sleep(TOPOLOGY_INTERVAL);
        let links: Vec<_> = feeds.iter().map(|feed| feed.lock().link.clone()).collect();
        match source.primaries() {
            Ok(primaries) if plan.has_same_slots(&primaries)? => {
                let former = links
                    .iter()
                    .zip(primaries)
                    .filter_map(|(link, now)| link.as_ref().filter(|(at, _)| *at != now.at));
                for (_, spool) in former {
                    spool.close("it is no longer the primary");
                }
                is_moving.store(false, Ordering::Relaxed);
                steady_checks = 0;
            }
            Ok(primaries) => {
                is_moving.store(true, Ordering::Relaxed);
                steady_checks = if primaries == latest { steady_checks + 1 } else { 0 };
                latest = primaries;
            }
            Err(failure) if failure.exit == Exit::Rejected => return Err(failure),
            Err(failure) => {
                is_moving.fetch_or(are_slots_moving(&failure), Ordering::Relaxed);
                steady_checks = 0;
            }
        }
    }
    Ok(())
}
