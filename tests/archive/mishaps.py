"""What happens to an unattended archive: changes of its cluster, its location and the clocks."""

import os
import re
import shutil
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from pathlib import Path

from tests.lab import MIB, PREVIOUS_PROTOCOL, Node, attempt, output, released_binary, wait_for, words

from .rig import ACCOUNTS, LIMIT_S, Rig

DAY_S = 86_400


class Clock:
    """The wall clock of the processes that have its `environment`."""

    def __init__(self, rig: Rig, ahead_s: int) -> None:
        self.file = rig.directory / "clock"
        self.set(ahead_s)
        library = next(Path("/usr/lib").glob("*/faketime/libfaketime.so.1"))
        self.environment = {"LD_PRELOAD": str(library), "FAKETIME_TIMESTAMP_FILE": str(self.file), "FAKETIME_NO_CACHE": "1", "DONT_FAKE_MONOTONIC": "1"}

    def set(self, ahead_s: int) -> None:
        (fresh := self.file.with_suffix(".new")).write_text(f"{ahead_s:+}s\n")
        fresh.rename(self.file)


def mount(rig: Rig, options: str) -> Path:
    """Makes the location a file system of its own."""
    (location := Path(str(rig.location))).mkdir()
    output("mount", "-t", "tmpfs", "-o", options, "tmpfs", location)
    rig.callback(output, "umount", "--lazy", location)
    return location


def cluster_of(node: Node) -> str:
    return str(node.status()["cluster"])


def restored_cluster(rig: Rig) -> None:
    """The archiver of a lost cluster exits. The new cluster expects one, until an operator retires it."""
    nodes = rig.start(3)
    archiver = rig.follow()
    rig.await_archived(nodes[0])
    for node in nodes:
        node.kill()
    rig.await_output(archiver, "does not advance")
    node = Node(rig.new_directory(), ports=nodes[0].ports)
    assert "expects an archiver" in rig.quartet("restore", rig.location, "--data", node.data)
    node.start()
    rig.callback(node.kill)
    rig.await_failure(archiver, "cannot continue: --at now leads to another cluster")
    assert rig.doctor(node)["archiver_awaited"] == "info" and "archive_behind" not in rig.doctor(node)

    archiver = rig.follow("--keep-for", "1h")
    rig.await_output(archiver, "does not touch the archive of another cluster")
    wait_for("the note to end", lambda: "archiver_awaited" not in rig.doctor(node), LIMIT_S)
    archiver.kill()
    node.kill()
    node.start()
    wait_for("the warning", lambda: rig.doctor(node).get("archive_behind") == "warning", LIMIT_S)
    retired = rig.quartet("settings", "--archive", "off")
    assert re.search("archive +off", retired) and "still running" in retired and "archive_behind" not in rig.doctor(node)


def changed_password(rig: Rig) -> None:
    """An archiver reads its password file again. Another, whose file stays, exits. Both users have only the documented permissions."""
    node = rig.start(1)[0]
    files = {user: rig.directory / user for user in ("renewed", "forgotten")}
    for user, file in files.items():
        node.run(("ACL", "SETUSER", user, "on", ">old", "+quartet|backup", "+quartet|status", "+cluster|myid", "+@connection"))
        file.write_text("old")
    renewed, forgotten = (rig.follow("--user", user, "--requirepass-file", file) for user, file in files.items())
    assert re.search("archive +expected", rig.quartet("settings"))
    node.run(*[("ACL", "SETUSER", user, "resetpass", ">new") for user in files])
    files["renewed"].write_text("new")
    rig.cluster.stop(node)
    rig.cluster.resume(node)
    rig.await_failure(forgotten, "wrong password")
    with rig.transferring(node):
        known = rig.await_transfers()
    rig.await_archived(node)
    rig.stop(renewed)
    assert known <= rig.transfers_in(rig.location)


def named_node_down(rig: Rig) -> None:
    """Without the only node in --at, the other members accept a new password and serve a new base."""
    named, *others = rig.start(3)
    named.run(("ACL", "SETUSER", "archiver", "on", ">old", "+quartet|backup", "+quartet|status", "+cluster|myid", "+@connection"))
    (password := rig.directory / "password").write_text("old")
    archiver = rig.follow("--at", named.at, "--user", "archiver", "--requirepass-file", password)
    named.run(("ACL", "SETUSER", "archiver", "resetpass", ">new"))
    password.write_text("new")
    for node in (named, *others):
        node.kill()
    for node in others:
        node.start()
    rig.await_output(archiver, "the base is complete", 2)
    with rig.transferring(others[0]):
        known = rig.await_transfers()
    rig.stop(archiver)
    assert known <= rig.transfers_in(rig.location)


def reload_signals(rig: Rig) -> None:
    """The signals that a node ignores, or that make it reload its files, do not end an archiver."""
    node = rig.start(1)[0]
    archiver = rig.follow()
    with rig.transferring(node):
        for count, number in enumerate((signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2), 1):
            archiver.send_signal(number)
            rig.await_output(archiver, "ignoring a signal", count)
        known = rig.await_transfers()
    rig.stop(archiver)
    assert len(rig.ranges()) == 1 and known <= rig.transfers_in(rig.location)


def wrong_paths(rig: Rig) -> None:
    node = rig.start(1)[0]
    (empty := rig.directory / "empty").mkdir()
    (file := rig.directory / "file").touch()
    missing = rig.directory / "missing"
    for location, reason in ((empty, "has no backup and no archive"), (missing, "does not exist")):
        for command in (("backup", location, "--list"), ("backup", location, "--verify"), ("restore", location, "--data", rig.new_directory())):
            assert reason in rig.quartet(*command, code=2)
    assert "is not a directory" in rig.quartet("backup", file, "--follow", code=3)
    assert "cannot create --ready-file" in rig.quartet("backup", empty, "--follow", "--ready-file", missing / "ready", code=2)
    assert "archive" not in node.status()


def emptied(rig: Rig) -> None:
    node = rig.start(1)[0]
    archiver = rig.follow()
    shutil.rmtree(str(rig.location))
    with rig.transferring(node):
        rig.await_output(archiver, "have disappeared")
        rig.await_output(archiver, "the base is complete", 2)
    rig.stop(archiver)
    assert rig.transfers_in(rig.location) == set(rig.acknowledged) and "is intact" in rig.quartet("backup", rig.location, "--verify")
    archiver = rig.follow()
    shutil.rmtree(str(rig.location))
    archiver.terminate()
    rig.await_failure(archiver, "no time that can be restored")


def read_only(rig: Rig) -> None:
    node = rig.start(1)[0]
    mount(rig, "ro")
    archiver = rig.spawn()
    rig.await_failure(archiver, "Read-only file system")
    assert "advances again" not in archiver.log.read_text()
    wait_for("the warning", lambda: "archive_behind" in rig.doctor(node), 180 + LIMIT_S, pause_s=2)


def full_location(rig: Rig) -> None:
    """Retention makes room at the start, and keeps the last state before its cutoff. Failed bases leave nothing."""
    location, clock = mount(rig, "size=10m"), Clock(rig, -8 * DAY_S)
    node = rig.start(1, environment=clock.environment)[0]
    node.run(*[("SET", f"key:{number}", os.urandom(30_000)) for number in range(100)])
    for _ in range(2):
        rig.stop(rig.follow(**clock.environment))
    clock.set(0)
    node.kill()
    rig.cluster.resume(node)
    rig.stop(rig.follow())
    chains = sorted(location.glob("archive/*/*"))

    archiver = rig.spawn()
    rig.await_output(archiver, "No space left on device", 2)
    archiver.terminate()
    rig.await_failure(archiver, "archived nothing")
    assert sorted(location.glob("archive/*/*")) == chains and "advances again" not in archiver.log.read_text()

    node.run(("FLUSHALL",), *[("SET", f"other:{number}", os.urandom(30_000)) for number in range(100)])
    archiver = rig.follow("--keep-for", "7d")
    rig.stop(archiver)
    assert [chain.exists() for chain in chains] == [False, True, True] and f"removed {chains[0]}" in archiver.log.read_text()
    with rig.restored(rig.location, "--time", rig.ranges()[0][1]) as client:
        assert len(client.require("KEYS", "key:*").items) == 100


def empty_successor(rig: Rig) -> None:
    """A cluster that has lost its volumes is restored only by its name, until it has a tenth of the keys."""
    node = rig.start(1)[0]
    old, archiver = cluster_of(node), rig.follow()
    node.run(*[("SET", f"key:{number}", 1) for number in range(90)])
    rig.stop(archiver)
    node.kill()
    shutil.rmtree(node.data)
    rig.cluster.resume(node)
    node.run(("SET", "first", 1))
    archiver = rig.follow("--ready-file", ready := rig.directory / "ready")
    wait_for("the ready file", ready.exists, LIMIT_S)
    rig.stop(archiver)

    def restore(*options: str, code: int = 0) -> str:
        return rig.quartet("restore", rig.location, *options, "--data", rig.new_directory(), code=code)

    new, rejection = cluster_of(node), restore(code=2)
    assert f"{new}, with 1 key" in rejection and f"{old} had 110 keys" in rejection and not ready.exists()
    assert "110 keys" in restore("--cluster", old) and "1 key as of" in restore("--cluster", new)
    # The times in the messages can be restored as they are printed.
    for text in (archiver.log.read_text(), rig.quartet("backup", rig.location, "--verify")):
        restore("--time", re.findall(r"from (\S+Z)", text)[-1])
    node.run(*[("SET", f"key:{number}", 1) for number in range(10)])
    rig.quartet("backup", rig.location)
    assert "11 keys" in restore("--cluster", new) and "11 keys" in restore()
    assert f"Z of cluster {new}" in rig.quartet("backup", rig.location, "--list")


def clocks_set_back(rig: Rig) -> None:
    clock = Clock(rig, 0)
    nodes = rig.start(3, environment=clock.environment)
    archiver = rig.follow(**clock.environment)
    clock.set(3_600)

    def advance() -> float:
        nodes[0].run(("SET", "after", 1))
        return nodes[0].metric("restorable_timestamp_seconds") - time.time()

    wait_for("the cluster's time to jump", lambda: advance() > 3_000, LIMIT_S)
    clock.set(0)
    wait_for("the warning", lambda: rig.doctor(nodes[0]).get("time_ahead") == "warning", LIMIT_S)
    rig.await_output(archiver, "ahead of this machine's clock")
    nodes[0].run(*[("SET", f"key:{number}", 1) for number in range(10)])
    time.sleep(0.5)
    moment = datetime.now(UTC).isoformat()
    time.sleep(0.5)
    nodes[0].run(("FLUSHALL",))
    rig.stop(archiver)
    message = rig.quartet("restore", rig.location, "--time", moment, "--data", rig.new_directory())
    assert "the cluster's time was ahead of the clocks" in message and re.search(r"\b11 keys", message), message
    # The previous release ignores the record of that.
    assert "restorable from" in output(released_binary(), "backup", rig.location, "--list")


def cleaned_tmpdir(rig: Rig) -> None:
    node = rig.start(1)[0]
    (temporary := rig.directory / "tmp").mkdir()
    archiver = rig.follow(TMPDIR=str(temporary))
    shutil.rmtree(temporary)
    for _ in range(2):
        with rig.transferring(node):
            known = rig.await_transfers()
        rig.await_archived(node)
    rig.stop(archiver)
    assert known <= rig.transfers_in(rig.location) and "warning" not in archiver.log.read_text()
    rig.await_failure(rig.spawn(TMPDIR=str(temporary)), "set TMPDIR")


def full_cache(rig: Rig) -> None:
    """Writes 25 MB a second into a cache at its limit, or as much as the machine allows, and prints the rate."""
    nodes = rig.start(3, "--memory-limit=32m")
    nodes[0].run(("CONFIG", "SET", "maxmemory-policy", "allkeys-lru"))
    value = os.urandom(10_000)

    def write(node: Node, count: int) -> None:
        began = time.monotonic()
        with node.session() as client:
            for done in range(0, count, 50):
                client.pipeline([words("SET", f"{began}:{done + number}", value) for number in range(50)])
                time.sleep(max(0, began + done * len(value) * len(nodes) / 25e6 - time.monotonic()))

    write(nodes[0], 4_000)
    archiver, began = rig.follow(), time.monotonic()
    with ThreadPoolExecutor() as pool:
        list(pool.map(write, nodes, [20_000] * len(nodes)))
    print(f"wrote 600 MB at {600 / (time.monotonic() - began):.1f} MB/s", flush=True)
    assert nodes[0].run(("DBSIZE",)) * len(value) < 40 * MIB
    rig.stop(archiver)
    assert len(rig.ranges()) == 1 and "cannot be restored" not in archiver.log.read_text(), archiver
    assert "is intact" in rig.quartet("backup", rig.location, "--verify")


def previous_release(rig: Rig) -> None:
    """Both archivers write one location through a held upgrade, and both releases restore it."""
    nodes = rig.start(3, binary=released_binary())
    archivers = [rig.follow(program=[released_binary()])]
    with rig.transferring(nodes[0]):
        early = rig.await_transfers()
    archivers.append(rig.follow("--keep-for", "1h"))
    rig.stop(archivers[0])
    [(_, handover)] = rig.ranges()
    nodes[1].options.append("--hold-upgrade")
    rig.cluster.stop(nodes[1])
    nodes[1].start(Path(os.environ["QUARTET_BIN"]))
    wait_for("the expectation", lambda: "archive" in nodes[1].status(), LIMIT_S)
    rig.cluster.wait_for_protocol(PREVIOUS_PROTOCOL)
    with rig.transferring(nodes[0]):
        known = rig.await_transfers()
    rig.stop(archivers[1])
    assert len(rig.ranges()) == 1 and known <= rig.transfers_in(rig.location) and early <= rig.transfers_in(rig.location, "--time", handover)
    # Without --time, that release fails in a bucket of MinIO that has no backup.
    latest = ("--time", rig.ranges()[0][1])
    restored = attempt(released_binary(), "restore", rig.location, *latest, "--data", rig.new_directory(), limit_s=LIMIT_S, **rig.environment)
    assert restored.returncode == 0 and f"{len(ACCOUNTS) + 1} keys" in restored.stderr and "archive=expected" in restored.stderr, restored


CASES = (
    restored_cluster, changed_password, named_node_down, emptied, read_only, full_location, empty_successor, clocks_set_back, cleaned_tmpdir,
    reload_signals, wrong_paths, full_cache, previous_release,
)
