//! The steps that a node's first worker takes for all frontends: it holds clients back after a
//! start, adopts the cluster's users, and announces a new master.

use crate::commands::sentinel::MasterWatch;
use crate::security::{Security, UsersPhase};
use crate::{RespFrontend, Sentinel};
use node::Core;
use proto::time::{Mono, Now};
use std::sync::Arc;
use std::time::Duration;
use worker::io::Input;

/// How long a node that has just started may hold back clients while the cluster upgrades to the
/// newest protocol version that all members support. A new cluster upgrades almost immediately, and
/// would reject the commands of that version until then.
const MAX_SETTLING: Duration = Duration::from_secs(2);

/// The state of those steps. Every method takes the first worker's core.
#[derive(Debug)]
pub struct FirstWorker {
    security: Arc<Security>,
    sentinel: Arc<Sentinel>,
    master_watch: MasterWatch,
    /// The revision of the users when clients were last read.
    users_revision: u64,
    /// Clients may be held back until this time; `None` once the node has been ready.
    settles_until: Option<Mono>,
}

impl FirstWorker {
    /// For the node of this frontend, which starts now.
    pub fn new(frontend: &RespFrontend, now: Mono) -> FirstWorker {
        FirstWorker {
            security: frontend.shared().security.clone(),
            sentinel: frontend.shared().sentinel.clone(),
            master_watch: MasterWatch::default(),
            users_revision: 0,
            settles_until: Some(now + MAX_SETTLING),
        }
    }

    /// Begins to wait for the cluster's users. The core must have been flushed, so that it has
    /// applied the committed changes in its log and no client sees earlier users.
    pub fn await_users(&self, core: &Core, now: Mono) {
        self.security.users.await_metadata();
        self.settle_users(core, now);
    }

    /// Whether clients are held back until the node has the current users and can convert their
    /// times, or the cluster has upgraded its protocol version.
    pub fn is_settling(&self, core: &Core, now: Mono) -> bool {
        self.security.users.phase() == UsersPhase::Awaited
            || self.settles_until.is_some_and(|until| now < until)
                && (core.may_raise_version() || core.awaits_clock_lead())
    }

    /// Lets clients in once the users are known to be current. They may have changed while this
    /// node was down. A node that reaches no majority uses its stored ones after a short time.
    pub fn settle_users(&self, core: &Core, now: Mono) {
        let security = &self.security;
        let uses_stored = match security.users.phase() {
            UsersPhase::Loaded => return,
            UsersPhase::Locked => false,
            _ => core.metadata().members.len() == 1 || self.settles_until.is_none_or(|until| now >= until),
        };
        if uses_stored || core.is_metadata_current() {
            security.load_users(&core.metadata().users);
        }
    }

    /// Adopts a change of users that the inputs of this turn have brought.
    #[inline]
    pub fn follow_users(&mut self, core: &Core) {
        let users = &core.metadata().users;
        if std::mem::replace(&mut self.users_revision, users.revision) != users.revision {
            self.security.follow_users(users, core.has_missed_revocation());
        }
    }

    /// Publishes `+switch-master` if the master has changed.
    pub fn announce_master(&mut self, core: &mut Core, now: Now) {
        for message in self.master_watch.poll(&self.sentinel, core, now.mono) {
            core.step(now, Input::PublishHere(message));
        }
    }

    /// Returns true once, when the node serves for the first time.
    #[inline]
    pub fn poll_ready(&mut self, core: &Core, now: Mono) -> bool {
        let is_new = self.settles_until.is_some() && core.is_ready() && !self.is_settling(core, now);
        self.settles_until.take_if(|_| is_new).is_some()
    }
}
