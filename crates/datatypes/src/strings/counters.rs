//! Counters: INCR and related commands. They keep the key's expiry.

use super::{content, integer_in};
use crate::long_double::LongDouble;
use crate::report::Event;
use crate::writer::Writer;
use proto::commands::number::MAX_FLOAT_BYTES;
use proto::values::reply::Reply;
use storage::state::Piece;

pub(super) fn increase(state: &mut Writer<'_>, key: &[u8], delta: i64) -> Reply {
    let old = match state.get(key) {
        None => 0,
        Some(item) if !item.value.is_string() => return Reply::wrong_type(),
        Some(item) => match integer_in(content(item)) {
            Some(number) => number,
            None => return Reply::error("ERR value is not an integer or out of range"),
        },
    };
    let Some(new) = old.checked_add(delta) else {
        return Reply::error("ERR increment or decrement would overflow");
    };
    state.replace_string(key, Piece::of_integer(new).as_slice(), Event::string("incrby"));
    Reply::Int(new)
}

pub(super) fn increase_float(state: &mut Writer<'_>, key: &[u8], delta: &[u8]) -> Reply {
    let old = match state.get(key) {
        None => Some(LongDouble::ZERO),
        Some(item) => content(item).up_to(1 + MAX_FLOAT_BYTES).and_then(|text| LongDouble::parse(&text)),
    };
    let (Some(old), Some(delta)) = (old, LongDouble::parse(delta)) else {
        return Reply::error("ERR value is not a valid float");
    };
    let Some(text) = old.plus(delta).to_text() else {
        return Reply::error("ERR increment would produce NaN or Infinity");
    };
    state.replace_string(key, text.as_bytes(), Event::string("incrbyfloat"));
    Reply::bulk(text)
}
