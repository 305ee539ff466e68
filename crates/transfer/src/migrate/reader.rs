//! Reads the keys of a server on either side, without counting as a use of them.
//!
//! Invariant: values are read with ordinary commands. The RDB parser has made the copy, so a
//! comparison that relied on it could not find its mistakes. `DUMP` adds only what no other command
//! returns, and `import::live::dumps` checks that against an ordinary reply.

use super::digest::Digest;
use super::source::{Info, require};
use super::target::Target;
use crate::import::address::Address;
use crate::import::connection::{Connection, Reopening, RequestError};
use crate::import::item::{ImportItem, Sink};
use crate::import::live::{LiveSource, Sizes, page};
use crate::parts::words;
use console::terminal::exit::Failure;
use quartet_client::{Bytes, Reply};
use std::collections::BTreeMap;
use std::time::Duration;

pub(super) struct Reader(LiveSource);

/// A scan of all databases.
pub(super) struct Scan {
    databases: Vec<u64>,
    cursor: Bytes,
}

impl Reader {
    pub(super) fn open(address: &Address, timeout: Duration) -> Result<Reader, Failure> {
        Reader::open_with(address, Reopening { others: Default::default(), setup: Vec::new() }, timeout)
    }

    /// A reader of the cluster, which moves to another node if its own fails.
    pub(super) fn of_cluster(target: &Target, timeout: Duration) -> Result<Reader, Failure> {
        let setup = vec![words(&[b"CONSISTENCY", b"linearizable"])];
        Reader::open_with(&target.address(), Reopening { others: target.other_nodes(), setup }, timeout)
    }

    fn open_with(address: &Address, mut reopening: Reopening, timeout: Duration) -> Result<Reader, Failure> {
        let mut reader = Reader(LiveSource::open(address, timeout)?);
        for command in &reopening.setup {
            require(reader.server(), &command.iter().map(|word| &word[..]).collect::<Vec<_>>())?;
        }
        // Redis has this since 7.2.
        let no_touch = words(&[b"CLIENT", b"NO-TOUCH", b"ON"]);
        reader.server().send(no_touch.clone())?;
        reopening.setup.push(no_touch);
        reader.server().set_reopening(Some(reopening));
        Ok(reader)
    }

    pub(super) fn server(&mut self) -> &mut Connection {
        self.0.connection()
    }

    pub(super) fn has_exact_expiries(&self) -> bool {
        self.0.has_expiry_times()
    }

    pub(super) fn select(&mut self, database: u64) -> Result<&mut Reader, Failure> {
        if self.server().database() != database
            && let Reply::Error(text) = self.server().select(database)?
        {
            return Err(self.server().rejection(&text));
        }
        Ok(self)
    }

    pub(super) fn scan(&mut self) -> Result<Scan, Failure> {
        Ok(Scan { databases: Info::of(self.server(), "keyspace")?.databases().collect(), cursor: "0".into() })
    }

    /// The next keys with their database, which is then selected.
    pub(super) fn next_page(&mut self, scan: &mut Scan) -> Result<Option<(u64, Vec<Bytes>)>, Failure> {
        let Some(&database) = scan.databases.last() else { return Ok(None) };
        let (cursor, keys) =
            page(require(self.select(database)?.server(), &[b"SCAN", &scan.cursor, b"COUNT", b"256"])?)?;
        scan.databases.pop_if(|_| cursor == "0");
        scan.cursor = cursor;
        Ok(Some((database, keys)))
    }

    /// Runs a command for each key, which takes the place of its word `KEY`.
    pub(super) fn each(&mut self, command: &'static str, keys: &[Bytes]) -> Result<Vec<Reply>, RequestError> {
        let of = |key: &Bytes| {
            command.split(' ').map(|word| if word == "KEY" { key.clone() } else { word.into() }).collect()
        };
        self.server().send_all(&keys.iter().map(of).collect::<Vec<_>>())
    }

    /// Reads keys of any size, in parts.
    pub(super) fn read(&mut self, keys: &[Bytes], sink: &mut Sink<'_>) -> Result<(), Failure> {
        self.0.keys(keys, Sizes::Any, sink)
    }

    /// The digests of such keys, which must differ from each other.
    pub(super) fn digests(&mut self, keys: &[Bytes]) -> Result<Vec<Digest>, Failure> {
        self.digests_of(keys, Sizes::Any)
    }

    /// The digests of keys that fit into memory together, in a few round trips.
    pub(super) fn small_digests(&mut self, keys: &[Bytes]) -> Result<Vec<Digest>, Failure> {
        self.digests_of(keys, Sizes::Small)
    }

    fn digests_of(&mut self, keys: &[Bytes], sizes: Sizes) -> Result<Vec<Digest>, Failure> {
        let mut digests: BTreeMap<Option<Bytes>, Digest> = BTreeMap::new();
        self.0.keys(keys, sizes, &mut |item| {
            let key = match &item {
                ImportItem::Part(part) => Some(part.key.clone()),
                ImportItem::Issue(issue) => issue.name.clone(),
                ImportItem::Library(_) => None,
            };
            digests.entry(key).or_default().add(item);
            Ok(())
        })?;
        Ok(keys.iter().map(|key| digests.remove(&Some(key.clone())).unwrap_or_default()).collect())
    }
}
