"""Locks on a healthy cluster."""

from concurrent.futures import ThreadPoolExecutor

import pytest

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
