//! `status`: shows the cluster as one node sees it, as a table or as the node's JSON.
//!
//! Term, commit index, applied index and lag are those of the responding node's replicas, and each
//! side of a partition has its own view. So the command queries only the nodes in `--at`, also with
//! `--watch`.

mod table;

pub(crate) use table::faults;

use crate::arguments;
use console::connect::reply::json_of;
use console::connect::{self, Retry};
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use quartet_client::Reply;
use std::time::Duration;

const WATCH_INTERVAL: Duration = Duration::from_secs(1);
/// Clears the terminal and goes to its first line.
const CLEAR: &str = "\u{1b}[2J\u{1b}[H";

pub(crate) fn run(arguments: &arguments::Status) -> Result<Exit, Failure> {
    let colours = output::has_colours();
    let fetch = || -> Result<String, Failure> {
        let reply = connect::send(&arguments.access, &[b"QUARTET", b"STATUS"], Retry::UntilDeadline)?;
        if let Reply::Error(text) = &reply {
            return Err(Failure::bad_input(text.as_str()));
        }
        if arguments.json {
            Ok(json_of(&reply).map_err(Failure::bad_input)?.to_owned())
        } else {
            let view = connect::parse_status(&reply).map_err(Failure::bad_input)?;
            Ok(table::shown(&table::render(&view, arguments.shards), colours))
        }
    };
    let clear = if arguments.watch { CLEAR } else { "" };
    let print = |shown: String| {
        if arguments.json {
            output::print_json(shown)
        } else {
            // The table has escaped its text, and added colours.
            output::print_bytes(format!("{clear}{shown}\n").as_bytes())
        }
    };
    if !arguments.watch {
        return print(fetch()?).map(|()| Exit::Done);
    }
    loop {
        match fetch() {
            Ok(shown) => print(shown)?,
            // Keep polling, so that the user sees when the node recovers.
            Err(failure) => output::eprint(format_args!("{}", failure.message.unwrap_or_default())),
        }
        std::thread::sleep(WATCH_INTERVAL);
    }
}
