//! Which followers get read leases with the default policy, and what their leases cost writes.
//!
//! Node 1 leads the only shard. A round trip takes 2 ms, and an fsync 1 ms, so a write takes 3 ms.

use sim::stories::{Line, Story};

struct Cluster(Story);

impl Cluster {
    fn start(settings: &str) -> Cluster {
        let mut cluster = Cluster(Story::default());
        cluster.run(&format!("nodes 3 lease=on {settings}"));
        cluster.run("run 500ms");
        cluster.run("1: SET k v");
        cluster
    }

    fn try_run(&mut self, line: &str) -> Result<String, String> {
        let (who, command) = line.split_once(": ").map_or((None, line), |(who, rest)| (Some(who), rest));
        let words: Vec<String> = command.split_whitespace().map(str::to_owned).collect();
        let tags: &[&str] = if words[0] == "GET" { &["who"] } else { &[] };
        self.0.execute(Line { who, words: &words, tags })
    }

    fn run(&mut self, line: &str) -> String {
        self.try_run(line).unwrap_or_else(|error| panic!("{line}: {error}"))
    }

    /// Reads at a node, and returns whether that node served the read.
    fn read(&mut self, node: u32) -> bool {
        let reply = self.run(&format!("{node}: GET k"));
        assert!(reply.contains("\"v\""), "{reply}");
        reply.contains(&format!("(from {node})"))
    }

    /// Reads at node 2 for a third of a second. Returns whether it served the last read.
    fn warm_up(&mut self) -> bool {
        (0..30).fold(false, |_, _| {
            self.run("run 10ms");
            self.read(2)
        })
    }

    /// Whether a write through the leader takes at most this long.
    fn writes_within(&mut self, span: &str) -> bool {
        self.run("mark");
        assert!(self.run("1: SET other v").contains("OK"));
        self.try_run(&format!("at-most time={span}")).is_ok()
    }
}

#[test]
fn a_nearby_follower_gets_a_lease_unless_something_speaks_against_it() {
    assert!(Cluster::start("").warm_up());
    assert!(Cluster::start("protocol=16").warm_up());
    for obstacle in ["setting local-reads off", "link 2 rtt=6ms; crash 2 kill; start 2", "link all rtt=70ms"]
    {
        let mut cluster = Cluster::start("");
        for line in obstacle.split("; ") {
            cluster.run(line);
        }
        cluster.run("run 15s");
        assert!(!cluster.warm_up(), "{obstacle}");
    }
}

#[test]
fn the_setting_ends_and_restores_leases_at_run_time() {
    let mut cluster = Cluster::start("");
    for (mode, is_local) in [("auto", true), ("off", false), ("auto", true)] {
        cluster.run(&format!("setting local-reads {mode}"));
        assert_eq!(cluster.warm_up(), is_local, "{mode}");
    }
}

#[test]
fn no_lease_is_requested_for_reads_at_the_leader_or_for_a_shard_that_is_mostly_written() {
    let mut cluster = Cluster::start("");
    cluster.run("hold leases-wanted");
    let nothing = cluster.run("held");
    for _ in 0..50 {
        for _ in 0..5 {
            assert!(cluster.read(1));
        }
        cluster.run("2: SET other v");
        cluster.read(2);
    }
    cluster.run("run 3s");
    assert_eq!(cluster.run("held"), nothing);
    cluster.warm_up();
    assert!(cluster.run("held").contains("leases-wanted"));
}

#[test]
fn writes_pause_once_for_a_holder_that_fails() {
    for fault in ["crash 2 kill", "crash 2 power", "pause 2 2s", "isolate 2"] {
        let mut cluster = Cluster::start("");
        assert!(cluster.warm_up());
        cluster.run(fault);
        assert!(cluster.writes_within("130ms"), "{fault}");
        assert!((0..200).all(|_| cluster.writes_within("4ms")), "{fault}");
    }
}

#[test]
fn no_write_waits_for_a_holder_that_stops_or_whose_disk_is_slow() {
    for (event, span) in [("stop 2", "4ms"), ("disk 2 slow 200ms", "8ms")] {
        let mut cluster = Cluster::start("");
        assert!(cluster.warm_up());
        cluster.run(event);
        assert!((0..300).all(|_| cluster.writes_within(span)), "{event}");
    }
}

#[test]
fn a_holder_that_keeps_stalling_is_refused_and_later_forgiven() {
    let mut cluster = Cluster::start("");
    let mut stall = || {
        // One stall in a little more than a second.
        for _ in 0..3 {
            cluster.warm_up();
        }
        cluster.run("pause 2 50ms");
        !cluster.writes_within("10ms")
    };
    let delayed: Vec<bool> = (0..46).map(|_| stall()).collect();
    let count = |stalls: &[bool]| stalls.iter().filter(|is_delayed| **is_delayed).count();
    assert!(count(&delayed[..3]) == 3 && count(&delayed[26..]) <= 3, "{delayed:?}");
    cluster.run("run 35s");
    assert!(cluster.warm_up());
}
