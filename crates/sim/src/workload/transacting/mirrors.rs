//! Keys that MSET and DEL only write together.
//!
//! * *Mirrors* all have the same value, or are all absent. MGET, EXISTS and DEL see that at both
//!   strong levels, and so do scripts that list or scan all keys.
//! * *Links* each hold the name of the next one, and form one cycle. A script that follows them
//!   learns each key's name at run time, and must return to the first after visiting all.

use super::checks::{Stop, exactly, number, require, the_same};
use super::client::Transactor;
use super::{State, for_each};
use crate::clients::call::Call;
use crate::workload::lua::script;
use proto::values::reply::Reply;
use std::collections::BTreeSet;

const INVARIANT: &str = "commands on several keys are atomic";
const ALL_KEYS: &str = "a script sees all keys at one point in time";
const NAMED_KEYS: &str = "a script sees the keys that it names at one point in time";
const MIRRORS: [&str; 4] = ["{a}mirror", "{b}mirror", "{b}other-mirror", "{c}mirror"];
const LINKS: [&str; 7] = ["link-0", "link-1", "link-2", "link-3", "link-4", "link-5", "link-6"];

pub(super) async fn use_mirrors(client: &mut Transactor) -> Result<(), Stop> {
    let level = client.strong_level();
    let on_all = |name: &str| Call::new(format!("{name}@{level} {}", MIRRORS.join(" ")));
    let kind = client.random().below(12);
    match kind {
        0..3 => {
            let pairs = MIRRORS.map(|key| format!("{key} {}", client.unique));
            client.execute(Call::new(format!("MSET@{level} {}", pairs.join(" ")))).await?;
        }
        3 => {
            let name = *client.random().pick(&["DEL", "UNLINK"]);
            all_or_none(&client.call(INVARIANT, on_all(name)).await?[0])?;
        }
        4 | 5 => all_or_none(&client.call(INVARIANT, on_all("EXISTS")).await?[0])?,
        6 => count_all_keys(client).await?,
        7 => scan_all_keys(client).await?,
        _ => {
            the_same(&client.call(INVARIANT, on_all("MGET")).await?)?;
        }
    }
    Ok(())
}

fn all_or_none(count: &Reply) -> Result<(), String> {
    require([0, MIRRORS.len() as i64].contains(&number(count)?), "only some of the keys exist")
}

/// Runs a script that counts the keys in several ways, before and after it toggles one.
async fn count_all_keys(client: &mut Transactor) -> Result<(), Stop> {
    let lines = [
        "EXISTS {c}census".to_owned(),
        format!("EXISTS {}", MIRRORS.join(" ")),
        "#KEYS *mirror".to_owned(),
        "DBSIZE".to_owned(),
        "#KEYS *".to_owned(),
        format!("SET {{c}}census {}", client.unique),
        "DBSIZE".to_owned(),
    ];
    let replies = client.call(ALL_KEYS, script("census", 1, &lines)).await?;
    let [existed, named, listed, size, all, _, size_after] = exactly(replies)?;
    all_or_none(&named)?;
    require(named == listed && size == all, "the counts differ")?;
    require(number(&size_after)? == number(&size)? + 1 - number(&existed)?, "its own write is not counted")?;
    Ok(())
}

/// Runs a script that scans for the mirrors in several pages, and for a key that it has just
/// toggled.
async fn scan_all_keys(client: &mut Transactor) -> Result<(), Stop> {
    let count = *client.random().pick(&[100, 1_000]);
    let creates = client.random().chance(1, 2);
    let lines = [
        format!("EXISTS {}", MIRRORS.join(" ")),
        format!("SCANALL *mirror {count}"),
        if creates { "SET {b}scanned 1" } else { "DEL {b}scanned" }.to_owned(),
        "SCANALL *scanned 1000".to_owned(),
    ];
    let [named, scanned, _, toggled] = exactly(client.call(ALL_KEYS, script("scan", 1, &lines)).await?)?;
    all_or_none(&named)?;
    require(named == scanned, "the counts differ")?;
    require(toggled == Reply::Int(creates.into()), "the scan misses its own write")?;
    Ok(())
}

pub(super) async fn use_links(client: &mut Transactor) -> Result<(), Stop> {
    if client.random().chance(1, 2) {
        let mut cycle = LINKS;
        client.random().shuffle(&mut cycle);
        let pairs: Vec<String> =
            (0..cycle.len()).map(|at| format!("{} {}", cycle[at], cycle[(at + 1) % cycle.len()])).collect();
        return client.execute(Call::new(format!("MSET {}", pairs.join(" ")))).await;
    }
    let mut lines = vec![format!("GET {}", LINKS[0])];
    lines.extend((1..LINKS.len()).map(|line| format!("GET ${}", line - 1)));
    // A run on other copies then has other writes.
    lines.push("SET {a}third-link $2".to_owned());
    let replies = client.call(NAMED_KEYS, script("walk", 1, &lines)).await?;
    let [visited @ .., _] = exactly::<{ LINKS.len() + 1 }>(replies)?;
    Ok(check_cycle(&visited)?)
}

/// Checks the values that were found by following the links from the first one.
fn check_cycle(visited: &[Reply]) -> Result<(), String> {
    if visited.iter().all(|link| *link == Reply::Nil) {
        return Ok(());
    }
    let names: BTreeSet<_> = visited
        .iter()
        .filter_map(|link| if let Reply::Bulk(name) = link { Some(name) } else { None })
        .collect();
    let is_cycle = names.len() == LINKS.len() && visited.last() == Some(&Reply::bulk(LINKS[0]));
    require(is_cycle, format!("the links {visited:?} are not one cycle"))
}

pub(super) fn check_state(state: &State<'_>) -> Result<(), String> {
    the_same(&state.read_all(&for_each("GET", &MIRRORS))).map_err(|why| format!("mirrors: {why}"))?;
    let mut visited = vec![state.read(&format!("GET {}", LINKS[0]))];
    while visited.len() < LINKS.len()
        && let Some(Reply::Bulk(next)) = visited.last()
    {
        visited.push(state.read(&format!("GET {}", next.escape_ascii())));
    }
    check_cycle(&visited)
}
