"""The cost of encrypted peer links and of TLS for clients, next to Redis with and without TLS."""

import argparse
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from statistics import median

from . import stores
from .measuring import bench, median_and_range, table

LOADS = [
    ("SET, 1", "put -c 1"),
    ("SET, 64", "put"),
    ("SET, 64, pipeline 16", "put --pipeline 16"),
    ("SET, 64, 4 KiB", "put --value-size 4096 --keys 10000"),
    ("GET, 64", "get"),
    ("GET, 64, pipeline 16", "get --pipeline 16"),
]
# Each variant, and the one that it is compared with.
RATIOS = [("links", "plain"), ("links and TLS", "plain"), ("Redis TLS", "Redis")]


@contextmanager
def contestants(binary: str) -> Iterator[dict[str, stores.Store]]:
    """All variants, which run at the same time so that they can take turns load by load."""
    with tempfile.TemporaryDirectory() as name, ExitStack() as stack:
        files = Path(name)
        subprocess.run([binary, "certs", files, "--host", "127.0.0.1"], check=True, capture_output=True)
        (files / "secret").write_text("benchmark")
        secret = f"--cluster-secret-file {files}/secret"
        # `optional` lets the runner wait for the nodes without TLS.
        tls = f"{secret} --tls-cert {files}/node.crt --tls-key {files}/node.key --tls optional"
        found: dict[str, stores.Store] = {}
        for at, (who, flags) in enumerate([("plain", ""), ("links", secret), ("links and TLS", tls)]):
            found[who] = stack.enter_context(stores.quartet(binary, flags=flags, first_node=3 * at))
        port = stores.FIRST_PORT + 1
        pair = f"--tls-cert-file {files}/node.crt --tls-key-file {files}/node.key"
        redis = stack.enter_context(stores.redis(more=f"--tls-port {port} {pair} --tls-auth-clients no"))
        found["Redis"] = redis
        found["Redis TLS"] = stores.Store("redis", [port], redis.processes, None)
        for who in ("links and TLS", "Redis TLS"):
            found[who].flags = ["--cacert", f"{files}/ca.crt"]
        yield found


def encryption(options: argparse.Namespace) -> None:
    rows: list[list[object]] = []
    with contestants(options.quartet) as found:
        for store in found.values():
            bench(options, store, "--keys 100000 --for 10ms")
        for name, load in LOADS:
            keys = "" if "--keys" in load else "--keys 100000"
            words = f"{keys} --no-fill --for {options.span} --load {load}"
            runs = [
                {who: bench(options, store, words) for who, store in found.items()}
                for _ in range(options.runs)
            ]
            row: list[object] = [name, median(run["plain"]["rate"] for run in runs)]
            for who, base in RATIOS:
                row.append(median_and_range([run[who]["rate"] / run[base]["rate"] for run in runs]))
            rows.append(row)
    table(["load, connections", "plain ops/s", *(f"{who}, × {base}" for who, base in RATIOS)], rows)
