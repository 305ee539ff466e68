//! Tests of the invalidations for given interleavings of replies and changes.

use super::*;
use proto::commands::parse;
use proto::error::{ErrorKind, Failure};
use proto::level::Level;
use proto::outcome::Certificate;
use proto::reply::Reply;

const ANN: ConnectionId = ConnectionId(1);
const BOB: ConnectionId = ConnectionId(2);
const SHARD: GroupId = GroupId(1);

fn command(line: &str) -> Command {
    let argv: Vec<Bytes> = line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
    parse(&argv).expect(line)
}

/// Runs a read whose reply shows the state as of `as_of`, and returns the invalidations.
fn does(copies: &mut Copies, id: ConnectionId, line: &str, as_of: u64) -> Vec<(ConnectionId, News)> {
    copies.asks(id, RequestId(as_of), &command(line));
    arrives(copies, id, as_of)
}

/// One shard, whose changes are reported up to this time.
struct ReportedUpTo(u64);

impl Feed for ReportedUpTo {
    fn shard_of(&self, _: &[u8]) -> GroupId {
        SHARD
    }

    fn has_changed_since(&self, _: &[u8], _: Timestamp) -> bool {
        false
    }

    fn has_reached(&self, (_, at): Commit) -> bool {
        at.0 <= self.0
    }
}

/// Completes the request with ID `as_of`. A write commits at that time.
fn answers(copies: &mut Copies, id: ConnectionId, as_of: u64, is_write: bool) {
    let certificate = Certificate { as_of: Timestamp(as_of), ..Certificate::default() };
    let commits = is_write.then_some((SHARD, Timestamp(as_of))).into_iter().collect();
    let achieved = Achieved { level: Level::Linearizable, commits, ..Achieved::default() };
    copies.answered(id, RequestId(as_of), &Outcome::Done { reply: Reply::Nil, certificate }, &achieved);
}

fn leaves(copies: &mut Copies, id: ConnectionId, request: u64) -> Vec<(ConnectionId, News)> {
    copies.replied(id, RequestId(request), &ReportedUpTo(0)).into_iter().map(|news| (id, news)).collect()
}

fn arrives(copies: &mut Copies, id: ConnectionId, as_of: u64) -> Vec<(ConnectionId, News)> {
    answers(copies, id, as_of, false);
    leaves(copies, id, as_of)
}

fn commits(copies: &mut Copies, id: ConnectionId, at: u64) -> Vec<(ConnectionId, News)> {
    answers(copies, id, at, true);
    leaves(copies, id, at)
}

fn writes(copies: &mut Copies, id: ConnectionId, line: &str, at: u64) -> Vec<(ConnectionId, News)> {
    copies.asks(id, RequestId(at), &command(line));
    commits(copies, id, at)
}

fn reported(copies: &mut Copies, changes: &[Change]) -> Vec<(ConnectionId, News)> {
    copies.changed(changes);
    copies.take_due(&ReportedUpTo(0))
}

fn change(key: &'static str, at: u64) -> Change {
    Change { at: Timestamp(at), key: Some(Bytes::from_static(key.as_bytes())), is_expiry: false }
}

fn of(id: ConnectionId, key: &'static str) -> (ConnectionId, News) {
    (id, News::Keys(vec![Bytes::from_static(key.as_bytes())]))
}

#[test]
fn who_has_read_a_key_is_told_once() {
    let mut copies = Copies::default();
    copies.track(ANN, Mode::default());
    copies.track(BOB, Mode::default());
    assert_eq!(does(&mut copies, ANN, "GET a", 10), []);
    assert_eq!(does(&mut copies, BOB, "MGET a b", 11), []);
    assert_eq!(copies.counts(), [2, 2, 3, 0]);
    assert_eq!(reported(&mut copies, &[change("c", 12), change("a", 13)]), [of(ANN, "a"), of(BOB, "a")]);
    assert_eq!(reported(&mut copies, &[change("a", 14)]), [], "no client has cached it");
    copies.forget(BOB);
    assert_eq!(copies.counts(), [1, 0, 0, 0]);
}

#[test]
fn times_decide_what_is_news() {
    let mut copies = Copies::default();
    copies.track(ANN, Mode::default());
    does(&mut copies, ANN, "GET a", 10);
    assert_eq!(reported(&mut copies, &[change("a", 10)]), [], "the reply included this change");
    copies.asks(ANN, RequestId(20), &command("GET b"));
    assert_eq!(reported(&mut copies, &[change("b", 21)]), [], "the reply is sent first");
    assert_eq!(arrives(&mut copies, ANN, 20), [of(ANN, "b")]);
    copies.asks(ANN, RequestId(30), &command("GET b"));
    assert_eq!(reported(&mut copies, &[change("b", 29)]), []);
    assert_eq!(arrives(&mut copies, ANN, 30), []);
    assert_eq!(reported(&mut copies, &[change("b", 31)]), [of(ANN, "b")]);
}

/// The reply has the latest timestamp of its parts.
#[test]
fn what_is_read_in_several_slots_has_no_time_of_its_own() {
    let mut copies = Copies::default();
    copies.track(ANN, Mode::default());
    does(&mut copies, ANN, "MGET a b", 20);
    assert_eq!(reported(&mut copies, &[change("a", 15)]), [of(ANN, "a")]);
    does(&mut copies, ANN, "MGET {a}1 {a}2", 30);
    assert_eq!(reported(&mut copies, &[change("{a}1", 25)]), [], "the reply included this change");
}

/// The client still caches the earlier value.
#[test]
fn a_failed_read_drops_the_copy_that_was_there() {
    let mut copies = Copies::default();
    copies.track(ANN, Mode::default());
    does(&mut copies, ANN, "GET a", 10);
    copies.asks(ANN, RequestId(11), &command("GET a"));
    let failure = Outcome::Failed(Failure::new(ErrorKind::NoQuorum, "no majority"));
    copies.answered(ANN, RequestId(11), &failure, &Achieved::default());
    assert_eq!(leaves(&mut copies, ANN, 11), [of(ANN, "a")]);
    assert_eq!(copies.counts(), [1, 0, 0, 0]);
}

#[test]
fn each_of_two_answers_on_their_way_is_looked_at() {
    let mut copies = Copies::default();
    copies.track(ANN, Mode::default());
    copies.asks(ANN, RequestId(10), &command("GET a"));
    copies.asks(ANN, RequestId(11), &command("GET a"));
    reported(&mut copies, &[change("a", 12)]);
    assert_eq!(arrives(&mut copies, ANN, 10), [of(ANN, "a")]);
    assert_eq!(arrives(&mut copies, ANN, 11), [of(ANN, "a")]);
}

#[test]
fn a_flush_is_told_once_to_all_who_had_something() {
    let mut copies = Copies::default();
    copies.track(ANN, Mode::default());
    copies.track(BOB, Mode { prefixes: Some(BTreeSet::from([Bytes::new()])), ..Mode::default() });
    does(&mut copies, ANN, "GET a", 10);
    let flush = [11, 12].map(|at| Change { at: Timestamp(at), key: None, is_expiry: false });
    assert_eq!(reported(&mut copies, &flush), [(ANN, News::Everything), (BOB, News::Everything)]);
    assert_eq!(copies.counts()[1], 0);
    does(&mut copies, ANN, "GET a", 20);
    assert_eq!(reported(&mut copies, &flush), [], "it has read the key since");
}

#[test]
fn own_writes_are_no_news_if_the_client_says_so() {
    let mut copies = Copies::default();
    copies.track(ANN, Mode { skips_own: true, ..Mode::default() });
    does(&mut copies, ANN, "MGET a b", 10);
    copies.asks(ANN, RequestId(11), &command("SET a 1"));
    assert_eq!(reported(&mut copies, &[change("a", 11), change("b", 12)]), [], "the writer is not known yet");
    assert_eq!(commits(&mut copies, ANN, 11), [of(ANN, "b")]);
}

#[test]
fn broadcasts_go_by_prefix_and_opted_out_reads_do_not_count() {
    let mut copies = Copies::default();
    let prefixes = Some(BTreeSet::from([Bytes::from_static(b"a:"), Bytes::from_static(b"b:")]));
    copies.track(ANN, Mode { prefixes, ..Mode::default() });
    copies.track(BOB, Mode { is_opt_in: true, ..Mode::default() });
    does(&mut copies, BOB, "GET a:1", 1);
    let changes = [change("a:1", 10), change("c:1", 10), change("a:2", 10), change("b:1", 10)];
    let keys = |keys: &[&'static str]| {
        News::Keys(keys.iter().map(|key| Bytes::from_static(key.as_bytes())).collect())
    };
    assert_eq!(reported(&mut copies, &changes), [(ANN, keys(&["a:1", "a:2"])), (ANN, keys(&["b:1"]))]);
    copies.set_caching(BOB, true);
    does(&mut copies, BOB, "GET c:1", 20);
    does(&mut copies, BOB, "GET c:2", 21);
    assert_eq!(reported(&mut copies, &[change("c:1", 22), change("c:2", 22)]), [of(BOB, "c:1")]);
}

#[test]
fn too_many_keys_are_dropped_and_their_readers_told() {
    let mut copies = Copies::default();
    copies.track(ANN, Mode::default());
    does(&mut copies, ANN, "MGET a b c", 10);
    copies.shrink(1);
    assert_eq!(reported(&mut copies, &[]), [of(ANN, "a"), of(ANN, "b")]);
    assert_eq!(reported(&mut copies, &[change("a", 11), change("c", 11)]), [of(ANN, "c")]);
}

fn tracking(mode: Mode) -> Copies {
    let mut copies = Copies::default();
    copies.track(ANN, mode);
    copies
}

fn broadcast() -> Mode {
    Mode { prefixes: Some(BTreeSet::from([Bytes::new()])), ..Mode::default() }
}

#[test]
fn an_own_write_invalidates_once_whether_the_feed_is_ahead_or_behind() {
    for mode in [Mode::default(), broadcast()] {
        let mut copies = tracking(mode);
        does(&mut copies, ANN, "GET a", 10);
        assert_eq!(writes(&mut copies, ANN, "SET a 1", 11), [of(ANN, "a")]);
        does(&mut copies, ANN, "GET a", 12);
        assert_eq!(reported(&mut copies, &[change("a", 11)]), []);
        copies.asks(ANN, RequestId(13), &command("DEL a"));
        assert_eq!(reported(&mut copies, &[change("a", 13)]), [], "it follows the reply");
        assert_eq!(commits(&mut copies, ANN, 13), [of(ANN, "a")]);
        assert_eq!(writes(&mut copies, ANN, "FLUSHALL", 14), [(ANN, News::Everything)]);
        assert_eq!(reported(&mut copies, &[Change { key: None, ..change("", 14) }]), []);
    }
}

#[test]
fn a_newer_read_does_not_hide_a_change_from_an_older_one() {
    let mut copies = tracking(Mode::default());
    does(&mut copies, ANN, "HGET a first", 10);
    does(&mut copies, ANN, "HGET a second", 12);
    assert_eq!(reported(&mut copies, &[change("a", 11)]), [of(ANN, "a")]);
}

#[test]
fn noloop_keeps_tracking_a_key_that_was_read_after_the_own_write() {
    let mut copies = tracking(Mode { skips_own: true, ..Mode::default() });
    does(&mut copies, ANN, "GET a", 10);
    assert_eq!(writes(&mut copies, ANN, "SET a 1", 11), []);
    does(&mut copies, ANN, "MGET a b", 12);
    assert_eq!(reported(&mut copies, &[change("a", 11)]), []);
    assert_eq!(reported(&mut copies, &[change("a", 13)]), [of(ANN, "a")]);
}

#[test]
fn a_blocked_command_holds_no_invalidation_back() {
    for skips_own in [false, true] {
        let mut copies = tracking(Mode { skips_own, ..Mode::default() });
        does(&mut copies, ANN, "GET a", 10);
        copies.asks(ANN, RequestId(11), &command("BLPOP queue 0"));
        assert_eq!(reported(&mut copies, &[change("a", 12)]), [of(ANN, "a")]);
    }
}

#[test]
fn a_script_waits_for_the_feed_and_invalidates_everything_if_that_takes_too_long() {
    let mut copies = tracking(Mode::default());
    let readiness = |copies: &mut Copies, request, up_to, ms: u64| {
        copies.readiness(ANN, RequestId(request), &ReportedUpTo(up_to), Mono(ms * 1_000_000))
    };
    for at in [11, 21] {
        does(&mut copies, ANN, "MGET a b", at - 1);
        copies.asks(ANN, RequestId(at), &command("EVAL text 0"));
        answers(&mut copies, ANN, at, true);
        assert_eq!(readiness(&mut copies, at, 10, 0), Readiness::Needs(vec![(SHARD, Timestamp(at))]));
        assert_eq!(readiness(&mut copies, at, 10, 999), Readiness::Waits);
        if at == 11 {
            assert_eq!(reported(&mut copies, &[change("a", 11)]), []);
            assert_eq!(readiness(&mut copies, at, 11, 999), Readiness::Ready);
            assert_eq!(copies.replied(ANN, RequestId(at), &ReportedUpTo(11)), [of(ANN, "a").1]);
        } else {
            assert_eq!(readiness(&mut copies, at, 11, 1_000), Readiness::Ready);
            assert_eq!(leaves(&mut copies, ANN, at), [(ANN, News::Everything)]);
        }
    }
}

#[test]
fn a_broadcast_client_that_reads_between_two_flushed_shards_is_invalidated_again() {
    let mut copies = tracking(broadcast());
    let flush = |at| [Change { key: None, ..change("", at) }];
    assert_eq!(reported(&mut copies, &flush(11)), [(ANN, News::Everything)]);
    does(&mut copies, ANN, "GET a", 12);
    assert_eq!(reported(&mut copies, &flush(13)), [(ANN, News::Everything)]);
}
