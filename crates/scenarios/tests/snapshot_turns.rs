//! A returning node with four workers needs a snapshot of every shard, and fetches them in turn.

use crate::cluster::Cluster;
use proto::ids::{GroupId, NodeId};
use proto::peer::{Message, SnapshotStep};
use proto::values::reply::Reply;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use worker::config::CatchUpBudgets;

const SHARDS: usize = 6;

/// The transfers of shards, as the network sees them.
#[derive(Default)]
struct Seen {
    offers: usize,
    declines: usize,
    running: BTreeSet<GroupId>,
    most_running: usize,
    installed: usize,
    /// Whether the pieces of the first transfer's group are lost.
    is_first_stalled: bool,
    first: Option<GroupId>,
}

impl Seen {
    /// Returns whether the message is lost.
    fn note(&mut self, group: GroupId, step: &SnapshotStep) -> bool {
        match step {
            SnapshotStep::Fragment { .. } => {}
            SnapshotStep::Offer { .. } => self.offers += 1,
            SnapshotStep::Declined { .. } => self.declines += 1,
            SnapshotStep::Want { .. } => {
                self.first.get_or_insert(group);
                self.running.insert(group);
                self.most_running = self.most_running.max(self.running.len());
            }
            SnapshotStep::Finished { installed, .. } => {
                self.installed += usize::from(self.running.remove(&group) && *installed);
            }
            SnapshotStep::Piece { .. } => return self.is_first_stalled && self.first == Some(group),
            SnapshotStep::Tables { .. } | SnapshotStep::Received { .. } => {}
        }
        false
    }
}

fn returning(nodes: u16, is_first_stalled: bool) -> (Cluster, Rc<RefCell<Seen>>) {
    let cluster = Cluster::stopped(nodes, SHARDS as u32).configured(|config| {
        config.cores = 4;
        config.catch_up = CatchUpBudgets::scaled(1_000, 1);
    });
    let mut cluster = cluster.upgraded();
    let write_all = |cluster: &mut Cluster| {
        for key in 0..60 {
            assert_eq!(cluster.call(0, &format!("SET k{key} <10000B>")), Reply::OK);
        }
        cluster.pass(600);
    };
    write_all(&mut cluster);
    cluster.kill(2);
    cluster.pass(1_500);
    write_all(&mut cluster);
    let seen = Rc::new(RefCell::new(Seen { is_first_stalled, ..Seen::default() }));
    let noted = seen.clone();
    cluster.lost = Some(Box::new(move |message| match message {
        Message::Snapshot { group, step } if group.shard().is_some() => noted.borrow_mut().note(*group, step),
        _ => false,
    }));
    cluster.delay_ms = 20;
    cluster.start(2);
    (cluster, seen)
}

#[test]
fn a_node_fetches_one_large_snapshot_at_a_time() {
    let (mut cluster, seen) = returning(3, false);
    cluster.until("all are installed", |_| seen.borrow().installed == SHARDS);
    let seen = seen.borrow();
    assert_eq!(seen.most_running, 1);
    assert!(seen.declines > 0);
    assert!(seen.offers < 2 * SHARDS, "{}", seen.offers);
}

#[test]
fn a_transfer_without_progress_loses_its_turn() {
    let (mut cluster, seen) = returning(3, true);
    cluster.until("the others are installed", |_| seen.borrow().installed == SHARDS - 1);
    cluster.until("its second attempt", |cluster| {
        let mut transfers = cluster.workers().flat_map(|core| core.status(cluster.now).transfers);
        transfers.any(|it| Some(GroupId(it.group)) == seen.borrow().first && it.attempt == Some(2))
    });
    assert_eq!(seen.borrow().most_running, 1);
}

#[test]
fn a_declined_snapshot_is_not_offered_again_before_its_turn() {
    let (mut cluster, seen) = returning(3, true);
    cluster.pass(2_500);
    assert_eq!(seen.borrow().offers, SHARDS);
    let transfers = cluster.workers().flat_map(|core| core.status(cluster.now).transfers);
    assert_eq!(transfers.filter(|it| it.outgoing).count(), 1);
}

#[test]
fn a_snapshot_for_a_quorum_does_not_wait_for_another() {
    let (mut cluster, seen) = returning(4, true);
    cluster.pass(1_000);
    assert_eq!(seen.borrow().installed, 0);
    let stalled = seen.borrow().first.expect("a transfer has begun");
    let replicas = cluster.workers().next().expect("it runs").routing().replicas(stalled).to_vec();
    let other = (1..=4).position(|node| !replicas.contains(&NodeId(node))).expect("one has no replica");
    cluster.kill(other);
    cluster.until("a snapshot is installed", |_| seen.borrow().installed > 0);
    assert_eq!(seen.borrow().most_running, 2);
}
