//! The arguments of `redis.call`, as the words of a command.
//!
//! `redis.call` must be a Rust function: a Lua wrapper would lose the script's line in
//! `return redis.call(...)`, which is a tail call. mlua holds a reference for each string argument,
//! and Lua 5.1 has room for 8,000 references, some of which are in use. But `unpack` yields up to
//! 7,999 values. So the first 30 arguments are converted one by one, which frees their references.
//! So many arguments also fill the function's stack, so the reply is built on a [`SpareStack`].

use crate::budget::Meter;
use crate::calls::{MAX_VALUES, as_number};
use crate::heap::Heap;
use crate::values::ToLua;
use bytes::Bytes;
use mlua::{Error, FromLua, Function, Lua, MultiValue, Thread, Value};
use proto::limits::MAX_COMMAND_BYTES;
use proto::resp::Version;
use proto::scaling::Limit;
use proto::values::reply::Reply;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A longer string is copied only after it was charged.
const SHORT_BYTES: usize = 1024;

/// One of the first arguments.
pub(crate) enum Word {
    Missing,
    Copied(Bytes),
    Other(Value),
}

impl FromLua for Word {
    fn from_lua(value: Value, _: &Lua) -> mlua::Result<Word> {
        if let Value::String(text) = &value
            && let bytes = text.as_bytes()
            && bytes.len() <= SHORT_BYTES
        {
            return Ok(Word::Copied(Bytes::copy_from_slice(&bytes)));
        }
        Ok(Word::Other(value))
    }

    /// mlua calls this only for an argument that is not on the stack. An explicit nil is an error.
    fn from_lua_arg(_: Value, _: usize, _: Option<&str>, _: &Lua) -> mlua::Result<Word> {
        Ok(Word::Missing)
    }
}

type W = Word;
type Fifteen<Rest> = (W, W, W, W, W, W, W, W, W, W, W, W, W, W, W, Rest);
pub(crate) type Arguments = Fifteen<Fifteen<MultiValue>>;

/// Borrows the words, because moving them all would copy a kilobyte for each call.
fn split<Rest>(words: &mut Fifteen<Rest>) -> ([&mut Word; 15], &mut Rest) {
    let (a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, rest) = words;
    ([a, b, c, d, e, f, g, h, i, j, k, l, m, n, o], rest)
}

/// Whether the arguments leave too little stack for creating Lua values.
pub(crate) fn fill_stack(arguments: &Arguments) -> bool {
    let (.., (.., rest)) = arguments;
    rest.len() + 100 > MAX_VALUES
}

/// A coroutine that converts replies. Each coroutine has a stack of its own.
pub(crate) struct SpareStack {
    thread: Thread,
    heap: Arc<Heap>,
    handover: Arc<Mutex<Handover>>,
}

#[derive(Default)]
struct Handover {
    reply: Option<(Reply, Version)>,
    value: Option<mlua::Result<Value>>,
}

fn lock(handover: &Mutex<Handover>) -> MutexGuard<'_, Handover> {
    handover.lock().unwrap_or_else(PoisonError::into_inner)
}

impl SpareStack {
    pub(crate) fn new(lua: &Lua, meter: &Arc<Meter>, heap: Arc<Heap>) -> mlua::Result<SpareStack> {
        let handover = Arc::<Mutex<Handover>>::default();
        let shared = handover.clone();
        let meter = meter.clone();
        let convert = lua.create_function(move |lua, ()| {
            let handover = &mut *lock(&shared);
            handover.value = handover
                .reply
                .take()
                .map(|(reply, version)| ToLua { lua, meter: &meter, version }.value(reply));
            Ok(())
        })?;
        let body = "local convert, yield = ..., coroutine.yield return function() while true do convert() yield() end end";
        let body: Function = lua.load(body).set_name(crate::errors::SANDBOX).call(convert)?;
        Ok(SpareStack { thread: lua.create_thread(body)?, heap, handover })
    }

    pub(crate) fn convert(&self, lua: &Lua, reply: Reply, version: Version) -> mlua::Result<Value> {
        lock(&self.handover).reply = Some((reply, version));
        // After the coroutine has run, `resume` fails for lack of stack on this side.
        let resumed = self.thread.resume::<()>(());
        // A garbage collection in the coroutine may have changed the hook's interval.
        self.heap.restart_hook(lua)?;
        lock(&self.handover).value.take().unwrap_or_else(|| Err(resumed.err().unwrap_or(Error::StackError)))
    }
}

/// Converts the arguments to a command line, or returns the error reply if they are invalid.
pub(crate) fn of(arguments: &mut Arguments, meter: &Meter) -> mlua::Result<Result<Vec<Bytes>, Reply>> {
    let (first, rest) = split(arguments);
    let (second, rest) = split(rest);
    let mut words = Vec::new();
    let mut total_bytes = 0;
    let converted = first.into_iter().chain(second).map(|word| std::mem::replace(word, Word::Missing));
    for word in converted.chain(rest.drain(..).map(Word::Other)) {
        let word = match word {
            Word::Missing => break,
            Word::Copied(bytes) => bytes,
            Word::Other(Value::String(text))
                if total_bytes + text.as_bytes().len() > Limit::ScriptCommand.of(MAX_COMMAND_BYTES) =>
            {
                return Ok(Err(Limit::ScriptCommand
                    .abort(format!("ERR a command cannot be longer than {MAX_COMMAND_BYTES} bytes"))));
            }
            Word::Other(Value::String(text)) => Bytes::copy_from_slice(&text.as_bytes()),
            Word::Other(value) => match as_number(&value) {
                Some(number) => Bytes::from(shown(number)),
                None => {
                    return Ok(Err(Reply::error(
                        "ERR Lua redis lib command arguments must be strings or integers",
                    )));
                }
            },
        };
        meter.value(word.len())?;
        total_bytes += word.len();
        words.push(word);
    }
    Ok(if words.is_empty() { Err(Reply::error(NO_ARGUMENTS)) } else { Ok(words) })
}

pub(crate) const NO_ARGUMENTS: &str = "ERR Please specify at least one argument for this redis lib call";

/// A number as Redis passes it to a command: the fewest digits that keep its value, with an
/// exponent only if it would need many zeros.
fn shown(number: f64) -> String {
    if number.fract() == 0.0 && number.abs() <= (1_u64 << 62) as f64 {
        return (number as i64).to_string();
    }
    let scientific = format!("{number:e}");
    let Some((mantissa, exponent)) = scientific.split_once('e') else {
        return scientific.to_ascii_lowercase();
    };
    let exponent: i32 = exponent.parse().expect("a number");
    // The power of ten of the last digit.
    let last = exponent + 1 - mantissa.bytes().filter(u8::is_ascii_digit).count() as i32;
    if (-6..8).contains(&last) || (last < 0 && exponent.abs() < 4) {
        return number.to_string();
    }
    format!("{mantissa}e{exponent:+}")
}
