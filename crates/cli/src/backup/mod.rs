//! `backup` and `restore`: the state of a running cluster as of one time, in a folder or a bucket,
//! and a new cluster from it.
//!
//! `source` gets the files from the nodes, a `repository` keeps them, and `server::backup` reads
//! them.

mod bucket;
mod folder;
mod repository;
mod s3;
mod source;

use crate::arguments::{Backup, Restore};
use crate::exit::{Exit, Failure};
use crate::transfer::progress::{Progress, keys};
use crate::{moment, output};
use proto::hlc::Timestamp;
use server::backup::{self, FORMAT, Manifest, ShardFile};
use source::Source;
use std::path::Path;
use std::time::{Duration, Instant};

pub(crate) fn run(arguments: &Backup) -> Result<Exit, Failure> {
    let Backup { place, verify, keep, rate, access } = arguments;
    if *verify {
        return verified(place);
    }
    let mut repository = repository::open(place)?;
    let before = repository.newest()?;
    let mut source = Source::begin(access)?;
    let name = moment::utc(source.at()).replace(" UTC", "Z").replace(' ', "T").replace(':', "-");
    let folder = repository.begin(&name)?;
    let mut pace = Pace::new(*rate);
    let mut progress = Progress::new(false);
    let (mut shards, mut unchanged, count) = (Vec::new(), 0, source.shards().len());
    for shard in source.shards() {
        let known = before.as_ref().and_then(|manifest| {
            let same = |file: &&ShardFile| file.shard == shard.shard && file.digest == shard.digest;
            manifest.shards.iter().find(same)
        });
        let file = match known {
            Some(file) if repository.reuse(file) => {
                unchanged += 1;
                file.clone()
            }
            _ => {
                let file = source.fetch(&shard, &folder, |bytes| {
                    pace.sent(bytes);
                    progress.show(format_args!(
                        "{} of {count} shards, {} MiB",
                        shards.len(),
                        pace.bytes >> 20
                    ));
                })?;
                repository.take(&file)?;
                file
            }
        };
        shards.push(file);
    }
    let manifest = Manifest {
        format: FORMAT,
        cluster: source.cluster(),
        at: source.at().0,
        replicas: source.replicas(),
        undecided: source.undecided(),
        shards,
    };
    source.end();
    let made = repository.complete(&manifest)?;
    if let Some(keep) = keep {
        repository.thin(keep.get())?;
    }
    let found: u64 = manifest.shards.iter().map(|file| file.keys).sum();
    progress.say(format_args!(
        "{} as of {}; {unchanged} of {count} shards are as in the backup before",
        keys(found),
        moment::utc(Timestamp(manifest.at))
    ));
    if manifest.undecided > 0 {
        progress.say(format_args!(
            "{} writes at causal or eventual were not resolved at that time, and are not in it",
            manifest.undecided
        ));
    }
    output::print_data(format_args!("{made}"))?;
    Ok(Exit::Done)
}

fn verified(place: &Path) -> Result<Exit, Failure> {
    let (mut files, place) = repository::find(place)?;
    let mut progress = Progress::new(false);
    let each = |file: &ShardFile| progress.show(format_args!("reads shard {}", file.shard));
    let manifest =
        backup::verify(&mut *files, each).map_err(|why| Failure::new(Exit::Refused, why.to_string()))?;
    let found: u64 = manifest.shards.iter().map(|file| file.keys).sum();
    drop(progress);
    output::print(format_args!(
        "{place} is whole: {} as of {}",
        keys(found),
        moment::utc(Timestamp(manifest.at))
    ))?;
    Ok(Exit::Done)
}

pub(crate) fn restore(arguments: &Restore) -> Result<Exit, Failure> {
    let Restore { place, data, shards } = arguments;
    let (mut files, _) = repository::find(place)?;
    let mut progress = Progress::new(false);
    let each = |shard| progress.show(format_args!("writes shard {shard}"));
    let manifest = backup::restore(&mut *files, data, *shards, each)
        .map_err(|why| Failure::new(Exit::Refused, why.to_string()))?;
    let found: u64 = manifest.shards.iter().map(|file| file.keys).sum();
    progress.say(format_args!("{} as of {}", keys(found), moment::utc(Timestamp(manifest.at))));
    output::print(format_args!("quartet start --data {}", data.display()))?;
    output::say(format_args!("starts it as a new cluster; others join it with --join and empty folders"));
    Ok(Exit::Done)
}

fn failed(path: &Path, error: &std::io::Error) -> Failure {
    Failure::new(Exit::Refused, format!("{}: {error}", path.display()))
}

/// Holds the reading back to a rate.
struct Pace {
    begun: Instant,
    bytes: u64,
    rate: Option<u64>,
}

impl Pace {
    fn new(rate: Option<u64>) -> Pace {
        Pace { begun: Instant::now(), bytes: 0, rate: rate.filter(|rate| *rate > 0) }
    }

    fn sent(&mut self, bytes: u64) {
        self.bytes += bytes;
        let due = self.rate.map(|rate| Duration::from_secs_f64(self.bytes as f64 / rate as f64));
        if let Some(early) = due.and_then(|due| due.checked_sub(self.begun.elapsed())) {
            std::thread::sleep(early);
        }
    }
}
