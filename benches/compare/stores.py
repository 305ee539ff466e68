"""Starts and stops the stores on this machine, each with fresh data. It signals only processes that it started."""

import json
import os
import re
import shlex
import shutil
import tempfile
from contextlib import ExitStack, contextmanager
from pathlib import Path

from tests.lab import HOST, Cluster, Connection, Node, Process, attempt, wait_for

DATA_ROOT = os.environ.get("BENCH_DIR", "/var/tmp")
# Redis and etcd use the first 20 ports. Each Quartet node uses three: clients, HTTP and peers.
FIRST_PORT = int(os.environ.get("BENCH_PORT", "17400"))


# Three nodes and the generator share the machine.
CORES = {"QUARTET_CORES": os.environ.get("QUARTET_CORES", str(min(max(os.cpu_count() // 4, 1), 32)))}


def connect(port):
    return Connection((HOST, port))


def node_port(node):
    return FIRST_PORT + 20 + 3 * node


def standalone_port(port):
    """The standalone port of the node with this client port."""
    return port + 100


def http_get(address, path):
    return says("curl", "-s", "--noproxy", "*", "-m", 2, f"http://{address}{path}")


def etcd_leader(store):
    """The index of the leader among the addresses."""
    return next(node for node, address in enumerate(store.addresses.split(",")) if "\netcd_server_is_leader 1" in http_get(address, "/metrics"))


def says(*command):
    return attempt(*command, limit_s=None).stdout


def until(what, is_true):
    wait_for(f"{what}; if the ports from {FIRST_PORT} are in use, set BENCH_PORT", is_true, 120)


def used_s(task):
    stat = (task / "stat").read_text().rsplit(")", 1)[1].split()
    return (int(stat[11]) + int(stat[12])) / os.sysconf("SC_CLK_TCK")


class Store:
    """`kind` is its name for `quartet bench --store`, and `flags` are further arguments of that."""

    def __init__(self, kind, ports, processes, data_dir):
        self.kind, self.ports, self.processes, self.data_dir = kind, ports, processes, data_dir
        self.flags = []
        self.cluster: Cluster | None = None
        self.addresses = ",".join(f"127.0.0.1:{port}" for port in ports)

    def cpu_s(self):
        return sum(process.cpu_s() for process in self.processes)

    def cores_s(self):
        """The CPU time of each core of the first node."""
        pid = self.processes[0].pid
        return [used_s(task) for task in sorted(Path(f"/proc/{pid}/task").iterdir()) if task.name == str(pid) or "-core-" in (task / "comm").read_text()]

    def restart(self, node):
        self.processes[node] = self.processes[node].restarted()

    def resident_bytes(self):
        return sum(int(Path(f"/proc/{process.pid}/statm").read_text().split()[1]) for process in self.processes) * os.sysconf("SC_PAGE_SIZE")


@contextmanager
def running(kind, ports, commands):
    with tempfile.TemporaryDirectory(dir=DATA_ROOT, ignore_cleanup_errors=True) as data_dir:
        processes = [Process([program, *shlex.split(words)], Path(os.devnull), cwd=data_dir) for program, words in commands]
        try:
            yield Store(kind, ports, processes, data_dir)
        finally:
            for process in processes:
                process.end()
            # A child of Redis may still be writing a file.
            until("the data to be removed", lambda: shutil.rmtree(data_dir, ignore_errors=True) or not os.path.exists(data_dir))


def add_node(data_dir, binary, port, options):
    """Starts a further node, and returns its process."""
    added = Node(Path(data_dir, str(port)), options, binary, range(port, port + 3), environment=CORES)
    added.start()
    return added.process


def status(binary, store):
    return json.loads(says(binary, "status", "--json", "--at", store.addresses) or "{}")


@contextmanager
def quartet(binary, shards=32, count=3, flags="", first_node=0, standalone=False, wrapper=()):
    """A cluster whose shards all have a leader. With three nodes, it also waits until the leaders are balanced.

    Clusters that run at the same time need different ports, which `first_node` selects.
    """
    ports = [node_port(first_node + node) for node in range(count)]

    def is_even():
        leaders = [shard["leader"] for shard in status(binary, store).get("shards", [])]
        return leaders and all(leaders) and (count != 3 or all(leaders.count(node) >= shards // 3 for node in (1, 2, 3)))

    with ExitStack() as stack, running("quartet", ports, []) as store:
        store.cluster = cluster = Cluster(stack, DATA_ROOT, limit_s=120)
        for port in ports:
            options = f"--shards {shards} {flags}" + f" --standalone-port {standalone_port(port)}" * standalone
            cluster.define(*shlex.split(options), binary=binary, ports=range(port, port + 3), environment=CORES, wrapper=wrapper)
        cluster.bootstrap()
        store.processes += [node.process for node in cluster.nodes]
        until("Quartet", is_even)
        yield store


def redis_version() -> tuple[int, ...]:
    """The major and minor version of `redis-server`."""
    found = re.search(r"v=(\d+)\.(\d+)", says("redis-server", "--version"))
    return tuple(map(int, found.groups())) if found else ()


@contextmanager
def redis(replicas=0, flags=(), more="", program="redis-server"):
    """One node that fsyncs before each reply, with optional replicas on the following ports."""
    ports = range(FIRST_PORT, FIRST_PORT + 1 + replicas)
    durable = "--bind 127.0.0.1 --appendonly yes --appendfsync always --maxclients 11000 --repl-diskless-sync-delay 0"
    follows = f" --replicaof 127.0.0.1 {ports[0]}"
    nodes = [(program, f"--port {port} --appenddirname {port} --dbfilename {port}.rdb {durable} {more}" + follows * (port > ports[0])) for port in ports]
    with running("redis", ports[:1], nodes) as store:
        until("Redis", lambda: "role:" in (info := says("redis-cli", "-p", ports[0], "info", "replication")) and info.count("online") == replicas)
        store.flags = flags
        yield store


@contextmanager
def etcd():
    ports, at = [FIRST_PORT + 5 + node for node in range(3)], "http://127.0.0.1:"
    cluster = ",".join(f"{port}={at}{port + 10}" for port in ports)

    def node(port):
        clients = f"--listen-client-urls {at}{port} --advertise-client-urls {at}{port}"
        peers = f"--listen-peer-urls {at}{port + 10} --initial-advertise-peer-urls {at}{port + 10}"
        return "etcd", f"--name {port} {clients} {peers} --initial-cluster {cluster} --quota-backend-bytes {8 << 30}"

    with running("etcd", ports, [node(port) for port in ports]) as store:
        until("etcd", lambda: all("true" in http_get(f"127.0.0.1:{port}", "/health") for port in ports))
        yield store
