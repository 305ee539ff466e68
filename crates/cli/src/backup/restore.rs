//! `restore`: chooses among a backup, an archive and the data directories of stopped nodes, and
//! reports what the new cluster has.

use super::choice::{Choice, Loaded};
use super::sources::{Sources, Wanted};
use super::{rejected, store};
use crate::admin::settings;
use crate::arguments::Restore;
use console::terminal::exit::{Exit, Failure};
use console::terminal::progress::{Progress, counted, keys};
use console::terminal::values::size;
use console::terminal::{output, time};
use metadata::Change;
use proto::hlc::Timestamp;
use server::ServerError;
use server::backup::stopped::{DataDirs, Findings, SalvageError, is_data_dir};
use server::backup::{Options, RestoreSource, Restored, Selection};
use std::collections::BTreeMap;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

pub(crate) fn restore(arguments: &Restore) -> Result<Exit, Failure> {
    let Restore { locations, data, shards, replicas, .. } = arguments;
    let selection = Selection {
        slots: arguments.slots.clone(),
        without_prefixes: arguments.without_prefix.iter().map(|prefix| prefix.as_bytes().to_vec()).collect(),
        without_databases: arguments.without_db.clone(),
    };
    let options = &Options { shards: *shards, replicas: *replicas, selection };
    let mut progress = Progress::new(false);
    let (restored, origin) = match (&locations[..], locations.iter().find(|path| !is_data_dir(path))) {
        (_, None) => of_data_dirs(arguments, options, &mut progress)?,
        ([location], _) => of_location(location, arguments, options, &mut progress)?,
        (_, Some(other)) => {
            return Err(Failure::bad_input(format!(
                "{} is not the data directory of a node, and only those can be combined",
                other.display()
            )));
        }
    };
    report_size(&restored, &options.selection, &mut progress);
    report(&restored, &origin, data, &mut progress)
}

/// Reports what was left out, and whether the rest fits within the limit that the node will have.
fn report_size(restored: &Restored, selection: &Selection, progress: &mut Progress) {
    let needed = size(restored.data_bytes);
    if !selection.is_everything() {
        let left_out = keys(restored.left_out_keys);
        progress
            .eprint(format_args!("left out {left_out}; the restored data needs about {needed} of memory"));
    }
    if restored.left_out_keys == 0 && !selection.without_prefixes.is_empty() {
        progress
            .eprint(format_args!("warning: no key begins with a --without-prefix, which is not a pattern"));
    }
    if !restored.manifest.settings.contains_key(proto::peer::eviction::MAXMEMORY)
        && let Some(limit_bytes) = server::automatic_memory_limit_bytes()
        && restored.data_bytes >= limit_bytes
    {
        progress.eprint(format_args!(
            "warning: the data needs about {needed}, but the default memory limit on this machine is {}, so the node would reject writes that add data; start it with a higher --memory-limit if it has the memory, or restore less with --without-prefix, --without-db or --slots",
            size(limit_bytes)
        ));
    }
}

/// What `start --restore-from` restores: the state that `restore` would choose without options.
pub(crate) fn newest_source(location: &Path) -> Result<RestoreSource, ServerError> {
    let find = || {
        let sources = Sources::find(store::open(location)?, Wanted::Latest, None)?;
        if sources.clusters().next().is_none() && sources.backups().next().is_none() {
            let place = sources.store().place("");
            return Err(Failure::bad_input(format!(
                "{place} has no backup and no archive; specify a location that `quartet backup` has written to"
            )));
        }
        let choice = Choice::latest(&sources, now())?;
        let mut progress = Progress::new(false);
        for remark in choice.remarks(false) {
            progress.eprint(format_args!("{remark}"));
        }
        choice.load(&mut progress, Loaded::into_source)
    };
    find().map_err(|failure: Failure| {
        ServerError::new(format!("--restore-from: {}", failure.message.unwrap_or_default()))
    })
}

fn now() -> Timestamp {
    Timestamp::from_wall_ms(jiff::Timestamp::now().as_millisecond().try_into().unwrap_or(0))
}

fn of_location(
    location: &Path,
    arguments: &Restore,
    options: &Options,
    progress: &mut Progress,
) -> Result<(Restored, String), Failure> {
    let Restore { data, time, cluster, .. } = arguments;
    let store = store::open(location)?;
    let converted = match time {
        Some(time) if time.is_by_clock => super::sources::cluster_time(&store, cluster.as_deref(), time.at)?,
        _ => None,
    };
    if let Some(at) = converted {
        progress.eprint(format_args!(
            "note: the cluster's time was ahead of the clocks then; using its time {}",
            time::exact(at)
        ));
    }
    let time = converted.or(time.map(|time| time.at));
    let sources = Sources::find(store, time.map_or(Wanted::Latest, Wanted::At), cluster.as_deref())?;
    let choice = time.map_or_else(|| Choice::latest(&sources, now()), |at| Choice::at(&sources, at))?;
    let restored = choice.load(progress, |mut loaded, progress| {
        Ok((loaded.restore(data, options, progress)?, loaded.origin))
    })?;
    for remark in choice.remarks(time.is_some() && converted.is_none()) {
        progress.eprint(format_args!("{remark}"));
    }
    Ok(restored)
}

fn of_data_dirs(
    arguments: &Restore,
    options: &Options,
    progress: &mut Progress,
) -> Result<(Restored, String), Failure> {
    let Restore { locations, data, time, accept_partial, .. } = arguments;
    let time = time.map(|time| time.at);
    let is_inside = |old: &Path| {
        let [old, new] = [old, data].map(|path| path.ancestors().find_map(|it| it.canonicalize().ok()));
        old.zip(new).is_some_and(|(old, new)| new.starts_with(old))
    };
    if locations.iter().any(|old| is_inside(old)) {
        return Err(Failure::bad_input("--data must be outside the directories that are restored from"));
    }
    if time.is_some_and(|at| i128::from(at.wall_ms()) > jiff::Timestamp::now().as_millisecond().into()) {
        return Err(rejected("cannot restore a time in the future; omit --time for the latest state"));
    }
    let mut directories = DataDirs::new(locations);
    let mut skipped = Vec::new();
    let inspected =
        directories.inspect(time, &mut skipped, |shard| progress.show(format_args!("reading shard {shard}")));
    let inspected = inspected.map_err(rejected)?.map_err(|error| match error {
        SalvageError::SeveralClusters => Failure::bad_input("the directories belong to different clusters"),
        SalvageError::TooEarly(earliest) => rejected(format!(
            "the directories have no state that is as old as the one to restore; their earliest time is {}. Use other nodes' directories, a backup or an archive",
            time::exact(earliest)
        )),
    })?;
    for warning in [skipped, warnings(inspected.findings())].concat() {
        progress.eprint(format_args!("warning: {warning}"));
    }
    if !inspected.findings().is_complete() && !accept_partial {
        return Err(rejected(
            "the data may be incomplete, so nothing was restored; add the directories of other nodes, or accept that with --accept-partial",
        ));
    }
    let each = |shard| progress.show(format_args!("restoring shard {shard}"));
    let restored = inspected.restore(data, options, each).map_err(rejected)?;
    let names: Vec<String> = locations.iter().map(|path| path.display().to_string()).collect();
    Ok((restored, format!("{}, the data", names.join(", "))))
}

/// What may be missing.
fn warnings(findings: &Findings) -> Vec<String> {
    let mut by_reason: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (shard, why) in &findings.missing_shards {
        by_reason.entry(why).or_default().push(shard.to_string());
    }
    let shards = by_reason
        .iter()
        .map(|(why, shards)| format!("the keys of these shards are missing: {}; {why}", shards.join(", ")));
    let end = time::exact(findings.at);
    let entry = findings.bad_entry.map(|(shard, bad)| {
        let what = if bad.has_panicked { "applied" } else { "decoded" };
        format!("an entry of shard {shard} cannot be {what}, so all writes after {end} are missing")
    });
    let transaction = findings
        .ends_before_transaction
        .then(|| format!("a shard lacks its part of a transaction, so all writes after {end} are missing"));
    let commits =
        findings.certain_until.map(|at| format!("other nodes may have commits after {}", time::utc(at)));
    let unresolved = match findings.unresolved {
        Some(0) => None,
        Some(count) => Some(format!(
            "unresolved writes are missing: at least {}",
            counted(count, "causal or eventual write")
        )),
        None => Some("unresolved causal or eventual writes may be missing".to_owned()),
    };
    shards.chain(entry).chain(transaction).chain(commits).chain(unresolved).collect()
}

fn report(restored: &Restored, origin: &str, data: &Path, progress: &mut Progress) -> Result<Exit, Failure> {
    let Restored { manifest, keys: count, expired_keys, .. } = restored;
    progress.eprint(format_args!("{} as of {}", keys(*count), time::utc(Timestamp(manifest.at))));
    if *expired_keys > 0 {
        progress.eprint(format_args!(
            "{expired_keys} of them have expired since then, and disappear when the node starts"
        ));
    }
    let settings: String = manifest
        .settings
        .iter()
        .map(|(name, value)| format!(", {name}={}", settings::shown(name, value)))
        .collect();
    progress.eprint(format_args!(
        "restored from {origin} of cluster {}; settings: replicas={}{settings}",
        manifest.cluster, manifest.replicas
    ));
    if let Change::Setting { name, value } = metadata::moves::pause(true)
        && manifest.settings.get(&name) == Some(&value)
    {
        progress.eprint(format_args!(
            "warning: replica moves are paused, so nodes that join get no data until you run `quartet plan --resume`"
        ));
    }
    if manifest.settings.contains_key(metadata::settings::ARCHIVE) {
        progress.eprint(format_args!(
            "the new cluster expects an archiver; within an hour, start `quartet backup --follow` for it, or run `quartet settings --archive off`"
        ));
    }
    if !manifest.users.contains_key(proto::acl::DEFAULT_USER) {
        progress.eprint(format_args!(
            "{}the new cluster has no password for the user `default`; add --requirepass-file, or its nodes serve only their own machine",
            if manifest.users.is_empty() { "" } else { "warning: " }
        ));
    }
    output::print(format_args!("quartet start --data {}", data.display()))?;
    output::eprint(format_args!(
        "this command starts the new cluster; add nodes with --join and empty data directories"
    ));
    Ok(Exit::Done)
}
