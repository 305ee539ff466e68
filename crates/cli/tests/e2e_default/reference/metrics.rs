//! Generates the table of `docs/reference/metrics.md` from the text that `/metrics` serves.

use super::{assert_generated, cell};
use observe::metrics::{Metrics, OutcomeClass};
use observe::tally::Tally;
use proto::ids::NodeId;
use proto::request::level::Level;
use std::fmt::Write;
use std::time::Duration;
use worker::event::Event;

/// A scrape with a sample in every family, because only samples show the label names.
fn scrape() -> String {
    let metrics = Metrics::new();
    let mut tally = Tally::default();
    let node = NodeId(1);
    tally.count("get", OutcomeClass::Ok, Duration::ZERO);
    tally.answered(Level::Linearizable, 1);
    metrics.add("resp", &tally);
    metrics.group(0, 1, 0);
    metrics.security.certificate_expiry("tls-cert".to_owned(), 0);
    metrics.node.started("0", 0);
    metrics.node.update_peer(node.0, &Default::default());
    metrics.node.update_holder(&Default::default());
    metrics.node.update_region(node.0, "eu", true);
    metrics.finding("no_leader", false);
    metrics.observe(&Event::PeerHeard { node });
    metrics.observe(&Event::ClockChecked { node, is_own: true, is_wrong: false, ahead_ms: 0 });
    metrics.observe(&Event::SlowNode { node, is_own: true, cause: None });
    metrics.observe(&Event::NodeStuck { node, is_own: true, is_stuck: false });
    let text = metrics.text();
    // The encoder omits a labelled family without samples, but the registry lists it.
    let registered = format!("{metrics:?}").matches("Descriptor {").count();
    assert_eq!(text.matches("# TYPE ").count(), registered, "add a sample for the new metric family here");
    text
}

/// The name as scraped, type, labels and help of each family, sorted by name.
fn families() -> Vec<[String; 4]> {
    let text = scrape();
    let family = |block: &str| {
        let mut lines = block.lines();
        let (name, help) = lines.next().and_then(|line| line.split_once(' ')).expect("a name and help");
        let kind = lines.next().and_then(|line| line.rsplit(' ').next()).expect("a TYPE line");
        // The first sample of a histogram is its sum, which has no `le`.
        let sample = lines.find(|line| !line.starts_with('#'));
        let sample = sample.unwrap_or_else(|| panic!("add a sample for {name} in `scrape`"));
        let pairs = sample.split_once('{').map_or("", |(_, pairs)| pairs).split(',');
        let labels: Vec<_> =
            pairs.filter_map(|pair| Some(format!("`{}`", pair.split_once('=')?.0))).collect();
        let suffix = if kind == "counter" { "_total" } else { "" };
        [format!("{name}{suffix}"), kind.to_owned(), labels.join(", "), cell(help)]
    };
    let mut families: Vec<_> = text.split("# HELP ").skip(1).map(family).collect();
    families.sort();
    families
}

#[test]
fn the_table_lists_every_metric_family() {
    let mut table = "| Name | Type | Labels | Description |\n|---|---|---|---|\n".to_owned();
    for [name, kind, labels, help] in families() {
        writeln!(table, "| `{name}` | {kind} | {labels} | {help} |").unwrap();
    }
    assert_generated("reference/metrics.md", "metrics", &table);
}

#[test]
fn the_page_names_only_metrics_that_exist() {
    let page = include_str!("../../../../../docs/reference/metrics.md");
    let families = families();
    let (before, rest) = page.split_once("<!-- generated").expect("a start marker");
    let (_, after) = rest.split_once("<!-- end generated").expect("an end marker");
    let words =
        [before, after].into_iter().flat_map(|text| text.split(|c: char| !c.is_alphanumeric() && c != '_'));
    for word in words.filter(|word| word.starts_with("quartet_")) {
        let exists = families.iter().any(|[name, ..]| *name == word.trim_end_matches("_bucket"));
        assert!(exists, "docs/reference/metrics.md names the unknown metric {word}");
    }
}
