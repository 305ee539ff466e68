//! The reads of whole collections or ranges that a replica encodes for the client itself.
//!
//! Their replies are often long, and no node needs to look into them. So the replica writes the
//! elements straight into the client's protocol, and returns those bytes as one [`Reply::Bulk`].
//! It may instead return the usual reply, which for these reads is never a string.
//!
//! [`Reply::Bulk`]: crate::values::reply::Reply::Bulk

#![allow(missing_docs)] // the fields are the arguments of the commands that the variants name

use super::{HashRead, ListRead, RangeQuery, Read, SelectionRead, SetRead, SortedSetRead};
use crate::peer::versions::Versions;
use crate::request::command::Command;
use crate::resp::{Container, Version};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// What such a read lists.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Listing {
    /// LRANGE.
    Elements { start: i64, stop: i64 },
    /// SMEMBERS.
    Members,
    /// HGETALL.
    Fields,
    /// HKEYS.
    Names,
    /// HVALS.
    Values,
    /// ZRANGE and its relatives.
    Ranked { query: RangeQuery, with_scores: bool },
}

impl Listing {
    /// The key and the listing of a read, if it has this form too.
    #[inline]
    pub fn of(read: &Read) -> Option<(&Bytes, Listing)> {
        Some(match read {
            Read::List(ListRead::Range { key, start, stop }) => {
                (key, Listing::Elements { start: *start, stop: *stop })
            }
            Read::Set(SetRead::Members { key }) => (key, Listing::Members),
            Read::Hash(HashRead::GetAll { key }) => (key, Listing::Fields),
            Read::Hash(HashRead::Keys { key }) => (key, Listing::Names),
            Read::Hash(HashRead::Values { key }) => (key, Listing::Values),
            Read::SortedSet(SortedSetRead::Range { key, query, with_scores }) => {
                (key, Listing::Ranked { query: query.clone(), with_scores: *with_scores })
            }
            _ => return None,
        })
    }

    /// The type of its reply.
    pub fn container(&self) -> Container {
        match self {
            Listing::Members => Container::Set,
            Listing::Fields => Container::Map,
            Listing::Ranked { with_scores: true, .. } => Container::Pairs,
            Listing::Elements { .. } | Listing::Names | Listing::Values | Listing::Ranked { .. } => {
                Container::Array
            }
        }
    }

    /// The same read with the usual reply.
    pub fn as_read(&self, key: &Bytes) -> Read {
        let key = key.clone();
        match self.clone() {
            Listing::Elements { start, stop } => Read::List(ListRead::Range { key, start, stop }),
            Listing::Members => Read::Set(SetRead::Members { key }),
            Listing::Fields => Read::Hash(HashRead::GetAll { key }),
            Listing::Names => Read::Hash(HashRead::Keys { key }),
            Listing::Values => Read::Hash(HashRead::Values { key }),
            Listing::Ranked { query, with_scores } => {
                Read::SortedSet(SortedSetRead::Range { key, query, with_scores })
            }
        }
    }
}

impl Command {
    /// Asks for an encoded reply, if the command is such a read and a cluster with this peer
    /// protocol supports that. Returns whether it has.
    #[inline]
    pub fn encode_listing(&mut self, version: Version, protocol: impl FnOnce() -> u8) -> bool {
        let Command::Read { read, .. } = self else { return false };
        let Some((key, listing)) = Listing::of(read) else { return false };
        if protocol() < Versions::ENCODED_LISTINGS {
            return false;
        }
        let is_resp3 = version == Version::Resp3;
        *read = Read::Selection(SelectionRead::Encoded { key: key.clone(), listing, is_resp3 });
        true
    }
}
