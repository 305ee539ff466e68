//! Tests of the invalidations for given interleavings of replies and changes.

use super::*;
use proto::commands::parse;
use proto::peer::changed_keys::Cause;
use proto::request::error::{ErrorKind, Failure};
use proto::request::level::Level;
use proto::request::outcome::{Certificate, ScriptReads, WrittenKey, WrittenKeys};
use proto::values::reply::Reply;

const ALICE: ConnectionId = ConnectionId(1);
const BOB: ConnectionId = ConnectionId(2);
const SHARD: GroupId = GroupId(1);

fn command(line: &str) -> Command {
    let argv: Vec<Bytes> = line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
    parse(&argv).expect(line)
}

/// Runs a read whose reply shows the state as of `as_of`, and returns the invalidations.
fn reads(
    caches: &mut ClientCaches,
    id: ConnectionId,
    line: &str,
    as_of: u64,
) -> Vec<(ConnectionId, Invalidation)> {
    caches.submitted(id, RequestId(as_of), &command(line));
    arrives(caches, id, as_of)
}

/// One shard, whose changes are reported up to this time.
struct ReportedUpTo(u64);

impl ChangeSource for ReportedUpTo {
    fn shard_of(&self, _: &[u8]) -> GroupId {
        SHARD
    }

    fn has_changed_since(&self, _: &[u8], _: Timestamp) -> bool {
        false
    }

    fn has_reached(&self, (_, at): Commit) -> bool {
        at.0 <= self.0
    }

    fn lost_shards(&self) -> BTreeSet<GroupId> {
        BTreeSet::new()
    }
}

/// Completes the request with ID `as_of`. A write commits at that time.
fn complete(caches: &mut ClientCaches, id: ConnectionId, as_of: u64, is_write: bool) {
    complete_listing(caches, id, as_of, is_write, None);
}

/// Like `complete`, with the keys that the request's scripts have read.
fn complete_listing(
    caches: &mut ClientCaches,
    id: ConnectionId,
    as_of: u64,
    is_write: bool,
    keys: Option<&[&'static str]>,
) {
    let certificate = Certificate { as_of: Timestamp(as_of), ..Certificate::default() };
    let commits = is_write.then_some((SHARD, Timestamp(as_of))).into_iter().collect();
    let script_reads =
        keys.map(|keys| ScriptReads(keys.iter().map(|key| Bytes::from(*key)).collect()).into());
    let achieved = Achieved { level: Level::Linearizable, commits, script_reads, ..Achieved::default() };
    caches.completed(id, RequestId(as_of), &Outcome::Done { reply: Reply::Nil, certificate }, &achieved);
}

fn send_reply(
    caches: &mut ClientCaches,
    id: ConnectionId,
    request: u64,
) -> Vec<(ConnectionId, Invalidation)> {
    caches
        .replied(id, RequestId(request), &ReportedUpTo(0))
        .into_iter()
        .map(|invalidation| (id, invalidation))
        .collect()
}

fn arrives(caches: &mut ClientCaches, id: ConnectionId, as_of: u64) -> Vec<(ConnectionId, Invalidation)> {
    complete(caches, id, as_of, false);
    send_reply(caches, id, as_of)
}

fn commits(caches: &mut ClientCaches, id: ConnectionId, at: u64) -> Vec<(ConnectionId, Invalidation)> {
    complete(caches, id, at, true);
    send_reply(caches, id, at)
}

fn writes(
    caches: &mut ClientCaches,
    id: ConnectionId,
    line: &str,
    at: u64,
) -> Vec<(ConnectionId, Invalidation)> {
    caches.submitted(id, RequestId(at), &command(line));
    commits(caches, id, at)
}

fn reported(caches: &mut ClientCaches, changes: &[Change]) -> Vec<(ConnectionId, Invalidation)> {
    caches.changed(changes);
    caches.take_due(&ReportedUpTo(0))
}

fn change(key: &'static str, at: u64) -> Change {
    Change { at: Timestamp(at), key: Some(Bytes::from_static(key.as_bytes())), cause: Cause::Write }
}

fn of(id: ConnectionId, key: &'static str) -> (ConnectionId, Invalidation) {
    (id, Invalidation::Keys(vec![Bytes::from_static(key.as_bytes())]))
}

#[test]
fn each_reader_of_a_key_gets_one_invalidation() {
    let mut caches = ClientCaches::default();
    caches.track(ALICE, Mode::default());
    caches.track(BOB, Mode::default());
    assert_eq!(reads(&mut caches, ALICE, "GET a", 10), []);
    assert_eq!(reads(&mut caches, BOB, "MGET a b", 11), []);
    assert_eq!(caches.counts(), [2, 2, 3, 0]);
    assert_eq!(reported(&mut caches, &[change("c", 12), change("a", 13)]), [of(ALICE, "a"), of(BOB, "a")]);
    assert_eq!(reported(&mut caches, &[change("a", 14)]), [], "no client has cached it");
    caches.forget(BOB);
    assert_eq!(caches.counts(), [1, 0, 0, 0]);
}

#[test]
fn only_changes_after_a_read_invalidate() {
    let mut caches = ClientCaches::default();
    caches.track(ALICE, Mode::default());
    reads(&mut caches, ALICE, "GET a", 10);
    assert_eq!(reported(&mut caches, &[change("a", 10)]), [], "the reply included this change");
    caches.submitted(ALICE, RequestId(20), &command("GET b"));
    assert_eq!(reported(&mut caches, &[change("b", 21)]), [], "the reply is sent first");
    assert_eq!(arrives(&mut caches, ALICE, 20), [of(ALICE, "b")]);
    caches.submitted(ALICE, RequestId(30), &command("GET b"));
    assert_eq!(reported(&mut caches, &[change("b", 29)]), []);
    assert_eq!(arrives(&mut caches, ALICE, 30), []);
    assert_eq!(reported(&mut caches, &[change("b", 31)]), [of(ALICE, "b")]);
}

/// The reply has the latest timestamp of its parts.
#[test]
fn a_read_over_several_slots_has_no_per_key_timestamp() {
    let mut caches = ClientCaches::default();
    caches.track(ALICE, Mode::default());
    reads(&mut caches, ALICE, "MGET a b", 20);
    assert_eq!(reported(&mut caches, &[change("a", 15)]), [of(ALICE, "a")]);
    reads(&mut caches, ALICE, "MGET {a}1 {a}2", 30);
    assert_eq!(reported(&mut caches, &[change("{a}1", 25)]), [], "the reply included this change");
}

/// The client still caches the earlier value.
#[test]
fn a_failed_read_invalidates_the_cached_value() {
    let mut caches = ClientCaches::default();
    caches.track(ALICE, Mode::default());
    reads(&mut caches, ALICE, "GET a", 10);
    caches.submitted(ALICE, RequestId(11), &command("GET a"));
    let failure = Outcome::Failed(Failure::new(ErrorKind::NoQuorum, "no majority"));
    caches.completed(ALICE, RequestId(11), &failure, &Achieved::default());
    assert_eq!(send_reply(&mut caches, ALICE, 11), [of(ALICE, "a")]);
    assert_eq!(caches.counts(), [1, 0, 0, 0]);
}

#[test]
fn a_change_invalidates_both_reads_in_flight() {
    let mut caches = ClientCaches::default();
    caches.track(ALICE, Mode::default());
    caches.submitted(ALICE, RequestId(10), &command("GET a"));
    caches.submitted(ALICE, RequestId(11), &command("GET a"));
    reported(&mut caches, &[change("a", 12)]);
    assert_eq!(arrives(&mut caches, ALICE, 10), [of(ALICE, "a")]);
    assert_eq!(arrives(&mut caches, ALICE, 11), [of(ALICE, "a")]);
}

#[test]
fn a_flush_invalidates_each_nonempty_cache_once() {
    let mut caches = ClientCaches::default();
    caches.track(ALICE, Mode::default());
    caches.track(BOB, Mode { prefixes: Some(BTreeSet::from([Bytes::new()])), ..Mode::default() });
    reads(&mut caches, ALICE, "GET a", 10);
    let flush = [11, 12].map(|at| Change { at: Timestamp(at), key: None, cause: Cause::Write });
    assert_eq!(
        reported(&mut caches, &flush),
        [(ALICE, Invalidation::Everything), (BOB, Invalidation::Everything)]
    );
    assert_eq!(caches.counts()[1], 0);
    reads(&mut caches, ALICE, "GET a", 20);
    assert_eq!(reported(&mut caches, &flush), [], "it has read the key since");
}

#[test]
fn noloop_hides_own_writes() {
    let mut caches = ClientCaches::default();
    caches.track(ALICE, Mode { skips_own: true, ..Mode::default() });
    reads(&mut caches, ALICE, "MGET a b", 10);
    caches.submitted(ALICE, RequestId(11), &command("SET a 1"));
    assert_eq!(reported(&mut caches, &[change("a", 11), change("b", 12)]), [], "the writer is not known yet");
    assert_eq!(commits(&mut caches, ALICE, 11), [of(ALICE, "b")]);
}

#[test]
fn broadcasts_go_by_prefix_and_opted_out_reads_do_not_count() {
    let mut caches = ClientCaches::default();
    let prefixes = Some(BTreeSet::from([Bytes::from_static(b"a:"), Bytes::from_static(b"b:")]));
    caches.track(ALICE, Mode { prefixes, ..Mode::default() });
    caches.track(BOB, Mode { is_opt_in: true, ..Mode::default() });
    reads(&mut caches, BOB, "GET a:1", 1);
    let changes = [change("a:1", 10), change("c:1", 10), change("a:2", 10), change("b:1", 10)];
    let keys = |keys: &[&'static str]| {
        Invalidation::Keys(keys.iter().map(|key| Bytes::from_static(key.as_bytes())).collect())
    };
    assert_eq!(reported(&mut caches, &changes), [(ALICE, keys(&["a:1", "a:2"])), (ALICE, keys(&["b:1"]))]);
    caches.set_caching(BOB, true);
    reads(&mut caches, BOB, "GET c:1", 20);
    reads(&mut caches, BOB, "GET c:2", 21);
    assert_eq!(reported(&mut caches, &[change("c:1", 22), change("c:2", 22)]), [of(BOB, "c:1")]);
}

#[test]
fn evicted_keys_are_invalidated() {
    let mut caches = ClientCaches::default();
    caches.track(ALICE, Mode::default());
    reads(&mut caches, ALICE, "MGET a b c", 10);
    caches.shrink(1);
    assert_eq!(reported(&mut caches, &[]), [of(ALICE, "a"), of(ALICE, "b")]);
    assert_eq!(reported(&mut caches, &[change("a", 11), change("c", 11)]), [of(ALICE, "c")]);
}

fn tracking(mode: Mode) -> ClientCaches {
    let mut caches = ClientCaches::default();
    caches.track(ALICE, mode);
    caches
}

fn broadcast() -> Mode {
    Mode { prefixes: Some(BTreeSet::from([Bytes::new()])), ..Mode::default() }
}

#[test]
fn an_own_write_invalidates_once_whether_the_change_source_is_ahead_or_behind() {
    for mode in [Mode::default(), broadcast()] {
        let mut caches = tracking(mode);
        reads(&mut caches, ALICE, "GET a", 10);
        assert_eq!(writes(&mut caches, ALICE, "SET a 1", 11), [of(ALICE, "a")]);
        reads(&mut caches, ALICE, "GET a", 12);
        assert_eq!(reported(&mut caches, &[change("a", 11)]), []);
        caches.submitted(ALICE, RequestId(13), &command("DEL a"));
        assert_eq!(reported(&mut caches, &[change("a", 13)]), [], "it follows the reply");
        assert_eq!(commits(&mut caches, ALICE, 13), [of(ALICE, "a")]);
        assert_eq!(writes(&mut caches, ALICE, "FLUSHALL", 14), [(ALICE, Invalidation::Everything)]);
        assert_eq!(reported(&mut caches, &[Change { key: None, ..change("", 14) }]), []);
    }
}

#[test]
fn a_newer_read_does_not_hide_a_change_from_an_older_one() {
    let mut caches = tracking(Mode::default());
    reads(&mut caches, ALICE, "HGET a first", 10);
    reads(&mut caches, ALICE, "HGET a second", 12);
    assert_eq!(reported(&mut caches, &[change("a", 11)]), [of(ALICE, "a")]);
}

#[test]
fn noloop_keeps_tracking_a_key_that_was_read_after_the_own_write() {
    let mut caches = tracking(Mode { skips_own: true, ..Mode::default() });
    reads(&mut caches, ALICE, "GET a", 10);
    assert_eq!(writes(&mut caches, ALICE, "SET a 1", 11), []);
    reads(&mut caches, ALICE, "MGET a b", 12);
    assert_eq!(reported(&mut caches, &[change("a", 11)]), []);
    assert_eq!(reported(&mut caches, &[change("a", 13)]), [of(ALICE, "a")]);
}

#[test]
fn a_blocked_command_holds_no_invalidation_back() {
    for skips_own in [false, true] {
        let mut caches = tracking(Mode { skips_own, ..Mode::default() });
        reads(&mut caches, ALICE, "GET a", 10);
        caches.submitted(ALICE, RequestId(11), &command("BLPOP queue 0"));
        assert_eq!(reported(&mut caches, &[change("a", 12)]), [of(ALICE, "a")]);
    }
}

#[test]
fn the_keys_that_a_script_has_read_are_tracked_whatever_it_declares() {
    let mut caches = tracking(Mode::default());
    assert!(caches.submitted(ALICE, RequestId(10), &command("EVAL_RO text 2 used unused")));
    complete_listing(&mut caches, ALICE, 10, false, Some(&["used", "undeclared"]));
    assert_eq!(send_reply(&mut caches, ALICE, 10), []);
    assert_eq!(reported(&mut caches, &[change("unused", 11)]), []);
    assert_eq!(reported(&mut caches, &[change("used", 12)]), [of(ALICE, "used")]);
    assert_eq!(reported(&mut caches, &[change("undeclared", 13)]), [of(ALICE, "undeclared")]);
}

#[test]
fn a_script_whose_list_of_reads_is_lost_invalidates_everything() {
    let mut caches = tracking(Mode::default());
    reads(&mut caches, ALICE, "GET a", 9);
    caches.submitted(ALICE, RequestId(10), &command("EVAL_RO text 0"));
    complete_listing(&mut caches, ALICE, 10, false, None);
    assert_eq!(send_reply(&mut caches, ALICE, 10), [(ALICE, Invalidation::Everything)]);
}

#[test]
fn a_script_waits_for_the_change_source_and_invalidates_everything_if_that_takes_too_long() {
    let mut caches = tracking(Mode::default());
    let readiness = |caches: &mut ClientCaches, request, up_to, ms: u64| {
        caches.readiness(ALICE, RequestId(request), &ReportedUpTo(up_to), Mono(ms * 1_000_000))
    };
    for at in [11, 21] {
        reads(&mut caches, ALICE, "MGET a b", at - 1);
        caches.submitted(ALICE, RequestId(at), &command("EVAL text 0"));
        complete_listing(&mut caches, ALICE, at, true, Some(&[]));
        assert_eq!(readiness(&mut caches, at, 10, 0), Readiness::Needs(vec![(SHARD, Timestamp(at))]));
        assert_eq!(readiness(&mut caches, at, 10, 999), Readiness::Waits);
        if at == 11 {
            assert_eq!(reported(&mut caches, &[change("a", 11)]), []);
            assert_eq!(readiness(&mut caches, at, 11, 999), Readiness::Ready);
            assert_eq!(caches.replied(ALICE, RequestId(at), &ReportedUpTo(11)), [of(ALICE, "a").1]);
        } else {
            assert_eq!(readiness(&mut caches, at, 11, 1_000), Readiness::Ready);
            assert_eq!(send_reply(&mut caches, ALICE, at), [(ALICE, Invalidation::Everything)]);
        }
    }
}

#[test]
fn a_broadcast_client_that_reads_between_two_flushed_shards_is_invalidated_again() {
    let mut caches = tracking(broadcast());
    let flush = |at| [Change { key: None, ..change("", at) }];
    assert_eq!(reported(&mut caches, &flush(11)), [(ALICE, Invalidation::Everything)]);
    reads(&mut caches, ALICE, "GET a", 12);
    assert_eq!(reported(&mut caches, &flush(13)), [(ALICE, Invalidation::Everything)]);
}

#[test]
fn noloop_hides_a_change_of_a_batch_only_if_no_other_client_has_written_the_key() {
    let mut caches = ClientCaches::default();
    caches.track(ALICE, Mode { skips_own: true, prefixes: Some([Bytes::new()].into()), ..Mode::default() });
    for request in [1, 2].map(RequestId) {
        caches.submitted(ALICE, request, &command("MSET own 1 shared 1"));
        let keys = [("own", 2), ("shared", 3)].map(|(key, writers)| WrittenKey { key: key.into(), writers });
        let commits = vec![(SHARD, Timestamp(10))];
        let batched_keys = keys.to_vec();
        let achieved = Achieved {
            commits: commits.into(),
            is_batched: true,
            batched_keys: Some(Box::new(WrittenKeys(batched_keys))),
            ..Achieved::default()
        };
        let outcome = Outcome::Done { reply: Reply::OK, certificate: Certificate::default() };
        caches.completed(ALICE, request, &outcome, &achieved);
        assert_eq!(send_reply(&mut caches, ALICE, request.0), []);
    }
    let change = |key: &'static str, committed| Change {
        at: Timestamp(committed + 2),
        key: Some(key.into()),
        cause: Cause::Batch(Timestamp(committed)),
    };
    let push = |key: &'static str| (ALICE, Invalidation::Keys(vec![key.into()]));
    let changes = [change("own", 10), change("shared", 10), change("other", 10)];
    assert_eq!(reported(&mut caches, &changes), [push("shared"), push("other")]);
    assert_eq!(reported(&mut caches, &[change("own", 20)]), [push("own")]);
}

#[test]
fn a_key_that_is_read_in_the_batch_of_an_own_write_stays_tracked() {
    let mut caches = ClientCaches::default();
    caches.track(ALICE, Mode { skips_own: true, ..Mode::default() });
    caches.submitted(ALICE, RequestId(9), &command("MSET k 1 other 1"));
    caches.submitted(ALICE, RequestId(10), &command("GET k"));
    let commits = vec![(SHARD, Timestamp(10))];
    let batched_keys = vec![WrittenKey { key: "k".into(), writers: 1 }];
    let achieved = Achieved {
        commits: commits.into(),
        is_batched: true,
        batched_keys: Some(Box::new(WrittenKeys(batched_keys))),
        ..Achieved::default()
    };
    let outcome = Outcome::Done { reply: Reply::OK, certificate: Certificate::default() };
    caches.completed(ALICE, RequestId(9), &outcome, &achieved);
    assert_eq!((send_reply(&mut caches, ALICE, 9), arrives(&mut caches, ALICE, 10)), (vec![], vec![]));
    let change = |at, cause| [Change { at: Timestamp(at), key: Some("k".into()), cause }];
    assert_eq!(reported(&mut caches, &change(12, Cause::Batch(Timestamp(10)))), []);
    assert_eq!(
        reported(&mut caches, &change(20, Cause::Write)),
        [(ALICE, Invalidation::Keys(vec!["k".into()]))]
    );
}

#[test]
fn a_broadcast_that_overtakes_an_older_reply_is_repeated_behind_it() {
    let invalidation = [(ALICE, Invalidation::Keys(vec!["p:1".into()]))];
    for (read_at, behind_it) in [(11, &invalidation[..]), (12, &[])] {
        let mut caches = ClientCaches::default();
        caches.track(ALICE, Mode { prefixes: Some(["p:".into()].into()), ..Mode::default() });
        caches.submitted(ALICE, RequestId(10), &command("SET other 1"));
        caches.submitted(ALICE, RequestId(read_at), &command("GET p:1"));
        let change = Change { at: Timestamp(12), key: Some("p:1".into()), cause: Cause::Write };
        assert_eq!(reported(&mut caches, &[change]), []);
        assert_eq!(commits(&mut caches, ALICE, 10), invalidation);
        assert_eq!(arrives(&mut caches, ALICE, read_at), behind_it);
        assert_eq!(caches.counts()[1], 0, "broadcast mode remembers no key");
    }
}
