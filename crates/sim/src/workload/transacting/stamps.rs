//! Two keys that get a new value with every write, directly or in a batch, and whose versions
//! `DESCRIBE` returns.
//!
//! A reply shows only versions that were stored. So each value has one version in all replies, no
//! two values share one, and none is later than the reply. A script sees no version for its own
//! write.

use super::checks::{Stop, exactly, require};
use super::client::Transactor;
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

pub(super) async fn act(client: &mut Transactor) -> Result<(), Stop> {
    let at = client.random().index(2);
    let key = STAMPS[at];
    let other = STAMPS[1 - at];
    let value = client.unique;
    let describe = |key: &str| format!("DESCRIBE {key}");
    let kind = client.random().below(8);
    match kind {
        0 => client.execute(Call::new(format!("SET {key} {value}"))).await?,
        // The sequencer keeps copies of what this script writes.
        1 | 2 => {
            let lines =
                [format!("GET {key}"), format!("GETSET {other} {value}"), format!("SET {key} {value}")];
            client.execute(client.script("stamp", &lines)).await?;
        }
        3 | 4 => {
            let replies = client.call(INVARIANT, Call::new(describe(key))).await?;
            observe(client, at, &replies[0])?;
        }
        5 | 6 => {
            let replies = client.call(INVARIANT, client.script("describe", &STAMPS.map(describe))).await?;
            for (at, reply) in replies.iter().enumerate() {
                observe(client, at, first(reply)?)?;
            }
        }
        _ => {
            let lines = [describe(other), format!("SET {key} {value}"), describe(key)];
            let [unwritten, _, written] =
                exactly(client.call(INVARIANT, client.script("restamp", &lines)).await?)?;
            require(field(first(&written)?, "version")? == &Reply::Nil, "its own write has a version")?;
            observe(client, 1 - at, first(&unwritten)?)?;
        }
    }
    Ok(())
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

fn observe(client: &Transactor, at: usize, item: &Reply) -> Result<(), String> {
    if *item == Reply::Nil {
        return Ok(());
    }
    let (Reply::Bulk(value), Reply::Bulk(version)) = (field(item, "value")?, field(item, "version")?) else {
        return Err("a key that the request has not written lacks its version".to_owned());
    };
    let time = Timestamp(String::from_utf8_lossy(version).parse().map_err(|_| "a version is invalid")?);
    require(time <= client.as_of(), format!("a version is later than the reply, {}", client.as_of()))?;
    let known = &mut client.ledger().stamps.0[at];
    let clash = known.iter().find(|(other, its_version)| (*other == value) != (*its_version == version));
    require(clash.is_none(), format!("an earlier reply has shown the value and version {clash:?}"))?;
    known.insert(value.clone(), version.clone());
    Ok(())
}
