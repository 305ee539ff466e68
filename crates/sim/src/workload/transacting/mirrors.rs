//! Keys that MSET and DEL only write together.
//!
//! * *Mirrors* all have the same value, or are all absent. MGET, EXISTS and DEL see that at both
//!   strong levels, and so do scripts that list or scan all keys.
//! * *Links* each hold the name of the next one, and form one cycle. A script that follows them
//!   learns each key's name at run time, and must return to the first after visiting all.

use super::State;
use super::requests::{Checked, Draw, for_each, number, require, the_same};
use crate::clients::call::Call;
use crate::workload::lua::script;
use proto::values::reply::Reply;
use std::collections::BTreeSet;

const INVARIANT: &str = "commands on several keys are atomic";
const ALL_KEYS: &str = "a script sees all keys at one point in time";
const MIRRORS: [&str; 4] = ["{a}mirror", "{b}mirror", "{b}other-mirror", "{c}mirror"];
const LINKS: [&str; 7] = ["link-0", "link-1", "link-2", "link-3", "link-4", "link-5", "link-6"];

pub(super) fn draw_values(draw: &mut Draw<'_>) -> Vec<Checked> {
    let level = draw.strong_level();
    let keys = MIRRORS.join(" ");
    let counts =
        |line: String| Checked::new(INVARIANT, Call::new(line), |received| all_or_none(&received.replies[0]));
    vec![match draw.random.below(12) {
        0..3 => {
            let pairs = MIRRORS.map(|key| format!("{key} {}", draw.unique));
            Checked::plain(Call::new(format!("MSET@{level} {}", pairs.join(" "))))
        }
        3 => counts(format!("{}@{level} {keys}", draw.random.pick(&["DEL", "UNLINK"]))),
        4 | 5 => counts(format!("EXISTS@{level} {keys}")),
        6 => count_all_keys(draw.unique),
        7 => scan_all_keys(draw),
        _ => Checked::new(INVARIANT, Call::new(format!("MGET@{level} {keys}")), |received| {
            the_same(received.replies).map(drop)
        }),
    }]
}

fn all_or_none(count: &Reply) -> Result<(), String> {
    require([0, MIRRORS.len() as i64].contains(&number(count)?), "only some of the keys exist")
}

/// A script that counts the keys in several ways, before and after it toggles one.
fn count_all_keys(unique: u64) -> Checked {
    let lines = [
        "EXISTS {c}census".to_owned(),
        format!("EXISTS {}", MIRRORS.join(" ")),
        "#KEYS *mirror".to_owned(),
        "DBSIZE".to_owned(),
        "#KEYS *".to_owned(),
        format!("SET {{c}}census {unique}"),
        "DBSIZE".to_owned(),
    ];
    Checked::new(ALL_KEYS, script("census", 1, &lines), |received| {
        let [existed, named, listed, size, all, _, size_after] = received.replies else {
            return Err("replies are missing".to_owned());
        };
        all_or_none(named)?;
        require(named == listed && size == all, "the counts differ")?;
        require(number(size_after)? == number(size)? + 1 - number(existed)?, "its own write is not counted")
    })
}

/// A script that scans for the mirrors in several pages, and for a key that it has just toggled.
fn scan_all_keys(draw: &mut Draw<'_>) -> Checked {
    let count = *draw.random.pick(&[100, 1_000]);
    let creates = draw.random.chance(1, 2);
    let lines = [
        format!("EXISTS {}", MIRRORS.join(" ")),
        format!("SCANALL *mirror {count}"),
        if creates { "SET {b}scanned 1" } else { "DEL {b}scanned" }.to_owned(),
        "SCANALL *scanned 1000".to_owned(),
    ];
    Checked::new(ALL_KEYS, script("scan", 1, &lines), move |received| {
        let [named, scanned, _, toggled] = received.replies else {
            return Err("replies are missing".to_owned());
        };
        all_or_none(named)?;
        require(named == scanned, "the counts differ")?;
        require(*toggled == Reply::Int(creates.into()), "the scan misses its own write")
    })
}

pub(super) fn draw_links(draw: &mut Draw<'_>) -> Vec<Checked> {
    if draw.random.chance(1, 2) {
        let mut cycle = LINKS;
        draw.random.shuffle(&mut cycle);
        let pairs: Vec<String> =
            (0..cycle.len()).map(|at| format!("{} {}", cycle[at], cycle[(at + 1) % cycle.len()])).collect();
        return vec![Checked::plain(Call::new(format!("MSET {}", pairs.join(" "))))];
    }
    let mut lines = vec![format!("GET {}", LINKS[0])];
    lines.extend((1..LINKS.len()).map(|line| format!("GET ${}", line - 1)));
    // A run on other copies then has other writes.
    lines.push("SET {a}third-link $2".to_owned());
    vec![Checked::new(
        "a script sees the keys that it names at one point in time",
        script("walk", 1, &lines),
        |received| check_cycle(received.replies.get(..LINKS.len()).ok_or("replies are missing")?),
    )]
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
