//! Records which keys clients use.
//!
//! A request is recorded once, where it enters the cluster, whichever path serves it. Every tick,
//! its worker sends the keys' hashes to all their replicas. Otherwise a key that is read at one
//! node would look unused at the others. A lost report only makes the choice of victims a little
//! worse.

use super::{Eviction, EvictionContext};
use crate::Group;
use crate::limits::MAX_REPORTED_ACCESSES;
use bytes::Bytes;
use proto::ops::{KeyRead, Read, StringRead, keys_of_read};
use proto::peer::Message;
use proto::request::command::Command;
use proto::values::slots::slot_of;
use shard::{StateMachine, access_hash, arbitration};

impl Eviction {
    /// Records the keys that a client's command uses.
    pub fn record_command(&mut self, command: &Command, ctx: &mut EvictionContext<'_>) {
        for_each_key(command, &mut |key| {
            let id = ctx.routing.shard_of(slot_of(key)).group();
            let hash = access_hash(key);
            if let Some(group) = ctx.groups.get_mut(&id) {
                group.record_accesses(&[hash], ctx.now.wall_ms);
            }
            if self.accessed.len() < MAX_REPORTED_ACCESSES {
                self.accessed.push((id, hash));
            }
        });
    }

    /// Sends the recorded accesses to the other replicas of their shards.
    pub fn report_accesses(&mut self, ctx: &mut EvictionContext<'_>) {
        self.accessed.sort_by_key(|(group, _)| *group);
        for of_group in self.accessed.chunk_by(|a, b| a.0 == b.0) {
            let group = of_group[0].0;
            for &node in ctx.routing.replicas(group) {
                if node != ctx.outbox.me() || !ctx.groups.contains_key(&group) {
                    let hashes = of_group.iter().map(|(_, hash)| *hash).collect();
                    ctx.outbox.send(node, Message::Accessed { group, hashes });
                }
            }
        }
        self.accessed.clear();
    }
}

impl Group {
    /// Records accesses of the keys with these hashes.
    pub fn record_accesses(&mut self, hashes: &[u32], now_ms: u64) {
        if let StateMachine::Shard(shard) = &mut self.machine {
            shard.record_accesses(hashes, now_ms);
        }
    }
}

/// Visits the keys that a command uses. For a script, those are the keys that it declares.
fn for_each_key(command: &Command, visit: &mut impl FnMut(&Bytes)) {
    match command {
        Command::Read { read: Read::String(StringRead::Get { key }), .. } => visit(key),
        Command::Read { read: Read::Key(KeyRead::Exists { keys }), .. }
        | Command::Exists { keys }
        | Command::MGet { keys } => {
            for key in keys {
                visit(key);
            }
        }
        // TYPE, TTL, OBJECT, DUMP and the like only inspect a key.
        Command::Read { read: Read::Key(_), .. } => {}
        Command::Read { read, .. } => {
            for key in keys_of_read(read).into_iter().flatten() {
                visit(key);
            }
        }
        Command::Write { write, .. } => {
            for key in arbitration::keys_of(write) {
                visit(key);
            }
        }
        Command::MSet { pairs } => {
            for (key, _) in pairs {
                visit(key);
            }
        }
        Command::Across(across) => {
            for key in &across.keys {
                visit(key);
            }
        }
        Command::Script(script) => {
            for key in &script.keys {
                visit(&script.database.stored(key));
            }
        }
        Command::Transaction { commands, .. } => {
            for command in commands {
                for_each_key(command, visit);
            }
        }
        _ => {}
    }
}
