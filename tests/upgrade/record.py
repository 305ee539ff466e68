"""Records a release's files in crates/cli/tests/stored: five data directories, a backup and an export.

Each shard has a full snapshot, a delta and a log tail, and `write_items` runs before each of them.
The tail also has FLUSHDB entries and a superseded weak write. One node is isolated and accepts more
weak writes before all nodes are killed. The release then opens these directories, and its backup,
export and conflict listing of the result are what later releases must reproduce.
"""

import argparse
import shutil
import subprocess
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from tests.lab import PREVIOUS_PROTOCOL, PREVIOUS_RELEASE, ROOT, Command, expect, stdout_of

from .fixed_cluster import PORTS, FixedCluster, send
from .load import FAR_FUTURE_S
from .nodes import wait_until

STORED = ROOT / "crates/cli/tests/stored"
NODES = range(1, 6)
# One hash tag for each of the two shards.
TAGS = ["{b}", "{a}"]
# Other slots of these shards. A snapshot is a delta only if most data is in slots that have not changed.
PADDING_TAGS = ["{c}", "{d}"]
FULL_SNAPSHOT, DELTA = 1, 2
LIBRARY = "#!lua name=stored\nredis.register_function('answer', function() return 42 end)"
APPEND_TO_BOTH = "redis.call('APPEND', KEYS[1], '+script') return redis.call('APPEND', KEYS[2], '+script')"
# One field more than a hash with an insertion order can have.
MANY_FIELDS = " ".join(f"{number} v" for number in range(513))
ITEMS = f"""
SET $string value EXAT {FAR_FUTURE_S}
APPEND $string +edited
SET $flat {"flat" * 300}
SETRANGE $chunked 5000 end
SETBIT $long 100000000 1
SETRANGE $long 9000000 middle
SET $expired gone PX 1
SADD $set x y z
SADD $numbers 3 1 2
HSET $ordered z 1 a 2 m 3
HSETEX $ordered-expiring EXAT {FAR_FUTURE_S} FIELDS 2 z 1 a 2
HSET $unordered {MANY_FIELDS}
HSET $unordered-expiring {MANY_FIELDS}
HEXPIREAT $unordered-expiring {FAR_FUTURE_S} FIELDS 1 7
RPUSH $list one two three
ZADD $sorted -inf least 1.75 one
GEOADD $places 13.4 52.5 berlin
PFADD $visitors ann bob
XADD $stream 1-1 f a
XADD $stream 2-1 f b
XDEL $stream 1-1
XGROUP CREATE $stream readers 0
XREADGROUP GROUP readers ann STREAMS $stream >
WITH $counted linearizable ID $1 DO INCR $counted
HINCRBY@causal $cart bread 2
EXPIREAT@causal $cart {FAR_FUTURE_S}
SADD@eventual $weak x
SELECT 3
SET $string three
SELECT 5
MSET $flushed 1 $flushed-too 2
HSET@causal $flushed-weak f v
SELECT 6
RPUSH $flushed 1
SELECT 0
"""
FLUSHES = """
SELECT 5
FLUSHDB
MSET {a}after-flush kept {b}after-flush kept
SELECT 6
FLUSHDB ASYNC
SELECT 7
MSET {a}flushed 1 {b}flushed 2
MULTI
FLUSHDB
SET {a}after-flush kept
EXEC
"""
UNRESOLVED = f"""
SET@eventual $offline kept EXAT {FAR_FUTURE_S}
INCRBY@eventual $sales 5
HINCRBY@eventual $offline-cart milk 2
"""


class Recording(FixedCluster):
    def __init__(self, stack: ExitStack, binary: Path, subnet: str) -> None:
        options = f"--bootstrap-expect 5 --shards 2 --cores 1 --allow-faults --join {subnet}.1:{PORTS[2]}"
        super().__init__(stack, [binary] * len(NODES), *options.split(), subnet=subnet)

    def send(self, node: int, *commands: Command) -> Any:
        return send(self.nodes[node - 1], *commands)

    def send_lines(self, node: int, lines: str, prefix: str = "") -> None:
        self.send(node, *(line.replace("$", prefix).split() for line in lines.strip().splitlines()))

    def status(self, node: int) -> Any:
        return self.nodes[node - 1].status()

    def quartet(self, node: int, *words: object) -> str:
        return stdout_of(self.nodes[node - 1].cli(*words, "--deadline=60s")).strip()

    def start_all(self) -> None:
        for node in self.nodes:
            node.start()
        self.wait_until_resolved()

    def wait_until_resolved(self) -> None:
        self.wait_for_protocol(PREVIOUS_PROTOCOL)
        wait_until("the weak writes", lambda: all(self.status(node)["undecided"] == 0 for node in NODES))

    def write_items(self, stage: str) -> None:
        self.send_lines(1, ITEMS, f"{stage}:")
        first, second = (f"{tag}{stage}" for tag in TAGS)
        self.send(2, ["MULTI"], ["SET", first, "multi"], ["SET", second, "multi"], ["EXEC"])
        self.send(3, ["EVAL", APPEND_TO_BOTH, 2, first, second], ["SET", f"{stage}:binary", b"\x00\xff\r\n"])
        self.wait_until_resolved()

    def write_snapshots(self, version: int) -> None:
        """Grows the logs until each replica has a snapshot file of this version."""

        def write_and_count() -> bool:
            are_done = True
            for group, tag in enumerate(PADDING_TAGS, start=1):
                files = self.directory.glob(f"node-*/snapshot-{group}-*.qs")
                if len({file.parent for file in files if file.read_bytes()[8] == version}) < 3:
                    self.send(1, ["SET", f"{tag}padding", "x" * 50_000], ["DEL", f"{tag}padding"])
                    are_done = False
            return are_done

        wait_until("the snapshots", write_and_count)

    def cut_off(self, node: int) -> None:
        self.send(node, ["QUARTET", "FAULT", "ISOLATE", self.status(node)["node"]])
        wait_until("the isolation", lambda: sum(it["state"] == "up" for it in self.status(node)["nodes"]) == 1)


def record(cluster: Recording) -> None:
    cluster.start_all()
    cluster.send(1, ["FUNCTION", "LOAD", LIBRARY], ["SCRIPT", "LOAD", "return 7"])
    cluster.send_lines(1, "ACL SETUSER shop on >swordfish ~log:* +@all\nCONFIG SET notify-keyspace-events KEA")
    for stage, version in [("base", FULL_SNAPSHOT), ("delta", DELTA)]:
        cluster.write_items(stage)
        cluster.write_snapshots(version)
    snapshots = set(cluster.directory.glob("node-*/snapshot-*.qs"))
    cluster.write_items("log")
    cluster.send_lines(1, FLUSHES)

    # A node with one replica keeps its writes to the other shard as hints.
    by_replicas = {sum(bool(it.get("local")) for it in cluster.status(node)["shards"]): node for node in NODES}
    isolated, connected = by_replicas[1], by_replicas[2]
    cluster.cut_off(isolated)
    for tag in TAGS:
        cluster.send_lines(isolated, "SET@eventual $contested weak", tag)
        cluster.send_lines(connected, "SET $contested strong", tag)
    cluster.send(isolated, ["QUARTET", "FAULT", "HEAL"])
    cluster.wait_until_resolved()
    # Its manifest has the digests of the states at two entries of the logs.
    manifest = Path(cluster.quartet(connected, "backup", cluster.directory / "backups"), "manifest.json")
    shutil.copy(manifest, cluster.directory)
    (cluster.directory / "conflicts.txt").write_text(cluster.quartet(connected, "conflicts", "--all"))

    cluster.cut_off(isolated)
    for tag in TAGS:
        cluster.send_lines(connected, "INCR $sales", tag)
        cluster.send_lines(isolated, UNRESOLVED, tag)
    status = cluster.status(isolated)
    print(f"node-{isolated} has {status['undecided']} unresolved writes, of which {status['hints']} are hints")
    print(f"node-{connected} has both shards")
    for member in cluster.nodes:
        member.kill()
    expect(snapshots == set(cluster.directory.glob("node-*/snapshot-*.qs")), "a snapshot has replaced a log tail")
    files = ["manifest.json", "conflicts.txt", *(f"node-{node}" for node in NODES)]
    archive = STORED / f"cluster-{PREVIOUS_RELEASE}.tar.gz"
    subprocess.run(["tar", "--sparse", "--hole-detection=raw", "-czf", archive, *files], cwd=cluster.directory, check=True)

    cluster.start_all()
    (STORED / f"export-{PREVIOUS_RELEASE}.jsonl").write_text(cluster.quartet(1, "export") + "\n")
    shutil.copytree(cluster.quartet(1, "backup", cluster.directory / "backups"), STORED / f"backup-{PREVIOUS_RELEASE}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help=f"a build of commit {PREVIOUS_RELEASE}")
    parser.add_argument("subnet", help="loopback addresses that no other archive uses, such as 127.77.5")
    options = parser.parse_args()
    if any(STORED.glob(f"backup-{PREVIOUS_RELEASE}")):
        parser.error(f"the files of {PREVIOUS_RELEASE} exist, and never change")
    with ExitStack() as stack:
        record(Recording(stack, options.binary.resolve(), options.subnet))


if __name__ == "__main__":
    main()
