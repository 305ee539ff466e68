//! Keeps a counter, a watch and a lock working while nodes fail. Start a cluster with `cargo dev`,
//! run `cargo run -p quartet-client --example failover [HOST:PORT]…`, and stop or isolate a node.

#![allow(clippy::print_stdout, clippy::print_stderr)] // the example prints its results

use quartet_client::blocking::Client;
use quartet_client::{Error, Level, LockOptions, Options, WatchEvent, WatchOptions};
use std::time::Duration;

const PAUSE: Duration = Duration::from_millis(200);

/// Repeats a step, and prints its name whenever it succeeds.
fn repeat(name: &str, mut step: impl FnMut(u64) -> Result<bool, Error>) {
    for number in 0..u64::MAX {
        match step(number) {
            Ok(true) => println!("ok {name}"),
            Ok(false) => {}
            Err(error) => eprintln!("{name}: {error}"),
        }
    }
}

fn main() -> Result<(), Error> {
    let mut addresses: Vec<String> = std::env::args().skip(1).collect();
    if addresses.is_empty() {
        addresses.push("127.0.0.1:7001".to_owned());
    }
    let client = Client::connect(&addresses, Options::default())?
        .on_session_reset(|cause| eprintln!("the session was reset: {cause:?}"));
    let mut watch = client.watch(WatchOptions::prefix("failover:"))?;
    let client = &client;
    let options = &LockOptions::new(Duration::from_secs(3));
    std::thread::scope(|scope| {
        for level in [Level::Linearizable, Level::Causal] {
            scope.spawn(move || {
                repeat(level.name(), |number| {
                    std::thread::sleep(PAUSE);
                    client.at(level).incr(format!("failover:{}", number % 8), 1).map(|_| true)
                });
            });
        }
        scope.spawn(|| {
            repeat("lock", |number| {
                std::thread::sleep(PAUSE);
                client.lock(format!("lock:{number}"), options)?.map_or(Ok(false), |lock| lock.release())
            });
        });
        repeat("watch", |_| Ok(matches!(watch.next_event()?, WatchEvent::Change(_))));
    });
    Ok(())
}
