//! Scripts by their names: EVALSHA and SCRIPT.
//!
//! A node knows the scripts that its clients have sent. Those of SCRIPT LOAD are also stored, as
//! strings of a database that no client can select. So every node finds them, after a restart too.

use super::connection::{Awaited, Connection, Head};
use super::connection_commands::Said;
use super::execution::Asked;
use super::pipeline::Instead;
use super::{Note, RespFront, functions};
use bytes::Bytes;
use node::core::Core;
use proto::command::Command;
use proto::commands::{Row, help};
use proto::database::Database;
use proto::limits::MAX_KNOWN_SCRIPT_BYTES;
use proto::ops::{Condition, Read, SetExpiry, StringRead, StringWrite, Write};
use proto::outcome::Outcome;
use proto::reply::Reply;
use proto::time::Now;
use std::collections::{HashMap, HashSet, VecDeque};

/// Deletes the stored scripts, and leaves the libraries of functions.
const FORGET: &str = r"
for _, name in ipairs(redis.call('keys', '*')) do
  if #name == 40 then
    redis.call('del', name)
  end
end
return redis.status_reply('OK')
";
const UNKNOWN: &str = "NOSCRIPT No matching script. Please use EVAL.";

/// The scripts that this node knows. Beyond their limit the oldest are forgotten.
#[derive(Debug, Default)]
pub(crate) struct KnownScripts {
    by_name: HashMap<Bytes, Bytes>,
    sources: HashSet<Bytes>,
    order: VecDeque<Bytes>,
    bytes: usize,
}

impl KnownScripts {
    /// Keeps a script, by the name that `SCRIPT LOAD` answers.
    pub(super) fn keep_as(&mut self, name: Bytes, source: Bytes) {
        // Two clients may have asked the store for the same one.
        if self.by_name.contains_key(&name) {
            return;
        }
        self.bytes += source.len();
        self.sources.insert(source.clone());
        self.order.push_back(name.clone());
        self.by_name.insert(name, source);
        while self.bytes > MAX_KNOWN_SCRIPT_BYTES
            && let Some(oldest) = self.order.pop_front()
        {
            if let Some(source) = self.by_name.remove(&oldest) {
                self.bytes -= source.len();
                self.sources.remove(&source);
            }
        }
    }

    fn find(&self, name: &[u8]) -> Option<&Bytes> {
        self.by_name.get(name)
    }

    /// The text of a script has arrived, if there is one.
    pub(super) fn found(&mut self, name: Bytes, outcome: &Outcome) -> bool {
        let Outcome::Done { reply: Reply::Bulk(source), .. } = outcome else { return false };
        self.keep_as(name, Bytes::copy_from_slice(source));
        true
    }
}

fn stored(name: &[u8]) -> Bytes {
    Database::SCRIPTS.stored(&Bytes::from(name.to_ascii_lowercase()))
}

fn on_scripts(write: Write) -> Command {
    Command::Write { slot: Database::SCRIPTS.slot().expect("it lives in one slot"), write }
}

impl RespFront {
    /// Keeps a script for the clients of all cores.
    pub(super) fn keep_script(&mut self, source: &Bytes) {
        if !self.shared.scripts.sources.contains(source) {
            // A copy: the text is a part of the buffer of its connection.
            let (name, source) = (Bytes::from(scripts::name_of(source)), Bytes::copy_from_slice(source));
            self.note_to_all(|| Note::Script(name.clone(), source.clone()));
            self.shared.scripts.keep_as(name, source);
        }
    }

    /// EVALSHA: the same as EVAL with the text, once that is known here.
    pub(super) fn evalsha(
        &mut self,
        connection: &mut Connection,
        mut head: Head,
        asked: Asked,
        core: &mut Core,
        now: Now,
    ) -> Said {
        let name = Bytes::from(head.argv[1].to_ascii_lowercase());
        if let Some(source) = self.shared.scripts.find(&name) {
            let is_read_only = head.argv[0].len() > "EVALSHA".len();
            head.argv[0] = Bytes::from_static(if is_read_only { b"EVAL_RO" } else { b"EVAL" });
            head.argv[1] = source.clone();
            let row = proto::commands::lookup(&head.argv[0]).expect("it is in the table");
            if connection.session.transaction.keeps(row) {
                return Said::Reply(connection.queue(row, &head.argv));
            }
            let said = self.data_command(connection, &head.argv, asked, core, now);
            connection.keep_words(head.argv, &said);
            return said;
        }
        if connection.missing_script.take_if(|missing| *missing == name).is_some() || name.len() != 40 {
            return Said::Reply(match connection.session.transaction.is_open() {
                true => connection.queue_known(Reply::error(UNKNOWN)),
                false => Reply::error(UNKNOWN),
            });
        }
        // It may be stored. The command begins again when that is known.
        let slot = Database::SCRIPTS.slot().expect("it lives in one slot");
        let read = Read::String(StringRead::Get { key: stored(&name) });
        let looked = Asked { is_silent: true, bytes: 0, ..asked };
        match self.ask_own(connection, Command::Read { slot, read }, looked, core, now) {
            Ok(request) => {
                connection.head = Some(head);
                connection.awaited = Some((request, Awaited::Script { name }));
                Said::Nothing
            }
            Err(refusal) => Said::Reply(refusal),
        }
    }

    /// SCRIPT.
    pub(super) fn script_command(
        &mut self,
        connection: &mut Connection,
        row: &Row,
        argv: &[Bytes],
        asked: Asked,
        core: &mut Core,
        now: Now,
    ) -> Said {
        let (command, instead) = match row.name {
            "script|load" => {
                let name = scripts::name_of(&argv[2]);
                self.keep_script(&argv[2]);
                let set = StringWrite::Set {
                    key: stored(name.as_bytes()),
                    value: argv[2].clone(),
                    expiry: SetExpiry::Never,
                    condition: Condition::Always,
                    get: false,
                    integer_reply: false,
                };
                (on_scripts(Write::String(set)), Instead::This(Reply::bulk(name)))
            }
            "script|flush" => {
                self.shared.scripts = KnownScripts::default();
                self.note_to_all(|| Note::ForgetScripts);
                (functions::on_scripts(FORGET, Vec::new()), Instead::Nothing)
            }
            "script|exists" => {
                let names = &argv[2..];
                let known =
                    names.iter().map(|name| self.shared.scripts.find(&name.to_ascii_lowercase()).is_some());
                let known: Vec<bool> = known.collect();
                let slot = Database::SCRIPTS.slot().expect("it lives in one slot");
                let keys = names.iter().map(|name| stored(name)).collect();
                let read = Read::String(StringRead::MGet { keys });
                (Command::Read { slot, read }, Instead::Presence(known))
            }
            "script|kill" => return Said::Reply(Reply::error("NOTBUSY No scripts in execution right now.")),
            _ => return Said::Reply(help("script")),
        };
        self.ask_planned(connection, Ok((command, instead)), asked, core, now)
    }
}
