"""go-redis in Sentinel mode keeps working when its node is killed, and its queue loses no job.

It runs in plain text, and with TLS as an ACL user.
Also checks the Go program with gofmt and go vet. Needs QUARTET_BIN, and the packages that `.ci/run --soak` installs.
"""

import os
import shutil
import signal
import ssl
import subprocess
import tempfile
import time
from pathlib import Path

from tests.lab import TOOLS, Connection, DevCluster, Results, Simple, expect, run_suite, wait_for

from .expect import same
from .tls_cluster import ADMIN_PASSWORD, PASSWORD, TlsCluster
from .topology import by_slots, is_even, slots_of

SOURCE = Path(__file__).resolve().with_name("go_redis_sentinel.go")
JOBS = 40
CASES = ((DevCluster, 0), (DevCluster, 1), (TlsCluster, 0), (TlsCluster, 1))
USER = "queue"
QUEUE_RULES = ("~idle", "~waiting", "~taken", "+@list", "+select", "+ping", "+client|info", "+client|setinfo")
# go-redis subscribes to both channels in one command.
SENTINEL_RULES = ("+sentinel", "+subscribe", "&+switch-master", "&+replica-reconf-done")


def lint_and_build(directory: Path, source: Path = SOURCE) -> Path:
    # Debian's libraries form a GOPATH, so nothing is downloaded. There, only a package with a go.mod can import `/v9`.
    package = directory / "src/queue"
    package.mkdir(parents=True)
    (package / "go.mod").write_text("module queue\n")
    shutil.copy(source, package)
    environment = {
        **os.environ,
        "GO111MODULE": "off",
        "GOPATH": f"{directory}:{TOOLS}/go-redis/usr/share/gocode",
        "GOCACHE": str(TOOLS / "go-cache"),
        "GOTOOLCHAIN": "local",
        "CGO_ENABLED": "0",
    }
    unformatted = subprocess.check_output([TOOLS / "go/bin/gofmt", "-l", source], text=True)
    expect(not unformatted, f"run gofmt on {unformatted}")
    for action in ("vet", "build"):
        subprocess.run([TOOLS / "go/bin/go", action], cwd=package, env=environment, check=True)
    return package / "queue"


def admin(cluster: DevCluster, node: int) -> Connection:
    if not isinstance(cluster, TlsCluster):
        return Connection(cluster.resp(node))
    wire = Connection(cluster.resp(node), ssl.create_default_context(cafile=cluster.ca))
    same(wire.do("AUTH", ADMIN_PASSWORD), Simple("OK"))
    return wire


def wait_for_spread_leaders(cluster: DevCluster) -> None:
    def are_spread() -> bool:
        maps = []
        for node in range(len(cluster.nodes)):
            with admin(cluster, node) as wire:
                # Quartet's own clients always get the real map.
                wire.do("CLIENT", "SETNAME", "quartet-client")
                maps.append(by_slots(wire))
        counts = sorted(len(slots_of(ranges)) for ranges in maps[0].values())
        return all(found == maps[0] for found in maps) and is_even(counts)

    wait_for("the leaders to spread", are_spread, 60, pause_s=0.5, ignoring=())


def add_user(cluster: TlsCluster) -> dict[str, str]:
    """Returns the environment with which the program logs in."""
    with admin(cluster, 0) as wire:
        same(wire.do("ACL", "SETUSER", USER, "on", f">{PASSWORD}", *QUEUE_RULES, *SENTINEL_RULES), Simple("OK"))
    return {"QUEUE_CA": cluster.ca, "QUEUE_USER": USER, "QUEUE_PASSWORD": PASSWORD}


def survives_the_loss_of_its_node(program: Path, cluster: DevCluster, database: int) -> None:
    environment = add_user(cluster) if isinstance(cluster, TlsCluster) else {}
    # Until then the master can change, and the client with it.
    wait_for_spread_leaders(cluster)
    addresses = [node["standalone"] or node["resp"] for node in cluster.nodes]
    command = [str(program), str(JOBS), str(database), *addresses]
    # The program has a time limit, which ends each wait below.
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=environment) as client:
        try:
            assert client.stdout is not None
            node = addresses.index(client.stdout.readline().strip())
            with admin(cluster, node) as wire:
                while b"blocked_clients:1\r\n" not in wire.do("INFO", "clients"):
                    expect(client.poll() is None, "the idle worker never blocked")
                    time.sleep(0.05)
            os.kill(cluster.nodes[node]["pid"], signal.SIGKILL)
            client.communicate("\n")
            same(client.returncode, 0)
        finally:
            client.kill()
    with admin(cluster, node + 1) as wire:
        wire.do("SELECT", str(database))
        # A retry can push a job twice.
        same({int(job) for job in wire.do("LRANGE", "taken", "0", "-1")}, set(range(JOBS)))
    # The queue would also survive a denied subscription to the sentinel.
    for survivor in (node + 1, node + 2):
        with admin(cluster, survivor) as wire:
            same(wire.do("ACL", "LOG"), [])


def main(results: Results) -> None:
    with tempfile.TemporaryDirectory() as directory:
        program = lint_and_build(Path(directory))
        for start, database in CASES:
            login = ", with TLS and a user" if start is TlsCluster else ""
            with results.case(f"go-redis survives the loss of its node in database {database}{login}"), start() as cluster:
                survives_the_loss_of_its_node(program, cluster, database)


if __name__ == "__main__":
    run_suite(main)
