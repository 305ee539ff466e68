//! A month of mishaps in a random order.
//!
//! * Five minutes after each mishap, and at its end, the reported time restores exactly, or
//!   `doctor` warns.
//! * The archive recovers by itself afterwards, and only a permanent error ends an archiver.
//! * Each time that was reported stays restorable for `KEEP_FOR`, and so does one state before
//!   that.

use super::node::Node;
use super::world::{DAY, HOUR, MINUTE, SECOND, World};
use crate::backup::archive::host::Host;
use crate::backup::fault::Kind;
use crate::backup::sources::Wanted;
use proto::hlc::Timestamp;
use seeded::Random;
use std::time::Duration;

const KEEP_FOR: Duration = Duration::from_secs(3 * 86_400);

#[derive(Clone, Copy, Debug)]
enum Mishap {
    StoreOutage,
    ClusterOutage,
    ListingOutage,
    ArchiverKilled,
    ArchiverRestarted,
    NodeRestarted,
    LocationFull,
    LocationEmptied,
    FileDeleted,
    FileEmptied,
    FileTruncated,
    CredentialsRejected,
    CredentialsRenewedLate,
    LoginRejected,
    ClusterRestored,
    ClusterRecreated,
    ClocksAhead,
    ArchiverClockWrong,
}

use Mishap::*;

const MISHAPS: [Mishap; 18] = [
    StoreOutage,
    ClusterOutage,
    ListingOutage,
    ArchiverKilled,
    ArchiverRestarted,
    NodeRestarted,
    LocationFull,
    LocationEmptied,
    FileDeleted,
    FileEmptied,
    FileTruncated,
    CredentialsRejected,
    CredentialsRenewedLate,
    LoginRejected,
    ClusterRestored,
    ClusterRecreated,
    ClocksAhead,
    ArchiverClockWrong,
];

/// A time that was reported.
#[derive(Debug)]
struct Promise {
    cluster: String,
    at: Timestamp,
    keys: u64,
    true_ms: u64,
}

struct Month {
    world: World,
    random: Random,
    promises: Vec<Promise>,
    /// The seed and the mishaps so far, for the message of a failure.
    story: String,
}

impl Month {
    fn run(seed: u64) {
        let world = World::new(seed, Some(KEEP_FOR));
        let mut month =
            Month { world, random: Random::new(seed), promises: Vec::new(), story: format!("seed {seed}") };
        let mut deck = Vec::new();
        month.recover();
        while month.world.host.now() < 30 * DAY || !deck.is_empty() {
            if deck.is_empty() {
                deck = MISHAPS.to_vec();
            }
            let mishap = deck.swap_remove(month.random.index(deck.len()));
            month.story += &format!(", {mishap:?}");
            month.suffer(mishap);
            month.recover();
            month.check_promises();
            let quiet = month.one_of([Duration::ZERO, 2 * HOUR, 8 * HOUR, 30 * HOUR]);
            month.world.skip(quiet);
            month.check_health();
        }
        month.check_promises();
    }

    fn one_of<T: Copy, const N: usize>(&mut self, choices: [T; N]) -> T {
        choices[self.random.index(N)]
    }

    fn suffer(&mut self, mishap: Mishap) {
        let exits = self.world.exits.len();
        self.begin(mishap);
        self.world.run(5 * MINUTE);
        self.check_health();
        let has_exited = self.world.exits.len() > exits;
        if !matches!(mishap, ClocksAhead | ArchiverClockWrong) {
            let rest = self.one_of([Duration::ZERO, Duration::ZERO, 2 * HOUR, 2 * HOUR, 12 * HOUR, 4 * DAY]);
            self.world.skip(rest);
            self.check_health();
        }
        let must_exit =
            matches!(mishap, CredentialsRejected | LoginRejected | ClusterRestored | ClusterRecreated);
        let exits = &self.world.exits[exits..];
        assert!(if must_exit { has_exited } else { exits.is_empty() }, "{}: {exits:?}", self.story);
    }

    fn begin(&mut self, mishap: Mishap) {
        let coin = self.random.one_in(2);
        let jump_ms = self.one_of([HOUR, HOUR, 5 * DAY]).as_millis() as u64;
        let pick = self.random.bits() as usize;
        let world = &mut self.world;
        let successor = format!("cluster-{}", world.true_ms());
        match mishap {
            StoreOutage => world.store.state().fault = Some(Kind::Outage),
            ClusterOutage => world.node().fault = Some(Kind::Outage),
            ListingOutage => world.store.state().list_fault = Some(Kind::Outage),
            ArchiverKilled => {
                world.kill();
                world.is_supervised = false;
            }
            ArchiverRestarted => drop(world.stop().unwrap()),
            NodeRestarted => world.node().restart(),
            LocationFull => {
                let mut store = world.store.state();
                store.capacity_bytes = Some(store.bytes() + pick % 2_000);
            }
            LocationEmptied => world.store.state().files.clear(),
            FileDeleted | FileEmptied | FileTruncated => {
                let own = format!("archive/{}/2", world.node().cluster);
                let mut store = world.store.state();
                let names: Vec<String> =
                    store.files.keys().filter(|name| name.starts_with(&own)).cloned().collect();
                let name = &names[names.len() - 1 - pick % names.len().min(12)];
                let content = store.files.get_mut(name).unwrap();
                match mishap {
                    FileEmptied => content.clear(),
                    FileTruncated => content.truncate(content.len() / 2),
                    _ => drop(store.files.remove(name)),
                }
            }
            CredentialsRejected if coin => world.store.state().fault = Some(Kind::Rejection),
            CredentialsRejected => world.store.state().write_fault = Some(Kind::Rejection),
            CredentialsRenewedLate => {
                world.store.state().fault = Some(Kind::Rejection);
                world.run(40 * SECOND);
                world.store.state().fault = None;
            }
            LoginRejected => world.node().fault = Some(Kind::Rejection),
            ClusterRestored => {
                world.node().restore_as(successor);
                world.is_supervised = coin;
            }
            ClusterRecreated => *world.node() = Node::new(successor, world.true_ms()),
            ClocksAhead => {
                world.node_ahead_ms = jump_ms;
                world.host.machine().ahead_ms = if coin { jump_ms as i64 } else { 0 };
                // Retention runs while they are wrong.
                world.skip(HOUR);
            }
            ArchiverClockWrong => {
                world.host.machine().ahead_ms = if coin { jump_ms as i64 } else { -(jump_ms as i64) };
                world.skip(HOUR);
            }
        }
        if matches!(mishap, LocationEmptied | FileDeleted | FileEmptied | FileTruncated) {
            self.forget_deleted_promises();
        }
        // Only a replay finds an object that has lost a part.
        if matches!(mishap, FileTruncated) {
            let own = self.world.node().cluster.clone();
            self.promises.retain(|it| it.cluster != own || self.world.keys_at(&own, it.at).is_ok());
        }
        // A restart must not end a warning, and a new base may be needed while the location fails.
        if matches!(mishap, ArchiverKilled | StoreOutage | LocationFull) && self.random.one_in(2) {
            self.world.node().restart();
        }
        if matches!(mishap, ListingOutage | LocationFull) && self.random.one_in(3) {
            self.world.store.state().files.clear();
            self.promises.clear();
        }
    }

    /// Ends the mishap, after which the archiver gets no help.
    fn recover(&mut self) {
        let world = &mut self.world;
        let files = std::mem::take(&mut world.store.state().files);
        *world.store.state() = crate::backup::store::memory::State { files, ..Default::default() };
        world.node().fault = None;
        world.node_ahead_ms = 0;
        world.host.machine().ahead_ms = 0;
        world.is_supervised = true;
        world.run(7 * MINUTE);
        assert!(!world.doctor_finds("archive_behind"), "{}: the archive has not recovered", self.story);
        self.check_health();
    }

    fn check_health(&mut self) {
        let world = &self.world;
        if world.doctor_finds("archive_behind") || world.doctor_finds("archiver_awaited") {
            return;
        }
        let (at, keys) = world
            .check_reported()
            .unwrap_or_else(|why| panic!("{}: doctor is silent, but {why}", self.story));
        // The reported time is some minutes old.
        let true_ms = world.true_ms() - 200_000;
        self.promises.push(Promise { cluster: world.node().cluster.clone(), at, keys, true_ms });
    }

    fn forget_deleted_promises(&mut self) {
        let sources = self.world.sources(Wanted::All, None).unwrap();
        self.promises.retain(|it| {
            sources.chains().any(|chain| chain.cluster() == it.cluster && chain.restores(it.at))
        });
    }

    fn check_promises(&mut self) {
        let sources = self.world.sources(Wanted::All, None).unwrap();
        let ranges = sources.ranges();
        let cutoff = Timestamp::from_wall_ms(self.world.true_ms() - KEEP_FOR.as_millis() as u64);
        let is_due = |promise: &&Promise| promise.true_ms >= cutoff.wall_ms();
        for promise in &self.promises {
            // An older time may give way to a later state that is also before the cutoff.
            let latest_start = if is_due(&promise) { promise.at } else { promise.at.max(cutoff) };
            let is_kept = |(cluster, from, to): &(&str, Timestamp, Timestamp)| {
                *cluster == promise.cluster && *from <= latest_start && promise.at <= *to
            };
            assert!(ranges.iter().any(is_kept), "{}: {promise:?} was removed", self.story);
        }
        if let Some(Promise { cluster, at, keys, .. }) = self.promises.iter().find(is_due) {
            assert_eq!(self.world.keys_at(cluster, *at).unwrap(), *keys, "{}", self.story);
        }
    }
}

#[test]
fn for_a_month_the_reported_time_restores_or_doctor_warns() {
    Month::run(0);
}

#[test]
#[ignore = "soak: takes minutes"]
fn the_same_holds_for_many_months() {
    for seed in 1..=40 {
        Month::run(seed);
    }
}
