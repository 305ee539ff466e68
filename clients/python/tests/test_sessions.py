"""Sessions and request IDs, with concurrency and forks."""

import asyncio
import os
from base64 import urlsafe_b64encode
from itertools import permutations

import pytest
import redis.asyncio
from support import HOST, LIMIT_S, PORTS, forged, plain, until

from quartet_client import AsyncQuartet, NoQuorumError, Quartet, Session, SessionError
from quartet_client._core.request_ids import request_id
from quartet_client._core.session import ImplicitSession


def issued(time, *dots):
    """An unsigned token with this time, and with tentative writes as pairs of origin and number."""
    packed = b"".join(origin.to_bytes(7) + number.to_bytes(6) for origin, number in dots)
    data = b"\x01" + bytes(8) + time.to_bytes(8) + bytes([len(dots)]) + packed + bytes(16)
    return urlsafe_b64encode(data).decode().rstrip("=")


def test_replies_in_any_order_lose_no_dependency():
    needed = [issued(256), issued(5, (1, 256)), issued(5, (2, 1))]
    covered = [issued(255), issued(5, (1, 255))]
    for order in permutations(needed + covered):
        session = Session()
        for each in order:
            session.observe(each)
        assert sorted(session.token.split(".")) == sorted(needed)


def test_concurrent_calls_do_not_undo_a_reset():
    resets = []
    session = ImplicitSession(resets.append)
    stranded, renewed, late = issued(5, (3, 7)), issued(6, (3, 7)), issued(7, (3, 7), (1, 1))
    error = NoQuorumError(f"writes that only an unreachable node has; use the session token {issued(5)}")
    session.observe(stranded)
    session.observe(renewed, stranded)
    assert session.recover(stranded, error)
    session.observe(late, renewed)
    assert session.recover(renewed, error)
    assert (session.token, resets) == (issued(5), ["stranded-write"])
    # A concurrent call that has outlasted the write counts, and so does a new dependency on it.
    session.observe(issued(8), renewed)
    assert session.token == issued(8)
    session.observe(issued(9, (3, 7)), issued(8))
    session.observe(issued(10, (3, 7)), issued(9, (3, 7)))
    assert session.token == issued(10, (3, 7))


def test_an_eventual_read_keeps_the_session(db, key):
    db.set(key, 1)
    token = db.current_session.token
    db.at("eventual").get(key)
    assert db.current_session.token == token


def test_tasks_inherit_a_session_or_open_their_own(key):
    async def visit(db, name):
        with db.session() as session:
            await asyncio.gather(*(db.at("causal").incr(f"{name}{n % 5}") for n in range(20)))
            assert db.current_session is session
            return await db.at("sequential").mget(f"{name}{n}" for n in range(5))

    async def main():
        async with AsyncQuartet(redis.asyncio.RedisCluster(HOST, PORTS[0]), retry_for=LIMIT_S) as db:
            assert await asyncio.gather(*(visit(db, key + n) for n in "abcd")) == [[b"4"] * 5] * 4
            assert db.current_session.token is None

    asyncio.run(main())


def test_a_cancelled_command_leaves_no_reply_behind(key):
    async def main():
        async with AsyncQuartet(redis.asyncio.Redis(host=HOST, port=PORTS[0], client_name=key)) as db:
            pop = asyncio.create_task(db.blpop([key]))
            await asyncio.to_thread(until, is_blocked)
            pop.cancel()
            await asyncio.to_thread(until, lambda: not is_blocked())
            assert await db.pipeline().rpush(key, 1).llen(key).execute() == [1, 1]

    def is_blocked():
        return any(each["name"] == key and each["cmd"] == "with" for each in plain(PORTS[0]).client_list())

    asyncio.run(main())


def test_an_invalid_token_stops_every_command(db, key):
    with pytest.raises(SessionError):
        Session("not a token")
    db.set(key, 1)
    with db.session(forged(db.current_session.token)):
        with pytest.raises(SessionError):
            db.incr(key)
        with pytest.raises(SessionError):
            db.pipeline().incr(key).execute()
    assert db.get(key) == b"1"


def test_a_forked_child_has_its_own_request_ids(connect_as, key):
    db = connect_as("sync")
    db.incr(key)
    if (child := os.fork()) == 0:
        try:
            db.incr(key)
        finally:
            os._exit(0)
    os.waitpid(child, 0)
    assert db.incr(key) == 3


def test_later_writes_do_not_displace_an_open_request_id():
    def name_of_next():
        with request_id() as identifier:
            return identifier.split(":")[0]

    with request_id() as slow:
        names = [name_of_next() for _ in range(200)]
    assert (names.count(slow.split(":")[0]), len(set(names))) == (63, 2)


def test_only_the_implicit_session_drops_a_token_of_another_cluster(key):
    resets = []
    with Quartet(plain(PORTS[0]), on_session_reset=resets.append) as db:
        db.set(key, 1)
        token = db.current_session.token
        foreign = token[:4] + ("B" if token[4] == "A" else "A") + token[5:]
        with db.session(foreign), pytest.raises(SessionError):
            db.get(key)
        for read in (lambda: db.get(key), lambda: db.pipeline().get(key).execute()[0]):
            db.current_session.observe(foreign, db.current_session.token)
            assert read() == b"1"
    assert resets == ["restore"] * 2
