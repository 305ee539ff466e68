//! The requests to a bucket with the chains of a busy week.

use super::world::{MINUTE, START_MS, VirtualHost, World};
use crate::backup::archive::names::{self, ObjectName};
use crate::backup::archive::retention::Pass;
use crate::backup::choice::Choice;
use crate::backup::s3::mock::{Mock, Request};
use crate::backup::sources::{Sources, Wanted};
use crate::backup::store::{BucketStore, Store};
use console::terminal::progress::Progress;
use proto::hlc::Timestamp;
use server::backup::Manifest;
use server::backup::archive::BASE_MANIFEST;
use std::sync::Arc;

const CHAINS: u64 = 24_000;
const CLUSTER: &str = "cluster-0";
const CHAIN_MS: u64 = 25_000;

/// When a chain began. The one in the middle is at the start of the world.
fn begun(number: u64) -> Timestamp {
    Timestamp::from_wall_ms(START_MS + number * CHAIN_MS - CHAINS / 2 * CHAIN_MS)
}

/// Fills a bucket. Only the chain in the middle can be replayed. Returns its last time.
fn fill(mock: &Mock) -> Timestamp {
    let mut world = World::new(1, None);
    world.run(2 * MINUTE);
    let last = world.stop().unwrap();
    let mut files = world.store.state().files.clone();
    let (_, text) = files.iter().find(|(name, _)| name.ends_with(BASE_MANIFEST)).unwrap();
    let base = Manifest::parse_base(text, BASE_MANIFEST).unwrap();
    let content = |end: &str| files.iter().find(|(name, _)| name.ends_with(end)).unwrap().1.clone();
    let [shard, entries] = [".qs", ".qa"].map(content);
    // A manifest without a checksum is valid, and much cheaper to vary.
    let text = serde_json::to_string(&base).unwrap();
    for number in (0..CHAINS + 6).filter(|number| !(CHAINS / 2..CHAINS / 2 + 7).contains(number)) {
        let dir = names::chain(CLUSTER, begun(number), 0);
        let object =
            ObjectName { number: 1, restorable: begun(number + 1), has_flush: false, has_base: true };
        let manifest = text.replace(&base.at.to_string(), &begun(number).0.to_string());
        files.insert(format!("{dir}{BASE_MANIFEST}"), manifest.into());
        files.insert(format!("{dir}{}", base.shards[0].name()), shard.clone());
        files.insert(format!("{dir}{}", object.file()), entries.clone());
    }
    let mut state = mock.state();
    state.objects = files;
    state.page = 1_000;
    last
}

/// The requests since the last call: pages of the chains' names, removals, and all others.
fn requests(mock: &Mock) -> [usize; 3] {
    let all = std::mem::take(&mut mock.state().requests);
    let is_page = |it: &&Request| it.query.get("prefix") == Some(&names::archive(CLUSTER));
    let pages = all.iter().filter(is_page).count();
    let removals = all.iter().filter(|request| request.method == "DELETE").count();
    [pages, removals, all.len() - pages - removals]
}

#[test]
fn retention_and_a_restore_open_only_the_chains_that_they_concern() {
    let mock = Mock::start();
    let at = fill(&mock);
    let store: Arc<dyn Store> = Arc::new(BucketStore::new(mock.store(u64::MAX), "bucket", ""));

    let sources = Sources::find(store.clone(), Wanted::At(at), None).unwrap();
    let choice = Choice::at(&sources, at).unwrap();
    assert!(
        choice.load(&mut Progress::new(false), |mut loaded, _| loaded.count_keys(u64::MAX)).unwrap() >= 20
    );
    let [pages, _, others] = requests(&mock);
    assert!(pages <= 25 && others < 30, "{pages} pages, and {others} other requests");

    let host = VirtualHost::new(0);
    let cluster = CLUSTER.to_owned();
    let pass =
        Pass { store, host, cluster, cutoff: begun(10), abandoned: begun(CHAINS - 144), own: Vec::new() };
    assert_eq!(pass.run().unwrap().faults, []);
    let [pages, removals, others] = requests(&mock);
    assert!(
        pages <= 25 && removals == 9 * 3 && others < 40,
        "{pages} pages, {removals} removals, and {others} others"
    );
}
