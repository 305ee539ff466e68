//! Lua 5.1 patterns (section 5.4.1 of its manual).
//!
//! Lua's own matcher recurses without a bound and cannot be interrupted. This one compiles a
//! pattern to a list of items, backtracks on a stack in the heap, and charges every step.
//!
//! A pattern has no alternatives or repeated groups. So the stack has at most one entry for each
//! item, and backtracking need not restore captures: each is set again before it is read.

use crate::budget::{Meter, Reservation};
use crate::limits::MAX_SCRIPT_PATTERN_ITEMS;
use mlua::Error;
use proto::scaling::Limit;
use std::ops::Range;

const MAX_CAPTURES: usize = 32;

/// A set of bytes.
#[derive(Clone, Copy, Default)]
struct Set([u64; 4]);

impl Set {
    /// The bytes of inclusive ranges, given as consecutive pairs.
    const fn of(ranges: &[u8]) -> Set {
        let mut words = [0; 4];
        let mut at = 0;
        while at < ranges.len() {
            let mut byte = ranges[at] as usize;
            while byte <= ranges[at + 1] as usize {
                words[byte / 64] |= 1 << (byte % 64);
                byte += 1;
            }
            at += 2;
        }
        Set(words)
    }

    /// The meaning of `%` followed by this byte.
    fn escaped(byte: u8) -> Set {
        let class = match byte.to_ascii_lowercase() {
            b'a' => const { Set::of(b"azAZ") },
            b'c' => const { Set::of(b"\0\x1f\x7f\x7f") },
            b'd' => const { Set::of(b"09") },
            b'l' => const { Set::of(b"az") },
            b'p' => const { Set::of(b"!/:@[`{~") },
            b's' => const { Set::of(b"\t\r  ") },
            b'u' => const { Set::of(b"AZ") },
            b'w' => const { Set::of(b"azAZ09") },
            b'x' => const { Set::of(b"afAF09") },
            b'z' => const { Set::of(b"\0\0") },
            _ => return Set::of(&[byte, byte]),
        };
        if byte.is_ascii_uppercase() { class.complement() } else { class }
    }

    fn complement(self) -> Set {
        Set(self.0.map(|word| !word))
    }

    fn union(self, other: Set) -> Set {
        Set(std::array::from_fn(|at| self.0[at] | other.0[at]))
    }

    #[inline]
    fn has(&self, byte: u8) -> bool {
        self.0[usize::from(byte / 64)] >> (byte % 64) & 1 == 1
    }
}

enum Item {
    One(Set),
    /// As many as possible: `*`, `+` and `?`.
    Longest {
        set: Set,
        needs_one: bool,
        repeats: bool,
    },
    /// As few as possible: `-`.
    Shortest(Set),
    Open(usize),
    Close(usize),
    /// `%1` to `%9`.
    BackReference(usize),
    /// `%b`.
    Balanced(u8, u8),
    /// `%f`.
    Frontier(Set),
    End,
    /// Lua reports a malformed pattern only when matching reaches the error.
    Malformed(&'static str),
}

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Unfinished,
    Text,
    Position,
}

/// The content of a capture after a match.
pub(crate) enum Capture {
    Text(Range<usize>),
    /// Counted from 1.
    Position(usize),
}

/// A repetition that can still try another length.
struct Choice {
    item: usize,
    /// Where it ends now.
    at: usize,
    /// Where its shortest form ends.
    least: usize,
}

/// A compiled pattern, with the captures of its last match.
pub(crate) struct Pattern<'a> {
    items: Vec<Item>,
    captures: Vec<(Kind, Range<usize>)>,
    choices: Vec<Choice>,
    meter: &'a Meter,
    memory: Reservation<'a>,
}

impl<'a> Pattern<'a> {
    /// `text` is without a leading anchor. In Lua 5.1 a pattern ends at its first zero byte.
    pub(crate) fn compile(text: &[u8], meter: &'a Meter) -> mlua::Result<Pattern<'a>> {
        let mut rest = &text[..memchr::memchr(0, text).unwrap_or(text.len())];
        meter.spend(3 * rest.len())?;
        let items = Vec::with_capacity(rest.len().min(16));
        let mut pattern =
            Pattern { items, captures: Vec::new(), choices: Vec::new(), meter, memory: meter.reservation() };
        while !rest.is_empty() {
            if pattern.items.len() == Limit::ScriptPattern.of(MAX_SCRIPT_PATTERN_ITEMS) {
                let error = Limit::ScriptPattern.abort("ERR pattern too complex");
                return Err(meter.abort(error.discarding("script")));
            }
            pattern.memory.grow(size_of::<Item>() + size_of::<Choice>())?;
            let (item, after) = pattern.item(rest).unwrap_or_else(|error| (Item::Malformed(error), &[]));
            pattern.items.push(item);
            rest = after;
        }
        Ok(pattern)
    }

    /// The first item of `text`, and what follows it.
    fn item<'t>(&mut self, text: &'t [u8]) -> Result<(Item, &'t [u8]), &'static str> {
        let (set, rest) = match text {
            [b'(', ..] if self.captures.len() == MAX_CAPTURES => return Err("too many captures"),
            [b'(', rest @ ..] => {
                let closed = rest.strip_prefix(b")");
                self.captures.push((if closed.is_some() { Kind::Position } else { Kind::Unfinished }, 0..0));
                return Ok((Item::Open(self.captures.len() - 1), closed.unwrap_or(rest)));
            }
            [b')', rest @ ..] => {
                let open = self.captures.iter().rposition(|(kind, _)| *kind == Kind::Unfinished);
                let index = open.ok_or("invalid pattern capture")?;
                self.captures[index].0 = Kind::Text;
                return Ok((Item::Close(index), rest));
            }
            [b'$'] => return Ok((Item::End, &[])),
            [b'%'] | [] => return Err("malformed pattern (ends with '%')"),
            [b'%', b'b', open, close, rest @ ..] => return Ok((Item::Balanced(*open, *close), rest)),
            [b'%', b'b', ..] => return Err("unbalanced pattern"),
            [b'%', b'f', b'[', rest @ ..] => {
                return bracket(rest).map(|(set, rest)| (Item::Frontier(set), rest));
            }
            [b'%', b'f', ..] => return Err("missing '[' after '%f' in pattern"),
            [b'%', digit @ b'0'..=b'9', rest @ ..] => {
                let index = usize::from(digit.wrapping_sub(b'1'));
                return match self.captures.get(index) {
                    None | Some((Kind::Unfinished, _)) => Err("invalid capture index"),
                    Some(_) => Ok((Item::BackReference(index), rest)),
                };
            }
            [b'%', byte, rest @ ..] => (Set::escaped(*byte), rest),
            [b'[', rest @ ..] => bracket(rest)?,
            [b'.', rest @ ..] => (Set::default().complement(), rest),
            [byte, rest @ ..] => (Set::of(&[*byte, *byte]), rest),
        };
        Ok(match rest {
            [b'-', rest @ ..] => (Item::Shortest(set), rest),
            [sign @ (b'*' | b'+' | b'?'), rest @ ..] => {
                (Item::Longest { set, needs_one: *sign == b'+', repeats: *sign != b'?' }, rest)
            }
            _ => (Item::One(set), rest),
        })
    }

    /// The first match that begins at or after `from`.
    pub(crate) fn find(&mut self, subject: &[u8], from: usize) -> mlua::Result<Option<Range<usize>>> {
        let mut start = from;
        while start <= subject.len() {
            if let Some(Item::One(set) | Item::Longest { set, needs_one: true, .. }) = self.items.first() {
                let skipped = subject[start..].iter().take_while(|byte| !set.has(**byte)).count();
                self.meter.spend(skipped / 4)?;
                start += skipped;
            }
            if let Some(found) = self.match_at(subject, start)? {
                return Ok(Some(found));
            }
            start += 1;
        }
        Ok(None)
    }

    /// The match that begins exactly at `start`.
    pub(crate) fn match_at(&mut self, subject: &[u8], start: usize) -> mlua::Result<Option<Range<usize>>> {
        self.choices.clear();
        let mut item = 0;
        let mut at = start;
        while item < self.items.len() {
            self.meter.spend(1)?;
            (item, at) = match self.step(item, subject, at)? {
                Some(end) => (item + 1, end),
                None => match self.backtrack(subject) {
                    Some(retry) => retry,
                    None => return Ok(None),
                },
            };
        }
        Ok(Some(start..at))
    }

    /// Matches one item, and returns where it ends.
    #[inline]
    fn step(&mut self, item: usize, subject: &[u8], at: usize) -> mlua::Result<Option<usize>> {
        let rest = &subject[at..];
        Ok(match &self.items[item] {
            Item::One(set) => rest.first().filter(|byte| set.has(**byte)).map(|_| at + 1),
            Item::Longest { set, needs_one, repeats } => {
                let most = if *repeats { usize::MAX } else { 1 };
                let count = rest.iter().take(most).take_while(|byte| set.has(**byte)).count();
                self.meter.spend(count / 4)?;
                let least = at + usize::from(*needs_one);
                let end = at + count;
                if end > least {
                    self.choices.push(Choice { item, at: end, least });
                }
                (end >= least).then_some(end)
            }
            Item::Shortest(_) => {
                self.choices.push(Choice { item, at, least: at });
                Some(at)
            }
            Item::Open(index) => {
                self.captures[*index].1.start = at;
                Some(at)
            }
            Item::Close(index) => {
                self.captures[*index].1.end = at;
                Some(at)
            }
            Item::BackReference(index) => match &self.captures[*index] {
                (Kind::Text, range) if range.len() <= rest.len() => {
                    self.meter.spend(range.len() / 64)?;
                    rest.starts_with(&subject[range.clone()]).then_some(at + range.len())
                }
                _ => None,
            },
            Item::Balanced(open, close) if rest.first() == Some(open) => {
                let mut depth = 1_usize;
                let inner = rest[1..].iter().position(|byte| {
                    depth = if byte == close { depth - 1 } else { depth + usize::from(byte == open) };
                    depth == 0
                });
                self.meter.spend(inner.unwrap_or(rest.len()) / 4)?;
                inner.map(|inner| at + inner + 2)
            }
            Item::Balanced(..) => None,
            Item::Frontier(set) => {
                let before = subject[..at].last().copied().unwrap_or(0);
                (!set.has(before) && set.has(rest.first().copied().unwrap_or(0))).then_some(at)
            }
            Item::End => rest.is_empty().then_some(at),
            Item::Malformed(error) => return Err(Error::runtime(error)),
        })
    }

    /// Changes the length of the last repetition that has another one. Returns the item and the
    /// position at which matching continues.
    #[inline]
    fn backtrack(&mut self, subject: &[u8]) -> Option<(usize, usize)> {
        loop {
            let choice = self.choices.last_mut()?;
            let next = match &self.items[choice.item] {
                Item::Shortest(set) => {
                    subject.get(choice.at).filter(|byte| set.has(**byte)).map(|_| choice.at + 1)
                }
                _ => (choice.at > choice.least).then(|| choice.at - 1),
            };
            if let Some(at) = next {
                choice.at = at;
                return Some((choice.item + 1, at));
            }
            self.choices.pop();
        }
    }

    /// The longest subject on which any backtracking matcher needs at most `steps` steps, for all
    /// start positions together. `None` if there is none, or if matching can raise an error.
    pub(crate) fn longest_subject(&self, steps: f64) -> Option<usize> {
        let mut steps = steps / (self.items.len() + 1) as f64;
        let mut exponent = 1;
        for item in &self.items {
            match item {
                Item::Malformed(_) => return None,
                Item::Longest { repeats: false, .. } => steps /= 2.0,
                Item::Longest { .. } | Item::Shortest(_) | Item::BackReference(_) | Item::Balanced(..) => {
                    exponent += 1
                }
                Item::One(_) | Item::Open(_) | Item::Close(_) | Item::Frontier(_) | Item::End => {}
            }
        }
        let is_finished = self.captures.iter().all(|(kind, _)| *kind != Kind::Unfinished);
        if !is_finished {
            return None;
        }
        (steps.powf(1.0 / f64::from(exponent)) as usize).checked_sub(1)
    }

    pub(crate) fn capture_count(&self) -> usize {
        self.captures.len()
    }

    /// A capture of the last match, counted from 0. Without captures the first is the whole match.
    pub(crate) fn capture(&self, index: usize, whole: &Range<usize>) -> mlua::Result<Capture> {
        match self.captures.get(index) {
            Some((Kind::Text, range)) => Ok(Capture::Text(range.clone())),
            Some((Kind::Position, range)) => Ok(Capture::Position(range.start + 1)),
            Some((Kind::Unfinished, _)) => Err(Error::runtime("unfinished capture")),
            None if index == 0 => Ok(Capture::Text(whole.clone())),
            None => Err(Error::runtime("invalid capture index")),
        }
    }
}

/// The set whose `[` precedes `text`, and what follows its `]`.
fn bracket(text: &[u8]) -> Result<(Set, &[u8]), &'static str> {
    let negated = text.strip_prefix(b"^");
    let text = negated.unwrap_or(text);
    // A `]` in the first place is a member.
    let mut end = 0;
    loop {
        match text.get(end) {
            None => return Err("malformed pattern (missing ']')"),
            Some(b']') if end > 0 => break,
            Some(b'%') => end += 2,
            Some(_) => end += 1,
        }
    }
    let mut set = Set::default();
    let mut members = &text[..end];
    loop {
        let more;
        (more, members) = match members {
            [] => break,
            // The `%` before it was the end of a range.
            [b'%'] => (Set::escaped(b']'), &[][..]),
            [b'%', byte, rest @ ..] => (Set::escaped(*byte), rest),
            [first, b'-', last, rest @ ..] => (Set::of(&[*first, *last]), rest),
            [byte, rest @ ..] => (Set::of(&[*byte, *byte]), rest),
        };
        set = set.union(more);
    }
    Ok((if negated.is_some() { set.complement() } else { set }, &text[end + 1..]))
}
