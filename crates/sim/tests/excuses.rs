//! The checkers' excuses agree with the manual, and summaries count them.

use sim::checkers::excuses::{Excuse, ExcuseCounts};
use sim::runner::batch::Summary;

/// A page of the manual as one line, without its comments.
fn page(path: &str) -> String {
    let text = std::fs::read_to_string(format!("{}/../../docs/{path}", env!("CARGO_MANIFEST_DIR")));
    let text = text.expect("the page exists");
    let visible: String =
        text.split("<!--").map(|it| it.split_once("-->").map_or(it, |(_, rest)| rest)).collect();
    visible.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn the_manual_has_the_words_that_an_excuse_quotes() {
    for (path, quote) in Excuse::ALL.iter().filter_map(|excuse| excuse.granted_by()) {
        assert!(page(path).contains(quote), "{path} no longer grants this: {quote}");
    }
}

#[test]
fn a_summary_counts_every_excuse_beside_its_cases() {
    ExcuseCounts::take();
    let mut summary = Summary::default();
    for holds in [true, false, false] {
        assert_eq!(Excuse::LargeValue.applies(holds), holds);
        summary.coverage.take_marks();
    }
    let text = summary.to_string();
    assert!(text.contains("large-value 1 of 3") && text.contains("undecided-key 0 of 0"), "{text}");
}
