//! The async client, built on tokio.
//!
//! A [`Client`] is a handle; clone it for each task. Clones share the connection pool and the
//! routing state. Each operation in flight uses one connection. The client spawns no tasks.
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
//! Dropping the future of an operation cancels it. A cancelled write may still be applied.
//!
//! The program must provide a tokio runtime with I/O and timers enabled. This module is a driver:
//! [`core`](crate::core) handles routing and retries.

mod connection;
mod lock;
mod watch;

use connection::{Connection, Exchange};
pub use lock::Lock;
pub use watch::Watch;

use crate::answer::{Answer, Ttl};
use crate::boot_clock;
use crate::connector::{Connector, is_logged_in, maybe_sent};
use crate::core::{Attempt, Call, Command, Core, Failed, Step};
use crate::error::Error;
use crate::operations;
use crate::options::{Options, SetOptions};
use crate::session::{Session, SessionReset};
use crate::terms::{ResetListener, Settings};
use crate::timing::Timing;
use bytes::Bytes;
use proto::request::level::Ladder;
use proto::time::Mono;
use proto::values::reply::Reply;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The maximum number of idle connections per node.
const MAX_IDLE_CONNECTIONS: usize = 32;

/// A handle to a cluster.
///
/// Clones are cheap and share the connections, the slot map and the session. `at`, `max_staleness`,
/// `acks`, `with_deadline` and `in_session` each return a clone with one setting changed.
#[derive(Clone, Debug)]
pub struct Client {
    shared: Arc<Shared>,
    settings: Settings,
}

#[derive(Debug)]
struct Shared {
    core: Mutex<Core>,
    idle: Mutex<HashMap<Arc<str>, Vec<Connection>>>,
    options: Options,
    connector: Connector,
    /// By `boot_clock`, so that no call outlasts its request ID in a suspend.
    created_at: Duration,
}

impl Client {
    /// Connects to a cluster. Each address is the Redis protocol port of a node, as `HOST:PORT`
    /// or as a URL such as `rediss://USER:PASSWORD@HOST:PORT`. One address is enough.
    ///
    /// Sends a `PING`, so that a wrong address or password fails immediately.
    ///
    /// # Errors
    /// `Invalid` if an address or the password is wrong, `Unreachable` if no node replies before
    /// the deadline.
    pub async fn connect<A: AsRef<str>>(addresses: &[A], options: Options) -> Result<Client, Error> {
        Client::connect_with(addresses, Connector::new(), options).await
    }

    /// Like [`Client::connect`], with a user, a private CA or a client certificate.
    ///
    /// # Errors
    /// Also `Invalid` if a certificate is rejected.
    pub async fn connect_with<A: AsRef<str>>(
        addresses: &[A],
        connector: Connector,
        options: Options,
    ) -> Result<Client, Error> {
        let client = Client::new_with(addresses, connector, options)?;
        match client.execute(&["PING"]).await {
            Err(error) if !is_logged_in(&error) => Err(error),
            _ => Ok(client),
        }
    }

    /// Like [`Client::connect`], but does not connect until the first operation.
    ///
    /// # Errors
    /// `Invalid` if `addresses` is empty or an address is malformed.
    pub fn new<A: AsRef<str>>(addresses: &[A], options: Options) -> Result<Client, Error> {
        Client::new_with(addresses, Connector::new(), options)
    }

    /// Like [`Client::connect_with`], but does not connect until the first operation.
    ///
    /// # Errors
    /// `Invalid` if `addresses` is empty or an address is malformed.
    pub fn new_with<A: AsRef<str>>(
        addresses: &[A],
        mut connector: Connector,
        options: Options,
    ) -> Result<Client, Error> {
        let addresses = connector.adopt_urls(addresses)?;
        let connector = connector.or_password(options.password.as_deref());
        let core = Mutex::new(Core::new(&addresses, crate::name::random_name()?)?);
        let settings = Settings::new(options.deadline);
        let shared = Shared {
            core,
            idle: Mutex::new(HashMap::new()),
            options,
            connector,
            created_at: boot_clock::now(),
        };
        Ok(Client { shared: Arc::new(shared), settings })
    }

    /// Returns a handle with a different deadline for each operation. Unlike the default, it also
    /// counts the time in which a large value is transferred.
    pub fn with_deadline(&self, deadline: Duration) -> Client {
        self.with(|settings| {
            settings.deadline = deadline;
            settings.has_fixed_deadline = true;
        })
    }

    /// Returns a handle whose operations use this [`Level`](crate::Level), or a ladder: a list of
    /// levels that the node tries in order.
    ///
    /// ```
    /// use quartet_client::Ladder;
    ///
    /// # fn main() -> Result<(), quartet_client::BadLadder> {
    /// // Try a linearizable read for 50 ms, then fall back to a sequential one.
    /// let ladder: Ladder = "linearizable;50ms, sequential".parse()?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// Commands without a key ([`Client::scan`], `DBSIZE`) use the default level of the node's
    /// port, which is linearizable unless the node is configured otherwise.
    pub fn at(&self, ladder: impl Into<Ladder>) -> Client {
        self.with(|settings| settings.ladder = ladder.into())
    }

    /// Returns a handle whose reads are at most this stale (1 ms to 10 minutes). A read fails with
    /// [`Behind`](crate::ErrorKind::Behind) if the node cannot guarantee the bound.
    ///
    /// This does not affect writes or linearizable reads, which are never stale.
    pub fn max_staleness(&self, max: Duration) -> Client {
        self.with(|settings| settings.max_staleness = Some(max))
    }

    /// Returns a handle whose tentative writes are acknowledged once they are durable on this many
    /// nodes: 1 to 7, by default 1.
    ///
    /// Writes at `causal` and `eventual` are tentative. Stronger writes always wait for a quorum.
    #[must_use]
    pub fn acks(&self, nodes: u8) -> Client {
        self.with(|settings| settings.acks = Some(nodes))
    }

    /// Returns a handle whose operations belong to `session`. By default, a client and its clones
    /// share one session.
    pub fn in_session(&self, session: &Session) -> Client {
        self.with(|settings| {
            settings.session = session.clone();
            settings.has_own_session = false;
        })
    }

    /// Returns a handle that calls `listener` whenever one of its operations resets the client's
    /// own session.
    #[must_use]
    pub fn on_session_reset(&self, listener: impl Fn(SessionReset) + Send + Sync + 'static) -> Client {
        self.with(|settings| settings.on_reset = Some(ResetListener::new(listener)))
    }

    /// The session that the operations of this handle belong to.
    pub fn session(&self) -> &Session {
        &self.settings.session
    }

    fn with(&self, change: impl FnOnce(&mut Settings)) -> Client {
        let mut client = self.clone();
        change(&mut client.settings);
        client
    }

    /// Returns the addresses in use: the initial ones and those of the discovered shard leaders.
    pub fn addresses(&self) -> Vec<String> {
        locked(&self.shared.core).routing().addresses().map(|address| address.to_string()).collect()
    }

    /// Returns the value of a key, or `None` if the key does not exist.
    ///
    /// # Errors
    /// `Refused` if the key does not hold a string, or any other [`ErrorKind`](crate::ErrorKind).
    pub async fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<Bytes>, Error> {
        self.run(operations::get(key.as_ref())?).await?.value()
    }

    /// Sets the value of a key. Returns `false`, and changes nothing, if the condition in `options`
    /// is not met.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind). After `Unknown`, the value may have been written.
    pub async fn set(
        &self,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
        options: &SetOptions,
    ) -> Result<bool, Error> {
        self.run(operations::set(key.as_ref(), value.as_ref(), options)?).await?.took_effect()
    }

    /// Compare-and-set: writes `new` if the key holds exactly `expected`, or if the key does not
    /// exist and `expected` is `None`. Otherwise returns `false` and changes nothing.
    ///
    /// # Errors
    /// `Refused` if a value is expected and the key does not hold a string, or any other
    /// [`ErrorKind`](crate::ErrorKind).
    pub async fn cas(
        &self,
        key: impl AsRef<[u8]>,
        expected: Option<&[u8]>,
        new: impl AsRef<[u8]>,
    ) -> Result<bool, Error> {
        self.run(operations::cas(key.as_ref(), expected, new.as_ref())?).await?.took_effect()
    }

    /// Deletes a key. Returns `false` if the key did not exist.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind).
    pub async fn del(&self, key: impl AsRef<[u8]>) -> Result<bool, Error> {
        self.run(operations::del(key.as_ref())?).await?.truth()
    }

    /// Increments the integer value of a key and returns the result. A missing key counts as 0.
    ///
    /// # Errors
    /// `Refused` if the value is not a 64-bit integer or would overflow, or any other
    /// [`ErrorKind`](crate::ErrorKind).
    pub async fn incr(&self, key: impl AsRef<[u8]>, by: i64) -> Result<i64, Error> {
        self.run(operations::incr(key.as_ref(), by)?).await?.integer()
    }

    /// Appends to the value of a key and returns the new length in bytes. A missing key counts as
    /// an empty string.
    ///
    /// # Errors
    /// `Refused` if the key does not hold a string or the value would exceed the size limit, or any
    /// other [`ErrorKind`](crate::ErrorKind).
    pub async fn append(&self, key: impl AsRef<[u8]>, suffix: impl AsRef<[u8]>) -> Result<i64, Error> {
        self.run(operations::append(key.as_ref(), suffix.as_ref())?).await?.integer()
    }

    /// Returns whether the key exists.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind).
    pub async fn exists(&self, key: impl AsRef<[u8]>) -> Result<bool, Error> {
        self.run(operations::exists(key.as_ref())?).await?.truth()
    }

    /// Sets the time to live of a key, rounded down to milliseconds (at least 1 ms). Returns
    /// `false` if the key does not exist.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind).
    pub async fn expire(&self, key: impl AsRef<[u8]>, ttl: Duration) -> Result<bool, Error> {
        self.run(operations::expire(key.as_ref(), ttl)?).await?.truth()
    }

    /// Returns the remaining time to live of a key.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind).
    pub async fn ttl(&self, key: impl AsRef<[u8]>) -> Result<Ttl, Error> {
        self.run(operations::ttl(key.as_ref())?).await?.ttl()
    }

    /// Returns the values of several keys, in order, at the level of this handle. The result is a
    /// snapshot at `linearizable` and `sequential`.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind).
    pub async fn mget<K: AsRef<[u8]>>(&self, keys: &[K]) -> Result<Vec<Option<Bytes>>, Error> {
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        self.run(operations::mget(keys)?).await?.values()
    }

    /// Sets several keys, one hash slot at a time. The keys of one slot are written atomically.
    /// Keys with the same `{tag}` share a slot.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind). The error applies to the slot that failed: earlier
    /// slots have been written, and later ones have not.
    pub async fn mset<K: AsRef<[u8]>, V: AsRef<[u8]>>(&self, pairs: &[(K, V)]) -> Result<(), Error> {
        for command in operations::mset(pairs)? {
            self.run(command).await?.took_effect()?;
        }
        Ok(())
    }

    /// Runs one iteration of `SCAN` and returns the next cursor and a batch of keys. Start with
    /// cursor 0; the scan is complete when the returned cursor is 0. `count` is a hint for the
    /// number of keys to examine.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind).
    pub async fn scan(
        &self,
        cursor: u64,
        pattern: Option<&[u8]>,
        count: usize,
    ) -> Result<(u64, Vec<Bytes>), Error> {
        self.run(operations::scan(cursor, pattern, count)?).await?.page()
    }

    /// Runs any Redis command, given as its name and arguments.
    ///
    /// A write of keys gets a request ID, so it is retried safely. Other writes are
    /// retried only if they were certainly not applied. Commands that depend on a connection, such
    /// as `AUTH` or `WAIT`, fail with `Invalid`, because the client uses a connection pool.
    ///
    /// # Errors
    /// The command's own error as `Refused` or `Invalid`, or any other
    /// [`ErrorKind`](crate::ErrorKind).
    pub async fn execute<W: AsRef<[u8]>>(&self, words: &[W]) -> Result<Reply, Error> {
        self.ask(words).await.map(|answer| answer.reply)
    }

    /// Like [`Client::execute`], but also returns the metadata of the reply, such as the achieved
    /// level and the version of the value.
    ///
    /// # Errors
    /// See [`Client::execute`].
    pub async fn ask<W: AsRef<[u8]>>(&self, words: &[W]) -> Result<Answer, Error> {
        let words = words.iter().map(|word| Bytes::copy_from_slice(word.as_ref())).collect();
        self.run(Command::from_words(words)?).await
    }

    /// Runs data commands as one transaction, and returns an array with the reply or the error of
    /// each. At `causal` and `eventual`, they must all have the same single key.
    ///
    /// A transaction gets a request ID, so it is retried safely.
    ///
    /// # Errors
    /// See [`Client::execute`].
    pub async fn transaction<W: AsRef<[u8]>>(&self, commands: &[&[W]]) -> Result<Reply, Error> {
        self.run(operations::transaction(commands)?).await.map(|answer| answer.reply)
    }

    /// Runs a command built with [`operations`], and returns the reply with its
    /// metadata.
    ///
    /// # Errors
    /// See [`Client::execute`].
    pub async fn perform(&self, command: Command) -> Result<Answer, Error> {
        self.run(command).await
    }

    async fn run(&self, command: Command) -> Result<Answer, Error> {
        let shared = &*self.shared;
        let terms = self.settings.terms();
        let deadline = self.settings.deadline;
        let after = terms.after.clone();
        let call = locked(&shared.core).begin(shared.now(), command, terms, deadline, shared.options.attempt);
        let mut running = Running { shared, call };
        self.settings.prepare(&mut running.call, shared.now());
        loop {
            let step = running.call.next(shared.now(), locked(&shared.core).routing());
            match step {
                Step::Done(result) => {
                    self.settings.ended(&running.call, after.as_deref());
                    return result;
                }
                Step::Wait(until) => tokio::time::sleep(until - shared.now()).await,
                Step::Attempt(attempt) => {
                    let timing = Timing::of(&running.call, &attempt, &shared.options, shared.now());
                    let outcome = shared.attempt(&attempt, timing, running.call.needs_new_connection()).await;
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

/// Releases the request ID of a call when dropped, even if the call did not finish.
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
        Mono(0) + (boot_clock::now() - self.created_at)
    }

    /// Runs an attempt, but gives it up if its node stops responding.
    async fn attempt(
        &self,
        attempt: &Attempt,
        timing: Timing,
        needs_new_connection: bool,
    ) -> Result<Vec<Reply>, (Failed, String)> {
        let mut connection = self.connection(attempt, &timing, needs_new_connection).await?;
        let mut exchange = Exchange::new(&attempt.commands, timing);
        let outcome = loop {
            if let Some(outcome) = connection.advance(&mut exchange).await.transpose() {
                break outcome;
            }
            if let Err((_, what)) = self.probe(attempt).await {
                break Err((Failed::TimedOut, what));
            }
        };
        self.release(attempt, connection, outcome)
    }

    async fn probe(&self, attempt: &Attempt) -> Result<Vec<Reply>, (Failed, String)> {
        let until = Instant::now() + self.options.attempt;
        let mut connection = self.connection(attempt, &Timing::fixed(until), false).await?;
        let outcome = connection.exchange(&attempt.probe().commands, until).await;
        self.release(attempt, connection, outcome)
    }

    async fn connection(
        &self,
        attempt: &Attempt,
        timing: &Timing,
        must_be_new: bool,
    ) -> Result<Connection, (Failed, String)> {
        match if must_be_new { None } else { self.idle_connection(&attempt.to) } {
            Some(connection) => Ok(connection),
            None => Connection::open(&attempt.to, &self.connector, timing.connect_until(&self.options)).await,
        }
    }

    /// Keeps the connection of an exchange that has succeeded.
    fn release(
        &self,
        attempt: &Attempt,
        connection: Connection,
        outcome: Result<Vec<Reply>, (Failed, String)>,
    ) -> Result<Vec<Reply>, (Failed, String)> {
        match outcome {
            Ok(replies) => {
                let mut idle = locked(&self.idle);
                let idle = idle.entry(attempt.to.clone()).or_default();
                if idle.len() < MAX_IDLE_CONNECTIONS {
                    idle.push(connection);
                }
                Ok(replies)
            }
            Err(failed) => {
                // The other idle connections to this node are likely to be broken too.
                locked(&self.idle).remove(&attempt.to);
                Err(maybe_sent(failed))
            }
        }
    }

    /// Takes an idle connection that is still open from the pool.
    fn idle_connection(&self, address: &str) -> Option<Connection> {
        let mut idle = locked(&self.idle);
        let idle = idle.get_mut(address)?;
        while let Some(connection) = idle.pop() {
            if connection.is_reusable() {
                return Some(connection);
            }
        }
        None
    }
}

/// Locks the mutex and ignores poisoning: no critical section leaves the data inconsistent.
fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
