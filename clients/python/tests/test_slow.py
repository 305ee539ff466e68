"""Watches and locks over time and through failures. The last test kills a node."""

import asyncio
import os
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis.asyncio
from support import HOST, LIMIT_S, NODES, PORTS, isolated, next_event, plain, until

from quartet_client import (
    AsyncQuartet,
    BehindError,
    LockLostError,
    NoQuorumError,
    Quartet,
    UnknownOutcomeError,
)

pytestmark = pytest.mark.slow
both = pytest.mark.parametrize("flavour", ["sync", "async"])


@both
def test_a_lock_is_renewed_until_its_key_is_deleted(connect_as, flavour, key):
    db = connect_as(flavour)
    with pytest.raises(LockLostError), db.lock(key, ttl=8) as lock:
        first_expiry = db.pexpiretime(key)
        until(lambda: db.pexpiretime(key) > first_expiry + 8000)
        assert lock.held
        db.delete(key)
        until(lock.lost.is_set)


@both
def test_a_silent_node_ends_a_lock_and_is_reported_by_a_watch(connect_as, flavour, proxy, key):
    db = connect_as(flavour, proxy.port)
    watch = db.watch(f"{key}-quiet")
    next_event(watch, "progress")
    with pytest.raises(LockLostError), db.lock(key, ttl=2) as first:
        proxy.is_silent = True
        assert next(watch).kind == "behind"
        with connect_as(flavour).lock(key, ttl=600) as second:
            assert not first.held and second.token > first.token
        until(first.lost.is_set)
        proxy.is_silent = False


@both
def test_a_blocking_command_outlasts_the_socket_timeout(connect_as, flavour, key):
    assert connect_as(flavour, socket_timeout=1).blpop([key], 2) is None


@both
def test_a_blocking_command_ends_at_a_silent_node(connect_as, flavour, proxy, key):
    db = connect_as(flavour, proxy.port)
    db.get(key)
    proxy.is_silent = True
    with pytest.raises(UnknownOutcomeError):
        db.blpop([key])
    proxy.is_silent = False


@pytest.mark.parametrize("levels", [["linearizable"], ["linearizable", "causal"]])
def test_a_session_merges_the_tokens_of_a_thousand_concurrent_calls(connect_as, levels, key):
    async def write():
        pool = redis.asyncio.BlockingConnectionPool(host=HOST, port=PORTS[0], timeout=LIMIT_S)
        async with AsyncQuartet(redis.asyncio.Redis.from_pool(pool), retry_for=LIMIT_S) as db:
            await asyncio.gather(*(db.at(levels[n % len(levels)]).incr(keys[n]) for n in range(1000)))
            return db.current_session.token

    keys, reader = [f"{key}{n}" for n in range(1000)], connect_as("sync", PORTS[2])
    token = asyncio.run(write())
    # Tokens without tentative writes always cover each other.
    assert "causal" in levels or "." not in token
    with reader.session(token):
        assert reader.at("sequential").mget(keys) == [b"1"] * 1000


def test_only_the_implicit_session_gives_up_a_stranded_write(connect_as, key):
    resets = []
    db = Quartet(plain(PORTS[0]), retry_for=LIMIT_S, on_session_reset=resets.append)
    with db, isolated(3):
        with connect_as("sync", PORTS[2]).session() as stranded:
            connect_as("sync", PORTS[2]).at("causal").incr(f"{key}-stranded")
        for write in (lambda: db.set(key, 1), lambda: db.pipeline().set(key, 1).execute()):
            db.current_session.observe(stranded.token)
            assert write()
        with db.session(stranded.token), pytest.raises(NoQuorumError):
            db.at("linearizable", deadline=0.25).set(key, 2)
    assert resets == ["stranded-write"] * 2


def test_a_watch_at_an_isolated_node_reports_it_and_catches_up(connect_as, key):
    watch = connect_as("sync", PORTS[2]).watch(key)
    next_event(watch, "ready")
    with isolated(3):
        connect_as("sync").set(key, 1)
        until(lambda: isinstance(next_event(watch, "behind").error, BehindError))
    assert next_event(watch).value == b"1"


def test_a_hundred_waiters_need_few_requests_for_each_grant(connect_as, key):
    def count(field):
        return sum(node.info("all")[field] for node in nodes)

    def take():
        with db.lock(key, ttl=600):
            pass

    db, nodes = connect_as("cluster", max_connections=200), [plain(port) for port in PORTS]
    before = count("total_commands_processed")
    with ThreadPoolExecutor(100) as pool:
        with db.lock(key, ttl=600):
            waiters = [pool.submit(take) for _ in range(100)]
            time.sleep(1)
        assert [waiter.result() for waiter in waiters] == [None] * 100
    requests = count("total_commands_processed") - before
    print(f"{requests / 100} requests for each grant")
    assert requests <= 10 * 100


def test_watches_resume_at_another_node_after_a_kill(connect_as, key):
    def leaders(port):
        return tuple(row[2][1] for row in plain(port).execute_command("CLUSTER", "SLOTS"))

    def serves_watch(port):
        return any(each["name"] == key and each["cmd"] == "with" for each in plain(port).client_list())

    # Clients choose the same node only if they see the same leaders, which move after a partition.
    until(lambda: len({leaders(port) for port in PORTS}) == 1)
    clients = [connect_as(flavour, client_name=key) for flavour in ("cluster", "async-cluster")]
    writers = [connect_as(flavour) for flavour in ("cluster", "async-cluster")]
    watches = [db.watch(key) for db in clients]
    for watch in watches:
        next_event(watch, "ready")
    victim = PORTS.index(next(filter(serves_watch, PORTS)))
    for n in range(20):
        if n == 10:
            os.kill(NODES[victim]["pid"], signal.SIGKILL)
            assert [next(watch).kind for watch in watches] == ["behind", "behind"]
        writers[n % 2].set(f"{key}{n}", n)
        if n < 5:
            assert [int(next_event(watch).value) for watch in watches] == [n, n]
    for watch in watches:
        assert [int(next_event(watch).value) for _ in range(15)] == list(range(5, 20))
