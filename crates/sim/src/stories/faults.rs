//! The story commands for process, disk and clock faults.
//!
//! Invariant: nothing here is random.

use super::{Cluster, syntax};
use crate::faults::disk;
use crate::world::disk::SimDisk;
use crate::world::machine::Crash;
use crate::world::schedule::MILLISECOND;
use crate::world::timing::EXACT_JOB_NS;
use storage::disk::Disk;
use worker::io::Input;

impl Cluster {
    /// `crash 2 power`
    pub(super) fn crash(&mut self, node: usize, how: &str) -> Result<(), String> {
        if self.world.machines[node].process.is_none() {
            return Err(format!("node {} is not running", node + 1));
        }
        let crash = match how {
            "kill" => Crash::Kill,
            "power" => Crash::Power,
            "torn" => Crash::Torn,
            _ => return Err(format!("unknown kind of crash '{how}'; use power, kill or torn")),
        };
        self.world.crash_node(node, crash);
        self.read_happenings()
    }

    /// `stop 2`: stops the node gracefully.
    pub(super) fn stop(&mut self, node: usize) {
        self.world.enqueue(node, Input::Stop);
    }

    /// `pause 2 300ms` pauses the process at once. With `before replying` it pauses when its next
    /// reply is ready but not yet sent. With `after clock-read` it pauses right after reading the
    /// clock, and then uses that stale reading for the inputs that arrived meanwhile. With
    /// `with clock` its monotonic clock stands still too.
    pub(super) fn pause(&mut self, node: usize, words: &[String]) -> Result<(), String> {
        let span_ns = syntax::span_ns(words.first().ok_or("missing duration")?)?;
        match &words[1..] {
            [] => self.world.machines[node].paused_until = self.world.now().after(span_ns),
            [before, replying] if before == "before" && replying == "replying" => {
                self.world.machines[node].pauses_before_reply_ns = Some(span_ns);
            }
            [with, clock] if with == "with" && clock == "clock" => {
                let now = self.world.now();
                self.world.machines[node].clocks.stop_mono(now, span_ns);
                self.world.machines[node].paused_until = now.after(span_ns);
            }
            [after, reading] if after == "after" && reading == "clock-read" => {
                if self.world.machines[node].process.is_none() {
                    return Err(format!("node {} is not running", node + 1));
                }
                let now = self.world.now();
                self.world.machines[node].clock_before_pause =
                    Some(self.world.machines[node].clocks.now(now));
                self.world.machines[node].paused_until = now.after(span_ns);
            }
            other => return Err(format!("unknown kind of pause '{}'", other.join(" "))),
        }
        Ok(())
    }

    /// `disk 2 slow 300ms`, `disk 2 fails`, `disk 2 usual`, `disk 2 flip log`, `disk 2 lose`. The
    /// last removes everything except the node's identity files.
    pub(super) fn disk(&mut self, node: usize, words: &[String]) -> Result<(), String> {
        let machine = &mut self.world.machines[node];
        match words.iter().map(String::as_str).collect::<Vec<_>>()[..] {
            ["slow", span] => machine.disk_slowness = syntax::span_ns(span)? / EXACT_JOB_NS,
            ["fails"] => machine.disk.fails_next_sync = true,
            ["usual"] => {
                machine.disk_slowness = 1;
                machine.disk.fails_next_sync = false;
            }
            ["flip", what] => flip(&mut machine.disk, what)?,
            ["lose"] => disk::lose(&mut machine.disk).map_err(|error| error.to_string())?,
            _ => return Err(format!("unknown disk fault '{}'", words.join(" "))),
        }
        Ok(())
    }

    /// `rebuild 2`: empties the data directory of a stopped node, as `quartet rebuild` does.
    pub(super) fn rebuild(&mut self, node: usize) -> Result<(), String> {
        let machine = &mut self.world.machines[node];
        if machine.process.is_some() {
            return Err(format!("cannot rebuild node {} while it is running", node + 1));
        }
        disk::empty(&mut machine.disk, 7_000 + node as u64, false)
    }

    /// `clock 2 back 700ms` and `clock 2 ahead 300ms` set the wall clock. `clock 2 fast 50` and
    /// `slow 50` are for the monotonic clock of the process that starts next, in parts per
    /// thousand. `clock 2 untrusted` and `trusted` tell the running process whether that clock may
    /// stop.
    pub(super) fn clock(&mut self, node: usize, words: &[String]) -> Result<(), String> {
        if let [trust] = words
            && (trust == "trusted" || trust == "untrusted")
        {
            self.world.enqueue(node, Input::ClockMayStop { may_stop: trust == "untrusted" });
            return Ok(());
        }
        let [how, much] = words else {
            return Err(
                "usage: clock NODE back|ahead|fast|slow AMOUNT, or clock NODE trusted|untrusted".to_owned()
            );
        };
        let by_ms = || syntax::span_ns(much).map(|ns| (ns / MILLISECOND) as i64);
        let per_mille = || much.parse::<i64>().map_err(|_| format!("invalid number '{much}'"));
        match how.as_str() {
            "back" => self.world.machines[node].clocks.jump_wall(-by_ms()?),
            "ahead" => self.world.machines[node].clocks.jump_wall(by_ms()?),
            "fast" => self.world.machines[node].options.drift_ppm = 1_000 * per_mille()?,
            "slow" => self.world.machines[node].options.drift_ppm = -1_000 * per_mille()?,
            _ => return Err(format!("unknown clock fault '{how}'; use back, ahead, fast or slow")),
        }
        Ok(())
    }
}

/// Durably flips a bit in the middle of the data in the first file of this kind.
fn flip(disk: &mut SimDisk, what: &str) -> Result<(), String> {
    let names = disk.list().map_err(|error| error.to_string())?;
    let name = names.iter().find(|name| name.starts_with(what));
    let name = name.ok_or_else(|| format!("there is no file '{what}…' among {}", names.join(", ")))?;
    let content = disk.read(name, 0, u64::MAX).map_err(|error| error.to_string())?;
    let used = content.iter().rposition(|byte| *byte != 0).ok_or("the file is empty")?;
    let at = (used / 2..).find(|at| content[*at] != 0).ok_or("the file is empty")?;
    disk.write(name, at as u64, &[content[at] ^ 1]).map_err(|error| error.to_string())?;
    disk.sync(name).map_err(|error| error.to_string())
}
