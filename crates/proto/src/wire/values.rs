//! The hand-written encodings of numbers, operations and replies.

use super::{Reader, Wire, put_derived, put_slice, wire_struct};
use crate::hlc::Timestamp;
use crate::ids::{CoordinatorId, GroupId, Incarnation, LogIndex, NodeId, ReplicaId, Term};
use crate::log::entry::{ChannelPosition, EntryAction};
use crate::log::tentative::{Dot, Dots, Origin};
use crate::ops::{Condition, Read, SetExpiry, StringRead, StringWrite, Write};
use crate::request::outcome::{Certificate, Lookups, Outcome};
use crate::resp;
use crate::values::reply::Reply;
use bytes::Bytes;

/// The variant numbers of `Write::String(StringWrite::Set)` and `Read::String(StringRead::Get)`.
pub(super) const SET: [u8; 2] = [0, 0];
const GET: [u8; 2] = [0, 0];
/// Those of `Write::String(StringWrite::MSet)`.
pub(super) const MSET: [u8; 2] = [0, 8];
/// The fields of a SET without options, after its value.
const NO_OPTIONS: [u8; 4] = [0; 4];
/// The variant number of `EntryAction::Apply`.
pub(super) const APPLY: u8 = 1;
/// The variant number of `Outcome::Done`.
const DONE: u8 = 0;
/// `Reply::OK`, with its length.
const OK: [u8; 6] = *b"\x05+OK\r\n";

/// Seven bits in each byte, the lowest first.
impl Wire for u64 {
    #[inline(always)]
    fn put(&self, out: &mut Vec<u8>) {
        let mut rest = *self;
        while rest >= 0x80 {
            out.push(rest as u8 | 0x80);
            rest >>= 7;
        }
        out.push(rest as u8);
    }

    #[inline(always)]
    fn take(input: &mut Reader<'_>) -> Option<u64> {
        let (&first, rest) = input.rest.split_first()?;
        if first < 0x80 {
            input.rest = rest;
            return Some(u64::from(first));
        }
        let (number, len) = long_number(input.rest)?;
        input.rest = &input.rest[len..];
        Some(number)
    }
}

/// A number of several bytes, and its length.
fn long_number(bytes: &[u8]) -> Option<(u64, usize)> {
    let mut number = 0;
    for nth in 0..10 {
        let byte = *bytes.get(nth)?;
        number |= u64::from(byte & 0x7f) << (7 * nth);
        if byte < 0x80 {
            return (nth < 9 || byte <= 1).then_some((number, nth + 1));
        }
    }
    None
}

macro_rules! wire_narrow {
    ($($name:ty),*) => {$(
        impl Wire for $name {
            #[inline(always)]
            fn put(&self, out: &mut Vec<u8>) {
                u64::from(*self).put(out);
            }

            #[inline(always)]
            fn take(input: &mut Reader<'_>) -> Option<$name> {
                input.take::<u64>()?.try_into().ok()
            }
        }
    )*};
}

wire_narrow!(u16, u32);

impl<T: Wire> Wire for Option<T> {
    #[inline(always)]
    fn put(&self, out: &mut Vec<u8>) {
        out.push(u8::from(self.is_some()));
        if let Some(value) = self {
            value.put(out);
        }
    }

    #[inline(always)]
    fn take(input: &mut Reader<'_>) -> Option<Option<T>> {
        if input.skip(0) { Some(None) } else { input.skip(1).then(|| input.take())?.map(Some) }
    }
}

impl<T: Wire> Wire for Vec<T> {
    #[inline]
    fn put(&self, out: &mut Vec<u8>) {
        (self.len() as u64).put(out);
        for item in self {
            item.put(out);
        }
    }

    #[inline]
    fn take(input: &mut Reader<'_>) -> Option<Vec<T>> {
        let count = input.take::<u64>()?;
        // The count is only announced.
        let mut items = Vec::with_capacity(count.min(16) as usize);
        for _ in 0..count {
            items.push(input.take()?);
        }
        Some(items)
    }
}

impl Wire for Bytes {
    #[inline]
    fn put(&self, out: &mut Vec<u8>) {
        put_slice(self, out);
    }

    #[inline]
    fn take(input: &mut Reader<'_>) -> Option<Bytes> {
        input.slice().map(Bytes::copy_from_slice)
    }
}

wire_struct!(Timestamp { 0 });
wire_struct!(NodeId { 0 });
wire_struct!(CoordinatorId { 0 });
wire_struct!(ReplicaId { 0 });
wire_struct!(GroupId { 0 });
wire_struct!(Incarnation { 0 });
wire_struct!(LogIndex { 0 });
wire_struct!(Term { 0 });
wire_struct!(ChannelPosition { coordinator, incarnation, number, previous, acknowledged });
wire_struct!(Certificate { version, as_of, served_by; skipped execution });
wire_struct!(Lookups { hits, misses });
wire_struct!(Origin { node, core, incarnation });
wire_struct!(Dot { origin, number });

impl Wire for Dots {
    #[inline]
    fn put(&self, out: &mut Vec<u8>) {
        (self.len() as u64).put(out);
        for dot in self.iter() {
            dot.put(out);
        }
    }

    #[inline]
    fn take(input: &mut Reader<'_>) -> Option<Dots> {
        if input.skip(0) { Some(Dots::NONE) } else { input.take().map(Dots) }
    }
}

impl Wire for Write {
    #[inline]
    fn put(&self, out: &mut Vec<u8>) {
        let Some((key, value)) = self.as_plain_set() else { return put_derived(self, out) };
        out.reserve(key.len() + value.len() + 16);
        out.extend_from_slice(&SET);
        key.put(out);
        value.put(out);
        out.extend_from_slice(&NO_OPTIONS);
    }

    #[inline]
    fn take(input: &mut Reader<'_>) -> Option<Write> {
        let mut ahead = *input;
        if ahead.skip_all(SET)
            && let (Some(key), Some(value)) = (ahead.slice(), ahead.slice())
            && ahead.skip_all(NO_OPTIONS)
        {
            *input = ahead;
            let key = input.share(key);
            let value = input.share(value);
            let expiry = SetExpiry::Never;
            let condition = Condition::Always;
            return Some(Write::String(StringWrite::Set {
                key,
                value,
                expiry,
                condition,
                get: false,
                integer_reply: false,
            }));
        }
        input.derived()
    }
}

impl Wire for Read {
    #[inline]
    fn put(&self, out: &mut Vec<u8>) {
        let Read::String(StringRead::Get { key }) = self else { return put_derived(self, out) };
        out.extend_from_slice(&GET);
        key.put(out);
    }

    #[inline]
    fn take(input: &mut Reader<'_>) -> Option<Read> {
        if !input.skip_all(GET) {
            return input.derived();
        }
        input.slice().map(|key| Read::String(StringRead::Get { key: input.share(key) }))
    }
}

impl Wire for EntryAction {
    #[inline]
    fn put(&self, out: &mut Vec<u8>) {
        let EntryAction::Apply(write) = self else { return put_derived(self, out) };
        out.push(APPLY);
        let Write::String(StringWrite::MSet { pairs }) = write else { return write.put(out) };
        out.extend_from_slice(&MSET);
        (pairs.len() as u64).put(out);
        for (key, value) in pairs {
            key.put(out);
            value.put(out);
        }
    }

    #[inline]
    fn take(input: &mut Reader<'_>) -> Option<EntryAction> {
        if !input.skip(APPLY) {
            return input.derived();
        }
        if !input.skip_all(MSET) {
            return input.take().map(EntryAction::Apply);
        }
        let count = input.take::<u64>()?;
        // The count is only announced.
        let mut pairs = Vec::with_capacity(count.min(16) as usize);
        for _ in 0..count {
            let key = input.slice()?;
            let value = input.slice()?;
            pairs.push((input.share(key), input.share(value)));
        }
        Some(EntryAction::Apply(Write::String(StringWrite::MSet { pairs })))
    }
}

/// A reply is a byte string that contains RESP.
impl Wire for Reply {
    #[inline]
    fn put(&self, out: &mut Vec<u8>) {
        match self {
            Reply::Simple("OK") => out.extend_from_slice(&OK),
            Reply::Int(number) => put_slice(resp::header_line(b':', *number, &mut [0; 24]), out),
            Reply::Bulk(value) => {
                let mut line = [0; 24];
                let line = resp::header_line(b'$', value.len() as i64, &mut line);
                ((line.len() + value.len() + 2) as u64).put(out);
                out.extend_from_slice(line);
                out.extend_from_slice(value);
                out.extend_from_slice(b"\r\n");
            }
            _ => put_derived(self, out),
        }
    }

    #[inline]
    fn take(input: &mut Reader<'_>) -> Option<Reply> {
        if input.skip_all(OK) { Some(Reply::OK) } else { resp::decode_reply_exact(input.slice()?).ok() }
    }
}

impl Wire for Outcome {
    #[inline]
    fn put(&self, out: &mut Vec<u8>) {
        let Outcome::Done { reply, certificate } = self else { return put_derived(self, out) };
        out.push(DONE);
        reply.put(out);
        certificate.put(out);
    }

    #[inline]
    fn take(input: &mut Reader<'_>) -> Option<Outcome> {
        if !input.skip(DONE) {
            return input.derived();
        }
        Some(Outcome::Done { reply: input.take()?, certificate: input.take()? })
    }
}
