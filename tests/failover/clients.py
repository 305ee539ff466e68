"""The Python clients of `run.py`: redis-py, and the Quartet package in both forms. The arguments are the client and the addresses."""

import asyncio
import itertools
import os
import sys
import threading
import time
from collections.abc import Awaitable, Callable
from typing import Any

import redis
import redis.asyncio

PAUSE_S = 0.2
KEYS = 8
NAME = f"{sys.argv[1]}-{os.environ['MODE']}"
ADDRESSES = [(host, int(port)) for host, port in (address.rsplit(":", 1) for address in sys.argv[2:])]


def connect(library: Any, **options: Any) -> Any:
    if os.environ["MODE"] == "sentinel":
        return library.Sentinel(ADDRESSES, **options).master_for("mymaster")
    return library.RedisCluster(startup_nodes=[library.cluster.ClusterNode(*address) for address in ADDRESSES], **options)


def succeeded(what: str) -> None:
    os.write(1, f"ok {what}\n".encode())


def repeat(what: str, step: Callable[[str], object], pause_s: float = PAUSE_S) -> None:
    def run() -> None:
        for number in itertools.count():
            try:
                if step(f"{NAME}:{what}:{number % KEYS}"):
                    succeeded(what)
            except (redis.RedisError, redis.exceptions.RedisClusterException) as error:
                print(what, repr(error), file=sys.stderr)
            time.sleep(pause_s)

    threading.Thread(target=run).start()


def plain() -> None:
    client = connect(redis, **({"socket_timeout": 2, "socket_connect_timeout": 2} if os.environ["TIMEOUTS"] else {}))
    repeat("incr", client.incr)
    if os.environ["MODE"] == "cluster":
        return
    subscriber = client.pubsub(ignore_subscribe_messages=True)
    subscriber.subscribe(NAME)
    repeat("publish", lambda _: client.publish(NAME, "news"))
    repeat("message", lambda _: subscriber.get_message(timeout=1), 0.01)


def blocking() -> None:
    from quartet_client import Change, Quartet

    db = Quartet(connect(redis))

    def lock(key: str) -> bool:
        with db.lock(f"{key}:{time.monotonic()}"):
            return True

    watch = db.watch(f"{NAME}:linearizable:")
    repeat("linearizable", db.incr)
    repeat("causal", db.at("causal").incr)
    repeat("pipeline", lambda key: db.pipeline().incr(key).get(key).execute())  # type: ignore[attr-defined]
    repeat("push", lambda _: db.rpush(NAME, "job"))
    repeat("pop", lambda _: db.blpop([NAME]), 0.01)
    repeat("watch", lambda _: isinstance(next(watch), Change), 0)
    repeat("lock", lock)


async def nonblocking() -> None:
    from quartet_client import AsyncQuartet, Change

    db = AsyncQuartet(connect(redis.asyncio))
    watch = db.watch(f"{NAME}:linearizable:")

    async def run(what: str, step: Callable[[str], Awaitable[object]], pause_s: float = PAUSE_S) -> None:
        for number in itertools.count():
            try:
                if await step(f"{NAME}:{what}:{number % KEYS}"):
                    succeeded(what)
            except redis.RedisError as error:
                print(what, repr(error), file=sys.stderr)
            await asyncio.sleep(pause_s)

    async def lock(key: str) -> bool:
        async with db.lock(f"{key}:{time.monotonic()}"):
            return True

    async def change(_: str) -> bool:
        return isinstance(await anext(watch), Change)

    await asyncio.gather(
        run("linearizable", db.incr),
        run("causal", db.at("causal").incr),
        run("pipeline", lambda key: db.pipeline().incr(key).get(key).execute()),  # type: ignore[attr-defined]
        run("push", lambda _: db.rpush(NAME, "job")),
        run("pop", lambda _: db.blpop([NAME]), 0.01),
        run("watch", change, 0),
        run("lock", lock),
    )


if sys.argv[1] == "quartet-async":
    asyncio.run(nonblocking())
else:
    (plain if sys.argv[1] == "redis-py" else blocking)()
    threading.Event().wait()
