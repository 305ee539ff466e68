//! Expiry of hash fields in a small cluster.

use crate::cluster::{Cluster, text};
use proto::limits::MAX_FIELDS_EXPIRED_AT_ONCE;
use proto::reply::Reply;

fn numbers(numbers: &[i64]) -> Reply {
    Reply::Array(numbers.iter().copied().map(Reply::Int).collect())
}

#[test]
fn a_field_expires_on_time_and_the_last_one_deletes_its_hash() {
    let mut cluster = Cluster::new(3, 4).upgraded();
    cluster.call(0, "HSET a set 1 added 1 kept 1 late 1");
    assert_eq!(cluster.call(0, "HPEXPIRE a 500 FIELDS 4 set added kept none"), numbers(&[1, 1, 1, -2]));
    assert_eq!(cluster.call(0, "HEXPIRE a 9 NX FIELDS 2 added late"), numbers(&[0, 1]));
    cluster.call(0, "HSET a set 2");
    cluster.call(0, "HINCRBY a added 1");
    assert_eq!(cluster.call(0, "HPERSIST a FIELDS 2 kept set"), numbers(&[1, -1]));
    cluster.call(0, "RENAME a b");
    assert_eq!(cluster.call(1, "HTTL b FIELDS 4 set added kept late"), numbers(&[-1, 1, -1, 9]));
    let Reply::Array(at) = cluster.call(1, "HPEXPIRETIME b FIELDS 1 added") else { panic!("an array") };
    cluster.until("its time", |cluster| at == [Reply::Int(cluster.now.wall_ms as i64)]);
    assert_eq!(cluster.call(2, "HLEN b"), Reply::Int(3));
    assert_eq!(cluster.call(2, "HEXPIRE b 0 FIELDS 2 set kept"), numbers(&[2, 2]));
    // A replica that is rebuilt from a snapshot keeps the expiry.
    cluster.kill(2);
    cluster.empty_data_dir(2);
    cluster.start(2);
    cluster.ready();
    let has_it = |cluster: &Cluster| {
        cluster.cores[2].iter().any(|core| core.locate_key(b"b").local.is_some_and(|local| local.present))
    };
    cluster.until("it is filled", has_it);
    cluster.until("it expires without being read", |cluster| !has_it(cluster));
    assert_eq!(cluster.call(0, "DBSIZE"), Reply::Int(0));
}

#[test]
fn very_many_fields_expire_incrementally() {
    let mut cluster = Cluster::new(3, 1).upgraded();
    let fields: Vec<String> = (0..10 * MAX_FIELDS_EXPIRED_AT_ONCE).map(|number| number.to_string()).collect();
    cluster.call(0, &format!("HSET h {} v", fields.join(" v ")));
    cluster.call(0, &format!("HPEXPIRE h 50 FIELDS {} {}", fields.len(), fields.join(" ")));
    let mut lengths: Vec<Reply> = (0..300).map(|_| cluster.call(0, "HLEN@eventual h")).collect();
    lengths.dedup();
    assert!(lengths.len() > 5 && lengths.last() == Some(&Reply::Int(0)), "{lengths:?}");
}

#[test]
fn no_tentative_write_loses_to_the_expiry_of_a_field() {
    let mut cluster = Cluster::new(3, 1).upgraded();
    cluster.call(0, "HSET h brief 1 other old");
    cluster.call(0, "HPEXPIRE h 300 FIELDS 1 brief");
    cluster.pass(100);
    cluster.part(&[2]);
    cluster.call(2, "HSET@eventual h other new");
    cluster.pass(1_500);
    cluster.part(&[]);
    cluster.pass(2_000);
    assert_eq!(cluster.call(0, "HGETALL h"), Reply::Map(vec![(text("other"), text("new"))]));
}
