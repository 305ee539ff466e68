"""Clients and job queues keep working when the node that they use is killed, cut off or frozen.

Each client is a process that works in a loop, and prints `ok WHAT` for each success. A queue also prints `acknowledged N`
and `done N` for its jobs. All clients share one cluster for each fault. The victim is Sentinel's master, and their first address.

Needs QUARTET_BIN, and the packages that `.ci/run --soak` installs.
"""

import argparse
import os
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, nullcontext, suppress
from dataclasses import dataclass, field
from functools import partial
from itertools import pairwise
from pathlib import Path

import redis

from tests.clients.run_go import lint_and_build, wait_for_spread_leaders
from tests.lab import ROOT, DevCluster, Results, eventually, frozen, output, quartet_binary, run_suite
from tests.packages.archives import install_typescript

HERE = Path(__file__).resolve().parent

APPLICATIONS = ROOT / "target/gate/applications"
FAULTS = ("killed", "cut-off", "frozen")
# Celery's producer waits while a file of this name exists.
HOLD = "hold"
OUTAGE_S = 25
LIMIT_S = 120
OWN_PAUSE_S, OTHER_PAUSE_S = 5.0, 10.0
# With the timeouts that the guide names.
OTHER_FROZEN_PAUSE_S = 20.0


@dataclass
class Client:
    name: str
    mode: str
    command: list[str | Path]
    activities: tuple[str, ...]
    is_ours: bool = False
    environment: dict[str, str] = field(default_factory=dict)


class Running:
    def __init__(self, client: Client, addresses: list[str], fault: str, log: Path) -> None:
        self.client, self.log = client, log
        # A subscriber sends nothing, so no timeout shows it that its node is frozen.
        self.activities = [activity for activity in client.activities if (activity, fault) != ("message", "frozen")]
        self.times: dict[str, list[float]] = defaultdict(list)
        self.jobs: dict[str, set[str]] = defaultdict(set)
        settings = {"MODE": client.mode, "TIMEOUTS": "yes" if fault == "frozen" else ""}
        with log.open("w") as errors:
            self.process = subprocess.Popen(
                [*client.command, *addresses],
                env=os.environ | client.environment | settings,
                stdout=subprocess.PIPE,
                stderr=errors,
                text=True,
                start_new_session=True,
            )
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self) -> None:
        for line in self.process.stdout or ():
            kind, _, what = line.strip().partition(" ")
            if kind == "ok":
                self.times[what].append(time.monotonic())
            else:
                self.jobs[kind].add(what)

    def has_started(self) -> bool:
        return all(len(self.times[activity]) >= 3 for activity in self.activities)

    def is_between_jobs(self, broker: redis.Redis) -> bool:
        """Whether the producer waits, and the worker has run and acknowledged every job."""
        return bool(self.jobs["waiting"]) and self.jobs["acknowledged"] <= self.jobs["done"] and not broker.exists("unacked")

    def longest_pause(self, began: float, ended: float) -> tuple[float, str]:
        def pause(activity: str) -> float:
            moments = [began, *(moment for moment in self.times[activity] if began < moment < ended), ended]
            return max(later - earlier for earlier, later in pairwise(moments))

        return max((pause(activity), activity) for activity in self.activities)

    def stop(self) -> None:
        with suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()


def clients(scratch: Path, wanted: str) -> Iterator[Client]:
    python: list[str | Path] = [sys.executable, "-B", HERE / "clients.py"]
    node: list[str | Path] = ["node", HERE / "clients.js"]
    ours = ("linearizable", "causal", "pipeline", "pop", "watch", "lock")
    own_python = {"PYTHONPATH": f"{ROOT}/clients/python/src{os.pathsep}{os.environ.get('PYTHONPATH', '')}"}
    own_node = {"NODE_PATH": str(install_typescript(scratch / "typescript") / "node_modules")} if wanted in "typescript" else {}
    go = lint_and_build(scratch, HERE / "go_redis.go") if wanted in "go-redis" else Path()
    for mode, plain in (("sentinel", ("incr", "message")), ("cluster", ("incr",))):
        yield Client("redis-py", mode, [*python, "redis-py"], plain)
        yield Client("ioredis", mode, [*node, "ioredis"], plain)
        yield Client("go-redis", mode, [go], ("incr",))
        yield Client("bullmq", mode, [*node, "bullmq"], ("job",), False, {"NODE_PATH": str(APPLICATIONS / "node/node_modules")})
        yield Client("python", mode, [*python, "quartet"], ours, True, own_python)
        yield Client("python-async", mode, [*python, "quartet-async"], ours, True, own_python)
        yield Client("typescript", mode, [*node, "quartet"], ours, True, own_node)
    celery: list[str | Path] = [sys.executable, "-B", HERE / "celery_jobs.py"]
    yield Client("celery", "sentinel", celery, ("job",), False, {"PYTHONPATH": str(APPLICATIONS / "python"), "HOLD": str(scratch / HOLD)})
    if wanted in "rust":
        subprocess.run(["cargo", "build", "--quiet", "--locked", "-p", "quartet-client", "--example", "failover"], cwd=ROOT, check=True)
        example = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")) / "debug/examples/failover"
        yield Client("rust", "cluster", [example], ("linearizable", "causal", "watch", "lock"), True)


@contextmanager
def failing(cluster: DevCluster, victim: int, fault: str) -> Iterator[None]:
    node = cluster.nodes[victim]
    if fault == "cut-off":
        output(quartet_binary(), "fault", "isolate", node["id"], "--at", node["resp"])
    elif fault == "killed":
        os.kill(node["pid"], signal.SIGKILL)
    with frozen(node["pid"]) if fault == "frozen" else nullcontext():
        yield


def verdict(running: Running, fault: str, outage: tuple[float, float], lost: set[str]) -> tuple[bool, str]:
    pause_s, activity = running.longest_pause(*outage)
    limit_s = OWN_PAUSE_S if running.client.is_ours else OTHER_FROZEN_PAUSE_S if fault == "frozen" else OTHER_PAUSE_S
    text = f"longest pause {pause_s:.1f} s of {limit_s:.0f} ({activity})"
    if "job" in running.client.activities:
        text += f"; {len(lost)} of {len(running.jobs['acknowledged'])} jobs lost"
    if (code := running.process.poll()) is not None:
        text += f"; exited with {code}"
    return pause_s <= limit_s and not lost and code is None, text


def run(results: Results, fault: str, chosen: list[Client], scratch: Path) -> None:
    with DevCluster() as cluster, ExitStack() as stack:
        wait_for_spread_leaders(cluster)
        _, port = redis.Redis(*cluster.resp(0)).execute_command("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
        victim = next(place for place, node in enumerate(cluster.nodes) if node["standalone"].endswith(f":{int(port)}"))
        nodes = cluster.nodes[victim:] + cluster.nodes[:victim]
        everyone = []
        for client in chosen:
            addresses = [node["standalone" if client.mode == "sentinel" else "resp"] for node in nodes]
            everyone.append(Running(client, addresses, fault, scratch / f"{client.name}-{client.mode}.log"))
            stack.callback(everyone[-1].stop)
        eventually(lambda: all(running.has_started() or running.process.poll() is not None for running in everyone), LIMIT_S)
        # With any server, Celery loses the job that it is popping when its connection breaks, and its worker can exit if it is
        # acknowledging one. So the fault begins between two jobs.
        (scratch / HOLD).touch()
        for running in (running for running in everyone if running.client.name == "celery"):
            eventually(partial(running.is_between_jobs, redis.Redis(*cluster.resp(victim))), LIMIT_S)
        with failing(cluster, victim, fault):
            began = time.monotonic()
            (scratch / HOLD).unlink()
            time.sleep(OUTAGE_S)
            outage = (began, time.monotonic())
            acknowledged = [set(running.jobs["acknowledged"]) for running in everyone]
            # If the reply that hands a job to a BullMQ worker is lost, the job counts as stalled only after a minute.
            eventually(lambda: all(jobs <= running.jobs["done"] for jobs, running in zip(acknowledged, everyone, strict=True)), LIMIT_S)
        for jobs, running in zip(acknowledged, everyone, strict=True):
            is_good, text = verdict(running, fault, outage, jobs - running.jobs["done"])
            # A client that dies often prints further errors after the one that matters.
            results.record(f"{running.client.name}, {running.client.mode}, {fault}: {text}", is_good, running.log.read_text()[-30_000:])


def main(results: Results) -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--fault", action="append", choices=FAULTS, help="run this fault; can be repeated")
    parser.add_argument("--only", default="", help="run the clients whose names contain this")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="quartet-failover-") as directory:
        chosen = [client for client in clients(Path(directory), options.only) if options.only in client.name]
        for fault in options.fault or FAULTS:
            run(results, fault, chosen, Path(directory))


if __name__ == "__main__":
    run_suite(main)
