//! Tests the vector clocks in the ShiViz log. A host's own component increases by one per event,
//! and the clock of a receive event covers that of its send event.

use sim::params::Params;
use sim::runner::{Options, RunResult, run_with};
use std::collections::BTreeMap;

type Clock = BTreeMap<String, u64>;

struct Event {
    host: String,
    clock: Clock,
    what: String,
}

/// Reads a log by the expression in its first line: a line with host and clock, a line with the
/// event.
fn parse(log: &str) -> Vec<Event> {
    let mut lines = log.lines();
    assert_eq!(lines.next(), Some(r"(?<host>\S+) (?<clock>\{.*\})\n(?<event>.*)"));
    assert_eq!(lines.next(), Some(""));
    let mut events = Vec::new();
    while let (Some(head), Some(what)) = (lines.next(), lines.next()) {
        let (host, clock) = head.split_once(' ').expect("a host and a clock");
        let clock = clock.strip_prefix('{').and_then(|clock| clock.strip_suffix('}')).expect("an object");
        let parts = clock.split(',').map(|part| {
            let (host, count) = part.split_once(':').expect("a host and a count");
            (host.trim_matches('"').to_owned(), count.parse().expect("a number"))
        });
        events.push(Event { host: host.to_owned(), clock: parts.collect(), what: what.to_owned() });
    }
    events
}

fn small_run(with_shiviz: bool) -> RunResult {
    let mut params = Params::usual(9);
    params.limits.max_operations = Some(60);
    run_with(params, Options { with_shiviz, ..Options::default() })
}

#[test]
fn vector_clocks_cover_their_senders_and_count_by_one() {
    let events = parse(&small_run(true).shiviz);
    assert!(events.len() > 500, "{} events", events.len());
    let mut by_host: BTreeMap<&str, Vec<&Event>> = BTreeMap::new();
    for event in &events {
        let of_host = by_host.entry(&event.host).or_default();
        of_host.push(event);
        assert_eq!(event.clock[&event.host], of_host.len() as u64, "{}", event.what);
        for (other, count) in &event.clock {
            let known = by_host[other.as_str()]
                .get(*count as usize - 1)
                .expect("a clock refers only to earlier events");
            let is_known = known.clock.iter().all(|(host, count)| event.clock.get(host) >= Some(count));
            assert!(
                is_known,
                "{} at {} includes event {count} of {other}, but not all of that event's clock",
                event.what, event.host
            );
        }
    }
    let mut receipts = 0;
    for event in &events {
        let Some((from, message)) = event.what.strip_prefix("from ").and_then(|rest| rest.split_once(": "))
        else {
            continue;
        };
        receipts += 1;
        let sent = format!("to {}: {message}", event.host.trim_start_matches('n'));
        let from = format!("n{from}");
        let sender_knew = event.clock.get(&from).copied().unwrap_or_default() as usize;
        let was_sent = by_host[from.as_str()][..sender_knew].iter().any(|event| event.what == sent);
        assert!(was_sent, "{} received {:?}, which {from} had not sent", event.host, event.what);
    }
    assert!(receipts > 100, "{receipts} receipts");
}

#[test]
fn the_shiviz_log_does_not_change_the_run() {
    assert_eq!(small_run(true).fingerprint, small_run(false).fingerprint);
}
