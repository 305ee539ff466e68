//! `where KEY`: the slot, shard, leader and replicas of a key.

use crate::arguments::Where;
use console::connect::reply::json_of;
use console::connect::{self, Retry};
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use quartet_client::Reply;
use serde::Deserialize;
use std::os::unix::ffi::OsStrExt;

/// The reply to `QUARTET WHERE key`.
#[derive(Debug, Deserialize)]
struct KeyLocation {
    slot: u16,
    shard: u32,
    leader: Option<u64>,
    replicas: Vec<u64>,
}

pub(crate) fn run(arguments: &Where) -> Result<Exit, Failure> {
    let words: [&[u8]; 3] = [b"QUARTET", b"WHERE", arguments.key.as_bytes()];
    let reply = connect::send(&arguments.access, &words, Retry::UntilDeadline)?;
    if let Reply::Error(text) = &reply {
        return Err(Failure::bad_input(text.as_str()));
    }
    let text = json_of(&reply).map_err(Failure::bad_input)?;
    if arguments.json {
        return output::print_json(text).map(|()| Exit::Done);
    }
    let location: KeyLocation = serde_json::from_str(text)
        .map_err(|error| Failure::bad_input(format!("cannot parse the node's reply: {error}")))?;
    output::print(format_args!("slot      {}", location.slot))?;
    output::print(format_args!("shard     {}", location.shard))?;
    match location.leader {
        Some(leader) => output::print(format_args!("leader    node {leader}"))?,
        None => output::print(format_args!("leader    unknown"))?,
    }
    let replicas: Vec<String> = location.replicas.iter().map(u64::to_string).collect();
    output::print(format_args!("replicas  nodes {}", replicas.join(", ")))?;
    Ok(Exit::Done)
}
