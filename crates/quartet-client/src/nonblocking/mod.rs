//! The async client, on the sockets and timers of tokio.
//!
//! A [`Client`] is a handle. Use one for each task: clones share connections and everything that
//! the client has learned. Each operation under way uses one connection; the client keeps some idle
//! ones for each node. It has no task of its own.
//!
//! ```no_run
//! use quartet_client::nonblocking::Client;
//! use quartet_client::{Options, SetOptions};
//!
//! #[tokio::main(flavor = "current_thread")]
//! async fn main() -> Result<(), quartet_client::Error> {
//!     let client = Client::connect(&["127.0.0.1:7001"], Options::default()).await?;
//!     client.set("greeting", "hello", &SetOptions::new()).await?;
//!     assert_eq!(client.get("greeting").await?.as_deref(), Some(&b"hello"[..]));
//!     Ok(())
//! }
//! ```
//!
//! If a program drops the future of an operation, the operation ends there. A write may then have
//! been applied or not.
//!
//! [`core`](crate::core) makes the decisions; this module is its driver. Not here: a runtime. The
//! program brings a tokio runtime with io and time enabled.

mod connection;

use connection::Connection;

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
/// `max_staleness`, `acks`, `with_deadline` and `in_session` make a clone that differs in this one
/// point.
#[derive(Clone, Debug)]
pub struct Client {
    shared: Arc<Shared>,
    habits: Habits,
}

#[derive(Debug)]
struct Shared {
    core: Mutex<Core>,
    idle: Mutex<HashMap<Arc<str>, Vec<Connection>>>,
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
    pub async fn connect<A: AsRef<str>>(addresses: &[A], options: Options) -> Result<Client, Error> {
        let client = Client::new(addresses, options)?;
        client.execute(&["PING"]).await?;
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
        Ok(Client { shared: Arc::new(shared), habits })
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
    pub async fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<Bytes>, Error> {
        self.run(ask::get(key.as_ref())?).await?.value()
    }

    /// Writes a value. `Ok(false)`: the condition of the options did not hold, and nothing changed.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind). After `Unknown` the value may have been written.
    pub async fn set(
        &self,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
        options: &SetOptions,
    ) -> Result<bool, Error> {
        self.run(ask::set(key.as_ref(), value.as_ref(), options)?).await?.took_effect()
    }

    /// Compare and set: writes `new` if the key holds exactly `expected` (`None`: if the key is
    /// absent). `Ok(false)`: it does not, and nothing changed.
    ///
    /// # Errors
    /// `Refused` if a value is expected and the key holds no string, or any other
    /// [`ErrorKind`](crate::ErrorKind).
    pub async fn cas(
        &self,
        key: impl AsRef<[u8]>,
        expected: Option<&[u8]>,
        new: impl AsRef<[u8]>,
    ) -> Result<bool, Error> {
        self.run(ask::cas(key.as_ref(), expected, new.as_ref())?).await?.took_effect()
    }

    /// Deletes a key. `Ok(false)`: the key was absent.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind).
    pub async fn del(&self, key: impl AsRef<[u8]>) -> Result<bool, Error> {
        self.run(ask::del(key.as_ref())?).await?.truth()
    }

    /// Adds `by` to the number that the key holds, or to 0 if the key is absent. Returns the new
    /// number.
    ///
    /// # Errors
    /// `Refused` if the value is no 64-bit integer or would leave its range, or any other
    /// [`ErrorKind`](crate::ErrorKind).
    pub async fn incr(&self, key: impl AsRef<[u8]>, by: i64) -> Result<i64, Error> {
        self.run(ask::incr(key.as_ref(), by)?).await?.integer()
    }

    /// Appends to a value, or to an empty one if the key is absent. Returns the new length in
    /// bytes.
    ///
    /// # Errors
    /// `Refused` if the key holds no string or the value would grow too long, or any other
    /// [`ErrorKind`](crate::ErrorKind).
    pub async fn append(&self, key: impl AsRef<[u8]>, suffix: impl AsRef<[u8]>) -> Result<i64, Error> {
        self.run(ask::append(key.as_ref(), suffix.as_ref())?).await?.integer()
    }

    /// Whether the key is there.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind).
    pub async fn exists(&self, key: impl AsRef<[u8]>) -> Result<bool, Error> {
        self.run(ask::exists(key.as_ref())?).await?.truth()
    }

    /// Has the key deleted after `ttl`: whole milliseconds, at least one. `Ok(false)`: the key is
    /// absent.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind).
    pub async fn expire(&self, key: impl AsRef<[u8]>, ttl: Duration) -> Result<bool, Error> {
        self.run(ask::expire(key.as_ref(), ttl)?).await?.truth()
    }

    /// How long the key has to live.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind).
    pub async fn ttl(&self, key: impl AsRef<[u8]>) -> Result<Ttl, Error> {
        self.run(ask::ttl(key.as_ref())?).await?.ttl()
    }

    /// The values of many keys, in the order of the keys. Each is read at the client's level. Each
    /// shard is read at a moment of its own, so the values together are no snapshot.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind).
    pub async fn mget<K: AsRef<[u8]>>(&self, keys: &[K]) -> Result<Vec<Option<Bytes>>, Error> {
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        self.run(ask::mget(keys)?).await?.values()
    }

    /// Writes many keys, one hash slot after the other. The pairs of one slot are written at once;
    /// keys with the same `{tag}` are in one slot.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind). It is about the slot that failed: those before it have
    /// been written, those behind it have not.
    pub async fn mset<K: AsRef<[u8]>, V: AsRef<[u8]>>(&self, pairs: &[(K, V)]) -> Result<(), Error> {
        for command in ask::mset(pairs)? {
            self.run(command).await?.took_effect()?;
        }
        Ok(())
    }

    /// One step through all keys. Returns the next cursor and some keys; the cursor 0 means that
    /// the scan is over. Begin with cursor 0. `count` is about how many keys the nodes look at.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind).
    pub async fn scan(
        &self,
        cursor: u64,
        pattern: Option<&[u8]>,
        count: usize,
    ) -> Result<(u64, Vec<Bytes>), Error> {
        self.run(ask::scan(cursor, pattern, count)?).await?.page()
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
    pub async fn execute<W: AsRef<[u8]>>(&self, words: &[W]) -> Result<Reply, Error> {
        self.ask(words).await.map(|answer| answer.reply)
    }

    /// Like [`Client::execute`], and returns what was achieved besides the reply: the level, the
    /// version of the value, the time that the answer stands for.
    ///
    /// # Errors
    /// As [`Client::execute`].
    pub async fn ask<W: AsRef<[u8]>>(&self, words: &[W]) -> Result<Answer, Error> {
        let words = words.iter().map(|word| Bytes::copy_from_slice(word.as_ref())).collect();
        self.run(Command::from_words(words)?).await
    }

    /// Makes a command of [`operations`](crate::operations), and returns what was achieved besides
    /// the reply.
    ///
    /// # Errors
    /// As [`Client::execute`].
    pub async fn perform(&self, command: Command) -> Result<Answer, Error> {
        self.run(command).await
    }

    async fn run(&self, command: Command) -> Result<Answer, Error> {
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
                Step::Wait(until) => tokio::time::sleep(until - shared.now()).await,
                Step::Attempt(attempt) => {
                    let outcome = shared.attempt(&attempt).await;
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

/// A call that gives its number back when it ends, also if its future is dropped.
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

    async fn attempt(&self, attempt: &Attempt) -> Result<Vec<Reply>, (Failed, String)> {
        let until = self.birth + (attempt.until - Mono(0));
        let mut connection = match self.idle_connection(&attempt.to) {
            Some(connection) => connection,
            None => Connection::open(&attempt.to, self.options.password.as_deref(), until).await?,
        };
        match connection.exchange(&attempt.commands, until).await {
            Ok(replies) => {
                let mut idle = locked(&self.idle);
                let idle = idle.entry(attempt.to.clone()).or_default();
                if idle.len() < IDLE_CONNECTIONS {
                    idle.push(connection);
                }
                Ok(replies)
            }
            Err(failed) => {
                // The other idle connections to this node are likely to be broken too.
                locked(&self.idle).remove(&attempt.to);
                Err(failed)
            }
        }
    }

    /// An idle connection that the node has not closed.
    fn idle_connection(&self, address: &str) -> Option<Connection> {
        let mut idle = locked(&self.idle);
        let idle = idle.get_mut(address)?;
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
