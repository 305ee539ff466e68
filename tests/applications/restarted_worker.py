"""Kills the idle worker of each Python queue, starts a new one, and enqueues jobs: every job must run once.

A blocking pop that outlives its worker would take the first job. The queues are configured to block for longer than the test takes, so a
timeout cannot hide that. Workers connect to the first address, producers to the second. DATABASE names the database.
"""

import asyncio
import logging
import multiprocessing
import os
import sys
import warnings
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import NamedTuple

import arq
import dramatiq
import redis
import rq
from arq.connections import RedisSettings
from arq.worker import func
from celery import Celery
from dramatiq.brokers.redis import RedisBroker
from huey import RedisHuey
from taskiq.api import run_receiver_task
from taskiq_redis import ListQueueBroker

from tests.lab import Results, eventually

WORKER_URL, PRODUCER_URL = (f"redis://{address}/{os.environ['DATABASE']}" for address in sys.argv[1:3])
BLOCK_S = 120
until = partial(eventually, limit_s=15)
JOBS = [1, 2, 3, 4, 5]
logging.disable(logging.WARNING)
warnings.filterwarnings("ignore", message="You're running the worker with superuser privileges")
server = redis.Redis.from_url(WORKER_URL)


class Queue(NamedTuple):
    enqueue: Callable[[int], object]
    work: Callable[[], object]
    # Whether an idle worker waits in a blocking command. The others poll.
    blocks: bool = True


def record(name: str, number: int) -> None:
    server.rpush(f"restart:done:{name}", number)


def celery_queue(url: str) -> Queue:
    app = Celery("restart", broker=url)
    app.conf.update(task_default_queue="restart:celery", broker_transport_options={"polling_interval": BLOCK_S})
    task = app.task(record, name="record", shared=False)
    options = ["--quiet", "worker", "--pool=solo", "--without-mingle", "--without-gossip", "--without-heartbeat"]
    return Queue(lambda number: task.delay("celery", number), lambda: app.worker_main(options))


def rq_queue(url: str) -> Queue:
    queue = rq.Queue("restart", connection=redis.Redis.from_url(url))
    return Queue(lambda number: queue.enqueue("__main__.record", "rq", number), lambda: rq.SimpleWorker([queue], connection=queue.connection).work())


def huey_queue(url: str) -> Queue:
    huey = RedisHuey("restart", url=url, read_timeout=BLOCK_S)
    task = huey.task()(record)
    return Queue(lambda number: task("huey", number), lambda: huey.create_consumer(worker_type="thread").run())


def dramatiq_queue(url: str) -> Queue:
    broker = RedisBroker(url=url, namespace="restart")
    actor = dramatiq.actor(record, broker=broker)

    def work() -> None:
        dramatiq.Worker(broker, worker_timeout=100).start()
        multiprocessing.Event().wait()

    return Queue(lambda number: actor.send("dramatiq", number), work, blocks=False)


def arq_queue(url: str) -> Queue:
    settings = RedisSettings.from_dsn(url)

    async def job(_context: dict[str, object], number: int) -> None:
        record("arq", number)

    async def enqueue(number: int) -> None:
        pool = await arq.create_pool(settings, default_queue_name="restart:arq")
        await pool.enqueue_job("job", number)
        await pool.aclose()

    async def work() -> None:
        await arq.Worker([func(job, name="job")], queue_name="restart:arq", redis_settings=settings, poll_delay=0.05).async_run()

    return Queue(lambda number: asyncio.run(enqueue(number)), lambda: asyncio.run(work()), blocks=False)


def taskiq_queue(url: str) -> Queue:
    broker = ListQueueBroker(url, queue_name="restart:taskiq")

    @broker.task(task_name="job")
    async def job(number: int) -> None:
        record("taskiq", number)

    async def enqueue(number: int) -> None:
        await job.kiq(number)
        await broker.shutdown()

    return Queue(lambda number: asyncio.run(enqueue(number)), lambda: asyncio.run(run_receiver_task(broker)))


def clients(kind: str) -> int:
    return server.info("clients")[f"{kind}_clients"]


@contextmanager
def worker(make: Callable[[str], Queue]) -> Iterator[Callable[[], bool]]:
    """Runs a worker in its own process, and kills it at the end. Yields the condition that it is blocked."""
    before = clients("blocked")
    process = multiprocessing.get_context("fork").Process(target=lambda: make(WORKER_URL).work())
    process.start()
    try:
        yield lambda: clients("blocked") > before
    finally:
        process.kill()
        process.join()


def restart(name: str, make: Callable[[str], Queue]) -> None:
    def done() -> list[int]:
        return sorted(map(int, server.lrange(f"restart:done:{name}", 0, -1)))

    def jobs_done() -> list[int]:
        # Job 0 may run again: its worker can be killed before it acknowledges the job.
        return [number for number in done() if number != 0]

    queue = make(PRODUCER_URL)
    queue.enqueue(0)
    before = {kind: clients(kind) for kind in ("blocked", "connected")}
    with worker(make) as is_blocked:
        assert until(lambda: done() == [0] and (is_blocked() or not queue.blocks)), "the first worker did not become idle"
    is_released = until(lambda: all(clients(kind) <= count for kind, count in before.items()))
    with worker(make) as is_blocked:
        assert until(lambda: is_blocked() or not queue.blocks), "the second worker did not become idle"
        for number in JOBS:
            queue.enqueue(number)
        assert until(lambda: jobs_done() == JOBS), f"jobs {jobs_done()} ran instead of {JOBS}"
    assert is_released, "the server kept the connections of the first worker"
    until(lambda: clients("blocked") <= before["blocked"])


def main() -> None:
    for make in (celery_queue, rq_queue, huey_queue, dramatiq_queue, arq_queue, taskiq_queue):
        name = make.__name__.removesuffix("_queue")
        with Results().case(f"{name}: every job runs after a restart of the idle worker"):
            restart(name, make)


if __name__ == "__main__":
    main()
