"""Cancelled calls of the asyncio client."""

import asyncio

import anyio
import pytest
import redis.asyncio
from support import HOST, LIMIT_S, PORTS

from quartet_client import AsyncQuartet
from quartet_client._core.claim import Claim


def connect():
    return AsyncQuartet(redis.asyncio.Redis(host=HOST, port=PORTS[0]), retry_for=LIMIT_S)


@pytest.mark.parametrize("is_connected", [False, True])
def test_a_call_can_be_cancelled_at_any_step(key, is_connected):
    async def cancel_after(steps):
        async with connect() as db:
            if is_connected:
                await db.blpop([key], 0.001)
            task = asyncio.create_task(db.blpop([key]))
            for _ in range(steps):
                await asyncio.sleep(0)
            task.cancel()
            await asyncio.wait([task], timeout=LIMIT_S)
            assert task.cancelled()

    for steps in range(12):
        asyncio.run(cancel_after(steps))


@pytest.mark.parametrize("is_connected", [False, True])
def test_an_anyio_scope_recognises_its_cancellation_at_any_step(key, is_connected):
    async def cancel_after(steps):
        async def cancel(scope):
            for _ in range(steps):
                await asyncio.sleep(0)
            scope.cancel()

        async with connect() as db:
            if is_connected:
                await db.blpop([key], 0.001)
            with anyio.CancelScope() as scope:
                task = asyncio.create_task(cancel(scope))
                await db.blpop([key])
            await task
            assert scope.cancelled_caught and await db.get(key) is None

    for steps in range(24):
        asyncio.run(cancel_after(steps))


def test_a_cancelled_attempt_does_not_keep_the_lock(key, monkeypatch):
    write = Claim._write

    async def write_and_cancel(*args):
        await write(*args)
        raise asyncio.CancelledError

    async def attempt():
        async with connect() as db:
            with pytest.raises(asyncio.CancelledError):
                await db.lock(key, ttl=600).__aenter__()
            assert not await db.exists(key)

    monkeypatch.setattr(Claim, "_write", write_and_cancel)
    asyncio.run(attempt())
