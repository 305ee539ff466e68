//! `cart`: a shopping cart at `causal`. It is an example of data that stays available on every side
//! of a partition and merges afterwards (`docs/guide/examples/cart.md`).
//!
//! * `entry` has the entries of a cart, and explains why they merge. `command` parses user input,
//!   and `state_file` stores the session between calls.
//!
//! A [`Cart`] is a key and a session. The key is `cart:NAME` for a set and `cart-list:NAME` for a
//! list. All requests use the session, so a cart shows its own puts on every node, and those of
//! another session once it has that session's token.
//!
//! No write waits for a quorum, so the cart works on an isolated node.

mod command;
mod entry;
mod state_file;

pub(crate) use command::run;
pub use entry::{Entry, Stamp};

use console::connect::pinned_session::random_name;
use console::connect::reply::text_of;
use proto::hlc::Timestamp;
use quartet_client::blocking::PinnedSession;
use quartet_client::{Error, ErrorKind, Level, Reply};
use std::time::SystemTime;

/// The type of value that holds a cart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// A set. A remove deletes the members that its session has seen.
    Set,
    /// A list, which only grows. A remove appends an element.
    List,
}

/// A cart, as one session sees it.
#[derive(Debug)]
pub struct Cart {
    session: PinnedSession,
    key: String,
    shape: Shape,
    writer: String,
    newest: u64,
}

impl Cart {
    /// The cart of this name, as this session sees it.
    pub fn of(name: &str, shape: Shape, session: PinnedSession) -> Cart {
        let kind = match shape {
            Shape::Set => "cart",
            Shape::List => "cart-list",
        };
        let writer = random_name()[..4].to_owned();
        Cart { session, key: format!("{kind}:{name}"), shape, writer, newest: 0 }
    }

    /// The session of the cart.
    pub fn session(&self) -> &PinnedSession {
        &self.session
    }

    /// The time of the newest stamp that the cart has made or seen.
    pub fn newest(&self) -> u64 {
        self.newest
    }

    /// Makes the next stamps later than this time.
    pub fn begin_after(&mut self, newest: u64) {
        self.newest = self.newest.max(newest);
    }

    /// Adds an item and returns its stamp.
    ///
    /// # Errors
    /// The write failed.
    pub fn put(&mut self, item: &str) -> Result<Stamp, Error> {
        let wall = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let wall = Timestamp::from_wall_ms(u64::try_from(wall.as_millis()).unwrap_or(u64::MAX));
        self.newest = wall.max(Timestamp(self.newest).next()).0;
        let entry = Entry { stamp: Stamp::new(self.newest, &self.writer), item: item.to_owned() };
        match self.shape {
            Shape::Set => self.write("SADD", &[entry.to_string()])?,
            Shape::List => self.write("RPUSH", &[entry.put_in_list()])?,
        }
        Ok(entry.stamp)
    }

    /// Removes the entries of an item that this session has seen. Returns `false` if there are
    /// none.
    ///
    /// # Errors
    /// The read or the write failed.
    pub fn remove(&mut self, item: &str) -> Result<bool, Error> {
        let mut seen = self.entries()?;
        seen.retain(|entry| entry.item == item);
        self.remove_entries(&seen)?;
        Ok(!seen.is_empty())
    }

    /// Returns each item with the stamp of its newest put, by time.
    ///
    /// # Errors
    /// The read failed.
    pub fn items(&mut self) -> Result<Vec<Entry>, Error> {
        Ok(entry::items(&self.entries()?))
    }

    /// Deletes all entries that this session has seen, on every node. In a set, unseen puts stay.
    /// In a list, an unseen put may be lost if it is older than this call. The list's key is
    /// deleted, along with its record of removals.
    ///
    /// # Errors
    /// The read or a write failed.
    pub fn finalize(&mut self) -> Result<(), Error> {
        let seen = self.entries()?;
        // A newer put of another session may supersede the DEL of a list. The entries that this
        // session has seen must still be removed in that case.
        self.remove_entries(&seen)?;
        match self.shape {
            Shape::Set => Ok(()),
            Shape::List => self.write("DEL", &[]),
        }
    }

    fn remove_entries(&mut self, entries: &[Entry]) -> Result<(), Error> {
        if entries.is_empty() {
            return Ok(());
        }
        match self.shape {
            Shape::Set => {
                let members: Vec<String> = entries.iter().map(Entry::to_string).collect();
                self.write("SREM", &members)
            }
            Shape::List => {
                let elements: Vec<String> = entries.iter().map(Entry::removed_from_list).collect();
                self.write("RPUSH", &elements)
            }
        }
    }

    fn write(&mut self, command: &str, values: &[String]) -> Result<(), Error> {
        let mut words: Vec<&[u8]> = vec![command.as_bytes(), self.key.as_bytes()];
        words.extend(values.iter().map(String::as_bytes));
        self.session.write(Level::Causal, &words).map(drop)
    }

    fn entries(&mut self) -> Result<Vec<Entry>, Error> {
        let key = self.key.as_bytes();
        let answer = match self.shape {
            Shape::Set => self.session.read(Level::Causal, &[b"SMEMBERS", key])?,
            Shape::List => self.session.read(Level::Causal, &[b"LRANGE", key, b"0", b"-1"])?,
        };
        let (Reply::Array(values) | Reply::Set(values)) = answer.reply else {
            return Err(Error::new(
                ErrorKind::Refused,
                format!("the cart's key has an unexpected value: {:?}", answer.reply),
            ));
        };
        let values: Vec<String> = values.iter().filter_map(text_of).collect();
        let entries = match self.shape {
            Shape::Set => entry::of_set(&values),
            Shape::List => entry::of_list(&values),
        };
        let seen = entries.iter().map(|entry| entry.stamp.time).max();
        self.newest = self.newest.max(answer.achieved.as_of.0).max(seen.unwrap_or_default());
        Ok(entries)
    }
}

/// Reads bytes that may be a cart, for the fuzz targets.
pub(crate) fn read_all(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let lines: Vec<String> = text.lines().map(str::to_owned).collect();
    let of_set = entry::of_set(&lines);
    let again: Vec<String> = of_set.iter().map(ToString::to_string).collect();
    assert_eq!(entry::of_set(&again), of_set);
    let items = entry::items(&entry::of_list(&lines));
    assert!(items.len() <= lines.len());
    state_file::read_all(&text);
}
