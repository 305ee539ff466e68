"""Real faults. Each causes its fault, yields the alerts that must fire, and then repairs it."""

import os
import re
import secrets
import shutil
import signal
import ssl
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import NamedTuple

from tests.lab import HOST, ROOT, Connection, Node, repeating, wait_for

from .nodes import MEMORY_LIMIT_BYTES, OPEN_FILES, MonitoredCluster, audit_log
from .prometheus import Alert, Prometheus

CLUSTER_UNAVAILABLE = ("QuartetClusterUnavailable", "")
UNDER_REPLICATED = ("QuartetShardsUnderReplicated", "")


class Expected(NamedTuple):
    firing: set[Alert]
    # These must not be firing once the others are.
    silent: tuple[Alert, ...] = ()


def two_nodes_die(cluster: MonitoredCluster, _: Prometheus) -> Iterator[Expected]:
    survivor, second, first = cluster.nodes
    first.kill()
    yield Expected({("QuartetNodeUnavailable", first.http_at), UNDER_REPLICATED}, (CLUSTER_UNAVAILABLE,))
    second.kill()
    yield Expected({CLUSTER_UNAVAILABLE, ("QuartetRequestsFailing", survivor.http_at)})
    first.start()
    second.start()


def a_node_is_isolated(cluster: MonitoredCluster, _: Prometheus) -> Iterator[Expected]:
    node = cluster.nodes[2]
    cluster.change("QUARTET", "FAULT", "ISOLATE", node.status()["node"])
    names = ["QuartetNodeUnavailable", "QuartetRequestsFailing", "QuartetWritesUnresolved"]
    yield Expected({(name, node.http_at) for name in names} | {UNDER_REPLICATED}, (CLUSTER_UNAVAILABLE,))
    node.run(("SET@eventual", "contested", "minority"))
    cluster.change("SET", "contested", "majority")
    cluster.change("QUARTET", "FAULT", "HEAL")
    yield Expected({("QuartetWritesLost", "")})


def resources_run_out_and_a_link_fails(cluster: MonitoredCluster, _: Prometheus) -> Iterator[Expected]:
    first, second, third = cluster.nodes
    ballast: list[str] = []
    while first.status()["data_bytes"] < 0.93 * MEMORY_LIMIT_BYTES:
        ballast.append(f"ballast:{len(ballast)}")
        # Long runs of zeros take no memory.
        cluster.change("SET", ballast[-1], b"x" * (MEMORY_LIMIT_BYTES // 100))
    cluster.change("QUARTET", "FAULT", "CUT", first.status()["node"], second.status()["node"])
    filler = second.data.parent / "filler"
    with filler.open("wb") as file:
        os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(second.data.parent).free - (200 << 20))
    with ExitStack() as leaked:
        with suppress(OSError):
            for _attempt in range(OPEN_FILES):
                leaked.callback(third.connect().close)
        with repeating([lambda: leaked.callback(third.connect().close)], 0.2, ignoring=(OSError,)):
            firing = {
                ("QuartetMemoryHigh", first.http_at),
                ("QuartetDiskSpaceLow", second.http_at),
                ("QuartetConnectionLimitReached", third.http_at),
                ("QuartetHealthCheckFailing", "link_down"),
            }
            yield Expected(firing, (("QuartetDiskSpaceLow", first.http_at),))
    filler.unlink()
    cluster.change("QUARTET", "FAULT", "HEAL")
    cluster.change("DEL", *ballast)


def handshakes_and_the_audit_log_fail(cluster: MonitoredCluster, _: Prometheus) -> Iterator[Expected]:
    node = cluster.nodes[0]

    def distrust() -> None:
        with suppress(ssl.SSLError):
            Connection((HOST, node.ports[0]), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))

    audit_log(node).unlink()
    audit_log(node).symlink_to("/dev/full")
    node.process.send_signal(signal.SIGHUP)
    with repeating([distrust, lambda: node.run("CONFIG SET timeout 0")], 0.1, ignoring=(OSError,)):
        yield Expected({("QuartetTlsHandshakesFailing", node.http_at), ("QuartetAuditRecordsDropped", node.http_at)})
    audit_log(node).unlink()
    node.process.send_signal(signal.SIGHUP)


def disks_are_slow(cluster: MonitoredCluster, _: Prometheus) -> Iterator[Expected]:
    library = cluster.directory / "slow_sync.so"
    source = ROOT / "crates/cli/tests/support/slow_sync.c"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, source, "-ldl"], check=True)
    # Every quorum then includes a slow disk.
    slow = cluster.nodes[1:]
    for node in slow:
        cluster.stop(node)
        node.start(LD_PRELOAD=str(library), SLOW_SYNC_MS="250")
        cluster.wait_until_ready()
    firing = {("QuartetDiskSlow", node.http_at) for node in slow}
    yield Expected(firing | {("QuartetRequestsSlow", cluster.nodes[0].http_at)})
    for node in slow:
        cluster.stop(node)
        node.start()
        cluster.wait_until_ready()


def memory_is_corrupt_and_a_node_crashes(cluster: MonitoredCluster, prometheus: Prometheus) -> Iterator[Expected]:
    _, corrupt, crashing = cluster.nodes
    key, value = "{corrupt}:original", secrets.token_hex(32).encode()
    cluster.change("SET", key, value)
    with corrupt.connect() as connection:
        wait_for("the value", lambda: connection.call("GET@eventual", key).data == value)
    flip_bit(corrupt, value)
    # A replica hashes only what it writes, so the value must be copied within its shard.
    cluster.change("COPY", key, "{corrupt}:copy", "REPLACE")
    yield Expected({("QuartetReplicasDiverged", corrupt.http_at)})
    cluster.wait_until_ready()

    restarting = ("QuartetNodeRestarting", crashing.http_at)

    def crash_once_more() -> bool:
        crash(crashing, prometheus)
        return restarting in prometheus.active()

    wait_for("enough crashes", crash_once_more)
    yield Expected({restarting})


def crash(node: Node, prometheus: Prometheus) -> None:
    """Kills and starts the node, and waits for a scrape of the new process."""
    series = f'quartet_start_time_seconds{{instance="{node.http_at}"}}'
    node.kill()
    wait_for("a failed scrape", lambda: not prometheus.query(series))
    node.start()
    wait_for("a scrape", lambda: prometheus.query(series))


def flip_bit(node: Node, value: bytes) -> None:
    """Changes each copy of `value` in the heap of this test's own node, as faulty RAM would."""
    process = Path(f"/proc/{node.process.pid}")
    anonymous = r"^(\w+)-(\w+) rw-p \w+ 00:00 0 "
    with (process / "mem").open("r+b", buffering=0) as memory:
        copies: list[int] = []
        for region in re.findall(anonymous, (process / "maps").read_text(), re.MULTILINE):
            start, end = (int(address, 16) for address in region)
            for offset in range(start, end, 1 << 24):
                # The node can unmap a region at any time.
                with suppress(OSError):
                    chunk = os.pread(memory.fileno(), min((1 << 24) + len(value), end - offset), offset)
                    copies += [offset + match.start() for match in re.finditer(value, chunk)]
        # A buffer may have been reused since, and a write to it could crash the node.
        node.process.send_signal(signal.SIGSTOP)
        os.waitpid(node.process.pid, os.WUNTRACED)
        for address in copies:
            with suppress(OSError):
                if os.pread(memory.fileno(), len(value), address) == value:
                    os.pwrite(memory.fileno(), bytes([value[0] ^ 1]), address)
        node.process.send_signal(signal.SIGCONT)


FAULTS = [
    two_nodes_die,
    a_node_is_isolated,
    resources_run_out_and_a_link_fails,
    memory_is_corrupt_and_a_node_crashes,
    handshakes_and_the_audit_log_fail,
    disks_are_slow,
]
