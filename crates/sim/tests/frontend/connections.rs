//! Pipelines, disconnects, blocking commands and transactions.

use super::*;
use resp::LINGER_TIMEOUT;

fn half_close(wire: &mut Wire) {
    wire.is_half_closed = true;
}

fn reset(wire: &mut Wire) {
    wire.is_half_closed = true;
    wire.write_error = Some(io::ErrorKind::ConnectionReset);
}

#[test]
fn a_pipeline_has_the_same_replies_wherever_its_bytes_are_split() {
    let bytes = b"SET a 1\r\nPING\r\n*2\r\n$4\r\nINCR\r\n$1\r\na\r\nMULTI\r\nINCR a\r\nSET b 1\r\nEXEC\r\nRESET\r\nGET a\r\n";
    let mut node = Node::start();
    let client = node.connect();
    for (first, second) in (0..bytes.len()).map(|at| bytes.split_at(at)) {
        node.signal(&client, |wire| wire.sent.extend(first));
        node.pass(2);
        node.signal(&client, |wire| wire.sent.extend(second));
        node.pass(50);
        assert_eq!(client.replies(), "+OK +PONG :2 +OK +QUEUED +QUEUED *2 :3 +OK +RESET $1 3");
        node.assert_nothing_is_held();
    }
}

#[test]
fn a_disconnect_at_any_byte_applies_the_complete_commands_and_no_part_of_a_transaction() {
    let bytes = b"INCR a\r\nMULTI\r\nINCR b\r\nINCR c\r\nEXEC\r\n";
    let mut node = Node::start();
    let observer = node.connect();
    for (at, disconnect) in (0..=bytes.len()).flat_map(|at| [(at, half_close as fn(&mut Wire)), (at, reset)])
    {
        let client = node.connect();
        node.signal(&client, |wire| wire.sent.extend(&bytes[..at]));
        node.signal(&client, disconnect);
        node.pass(50);
        assert!(client.is_dropped(), "after {at} bytes");
        let keys = usize::from(at >= "INCR a\r\n".len()) + 2 * usize::from(at == bytes.len());
        assert_eq!(node.call(&observer, "DEL a b c"), format!(":{keys}"), "after {at} bytes");
        node.assert_nothing_is_held();
    }
}

#[test]
fn the_reads_of_a_departed_client_are_skipped_and_its_writes_are_not() {
    let mut node = Node::start();
    let client = node.connect();
    let observer = node.connect();
    let reads = "GET k; GET@eventual k; WITH k sequential DO GET k; ".repeat(1_000);
    let writes = "MSET a 1 DO HGET x y; MULTI; GET k; INCR b; EXEC; XREAD BLOCK 0 STREAMS s $; INCR c";
    // The node notices the reset when it writes, and a large reply is written at once.
    node.send(&client, &format!("ECHO {}; {reads}{writes}", "x".repeat(20_000)));
    node.signal(&client, reset);
    node.pass(1_000);
    assert!(client.is_dropped());
    let stats = node.call(&observer, "INFO stats");
    let misses = stats.split(' ').find_map(|line| line.strip_prefix("keyspace_misses:")).unwrap();
    assert!(misses.parse::<u32>().unwrap() < 100, "{misses} reads ran");
    assert_eq!(node.call(&observer, "MGET a b c"), "*3 $1 1 $1 1 $-1");
}

#[test]
fn a_client_that_has_half_closed_gets_all_replies() {
    let mut node = Node::start();
    let client = node.connect();
    node.send(&client, &"INCR n; ".repeat(2_000));
    node.signal(&client, half_close);
    node.pass(1_000);
    assert_eq!(client.replies(), (1..=2_000).map(|n| format!(":{n}")).collect::<Vec<_>>().join(" "));
    assert!(client.is_dropped());
}

#[test]
fn commands_wait_behind_a_blocking_one_until_it_has_an_element_or_times_out() {
    let mut node = Node::start();
    let waiter = node.connect();
    let other = node.connect();
    assert_eq!(node.call(&waiter, "PING; BLPOP q 0; INCR n; BLPOP q 1; INCR n"), "+PONG");
    assert_eq!(node.call(&other, "GET n; RPUSH q x"), "$-1 :1");
    assert_eq!(waiter.replies(), "*2 $1 q $1 x :1");
    node.pass(1_000);
    assert_eq!(waiter.replies(), "*-1 :2");
}

#[test]
fn a_blocked_client_that_disconnects_at_any_moment_takes_no_element_and_runs_nothing_more() {
    let mut node = Node::start();
    let other = node.connect();
    for (ms, disconnect) in (0..10).flat_map(|ms| [(ms, half_close as fn(&mut Wire)), (ms, reset)]) {
        let waiter = node.connect();
        node.send(&waiter, "BLPOP q 0; SET later 1");
        node.pass(ms);
        node.signal(&waiter, disconnect);
        node.pass(1);
        assert_eq!(node.call(&other, "RPUSH q x"), ":1");
        assert_eq!(node.call(&other, "LPOP q; EXISTS later"), "$1 x :0", "after {ms} ms");
        assert!(waiter.is_dropped() && waiter.replies().is_empty());
    }
}

#[test]
fn a_blocking_command_ends_when_its_permission_does() {
    let mut node = Node::start();
    let waiter = node.connect();
    let admin = node.connect();
    node.call(&admin, "ACL SETUSER ann on >secret ~* +@all");
    assert_eq!(node.call(&waiter, "AUTH ann secret; BLPOP q 0; PING"), "+OK");
    node.call(&admin, "ACL SETUSER ann -blpop");
    let replies = waiter.replies();
    assert!(replies.starts_with("-NOPERM") && replies.ends_with("+PONG"), "{replies}");
}

#[test]
fn a_transaction_that_does_not_commit_leaves_the_connection_unchanged() {
    let mut node = Node::start();
    let client = node.connect();
    let other = node.connect();
    node.call(&client, "WATCH k");
    node.call(&other, "SET k 0");
    let replies = node.call(&client, "MULTI; SELECT 1; SET k 1; EXEC; GET k");
    assert_eq!(replies, "+OK +QUEUED +QUEUED *-1 $1 0");
    let replies = node.call(&client, "MULTI; SET k 1; NOPE; EXEC; GET k");
    assert!(replies.contains("-EXECABORT") && replies.ends_with("$1 0"), "{replies}");
}

#[test]
fn an_oversized_command_aborts_its_transaction_unless_that_bug_is_planted() {
    let value = "x".repeat(proto::limits::MAX_ARGUMENT_BYTES + 1);
    let oversized = format!("*3\r\n$4\r\nSADD\r\n$1\r\nb\r\n${}\r\n{value}\r\n", value.len());
    for planted in [Planted::Nothing, Planted::OversizedCommandSkipped] {
        let mut node = Node::with_bug(planted);
        let client = node.connect();
        node.call(&client, "MULTI; SET a 1");
        node.signal(&client, |wire| wire.sent.extend(oversized.as_bytes()));
        let replies = node.call(&client, "EXEC; EXISTS a");
        let end = if planted.is(Planted::OversizedCommandSkipped) { "*1 +OK :1" } else { "errors. :0" };
        assert!(replies.starts_with("-ERR") && replies.ends_with(end), "{replies}");
    }
}

#[test]
fn a_paused_command_runs_afterwards_unless_its_client_has_left() {
    let mut node = Node::start();
    let stays = node.connect();
    let leaves = node.connect();
    assert_eq!(node.call(&stays, "CLIENT PAUSE 500 WRITE; RESET; INCR n"), "+OK +RESET");
    assert_eq!(node.call(&leaves, "INCR n"), "");
    node.signal(&leaves, half_close);
    node.pass(500);
    assert_eq!(node.call(&stays, "GET n"), ":1 $1 1");
    assert!(leaves.is_dropped());
}

#[test]
fn quit_waits_for_unread_replies_and_then_for_the_client_to_close() {
    let mut node = Node::start();
    let client = node.connect();
    node.signal(&client, |wire| wire.write_error = Some(io::ErrorKind::WouldBlock));
    node.call(&client, "INCR n; QUIT; INCR n");
    assert!(!locked(&client.wire).has_output_ended);
    node.signal(&client, |wire| wire.write_error = None);
    assert_eq!(node.call(&client, "INCR n"), ":1 +OK");
    assert!(locked(&client.wire).has_output_ended && !client.is_dropped());
    node.pass(LINGER_TIMEOUT.as_millis() as u64 + 1_000);
    assert!(client.is_dropped());
}

#[test]
#[ignore = "ci: slow"]
fn a_short_request_cannot_make_the_frontend_build_gigabytes_of_replies() {
    let mut node = Node::start();
    let client = node.connect();
    let reply = node.call(&client, &format!("COMMAND DOCS{}", " set".repeat(5_000)));
    assert!(reply.starts_with("-ERR more than 4096 command names"), "{reply:.100}");
    let subscriber = node.connect();
    for number in 0..20 {
        node.call(&subscriber, &format!("SUBSCRIBE {number}{}", "x".repeat(50_000)));
    }
    node.send(&client, &format!("MULTI; {}EXEC", "PUBSUB CHANNELS; ".repeat(100)));
    node.pass(1_000);
    let replies = client.replies();
    assert!(replies.contains("the replies of commands such as INFO exceed"), "{replies:.2000}");
    assert!(replies.len() < 2_000, "the error is the only reply of EXEC");
}

#[test]
fn a_user_that_is_too_large_discards_its_transaction() {
    let mut node = Node::start();
    let client = node.connect();
    for arguments in ["x".repeat(65), format!("ann ~{}", "x".repeat(16 * 1024))] {
        node.send(&client, &format!("MULTI; SET k v; ACL SETUSER {arguments}; EXEC"));
        node.pass(1_000);
        assert!(client.replies().contains("EXECABORT"));
        assert!(node.call(&client, "EXISTS k").starts_with(":0"));
    }
}
