//! Turns a listing that a replica has encoded (`proto::ops::Listing`) back into the reply that the
//! same read has elsewhere. The checkers compare that with their models, whichever version of RESP
//! the client uses.

use super::call::Call;
use super::replies::text;
use proto::commands::parse;
use proto::ops::Listing;
use proto::request::command::Command;
use proto::resp::Container;
use proto::values::reply::Reply;

/// The type of this call's reply, if a replica may encode it.
pub(super) fn container_of(call: &Call) -> Option<Container> {
    let ([argv], false) = (call.commands(), call.is_transaction()) else { return None };
    let Ok(Command::Read { read, .. }) = parse(argv) else { return None };
    Some(Listing::of(&read)?.1.container())
}

/// The usual form of what a client has decoded.
pub(super) fn restored(container: Container, received: &Reply) -> Reply {
    let Reply::Array(items) = received else { return received.clone() };
    let flat = items.iter().flat_map(|item| match item {
        Reply::Array(pair) => pair.as_slice(),
        item => std::slice::from_ref(item),
    });
    let flat: Vec<Reply> = flat.cloned().collect();
    let pairs = flat.as_chunks().0.iter().cloned();
    let score = |reply: Reply| match reply {
        Reply::Double(_) => reply,
        _ => Reply::Double(text(&reply).and_then(|text| text.parse().ok()).expect("a score is a number")),
    };
    match container {
        Container::Array => received.clone(),
        Container::Set => Reply::Set(flat),
        Container::Map => Reply::Map(pairs.map(|[name, value]| (name, value)).collect()),
        Container::Pairs => Reply::Pairs(pairs.map(|[name, value]| (name, score(value))).collect()),
    }
}
