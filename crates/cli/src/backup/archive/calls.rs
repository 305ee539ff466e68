//! Calls `QUARTET BACKUP LOG` at all members, so that none of them can hold up the others.
//!
//! Each call has its own thread. One that takes long continues in the background, and a later round
//! returns its reply.
//!
//! Invariant: a member has at most one call in progress.

use crate::backup::REPLY_TIMEOUT;
use crate::backup::fault::{Fault, Kind};
use console::connect::access::Access;
use console::connect::{self, Member, Retry};
use console::terminal::exit::{Exit, Failure};
use proto::status::Status;
use proto::status::archive::LogReply;
use quartet_client::{Error, ErrorKind, Reply};
use server::backup::archive::log_reply;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::{Duration, Instant};

/// How often the members are listed.
const MEMBERS_INTERVAL: Duration = Duration::from_secs(5);
/// A node whose call has failed is left alone for this long.
const PAUSE: Duration = Duration::from_secs(1);
/// How long a round that has a reply waits for the others. It is also the timeout of short calls.
const BRIEF_TIMEOUT: Duration = Duration::from_secs(2);

/// A node's reply to the call that had these arguments.
pub(super) struct Answer<T> {
    pub(super) node: u64,
    pub(super) asked: T,
    pub(super) reply: LogReply,
}

type Ended<T> = (Member, T, Result<LogReply, String>);

/// The members of a cluster, and the calls in progress.
pub(super) struct Calls<T> {
    access: Access,
    /// The status with which the members were last listed.
    view: Status,
    idle: Vec<Member>,
    busy: BTreeSet<u64>,
    /// The members that were busy during a listing, and so may have an old address or login.
    outdated: BTreeSet<u64>,
    ended: (SyncSender<Ended<T>>, Receiver<Ended<T>>),
    listed: Instant,
    /// By node: when its last call has failed, and why.
    failures: BTreeMap<u64, (Instant, String)>,
    /// Why the members could not be listed at the last attempt.
    listing_fault: Option<Fault>,
}

/// The status of the cluster, from a node in `--at`.
pub(super) fn view_of(access: &Access, cluster: &str) -> Result<Status, Fault> {
    let reply =
        connect::send(access, &[b"QUARTET", b"STATUS"], Retry::UntilDeadline).map_err(status_fault)?;
    let view = connect::parse_status(&reply).map_err(reply_fault)?;
    if view.cluster == cluster {
        return Ok(view);
    }
    let why = format!(
        "--at now leads to another cluster, {}; start the archiver again to archive that",
        view.cluster
    );
    Err(Fault::new(Kind::Final, why))
}

/// A rejected login counts as bad input.
pub(super) fn status_fault(failure: Failure) -> Fault {
    Fault::of(if failure.exit == Exit::BadInput { Kind::Rejection } else { Kind::Outage }, failure)
}

/// The error of a call is a rejection if the node does not accept the archiver's user.
fn reply_fault(why: String) -> Fault {
    let is_denied =
        why.split([' ', ':']).any(|word| ["NOAUTH", "DENIED", "WRONGPASS", "NOPERM"].contains(&word));
    if !is_denied {
        return Fault::new(Kind::Outage, why);
    }
    // It gets the same advice as a rejection by a node in `--at`.
    let explained = Failure::from(Error::new(ErrorKind::Invalid, why));
    Fault::new(Kind::Rejection, explained.message.unwrap_or_default())
}

fn call(member: &mut Member, numbers: &[u64]) -> Result<LogReply, String> {
    let numbers: Vec<String> = numbers.iter().map(u64::to_string).collect();
    let words = ["QUARTET", "BACKUP", "LOG"].into_iter().chain(numbers.iter().map(String::as_str));
    let reply = member.call(&words.map(str::as_bytes).collect::<Vec<_>>(), REPLY_TIMEOUT);
    let decoded = match reply.map_err(|error| error.message)? {
        Reply::Bulk(bytes) => log_reply(&bytes),
        Reply::Error(text) if text.contains("use QUARTET BACKUP") => {
            return Err("its version has no archives; upgrade it".to_owned());
        }
        Reply::Error(text) => return Err(text),
        _ => None,
    };
    decoded.ok_or_else(|| "its reply is malformed".to_owned())
}

impl<T: Clone + Send + 'static> Calls<T> {
    pub(super) fn connect(access: &Access) -> Result<Calls<T>, Failure> {
        let view = connect::status(access)?;
        Ok(Calls {
            // A long deadline is for the start. Later it would hold up the uploads and a stop.
            access: Access { deadline: access.deadline.min(MEMBERS_INTERVAL), ..access.clone() },
            idle: Member::all_up(access, &view)?,
            view,
            busy: BTreeSet::new(),
            outdated: BTreeSet::new(),
            ended: sync_channel(0),
            listed: Instant::now(),
            failures: BTreeMap::new(),
            listing_fault: None,
        })
    }

    pub(super) fn cluster(&self) -> &str {
        &self.view.cluster
    }

    /// The cluster as of the last listing of its members.
    pub(super) fn view(&self) -> &Status {
        &self.view
    }

    pub(super) fn access(&self) -> &Access {
        &self.access
    }

    /// Why the cluster or some node does not reply. A permanent reason comes first.
    pub(super) fn fault(&self) -> Option<Fault> {
        let of_node =
            |(node, (_, why)): (&u64, &(Instant, String))| reply_fault(format!("node {node}: {why}"));
        let faults = self.listing_fault.clone().into_iter().chain(self.failures.iter().map(of_node));
        faults.min_by_key(|fault| fault.kind == Kind::Outage)
    }

    /// Whether a node is late, but has not failed yet.
    pub(super) fn expects_reply(&self) -> bool {
        self.busy.iter().any(|node| !self.failures.contains_key(node))
    }

    /// Calls each idle member with its arguments, and returns all replies that have arrived.
    pub(super) fn round(&mut self, asked: &T, numbers_for: impl Fn(u64) -> Vec<u64>) -> Vec<Answer<T>> {
        let is_due =
            |member: &mut Member| self.failures.get(&member.id).is_none_or(|(at, _)| at.elapsed() >= PAUSE);
        let mut awaited = BTreeSet::new();
        for mut member in self.idle.extract_if(.., is_due) {
            self.busy.insert(member.id);
            awaited.extend(Some(member.id).filter(|node| !self.failures.contains_key(node)));
            let numbers = numbers_for(member.id);
            let asked = asked.clone();
            let ended = self.ended.0.clone();
            std::thread::spawn(move || {
                let result = call(&mut member, &numbers);
                let _stopped = ended.send((member, asked, result));
            });
        }
        let end = Instant::now() + BRIEF_TIMEOUT;
        let mut answers = Vec::new();
        loop {
            let next = match (awaited.is_empty(), answers.is_empty()) {
                (true, _) => self.ended.1.try_recv().ok(),
                (false, true) => self.ended.1.recv().ok(),
                (false, false) => {
                    self.ended.1.recv_timeout(end.saturating_duration_since(Instant::now())).ok()
                }
            };
            let Some((member, asked, result)) = next else { return answers };
            let node = member.id;
            awaited.remove(&node);
            self.busy.remove(&node);
            self.idle.push(member);
            match result {
                Ok(reply) => {
                    self.failures.remove(&node);
                    self.listing_fault.take_if(|fault| fault.kind != Kind::Final);
                    answers.push(Answer { node, asked, reply });
                }
                Err(why) => drop(self.failures.insert(node, (Instant::now(), why))),
            }
            if self.outdated.remove(&node) {
                self.update_member(node);
            }
        }
    }

    /// Sends a command to the members that have replied to their last call.
    pub(super) fn notify(&mut self, words: &[&[u8]]) {
        connect::in_parallel(&mut self.idle, |member| {
            !self.failures.contains_key(&member.id) && member.call(words, BRIEF_TIMEOUT).is_ok()
        });
    }

    /// From time to time, adds the members that have joined, and drops those that were removed.
    /// After a rejection, it reads the password and the certificates again.
    pub(super) fn list_members(&mut self) {
        if self.listed.elapsed() < MEMBERS_INTERVAL {
            return;
        }
        let is_rejected = self.fault().is_some_and(|fault| fault.kind == Kind::Rejection);
        if is_rejected {
            self.access.forget_password();
        }
        let mut answering = self.idle.iter_mut().filter(|member| !self.failures.contains_key(&member.id));
        let view = answering.find_map(|member| member.view(BRIEF_TIMEOUT).ok());
        let view = view.map_or_else(|| view_of(&self.access, self.cluster()), Ok);
        self.listed = Instant::now();
        self.listing_fault = view.map(|view| self.view = view).err();
        // The known members need the new login even while the nodes in `--at` are down.
        if self.listing_fault.is_none() || is_rejected {
            self.update_members();
        }
    }

    fn update_members(&mut self) {
        let view = &self.view;
        let is_member = |id: u64| view.nodes.iter().any(|node| node.id == id);
        self.failures.retain(|id, _| is_member(*id));
        self.idle.retain(|member| is_member(member.id));
        self.outdated.clone_from(&self.busy);
        let idle: Vec<u64> =
            view.nodes.iter().map(|node| node.id).filter(|id| !self.busy.contains(id)).collect();
        for id in idle {
            self.update_member(id);
        }
    }

    /// Adds a member that is up and has no call in progress. One that has failed is replaced,
    /// because its address or the login may have changed.
    fn update_member(&mut self, id: u64) {
        let Some(node) = self.view.nodes.iter().find(|node| node.id == id && node.state == "up") else {
            return;
        };
        self.idle.retain(|member| member.id != id || !self.failures.contains_key(&id));
        if self.idle.iter().all(|member| member.id != id) {
            self.idle.extend(Member::new(&self.access, &self.view, node).ok());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::{Args, FromArgMatches};
    use proto::status::NodeStatus;
    use std::net::TcpListener;

    /// A cluster whose only node has this address.
    fn view_with(address: &str) -> Status {
        let node =
            NodeStatus { id: 1, resp: address.to_owned(), state: "up".to_owned(), ..NodeStatus::default() };
        Status { nodes: vec![node], ..Status::default() }
    }

    #[test]
    fn a_member_that_is_busy_during_a_listing_is_updated_when_its_call_fails() {
        let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let [old, new] = listeners.each_ref().map(|it| it.local_addr().unwrap().to_string());
        let matches =
            Access::augment_args(clap::Command::new("test")).get_matches_from(["test", "--at", &old]);
        let mut calls = Calls {
            access: Access::from_arg_matches(&matches).unwrap(),
            view: view_with(&old),
            idle: Vec::new(),
            busy: BTreeSet::new(),
            outdated: BTreeSet::new(),
            ended: sync_channel(0),
            listed: Instant::now(),
            failures: [(1, (Instant::now() - PAUSE, String::new()))].into(),
            listing_fault: None,
        };
        calls.update_members();
        calls.round(&(), |_| Vec::new());
        assert!(calls.busy.contains(&1));
        calls.view = view_with(&new);
        calls.update_members();
        for listener in listeners {
            std::thread::spawn(move || {
                for stream in listener.incoming() {
                    drop(stream);
                }
            });
        }
        let end = Instant::now() + Duration::from_secs(60);
        while !calls.fault().unwrap().why.contains(&new) {
            assert!(Instant::now() < end, "the new address is never called");
            calls.round(&(), |_| Vec::new());
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    #[test]
    fn a_member_that_rejects_the_password_gets_the_usual_advice() {
        let fault = reply_fault("node 1: h:1: WRONGPASS invalid username-password pair".to_owned());
        assert!(fault.kind == Kind::Rejection && fault.why.starts_with("wrong password"), "{fault:?}");
    }
}
