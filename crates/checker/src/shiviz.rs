//! Writes a run as a log for ShiViz (<https://bestchai.bitbucket.io/shiviz/>): every event with its
//! host and vector clock.
//!
//! The first line is the regular expression that ShiViz uses to parse the rest. The second, the
//! delimiter between runs, is empty. Each event then has two lines: the host with its clock, and a
//! description. Hosts are nodes (`n1`) and clients (`c0`). Announcements, heartbeats and filtered
//! messages are not events: they do not advance clocks or create dependencies.
//!
//! Invariants: a host's own component starts at 1 and increases by one per event. The clock of a
//! receive event is at least that of its send event in every component.

use proto::values::printable::escape;
use std::collections::BTreeMap;
use std::fmt::{self, Write};

/// The expression that reads an event.
pub const EXPRESSION: &str = r"(?<host>\S+) (?<clock>\{.*\})\n(?<event>.*)";

/// Where something happens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Host {
    /// The node of this number, from 0.
    Node(usize),
    /// The client of this number, from 0.
    Client(usize),
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Host::Node(node) => write!(f, "n{}", node + 1),
            Host::Client(client) => write!(f, "c{client}"),
        }
    }
}

/// Links a receive event to its send event. The default links to none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stamp(Option<u32>);

type Clock = BTreeMap<Host, u64>;

/// The log, as it grows.
#[derive(Debug, Default)]
pub struct ShiViz {
    clocks: BTreeMap<Host, Clock>,
    sent: Vec<Clock>,
    log: String,
}

impl ShiViz {
    /// Records that something happens at a host.
    pub fn happened(&mut self, host: Host, what: &str) {
        let clock = self.clocks.entry(host).or_default();
        *clock.entry(host).or_default() += 1;
        let parts: Vec<String> = clock.iter().map(|(host, count)| format!("\"{host}\":{count}")).collect();
        let what = what.replace('\n', " ");
        let what = escape(&what);
        writeln!(self.log, "{host} {{{}}}\n{what}", parts.join(","))
            .expect("writing to a string cannot fail");
    }

    /// Records that a host sends something.
    pub fn sent(&mut self, host: Host, what: &str) -> Stamp {
        self.happened(host, what);
        self.sent.push(self.clocks[&host].clone());
        Stamp(u32::try_from(self.sent.len() - 1).ok())
    }

    /// Records that it arrives.
    pub fn received(&mut self, host: Host, stamp: Stamp, what: &str) {
        let Some(sent) = stamp.0.and_then(|at| self.sent.get(at as usize)) else { return };
        let clock = self.clocks.entry(host).or_default();
        for (host, count) in sent {
            let known = clock.entry(*host).or_default();
            *known = (*known).max(*count);
        }
        self.happened(host, what);
    }

    /// The whole file.
    pub fn into_log(self) -> String {
        format!("{EXPRESSION}\n\n{}", self.log)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_receive_event_merges_the_senders_clock() {
        let mut log = ShiViz::default();
        log.happened(Host::Node(1), "starts");
        let stamp = log.sent(Host::Node(0), "to 2");
        log.received(Host::Node(1), Stamp::default(), "no send event");
        log.received(Host::Node(1), stamp, "from 1");
        let text = log.into_log();
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines[..2], [EXPRESSION, ""]);
        assert_eq!(
            lines[2..],
            ["n2 {\"n2\":1}", "starts", "n1 {\"n1\":1}", "to 2", "n2 {\"n1\":1,\"n2\":2}", "from 1"]
        );
    }
}
