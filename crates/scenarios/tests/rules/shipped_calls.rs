//! The rules of shipped calls. These stories have five nodes, so that the sequencer lacks shards.

use super::only_without;
use crate::cluster::lines::script;
use crate::cluster::{Cluster, text};
use crate::remote_values::{fill, leader_of, remote_keys, settled};
use instruments::Planted;
use proto::peer::Message;
use proto::request::command::Request;
use proto::values::reply::Reply;

/// A cluster with a long list that the sequencer lacks. Returns the sequencer, the list, and
/// another such key.
fn with_remote_list(planted: Planted) -> (Cluster, usize, String, String) {
    let (mut cluster, sequencer) = settled(Cluster::with_bug(5, 8, planted));
    let [list, other] = remote_keys(&cluster, sequencer);
    fill(&mut cluster, &format!("RPUSH {list}"), "#", 20_000);
    (cluster, sequencer, list, other)
}

#[test]
fn the_vote_checks_the_version_of_an_answer() {
    only_without(Planted::ShippedVersionUnchecked, |planted| {
        let (mut cluster, sequencer, list, other) = with_remote_list(planted);
        cluster.lost = Some(Box::new(
            |message| matches!(message, Message::Batch { message, .. } if message.sub_batch().is_some()),
        ));
        // The batch's time is ahead of the direct write, which otherwise repeats the run too.
        cluster.ahead_ms[sequencer] = 200;
        let pop = cluster.send_request(
            sequencer,
            Request::new(script(&format!("{list} {other}"), &format!("LPOP {list}"))),
        );
        cluster.pass(1);
        cluster.ahead_ms[sequencer] = 0;
        cluster.pass(20);
        assert_eq!(cluster.call(leader_of(&cluster, &list), &format!("LPOP {list}")), text("0"));
        cluster.lost = None;
        cluster.reply_to(sequencer, pop) == text("1")
    });
}

#[test]
fn a_result_counts_only_after_the_same_earlier_calls() {
    only_without(Planted::AnswerOfOtherCalls, |planted| {
        let (mut cluster, sequencer, list, other) = with_remote_list(planted);
        let source = format!("LLEN {list};LPOP {list};LLEN {list}");
        let request =
            cluster.send_request(sequencer, Request::new(script(&format!("{list} {other}"), &source)));
        cluster.reply_to(sequencer, request) == Reply::Int(19_999)
    });
}
