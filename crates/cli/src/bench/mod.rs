//! `bench`: how fast a cluster answers, or a Redis or etcd beside it.
//!
//! `workload::run` makes the load. Here are who gets it, and what is told of it.

mod page;
mod report;

use crate::arguments::{Bench, BenchKeys, BenchLoad, BenchStore};
use crate::connect::view::View;
use crate::connect::{self, Retry};
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output;
use crate::terminal::progress::Progress;
use proto::level::Level;
use report::Report;
use std::net::{SocketAddr, ToSocketAddrs};
use std::time::Duration;
use workload::run::{Choice, Load};
use workload::session::Session;
use workload::{etcd, resp};

/// Time at the beginning that does not count.
const WARMUP: Duration = Duration::from_secs(1);

pub(crate) fn run(arguments: &Bench) -> Result<Exit, Failure> {
    let password = connect::password(&arguments.access)?;
    let load = load_of(arguments, addresses(arguments)?);
    if arguments.follow_slots && (arguments.store != BenchStore::Quartet || load.choice != Choice::Uniform) {
        return Err(Failure::bad_input(
            "--follow-slots is for Quartet with uniform keys; leave it out, or use --load put, get or mixed",
        ));
    }
    if arguments.wait.is_some() && arguments.store == BenchStore::Etcd {
        return Err(Failure::bad_input(
            "etcd has no WAIT, and always waits for a majority; leave --wait out",
        ));
    }
    let level = match (arguments.store, arguments.consistency) {
        (BenchStore::Quartet, level) if level != Level::Linearizable => Some(level.name()),
        _ => None,
    };
    let session = |address: SocketAddr| match arguments.store {
        BenchStore::Etcd => Session::Etcd(etcd::Session::new(address.to_string(), false)),
        _ => Session::Resp(resp::Session::new(level, password.clone()).waiting_for(arguments.wait)),
    };
    let mut progress = Progress::new(false);
    if !arguments.no_fill {
        let told = |done| progress.show(format_args!("writes {done} of {} keys", load.keys));
        workload::run::fill(&load, &session, told).map_err(broken)?;
    }
    let span = load.spans.1;
    let told = |passed: Duration, a_second| {
        let (passed, span) = (passed.as_secs_f64(), span.as_secs_f64());
        let done = ((passed / span).min(1.0) * 20.0) as usize;
        progress
            .show(format_args!("[{:<20}] {passed:.0} of {span:.0} s, {a_second} a second", "=".repeat(done)));
    };
    let figures = workload::run::run(&load, &session, told).map_err(broken)?;
    drop(progress);
    let report = Report::new(arguments, &figures);
    if let Some(file) = &arguments.html {
        std::fs::write(file, page::page(&report))
            .map_err(|error| Failure::bad_input(format!("{}: {error}", file.display())))?;
    }
    match arguments.json {
        true => output::print_json(report.json())?,
        false => output::print_lines(format_args!("{report}"))?,
    }
    if figures.errors > 0 {
        let why = figures.first_error.as_deref().unwrap_or_default();
        return Err(Failure::new(
            Exit::Rejected,
            format!("{} requests were refused; the first: {why}", figures.errors),
        ));
    }
    Ok(Exit::Done)
}

fn broken(why: String) -> Failure {
    Failure::new(Exit::Unreachable, why)
}

/// Of a Quartet all nodes that are up; of others those that were named. With them `Load::leaders`.
fn addresses(arguments: &Bench) -> Result<(Vec<SocketAddr>, Vec<usize>), Failure> {
    let mut leaders = Vec::new();
    let access = &arguments.access;
    let named = match arguments.store {
        BenchStore::Quartet => {
            let view =
                View::from_reply(&connect::send(access, &[b"QUARTET", b"STATUS"], Retry::UntilDeadline)?);
            let view = view.map_err(|_| {
                Failure::bad_input("this is no Quartet; name what it is with --store redis or --store etcd")
            })?;
            let up = || view.nodes.iter().filter(|node| node.state == "up");
            for shard in view.shards.iter().filter(|_| arguments.follow_slots) {
                let leader = up().position(|node| Some(node.id) == shard.leader);
                leaders.resize(usize::from(shard.last_slot) + 1, leader.unwrap_or(0));
            }
            up().map(|node| node.resp.clone()).collect()
        }
        _ if access.at.is_empty() => {
            return Err(Failure::bad_input("name its addresses with --at HOST:PORT,…"));
        }
        _ => access.at.clone(),
    };
    let resolved = |address: String| {
        let found = address.to_socket_addrs().ok().and_then(|mut found| found.next());
        found.ok_or_else(|| Failure::bad_input(format!("{address:?} is no HOST:PORT that can be found")))
    };
    Ok((named.into_iter().map(resolved).collect::<Result<_, _>>()?, leaders))
}

fn load_of(arguments: &Bench, (addresses, leaders): (Vec<SocketAddr>, Vec<usize>)) -> Load {
    let (reads, is_ycsb) = match arguments.load {
        BenchLoad::Put => (0.0, false),
        BenchLoad::Get => (1.0, false),
        BenchLoad::Mixed => (0.5, false),
        BenchLoad::A | BenchLoad::F => (0.5, true),
        BenchLoad::B | BenchLoad::D | BenchLoad::E => (0.95, true),
        BenchLoad::C => (1.0, true),
    };
    let choice = match (arguments.load, arguments.distribution) {
        (BenchLoad::D, _) => Choice::Latest,
        (_, Some(BenchKeys::Zipfian)) => Choice::Zipfian,
        (_, None) if is_ycsb => Choice::Zipfian,
        _ => Choice::Uniform,
    };
    Load {
        addresses,
        leaders,
        connections: arguments.connections as usize,
        pipeline: arguments.pipeline as usize,
        reads,
        scans: arguments.load == BenchLoad::E,
        reads_before_writes: arguments.load == BenchLoad::F,
        choice,
        keys: arguments.keys,
        value_bytes: arguments.value_size,
        rate: arguments.rate.map(f64::from),
        spans: (WARMUP.min(arguments.span), arguments.span),
    }
}
