//! After a command was rejected instead of queued, EXEC applies nothing.

use super::cases::words;
use super::{connect, start};
use crate::support::socket::first_error;
use proto::limits::{MAX_KEY_BYTES, MAX_KEYS_PER_COMMAND, MAX_LARGE_VALUE_BYTES, MAX_VALUE_BYTES};
use quartet_client::Reply;

#[test]
#[ignore = "ci: starts processes"]
fn a_rejected_command_aborts_its_transaction() {
    let cluster = start(1);
    let mut socket = connect(&cluster.node(1).resp, "linearizable", 0);
    let command = |line: &str, len: usize| words(line, "doc", &"x".repeat(len));
    socket.ok("ACL SETUSER app on >secret ~* +@all -lpush");
    socket.ok("AUTH app secret");
    assert_eq!(socket.call("HSET doc a 1"), Reply::Int(1));
    for (line, len) in [
        ("HSET K body ?", MAX_LARGE_VALUE_BYTES + 1),
        ("HSET K ? v", MAX_VALUE_BYTES + 1),
        ("RPUSH K ? ? ? ?", MAX_VALUE_BYTES),
        ("XADD K * f ?", MAX_VALUE_BYTES),
        ("SET ? v", MAX_KEY_BYTES + 1),
        ("MOVE ? 1", MAX_KEY_BYTES),
        ("EVAL return 1 ?", MAX_KEY_BYTES + 1),
        ("RESTORE ? 0 payload", MAX_KEY_BYTES + 1),
        ("XGROUP CREATE K ? 0", MAX_KEY_BYTES + 1),
        (format!("DEL{}", " k".repeat(MAX_KEYS_PER_COMMAND + 1)).as_str(), 0),
        ("LPUSH K denied", 0),
        ("UNKNOWN", 0),
        ("MULTI argument", 0),
        ("WATCH", 0),
        ("SAVE", 0),
        ("WITH K causal DO GET K", 0),
    ] {
        socket.ok("MULTI");
        socket.call("DEL doc");
        assert!(socket.call_words(&command(line, len)).is_error(), "{line:.40}");
        assert!(socket.error("EXEC").starts_with("EXECABORT"), "{line:.40}");
    }

    socket.send("CLIENT REPLY OFF\nMULTI\nDEL doc");
    socket.send_words(&command("RPUSH K ?", MAX_VALUE_BYTES + 1));
    socket.ok("EXEC\nCLIENT REPLY ON");

    assert!(socket.call_words(&command("WATCH K ?", MAX_KEY_BYTES + 1)).is_error());
    socket.ok("MULTI");
    socket.call("DEL doc");
    assert!(socket.error("EXEC").contains("WATCH failed"));
    assert_eq!(socket.call("HLEN doc"), Reply::Int(1));

    // As in Redis, these errors leave the other commands in effect.
    socket.ok("MULTI");
    assert!(socket.call("MULTI").is_error() && socket.call("WATCH doc").is_error());
    socket.call("SET doc v NOSUCHOPTION");
    socket.call("DEL doc");
    assert_eq!(first_error(&socket.call("EXEC")).as_deref(), Some("ERR syntax error"));
    assert_eq!(socket.call("HLEN doc"), Reply::Int(0));
}
