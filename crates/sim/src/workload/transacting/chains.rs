//! One client pipelines causal writes of new keys in different shards, and two others pipeline
//! causal reads of them in the reverse order.
//!
//! A reader that finds a key must also find those before it. A write that is lost with its node's
//! disk is the exception, so only the keys that exist in the end count.

use super::State;
use super::checks::{Stop, require_no_errors};
use super::client::Transactor;
use crate::clients::call::Call;
use proto::request::level::Level;
use proto::values::reply::Reply;
use std::collections::BTreeSet;

const INVARIANT: &str = "causal commands of a connection keep their order";
const MAX_READ_KEYS: usize = 9;
const TAGS: [&str; 4] = ["{a}", "{b}", "{c}", "{d}"];

/// What the clients have written and missed.
#[derive(Default)]
pub(super) struct Chains {
    /// The keys of the latest chains, in the order of their writes.
    newest: Vec<String>,
    /// The connection that has written them.
    connection: u64,
    acknowledged: BTreeSet<String>,
    /// The keys that a reader has not found, although it had found a later one.
    missed: BTreeSet<String>,
}

pub(super) async fn act(client: &mut Transactor) -> Result<(), Stop> {
    if client.number == 0 {
        return write(client).await;
    }
    if client.number == 1 {
        // A shard whose log stands still would hold back the time of all causal reads.
        let tag = *client.random().pick(&TAGS);
        return client.execute(Call::new(format!("SET {tag}beside-chain 1"))).await;
    }
    read(client).await
}

async fn write(client: &mut Transactor) -> Result<(), Stop> {
    let first = client.random().index(TAGS.len());
    let key = |nth: usize| format!("{}chain-{}", TAGS[(first + nth) % TAGS.len()], client.unique);
    let keys: Vec<String> = (0..3).map(key).collect();
    let connection = client.connection_number();
    client.ledger().chains.extend(connection, &keys);
    for key in &keys {
        client.send(INVARIANT, Call::new(format!("SET {key} 1")).at(Level::Causal)).await;
    }
    for key in keys {
        if let Ok(replies) = client.receive().await {
            require_no_errors(&replies)?;
            client.ledger().chains.acknowledged.insert(key);
        }
    }
    Ok(())
}

async fn read(client: &mut Transactor) -> Result<(), Stop> {
    let keys = client.ledger().chains.newest.clone();
    for key in keys.iter().rev() {
        client.send(INVARIANT, Call::new(format!("GET {key}")).at(Level::Causal)).await;
    }
    let mut has_found_later = false;
    for key in keys.into_iter().rev() {
        let Ok(replies) = client.receive().await else { continue };
        require_no_errors(&replies)?;
        if replies != [Reply::Nil] {
            has_found_later = true;
        } else if has_found_later {
            client.ledger().chains.missed.insert(key);
        }
    }
    Ok(())
}

impl Chains {
    /// The writes of one connection form one chain.
    fn extend(&mut self, connection: u64, keys: &[String]) {
        if std::mem::replace(&mut self.connection, connection) != connection {
            self.newest.clear();
        }
        self.newest.extend_from_slice(keys);
        self.newest.drain(..self.newest.len().saturating_sub(MAX_READ_KEYS));
    }

    pub(super) fn check_end(&self, state: &State<'_>) -> Result<(), String> {
        let exists = |key: &&String| state.read(&format!("STRLEN {key}")) == Reply::Int(1);
        match self.missed.intersection(&self.acknowledged).find(exists) {
            Some(key) => {
                Err(format!("{INVARIANT}: a reader has found a later key of the chain, and then not {key}"))
            }
            None => Ok(()),
        }
    }
}
