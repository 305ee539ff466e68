//! Hashes a value from its parts, independent of how a server stores and divides it.

use crate::import::item::ImportItem;
use crate::parts::{Content, Kind, groups, words};
use proto::hlc::Timestamp;
use proto::ops::Step;
use quartet_client::{Bytes, Reply};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use storage::state::ShardState;

/// No distance on Earth is longer, in any unit.
const MAX_DISTANCE: f64 = 7e7;

/// The default is that of an absent key.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Digest {
    kind: Option<Kind>,
    expires_at_ms: Option<u64>,
    /// The earliest expiry of a field.
    field_expires_at_ms: Option<u64>,
    elements: u64,
    value: u64,
    /// What can also differ between a primary of Redis and its replica.
    details: u64,
    /// The entries that the consumer groups have read, from which their lag follows.
    entries_read: u64,
    /// Why the key could not be read.
    problem: Option<String>,
}

fn add(sum: &mut u64, element: impl Hash) {
    *sum = sum.wrapping_add(BuildHasherDefault::<DefaultHasher>::default().hash_one(element));
}

impl Digest {
    pub(super) fn add(&mut self, item: ImportItem) {
        let part = match item {
            ImportItem::Part(part) => part,
            ImportItem::Issue(issue) => return self.problem = Some(issue.obstacle()),
            ImportItem::Library(_) => return,
        };
        self.kind = Some(part.content.kind().of_key());
        self.expires_at_ms = part.expires_at_ms;
        let Digest { elements, value, details, entries_read, field_expires_at_ms, .. } = self;
        match &part.content {
            // The same registers have several encodings, and a cached count.
            Content::String(text) if let Some(count) = cardinality(text) => add(value, count),
            Content::String(text) | Content::Document(text) => add(value, text),
            Content::List(all) => {
                for it in (*elements..).zip(all) {
                    add(value, it);
                }
                *elements += all.len() as u64;
            }
            Content::Set(all) => {
                for it in all {
                    add(value, it);
                }
            }
            Content::Hash(all) => {
                for it in all {
                    add(value, it);
                }
            }
            Content::Expiries(all) => {
                for it in all {
                    add(value, it);
                }
                *field_expires_at_ms = all.iter().map(|(_, at_ms)| *at_ms).chain(*field_expires_at_ms).min();
            }
            Content::Ranges(all) => {
                for it in all {
                    add(value, it);
                }
            }
            Content::Stream(all) => {
                for it in all {
                    add(value, it);
                }
            }
            Content::SortedSet(all) => {
                for (member, score) in all {
                    let score = score.get();
                    let may_be_distance = score.fract() != 0.0 && (0.0..MAX_DISTANCE).contains(&score);
                    add(value, (member, score.to_bits() >> if may_be_distance { 22 } else { 0 }));
                    add(details, (member, score.to_bits()));
                }
            }
            Content::Counters(counters) => add(value, counters.last),
            Content::Groups(all) => {
                for group in all.iter().filter_map(groups::parse) {
                    add(value, (&group.name, group.last));
                    add(entries_read, (&group.name, group.read));
                    for consumer in &group.consumers {
                        add(details, (&group.name, &consumer.name));
                        for pending in &consumer.pending {
                            add(value, (&group.name, &consumer.name, pending.id));
                            add(details, (&group.name, pending.id, pending.deliveries));
                        }
                    }
                }
            }
        }
    }

    /// Whether the key exists, and all of it was read.
    pub(super) fn is_complete(&self) -> bool {
        self.kind.is_some() && self.problem.is_none()
    }

    pub(super) fn has_expired(&self, now_ms: u64) -> bool {
        self.expires_at_ms.is_some_and(|at_ms| at_ms <= now_ms)
    }

    pub(super) fn has_expired_field(&self, now_ms: u64) -> bool {
        self.field_expires_at_ms.is_some_and(|at_ms| at_ms <= now_ms)
    }

    /// How the cluster's copy differs from this key of the source. Before version 7, Redis
    /// replicates relative expiries, so their times cannot be compared.
    pub(super) fn difference(&self, copy: &Digest, has_exact_expiries: bool) -> Option<String> {
        let expiry =
            |digest: &Digest| digest.expires_at_ms.map(|at_ms| at_ms * u64::from(has_exact_expiries));
        Some(match (self.kind, copy.kind) {
            _ if let Some(problem) = self.problem.as_ref().or(copy.problem.as_ref()) => problem.clone(),
            (Some(_), None) => "it is missing in Quartet".to_owned(),
            (None, Some(_)) => "it exists only in Quartet".to_owned(),
            (Some(kind), Some(other)) if kind != other => {
                format!("it is a {}, but in Quartet a {}", kind.name(), other.name())
            }
            _ if self.value != copy.value => "its value differs".to_owned(),
            _ if expiry(self) != expiry(copy) => "its expiry differs".to_owned(),
            _ => return None,
        })
    }

    /// A difference that replication in Redis has too.
    pub(super) fn warning(&self, copy: &Digest) -> Option<&'static str> {
        match self.kind {
            _ if self.entries_read != copy.entries_read => {
                Some("the lag and entries-read of a consumer group differ")
            }
            _ if self.details == copy.details => None,
            Some(Kind::Stream) => Some("idle consumers or delivery counts differ"),
            _ => Some("scores differ in their last digits"),
        }
    }
}

/// The count of a HyperLogLog. `PFCOUNT` on the source would be a write.
fn cardinality(text: &Bytes) -> Option<i64> {
    let mut uncached = text.starts_with(b"HYLL").then(|| text.to_vec())?;
    *uncached.get_mut(15)? |= 0x80;
    let mut state = ShardState::sparse(Timestamp::ZERO);
    state.put_string(b"k", &uncached, Timestamp::ZERO, None);
    let Step::Read(read) = proto::commands::parse(&words(&[b"PFCOUNT", b"k"])).ok()?.into_step()? else {
        return None;
    };
    if let Reply::Int(count) = datatypes::read(&state, 0, &read) { Some(count) } else { None }
}
