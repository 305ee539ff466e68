//! `migrate verify`: compares all keys in both directions, and the source's libraries.

use super::arguments::Sides;
use super::comparison::{Comparison, Findings, describe};
use super::records::Key;
use super::rejected;
use super::source::Source;
use super::target::{DATABASES, Target};
use super::translate::{Filter, selectable};
use crate::parts::{is_unknown_command, libraries, quoted, words};
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use console::terminal::progress::{Progress, keys};
use quartet_client::{Bytes, Reply};

pub(super) fn run(sides: &Sides) -> Result<Exit, Failure> {
    let mut comparison = Comparison::open(&mut Source::open(sides)?, Target::open(&sides.access)?)?;
    comparison.await_repairs()?;
    let mut progress = Progress::new(false);
    let count = compare_source_keys(&mut comparison, &mut progress)?;
    find_surplus_keys(&mut comparison, &mut progress)?;
    comparison.compare_unchecked()?;
    // A replica may have lost its primary meanwhile.
    comparison.catch_up_all()?;
    drop(progress);
    for (warning, (count, first)) in &comparison.findings.warnings {
        output::print(format_args!(
            "warning: {}, as they can on a replica of Redis ({} in all)",
            describe(first, warning),
            keys(*count)
        ))?;
    }
    require_equal(&comparison.findings)?;
    compare_libraries(&mut comparison)?;
    output::print(format_args!("{} compared, and none differs", keys(count)))?;
    if let changing @ 1.. = comparison.findings.changing.len() {
        output::print(format_args!(
            "{} kept changing; `finish` compares the small ones when the writes have stopped",
            keys(changing as u64)
        ))?;
    }
    output::print(format_args!("next: stop the workers gracefully, and run `quartet migrate finish`"))?;
    Ok(Exit::Done)
}

/// Prints the differences, and fails if there are any.
pub(super) fn require_equal(findings: &Findings) -> Result<(), Failure> {
    for (key, difference) in &findings.differences {
        output::eprint(format_args!("{}", describe(key, difference)));
    }
    match (findings.differences.len(), if findings.are_full() { "at least " } else { "" }) {
        (0, _) => Ok(()),
        (count, bound) => Err(rejected(format!(
            "the copy differs in {bound}{}; write such keys again on the source, or run `quartet migrate follow --copy-again`",
            keys(count as u64)
        ))),
    }
}

fn compare_source_keys(comparison: &mut Comparison, progress: &mut Progress) -> Result<u64, Failure> {
    let mut count = 0;
    for feed in 0..comparison.primaries.len() {
        let mut scan = comparison.primaries[feed].1.scan()?;
        while !comparison.findings.are_full()
            && let Some((database, mut names)) = comparison.primaries[feed].1.next_page(&mut scan)?
        {
            names.retain(|name| !Filter::new(&comparison.plan.skip, None).skips(name));
            if !names.is_empty() {
                let selected = selectable(database)
                    .map_err(|why| rejected(format!("database {database} has keys, but {why}")))?;
                comparison.compare(feed, selected.number(), &names)?;
            }
            count += names.len() as u64;
            progress.show(format_args!("{} compared", keys(count)));
        }
    }
    Ok(count)
}

fn find_surplus_keys(comparison: &mut Comparison, progress: &mut Progress) -> Result<(), Failure> {
    let mut count = 0;
    let mut database = 0;
    let mut cursor = None;
    while database < DATABASES && !comparison.findings.are_full() {
        let page = comparison.target.scan(database, &mut cursor)?;
        count += page.len() as u64;
        for ((feed, _), names) in comparison.by_feed(page.into_iter().map(|name| Key { database, name })) {
            let found = comparison.primaries[feed].1.select(database.into())?.each("EXISTS KEY", &names)?;
            let missing: Vec<Bytes> = names
                .into_iter()
                .zip(found)
                .filter(|(_, it)| *it != Reply::Int(1))
                .map(|(name, _)| name)
                .collect();
            comparison.compare(feed, database, &missing)?;
        }
        database += u8::from(cursor.is_none());
        progress.show(format_args!("{} of Quartet found on the source", keys(count)));
    }
    Ok(())
}

/// Checks that the cluster has every function library of the source.
pub(super) fn compare_libraries(comparison: &mut Comparison) -> Result<(), Failure> {
    for feed in 0..comparison.primaries.len() {
        let server = comparison.primaries[feed].1.server();
        let originals = match libraries::sources(server.send(words(libraries::LIST))?) {
            Err(why) if !is_unknown_command(&why) => return Err(server.rejection(&why)),
            Ok(originals) if !originals.is_empty() => originals,
            _ => continue,
        };
        comparison.catch_up(feed)?;
        let copies = libraries::sources(comparison.target.call(words(libraries::LIST))?).map_err(rejected)?;
        if let Some(original) = originals.iter().find(|original| !copies.contains(original)) {
            return Err(rejected(format!(
                "function library {} differs; load it again on every primary",
                quoted(libraries::name(original))
            )));
        }
    }
    Ok(())
}
