//! Operations on hashes: fields with values under one key. `datatypes::hashes`
//! executes them.

#![allow(missing_docs)] // the fields are the arguments of the commands that the variants name

use super::effects::WeakSemantics;
use super::keys::{ExpireCondition, TtlUnit};
use super::scope::{ReadScope, WriteScope};
use super::sets::ElementScan;
use super::strings::{Presence, SetExpiry};
use super::weight::{all, pairs};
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
    /// `SetEx` with NX or XX, which is a condition on the key.
    SetExIf {
        key: Bytes,
        fields: Vec<(Bytes, Bytes)>,
        expiry: SetExpiry,
        presence: Presence,
        key_presence: Presence,
    },
}

impl HashWrite {
    pub(super) fn scope(&self) -> WriteScope<'_> {
        match self {
            HashWrite::Set { key, .. }
            | HashWrite::SetNx { key, .. }
            | HashWrite::Delete { key, .. }
            | HashWrite::IncrBy { key, .. }
            | HashWrite::IncrByFloat { key, .. }
            | HashWrite::Expire { key, .. }
            | HashWrite::Persist { key, .. }
            | HashWrite::SetEx { key, .. }
            | HashWrite::SetExIf { key, .. }
            | HashWrite::GetEx { key, .. }
            | HashWrite::GetDel { key, .. } => WriteScope::Key(key),
        }
    }

    pub(super) fn payload_bytes(&self) -> usize {
        match self {
            HashWrite::Set { key, fields, .. }
            | HashWrite::SetEx { key, fields, .. }
            | HashWrite::SetExIf { key, fields, .. } => key.len() + pairs(fields),
            HashWrite::SetNx { key, field, value } | HashWrite::IncrByFloat { key, field, delta: value } => {
                key.len() + field.len() + value.len()
            }
            HashWrite::Delete { key, fields }
            | HashWrite::Expire { key, fields, .. }
            | HashWrite::Persist { key, fields }
            | HashWrite::GetEx { key, fields, .. }
            | HashWrite::GetDel { key, fields } => key.len() + all(fields),
            HashWrite::IncrBy { key, field, .. } => key.len() + field.len(),
        }
    }

    pub(super) fn has_small_reply(&self) -> bool {
        match self {
            HashWrite::Set { .. }
            | HashWrite::SetNx { .. }
            | HashWrite::Delete { .. }
            | HashWrite::IncrBy { .. }
            | HashWrite::IncrByFloat { .. }
            | HashWrite::Expire { .. }
            | HashWrite::Persist { .. }
            | HashWrite::SetEx { .. }
            | HashWrite::SetExIf { .. } => true,
            HashWrite::GetEx { .. } | HashWrite::GetDel { .. } => false,
        }
    }

    pub(super) fn weak_semantics(&self) -> Option<WeakSemantics<'_>> {
        match self {
            HashWrite::Set { fields, .. } => {
                Some(WeakSemantics::AssignsElements(fields.iter().map(|(field, _)| field).collect()))
            }
            HashWrite::Delete { fields, .. } => Some(WeakSemantics::AssignsElements(fields.iter().collect())),
            HashWrite::IncrBy { field, .. } | HashWrite::IncrByFloat { field, .. } => {
                Some(WeakSemantics::AddsToElement(field))
            }
            HashWrite::SetNx { .. }
            | HashWrite::Expire { .. }
            | HashWrite::Persist { .. }
            | HashWrite::SetEx { .. }
            | HashWrite::SetExIf { .. }
            | HashWrite::GetEx { .. }
            | HashWrite::GetDel { .. } => None,
        }
    }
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
    /// `Scan` with values that treats a small hash like any other.
    LegacyScan { key: Bytes, scan: ElementScan },
    /// HRANDFIELD, with or without a count. With a negative one a field can be repeated. `seed`
    /// selects the fields.
    RandomField { key: Bytes, count: Option<i64>, with_values: bool, seed: u64 },
    /// HTTL and related commands.
    Ttl { key: Bytes, fields: Vec<Bytes>, unit: TtlUnit },
    /// `LegacyScan` without values.
    LegacyScanNames { key: Bytes, scan: ElementScan },
    /// HSCAN. It returns a small hash whole.
    Scan { key: Bytes, scan: ElementScan, with_values: bool },
}

impl HashRead {
    pub(super) fn scope(&self) -> ReadScope<'_> {
        ReadScope::one(self.key())
    }

    /// The key of the hash.
    pub fn key(&self) -> &Bytes {
        match self {
            HashRead::Get { key, .. }
            | HashRead::MGet { key, .. }
            | HashRead::GetAll { key }
            | HashRead::Keys { key }
            | HashRead::Values { key }
            | HashRead::Len { key }
            | HashRead::Exists { key, .. }
            | HashRead::StrLen { key, .. }
            | HashRead::LegacyScan { key, .. }
            | HashRead::LegacyScanNames { key, .. }
            | HashRead::Scan { key, .. }
            | HashRead::Ttl { key, .. }
            | HashRead::RandomField { key, .. } => key,
        }
    }

    pub(super) fn payload_bytes(&self) -> usize {
        match self {
            HashRead::Get { key, field }
            | HashRead::Exists { key, field }
            | HashRead::StrLen { key, field } => key.len() + field.len(),
            HashRead::MGet { key, fields } | HashRead::Ttl { key, fields, .. } => key.len() + all(fields),
            HashRead::GetAll { key }
            | HashRead::Keys { key }
            | HashRead::Values { key }
            | HashRead::Len { key }
            | HashRead::RandomField { key, .. } => key.len(),
            HashRead::LegacyScan { key, scan: step }
            | HashRead::LegacyScanNames { key, scan: step }
            | HashRead::Scan { key, scan: step, .. } => key.len() + step.payload_bytes(),
        }
    }

    pub(super) fn has_small_reply(&self) -> bool {
        match self {
            HashRead::Len { .. } | HashRead::Exists { .. } | HashRead::Ttl { .. } => true,
            HashRead::Get { .. }
            | HashRead::MGet { .. }
            | HashRead::GetAll { .. }
            | HashRead::Keys { .. }
            | HashRead::Values { .. }
            | HashRead::StrLen { .. }
            | HashRead::LegacyScan { .. }
            | HashRead::RandomField { .. }
            | HashRead::LegacyScanNames { .. }
            | HashRead::Scan { .. } => false,
        }
    }
}
