//! `backup --list`, and `backup --verify` for an archive.

use super::catalog::Catalog;
use crate::backup::{rejected, repository};
use console::terminal::exit::{Exit, Failure};
use console::terminal::progress::Progress;
use console::terminal::{output, time};
use proto::hlc::Timestamp;
use std::collections::BTreeSet;
use std::path::Path;

/// The shards apply one flush at slightly different times. Those within this many milliseconds are
/// listed as one.
const SAME_FLUSH_MS: u64 = 1_000;

pub(in crate::backup) fn list(location: &Path) -> Result<Exit, Failure> {
    let catalog = Catalog::open(location, None)?;
    let backups = repository::existing_names(location)?;
    if backups.is_empty() && catalog.chains.is_empty() {
        return Err(Failure::bad_input(format!("{} has no backup and no archive", location.display())));
    }
    backups.iter().try_for_each(|name| output::print(format_args!("backup {name}")))?;
    let mut problems = catalog.problems();
    let mut flushes = BTreeSet::new();
    for chain in &catalog.chains {
        for name in chain.objects.iter().filter(|name| name.has_flush) {
            match catalog.object(chain, *name) {
                Ok((object, _)) => {
                    flushes.extend(object.flushes.into_iter().map(|at| (&chain.cluster[..], at)))
                }
                Err(failure) => problems.extend(failure.message),
            }
        }
    }
    for (cluster, from, to) in catalog.ranges() {
        output::print(format_args!(
            "cluster {cluster} is restorable from {} to {}",
            time::exact(from),
            time::exact(to)
        ))?;
        let mut within: Vec<Timestamp> = flushes
            .range((cluster, from)..=(cluster, to))
            .map(|(_, at)| *at)
            .filter(|at| *at > from)
            .collect();
        within.dedup_by(|next, first| next.wall_ms() <= first.wall_ms() + SAME_FLUSH_MS);
        for at in within {
            let before = time::exact(Timestamp(at.0 - 1));
            output::print(format_args!(
                "  flush at {}; to restore the state just before it, use --time {before}",
                time::utc(at)
            ))?;
        }
    }
    if catalog.chains.last().is_some_and(|chain| chain.base.is_none()) {
        output::eprint(format_args!("the newest base is not complete yet"));
    }
    require_none(&problems)
}

fn require_none(problems: &[String]) -> Result<Exit, Failure> {
    if problems.is_empty() { Ok(Exit::Done) } else { Err(rejected(problems.join("; "))) }
}

/// Replays every chain. Returns whether there is one.
pub(in crate::backup) fn verify(location: &Path) -> Result<bool, Failure> {
    let catalog = Catalog::open(location, None)?;
    let mut progress = Progress::new(false);
    require_none(&catalog.problems())?;
    for (at, chain) in catalog.chains.iter().enumerate() {
        let Some((from, to)) = chain.range() else { continue };
        let later = catalog.chains[at + 1..].iter().filter(|later| later.cluster == chain.cluster);
        let next = later.filter_map(|later| later.base.as_ref()?.as_ref().ok()).next();
        let (replay, mut base) = catalog.replay(chain, to, &mut progress)?;
        replay
            .verify(&mut base, next, |shard| progress.show(format_args!("verifying shard {shard}")))
            .map_err(rejected)?;
        progress = Progress::new(false);
        let place = catalog.store.place(&chain.dir);
        output::print(format_args!(
            "{place} is intact: restorable from {} to {}",
            time::utc(from),
            time::utc(to)
        ))?;
    }
    Ok(!catalog.ranges().is_empty())
}
