//! A key with a common past, and then a partition of nodes 1 and 2 from node 0, with a record of
//! what clients sent. It also tells what one Redis server would have made of that.

use super::commands::{Draw, FAMILIES, NAMES, is_weak, write_of};
use super::world::{KEY, Miniature, TICK_MS};
use crate::checkers::oracle::{Picture, element, names, picture, state_at};
use crate::world::random::Random;
use bytes::Bytes;
use proto::hlc::Timestamp;
use std::collections::BTreeSet;
use storage::state::Item;

/// A time to live that does not end within a world, in ticks.
pub(super) const LONG: u64 = 5_000;
pub(super) const STRING: usize = 0;
pub(super) const LIST: usize = 1;
pub(super) const HASH: usize = 2;
pub(super) const SET: usize = 3;
pub(super) const SORTED_SET: usize = 4;
pub(super) const DOCUMENT: usize = 5;
pub(super) const ALL_TYPES: &[usize] = &[STRING, LIST, HASH, SET, SORTED_SET, DOCUMENT];

/// Runs a request on one server at this time.
pub(super) fn serve(item: Option<Item>, lines: &[String], now_ms: u64) -> Option<Item> {
    let now = Timestamp::from_wall_ms(now_ms);
    let mut state = state_at(now);
    if let Some(item) = item {
        state.load(KEY.as_bytes(), item);
    }
    for write in lines.iter().filter_map(|line| write_of(line)) {
        datatypes::apply(&mut state, now, &write);
    }
    state.get(KEY.as_bytes()).map(|item| item.to_item())
}

/// The value of an item at this time.
pub(super) fn seen_at(item: Option<Item>, now_ms: u64) -> Option<Picture> {
    let mut state = state_at(Timestamp::from_wall_ms(now_ms));
    if let Some(item) = item {
        state.load(KEY.as_bytes(), item);
    }
    picture(&state, KEY.as_bytes())
}

/// Whether a command begins with one of these texts, which `;` separates.
pub(super) fn is_among(line: &str, beginnings: &str) -> bool {
    let line = line.replacen(&format!(" {KEY}"), "", 1) + " ";
    beginnings.split("; ").any(|beginning| line.starts_with(beginning))
}

/// A world with its random choices.
pub(super) struct Run {
    pub(super) world: Miniature,
    pub(super) random: Random,
    pub(super) family: usize,
    /// The times to live of its commands, in ticks.
    pub(super) lifetimes: Vec<u64>,
    base: Option<Item>,
    /// Each request with its node and its time.
    pub(super) sent: Vec<(usize, u64, Vec<String>)>,
}

impl Run {
    pub(super) fn new(world: Miniature, random: Random) -> Run {
        Run { world, random, family: STRING, lifetimes: vec![LONG], base: None, sent: Vec::new() }
    }

    /// Creates a value of one of these types with one of these lifetimes, and begins the partition.
    pub(super) fn begin(&mut self, families: &[usize], lifetimes: &[Option<u64>], may_be_absent: bool) {
        self.family = *self.random.pick(families);
        if !may_be_absent || self.random.chance(4, 5) {
            let expiry =
                self.random.pick(lifetimes).map(|ticks| format!("PEXPIRE {KEY} {}", ticks * TICK_MS));
            let lines: Vec<String> = [self.fill(FAMILIES[self.family].0)].into_iter().chain(expiry).collect();
            self.world.strong(0, &lines);
            self.base = serve(None, &lines, self.world.now_ms);
        }
        self.world.settle([0, 1, 2]);
        self.world.is_cut_off = [false, true, true];
        self.world.tick(2);
    }

    fn with_draw<T>(&mut self, draw: impl FnOnce(Draw<'_>, &mut Random) -> T) -> T {
        let lifetimes_ms: Vec<u64> = self.lifetimes.iter().map(|ticks| ticks * TICK_MS).collect();
        draw(
            Draw { key: KEY, family: self.family, lifetimes_ms: &lifetimes_ms, now_ms: self.world.now_ms },
            &mut self.random,
        )
    }

    pub(super) fn fill(&mut self, template: &str) -> String {
        self.with_draw(|draw, random| draw.fill(template, random))
    }

    /// A command of the key alone that a filter accepts, if there is one.
    pub(super) fn command(&mut self, is_strong: bool, accepts: impl Fn(&str) -> bool) -> Vec<String> {
        let has_one_key = |line: &str| !line.contains(&format!("{KEY}2")) && write_of(line).is_some();
        self.any_command(is_strong, |line| has_one_key(line) && accepts(line))
    }

    pub(super) fn any_command(&mut self, is_strong: bool, accepts: impl Fn(&str) -> bool) -> Vec<String> {
        self.with_draw(|draw, random| {
            draw.command(random, |line| accepts(line) && (is_strong || is_weak(line)))
        })
        .into_iter()
        .collect()
    }

    /// A command or a transaction.
    pub(super) fn request(&mut self, is_strong: bool, accepts: impl Fn(&str) -> bool) -> Vec<String> {
        (0..*self.random.pick(&[1, 1, 2, 3])).flat_map(|_| self.command(is_strong, &accepts)).collect()
    }

    pub(super) fn send(&mut self, node: usize, mut lines: Vec<String>, is_strong: bool) {
        if is_strong {
            self.world.strong(node, &lines);
        } else {
            lines = self.world.weak(node, &lines);
        }
        self.sent.push((node, self.world.now_ms, lines));
        if node == 0 {
            self.world.deliver(0, usize::MAX);
            self.world.catch_up(0, usize::MAX);
        }
        if self.random.chance(1, 8) {
            self.world.forget();
        }
    }

    /// Ends the partition after this many ticks, and returns the value.
    pub(super) fn heal(&mut self, pause: u64) -> Option<Picture> {
        self.world.tick(pause);
        self.world.settle(*self.random.pick(&[[0, 1, 2], [0, 2, 1]]))
    }

    pub(super) fn base(&self) -> Option<Picture> {
        self.base.as_ref().map(Picture::of)
    }

    /// The value on one server that gets the requests of one node after those of another, or
    /// without nodes all in real time.
    pub(super) fn redis(&self, nodes: &[usize]) -> Option<Picture> {
        let of_nodes = nodes.iter().flat_map(|node| self.sent.iter().filter(move |(at, ..)| at == node));
        let requests: Vec<_> = if nodes.is_empty() { self.sent.iter().collect() } else { of_nodes.collect() };
        seen_at(
            requests.into_iter().fold(self.base.clone(), |item, (_, time, lines)| serve(item, lines, *time)),
            self.world.now_ms,
        )
    }

    /// The commands that a node has acknowledged.
    pub(super) fn commands(&self, node: usize) -> impl Iterator<Item = &String> {
        self.sent.iter().filter(move |(at, ..)| *at == node).flat_map(|(.., lines)| lines)
    }

    /// The elements that a side has mentioned or changed, with an empty name for a value without
    /// elements. Also whether the side ever had no key.
    pub(super) fn touched(&self, node: usize) -> (BTreeSet<Bytes>, bool) {
        let mut item = self.base.clone();
        let mut was_absent = item.is_none();
        let mut touched = BTreeSet::new();
        for (_, time, lines) in self.sent.iter().filter(|(at, ..)| *at == node) {
            for line in lines {
                let old = item.as_ref().map(Picture::of);
                item = serve(item, std::slice::from_ref(line), *time);
                let new = item.as_ref().map(Picture::of);
                was_absent |= new.is_none();
                touched.extend(
                    names(&old)
                        .chain(names(&new))
                        .filter(|name| element(&old, name) != element(&new, name))
                        .cloned(),
                );
                let words: Vec<&str> = line.split(|it: char| !it.is_ascii_alphanumeric()).collect();
                let replaces = is_among(line, REPLACING);
                let has_name = |name: &&str| {
                    replaces || words.contains(name) || name.is_empty() && !is_among(line, EXPIRIES)
                };
                touched.extend(["", "old"].into_iter().chain(NAMES).filter(has_name).map(Bytes::from));
            }
        }
        (touched, was_absent)
    }
}

/// The commands that write only the expiry, and those that write the whole value.
pub(super) const EXPIRIES: &str = "PEXPIRE; EXPIRE; PERSIST; GETEX";
pub(super) const REPLACING: &str =
    "SET ; SETEX; PSETEX; MSET; DEL; UNLINK; PEXPIRE 0; JSON.SET $ ; JSON.DEL $ ; JSON.MSET; JSON.ARRTRIM";
