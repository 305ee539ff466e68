//! Bitmap and HyperLogLog operations. `datatypes::bitmaps` executes
//! them.

#![allow(missing_docs)] // the fields are the arguments of the commands that the variants name

use super::effects::WeakSemantics;
use super::scope::{ReadScope, WriteScope};
use super::weight::all;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// A part of a string, both ends included. Negative ends count from the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BitRange {
    pub start: i64,
    /// `None` means the end of the string. BITPOS treats that differently from an explicit end.
    pub end: Option<i64>,
    /// BIT: the ends count bits, not bytes.
    pub in_bits: bool,
}

/// The operation of BITOP.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BitOperation {
    And,
    Or,
    Xor,
    Not,
    /// In the first source, and in no other.
    Diff,
    /// In another source, and not in the first.
    Diff1,
    /// In the first source, and in another.
    AndOr,
    /// In exactly one source.
    One,
}

/// The overflow behaviour of BITFIELD.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Overflow {
    Wrap,
    Saturate,
    Fail,
}

/// An integer field within a string.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BitField {
    pub is_signed: bool,
    /// 1 to 64 bits, 63 if it has no sign.
    pub width_bits: u8,
    pub offset_bits: u64,
}

/// One step of BITFIELD.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BitStep {
    Get(BitField),
    /// The reply is the number that was there.
    Set(BitField, i64, Overflow),
    /// The reply is the new number.
    IncrBy(BitField, i64, Overflow),
}

/// A write to a bitmap or HyperLogLog.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BitmapWrite {
    /// SETBIT.
    Set { key: Bytes, offset: u64, bit: bool },
    /// BITFIELD.
    Fields { key: Bytes, steps: Vec<BitStep> },
    /// BITOP; all keys in one shard.
    Combine { to: Bytes, keys: Vec<Bytes>, operation: BitOperation },
    /// PFADD.
    HyperLogLogAdd { key: Bytes, elements: Vec<Bytes> },
    /// PFMERGE; all keys in one shard.
    HyperLogLogMerge { to: Bytes, keys: Vec<Bytes> },
}

/// A read of a bitmap or HyperLogLog.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BitmapRead {
    /// GETBIT.
    Get { key: Bytes, offset: u64 },
    /// BITCOUNT.
    Count { key: Bytes, range: Option<BitRange> },
    /// BITPOS.
    Position { key: Bytes, bit: bool, range: BitRange },
    /// BITFIELD_RO, and BITFIELD that only reads.
    Fields { key: Bytes, steps: Vec<BitStep> },
    /// PFCOUNT; all keys in one shard.
    HyperLogLogCount { keys: Vec<Bytes> },
}

impl BitmapWrite {
    /// The key that it changes, and the others that it reads.
    pub fn keys(&self) -> (&Bytes, &[Bytes]) {
        match self {
            BitmapWrite::Set { key, .. }
            | BitmapWrite::Fields { key, .. }
            | BitmapWrite::HyperLogLogAdd { key, .. } => (key, &[]),
            BitmapWrite::Combine { to, keys, .. } | BitmapWrite::HyperLogLogMerge { to, keys } => (to, keys),
        }
    }

    pub(super) fn scope(&self) -> WriteScope<'_> {
        match self.keys() {
            (key, []) => WriteScope::Key(key),
            (to, keys) => WriteScope::Into(to, keys),
        }
    }

    pub(super) fn payload_bytes(&self) -> usize {
        let (to, keys) = self.keys();
        let arguments = match self {
            BitmapWrite::Fields { steps, .. } => steps.len() * size_of::<BitStep>(),
            BitmapWrite::HyperLogLogAdd { elements, .. } => all(elements),
            BitmapWrite::Set { .. } | BitmapWrite::Combine { .. } | BitmapWrite::HyperLogLogMerge { .. } => 0,
        };
        to.len() + all(keys) + arguments
    }

    pub(super) fn has_small_reply(&self) -> bool {
        match self {
            BitmapWrite::Set { .. }
            | BitmapWrite::Fields { .. }
            | BitmapWrite::Combine { .. }
            | BitmapWrite::HyperLogLogAdd { .. }
            | BitmapWrite::HyperLogLogMerge { .. } => true,
        }
    }

    pub(super) fn weak_semantics(&self) -> Option<WeakSemantics<'_>> {
        match self {
            BitmapWrite::Set { bit, .. } => bit.then_some(WeakSemantics::Adds),
            BitmapWrite::HyperLogLogAdd { .. } => Some(WeakSemantics::Adds),
            BitmapWrite::Fields { .. }
            | BitmapWrite::Combine { .. }
            | BitmapWrite::HyperLogLogMerge { .. } => None,
        }
    }
}

impl BitmapRead {
    /// The keys that it reads.
    pub fn keys(&self) -> &[Bytes] {
        match self {
            BitmapRead::HyperLogLogCount { keys } => keys,
            BitmapRead::Get { key, .. }
            | BitmapRead::Count { key, .. }
            | BitmapRead::Position { key, .. }
            | BitmapRead::Fields { key, .. } => std::slice::from_ref(key),
        }
    }

    pub(super) fn scope(&self) -> ReadScope<'_> {
        ReadScope::Keys(self.keys())
    }

    pub(super) fn payload_bytes(&self) -> usize {
        let arguments = match self {
            BitmapRead::Fields { steps, .. } => steps.len() * size_of::<BitStep>(),
            BitmapRead::Get { .. }
            | BitmapRead::Count { .. }
            | BitmapRead::Position { .. }
            | BitmapRead::HyperLogLogCount { .. } => 0,
        };
        all(self.keys()) + arguments
    }

    pub(super) fn has_small_reply(&self) -> bool {
        match self {
            BitmapRead::Get { .. } | BitmapRead::Count { .. } | BitmapRead::HyperLogLogCount { .. } => true,
            BitmapRead::Position { .. } | BitmapRead::Fields { .. } => false,
        }
    }
}
