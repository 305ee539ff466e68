//! Random programs, each checked against what its user expects. The checks use only one plain
//! server and the schedule, so they also find a flaw that the product and the oracle share.

use super::commands::{FAMILIES, NAMES};
use super::partition::{
    ALL_TYPES, DOCUMENT, EXPIRIES, HASH, LIST, LONG, REPLACING, Run, SET, SORTED_SET, STRING, is_among,
    seen_at, serve,
};
use super::world::TICK_MS;
use crate::checkers::oracle::{Picture, element, names};
use std::collections::BTreeSet;

/// A program. It returns what is wrong, if anything.
type Program = fn(&mut Run) -> Result<(), &'static str>;

/// The programs, each with what it expects.
pub(super) const PROGRAMS: [(&str, Program); 17] = [
    ("any commands at any levels give the oracle's results", anything),
    ("requests in turn end as on one server", in_turn),
    ("what only one side has touched ends as that side left it", uncontested),
    ("the changes of all nodes count", add_up),
    ("a transaction is never torn", atomic),
    ("the newest weak assignment of each element stays", newest),
    ("a removal spares what another side has added", add_wins),
    ("no weak assignment or expiry undoes a strong write", strong_stays),
    ("no key ends up permanent if its creators give it an expiry", expires),
    ("a cart that two sides empty between them still expires", emptied),
    ("no renewal undoes a logout", logout),
    ("a value that is written again keeps its expiry", again),
    ("a hit does not count in a later window", window),
    ("an expiry that found no key does not end a later one", miss),
    ("a value that an isolated node renews has all its additions", renewed),
    ("a renewed value has what the majority has added, or it is recorded", renewed_beside_additions),
    ("an older renewal of another node does not end a renewed value", renewed_by_two),
];

const CHANGES: &str = "INCR; DECR; APPEND; RPUSH ; LPUSH ; LTRIM; HINCRBY; SADD; ZINCRBY; ZADD GT; ZADD LT; JSON.ARRAPPEND; JSON.NUMINCRBY; JSON.STRAPPEND";
const RANGES: &str = "ZREMRANGE";
/// Its members are those that the origin saw.
const BY_ORIGIN: &str = "ZREMRANGEBYRANK 0 0";
const ANY_LIFETIME: &[Option<u64>] = &[None, Some(LONG)];

fn require(holds: bool, otherwise: &'static str) -> Result<(), &'static str> {
    if holds { Ok(()) } else { Err(otherwise) }
}

fn is_change(line: &str) -> bool {
    is_among(line, CHANGES) || line.starts_with("JSON") && line.ends_with("NX")
}

fn is_permanent(value: &Option<Picture>) -> bool {
    value.as_ref().is_some_and(|value| value.deadline.is_none())
}

fn deadline(value: &Option<Picture>) -> Option<u64> {
    value.as_ref()?.deadline
}

/// A value without its expiry.
fn content(value: Option<Picture>) -> Option<Picture> {
    value.map(|value| Picture { deadline: None, ..value })
}

/// An element, or with an empty name the content of a value that has none.
fn part<'a>(value: &'a Option<Picture>, name: &[u8]) -> Option<&'a String> {
    if name.is_empty() { value.as_ref()?.whole.as_ref() } else { element(value, name) }
}

fn shuffled<const N: usize>(run: &mut Run, mut nodes: [usize; N]) -> [usize; N] {
    run.random.shuffle(&mut nodes);
    nodes
}

fn anything(run: &mut Run) -> Result<(), &'static str> {
    run.begin(&[0, 1, 2, 2, 3, 4, 4, 5, 5, 6, 7], &[None, Some(LONG), Some(20)], true);
    run.lifetimes = run.random.pick(&[vec![LONG], vec![5, 20, LONG]]).clone();
    let family = run.family;
    for _ in 0..run.random.between(3, 14) {
        let node = run.random.index(3);
        run.world.is_cut_off[node] ^= run.random.chance(1, 4);
        if !run.world.is_cut_off[node] {
            run.world.deliver(node, *run.random.pick(&[0, 1, 99]));
            run.world.catch_up(node, *run.random.pick(&[0, 1, 99]));
        }
        run.world.tick(*run.random.pick(&[0, 0, 0, 12]));
        run.family = if run.random.chance(1, 10) { run.random.index(FAMILIES.len()) } else { family };
        let is_strong = !run.world.is_cut_off[node] && run.random.chance(2, 3);
        let lines =
            (0..*run.random.pick(&[1, 1, 2, 3])).flat_map(|_| run.any_command(is_strong, |_| true)).collect();
        run.send(node, lines, is_strong);
    }
    let result = run.heal(15);
    require((0..3).all(|node| run.world.view(node) == result), "the nodes differ")
}

/// Through one node with any lag and partitions, or through any nodes of a healthy cluster.
fn in_turn(run: &mut Run) -> Result<(), &'static str> {
    run.family = *run.random.pick(ALL_TYPES);
    let is_one_node = run.random.chance(7, 10);
    run.lifetimes = run.random.pick(&[vec![LONG], vec![15, 40, LONG]]).clone();
    let mut item = None;
    let mut node = 0;
    let mut has_lagged = false;
    let mut earliest_ms = u64::MAX;
    for _ in 0..run.random.between(2, 9) {
        if is_one_node {
            run.world.is_cut_off[0] ^= run.random.chance(1, 5);
            run.world.tick(*run.random.pick(&[0, 0, 0, 8, 30]));
        } else {
            run.world.deliver(node, usize::MAX);
            node = run.random.index(3);
        }
        if !run.world.is_cut_off[node] {
            run.world.deliver(node, *run.random.pick(&[0, 1, 99]));
            run.world.catch_up(node, *run.random.pick(&[0, 0, 1, 99]));
        }
        let is_strong = !run.world.is_cut_off[node] && run.random.chance(1, 2);
        let mut lines = run.request(is_strong, |line| !is_among(line, BY_ORIGIN) && !is_among(line, "SPOP"));
        has_lagged |= !is_strong && !run.world.is_current(node);
        if is_strong {
            run.world.strong(node, &lines);
        } else {
            lines = run.world.weak(node, &lines);
        }
        for line in &lines {
            item = serve(item, std::slice::from_ref(line), run.world.now_ms);
            earliest_ms =
                earliest_ms.min(item.as_ref().and_then(|it| it.expires_at_ms()).unwrap_or(u64::MAX));
        }
        let is_shown =
            is_strong || has_lagged || run.world.view(node) == seen_at(item.clone(), run.world.now_ms);
        require(is_shown, "a read after the write differs")?;
    }
    let result = run.world.settle([0, 1, 2]);
    // A write whose node lagged behind an expiry that has since passed uses the lifetime that it
    // saw.
    let is_excused = has_lagged && earliest_ms <= run.world.now_ms;
    require(is_excused || result == seen_at(item, run.world.now_ms), "the value differs")
}

fn uncontested(run: &mut Run) -> Result<(), &'static str> {
    run.begin(ALL_TYPES, ANY_LIFETIME, true);
    let is_strong = run.random.chance(3, 5);
    for node in shuffled(run, [0, 0, 2, 2]).into_iter().take(run.random.between(2, 4) as usize) {
        // A cap removes whatever is beyond it, and a value of another type has no common elements.
        let accepts = |line: &str| {
            !is_among(line, "ZREMRANGEBYRANK; ZREMRANGEBYLEX; JSON.SET $ [") && !line.contains(r#"{"a":[]}"#)
        };
        let lines = run.request(is_strong && node == 0, accepts);
        run.send(node, lines, is_strong && node == 0);
    }
    let result = run.heal(20);
    if run.world.records().1 > 0 {
        return Ok(()); // `atomic` checks a transaction that was skipped
    }
    let [(theirs, they_emptied), (ours, we_emptied)] = [0, 2].map(|node| run.touched(node));
    for (node, others) in [(2, &theirs), (0, &ours)] {
        let alone = run.redis(&[node]);
        let mut untouched =
            ["", "old"].into_iter().chain(NAMES).map(str::as_bytes).filter(|name| !others.contains(*name));
        require(untouched.all(|name| part(&result, name) == part(&alone, name)), "an element differs")?;
    }
    let base = run.base();
    let has_remained = names(&base)
        .any(|name| element(&result, name).is_some() && !ours.contains(name) && !theirs.contains(name));
    let has_lasted =
        !we_emptied && !they_emptied && result.is_some() && (has_remained || run.family == STRING);
    for (node, other) in [(2, 0), (0, 2)] {
        let is_alone = !run
            .commands(other)
            .any(|line| is_among(line, EXPIRIES) || is_among(line, REPLACING) || is_among(line, "GETSET"));
        let is_replaced = run.commands(node).any(|line| is_among(line, REPLACING));
        require(
            !has_lasted || !is_alone || is_replaced || deadline(&result) == deadline(&run.redis(&[node])),
            "the expiry differs",
        )?;
    }
    Ok(())
}

/// Beside any assignments of another element.
fn add_up(run: &mut Run) -> Result<(), &'static str> {
    run.begin(ALL_TYPES, ANY_LIFETIME, true);
    let score = *run.random.pick(&["ZINCRBY K # @", "ZADD K GT # @"]);
    for _ in 0..run.random.between(2, 5) {
        let node = run.random.index(3);
        let name = *run.random.pick(&NAMES);
        let templates = match run.family {
            STRING => "INCRBY K #".to_owned(),
            LIST => "RPUSH K #; LTRIM K -99 -1".to_owned(),
            HASH => "HINCRBY K @ #; HSET K stamp #".to_owned(),
            SET => "SADD K @".to_owned(),
            SORTED_SET => format!("{score}; ZADD K # stamp"),
            _ => format!(
                "JSON.SET K $ {{}} NX; JSON.SET K $.{name} [] NX; JSON.ARRAPPEND K $.{name} #; JSON.SET K $.stamp #"
            ),
        };
        let lines: Vec<String> = templates.split("; ").map(|template| run.fill(template)).collect();
        let is_strong = node == 0 && run.random.chance(3, 5);
        let size = *run.random.pick(&[1, 9]);
        for lines in lines.chunks(size) {
            run.send(node, lines.to_vec(), is_strong);
        }
    }
    // The order of the items in a list or an array is that of the log.
    let bag = |value: Option<Picture>| {
        let sorted = |text: &String| {
            let mut items: Vec<String> = text.split([' ', ',', '[', ']']).map(str::to_owned).collect();
            items.sort();
            items
        };
        ["", "old"]
            .into_iter()
            .chain(NAMES)
            .map(|name| part(&value, name.as_bytes()).map(sorted))
            .collect::<Vec<_>>()
    };
    require(bag(run.heal(20)) == bag(run.redis(&[])), "a change is missing")
}

/// Against one strong request, it came before it, came after it, or is recorded and has no effect.
fn atomic(run: &mut Run) -> Result<(), &'static str> {
    run.begin(ALL_TYPES, ANY_LIFETIME, false);
    // After the transaction, these would have written other parts.
    let conditional = "SPOP; ZPOP; ZADD GT; ZADD LT; ZADD NX; ZADD XX; HSETNX; HGETDEL; HGETEX; HEXPIRE; HPEXPIRE; HPERSIST; JSON.ARR; JSON.NUM; JSON.STR; JSON.TOGGLE; JSON.CLEAR";
    for node in shuffled(run, [0, 2]) {
        let lines = run.request(node == 0, |line| {
            !is_among(line, RANGES)
                && !line.ends_with("NX")
                && (node == 2 || !is_among(line, conditional) && !line.contains("[0]"))
        });
        run.send(node, lines, node == 0);
    }
    // Redis refuses to edit what a document lacks, so its orders say nothing.
    let removes = |line: &String| is_among(line, REPLACING) || is_among(line, "JSON.DEL; JSON.FORGET");
    if run.commands(2).count() < 2
        || run.family == DOCUMENT && run.commands(2).chain(run.commands(0)).any(removes)
    {
        return Ok(());
    }
    let result = content(run.heal(20));
    let skipped = (run.world.records().0 > 0).then_some(&[0][..]);
    require(
        [&[2, 0][..], &[0, 2]].into_iter().chain(skipped).any(|order| content(run.redis(order)) == result),
        "it is torn",
    )
}

/// Whichever node returns first.
fn newest(run: &mut Run) -> Result<(), &'static str> {
    run.begin(&[HASH, SORTED_SET, STRING, DOCUMENT], ANY_LIFETIME, false);
    let templates: &[&str] = match run.family {
        HASH => &["HSET K @ #", "HSET K a # c #", "HDEL K @", "DEL K"],
        SORTED_SET => &["ZADD K # @", "ZADD K # a # c", "DEL K"],
        STRING => &["SET K #", "SET K # PX TTL", "DEL K"],
        _ => &["JSON.SET K $.@ [#]", "JSON.DEL K $.@", r#"JSON.SET K $ {"@":[#]}"#],
    };
    for _ in 0..run.random.between(2, 5) {
        let count = *run.random.pick(&[1, 1, 2, 3]);
        let drawn: Vec<&str> = (0..count).map(|_| *run.random.pick(templates)).collect();
        let lines = drawn.into_iter().map(|template| run.fill(template)).collect();
        let node = run.random.index(3);
        run.send(node, lines, false);
    }
    require(content(run.heal(20)) == content(run.redis(&[])), "it is not the newest")
}

fn add_wins(run: &mut Run) -> Result<(), &'static str> {
    run.begin(&[SET, SORTED_SET], ANY_LIFETIME, true);
    let [adder, remover, _] = shuffled(run, [0, 1, 2]);
    for node in shuffled(run, [adder, remover]) {
        let adds = |line: &str| is_among(line, "SADD; ZADD; ZINCRBY") && !is_among(line, "ZADD GT; ZADD LT");
        let lines =
            run.command(false, |line| if node == adder { adds(line) } else { is_among(line, "SREM; ZREM") });
        let is_strong = node == adder && node == 0 && run.random.chance(1, 2);
        run.send(node, lines, is_strong);
    }
    let result = run.heal(20);
    require(
        run.touched(adder).0.iter().all(|name| name.is_empty() || element(&result, name).is_some()),
        "an addition is gone",
    )
}

/// However late they arrive.
fn strong_stays(run: &mut Run) -> Result<(), &'static str> {
    run.begin(ALL_TYPES, ANY_LIFETIME, true);
    let mut strong_ms = 0;
    for node in shuffled(run, [0, 2, 2, 2]) {
        run.world.tick(*run.random.pick(&[0, 30]));
        run.lifetimes = if node == 0 { vec![LONG] } else { vec![10, LONG] };
        let lines =
            run.request(node == 0, |line| if node == 0 { !line.ends_with("NX") } else { !is_change(line) });
        run.send(node, lines, node == 0);
        strong_ms = if node == 0 { run.world.now_ms } else { strong_ms };
    }
    let result = run.heal(50);
    // On one server too, the strong write would have expired with its key.
    let is_short = |line: &String| {
        line.split(' ')
            .filter_map(|word| word.parse::<u64>().ok())
            .any(|ms| ms / TICK_MS == 10 || (strong_ms..=run.world.now_ms + 10 * TICK_MS).contains(&ms))
    };
    let may_end_later = |(node, time, lines): &(usize, u64, Vec<String>)| {
        *node == 2 && time + 11 * TICK_MS > strong_ms && lines.iter().any(is_short)
    };
    let before = run.base();
    let after = run.redis(&[0]);
    let written: BTreeSet<&[u8]> = names(&before)
        .chain(names(&after))
        .map(|name| &name[..])
        .chain([&b""[..]])
        .filter(|name| part(&before, name) != part(&after, name))
        .collect();
    require(
        run.sent.iter().any(may_end_later)
            || written.iter().all(|name| part(&result, name) == part(&after, name)),
        "a strong write was undone",
    )
}

fn expires(run: &mut Run) -> Result<(), &'static str> {
    run.begin(ALL_TYPES, &[Some(20), Some(60), Some(LONG), None], true);
    run.lifetimes = vec![20, LONG];
    let expire = |run: &mut Run, node, template, is_strong| {
        let line = run.fill(template);
        run.send(node, vec![line], is_strong);
    };
    if is_permanent(&run.base()) {
        let is_strong = run.random.chance(1, 2);
        expire(run, 0, "PEXPIRE K TTL", is_strong);
    }
    for _ in 0..run.random.between(2, 6) {
        let node = run.random.index(3);
        let is_strong = node == 0 && run.random.chance(3, 5);
        run.world.tick(*run.random.pick(&[0, 0, 25]));
        let mut lines = run.command(is_strong, |line| {
            !line.contains("PERSIST") && (line.contains(" PX") || !is_among(line, "SET ; MSET; GETSET"))
        });
        if run.random.chance(3, 10) {
            lines.push(run.fill("PEXPIRE K TTL NX"));
            run.send(node, lines, is_strong);
            continue;
        }
        let was_timed = !is_permanent(&run.world.view(node));
        run.send(node, lines, is_strong);
        if was_timed && is_permanent(&run.world.view(node)) {
            expire(run, node, "PEXPIRE K TTL NX|_", is_strong);
        }
    }
    let pause = *run.random.pick(&[15, 60]);
    require(!is_permanent(&run.heal(pause)), "the key is permanent")
}

fn emptied(run: &mut Run) -> Result<(), &'static str> {
    run.begin(&[HASH], &[Some(LONG)], false);
    let first = run.fill("HDEL K old a");
    let is_strong = run.random.chance(1, 2);
    run.send(0, vec![first], is_strong);
    let lines = ["HDEL K b", "HSET|HINCRBY K @ #"].map(|template| run.fill(template));
    let size = *run.random.pick(&[1, 2]);
    for lines in lines.chunks(size) {
        run.send(2, lines.to_vec(), false);
    }
    require(!is_permanent(&run.heal(20)), "the key is permanent")
}

/// Nor does a weak assignment undo a strong one.
fn logout(run: &mut Run) -> Result<(), &'static str> {
    run.begin(ALL_TYPES, &[Some(30), Some(LONG)], false);
    let (is_strong, leaver) = *run.random.pick(&[(true, 0), (true, 0), (false, 0), (false, 1)]);
    for node in shuffled(run, [leaver, 2, 2]) {
        run.world.tick(*run.random.pick(&[0, 0, 12]));
        let lines = if node == leaver {
            vec![run.fill("DEL K")]
        } else {
            run.request(false, |line| if is_strong { !is_change(line) } else { is_among(line, EXPIRIES) })
        };
        run.send(node, lines, is_strong && node == 0);
    }
    let pause = *run.random.pick(&[10, 60]);
    require(run.heal(pause).is_none(), "the key is back")
}

/// Whatever others have renewed.
fn again(run: &mut Run) -> Result<(), &'static str> {
    run.begin(&[STRING, HASH, LIST], ANY_LIFETIME, false);
    let renewal = run.fill("PEXPIRE K TTL");
    let is_strong = run.random.chance(1, 2);
    run.send(0, vec![renewal], is_strong);
    for template in ["DEL K", FAMILIES[run.family].0, "EXPIRE K 90"] {
        let line = run.fill(template);
        run.send(2, vec![line], false);
        // The link works in one direction.
        run.world.deliver(2, *run.random.pick(&[0, 9]));
    }
    require(run.heal(20) == run.redis(&[2]), "the new value differs")
}

fn window(run: &mut Run) -> Result<(), &'static str> {
    run.begin(&[STRING], &[Some(10)], true);
    let first = ["INCRBY K 1", "PEXPIRE K 1000 NX"].map(|template| run.fill(template));
    run.send(2, first.into(), false);
    run.world.tick(20);
    let second = ["INCRBY K 100", "PEXPIRE K TTL NX"].map(|template| run.fill(template));
    let node = run.random.index(2);
    run.send(node, second.into(), false);
    require(run.heal(20).and_then(|value| value.whole).as_deref() == Some("100"), "the hit has counted")
}

fn miss(run: &mut Run) -> Result<(), &'static str> {
    run.family = *run.random.pick(ALL_TYPES);
    run.world.is_cut_off = [false, true, true];
    run.lifetimes = vec![10, LONG];
    let expiry = run.command(false, |line| is_among(line, EXPIRIES) && !is_among(line, "PEXPIRE 0"));
    run.send(2, expiry, false);
    let creation = run.fill(FAMILIES[run.family].0);
    let is_strong = run.random.chance(1, 2);
    run.send(0, vec![creation], is_strong);
    require(run.heal(20) == run.redis(&[]), "the key differs")
}

/// The copy of the renewing node lacks the additions, as it does after a snapshot.
fn renewed_beside_additions(run: &mut Run) -> Result<(), &'static str> {
    run.begin(&[HASH, SET, LIST], &[Some(25)], false);
    let addition = match run.family {
        HASH => "HSET K tea 1",
        SET => "SADD K tea",
        _ => "RPUSH K tea",
    };
    for node in shuffled(run, [0, 2]) {
        let line = run.fill(if node == 0 { addition } else { "PEXPIRE K TTL" });
        let is_strong = node == 0 && run.random.chance(1, 2);
        run.send(node, vec![line], is_strong);
    }
    let pause = *run.random.pick(&[0, 12, 40]);
    let has_tea = |value: &Picture| format!("{value:?}").contains("tea");
    let is_there = run.heal(pause).as_ref().is_some_and(has_tea);
    require(is_there || run.world.recorded_values().iter().any(has_tea), "the addition is gone")
}

/// Even beside a strong write on the majority.
fn renewed(run: &mut Run) -> Result<(), &'static str> {
    run.begin(&[HASH, SET], &[Some(25)], false);
    for _ in 0..run.random.between(2, 4) {
        for template in [if run.family == HASH { "HINCRBY K @ #" } else { "SADD K @" }, "PEXPIRE K 2500"] {
            let line = run.fill(template);
            run.send(2, vec![line], false);
        }
        run.world.tick(10);
    }
    if run.random.chance(1, 2) {
        let line = run.fill(if run.family == HASH { "HDEL K other" } else { "SREM K other" });
        run.send(0, vec![line], true);
    }
    let result = run.heal(0);
    let has_all = run.touched(2).0.iter().all(|name| name.is_empty() || element(&result, name).is_some());
    require(has_all || run.redis(&[2]).is_none(), "an addition is gone")
}

/// The log gets the first writes of one node, and then a renewal of the other that has run out.
fn renewed_by_two(run: &mut Run) -> Result<(), &'static str> {
    run.begin(&[HASH, SET], &[Some(25)], false);
    let older = run.fill("PEXPIRE K 3000");
    run.send(1, vec![older], false);
    for _ in 0..run.random.between(4, 6) {
        run.world.tick(10);
        for template in [if run.family == HASH { "HINCRBY K @ #" } else { "SADD K @" }, "PEXPIRE K 2500"] {
            let line = run.fill(template);
            run.send(2, vec![line], false);
        }
    }
    run.world.deliver(2, run.random.between(1, 3) as usize);
    run.world.deliver(1, 1);
    require(run.heal(0) == run.redis(&[2]), "the value differs")
}
