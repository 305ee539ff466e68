"""Sends HTTP writes to one shard, each with a new UUID as its Idempotency-Key.

No write may be rejected, memory must stay bounded, and no retry may be applied again. The number
of writes is fixed, so a slow machine takes longer; the achieved rate is printed.

It needs a release build, but no root.
"""

import argparse
import time
import uuid
from collections import Counter, deque
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path

from tests.lab import DEADLINE_MS, MIB, REPLY_TIMEOUT_S, Node, Results, quartet_binary, run_suite, start_cluster

CLIENTS = 24
# Without a memory limit, all bookkeeping has this budget.
BUDGET_BYTES = 128 * MIB
RESIDENT_BYTES = 1.25 * BUDGET_BYTES + 128 * MIB
# Each client retries one old write for this many new ones, within the time that IDs are kept.
RETRY_EVERY, RETRY_AGE_S, RETENTION_S = 100, 480, 590


def write(node: Node, client: int, count: int, interval_s: float, level: str) -> Counter[str]:
    """Returns how often each outcome occurred."""
    outcomes: Counter[str] = Counter()
    kept: deque[tuple[float, uuid.UUID]] = deque()
    path = f"/kvs/key-{client}?consistency={level}&deadline={DEADLINE_MS}ms"
    with closing(HTTPConnection(node.http_at, timeout=REPLY_TIMEOUT_S)) as http:

        def request(method: str, body: bytes | None = None, key: uuid.UUID | None = None) -> tuple[int, bytes]:
            http.request(method, path, body, {"Idempotency-Key": f'"{key}"'} if key else {})
            response = http.getresponse()
            return response.status, response.read()

        began = time.monotonic()
        for number in range(count):
            time.sleep(max(0, began + (number + client / CLIENTS) * interval_s - time.monotonic()))
            sent, key = time.monotonic(), uuid.uuid4()
            status, body = request("PUT", b"new", key)
            outcomes["accepted" if status < 300 else f"rejected: {body.decode()}"] += 1
            if number % RETRY_EVERY == 0 and status < 300:
                kept.append((sent, key))
                while kept[0][0] < sent - RETRY_AGE_S:
                    kept.popleft()
                # A second effect of the retry would overwrite this value.
                request("PUT", b"later")
                request("PUT", b"new", kept[0][1])
                if time.monotonic() < kept[0][0] + RETENTION_S:
                    outcomes["retried" if request("GET")[1] == b"later" else "applied twice"] += 1
    return outcomes


def main(results: Results) -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("binary", nargs="?", type=Path, help="a release build of quartet, in place of QUARTET_BIN")
    parser.add_argument("--seconds", type=int, default=900, help="the duration at the full rate")
    parser.add_argument("--rate", type=int, default=1000, help="writes a second")
    parser.add_argument("--level", choices=("linearizable", "eventual"), default="linearizable", help="of all requests")
    options = parser.parse_args()
    if options.seconds < 1 or options.rate < CLIENTS:
        parser.error(f"--seconds must be at least 1, and --rate at least {CLIENTS}")
    count, interval_s = -(-options.seconds * options.rate // CLIENTS), CLIENTS / options.rate
    bounds = {"request_id_bytes": BUDGET_BYTES, "resident_memory_bytes": RESIDENT_BYTES}
    peaks = dict.fromkeys(bounds, 0.0)
    with start_cluster(["--shards=1 --cores=1"] * 3, binary=options.binary or quartet_binary()) as cluster, ThreadPoolExecutor(CLIENTS) as pool:
        began = time.monotonic()
        clients = [pool.submit(write, cluster.nodes[it % 3], it, count, interval_s, options.level) for it in range(CLIENTS)]
        is_running = True
        while is_running:
            is_running = bool(wait(clients, timeout=5).not_done)
            peaks = {name: max(peak, *(node.metric(name) for node in cluster.nodes)) for name, peak in peaks.items()}
        took_s = time.monotonic() - began
    outcomes = sum((client.result() for client in clients), Counter[str]())
    print(f"{count * CLIENTS:,} writes in {took_s:.0f} s, {count * CLIENTS / took_s:,.0f} a second")
    results.record(", ".join(f"{times:,} {outcome}" for outcome, times in outcomes.items()), set(outcomes) == {"accepted", "retried"})
    for name, peak in peaks.items():
        results.record(f"peak of quartet_{name}: {peak / MIB:.1f} MiB of {bounds[name] / MIB:.0f} MiB", peak <= bounds[name])


if __name__ == "__main__":
    run_suite(main)
