//! Commands on hashes: fields with values, and numbers in them.

pub(crate) mod cost;
mod field_expiry;
pub(crate) mod footprint;

use crate::collection::{bulk, count, either, look, scan, weight_of_pair, within};
use crate::compact;
use crate::long_double::LongDouble;
use crate::random::SeededRandom;
use crate::reply_limits::ReplyLimits;
use crate::report::Event;
use crate::writer::Writer;
use bytes::Bytes;
use proto::commands::number::parse_i64;
use proto::ops::{ElementScan, HashRead, HashWrite, Presence, SetExpiry};
use proto::scaling::Limit;
use proto::values::reply::Reply;
use storage::state::{Hash, LiveFields, Pair, Piece, ShardState};

const SET: Event = Event::hash("hset");
const DELETE: Event = Event::hash("hdel");

pub(crate) fn apply(state: &mut Writer<'_>, write: &HashWrite) -> Reply {
    let ts = state.ts();
    if state.may_hide_fields() {
        field_expiry::drop_hidden(state, write);
    }
    either(match write {
        HashWrite::Set { key, fields, ok_reply } => set(state, key, fields, *ok_reply),
        HashWrite::SetNx { key, field, value } => set_if_absent(state, key, field, value),
        HashWrite::Delete { key, fields } => delete(state, key, fields),
        HashWrite::IncrBy { key, field, delta } => increase(state, key, field, *delta),
        HashWrite::IncrByFloat { key, field, delta } => increase_float(state, key, field, delta),
        HashWrite::Expire { key, fields, ms, is_relative, condition } => {
            let at_ms = if *is_relative { ts.wall_ms().saturating_add(*ms) } else { *ms };
            field_expiry::expire(state, key, fields, at_ms, *condition)
        }
        HashWrite::Persist { key, fields } => field_expiry::persist(state, key, fields),
        HashWrite::SetEx { key, fields, expiry, presence } => {
            field_expiry::set(state, key, fields, *expiry, Presence::Any, *presence)
        }
        HashWrite::SetExIf { key, fields, expiry, presence, key_presence } => {
            field_expiry::set(state, key, fields, *expiry, *key_presence, *presence)
        }
        HashWrite::GetEx { key, fields, expiry } => field_expiry::get(state, key, fields, *expiry),
        HashWrite::GetDel { key, fields } => field_expiry::get(state, key, fields, SetExpiry::AtMs(0)),
    })
}

pub(crate) fn read(state: &ShardState, now_ms: u64, read: &HashRead) -> Reply {
    either(answer(state, now_ms, read))
}

fn answer(state: &ShardState, now_ms: u64, read: &HashRead) -> Result<Reply, Reply> {
    let hash = look::<Hash>(state, read.key())?;
    let hash = hash.as_deref().map(|hash| LiveFields::of(hash, state.hides_fields_by_ms()));
    let absent = Hash::default();
    let all = || hash.unwrap_or(LiveFields::of(&absent, 0)).iter();
    let one = |field: &Bytes| hash.and_then(|hash| hash.get(field));
    let max_bytes = ReplyLimits::of(state).hash;
    let bounded = |replies: &mut dyn Iterator<Item = Reply>| {
        within(replies, Reply::weight_bytes, Limit::HashReply, max_bytes)
    };
    match read {
        HashRead::Get { field, .. } => Ok(one(field).map_or(Reply::Nil, bulk)),
        HashRead::MGet { fields, .. } => {
            bounded(&mut fields.iter().map(|field| one(field).map_or(Reply::Nil, bulk))).map(Reply::Array)
        }
        HashRead::GetAll { .. } => {
            within(all().map(shown), weight_of_pair, Limit::HashReply, max_bytes).map(Reply::Map)
        }
        HashRead::Keys { .. } => bounded(&mut all().map(|field| bulk(field.name))).map(Reply::Array),
        HashRead::Values { .. } => bounded(&mut all().map(|field| bulk(field.value))).map(Reply::Array),
        HashRead::Len { .. } => Ok(count(hash.map_or(0, LiveFields::count))),
        HashRead::Exists { field, .. } => Ok(Reply::Int(i64::from(one(field).is_some()))),
        HashRead::StrLen { field, .. } => Ok(count(one(field).map_or(0, |value| value.as_slice().len()))),
        HashRead::Ttl { fields, unit, .. } => Ok(field_expiry::time_to_live(hash, now_ms, fields, *unit)),
        HashRead::Scan { scan: step, with_values, .. } => {
            scan_fields(hash, step, max_bytes, *with_values, || all_if_compact(hash?))
        }
        HashRead::LegacyScan { scan: step, .. } => scan_fields(hash, step, max_bytes, true, || None),
        HashRead::LegacyScanNames { scan: step, .. } => scan_fields(hash, step, max_bytes, false, || None),
        HashRead::RandomField { count: None, seed, .. } => {
            let drawn = hash.and_then(|hash| hash.by_index()(SeededRandom::new(*seed).below(hash.count())));
            Ok(drawn.map_or(Reply::Nil, |field| bulk(field.name)))
        }
        HashRead::RandomField { count: Some(count), with_values, seed, .. } => {
            let Some(hash) = hash else { return Ok(Reply::Array(Vec::new())) };
            let drawn = SeededRandom::new(*seed).indices(*count, hash.count()).filter_map(hash.by_index());
            if *with_values {
                within(drawn.map(shown), weight_of_pair, Limit::HashReply, max_bytes).map(Reply::Pairs)
            } else {
                bounded(&mut drawn.map(|field| bulk(field.name))).map(Reply::Array)
            }
        }
    }
}

fn shown(field: Pair<'_>) -> (Reply, Reply) {
    (bulk(field.name), bulk(field.value))
}

fn all_if_compact(hash: LiveFields<'_>) -> Option<Vec<Pair<'_>>> {
    compact::fits_hash(hash.stored()).then(|| hash.iter().collect())
}

/// A scan that begins returns the fields of `whole`, if there are any.
fn scan_fields<'a>(
    hash: Option<LiveFields<'a>>,
    step: &ElementScan,
    max_reply_bytes: usize,
    with_values: bool,
    whole: impl FnOnce() -> Option<Vec<Pair<'a>>>,
) -> Result<Reply, Reply> {
    let fields = |position, count, max_bytes| Some(hash?.scan(position, count, max_bytes));
    let show = |field: Pair<'_>| {
        if with_values { vec![bulk(field.name), bulk(field.value)] } else { vec![bulk(field.name)] }
    };
    scan(step, max_reply_bytes, whole, fields, |field| field.name, show)
}

fn set(
    state: &mut Writer<'_>,
    key: &[u8],
    fields: &[(Bytes, Bytes)],
    ok_reply: bool,
) -> Result<Reply, Reply> {
    look::<Hash>(state, key)?;
    let new = state.edit(key, &[SET], |hash: &mut Hash| {
        let put = |(field, value): &&(Bytes, Bytes)| hash.insert_shared(field, value);
        (fields.iter().filter(put).count(), true)
    });
    Ok(if ok_reply { Reply::OK } else { count(new) })
}

fn set_if_absent(state: &mut Writer<'_>, key: &[u8], field: &[u8], value: &[u8]) -> Result<Reply, Reply> {
    if look::<Hash>(state, key)?.is_some_and(|hash| hash.contains(field)) {
        return Ok(Reply::Int(0));
    }
    put(state, key, field, value, SET);
    Ok(Reply::Int(1))
}

fn put(state: &mut Writer<'_>, key: &[u8], field: &[u8], value: &[u8], event: Event) {
    state.edit(key, &[event], |hash: &mut Hash| (hash.update(field, value), true));
}

fn delete(state: &mut Writer<'_>, key: &[u8], fields: &[Bytes]) -> Result<Reply, Reply> {
    let known = look::<Hash>(state, key)?;
    if !known.is_some_and(|hash| fields.iter().any(|field| hash.contains(field))) {
        return Ok(Reply::Int(0));
    }
    Ok(count(state.edit(key, &[DELETE], |hash: &mut Hash| {
        let gone = fields.iter().filter(|field| hash.remove(field)).count();
        (gone, gone > 0)
    })))
}

fn increase(state: &mut Writer<'_>, key: &[u8], field: &[u8], delta: i64) -> Result<Reply, Reply> {
    let old = match look::<Hash>(state, key)?.as_deref().and_then(|hash| hash.get(field)) {
        None => 0,
        Some(value) => {
            parse_i64(value.as_slice()).ok_or_else(|| Reply::error("ERR hash value is not an integer"))?
        }
    };
    let new =
        old.checked_add(delta).ok_or_else(|| Reply::error("ERR increment or decrement would overflow"))?;
    put(state, key, field, Piece::of_integer(new).as_slice(), Event::hash("hincrby"));
    Ok(Reply::Int(new))
}

fn increase_float(state: &mut Writer<'_>, key: &[u8], field: &[u8], delta: &[u8]) -> Result<Reply, Reply> {
    let old = match look::<Hash>(state, key)?.as_deref().and_then(|hash| hash.get(field)) {
        None => LongDouble::ZERO,
        Some(value) => LongDouble::parse(value.as_slice())
            .ok_or_else(|| Reply::error("ERR hash value is not a float"))?,
    };
    let delta = LongDouble::parse(delta).ok_or_else(|| Reply::error("ERR value is not a valid float"))?;
    let text = old
        .plus(delta)
        .to_text()
        .ok_or_else(|| Reply::error("ERR increment would produce NaN or Infinity"))?;
    put(state, key, field, text.as_bytes(), Event::hash("hincrbyfloat"));
    Ok(Reply::bulk(text))
}
