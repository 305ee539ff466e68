"""Cases in which the followed replica receives its primary's writes late."""

import socket
import threading
from contextlib import closing

from tests.lab import Address, Connection, Proxy, frozen, words

from .rig import DEBUG, Rig, contents, until

# The primary must run a short pipeline within this time.
TTL_MS = 2_000


class LateLink(Proxy):
    """A replication link whose stream can be held back."""

    def __init__(self, primary: Address) -> None:
        self._lock = threading.Lock()
        self._held: bytearray | None = None
        super().__init__(primary)

    def forward(self, data: bytes, source: socket.socket, sink: socket.socket, is_request: bool) -> None:
        with self._lock:
            if not is_request:
                self._replica = sink
            if is_request or self._held is None:
                sink.sendall(data)
            else:
                self._held += data

    def hold(self) -> None:
        with self._lock:
            self._held = bytearray()

    def deliver_before(self, word: bytes) -> None:
        """The command with this word stays incomplete."""
        until(lambda: word in (self._held or b""), "the primary has sent its writes")
        with self._lock:
            assert self._held is not None
            end = self._held.index(word)
            self._replica.sendall(self._held[:end])
            del self._held[:end]

    def release(self) -> None:
        with self._lock:
            self._replica.sendall(self._held or b"")
            self._held = None


def start_source(rig: Rig) -> tuple[Connection, LateLink, Connection]:
    """A primary, and its replica behind a link."""
    primary = rig.source(*DEBUG)
    link = rig.enter_context(closing(LateLink(primary.socket.getpeername())))
    replica = rig.source("--replicaof", "127.0.0.1", link.port)
    until(lambda: replica.info("replication", "master_link_status") == "up", "the replica is connected")
    return primary, link, replica


def renewed_after_a_repair(rig: Rig) -> None:
    """The replica is asked for keys and fields that it hides, and whose renewals it has yet to receive.

    Each is renamed from a skipped key, which needs a repair. `overdue` is never renewed, and its primary does not notice its expiry.
    """
    primary, link, replica = start_source(rig)
    target = rig.cluster()
    primary.require_all([words("DEBUG", "SET-ACTIVE-EXPIRE", 0), words("SET", "gone", 1)])
    follower = rig.follow(replica, "--skip", "tmp:*")
    rig.drain(primary, follower)
    lines = f"""SET tmp:1 v PX {TTL_MS}, RENAME tmp:1 renewed, RENAME gone tmp:2,
        HSET tmp:3 a 1 b 2, HPEXPIRE tmp:3 {TTL_MS} FIELDS 2 a b, RENAME tmp:3 fields, SET tmp:4 v PX {TTL_MS}, RENAME tmp:4 overdue,
        SET delayed 1, PEXPIRE renewed 3600000, HPEXPIRE fields 3600000 FIELDS 1 a, HPERSIST fields FIELDS 1 b"""
    link.hold()
    with frozen(follower.pid):
        # Redis 7.0 rejects the expiries of fields.
        primary.pipeline([words(*line.split()) for line in lines.split(",")])
        link.deliver_before(b"delayed")
        until(lambda: not replica.require("MEMORY", "USAGE", "overdue").is_nil, "the replica has the keys")
        until(lambda: replica.require("GET", "overdue").is_nil, "the replica hides them")
    until(lambda: target.require("KEYS", "[fg]*").leaves() == [b"fields"], "the other keys are repaired")
    link.release()
    rig.migrate("finish", primary)
    expected = {name: value for name, value in contents(primary).items() if name != b"tmp:2"}
    assert contents(target) == expected and expected.keys() == {b"mark", b"delayed", b"renewed", b"fields"}, (contents(target), expected)
    assert target.do("PEXPIRETIME", "renewed") == primary.do("PEXPIRETIME", "renewed") and len(expected[b"fields"]) == 2


def unchecked_after_verify(rig: Rig) -> None:
    """A copy that differs seems equal while the replica hides its key. `finish` must compare it nevertheless."""
    primary, link, replica = start_source(rig)
    target = rig.cluster()
    follower = rig.follow(replica)
    primary.require("SET", "doubtful", 1)
    rig.drain(primary, follower)
    target.require_all([words("QUARTET", "MIGRATION", "ATTACH"), words("SET", "doubtful", 2)])
    rig.migrate("verify", replica, code=3)
    link.hold()
    primary.require_all([words("PEXPIRE", "doubtful", TTL_MS), words("SET", "delayed", 1), words("PERSIST", "doubtful")])
    link.deliver_before(b"delayed")
    until(lambda: replica.require("GET", "doubtful").is_nil, "the replica hides the key")
    rig.migrate("verify", replica)
    link.release()
    assert '"doubtful": its value differs' in rig.migrate("finish", primary, code=3)
