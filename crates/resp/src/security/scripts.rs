//! Records what a script was denied, and the flushes that it runs.
//!
//! A script can catch an error, so its client's node may never see one. The node that runs the
//! script records these events, without a client address. A script that is run again, for example
//! because it needs keys of another shard, is recorded again.

use super::Security;
use super::audit::{Event, Record};
use bytes::Bytes;
use proto::acl::{DEFAULT_USER, Denial};
use proto::commands::lookup;
use proto::request::script::{Budget, Data, Interpreter, Script};
use proto::resp::Version;
use proto::values::reply::Reply;
use std::sync::Arc;

/// An interpreter whose scripts are observed.
pub(crate) struct Audited<I> {
    pub interpreter: I,
    pub security: Arc<Security>,
}

impl<I: Interpreter> Interpreter for Audited<I> {
    fn run(&mut self, script: &Script, data: &mut dyn Data) -> Result<Reply, Reply> {
        if script.rights.is_none() && !self.security.audit.is_on() {
            return self.interpreter.run(script, data);
        }
        let user = script.rights.as_ref().map_or(DEFAULT_USER, |rights| rights.user());
        self.interpreter.run(script, &mut Observed { data, user, security: &self.security })
    }

    fn budget_units(&self) -> u64 {
        self.interpreter.budget_units()
    }
}

struct Observed<'a> {
    data: &'a mut dyn Data,
    user: &'a str,
    security: &'a Security,
}

impl Data for Observed<'_> {
    fn call(&mut self, argv: &[Bytes], version: Version) -> Reply {
        let reply = self.data.call(argv, version);
        match (&reply, lookup(&argv[0])) {
            (Reply::Error(text), Some(row)) => {
                if let Some(denial) = Denial::in_script_error(text) {
                    self.security.count_denial(self.user, None, row.name, &denial);
                }
            }
            (_, Some(row)) if Event::of(row) == Some(Event::Flush) => {
                self.security
                    .audit
                    .write(|| Record::new(Event::Flush, self.user, None, row.name).with_detail("script"));
            }
            _ => {}
        }
        reply
    }

    fn time_ms(&self) -> u64 {
        self.data.time_ms()
    }

    fn budget(&mut self) -> &mut Budget {
        self.data.budget()
    }
}
