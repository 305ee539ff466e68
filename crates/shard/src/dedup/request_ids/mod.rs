//! The request IDs that a shard has applied, so that a client can retry a write through any node.
//!
//! For each client the table has a *window*: its highest numbers, up to `MAX_REPLIES_PER_CLIENT`
//! times the shard's scale. A client stays until it has been idle for
//! `IDEMPOTENT_REPLY_RETENTION_MS`. An ID outlives its reply:
//!
//! 1. Over the quota, the oldest replies are dropped. Their numbers stay in the windows.
//! 2. If the windows need half of the quota, the longest idle clients are replaced by a filter.
//!
//! A retry whose reply is gone gets `Expired`. A match of a shortened hash proves nothing, so that
//! attempt gets `Retry`; a full table rejects no other write. An attempt that an origin has
//! accepted can arrive much later, so a number that leaves the table also goes to `origin_filters`.
//!
//! A number keeps its fingerprint while it is in the window, and another write with it is
//! rejected. An ID without a fingerprint gets neither error.

mod legacy;
#[cfg(test)]
mod tests;

use super::fingerprints::Fingerprints;
use super::weight;
use crate::filter::{Filter, Name};
use crate::limits::{IDEMPOTENT_REPLY_RETENTION_MS, MAX_REPLIES_PER_CLIENT, MAX_REPLY_BYTES_PER_CLIENT};
use bytes::Bytes;
use instruments::marks::{Mark, reached};
use proto::hlc::Timestamp;
use proto::limit_scale::LimitScale;
use proto::log::entry::{ClientRequestId, Fingerprint};
use proto::peer::quota::Quota;
use proto::request::error::{ErrorKind, Failure};
use proto::request::outcome::Outcome;
use proto::values::stored_errors;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem::take;

/// The memory that is counted for a client, for each number in its window, and for a reply beside
/// its weight. Replicas must agree on these.
const CLIENT_BYTES: u64 = 376;
const NUMBER_BYTES: u64 = 8;
const REPLY_BYTES: u64 = 128;
/// The most that one write can add to the filter, averaged over consecutive writes.
const FILTER_BYTES_PER_WRITE: u64 = 4_096;
/// The `Name::kind` which says that a client had a floor: numbers that had left its window. The
/// later kinds describe the floor by its bits, so that the filter needs no values.
const HAS_FLOOR: u8 = 1;
/// A reply that is dropped at a lower age is reported, because its client may still retry.
const EARLY_DROP_MS: u64 = 10_000;

/// What the table knows about a request ID.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum IdState<'a> {
    /// It was not applied.
    New,
    /// It was applied, with this outcome.
    Replied(&'a Outcome),
    /// It was used, and its reply was dropped or its attempt had no effect.
    Applied,
    /// It was used by a different write.
    Reused,
    /// It was applied, unless it only shares a hash with an ID that was.
    ProbablyApplied,
    /// It is below its client's window, so it is not known whether it was applied.
    BelowWindow,
    /// It was not applied, and the table is full. Only under legacy rules.
    NoRoom,
}

/// The table. A snapshot has the fields that are not serialized in [`StoredWindows`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RequestIds {
    clients: BTreeMap<Bytes, Client>,
    /// Clients by the commit timestamp of their last write, the oldest first.
    by_age: BTreeSet<(Timestamp, Bytes)>,
    reply_bytes: usize,
    #[serde(skip)]
    quota: Option<Quota>,
    #[serde(skip)]
    seed: u64,
    #[serde(skip)]
    scale: LimitScale,
    #[serde(skip)]
    filter: Filter,
    /// The IDs that have left the table during this entry, with a time by which each was used.
    #[serde(skip)]
    departed: Vec<(ClientRequestId, Timestamp)>,
    /// The IDs whose replies were dropped during this entry, with the times of their commits.
    #[serde(skip)]
    unreplied: Vec<(ClientRequestId, Timestamp)>,
    /// Derived: the commit timestamp, client and number of each reply.
    #[serde(skip)]
    by_reply_age: BTreeSet<(Timestamp, Bytes, u64)>,
    /// Derived: the numbers in all windows.
    #[serde(skip)]
    numbers: u64,
    /// Derived: the memory that is counted for all fingerprints.
    #[serde(skip)]
    fingerprint_bytes: u64,
    /// Not replicated: the replies that the quota has displaced since `take_dropped_replies`.
    #[serde(skip)]
    dropped_replies: u64,
    /// Not replicated: when the latest reply was dropped early, and its age in milliseconds.
    #[serde(skip)]
    early_drop: Option<(Timestamp, u64)>,
    /// Not replicated: when the log last had a retry whose reply was dropped.
    #[serde(skip)]
    missed_retry: Option<Timestamp>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Client {
    /// Numbers below this one have left the window.
    kept_from: u64,
    /// By number. It is encoded like a map, which would allocate far more for a single reply.
    replies: VecDeque<(u64, Outcome)>,
    reply_bytes: usize,
    last: Timestamp,
    /// The numbers in the window that have no reply, in ascending order.
    #[serde(skip)]
    dropped: VecDeque<u64>,
    #[serde(skip)]
    fingerprints: Fingerprints,
}

/// The snapshot encoding of a table's quota, and of what its windows have besides replies.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct StoredWindows {
    quota: Quota,
    seed: u64,
    /// `Client::dropped` of each client, in the order of their names. If any client has a
    /// fingerprint, the fingerprints of each follow in the same order.
    lists: Vec<Vec<u64>>,
}

fn time_of(outcome: &Outcome) -> Timestamp {
    match outcome {
        Outcome::Done { certificate, .. } => certificate.as_of,
        Outcome::Failed(_) => Timestamp::ZERO,
    }
}

impl Client {
    fn place_of(&self, number: u64) -> Result<usize, usize> {
        self.replies.binary_search_by_key(&number, |(number, _)| *number)
    }

    fn numbers(&self) -> impl Iterator<Item = u64> {
        self.replies.iter().map(|(number, _)| *number).chain(self.dropped.iter().copied())
    }

    fn len(&self) -> usize {
        self.replies.len() + self.dropped.len()
    }

    fn count_above(&self, number: u64) -> usize {
        let replies = self.replies.partition_point(|(other, _)| *other <= number);
        self.len() - replies - self.dropped.partition_point(|other| *other <= number)
    }

    fn has(&self, number: u64) -> bool {
        self.place_of(number).is_ok() || self.dropped.binary_search(&number).is_ok()
    }

    /// Whether both lists ascend, and no number is in both.
    fn is_ordered(&self) -> bool {
        self.replies.iter().is_sorted_by(|one, next| one.0 < next.0)
            && self.dropped.iter().is_sorted_by(|one, next| one < next)
            && self.dropped.iter().all(|number| self.place_of(*number).is_err())
    }
}

impl RequestIds {
    /// Sets the factor for the limits of one client. Replicas must do so at the same entry.
    pub(crate) fn set_scale(&mut self, scale: LimitScale) {
        self.scale = scale;
    }

    fn window(&self) -> usize {
        self.scale.times(MAX_REPLIES_PER_CLIENT)
    }

    /// Looks up an ID.
    pub(crate) fn state_of(&self, id: &ClientRequestId) -> IdState<'_> {
        let client = self.clients.get(&*id.client);
        if let Some(client) = client {
            if id.differs_from(client.fingerprints.of(id.number)) {
                return IdState::Reused;
            }
            if let Ok(place) = client.place_of(id.number) {
                return IdState::Replied(&client.replies[place].1);
            }
            if client.dropped.binary_search(&id.number).is_ok() {
                return IdState::Applied;
            }
        }
        let mut is_below = client.is_some_and(|client| id.number < client.kept_from);
        if !self.filter.is_empty() {
            let has =
                |kind, number| self.filter.matches(Name { bytes: &id.client, number, kind }, Timestamp::ZERO);
            if has(0, id.number) {
                return IdState::ProbablyApplied;
            }
            // A number is below a floor if they first differ in a bit that only the floor has.
            let mut zeros = (0..64).filter(|bit| id.number >> bit & 1 == 0);
            is_below = is_below
                || has(HAS_FLOOR, 0) && zeros.any(|bit| has(HAS_FLOOR + 1 + bit, id.number >> bit | 1));
        }
        if is_below {
            IdState::BelowWindow
        } else if self.lacks_legacy_room(client.is_none()) {
            IdState::NoRoom
        } else {
            IdState::New
        }
    }

    /// Whether only shortened hashes can speak against an ID that is not in its client's window.
    fn may_be_mistaken(&self, id: &ClientRequestId) -> bool {
        self.filter.is_shortened() && self.clients.get(&*id.client).is_none_or(|it| id.number >= it.kept_from)
    }

    /// The stored outcome of an idempotent write, or the reason to reject it. `None` if it must be
    /// applied now.
    pub fn repeated(&self, id: &ClientRequestId) -> Option<Outcome> {
        let failure = match self.state_of(id) {
            IdState::New => return None,
            IdState::Replied(outcome) => return Some(outcome.clone()),
            IdState::Reused => Failure::new(ErrorKind::Invalid, stored_errors::REQUEST_ID_REUSED),
            IdState::ProbablyApplied | IdState::BelowWindow
                if id.fingerprint.is_some() && self.may_be_mistaken(id) =>
            {
                Failure::new(ErrorKind::Retry, stored_errors::REQUEST_ID_UNCERTAIN)
            }
            IdState::Applied | IdState::ProbablyApplied | IdState::BelowWindow => {
                Failure::new(ErrorKind::Expired, stored_errors::REQUEST_ID_EXPIRED)
            }
            IdState::NoRoom => Failure::new(ErrorKind::Retry, stored_errors::TOO_MANY_CLIENTS),
        };
        Some(Outcome::Failed(failure))
    }

    /// Whether `id` is certain to be new after the writes with the IDs `earlier` have been applied.
    pub fn stays_new(&self, id: &ClientRequestId, earlier: &BTreeSet<ClientRequestId>) -> bool {
        // Without a quota, the earlier replies could fill the table.
        let Some(quota) = self.quota else { return false };
        let writes = earlier.len() as u64 + 1;
        let stays_empty = self.filter.is_empty()
            && self.counted_client_bytes()
                + writes * (CLIENT_BYTES + NUMBER_BYTES + Fingerprints::FIRST_BYTES)
                <= quota.reply_bytes / 2;
        let may_shorten = !stays_empty
            && (self.filter.is_shortened()
                || self.filter.bytes() + writes * FILTER_BYTES_PER_WRITE > quota.filter_bytes / 2);
        // The window passes a number only if more than a window of numbers are higher.
        let higher = earlier.range(id..).take_while(|other| other.client == id.client);
        let stored = self.clients.get(&*id.client).map_or(0, |client| client.count_above(id.number));
        self.state_of(id) == IdState::New
            && !earlier.contains(id)
            && !may_shorten
            && stored + higher.take(self.window() + 1).count() <= self.window()
    }

    /// Records the outcome of an idempotent write at commit timestamp `at`.
    pub(crate) fn remember(&mut self, id: &ClientRequestId, outcome: Outcome, at: Timestamp) {
        self.with_client(&id.client, at, |table, name, client| {
            table.add(name, client, id.number, id.fingerprint, Some(outcome));
        });
        self.enforce_quota(at);
    }

    /// Records that a weak attempt without effect has used this ID at commit timestamp `at`.
    pub(crate) fn consume(&mut self, id: &ClientRequestId, at: Timestamp) {
        if !self.is_legacy() {
            self.with_client(&id.client, at, |table, name, client| {
                table.add(name, client, id.number, id.fingerprint, None)
            });
            self.enforce_quota(at);
        }
    }

    fn depart(&mut self, name: &Bytes, number: u64, used_by: Timestamp) {
        if !self.is_legacy() {
            self.departed.push((ClientRequestId::new(name, number), used_by));
        }
    }

    /// Takes an ID that has left the table, with a time by which it was used.
    #[inline]
    pub(crate) fn take_departed(&mut self) -> Option<(ClientRequestId, Timestamp)> {
        self.departed.pop()
    }

    fn forget_reply(&mut self, name: &Bytes, number: u64, outcome: &Outcome) {
        let at = time_of(outcome);
        self.by_reply_age.remove(&(at, name.clone(), number));
        if !self.is_legacy() {
            self.unreplied.push((ClientRequestId::new(name, number), at));
        }
    }

    /// Takes an ID whose reply was dropped, with the time of its commit.
    #[inline]
    pub(crate) fn take_unreplied(&mut self) -> Option<(ClientRequestId, Timestamp)> {
        self.unreplied.pop()
    }

    /// Changes a client, which last wrote at `at`, and trims its window.
    fn with_client(
        &mut self,
        name: &[u8],
        at: Timestamp,
        change: impl FnOnce(&mut Self, &Bytes, &mut Client),
    ) {
        // The name may be a slice of a large entry.
        let new = || (Bytes::copy_from_slice(name), Client::default());
        let (name, mut client) = self.clients.remove_entry(name).unwrap_or_else(new);
        self.by_age.remove(&(client.last, name.clone()));
        self.by_age.insert((at, name.clone()));
        client.last = at;
        self.fingerprint_bytes -= client.fingerprints.bytes();
        change(self, &name, &mut client);
        self.trim(&name, &mut client);
        self.fingerprint_bytes += client.fingerprints.bytes();
        self.clients.insert(name, client);
    }

    fn add(
        &mut self,
        name: &Bytes,
        client: &mut Client,
        number: u64,
        fingerprint: Option<Fingerprint>,
        outcome: Option<Outcome>,
    ) {
        let (Err(place), Err(dropped_place)) =
            (client.place_of(number), client.dropped.binary_search(&number))
        else {
            // Shards of a backup that are merged can have the same ID.
            return;
        };
        self.numbers += 1;
        if let Some(fingerprint) = fingerprint
            && !self.is_legacy()
        {
            client.fingerprints.insert(number, fingerprint);
        }
        let Some(outcome) = outcome else { return client.dropped.insert(dropped_place, number) };
        let bytes = weight(&outcome);
        client.reply_bytes = client.reply_bytes.saturating_add(bytes);
        self.reply_bytes = self.reply_bytes.saturating_add(bytes);
        self.by_reply_age.insert((time_of(&outcome), name.clone(), number));
        if client.replies.is_empty() {
            client.replies.reserve_exact(1);
        }
        client.replies.insert(place, (number, outcome));
    }

    /// Enforces the limits for one client.
    fn trim(&mut self, name: &Bytes, client: &mut Client) {
        while client.reply_bytes > self.scale.times(MAX_REPLY_BYTES_PER_CLIENT) && client.replies.len() > 1 {
            self.drop_reply(name, client, 0);
        }
        while client.len() > self.window() || self.is_legacy() && !client.dropped.is_empty() {
            let first_dropped = client.dropped.front();
            if client.replies.front().is_some_and(|(first, _)| first_dropped.is_none_or(|it| first < it)) {
                self.drop_reply(name, client, 0);
            }
            let lowest = client.dropped.pop_front().expect("the lowest number has no reply");
            client.fingerprints.remove(lowest);
            client.kept_from = client.kept_from.max(lowest.saturating_add(1));
            self.depart(name, lowest, client.last);
            self.numbers -= 1;
        }
    }

    /// Drops a reply, and keeps its number.
    fn drop_reply(&mut self, name: &Bytes, client: &mut Client, place: usize) {
        let (number, outcome) = client.replies.remove(place).expect("the reply exists");
        let bytes = weight(&outcome);
        client.reply_bytes = client.reply_bytes.saturating_sub(bytes);
        self.reply_bytes = self.reply_bytes.saturating_sub(bytes);
        self.forget_reply(name, number, &outcome);
        client.dropped.insert(client.dropped.partition_point(|lower| *lower < number), number);
        if client.replies.len() <= client.replies.capacity() / 4 {
            client.replies.shrink_to_fit();
        }
    }

    /// Removes the client that has been idle for longest.
    fn remove_oldest(&mut self) -> Option<(Bytes, Client)> {
        let (name, client) = self.clients.remove_entry(&self.by_age.pop_first()?.1)?;
        self.reply_bytes = self.reply_bytes.saturating_sub(client.reply_bytes);
        self.numbers -= client.len() as u64;
        self.fingerprint_bytes -= client.fingerprints.bytes();
        for (number, outcome) in &client.replies {
            self.forget_reply(&name, *number, outcome);
        }
        for number in client.numbers() {
            self.depart(&name, number, client.last);
        }
        Some((name, client))
    }

    /// The newest reply and its client always stay, so a retry that follows at once gets its reply.
    fn enforce_quota(&mut self, now: Timestamp) {
        let Some(quota) = self.quota else { return };
        while self.counted_client_bytes() > quota.reply_bytes / 2 && self.clients.len() > 1 {
            reached(Mark::ClientReplacedByHashes);
            let Some((name, client)) = self.remove_oldest() else { break };
            for (_, outcome) in &client.replies {
                self.note_drop(time_of(outcome), now);
            }
            let floor = client.kept_from;
            let bits =
                (0..64).filter(|bit| floor >> bit & 1 == 1).map(|bit| (HAS_FLOOR + 1 + bit, floor >> bit));
            let numbers = client.numbers().map(|number| (0, number));
            for (kind, number) in numbers.chain((floor > 0).then_some((HAS_FLOOR, 0))).chain(bits) {
                self.filter.insert(self.seed, Name { bytes: &name, number, kind }, client.last);
            }
        }
        while self.table_bytes() > quota.reply_bytes && self.by_reply_age.len() > 1 {
            reached(Mark::ReplyDroppedForQuota);
            let (at, name, number) = self.by_reply_age.first().expect("it is not empty").clone();
            let mut client = take(self.clients.get_mut(&name).expect("a reply has a client"));
            let place = client.place_of(number).expect("the client has the reply");
            self.drop_reply(&name, &mut client, place);
            self.clients.insert(name, client);
            self.note_drop(at, now);
        }
    }

    fn note_drop(&mut self, replied_at: Timestamp, now: Timestamp) {
        self.dropped_replies += 1;
        let age_ms = now.wall_ms().saturating_sub(replied_at.wall_ms());
        if age_ms < EARLY_DROP_MS {
            self.early_drop = Some((now, age_ms));
        }
    }

    fn counted_reply_bytes(&self) -> u64 {
        (self.reply_bytes as u64).saturating_add(self.by_reply_age.len() as u64 * REPLY_BYTES)
    }

    fn counted_client_bytes(&self) -> u64 {
        self.clients.len() as u64 * CLIENT_BYTES + self.numbers * NUMBER_BYTES + self.fingerprint_bytes
    }

    /// Sets the quota at commit timestamp `at`. Only the first `seed` counts.
    pub(crate) fn set_quota(&mut self, quota: Quota, seed: u64, at: Timestamp) {
        match self.quota.replace(quota) {
            None => self.seed = seed,
            Some(old) if old.filter_bytes < quota.filter_bytes => self.filter.start_over(),
            Some(_) => {}
        }
        self.enforce_quota(at);
    }

    /// The key of the filter's hashes.
    pub(crate) fn seed(&self) -> u64 {
        self.seed
    }

    /// The filter of the clients that no longer fit.
    pub(crate) fn filter(&self) -> &Filter {
        &self.filter
    }

    /// The size of what `shrink_filter` would shrink, or 0. The filter may always use half of the
    /// quota for filters, so that `stays_new` need not know about the others.
    pub(crate) fn shrinkable_bytes(&self) -> u64 {
        let has_excess = self.quota.is_some_and(|quota| self.filter.bytes() > quota.filter_bytes / 2);
        if has_excess { self.filter.shrinkable_bytes() } else { 0 }
    }

    /// Takes one small step in shrinking the filter.
    pub(crate) fn shrink_filter(&mut self) {
        self.filter.shrink();
    }

    /// Merges in the table of another shard, whose last entry has the time `at`. If that has a
    /// quota, this one must have one too.
    pub(crate) fn join(&mut self, other: &RequestIds, at: Timestamp) {
        for (name, known) in &other.clients {
            let last = self.clients.get(name).map_or(known.last, |client| client.last.max(known.last));
            self.with_client(name, last, |table, name, client| {
                client.kept_from = client.kept_from.max(known.kept_from);
                for (number, outcome) in &known.replies {
                    table.add(name, client, *number, known.fingerprints.of(*number), Some(outcome.clone()));
                }
                for number in &known.dropped {
                    table.add(name, client, *number, known.fingerprints.of(*number), None);
                }
            });
        }
        self.filter.join(&other.filter);
        self.enforce_quota(at);
    }

    /// Compensates for a forward clock step of `by_ms`, which must not count as client idle time.
    pub(crate) fn keep_longer(&mut self, by_ms: u64) {
        let later = |time: Timestamp| Timestamp::from_wall_ms(time.wall_ms().saturating_add(by_ms));
        for client in self.clients.values_mut() {
            client.last = later(client.last);
        }
        self.index_by_age();
        self.filter.shift(later);
    }

    fn index_by_age(&mut self) {
        self.by_age = self.clients.iter().map(|(name, client)| (client.last, name.clone())).collect();
    }

    /// Drops the clients that have been idle for too long at commit timestamp `now`.
    #[inline]
    pub(crate) fn age(&mut self, now: Timestamp) {
        let is_old = |last: Timestamp| last.wall_ms() + IDEMPOTENT_REPLY_RETENTION_MS <= now.wall_ms();
        while self.by_age.first().is_some_and(|(last, _)| is_old(*last)) {
            self.remove_oldest();
        }
        if !self.filter.is_empty() {
            self.filter.release(Timestamp::from_wall_ms(
                now.wall_ms().saturating_sub(IDEMPOTENT_REPLY_RETENTION_MS),
            ));
        }
    }

    /// What a snapshot needs beside the serialized fields and the filter; `None` without a quota.
    pub(crate) fn stored_windows(&self) -> Option<StoredWindows> {
        let quota = self.quota?;
        let mut lists: Vec<_> = self.clients.values().map(|client| client.dropped.clone().into()).collect();
        if self.fingerprint_bytes > 0 {
            lists.extend(self.clients.values().map(|client| client.fingerprints.stored()));
        }
        Some(StoredWindows { quota, seed: self.seed, lists })
    }

    /// Completes a table that was just deserialized. Returns `false` if the parts do not fit.
    pub(crate) fn restore(&mut self, stored: Option<(StoredWindows, Filter)>) -> bool {
        if let Some((StoredWindows { quota, seed, lists }, mut filter)) = stored {
            if ![self.clients.len(), 2 * self.clients.len()].contains(&lists.len()) || !filter.restore() {
                return false;
            }
            let mut lists = lists.into_iter();
            for (client, dropped) in self.clients.values_mut().zip(&mut lists) {
                client.dropped = dropped.into();
            }
            for (client, stored) in self.clients.values_mut().zip(lists) {
                match Fingerprints::restore(&stored) {
                    Some(fingerprints) if fingerprints.numbers().all(|number| client.has(number)) => {
                        self.fingerprint_bytes += fingerprints.bytes();
                        client.fingerprints = fingerprints;
                    }
                    _ => return false,
                }
            }
            self.quota = Some(quota);
            self.seed = seed;
            self.filter = filter;
        }
        self.index_by_age();
        for (name, client) in &self.clients {
            self.numbers += client.len() as u64;
            let replies = client.replies.iter();
            self.by_reply_age.extend(replies.map(|(number, it)| (time_of(it), name.clone(), *number)));
        }
        self.clients.values().all(Client::is_ordered)
    }

    /// Whether no ID is known.
    pub fn is_empty(&self) -> bool {
        self.clients.is_empty() && self.filter.is_empty()
    }

    /// About how much memory the table occupies.
    pub fn bytes(&self) -> u64 {
        self.table_bytes().saturating_add(self.filter.bytes())
    }

    /// About how much memory the table occupies without its filter.
    pub(crate) fn table_bytes(&self) -> u64 {
        self.counted_reply_bytes().saturating_add(self.counted_client_bytes())
    }

    /// Whether writes with new IDs are being rejected.
    pub fn is_full(&self) -> bool {
        self.lacks_legacy_room(true)
    }

    /// The age of the latest reply that was dropped early, if that was within the retention time
    /// before `now_ms`.
    pub fn early_drop_age_ms(&self, now_ms: u64) -> Option<u64> {
        let (at, age_ms) = self.early_drop?;
        (now_ms < at.wall_ms() + IDEMPOTENT_REPLY_RETENTION_MS).then_some(age_ms)
    }

    /// Records that the log has a retry of this ID at commit timestamp `at`.
    pub(crate) fn note_retry(&mut self, id: &ClientRequestId, at: Timestamp) {
        if matches!(self.state_of(id), IdState::Applied | IdState::ProbablyApplied) {
            self.missed_retry = Some(at);
        }
    }

    /// Whether a retry has found its reply dropped, within the retention time before `now_ms`.
    pub fn has_missed_retry(&self, now_ms: u64) -> bool {
        self.missed_retry.is_some_and(|at| now_ms < at.wall_ms() + IDEMPOTENT_REPLY_RETENTION_MS)
    }

    /// The number of replies that the quota has displaced since the last call.
    pub(crate) fn take_dropped_replies(&mut self) -> u64 {
        take(&mut self.dropped_replies)
    }
}

#[cfg(debug_assertions)]
impl RequestIds {
    pub(super) fn check_invariants(&self) {
        let mut bytes = 0;
        let mut replies = 0;
        let mut numbers = 0;
        for (name, client) in &self.clients {
            assert!(self.by_age.contains(&(client.last, name.clone())), "a client would never be dropped");
            assert!(client.len() <= self.window(), "a client's window is too wide");
            assert!(client.dropped.iter().is_sorted(), "a client's numbers are out of order");
            assert!(
                client.fingerprints.numbers().all(|it| client.has(it)),
                "a fingerprint outlives its number"
            );
            let mut previous = None;
            let mut of_client = 0;
            for (number, outcome) in &client.replies {
                assert!(previous.replace(*number) < Some(*number), "a client's replies are out of order");
                assert!(client.dropped.binary_search(number).is_err(), "a reply is both stored and dropped");
                let place = (time_of(outcome), name.clone(), *number);
                assert!(self.by_reply_age.contains(&place), "the quota would never drop a reply");
                of_client += weight(outcome);
            }
            assert_eq!(client.reply_bytes, of_client, "a client has miscounted its replies");
            bytes += of_client;
            replies += client.replies.len();
            numbers += client.len();
        }
        assert_eq!(self.by_age.len(), self.clients.len(), "the index has a client that was dropped");
        assert_eq!(self.by_reply_age.len(), replies, "the index has a reply that was dropped");
        assert_eq!(self.reply_bytes, bytes, "the request IDs have miscounted their replies");
        assert_eq!(self.numbers, numbers as u64, "the request IDs have miscounted their numbers");
        let fingerprint_bytes: u64 = self.clients.values().map(|client| client.fingerprints.bytes()).sum();
        assert_eq!(
            self.fingerprint_bytes, fingerprint_bytes,
            "the request IDs have miscounted their fingerprints"
        );
        if let Some(quota) = self.quota {
            assert!(self.table_bytes() <= quota.reply_bytes || replies <= 1, "replies exceed their quota");
            let fit = self.counted_client_bytes() <= quota.reply_bytes / 2;
            assert!(fit || self.clients.len() <= 1, "clients exceed their quota");
        }
        assert!(self.departed.is_empty(), "an ID has left the table, and is in no origin's filter");
    }
}
