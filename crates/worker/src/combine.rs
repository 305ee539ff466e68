//! Combines the replies of several shards to a command that counts or lists keys.

use proto::values::reply::Reply;

/// Selects the key of one shard, weighted by the shards' key counts.
pub fn draw(seed: u64, replies: Vec<Reply>) -> Reply {
    let parts: Vec<(u64, Reply)> = replies
        .into_iter()
        .filter_map(|reply| match &elements(reply)[..] {
            [Reply::Int(count), key] if *count > 0 => Some((u64::try_from(*count).ok()?, key.clone())),
            _ => None,
        })
        .collect();
    let total: u64 = parts.iter().map(|(count, _)| count).sum();
    if total == 0 {
        return Reply::Nil;
    }
    let mut at = seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) % total;
    for (count, key) in parts {
        if at < count {
            return key;
        }
        at -= count;
    }
    Reply::Nil
}

/// The elements of an array, or any other reply as the only element.
pub fn elements(reply: Reply) -> Vec<Reply> {
    match reply {
        Reply::Array(items) | Reply::Set(items) => items,
        other => vec![other],
    }
}

/// Combines the shards' replies. Shards after the one that completed the count are scanned again by
/// the next call.
pub fn scan(count: u32, replies: Vec<Reply>) -> Reply {
    let mut to = Reply::Nil;
    let mut keys = Vec::new();
    let mut looked = 0;
    for reply in replies {
        let Reply::Array(mut parts) = reply else { break };
        if let (Some(Reply::Int(more)), Some(Reply::Array(found)), Some(next)) =
            (parts.pop(), parts.pop(), parts.pop())
        {
            to = next;
            looked = more.saturating_add(looked);
            keys.extend(found);
        }
        if looked >= i64::from(count) {
            break;
        }
    }
    Reply::Array(vec![to, Reply::Array(keys)])
}

/// The sum of all integers.
pub fn sum(replies: &[Reply]) -> Reply {
    Reply::Int(replies.iter().map(|reply| if let Reply::Int(n) = reply { *n } else { 0 }).sum())
}

/// All arrays, one after the other.
pub fn concatenate(replies: Vec<Reply>) -> Reply {
    Reply::Array(replies.into_iter().flat_map(elements).collect())
}
