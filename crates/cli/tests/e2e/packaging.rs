//! Runs the exact commands of the packages. Namespaces stand in for a container's network and file
//! system, so the test needs no container engine.
//!
//! It needs root, `unshare` and `ip`.

use crate::support::harness::{QUARTET, expect_exit, run, stderr, stdout};
use std::path::Path;
use std::process::Command;

/// The words of a line such as `CMD ["start", …]` of the container file.
fn words_of(instruction: &str) -> Vec<String> {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../packaging/Containerfile");
    let text = std::fs::read_to_string(file).expect("the container file");
    let line =
        text.lines().find_map(|line| line.strip_prefix(instruction)).expect("the instruction is there");
    serde_json::from_str(line.trim()).expect("a list of words")
}

/// Runs a node in a network of its own, with an empty /var/lib, and sends it requests there.
/// `$ADDRESS` is the address that a container engine would give. Without it there is loopback
/// alone.
const IN_A_CONTAINER: &str = r#"
set -e
mount -t tmpfs none /var/lib
ip link set lo up
if [ -n "$ADDRESS" ]; then
  ip link add eth0 type veth peer name eth1
  ip addr add "$ADDRESS/24" dev eth0
  ip link set eth1 up
  ip link set eth0 up
fi
"$QUARTET" "$@" &
node=$!
"$QUARTET" put --deadline 60000 packed yes
"$QUARTET" get packed
"$QUARTET" status --json
kill "$node"
wait "$node"
"#;

#[test]
#[ignore = "soak: needs root and ip"]
fn the_container_command_starts_a_node_and_logs_its_address() {
    let may = run(Command::new("unshare").args(["--net", "--mount", "ip", "link", "set", "lo", "up"]), b"");
    assert!(may.status.success(), "this test needs root, unshare and ip");
    assert_eq!(words_of("ENTRYPOINT "), ["/usr/bin/quartet"]);
    for (variable, address, advertised, logged) in [
        ("QUARTET_ALLOW_OPEN", "", "127.0.0.1", "only a loopback address"),
        ("QUARTET_REQUIREPASS", "192.0.2.77", "192.0.2.77", "advertising 192.0.2.77 to clients and peers"),
    ] {
        let mut container = Command::new("unshare");
        container.args(["--net", "--mount", "--fork", "--kill-child", "sh", "-c", IN_A_CONTAINER, "sh"]);
        container.args(words_of("CMD ")).env("ADDRESS", address).env("QUARTET", QUARTET);
        let output = run(container.env(variable, "true"), b"");
        expect_exit(&output, 0);
        let printed = stdout(&output);
        let (key, status) = printed.split_at(printed.find('{').expect("a status"));
        assert_eq!(key.trim(), "yes");
        let status: serde_json::Value = serde_json::from_str(status).expect("JSON");
        assert_eq!(status["nodes"][0]["resp"], format!("{advertised}:7001"));
        assert!(stderr(&output).contains(logged), "{}", stderr(&output));
    }
}
