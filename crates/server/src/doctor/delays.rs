//! Notes on the slowest recent command and the longest recent wait of any node's clients.

use super::finding::{Finding, Kind};
use super::survey::Survey;
use proto::request::timing::WaitCause;
use proto::status::{Delay, WorstDelays};

/// A command that runs for this long delays other clients noticeably.
const NOTABLE_EXECUTION_US: u64 = 100_000;
/// Shorter waits are normal during a failover, and between regions.
const NOTABLE_WAIT_US: u64 = 1_000_000;

pub(super) fn notes(survey: &Survey) -> impl Iterator<Item = Finding> {
    let worst = |pick: fn(&WorstDelays) -> &Option<Delay>, least_us: u64| {
        let all = survey.statuses.values().filter_map(|it| Some((it.node, pick(&it.delays).as_ref()?)));
        all.filter(|(_, delay)| delay.duration_us >= least_us).max_by_key(|(_, delay)| delay.duration_us)
    };
    let command = worst(|delays| &delays.slowest_command, NOTABLE_EXECUTION_US).map(|(node, delay)| {
        Kind::SlowCommand.finding(
            [node],
            format!("{}, and blocked a worker meanwhile", describe(node, delay, "ran for")),
            format!("run SLOWLOG GET at node {node} to see its arguments and its client"),
        )
    });
    let wait = worst(|delays| &delays.longest_wait, NOTABLE_WAIT_US).map(|(node, delay)| {
        let cause = WaitCause::ALL.into_iter().find(|cause| Some(cause.name()) == delay.cause.as_deref());
        Kind::LongWait.finding(
            [node],
            format!(
                "{}, {}",
                describe(node, delay, "waited"),
                cause.map_or("for an unknown reason", explain)
            ),
            format!("run QUARTET WAITS at node {node} to see the latest such requests"),
        )
    });
    command.into_iter().chain(wait)
}

fn describe(node: u64, Delay { command, duration_us, age_s, .. }: &Delay, verb: &str) -> String {
    let command = command.replace('|', " ").to_uppercase();
    let ms = duration_us / 1_000;
    format!("{age_s} s ago, {command} from a client of node {node} {verb} {ms} ms")
}

fn explain(cause: WaitCause) -> &'static str {
    match cause {
        WaitCause::Worker => "for a worker that was busy with a slow command or too many requests",
        WaitCause::Connection => "for the earlier requests of its connection",
        WaitCause::Session => "for the writes on which its session depends",
        WaitCause::Lock => "for a key that a cross-shard transaction had locked",
        WaitCause::Quorum => "for its shard's leader and quorum",
        WaitCause::Replica => "for the link to a replica, or for its disk",
    }
}
