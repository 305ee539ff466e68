//! A tour of the blocking client. Start a cluster with `cargo dev`, then run `cargo run -p
//! quartet-client --example hello [HOST:PORT]`.

#![allow(clippy::print_stdout)] // the example prints its results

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

    // Compare-and-set: if several clients read "hello", only one can replace it.
    assert!(client.cas("greeting", Some(b"hello"), "bonjour")?);
    assert!(!client.cas("greeting", Some(b"hello"), "hola")?);

    // The cluster applies a write once, even if the client retries it.
    client.del("visits")?;
    println!("visits = {}", client.incr("visits", 1)?);

    client.mset(&[("{user1}name", "Ada"), ("{user1}born", "1815")])?;
    let values = client.mget(&["{user1}name", "{user1}born", "{user1}died"])?;
    assert_eq!(values[0].as_deref(), Some(&b"Ada"[..]));
    assert_eq!(values[2], None);

    // `ask` also returns the version of the value.
    let answer = client.ask(&["GET", "visits"])?;
    println!("visits has version {}", answer.achieved.expect("GET has a key").version);
    one_session_in_two_clients(address, &client)
}

/// Writes with one client and reads with another, from any replica. The session token ensures that
/// the replica has applied the write.
fn one_session_in_two_clients(address: &str, client: &Client) -> Result<(), Error> {
    let session = Session::new();
    client.in_session(&session).set("order:7", "paid", &SetOptions::new())?;
    let token = session.token().expect("the session has a write");

    // This part could run in another process that receives the token.
    let session: Session = token.parse()?;
    let password = std::env::var("QUARTET_REQUIREPASS").ok();
    let other = Client::connect(&[address], Options { password, ..Options::default() })?;
    let other = other.at(Level::Sequential).in_session(&session);
    let answer = other.ask(&["GET", "order:7"])?;
    let achieved = answer.achieved.clone().expect("GET has a key");
    assert_eq!(answer.value()?.as_deref(), Some(&b"paid"[..]));
    println!("order:7 was read at {} from node {}", achieved.level, achieved.served_by);

    // Try a linearizable read for 100 ms, then fall back to a sequential one. The result includes
    // the achieved level.
    let ladder: Ladder = "linearizable;100ms, sequential".parse().expect("two levels");
    let answer = client.at(ladder).ask(&["GET", "order:7"])?;
    println!("and then at {}", answer.achieved.expect("GET has a key").level);
    Ok(())
}
