"""Records five data directories of a release in crates/cli/tests/stored, with the conflicts of two partitions.

The logs have the outcomes of the first partition, and `manifest.json` has their digests. All nodes are
killed in the second one, so its weak writes are only in the isolated node's journal: as writes of a
replica for one shard, and as hints for the other. `export.jsonl` and `conflicts.jsonl` are the result
once the release has resolved those.
"""

import argparse
import shutil
import subprocess
from contextlib import ExitStack
from pathlib import Path

from tests.lab import PREVIOUS_RELEASE

from .record import NODES, STORED, TAGS, Recording

# The expiries are in the year 2100.
BEFORE = """
HSET $other-field price 1 shelf 1
HSET $same-field price 1
HSET $expiring price 1
HSET $emptied price 1
HSET $batched price 1
HSET@causal $with-history price 1
SADD $members x y
ZADD $scores 1 ann 1 bob
SET $renewed a EXAT 4102444800
SET $logged-out a EXAT 4102444800
MSET $uncontested a $deleted a $contested a $counter 1
"""
MINORITY = """
HSET@eventual $other-field shelf 2
HSET@eventual $same-field price 3
HSET@eventual $expiring shelf 2
HSET@eventual $emptied shelf 2
HSET@eventual $created shelf 2
HSET@eventual $batched shelf 2
HSET@eventual $with-history shelf 2
SREM@eventual $members x
ZADD@eventual $scores GT 5 ann
SET@eventual $renewed b EXAT 4102444801
DEL@eventual $logged-out
SET@eventual $uncontested b
DEL@eventual $deleted
SET@eventual $contested b
INCR@eventual $counter
EXPIREAT@eventual $counter 4102444800
"""
MAJORITY = """
HSET $other-field price 2
HSET $same-field price 2
EXPIREAT $expiring 4102444800
HDEL $emptied price
HSET $created price 2
HSET $with-history price 2
SADD $members z
ZADD $scores 2 bob
INCR $counter
GETEX@causal $renewed EXAT 4102444802
GETEX@causal $logged-out EXAT 4102444802
MULTI
HSET $batched price 2
MSET $contested c {a}batch 1 {b}batch 1
EXEC
"""


def record(cluster: Recording, archive: Path) -> None:
    def partition(stage: str) -> None:
        for tag in TAGS:
            cluster.send_lines(connected, BEFORE, f"{tag}{stage}:")
        cluster.quartet(connected, "wait", "--settled")
        cluster.cut_off(isolated)
        for tag in TAGS:
            cluster.send_lines(isolated, MINORITY, f"{tag}{stage}:")
            cluster.send_lines(connected, MAJORITY, f"{tag}{stage}:")

    cluster.start_all()
    by_replicas = {sum(bool(it.get("local")) for it in cluster.status(node)["shards"]): node for node in NODES}
    isolated, connected = by_replicas[1], by_replicas[2]
    partition("resolved")
    cluster.send(isolated, ["QUARTET", "FAULT", "HEAL"])
    cluster.wait_until_resolved()
    partition("journaled")
    backup = cluster.quartet(connected, "backup", cluster.directory / "backups")
    status = cluster.status(isolated)
    print(f"node-{isolated} has {status['undecided']} unresolved writes, of which {status['hints']} are hints")
    print("the replicas are on", *(shard["replicas"] for shard in status["shards"]))
    files = cluster.directory / "files"
    for member in cluster.nodes:
        member.kill()
    for node in NODES:
        shutil.copytree(cluster.directory / f"node-{node}", files / f"node-{node}")
    shutil.copy(Path(backup, "manifest.json"), files)

    cluster.start_all()
    (files / "export.jsonl").write_text(cluster.quartet(1, "export") + "\n")
    (files / "conflicts.jsonl").write_text(cluster.quartet(1, "conflicts", "--all", "--json") + "\n")
    subprocess.run(["tar", "-czf", archive, "."], cwd=files, check=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help=f"a build of commit {PREVIOUS_RELEASE}")
    parser.add_argument("subnet", help="loopback addresses that no other archive uses, such as 127.77.9")
    options = parser.parse_args()
    archive = STORED / f"conflicts-{PREVIOUS_RELEASE}.tar.gz"
    if archive.exists():
        parser.error(f"{archive} exists, and never changes")
    with ExitStack() as stack:
        record(Recording(stack, options.binary.resolve(), options.subnet), archive)


if __name__ == "__main__":
    main()
