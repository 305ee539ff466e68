//! `migrate finish` and `migrate abort`.
//!
//! `finish` takes these steps, each of which can be repeated:
//!
//! 1. It checks what it can while the source still accepts writes.
//! 2. It stores the source's settings in the plan, and then makes the source reject writes.
//! 3. It waits for the feeds and their repairs, and compares unchecked keys within a fixed budget.
//! 4. It marks the plan as finished. **This decides**: no feed writes afterwards.
//! 5. It opens the cluster.
//!
//! Invariant: the two sides never both accept writes. So a command first changes the plan, which
//! keeps a concurrent `finish` from deciding, and only then restores the settings. If the cluster
//! fails before step 4, `finish` restores them regardless, because the source is in production.
//! A signal counts as such a failure, and is ignored after step 4.

use super::arguments::{Finish, Sides};
use super::comparison::{Comparison, describe};
use super::records::{Key, Plan, Position};
use super::rejected;
use super::source::{Info, Source, require, setting};
use super::target::Target;
use super::verify::{compare_libraries, require_equal};
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use std::time::{Duration, Instant};

/// With these, a server rejects every write. `CLIENT PAUSE` would acknowledge them when it ends.
const MIN_REPLICAS: (&str, &str) = ("min-replicas-to-write", "999");
/// The value 0 disables the other setting.
const MAX_LAG: (&str, &str) = ("min-replicas-max-lag", "10");
/// With `--writers-stopped`, no write may arrive for this long.
const QUIET_TIME: Duration = Duration::from_millis(500);

/// The number of keys that were not compared whose names are printed.
const NAMED_KEYS: usize = 20;

/// The state of the feeds after the source's last write.
struct Drained {
    positions: Vec<Position>,
    not_compared: Vec<Key>,
}

pub(super) fn run(Finish { writers_stopped, sides }: &Finish) -> Result<Exit, Failure> {
    let mut target = Target::open(&sides.access)?;
    if let Some(plan) = target.plan()?.filter(|plan| plan.is_finished) {
        require_same_source(sides, &plan, &mut target)?;
        output::eprint(format_args!("the migration from {} was already finished", plan.source));
        return open(&mut target, &plan, None);
    }
    let mut source = Source::open(sides)?;
    let mut comparison = Comparison::open(&mut source, target)?;
    let mut stopped = None;
    let drained = prepare(&mut comparison).and_then(|()| {
        comparison.interruption.catch()?;
        // A server that has restarted accepts writes again.
        for (_, reader) in &mut comparison.primaries {
            reader.server().set_reopening(None);
        }
        stopped = Some(Instant::now());
        if *writers_stopped {
            return drain_quiet(&mut comparison, &mut source);
        }
        stop_writes(&mut comparison)?;
        drain(&mut comparison, &mut source)
    });
    let Comparison { mut target, plan, interruption, .. } = comparison;
    let drained = drained.and_then(|drained| interruption.check().map(|()| drained));
    match drained.map(|Drained { positions, not_compared }| {
        decide(&mut target, &plan, &positions).map(|()| not_compared)
    }) {
        Ok(Ok(not_compared)) => open(&mut target, &plan, stopped).inspect(|_| name_keys(&not_compared)),
        Ok(Err(failure)) if failure.exit == Exit::Unreachable => {
            let why = failure.message.unwrap_or_default();
            Err(Failure::new(
                Exit::Unknown,
                format!(
                    "{why}; the switch may have happened, so leave the source as it is, and run this command again"
                ),
            ))
        }
        Ok(Err(failure)) | Err(failure) => {
            if !plan.former_settings.is_empty() {
                reverse(sides, &plan, &mut target)?;
            }
            Err(Failure {
                message: failure.message.map(|why| format!("{why}; nothing was switched")),
                ..failure
            })
        }
    }
}

fn name_keys(not_compared: &[Key]) {
    for key in not_compared.iter().take(NAMED_KEYS) {
        let what = "it has followed every write, but was not compared, because it kept changing and the switch must be short";
        output::eprint(format_args!("note: {}", describe(key, what)));
    }
    if let more @ 1.. = not_compared.len().saturating_sub(NAMED_KEYS) {
        output::eprint(format_args!("note: the same holds for {more} more"));
    }
}

/// The source may already be gone, so its name is enough.
fn require_same_source(sides: &Sides, plan: &Plan, target: &mut Target) -> Result<(), Failure> {
    if sides.url.as_ref().is_none_or(|url| plan.source.rsplit(' ').next() == Some(&url.at)) {
        return Ok(());
    }
    let mut source = Source::open(sides)?;
    let at = source.primaries_of(plan)?.swap_remove(0);
    if Info::of(&mut source.connect(&at)?, "replication")?.continues(&target.position(0)?) {
        Ok(())
    } else {
        Err(rejected(format!("the cluster's data is not from {at}, but from {}", plan.source)))
    }
}

/// Undoes step 2. Fails if another `finish` has succeeded.
fn reverse(sides: &Sides, plan: &Plan, target: &mut Target) -> Result<(), Failure> {
    let mut is_overtaken = |is_restored: bool| {
        let counted = target.change_plan(0, |mut found, _| {
            if let Some(found) = found.as_mut().filter(|found| !found.is_finished) {
                found.reversals += 1;
                found.former_settings.retain(|_, _| !is_restored);
            }
            Ok(found)
        });
        counted.is_ok_and(|now| now.is_some_and(|now| now.is_finished))
    };
    if is_overtaken(false) {
        Err(rejected("another `quartet migrate finish` has switched to the cluster"))
    } else if is_overtaken(restore(sides, plan)) {
        Err(rejected(
            "another `quartet migrate finish` has switched to the cluster, but the source accepts writes again; stop the source now",
        ))
    } else {
        Ok(())
    }
}

fn prepare(comparison: &mut Comparison) -> Result<(), Failure> {
    comparison.catch_up_all()?;
    require_primaries(comparison)?;
    comparison.compare_unchecked()?;
    require_equal(&std::mem::take(&mut comparison.findings))?;
    comparison.await_repairs().map(drop)
}

fn require_primaries(comparison: &mut Comparison) -> Result<(), Failure> {
    comparison.primaries.iter_mut().try_for_each(|(at, reader)| {
        match Info::of(reader.server(), "replication")?.text("role") {
            "master" => Ok(()),
            _ => Err(rejected(format!("{at} is a replica, and cannot stop the writes; name its primary"))),
        }
    })
}

fn drain_quiet(comparison: &mut Comparison, source: &mut Source) -> Result<Drained, Failure> {
    let counts_before = SourceCounts::of(comparison)?;
    let sums = |positions: &[Position]| {
        positions.iter().fold((0, 0), |sums, it| (sums.0 + it.writes, sums.1 + it.deletions))
    };
    let (writes_before, deletions_before) = sums(&comparison.await_repairs()?);
    let changes_before = SourceCounts::of(comparison)?.changes;
    std::thread::sleep(QUIET_TIME);
    let drained = drain(comparison, source);
    let (writes, deletions) = sums(&comparison.catch_up_all()?);
    let counts = SourceCounts::of(comparison)?;
    // In the stream, a client's deletion looks like an expiry. Changes may be those of skipped
    // keys.
    let has_deleted = counts.changes != changes_before
        && (comparison.plan.skip.is_empty()
            || deletions - deletions_before > counts.expiries.saturating_sub(counts_before.expiries));
    if writes != writes_before || has_deleted {
        Err(rejected("the source still gets writes, despite --writers-stopped"))
    } else {
        drained
    }
}

/// The sums over all primaries.
#[derive(Default)]
struct SourceCounts {
    /// It changes with a write, but not with an expiry.
    changes: u64,
    /// The keys and fields that no client has deleted.
    expiries: u64,
}

impl SourceCounts {
    fn of(comparison: &mut Comparison) -> Result<SourceCounts, Failure> {
        let mut counts = SourceCounts::default();
        for (_, reader) in &mut comparison.primaries {
            counts.changes += Info::of(reader.server(), "persistence")?.number("rdb_changes_since_last_save");
            let stats = Info::of(reader.server(), "stats")?;
            let names = ["expired_keys", "evicted_keys", "expired_subkeys", "expired_fields"];
            counts.expiries += names.map(|name| stats.number(name)).iter().sum::<u64>();
        }
        Ok(counts)
    }
}

fn stop_writes(comparison: &mut Comparison) -> Result<(), Failure> {
    let Comparison { plan, target, primaries, .. } = comparison;
    let mut next = plan.clone();
    for (at, reader) in primaries.iter_mut() {
        let (Some(replicas), Some(lag)) =
            (setting(reader.server(), MIN_REPLICAS.0)?, setting(reader.server(), MAX_LAG.0)?)
        else {
            return Err(without_config(at));
        };
        let former = [(MIN_REPLICAS.0.to_owned(), replicas)]
            .into_iter()
            .chain((lag == "0").then(|| (MAX_LAG.0.to_owned(), lag)));
        next.former_settings.entry(at.clone()).or_insert(former.collect());
    }
    target.change_plan(0, |found, _| unchanged(found.as_ref(), plan, &next))?;
    *plan = next;
    for (at, reader) in primaries {
        output::eprint(format_args!(
            "making {at} reject writes, with CONFIG SET {} {}",
            MIN_REPLICAS.0, MIN_REPLICAS.1
        ));
        output::eprint(format_args!("to undo that, {}", undo(at, &plan.former_settings[at])));
        for (name, value) in [MIN_REPLICAS, MAX_LAG].into_iter().take(plan.former_settings[at].len()) {
            let set = require(reader.server(), &[b"CONFIG", b"SET", name.as_bytes(), value.as_bytes()]);
            set.map_err(|failure| if failure.exit == Exit::BadInput { without_config(at) } else { failure })?;
        }
    }
    Ok(())
}

fn without_config(at: &str) -> Failure {
    rejected(format!(
        "{at} does not allow CONFIG, so its writes cannot be stopped; stop all its writers, and add --writers-stopped"
    ))
}

fn undo(at: &str, former: &[(String, String)]) -> String {
    let commands: Vec<String> =
        former.iter().map(|(name, value)| format!("CONFIG SET {name} {value}")).collect();
    format!("send to {at}: {}", commands.join(", and "))
}

/// The next plan, unless another command has changed the stored one.
fn unchanged(found: Option<&Plan>, plan: &Plan, next: &Plan) -> Result<Option<Plan>, Failure> {
    if found == Some(plan) || found == Some(next) {
        Ok(Some(next.clone()))
    } else {
        Err(rejected("another `quartet migrate` has changed the migration"))
    }
}

fn drain(comparison: &mut Comparison, source: &mut Source) -> Result<Drained, Failure> {
    let positions = comparison.await_repairs()?;
    if let Some(key) = positions.iter().find_map(|position| position.marked.first()) {
        return Err(rejected(describe(key, "it was not read again within --deadline; raise that")));
    }
    let not_compared = comparison.compare_unchecked_briefly()?;
    require_equal(&comparison.findings)?;
    compare_libraries(comparison)?;
    require_primaries(comparison)?;
    if !source.primaries_of(&comparison.plan)?.iter().eq(comparison.primaries.iter().map(|(at, _)| at)) {
        return Err(rejected("the source has just had a failover; try again"));
    }
    Ok(Drained { positions, not_compared })
}

fn decide(target: &mut Target, plan: &Plan, drained: &[Position]) -> Result<(), Failure> {
    let finished = Plan { is_finished: true, ..plan.clone() };
    let decided = target.change_plan(drained.len(), |found, positions| {
        for (now, drained) in positions.iter().zip(drained) {
            if now.following(plan)? != drained.following(plan)?
                || now.writes != drained.writes
                || !now.is_repaired()
            {
                return Err(rejected("the source has changed after its writes were stopped; try again"));
            }
        }
        unchanged(found.as_ref(), plan, &finished)
    });
    decided.map(drop)
}

fn open(target: &mut Target, plan: &Plan, stopped: Option<Instant>) -> Result<Exit, Failure> {
    target.set_migrating(false)?;
    let pause = stopped
        .map(|at| format!(", {:.2} s after the source's last", at.elapsed().as_secs_f32()))
        .unwrap_or_default();
    output::print(format_args!("finished: the cluster accepts writes{pause}"))?;
    if !plan.skip.is_empty() {
        output::print(format_args!("left out by --skip: {}", plan.skip.join(" ")))?;
    }
    let sentinels = if plan.source.contains(" of sentinel ") { "the sentinels, and then " } else { "" };
    output::print(format_args!(
        "next: point the applications at the cluster, and then stop {sentinels}the source"
    ))?;
    Ok(Exit::Done)
}

/// Gives the primaries their former settings. Returns whether all have them.
fn restore(sides: &Sides, plan: &Plan) -> bool {
    let mut is_restored = true;
    for (at, former) in &plan.former_settings {
        let restored = Source::login(sides).and_then(|source| source.connect(at)).and_then(|mut server| {
            former.iter().try_for_each(|(name, value)| {
                if setting(&mut server, name)?.as_ref() == Some(value) {
                    Ok(())
                } else {
                    require(&mut server, &[b"CONFIG", b"SET", name.as_bytes(), value.as_bytes()]).map(drop)
                }
            })
        });
        is_restored &= restored.is_ok();
        match restored.map_err(|failure| failure.message.unwrap_or_default()) {
            Ok(()) => output::eprint(format_args!("{at} has its former settings, and accepts writes")),
            Err(why) => {
                output::eprint(format_args!("{at} may still reject writes ({why}); {}", undo(at, former)))
            }
        }
    }
    is_restored
}

pub(super) fn abort(sides: &Sides) -> Result<Exit, Failure> {
    let mut target = Target::open(&sides.access)?;
    let too_late =
        || rejected("the migration is finished; if `quartet migrate finish` was interrupted, run it again");
    let plan = target.plan()?;
    if plan.as_ref().is_some_and(|plan| plan.is_finished) {
        return Err(too_late());
    }
    if !target.is_migrating() {
        output::print(format_args!("no migration is in progress"))?;
        return Ok(Exit::Done);
    }
    if sides.url.is_none() && plan.as_ref().is_some_and(|plan| !plan.former_settings.is_empty()) {
        return Err(Failure::bad_input(
            "an interrupted `finish` may have stopped the source's writes; add the source's URL to undo that",
        ));
    }
    // The settings stay in the plan until they are restored.
    let kept = target.change_plan(0, |plan, _| match plan {
        Some(plan) if plan.is_finished => Err(too_late()),
        Some(plan) if !plan.former_settings.is_empty() => Ok(Some(Plan { is_aborted: true, ..plan })),
        _ => Ok(None),
    })?;
    let is_restored = kept.is_none_or(|plan| restore(sides, &plan));
    target.change_plan(0, |_, _| Ok(None))?;
    target.set_migrating(false)?;
    output::print(format_args!(
        "aborted: the cluster accepts writes, and keeps a copy that may be incomplete; FLUSHALL deletes that"
    ))?;
    Ok(if is_restored { Exit::Done } else { Exit::Unreachable })
}
