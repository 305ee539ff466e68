//! A renewal reaches the log only after the earlier writes of its value have expired there.

use super::offline::{AWAY, HOME, LIMIT_BYTES, delete_many, has_write_from, heal, lose_from, records_with};
use super::only_without;
use crate::cluster::Cluster;
use instruments::Planted;
use proto::peer::Message;
use proto::request::conflict_record::{ConflictRecord, Loss};
use proto::values::reply::Reply;
use weak::limits::MAX_SPARE_COPY_BYTES;

fn cluster() -> Cluster {
    cluster_with(Planted::Nothing)
}

fn cluster_with(planted: Planted) -> Cluster {
    let mut cluster = Cluster::with(3, 1, Some(LIMIT_BYTES), planted).upgraded();
    cluster.pass(1_200);
    cluster
}

fn strand_cart(cluster: &mut Cluster) {
    lose_from(cluster, 1);
    cluster.call(AWAY, "SADD@eventual cart tea");
    cluster.call(HOME, "SET other 0");
    cluster.pass(30);
    strand(cluster, "PEXPIRE@eventual cart 2000", 2);
}

/// The origin accepts this write, is cut off, and accepts a renewal. Only a follower has the
/// `unresolved` writes before that, and cannot pass them on until they have expired.
fn strand(cluster: &mut Cluster, write: &str, unresolved: usize) {
    cluster.part(&[HOME]);
    cluster.lost = Some(Box::new(|message| matches!(message, Message::Consensus { .. })));
    cluster.call(AWAY, write);
    cluster.until("the follower has them", |it| {
        it.cores[1].as_ref().is_some_and(|it| it.held_operations() == unresolved)
    });
    // The follower must not win an election and propose them itself.
    cluster.lost = Some(Box::new(|it| matches!(it, Message::Consensus { .. }) || has_write_from(it, 1)));
    cluster.part(&[AWAY]);
    assert_eq!(cluster.call(AWAY, "PEXPIRE@eventual cart 60000"), Reply::Int(1));
    cluster.pass(2_500);
    lose_from(cluster, 1);
}

/// The follower passes on its writes, which precede the renewal with this number.
fn expire(cluster: &mut Cluster, renewal: u64) {
    lose_from(cluster, renewal);
    cluster.pass(3_000);
    assert!(cluster.conflicts.iter().any(|(_, record)| matches!(record.loss, Loss::Expired(_))));
}

fn with_expired_cart() -> Cluster {
    let mut cluster = cluster();
    strand_cart(&mut cluster);
    expire(&mut cluster, 3);
    cluster
}

/// The origin follows the log again, and the gc floor passes its resolved writes.
fn catch_up(cluster: &mut Cluster) {
    cluster.part(&[]);
    for _ in 0..30 {
        cluster.call(HOME, "INCR other");
        cluster.pass(100);
    }
}

/// Connected nodes take a snapshot, and others will need one.
fn fill_log(cluster: &mut Cluster) {
    for _ in 0..200 {
        cluster.call(HOME, &format!("SET filler {}", "x".repeat(100_000)));
        cluster.pass(10);
    }
}

fn restart(cluster: &mut Cluster) {
    cluster.kill(AWAY);
    cluster.start(AWAY);
}

fn members_after_renewal(cluster: &mut Cluster) -> Reply {
    cluster.lost = None;
    heal(cluster);
    cluster.call(HOME, "SCARD cart")
}

#[test]
fn the_value_is_restored() {
    let cluster = &mut with_expired_cart();
    catch_up(cluster);
    assert_eq!(members_after_renewal(cluster), Reply::Int(1));
}

#[test]
fn the_value_is_restored_although_other_keys_were_compacted() {
    only_without(Planted::CompactionFreezesValues, |planted| {
        let cluster = &mut cluster_with(planted);
        strand_cart(cluster);
        expire(cluster, 3);
        assert!(delete_many(cluster));
        catch_up(cluster);
        members_after_renewal(cluster) == Reply::Int(1)
    });
}

#[test]
fn the_value_does_not_undo_a_deletion_that_was_compacted() {
    for deletion in ["DEL cart", "DEL@eventual cart"] {
        let cluster = &mut with_expired_cart();
        cluster.call(HOME, deletion);
        assert!(delete_many(cluster));
        catch_up(cluster);
        assert_eq!(members_after_renewal(cluster), Reply::Int(0), "{deletion}");
    }
}

#[test]
fn the_value_survives_a_restart_after_a_promise_or_a_snapshot() {
    let pasts: [&[fn(&mut Cluster)]; 3] = [&[catch_up], &[catch_up, fill_log], &[fill_log, catch_up]];
    for committed in [0, 1] {
        let members = pasts.map(|steps| {
            let cluster = &mut cluster();
            if committed == 1 {
                cluster.call(HOME, "SADD cart milk");
                cluster.call(HOME, "PEXPIRE cart 1000");
                cluster.pass(30);
            }
            strand_cart(cluster);
            expire(cluster, 3);
            for step in steps {
                step(cluster);
            }
            restart(cluster);
            members_after_renewal(cluster)
        });
        assert_eq!(members, [1 + committed; 3].map(Reply::Int));
    }
}

#[test]
fn the_value_gets_a_removal_after_a_restart_from_a_snapshot_with_a_write_of_another_key() {
    for installs_snapshot in [false, true] {
        let cluster = &mut cluster();
        cluster.call(HOME, "SADD cart tea milk");
        cluster.call(HOME, "PEXPIRE cart 2000");
        cluster.pass(30);
        cluster.lost = Some(Box::new(|it| matches!(it, Message::Consensus { to, .. } if to.node().0 == 3)));
        cluster.call(AWAY, "INCR@eventual visits");
        cluster.pass(150);
        strand(cluster, "SREM@eventual cart milk", 1);
        if !installs_snapshot {
            catch_up(cluster);
        }
        fill_log(cluster);
        catch_up(cluster);
        restart(cluster);
        cluster.part(&[AWAY]);
        expire(cluster, 3);
        catch_up(cluster);
        assert_eq!(members_after_renewal(cluster), Reply::Int(1), "{installs_snapshot}");
    }
}

#[test]
fn a_replayed_expiry_does_not_replace_the_later_value_from_the_journal() {
    let cluster = &mut cluster();
    cluster.call(HOME, "SADD cart milk");
    cluster.call(HOME, "PEXPIRE cart 1000");
    cluster.pass(30);
    lose_from(cluster, 1);
    cluster.call(AWAY, "PEXPIRE@eventual cart 5000");
    catch_up(cluster);
    strand(cluster, "SADD@eventual cart tea", 2);
    expire(cluster, 3);
    catch_up(cluster);
    restart(cluster);
    assert_eq!(members_after_renewal(cluster), Reply::Int(2));
}

#[test]
fn a_released_value_from_the_journal_does_not_replace_a_new_one() {
    let cluster = &mut with_expired_cart();
    catch_up(cluster);
    assert_eq!(members_after_renewal(cluster), Reply::Int(1));
    cluster.call(HOME, "DEL cart");
    for _ in 0..20 {
        cluster.call(HOME, &format!("SET filler {}", "x".repeat(100_000)));
    }
    catch_up(cluster);
    strand_cart(cluster);
    restart(cluster);
    cluster.conflicts.clear();
    expire(cluster, 6);
    catch_up(cluster);
    assert_eq!(members_after_renewal(cluster), Reply::Int(1));
}

#[test]
fn a_renewal_that_was_committed_unnoticed_causes_a_record_only_if_the_value_is_lost() {
    let is_lost = |(_, record): &&(usize, ConflictRecord)| matches!(record.loss, Loss::NotRestored(_));
    let pasts: [&[fn(&mut Cluster)]; 4] =
        [&[catch_up], &[fill_log, catch_up], &[restart, catch_up], &[fill_log, catch_up, restart]];
    for has_rival in [false, true] {
        let results = pasts.map(|steps| {
            let cluster = &mut cluster();
            cluster.call(HOME, "SADD cart tea");
            cluster.call(HOME, "PEXPIRE cart 1000");
            cluster.pass(30);
            cluster.lost =
                Some(Box::new(|it| matches!(it, Message::Consensus { to, .. } if to.node().0 == 3)));
            cluster.call(AWAY, "PEXPIRE@eventual cart 2000");
            cluster.pass(100);
            std::assert_matches!(cluster.call(HOME, "PTTL cart"), Reply::Int(1_000..));
            cluster.part(&[AWAY]);
            lose_from(cluster, 2);
            cluster.call(AWAY, "PEXPIRE@eventual cart 60000");
            cluster.pass(3_000);
            for step in steps {
                step(cluster);
            }
            if has_rival {
                cluster.call(HOME, "SREM cart milk");
            }
            (members_after_renewal(cluster), cluster.conflicts.iter().filter(is_lost).count())
        });
        assert_eq!(results, pasts.map(|_| (Reply::Int(i64::from(!has_rival)), usize::from(has_rival))));
    }
}

/// The origin never has the value in its committed state, because it returns by a snapshot.
#[test]
fn a_renewed_value_of_unresolved_writes_is_recorded_if_the_key_was_created_again() {
    let records = [false, true].map(|is_renewal_delayed| {
        let cluster = &mut cluster();
        cluster.lost = Some(Box::new(|it| matches!(it, Message::Consensus { to, .. } if to.node().0 == 3)));
        cluster.call(HOME, "SADD@eventual cart tea");
        cluster.call(HOME, "PEXPIRE@eventual cart 1000");
        cluster.pass(50);
        cluster.part(&[AWAY]);
        lose_from(cluster, 1);
        assert_eq!(cluster.call(AWAY, "EXPIRE@eventual cart 60"), Reply::Int(1));
        fill_log(cluster);
        cluster.call(HOME, "SADD cart coffee");
        if is_renewal_delayed {
            fill_log(cluster);
            catch_up(cluster);
        }
        assert_eq!(members_after_renewal(cluster), Reply::Int(1));
        records_with(cluster, "tea")
    });
    assert_eq!(records, [1, 1]);
}

/// Without a copy, the origin's own write creates the key again. The new value is then dated before
/// the expiry of the old one.
#[test]
fn a_large_renewed_value_of_unresolved_writes_is_recorded_if_its_copy_did_not_arrive() {
    let is_for_origin = |it: &Message| matches!(it, Message::Consensus { to, .. } if to.node().0 == 3);
    let cluster = &mut cluster();
    cluster.lost = Some(Box::new(is_for_origin));
    cluster.call(HOME, &format!("SADD@eventual cart tea {}", "x".repeat(2 * MAX_SPARE_COPY_BYTES)));
    cluster.call(HOME, "PEXPIRE@eventual cart 1000");
    cluster.pass(50);
    cluster.part(&[AWAY]);
    assert_eq!(cluster.call(AWAY, "EXPIRE@eventual cart 60"), Reply::Int(1));
    cluster.call(AWAY, "SADD@eventual cart coffee");
    fill_log(cluster);
    cluster.lost = Some(Box::new(move |it| is_for_origin(it) || matches!(it, Message::CopiesWanted { .. })));
    cluster.part(&[]);
    cluster.pass(300);
    cluster.part(&[AWAY]);
    cluster.pass(5_000);
    assert_eq!(cluster.call(HOME, "SCARD cart"), Reply::Int(1));
    fill_log(cluster);
    assert_eq!(members_after_renewal(cluster), Reply::Int(1));
    assert_eq!(records_with(cluster, "tea"), 1);
}
