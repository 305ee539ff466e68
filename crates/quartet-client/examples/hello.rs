//! The blocking client in one page. Start a cluster first: `cargo run --release -- dev`, then
//! `cargo run -p quartet-client --example hello [HOST:PORT]`.

#![allow(clippy::print_stdout)] // an example talks to its reader

use quartet_client::blocking::Client;
use quartet_client::{Error, Ladder, Level, Options, Session, SetOptions, Ttl};
use std::time::Duration;

fn main() -> Result<(), Error> {
    hello(&std::env::args().nth(1).unwrap_or_else(|| "127.0.0.1:7001".to_owned()))
}

/// Uses each part of the client once.
pub(crate) fn hello(address: &str) -> Result<(), Error> {
    // Keep a password out of the command line, where others can see it.
    let password = std::env::var("QUARTET_REQUIREPASS").ok();
    let client = Client::connect(&[address], Options { password, ..Options::default() })?;
    println!("nodes: {}", client.addresses().join(", "));

    client.set("greeting", "hello", &SetOptions::new().ttl(Duration::from_secs(60)))?;
    let value = client.get("greeting")?.expect("it was just written");
    println!("greeting = {}", String::from_utf8_lossy(&value));
    if let Ttl::Left(left) = client.ttl("greeting")? {
        println!("… for another {} s", left.as_secs());
    }

    // Compare and set: of several clients that read "hello", only one can replace it.
    assert!(client.cas("greeting", Some(b"hello"), "bonjour")?);
    assert!(!client.cas("greeting", Some(b"hello"), "hola")?);

    // The client may send a write several times, and the cluster still applies it once.
    client.del("visits")?;
    println!("visits = {}", client.incr("visits", 1)?);

    client.mset(&[("{user1}name", "Ada"), ("{user1}born", "1815")])?;
    let values = client.mget(&["{user1}name", "{user1}born", "{user1}died"])?;
    assert_eq!(values[0].as_deref(), Some(&b"Ada"[..]));
    assert_eq!(values[2], None);

    // An answer has the version of the value, too.
    let answer = client.ask(&["GET", "visits"])?;
    println!("visits has version {}", answer.achieved.expect("GET has a key").version);
    one_session_in_two_clients(address, &client)
}

/// One client writes, and another one reads the same at any replica. The token carries how new that
/// replica must be.
fn one_session_in_two_clients(address: &str, client: &Client) -> Result<(), Error> {
    let session = Session::new();
    client.in_session(&session).set("order:7", "paid", &SetOptions::new())?;
    let token = session.token().expect("it has written something");

    // This part may run in another process, behind a queue that carries the token along.
    let session: Session = token.parse()?;
    let password = std::env::var("QUARTET_REQUIREPASS").ok();
    let other = Client::connect(&[address], Options { password, ..Options::default() })?;
    let other = other.at(Level::Sequential).in_session(&session);
    let answer = other.ask(&["GET", "order:7"])?;
    let achieved = answer.achieved.clone().expect("GET has a key");
    assert_eq!(answer.value()?.as_deref(), Some(&b"paid"[..]));
    println!("order:7 was read at {} from node {}", achieved.level, achieved.served_by);

    // The newest value if it can be had within 100 ms, else a replica's. The answer names the
    // level.
    let ladder: Ladder = "linearizable;100ms, sequential".parse().expect("two levels");
    let answer = client.at(ladder).ask(&["GET", "order:7"])?;
    println!("and then at {}", answer.achieved.expect("GET has a key").level);
    Ok(())
}
