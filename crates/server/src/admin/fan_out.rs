//! Runs a client's command on all other members, and gathers their replies.
//!
//! A member that is unreachable or does not reply in time is left out. Each connection has at most
//! one such command, which bounds the queue.

use super::{Client, Host};
use bytes::Bytes;
use proto::ids::NodeId;
use proto::limits::MAX_FAN_OUTS;
use proto::peer::admin::AdminMessage;
use proto::time::Mono;
use proto::values::reply::Reply;
use resp::Gathered;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

pub(super) const TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug)]
struct Running {
    client: Client,
    gathered: Gathered,
    missing: Vec<NodeId>,
    until: Mono,
}

#[derive(Debug, Default)]
pub(super) struct FanOuts {
    queue: VecDeque<(Client, Vec<Bytes>, Gathered)>,
    /// By the number of their requests.
    running: BTreeMap<u64, Running>,
}

impl FanOuts {
    pub(super) fn push(&mut self, client: Client, words: Vec<Bytes>, gathered: Gathered) {
        self.queue.push_back((client, words, gathered));
    }

    /// Takes a member's reply, if it is awaited.
    pub(super) fn receive(&mut self, from: NodeId, number: u64, reply: Reply) {
        if let Some(running) = self.running.get_mut(&number).filter(|running| running.missing.contains(&from))
        {
            running.missing.retain(|node| *node != from);
            running.gathered.add(reply);
        }
    }

    pub(super) fn is_overdue(&self, now: Mono) -> bool {
        self.running.values().any(|running| now >= running.until)
    }

    /// Replies to the clients whose commands have ended, and starts further ones.
    pub(super) fn advance(&mut self, next_number: &mut u64, host: &mut impl Host, now: Mono) {
        loop {
            for (_, ended) in self.running.extract_if(.., |_, it| it.missing.is_empty() || now >= it.until) {
                host.reply(ended.client, ended.gathered.merge());
            }
            let Some((client, words, gathered)) =
                self.queue.pop_front_if(|_| self.running.len() < MAX_FAN_OUTS)
            else {
                return;
            };
            let number = std::mem::replace(next_number, next_number.wrapping_add(1));
            let missing = host.reachable_others();
            for to in &missing {
                host.send(*to, AdminMessage::Request { number, client: String::new(), words: words.clone() });
            }
            self.running.insert(number, Running { client, gathered, missing, until: now + TIMEOUT });
        }
    }
}
