//! `migrate follow`: begins or joins a migration, runs a feed for each primary, and shows the lag.

use super::arguments::Follow;
use super::feed::{Feed, Observed};
use super::records::Plan;
use super::rejected;
use super::source::{Info, Source};
use super::target::Target;
use super::writer::{Writer, check_plan};
use crate::import::connection::Connection;
use crate::parts::words;
use console::terminal::exit::{Exit, Failure};
use console::terminal::progress::{Progress, keys};
use std::collections::VecDeque;
use std::io::{self, IsTerminal};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::{Duration, Instant};

const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);
const TOPOLOGY_INTERVAL: Duration = Duration::from_secs(1);
/// How often a line is printed if stderr is not a terminal.
const LOG_INTERVAL: Duration = Duration::from_secs(5);
const CAUGHT_UP: Duration = Duration::from_secs(1);
const MAX_SAMPLES: usize = 1024;
const MIN_SPOOL_BYTES: u64 = 64 * 1024;

pub(super) fn run(arguments: &Follow) -> Result<Exit, Failure> {
    if arguments.spool_size < MIN_SPOOL_BYTES {
        return Err(Failure::bad_input("--spool-size must be at least 64k"));
    }
    let (mut source, mut target) = (Source::open(&arguments.sides)?, Target::open(&arguments.sides.access)?);
    let plan = join(arguments, &mut source, &mut target)?;
    let mut progress = Progress::new(false);
    progress.eprint(format_args!(
        "following {}; the cluster rejects other writes until `quartet migrate finish` or `abort`",
        plan.source
    ));
    if arguments.sides.url.as_ref().is_some_and(|url| url.database.is_some()) {
        progress.eprint(format_args!("note: all databases are copied, although the URL names one"));
    }
    let (ends, first_end) = sync_channel(1);
    let mut gauges = Vec::new();
    for number in 0..plan.feeds.len() {
        let (writer, observed) = (Writer::claim(target.patient(), number, plan.round)?, Observed::default());
        gauges.push(LagGauge {
            observed: observed.clone(),
            server: None,
            samples: VecDeque::new(),
            reached: None,
            stale: None,
        });
        let (plan, source, spool_bytes, psync) =
            (plan.clone(), source.clone(), arguments.spool_size, arguments.psync_command.clone());
        spawn(&ends, move || {
            Feed { plan: &plan, number, source, writer, observed, spool_bytes, psync }.run()
        });
    }
    let ((reports, reported), reporter, round) = (sync_channel(0), target.patient(), plan.round);
    spawn(&ends, move || report(reporter, round, &reported));
    let (watched, feeds) =
        (source.clone(), gauges.iter().map(|gauge| gauge.observed.clone()).collect::<Vec<_>>());
    spawn(&ends, move || watch_primaries(watched, &plan, &feeds));
    let (mut logged, mut was_caught_up) = (None::<Instant>, false);
    loop {
        if let Ok(end) = first_end.recv_timeout(SAMPLE_INTERVAL) {
            return Err(end);
        }
        let reached = gauges.iter_mut().map(|gauge| gauge.measure(&source)).min().flatten();
        let _busy = reports.try_send(reached);
        let (line, is_caught_up) =
            (describe(&gauges, reached), reached.is_some_and(|at| at.elapsed() < CAUGHT_UP));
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

/// Starts a thread whose end is the end of the command.
fn spawn(ends: &SyncSender<Failure>, run: impl FnOnce() -> Failure + Send + 'static) {
    let ends = ends.clone();
    std::thread::spawn(move || {
        ends.send(catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|_| rejected("a thread has panicked")))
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
    for primary in primaries.iter().filter(|_| arguments.psync_command.eq_ignore_ascii_case("psync")) {
        source.psync_obstacle(&primary.at)?.map_or(Ok(()), |why| Err(rejected(why)))?;
    }
    target.set_migrating(true)?;
    // A client has written just before. Another follower would have stored its plan first.
    let (has_keys, stored) = (target.has_keys()?, target.plan()?);
    if has_keys && stored.is_none() {
        return target.set_migrating(false).and(Err(not_empty()));
    }
    let mut plan = Plan { source: source.name(), ..stored.clone().unwrap_or_default() };
    if plan.is_finished {
        return Err(rejected("`quartet migrate finish` was interrupted at its last step; run it again"));
    }
    if let Some(stored) =
        stored.as_ref().filter(|stored| stored.source != plan.source && !arguments.copy_again)
        && !Info::of(&mut source.connect(&primaries[0].at)?, "replication")?.continues(&target.position(0)?)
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
    target.change_plan(0, |found, _| match found == stored || found.as_ref() == Some(&plan) {
        true => Ok(Some(plan.clone())),
        false => Err(rejected("another `quartet migrate` has just changed the migration; try again")),
    })?;
    Ok(plan)
}

/// Tells the nodes the lag, and notices the end of the migration while no feed writes.
fn report(mut target: Target, round: u64, reached: &Receiver<Option<Instant>>) -> Failure {
    let failed = reached.iter().try_for_each(|reached| {
        if let Some(at) = reached {
            target.call(words(&[
                b"QUARTET",
                b"FEED",
                b"LAG",
                at.elapsed().as_millis().to_string().as_bytes(),
            ]))?;
        }
        check_plan(target.plan()?, round).map(drop)
    });
    failed.err().unwrap_or(Failure { exit: Exit::Done, message: None })
}

/// Ends the links to former primaries, which may be frozen.
fn watch_primaries(mut source: Source, plan: &Plan, feeds: &[Observed]) -> Failure {
    loop {
        std::thread::sleep(TOPOLOGY_INTERVAL);
        let links: Vec<_> = feeds.iter().map(|feed| feed.lock().link.clone()).collect();
        match source.primaries_of(plan) {
            Ok(primaries) => {
                let former = links
                    .iter()
                    .zip(primaries)
                    .filter_map(|(link, now)| link.as_ref().filter(|(at, _)| *at != now));
                former.for_each(|(_, spool)| spool.close("it is no longer the primary"));
            }
            Err(failure) if failure.exit == Exit::Rejected => return failure,
            Err(_) => {}
        }
    }
}

fn describe(gauges: &[LagGauge], reached: Option<Instant>) -> String {
    if let Some(why) = gauges.iter().find_map(|gauge| gauge.stale.as_ref()) {
        return format!("waiting for the source: {why}");
    }
    let copied = gauges.iter().map(|gauge| gauge.observed.lock().copied_keys).sum();
    let is_copying = gauges.iter().any(|gauge| gauge.observed.lock().replid.is_none());
    match (gauges.iter().find_map(|gauge| gauge.observed.lock().outage.clone()), reached) {
        (Some(why), _) => format!("reconnecting to the source: {why}"),
        (None, Some(at)) => format!("following: lag {:.1} s", at.elapsed().as_secs_f32()),
        (None, None) if is_copying && copied == 0 => "waiting for the source's data".to_owned(),
        (None, None) if is_copying => format!("copying: {}", keys(copied)),
        (None, None) => format!(
            "catching up: {} MiB behind",
            gauges.iter().map(LagGauge::behind_bytes).sum::<u64>() >> 20
        ),
    }
}

/// Measures a feed's lag from samples of its primary's offset.
struct LagGauge {
    observed: Observed,
    server: Option<(String, Connection)>,
    /// The offsets that the feed has not reached, with their times.
    samples: VecDeque<(Instant, u64)>,
    reached: Option<Instant>,
    /// Why the offset of the server, a replica, does not show the latest writes.
    stale: Option<String>,
}

impl LagGauge {
    /// A time up to which the feed has applied all writes.
    fn measure(&mut self, source: &Source) -> Option<Instant> {
        let (asked, at) = (Instant::now(), self.observed.lock().link.as_ref().map(|(at, _)| at.clone()));
        self.stale = None;
        let info = at.and_then(|at| {
            let known = self.server.take().filter(|(known, _)| *known == at).map(|(_, server)| server);
            let mut server = known.or_else(|| source.connect(&at).ok())?;
            let info = Info::of(&mut server, "replication").ok()?;
            self.stale = info.require_current(&at).err().and_then(|failure| failure.message);
            self.server = Some((at, server));
            self.stale.is_none().then_some(info)
        });
        let mut observed = self.observed.lock();
        let Some(replid) = &observed.replid else {
            (self.samples, self.reached) = Default::default();
            return None;
        };
        if self.samples.len() >= MAX_SAMPLES {
            self.samples = self.samples.iter().copied().step_by(2).collect();
        }
        self.samples.extend(
            info.filter(|info| info.text("master_replid") == replid)
                .map(|info| (asked, info.number("master_repl_offset"))),
        );
        // The offset falls if a failover loses writes.
        if let Some(last) = self.samples.iter().rposition(|(_, offset)| *offset <= observed.applied) {
            self.reached = self.samples.drain(..=last).next_back().map(|(at, _)| at);
        }
        if self.reached.is_some_and(|at| at.elapsed() < CAUGHT_UP) {
            observed.copies = 0;
        }
        self.reached
    }

    fn behind_bytes(&self) -> u64 {
        self.samples.back().map_or(0, |(_, offset)| offset.saturating_sub(self.observed.lock().applied))
    }
}
