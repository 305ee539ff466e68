//! A leader's sandbox copies only the keys that scripts use, and no script can tell.

use crate::cluster::lines::{script, words};
use crate::cluster::{Cluster, text};
use group::limits::MAX_LOADED_KEYS;
use group::scripts::{Ran, Sandbox, Source};
use proto::commands::parse_in;
use proto::hlc::Timestamp;
use proto::ids::Slot;
use proto::limits::SLOT_COUNT;
use proto::peer::versions::Rules;
use proto::peer::versions::Versions;
use proto::request::command::{Command, Request};
use proto::request::script::{Interpreter, Part, Program};
use proto::values::database::Database;
use proto::values::reply::Reply;
use scripts::LuaScripts;
use seeded::Random;
use storage::state::ShardState;

/// When the scripts run. The shard's keys were written at 1,000 ms, and its last entry has 1,500.
const NOW_MS: u64 = 2_000;

/// The lines that create the keys, in databases 0 and 1.
const CONTENT: [&str; 12] = [
    "SET plain <2000B>",
    "SET long <2000B>",
    "SET number 5",
    "SET overdue 5 PXAT 1200",
    "SET due 5 PXAT 2000",
    "SET lasting 5 PXAT 2001",
    "RPUSH list number due absent",
    "HSET hash z 1 f 2",
    "HSET fading f 1 g 2",
    "HPEXPIREAT fading 1800 FIELDS 1 f",
    "SADD set a b",
    "XADD stream * f 1",
];

/// Each `$` stands for a key.
const COMMANDS: &str = "GET $;INCR $;INCR $;DEL $;DEL $ $;SET $ 1 NX;SET $ <1100B>;SET $ 1 PXAT 1900;\
    APPEND $ 1;PEXPIRE $ 50;PERSIST $;PTTL $;RENAME $ $;COPY $ $;MOVE $ 1;MGET $ $;RPOPLPUSH $ $;\
    HSET $ y 1 b 2 c 3;HGETALL $;HPEXPIRE $ 9 FIELDS 1 f;SUNIONSTORE $ $;XADD $ * f 2;DUMP $;\
    MEMORY USAGE $;SELECT 1;DBSIZE;KEYS *;SORT list BY nosort GET * STORE $;FLUSHDB";

struct Leader {
    shard: ShardState,
    lua: Option<Box<dyn Interpreter>>,
}

impl Leader {
    fn new(holds_expiry: bool) -> Leader {
        let mut shard = ShardState::new(Slot(0), SLOT_COUNT).with_rules(Rules::Original);
        shard.hold_expiry(holds_expiry);
        for line in CONTENT {
            for database in [0, 1].into_iter().filter_map(Database::selected) {
                let step = parse_in(database, &words(line)).expect(line).into_step().expect(line);
                datatypes::apply(&mut shard, Timestamp::from_wall_ms(1_000), step.as_write().expect(line));
            }
            // Only the first line leaves legacy values.
            shard.set_rules(Rules::CURRENT);
        }
        shard.advance(Timestamp::from_wall_ms(1_500));
        Leader { shard, lua: Some(Box::new(LuaScripts::new(Default::default(), None))) }
    }

    fn sandbox(&self, new: fn(&ShardState, Timestamp, u8) -> Sandbox) -> Sandbox {
        new(&self.shard, Timestamp::from_wall_ms(NOW_MS), Versions::OURS.newest)
    }

    fn run(&mut self, sandbox: &mut Sandbox, lines: &str) -> Ran {
        let ran =
            sandbox.run(&program(lines), &mut self.lua, &Default::default(), Source::Shard(&self.shard));
        assert!(!ran.is_rejected, "{lines}: {ran:?}");
        ran
    }
}

fn program(lines: &str) -> Program {
    let Command::Script(script) = script("unused", lines) else { unreachable!("it is a script") };
    Program { watches: Vec::new(), parts: vec![Part::Script(*script)], is_transaction: false }
}

#[test]
fn scripts_have_the_same_results_on_copied_keys_as_on_a_view_of_the_shard() {
    let keys: Vec<_> = CONTENT.iter().filter_map(|line| line.split(' ').nth(1)).chain(["absent"]).collect();
    let commands: Vec<_> = COMMANDS.split(';').collect();
    let mut leaders = [false, true].map(Leader::new);
    for seed in 0..1_000 {
        let mut random = Random::new(seed);
        let leader = &mut leaders[usize::from(random.one_in(4))];
        let keys = [(); 3].map(|()| keys[random.index(keys.len())]);
        let mut sandboxes = [leader.sandbox(Sandbox::for_keys_of), leader.sandbox(Sandbox::new)];
        for _ in 0..3 {
            let mut lines = "local all = {};".to_owned();
            for _ in 0..4 {
                lines += commands[random.index(commands.len())];
                lines += ";all[#all + 1] = last;";
            }
            lines += "last = all";
            while lines.contains('$') {
                lines = lines.replacen('$', keys[random.index(keys.len())], 1);
            }
            let [copied, viewed] = sandboxes.each_mut().map(|it| leader.run(it, &lines).transaction);
            assert_eq!(copied, viewed, "seed {seed}: {lines}");
        }
    }
}

#[test]
fn a_sandbox_has_only_the_used_keys_unless_a_view_is_needed() {
    let mut leader = Leader::new(false);
    let all = leader.sandbox(Sandbox::new).state().len();
    let writes = |count: usize| format!("for n = 1, {count} do redis.call('INCR', n) end");
    for (lines, keys) in [
        ("INCR number;GET absent;GET due;HGET hash f;STRLEN long;SELECT 1;GET number", 4),
        (writes(MAX_LOADED_KEYS).as_str(), MAX_LOADED_KEYS),
        (writes(MAX_LOADED_KEYS + 1).as_str(), all + MAX_LOADED_KEYS + 1),
        ("DEL number;DBSIZE", all - 1),
        ("STRLEN plain", all),
        ("HLEN fading", 1),
    ] {
        let mut sandbox = leader.sandbox(Sandbox::for_keys_of);
        leader.run(&mut sandbox, lines);
        assert_eq!(sandbox.state().len(), keys, "{lines}");
    }
}

#[test]
fn a_sandbox_shares_a_large_value_with_its_shard() {
    let mut leader = Leader::new(false);
    let mut sandbox = leader.sandbox(Sandbox::for_keys_of);
    leader.run(&mut sandbox, "PEXPIRE long 50");
    let address = |state: &ShardState| Some(state.get(b"long")?.value.text()?.as_slice()?.as_ptr());
    assert_eq!(address(sandbox.state()), Some(address(&leader.shard).expect("it is in one piece")));
}

#[test]
fn only_writes_count_as_growth_at_the_memory_limit() {
    let mut leader = Leader::new(false);
    for (lines, may_pass) in [
        ("INCR number;GET long", true),
        ("INCR number;DBSIZE", true),
        ("SET new <500B>;DEL long", true),
        ("SET new <500B>;DEL due", false),
    ] {
        let mut sandbox = leader.sandbox(Sandbox::for_keys_of);
        let ran = leader.run(&mut sandbox, lines);
        assert_eq!(ran.may_pass_memory_limit(&program(lines)), may_pass, "{lines}");
    }
}

#[test]
fn a_script_sees_the_plain_writes_before_it_in_its_batch() {
    let mut cluster = Cluster::new(1, 1).upgraded();
    cluster.call(0, "MSET a 5 b 5 c 5");
    let plain = |line| parse_in(Database::MAIN, &words(line)).expect(line);
    let read = || script("a", "MGET a b c");
    let [.., before_flush, _, after_flush] =
        [script("x", "GET x"), plain("INCR a"), plain("GETDEL b"), read(), plain("FLUSHALL"), read()]
            .map(|command| cluster.send_request(0, Request::new(command)));
    assert_eq!(cluster.reply_to(0, before_flush), Reply::Array(vec![text("6"), Reply::Nil, text("5")]));
    assert_eq!(cluster.reply_to(0, after_flush), Reply::Array(vec![Reply::Nil; 3]));
}
