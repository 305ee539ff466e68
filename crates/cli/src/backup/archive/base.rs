//! Copies the current state of all shards from the nodes, as the base of a chain.

use super::calls::{status_fault, view_of};
use super::cluster::BaseTarget;
use crate::backup::fault::{Fault, Kind};
use crate::backup::{RateLimiter, links, source_failure, staging};
use console::connect::access::Access;
use console::terminal::output;
use proto::status::Status;
use server::backup::Manifest;
use server::backup::source::{Place, Source, SourceError};
use std::time::{Duration, Instant};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// A base that is to be copied.
pub(super) struct BaseJob {
    pub(super) access: Access,
    /// The members that the archiver reads from. They serve while the nodes in `--at` are down.
    pub(super) known: Status,
    /// The chain has the entries of each shard after this index.
    pub(super) indexes: Vec<u64>,
    pub(super) rate: Option<u64>,
}

/// A node also rejects a base while it serves too many backups, and `TMPDIR` may be full or have
/// been cleaned. The next attempt finds out if it is missing.
fn outage(error: SourceError) -> Fault {
    Fault::of(Kind::Outage, source_failure(error))
}

impl BaseJob {
    /// Decodes and stores one shard after the other, and the manifest last.
    pub(super) fn run(self, target: &BaseTarget) -> Result<Manifest, Fault> {
        let staging = staging()?;
        let view = match view_of(&self.access, &self.known.cluster) {
            Err(fault) if fault.kind == Kind::Outage => self.known,
            view => view?,
        };
        let links = links(&self.access, &view).map_err(status_fault)?;
        let mut source = Source::begin_base(view.cluster, links, self.indexes).map_err(outage)?;
        let mut limiter = RateLimiter::new(self.rate);
        let mut files = Vec::new();
        let mut shown = Instant::now();
        let shards = source.shards();
        for shard in &shards {
            let fetched = source.fetch(shard.shard, Place::Named(staging.path()), |bytes| {
                limiter.sent(bytes);
                if shown.elapsed() >= PROGRESS_INTERVAL {
                    let done = files.len();
                    let count = shards.len();
                    let mib = limiter.bytes >> 20;
                    output::eprint(format_args!("copying a base: {done} of {count} shards, {mib} MiB"));
                    shown = Instant::now();
                }
            });
            let (file, _) = fetched.map_err(outage)?;
            let path = staging.path().join(file.name());
            target.put_file(&file.name(), &path)?;
            let _removed_with_the_directory = std::fs::remove_file(&path);
            files.push(file);
        }
        target.complete(source.base_manifest(files))
    }
}
