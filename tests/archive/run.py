"""Tests `backup --follow` and `restore` with real processes.

    QUARTET_BIN=target/debug/quartet python3 -m tests.archive.run [CASE]...

Some cases need root, libfaketime, systemd's tools, or MinIO in target/gate/minio.

Mocks on loopback issue the credentials of roles. The cases `units` reproduce the restrictions of
the systemd units with mounts and seccomp. crates/cli/src/backup/archive/tests has the archiver's
simulated tests.
"""

import argparse
import hashlib
import os
import re
import shutil
import time
from pathlib import Path

from tests.clients import s3_backups
from tests.lab import MIB, ROOT, Results, frozen, run_suite, wait_for, words

from . import buckets, mishaps, units
from .rig import LIMIT_S, Rig

FIXTURE = ROOT / "crates/cli/tests/stored/archive-1"
# The data of `large`, in MiB.
LARGE_MIB = int(os.environ.get("LARGE_MIB", "64"))
# How long its store is frozen, beyond ten seconds.
OUTAGE_S = int(os.environ.get("OUTAGE_S", "0"))


def use_bucket(rig: Rig) -> Path:
    directory, environment = rig.enter_context(s3_backups.server())
    rig.environment |= {name: value for name, value in environment.items() if name.startswith(("AWS_", "S3_"))}
    rig.location = "s3://backups/shop"
    return Path(directory)


def flush(rig: Rig) -> None:
    """The steps of the manual, with a backup in the same place."""
    node = rig.start(3)[0]
    rig.quartet("backup", rig.location)
    archiver = rig.follow()
    with rig.transferring(node):
        before = rig.await_transfers()
        node.run(("FLUSHALL",))
        rig.await_transfers()
    assert node.metric("restorable_timestamp_seconds") > 0
    rig.stop(archiver)
    listing = rig.quartet("backup", rig.location, "--list")
    [moment] = re.findall(r"flush at .* use --time (\S+)", listing)
    assert before <= rig.transfers_in(rig.location, "--time", moment) and listing.startswith("backup 2")
    with rig.restored(rig.location) as client:
        assert client.do("SCARD", "transfers") == node.run(("SCARD", "transfers"))
    assert rig.quartet("backup", rig.location, "--verify").count("is intact") == 2
    early = rig.quartet("restore", rig.location, "--time", "2020-01-01T00:00:00Z", "--data", rig.new_directory(), code=3)
    assert rig.ranges()[0][0] in early
    assert "zone" in rig.quartet("restore", rig.location, "--time", "2020-01-01T00:00:00", "--data", rig.new_directory(), code=2)


def flush_in_bucket(rig: Rig) -> None:
    use_bucket(rig)
    flush(rig)


def flush_in_minio(rig: Rig) -> None:
    rig.use_minio()
    flush(rig)


def failures(rig: Rig) -> None:
    """One chain outlasts killed nodes and moved replicas. A killed archiver leaves a gap, which no restore hides."""
    nodes = rig.start(5, "--cores=2")
    nodes[0].run(*[("RPUSH", "uneven", bytes(100_000))] * 30)
    archiver = rig.follow()
    with rig.transferring(nodes[0]):
        for node in nodes[1:3]:
            rig.await_transfers()
            node.kill()
            rig.await_transfers()
            rig.cluster.resume(node)
        rig.cluster.join("")
        rig.cluster.wait_for_replicas()
        known = rig.await_transfers()
    rig.stop(archiver)
    assert len(rig.ranges()) == 1 and known <= rig.transfers_in(rig.location), archiver.log.read_text()

    rig.follow().kill()
    with rig.transferring(nodes[0]):
        rig.await_transfers()
        archiver = rig.follow()
        known = rig.await_transfers()
    rig.stop(archiver)
    first, _, last = rig.ranges()
    between = first[1][:-2] + "9Z" if first[1][-2] != "9" else first[1][:-3] + "99Z"
    assert last[0] in rig.quartet("restore", rig.location, "--time", between, "--data", rig.new_directory(), code=3)
    assert known <= rig.transfers_in(rig.location) and rig.transfers_in(rig.location, "--time", last[0]) < known

    [cluster] = Path(str(rig.location)).glob("archive/*")
    (abandoned := cluster / "2020-01-01T00-00-00.000Z-00000000").mkdir()
    (abandoned / "snapshot-1-1.qs").touch()
    rig.follow("--keep-for", "1h")
    wait_for("the abandoned chain to be removed", lambda: not abandoned.exists(), LIMIT_S)
    assert len(rig.ranges()) >= 3 and "1h" in rig.quartet("backup", rig.location, "--follow", "--keep-for", 7, code=2)


def frozen_node(rig: Rig) -> None:
    """A node that does not reply holds up neither the archive nor its archiver's stop."""
    nodes = rig.start(3)
    archiver = rig.follow()
    with frozen(nodes[2].process.pid):
        with rig.transferring(nodes[0]):
            known = rig.await_transfers()
        rig.stop(archiver)
    assert known <= rig.transfers_in(rig.location)


def damage(rig: Rig) -> None:
    node = rig.start(1)[0]
    archiver = rig.follow()
    with rig.transferring(node):
        wait_for("four objects", lambda: len(list(Path(str(rig.location)).glob("archive/*/*/*.qa"))) >= 4, LIMIT_S)
    rig.stop(archiver)
    victim, data = sorted(Path(str(rig.location)).glob("archive/*/*/*.qa"))[-2], rig.new_directory()
    content = victim.read_bytes()
    victim.write_bytes(content[:40] + bytes([content[40] ^ 1]) + content[41:])
    message = rig.quartet("restore", rig.location, "--data", data, code=3)
    assert victim.name in message and victim.name in rig.quartet("backup", rig.location, "--verify", code=3)
    victim.unlink()
    assert "lacks object" in rig.quartet("restore", rig.location, "--data", data, code=3) and not data.exists()
    [(_, end)] = rig.ranges(code=3)
    assert end in message and rig.transfers_in(rig.location, "--time", end) < set(rig.acknowledged)
    victim.write_bytes(content)
    victim.with_name("base.json").unlink()
    for command in (("backup", rig.location, "--verify"), ("restore", rig.location, "--data", data)):
        assert "base.json is missing" in rig.quartet(*command, code=3)

    # Neither a lost file nor a changed one keeps later chains from being verified.
    for _ in range(2):
        rig.stop(rig.follow())
    _, changed, intact = sorted(Path(str(rig.location)).glob("archive/*/*"))
    (victim := min(changed.glob("*.qa"))).write_bytes(content[::-1])
    report = rig.quartet("backup", rig.location, "--verify", code=3)
    assert re.findall(r"(\S+) is intact", report) == [str(intact)], report
    assert all(text in report for text in ("base.json is missing", victim.name, "remove the directory")), report


def backlog(rig: Rig) -> None:
    """An archiver that is stopped while it lags stores everything, or does not exit with 0."""
    node = rig.start(1)[0]
    archiver = rig.follow()
    with frozen(archiver.pid):
        node.run(("ACL", "SETUSER", "late"), *[("SET", f"key:{number}", os.urandom(150_000)) for number in range(200)])
        archiver.terminate()
    assert archiver.wait(LIMIT_S) == 0, archiver.log.read_text()
    with rig.restored(rig.location) as client:
        assert len(client.require("KEYS", "key:*").items) == 200 and b"late" in client.require("ACL", "USERS").leaves()
    archiver = rig.follow()
    node.run(("SET", "last", 1))
    node.kill()
    archiver.terminate()
    assert archiver.wait(LIMIT_S) == 3 and "not archived" in archiver.log.read_text()


def stalled(rig: Rig) -> None:
    """Objects wait for the store. A frozen archiver delays no write, and begins a new chain when the nodes have dropped its entries."""
    node = rig.start(1, "--memory-limit=16m")[0]
    archiver = rig.follow()
    [chain] = Path(str(rig.location)).glob("archive/*/*")
    chain.rename(aside := rig.directory / "aside")
    chain.touch()
    with rig.transferring(node):
        rig.await_output(archiver, "cannot store entries")
        known = rig.await_transfers()
    chain.unlink()
    # The archiver may already have made the directory again.
    shutil.copytree(aside, chain, dirs_exist_ok=True)
    rig.await_output(archiver, "accepts entries again")
    assert "cannot be restored" not in archiver.log.read_text(), archiver.log.read_text()
    rig.await_archived(node)
    with frozen(archiver.pid):
        node.run(*[("SET", "large", bytes(MIB))] * 80)
    rig.await_output(archiver, "the base is complete", 2)
    rig.stop(archiver)
    assert "cannot be restored" in archiver.log.read_text() and len(rig.ranges()) == 2
    assert known <= rig.transfers_in(rig.location, "--time", rig.ranges()[0][1])


def large(rig: Rig) -> None:
    """Uneven data in a bucket, through every kind of failure. It prints the archiver's memory."""
    store, nodes = use_bucket(rig), rig.start(5)
    archiver, value = rig.follow(), os.urandom(MIB // 16)
    with nodes[0].session() as client, rig.transferring(nodes[0]):
        for mib in range(LARGE_MIB):
            # A third of the data is in one shard.
            client.require_all([words("SET", f"{{hot}}{mib}:{at}" if at < 5 else f"{mib}:{at}", value) for at in range(16)])
            # A store that is slower than this writer would fall behind, until the archiver gives up the times in between.
            if mib % 128 == 127:
                rig.await_archived(nodes[0])
        if LARGE_MIB > 300:
            # The entries outgrow the first base, so a second chain overlaps it.
            rig.await_output(archiver, "the base is complete", 2)
        nodes[1].kill()
        rig.await_transfers()
        rig.cluster.resume(nodes[1])
        rig.cluster.join("")
        rig.cluster.wait_for_replicas()
    with frozen(int(rig.environment["S3_SERVER_PID"])):
        for _ in range(1 + OUTAGE_S // 10):
            with rig.transferring(nodes[0]):
                rig.await_transfers()
            time.sleep(10)
    rig.await_archived(nodes[0])
    print(f"the archiver's peak memory is {archiver.memory_bytes('VmHWM') // MIB} MiB", flush=True)
    archiver.kill()
    for node in rig.cluster.nodes:
        node.kill()
    assert len(rig.ranges()) == 1 and "is intact" in rig.quartet("backup", rig.location, "--verify"), archiver.log.read_text()
    assert rig.transfers_in(rig.location) == set(rig.acknowledged)
    for victim in store.rglob("entries-00000002-*_object"):
        victim.write_bytes(victim.read_bytes()[::-1])
    assert "entries-00000002-" in rig.quartet("restore", rig.location, "--data", rig.new_directory(), code=3)


def digest(directory: Path) -> dict[str, tuple[int, bytes]]:
    return {file.name: (file.stat().st_mtime_ns, hashlib.md5(file.read_bytes()).digest()) for file in directory.iterdir() if file.is_file()}


def stopped_nodes(rig: Rig) -> None:
    nodes = rig.start(5)
    with rig.transferring(nodes[0]):
        known = rig.await_transfers()
    assert "running" in rig.quartet("restore", nodes[0].data, "--data", rig.new_directory(), code=3)
    for node in nodes:
        node.kill()
    directories, data = [node.data for node in nodes], rig.new_directory()
    before = list(map(digest, directories))
    assert known <= rig.transfers_in(*directories)
    message = rig.quartet("restore", directories[0], "--data", data, code=3)
    assert "shards are missing" in message and "--accept-partial" in message and not data.exists()
    assert "other nodes may have commits" in rig.quartet("restore", directories[0], "--data", data, "--accept-partial")
    rig.quartet("restore", directories[0], "--data", directories[0] / "new", "--accept-partial", code=2)
    for moment in ("2020-01-01T00:00:00Z", "2200-01-01T00:00:00Z"):
        rig.quartet("restore", *directories, "--time", moment, "--data", rig.new_directory(), code=3)
    assert list(map(digest, directories)) == before
    for segment in directories[0].glob("*.seg"):
        segment.write_bytes(b"damaged" * 1_000)
    assert known <= rig.transfers_in(*directories, "--accept-partial")


def stored(rig: Rig) -> None:
    """An archive of format 1 stays readable."""
    [moment] = re.findall(r"use --time (\S+)", rig.quartet("backup", FIXTURE, "--list"))
    with rig.restored(FIXTURE, "--time", moment) as client:
        assert client.require("MGET", "in-base", "a", "b", "after").leaves()[:3] == [b"1", b"2", b"3"] and client.do("DBSIZE") == 3
    with rig.restored(FIXTURE) as client:
        assert client.require("KEYS", "*").leaves() == [b"after"]


OWN_CASES = (flush, stopped_nodes, stored, flush_in_bucket, flush_in_minio, failures, frozen_node, damage, backlog, stalled, large)
CASES = {case.__name__: case for case in (*OWN_CASES, *mishaps.CASES, *buckets.CASES, *units.CASES)}


def main(results: Results) -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("cases", nargs="*", metavar="CASE", help=f"{', '.join(CASES)} (default: all)")
    for name in parser.parse_args().cases or CASES:
        with results.case(name), Rig() as rig:
            CASES[name](rig)


if __name__ == "__main__":
    run_suite(main)
