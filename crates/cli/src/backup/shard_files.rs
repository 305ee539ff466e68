//! The files of a stored backup or base. A reader takes them in their order, so the next ones are
//! downloaded while it decodes one.

use super::fault::Fault;
use super::prefetch::{self, Prefetch};
use super::store::{Fetched, Store};
use server::ServerError;
use server::backup::{Files, Manifest, ShardFile};
use std::path::PathBuf;
use std::sync::Arc;

type Downloads = Prefetch<Result<Option<Fetched>, Fault>>;

pub(super) struct ShardFiles {
    store: Arc<dyn Store>,
    dir: String,
    manifest: Manifest,
    /// The downloads, and the shard of the next one.
    ahead: Option<(Downloads, u32)>,
    /// The most recently requested file.
    current: Option<Fetched>,
}

impl ShardFiles {
    pub(super) fn new(store: &Arc<dyn Store>, dir: &str, manifest: &Manifest) -> ShardFiles {
        ShardFiles {
            store: store.clone(),
            dir: dir.to_owned(),
            manifest: manifest.clone(),
            ahead: None,
            current: None,
        }
    }

    fn download_from(&self, shard: u32) -> Downloads {
        let store = self.store.clone();
        let dir = self.dir.clone();
        let files = self.manifest.shards.iter().skip(shard as usize).cloned().collect();
        // One more byte shows a file that is too long.
        let fetch = move |file: ShardFile| {
            store.fetch(&format!("{dir}{}", file.name()), file.bytes.saturating_add(1))
        };
        Prefetch::new(files, prefetch::SHARDS, fetch)
    }
}

impl Files for ShardFiles {
    fn manifest(&mut self) -> Result<Manifest, ServerError> {
        Ok(self.manifest.clone())
    }

    fn dir_with(&mut self, file: &ShardFile) -> Result<PathBuf, ServerError> {
        self.current = None;
        let begun = self.ahead.take().filter(|(_, next)| *next == file.shard);
        let mut downloads = begun.map_or_else(|| self.download_from(file.shard), |(downloads, _)| downloads);
        let why = match downloads.next() {
            Some(Ok(Some(fetched))) => {
                self.ahead = Some((downloads, file.shard + 1));
                return Ok(self.current.insert(fetched).path.with_file_name(""));
            }
            Some(Err(fault)) => fault.why,
            Some(Ok(None)) | None => "it is missing; use another backup".to_owned(),
        };
        Err(ServerError::new(format!("{}: {why}", self.place(file))))
    }

    fn place(&self, file: &ShardFile) -> String {
        self.store.place(&format!("{}{}", self.dir, file.name()))
    }
}
