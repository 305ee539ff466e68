//! Actors: small applications that check their own replies.
//!
//! An actor expects what the author of such an application would. It never looks at a log or a
//! conflict record, so a loss is a failure even if the server has recorded it.
//!
//! Each file has one actor, which starts a few tasks (`clients::tasks`). A task works until the
//! faults end, waits for the cluster to converge, and then compares the data with its replies. The
//! client layer gives each task its own pool, pipelines, retries, levels and value sizes.
//! `document` is no actor: it records the requests of one key for `checkers::contract`.

pub(crate) mod archive;
mod audit;
mod bank;
mod cache;
mod cart;
mod courier;
mod document;
mod editor;
mod lock;
mod meter;
mod office;
mod profile;
mod queue;
mod report;
mod session;
mod tinker;

use crate::clients::client::{CallError, CallResult, Client};
use crate::clients::style::Style;
use crate::faults::sickness::Sickness;
use crate::world::World;
use crate::world::random::Random;
use proto::values::slots::slot_of;
use std::fmt;

/// The keys of actors contain this.
const KEY_MARK: &str = "app:";

/// Whether an actor checks this key.
pub(crate) fn is_actor_key(key: &[u8]) -> bool {
    key.windows(KEY_MARK.len()).any(|part| part == KEY_MARK.as_bytes())
}

/// An application.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Actor {
    /// Carts that several nodes fill, and counters of what was sold.
    Cart,
    /// Logins, updates and logouts.
    Session,
    /// Producers and blocking consumers of jobs.
    Queue,
    /// Transfers between shards, by scripts and transactions.
    Bank,
    /// A lock with an expiry and a fencing token.
    Lock,
    /// A client-side cache, and a subscriber.
    Cache,
    /// Long pipelines of increments.
    Meter,
    /// Slow commands, which the other actors must wait out.
    Report,
    /// Keys of every type, each written at several levels and nodes.
    Editor,
    /// Strong readers of writes whose causes only an isolated node has.
    Courier,
    /// Causal sessions that read the backlog of a returning node, and then write strongly.
    Audit,
    /// Large files, most of them in database 1.
    Archive,
    /// JSON documents whose members, counters and arrays are edited at several levels and nodes.
    Profile,
    /// Caches, watches, scripts, users and settings at every node of a cluster with a sick node.
    Office,
    /// Every kind of write, on shared keys at all levels.
    Tinker,
}

/// The actors of a world.
#[derive(Clone, Debug, Default)]
pub struct ActorParams {
    /// The applications that run.
    pub actors: Vec<Actor>,
    /// The usual time between two steps of a task.
    pub think_ns: u64,
    /// Whether one shard has nine tenths of the keys.
    pub is_uneven: bool,
    /// Whether the faults are only those that `checkers::availability` knows.
    pub requires_availability: bool,
    /// The lasting fault, if the world has one instead of a plan of faults.
    pub sickness: Option<Sickness>,
}

impl fmt::Display for ActorParams {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}, think {} ms", self.actors, self.think_ns / 1_000_000)?;
        f.write_str(if self.is_uneven { ", uneven keys" } else { "" })?;
        self.sickness.iter().try_for_each(|sickness| write!(f, ", {sickness}"))?;
        f.write_str(if self.requires_availability { ", availability checked" } else { "" })
    }
}

/// What an actor knows about its cluster.
#[derive(Clone, Copy)]
struct Deployment {
    nodes: usize,
    /// Whether every node has a replica of every shard.
    is_fully_replicated: bool,
    is_uneven: bool,
    sickness: Option<Sickness>,
}

impl Deployment {
    fn key(self, name: impl fmt::Display) -> String {
        let key = format!("{KEY_MARK}{name}");
        let is_crowded = self.is_uneven && !slot_of(key.as_bytes()).0.is_multiple_of(10);
        if is_crowded { format!("{key}{{main}}") } else { key }
    }
}

/// Starts the tasks of one actor.
struct Launcher<'a> {
    world: &'a mut World,
    random: Random,
    deployment: Deployment,
    /// The database and the pace, which all its tasks share.
    common: Style,
}

impl Launcher<'_> {
    fn style(&mut self) -> Style {
        let style = self.common.vary(&mut self.random);
        // A client of a dead node could not have brought its session to another.
        Style { changes_nodes: style.changes_nodes && self.deployment.sickness.is_none(), ..style }
    }

    /// Starts a task at any node.
    fn spawn<F: Future<Output = ()> + 'static>(&mut self, style: Style, program: impl FnOnce(Client) -> F) {
        self.world.spawn(self.random.index(self.deployment.nodes), style, program);
    }
}

/// The bounds of a counter, given the results of its increments.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Bounds {
    least: i64,
    most: i64,
}

impl Bounds {
    pub(crate) fn add(&mut self, amount: i64, result: &CallResult) {
        match result {
            Ok(_) => {
                self.least += amount;
                self.most += amount;
            }
            Err(CallError::Unknown) => {
                self.least += amount.min(0);
                self.most += amount.max(0);
            }
            Err(CallError::Rejected) => {}
        }
    }

    pub(crate) fn contains(self, value: i64) -> bool {
        (self.least..=self.most).contains(&value)
    }
}

impl World {
    /// Starts these actors.
    pub fn begin_actors(&mut self, params: &ActorParams) {
        if params.requires_availability {
            self.require_availability();
        }
        if !params.actors.is_empty() {
            self.begin_timeline();
        }
        let nodes = self.nodes();
        let is_uneven = params.is_uneven;
        let deployment = Deployment {
            nodes,
            is_fully_replicated: self.params.replicas >= nodes,
            is_uneven,
            sickness: params.sickness,
        };
        for (number, &actor) in (self.params.workload.clients..).zip(&params.actors) {
            if self.params.limits.only_clients.as_ref().is_some_and(|only| !only.contains(&number)) {
                continue;
            }
            let mut random = self.random.fork("actor", actor as u64);
            // A database other than 0 is in one shard.
            let database = u8::from(is_uneven && random.chance(1, 2));
            let common = Style { database, think_ns: params.think_ns, ..Style::PLAIN };
            let launch = match actor {
                Actor::Cart => cart::launch,
                Actor::Session => session::launch,
                Actor::Queue => queue::launch,
                Actor::Bank => bank::launch,
                Actor::Lock => lock::launch,
                Actor::Cache => cache::launch,
                Actor::Meter => meter::launch,
                Actor::Report => report::launch,
                Actor::Editor => editor::launch,
                Actor::Courier => courier::launch,
                Actor::Audit => audit::launch,
                Actor::Archive => archive::launch,
                Actor::Profile => profile::launch,
                Actor::Office => office::launch,
                Actor::Tinker => tinker::launch,
            };
            launch(&mut Launcher { world: self, random, deployment, common });
        }
    }
}
