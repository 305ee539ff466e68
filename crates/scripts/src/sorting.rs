//! `table.sort` without a comparator, for lists of only numbers or only strings.
//!
//! Lua's quicksort takes quadratic time for some inputs, so it must compare through a Lua function
//! that the hook can interrupt, which is slow. Equal numbers or strings cannot be told apart, so
//! any algorithm gives the same result, and Rust's has a bound that can be charged beforehand.

use crate::budget::{Meter, VALUE_UNITS};
use crate::calls::{Call, as_number};
use mlua::{Table, Value};

/// Lists of strings with more bytes than this are not copied.
const MAX_COPIED_BYTES: usize = 16 * 1024 * 1024;

/// Sorts the list and returns true, or leaves it to Lua.
pub(crate) fn sort(call: &Call<'_>) -> mlua::Result<bool> {
    let Value::Table(list) = call.get(1) else { return Ok(false) };
    let meter = call.meter;
    let length = list.raw_len();
    let passes = length.max(2).ilog2() as usize;
    let number = |value: Value| as_number(&value).filter(|number| !number.is_nan());
    if let Some(mut numbers) = collect(list, meter, number)? {
        meter.spend(length * passes)?;
        numbers.sort_unstable_by(f64::total_cmp);
        return (1..)
            .zip(numbers)
            .try_for_each(|(index, number)| list.raw_seti(index, number))
            .map(|()| true);
    }
    let mut bytes = 0;
    let string = |value: Value| {
        let text = value.as_string()?.as_bytes();
        bytes += text.len() + size_of::<Vec<u8>>();
        (bytes <= MAX_COPIED_BYTES).then(|| text.to_vec())
    };
    let Some(mut strings) = collect(list, meter, string)? else {
        return meter.value(bytes.min(MAX_COPIED_BYTES)).map(|()| false);
    };
    meter.spend((2 * length + bytes / 64) * passes)?;
    strings.sort_unstable();
    for (index, text) in (1..).zip(strings) {
        meter.value(text.len())?;
        list.raw_seti(index, call.lua.create_string(text)?)?;
    }
    Ok(true)
}

/// All elements, if each of them converts.
fn collect<T>(
    list: &Table,
    meter: &Meter,
    mut convert: impl FnMut(Value) -> Option<T>,
) -> mlua::Result<Option<Vec<T>>> {
    (1..=list.raw_len())
        .map(|index| meter.spend(VALUE_UNITS).and_then(|()| list.raw_get(index)).map(&mut convert))
        .collect()
}
