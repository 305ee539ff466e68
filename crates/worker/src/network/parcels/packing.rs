//! The bytes of a parcel. Neither side copies a long string of the reply in one step.
//!
//! ```text
//! | the position and length of each long string | the message without them | those strings |
//! ```

use super::replies_in;
use bytes::Bytes;
use proto::peer::Message;
use proto::values::reply::Reply;
use proto::wire::Reader;
use proto::wire::Wire;

/// Calls `visit` for each string of a reply, in their order.
fn visit_strings(reply: &mut Reply, visit: &mut impl FnMut(&mut Bytes)) {
    match reply {
        Reply::Bulk(bytes) => visit(bytes),
        Reply::Array(items) | Reply::Set(items) => {
            for item in items {
                visit_strings(item, visit);
            }
        }
        Reply::Map(pairs) | Reply::Pairs(pairs) | Reply::ByKey(pairs) => {
            for (key, value) in pairs {
                visit_strings(key, visit);
                visit_strings(value, visit);
            }
        }
        _ => {}
    }
}

/// Calls `visit` for each string of the replies in a message, with the string's position.
fn visit_message(message: &mut Message, mut visit: impl FnMut(usize, &mut Bytes)) {
    let mut count = 0;
    for reply in replies_in(message).into_iter().flat_map(|(_, replies)| replies) {
        visit_strings(reply, &mut |bytes| {
            visit(count, bytes);
            count += 1;
        });
    }
}

/// The consecutive parts of a parcel. Strings of at least `min_bytes` are parts of their own.
pub(super) fn pack(message: &mut Message, min_bytes: usize) -> Vec<Bytes> {
    let mut places = Vec::new();
    let mut parts = vec![Bytes::new()];
    visit_message(message, |position, bytes| {
        if bytes.len() >= min_bytes {
            places.push((position, bytes.len()));
            parts.push(std::mem::take(bytes));
        }
    });
    let mut first = postcard::to_vec(&places).expect("encoding to memory cannot fail");
    message.put(&mut first);
    parts[0] = first.into();
    parts
}

/// The message in a whole parcel. `None` if that is malformed.
pub(super) fn unpack(whole: &Bytes) -> Option<Message> {
    let (places, rest) = postcard::take_from_bytes::<Vec<(usize, usize)>>(whole).ok()?;
    let string_bytes = places.iter().try_fold(0, |sum: usize, (_, bytes)| sum.checked_add(*bytes))?;
    let (encoded, strings) = rest.split_at_checked(rest.len().checked_sub(string_bytes)?)?;
    let mut message: Message = Reader::copying(encoded).take()?;
    let mut strings = whole.slice_ref(strings);
    let mut places = places.into_iter().peekable();
    visit_message(&mut message, |position, bytes| {
        if let Some((_, length)) = places.next_if(|(at, _)| *at == position) {
            *bytes = strings.split_to(length);
        }
    });
    (places.next().is_none() && replies_in(&mut message).is_some()).then_some(message)
}
