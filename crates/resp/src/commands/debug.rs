//! DEBUG RELOAD and DEBUG SLEEP, for tests. Both stall all workers of the node, so they need
//! `--allow-faults`.

use crate::limits::MAX_DEBUG_SLEEP_MS;
use crate::{Host, Sibling};
use bytes::Bytes;
use node::Core;
use proto::values::reply::Reply;
use std::time::Duration;

const NOT_ALLOWED: &str = "ERR DEBUG is not allowed on this node; for testing, start it with --allow-faults (as `quartet dev` does)";

/// Runs DEBUG. `others` are the paused workers.
pub(crate) fn run(
    argv: &[Bytes],
    is_allowed: bool,
    host: &dyn Host,
    core: &mut Core,
    others: &mut [Sibling<'_>],
) -> Reply {
    match (&argv[1].to_ascii_lowercase()[..], &argv[2..]) {
        (b"reload" | b"sleep", _) if !is_allowed => Reply::error(NOT_ALLOWED),
        (b"reload", []) => reload(core, others),
        (b"reload", _) => Reply::error("ERR DEBUG RELOAD takes no options, because there is no RDB file"),
        (b"sleep", [seconds]) => sleep(seconds, host),
        (b"sleep", _) => Reply::error("ERR wrong number of arguments for 'debug|sleep' command"),
        _ => {
            Reply::error("ERR not supported yet: DEBUG; only RELOAD and SLEEP exist, so use `quartet doctor`")
        }
    }
}

fn reload(core: &mut Core, others: &mut [Sibling<'_>]) -> Reply {
    let mut cores = others.iter_mut().map(|other| &mut *other.core).chain([core]);
    cores
        .try_for_each(Core::reload_shards)
        .map_or_else(|why| Reply::error(format!("ERR {why}")), |()| Reply::OK)
}

fn sleep(seconds: &[u8], host: &dyn Host) -> Reply {
    let longest = Duration::from_millis(MAX_DEBUG_SLEEP_MS);
    let seconds = str::from_utf8(seconds).ok().and_then(|text| text.parse().ok());
    match seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok()) {
        Some(span) if span <= longest => {
            host.sleep(span);
            Reply::OK
        }
        _ => {
            Reply::error(format!("ERR DEBUG SLEEP takes a number of seconds from 0 to {}", longest.as_secs()))
        }
    }
}
