//! Direct, queued and scripted commands in the statistics and in MONITOR.

use super::*;

/// The commands that a monitor has received, with `lua` before those of scripts.
fn shown(monitor: &Client) -> Vec<String> {
    let command = |line: &str| {
        let (origin, words) = line.split_once("] ")?;
        let name = words.split(' ').next()?.trim_matches('"');
        Some(if origin.ends_with("lua") { format!("lua {name}") } else { name.to_owned() })
    };
    monitor.replies().split(" +").filter_map(command).collect()
}

/// The lines of a section of INFO.
fn info(node: &mut Node, section: &str) -> Vec<String> {
    let client = node.connect();
    let text = node.call(&client, &format!("INFO {section}"));
    text.split(' ').filter(|line| line.contains(':')).map(str::to_owned).collect()
}

/// The calls, rejected calls and failed calls of a command.
fn counts(node: &mut Node, name: &str) -> [u64; 3] {
    let lines = info(node, "commandstats");
    let line = lines.iter().find(|line| line.starts_with(&format!("cmdstat_{name}:")));
    [1, 7, 9].map(|at| line.map_or(0, |line| line.split(['=', ',']).nth(at).unwrap().parse().unwrap()))
}

#[test]
fn a_monitor_sees_the_commands_that_have_run_in_the_order_of_their_connection() {
    let mut node = Node::start();
    let monitor = node.connect();
    let client = node.connect();
    node.call(&monitor, "MONITOR");
    let script = r#"EVAL "redis.call('incr', 'a') redis.call('decr', 'b')" 0"#;
    node.call(
        &client,
        &format!("{script}; PING; MULTI; GET a; {script}; DEL a; EXEC; MULTI; GET a; DISCARD"),
    );
    let expected = "EVAL,lua incr,lua decr,PING,MULTI,GET,EVAL,lua incr,lua decr,DEL,EXEC,MULTI,DISCARD";
    assert_eq!(shown(&monitor).join(","), expected);
    // The script leaves its shard, so it has run more than twice.
    assert_eq!(["incr", "decr", "get"].map(|name| counts(&mut node, name)[0]), [2, 2, 1]);
}

#[test]
fn each_error_counts_once_and_for_its_own_command() {
    let mut node = Node::start();
    let client = node.connect();
    node.call(&client, "SET k v; LPOP k; MULTI; LPOP k; EXEC; WITH k linearizable META DO MULTI 2 LPOP k");
    node.call(&client, r#"EVAL "redis.pcall('lpop', 'k')" 1 k; EVAL "redis.call('lpop', 'k')" 1 k"#);
    node.call(&client, r#"EVAL_RO "redis.pcall('lpop', 'k')" 1 k"#);
    assert_eq!(
        ["lpop", "exec", "eval"].map(|name| counts(&mut node, name)),
        [[5, 1, 5], [1, 0, 0], [2, 0, 1]]
    );
    let errors = info(&mut node, "errorstats");
    assert_eq!(errors, ["errorstat_ERR:count=1", "errorstat_WRONGTYPE:count=5"]);
}

#[test]
fn a_retry_and_a_conflict_count_no_inner_command() {
    let mut node = Node::start();
    let client = node.connect();
    let once = r#"WITH k linearizable ID c:1 DO EVAL "return redis.call('incr', 'k')" 1 k"#;
    let replies = node.call(&client, &format!("WATCH k; {once}; {once}; MULTI; INCR k; EXEC"));
    assert_eq!((&*replies, counts(&mut node, "incr")), ("+OK :1 :1 +OK +QUEUED *-1", [1, 0, 0]));
}

#[test]
fn a_long_script_is_counted_in_full_and_shown_in_part() {
    let mut node = Node::start();
    let monitor = node.connect();
    let client = node.connect();
    node.call(&monitor, "MONITOR");
    node.call(&client, r#"EVAL "for _ = 1, 500 do redis.call('set', 'k', string.rep('x', 2000)) end" 1 k"#);
    let lines = shown(&monitor);
    assert!(lines.len() < 100 && lines.last().unwrap() == "lua ...", "{lines:?}");
    assert_eq!(counts(&mut node, "set"), [500, 0, 0]);
}
