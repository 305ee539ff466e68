#!/usr/bin/env python3
"""go-redis in Sentinel mode keeps working when its node is killed, and its queue loses no job.

Also checks the Go program with gofmt and go vet. Needs QUARTET_BIN, and the packages that `.ci/run --soak` installs.
"""

import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from cluster import Cluster
from expect import holds, same
from topology import settled
from wire import Wire

SOURCE = Path(__file__).resolve().with_name("go_redis_sentinel.go")
TOOLS = SOURCE.parents[2] / "target/gate"
JOBS = 40
DATABASES = (0, 1)


def lint_and_build(directory: Path) -> Path:
    # Debian's libraries form a GOPATH, so nothing is downloaded. There, only a package with a go.mod can import `/v9`.
    package = directory / "src/queue"
    package.mkdir(parents=True)
    (package / "go.mod").write_text("module queue\n")
    shutil.copy(SOURCE, package)
    environment = {
        **os.environ,
        "GO111MODULE": "off",
        "GOPATH": f"{directory}:{TOOLS}/go-redis/usr/share/gocode",
        "GOCACHE": str(TOOLS / "go-cache"),
        "GOTOOLCHAIN": "local",
        "CGO_ENABLED": "0",
    }
    unformatted = subprocess.check_output([TOOLS / "go/bin/gofmt", "-l", SOURCE], text=True)
    holds(not unformatted, f"run gofmt on {unformatted}")
    for action in ("vet", "build"):
        subprocess.run([TOOLS / "go/bin/go", action], cwd=package, env=environment, check=True)
    return package / "queue"


def survives_the_loss_of_its_node(program: Path, cluster: Cluster, database: int) -> None:
    # Until then the master can change, and the client with it.
    settled(cluster)
    addresses = [node["standalone"] or node["resp"] for node in cluster.nodes]
    command = [str(program), str(JOBS), str(database), *addresses]
    # The program has a time limit, which ends each wait below.
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as client:
        try:
            assert client.stdout is not None
            node = addresses.index(client.stdout.readline().strip())
            with Wire(cluster.resp(node)) as wire:
                while b"blocked_clients:1\r\n" not in wire.do("INFO", "clients"):
                    holds(client.poll() is None, "the idle worker never blocked")
                    time.sleep(0.05)
            os.kill(cluster.nodes[node]["pid"], signal.SIGKILL)
            client.communicate("\n")
            same(client.returncode, 0)
        finally:
            client.kill()
    with Wire(cluster.resp(node + 1)) as wire:
        wire.do("SELECT", str(database))
        # A retry can push a job twice.
        same({int(job) for job in wire.do("LRANGE", "taken", "0", "-1")}, set(range(JOBS)))


def main() -> None:
    if not os.path.isfile(os.environ.get("QUARTET_BIN", "")):
        sys.exit("QUARTET_BIN must name the quartet binary")
    os.environ["QUARTET_BIN"] = os.path.abspath(os.environ["QUARTET_BIN"])
    with tempfile.TemporaryDirectory() as directory:
        program = lint_and_build(Path(directory))
        for database in DATABASES:
            cluster = Cluster()
            try:
                survives_the_loss_of_its_node(program, cluster, database)
            finally:
                cluster.stop()
            print(f"ok      go-redis survives the loss of its node in database {database}")
    print(f"{len(DATABASES)} passed, 0 failed, 0 skipped")


if __name__ == "__main__":
    main()
