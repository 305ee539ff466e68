//! Copies the current state of all shards, as the base of a chain.

use super::store::{Store, staging};
use crate::backup::{RateLimiter, failed, links, rejected, source_failure};
use console::connect;
use console::connect::access::Access;
use console::terminal::exit::Failure;
use console::terminal::output;
use server::backup::Manifest;
use server::backup::archive::BASE_MANIFEST;
use server::backup::source::{Place, Source};
use std::path::PathBuf;
use std::sync::Weak;
use std::time::{Duration, Instant};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// A base that is to be copied.
pub(super) struct BaseJob {
    pub(super) access: Access,
    pub(super) cluster: String,
    pub(super) location: PathBuf,
    /// The directory of its chain.
    pub(super) dir: String,
    /// The chain has the entries of each shard after this index.
    pub(super) indexes: Vec<u64>,
    pub(super) rate: Option<u64>,
}

impl BaseJob {
    /// Decodes and stores one shard after the other, and the manifest last. It gives up when
    /// nothing holds `is_wanted` any more.
    pub(super) fn run(self, is_wanted: &Weak<()>) -> Result<Manifest, Failure> {
        let store = Store::open(&self.location)?;
        let staging = staging()?;
        let view = connect::status(&self.access)?;
        if view.cluster != self.cluster {
            return Err(rejected(format!("--at now leads to another cluster, {}", view.cluster)));
        }
        let put = |file: &str| {
            let path = staging.path().join(file);
            store.put(&format!("{}/{file}", self.dir), &path)?;
            std::fs::remove_file(&path).map_err(|error| failed(&path, &error))
        };
        let mut source =
            Source::begin_base(self.cluster.clone(), links(&self.access, &view)?, self.indexes.clone())
                .map_err(source_failure)?;
        let mut limiter = RateLimiter::new(self.rate);
        let mut files = Vec::new();
        let mut shown = Instant::now();
        let shards = source.shards();
        for shard in &shards {
            is_wanted.upgrade().ok_or_else(|| rejected("its chain has ended"))?;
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
            let (file, _) = fetched.map_err(source_failure)?;
            put(&file.name())?;
            files.push(file);
        }
        let manifest = source.base_manifest(files);
        let path = staging.path().join(BASE_MANIFEST);
        manifest.check().map_err(rejected)?;
        std::fs::write(&path, manifest.text()).map_err(|error| failed(&path, &error))?;
        put(BASE_MANIFEST).map(|()| manifest)
    }
}
