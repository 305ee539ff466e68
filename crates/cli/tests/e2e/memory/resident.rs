//! The resident memory that small collections take, and that an expiry returns.

use crate::support::harness::TestCluster;
use crate::support::socket::{Socket, eventually};
use quartet_client::Reply;

const MIB: u64 = 1024 * 1024;
const PIPELINE: usize = 100;

/// A node, and its memory before it had data.
struct Measured {
    _cluster: TestCluster,
    socket: Socket,
    pid: u64,
    empty_bytes: u64,
}

impl Measured {
    fn start() -> Measured {
        let cluster = TestCluster::start(1);
        let mut socket = cluster.socket(1);
        let pid = socket.info("process_id");
        Measured { _cluster: cluster, socket, pid, empty_bytes: anonymous_bytes(pid) }
    }

    fn run(&mut self, commands: impl Iterator<Item = String>) {
        for pipeline in commands.collect::<Vec<_>>().chunks(PIPELINE) {
            for command in pipeline {
                self.socket.send(command);
            }
            for _ in pipeline {
                assert!(matches!(self.socket.reply(), Reply::Int(1..)));
            }
        }
    }

    fn settles_below(&self, growth_mib: u64) {
        eventually(|| {
            let grown_mib = anonymous_bytes(self.pid).saturating_sub(self.empty_bytes) / MIB;
            if grown_mib < growth_mib { Ok(()) } else { Err(format!("it has grown by {grown_mib} MiB")) }
        });
    }
}

/// Without the program's own pages, which depend on the build.
fn anonymous_bytes(pid: u64) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).expect("the node runs");
    let kib = status.lines().find_map(|line| line.strip_prefix("RssAnon:")?.strip_suffix("kB"));
    kib.expect("Linux shows it").trim().parse::<u64>().expect("a number") * 1024
}

#[test]
#[ignore = "ci: starts processes"]
fn small_sets_take_little_more_than_their_data() {
    let mut node = Measured::start();
    let members: String = (0..30).map(|member| format!(" m{member}")).collect();
    node.run((0..40_000).map(|key| format!("SADD set:{key}{members}")));
    node.settles_below(24);
}

#[test]
#[ignore = "ci: starts processes"]
fn the_memory_of_expired_keys_is_returned() {
    const KEYS: usize = 50_000;
    let mut node = Measured::start();
    let fields = |key| (0..15).map(|field| format!(" f{field} {key:0100}")).collect::<String>();
    node.run((0..KEYS).map(|key| format!("HSET hash:{key}{}", fields(key))));
    assert!(anonymous_bytes(node.pid) > node.empty_bytes + 70 * MIB);
    node.run((0..KEYS).filter(|key| key % 8 > 0).map(|key| format!("PEXPIRE hash:{key} 1000")));
    node.settles_below(50);
}
