//! Operations on hashes: fields with values under one key. `datatypes::hashes`
//! executes them.

#![allow(missing_docs)] // the fields are the arguments of the commands that the variants name

use super::keys::{ExpireCondition, TtlUnit};
use super::sets::ElementScan;
use super::strings::{Presence, SetExpiry};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// A write to hashes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum HashWrite {
    /// HSET, HMSET (`ok_reply`). The reply is how many fields are new, or OK.
    Set { key: Bytes, fields: Vec<(Bytes, Bytes)>, ok_reply: bool },
    /// HSETNX.
    SetNx { key: Bytes, field: Bytes, value: Bytes },
    /// HDEL.
    Delete { key: Bytes, fields: Vec<Bytes> },
    /// HINCRBY.
    IncrBy { key: Bytes, field: Bytes, delta: i64 },
    /// HINCRBYFLOAT. `delta` is as the client wrote it; the parser has checked that it is a number.
    IncrByFloat { key: Bytes, field: Bytes, delta: Bytes },
    /// HEXPIRE and related commands. `ms` counts from the commit timestamp or from the Unix epoch.
    Expire { key: Bytes, fields: Vec<Bytes>, ms: u64, is_relative: bool, condition: ExpireCondition },
    /// HPERSIST.
    Persist { key: Bytes, fields: Vec<Bytes> },
    /// HSETEX. The reply is 1 if all fields were set, and 0 if none was.
    SetEx { key: Bytes, fields: Vec<(Bytes, Bytes)>, expiry: SetExpiry, presence: Presence },
    /// HGETEX with an option that changes the expiries.
    GetEx { key: Bytes, fields: Vec<Bytes>, expiry: SetExpiry },
    /// HGETDEL.
    GetDel { key: Bytes, fields: Vec<Bytes> },
}

/// A read of hashes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum HashRead {
    /// HGET.
    Get { key: Bytes, field: Bytes },
    /// HMGET.
    MGet { key: Bytes, fields: Vec<Bytes> },
    /// HGETALL.
    GetAll { key: Bytes },
    /// HKEYS.
    Keys { key: Bytes },
    /// HVALS.
    Values { key: Bytes },
    /// HLEN.
    Len { key: Bytes },
    /// HEXISTS.
    Exists { key: Bytes, field: Bytes },
    /// HSTRLEN.
    StrLen { key: Bytes, field: Bytes },
    /// HSCAN.
    Scan { key: Bytes, scan: ElementScan },
    /// HRANDFIELD, with or without a count. With a negative one a field can be repeated. `seed`
    /// selects the fields.
    RandomField { key: Bytes, count: Option<i64>, with_values: bool, seed: u64 },
    /// HTTL and related commands.
    Ttl { key: Bytes, fields: Vec<Bytes>, unit: TtlUnit },
    /// HSCAN with NOVALUES.
    ScanNames { key: Bytes, scan: ElementScan },
}
