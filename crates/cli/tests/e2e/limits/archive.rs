//! An archive that has its base before a test writes, so that the writes reach it as log entries.

use crate::support::harness::{QUARTET, TestCluster};
use crate::support::process::Process;
use crate::support::socket::until;
use crate::support::web;
use rustix::process::Signal;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::SystemTime;

pub(super) struct Archive {
    archiver: Process,
    location: PathBuf,
}

impl Archive {
    pub(super) fn follow(cluster: &TestCluster) -> Archive {
        let location = cluster.dir.path().join("archive");
        let ready = cluster.dir.path().join("archive-ready");
        let mut command = Command::new(QUARTET);
        command.arg("backup").arg(&location).args(["--follow", "--at", &cluster.node(1).resp]);
        let archiver = Process::spawn(command.arg("--ready-file").arg(&ready).stdout(Stdio::null()));
        until("the archive has a base", || ready.exists());
        Archive { archiver, location }
    }

    /// Calls `check` with the address and a level of a node that has all writes until now.
    pub(super) fn assert_restores(mut self, cluster: &TestCluster, check: impl Fn(&str, &str)) {
        eprintln!("archive and restore");
        let now = SystemTime::UNIX_EPOCH.elapsed().expect("it is after 1970").as_secs_f64();
        let is_later = |line: &str| {
            let time = line.strip_prefix("quartet_restorable_timestamp_seconds ");
            time.is_some_and(|time| time.parse::<f64>().expect("a number") > now)
        };
        until("the archive reaches this time", || {
            web::get(&cluster.node(1).http, "/metrics").text().lines().any(is_later)
        });
        self.archiver.signal(Signal::TERM);
        assert_eq!(self.archiver.exit_code(), Some(0));
        super::assert_restores(&self.location, check);
    }
}
