"""Starts the contestants on this machine, each with fresh data, and ends them. Only processes that were started here are signalled."""

import json
import os
import subprocess
import tempfile
import time
from contextlib import contextmanager
from pathlib import Path

FOLDER = os.environ.get("BENCH_DIR", "/var/tmp")


def says(*command):
    return subprocess.run([str(word) for word in command], capture_output=True, text=True, check=False).stdout


def until(what, is_true):
    end = time.monotonic() + 120
    while not is_true():
        if time.monotonic() > end:
            raise SystemExit(f"{what} does not come; is one of the ports 17401 to 17603 taken?")
        time.sleep(0.1)


def used_s(task):
    stat = (task / "stat").read_text().rsplit(")", 1)[1].split()
    return (int(stat[11]) + int(stat[12])) / os.sysconf("SC_CLK_TCK")


def spawn(words, folder):
    # Three nodes and the generator share the machine.
    environment = {"QUARTET_CORES": str(min(max(os.cpu_count() // 4, 1), 32)), **os.environ}
    return subprocess.Popen(words, cwd=folder, env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


class Store:
    """`kind` is its name for `quartet bench --store`, and `flags` are further arguments of that."""

    def __init__(self, kind, ports, processes, folder):
        self.kind, self.ports, self.processes, self.folder, self.flags = kind, ports, processes, folder, ()
        self.addresses = ",".join(f"127.0.0.1:{port}" for port in ports)

    def processor_s(self):
        return sum(used_s(Path(f"/proc/{process.pid}")) for process in self.processes)

    def cores_s(self):
        """The processor time of each core of the first node."""
        pid = self.processes[0].pid
        return [used_s(task) for task in sorted(Path(f"/proc/{pid}/task").iterdir()) if task.name == str(pid) or "-core-" in (task / "comm").read_text()]

    def restart(self, node):
        self.processes[node].kill()
        self.processes[node].wait()
        self.processes[node] = spawn(self.processes[node].args, self.folder)

    def resident_bytes(self):
        return sum(int(Path(f"/proc/{process.pid}/statm").read_text().split()[1]) for process in self.processes) * os.sysconf("SC_PAGE_SIZE")


@contextmanager
def running(kind, ports, commands):
    with tempfile.TemporaryDirectory(dir=FOLDER) as folder:
        processes = [spawn([program, *words.split()], folder) for program, words in commands]
        try:
            yield Store(kind, ports, processes, folder)
        finally:
            for process in processes:
                process.kill()
                process.wait()


def start(port, more):
    return f"start --data {port} --resp-port {port} --http-port {port + 100} --peer-port {port + 200} {more}"


def status(binary, store):
    return json.loads(says(binary, "status", "--json", "--at", store.addresses) or "{}")


@contextmanager
def alone(binary, cores, port):
    """A cluster of one node."""
    with running("quartet", [port], [(binary, start(port, f"--cores {cores}"))]) as store:
        until("Quartet", lambda: status(binary, store).get("ready"))
        yield store


@contextmanager
def quartet(binary, shards=32):
    """Three nodes, when each leads its share."""
    ports = [17401, 17402, 17403]
    founding = f"--shards {shards} --bootstrap-expect 3 --join " + ",".join(f"127.0.0.1:{port + 200}" for port in ports)
    nodes = [(binary, start(port, founding)) for port in ports]

    def is_even():
        leaders = [shard["leader"] for shard in status(binary, store).get("shards", [])]
        return all(leaders) and all(leaders.count(node) >= shards // 3 for node in (1, 2, 3))

    with running("quartet", ports, nodes) as store:
        until("Quartet", is_even)
        yield store


@contextmanager
def redis(replicas=0, flags=()):
    """One node that syncs before each answer, and perhaps replicas of it on the next ports."""
    ports = range(17411, 17412 + replicas)
    durable = "--bind 127.0.0.1 --appendonly yes --appendfsync always --maxclients 11000 --repl-diskless-sync-delay 0"
    follows = f" --replicaof 127.0.0.1 {ports[0]}"
    nodes = [("redis-server", f"--port {port} --appenddirname {port} --dbfilename {port}.rdb {durable}" + follows * (port > ports[0])) for port in ports]
    with running("redis", ports[:1], nodes) as store:
        until("Redis", lambda: "role:" in (info := says("redis-cli", "-p", ports[0], "info", "replication")) and info.count("online") == replicas)
        store.flags = flags
        yield store


@contextmanager
def etcd():
    ports, at = [17421, 17422, 17423], "http://127.0.0.1:"
    cluster = ",".join(f"{port}={at}{port + 10}" for port in ports)

    def node(port):
        clients = f"--listen-client-urls {at}{port} --advertise-client-urls {at}{port}"
        peers = f"--listen-peer-urls {at}{port + 10} --initial-advertise-peer-urls {at}{port + 10}"
        return "etcd", f"--name {port} {clients} {peers} --initial-cluster {cluster}"

    with running("etcd", ports, [node(port) for port in ports]) as store:
        until("etcd", lambda: all("true" in says("curl", "-s", "--noproxy", "*", "-m", 2, f"{at}{port}/health") for port in ports))
        yield store
