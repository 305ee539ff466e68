//! Parses the `syntax` of a row into the argument tree of `COMMAND DOCS`, from which
//! redis-cli builds its hints.
//!
//! The notation is that of man pages. Lower case is a value, and upper case a keyword. `[x]` is
//! optional, `x | y` is a choice, `(x y)` is a group, and `x...` can be repeated. A test checks
//! every row's syntax against its arity.

use super::Row;
use crate::values::reply::Reply;
use bytes::Bytes;

/// The kind of an argument.
#[derive(Clone, Debug, PartialEq)]
enum Kind {
    /// A value with this name.
    Value(&'static str),
    /// A literal word.
    Word(&'static str),
    OneOf(Vec<Argument>),
    Block(Vec<Argument>),
}

#[derive(Clone, Debug, PartialEq)]
struct Argument {
    /// The literal word before a value.
    token: Option<&'static str>,
    kind: Kind,
    optional: bool,
    multiple: bool,
}

impl Argument {
    fn new(kind: Kind) -> Argument {
        Argument { token: None, kind, optional: false, multiple: false }
    }

    fn name(&self) -> &'static str {
        match &self.kind {
            Kind::Value(name) | Kind::Word(name) => name,
            Kind::OneOf(arguments) | Kind::Block(arguments) => arguments.first().map_or("", Argument::name),
        }
    }
}

/// Reads arguments up to a closing bracket or the end, and removes them from the text.
fn parse(text: &mut &'static str) -> Argument {
    let mut alternatives: Vec<Argument> = Vec::new();
    let mut row: Vec<Argument> = Vec::new();
    loop {
        *text = text.trim_start();
        let Some(first) = text.chars().next() else { break };
        match first {
            ']' | ')' => {
                *text = &text[1..];
                break;
            }
            '|' => {
                *text = &text[1..];
                alternatives.push(one(std::mem::take(&mut row), Kind::Block));
            }
            '[' | '(' => {
                *text = &text[1..];
                let inner = parse(text);
                let optional = first == '[' || inner.optional;
                row.push(Argument { optional, ..inner });
            }
            '.' => {
                *text = text.trim_start_matches('.');
                row.last_mut().expect("an argument precedes the dots").multiple = true;
            }
            _ => {
                let end = text.find([' ', ']', ')', '.']).unwrap_or(text.len());
                let (word, rest) = text.split_at(end);
                *text = rest;
                let is_value = word.starts_with(|first: char| first.is_ascii_lowercase());
                match row.last_mut() {
                    Some(Argument { token: token @ None, kind, optional: false, .. }) if is_value => {
                        match kind {
                            Kind::Word(before) => {
                                *token = Some(*before);
                                *kind = Kind::Value(word);
                            }
                            _ => row.push(Argument::new(Kind::Value(word))),
                        }
                    }
                    _ if is_value => row.push(Argument::new(Kind::Value(word))),
                    _ => row.push(Argument::new(Kind::Word(word))),
                }
            }
        }
    }
    let last = one(row, Kind::Block);
    if alternatives.is_empty() {
        return last;
    }
    alternatives.push(last);
    one(alternatives, Kind::OneOf)
}

fn one(mut arguments: Vec<Argument>, several: fn(Vec<Argument>) -> Kind) -> Argument {
    if arguments.len() == 1 { arguments.remove(0) } else { Argument::new(several(arguments)) }
}

fn arguments_of(row: &Row) -> Vec<Argument> {
    let mut text = row.syntax;
    match parse(&mut text) {
        Argument { kind: Kind::Block(arguments), optional: false, multiple: false, .. } => arguments,
        argument => vec![argument],
    }
}

fn word(word: &'static str) -> Reply {
    Reply::Bulk(Bytes::from_static(word.as_bytes()))
}

/// `key_specs` is the number of the command's key specifications. Keys beyond that number belong to
/// the last one.
fn shown(arguments: &[Argument], key_specs: i64, keys_before: &mut i64) -> Reply {
    let one = |argument: &Argument| {
        let text = |text: &str| Reply::bulk(text.to_ascii_lowercase());
        let mut pairs = vec![(word("name"), text(argument.name()))];
        let mut add = |name, value| pairs.push((word(name), value));
        let (kind, inner) = match &argument.kind {
            Kind::Value(name) => (type_of(name), None),
            Kind::Word(_) => ("pure-token", None),
            Kind::OneOf(inner) => ("oneof", Some(inner)),
            Kind::Block(inner) => ("block", Some(inner)),
        };
        add("type", word(kind));
        if kind == "key" {
            add("key_spec_index", Reply::Int((*keys_before).min(key_specs - 1).max(0)));
            *keys_before += 1;
        }
        let own = if let Kind::Word(own) = argument.kind { Some(own) } else { argument.token };
        if let Some(token) = own {
            add("token", word(token));
        }
        let flags = [(argument.optional, "optional"), (argument.multiple, "multiple")];
        let flags: Vec<Reply> =
            flags.into_iter().filter(|(is_set, _)| *is_set).map(|(_, flag)| Reply::Simple(flag)).collect();
        if !flags.is_empty() {
            add("flags", Reply::Set(flags));
        }
        if let Some(inner) = inner {
            add("arguments", shown(inner, key_specs, keys_before));
        }
        Reply::Map(pairs)
    };
    Reply::Array(arguments.iter().map(one).collect())
}

fn type_of(name: &str) -> &'static str {
    match name {
        "key" | "key1" | "key2" | "newkey" | "source" | "destination" | "dst" | "src" => "key",
        "pattern" => "pattern",
        "unix-time-seconds" | "unix-time-milliseconds" => "unix-time",
        "score" => "double",
        "client-id" | "count" | "cursor" | "decrement" | "end" | "index" | "len" | "limit"
        | "milliseconds" | "min-match-len" | "nodes" | "num-matches" | "numkeys" | "numreplicas"
        | "offset" | "protover" | "rank" | "seconds" | "slot" | "start" | "stop" | "timeout" | "weight" => {
            "integer"
        }
        _ => "string",
    }
}

/// The `arguments` of `COMMAND DOCS`; `None` if the command takes none.
pub(super) fn arguments(row: &Row, key_specs: usize) -> Option<Reply> {
    let arguments = arguments_of(row);
    (!arguments.is_empty()).then(|| shown(&arguments, key_specs as i64, &mut 0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::table;

    /// The fewest arguments, and whether there may be more.
    fn counted(argument: &Argument) -> (usize, bool) {
        let token = usize::from(argument.token.is_some());
        let (least, open) = match &argument.kind {
            Kind::Value(_) | Kind::Word(_) => (1, false),
            Kind::Block(inner) => {
                inner.iter().map(counted).fold((0, false), |(n, open), (more, also)| (n + more, open | also))
            }
            Kind::OneOf(inner) => {
                let counts: Vec<_> = inner.iter().map(counted).collect();
                let least = counts.iter().map(|(n, _)| *n).min().unwrap_or(0);
                (least, counts.iter().any(|(n, open)| *open || *n != least))
            }
        };
        let least = if argument.optional { 0 } else { least + token };
        (least, open || argument.optional || argument.multiple)
    }

    #[test]
    fn every_syntax_matches_its_arity() {
        // Redis lets QUIT have arguments, and ignores them. HOTKEYS START checks its own.
        let is_lax = |name| matches!(name, "quit" | "hotkeys|start");
        for row in table().iter().filter(|row| row.subcommands().is_empty() && !is_lax(row.name)) {
            let (least, open) = counted(&Argument::new(Kind::Block(arguments_of(row))));
            let words = row.name.split('|').count();
            let arity = i32::try_from(least + words).expect("small");
            let why = "the row's `.syntax(…)` is missing or does not match its arity";
            assert_eq!((arity, open), (row.arity.abs(), row.arity < 0), "{}: {why}", row.name);
        }
    }

    #[test]
    fn a_line_becomes_a_tree() {
        let mut text = "key [LIMIT offset count | (EX seconds)...]";
        let Kind::Block(arguments) = parse(&mut text).kind else { panic!("two arguments") };
        assert_eq!(arguments[0], Argument::new(Kind::Value("key")));
        let Kind::OneOf(either) = &arguments[1].kind else { panic!("one of two") };
        assert!(arguments[1].optional && text.is_empty());
        let limit = Argument { token: Some("LIMIT"), ..Argument::new(Kind::Value("offset")) };
        assert_eq!(either[0], Argument::new(Kind::Block(vec![limit, Argument::new(Kind::Value("count"))])));
        let seconds = Argument { token: Some("EX"), multiple: true, ..Argument::new(Kind::Value("seconds")) };
        assert_eq!(either[1], seconds);
    }
}
