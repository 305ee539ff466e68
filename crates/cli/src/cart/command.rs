//! The `cart` command line: one action per call, or one per line of stdin.
//!
//! A file stores the session between calls, so the cart shows an item that was just added even if
//! another node serves the request.

use super::state_file::{self, SavedState};
use super::{Cart, Shape};
use crate::arguments;
use console::connect;
use console::connect::pinned_session;
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use console::terminal::text;
use console::terminal::time::utc;
use proto::hlc::Timestamp;
use quartet_client::Session;
use quartet_client::blocking::PinnedSession;
use std::collections::VecDeque;
use std::io::{BufRead, IsTerminal};

const USAGE: &str = "use login NAME, put ITEM, remove ITEM, get, finalize or logout";

/// One user action.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Action {
    Login(String),
    Put(String),
    Remove(String),
    Get,
    Finalize,
    Logout,
}

/// The current user and their cart.
struct Shopper<'a> {
    arguments: &'a arguments::Cart,
    saved: Option<SavedState>,
    cart: Option<Cart>,
}

pub(crate) fn run(arguments: &arguments::Cart) -> Result<Exit, Failure> {
    let mut shopper = Shopper { arguments, saved: state_file::load(&arguments.state)?, cart: None };
    if !arguments.words.is_empty() {
        return shopper.execute(action(&arguments.words.join(" "))?);
    }
    let mut last = Ok(Exit::Done);
    let prompts = std::io::stdin().is_terminal();
    if prompts {
        output::eprint(format_args!("{USAGE}; Ctrl-D exits"));
    }
    let mut lines = InputLines::of(std::io::stdin().lock());
    while let Some(line) = lines.next()? {
        if line.trim().is_empty() {
            continue;
        }
        last = match action(&line).and_then(|action| shopper.execute(action)) {
            Ok(exit) => Ok(exit),
            Err(mut failure) => {
                if let Some(message) = failure.message.take() {
                    output::eprint(format_args!("quartet: {message}"));
                }
                Err(failure)
            }
        };
    }
    last
}

/// Yields each input line as soon as it is complete, for interactive use. A file may also have a
/// byte order mark, be in UTF-16, or use CR line endings.
struct InputLines<R> {
    from: R,
    has_begun: bool,
    waiting: VecDeque<String>,
}

impl<R: BufRead> InputLines<R> {
    fn of(from: R) -> InputLines<R> {
        InputLines { from, has_begun: false, waiting: VecDeque::new() }
    }

    fn next(&mut self) -> Result<Option<String>, Failure> {
        while self.waiting.is_empty() {
            let read_error = |error| Failure::bad_input(format!("cannot read stdin: {error}"));
            let mut bytes = Vec::new();
            // In UTF-16 an LF byte may not be a line ending, so the whole input is read at once.
            let is_whole = !std::mem::replace(&mut self.has_begun, true)
                && text::is_utf16(self.from.fill_buf().map_err(read_error)?);
            let read = if is_whole {
                self.from.read_to_end(&mut bytes)
            } else {
                self.from.read_until(b'\n', &mut bytes)
            };
            if read.map_err(read_error)? == 0 {
                return Ok(None);
            }
            if !is_whole && bytes.pop_if(|byte| *byte == b'\n').is_some() && bytes.ends_with(b"\r") {
                bytes.pop();
            }
            let text = text::text(&bytes).map_err(|why| Failure::bad_input(format!("stdin: {why}")))?;
            self.waiting.extend(text.lines().map(str::to_owned));
        }
        Ok(self.waiting.pop_front())
    }
}

fn action(line: &str) -> Result<Action, Failure> {
    let (word, rest) = line.trim().split_once(char::is_whitespace).unwrap_or((line.trim(), ""));
    let rest = rest.trim().to_owned();
    match (word, rest.is_empty()) {
        ("login", false) => Ok(Action::Login(rest)),
        ("put", false) => Ok(Action::Put(rest)),
        ("remove", false) => Ok(Action::Remove(rest)),
        ("get", true) => Ok(Action::Get),
        ("finalize", true) => Ok(Action::Finalize),
        ("logout", true) => Ok(Action::Logout),
        ("login", true) => Err(Failure::bad_input("missing name; use login NAME")),
        ("put" | "remove", true) => Err(Failure::bad_input(format!("missing item; use {word} ITEM"))),
        _ => Err(Failure::bad_input(format!("invalid command '{}'; {USAGE}", line.trim()))),
    }
}

impl Shopper<'_> {
    fn execute(&mut self, action: Action) -> Result<Exit, Failure> {
        if let Action::Login(name) = action {
            return self.login(name);
        }
        if action == Action::Logout {
            self.saved = None;
            self.cart = None;
            return state_file::remove(&self.arguments.state).map(|()| Exit::Done);
        }
        let mut cart = match self.cart.take() {
            Some(cart) => cart,
            None => self.open()?,
        };
        let done = apply(&mut cart, &action);
        // Also after a failure, because the session may have seen something before it.
        self.save(&cart)?;
        self.cart = Some(cart);
        done
    }

    /// Logs a user in. An existing session continues, because the new user has seen the same data
    /// on this machine.
    fn login(&mut self, name: String) -> Result<Exit, Failure> {
        let before = self.saved.take();
        self.saved = Some(SavedState {
            name,
            list: self.arguments.list,
            token: before.as_ref().and_then(|saved| saved.token.clone()),
            newest: before.as_ref().map_or(0, |saved| saved.newest),
            nodes: before.map(|saved| saved.nodes).unwrap_or_default(),
        });
        self.cart = None;
        let cart = self.open()?;
        self.save(&cart)?;
        self.cart = Some(cart);
        Ok(Exit::Done)
    }

    fn open(&self) -> Result<Cart, Failure> {
        let Some(saved) = &self.saved else {
            return Err(Failure::bad_input("not logged in; run `quartet cart login NAME`"));
        };
        let access = &self.arguments.access;
        // The addresses in `--at` are tried first, then those saved by the last call.
        let mut known = connect::addresses(access)?;
        let saved_nodes: Vec<String> =
            saved.nodes.iter().filter(|node| !known.contains(node)).cloned().collect();
        known.extend(saved_nodes);
        let (places, home) = pinned_session::nodes_at(&known, access)?;
        let given = self.arguments.session.as_ref().and_then(Session::token);
        let session =
            PinnedSession::new(places, home, pinned_session::random_name(), connect::options(access))
                .with_connector(connect::connector(access)?)
                .with_acks(self.arguments.durability.acks)
                .in_session(&joined(saved.token.clone(), given)?);
        let shape = if self.arguments.list { Shape::List } else { saved.shape() };
        let mut cart = Cart::of(&saved.name, shape, session);
        cart.begin_after(saved.newest);
        Ok(cart)
    }

    fn save(&mut self, cart: &Cart) -> Result<(), Failure> {
        let saved = self.saved.as_mut().expect("a user is logged in");
        saved.token = cart.session().token();
        saved.newest = cart.newest();
        saved.set_nodes(cart.session().place(), cart.session().places());
        state_file::save(&self.arguments.state, saved)
    }
}

/// Merges two sessions. Only a node can combine two tokens, so the next request carries both.
fn joined(saved: Option<String>, given: Option<String>) -> Result<Session, Failure> {
    let both: Vec<String> = saved.into_iter().chain(given).collect();
    if both.is_empty() {
        return Ok(Session::new());
    }
    Ok(both.join(".").parse()?)
}

fn apply(cart: &mut Cart, action: &Action) -> Result<Exit, Failure> {
    match action {
        Action::Login(_) | Action::Logout => unreachable!("login and logout do not use a cart"),
        Action::Put(item) => drop(cart.put(item)?),
        Action::Remove(item) => {
            if !cart.remove(item)? {
                return Err(Failure::new(Exit::NotFound, format!("{item:?} is not in the cart")));
            }
        }
        Action::Get => {
            for entry in cart.items()? {
                output::print(format_args!("{}  {}", utc(Timestamp(entry.stamp.time)), entry.item))?;
            }
        }
        Action::Finalize => cart.finalize()?,
    }
    Ok(Exit::Done)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_given_session_is_merged_with_the_saved_one() {
        let some = |token: &str| Some(token.to_owned());
        let token = |saved, given| joined(saved, given).unwrap().token();
        assert_eq!(token(None, None), None);
        assert_eq!(token(some("kept"), None), some("kept"));
        assert_eq!(token(None, some("given")), some("given"));
        assert_eq!(token(some("kept"), some("given")), some("kept.given"));
        assert_eq!(token(some("kept.given"), some("given")), some("kept.given"), "duplicates are dropped");
        assert!(joined(some("no token"), some("given")).is_err());
    }

    #[test]
    fn input_is_read_in_any_encoding_and_line_ending() {
        let utf16: Vec<u8> = "\u{feff}put tea\r\nget\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [&b"put tea\nget"[..], b"\xef\xbb\xbfput tea\r\nget\r\n", b"put tea\rget\r", &utf16] {
            let mut lines = InputLines::of(bytes);
            let mut read = Vec::new();
            while let Some(line) = lines.next().unwrap() {
                read.push(line);
            }
            assert_eq!(read, ["put tea", "get"], "{bytes:?}");
        }
    }

    #[test]
    fn parses_actions() {
        let read = |line: &str| action(line).map_err(|failure| failure.message.unwrap());
        assert_eq!(read("login alice"), Ok(Action::Login("alice".to_owned())));
        assert_eq!(read("  put  two red apples "), Ok(Action::Put("two red apples".to_owned())));
        assert_eq!(read("remove x"), Ok(Action::Remove("x".to_owned())));
        assert_eq!(read("get"), Ok(Action::Get));
        assert_eq!((read("finalize"), read("logout")), (Ok(Action::Finalize), Ok(Action::Logout)));
        for (line, why) in [
            ("put", "missing item"),
            ("login", "missing name"),
            ("get it", "invalid command"),
            ("buy x", "invalid command"),
        ] {
            assert!(read(line).unwrap_err().contains(why), "{line}");
        }
    }
}
