//! Replies as Lua values and back, by the rules of Redis. A script gets the types of RESP2 until it
//! asks for those of RESP3 (`redis.setresp`).

use crate::budget::Meter;
use crate::calls::as_number;
use bytes::Bytes;
use mlua::{IntoLua, Lua, Table, Value};
use proto::limits::{MAX_NESTING, MAX_SCRIPT_LINE_BYTES, MAX_SCRIPT_REPLY_BYTES};
use proto::request::script::Exceeded;
use proto::resp::Version;
use proto::scaling::Limit;
use proto::values::reply::Reply;
use proto::values::score::shortest_text;

/// Converts the reply of a command for a script.
pub(crate) struct ToLua<'a> {
    pub(crate) lua: &'a Lua,
    pub(crate) meter: &'a Meter,
    pub(crate) version: Version,
}

impl ToLua<'_> {
    pub(crate) fn value(&self, reply: Reply) -> mlua::Result<Value> {
        let is_resp2 = self.version == Version::Resp2;
        let pair = |(one, other)| Reply::Array(vec![one, other]);
        self.meter.value(if let Reply::Bulk(bytes) = &reply { bytes.len() + 160 } else { 0 })?;
        match reply {
            Reply::Int(number) => Ok(Value::Number(number as f64)),
            Reply::Bulk(bytes) => self.lua.create_string(&bytes).map(Value::String),
            Reply::Simple(text) => self.typed("ok", text),
            Reply::Status(text) => self.typed("ok", text),
            Reply::Error(text) | Reply::Abort(text) => self.typed("err", text),
            Reply::Array(items) | Reply::Push(items) => self.array(items.len(), items),
            Reply::Nil | Reply::NilArray => Ok(if is_resp2 { Value::Boolean(false) } else { Value::Nil }),
            Reply::Bool(truth) if is_resp2 => Ok(Value::Number(truth.into())),
            Reply::Double(number) if is_resp2 => self.value(Reply::bulk(shortest_text(number))),
            Reply::Verbatim(_, text) | Reply::BigNumber(text) if is_resp2 => self.value(Reply::bulk(text)),
            Reply::Set(members) if is_resp2 => self.array(members.len(), members),
            Reply::Map(pairs) | Reply::Pairs(pairs) if is_resp2 => {
                self.array(2 * pairs.len(), pairs.into_iter().flat_map(<[Reply; 2]>::from))
            }
            Reply::ByKey(pairs) if is_resp2 => self.array(pairs.len(), pairs.into_iter().map(pair)),
            Reply::Pairs(pairs) => self.array(pairs.len(), pairs.into_iter().map(pair)),
            Reply::Bool(truth) => Ok(Value::Boolean(truth)),
            Reply::Double(number) => self.typed("double", number),
            Reply::BigNumber(digits) => self.typed("big_number", digits),
            Reply::Map(pairs) | Reply::ByKey(pairs) => self.typed("map", self.map(pairs)?),
            Reply::Set(members) => {
                self.typed("set", self.map(members.into_iter().map(|member| (member, Reply::Bool(true))))?)
            }
            Reply::Verbatim(format, text) => self.typed(
                "verbatim_string",
                self.lua.create_table_from([("format", format), ("string", &text)])?,
            ),
        }
    }

    fn array(&self, length: usize, items: impl IntoIterator<Item = Reply>) -> mlua::Result<Value> {
        let table = self.lua.create_table_with_capacity(length, 0)?;
        for (item, index) in items.into_iter().zip(1..) {
            table.raw_seti(index, self.value(item)?)?;
        }
        Ok(Value::Table(table))
    }

    fn map(&self, pairs: impl IntoIterator<Item = (Reply, Reply)>) -> mlua::Result<Table> {
        let table = self.lua.create_table()?;
        for (name, value) in pairs {
            table.raw_set(self.value(name)?, self.value(value)?)?;
        }
        Ok(table)
    }

    /// A value of a type that Lua lacks: a table with one field, named after the type.
    fn typed(&self, name: &str, value: impl IntoLua) -> mlua::Result<Value> {
        self.lua.create_table_from([(name, value)]).map(Value::Table)
    }
}

/// Converts the result of a script. Tables may be shared or cyclic, so the size of the reply is
/// checked as it grows.
pub(crate) struct FromLua<'a> {
    pub(crate) meter: &'a Meter,
    pub(crate) version: Version,
    pub(crate) weight_bytes: usize,
}

impl FromLua<'_> {
    /// An array ends before its first nil, and a number loses its fraction.
    pub(crate) fn reply(&mut self, value: &Value, depth: usize) -> mlua::Result<Reply> {
        self.add(Reply::Nil.weight_bytes())?;
        Ok(match value {
            Value::Boolean(truth) if self.version == Version::Resp3 => Reply::Bool(*truth),
            Value::Boolean(true) => Reply::Int(1),
            Value::Integer(number) => Reply::Int(*number),
            // Beyond the range of integers, Redis returns the smallest one.
            Value::Number(number) if number.abs() < i64::MAX as f64 => Reply::Int(*number as i64),
            Value::Number(_) => Reply::Int(i64::MIN),
            Value::String(text) => Reply::Bulk(self.bytes(&text.as_bytes())?.into()),
            // One level is left for the array of EXEC.
            Value::Table(_) if depth + 1 >= Limit::ScriptReplyDepth.of(MAX_NESTING) => {
                // Redis has this error for a table that contains itself.
                let error = Limit::ScriptReplyDepth.marked("ERR reached lua stack limit");
                return Err(self.meter.abort(Reply::Error(error)));
            }
            Value::Table(table) => match self.scalar(table)? {
                Some(reply) => reply,
                None => self.collection(table, depth + 1)?,
            },
            _ => Reply::Nil,
        })
    }

    fn add(&mut self, bytes: usize) -> mlua::Result<()> {
        self.weight_bytes += bytes;
        if self.weight_bytes > Limit::ScriptReply.of(MAX_SCRIPT_REPLY_BYTES) {
            return Err(self.meter.exceed(Exceeded::Reply));
        }
        self.meter.value(bytes)
    }

    fn bytes(&mut self, bytes: &[u8]) -> mlua::Result<Vec<u8>> {
        self.add(bytes.len()).map(|()| bytes.to_vec())
    }

    fn line(&mut self, bytes: &[u8]) -> mlua::Result<String> {
        let line = one_line(bytes);
        self.add(line.len()).map(|()| line)
    }

    /// Like `line`, for a result that would be wrong if it were truncated.
    fn whole_line(&mut self, bytes: &[u8]) -> mlua::Result<String> {
        if bytes.len() > Limit::ScriptLine.of(MAX_SCRIPT_LINE_BYTES) {
            let text = format!("ERR a status or big number has at most {MAX_SCRIPT_LINE_BYTES} bytes");
            return Err(self.meter.abort(Limit::ScriptLine.abort(text).discarding("script")));
        }
        self.line(bytes)
    }

    /// The reply if the table represents a single value.
    fn scalar(&mut self, table: &Table) -> mlua::Result<Option<Reply>> {
        self.meter.spend(100)?;
        Ok(Some(if let Value::String(text) = table.raw_get("err")? {
            Reply::Error(self.line(&text.as_bytes())?)
        } else if let Value::String(text) = table.raw_get("ok")? {
            Reply::Status(self.whole_line(&text.as_bytes())?)
        } else if let Some(number) = as_number(&table.raw_get("double")?) {
            Reply::Double(number)
        } else if let Value::String(digits) = table.raw_get("big_number")? {
            Reply::BigNumber(self.whole_line(&digits.as_bytes())?)
        } else if let Value::Table(verbatim) = table.raw_get("verbatim_string")?
            && let (Value::String(format), Value::String(text)) =
                (verbatim.raw_get("format")?, verbatim.raw_get("string")?)
        {
            match String::from_utf8(self.bytes(&text.as_bytes())?) {
                Ok(text) => Reply::Verbatim(if format == "mkd" { "mkd" } else { "txt" }, text),
                Err(binary) => Reply::bulk(Bytes::from(binary.into_bytes())),
            }
        } else {
            return Ok(None);
        }))
    }

    fn collection(&mut self, table: &Table, depth: usize) -> mlua::Result<Reply> {
        if let Value::Table(map) = table.raw_get("map")? {
            let mut pairs = Vec::new();
            for pair in map.pairs::<Value, Value>() {
                let (name, value) = pair?;
                pairs.push((self.reply(&name, depth)?, self.reply(&value, depth)?));
            }
            return Ok(Reply::Map(pairs));
        }
        let mut items = Vec::new();
        if let Value::Table(set) = table.raw_get("set")? {
            for pair in set.pairs::<Value, Value>() {
                items.push(self.reply(&pair?.0, depth)?);
            }
            return Ok(Reply::Set(items));
        }
        for item in table.sequence_values::<Value>() {
            items.push(self.reply(&item?, depth)?);
        }
        Ok(Reply::Array(items))
    }
}

/// A status or an error travels as one line of bounded length.
pub(crate) fn one_line(text: &[u8]) -> String {
    String::from_utf8_lossy(&text[..text.len().min(MAX_SCRIPT_LINE_BYTES)]).replace(['\r', '\n'], " ")
}
