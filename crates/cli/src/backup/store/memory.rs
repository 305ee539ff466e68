//! A location in memory, for tests. It can fail, and be full.

use super::{Entry, Fetched, Store};
use crate::backup::fault::{Fault, Kind};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Mutex, MutexGuard};

#[derive(Default)]
pub(in crate::backup) struct State {
    pub(in crate::backup) files: BTreeMap<String, Vec<u8>>,
    /// How all requests fail, how writes do, and how listings do.
    pub(in crate::backup) fault: Option<Kind>,
    pub(in crate::backup) write_fault: Option<Kind>,
    pub(in crate::backup) list_fault: Option<Kind>,
    pub(in crate::backup) capacity_bytes: Option<usize>,
    /// A file that cannot be removed.
    pub(in crate::backup) locked: Option<String>,
}

impl State {
    pub(in crate::backup) fn bytes(&self) -> usize {
        self.files.values().map(Vec::len).sum()
    }
}

#[derive(Default)]
pub(in crate::backup) struct MemoryStore(Mutex<State>);

impl MemoryStore {
    pub(in crate::backup) fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }

    fn request(&self, own_fault: fn(&State) -> Option<Kind>) -> Result<MutexGuard<'_, State>, Fault> {
        let state = self.state();
        state
            .fault
            .or(own_fault(&state))
            .map_or(Ok(state), |kind| Err(Fault::new(kind, format!("{kind:?} of the store"))))
    }
}

impl Store for MemoryStore {
    fn place(&self, name: &str) -> String {
        name.to_owned()
    }

    fn entries(&self, dir: &str) -> Result<Vec<Entry>, Fault> {
        let state = self.request(|state| state.list_fault)?;
        let mut entries = Vec::new();
        let mut from = dir.to_owned();
        while let Some(rest) = state.files.range(from..).next().and_then(|(name, _)| name.strip_prefix(dir)) {
            let child = rest.split_once('/').map_or(rest, |(child, _)| child);
            // The zero is the character after the slash.
            from = format!("{dir}{child}{}", if child == rest { '\0' } else { '0' });
            let bytes = state.files.get(&format!("{dir}{child}")).map(|content| content.len() as u64);
            entries.push(Entry { name: child.to_owned(), bytes });
        }
        Ok(entries)
    }

    fn read(&self, name: &str) -> Result<Option<Vec<u8>>, Fault> {
        Ok(self.request(|_| None)?.files.get(name).cloned())
    }

    fn fetch(&self, name: &str, _: u64) -> Result<Option<Fetched>, Fault> {
        let fetched = Fetched::staged(name)?;
        Ok(self.read(name)?.map(|content| std::fs::write(&fetched.path, content).unwrap()).map(|()| fetched))
    }

    fn put(&self, name: &str, content: &[u8]) -> Result<(), Fault> {
        let mut state = self.request(|state| state.write_fault)?;
        if state.capacity_bytes.is_some_and(|capacity| state.bytes() + content.len() > capacity) {
            return Err(Fault::new(Kind::Outage, "the store is full"));
        }
        state.files.insert(name.to_owned(), content.to_vec());
        Ok(())
    }

    fn put_file(&self, name: &str, from: &Path) -> Result<(), Fault> {
        self.put(name, &std::fs::read(from).unwrap())
    }

    fn copy(&self, from: &str, to: &str) -> Result<(), Fault> {
        let content =
            self.read(from)?.ok_or_else(|| Fault::new(Kind::Rejection, format!("{from} is missing")))?;
        self.put(to, &content)
    }

    fn remove_dir(&self, dir: &str) -> Result<(), Fault> {
        self.request(|state| state.write_fault)?.files.retain(|name, _| !name.starts_with(dir));
        Ok(())
    }

    fn remove(&self, name: &str) -> Result<(), Fault> {
        let mut state = self.request(|state| state.write_fault)?;
        if state.locked.as_deref() == Some(name) {
            return Err(Fault::new(Kind::Rejection, format!("{name} is locked")));
        }
        state.files.remove(name);
        Ok(())
    }
}
