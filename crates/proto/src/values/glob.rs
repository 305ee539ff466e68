//! Redis's glob patterns: `*`, `?`, `[a-z]`, `[^…]`, and `\` to escape a character.
//!
//! A pattern is parsed once and then matched against many names. Its stars separate segments, which
//! must be found in order. Each segment is matched as early as possible, because a later star can
//! consume whatever an earlier one leaves.
//!
//! A short segment is compared at each position. A bit-parallel automaton finds a longer one,
//! handling 64 states per step. The time is therefore the length of the name times the length of
//! the pattern in words, regardless of their content ([`Pattern::steps`]). An unclosed `[` extends
//! to the end of the pattern, as in Redis.

use crate::limits::MAX_PATTERN_BYTES;
use std::ops::Range;

/// Whether a pattern matches a text. A pattern longer than the limit matches nothing.
pub fn matches(pattern: &[u8], text: &[u8]) -> bool {
    matcher(pattern, text.len())(text)
}

/// Like [`matches()`], for many texts of at most `longest` bytes. It parses only as much of a long
/// pattern as could match those.
pub fn matcher(pattern: &[u8], longest: usize) -> impl Fn(&[u8]) -> bool + use<> {
    let parsed = if pattern.len() <= MAX_PATTERN_BYTES { Pattern::for_texts(pattern, longest) } else { None };
    move |text| {
        debug_assert!(text.len() <= longest);
        parsed.as_ref().is_some_and(|parsed| parsed.matches(text))
    }
}

/// A segment of up to this many elements gets no automaton, whose table has at least 2 KiB.
const SHORT_SEGMENT: usize = 8;

/// The bytes that one element of a pattern matches.
type ByteSet = [u64; 4];

fn has(set: &ByteSet, byte: u8) -> bool {
    set[usize::from(byte / 64)] >> (byte % 64) & 1 == 1
}

fn put(set: &mut ByteSet, byte: u8) {
    set[usize::from(byte / 64)] |= 1 << (byte % 64);
}

/// The bytes of a set, in rising order.
fn bytes_in(set: &ByteSet) -> impl Iterator<Item = usize> {
    set.iter().enumerate().flat_map(|(at, word)| {
        let rests = std::iter::successors(Some(*word), |rest| Some(rest & rest.wrapping_sub(1)));
        rests.take_while(|rest| *rest != 0).map(move |rest| 64 * at + rest.trailing_zeros() as usize)
    })
}

/// Whether each element matches the byte at its index.
fn fits(elements: &[ByteSet], text: &[u8]) -> bool {
    elements.iter().zip(text).all(|(set, byte)| has(set, *byte))
}

/// A parsed pattern.
#[derive(Clone, Debug)]
pub struct Pattern {
    /// All elements, without the stars. Each matches one byte.
    elements: Vec<ByteSet>,
    /// The number of elements before the first star; `None` without a star.
    first_len: Option<usize>,
    /// The segments that must follow somewhere, in this order.
    between: Vec<Segment>,
    /// The index of the first element after the last star.
    last_start: usize,
}

/// A segment: the elements between two stars.
#[derive(Clone, Debug)]
enum Segment {
    /// The indexes of its elements.
    Short(Range<usize>),
    Long(Box<Automaton>),
}

impl Segment {
    /// The segment from this index to the end of the elements.
    fn new(elements: &[ByteSet], start: usize) -> Segment {
        if elements.len() - start <= SHORT_SEGMENT {
            Segment::Short(start..elements.len())
        } else {
            Segment::Long(Box::new(Automaton::new(&elements[start..])))
        }
    }

    /// The index after the first occurrence of the segment.
    fn find(&self, elements: &[ByteSet], text: &[u8], reached: &mut Vec<u64>) -> Option<usize> {
        match self {
            Segment::Short(indexes) => {
                let own = &elements[indexes.clone()];
                let start = text.windows(own.len()).position(|window| fits(own, window))?;
                Some(start + own.len())
            }
            Segment::Long(automaton) => automaton.find(text, reached),
        }
    }
}

#[derive(Clone, Debug)]
struct Automaton {
    len: usize,
    /// For each byte the elements that match it, as bits.
    masks: Vec<u64>,
    words: usize,
}

impl Automaton {
    fn new(elements: &[ByteSet]) -> Automaton {
        let words = elements.len().div_ceil(64);
        let mut masks = vec![0; 256 * words];
        for (at, element) in elements.iter().enumerate() {
            for byte in bytes_in(element) {
                masks[byte * words + at / 64] |= 1 << (at % 64);
            }
        }
        Automaton { len: elements.len(), masks, words }
    }

    fn find(&self, text: &[u8], reached: &mut Vec<u64>) -> Option<usize> {
        reached.clear();
        reached.resize(self.words, 0);
        for (at, byte) in text.iter().enumerate() {
            let masks = &self.masks[usize::from(*byte) * self.words..][..self.words];
            let mut carry = 1;
            for (word, mask) in reached.iter_mut().zip(masks) {
                let next = *word >> 63;
                *word = (*word << 1 | carry) & mask;
                carry = next;
            }
            if reached[(self.len - 1) / 64] >> ((self.len - 1) % 64) & 1 == 1 {
                return Some(at + 1);
            }
        }
        None
    }
}

impl Pattern {
    /// Parses a pattern. Every byte string is valid.
    pub fn new(pattern: &[u8]) -> Pattern {
        Pattern::for_texts(pattern, usize::MAX).expect("no pattern has so many elements")
    }

    /// Parses a pattern, but gives up once it can match no text of at most `longest` bytes.
    fn for_texts(pattern: &[u8], longest: usize) -> Option<Pattern> {
        let mut elements = Vec::new();
        let mut first_len = None;
        let mut between = Vec::new();
        let mut last_start = 0;
        let mut at = 0;
        while at < pattern.len() {
            if pattern[at] == b'*' {
                match first_len {
                    None => first_len = Some(elements.len()),
                    Some(_) if last_start == elements.len() => {}
                    Some(_) => between.push(Segment::new(&elements, last_start)),
                }
                last_start = elements.len();
                at += 1;
            } else if elements.len() == longest {
                return None;
            } else {
                let (next, set) = element(pattern, at);
                elements.push(set);
                at = next;
            }
        }
        Some(Pattern { elements, first_len, between, last_start })
    }

    /// Whether the pattern matches the whole text, byte by byte.
    pub fn matches(&self, text: &[u8]) -> bool {
        let elements = &self.elements[..];
        let Some(first_len) = self.first_len else {
            return text.len() == elements.len() && fits(elements, text);
        };
        if text.len() < elements.len() {
            return false;
        }
        let last = &elements[self.last_start..];
        let (head, rest) = text.split_at(first_len);
        let (mut rest, end) = rest.split_at(rest.len() - last.len());
        let mut reached = Vec::new();
        fits(&elements[..first_len], head)
            && fits(last, end)
            && self.between.iter().all(|segment| match segment.find(elements, rest, &mut reached) {
                Some(end) => {
                    rest = &rest[end..];
                    true
                }
                None => false,
            })
    }

    /// The most steps that a byte of a name takes.
    pub fn steps(&self) -> usize {
        let words =
            |segment: &Segment| if let Segment::Long(automaton) = segment { automaton.words } else { 1 };
        self.between.iter().map(words).max().unwrap_or(1)
    }
}

/// The element at this index of a pattern (not a `*`), and the index after it.
fn element(pattern: &[u8], at: usize) -> (usize, ByteSet) {
    let mut set = ByteSet::default();
    match pattern[at] {
        b'?' => (at + 1, [u64::MAX; 4]),
        b'[' => class(pattern, at + 1),
        b'\\' if at + 1 < pattern.len() => {
            put(&mut set, pattern[at + 1]);
            (at + 2, set)
        }
        literal => {
            put(&mut set, literal);
            (at + 1, set)
        }
    }
}

/// A class whose first character is at `at`.
fn class(pattern: &[u8], mut at: usize) -> (usize, ByteSet) {
    let negated = pattern.get(at) == Some(&b'^');
    at += usize::from(negated);
    let mut set = ByteSet::default();
    let end = loop {
        match pattern[at.min(pattern.len())..] {
            [] => break pattern.len(),
            [b'\\', literal, ..] => {
                put(&mut set, literal);
                at += 2;
            }
            [b']', ..] => break at + 1,
            [start, b'-', end, ..] => {
                for byte in start.min(end)..=start.max(end) {
                    put(&mut set, byte);
                }
                at += 3;
            }
            [literal, ..] => {
                put(&mut set, literal);
                at += 1;
            }
        }
    };
    (end, if negated { set.map(|word| !word) } else { set })
}

/// The pattern that matches the keys with this prefix.
pub fn pattern_of_prefix(prefix: &[u8]) -> bytes::Bytes {
    let escaped = |byte: &u8| br"*?[]\".contains(byte).then_some(b'\\').into_iter().chain([*byte]);
    prefix.iter().flat_map(escaped).chain(*b"*").collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_as_in_redis() {
        for (pattern, text, expected) in [
            ("*", "", true),
            ("", "", true),
            ("", "a", false),
            ("a", "", false),
            ("foo*", "foobar", true),
            ("*bar", "foobar", true),
            ("*o*a*", "foobar", true),
            ("*o*x*", "foobar", false),
            ("f?o", "foo", true),
            ("f?o", "fo", false),
            ("h[ae]llo", "hello", true),
            ("h[ae]llo", "hillo", false),
            ("h[^e]llo", "hallo", true),
            ("h[^e]llo", "hello", false),
            ("h[a-b]llo", "hbllo", true),
            ("h[b-a]llo", "hallo", true),
            ("h[a-b]llo", "hcllo", false),
            ("[abc", "c", true),
            ("[", "[", false),
            (r"a\*b", "a*b", true),
            (r"a\*b", "axb", false),
            (r"[\]]", "]", true),
            (r"\", r"\", true),
            ("**a", "ba", true),
            ("a*b*c", "aXbYbZc", true),
            ("[^]x", "ax", true),
        ] {
            assert_eq!(matches(pattern.as_bytes(), text.as_bytes()), expected, "{pattern} {text}");
        }
    }

    /// A naive reference implementation.
    fn means(pattern: &[u8], text: &[u8]) -> bool {
        match (pattern, text) {
            ([], text) => text.is_empty(),
            ([b'*', rest @ ..], text) => (0..=text.len()).any(|taken| means(rest, &text[taken..])),
            (_, []) => false,
            (pattern, [byte, rest @ ..]) => {
                let (next, set) = element(pattern, 0);
                has(&set, *byte) && means(&pattern[next..], rest)
            }
        }
    }

    #[test]
    fn every_short_pattern_agrees_with_the_reference_matcher() {
        let words = |letters: &[u8], longest: u32| -> Vec<Vec<u8>> {
            let base = letters.len();
            let of = |len: u32| {
                (0..base.pow(len)).map(move |n| (0..len).map(|at| letters[n / base.pow(at) % base]).collect())
            };
            (0..=longest).flat_map(of).collect()
        };
        let texts = words(b"ab", 5);
        for pattern in words(b"ab*?", 5) {
            for text in &texts {
                let expected = means(&pattern, text);
                assert_eq!(matches(&pattern, text), expected, "{pattern:?} {text:?}");
                assert_eq!(Pattern::new(&pattern).matches(text), expected, "{pattern:?} {text:?}");
            }
        }
    }

    #[test]
    fn segments_longer_than_a_word_are_found() {
        for len in [63, 64, 65, 128, 1000] {
            let segment: Vec<u8> = (0..len).map(|at| b'a' + (at % 7) as u8).collect();
            let pattern = Pattern::new(&[b"*", &segment[..], b"*"].concat());
            assert!(pattern.matches(&[b"abcdef", &segment[..], b"x"].concat()));
            assert!(!pattern.matches(&[b"abcdef", &segment[1..], b"x"].concat()), "{len}");
            assert_eq!(pattern.steps(), usize::div_ceil(len, 64));
        }
    }

    #[test]
    fn the_steps_do_not_depend_on_what_the_pattern_is_made_of() {
        let nearly = ["*".to_owned(), "a".repeat(1000), "b*".to_owned()].concat();
        let stars = "a*".repeat(500) + "b";
        for pattern in [nearly, stars] {
            let pattern = Pattern::new(pattern.as_bytes());
            assert!(pattern.steps() <= 16);
            assert!(!pattern.matches("a".repeat(100_000).as_bytes()));
        }
    }
}
