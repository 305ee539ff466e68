//! A reference model of sets, lists and hashes, computed from the log by the documented rules: add
//! wins, pushes count once, strong wins, newest wins (`docs/internals/protocol.md`, *Arbitration*).
//!
//! It cross-checks `shard::arbitration`, which must discard old metadata. The model
//! keeps every add of a member with its dot and time, and the newest writes of every field. It
//! accepts the verdict on each tentative write, and detects assignments that took effect although
//! they should have lost, as well as contents that do not match the adds, pushes and assignments.
//!
//! Limits: the state machine may supersede a removal because it has discarded the metadata. The
//! model then cannot determine which of the member's adds remain, and skips the member until that
//! is certain again.
//!
//! Not here: reading entries and replicas (`contents`), strings and numbers (`weak`), sorted sets.

use super::precedence::{follows, holds};
use super::used_ids::{Attempt, UsedIds};
use crate::checkers::excuses::Excuse;
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::log_entry::ClientRequestId;
use proto::ops::{End, HashWrite, KeyWrite, ListWrite, SetWrite, Write};
use proto::reply::Reply;
use proto::tentative::{Dot, Dots, Operation, SupersedeReason};
use shard::arbitration::Verdict;
use std::collections::{BTreeMap, BTreeSet};

/// The write that put a member in: a tentative one, with its dot, or a strong one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Add {
    dot: Option<Dot>,
    at: Timestamp,
}

impl Add {
    /// Whether a removal that is resolved at this time follows this add.
    fn is_observed(&self, removal: &Operation, at: Timestamp) -> bool {
        self.at <= follows(removal, at) || self.dot.is_some_and(|dot| holds(removal, dot))
    }
}

#[derive(Clone, Debug, Default)]
struct Member {
    adds: Vec<Add>,
    is_unsure: bool,
}

impl Member {
    /// Drops the adds that a removal follows. `retried` are the writes that it follows through a
    /// retry. Such an add stands for the earlier adds of its origin too.
    fn remove(&mut self, removal: &Operation, at: Timestamp, retried: &[Dot]) {
        let dots = self.adds.iter().filter_map(|add| add.dot);
        let covered: Dots = dots.filter(|dot| retried.contains(dot)).collect();
        let is_covered = |dot: Dot| dot.number <= covered.of(dot.origin);
        self.adds.retain(|add| !add.is_observed(removal, at) && !add.dot.is_some_and(is_covered));
    }
}

#[derive(Clone, Debug, Default)]
struct Field {
    value: Option<Bytes>,
    strong: Timestamp,
    newest: Option<(Timestamp, Dot)>,
}

#[derive(Clone, Debug)]
enum Content {
    Set(BTreeMap<Bytes, Member>),
    List(Vec<Bytes>),
    Hash(BTreeMap<Bytes, Field>),
}

/// One key.
#[derive(Clone, Debug, Default)]
struct Collection {
    content: Option<Content>,
    /// The newest strong write of the key or of anything in it.
    strong: Timestamp,
    /// The newest strong write of all of it.
    whole: Timestamp,
    /// The newest tentative write of the key or of anything in it since then.
    newest: Option<(Timestamp, Dot)>,
    /// The newest tentative assignment of all of it since then.
    whole_newest: Option<(Timestamp, Dot)>,
    /// Each first attempt that was retried, with the retry.
    retries: Vec<(Dot, Dot)>,
    is_unsure: bool,
}

/// The collections of one shard.
#[derive(Clone, Debug, Default)]
pub(super) struct Collections {
    keys: BTreeMap<Bytes, Collection>,
    pub(super) ids: UsedIds,
    /// The tentative write that was applied for each request ID.
    first_attempts: BTreeMap<ClientRequestId, Dot>,
    /// Before the rules of protocol 15, removing the last element is a write of the whole key.
    pub(super) has_rules_15: bool,
    /// How often each value was pushed to each list, whether or not it is still there.
    pushes: BTreeMap<(Bytes, Bytes), u64>,
    mistaken_pushes: BTreeMap<(Bytes, Bytes), u64>,
    touched: BTreeSet<Bytes>,
}

/// The change that a write makes to one key of these types. Other writes are not looked at.
enum Change<'a> {
    Adds(&'a [Bytes]),
    Removes(&'a [Bytes]),
    Pushes(&'a [Bytes], End),
    Sets(&'a [(Bytes, Bytes)]),
    Drops(&'a [Bytes]),
    Increments(&'a Bytes, i64),
    Deletes,
}

fn change_of(write: &Write) -> Option<(&Bytes, Change<'_>)> {
    Some(match write {
        Write::Set(SetWrite::Add { key, members }) => (key, Change::Adds(members)),
        Write::Set(SetWrite::Remove { key, members }) => (key, Change::Removes(members)),
        Write::List(ListWrite::Push { key, values, end, only_if_present: false }) => {
            (key, Change::Pushes(values, *end))
        }
        Write::Hash(HashWrite::Set { key, fields, .. }) => (key, Change::Sets(fields)),
        Write::Hash(HashWrite::Delete { key, fields }) => (key, Change::Drops(fields)),
        Write::Hash(HashWrite::IncrBy { key, field, delta }) => (key, Change::Increments(field, *delta)),
        Write::Key(KeyWrite::Del { keys }) => (keys.first()?, Change::Deletes),
        _ => return None,
    })
}

/// Whether the model computes the effect of this write.
pub(super) fn is_modelled(write: &Write) -> bool {
    change_of(write).is_some()
}

impl Content {
    fn is_empty(&self) -> bool {
        match self {
            Content::Set(members) => {
                members.values().all(|member| member.adds.is_empty() && !member.is_unsure)
            }
            Content::List(values) => values.is_empty(),
            Content::Hash(fields) => fields.values().all(|field| field.value.is_none()),
        }
    }
}

impl Collection {
    fn set(&mut self) -> &mut BTreeMap<Bytes, Member> {
        let content = self.content.get_or_insert_with(|| Content::Set(BTreeMap::new()));
        if !matches!(content, Content::Set(_)) {
            *content = Content::Set(BTreeMap::new());
            self.is_unsure = true;
        }
        match content {
            Content::Set(members) => members,
            Content::List(_) | Content::Hash(_) => unreachable!("made a set above"),
        }
    }

    fn list(&mut self) -> &mut Vec<Bytes> {
        let content = self.content.get_or_insert_with(|| Content::List(Vec::new()));
        if !matches!(content, Content::List(_)) {
            *content = Content::List(Vec::new());
            self.is_unsure = true;
        }
        match content {
            Content::List(values) => values,
            Content::Set(_) | Content::Hash(_) => unreachable!("made a list above"),
        }
    }

    fn hash(&mut self) -> &mut BTreeMap<Bytes, Field> {
        let content = self.content.get_or_insert_with(|| Content::Hash(BTreeMap::new()));
        if !matches!(content, Content::Hash(_)) {
            *content = Content::Hash(BTreeMap::new());
            self.is_unsure = true;
        }
        match content {
            Content::Hash(fields) => fields,
            Content::Set(_) | Content::List(_) => unreachable!("made a hash above"),
        }
    }

    fn push(&mut self, values: &[Bytes], end: End) {
        for value in values {
            match end {
                End::Right => self.list().push(value.clone()),
                End::Left => self.list().insert(0, value.clone()),
            }
        }
    }

    fn is_there(&self) -> bool {
        self.content.as_ref().is_some_and(|content| !content.is_empty())
    }

    /// The first attempts that a write follows because it follows their retries.
    fn retried_before(&self, operation: &Operation) -> Vec<Dot> {
        self.retries
            .iter()
            .filter(|(_, retry)| operation.heard().is_some() && holds(operation, *retry))
            .map(|(first, _)| *first)
            .collect()
    }

    /// Records a strong write that took effect at this time.
    fn apply_strong(&mut self, at: Timestamp, change: &Change<'_>, has_rules_15: bool) {
        let was_there = self.is_there();
        match change {
            Change::Adds(members) => {
                for name in *members {
                    // A removal that has seen this add has seen all earlier ones too. The add
                    // counts even if the member was there already.
                    let member = Member { adds: vec![Add { dot: None, at }], is_unsure: false };
                    self.set().insert(name.clone(), member);
                }
                self.strong = at;
            }
            Change::Removes(members) => {
                for name in *members {
                    self.set().insert(name.clone(), Member::default());
                }
                self.strong = at;
            }
            Change::Pushes(values, end) => {
                self.push(values, *end);
                self.strong = at;
            }
            Change::Sets(fields) => {
                for (name, value) in *fields {
                    let value = Some(value.clone());
                    let newest = None;
                    self.hash().insert(name.clone(), Field { value, strong: at, newest });
                }
                self.strong = at;
            }
            Change::Drops(names) => {
                for name in *names {
                    self.hash().insert(name.clone(), Field { value: None, strong: at, newest: None });
                }
                self.strong = at;
            }
            Change::Increments(name, delta) => {
                let field = self.hash().entry((*name).clone()).or_default();
                field.strong = at;
                field.newest = None;
                increment(field, *delta);
                self.strong = at;
            }
            Change::Deletes => self.content = None,
        }
        if was_there && !self.is_there() && !has_rules_15 || matches!(change, Change::Deletes) {
            // A deletion is a strong write of the whole key, even if it found nothing.
            *self = Collection { strong: at, whole: at, ..Collection::default() };
        }
    }

    /// Records a tentative write that was resolved at this time. An error explains why the verdict
    /// cannot be right.
    fn apply_tentative(
        &mut self,
        at: Timestamp,
        operation: &Operation,
        change: &Change<'_>,
        why: Option<SupersedeReason>,
    ) -> Result<(), String> {
        let place = (operation.time, operation.dot);
        let retried = self.retried_before(operation);
        match (change, why) {
            (_, Some(SupersedeReason::Newer { dot, .. })) if retried.contains(&dot) => {
                return Err(format!("{} lost to {dot}, although it follows a retry of it", operation.dot));
            }
            (Change::Removes(members), Some(SupersedeReason::Strong(_) | SupersedeReason::Floor(_))) => {
                for name in *members {
                    let member = self.set().entry(name.clone()).or_default();
                    let is_strong =
                        member.adds.iter().any(|add| add.dot.is_none() && !add.is_observed(operation, at));
                    member.remove(operation, at, &retried);
                    member.is_unsure |= !is_strong;
                }
                return Ok(());
            }
            (
                Change::Removes(_) | Change::Adds(_) | Change::Pushes(..) | Change::Increments(..),
                Some(why),
            ) => {
                return Err(format!("{} is an effect, but was superseded: {why:?}", operation.dot));
            }
            (Change::Sets(_) | Change::Drops(_) | Change::Deletes, Some(_)) => return Ok(()),
            (_, None) => {}
        }
        match change {
            Change::Adds(members) => {
                for name in *members {
                    let member = self.set().entry(name.clone()).or_default();
                    member.adds.push(Add { dot: Some(operation.dot), at });
                }
            }
            Change::Removes(members) => {
                // If several members are removed, the state machine may have kept some, and the
                // verdict does not show which.
                let may_be_partial =
                    members.len() > 1 && follows(operation, at) < self.strong.max(Timestamp(1));
                for name in *members {
                    let member = self.set().entry(name.clone()).or_default();
                    member.remove(operation, at, &retried);
                    member.is_unsure |= may_be_partial;
                }
            }
            Change::Pushes(values, end) => self.push(values, *end),
            Change::Sets(fields) => {
                // Each field is resolved by itself. Some of several may lose, but not all: then the
                // verdict would be superseded.
                let assigned =
                    fields.iter().map(|(name, value)| self.assign(name, Some(value.clone()), operation, at));
                let assigned: Vec<Result<(), String>> = assigned.collect();
                if assigned.iter().all(Result::is_err) {
                    assigned.into_iter().collect::<Result<(), String>>()?;
                }
            }
            Change::Drops(names) => {
                for name in *names {
                    self.assign(name, None, operation, at)?;
                }
            }
            Change::Increments(name, delta) => {
                let field = self.hash().entry((*name).clone()).or_default();
                field.newest = field.newest.max(Some(place));
                increment(field, *delta);
            }
            Change::Deletes => {
                may_win(operation, at, self.strong, self.newest, &retried)?;
                let strong = self.strong;
                let whole = self.whole;
                let newest = self.newest.max(Some(place));
                let retries = std::mem::take(&mut self.retries);
                *self = Collection {
                    strong,
                    whole,
                    newest,
                    whole_newest: newest,
                    retries,
                    ..Collection::default()
                };
            }
        }
        self.newest = self.newest.max(Some(place));
        Ok(())
    }

    fn assign(
        &mut self,
        name: &Bytes,
        value: Option<Bytes>,
        operation: &Operation,
        at: Timestamp,
    ) -> Result<(), String> {
        let whole = self.whole;
        let whole_newest = self.whole_newest;
        let retried = self.retried_before(operation);
        let field = self.hash().entry(name.clone()).or_default();
        let newest = if field.strong > whole { field.newest } else { field.newest.max(whole_newest) };
        may_win(operation, at, field.strong.max(whole), newest, &retried)
            .map_err(|why| format!("field {}: {why}", name.escape_ascii()))?;
        field.value = value;
        field.newest = field.newest.max(Some((operation.time, operation.dot)));
        Ok(())
    }

    /// The difference between these contents and a replica's reply.
    fn differs(&self, reply: &Reply) -> Option<String> {
        let bytes = |reply: &Reply| match reply {
            Reply::Bulk(bytes) => bytes.clone(),
            other => Bytes::from(format!("{other:?}")),
        };
        match (&self.content, reply) {
            (Some(Content::Set(members)), Reply::Set(held)) => {
                let held: BTreeSet<Bytes> = held.iter().map(bytes).collect();
                let wrong = |(name, member): &(&Bytes, &Member)| {
                    !Excuse::UnsureContents.applies(member.is_unsure)
                        && member.adds.is_empty() == held.contains(*name)
                };
                if let Some((name, member)) = members.iter().find(wrong) {
                    let name = name.escape_ascii();
                    return Some(match member.adds.first() {
                        Some(add) => format!(
                            "member {name} is missing, although no write that observed {add:?} removed it"
                        ),
                        None => format!("member {name} is present, although every add of it was removed"),
                    });
                }
                let stranger = held.iter().find(|name| !members.contains_key(*name));
                stranger.map(|name| format!("member {} was never added", name.escape_ascii()))
            }
            (Some(Content::List(values)), Reply::Array(held)) => {
                let held: Vec<Bytes> = held.iter().map(bytes).collect();
                (held != *values).then(|| format!("the list holds {held:?}, expected {values:?}"))
            }
            (Some(Content::Hash(fields)), Reply::Map(held)) => {
                let held: BTreeMap<Bytes, Bytes> =
                    held.iter().map(|(name, value)| (bytes(name), bytes(value))).collect();
                let wanted: BTreeMap<Bytes, Bytes> = fields
                    .iter()
                    .filter_map(|(name, field)| Some((name.clone(), field.value.clone()?)))
                    .collect();
                (held != wanted).then(|| format!("the hash holds {held:?}, expected {wanted:?}"))
            }
            (None, Reply::Set(held)) if held.is_empty() => None,
            (None, Reply::Array(held)) if held.is_empty() => None,
            (None, Reply::Map(held)) if held.is_empty() => None,
            (content, other) => Some(format!("the replica returned {other:?}, expected {content:?}")),
        }
    }
}

fn note_pushes(pushes: &mut BTreeMap<(Bytes, Bytes), u64>, key: &Bytes, change: &Change<'_>) {
    if let Change::Pushes(values, _) = change {
        for value in *values {
            *pushes.entry((key.clone(), value.clone())).or_default() += 1;
        }
    }
}

fn increment(field: &mut Field, delta: i64) {
    let before = field.value.as_deref().and_then(|value| std::str::from_utf8(value).ok()?.parse().ok());
    field.value = Some(Bytes::from((before.unwrap_or(0_i64) + delta).to_string()));
}

/// Returns an error if an assignment took effect although it should have lost.
fn may_win(
    operation: &Operation,
    at: Timestamp,
    strong: Timestamp,
    newest: Option<(Timestamp, Dot)>,
    retried: &[Dot],
) -> Result<(), String> {
    let dot = operation.dot;
    let seen = follows(operation, at);
    if strong > seen {
        return Err(format!(
            "{dot} took effect over the strong write at {strong:?}, but follows only those up to {seen:?}"
        ));
    }
    match newest.filter(|newest| *newest > (operation.time, dot) && !retried.contains(&newest.1)) {
        Some((time, newer)) => {
            Err(format!("{dot} of time {:?} took effect over {newer} of time {time:?}", operation.time))
        }
        None => Ok(()),
    }
}

impl Collections {
    /// Records a strong write that took effect at this time.
    pub(super) fn strong(&mut self, at: Timestamp, client: Option<&ClientRequestId>, write: &Write) {
        if let Some(client) = client {
            self.ids.strong(client);
        }
        if let Write::Key(KeyWrite::Flush) = write {
            self.keys.clear();
            return;
        }
        let keys: Vec<&Bytes> = match write {
            Write::Key(KeyWrite::Del { keys }) => keys.iter().collect(),
            other => change_of(other).map(|(key, _)| key).into_iter().collect(),
        };
        let Some((_, change)) = change_of(write) else { return };
        for key in keys {
            // As far as the checker can see, this key never was a collection.
            if matches!(change, Change::Deletes) && !self.keys.contains_key(key) {
                continue;
            }
            self.keys.entry(key.clone()).or_default().apply_strong(at, &change, self.has_rules_15);
            self.touched.insert(key.clone());
            note_pushes(&mut self.pushes, key, &change);
        }
    }

    /// Call this before a write whose fields may each lose to a compacted write, even to an older
    /// one. Its verdict does not show which did.
    pub(super) fn allow_partial(&mut self, write: &Write) {
        if let Some((key, change)) = change_of(write)
            && Excuse::CompactedFields
                .applies(matches!(change, Change::Sets([_, _, ..]) | Change::Drops([_, _, ..])))
        {
            self.keys.entry(key.clone()).or_default().is_unsure = true;
        }
    }

    /// Call this before a write for whose request ID the shard has a reply. From protocol 15 on,
    /// whatever follows a retry follows the first attempt too.
    pub(super) fn link_attempts(&mut self, operation: &Operation, verdict: Verdict) {
        let Some(id) = operation.client.clone().filter(|_| verdict == Verdict::Applied) else { return };
        let first = *self.first_attempts.entry(id).or_insert(operation.dot);
        let collection = change_of(&operation.write).and_then(|(key, _)| self.keys.get_mut(key));
        if let Some(collection) = collection.filter(|_| self.has_rules_15 && first != operation.dot) {
            collection.retries.push((first, operation.dot));
        }
    }

    /// Records a tentative write that was resolved at this time.
    pub(super) fn tentative(
        &mut self,
        at: Timestamp,
        operation: &Operation,
        verdict: Verdict,
    ) -> Result<(), String> {
        let why = match verdict {
            Verdict::Applied => None,
            Verdict::Superseded(why) => Some(why),
            Verdict::Expired | Verdict::Repeated | Verdict::TooEarly | Verdict::LacksCopy => return Ok(()),
        };
        let change = change_of(&operation.write);
        match (self.ids.tentative(operation, verdict, at), &change) {
            (Attempt::First, _) => {}
            (Attempt::Mistaken, Some((key, change))) => {
                note_pushes(&mut self.mistaken_pushes, key, change);
                return Ok(());
            }
            _ => return Ok(()),
        }
        let Some((key, change)) = change else { return Ok(()) };
        if matches!(change, Change::Deletes) && !self.keys.contains_key(key) {
            return Ok(());
        }
        let collection = self.keys.entry(key.clone()).or_default();
        let checked = collection.apply_tentative(at, operation, &change, why);
        self.touched.insert(key.clone());
        let is_unsure = collection.is_unsure;
        if why.is_none() {
            note_pushes(&mut self.pushes, key, &change);
        }
        if Excuse::UnsureContents.applies(is_unsure) {
            return Ok(());
        }
        checked.map_err(|why| format!("key {}: {why}", key.escape_ascii()))
    }

    /// Whether a push of a value was superseded by a false match of its request ID.
    pub(super) fn was_mistaken(&self, key: &Bytes, value: &Bytes) -> bool {
        self.mistaken_pushes.contains_key(&(key.clone(), value.clone()))
    }

    /// How often a value was pushed to a list.
    pub(super) fn pushes(&self, key: &Bytes, value: &Bytes) -> u64 {
        self.pushes.get(&(key.clone(), value.clone())).copied().unwrap_or_default()
    }

    /// The keys that have changed since the last call, each with the command that reads all of it.
    pub(super) fn take_touched(&mut self) -> Vec<(Bytes, proto::ops::Read)> {
        use proto::ops::{HashRead, ListRead, Read, SetRead};
        let touched = std::mem::take(&mut self.touched);
        let read = |key: Bytes| {
            let of = key.clone();
            let read = match self.keys.get(&key)?.content.as_ref()? {
                Content::Set(_) => Read::Set(SetRead::Members { key: of }),
                Content::List(_) => Read::List(ListRead::Range { key: of, start: 0, stop: -1 }),
                Content::Hash(_) => Read::Hash(HashRead::GetAll { key: of }),
            };
            Some((key, read))
        };
        touched.into_iter().filter_map(read).collect()
    }

    /// The difference between a key's expected contents and a replica's reply at the same log
    /// index.
    pub(super) fn differs(&self, key: &Bytes, reply: &Reply) -> Option<String> {
        self.keys
            .get(key)
            .filter(|collection| !Excuse::UnsureContents.applies(collection.is_unsure))?
            .differs(reply)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::ids::NodeId;
    use proto::lifetime::Details;
    use proto::tentative::{Heard, Origin};

    fn name(text: &'static str) -> Bytes {
        Bytes::from_static(text.as_bytes())
    }

    fn dot(node: u64, number: u64) -> Dot {
        Dot { origin: Origin::first_of(NodeId(node)), number }
    }

    fn operation(node: u64, number: u64, seen: u64, held: &[Dot], write: Write) -> Operation {
        Operation {
            seen: Timestamp(seen),
            held: held.iter().copied().collect(),
            ..Operation::new(dot(node, number), number - 1, Timestamp(1_000 + number), write)
        }
    }

    fn add() -> Write {
        Write::Set(SetWrite::Add { key: name("s"), members: vec![name("m")] })
    }

    fn remove() -> Write {
        Write::Set(SetWrite::Remove { key: name("s"), members: vec![name("m")] })
    }

    fn members(names: &[&'static str]) -> Reply {
        Reply::Set(names.iter().map(|text| Reply::Bulk(name(text))).collect())
    }

    fn resolve(all: &mut Collections, at: u64, operation: Operation) -> Result<(), String> {
        all.tentative(Timestamp(at), &operation, Verdict::Applied)
    }

    #[test]
    fn a_removal_affects_only_the_adds_that_its_origin_observed() {
        let mut all = Collections::default();
        resolve(&mut all, 10, operation(1, 1, 0, &[], add())).unwrap();
        resolve(&mut all, 11, operation(2, 1, 9, &[], remove())).unwrap();
        let differs = |all: &Collections, held: &[&'static str]| all.differs(&name("s"), &members(held));
        assert_eq!(differs(&all, &["m"]), None, "add wins");
        assert!(differs(&all, &[]).unwrap().contains("is missing"));
        assert!(differs(&all, &["m", "n"]).unwrap().contains("never added"));
        resolve(&mut all, 12, operation(2, 2, 9, &[dot(1, 1)], remove())).unwrap();
        assert_eq!(differs(&all, &[]), None, "held when it was removed");
        assert!(differs(&all, &["m"]).unwrap().contains("every add of it was removed"));
        all.strong(Timestamp(20), None, &add());
        resolve(&mut all, 21, operation(2, 3, 20, &[], remove())).unwrap();
        assert_eq!(differs(&all, &[]), None, "seen in the log");
    }

    #[test]
    fn a_removal_superseded_for_an_unknown_reason_leaves_its_member_unchecked() {
        let mut all = Collections::default();
        resolve(&mut all, 10, operation(1, 1, 0, &[], add())).unwrap();
        let why = SupersedeReason::Strong(Timestamp(11));
        let lost = operation(1, 2, 10, &[], remove());
        all.tentative(Timestamp(12), &lost, Verdict::Superseded(why)).unwrap();
        for held in [&["m"][..], &[]] {
            assert_eq!(all.differs(&name("s"), &members(held)), None);
        }
        all.strong(Timestamp(13), None, &remove());
        assert!(all.differs(&name("s"), &members(&["m"])).is_some(), "it is certain again");
        let lost = Verdict::Superseded(why);
        assert!(all.tentative(Timestamp(14), &operation(1, 3, 10, &[], add()), lost).is_err());
    }

    #[test]
    fn a_write_that_follows_a_retry_follows_the_first_attempt() {
        let mut all = Collections { has_rules_15: true, ..Collections::default() };
        for node in [1, 2] {
            let client = Some(ClientRequestId { client: name("c"), number: 1 });
            let attempt = Operation { client, ..operation(node, 1, 0, &[], add()) };
            all.link_attempts(&attempt, Verdict::Applied);
            resolve(&mut all, 10 + node, attempt).unwrap();
        }
        let operation = |node, number, seen, held, write| Operation {
            details: Some(Box::new(Details { heard: Some(Heard::default()), ..Details::default() })),
            ..operation(node, number, seen, held, write)
        };
        resolve(&mut all, 13, operation(3, 1, 0, &[], remove())).unwrap();
        assert_eq!(all.differs(&name("s"), &members(&["m"])), None, "it has seen no attempt");
        resolve(&mut all, 14, operation(2, 2, 0, &[], remove())).unwrap();
        assert!(all.differs(&name("s"), &members(&["m"])).is_some());
        let delete = operation(2, 3, 0, &[], Write::Key(KeyWrite::Del { keys: vec![name("s")] }));
        let lost = Verdict::Superseded(SupersedeReason::Newer { dot: dot(1, 1), at: Timestamp(11) });
        assert!(all.tentative(Timestamp(15), &delete, lost).unwrap_err().contains("follows a retry"));
    }

    #[test]
    fn pushes_apply_once_and_in_log_order() {
        let push = |value| {
            let key = name("l");
            let values = vec![name(value)];
            let end = End::Right;
            Write::List(ListWrite::Push { key, values, end, only_if_present: false })
        };
        let held = |values: &[&'static str]| {
            Reply::Array(values.iter().map(|text| Reply::Bulk(name(text))).collect())
        };
        let mut all = Collections::default();
        let client = ClientRequestId { client: name("c"), number: 7 };
        all.strong(Timestamp(5), Some(&client), &push("a"));
        let again = Operation { client: Some(client), ..operation(1, 1, 0, &[], push("a")) };
        resolve(&mut all, 6, again).unwrap();
        resolve(&mut all, 7, operation(1, 2, 0, &[], push("b"))).unwrap();
        assert_eq!(all.differs(&name("l"), &held(&["a", "b"])), None);
        for wrong in [&["b", "a"][..], &["a", "a", "b"], &["a"]] {
            assert!(all.differs(&name("l"), &held(wrong)).is_some(), "{wrong:?}");
        }
        let delete = Write::Key(KeyWrite::Del { keys: vec![name("l")] });
        all.strong(Timestamp(8), None, &delete);
        assert_eq!(all.differs(&name("l"), &held(&[])), None);
        let counts = ["a", "b", "c"].map(|value| all.pushes(&name("l"), &name(value)));
        assert_eq!(counts, [1, 1, 0], "the deletion does not change the counts");
    }

    #[test]
    fn a_field_that_wins_although_it_should_lose_is_found() {
        let set = |value| {
            let key = name("h");
            let fields = vec![(name("f"), name(value))];
            Write::Hash(HashWrite::Set { key, fields, ok_reply: false })
        };
        let mut all = Collections::default();
        all.strong(Timestamp(5), None, &set("a"));
        let over = resolve(&mut all, 6, operation(1, 1, 4, &[], set("b"))).unwrap_err();
        assert!(over.contains("over the strong write"), "{over}");
        resolve(&mut all, 7, operation(1, 9, 5, &[], set("c"))).unwrap();
        let older = resolve(&mut all, 8, operation(2, 3, 5, &[], set("d"))).unwrap_err();
        assert!(older.contains("took effect over"), "{older}");
        let held = |value| Reply::Map(vec![(Reply::Bulk(name("f")), Reply::Bulk(name(value)))]);
        assert_eq!(all.differs(&name("h"), &held("c")), None);
        assert!(all.differs(&name("h"), &held("d")).is_some());
        // Of two fields one loses, and the other takes effect.
        let key = name("h");
        let fields = vec![(name("f"), name("e")), (name("g"), name("e"))];
        let both = Write::Hash(HashWrite::Set { key, fields, ok_reply: false });
        let mut all = Collections::default();
        all.strong(Timestamp(8), None, &set("b"));
        resolve(&mut all, 9, operation(2, 4, 6, &[], both.clone())).unwrap();
        let pair = |field, value| (Reply::Bulk(name(field)), Reply::Bulk(name(value)));
        assert_eq!(all.differs(&name("h"), &Reply::Map(vec![pair("f", "b"), pair("g", "e")])), None);
        all.strong(Timestamp(10), None, &both);
        assert!(
            resolve(&mut all, 11, operation(2, 5, 6, &[], both)).is_err(),
            "both lose, but the verdict is applied"
        );
    }
}
