//! Fixed histories for the `eventual` checker, one rule each: fates, arbitration and convergence.
//! They are in the language of `lines`.

use crate::lines::{assert_holds, assert_violates, check_level, history};
use checker::Level::Eventual;
use checker::{Class, Rule, Scope, check_file};

const TWO: &str = "a cau set x 1 0..1 @0 ^5 !n1.1
                   b eve set x 2 0..1 @0 ^5 !n2.1
                   decided n1.1 @10 seen=5 time=7
                   decided n2.1 @12 seen=5 time=8";

#[test]
fn every_acknowledged_tentative_write_has_a_fate() {
    assert_holds(Eventual, TWO);
    assert_holds(Eventual, &TWO.replace("decided n1.1 @10", "superseded n1.1 @13 by=12"));
    assert_holds(Eventual, &TWO.replace("decided n1.1 @10 seen=5 time=7", "lost n1.1"));
    assert_violates(
        Eventual,
        Rule::ExactlyOnce,
        &[1],
        "has no fate",
        &TWO.replace("decided n1.1 @10 seen=5 time=7", ""),
    );
}

#[test]
fn all_observations_of_a_fate_must_agree() {
    assert_holds(Eventual, &format!("{TWO}\n decided n1.1 @10"));
    for other in ["decided n1.1 @11", "superseded n1.1 @10", "lost n1.1"] {
        assert_violates(Eventual, Rule::ExactlyOnce, &[1], "has two fates", &format!("{TWO}\n {other}"));
    }
}

#[test]
fn two_writes_never_share_a_dot() {
    assert_violates(
        Eventual,
        Rule::ExactlyOnce,
        &[1, 2],
        "the same dot, (n1, 1)",
        &TWO.replace("n2.1", "n1.1"),
    );
}

#[test]
fn an_origins_writes_of_a_key_commit_in_order() {
    let text = TWO.replace("n2.1", "n1.2");
    assert_holds(Eventual, &text);
    let swapped = text.replace("@10", "@14").replace("time=7", "time=9");
    assert_violates(Eventual, Rule::ExactlyOnce, &[1, 2], "committed after write 2", &swapped);
}

#[test]
fn strong_wins_over_an_assignment_that_had_not_seen_it() {
    let text = "a cau set x 1 0..1 @0 ^5 !n1.1
                b lin del x 2..3 @6
                decided n1.1 @10 seen=6";
    assert_holds(Eventual, text);
    let unseen = text.replace("seen=6", "seen=5");
    assert_violates(
        Eventual,
        Rule::StrongWins,
        &[1, 2],
        "over the strong write of line 2, version 6",
        &unseen,
    );
    // Without `seen` the `as_of` of the reply counts.
    assert_violates(Eventual, Rule::StrongWins, &[1, 2], "up to 5", &text.replace(" seen=6", ""));
    assert_holds(Eventual, &text.replace(" seen=6", "").replace("^5", "^6"));
    // An effect is no assignment, and a superseded write did not win.
    assert_holds(Eventual, &unseen.replace("set x 1", "incr x 1"));
    assert_holds(Eventual, &unseen.replace("decided", "superseded"));
}

#[test]
fn a_late_assignment_does_not_undo_a_deletion_that_beats_it() {
    let text = "a cau set x 1 0..1 @0 ^5 !n1.1
                b cau del x 0..1 @0 ^5 !n2.1
                decided n2.1 @10 seen=5 time=7
                decided n1.1 @90 seen=5 time=8";
    assert_holds(Eventual, text);
    assert_violates(
        Eventual,
        Rule::NewestWins,
        &[1, 2],
        "line 1 (time 6) took effect at version 90 over the newer line 2",
        &text.replace("time=8", "time=6"),
    );
    // A strong write that both had seen ends the contest.
    assert_holds(
        Eventual,
        &text
            .replace("time=8", "time=6")
            .replace("@90 seen=5", "@90 seen=20")
            .replace("decided n2.1", "c seq set x 3 4..5 @20\n decided n2.1"),
    );
}

#[test]
fn a_strong_deletion_of_an_absent_key_also_ends_the_contest() {
    let text = "a cau set x 1 0..1 @0 ^5 !n1.1
                b cau del x 0..1 @0 ^5 !n2.1
                c seq del! x 4..5 @10 ^20
                decided n2.1 @10 seen=5 time=7
                decided n1.1 @90 seen=20 time=6";
    assert_holds(Eventual, text);
    let unseen = text.replace("seen=20", "seen=19");
    assert_violates(Eventual, Rule::NewestWins, &[1, 2], "over the newer line 2", &unseen);
}

#[test]
fn a_write_loses_only_by_the_arbitration_rules() {
    let text = "a cau set x 1 0..1 @0 ^5 !n1.1
                b lin set x 2 2..3 @6
                superseded n1.1 @10 by=6 seen=5";
    assert_holds(Eventual, text);
    assert_violates(
        Eventual,
        Rule::LosesToUnseen,
        &[1, 2],
        "which it had seen",
        &text.replace("seen=5", "seen=6"),
    );
    assert_violates(Eventual, Rule::LosesToUnseen, &[1], "does not precede it", &text.replace("@10", "@6"));
    let newest = TWO.replace("decided n1.1 @10 seen=5 time=7", "superseded n1.1 @13 by=12 seen=5 time=7");
    assert_holds(Eventual, &newest);
    assert_violates(
        Eventual,
        Rule::NewestWins,
        &[1, 2],
        "lost to the older line 2 (time 8)",
        &newest.replace("time=7", "time=9"),
    );
}

#[test]
fn nodes_agree_after_quiescence() {
    let text = format!(
        "{TWO}
         r eve get x 2 20..21 @12 ^30 %n1 *
         r eve get x 2 22..23 @12 ^30 %n2 *"
    );
    assert_holds(Eventual, &text);
    assert_violates(
        Eventual,
        Rule::Convergence,
        &[5, 6],
        "disagree on key",
        &text.replace("x 2 22..23 @12", "x 1 22..23 @10"),
    );
    let both = text.replace("x 2 22..23 @12", "x 1 22..23 @10").replace("x 2 20..21 @12", "x 1 20..21 @10");
    assert_violates(Eventual, Rule::Convergence, &[2, 5], "does not show version 12 of line 2", &both);
    assert_violates(
        Eventual,
        Rule::Convergence,
        &[6],
        "still tentative",
        &text.replace("@12 ^30 %n2 *", "@10 ^11 ~ !n2.1 %n2 *"),
    );
    assert_holds(Eventual, &both.replace(" *", ""));
}

#[test]
fn eventual_reads_may_be_stale_but_must_show_written_values() {
    let text = format!("{TWO}\n r eve get x 2 20..21 @12 ^30\n r eve get x 1 22..23 @10 ^11");
    assert_holds(Eventual, &text);
    assert_violates(
        Eventual,
        Rule::Legality,
        &[1, 6],
        "line 6 has an impossible result",
        &text.replace("x 1 22", "x 2 22"),
    );
    assert_violates(
        Eventual,
        Rule::ResolvedShownAsTentative,
        &[1, 6],
        "where the write was decided",
        &text.replace("@10 ^11", "@0 ^11 ~ !n1.1"),
    );
}

#[test]
fn without_fates_the_verdict_is_undecided() {
    let report = check_level(&history("a cau set x 1 0..1 @0 ^5 !n1.1"), Eventual);
    assert_eq!(report.class, Class::Undecided);
    assert!(report.to_string().contains("the outcomes of tentative writes are unknown"), "{report}");
}

#[test]
fn an_acknowledged_tentative_write_without_dot_is_an_error_that_names_the_line() {
    let text = r#"{"client":"a","op":"set","key":"k","value":"1","invoke":0,"return":9,"status":"ok","level":"eventual"}"#;
    let error = check_file(text, Scope::All).unwrap_err().to_string();
    assert!(error.starts_with("line 1: ") && error.contains("needs `dots`"), "{error}");
}
