//! Parses paths: JSONPath (RFC 9535) without functions, and the extensions of Redis.
//!
//! A name after a dot may have any character without a meaning of its own, as in `$.first-name`,
//! `$.1` and `$.a:b`. A dot may precede a bracket. A *legacy* path has no `$`: `.a.b`, `a.b`,
//! `[0]`, or `.` for the root. The paths within a filter have only names and indexes.

use super::text::scalar_at;
use super::{Comparison, JsonError, Operand, Origin, Path, PathStep, Segment, Selector, Term};
use crate::limits::{MAX_JSON_DEPTH, MAX_JSON_PATH_BYTES};
use crate::scaling::Limit;
use bytes::Bytes;

/// Longer operators come first, because each shorter one is a prefix.
const COMPARISONS: [(&str, Comparison); 6] = [
    ("==", Comparison::Equal),
    ("!=", Comparison::NotEqual),
    ("<=", Comparison::LessOrEqual),
    (">=", Comparison::GreaterOrEqual),
    ("<", Comparison::Less),
    (">", Comparison::Greater),
];
/// The characters that end a name without quotes.
const SPECIAL: &str = " .[]*'\"\\(),=!<>&|?";

type Parsed<T> = Result<T, JsonError>;

impl Path {
    /// Parses a path.
    ///
    /// # Errors
    /// If it is malformed or too long, or uses an unsupported feature.
    pub fn parse(text: &Bytes) -> Parsed<Path> {
        if text.len() > Limit::JsonPath.of(MAX_JSON_PATH_BYTES) {
            return Err(JsonError::PathTooLong);
        }
        let input =
            std::str::from_utf8(text).map_err(|it| JsonError::Path("invalid UTF-8", it.valid_up_to()))?;
        let is_legacy = !matches!(text[..], [b'$'] | [b'$', b'.' | b'[', ..]);
        let mut parser = Parser { input, at: usize::from(!is_legacy) };
        let mut segments = Vec::new();
        match text[..] {
            [] | [b'.'] => parser.at = text.len(),
            [b'.' | b'[', ..] => {}
            _ if is_legacy => segments.push(Segment { is_recursive: false, selectors: parser.after_dot()? }),
            _ => {}
        }
        while parser.at < input.len() {
            segments.push(parser.segment()?);
        }
        Ok(Path { text: text.clone(), is_legacy, segments: segments.into() })
    }
}

struct Parser<'a> {
    input: &'a str,
    at: usize,
}

impl<'a> Parser<'a> {
    fn error<T>(&self, what: &'static str) -> Parsed<T> {
        Err(JsonError::Path(what, self.at))
    }

    fn unsupported<T>(&self, what: &'static str) -> Parsed<T> {
        Err(JsonError::UnsupportedPath(what, self.at))
    }

    fn rest(&self) -> &'a str {
        &self.input[self.at..]
    }

    fn take_while(&mut self, test: impl Fn(char) -> bool) -> &'a str {
        let rest = self.rest();
        let taken = &rest[..rest.find(|character| !test(character)).unwrap_or(rest.len())];
        self.at += taken.len();
        taken
    }

    /// Skips this text if it comes next.
    fn skips(&mut self, text: &str) -> bool {
        let is_next = self.rest().starts_with(text);
        self.at += if is_next { text.len() } else { 0 };
        is_next
    }

    fn skip_space(&mut self) {
        self.take_while(|character| character.is_ascii_whitespace());
    }

    /// Like `skips`, after white space.
    fn skips_token(&mut self, text: &str) -> bool {
        self.skip_space();
        self.skips(text)
    }

    fn segment(&mut self) -> Parsed<Segment> {
        let is_recursive = self.skips("..");
        let has_dot = is_recursive || self.skips(".");
        let selectors = if self.skips("[") {
            self.bracketed()?
        } else if has_dot {
            self.after_dot()?
        } else {
            return self.error("expected '.' or '['");
        };
        Ok(Segment { is_recursive, selectors })
    }

    fn after_dot(&mut self) -> Parsed<Vec<Selector>> {
        Ok(vec![if self.skips("*") { Selector::Wildcard } else { Selector::Child(self.bare_name()?) }])
    }

    fn bare_name(&mut self) -> Parsed<PathStep> {
        match self.take_while(|character| character >= ' ' && !SPECIAL.contains(character)) {
            "" => self.error("expected a name"),
            _ if self.rest().starts_with('(') => self.unsupported("functions are not supported"),
            name => Ok(PathStep::Name(Bytes::copy_from_slice(name.as_bytes()))),
        }
    }

    /// The selectors after a `[`, up to its `]`.
    fn bracketed(&mut self) -> Parsed<Vec<Selector>> {
        let mut selectors = vec![self.selector()?];
        while self.skips_token(",") {
            selectors.push(self.selector()?);
        }
        if self.skips("]") { Ok(selectors) } else { self.error("expected ',' or ']'") }
    }

    fn selector(&mut self) -> Parsed<Selector> {
        if self.skips_token("*") {
            return Ok(Selector::Wildcard);
        }
        if self.skips("?") {
            let mut terms = Vec::new();
            self.disjunction(&mut terms, 0)?;
            return Ok(Selector::Filter(terms));
        }
        let start = match self.step()? {
            Some(name @ PathStep::Name(_)) => return Ok(Selector::Child(name)),
            Some(PathStep::Index(index)) => Some(index),
            None => None,
        };
        match (self.skips_token(":"), start) {
            (true, _) => {
                let end = self.integer()?;
                let step = if self.skips_token(":") { self.integer()? } else { None };
                Ok(Selector::Slice(start, end, step.unwrap_or(1)))
            }
            (false, Some(index)) => Ok(Selector::Child(PathStep::Index(index))),
            (false, None) => self.error("expected a name in quotes, an index, a slice, '*' or '?'"),
        }
    }

    /// A name in quotes or an index, if one comes next.
    fn step(&mut self) -> Parsed<Option<PathStep>> {
        self.skip_space();
        if !self.rest().starts_with(['"', '\'']) {
            return Ok(self.integer()?.map(PathStep::Index));
        }
        let quoted = self.scalar()?;
        Ok(Some(PathStep::Name(quoted.slice(1..quoted.len() - 1))))
    }

    fn integer(&mut self) -> Parsed<Option<i64>> {
        self.skip_space();
        let start = self.at;
        match self.take_while(|character| character == '-' || character.is_ascii_digit()) {
            "" => Ok(None),
            digits => digits.parse().map(Some).map_err(|_| JsonError::Path("invalid index", start)),
        }
    }

    fn scalar(&mut self) -> Parsed<Bytes> {
        let (text, end) = scalar_at(self.input, self.at).map_err(|error| match error {
            JsonError::Value(what, at) => JsonError::Path(what, at),
            other => other,
        })?;
        self.at = end;
        Ok(text)
    }

    /// Appends a condition in postfix order. `depth` counts the parentheses and negations around
    /// it.
    fn disjunction(&mut self, terms: &mut Vec<Term>, depth: usize) -> Parsed<()> {
        self.conjunction(terms, depth)?;
        while self.skips_token("||") {
            self.conjunction(terms, depth)?;
            terms.push(Term::Or);
        }
        Ok(())
    }

    fn conjunction(&mut self, terms: &mut Vec<Term>, depth: usize) -> Parsed<()> {
        self.condition(terms, depth)?;
        while self.skips_token("&&") {
            self.condition(terms, depth)?;
            terms.push(Term::And);
        }
        Ok(())
    }

    fn condition(&mut self, terms: &mut Vec<Term>, depth: usize) -> Parsed<()> {
        if depth > MAX_JSON_DEPTH {
            return self.unsupported("the filter is nested too deeply");
        }
        if self.skips_token("!") {
            self.condition(terms, depth + 1)?;
            terms.push(Term::Not);
            return Ok(());
        }
        if self.skips("(") {
            self.disjunction(terms, depth + 1)?;
            return if self.skips_token(")") { Ok(()) } else { self.error("expected ')'") };
        }
        let left = self.operand()?;
        terms.push(match COMPARISONS.into_iter().find(|(text, _)| self.skips_token(text)) {
            Some((_, comparison)) => {
                let right = self.operand()?;
                if matches!((&left, &right), (Operand::Query(..), Operand::Query(..))) {
                    Term::CompareQueries(left, comparison, right)
                } else {
                    Term::Compare(left, comparison, right)
                }
            }
            None if self.rest().starts_with("=~") => {
                return self.unsupported("regular expressions (=~) are not supported");
            }
            None if matches!(left, Operand::Literal(_)) => return self.error("expected a comparison"),
            None => Term::Exists(left),
        });
        Ok(())
    }

    fn operand(&mut self) -> Parsed<Operand> {
        let origin = if self.skips_token("@") {
            Origin::Current
        } else if self.skips("$") {
            Origin::Root
        } else if self.is_at_function() {
            return self.unsupported("functions are not supported");
        } else {
            return self.scalar().map(Operand::Literal);
        };
        let mut steps = Vec::new();
        while self.rest().starts_with(['.', '[']) {
            steps.push(self.operand_step()?);
        }
        Ok(Operand::Query(origin, steps))
    }

    /// Whether a name and an opening parenthesis come next.
    fn is_at_function(&self) -> bool {
        let after_name = self.rest().trim_start_matches(|it: char| it.is_ascii_alphanumeric() || it == '_');
        after_name.len() < self.rest().len() && after_name.starts_with('(')
    }

    fn operand_step(&mut self) -> Parsed<PathStep> {
        self.skips(".");
        let step = if self.skips("[") {
            let step = self.step()?;
            if step.is_some() && self.skips_token("]") { step } else { None }
        } else if self.rest().starts_with(['.', '*']) {
            None
        } else {
            Some(self.bare_name()?)
        };
        step.map_or_else(|| self.unsupported("a path within a filter may have only names and indexes"), Ok)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Parsed<Path> {
        Path::parse(&text.to_owned().into())
    }

    #[test]
    fn the_spellings_of_redis_mean_the_same_as_the_standard_ones() {
        for (text, standard, is_legacy) in [
            (".", "$", true),
            ("", "$", true),
            ("a.b", "$['a']['b']", true),
            ("$ref", "$['$ref']", true),
            (".[0].arr", "$[0]['arr']", true),
            ("[-1]", "$[ -1 ]", true),
            ("..a", "$..['a']", true),
            (".*.a", "$[*]['a']", true),
            ("$.first-name.1.a:b.é", r#"$["first-name"]['1']['a:b']['\u00e9']"#, false),
            ("$.arr.[0]", "$.arr[0]", false),
            (r#"$['a"\'']"#, r#"$["a\"'"]"#, false),
            ("$[?(@.a<1E1&&@.b||!@.c)]", "$[? ((@['a'] < 10.0 && @.b) || !(@.c)) ]", false),
        ] {
            let path = parse(text).expect(text);
            let standard = parse(standard).expect(standard);
            assert_eq!((path.segments, path.is_legacy), (standard.segments, is_legacy), "{text}");
        }
    }

    #[test]
    fn an_error_names_its_cause_and_position() {
        for (text, what, at) in [
            ("$.", "expected a name", 2),
            ("$.a b", "expected '.' or '['", 3),
            ("$[0", "expected ',' or ']'", 3),
            ("$[a]", "expected a name in quotes, an index, a slice, '*' or '?'", 2),
            ("$[99999999999999999999]", "invalid index", 2),
            ("$['a", "unterminated string", 4),
            ("$[?(@.a == x)]", "expected a value", 11),
            ("$[?(1)]", "expected a comparison", 5),
        ] {
            assert_eq!(parse(text), Err(JsonError::Path(what, at)), "{text}");
        }
        for (text, what, at) in [
            ("$.a.length()", "functions are not supported", 10),
            ("$[?length(@.a)>1]", "functions are not supported", 3),
            ("$[?@.n == count(@.*)]", "functions are not supported", 10),
            ("$[?(@.a =~ 'x')]", "regular expressions (=~) are not supported", 8),
            ("$[?(@..a == 1)]", "a path within a filter may have only names and indexes", 6),
            (&format!("$[?{}", "(".repeat(1_000)), "the filter is nested too deeply", 131),
        ] {
            assert_eq!(parse(text), Err(JsonError::UnsupportedPath(what, at)), "{text}");
        }
        assert_eq!(parse(&"a".repeat(MAX_JSON_PATH_BYTES + 1)), Err(JsonError::PathTooLong));
    }
}
