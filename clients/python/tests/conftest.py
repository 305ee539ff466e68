"""Runs the same tests with all four clients of redis-py."""

import asyncio
import functools
import inspect
import threading
import uuid
from contextlib import ExitStack

import pytest
import redis.asyncio
from redis.commands.core import AsyncScript
from redis.commands.json import AsyncJSON
from support import HOST, LIMIT_S, PORTS, LossyProxy

from quartet_client import AsyncPipeline, AsyncQuartet, Quartet

LOOP = asyncio.new_event_loop()
threading.Thread(target=LOOP.run_forever, daemon=True).start()


def resolved(value):
    async def wait():
        return await value

    if inspect.isawaitable(value) and not isinstance(value, AsyncPipeline):
        value = asyncio.run_coroutine_threadsafe(wait(), LOOP).result(2 * LIMIT_S)
    is_async = hasattr(value, "__aenter__") or hasattr(value, "__anext__")
    is_async |= isinstance(value, AsyncScript | AsyncJSON)
    return Blocking(value) if is_async or inspect.ismethod(value) else value


class Blocking:
    """Gives an asyncio object the interface of its blocking counterpart."""

    def __init__(self, inner):
        self.inner = inner

    def __getattr__(self, name):
        return resolved(getattr(self.inner, name))

    def __call__(self, *args, **options):
        return resolved(self.inner(*args, **{name: getattr(v, "inner", v) for name, v in options.items()}))

    def __enter__(self):
        return resolved(self.inner.__aenter__())

    def __exit__(self, *error):
        return resolved(self.inner.__aexit__(*error))

    def __iter__(self):
        return self

    def __next__(self):
        try:
            return resolved(anext(self.inner))
        except StopAsyncIteration:
            raise StopIteration from None


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items):
    items.sort(key=lambda item: item.name.endswith("after_a_kill"))


@pytest.fixture(scope="session")
def connect_as():
    @functools.cache  # Cluster clients are slow to create, because they parse the reply to COMMAND.
    def connect(flavour, port=None, *, retry_for=LIMIT_S, **options):
        """With a port, even a cluster client uses only that port."""
        library = redis.asyncio if "async" in flavour else redis
        if port and "cluster" in flavour:
            options["address_remap"] = lambda _: (HOST, port)
        kind = library.RedisCluster if "cluster" in flavour else library.Redis
        client = kind(host=HOST, port=port or PORTS[0], **options)
        wrapper = AsyncQuartet if "async" in flavour else Quartet
        return clients.enter_context(resolved(wrapper(client, retry_for=retry_for)))

    with ExitStack() as clients:
        yield connect


@pytest.fixture(scope="session", params=["sync", "cluster", "async", "async-cluster"])
def connect(request, connect_as):
    return lambda *args, **options: connect_as(request.param, *args, **options)


@pytest.fixture
def db(connect):
    with connect().session():
        yield connect()


@pytest.fixture
def key():
    return uuid.uuid4().hex


@pytest.fixture(scope="session")
def proxy():
    proxy = LossyProxy()
    yield proxy
    proxy.close()
