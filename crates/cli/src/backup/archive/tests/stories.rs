//! What the archiver does about one mishap, and what it and `doctor` say.

use super::node::Node;
use super::world::{DAY, HOUR, MINUTE, SECOND, World};
use crate::backup::choice::Choice;
use crate::backup::fault::Kind;
use crate::backup::sources::Wanted;
use metadata::archive::Expectation;
use proto::hlc::Timestamp;
use std::time::Duration;

/// A world whose archive is restorable.
fn archiving(keep_for: Option<Duration>) -> World {
    let mut world = World::new(1, keep_for);
    world.run(2 * MINUTE);
    world.check_reported().unwrap();
    world
}

fn chains(world: &World) -> usize {
    world.sources(Wanted::All, None).unwrap().chains().count()
}

/// Stops the archiver for this long, and returns its last restorable time.
fn pause(world: &mut World, span: Duration) -> Timestamp {
    let last = world.stop().unwrap();
    world.is_supervised = false;
    world.skip(span);
    world.is_supervised = true;
    last
}

/// One of each kind of file in a chain, by a part of its name.
const FILES: [&str; 3] = ["snapshot-", "base.json", "entries-00000001-"];

/// Keeps so many halves of the newest file that has this part in its name.
fn truncate(world: &World, part: &str, halves: usize) {
    let mut store = world.store.state();
    let (_, content) = store.files.iter_mut().rfind(|(name, _)| name.contains(part)).unwrap();
    content.truncate(content.len() * halves / 2);
}

/// Archives a new cluster with so many keys for a while, and returns the keys that it has then.
fn archive_another(world: &mut World, cluster: &str, keys: u64) -> u64 {
    *world.node() = Node::new(cluster.to_owned(), world.true_ms());
    for _ in 0..keys {
        world.node().write();
    }
    world.run(2 * MINUTE);
    world.stop().unwrap();
    world.node().writes.len() as u64
}

#[test]
fn an_archiver_that_may_not_write_fails_at_its_start() {
    let mut world = World::new(1, None);
    world.store.state().write_fault = Some(Kind::Rejection);
    world.run(20 * SECOND);
    assert!(world.exits[0].why.starts_with("cannot copy a base"), "{:?}", world.exits);
    world.run(3 * MINUTE);
    assert!(world.doctor_finds("archive_behind") && world.printed("advances again") == 0);
}

#[test]
fn timeouts_between_rejections_do_not_keep_an_archiver_running() {
    let mut world = archiving(None);
    world.is_supervised = false;
    for kind in [Kind::Rejection, Kind::Outage, Kind::Rejection, Kind::Outage] {
        world.node().fault = Some(kind);
        world.run(20 * SECOND);
    }
    assert_eq!(world.exits, [], "only a rejection ends it");
    world.node().fault = Some(Kind::Rejection);
    world.run(5 * SECOND);
    std::assert_matches!(&world.exits[..], [only] if only.kind == Kind::Rejection, "{:?}", world.exits);
}

#[test]
fn a_success_forgives_earlier_rejections() {
    let mut world = archiving(None);
    for _ in 0..3 {
        for fault in [Some(Kind::Rejection), Some(Kind::Outage), None] {
            world.node().fault = fault;
            world.run(40 * SECOND);
        }
    }
    assert_eq!(world.exits, []);
}

#[test]
fn a_warning_outlasts_restarts_until_the_archiver_is_retired() {
    let mut world = archiving(None);
    pause(&mut world, HOUR);
    world.is_supervised = false;
    world.node().restart();
    world.run(MINUTE);
    assert!(world.doctor_finds("archive_behind"));
    world.node().expectation = Expectation::Off;
    assert!(!world.doctor_finds("archive_behind"));
}

#[test]
fn after_a_restore_a_missing_archiver_is_a_note_for_an_hour() {
    let mut world = archiving(None);
    world.is_supervised = false;
    world.node().restore_as("successor".to_owned());
    let findings =
        |world: &World| ["archiver_awaited", "archive_behind"].map(|kind| world.doctor_finds(kind));
    world.run(59 * MINUTE);
    assert_eq!((findings(&world), world.exits.len()), ([true, false], 1));
    world.run(2 * MINUTE);
    assert_eq!(findings(&world), [false, true]);
}

#[test]
fn an_emptied_location_gets_a_new_base_and_keeps_no_useless_objects() {
    let mut world = archiving(None);
    world.store.state().files.clear();
    world.run(3 * MINUTE);
    world.check_reported().unwrap();
    assert_eq!(
        (world.printed("have disappeared"), world.printed("the base is complete"), chains(&world)),
        (1, 2, 1)
    );
}

#[test]
fn a_truncated_file_is_not_reported_as_restorable_and_gets_a_new_base() {
    for (file, halves) in FILES.into_iter().flat_map(|file| [(file, 0), (file, 1)]) {
        let mut world = archiving(None);
        truncate(&world, file, halves);
        world.store.state().capacity_bytes = Some(0);
        world.run(3 * MINUTE);
        assert_eq!((world.node().reported(), world.printed("changed their size")), (None, 1), "{file}");
        world.store.state().capacity_bytes = None;
        world.run(6 * MINUTE);
        world.check_reported().unwrap();
    }
}

#[test]
fn a_listing_finds_an_empty_file() {
    for file in FILES {
        let mut world = archiving(None);
        world.stop().unwrap();
        truncate(&world, file, 0);
        let sources = world.sources(Wanted::All, None).unwrap();
        assert_eq!((sources.ranges().len(), sources.problems().len()), (0, 1), "{file}");
    }
}

#[test]
fn a_truncated_chain_does_not_count_as_the_last_state_before_the_cutoff() {
    for (file, halves) in FILES.into_iter().flat_map(|file| [(file, 0), (file, 1)]) {
        let mut world = archiving(None);
        let [older, last] = [(); 2].map(|()| {
            let end = pause(&mut world, HOUR);
            world.run(2 * MINUTE);
            end
        });
        pause(&mut world, 2 * HOUR);
        truncate(&world, file, halves);
        world.keep_for = Some(HOUR);
        world.run(2 * MINUTE);
        assert_eq!([older, last].map(|at| world.keys_at("cluster-0", at).is_ok()), [false, true], "{file}");
    }
}

#[test]
fn a_lost_archive_is_not_reported_and_fails_the_stop() {
    let mut world = archiving(None);
    world.store.state().files.clear();
    assert!(world.stop().unwrap_err().why.contains("no time that can be restored"));
    assert_eq!(world.node().reported(), None);

    let mut world = archiving(None);
    world.store.state().files.clear();
    world.store.state().capacity_bytes = Some(0);
    world.run(90 * SECOND);
    assert_eq!((world.node().reported(), world.printed("advances again")), (None, 0));
}

#[test]
fn a_full_location_is_freed_by_retention_and_not_filled_by_failed_bases() {
    let mut world = archiving(Some(7 * DAY));
    world.run(20 * MINUTE);
    pause(&mut world, HOUR);
    world.run(2 * MINUTE);
    pause(&mut world, 8 * DAY);
    let files = world.store.state().files.clone();
    let base_bytes = files.iter().rfind(|(name, _)| name.contains("snapshot")).unwrap().1.len();

    // There is room for the shard of a base, but not for its manifest.
    world.keep_for = None;
    let used_bytes = world.store.state().bytes();
    world.store.state().capacity_bytes = Some(used_bytes + base_bytes);
    world.run(5 * MINUTE);
    assert!(world.stop().is_err() && world.printed("cannot copy a base") == 6);
    assert!(world.store.state().files == files && world.printed("advances again") == 0);

    world.keep_for = Some(7 * DAY);
    world.store.state().capacity_bytes = Some(used_bytes);
    world.run(MINUTE);
    assert_eq!(world.printed("which is not needed"), 1);
}

#[test]
fn the_last_state_before_a_long_gap_stays_until_a_later_one_is_old() {
    let mut world = archiving(Some(DAY));
    let last = pause(&mut world, 8 * DAY);
    world.skip(23 * HOUR);
    assert!(world.keys_at("cluster-0", last).is_ok());
    world.skip(3 * HOUR);
    assert!(world.keys_at("cluster-0", last).is_err() && world.printed("removed archive/cluster-0/") == 1);
}

#[test]
fn retention_keeps_the_history_of_the_period_and_no_more() {
    let mut world = archiving(Some(2 * DAY));
    world.skip(10 * DAY);
    let sources = world.sources(Wanted::All, None).unwrap();
    let [(_, from, _)] = sources.ranges()[..] else { panic!("the archive has a gap") };
    let kept_hours = (world.true_ms() - from.wall_ms()) / 3_600_000;
    assert!((48..75).contains(&kept_hours), "{kept_hours}");
}

#[test]
fn a_chain_that_cannot_be_removed_does_not_keep_the_others() {
    let mut world = archiving(None);
    let first = world.store.state().files.keys().next().cloned();
    world.store.state().locked = first;
    for _ in 0..2 {
        pause(&mut world, HOUR);
        world.run(2 * MINUTE);
    }
    pause(&mut world, 2 * HOUR);
    world.keep_for = Some(HOUR);
    world.run(2 * MINUTE);
    assert_eq!((world.printed("is locked"), world.printed("which is not needed")), (1, 1));
}

#[test]
fn clocks_that_jump_ahead_remove_no_history() {
    let mut world = archiving(Some(7 * DAY));
    let (first, _) = world.check_reported().unwrap();
    world.skip(3 * DAY);
    world.node_ahead_ms = (30 * DAY).as_millis() as u64;
    world.host.machine().ahead_ms = world.node_ahead_ms as i64;
    world.skip(2 * HOUR);
    world.node_ahead_ms = 0;
    world.host.machine().ahead_ms = 0;
    pause(&mut world, HOUR);
    world.skip(2 * HOUR);
    assert!(world.keys_at("cluster-0", first).is_ok() && world.printed("removed") == 0);
}

#[test]
fn retention_warns_about_another_cluster_and_leaves_its_chains() {
    let mut world = archiving(Some(HOUR));
    let (last, keys) = world.check_reported().unwrap();
    world.node().restore_as("successor".to_owned());
    world.skip(3 * DAY);
    assert_eq!(
        (world.printed("remove archive/cluster-0/ manually"), world.keys_at("cluster-0", last).unwrap()),
        (1, keys)
    );
}

#[test]
fn while_the_time_is_ahead_the_archiver_doctor_and_a_restore_warn() {
    let mut world = archiving(None);
    world.run(5 * MINUTE);
    let (before, _) = world.check_reported().unwrap();
    world.run(2 * MINUTE);
    world.node_ahead_ms = 3_600_000;
    world.host.machine().ahead_ms = 3_600_000;
    world.run(10 * SECOND);
    world.node_ahead_ms = 0;
    world.host.machine().ahead_ms = 0;
    world.run(10 * SECOND);
    let by_clock = Timestamp::from_wall_ms(world.true_ms());
    world.run(2 * MINUTE);
    assert!(world.doctor_finds("time_ahead") && world.printed("ahead of this machine's clock") == 1);
    let remarks = |at| Choice::at(&world.sources(Wanted::At(at), None).unwrap(), at).unwrap().remarks(true);
    assert!(
        remarks(before).is_empty() && remarks(by_clock)[0].contains("about 3599 s ahead"),
        "{:?}",
        remarks(by_clock)
    );
    let store = world.sources(Wanted::All, None).unwrap().store().clone();
    let converted = |at| crate::backup::sources::cluster_time(&store, None, at).unwrap();
    let ahead_ms = converted(by_clock).unwrap().wall_ms() - by_clock.wall_ms();
    assert!(ahead_ms.abs_diff(3_599_000) < 1_000 && converted(before).is_none(), "{ahead_ms}");
    let before_jump = Timestamp::from_wall_ms(by_clock.wall_ms() - 25_000);
    assert_eq!([before_jump, by_clock].map(|at| remarks(at)[0].contains("already existed")), [true, false]);

    world.kill();
    world.is_supervised = false;
    world.run(4 * MINUTE);
    assert!(world.doctor_finds("archive_behind"));
}

#[test]
fn a_successor_is_newer_than_a_cluster_whose_time_was_ahead() {
    for is_ahead_from_its_start in [false, true] {
        let mut world = if is_ahead_from_its_start { World::new(1, None) } else { archiving(None) };
        world.node_ahead_ms = 3 * 3_600_000;
        world.run(MINUTE);
        world.node_ahead_ms = 0;
        world.run(MINUTE);
        world.stop().unwrap();
        assert!(world.restore_latest(None).unwrap().1.contains("is in the future"));

        let keys = archive_another(&mut world, "successor", 200);
        let (restored, remarks) = world.restore_latest(None).unwrap();
        assert!(restored == keys && remarks.contains("cluster cluster-0 has data as of"), "{remarks}");
        if !is_ahead_from_its_start {
            world.is_supervised = false;
            world.skip(DAY);
            assert_eq!(world.restore_latest(None).unwrap().0, keys);
        }
    }
}

#[test]
fn a_successor_is_the_newest_although_the_clock_of_its_archiver_was_behind() {
    let mut world = archiving(None);
    world.stop().unwrap();
    world.host.machine().ahead_ms = -3 * 3_600_000;
    let keys = archive_another(&mut world, "successor", 200);
    assert_eq!((world.restore_latest(None).unwrap().0, world.printed("ahead of this machine's")), (keys, 1));
}

#[test]
fn a_successor_is_restored_unless_it_has_under_a_tenth_of_the_keys() {
    let mut world = archiving(None);
    for _ in 0..200 {
        world.node().write();
    }
    world.stop().unwrap();
    let earlier = world.node().writes.len() as u64;
    *world.node() = Node::new("successor".to_owned(), world.true_ms());
    let restored = |world: &World, cluster| world.restore_latest(cluster).map(|(keys, _)| keys);
    world.run(MINUTE);
    let why = restored(&world, None).unwrap_err().message.unwrap();
    assert!(
        why.contains("cluster successor") && why.contains(&format!("cluster cluster-0 had {earlier} keys")),
        "{why}"
    );
    assert_eq!(restored(&world, Some("cluster-0")).unwrap(), earlier);
    assert!(restored(&world, Some("successor")).unwrap() < 20);

    // Neither base has these keys.
    while (world.node().writes.len() as u64) * 10 < earlier {
        world.node().write();
    }
    world.stop().unwrap();
    assert_eq!(restored(&world, None).unwrap(), earlier.div_ceil(10));
}

#[test]
fn a_predecessor_that_looks_empty_does_not_count() {
    let mut world = World::new(1, None);
    let full = archive_another(&mut world, "full", 200);
    for cluster in ["empty-1", "empty-2", "empty-3"] {
        archive_another(&mut world, cluster, 1);
        let why = world.restore_latest(None).unwrap_err().message.unwrap();
        assert!(why.contains(cluster) && why.contains(&format!("cluster full had {full} keys")), "{why}");
    }
    // Each of these has over a tenth of the keys of the last one that counts.
    for (cluster, keys) in [("smaller", 40), ("smallest", 6)] {
        let keys = archive_another(&mut world, cluster, keys);
        assert_eq!(world.restore_latest(None).unwrap().0, keys);
    }
}

#[test]
fn clusters_are_listed_by_time() {
    let mut world = World::new(1, None);
    let clusters = ["b", "c", "a"];
    for cluster in clusters {
        archive_another(&mut world, cluster, 1);
    }
    let sources = world.sources(Wanted::All, None).unwrap();
    assert!(sources.ranges().iter().map(|(cluster, ..)| *cluster).eq(clusters));
    assert!(sources.chains().map(|chain| chain.cluster()).eq(clusters));
}

#[test]
fn each_reason_of_a_stall_is_printed_once_and_so_is_its_end() {
    let mut world = archiving(None);
    for kind in [Kind::Outage, Kind::Rejection] {
        world.node().fault = Some(kind);
        world.run(30 * SECOND);
        assert_eq!(world.printed(&format!("{kind:?} of the cluster")), 1);
    }
    assert_eq!(world.printed("advances again"), 0);
    world.node().fault = None;
    world.run(2 * MINUTE);
    assert_eq!(
        (world.printed("advances again"), world.printed("the base is complete"), world.exits.len()),
        (1, 1, 0)
    );
}
