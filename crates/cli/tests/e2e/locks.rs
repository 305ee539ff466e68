//! `quartet lock`, and the locks of the Rust clients.

use crate::support::TIMEOUT;
use crate::support::harness::{TestCluster, expect_exit, stdout};
use crate::support::lines::Running;
use quartet_client::{LockOptions, Options, nonblocking};
use rustix::process::Signal;
use std::time::Duration;

/// Prints the token, and runs a child that ignores SIGTERM.
const STUBBORN: &str = "trap '' TERM; echo $QUARTET_LOCK_TOKEN; sleep 600; true";

fn hold(cluster: &TestCluster, ttl: &str, script: &str) -> Running {
    Running::start(&cluster.node(1).resp, &["lock", "job", "--ttl", ttl, "--", "sh", "-c", script])
}

#[test]
#[ignore = "ci: starts processes"]
fn a_holder_that_cannot_renew_is_fenced_and_ends_its_command() {
    let mut cluster = TestCluster::start(1);
    let first = hold(&cluster, "3s", STUBBORN);
    let token: u64 = first.line().parse().expect("a token");
    let second = hold(&cluster, "3s", STUBBORN);
    first.signal(Signal::STOP);
    assert!(second.line().parse::<u64>().expect("a token") > token);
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
    let next = hold(&cluster, "1h", "echo next; exec sleep 600");
    holder.signal(Signal::TERM);
    assert_eq!((holder.exit_code(), next.line().as_str()), (Some(143), "next"));
    next.signal(Signal::KILL);
    assert_eq!(next.exit_code(), None, "the command ends with its holder");
}

#[test]
#[ignore = "ci: starts processes"]
fn the_rust_clients_exclude_each_other() {
    let cluster = TestCluster::start(1);
    let (client, options) = (cluster.client(), LockOptions::new(Duration::from_secs(3_600)).owner("me"));
    let mut first = client.lock("k", &options).expect("a reply").expect("it is free");
    let (token, before) = (first.token(), first.valid_until());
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
