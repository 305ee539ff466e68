"""What applications do with Redis, done by the packages that they use, on a cluster of three nodes.

The files `packages.*` do the main job of each package, in database 0, which is in all shards, and in database 1, which is in one.
`programs.py` does the same for proxies, a shell, a scheduler and further libraries.
`balanced.*` use the standalone ports as one server, and `serverless.*` send commands over HTTP.
Those named `restarted_worker.*` restart the idle worker of each queue, and then enqueue jobs, in both databases too.
Those named `killed_leader.*` fill queues, and the leader of their database is killed while they work. `redis-py` are that library's own tests.
`sessions.py` keeps web sessions active through a partition, on a cluster of its own.
Everything in Python runs with each version of redis-py in REDIS_PY.

Needs QUARTET_BIN, and the packages that .ci/run installs below target/gate/applications. `python3 -m tests.applications.run WORD` runs the tests whose name contains WORD.
"""

import json
import os
import re
import signal
import subprocess
import sys
import threading
from pathlib import Path

from tests.lab import ROOT, Connection, DevCluster, run_suite

HERE = Path(__file__).resolve().parent


PACKAGES = HERE.parents[1] / "target/gate/applications"
REDIS_PY = ("6.4.0", "8.2.1")
LIMIT_S = 180
# How the keys of database 1 begin.
DATABASE_1 = b"{\x00\x01\x34}"


def start(command, addresses, database=1):
    environment = {**os.environ, "DATABASE": str(database), "NODE_PATH": str(PACKAGES / "node/node_modules")}
    process = subprocess.Popen([*command, *addresses], env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    end = threading.Timer(LIMIT_S, process.kill)
    end.daemon = True
    end.start()
    return process


def report(results, process):
    results.relay(" ".join(process.args), process.stdout, process.wait)


def under_kills(results, cluster, command):
    """Kills the node that leads database 1 once half of the work is done. The clients are at another one."""
    with Connection(cluster.resp(0)) as wire:
        leader = json.loads(wire.do("QUARTET", "WHERE", DATABASE_1 + b"k"))["leader"]
    others = [node["resp"] for node in cluster.nodes if node["id"] != leader]
    (pid,) = [node["pid"] for node in cluster.nodes if node["id"] == leader]
    process = start(command, others)
    killed = []

    def seen(line):
        if line.strip() == "half":
            os.kill(pid, signal.SIGKILL)
            killed.append(pid)
        return line

    results.relay(command[-1], map(seen, process.stdout), process.wait)
    results.check(killed, f"{command[-1]}: no node was killed")


def redis_py(results, cluster, version):
    """Its tests of commands, pipelines, locks, scripts and JSON. Those of SORT look keys up by patterns, which takes a numbered database."""
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join([os.environ["PYTHONPATH"], str(HERE)])}
    options = ["-q", "--tb=short", "--disable-warnings", "-p", "redis_py_plugin"]
    core = ["-m", "not (onlycluster or redismod or replica)", *(f"tests/test_{name}.py" for name in ["commands", "pipeline", "lock", "scripting"])]
    runs = [(0, ["-k", "not test_sort_", *core]), (1, ["-k", "test_sort_", *core])]
    runs += [(0, ["--protocol", protocol, "tests/test_json.py"]) for protocol in "23"]
    for database, chosen in runs:
        url = f"redis://{cluster.nodes[0]['resp']}/{database}"
        command = [sys.executable, "-B", "-m", "pytest", *options, "--redis-url", url, "--redis-mod-url", url, *chosen]
        ran = subprocess.run(command, cwd=PACKAGES / f"redis-{version}", env=environment, capture_output=True, text=True, timeout=LIMIT_S)
        print(ran.stdout, ran.stderr, flush=True)
        results.passed += sum(map(int, re.findall(r"(\d+) passed", ran.stdout)))
        results.failed += ran.returncode != 0


def run(results, word, version):
    """Runs the tests whose name contains the word. Those in other languages run with the first version only."""
    os.environ["PYTHONPATH"] = os.pathsep.join([str(ROOT), str(PACKAGES / f"redis-{version}/installed"), str(PACKAGES / "python")])
    programs = {".py": sys.executable} | ({".js": "node", ".rb": "ruby", ".php": "php"} if version == REDIS_PY[0] else {})
    found = subprocess.run([sys.executable, "-c", "import redis; print(redis.__version__)"], capture_output=True, text=True).stdout.strip()
    if found != version:
        sys.exit(f"redis-py {version} is not installed below {PACKAGES}")
    print(f"with redis-py {version}", flush=True)

    def commands(name):
        return [[programs[path.suffix], str(path)] for path in sorted(HERE.glob(f"{name}.*")) if word in path.name and path.suffix in programs]

    with DevCluster() as cluster:
        ports = {"restarted_worker": "resp", "packages": "resp", "programs": "resp", "balanced": "standalone", "serverless": "http"}
        scripts = [(command, [node[port] for node in cluster.nodes]) for name, port in ports.items() for command in commands(name)]
        for database in (1, 0):
            for command, addresses in scripts:
                report(results, start(command, addresses, database))

    if word in "redis-py":
        with DevCluster() as cluster:
            redis_py(results, cluster, version)
    for command in commands("killed_leader"):
        with DevCluster() as cluster:
            under_kills(results, cluster, command)
    for command in commands("sessions"):
        report(results, start(command, []))


def main(results):
    for version in REDIS_PY:
        run(results, " ".join(sys.argv[1:]), version)


if __name__ == "__main__":
    run_suite(main)
