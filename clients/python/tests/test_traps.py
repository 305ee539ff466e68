"""What goes wrong without an error when levels are sent as raw commands."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from redis.exceptions import NoPermissionError
from support import PORTS, REPLY_FORMATS, isolated, plain, until

from quartet_client import BehindError, NoQuorumError, UnknownOutcomeError


def test_a_session_never_reads_stale_data_at_another_node(connect_as, key):
    def expect_errors(reader):
        view = reader.at("sequential", deadline=0.25)
        with reader.session(writer.current_session.token):
            with pytest.raises(BehindError):
                view.get(key)
            with pytest.raises(BehindError):
                view.keys(key)
            with pytest.raises(BehindError):
                view.pipeline(False).get(key).execute()
        with pytest.raises(NoQuorumError):
            reader.at("linearizable", deadline=0.25).get(key)
        with pytest.raises(BehindError):
            reader.at("eventual", max_staleness=0.001, deadline=0.25).get(key)

    writer = connect_as("sync")
    readers = [connect_as(flavour, PORTS[2]) for flavour in ("sync", "cluster", "async", "async-cluster")]
    writer.set(key, "old")
    until(lambda: all(reader.at("sequential").get(key) == b"old" for reader in readers))
    with isolated(3):
        writer.set(key, "new")
        assert plain(PORTS[2]).execute_command("GET@sequential", key) == b"old"
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(expect_errors, readers))
    with readers[0].session(writer.current_session.token):
        assert readers[0].at("sequential").get(key) == b"new"


def test_the_level_holds_on_every_connection_and_after_a_reconnect(connect, proxy, key):
    db = connect(proxy.port)

    def achieved(level):
        with db.session() as session:
            db.at(level).get(key)
            return session.achieved.level

    proxy.lose_reply_to = b"eventual"
    levels = ["eventual", "causal", "sequential", "linearizable"] * 4
    with ThreadPoolExecutor(4) as pool:
        assert list(pool.map(achieved, levels)) == levels
    assert proxy.lose_reply_to is None


def test_keys_stay_in_the_namespace_of_the_client(connect_as, key):
    """redis-py has no key prefix; its namespace is the database."""
    db = connect_as("sync", db=3)
    db.at("causal").incr(key)
    db.pipeline().incr(key).execute()
    assert (plain(PORTS[0], db=3).get(key), plain(PORTS[0]).get(key)) == (b"2", None)


@pytest.mark.parametrize("options", REPLY_FORMATS)
def test_results_have_their_usual_types(connect, key, options):
    def results(db):
        db.delete(key, f"{key}h", f"{key}z", f"{key}x", f"{key}s")
        return [
            *(db.set(key, "1"), db.incrbyfloat(key, 0.5), db.mget([]), db.dump(key), db.keys(key)),
            *(db.hset(f"{key}h", "a", 1), db.hgetall(f"{key}h"), db.object("encoding", key)),
            *(db.zadd(f"{key}z", {"a": 1}), db.zunion([f"{key}z"], withscores=True), db.zscan(f"{key}z")),
            *(db.xadd(f"{key}x", {"a": 1}, "1-1"), db.xgroup_create(f"{key}x", "streams", 0)),
            *(db.xread({f"{key}x": 0}), db.xreadgroup("streams", "block", {f"{key}x": ">"})),
            *(db.sadd(f"{key}s", 1), db.smembers(f"{key}s"), db.ping()),
            db.pipeline().set(key, 1).mget([]).hgetall(f"{key}h").execute(),
        ]

    assert repr(results(connect(**options).at("sequential"))) == repr(results(plain(PORTS[0], **options)))


def test_versions_are_exact(db, key):
    db.set(key, 1)
    [item] = plain(PORTS[0]).execute_command("DESCRIBE", key)
    assert str(db.current_session.achieved.version).encode() == item[b"version"]


def test_a_write_whose_reply_is_lost_counts_once(connect, proxy, key):
    db = connect(proxy.port)
    for level in ("linearizable", "causal"):
        proxy.lose_reply_to = b"INCR"
        assert db.at(level).incr(key + level) == 1
        assert (db.get(key + level), proxy.lose_reply_to) == (b"1", None)


def test_a_weak_transaction_whose_reply_is_lost_counts_once(connect, proxy, key):
    db = connect(proxy.port)
    proxy.lose_reply_to = b"INCR"
    assert db.at("causal").pipeline().incr(key).expire(key, 1000, nx=True).execute() == [1, True]
    assert (db.get(key), proxy.lose_reply_to) == (b"1", None)


def test_a_weak_write_counts_once_if_an_attempt_is_resolved_much_later(connect_as, proxy, key):
    db, remote = connect_as("sync", proxy.port), plain(PORTS[2])
    remote.execute_command("INCRBY@eventual", key, 0)
    with isolated(3):
        proxy.lose_reply_to = b"INCR"
        db.at("eventual").incr(key)
        for _ in range(2):
            assert proxy.replay(PORTS[2]).split()[:2] == [b"*2", b":1"]
        # This is resolved after the replayed attempt.
        remote.execute_command("INCRBY@eventual", key, 1000)
        until(lambda: db.get(key) == b"1")
        for _ in range(70):
            db.incr(key)
    until(lambda: int(db.get(key)) > 1000)
    assert db.get(key) == b"1071"


def test_a_write_is_not_resent_after_a_suspend_that_outlasts_its_request_id(connect, proxy, key, monkeypatch):
    db, read = connect(proxy.port), time.clock_gettime
    proxy.unanswered = None
    monkeypatch.setattr(time, "clock_gettime", lambda clock: read(clock) + 600 * bool(proxy.unanswered))
    proxy.lose_reply_to = b"INCR"
    with pytest.raises(UnknownOutcomeError):
        db.incr(key)
    assert db.get(key) == b"1"


def test_a_write_without_a_request_id_is_not_resent(connect, proxy, key):
    db = connect(proxy.port)
    proxy.lose_reply_to = b"EXEC"
    with pytest.raises(UnknownOutcomeError):
        db.pipeline().rpush(key, 1, 2, 3).execute()
    until(lambda: db.llen(key))
    proxy.lose_reply_to = b"BLPOP"
    with pytest.raises(UnknownOutcomeError):
        db.blpop([key])
    assert db.llen(key) == 2


def test_a_transaction_applies_nothing_if_the_user_may_not_send_multi(connect_as, key):
    plain(PORTS[0]).execute_command("ACL", "SETUSER", key, "on", ">pw", "~*", "+@all", "-@transaction")
    db = connect_as("sync", username=key, password="pw")
    with pytest.raises(NoPermissionError):
        db.pipeline().incr(key).execute()
    assert db.get(key) is None


def test_a_reply_larger_than_the_buffers_arrives_whole(connect, key):
    value = bytes(range(256)) * 16_000
    assert connect().pipeline(False).set(key, value).get(key).execute() == [True, value]
