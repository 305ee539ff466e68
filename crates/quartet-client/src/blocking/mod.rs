//! The blocking client, on the sockets and the clock of the standard library.
//!
//! A [`Client`] is a handle. Use one for each thread: clones share connections and everything that
//! the client has learned. Each operation under way uses one connection; the client keeps some idle
//! ones for each node. It has no thread of its own.
//!
//! ```no_run
//! use quartet_client::blocking::Client;
//! use quartet_client::{Options, SetOptions};
//! use std::time::Duration;
//!
//! # fn main() -> Result<(), quartet_client::Error> {
//! let client = Client::connect(&["127.0.0.1:7001"], Options::default())?;
//! client.set("greeting", "hello", &SetOptions::new().ttl(Duration::from_secs(60)))?;
//! assert!(client.cas("greeting", Some(b"hello"), "bonjour")?);
//! assert_eq!(client.incr("visits", 1)?, 1);
//! # Ok(())
//! # }
//! ```
//!
//! [`core`](crate::core) makes the decisions; this module is its driver.

mod connection;
mod pinned_session;

pub use crate::core::PinnedAnswer;
pub use connection::Connection;
pub use pinned_session::{PinnedSession, Place};

use crate::answer::{Answer, Ttl};
use crate::core::{Attempt, Call, Command, Core, Failed, Step};
use crate::error::Error;
use crate::operations as ask;
use crate::options::{Options, SetOptions};
use crate::session::Session;
use crate::terms::Habits;
use bytes::Bytes;
use proto::level::Ladder;
use proto::reply::Reply;
use proto::time::Mono;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Idle connections that the client keeps for each node.
const IDLE_CONNECTIONS: usize = 32;

/// A handle to a cluster.
///
/// Clones are cheap and share everything: connections, the map of leaders, and the session. `at`,
/// `max_staleness`, `acks`, `with_deadline`, `in_session` and `in_database` make a clone that
/// differs in this one point.
#[derive(Clone, Debug)]
pub struct Client {
    shared: Arc<Shared>,
    habits: Habits,
    database: u8,
}

/// The address of a node, and the database that a connection to it has selected.
type Endpoint = (Arc<str>, u8);

#[derive(Debug)]
struct Shared {
    core: Mutex<Core>,
    idle: Mutex<HashMap<Endpoint, Vec<Connection>>>,
    options: Options,
    birth: Instant,
}

impl Client {
    /// A client of the cluster that these nodes belong to. The address of one node is enough:
    /// `HOST:PORT`, for the Redis protocol.
    ///
    /// The client sends a `PING`, so that a wrong address or password shows at once.
    ///
    /// # Errors
    /// `Invalid` if an address or the password is wrong, `Unreachable` if no node answers by the
    /// deadline.
    pub fn connect<A: AsRef<str>>(addresses: &[A], options: Options) -> Result<Client, Error> {
        let client = Client::new(addresses, options)?;
        client.execute(&["PING"])?;
        Ok(client)
    }

    /// Like [`Client::connect`], but connects only with the first operation.
    ///
    /// # Errors
    /// `Invalid` if there is no address, or one is not `HOST:PORT`.
    pub fn new<A: AsRef<str>>(addresses: &[A], options: Options) -> Result<Client, Error> {
        let addresses: Vec<String> = addresses.iter().map(|address| address.as_ref().to_owned()).collect();
        let core = Mutex::new(Core::new(&addresses, crate::name::random_name()?)?);
        let habits = Habits::new(options.deadline);
        let shared = Shared { core, idle: Mutex::new(HashMap::new()), options, birth: Instant::now() };
        Ok(Client { shared: Arc::new(shared), habits, database: 0 })
    }

    /// Makes this client and its clones use only the addresses that it knows now, and none that
    /// nodes advertise. Every node forwards requests, so one address is enough. Use this behind a
    /// tunnel or a port-forward.
    pub fn restrict_to_known_addresses(&self) {
        locked(&self.shared.core).routing().restrict();
    }

    /// The same client with another deadline for each operation.
    pub fn with_deadline(&self, deadline: Duration) -> Client {
        self.with(|habits| habits.deadline = deadline)
    }

    /// The same client with operations at this [`Level`](crate::Level), or at a ladder of levels
    /// that the node tries one after the other.
    ///
    /// ```
    /// use quartet_client::Ladder;
    ///
    /// # fn main() -> Result<(), quartet_client::BadLadder> {
    /// // The newest value if it can be had within 50 ms, else a replica's.
    /// let ladder: Ladder = "linearizable;50ms, sequential".parse()?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// Commands without a key ([`Client::scan`], `DBSIZE`) stay at the level of the node's port,
    /// which is linearizable unless the node was started with another one.
    pub fn at(&self, ladder: impl Into<Ladder>) -> Client {
        self.with(|habits| habits.ladder = ladder.into())
    }

    /// The same client with reads from a state that is at most this old (1 ms to 10 minutes). A
    /// read that cannot prove it ends as [`Behind`](crate::ErrorKind::Behind).
    ///
    /// Writes and linearizable reads do not change: a linearizable read is never old.
    pub fn max_staleness(&self, most: Duration) -> Client {
        self.with(|habits| habits.max_staleness = Some(most))
    }

    /// The same client with tentative writes that are durable on this many nodes before they are
    /// answered: 1 to 7, and 1 unless set.
    ///
    /// Tentative writes are those at `causal` and `eventual`. Stronger ones are on a majority in
    /// any case.
    #[must_use]
    pub fn acks(&self, nodes: u8) -> Client {
        self.with(|habits| habits.acks = Some(nodes))
    }

    /// The same client with operations of this session. Without it a client and its clones are one
    /// session by themselves.
    pub fn in_session(&self, session: &Session) -> Client {
        self.with(|habits| (habits.session, habits.has_own_session) = (session.clone(), false))
    }

    /// The same client with operations in this database, 0 to 15. With a higher number every
    /// operation fails as [`Invalid`](crate::ErrorKind::Invalid).
    #[must_use]
    pub fn in_database(&self, database: u8) -> Client {
        Client { database, ..self.clone() }
    }

    /// The session that the operations of this handle belong to.
    pub fn session(&self) -> &Session {
        &self.habits.session
    }

    fn with(&self, change: impl FnOnce(&mut Habits)) -> Client {
        let mut client = self.clone();
        change(&mut client.habits);
        client
    }

    /// All addresses that the client uses: those that it was given, and those of the nodes that
    /// lead.
    pub fn addresses(&self) -> Vec<String> {
        locked(&self.shared.core).routing().addresses().map(|address| address.to_string()).collect()
    }

    /// The value of a key, or `None` if the key is absent.
    ///
    /// # Errors
    /// `Refused` if the key holds no string, or any other [`ErrorKind`](crate::ErrorKind).
    pub fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<Bytes>, Error> {
        self.run(ask::get(key.as_ref())?)?.value()
    }

    /// Writes a value. `Ok(false)`: the condition of the options did not hold, and nothing changed.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind). After `Unknown` the value may have been written.
    pub fn set(
        &self,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
        options: &SetOptions,
    ) -> Result<bool, Error> {
        self.run(ask::set(key.as_ref(), value.as_ref(), options)?)?.took_effect()
    }

    /// Compare and set: writes `new` if the key holds exactly `expected` (`None`: if the key is
    /// absent). `Ok(false)`: it does not, and nothing changed.
    ///
    /// # Errors
    /// `Refused` if a value is expected and the key holds no string, or any other
    /// [`ErrorKind`](crate::ErrorKind).
    pub fn cas(
        &self,
        key: impl AsRef<[u8]>,
        expected: Option<&[u8]>,
        new: impl AsRef<[u8]>,
    ) -> Result<bool, Error> {
        self.run(ask::cas(key.as_ref(), expected, new.as_ref())?)?.took_effect()
    }

    /// Deletes a key. `Ok(false)`: the key was absent.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind).
    pub fn del(&self, key: impl AsRef<[u8]>) -> Result<bool, Error> {
        self.run(ask::del(key.as_ref())?)?.truth()
    }

    /// Adds `by` to the number that the key holds, or to 0 if the key is absent. Returns the new
    /// number.
    ///
    /// # Errors
    /// `Refused` if the value is no 64-bit integer or would leave its range, or any other
    /// [`ErrorKind`](crate::ErrorKind).
    pub fn incr(&self, key: impl AsRef<[u8]>, by: i64) -> Result<i64, Error> {
        self.run(ask::incr(key.as_ref(), by)?)?.integer()
    }

    /// Appends to a value, or to an empty one if the key is absent. Returns the new length in
    /// bytes.
    ///
    /// # Errors
    /// `Refused` if the key holds no string or the value would grow too long, or any other
    /// [`ErrorKind`](crate::ErrorKind).
    pub fn append(&self, key: impl AsRef<[u8]>, suffix: impl AsRef<[u8]>) -> Result<i64, Error> {
        self.run(ask::append(key.as_ref(), suffix.as_ref())?)?.integer()
    }

    /// Whether the key is there.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind).
    pub fn exists(&self, key: impl AsRef<[u8]>) -> Result<bool, Error> {
        self.run(ask::exists(key.as_ref())?)?.truth()
    }

    /// Has the key deleted after `ttl`: whole milliseconds, at least one. `Ok(false)`: the key is
    /// absent.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind).
    pub fn expire(&self, key: impl AsRef<[u8]>, ttl: Duration) -> Result<bool, Error> {
        self.run(ask::expire(key.as_ref(), ttl)?)?.truth()
    }

    /// How long the key has to live.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind).
    pub fn ttl(&self, key: impl AsRef<[u8]>) -> Result<Ttl, Error> {
        self.run(ask::ttl(key.as_ref())?)?.ttl()
    }

    /// The values of many keys, in the order of the keys. Each is read at the client's level. Each
    /// shard is read at a moment of its own, so the values together are no snapshot.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind).
    pub fn mget<K: AsRef<[u8]>>(&self, keys: &[K]) -> Result<Vec<Option<Bytes>>, Error> {
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        self.run(ask::mget(keys)?)?.values()
    }

    /// Writes many keys, one hash slot after the other. The pairs of one slot are written at once;
    /// keys with the same `{tag}` are in one slot.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind). It is about the slot that failed: those before it have
    /// been written, those behind it have not.
    pub fn mset<K: AsRef<[u8]>, V: AsRef<[u8]>>(&self, pairs: &[(K, V)]) -> Result<(), Error> {
        ask::mset(pairs)?.into_iter().try_for_each(|command| self.run(command)?.took_effect().map(drop))
    }

    /// One step through all keys. Returns the next cursor and some keys; the cursor 0 means that
    /// the scan is over. Begin with cursor 0. `count` is about how many keys the nodes look at.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind).
    pub fn scan(
        &self,
        cursor: u64,
        pattern: Option<&[u8]>,
        count: usize,
    ) -> Result<(u64, Vec<Bytes>), Error> {
        self.run(ask::scan(cursor, pattern, count)?)?.page()
    }

    /// Any command, in the words of the Redis protocol.
    ///
    /// The client numbers a write to one slot, as it does for the operations above. It sends any
    /// other write again only while it is certain that nothing was applied. Commands about one
    /// connection, such as `AUTH` or `WAIT`, are `Invalid`: this client has many connections.
    ///
    /// # Errors
    /// The command's own error as `Refused` or `Invalid`, or any other
    /// [`ErrorKind`](crate::ErrorKind).
    pub fn execute<W: AsRef<[u8]>>(&self, words: &[W]) -> Result<Reply, Error> {
        self.ask(words).map(|answer| answer.reply)
    }

    /// Like [`Client::execute`], and returns what was achieved besides the reply: the level, the
    /// version of the value, the time that the answer stands for.
    ///
    /// # Errors
    /// As [`Client::execute`].
    pub fn ask<W: AsRef<[u8]>>(&self, words: &[W]) -> Result<Answer, Error> {
        let words = words.iter().map(|word| Bytes::copy_from_slice(word.as_ref())).collect();
        self.run(Command::from_words(words)?)
    }

    /// Makes a command of [`operations`](crate::operations), and returns what was achieved besides
    /// the reply.
    ///
    /// # Errors
    /// As [`Client::execute`].
    pub fn perform(&self, command: Command) -> Result<Answer, Error> {
        self.run(command)
    }

    fn run(&self, command: Command) -> Result<Answer, Error> {
        let shared = &*self.shared;
        let (terms, deadline) = (self.habits.terms(), self.habits.deadline);
        let after = terms.after.clone();
        let call = locked(&shared.core).begin(shared.now(), command, terms, deadline, shared.options.attempt);
        let mut running = Running { shared, call };
        loop {
            let step = running.call.next(shared.now(), locked(&shared.core).routing());
            match step {
                Step::Done(result) => {
                    self.habits.ended(&result, running.call.token(), after.as_deref());
                    return result;
                }
                Step::Wait(until) => std::thread::sleep(until - shared.now()),
                Step::Attempt(attempt) => {
                    let outcome = shared.attempt(&attempt, self.database);
                    let mut core = locked(&shared.core);
                    match outcome {
                        Ok(replies) => running.call.answered(shared.now(), core.routing(), replies),
                        Err((how, what)) => running.call.failed(shared.now(), core.routing(), how, &what),
                    }
                }
            }
        }
    }
}

/// A call that gives its number back when it ends, also if its thread panics.
struct Running<'a> {
    shared: &'a Shared,
    call: Call,
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        locked(&self.shared.core).finish(&mut self.call);
    }
}

impl Shared {
    fn now(&self) -> Mono {
        Mono(0) + self.birth.elapsed()
    }

    fn attempt(&self, attempt: &Attempt, database: u8) -> Result<Vec<Reply>, (Failed, String)> {
        let until = self.birth + (attempt.until - Mono(0));
        let endpoint = (attempt.to.clone(), database);
        let mut connection = match self.idle_connection(&endpoint) {
            Some(connection) => connection,
            None => Connection::open_until(&attempt.to, self.options.password.as_deref(), until)?
                .select(database, until)?,
        };
        match connection.exchange(&attempt.commands, until) {
            Ok(replies) => {
                let mut idle = locked(&self.idle);
                let idle = idle.entry(endpoint).or_default();
                if idle.len() < IDLE_CONNECTIONS {
                    idle.push(connection);
                }
                Ok(replies)
            }
            Err(failed) => {
                // The other idle connections to this node are likely to be broken too.
                locked(&self.idle).retain(|(address, _), _| *address != attempt.to);
                Err(failed)
            }
        }
    }

    /// An idle connection that the node has not closed.
    fn idle_connection(&self, endpoint: &Endpoint) -> Option<Connection> {
        let mut idle = locked(&self.idle);
        let idle = idle.get_mut(endpoint)?;
        while let Some(connection) = idle.pop() {
            if connection.is_quiet() {
                return Some(connection);
            }
        }
        None
    }
}

/// No code stops halfway under these locks, so the data is whole even after a panic in another
/// thread.
fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
