//! `quartet lock`, and the locks of the Rust clients.

use crate::support::TIMEOUT;
use crate::support::harness::{QUARTET, TestCluster, expect_exit, stderr, stdout};
use crate::support::lines::Running;
use quartet_client::{LockOptions, Options, nonblocking};
use rustix::process::{Pid, Signal, kill_process, kill_process_group, test_kill_process};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::Duration;

/// Prints the token, and then the ID of a child that ignores SIGTERM and has its own session.
const STUBBORN: &str = "trap '' TERM; echo $QUARTET_LOCK_TOKEN; setsid sleep 600 & echo $!; wait";
/// macOS has no such program.
const SETSID: &str = "setsid() { exec perl -MPOSIX -e 'setsid; exec @ARGV' \"$@\"; }";

fn hold(cluster: &TestCluster, ttl: &str, script: &str) -> Running {
    let script = format!("command -v setsid >/dev/null || {SETSID}; {script}");
    Running::start(&cluster.node(1).resp, &["lock", "job", "--ttl", ttl, "--", "sh", "-c", &script])
}

#[test]
#[ignore = "ci: starts processes"]
fn a_holder_that_cannot_renew_is_fenced_and_ends_its_command() {
    let mut cluster = TestCluster::start(1);
    let first = hold(&cluster, "3s", STUBBORN);
    let token: u64 = first.line().parse().expect("a token");
    let second = hold(&cluster, "3s", STUBBORN);
    first.signal(Signal::STOP);
    let stubborn = first.line().parse().ok().and_then(Pid::from_raw).expect("a process ID");
    assert!(second.line().parse::<u64>().expect("a token") > token);
    assert!(test_kill_process(stubborn).is_err(), "two commands run at once");
    second.line();
    first.signal(Signal::CONT);
    assert_eq!(first.exit_code(), Some(3));
    cluster.kill(1);
    assert_eq!(second.exit_code(), Some(3));
}

#[test]
#[ignore = "ci: starts processes"]
fn the_lock_is_released_with_the_exit_code_of_the_command() {
    let cluster = TestCluster::start(1);
    let once = |command: &[&str]| {
        cluster.quartet(&[&["lock", "job", "--ttl", "1h", "--wait", "0", "--"], command].concat())
    };
    expect_exit(&once(&["sh", "-c", "exit 42"]), 42);
    expect_exit(&once(&["/no/such/program"]), 127);
    let holder = hold(&cluster, "1h", "echo held; exec sleep 600");
    assert_eq!(holder.line(), "held");
    let rejected = once(&["echo", "ran"]);
    assert_eq!((rejected.status.code(), stdout(&rejected).as_str()), (Some(3), ""));
    let next = hold(&cluster, "1h", "setsid sleep 600 & echo next; wait");
    holder.signal(Signal::TERM);
    assert_eq!((holder.exit_code(), next.line().as_str()), (Some(143), "next"));
    next.signal(Signal::KILL);
    assert_eq!(next.exit_code(), None, "the command and its descendants end with their holder");
}

#[test]
#[ignore = "ci: starts processes"]
fn signals_reach_the_command_once_and_spare_its_children() {
    const SCRIPT: &str = "import signal, subprocess, sys
wanted = {signal.SIGINT, signal.SIGTERM, signal.SIGUSR1, signal.SIGUSR2}
signal.pthread_sigmask(signal.SIG_BLOCK, wanted)
default = lambda: signal.pthread_sigmask(signal.SIG_SETMASK, [])
child = subprocess.Popen(['sleep', '600'], start_new_session=True, preexec_fn=default)
print(input(), signal.getsignal(signal.SIGHUP).name, flush=True)
while (number := signal.sigwait(wanted)) != signal.SIGUSR2:
    print(number.name, flush=True)
print(child.poll())
child.kill()";
    let cluster = TestCluster::start(1);
    let mut command = Command::new("nohup");
    command.args([QUARTET, "lock", "job", "--at", &cluster.node(1).resp, "--", "python3", "-c", SCRIPT]);
    let mut holder =
        command.process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it starts");
    let mut lines = BufReader::new(holder.stdout.take().expect("it is piped")).lines().map_while(Result::ok);
    writeln!(holder.stdin.as_mut().expect("it is piped"), "input").expect("it reads");
    assert_eq!(lines.next().as_deref(), Some("input SIG_IGN"));
    let pid = Pid::from_child(&holder);
    kill_process_group(pid, Signal::HUP).expect("it runs");
    for (signal, name) in [(Signal::INT, "SIGINT"), (Signal::TERM, "SIGTERM")] {
        kill_process_group(pid, signal).expect("it runs");
        assert_eq!(lines.next().as_deref(), Some(name));
        // A second copy would be forwarded before this one.
        kill_process(pid, Signal::USR1).expect("it runs");
        assert_eq!(lines.next().as_deref(), Some("SIGUSR1"));
        kill_process(pid, signal).expect("it runs");
        assert_eq!(lines.next().as_deref(), Some(name));
    }
    kill_process(pid, Signal::USR2).expect("it runs");
    assert_eq!(lines.collect::<Vec<_>>(), ["None"]);
    assert_eq!(holder.wait().expect("it ends").code(), Some(0));
}

#[test]
#[ignore = "ci: starts processes"]
fn an_evictable_lock_gets_a_warning() {
    let cluster = TestCluster::start(1);
    let settings = ["CONFIG", "SET", "maxmemory-policy", "volatile-ttl", "maxmemory-prefixes", "cache:"];
    cluster.client().execute(&settings).expect("they are set");
    let is_warned = |key| stderr(&cluster.quartet(&["lock", key, "--", "true"])).contains("eviction policy");
    assert_eq!([is_warned("cache:job"), is_warned("job")], [true, false]);
}

#[test]
#[ignore = "ci: starts processes"]
fn the_rust_clients_exclude_each_other() {
    let cluster = TestCluster::start(1);
    let client = cluster.client();
    let options = LockOptions::new(Duration::from_secs(3_600)).owner("me");
    let mut first = client.lock("k", &options).expect("a reply").expect("it is free");
    let token = first.token();
    let before = first.valid_until();
    assert_eq!((first.renew(), first.token()), (Ok(true), token));
    assert!(
        first.valid_until() > before
            && client.get("k").expect("a reply").expect("a value").starts_with(b"me:")
    );
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        let other = nonblocking::Client::new(
            &cluster.addresses(),
            Options { deadline: TIMEOUT, ..Options::default() },
        )
        .expect("a client");
        assert!(
            other
                .lock("k", &options.clone().wait(Duration::from_millis(200)))
                .await
                .expect("a reply")
                .is_none()
        );
        assert_eq!(client.del("k"), Ok(true));
        let second = other.lock("k", &options).await.expect("a reply").expect("it is free");
        assert!(second.token() > token);
        assert_eq!((first.renew(), first.release()), (Ok(false), Ok(false)));
        assert_eq!(second.release().await, Ok(true));
    });
}
