"""The servers and commands of one case. Everything that a case starts ends with it.

Redis and Valkey run with their default settings. A case changes a setting only to test that setting.
"""

import itertools
import json
import os
import signal
import subprocess
import tempfile
import threading
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

import servers
from resp import Connection

# Only a hang reaches these limits.
LIMIT_S = int(os.environ.get("LIMIT_S", "180"))
DEADLINE = ("--deadline", "30s")
PROGRAMS = {
    "redis": str(servers.INSTALLED_REDIS),
    "debian": "/usr/bin/redis-server",
    "valkey": str(servers.INSTALLED_REDIS.parents[2] / "valkey/bin/valkey-server"),
}
RELEASES = {"redis": "redis-8.8", "debian": "redis-7.0", "valkey": "valkey-9.1"}
# For the cases that send DEBUG themselves.
DEBUG = ("--enable-debug-command", "yes")
FIRST_PORT, LAST_PORT = map(int, os.environ.get("TEST_PORTS", "12000-29999").split("-"))
PORTS = range(FIRST_PORT, LAST_PORT)


def until(condition, what):
    assert servers.wait_until(condition, LIMIT_S), f"timed out waiting until {what}"


def url(server):
    return "redis://{}:{}".format(*server.socket.getpeername())


class Rig(ExitStack):
    def __init__(self, kind):
        super().__init__()
        self.kind, self.program, self.binary = kind, PROGRAMS[kind], os.environ["QUARTET_BIN"]
        self.directory = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="quartet-migration-")))
        self.numbers = itertools.count()

    def connect(self, address):
        return self.enter_context(closing(Connection(address)))

    def source(self, *options):
        return self.connect(self.enter_context(servers.start_redis(self.program, PORTS, [*map(str, options)])))

    def replica(self, primary):
        replica = self.source("--replicaof", *primary.socket.getpeername())
        until(lambda: replica.info("replication", "master_link_status") == "up", "the replica is connected")
        return replica

    def start_cluster(self, *options, cores=1):
        def command(port, directory):
            self.data = Path(directory, "data")
            return ["env", f"QUARTET_CORES={cores}", self.binary, "dev", "--json", "--data", str(self.data), "--port", str(port), *options]

        _, self.description = self.enter_context(servers.serve(command, lambda out: out.endswith("\n"), PORTS))
        self.nodes = json.loads(self.description)["nodes"]

    def cluster(self, *options, cores=1):
        self.start_cluster(*options, cores=cores)
        self.target = self.node(0)
        return self.target

    def node(self, number):
        node = self.connect(servers.addresses(self.description, "resp")[number])
        node.require("CONSISTENCY", "linearizable", "DEADLINE", 60_000)
        return node

    def spawn(self, *command, stdout=None, **environment):
        """Its output is in `process.log`."""
        log = self.directory / f"{next(self.numbers)}.log"
        with log.open("wb") as file:
            environment = {**os.environ, "QUARTET_AT": self.nodes[0]["resp"], **environment}
            process = subprocess.Popen([*map(str, command)], stdout=stdout or file, stderr=file, env=environment)
        process.log = log
        self.callback(process.wait)
        self.callback(process.kill)
        return process

    def ended(self, process, code=0):
        assert process.wait(LIMIT_S) == code, f"{process.args[1:]} exited with {process.returncode}:\n{process.log.read_text()}"
        return process.log.read_text()

    def quartet(self, *words, code=0, **options):
        return self.ended(self.spawn(self.binary, *words, **options), code)

    def migrate(self, action, source, *words, code=0):
        return self.quartet("migrate", action, url(source), *DEADLINE, *words, code=code)

    def start_follower(self, source, *words):
        return self.spawn(self.binary, "migrate", "follow", url(source), *words)

    def caught_up(self, follower):
        until(lambda: "caught up" in follower.log.read_text() or follower.poll() is not None, "the follower has caught up")
        assert follower.poll() is None, follower.log.read_text()
        return follower

    def follow(self, source, *words):
        return self.caught_up(self.start_follower(source, *words))

    def drain(self, source, follower):
        """Waits until the cluster has the source's earlier writes."""
        mark = b"%d" % next(self.numbers)
        source.require("SET", "mark", mark)
        until(lambda: self.target.call("GET", "mark").data == mark or follower.poll() is not None, "the cluster has the last write")
        assert follower.poll() is None, follower.log.read_text()

    def export(self, *words, code=0, **environment):
        path = self.directory / f"{next(self.numbers)}.rdb"
        with path.open("wb") as file:
            output = self.quartet("export", "--rdb", *words, code=code, stdout=file, **environment)
        return output if code else path

    def load(self, path, *options):
        """A server with the data of a file that its own checker has accepted."""
        self.ended(self.spawn(Path(self.program).with_name(Path(self.program).name.replace("server", "check-rdb")), path))
        return self.source("--dir", path.parent, "--dbfilename", path.name, *options)

    @contextmanager
    def writing(self, source, commands):
        """Sends `commands(number)` repeatedly."""
        stop, connection = threading.Event(), self.connect(source.socket.getpeername())

        def write():
            for number in itertools.takewhile(lambda _: not stop.wait(0.002), itertools.count()):
                connection.pipeline(commands(number))

        thread = threading.Thread(target=write)
        thread.start()
        try:
            yield
        finally:
            stop.set()
            thread.join()


@contextmanager
def frozen(*pids):
    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)
