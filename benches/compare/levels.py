"""The latency of each consistency level, on loopback and with a delay between the nodes."""

import sys
import time
from argparse import Namespace
from typing import Any

from tests.lab import output

from . import stores
from .measuring import bench_command, pick, report, table

DELAY_MS = 10


def levels(options: Namespace) -> None:
    with stores.quartet(options.quartet, flags="--allow-faults") as store:
        store.addresses = store.addresses.split(",")[0]
        loopback = measure(options, store, pick(options, "40s", "100ms"))
        output(options.quartet, "fault", "--at", store.addresses, "delay", DELAY_MS)
        time.sleep(1)
        delayed = measure(options, store, pick(options, "80s", "100ms"))
    rows = []
    for cases in zip(loopback, delayed, strict=True):
        name = f"{cases[0]['op']}, {cases[0]['level']}"
        times = [f"{case['latencies'][key] / 1000:.3g}" for case in cases for key in ("p50_us", "p99_us")]
        rows.append([name, cases[0]["leader"], *times, str(sum(case["errors"] for case in cases))])
    delayed_head = [f"{quantile} ms, {DELAY_MS} ms links" for quantile in ("p50", "p99")]
    table(["request", "leader", "p50 ms", "p99 ms", *delayed_head, "errors"], rows)


def measure(options: Namespace, store: stores.Store, duration: str) -> list[dict[str, Any]]:
    words = f"levels --keys {pick(options, 2000, 50)} --for {duration}"
    found = report(bench_command(options, store, words))
    if found["leaders_moved"]:
        print("warning: shard leaders moved during the run; measure again", file=sys.stderr)
    return list(found["cases"])
