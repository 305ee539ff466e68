//! The blocking client, built on the standard library.
//!
//! A [`Client`] is a handle; clone it for each thread. Clones share the connection pool and the
//! routing state. Each operation in flight uses one connection. The client starts no threads.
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
//! This module is a driver: [`core`](crate::core) handles routing and retries.

mod connection;
mod lock;
mod pinned_session;
mod watch;

pub use crate::core::PinnedAnswer;
pub use connection::Connection;
pub use lock::Lock;
pub use pinned_session::{PinnedSession, Place};
pub use watch::Watch;

use crate::answer::{Answer, Ttl};
use crate::boot_clock;
use crate::connector::{Connector, is_logged_in, maybe_sent};
use crate::core::{Attempt, Call, Command, Core, Failed, Page, Step};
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
/// `acks`, `with_deadline`, `in_session`, `in_database` and `without_touch` each return a clone
/// with one setting changed.
#[derive(Clone, Debug)]
pub struct Client {
    shared: Arc<Shared>,
    settings: Settings,
    state: ConnectionState,
}

/// What a handle has set on its connections.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct ConnectionState {
    database: u8,
    is_no_touch: bool,
}

/// The address of a node, and the state of a connection to it.
type Endpoint = (Arc<str>, ConnectionState);

#[derive(Debug)]
struct Shared {
    core: Mutex<Core>,
    idle: Mutex<HashMap<Endpoint, Vec<Connection>>>,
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
    pub fn connect<A: AsRef<str>>(addresses: &[A], options: Options) -> Result<Client, Error> {
        Client::connect_with(addresses, Connector::new(), options)
    }

    /// Like [`Client::connect`], with a user, a private CA or a client certificate.
    ///
    /// # Errors
    /// Also `Invalid` if a certificate is rejected.
    pub fn connect_with<A: AsRef<str>>(
        addresses: &[A],
        connector: Connector,
        options: Options,
    ) -> Result<Client, Error> {
        let client = Client::new_with(addresses, connector, options)?;
        match client.execute(&["PING"]) {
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
        Ok(Client { shared: Arc::new(shared), settings, state: ConnectionState::default() })
    }

    /// Restricts this client and its clones to the addresses known so far, ignoring those that
    /// nodes advertise. Every node forwards requests, so one address is enough. Use this behind a
    /// tunnel or a forwarded port.
    pub fn restrict_to_known_addresses(&self) {
        locked(&self.shared.core).routing().restrict();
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

    /// Returns a handle that uses this database, 0 to 15. With a higher number, every operation
    /// fails with [`Invalid`](crate::ErrorKind::Invalid).
    #[must_use]
    pub fn in_database(&self, database: u8) -> Client {
        Client { state: ConnectionState { database, ..self.state }, ..self.clone() }
    }

    /// Returns a handle whose reads do not count as uses of their keys for eviction. This has no
    /// effect if the user may not run `CLIENT NO-TOUCH`.
    #[must_use]
    pub fn without_touch(&self) -> Client {
        Client { state: ConnectionState { is_no_touch: true, ..self.state }, ..self.clone() }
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
    pub fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<Bytes>, Error> {
        self.run(operations::get(key.as_ref())?)?.value()
    }

    /// Sets the value of a key. Returns `false`, and changes nothing, if the condition in `options`
    /// is not met.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind). After `Unknown`, the value may have been written.
    pub fn set(
        &self,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
        options: &SetOptions,
    ) -> Result<bool, Error> {
        self.run(operations::set(key.as_ref(), value.as_ref(), options)?)?.took_effect()
    }

    /// Compare-and-set: writes `new` if the key holds exactly `expected`, or if the key does not
    /// exist and `expected` is `None`. Otherwise returns `false` and changes nothing.
    ///
    /// # Errors
    /// `Refused` if a value is expected and the key does not hold a string, or any other
    /// [`ErrorKind`](crate::ErrorKind).
    pub fn cas(
        &self,
        key: impl AsRef<[u8]>,
        expected: Option<&[u8]>,
        new: impl AsRef<[u8]>,
    ) -> Result<bool, Error> {
        self.run(operations::cas(key.as_ref(), expected, new.as_ref())?)?.took_effect()
    }

    /// Deletes a key. Returns `false` if the key did not exist.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind).
    pub fn del(&self, key: impl AsRef<[u8]>) -> Result<bool, Error> {
        self.run(operations::del(key.as_ref())?)?.truth()
    }

    /// Increments the integer value of a key and returns the result. A missing key counts as 0.
    ///
    /// # Errors
    /// `Refused` if the value is not a 64-bit integer or would overflow, or any other
    /// [`ErrorKind`](crate::ErrorKind).
    pub fn incr(&self, key: impl AsRef<[u8]>, by: i64) -> Result<i64, Error> {
        self.run(operations::incr(key.as_ref(), by)?)?.integer()
    }

    /// Appends to the value of a key and returns the new length in bytes. A missing key counts as
    /// an empty string.
    ///
    /// # Errors
    /// `Refused` if the key does not hold a string or the value would exceed the size limit, or any
    /// other [`ErrorKind`](crate::ErrorKind).
    pub fn append(&self, key: impl AsRef<[u8]>, suffix: impl AsRef<[u8]>) -> Result<i64, Error> {
        self.run(operations::append(key.as_ref(), suffix.as_ref())?)?.integer()
    }

    /// Returns whether the key exists.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind).
    pub fn exists(&self, key: impl AsRef<[u8]>) -> Result<bool, Error> {
        self.run(operations::exists(key.as_ref())?)?.truth()
    }

    /// Sets the time to live of a key, rounded down to milliseconds (at least 1 ms). Returns
    /// `false` if the key does not exist.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind).
    pub fn expire(&self, key: impl AsRef<[u8]>, ttl: Duration) -> Result<bool, Error> {
        self.run(operations::expire(key.as_ref(), ttl)?)?.truth()
    }

    /// Returns the remaining time to live of a key.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind).
    pub fn ttl(&self, key: impl AsRef<[u8]>) -> Result<Ttl, Error> {
        self.run(operations::ttl(key.as_ref())?)?.ttl()
    }

    /// Returns the values of several keys, in order, at the level of this handle. The result is a
    /// snapshot at `linearizable` and `sequential`.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind).
    pub fn mget<K: AsRef<[u8]>>(&self, keys: &[K]) -> Result<Vec<Option<Bytes>>, Error> {
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        self.run(operations::mget(keys)?)?.values()
    }

    /// Sets several keys, one hash slot at a time. The keys of one slot are written atomically.
    /// Keys with the same `{tag}` share a slot.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind). The error applies to the slot that failed: earlier
    /// slots have been written, and later ones have not.
    pub fn mset<K: AsRef<[u8]>, V: AsRef<[u8]>>(&self, pairs: &[(K, V)]) -> Result<(), Error> {
        operations::mset(pairs)?
            .into_iter()
            .try_for_each(|command| self.run(command)?.took_effect().map(drop))
    }

    /// Runs one iteration of `SCAN` and returns the next cursor and a batch of keys. Start with
    /// cursor 0; the scan is complete when the returned cursor is 0. `count` is a hint for the
    /// number of keys to examine.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind).
    pub fn scan(
        &self,
        cursor: u64,
        pattern: Option<&[u8]>,
        count: usize,
    ) -> Result<(u64, Vec<Bytes>), Error> {
        self.run(operations::scan(cursor, pattern, count)?)?.page()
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
    pub fn execute<W: AsRef<[u8]>>(&self, words: &[W]) -> Result<Reply, Error> {
        self.ask(words).map(|answer| answer.reply)
    }

    /// Like [`Client::execute`], but also returns the metadata of the reply, such as the achieved
    /// level and the version of the value.
    ///
    /// # Errors
    /// See [`Client::execute`].
    pub fn ask<W: AsRef<[u8]>>(&self, words: &[W]) -> Result<Answer, Error> {
        let words = words.iter().map(|word| Bytes::copy_from_slice(word.as_ref())).collect();
        self.run(Command::from_words(words)?)
    }

    /// Runs data commands as one transaction, and returns an array with the reply or the error of
    /// each. At `causal` and `eventual`, they must all have the same single key.
    ///
    /// A transaction gets a request ID, so it is retried safely.
    ///
    /// # Errors
    /// See [`Client::execute`].
    pub fn transaction<W: AsRef<[u8]>>(&self, commands: &[&[W]]) -> Result<Reply, Error> {
        self.run(operations::transaction(commands)?).map(|answer| answer.reply)
    }

    /// Runs a command built with [`operations`], and returns the reply with its
    /// metadata.
    ///
    /// # Errors
    /// See [`Client::execute`].
    pub fn perform(&self, command: Command) -> Result<Answer, Error> {
        self.run(command)
    }

    /// Sends reads to one node as one pipeline, and returns the result of each. They are
    /// linearizable, whatever the level and session of this handle.
    ///
    /// The reads of one key run in order. If any read must be retried, all are, so the results come
    /// from one pipeline. Keep a page to a few megabytes, because it has the deadline of one
    /// operation.
    ///
    /// # Errors
    /// `Invalid` if a command may write. Otherwise no node has answered all reads in time.
    pub fn read_page(&self, commands: Vec<Command>) -> Result<Vec<Result<Answer, Error>>, Error> {
        if commands.is_empty() {
            return Ok(Vec::new());
        }
        let mut page = Page::new(commands)?;
        self.drive(page.placeholder()?, Some(&mut page))?;
        Ok(page.into_results())
    }

    fn run(&self, command: Command) -> Result<Answer, Error> {
        self.drive(command, None)
    }

    /// Runs the call of a command, which may be the placeholder of a page.
    fn drive(&self, command: Command, mut page: Option<&mut Page>) -> Result<Answer, Error> {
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
                Step::Wait(until) => std::thread::sleep(until - shared.now()),
                Step::Attempt(mut attempt) => {
                    if let Some(page) = &page {
                        let left = (!running.call.is_patient()).then(|| attempt.until - shared.now());
                        page.fill(&mut attempt, left);
                    }
                    let timing = Timing::of(&running.call, &attempt, &shared.options, shared.now());
                    let is_new = running.call.needs_new_connection();
                    let mut outcome = shared.attempt(&attempt, self.state, timing, is_new);
                    if let Some(page) = &mut page {
                        outcome = outcome.map(|replies| page.answered(replies));
                    }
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

    fn attempt(
        &self,
        attempt: &Attempt,
        state: ConnectionState,
        timing: Timing,
        needs_new_connection: bool,
    ) -> Result<Vec<Reply>, (Failed, String)> {
        let endpoint = (attempt.to.clone(), state);
        let mut connection = match if needs_new_connection { None } else { self.idle_connection(&endpoint) } {
            Some(connection) => connection,
            None => {
                let until = timing.connect_until(&self.options);
                let opened = Connection::open_until(&attempt.to, &self.connector, until)?
                    .select(state.database, until)?;
                if state.is_no_touch { opened.without_touch(until)? } else { opened }
            }
        };
        let is_alive = || {
            let timing = Timing::fixed(Instant::now() + self.options.attempt);
            self.attempt(&attempt.probe(), state, timing, false).is_ok()
        };
        match connection.exchange_while(&attempt.commands, timing, &is_alive) {
            Ok(replies) => {
                let mut idle = locked(&self.idle);
                let idle = idle.entry(endpoint).or_default();
                if idle.len() < MAX_IDLE_CONNECTIONS {
                    idle.push(connection);
                }
                Ok(replies)
            }
            Err(failed) => {
                // The other idle connections to this node are likely to be broken too.
                locked(&self.idle).retain(|(address, _), _| *address != attempt.to);
                Err(maybe_sent(failed))
            }
        }
    }

    /// Takes an idle connection that is still open from the pool.
    fn idle_connection(&self, endpoint: &Endpoint) -> Option<Connection> {
        let mut idle = locked(&self.idle);
        let idle = idle.get_mut(endpoint)?;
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
