//! `backup --list` and `backup --verify`: describe and check the sources of a location.

use super::archive::Chain;
use super::sources::{Sources, Wanted};
use super::stored_backup::StoredBackup;
use super::{rejected, store};
use console::terminal::exit::{Exit, Failure};
use console::terminal::progress::{Progress, keys};
use console::terminal::{output, time};
use proto::hlc::Timestamp;
use server::backup::{self, ShardFile};
use std::collections::BTreeSet;
use std::path::Path;

/// The shards apply one flush at slightly different times. Those within this many milliseconds are
/// listed as one.
const SAME_FLUSH_MS: u64 = 1_000;

pub(super) fn list(location: &Path) -> Result<Exit, Failure> {
    let sources = Sources::find(store::open(location)?, Wanted::All, None)?;
    if sources.all().is_empty() {
        return Err(sources.nothing_found());
    }
    for StoredBackup { dir, manifest } in sources.backups() {
        let name = dir.strip_suffix('/').map_or_else(|| location.display().to_string(), str::to_owned);
        match manifest {
            Ok(manifest) => output::print(format_args!("backup {name} of cluster {}", manifest.cluster))?,
            Err(why) => output::print(format_args!("backup {name} cannot be read: {why}"))?,
        }
    }
    let mut problems = sources.problems();
    let mut flushes = BTreeSet::new();
    for chain in sources.chains() {
        for found in chain.flushes(sources.store()) {
            match found {
                Ok(times) => flushes.extend(times.into_iter().map(|at| (chain.cluster(), at))),
                Err(failure) => problems.extend(failure.message),
            }
        }
    }
    for (cluster, from, to) in sources.ranges() {
        output::print(format_args!(
            "cluster {cluster} is restorable from {} to {}",
            time::exact(from),
            time::exact(to)
        ))?;
        let within = flushes.range((cluster, from)..=(cluster, to)).map(|(_, at)| *at);
        let mut within: Vec<Timestamp> = within.filter(|at| *at > from).collect();
        within.dedup_by(|next, first| next.wall_ms() <= first.wall_ms() + SAME_FLUSH_MS);
        for at in within {
            let before = time::exact(Timestamp(at.0 - 1));
            output::print(format_args!(
                "  flush at {}; to restore the state just before it, use --time {before}",
                time::utc(at)
            ))?;
        }
    }
    if sources.chains().next_back().is_some_and(|chain| !chain.files().has_had_base()) {
        output::eprint(format_args!("the newest base is not complete yet"));
    }
    require_none(&problems).map(|()| Exit::Done)
}

fn require_none(problems: &[String]) -> Result<(), Failure> {
    if problems.is_empty() { Ok(()) } else { Err(rejected(problems.join("; "))) }
}

/// Replays every chain, and reads the newest backup. Damage in one does not end that.
pub(super) fn verify(location: &Path) -> Result<Exit, Failure> {
    let sources = Sources::find(store::open(location)?, Wanted::All, None)?;
    let mut problems = sources.problems();
    let has_broken_chain = !problems.is_empty();
    let chains: Vec<&Chain> = sources.chains().collect();
    let of_chains =
        chains.iter().enumerate().map(|(at, chain)| verify_chain(&sources, chain, &chains[at + 1..]));
    let needs_backup = sources.backups().next().is_some() || sources.ranges().is_empty() && !has_broken_chain;
    let of_backup =
        needs_backup.then_some(&sources).into_iter().map(|it| verify_backup(it, it.newest_backup()?));
    for failure in of_chains.chain(of_backup).filter_map(Result::err) {
        match failure {
            Failure { exit: Exit::Rejected, message: Some(why) } => problems.push(why),
            other if problems.is_empty() => return Err(other),
            other => {
                problems.extend(other.message);
                break;
            }
        }
    }
    if has_broken_chain {
        problems.push("remove the directory of a damaged chain when you no longer need it".to_owned());
    }
    require_none(&problems).map(|()| Exit::Done)
}

fn verify_chain(sources: &Sources, chain: &Chain, later: &[&Chain]) -> Result<(), Failure> {
    let Some((from, to)) = chain.range() else { return Ok(()) };
    let mut progress = Progress::new(false);
    let next = later.iter().take_while(|it| it.cluster() == chain.cluster()).find_map(|it| it.base());
    let (replay, mut base) = chain.replay(sources.store(), to, &mut progress)?;
    let each = |shard| progress.show(format_args!("verifying shard {shard}"));
    replay.verify(&mut base, next, each).map_err(rejected)?;
    drop(progress);
    let place = sources.store().place(chain.files().dir());
    let state = if chain.problem(&**sources.store()).is_some() { "is damaged, but" } else { "is intact:" };
    output::print(format_args!(
        "{place} {state} restorable from {} to {}",
        time::exact(from),
        time::exact(to)
    ))
}

fn verify_backup(sources: &Sources, stored: &StoredBackup) -> Result<(), Failure> {
    let mut progress = Progress::new(false);
    let each = |file: &ShardFile| progress.show(format_args!("verifying shard {}", file.shard));
    let manifest = backup::verify(&mut sources.files_of(stored)?, each).map_err(rejected)?;
    let found: u64 = manifest.shards.iter().map(|file| file.keys).sum();
    drop(progress);
    let place = sources.store().place(&stored.dir);
    output::print(format_args!(
        "{place} is intact: {} as of {}",
        keys(found),
        time::utc(Timestamp(manifest.at))
    ))
}
