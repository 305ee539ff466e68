//! Draws the arguments of a command from its syntax, as `COMMAND DOCS` describes it.
//!
//! A seed decides the options and the values, whatever the number of repetitions is.

use crate::Argv;
use crate::values::{ELEMENTS, Sample};
use bytes::Bytes;
use proto::commands::{Row, command_docs};
use proto::values::reply::Reply;
use seeded::Random;

/// The key that holds the sample.
pub(crate) const KEY: &str = "key";
/// The key for results.
pub(crate) const TARGET: &str = "target";
/// The hash of `return 1`.
const SCRIPT_HASH: &str = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db";
/// Stands for the number of repetitions of the next argument.
const COUNTERS: [&str; 4] = ["numkeys", "numfields", "numids", "numslots"];

pub(crate) struct Drawing<'a> {
    row: &'a Row,
    sample: &'a Sample,
    random: Random,
    repetitions: usize,
    /// The repetition that is being drawn, from 1.
    number: usize,
    /// Whether a counter has announced the next repeated argument.
    is_announced: bool,
    words: Argv,
}

fn field<'a>(map: &'a Reply, name: &str) -> Option<&'a Reply> {
    let Reply::Map(pairs) = map else { return None };
    pairs.iter().find(|(key, _)| matches!(key, Reply::Bulk(key) if key == name)).map(|(_, value)| value)
}

fn text<'a>(map: &'a Reply, name: &str) -> Option<&'a str> {
    if let Reply::Bulk(text) = field(map, name)? { std::str::from_utf8(text).ok() } else { None }
}

fn parts(map: &Reply) -> &[Reply] {
    if let Some(Reply::Array(parts)) = field(map, "arguments") { parts } else { &[] }
}

fn has_flag(argument: &Reply, flag: &'static str) -> bool {
    matches!(field(argument, "flags"), Some(Reply::Set(flags)) if flags.contains(&Reply::Simple(flag)))
}

impl<'a> Drawing<'a> {
    pub(crate) fn new(row: &'a Row, sample: &'a Sample, seed: u64, repetitions: usize) -> Drawing<'a> {
        let words = row.name.split('|').map(|word| Bytes::from_static(word.as_bytes())).collect();
        Drawing { row, sample, random: Random::new(seed), repetitions, number: 1, is_announced: false, words }
    }

    pub(crate) fn command(mut self) -> Argv {
        let Reply::Map(docs) = command_docs(&[self.row.name.into()]) else { panic!("the docs are a map") };
        for argument in parts(&docs[0].1) {
            self.add(argument);
        }
        self.words
    }

    fn push(&mut self, word: &str) {
        self.words.push(Bytes::copy_from_slice(word.as_bytes()));
    }

    fn add(&mut self, argument: &Reply) {
        let is_repeated = has_flag(argument, "multiple");
        let is_required = is_repeated && std::mem::take(&mut self.is_announced);
        if has_flag(argument, "optional")
            && !is_required
            && self.random.one_in(if is_repeated { 8 } else { 2 })
        {
            return;
        }
        // `GET pattern` of SORT is repeated whole, and `WEIGHTS weight` has one keyword.
        let repeats_token = matches!(text(argument, "token"), Some("GET" | "PREFIX") | None)
            || text(argument, "type") == Some("pure-token");
        let token = text(argument, "token");
        if !repeats_token && let Some(token) = token {
            self.push(token);
        }
        let seed = self.random.bits();
        let outer = std::mem::replace(&mut self.random, Random::new(seed));
        for number in 1..=if is_repeated { self.repetitions } else { 1 } {
            self.random = Random::new(seed);
            self.number = if is_repeated { number } else { self.number };
            if repeats_token && let Some(token) = token {
                self.push(token);
            }
            self.add_once(argument);
        }
        self.random = outer;
        self.number = if is_repeated { 1 } else { self.number };
    }

    fn add_once(&mut self, argument: &Reply) {
        match (text(argument, "type"), text(argument, "name").unwrap_or_default()) {
            (Some("pure-token"), _) => {}
            (Some("block"), _) => {
                for part in parts(argument) {
                    self.add(part);
                }
            }
            (Some("oneof"), _) => {
                let choices = parts(argument);
                let chosen = self.random.index(choices.len());
                self.add(&choices[chosen]);
            }
            (_, name) if COUNTERS.contains(&name) => {
                self.is_announced = true;
                self.push(&self.repetitions.to_string());
            }
            (_, name) => {
                let mut choices = self.values_of(name);
                let chosen = choices.swap_remove(self.random.index(choices.len()));
                self.push(&chosen.replace('%', &self.number.to_string()));
            }
        }
    }

    /// The candidates for an argument. `%` stands for the number of the repetition.
    fn values_of(&self, name: &str) -> Vec<String> {
        let list = |words: &str| words.split(' ').map(str::to_owned).collect::<Vec<_>>();
        let with = |words: &str, more: String| [list(words), vec![more]].concat();
        let most = i64::MAX / 2;
        let least = -i64::MAX / 2;
        match (name, self.row.group) {
            ("key" | "key1" | "key2" | "source" | "src" | "sourcekey", _) => list(KEY),
            ("destination" | "destkey" | "dst" | "newkey", _) => list(&format!("{KEY} {TARGET}")),
            ("path", _) => paths(),
            ("value", "json") => json_values(),
            ("indent" | "newline" | "space", _) => with("_", "_".repeat(64)),
            ("pattern", _) if self.row.name.starts_with("sort") => list("# m* nosort m*->m1"),
            ("pattern" | "parameter", _) => with("* m1* *%*b", "*a".repeat(500) + "b"),
            ("field" | "member" | "member1" | "member2" | "element" | "pivot", _) => {
                with(&format!("m1 m% m{ELEMENTS} new%"), "a".repeat(256))
            }
            ("count" | "limit" | "len" | "rank" | "num-matches", _) => {
                list(&format!("0 1 -1 {ELEMENTS} -{ELEMENTS} 100000 -100000 {most} {least}"))
            }
            ("id" | "last-id" | "max-deleted-id", _) => list(&format!("0 1-0 %-0 {most}-0 > $ * +")),
            ("start" | "end", "stream") => list(&format!("- + - + {ELEMENTS}")),
            ("start" | "stop" | "end" | "index", _) => list(&format!("0 0 -1 -1 1 {}", ELEMENTS / 2)),
            ("min" | "max", _) => list("-inf +inf - + 1 [m1"),
            ("offset", "string" | "bitmap") => list("0 %000 1000000 500000000"),
            ("offset", _) => list(&format!("0 {}", ELEMENTS - 1)),
            ("encoding", _) => list("i64 u1"),
            ("value" | "bit", "bitmap") => list("0 1"),
            ("threshold", _) => list(&format!("0 {} {most}", ELEMENTS / 2)),
            ("radius" | "width" | "height", _) => list("1 40000"),
            ("seconds" | "milliseconds" | "time", _) => list("100000"),
            ("min-idle-time", _) => list(&format!("0 {most}")),
            ("unix-time-seconds", _) => list("1 9000000000"),
            ("unix-time-milliseconds", _) => list("1 9000000000000"),
            ("cursor" | "ttl" | "numreplicas" | "numlocal", _) => list("0"),
            ("increment" | "decrement" | "score" | "weight", _) => list("1 % 1e300"),
            ("group", _) => list("g g new"),
            ("consumer", _) => list("c other"),
            ("script", _) => vec!["return 1".to_owned()],
            ("sha1", _) => list(SCRIPT_HASH),
            ("function", _) => list("f"),
            ("digest", _) => list("0123456789abcdef"),
            ("command" | "command-name", _) => list("set del xadd cluster"),
            ("section", _) => list("all everything keyspace"),
            ("rule", _) => list("~k% +@all -@all >password% &c% (~k%)"),
            ("type", _) => list("string hash"),
            ("value" | "message" | "arg" | "argument" | "channel" | "shardchannel" | "prefix", _) => {
                with("1 v% v", self.sample.name.repeat(32))
            }
            _ => list("1"),
        }
    }
}

fn paths() -> Vec<String> {
    let plain = "$ . $[0] $[-1] $.a $.* $[::-1] $[*].a $[*].* $..a $..* $..[0] $..a..a $..*..* $.m% \
        $[?@>0] $[?@==$.a] $[?$==$] $..[?@==$[0]] $[?@.a[-1]<1]";
    let long = [
        format!("${}", ".a".repeat(120)),
        format!("${}", "[-1]".repeat(120)),
        format!("${}", ".a".repeat(2_000)),
        format!("$[0{}]", ",0".repeat(100)),
        format!("$[*{}]", ",*".repeat(10)),
        format!("$[?@{}]", "||@<-1.5".repeat(50)),
        format!("$[?{}@]", "!".repeat(120)),
        format!("$[?@<'{}']", "\\n".repeat(1_000)),
    ];
    plain.split_whitespace().map(str::to_owned).chain(long).collect()
}

fn json_values() -> Vec<String> {
    let members =
        |value: &str| (0..100).map(|it| format!(r#""n{it}":{value}"#)).collect::<Vec<_>>().join(",");
    vec![
        "1".to_owned(),
        "1".to_owned(),
        r#""x""#.to_owned(),
        format!("[{}1]", "1,".repeat(500)),
        format!("{{{}}}", members("null")),
        format!("{}{{{}}}{}", r#"{"a":"#.repeat(100), members("1"), "}".repeat(100)),
    ]
}
