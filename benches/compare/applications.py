"""Application workloads: transactions, a lock script, and a queue with blocked workers."""

import json
import selectors
import time
from collections import defaultdict
from statistics import median

from tests.lab import encode

from . import stores
from .measuring import table

RELEASE = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0"


def latencies_ms(store):
    """One client, which does these things in turns."""
    client = stores.connect(store.ports[0])
    release = client.run(["SCRIPT", "LOAD", RELEASE])
    both = client.run(["SCRIPT", "LOAD", "redis.call('incr', KEYS[1]) return redis.call('incr', KEYS[2])"])
    near, far = ([["SET", f"{tag}key{number}", "v"] for number in range(10)] for tag in ("{one}", ""))
    things = {
        "10 writes in a pipeline, one shard": near,
        "`MULTI` of 10 writes, one shard": [["MULTI"], *near, ["EXEC"]],
        "10 writes in a pipeline, any shards": far,
        "`MULTI` of 10 writes, any shards": [["MULTI"], *far, ["EXEC"]],
        "`DEL` of a lock": [["DEL", "lock"]],
        "`EVALSHA` that releases it": [["EVALSHA", release, 1, "lock", "token"]],
        "`EVALSHA` that counts in two shards": [["EVALSHA", both, 2, "a", "b"]],
    }
    took = {name: [] for name in things}
    for _ in range(100):
        for name, commands in things.items():
            client.run(["SET", "lock", "token"])
            begun = time.perf_counter()
            client.run(*commands)
            took[name].append(1000 * (time.perf_counter() - begun))
    return {f"{name}, ms": median(times) for name, times in took.items()}


def jobs_a_second(store, workers=1000, jobs=20_000, at_once=100):
    """The next jobs are pushed when the last ones are taken, so most workers always wait."""
    waiting, pop = selectors.DefaultSelector(), encode(["BLPOP", "queue", 0])
    for number in range(workers):
        worker = stores.connect(store.ports[number % len(store.ports)])
        worker.socket.sendall(pop)
        waiting.register(worker.socket, selectors.EVENT_READ, worker)
    producer, taken, begun = stores.connect(store.ports[0]), [], time.perf_counter()
    for first in range(0, jobs, at_once):
        producer.run(["RPUSH", "queue", *range(first, first + at_once)])
        while len(taken) < first + at_once:
            ready = waiting.select(30)
            assert ready, "no worker received the job"
            for key, _ in ready:
                taken.append(int(key.data.read().value()[1]))
                key.fileobj.sendall(pop)
    assert sorted(taken) == list(range(jobs)), "a job was lost or doubled"
    return jobs / (time.perf_counter() - begun)


def after_a_kill(store, victim, others, jobs=2000):
    """Pushes jobs and takes half of them at one node, which is killed at once. How many has the best of the others lost, or would hand out again?"""
    client = stores.connect(store.ports[victim])
    client.run(*(["RPUSH", "killed", number] for number in range(jobs)), ["LPOP", "killed", jobs // 2])
    store.processes[victim].kill()
    expected = {b"%d" % number for number in range(jobs // 2, jobs)}
    return min(len(expected ^ set(stores.connect(port).run(["LRANGE", "killed", 0, -1]))) for port in others)


def applications(options):
    runs = defaultdict(lambda: ([], []))
    for _ in range(options.runs):
        for who, start in enumerate([lambda: stores.quartet(options.quartet), lambda: stores.redis(replicas=2)]):
            with start() as store:
                found = latencies_ms(store) | {"1,000 workers in `BLPOP` at one queue, jobs/s": jobs_a_second(store)}
                victim = leader(store, "killed") if store.kind == "quartet" else 0
                ports = store.ports if store.kind == "quartet" else range(store.ports[0], store.ports[0] + 3)
                others = [port for node, port in enumerate(ports) if node != victim]
                found["jobs lost or doubled by `kill -9` of the queue's leader"] = after_a_kill(store, victim, others)
            for name, figure in found.items():
                runs[name][who].append(figure)
    table(["", "Quartet", "Redis with two replicas"], [[name, *map(sum if "lost" in name else median, both)] for name, both in runs.items()])


def leader(store, key):
    client = stores.connect(store.ports[0])
    node = json.loads(client.run(["QUARTET", "WHERE", key]))["leader"]
    (address,) = [one["resp"] for one in json.loads(client.run(["QUARTET", "STATUS"]))["nodes"] if one["id"] == node]
    return store.addresses.split(",").index(address)
