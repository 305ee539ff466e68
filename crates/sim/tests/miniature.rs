//! The rule for weak writes holds for every command, and each of its six parts is really checked.

use instruments::Planted;
use proto::commands::{Row, table};
use sim::miniature::commands::{FAMILIES, OF_ANY_TYPE};
use sim::miniature::run;

/// `MINIATURE_SEEDS=FROM..TO` runs other seeds.
#[test]
fn random_programs_give_the_oracles_results_and_what_their_users_expect() {
    let seeds = std::env::var("MINIATURE_SEEDS").unwrap_or_else(|_| "0..2000".to_owned());
    let (from, to) = seeds.split_once("..").expect("a range");
    let seeds = from.parse().expect("a number")..to.parse::<u64>().expect("a number");
    let failures: Vec<String> = seeds.filter_map(|seed| run(seed, Planted::Nothing).err()).take(8).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

#[test]
fn a_planted_bug_in_each_rule_is_caught() {
    let bugs = [
        (1, Planted::ElementMarksKey),
        (1, Planted::PopWritesAllMembers),
        (1, Planted::ExpiryWritesValue),
        (2, Planted::StrongTimeForgotten),
        (2, Planted::PromptWriteLoses),
        (3, Planted::TransactionInParts),
        (3, Planted::RenewalSupersedesValue),
        (4, Planted::RemovalTakesUnseen),
        (5, Planted::DeletedLifetimeInherited),
        (5, Planted::CopyOverStrongWrite),
        (6, Planted::LateExpiryApplies),
    ];
    for (rule, bug) in bugs {
        assert!((0..20_000).any(|seed| run(seed, bug).is_err()), "{bug:?} in rule {rule} is not caught");
    }
}

#[test]
fn every_write_in_the_command_table_has_a_template() {
    // Each blocking command applies the operation of its plain form, and WITH, RESTORE and scripts
    // those of other commands. The worlds have one database, and stories cover flushes.
    let elsewhere = "with bsetnx blpop brpop blmove blmpop brpoplpush bzpopmin bzpopmax bzmpop restore move flushall flushdb";
    let templates = FAMILIES
        .iter()
        .map(|(_, templates)| *templates)
        .chain([OF_ANY_TYPE])
        .collect::<Vec<_>>()
        .join("; ")
        .to_lowercase();
    let has_template =
        |row: &Row| templates.split("; ").any(|it| it.starts_with(&(row.name.replace('|', " ") + " ")));
    let rows = table().iter().flat_map(|row| std::iter::once(row).chain(row.subcommands()));
    let writes = rows
        .filter(|row| row.is_write() && row.subcommands().is_empty() && row.container() != Some("function"));
    let missing: Vec<&str> = writes
        .filter(|row| !has_template(row) && !elsewhere.split(' ').any(|name| name == row.name))
        .map(|row| row.name)
        .collect();
    assert!(missing.is_empty(), "no weak write is tried against {missing:?}");
}
