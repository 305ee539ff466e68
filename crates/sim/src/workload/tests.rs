//! Tests of how clients send operations and record their outcomes.

use super::*;
use crate::params::Params;
use crate::workload::tentative_mix::WeakParams;
use checker::Status;
use proto::hlc::Timestamp;
use proto::request::command::Command;
use proto::request::error::{ErrorKind, Failure};
use proto::request::outcome::{Achieved, Certificate, Outcome, State};
use proto::values::reply::Reply;

/// Two clients that only write. The second one numbers its writes and has a connection.
fn writers() -> Workload {
    let mut params = Params::usual(1).workload;
    params.clients = 2;
    params.reads_percent = 0;
    params.sequential_percent = 0;
    let mut workload = Workload::new(params, 3, Random::new(1));
    workload.connected(1, 0, SocketId(1));
    workload
}

fn next_idempotent(workload: &mut Workload) -> (RequestId, Call) {
    loop {
        let (request, call) = workload.ask(1, Instant(5)).unwrap();
        if call.id.is_some() && workload.clients[1].in_flight[&request].records.len() == 1 {
            return (request, call);
        }
        let nothing = Outcome::Failed(Failure::new(ErrorKind::NoQuorum, ""));
        workload.answered(1, request, nothing, Achieved::default(), Instant(6)).unwrap();
        workload.clients[1].again.clear();
    }
}

#[test]
fn an_idempotent_write_is_retried_until_its_outcome_is_known() {
    let mut workload = writers();
    let (request, call) = next_idempotent(&mut workload);
    workload
        .answered(1, request, Outcome::Failed(Failure::unknown()), Achieved::default(), Instant(9))
        .unwrap();
    workload.disconnected(1);
    workload.connected(1, 2, SocketId(2));
    let (again, same) = workload.ask(1, Instant(20)).unwrap();
    assert_eq!((again, &same), (RequestId(1), &call));
    // A failed retry does not turn an unknown outcome into a failure.
    let no_quorum = Outcome::Failed(Failure::new(ErrorKind::NoQuorum, ""));
    workload.answered(1, again, no_quorum, Achieved::default(), Instant(30)).unwrap();
    let (last, _) = workload.ask(1, Instant(40)).unwrap();
    let certificate = Certificate { version: Timestamp(77), ..Certificate::default() };
    let record = workload.clients[1].in_flight[&last].records[0];
    let reply = match workload.history[record].op {
        checker::OpName::Incr | checker::OpName::Append | checker::OpName::Del => Reply::Int(1),
        _ => Reply::OK,
    };
    workload
        .answered(1, last, Outcome::Done { reply, certificate }, Achieved::default(), Instant(50))
        .unwrap();
    let record = &workload.history[record];
    assert_eq!((record.status, record.invoke_ns, record.return_ns), (Status::Ok, 5, Some(50)));
    assert_eq!(record.version, Some(77));
}

/// Three clients of three nodes. Every operation that can be weak is causal, or ends there. The
/// third client carries its session.
fn weak(ladder_percent: u64) -> Workload {
    let mut params = Params::usual(1).workload;
    params.weak = WeakParams { percent: 100, hops_one_in: 100, ..params.weak };
    params.clients = 3;
    params.reads_percent = 0;
    params.pipeline = 1;
    let eventual_percent = 0;
    let deletes_percent = 30;
    let joins_one_in = 1_000_000;
    params.weak =
        WeakParams { ladder_percent, eventual_percent, deletes_percent, joins_one_in, ..params.weak };
    let mut workload = Workload::new(params, 3, Random::new(1));
    for client in 0..3 {
        workload.connected(client, client, SocketId(client as u64 + 1));
    }
    workload
}

/// The next checked write of a client that may be taken at a weak level.
fn next_weak_write(workload: &mut Workload, client: usize) -> (RequestId, Call, usize) {
    loop {
        let (request, call) = workload.ask(client, Instant(5)).unwrap();
        let operation = &workload.clients[client].in_flight[&request];
        if let ([record], true) = (&operation.records[..], call.weakest().is_weak()) {
            return (request, call, *record);
        }
        let nothing = Outcome::Failed(Failure::new(ErrorKind::NoQuorum, ""));
        workload.answered(client, request, nothing, Achieved::default(), Instant(5)).unwrap();
        workload.clients[client].again.clear();
    }
}

fn dot(number: u64) -> Dot {
    Dot { origin: proto::log::tentative::Origin::first_of(proto::ids::NodeId(1)), number }
}

fn taken(number: u64) -> Achieved {
    let level = Level::Causal;
    let state = State::Tentative;
    Achieved { level, state, dot: Some(dot(number)), ..Achieved::default() }
}

/// The reply to a write of this kind.
fn done(workload: &Workload, record: usize) -> Outcome {
    let reply = match workload.history[record].op {
        checker::OpName::Incr | checker::OpName::Append | checker::OpName::Del => Reply::Int(1),
        _ => Reply::OK,
    };
    let version = Timestamp(7);
    let as_of = Timestamp(9);
    let served_by = proto::ids::NodeId(2);
    Outcome::Done { reply, certificate: Certificate { version, as_of, served_by, ..Certificate::default() } }
}

#[test]
fn a_tentative_write_is_recorded_with_its_dot_and_level() {
    let mut workload = weak(100);
    let (request, call, place) = next_weak_write(&mut workload, 0);
    assert!(call.consistency.ladder.unwrap_or_default().steps().len() > 1, "{call}");
    // Before the reply, the history has the weakest of the levels.
    assert_eq!(workload.history[place].level.as_deref(), Some("causal"));
    let outcome = done(&workload, place);
    workload.answered(0, request, outcome, taken(4), Instant(8)).unwrap();
    let line = workload.history[place].to_line();
    for part in [
        r#""dots":[["n1.0.1",4]]"#,
        r#""state":"tentative""#,
        r#""level":"causal""#,
        r#""version":7"#,
        r#""as_of":9"#,
        r#""node":"n2""#,
        r#""status":"ok""#,
    ] {
        assert!(line.contains(part), "{part} is not in {line}");
    }
    assert_eq!(workload.history[place].validate(), Ok(()));
    assert_eq!(workload.acknowledged().collect::<Vec<_>>(), [dot(4)]);
    assert_eq!(workload.stats.weak, 1);
}

#[test]
fn replies_that_violate_their_level_are_errors() {
    for (achieved, why) in [
        (Achieved { dot: None, ..taken(1) }, "without its dot"),
        (Achieved { state: State::Committed, ..taken(1) }, "reported as committed"),
        (Achieved { level: Level::Eventual, ..taken(1) }, "requested at causal"),
        (Achieved { level: Level::Sequential, ..taken(1) }, "requested at causal"),
    ] {
        let mut workload = weak(0);
        let (request, _, place) = next_weak_write(&mut workload, 0);
        let outcome = done(&workload, place);
        let error = workload.answered(0, request, outcome, achieved, Instant(8)).unwrap_err();
        assert!(error.contains(why), "{error}");
    }
}

#[test]
fn a_retried_weak_write_is_recorded_as_unknown() {
    let mut workload = weak(0);
    let (request, call, place) = loop {
        let (request, call, place) = next_weak_write(&mut workload, 1);
        if call.id.is_some() {
            break (request, call, place);
        }
        let outcome = done(&workload, place);
        workload.answered(1, request, outcome, taken(1), Instant(6)).unwrap();
    };
    workload
        .answered(1, request, Outcome::Failed(Failure::unknown()), Achieved::default(), Instant(9))
        .unwrap();
    let (again, same) = workload.ask(1, Instant(20)).unwrap();
    assert_eq!(call.id, same.id);
    let outcome = done(&workload, place);
    workload.answered(1, again, outcome, taken(5), Instant(30)).unwrap();
    let record = &workload.history[place];
    assert_eq!((record.status, record.return_ns, record.version), (Status::Unknown, None, None));
    assert!(record.dots.is_empty() && record.validate().is_ok());
    // The cluster must resolve it all the same.
    assert!(workload.acknowledged().any(|owed| owed == dot(5)));
}

#[test]
fn an_imported_token_applies_only_to_its_connection() {
    let mut workload = weak(0);
    workload.params.weak.joins_one_in = 1;
    workload.clients[2].token = Some((Bytes::from_static(b"token"), 4));
    let (request, call) = loop {
        let (request, call) = workload.ask(0, Instant(5)).unwrap();
        if matches!(call.parsed(), Command::SessionResume { .. }) {
            break (request, call);
        }
        let nothing = Outcome::Failed(Failure::new(ErrorKind::NoQuorum, ""));
        workload.answered(0, request, nothing, Achieved::default(), Instant(5)).unwrap();
    };
    assert_eq!(call.parsed(), Command::SessionResume { token: Bytes::from_static(b"token") });
    let reply = Reply::OK;
    let certificate = Certificate::default();
    workload
        .answered(0, request, Outcome::Done { reply, certificate }, Achieved::default(), Instant(6))
        .unwrap();
    workload.params.weak.joins_one_in = 1_000_000;
    let (_, _, place) = next_weak_write(&mut workload, 0);
    assert_eq!(workload.history[place].joins, [("2".to_owned(), 4)]);
    workload.disconnected(0);
    workload.connected(0, 1, SocketId(9));
    assert!(workload.clients[0].joins.is_empty());
}

#[test]
fn after_quiescence_every_node_is_read_at_every_level() {
    let mut workload = weak(0);
    let (request, _, place) = next_weak_write(&mut workload, 0);
    let outcome = done(&workload, place);
    workload.answered(0, request, outcome, taken(1), Instant(6)).unwrap();
    workload.close();
    for client in &mut workload.clients {
        client.final_requests.clear();
    }
    workload.settle(&[0, 1, 2]);
    let key = workload.history[place].key.clone();
    for client in 0..3 {
        assert_eq!(workload.home(client), Some(client));
        let asked: Vec<(Level, String)> = workload.clients[client]
            .final_requests
            .iter()
            .map(|asked| (asked.level.unwrap(), asked.keys().collect()))
            .collect();
        for level in Level::ALL {
            assert!(asked.contains(&(level, key.clone())), "{asked:?}");
        }
    }
    let (request, call) = workload.ask(1, Instant(50)).unwrap();
    assert!(workload.clients[1].in_flight[&request].asked.settled);
    assert_eq!(call.consistency.ladder.unwrap_or_default().steps().len(), 1);
    assert!(workload.history.last().is_some_and(|record| record.settled));
}

#[test]
fn a_lost_connection_leaves_operations_unknown() {
    let mut workload = writers();
    workload.connected(0, 0, SocketId(1));
    let (request, _) = workload.ask(0, Instant(5)).unwrap();
    let records = workload.clients[0].in_flight[&request].records.clone();
    workload.disconnected(0);
    assert!(records.iter().all(|record| workload.history[*record].status == Status::Unknown));
    assert!(!workload.awaits(0, SocketId(1), request));
}
