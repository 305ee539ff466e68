//! Rewrites commands of an AOF into ones that `replay` can apply.
//!
//! An AOF has only commands that took effect, so their conditions (NX, FXX) are dropped.

use super::replay::is;
use crate::parts::words;
use proto::commands::number::parse_u64;
use proto::ops::{HashWrite, KeyWrite, NewId, SetExpiry, StreamWrite, StringWrite, Write};
use quartet_client::Bytes;
use storage::state::{Collection, Hash, ShardState};

/// The equivalent of a command of Redis 8 or Valkey 9 in older commands. These servers
/// also log HINCRBYFLOAT as HSETEX. `None` for every other command, and for a malformed one.
pub(super) fn newer_command(command: &[Bytes], state: &ShardState) -> Option<Vec<Vec<Bytes>>> {
    match command {
        [name, key, rest @ ..] if is(name, "hsetex") => set_fields(key, rest, state),
        [name, key, word, _count, fields @ ..] if is(name, "hgetdel") && is(word, "fields") => {
            Some(vec![[&words(&[b"HDEL", key])[..], fields].concat()])
        }
        [name, count, rest @ ..] if is(name, "msetex") => {
            let (pairs, options) =
                rest.split_at_checked(usize::try_from(parse_u64(count)?).ok()?.checked_mul(2)?)?;
            let options: Vec<_> =
                options.iter().filter(|word| !is(word, "nx") && !is(word, "xx")).cloned().collect();
            let set = |pair: &[Bytes; 2]| [&words(&[b"SET"])[..], pair, &options[..]].concat();
            Some(pairs.as_chunks::<2>().0.iter().map(set).collect())
        }
        _ => None,
    }
}

/// `HSETEX key [condition] [expiry | KEEPTTL] FIELDS count field value…`
fn set_fields(key: &Bytes, mut rest: &[Bytes], state: &ShardState) -> Option<Vec<Vec<Bytes>>> {
    let mut pairs: &[Bytes] = &[];
    let mut expiry = None;
    let mut keeps_expiry = false;
    while let [option, after @ ..] = rest {
        rest = after;
        let command: &[u8] = match &option.to_ascii_lowercase()[..] {
            b"nx" | b"xx" | b"fnx" | b"fxx" => continue,
            b"keepttl" => {
                keeps_expiry = true;
                continue;
            }
            b"fields" => {
                let count = usize::try_from(parse_u64(rest.first()?)?).ok()?;
                (pairs, rest) = rest[1..].split_at_checked(count.checked_mul(2)?)?;
                continue;
            }
            b"ex" => b"HEXPIRE",
            b"px" => b"HPEXPIRE",
            b"exat" => b"HEXPIREAT",
            b"pxat" => b"HPEXPIREAT",
            _ => return None,
        };
        expiry = Some((command, rest.first()?));
        rest = &rest[1..];
    }
    let hash = state.get(key).and_then(|item| Hash::of(item.value.outside_page()?));
    let mut commands = vec![[&words(&[b"HSET", key])[..], pairs].concat()];
    for field in pairs.iter().step_by(2) {
        let expire = |command: &[u8], time: &[u8]| words(&[command, key, time, b"FIELDS", b"1", field]);
        if keeps_expiry && let Some(at_ms) = hash.and_then(|hash| hash.expiry_ms(field)) {
            commands.push(expire(b"HPEXPIREAT", at_ms.to_string().as_bytes()));
        }
        commands.extend(expiry.map(|(command, time)| expire(command, time)));
    }
    Some(commands)
}

/// Makes the relative times of a write count from `now_ms` and not from 1970. Redis logs absolute
/// times, but a file of commands from another program may have others.
pub(super) fn count_from(now_ms: u64, write: &mut Write) {
    match write {
        Write::String(
            StringWrite::Set { expiry: SetExpiry::AfterMs(ms), .. }
            | StringWrite::GetEx { expiry: SetExpiry::AfterMs(ms), .. },
        )
        | Write::Hash(
            HashWrite::Expire { ms, is_relative: true, .. }
            | HashWrite::GetEx { expiry: SetExpiry::AfterMs(ms), .. },
        ) => *ms = ms.saturating_add(now_ms),
        Write::Key(KeyWrite::ExpireAfter { after_ms, .. }) => {
            *after_ms = after_ms.saturating_add_unsigned(now_ms)
        }
        Write::Stream(StreamWrite::Add { id: id @ NewId::Next, .. }) => *id = NewId::NextIn(now_ms),
        _ => {}
    }
}
