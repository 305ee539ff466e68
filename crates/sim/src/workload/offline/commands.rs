//! Draws the commands for one key, as lines. Several lines are a transaction.

use super::elements::{Element, text_of};
use crate::clients::call::Call;
use crate::world::random::Random;
use proto::limit_scale::LimitScale;
use proto::log::entry::ClientRequestId;
use proto::request::level::Level;
use proto::values::slots::slot_of;
use shard::limits::MAX_REPLIES_PER_CLIENT;
use std::collections::BTreeMap;

/// The name of the client that reuses request IDs, and how many numbers it takes for one.
const CARELESS: &str = "careless";
const NUMBERS_PER_REUSED_ID: u64 = 16;

/// Whether another write may have the request ID of this call.
pub(super) fn has_careless_id(call: &Call) -> bool {
    call.id.as_ref().is_some_and(|id| *id.client == *CARELESS.as_bytes())
}

/// The type of a key's value. It never changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ValueType {
    Hash,
    List,
    Set,
    SortedSet,
    String,
}

impl ValueType {
    pub(super) const ALL: [ValueType; 5] =
        [ValueType::Hash, ValueType::List, ValueType::Set, ValueType::SortedSet, ValueType::String];
}

/// The source of all commands, levels and request IDs.
pub(super) struct Source {
    ttl_ms: u64,
    scale: LimitScale,
    pub(super) random: Random,
    last_number: u64,
    last_element: Element,
    sent: BTreeMap<String, Vec<Element>>,
}

impl Source {
    pub(super) fn new(ttl_ms: u64, scale: LimitScale, random: Random) -> Source {
        Source { ttl_ms, scale, random, last_number: 0, last_element: 0, sent: BTreeMap::new() }
    }

    /// The size of a client's window of request IDs. Filling that of a shard with the current rules
    /// takes long, so this is mostly that of the earlier ones.
    pub(super) fn window(&self) -> usize {
        let scale = if self.last_number.is_multiple_of(8) { self.scale } else { LimitScale::default() };
        scale.times(MAX_REPLIES_PER_CLIENT)
    }

    /// A new number for a key or a request ID.
    pub(super) fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    pub(super) fn new_id(&mut self, client: &str) -> ClientRequestId {
        ClientRequestId::new(client, self.next_number())
    }

    /// An ID that other writes get too.
    pub(super) fn careless_id(&mut self) -> ClientRequestId {
        ClientRequestId::new(CARELESS, 1 + self.next_number() / NUMBERS_PER_REUSED_ID)
    }

    pub(super) fn weak_level(&mut self) -> Level {
        if self.random.chance(1, 5) { Level::Causal } else { Level::Eventual }
    }

    pub(super) fn any_level(&mut self) -> Level {
        if self.random.chance(1, 8) { Level::Linearizable } else { self.weak_level() }
    }

    pub(super) fn commands<'a>(&'a mut self, key: &'a str, wall_ms: Option<u64>) -> Commands<'a> {
        Commands {
            ttl_ms: self.ttl_ms,
            value_type: ValueType::ALL[usize::from(slot_of(key.as_bytes()).0) % ValueType::ALL.len()],
            random: &mut self.random,
            key,
            last_element: &mut self.last_element,
            sent: self.sent.entry(key.to_owned()).or_default(),
            wall_ms,
        }
    }
}

/// What is needed to draw commands for one key.
pub(super) struct Commands<'a> {
    pub(super) random: &'a mut Random,
    key: &'a str,
    pub(super) value_type: ValueType,
    /// The world's newest element.
    last_element: &'a mut Element,
    /// The elements that were sent to this key.
    sent: &'a mut Vec<Element>,
    ttl_ms: u64,
    /// The node's wall clock, if expiries are to be absolute times.
    wall_ms: Option<u64>,
}

impl Commands<'_> {
    fn new_element(&mut self) -> String {
        *self.last_element += 1;
        self.sent.push(*self.last_element);
        text_of(*self.last_element)
    }

    fn add(&mut self) -> String {
        let key = self.key;
        let element = self.new_element();
        match self.value_type {
            ValueType::Hash => format!("HSET {key} {element} 1"),
            ValueType::List => format!("RPUSH {key} {element}"),
            ValueType::Set => format!("SADD {key} {element}"),
            ValueType::SortedSet => format!("ZADD {key} GT {} {element}", self.last_element),
            ValueType::String => format!("APPEND {key} {element}"),
        }
    }

    /// Adds an element in a way that can lose to other writes.
    fn assign(&mut self) -> String {
        let key = self.key;
        match self.value_type {
            ValueType::Hash => {
                let value = self.new_element();
                // It is not the name of a field, so no command can remove it by name.
                self.sent.pop();
                format!("HSET {key} newest {value}")
            }
            ValueType::String if self.random.chance(1, 4) => format!("SET {key} {}", self.new_element()),
            ValueType::String => format!("SET {key} {} {}", self.new_element(), self.expiry_option()),
            ValueType::List | ValueType::Set | ValueType::SortedSet => self.add(),
        }
    }

    fn remove(&mut self) -> String {
        let recent = self.sent.iter().rev().nth(self.random.index(6)).copied().unwrap_or(0);
        let key = self.key;
        let element = text_of(recent);
        match self.value_type {
            ValueType::Hash => format!("HDEL {key} {element}"),
            ValueType::List => format!("LTRIM {key} -4 -1"),
            ValueType::Set => format!("SREM {key} {element}"),
            ValueType::SortedSet if self.random.chance(1, 2) => format!("ZREM {key} {element}"),
            ValueType::SortedSet => format!("ZREMRANGEBYRANK {key} 0 0"),
            ValueType::String => format!("DEL {key}"),
        }
    }

    fn read(&self) -> String {
        let key = self.key;
        match self.value_type {
            ValueType::Hash => format!("HGETALL {key}"),
            ValueType::List => format!("LRANGE {key} 0 -1"),
            ValueType::Set => format!("SMEMBERS {key}"),
            ValueType::SortedSet => format!("ZRANGE {key} 0 -1"),
            ValueType::String => format!("GET {key}"),
        }
    }

    fn expiry_option(&self) -> String {
        match self.wall_ms {
            Some(wall_ms) => format!("PXAT {}", wall_ms + self.ttl_ms),
            None => format!("PX {}", self.ttl_ms),
        }
    }

    pub(super) fn expire(&self, ttl_ms: u64) -> String {
        match self.wall_ms {
            Some(wall_ms) => format!("PEXPIREAT {} {}", self.key, wall_ms + ttl_ms),
            None => format!("PEXPIRE {} {ttl_ms}", self.key),
        }
    }

    /// A request that removes nothing, and whose expiry is always the same time away. A transaction
    /// is a renewal that returns what it found.
    pub(super) fn of_cart(&mut self) -> Vec<String> {
        match self.random.below(8) {
            0..3 => vec![self.add()],
            3 => vec![self.expire(self.ttl_ms)],
            4 | 5 => vec![self.expire(self.ttl_ms), self.read()],
            _ => vec![self.add(), self.expire(self.ttl_ms), self.read()],
        }
    }

    /// A request that renews the key.
    pub(super) fn of_sliding(&mut self) -> Vec<String> {
        let renewal = self.expire(self.ttl_ms);
        match self.random.below(8) {
            0..4 => vec![self.add(), renewal],
            4 | 5 => vec![renewal],
            _ => vec![renewal, self.read()],
        }
    }

    /// A request that adds an element of this size, which no command removes by name.
    pub(super) fn of_large_value(&mut self, bytes: usize) -> Vec<String> {
        let line = self.add() + &"_".repeat(bytes);
        self.sent.pop();
        vec![line, self.expire(self.ttl_ms)]
    }

    /// Any request that the weak levels support.
    pub(super) fn any(&mut self) -> Vec<String> {
        let key = self.key;
        let ttl_ms = self.ttl_ms;
        match self.random.below(32) {
            0..7 => vec![self.add()],
            7..9 => vec![self.assign()],
            9 if self.value_type == ValueType::String => {
                vec![format!("GETEX {key} {}", self.expiry_option())]
            }
            9..15 => vec![self.expire(ttl_ms)],
            15 => vec![self.expire(ttl_ms / 8)],
            16 if self.random.chance(1, 2) => vec![format!("PERSIST {key}")],
            16 => vec![self.expire(3 * ttl_ms)],
            17 => vec![format!("{} NX", self.expire(ttl_ms))],
            18 | 19 => vec![self.remove()],
            20 => vec![format!("DEL {key}")],
            21 | 22 => vec![self.assign(), self.add(), self.expire(ttl_ms)],
            23 => vec![self.add(), format!("{} NX", self.expire(ttl_ms)), self.read()],
            24 if self.random.chance(1, 2) => vec![format!("DEL {key}"), self.add(), self.expire(ttl_ms)],
            24 => vec![self.assign(), self.add()],
            25..28 => vec![self.expire(ttl_ms), self.read()],
            28 => vec![format!("PEXPIRETIME {key}")],
            _ => vec![self.read()],
        }
    }
}
