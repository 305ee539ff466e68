//! The story commands for links: their round trips and rates, cuts, and the list of held messages.

use super::{Cluster, syntax};
use std::collections::BTreeSet;

impl Cluster {
    /// `link 3 rtt=230ms rate=20Mbit` sets both directions of a node's links, `link 1 2 …` those of
    /// one link, and `link all …` those of every link.
    pub(super) fn link(&mut self, words: &[String]) -> Result<(), String> {
        let (ends, settings) = words.split_at(words.iter().take_while(|word| !word.contains('=')).count());
        if !(1..=2).contains(&ends.len()) || settings.is_empty() {
            return Err("usage: link A [B] rtt=SPAN rate=RATE".to_owned());
        }
        let nodes = self.world.nodes();
        let ends = ends.iter().filter(|end| *end != "all").map(|end| syntax::node(end, nodes));
        let ends: Vec<usize> = ends.collect::<Result<_, _>>()?;
        let directions = (0..nodes).flat_map(|from| (0..nodes).map(move |to| (from, to)));
        for (from, to) in directions.filter(|(from, to)| ends.iter().all(|end| end == from || end == to)) {
            for word in settings {
                match syntax::setting(word) {
                    ("rtt", span) => self.world.network.set_latency(from, to, syntax::span_ns(span)? / 2),
                    ("rate", rate) => self.world.wires.get(from, to).set_rate(syntax::rate(rate)?),
                    (other, _) => return Err(format!("unknown setting '{other}'; use rtt or rate")),
                }
            }
        }
        Ok(())
    }

    /// `cut 1 2`: both directions; `cut 1 to 2`: one.
    pub(super) fn cut(&mut self, words: &[String]) -> Result<(), String> {
        let nodes = self.world.nodes();
        match words {
            [from, to, other] if to == "to" => {
                self.world.network.cut_direction(syntax::node(from, nodes)?, syntax::node(other, nodes)?);
            }
            [a, b] => {
                let a = syntax::node(a, nodes)?;
                let b = syntax::node(b, nodes)?;
                self.world.network.cut_direction(a, b);
                self.world.network.cut_direction(b, a);
            }
            _ => return Err("usage: cut A B, or cut A to B".to_owned()),
        }
        self.world.update_links();
        Ok(())
    }

    /// `split 1 2 from 3 4 5`
    pub(super) fn split(&mut self, words: &[String]) -> Result<(), String> {
        let nodes = self.world.nodes();
        let at = words.iter().position(|word| word == "from").ok_or("usage: split A B from C D")?;
        for a in &words[..at] {
            for b in &words[at + 1..] {
                let a = syntax::node(a, nodes)?;
                let b = syntax::node(b, nodes)?;
                self.world.network.cut_direction(a, b);
                self.world.network.cut_direction(b, a);
            }
        }
        self.world.update_links();
        Ok(())
    }

    /// The held messages, by kind and direction. Their number would change with every timer.
    pub(super) fn holds(&self) -> String {
        let kinds: BTreeSet<(usize, usize, &str)> = self.world.rules.held().collect();
        let line = |(from, to, kind): (usize, usize, &str)| format!("{} to {}: {kind}\n", from + 1, to + 1);
        if kinds.is_empty() { "nothing is held\n".to_owned() } else { kinds.into_iter().map(line).collect() }
    }
}
