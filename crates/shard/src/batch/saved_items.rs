//! The snapshot encoding of the items that a sub-batch has saved: a sequence of keys, each with its
//! encoded item.

use bytes::Bytes;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serializer};
use std::collections::BTreeMap;
use storage::state::{Item, decode_item, encode_item};

pub(super) fn serialize<S: Serializer>(items: &BTreeMap<Bytes, Item>, to: S) -> Result<S::Ok, S::Error> {
    to.collect_seq(items.iter().map(|(key, item)| (key, encode_item(key, item))))
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<BTreeMap<Bytes, Item>, D::Error> {
    let decode = |(key, item): (Bytes, Bytes)| Ok((key, decode_item(&item).map_err(D::Error::custom)?));
    Vec::deserialize(from)?.into_iter().map(decode).collect()
}
