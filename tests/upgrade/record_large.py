"""Records a release's files in crates/cli/tests/stored: five data directories with values above 8 MiB.

A string is in the snapshots of one shard, and in the base of the archive. The value of a field is in
that shard's log, and in the archive's entries, as the chunks of an upload. The values repeat a short
text, so that the tar file is small. Beside the data directories, it has:

* `manifest.json`: the digests of the states at two entries of the logs.
* `archive`, `backup` and `export.jsonl`: the same data.
"""

import argparse
import shutil
import subprocess
import time
from contextlib import ExitStack
from pathlib import Path

from tests.lab import PREVIOUS_RELEASE, Process, expect

from .nodes import wait_until
from .record import STORED, TAGS, Recording

# The length of the text is odd, so chunks in the wrong order give another value.
LARGE = "large" * ((8 << 20) // 5 + 1)


def record(cluster: Recording, tar_file: Path) -> None:
    def snapshots() -> set[Path]:
        return set(cluster.directory.glob("node-*/snapshot-1-*.qs"))

    files = cluster.directory / "files"
    files.mkdir()
    cluster.start_all()
    cluster.send(1, "ACL SETUSER shop on >swordfish ~* +@all", ["SET", f"{TAGS[0]}string", LARGE])

    def pad_and_count() -> bool:
        cluster.send(1, ["SET", f"{TAGS[0]}padding", "x" * 500_000], ["DEL", f"{TAGS[0]}padding"])
        return len({file.parent for file in snapshots() if file.stat().st_size > len(LARGE)}) == 3

    wait_until("the snapshots", pad_and_count)
    before = snapshots()
    node = cluster.nodes[0]
    with Process([node.binary, "backup", files / "archive", "--follow", f"--at={node.at}"], cluster.directory / "archiver.log") as archiver:
        wait_until("the base", lambda: "the base is complete" in archiver.running().log.read_text())
        cluster.send(1, ["HSET", f"{TAGS[0]}hash", "field", LARGE], ["SET", f"{TAGS[1]}small", "value"])
        end = time.time()
        wait_until("the archive", lambda: node.metric("restorable_timestamp_seconds") > end + 1)
        archiver.stop()
    (files / "export.jsonl").write_text(cluster.quartet(1, "export") + "\n")
    shutil.copytree(cluster.quartet(1, "backup", cluster.directory / "backups"), files / "backup")
    shutil.copy(files / "backup/manifest.json", files)
    for member in cluster.nodes:
        member.kill()
    expect(snapshots() <= before, "a snapshot has replaced the chunks in a log")
    for member in cluster.nodes:
        shutil.copytree(member.data, files / member.name)
    subprocess.run(["tar", "--sparse", "--hole-detection=raw", "-czf", tar_file, "."], cwd=files, check=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help=f"a build of commit {PREVIOUS_RELEASE}")
    parser.add_argument("subnet", help="loopback addresses that no other archive uses, such as 127.77.12")
    options = parser.parse_args()
    tar_file = STORED / f"large-{PREVIOUS_RELEASE}.tar.gz"
    if tar_file.exists():
        parser.error(f"{tar_file} exists, and never changes")
    with ExitStack() as stack:
        record(Recording(stack, options.binary.resolve(), options.subnet), tar_file)


if __name__ == "__main__":
    main()
