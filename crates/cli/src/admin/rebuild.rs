//! `rebuild`: resets the damaged data directory of a stopped node, and prints the next steps.

use crate::arguments::Rebuild;
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use console::terminal::progress::counted;

pub(crate) fn run(arguments: &Rebuild) -> Result<Exit, Failure> {
    let done =
        server::rebuild::empty(&arguments.data).map_err(|error| Failure::bad_input(error.to_string()))?;
    output::eprint(format_args!(
        "node {}: moved {} to {}; delete that directory once the node is rebuilt",
        done.node,
        counted(done.files as u64, "file"),
        done.aside.display()
    ));
    output::eprint(format_args!(
        "start the node as usual; it does not participate until its replicas are rebuilt from snapshots, which requires a majority of each shard's other replicas (`quartet status` shows the progress)"
    ));
    Ok(Exit::Done)
}
