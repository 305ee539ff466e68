//! Renders a counterexample for a terminal: one line per session, with real time from left to
//! right.
//!
//! A bar runs from `[` (invocation) to `]` (reply). `~>` means that there was no reply. `!` marks
//! the operations named in the violation.
//!
//! Colours and the terminal width are not used. If labels would make the lines too long, the bars
//! show only their letters.

use proto::values::printable::escape;
use std::fmt;

use super::columns::columns;
use super::picture::{Bar, Picture, Time};

/// In wider pictures the bars have letters alone.
const MAX_COLUMNS: usize = 130;

fn head(bar: &Bar) -> String {
    format!("{}{}", bar.letter, if bar.culprit { "!" } else { "" })
}

pub(super) fn draw(picture: &Picture, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    writeln!(f, "counterexample at {}", escape(&picture.title))?;
    for caption in &picture.captions {
        writeln!(f, "  {}", escape(caption))?;
    }
    writeln!(f)?;
    let labelled = |bar: &Bar| format!("{} {}", head(bar), bar.label);
    let width = |text: &dyn Fn(&Bar) -> String, bar: &Bar| text(bar).chars().count() + 2;
    let (mut places, mut end) = columns(&picture.spans(|bar| width(&labelled, bar)), 2);
    let mut words: &dyn Fn(&Bar) -> String = &labelled;
    if end > MAX_COLUMNS {
        words = &head;
        (places, end) = columns(&picture.spans(|bar| width(&head, bar)), 2);
    }
    let margin = picture.lanes.iter().map(|lane| lane.name.chars().count()).max().unwrap_or(0).max(4);
    for (number, lane) in picture.lanes.iter().enumerate() {
        for row in 0..lane.rows {
            let mut line = vec![' '; end + 1];
            for bar in picture.bars.iter().filter(|bar| bar.lane == number && bar.row == row) {
                let from = places[&bar.from_ns];
                let to = bar.to_ns.map_or(end, |ns| places[&ns].max(from + 1));
                let fill = if bar.to_ns.is_some() { '-' } else { '~' };
                line[from..=to].fill(fill);
                line[from] = '[';
                line[to] = if bar.to_ns.is_some() { ']' } else { '>' };
                for (place, letter) in words(bar).chars().enumerate().take(to - from - 1) {
                    line[from + 1 + place] = letter;
                }
            }
            let name = if row == 0 { &*lane.name } else { "" };
            let line: String = line.into_iter().collect();
            writeln!(f, "  {name:<margin$}  {}", line.trim_end())?;
        }
    }
    let mut axis = String::new();
    for (ns, place) in &places {
        let tick = format!("{}", Time(ns - picture.start_ns));
        let used = axis.chars().count();
        if used == 0 || used < *place {
            axis.extend(std::iter::repeat_n(' ', place.saturating_sub(used)));
            axis.push_str(&tick);
        }
    }
    writeln!(f, "  {:<margin$}  {axis}", "time")?;
    writeln!(f)?;
    for bar in &picture.bars {
        writeln!(f, "  {}: {} ({})", head(bar), bar.label, bar.detail)?;
    }
    for note in &picture.notes {
        writeln!(f, "  - {}.", escape(note))?;
    }
    writeln!(
        f,
        "  Real time runs left to right, not to scale, starting at {} ns in the history; ! marks the violation.",
        picture.start_ns
    )
}
