//! SLOWLOG and MEMORY STATS in scripts. The core cannot serve them, so this replaces its error. As
//! in Redis Cluster, a script sees the node that runs it.

use super::slow_log::SlowLog;
use crate::Host;
use crate::commands::memory;
use bytes::Bytes;
use proto::commands::{Family, ServerCommand, resolve};
use proto::request::script::{Budget, Data, Interpreter, NODE_COMMAND, Script};
use proto::resp::Version;
use proto::values::reply::Reply;
use std::sync::Arc;

/// An interpreter whose scripts can inspect their node.
pub(crate) struct WithDiagnostics<I>(pub I, pub SlowLog, pub Arc<dyn Host>);

impl<I: Interpreter> Interpreter for WithDiagnostics<I> {
    fn run(&mut self, script: &Script, data: &mut dyn Data) -> Result<Reply, Reply> {
        self.0.run(script, &mut Calls { data, log: &self.1, host: &*self.2 })
    }

    fn budget_units(&self) -> u64 {
        self.0.budget_units()
    }
}

struct Calls<'a> {
    data: &'a mut dyn Data,
    log: &'a SlowLog,
    host: &'a dyn Host,
}

impl Data for Calls<'_> {
    fn call(&mut self, argv: &[Bytes], version: Version) -> Reply {
        // The core checks the user's permissions before it returns this error.
        let reply = self.data.call(argv, version);
        if !matches!(&reply, Reply::Abort(text) if text.ends_with(NODE_COMMAND)) {
            return reply;
        }
        let reply = match resolve(argv).map(|row| row.family) {
            Ok(Family::Server(ServerCommand::SlowlogGet)) => self.log.get(argv.get(2)),
            Ok(Family::Server(ServerCommand::SlowlogLen)) => self.log.len(),
            Ok(Family::Server(ServerCommand::SlowlogReset)) => self.log.reset(),
            Ok(Family::Server(ServerCommand::MemoryStats)) => memory::sampled_stats(self.host),
            _ => reply,
        };
        self.data.budget().spend(reply.weight_bytes() as u64);
        reply
    }

    fn time_ms(&self) -> u64 {
        self.data.time_ms()
    }

    fn budget(&mut self) -> &mut Budget {
        self.data.budget()
    }
}
