//! `backup` and `restore`: write a point-in-time snapshot of a running cluster to a directory or
//! bucket, and create a new cluster from it.
//!
//! * `server::backup` fetches and reads the files. A `repository` finds and removes whole backups,
//!   and a `new_backup` writes one. `archive` adds the entries between such snapshots.
//! * `sources` lists what the `store` of a location can restore. `restore` makes a `choice` among
//!   them, and compares it with its `predecessors`. `listing` describes and verifies them, and
//!   `rdb_export` converts one for Redis, and `line_export` to JSON lines.

mod archive;
mod choice;
mod fault;
mod hidden_dir;
pub(crate) mod line_export;
mod listing;
mod location;
mod new_backup;
mod predecessors;
mod prefetch;
pub(crate) mod rdb_export;
mod repository;
mod restore;
mod s3;
mod shard_files;
mod sources;
mod store;
mod stored_backup;
#[cfg(test)]
mod tests;

pub(crate) use restore::{newest_source, restore};

use crate::arguments::Backup;
use console::connect::access::Access;
use console::connect::{self, Member};
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use console::terminal::progress::{Progress, keys};
use console::terminal::time;
use fault::Fault;
use new_backup::{NewBackup, Reuse};
use proto::hlc::Timestamp;
use proto::status::Status;
use quartet_client::Reply;
use repository::Repository;
use server::backup::ShardFile;
use server::backup::member::Link;
use server::backup::source::{Place, Source, SourceError};
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// A node is unreachable after this long without a reply.
const REPLY_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) fn run(arguments: &Backup) -> Result<Exit, Failure> {
    let Backup { location, verify, keep, rate, access, follow, list, .. } = arguments;
    if *verify {
        return listing::verify(location);
    } else if *follow {
        return archive::follow(arguments);
    } else if *list {
        return listing::list(location);
    }
    let repository = Repository::open(store::open(location)?)?;
    let earlier = repository.names()?;
    let mut source = snapshot(access)?;
    let mut manifest = source.manifest();
    let name = repository::name_of(Timestamp(manifest.at));
    let at = Timestamp(manifest.at);
    if let Err(failure) = repository.remove_abandoned(at) {
        let why = failure.message.unwrap_or_default();
        output::eprint(format_args!("warning: cannot remove the files of an interrupted backup: {why}"));
    }
    let base = repository.newest_of(earlier, &manifest.cluster);
    let mut backup = repository.begin(&name)?;
    let mut limiter = RateLimiter::new(*rate);
    let mut progress = Progress::new(false);
    let mut unchanged = 0;
    let count = source.shards().len();
    for shard in source.shards() {
        let known = base.as_ref().and_then(|(name, base)| {
            let same = |file: &&ShardFile| file.shard == shard.shard && file.digest == shard.digest;
            Some((name, base.shards.iter().find(same)?))
        });
        let file = match known {
            Some((from, file)) if reused(&mut backup, from, file, &mut progress) => {
                unchanged += 1;
                file.clone()
            }
            _ => {
                let (file, _) = source
                    .fetch(shard.shard, Place::Named(backup.workspace()), |bytes| {
                        limiter.sent(bytes);
                        let done = manifest.shards.len();
                        progress.show(format_args!("{done} of {count} shards, {} MiB", limiter.bytes >> 20));
                    })
                    .map_err(source_failure)?;
                backup.take(&file)?;
                file
            }
        };
        manifest.shards.push(file);
    }
    drop(source);
    manifest.check().map_err(|why| {
        Failure::new(
            Exit::Rejected,
            format!("the backup could not be restored, so it was not completed: {why}"),
        )
    })?;
    let made = backup.complete(&manifest)?;
    report_done(access, at);
    let pruned = keep.map(|keep| repository.prune(&name, &manifest.cluster, keep.get()));
    let found: u64 = manifest.shards.iter().map(|file| file.keys).sum();
    progress.eprint(format_args!(
        "{} as of {}; {unchanged} of {count} shards unchanged since the previous backup",
        keys(found),
        time::utc(at)
    ));
    if manifest.undecided > 0 {
        progress.eprint(format_args!(
            "{} causal or eventual writes were unresolved at that time and are not included",
            manifest.undecided
        ));
    }
    output::print_data(format_args!("{made}"))?;
    match pruned {
        None | Some(Ok(0)) => {}
        Some(Ok(others)) => progress.eprint(format_args!(
            "warning: --keep did not touch backups of other clusters or with a damaged manifest ({others} found); remove them manually when you no longer need them"
        )),
        Some(Err(Failure { exit, message })) => {
            let why = message.unwrap_or_default();
            return Err(Failure::new(exit, format!("the backup is complete, but --keep cannot remove older ones: {why}")));
        }
    }
    Ok(Exit::Done)
}

/// Has all nodes that are up take a snapshot as of one time.
fn snapshot(access: &Access) -> Result<Source, Failure> {
    let view = connect::status(access)?;
    let links = links(access, &view)?;
    Source::begin(view.cluster, links).map_err(source_failure)
}

/// Two links to each node that is up.
fn links(access: &Access, view: &Status) -> Result<Vec<[Box<dyn Link>; 2]>, Failure> {
    let pairs = Member::all_up(access, view)?.into_iter().zip(Member::all_up(access, view)?);
    let boxed = |member| -> Box<dyn Link> { Box::new(MemberLink(member)) };
    Ok(pairs.map(|(one, other)| [boxed(one), boxed(other)]).collect())
}

/// A member as the source of a backup.
struct MemberLink(Member);

impl Link for MemberLink {
    fn node(&self) -> u64 {
        self.0.id
    }

    fn send(&mut self, words: &[&[u8]]) -> Result<Reply, String> {
        self.0.call(words, REPLY_TIMEOUT).map_err(|error| error.message)
    }
}

fn source_failure(error: SourceError) -> Failure {
    match error {
        SourceError::Unreachable(why) => Failure::new(Exit::Unreachable, why),
        SourceError::Rejected(why) => Failure::new(Exit::Rejected, why),
    }
}

/// Tells the nodes that a backup is stored, for their metrics. The backup is complete even if they
/// are unreachable.
fn report_done(access: &Access, at: Timestamp) {
    let members = connect::status(access).and_then(|view| Member::all_up(access, &view));
    let at = at.0.to_string();
    let words = ["QUARTET", "BACKUP", "DONE", &at].map(str::as_bytes);
    connect::in_parallel(&mut members.unwrap_or_default(), |member| {
        member.call(&words, Duration::from_secs(1)).is_ok()
    });
}

/// Reuses a file of an earlier backup if it is intact, and warns if it is damaged.
fn reused(backup: &mut NewBackup, from: &str, file: &ShardFile, progress: &mut Progress) -> bool {
    let reuse = backup.reuse(from, file);
    if let Reuse::Damaged(why) = &reuse {
        progress.eprint(format_args!(
            "warning: {from}/{} is damaged ({why}); the new backup reads shard {} from the cluster instead",
            file.name(),
            file.shard
        ));
    }
    reuse == Reuse::Done
}

/// A temporary directory that only this user can read.
fn staging() -> Result<TempDir, Fault> {
    let made = tempfile::Builder::new().permissions(Permissions::from_mode(0o700)).tempdir();
    made.map_err(|error| Fault::of_temporary_file(&error))
}

fn rejected(why: impl ToString) -> Failure {
    Failure::new(Exit::Rejected, why.to_string())
}

fn failed(path: &Path, error: &std::io::Error) -> Failure {
    Failure::new(Exit::Rejected, format!("{}: {error}", path.display()))
}

/// Limits the read rate.
struct RateLimiter {
    started: Instant,
    bytes: u64,
    rate: Option<u64>,
}

impl RateLimiter {
    fn new(rate: Option<u64>) -> RateLimiter {
        RateLimiter { started: Instant::now(), bytes: 0, rate: rate.filter(|rate| *rate > 0) }
    }

    fn sent(&mut self, bytes: u64) {
        self.bytes += bytes;
        let due = self.rate.map(|rate| Duration::from_secs_f64(self.bytes as f64 / rate as f64));
        if let Some(early) = due.and_then(|due| due.checked_sub(self.started.elapsed())) {
            std::thread::sleep(early);
        }
    }
}
