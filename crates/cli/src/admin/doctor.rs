//! `doctor`: reports current problems, risks in case of a node failure, and how to fix them.
//!
//! A node runs the checks (`server::doctor`). If it cannot query all other nodes, this command
//! collects the statuses itself and runs the same checks. It changes nothing.

use crate::arguments::Doctor;
use console::connect::access::Access;
use console::connect::reply::json_of;
use console::connect::{self, Member, Retry};
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use quartet_client::Reply;
use server::doctor::{CATCH_UP, Report, Survey};
use std::time::Duration;

/// How long one node may take to send its status.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a node may take for its checks. It may have to finish an earlier run first.
const CHECKS_TIMEOUT: Duration = Duration::from_secs(10);
const STATUS: &[&[u8]] = &[b"QUARTET", b"STATUS"];

pub(crate) fn run(arguments: &Doctor) -> Result<Exit, Failure> {
    let access = &arguments.access;
    // Waits for a node until the deadline, and reports why none is reachable.
    connect::status(access)?;
    let report = match report_of_node(access) {
        Some(report) if report.is_complete() => report,
        _ => own_report(access)?,
    };
    if arguments.json {
        output::print_json(serde_json::json!(report))?;
    } else if report.findings.is_empty() {
        let notes = if report.notes.is_empty() { "" } else { ", but see the notes below" };
        output::print(format_args!(
            "no problems found: the cluster tolerates the failure of any one node{notes}"
        ))?;
    } else {
        report.findings.iter().try_for_each(|finding| output::print(format_args!("{finding}")))?;
    }
    if !arguments.json {
        report.notes.iter().try_for_each(|note| output::print(format_args!("{note}")))?;
    }
    Ok(if report.findings.is_empty() { Exit::Done } else { Exit::Rejected })
}

fn report_of_node(access: &Access) -> Option<Report> {
    let extended = Access { deadline: CHECKS_TIMEOUT, ..access.clone() };
    // Sent only once: a retryable request would be repeated after a second.
    let reply = connect::send(&extended, &[b"QUARTET", b"DOCTOR"], Retry::Never).ok()?;
    serde_json::from_str(json_of(&reply).ok()?).ok()
}

fn own_report(access: &Access) -> Result<Report, Failure> {
    let first = survey(access)?;
    if !first.needs_second() {
        return Ok(first.report());
    }
    std::thread::sleep(CATCH_UP);
    let mut second = survey(access)?;
    second.follow(&first);
    Ok(second.report())
}

fn survey(access: &Access) -> Result<Survey, Failure> {
    let reply = connect::send(access, STATUS, Retry::UntilDeadline)?;
    let view = connect::parse_status(&reply).map_err(Failure::bad_input)?;
    let mut survey =
        json_of(&reply).and_then(|json| Survey::new(json.as_bytes())).map_err(Failure::bad_input)?;
    let mut members =
        view.nodes.iter().map(|node| Member::new(access, &view, node)).collect::<Result<Vec<_>, _>>()?;
    let others = survey.others();
    let limit = ATTEMPT_TIMEOUT.min(access.deadline);
    let replies = connect::in_parallel(&mut members, |member| {
        others.contains(&member.id).then(|| (member.id, member.call(STATUS, limit)))
    });
    for (node, reply) in replies.into_iter().flatten() {
        match reply {
            Ok(Reply::Error(why)) | Err(quartet_client::Error { message: why, .. }) => {
                survey.add(node, Err(why))
            }
            Ok(reply) => survey.add(node, json_of(&reply).map(str::as_bytes)),
        }
    }
    Ok(survey)
}
