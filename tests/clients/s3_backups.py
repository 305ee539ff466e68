"""Backups into a bucket of an S3 server, and a cluster that begins with one of them."""

import contextlib
import os
import pathlib
import re
import subprocess
import tempfile
import time

from tests.lab import SHARDS, Connection, Node, Simple, attempt, quartet_binary, wait_for

from .expect import holds, same

PLACE = "s3://backups/of/the shop"
# The file of a shard with these has more than the 16 MiB that are sent in one request.
LARGE = [b"{large}" + str(number).encode() for number in range(3)]


@contextlib.contextmanager
def server():
    """The folder in which the server keeps its objects, and the environment that leads to it."""
    with tempfile.TemporaryDirectory(prefix="quartet-s3-") as folder:
        process = subprocess.Popen(["node", pathlib.Path(__file__).with_name("s3_server.js"), folder], stdout=subprocess.PIPE, text=True)
        try:
            port = int(process.stdout.readline())
            login = {"AWS_ACCESS_KEY_ID": "S3RVER", "AWS_SECRET_ACCESS_KEY": "S3RVER"}
            yield pathlib.Path(folder), {**os.environ, **login, "AWS_ENDPOINT_URL": f"http://127.0.0.1:{port}", "S3_SERVER_PID": str(process.pid)}
        finally:
            process.kill()
            process.wait()


def quartet(environment, *words):
    done = attempt(quartet_binary(), *words, **environment)
    return done.returncode, done.stdout.strip(), done.stderr


@contextlib.contextmanager
def started(data):
    """Starts a node with this folder, and is connected to it once it serves."""
    node = Node(pathlib.Path(data))
    node.start()
    with node.process:
        wait_for("the node to serve", lambda: node.connect().require("GET", "any"), 60)
        with node.connect() as wire:
            yield wire


def test_a_bucket_keeps_backups_and_a_cluster_begins_with_one(cluster):
    at = cluster.nodes[0]["resp"]
    large = os.urandom(7_000_000)
    with Connection(cluster.resp(0)) as wire:
        same(wire.do("CONSISTENCY", "linearizable", "DEADLINE", "60000"), Simple("OK"))
        for key in LARGE:
            same(wire.do("SET", key, large), Simple("OK"))
        same(wire.do("SET", "in the bucket", "grüße"), Simple("OK"))
    with server() as (folder, environment), tempfile.TemporaryDirectory(prefix="quartet-s3-") as data:
        shop = folder / PLACE.removeprefix("s3://")

        def backup(*options):
            code, place, said = quartet(environment, "backup", PLACE, "--at", at, *options)
            holds(code == 0, said)
            return place.removeprefix(f"{PLACE}/"), said

        def backups():
            return sorted(path.name for path in shop.iterdir())

        first, _ = backup()
        same(backups(), [first])
        # What is somebody else's stays, and what was cut short goes once it is a day old.
        (shop / "other").mkdir()
        for file in (shop / first).glob("manifest.json*"):
            file.rename(shop / "other" / file.name)
        two_days_ago = time.time() - 2 * 86400
        for file in (shop / first).iterdir():
            os.utime(file, (two_days_ago, two_days_ago))
        second, _ = backup()
        same(backups(), [second, "other"])
        third, said = backup("--keep", "1")
        same(backups(), [third, "other"])
        # A key that another test has left may expire in between.
        unchanged = re.search(rf"(\d+) of {SHARDS} shards? unchanged since the previous backup", said)
        holds(SHARDS == 1 or (unchanged and int(unchanged[1]) > SHARDS // 2), said)
        code, whole, said = quartet(environment, "backup", PLACE, "--verify")
        holds(code == 0 and whole.startswith(f"{PLACE}/{third} is intact"), whole + said)

        code, _, said = quartet(environment, "restore", f"{PLACE}/{third}", "--data", f"{data}/node")
        holds(code == 0, said)
        with started(f"{data}/node") as wire:
            same(wire.do("GET", "in the bucket"), "grüße".encode())
            for key in LARGE:
                holds(wire.do("GET", key) == large, key)

        file = next((shop / third).glob("snapshot-*_object"))
        content = bytearray(file.read_bytes())
        content[len(content) // 2] ^= 1
        file.write_bytes(content)
        for command in (["backup", PLACE, "--verify"], ["restore", PLACE, "--data", f"{data}/other"]):
            code, _, said = quartet(environment, *command)
            holds(code == 3 and f"{PLACE}/{third}/snapshot-" in said and "nothing was restored" in said, said)
        code, _, said = quartet({**environment, "AWS_ACCESS_KEY_ID": "nobody"}, "backup", PLACE, "--verify")
        holds(code == 3 and "InvalidAccessKeyId" in said, said)
    with Connection(cluster.resp(0)) as wire:
        wire.do("DEL", "in the bucket", *LARGE)
