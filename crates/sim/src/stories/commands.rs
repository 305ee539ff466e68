//! The story commands that control the world. Client commands are in `clients`.
//!
//! Invariant: an unknown word is an error and is never ignored.

use super::{Cluster, syntax};
use crate::params::scripted::LATENCY_NS;
use crate::world::id_of;
use crate::world::rules::RuleAction;
use bytes::Bytes;
use metadata::state::Change;
use proto::ids::{GroupId, LogIndex, ReplicaId, ReplicaNumber, Term};
use proto::peer::frame::Frame;
use proto::peer::{ConsensusKind, ConsensusMessage, Message};
use worker::io::Input;

/// How many keys `fill` and `empty` put into one request.
const KEYS_PER_REQUEST: usize = 20;

/// The commands that take one node, or `all`.
const OF_ONE_NODE: [&str; 8] = ["crash", "start", "stop", "pause", "disk", "clock", "isolate", "log"];

impl Cluster {
    /// Carries out a line without a client.
    pub(super) fn command(&mut self, name: &str, words: &[String]) -> Result<String, String> {
        let nodes = self.world.nodes();
        if words.first().is_some_and(|word| word == "all") && OF_ONE_NODE.contains(&name) {
            let mut printed = String::new();
            for node in 1..=nodes {
                let mut words = words.to_vec();
                words[0] = node.to_string();
                printed += &self.command(name, &words)?;
            }
            return Ok(printed);
        }
        let first = || words.first().ok_or_else(|| format!("'{name}' needs an argument"));
        let node = || syntax::node(first()?, nodes);
        match name {
            "run" if words.get(1).is_some_and(|word| word == "quietly") => {
                self.run(syntax::span_ns(first()?)?)?;
                self.take_output();
            }
            "run" => self.run(syntax::span_ns(first()?)?)?,
            // links
            "link" => self.link(words)?,
            "cut" => self.cut(words)?,
            "isolate" => {
                let lonely = node()?;
                for other in 0..nodes {
                    self.world.network.cut_direction(lonely, other);
                    self.world.network.cut_direction(other, lonely);
                }
                self.world.update_links();
            }
            "split" => self.split(words)?,
            "heal" => {
                self.world.network.heal();
                self.world.update_links();
                self.run(LATENCY_NS)?;
            }
            "hold" => self.world.rules.add(syntax::filter(words, nodes)?, RuleAction::Held),
            "lose" => self.world.rules.add(syntax::filter(words, nodes)?, RuleAction::Lost),
            "repeat" => self.world.rules.add(syntax::filter(words, nodes)?, RuleAction::Doubled),
            "deliver" => {
                self.world.deliver_held(&syntax::filter(words, nodes)?);
                self.run(3 * LATENCY_NS)?;
            }
            "overtake" => self.world.rules.stop_holding(),
            "forget" => self.world.rules.forget(&syntax::filter(words, nodes)?),
            "held" => return Ok(self.holds()),
            // machines
            "crash" => self.crash(node()?, words.get(1).map_or("kill", String::as_str))?,
            "start" => {
                let node = node()?;
                if let Err(why) = self.world.start_node(node) {
                    self.happened(&format!("{} does not start: {}", node + 1, short(&why)));
                }
            }
            "stop" => self.stop(node()?),
            "pause" => self.pause(node()?, &words[1..])?,
            "disk" => self.disk(node()?, &words[1..])?,
            "rebuild" => self.rebuild(node()?)?,
            "clock" => self.clock(node()?, &words[1..])?,
            "elect" => self.elect(node()?, words.get(1))?,
            "move" => self.move_replica(words)?,
            "remove" => {
                let change = Change::Remove { node: id_of(node()?), force: true };
                let at = self.world.machines.iter().position(|machine| machine.core().is_some());
                self.world.enqueue(at.ok_or("no node is running")?, Input::Change { change });
                self.run(LATENCY_NS)?;
            }
            "add" | "zone" | "region" | "drain" | "setting" | "await" | "voters" | "learners" => {
                return self.operate(name, words);
            }
            // clients
            "fill-up" => self.fill_up(first()?)?,
            "join" => match words {
                [name, other] => self.clients.join(name, other)?,
                _ => return Err("usage: join CLIENT OTHER".to_owned()),
            },
            "forget-session" => self.clients.forget(first()?),
            "fill" => self.fill(words, "MSET")?,
            "empty" => self.fill(words, "DEL")?,
            "count" => self.count(words)?,
            "write" => return self.write(words),
            "load" => self.load(words)?,
            "stop-load" => return self.stop_load(),
            // bounds
            "mark" => self.mark = Some(self.counts()),
            "at-most" => self.at_most(words)?,
            // inspection
            "leaders" => return Ok(self.leaders()),
            "placement" => return Ok(self.placement()),
            "state" => {
                let printed: Result<String, String> = words.iter().map(|key| self.state(key)).collect();
                return printed;
            }
            "log" => {
                let shard = words.get(1).map_or(Ok(0), |shard| shard.parse::<u32>());
                let shard = shard.map_err(|_| "invalid shard number".to_owned())?;
                let node = node()?;
                return self.log(node, GroupId(shard + 1));
            }
            "conflicts" => return self.conflicts(first()?),
            "where" => return words.iter().map(|key| self.place(key)).collect(),
            "pending" => return Ok(self.pending()),
            "equal" => return Ok(self.equality()),
            _ => return Err(format!("unknown command '{name}'")),
        }
        let description = self.take_output();
        Ok(description)
    }

    /// `elect 2`, `elect 2 shard=1`: delivers the final message of a leadership transfer to this
    /// node, so it campaigns at once. The leader did not send it and has begun no transfer, so do
    /// not use this in stories about leases.
    fn elect(&mut self, node: usize, shard: Option<&String>) -> Result<(), String> {
        let shard = match shard.map(|word| syntax::setting(word)) {
            None => 0,
            Some(("shard", number)) => {
                number.parse::<u32>().map_err(|_| "invalid shard number".to_owned())?
            }
            Some((other, _)) => return Err(format!("unknown setting '{other}' for 'elect'")),
        };
        let group = GroupId(shard + 1);
        let (leader, term) = self.newest_leader(group).ok_or("the shard has no leader")?;
        if leader == node {
            return Ok(());
        }
        let message = timeout_now(term);
        let replica_on = |node| ReplicaId::of(ReplicaNumber::INITIAL, id_of(node));
        let from = replica_on(leader);
        let to = replica_on(node);
        let frame = Frame {
            version: proto::peer::versions::Versions::FIRST,
            source: id_of(leader),
            destination: id_of(node),
            cores: Default::default(),
            hops_left: 0,
            first_sent_ms: 0,
            messages: vec![Message::Consensus { group, from, to, message }],
        };
        self.world.deliver_frame(leader, node, frame.encode());
        self.run(20 * LATENCY_NS)
    }

    /// `move 1 to 4`, `move 1 to 4 shard=1`: asks the metadata group to move the shard's replica
    /// from node 1 to node 4.
    fn move_replica(&mut self, words: &[String]) -> Result<(), String> {
        let nodes = self.world.nodes();
        let (from, to, shard) = match words {
            [from, word, to] if word == "to" => (from, to, 0),
            [from, word, to, shard] if word == "to" => (from, to, numbered(shard)?.1),
            _ => return Err("usage: move A to B".to_owned()),
        };
        let group = GroupId(u32::try_from(shard).unwrap_or_default() + 1);
        let from = id_of(syntax::node(from, nodes)?);
        let to = id_of(syntax::node(to, nodes)?);
        let at = self
            .world
            .machines
            .iter()
            .position(|machine| machine.core().is_some())
            .ok_or("no node is running")?;
        let metadata = self.world.machines[at].core().ok_or("no node is running")?.first().metadata();
        let placement = metadata.membership.groups.get(&group).ok_or("no such shard")?;
        let change = crate::faults::replica_moves::exchange(group, placement, from, to).ok_or(
            "cannot move the replica: the source has none, the target has one, or a move is in progress",
        )?;
        self.world.enqueue(at, Input::Change { change });
        self.run(LATENCY_NS)
    }

    /// `fill 1 keys=200 bytes=1000` writes that many keys through node 1; `empty 1 keys=200`
    /// deletes them.
    fn fill(&mut self, words: &[String], name: &str) -> Result<(), String> {
        let mut keys = 100;
        let mut bytes = 1_000;
        let (who, settings) = words.split_first().ok_or("missing node number")?;
        for word in settings {
            match numbered(word)? {
                ("keys", number) => keys = number,
                ("bytes", number) => bytes = number,
                (other, _) => return Err(format!("unknown setting '{other}'; use keys or bytes")),
            }
        }
        for first in (0..keys).step_by(KEYS_PER_REQUEST) {
            let mut line = vec![name.to_owned()];
            for key in first..(first + KEYS_PER_REQUEST).min(keys) {
                line.push(format!("filling:{key}"));
                line.extend((name == "MSET").then(|| "x".repeat(bytes)));
            }
            let printed = self.ask(&format!("{who}.fill"), &line, &[])?;
            if !printed.ends_with("OK\n") && name == "MSET" {
                return Err("a write of 'fill' was rejected".to_owned());
            }
        }
        Ok(())
    }

    /// `fill-up 1` writes through node 1 until its memory is full.
    fn fill_up(&mut self, who: &str) -> Result<(), String> {
        for key in 0..10_000 {
            let line = ["SET".to_owned(), format!("filling:{key}"), "x".repeat(1_000)];
            if self.ask(&format!("{who}.fill"), &line, &[])?.contains("OOM") {
                return Ok(());
            }
        }
        Err("the memory limit was not reached".to_owned())
    }

    /// `count 1 n carol from=1 to=80`: the client `carol` increments `n` through node 1, once with
    /// each of these request IDs.
    fn count(&mut self, words: &[String]) -> Result<(), String> {
        let [who, key, name, from, to] = words else {
            return Err("usage: count NODE KEY CLIENT from=N to=N".to_owned());
        };
        for number in numbered(from)?.1..=numbered(to)?.1 {
            let line = format!("WITH {key} linearizable ID {name}:{number} DO INCR {key}");
            let line: Vec<String> = line.split(' ').map(str::to_owned).collect();
            self.ask(&format!("{who}.count"), &line, &[])?;
        }
        Ok(())
    }
}

fn numbered(word: &str) -> Result<(&str, usize), String> {
    let (key, value) = syntax::setting(word);
    value.parse().map(|number| (key, number)).map_err(|_| format!("invalid number '{value}'"))
}

/// The message with which a leader makes another replica campaign at once.
fn timeout_now(term: Term) -> ConsensusMessage {
    ConsensusMessage {
        kind: ConsensusKind::TimeoutNow,
        term,
        log_term: Term(0),
        index: LogIndex(0),
        commit: LogIndex(0),
        commit_term: Term(0),
        reject: false,
        reject_hint: LogIndex(0),
        request_snapshot: LogIndex(0),
        priority: 0,
        context: Bytes::new(),
        entries: Vec::new(),
    }
}

/// The first clause of an error message, without the offsets that follow.
fn short(why: &str) -> &str {
    why.split(['.', ';', '(']).next().unwrap_or(why).trim()
}
