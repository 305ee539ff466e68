//! Keeps a restore from choosing a cluster that has lost its volumes and started empty.
//!
//! Such a cluster has far fewer keys than its predecessor. It may start empty several times, so a
//! predecessor that itself looks empty does not count.

use super::choice::Loaded;
use super::sources::{Newest, Source, Sources};
use console::terminal::exit::Failure;
use console::terminal::progress::{Progress, keys};
use console::terminal::time;
use proto::hlc::Timestamp;

/// A cluster looks empty if its predecessor has more than this many times its keys.
const MAX_SHRINKAGE: u64 = 10;
/// Before the direct predecessor, a base of this size stands for its chain. A restore would
/// otherwise download every large cluster that the location has had.
const LARGE_BASE_BYTES: u64 = 64 * 1024 * 1024;

/// The last earlier cluster that does not look empty.
pub(super) struct Predecessor<'a> {
    cluster: &'a str,
    at: Timestamp,
    keys: u64,
}

impl<'a> Predecessor<'a> {
    /// `earlier` has the last intact state of each other cluster, newest first. Damage in one must
    /// not prevent the restore of another.
    pub(super) fn find(
        sources: &Sources,
        earlier: &[Newest<'a>],
        progress: &mut Progress,
    ) -> Option<Predecessor<'a>> {
        let mut found: Option<Predecessor<'a>> = None;
        for (position, newest) in earlier.iter().enumerate().rev() {
            match Predecessor::count(sources, *newest, position == 0, progress) {
                Ok(next) if found.as_ref().is_some_and(|before| next.keys < before.enough_keys()) => {}
                Ok(next) => found = Some(next),
                Err(failure) => progress.eprint(format_args!(
                    "warning: cannot compare the keys with those of cluster {}: {}",
                    newest.cluster,
                    failure.message.unwrap_or_default()
                )),
            }
        }
        found
    }

    fn count(
        sources: &Sources,
        Newest { cluster, at, source }: Newest<'a>,
        is_direct: bool,
        progress: &mut Progress,
    ) -> Result<Predecessor<'a>, Failure> {
        let mut loaded = match source {
            Source::Backup(backup) => Loaded::of_backup(sources, backup)?,
            Source::Chain(chain) => match chain.base() {
                Some(base)
                    if !is_direct
                        && base.shards.iter().map(|file| file.bytes).sum::<u64>() >= LARGE_BASE_BYTES =>
                {
                    let keys = base.shards.iter().map(|file| file.keys).sum();
                    return Ok(Predecessor { cluster, at: Timestamp(base.at), keys });
                }
                _ => Loaded::of_chain(sources, chain, at, progress)?,
            },
        };
        Ok(Predecessor { cluster, at, keys: loaded.count_keys(u64::MAX)? })
    }

    /// A successor with fewer keys looks empty.
    fn enough_keys(&self) -> u64 {
        self.keys.div_ceil(MAX_SHRINKAGE)
    }

    /// Fails if this state of a later cluster looks empty.
    pub(super) fn compare(&self, loaded: &mut Loaded, cluster: &str, at: Timestamp) -> Result<(), Failure> {
        let count = loaded.count_keys(self.enough_keys())?;
        if count >= self.enough_keys() {
            return Ok(());
        }
        Err(Failure::bad_input(format!(
            "nothing was restored: the newest data is that of cluster {cluster}, with {} as of {}, but cluster {} had {} as of {}; choose one with --cluster",
            keys(count),
            time::utc(at),
            self.cluster,
            keys(self.keys),
            time::utc(self.at)
        )))
    }
}
