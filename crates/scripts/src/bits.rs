//! The library `bit`: operations on numbers of 32 bits.

use crate::budget::Meter;
use crate::calls::{Call, Exports};
use mlua::{Lua, Table};
use std::sync::Arc;

pub(crate) fn library(lua: &Lua, meter: &Arc<Meter>) -> mlua::Result<Table> {
    let library = Exports::new(lua, meter)?;
    let one =
        |name: &str, operation: fn(i32) -> i32| library.add(name, move |call| bits(call, 1).map(operation));
    one("tobit", |a| a)?;
    one("bnot", |a| !a)?;
    one("bswap", i32::swap_bytes)?;
    let several = |name: &str, operation: fn(i32, i32) -> i32| {
        library.add(name, move |call| {
            (2..=call.arguments.len())
                .try_fold(bits(call, 1)?, |result, at| Ok(operation(result, bits(call, at)?)))
        })
    };
    several("band", |a, b| a & b)?;
    several("bor", |a, b| a | b)?;
    several("bxor", |a, b| a ^ b)?;
    let shift = |name: &str, operation: fn(i32, u32) -> i32| {
        library.add(name, move |call| Ok(operation(bits(call, 1)?, bits(call, 2)? as u32 & 31)))
    };
    shift("lshift", |a, by| a << by)?;
    shift("rshift", |a, by| (a as u32 >> by) as i32)?;
    shift("arshift", |a, by| a >> by)?;
    shift("rol", i32::rotate_left)?;
    shift("ror", i32::rotate_right)?;
    library.add("tohex", |call| {
        let text = format!("{:08x}", bits(call, 1)?);
        let digits = if call.get(2).is_nil() { 8 } else { bits(call, 2)? };
        let text = &text[8 - digits.unsigned_abs().min(8) as usize..];
        Ok(if digits < 0 { text.to_ascii_uppercase() } else { text.to_owned() })
    })?;
    Ok(library.table)
}

/// The lowest 32 bits of an argument.
fn bits(call: &Call<'_>, argument: usize) -> mlua::Result<i32> {
    call.number(argument).map(|number| number.round_ties_even() as i128 as i32)
}
