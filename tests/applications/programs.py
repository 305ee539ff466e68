"""The main jobs of Webdis, twemproxy, IRedis, RedBeat, SAQ and Pottery, on the database that DATABASE names.

Each test prints `ok NAME` or `not ok NAME: WHY`. The arguments are the addresses of three nodes.
"""

import asyncio
import json
import logging
import os
import subprocess
import sys
import warnings
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

import celery
import pottery
import redbeat
import redis
import saq

from tests.clients.expect import same
from tests.lab import HOST, TOOLS, Process, Results, expect, free_port, is_listening, scratch, wait_for

PACKAGES = TOOLS / "applications"
NODES = sys.argv[1:]
DATABASE = int(os.environ["DATABASE"])
URLS = [f"redis://{node}/{DATABASE}" for node in NODES]
# Only a hang reaches this limit.
LIMIT_S = 60
wait_until = partial(wait_for, limit_s=LIMIT_S, ignoring=())


def connect(node: int) -> redis.Redis:
    return redis.Redis.from_url(URLS[node], socket_timeout=LIMIT_S)


@contextmanager
def running(directory: Path, *command: object) -> Iterator[None]:
    """Runs a program during the block, and prints its output if the block fails."""
    with Process(command, directory / "output", cwd=directory) as process:
        try:
            yield
        except Exception:
            print(process)
            raise


def test_webdis_serves_commands_and_messages_over_http(directory: Path) -> None:
    port = free_port()
    settings = {
        "redis_host": HOST,
        "redis_port": int(NODES[0].rpartition(":")[2]),
        "database": DATABASE,
        "http_host": HOST,
        "http_port": port,
        "threads": 1,
        "logfile": "/dev/stderr",
    }
    (directory / "webdis.json").write_text(json.dumps(settings))

    def request(path: str, body: bytes | None = None) -> bytes:
        with closing(HTTPConnection(HOST, port, LIMIT_S)) as http:
            http.request("PUT" if body else "GET", path, body)
            return http.getresponse().read()

    with running(directory, PACKAGES / "proxies/usr/bin/webdis", "webdis.json"):
        wait_until("Webdis", lambda: is_listening(port) and b"PONG" in request("/PING"))
        image = bytes(range(256))
        same(json.loads(request("/SET/webdis:image", image)), {"SET": [True, "OK"]})
        same(request("/GET/webdis:image.png"), image)
        same(connect(1).get("webdis:image"), image)
        same(json.loads(request("/HSET/webdis:user/name/ann/age/30")), {"HSET": 2})
        same(json.loads(request("/HGETALL/webdis:user")), {"HGETALL": {"name": "ann", "age": "30"}})
        expect(b"WRONGTYPE" in request("/INCR/webdis:user"), "the error is not passed on")
        same(json.loads(request("/INFO"))["INFO"]["aof_enabled"], "1")
        with closing(HTTPConnection(HOST, port, LIMIT_S)) as http:
            http.request("GET", "/SUBSCRIBE/webdis:news")
            events = http.getresponse()
            same(json.loads(events.read1()), {"SUBSCRIBE": ["subscribe", "webdis:news", 1]})
            wait_until("the subscription", lambda: connect(1).publish("webdis:news", "hello"))
            same(json.loads(events.read1()), {"SUBSCRIBE": ["message", "webdis:news", "hello"]})


def test_twemproxy_spreads_commands_over_the_nodes(directory: Path) -> None:
    port = free_port()
    servers = "".join(f"    - {node}:1\n" for node in NODES)
    (directory / "pool.yml").write_text(
        f"pool:\n  listen: {HOST}:{port}\n  hash: md5\n  distribution: modula\n  redis: true\n  redis_db: {DATABASE}\n  servers:\n{servers}"
    )
    options = ["--conf-file=pool.yml", "--output=/dev/stderr", f"--stats-addr={HOST}", f"--stats-port={free_port()}"]
    with running(directory, PACKAGES / "proxies/usr/sbin/nutcracker", *options):
        wait_until("twemproxy", lambda: is_listening(port))
        # twemproxy supports neither HELLO nor CLIENT SETINFO.
        proxy = redis.Redis(HOST, port, protocol=2, lib_name="", lib_version="", socket_timeout=LIMIT_S)
        values = {f"twemproxy:{number}": b"%d" % number for number in range(50)}
        same(proxy.mset(values), True)
        same(proxy.mget(list(values)), list(values.values()))
        same(connect(1).mget(list(values)), list(values.values()))
        pipeline = proxy.pipeline(transaction=False)
        for key in values:
            pipeline.incr(key)
        same(pipeline.execute(), list(range(1, 51)))
        same(proxy.eval("return redis.call('GET', KEYS[1])", 1, "twemproxy:6"), b"7")
        same(proxy.delete(*values), 50)


def test_iredis_runs_commands_and_inspects_keys(directory: Path) -> None:
    def shell(node: int, *lines: str) -> str:
        command = [sys.executable, str(PACKAGES / "iredis/bin/iredis"), "--url", URLS[node]]
        environment = {**os.environ, "HOME": str(directory), "PYTHONPATH": str(PACKAGES / "iredis")}
        return subprocess.check_output(command, input="\n".join(lines), cwd=directory, env=environment, text=True, timeout=LIMIT_S)

    replies = shell(0, "MULTI", "RPUSH iredis:list first second", "HSET iredis:hash name ann", "EXEC")
    same(replies.split(), ["OK", "QUEUED", "QUEUED", "2", "1"])
    report = shell(1, "PEEK iredis:list", "PEEK iredis:hash")
    for part in ("key: list", "llen: 2", "second", "key: hash", "hlen: 1", "ann"):
        expect(part in report, f"{part!r} is missing in {report!r}")


def test_redbeat_sends_tasks_from_a_stored_schedule(directory: Path) -> None:
    application = celery.Celery(broker=URLS[0])
    application.conf.redbeat_redis_url = URLS[0]
    entry = redbeat.RedBeatSchedulerEntry("tick", "tasks.tick", 0.1, options={"queue": "redbeat-ticks"}, app=application).save()
    (directory / "celeryconfig.py").write_text(f"broker_url = redbeat_redis_url = {URLS[1]!r}\nredbeat_lock_timeout = 3600\n")
    client = connect(2)
    with running(directory, sys.executable, "-m", "celery", "--broker", URLS[1], "beat", "-S", "redbeat.RedBeatScheduler", "--max-interval=1"):
        wait_until("three tasks", lambda: client.llen("redbeat-ticks") >= 3)
        same(client.exists("redbeat::lock"), 1)
    same({json.loads(message)["headers"]["task"] for message in client.lrange("redbeat-ticks", 0, -1)}, {"tasks.tick"})
    expect(redbeat.RedBeatSchedulerEntry.from_key(entry.key, app=application).total_run_count >= 2, "the runs are not recorded")
    entry.delete()
    same(client.zscore("redbeat::schedule", entry.key), None)


def test_saq_runs_and_retries_jobs(_directory: Path) -> None:
    async def double(context: dict[str, Any], *, number: int) -> int:
        if number % 5 == 0 and context["job"].attempts == 1:
            raise RuntimeError("the first attempt fails")
        return 2 * number

    async def work() -> None:
        producer, consumer = saq.Queue.from_url(URLS[0]), saq.Queue.from_url(URLS[1])
        jobs = [await producer.enqueue("double", number=number, key=f"job{number}", retries=3, timeout=LIMIT_S) for number in range(20)]
        same(await producer.enqueue("double", number=0, key="job0"), None)
        # A sweep aborts jobs that are taken but not yet marked as active. This one locks out those of the worker.
        same(await consumer.sweep(lock=LIMIT_S), [])
        worker = saq.Worker(consumer, [("double", double)], concurrency=4)
        task = asyncio.create_task(worker.start())
        for job in jobs:
            while not job.completed:
                await asyncio.sleep(0.05)
                await job.refresh()
        await worker.stop()
        await task
        same([job.result for job in jobs], list(range(0, 40, 2)))
        same(await producer.count("incomplete"), 0)
        await producer.disconnect()
        await consumer.disconnect()

    asyncio.run(asyncio.wait_for(work(), LIMIT_S))


def test_pottery_shares_containers_under_a_lock(_directory: Path) -> None:
    totals = pottery.RedisDict({"visits": 0}, redis=connect(0), key="containers:totals")

    def visit(node: int) -> None:
        client = connect(node)
        shared = pottery.RedisDict(redis=client, key="containers:totals")
        for _ in range(5):
            with pottery.Redlock(key="pottery", masters={client}, auto_release_time=LIMIT_S):
                shared["visits"] += 1

    with ThreadPoolExecutor() as pool:
        list(pool.map(visit, range(3)))
    same(dict(totals), {"visits": 15})
    pottery.RedisList([3, 1, 2], redis=connect(0), key="containers:list").sort()
    same(list(pottery.RedisList(redis=connect(1), key="containers:list")), [1, 2, 3])
    client = connect(2)
    left, right = (pottery.RedisSet(letters, redis=client, key=f"containers:{letters}") for letters in ("abc", "bcd"))
    same(left.intersection(right), {"b", "c"})
    seen = pottery.BloomFilter(["ann"], num_elements=100, false_positives=0.001, redis=client, key="containers:seen")
    same(list(seen.contains_many("ann", "bob")), [True, False])
    same([next(pottery.NextID(key="pottery", masters={connect(node)})) for node in range(3)], [1, 2, 3])


def main() -> None:
    # SAQ logs each planned failure.
    logging.getLogger("saq").setLevel(logging.CRITICAL)
    warnings.filterwarnings("ignore", "Doing an O", module="pottery")
    with ExitStack() as stack:
        Results().run_tests(globals(), lambda test: test(scratch(stack)), os.environ.get("ONLY", ""))


if __name__ == "__main__":
    main()
