//! Two keys that get a new value with every write, directly or in a batch, and whose versions
//! `DESCRIBE` returns.
//!
//! A reply shows only versions that were stored. So each value has one version in all replies, no
//! two values share one, and none is later than the reply. A script sees no version for its own
//! write.

use super::requests::{Checked, Draw, Received, require};
use crate::clients::call::Call;
use crate::clients::replies::elements;
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::values::reply::Reply;
use std::collections::BTreeMap;

const INVARIANT: &str = "a reply shows only stored versions";
const STAMPS: [&str; 2] = ["{a}stamp", "{b}stamp"];

/// For each key, the version that replies have shown for each value.
#[derive(Default)]
pub(super) struct Stamps([BTreeMap<Bytes, Bytes>; 2]);

pub(super) fn draw(draw: &mut Draw<'_>) -> Vec<Checked> {
    let at = draw.random.index(2);
    let key = STAMPS[at];
    let other = STAMPS[1 - at];
    let value = draw.unique;
    let describe = |key: &str| format!("DESCRIBE {key}");
    vec![match draw.random.below(8) {
        0 => Checked::plain(Call::new(format!("SET {key} {value}"))),
        // The sequencer keeps copies of what this script writes.
        1 | 2 => Checked::plain(draw.script(
            "stamp",
            &[format!("GET {key}"), format!("GETSET {other} {value}"), format!("SET {key} {value}")],
        )),
        3 | 4 => Checked::new(INVARIANT, Call::new(describe(key)), move |mut received| {
            let item = &received.replies[0];
            observe(&mut received, at, item)
        }),
        5 | 6 => Checked::new(INVARIANT, draw.script("describe", &STAMPS.map(describe)), |mut received| {
            let mut replies = received.replies.iter().enumerate();
            replies.try_for_each(|(at, reply)| observe(&mut received, at, first(reply)?))
        }),
        _ => {
            let lines = [describe(other), format!("SET {key} {value}"), describe(key)];
            Checked::new(INVARIANT, draw.script("restamp", &lines), move |mut received| {
                let [unwritten, _, written] = received.replies else {
                    return Err("replies are missing".to_owned());
                };
                require(field(first(written)?, "version")? == &Reply::Nil, "its own write has a version")?;
                observe(&mut received, 1 - at, first(unwritten)?)
            })
        }
    }]
}

fn first(reply: &Reply) -> Result<&Reply, String> {
    match reply {
        Reply::Array(items) if items.len() == 1 => Ok(&items[0]),
        _ => Err(format!("{reply:?} does not describe one key")),
    }
}

fn field<'a>(item: &'a Reply, name: &'static str) -> Result<&'a Reply, String> {
    let found = elements(item)
        .as_chunks::<2>()
        .0
        .iter()
        .find(|pair| *pair[0] == Reply::bulk(name))
        .map(|pair| pair[1]);
    found.ok_or_else(|| format!("{name} is missing in {item:?}"))
}

fn observe(received: &mut Received<'_>, at: usize, item: &Reply) -> Result<(), String> {
    if *item == Reply::Nil {
        return Ok(());
    }
    let (Reply::Bulk(value), Reply::Bulk(version)) = (field(item, "value")?, field(item, "version")?) else {
        return Err("a key that the request has not written lacks its version".to_owned());
    };
    let time = Timestamp(String::from_utf8_lossy(version).parse().map_err(|_| "a version is invalid")?);
    require(time <= received.as_of, format!("a version is later than the reply, {}", received.as_of))?;
    let known = &mut received.ledger.stamps.0[at];
    let clash = known.iter().find(|(other, its_version)| (*other == value) != (*its_version == version));
    require(clash.is_none(), format!("an earlier reply has shown the value and version {clash:?}"))?;
    known.insert(value.clone(), version.clone());
    Ok(())
}
