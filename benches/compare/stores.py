"""Starts the contestants on this machine, each with fresh data, and ends them. Only processes that were started here are signalled."""

import json
import os
import subprocess
import tempfile
import time
from contextlib import contextmanager
from pathlib import Path


def says(*command):
    return subprocess.run([str(word) for word in command], capture_output=True, text=True, check=False).stdout


def until(what, is_true):
    end = time.monotonic() + 120
    while not is_true():
        if time.monotonic() > end:
            raise SystemExit(f"{what} does not come; is one of the ports 17401 to 17603 taken?")
        time.sleep(0.1)


class Store:
    """`kind` is its name for `quartet bench --store`."""

    def __init__(self, kind, ports, processes):
        self.kind, self.ports, self.processes = kind, ports, processes
        self.addresses = ",".join(f"127.0.0.1:{port}" for port in ports)

    def processor_s(self):
        stats = [Path(f"/proc/{process.pid}/stat").read_text().rsplit(")", 1)[1].split() for process in self.processes]
        return sum(int(stat[11]) + int(stat[12]) for stat in stats) / os.sysconf("SC_CLK_TCK")

    def resident_bytes(self):
        return sum(int(Path(f"/proc/{process.pid}/statm").read_text().split()[1]) for process in self.processes) * os.sysconf("SC_PAGE_SIZE")


@contextmanager
def running(kind, ports, commands):
    with tempfile.TemporaryDirectory(dir=os.environ.get("BENCH_DIR", "/var/tmp")) as folder:
        quiet = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
        processes = [subprocess.Popen([program, *words.split()], cwd=folder, **quiet) for program, words in commands]
        try:
            yield Store(kind, ports, processes)
        finally:
            for process in processes:
                process.kill()
                process.wait()


@contextmanager
def quartet(binary, shards=32):
    """Three nodes, when each leads its share."""
    ports = [17401, 17402, 17403]
    founding = f"--shards {shards} --bootstrap-expect 3 --join " + ",".join(f"127.0.0.1:{port + 200}" for port in ports)
    nodes = [(binary, f"start --data {port} --resp-port {port} --http-port {port + 100} --peer-port {port + 200} {founding}") for port in ports]

    def is_even():
        status = json.loads(says(binary, "status", "--json", "--at", store.addresses) or "{}")
        leaders = [shard["leader"] for shard in status.get("shards", [])]
        return all(leaders) and all(leaders.count(node) >= shards // 3 for node in (1, 2, 3))

    with running("quartet", ports, nodes) as store:
        until("Quartet", is_even)
        yield store


@contextmanager
def redis(replicas=0):
    """One node that syncs before each answer, and perhaps replicas of it on the next ports."""
    ports = range(17411, 17412 + replicas)
    durable = "--bind 127.0.0.1 --appendonly yes --appendfsync always --maxclients 11000 --repl-diskless-sync-delay 0"
    follows = f" --replicaof 127.0.0.1 {ports[0]}"
    nodes = [("redis-server", f"--port {port} --appenddirname {port} --dbfilename {port}.rdb {durable}" + follows * (port > ports[0])) for port in ports]
    with running("redis", ports[:1], nodes) as store:
        until("Redis", lambda: "role:" in (info := says("redis-cli", "-p", ports[0], "info", "replication")) and info.count("online") == replicas)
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
