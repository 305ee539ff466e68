//! Scenarios for a shard's state machine: Redis commands at scripted commit timestamps, with their
//! replies and versions recorded.
//!
//! A script is a `goldenscript` file. `at 5000` sets the clock to this many milliseconds. Each
//! command then passes through the real parser, and is applied or read one tick later. `empty`
//! applies an empty entry. `due` shows whether a read of the key would need one.
//! `forms original` gives operations the form that the first releases logged, until
//! `forms revised`. `rules original` continues under the rules of the first releases.
//! `UPDATE_GOLDENFILES=1 cargo test -p scenarios` rewrites the expected output; review the diff.

use bytes::Bytes;
use coordinator::plan::{Gather, gather};
use datatypes::apply;
use goldenscript::{Command, Context};
use proto::commands;
use proto::hlc::Timestamp;
use proto::ids::Slot;
use proto::legacy;
use proto::limits::SLOT_COUNT;
use proto::ops::{KeyRead, Read, Step, Write};
use proto::peer::versions::{Rules, Versions};
use proto::request::command::Command as DataCommand;
use proto::request::outcome::{Certificate, Outcome};
use proto::values::reply::Reply;
use shard::query::{needs_empty_entry, read};
use std::error::Error;
use storage::state::ShardState;

struct StateMachine {
    state: ShardState,
    now: Timestamp,
    /// The protocol version whose forms the operations get.
    protocol: u8,
}

impl StateMachine {
    fn new() -> StateMachine {
        StateMachine {
            state: ShardState::new(Slot(0), SLOT_COUNT),
            now: Timestamp::ZERO,
            protocol: Versions::OURS.newest,
        }
    }

    fn write(&mut self, write: &Write) -> String {
        self.now = self.now.next();
        let applied =
            apply(&mut self.state, self.now, &legacy::forms::write_of(self.protocol, write.clone()));
        format!("{} @{:?}", show(&applied.reply), applied.version)
    }

    fn read(&self, what: &Read) -> String {
        let what = &legacy::forms::read_of(self.protocol, what.clone());
        let answered = read(&self.state, self.now.wall_ms(), what);
        let due = if needs_empty_entry(&self.state, self.now.wall_ms(), what) {
            " (needs an empty entry)"
        } else {
            ""
        };
        format!("{} @{:?}{due}", show(&answered.reply), answered.version)
    }

    /// Carries out a command. Those over several shards become plain ones, because one shard has
    /// every slot.
    fn run(&mut self, command: DataCommand) -> String {
        let key = |read| Read::Key(read);
        match command {
            DataCommand::Read { read, .. } => self.read(&read),
            DataCommand::Write { write, .. } => self.write(&write),
            DataCommand::Across(across) => match across.step {
                Step::Read(read) => self.read(&read),
                Step::Write(write) => self.write(&write),
                Step::Publish(_) | Step::RequestId(_) => "no operation of a shard's state".to_owned(),
            },
            DataCommand::MGet { keys } => self.read(&Read::String(proto::ops::StringRead::MGet { keys })),
            DataCommand::MSet { pairs } => {
                self.write(&Write::String(proto::ops::StringWrite::MSet { pairs }))
            }
            DataCommand::Del { keys } => self.write(&Write::Key(proto::ops::KeyWrite::Del { keys })),
            DataCommand::Exists { keys } => self.read(&key(KeyRead::Exists { keys })),
            DataCommand::DbSize => self.read(&key(KeyRead::Count)),
            DataCommand::Keys { pattern } => self.read(&key(KeyRead::Keys { pattern })),
            DataCommand::Scan { cursor, count, pattern, type_filter } => {
                let step = key(KeyRead::Scan { cursor, count, pattern, type_filter });
                let certificate = Certificate::default();
                let reply = read(&self.state, self.now.wall_ms(), &step).reply;
                match gather(Gather::Scan { count }, false, vec![Outcome::Done { reply, certificate }]) {
                    Outcome::Done { reply, .. } => format!("{} @0.0", show(&reply)),
                    Outcome::Failed(failure) => failure.message,
                }
            }
            DataCommand::RandomKey => self.read(&key(KeyRead::RandomKey { seed: 7 })),
            DataCommand::SessionToken
            | DataCommand::SessionResume { .. }
            | DataCommand::Wait { .. }
            | DataCommand::Changes(_)
            | DataCommand::Watch { .. }
            | DataCommand::Items { .. }
            | DataCommand::Transaction { .. }
            | DataCommand::Blocking(_)
            | DataCommand::ToSubscribers(_)
            | DataCommand::Script(_) => "no operation of a shard's state alone".to_owned(),
            DataCommand::FlushAll | DataCommand::FlushMain => {
                self.write(&Write::Key(proto::ops::KeyWrite::Flush))
            }
        }
    }
}

fn show(reply: &Reply) -> String {
    match reply {
        Reply::Nil | Reply::NilArray => "nil".to_owned(),
        Reply::Simple(text) => (*text).to_owned(),
        Reply::Status(text) | Reply::Error(text) | Reply::Abort(text) => text.clone(),
        Reply::Int(number) => number.to_string(),
        Reply::Bulk(bytes) => format!("\"{}\"", bytes.escape_ascii()),
        Reply::Array(items) => format!("[{}]", items.iter().map(show).collect::<Vec<_>>().join(", ")),
        Reply::Set(items) => format!("~[{}]", items.iter().map(show).collect::<Vec<_>>().join(", ")),
        Reply::Double(number) => format!("{number:?}"),
        Reply::Pairs(pairs) => {
            let pairs = pairs.iter().map(|(first, second)| format!("({}, {})", show(first), show(second)));
            format!("[{}]", pairs.collect::<Vec<_>>().join(", "))
        }
        Reply::Map(pairs) => {
            let pairs = pairs.iter().map(|(key, value)| format!("{}: {}", show(key), show(value)));
            format!("{{{}}}", pairs.collect::<Vec<_>>().join(", "))
        }
        other => format!("{other:?}"),
    }
}

impl goldenscript::Runner for StateMachine {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Context) -> Result<String, Box<dyn Error>> {
        let mut argv = vec![command.name.clone()];
        argv.extend(command.args.iter().map(|argument| match argument {
            goldenscript::Argument::Positional(value) => value.clone(),
            other => other.to_string(),
        }));
        match (argv[0].as_str(), &argv[1..]) {
            ("at", [ms]) => {
                self.now = self.now.max(Timestamp::from_wall_ms(ms.parse()?));
                Ok(String::new())
            }
            ("rules", [rules]) if rules == "original" => {
                self.state.set_rules(Rules::Original);
                Ok(String::new())
            }
            ("forms", [forms]) if forms == "original" || forms == "revised" => {
                self.protocol =
                    if *forms == "original" { legacy::forms::ORIGINAL } else { Versions::OURS.newest };
                Ok(String::new())
            }
            ("empty", []) => {
                self.now = self.now.next();
                self.state.advance(self.now);
                Ok(format!("{} keys, next expiry {:?}\n", self.state.len(), self.state.next_expiry_ms()))
            }
            _ => {
                let argv: Vec<Bytes> = argv.into_iter().map(Bytes::from).collect();
                let line = match commands::parse(&argv) {
                    Ok(command) => StateMachine::run(self, command),
                    Err(reply) => show(&reply),
                };
                Ok(format!("{line}\n"))
            }
        }
    }
}

macro_rules! scenarios {
    ($($name:ident)*) => {
        $(#[test]
        fn $name() -> std::io::Result<()> {
            let dir = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/commands");
            goldenscript::run(&mut StateMachine::new(), format!("{dir}/{}", stringify!($name)))
        })*
    };
}

scenarios! {
    a_command_on_another_type_is_rejected_and_changes_nothing
    a_conditional_set_that_does_not_hold_changes_nothing
    a_key_is_gone_at_its_expiry_and_counts_as_deleted_then
    a_renamed_key_takes_its_expiry_along
    a_repeated_id_sees_its_earlier_claim
    an_acked_deletion_waits_for_every_group
    an_emptied_collection_deletes_its_key
    an_expiry_in_the_past_deletes_the_key
    appending_and_overwriting_parts_is_bounded
    counters_keep_the_expiry_and_reject_non_numbers
    delifeq_deletes_only_the_value_that_it_names
    expire_obeys_its_conditions
    getex_and_getdel_return_the_old_value
    hash_fields_hold_values_and_numbers
    hsetex_and_hgetex_change_fields_together_with_their_expiries
    released_and_idle_entries_are_claimed_before_new_ones
    keys_of_every_type_are_copied_renamed_and_distinguished
    lists_are_pushed_trimmed_and_searched_from_both_ends
    a_digest_stands_for_the_value_in_set_and_delex
    msetex_delex_and_move_change_nothing_unless_their_condition_holds
    object_reports_encodings_as_redis_would
    operations_in_their_original_form_keep_their_released_behaviour
    scan_keys_and_randomkey_see_the_whole_key_space
    sets_change_only_when_members_are_added_or_removed
    sorted_sets_are_read_by_rank_score_and_name
    versions_move_with_values_and_expiries
    set_combinations_are_returned_or_stored
    sorted_set_combinations_are_returned_or_stored
    zadd_obeys_its_conditions
}
