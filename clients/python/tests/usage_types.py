"""The types that a user sees. mypy checks this file; it is not run."""

import asyncio
import threading
from typing import assert_type

import redis.asyncio

from quartet_client import AsyncQuartet, Change, Quartet, Status


def blocking(client: redis.Redis | redis.RedisCluster) -> None:
    with Quartet(client) as db, db.lock("k") as lock:
        assert_type(db.at("causal").incr("k"), int)
        assert_type(next(db.watch("k")), Change | Status)
        assert_type(lock.lost, threading.Event)


async def awaiting(client: redis.asyncio.Redis | redis.asyncio.RedisCluster) -> None:
    async with AsyncQuartet(client) as db, db.lock("k") as lock:
        assert_type(await db.at("causal").get("k"), bytes | str | None)
        assert_type(await anext(db.watch("k")), Change | Status)
        assert_type(lock.lost, asyncio.Event)
