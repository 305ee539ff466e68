//! ACL SETUSER, ACL DELUSER and QUARTET USERS, which change the users in the cluster metadata.
//!
//! The client gets its reply once every reachable node enforces the change. A worker proposes one
//! change at a time, because each is computed from the result of the one before
//! (`metadata::users`).

use crate::Host;
use crate::limits::MAX_PENDING_USER_CHANGES;
use crate::node_wide::relayed::Caller;
use crate::security::Security;
use crate::security::users::is_administrator;
use bytes::Bytes;
use metadata::users::{Edit, Progress, Proposal};
use node::Core;
use proto::acl::{DEFAULT_USER, User, check_name, file};
use proto::commands::AclCommand;
use proto::time::{Mono, Now};
use proto::values::reply::Reply;
use std::collections::BTreeMap;
use std::time::Duration;
use worker::io::Input;

const TIMEOUT: Duration = Duration::from_secs(5);
/// How often a change is proposed again, in case the metadata leader has changed.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

const NO_QUORUM: &str =
    "CLUSTERDOWN cannot change users: this node does not reach a majority; nothing was changed";
const UNKNOWN: &str = "UNKNOWN not all nodes applied the change in time, but they may still do so; check with ACL GETUSER, or repeat it";

/// A client that waits for its change.
#[derive(Debug)]
struct PendingUserChange {
    caller: Caller,
    command: AclCommand,
    proposal: Proposal,
    until: Mono,
    proposed_at: Option<Mono>,
    is_applied: bool,
    /// The generation of the users that has authorized it.
    generation: u64,
}

fn reply_of(command: AclCommand, proposal: &Proposal) -> Reply {
    let differences = proposal.differences().iter();
    match command {
        AclCommand::DelUser => Reply::Int(differences.len() as i64),
        AclCommand::Apply => Reply::Array(differences.map(|one| Reply::bulk(one.to_string())).collect()),
        _ => Reply::OK,
    }
}

/// Whether some user can still apply an ACL file after this one.
fn keeps_an_administrator(security: &Security, file: &BTreeMap<String, User>) -> bool {
    let users = &security.users;
    let table = users.table();
    let kept = table.accounts().map(|account| &account.user).filter(|user| {
        users.is_fixed(user.name()) || user.name() == DEFAULT_USER && !file.contains_key(DEFAULT_USER)
    });
    let has_client_ca = security.options.has_client_ca;
    kept.chain(file.values())
        .filter(|user| table.admits(user, has_client_ca))
        .any(|user| user.is_enabled && is_administrator(user))
}

fn parse_edit(security: &Security, command: AclCommand, argv: &[Bytes]) -> Result<Edit, String> {
    let changeable = |name: &str| {
        if security.users.is_fixed(name) {
            Err(format!("The '{name}' user is set by --admin-password-file and cannot be changed"))
        } else {
            Ok(name.to_owned())
        }
    };
    match (command, &argv[2..]) {
        (AclCommand::SetUser, [name, rules @ ..]) => {
            Ok(Edit::Set(changeable(check_name(name)?)?, rules.to_vec()))
        }
        (AclCommand::DelUser, names) => {
            let valid = names.iter().filter_map(|name| check_name(name).ok());
            valid.map(changeable).collect::<Result<_, _>>().map(Edit::Delete)
        }
        (_, [text, options @ ..])
            if options.len() <= 1 && options.iter().all(|word| word.eq_ignore_ascii_case(b"dryrun")) =>
        {
            let users = file::parse(text).map_err(|error| format!("invalid ACL file: {error}"))?;
            users.keys().try_for_each(|name| changeable(name).map(drop))?;
            if !keeps_an_administrator(security, &users) {
                return Err("no enabled user could change the users afterwards; add one with +@admin and a password, or start this node with --admin-password-file".to_owned());
            }
            Ok(Edit::Replace(users))
        }
        _ => Err("syntax error".to_owned()),
    }
}

/// The clients that wait until all nodes have their change of users, in arrival order.
#[derive(Debug, Default)]
pub(crate) struct UserChanges(Vec<PendingUserChange>);

impl UserChanges {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the change that a command asks for, or else its reply.
    pub(crate) fn prepare(
        &self,
        command: AclCommand,
        argv: &[Bytes],
        security: &Security,
        host: &dyn Host,
        core: &Core,
    ) -> Result<Proposal, Reply> {
        let edit = parse_edit(security, command, argv).map_err(|why| Reply::error(format!("ERR {why}")))?;
        let id = u64::from_le_bytes(host.random()).max(1);
        let mut proposal = Proposal::new(edit, id, security.users.default.clone());
        let is_dry_run = command == AclCommand::Apply && argv.len() > 3;
        if is_dry_run {
            return Err(match proposal.poll(&core.metadata().users) {
                Progress::Invalid(why) => Reply::error(format!("ERR {why}")),
                _ => reply_of(command, &proposal),
            });
        }
        if self.0.len() >= MAX_PENDING_USER_CHANGES {
            let why = format!("TRYAGAIN {MAX_PENDING_USER_CHANGES} changes of users are already waiting");
            return Err(Reply::error(why));
        }
        Ok(proposal)
    }

    /// Adds a change that this generation of the users has authorized.
    pub(crate) fn add(
        &mut self,
        caller: Caller,
        command: AclCommand,
        proposal: Proposal,
        generation: u64,
        now: Mono,
    ) {
        self.0.push(PendingUserChange {
            caller,
            command,
            proposal,
            until: now + TIMEOUT,
            proposed_at: None,
            is_applied: false,
            generation,
        });
    }

    /// Proposes the next change, and returns the replies to those that have ended.
    pub(crate) fn poll(&mut self, security: &Security, core: &mut Core, now: Now) -> Vec<(Caller, Reply)> {
        let mut replies = Vec::new();
        let mut is_blocked = false;
        for mut change in std::mem::take(&mut self.0) {
            // The client may have sent it after its user was revoked.
            let is_doubtful =
                !change.is_applied && security.users.has_missed_revocation_since(change.generation);
            let mut reply = if is_blocked || is_doubtful { None } else { change.advance(core, now) };
            if reply.is_none() && (is_doubtful || now.mono >= change.until) {
                reply = Some(Reply::error(if change.proposed_at.is_some() { UNKNOWN } else { NO_QUORUM }));
            }
            match reply {
                Some(reply) => replies.push((change.caller, reply)),
                None => {
                    is_blocked |= !change.is_applied;
                    self.0.push(change);
                }
            }
        }
        replies
    }
}

impl PendingUserChange {
    /// Returns the reply once there is one.
    fn advance(&mut self, core: &mut Core, now: Now) -> Option<Reply> {
        if self.proposed_at.is_none() && !core.can_change_metadata() {
            return None;
        }
        let progress =
            if self.is_applied { Progress::Applied } else { self.proposal.poll(&core.metadata().users) };
        match progress {
            Progress::Applied => {
                self.is_applied = true;
                return core.is_metadata_everywhere().then(|| reply_of(self.command, &self.proposal));
            }
            Progress::Invalid(why) => return Some(Reply::error(format!("ERR {why}"))),
            Progress::Unknown => return Some(Reply::error(UNKNOWN)),
            Progress::Pending if self.proposed_at.is_some_and(|at| now.mono - at < RETRY_INTERVAL) => {}
            Progress::New | Progress::Pending => {
                self.proposed_at = Some(now.mono);
                core.step(now, Input::Change { change: self.proposal.change()? });
            }
        }
        None
    }
}
