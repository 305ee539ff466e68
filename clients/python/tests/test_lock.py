"""Locks on a healthy cluster."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from redis.exceptions import LockError
from support import PORTS, plain, until

from quartet_client import LockLostError, LockTimeoutError


def test_holders_exclude_each_other_and_tokens_increase(db, key):
    def increment(_):
        with db.at("eventual").lock(key, ttl=600, wait=60) as lock:
            count = int(db.get(f"{key}n") or 0)
            db.set(f"{key}n", count + 1)
            return lock.token, count

    with ThreadPoolExecutor(3) as pool:
        counts = dict(pool.map(increment, range(6)))
    assert [counts[token] for token in sorted(counts)] == list(range(6))


def test_a_lock_is_held_until_its_block_fails(db, key):
    with pytest.raises(KeyError), db.lock(key, ttl=600, owner="me") as lock:
        assert lock.held and db.get(key).startswith(b"me:")
        assert lock.token == db.current_session.achieved.version
        with pytest.raises(LockTimeoutError):
            db.lock(key, wait=0.02).__enter__()
        raise KeyError
    assert not (lock.held or lock.lost.is_set() or db.exists(key))


def test_a_lost_lock_is_reported_and_its_successor_is_kept(db, key):
    with pytest.raises(LockLostError), db.lock(key, ttl=600):
        db.set(key, "successor")
    assert db.get(key) == b"successor"


def test_a_lock_is_lost_after_a_suspend_that_outlasts_it(db, key, monkeypatch):
    read = time.clock_gettime
    with pytest.raises(LockLostError), db.lock(key, ttl=600) as lock:
        monkeypatch.setattr(time, "clock_gettime", lambda clock: read(clock) + 600)
        assert not lock.held
        until(lock.lost.is_set)


def test_waiters_get_the_lock_in_the_order_of_their_arrival(connect_as, key):
    def count(field):
        return sum(plain(port).info("all")[field] for port in PORTS)

    def take(number):
        with db.lock(key, ttl=600):
            order.append(number)

    db, order = connect_as("cluster"), []
    with ThreadPoolExecutor(12) as pool:
        with db.lock(key, ttl=600):
            for number in range(12):
                pool.submit(take, number)
                until(lambda waiting=number + 1: count("blocked_clients") == waiting)
        take("again")
    assert order == [*range(12), "again"]


def test_a_user_without_the_queue_polls_and_is_excluded(connect_as, key):
    plain(PORTS[0]).execute_command("ACL", "SETUSER", key, "on", ">pw", "~*", "+@all", "-bsetnx")
    poller = connect_as("sync", username=key, password="pw")
    with connect_as("sync").lock(key, ttl=600) as first, pytest.raises(LockTimeoutError):
        poller.lock(key, wait=0.3).__enter__()
    with poller.lock(key, wait=60) as second:
        assert second.token > first.token


def test_the_arguments_and_methods_of_redis_py_work(db, key):
    lock = db.lock(name=key, timeout=600, blocking_timeout=60, thread_local=False)
    assert lock.acquire() and lock.locked() and lock.owned() and lock.reacquire() and lock.extend(5)
    assert db.ttl(key) > 60 and not db.lock(key, 5).acquire(blocking=False)
    with pytest.raises(LockError):
        db.lock(key, blocking=False).__enter__()
    lock.release()
    assert not (lock.locked() or lock.owned())
    with pytest.raises(LockError):
        lock.release()
    with pytest.raises(TypeError):
        db.lock(key, timeout=5, ttl=5)


def test_a_lock_is_a_decorator(connect_as, key):
    db = connect_as("sync")
    is_locked = db.lock(key)(lambda: db.exists(key))
    assert [is_locked(), is_locked(), db.exists(key)] == [1, 1, 0]
