"""Strings and values of fields of 64 MiB."""

import random
import time

import pytest
from support import PORTS

from quartet_client import LevelError, TooLargeError

MIB = 1024 * 1024
both = pytest.mark.parametrize("flavour", ["sync", "async"])


@both
def test_a_command_beyond_the_limits_is_not_sent(connect_as, flavour, key):
    db, zeros = connect_as(flavour), memoryview(bytes(64 * MIB + 1))
    for write, limit in [
        (lambda: db.set(key, zeros), 64),
        (lambda: db.rpush(key, zeros[: 8 * MIB + 1]), 8),
        (lambda: db.hset(key, mapping={"a": zeros[1:], "b": zeros[1:]}), 96),
        (lambda: db.pipeline(False).set(key, 1).hset(key, "f", zeros).execute(), 64),
        (lambda: db.pipeline().set(key, zeros[1:]).set(key, zeros[1:]).execute(), 96),
    ]:
        with pytest.raises(TooLargeError, match=f"longer than {limit} MiB"):
            write()
    assert not db.exists(key)


@pytest.mark.slow
@both
def test_64_mib_pass_through_commands_pipelines_and_transactions(connect_as, flavour, key):
    db = connect_as(flavour, PORTS[1])
    hash_key, value = f"{key}-hash", random.Random(1).randbytes(64 * MIB)
    with pytest.raises(LevelError, match="8 MiB"):
        db.at("causal").set(key, value[: 8 * MIB + 1])
    assert db.at("linearizable;1ms, causal").set(key, value)
    assert not db.current_session.achieved.tentative
    checks = [
        db.get(key) == value,
        db.pipeline(False).hset(hash_key, "f", value).hget(hash_key, "f").execute() == [1, value],
        db.pipeline().set(key, value[1:]).hgetall(hash_key).execute() == [True, {b"f": value}],
        db.getdel(key) == value[1:],
    ]
    assert all(checks), checks
    db.delete(hash_key)


@pytest.mark.slow
@both
def test_the_default_timeout_allows_for_a_value_that_takes_long(connect_as, flavour, proxy, key, monkeypatch):
    def delayed(data, source, sink, is_request):
        if is_request and key.encode() in data:
            time.sleep(6)
        sink.sendall(data)

    connect_as(flavour).set(key, "value")
    monkeypatch.setattr(proxy, "forward", delayed)
    assert connect_as(flavour, proxy.port).get(key) == b"value"
