"""Records a release's files in crates/cli/tests/stored: five data directories with every weak command.

Two nodes are isolated twice. Each has a replica of one shard, and keeps its writes to the other as
hints. The second only repeats requests of the first. The writes of the first partition are resolved,
and are in snapshots and the archive. All nodes are killed in the second, so its writes are only in
journals. Beside the data directories, the tar file has:

* `archive` and `archived.jsonl`: an archive that ends before the second partition, and an export from then.
* `manifest.json`: the digests of the states at two entries of the logs.
* `token.txt`: the token of a session whose write is unresolved.
* `backup`, `export.jsonl` and `conflicts.jsonl`: the result once the release has resolved all writes.
"""

import argparse
import re
import shutil
import subprocess
import time
from contextlib import ExitStack
from pathlib import Path

from tests.lab import PREVIOUS_RELEASE, Process, expect

from .nodes import wait_until
from .record import DELTA, FULL_SNAPSHOT, LIBRARY, NODES, STORED, TAGS, Recording
from .weak_commands import BLIND_WRITES, CONTESTING, READING_WRITES, SETUP, check_coverage


class WeakRecording(Recording):
    def choose_roles(self) -> None:
        by_shards = {tuple(bool(it.get("local")) for it in self.status(node)["shards"]): node for node in NODES}
        self.isolated = by_shards[True, False]
        self.also_isolated = by_shards[False, True]
        self.connected = by_shards[True, True]

    def partition(self, stage: str) -> None:
        """Isolates two nodes, and writes on all sides."""
        prefixes = [f"{tag}{stage}:" for tag in TAGS]
        for prefix in prefixes:
            self.send_lines(self.connected, SETUP, prefix)
        self.quartet(self.connected, "wait", "--settled")
        self.cut_off(self.isolated)
        self.cut_off(self.also_isolated)
        self.send_lines(self.isolated, f"CONSISTENCY eventual{READING_WRITES}", prefixes[0])
        for prefix in prefixes:
            self.send_lines(self.isolated, f"CONSISTENCY eventual{BLIND_WRITES}", prefix)
            self.send_lines(self.connected, CONTESTING, prefix)
            self.retry(prefix)

    def retry(self, prefix: str) -> None:
        """Increments each counter once, with two attempts."""
        second_attempts = {
            "same-node": (self.isolated, "eventual"),
            "other-minority": (self.also_isolated, "eventual"),
            "majority-weak": (self.connected, "eventual"),
            "majority-strong": (self.connected, "linearizable"),
        }
        for name, second in second_attempts.items():
            key = f"{prefix}retried:{name}"
            client = re.sub(r"\W+", "-", key).strip("-")
            for node, level in [(self.isolated, "eventual"), second]:
                self.send(node, ["WITH", key, level, "ID", f"{client}:1", "DO", "INCR", key])

    def heal(self) -> None:
        for node in (self.isolated, self.also_isolated):
            self.send(node, ["QUARTET", "FAULT", "HEAL"])
        self.wait_until_resolved()

    def export(self, file: Path) -> None:
        file.write_text(self.quartet(self.connected, "export") + "\n")

    def back_up(self) -> Path:
        return Path(self.quartet(self.connected, "backup", self.directory / "backups"))


def record_archive(cluster: WeakRecording, files: Path) -> None:
    """Archives the first partition."""
    node = cluster.nodes[cluster.connected - 1]
    command = [node.binary, "backup", files / "archive", "--follow", f"--at={node.at}"]
    with Process(command, cluster.directory / "archiver.log") as archiver:
        wait_until("the base", lambda: "the base is complete" in archiver.running().log.read_text())
        cluster.partition("resolved")
        cluster.heal()
        cluster.export(files / "archived.jsonl")
        end = time.time()
        wait_until("the archive", lambda: node.metric("restorable_timestamp_seconds") > end + 1)
        archiver.stop()


def record(cluster: WeakRecording, tar_file: Path) -> None:
    files = cluster.directory / "files"
    files.mkdir()
    cluster.start_all()
    cluster.choose_roles()
    check_coverage(cluster.nodes[0])
    cluster.send(1, ["FUNCTION", "LOAD", LIBRARY], "ACL SETUSER shop on >swordfish ~* +@all")
    cluster.write_items("base")
    cluster.write_snapshots(FULL_SNAPSHOT)
    record_archive(cluster, files)
    cluster.write_snapshots(DELTA)

    cluster.partition("journaled")
    key = f"{TAGS[0]}session"
    _, meta = cluster.send(cluster.isolated, f"WITH {key} causal META LINE DO SET {key} unresolved")
    (files / "token.txt").write_bytes(meta.split()[6])
    shutil.copy(cluster.back_up() / "manifest.json", files)
    for node in (cluster.isolated, cluster.also_isolated):
        status = cluster.status(node)
        expect(status["hints"] > 0, f"node-{node} has no hints")
        print(f"node-{node} has {status['undecided']} unresolved writes, of which {status['hints']} are hints")
    print(f"node-{cluster.connected} has both shards, and the session wrote {key}")
    for member in cluster.nodes:
        member.kill()
    for member in cluster.nodes:
        shutil.copytree(member.data, files / member.name)

    cluster.start_all()
    cluster.export(files / "export.jsonl")
    shutil.copytree(cluster.back_up(), files / "backup")
    (files / "conflicts.jsonl").write_text(cluster.quartet(1, "conflicts", "--all", "--json") + "\n")
    subprocess.run(["tar", "--sparse", "--hole-detection=raw", "-czf", tar_file, "."], cwd=files, check=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help=f"a build of commit {PREVIOUS_RELEASE}")
    parser.add_argument("subnet", help="loopback addresses that no other archive uses, such as 127.77.10")
    options = parser.parse_args()
    tar_file = STORED / f"weak-{PREVIOUS_RELEASE}.tar.gz"
    if tar_file.exists():
        parser.error(f"{tar_file} exists, and never changes")
    with ExitStack() as stack:
        record(WeakRecording(stack, options.binary.resolve(), options.subnet), tar_file)


if __name__ == "__main__":
    main()
