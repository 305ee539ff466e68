//! The probe: a client that makes one request at a time, a few hundred a second.
//!
//! It has a thread of its own. So the flood beside it may slow the generator down, and that does
//! not count as the servers' latency. Not here: the comparison (`overload`).

use crate::arguments::Arguments;
use crate::throughput::Count;
use mio::{Events, Poll, Token};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use workload::connection::Connection;
use workload::keys::{Spread, value};
use workload::session::Outcome;

/// The pause between an answer and the next request.
const PAUSE: Duration = Duration::from_millis(2);
/// A request that takes this long fails the measurement.
const PATIENCE: Duration = Duration::from_secs(30);

/// Sends requests to the first address until `stop` is set.
///
/// # Errors
/// The connection broke, a value was wrong, or no answer came for 30 s.
pub(crate) fn run(arguments: &Arguments, stop: &AtomicBool) -> Result<Count, String> {
    let mut poll = Poll::new().map_err(|error| error.to_string())?;
    let mut events = Events::with_capacity(8);
    let address = arguments.addrs[0];
    let mut connection = Connection::open(&poll, Token(0), address, arguments.session(address))
        .map_err(|error| error.to_string())?;
    let (mut count, mut landed, mut spread) = (Count::new(), Vec::new(), Spread::new());
    while !stop.load(Ordering::Relaxed) {
        let number = spread.below(arguments.keys);
        if arguments.reads {
            connection.get(&arguments.key(number), number);
        } else {
            connection.set(&arguments.key(number), &value(number, arguments.vsize), number);
        }
        while connection.in_flight() > 0 {
            connection.flush()?;
            poll.poll(&mut events, Some(PATIENCE)).map_err(|error| error.to_string())?;
            if events.is_empty() {
                return Err("the probe had no answer for 30 s".to_owned());
            }
            connection.receive(&mut landed)?;
        }
        for answer in landed.drain(..) {
            if let Outcome::Value(found) = &answer.outcome
                && *found != value(number, arguments.vsize)
            {
                return Err(format!("the value of key {number} is not what was written"));
            }
            count.add(answer.outcome, answer.took);
        }
        std::thread::sleep(PAUSE);
    }
    Ok(count)
}
