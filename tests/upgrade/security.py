"""What an upgrade must preserve for security: encrypted links, and users with their permissions."""

import secrets

from tests.lab import Connection, Error, expect

from .nodes import ProxiedCluster

USER, PASSWORD = "shop", "swordfish"
# Far more than the heartbeats of an idle cluster, so the recorded size shows that it has passed.
PROBE_BYTES = 256 * 1024
# Every link starts with these bytes, before it switches to TLS.
HELLO = b"QTH1"


def check_links_are_encrypted(cluster: ProxiedCluster) -> None:
    """Writes a new value, which the proxies must carry but not find. Needs an idle cluster."""
    value = secrets.token_hex(PROBE_BYTES // 2).encode()
    before = cluster.recorded_bytes()
    with cluster.nodes[0].connect() as wire:
        wire.run(["SET", "probe", value])
    expect(cluster.recorded_bytes() - before >= len(value), "the value has bypassed the proxies")
    expect(cluster.has_recorded(HELLO), "the proxies do not find plaintext")
    expect(not cluster.has_recorded(value[:32]), "the links show a value")


def create_user(wire: Connection) -> None:
    wire.run(["ACL", "SETUSER", USER, "on", f">{PASSWORD}", "~shop:*", "+@all"])


def check_user(wire: Connection) -> None:
    """Leaves the connection logged in as the user."""
    wire.run(["AUTH", USER, PASSWORD], ["SET", "shop:key", "value"])
    reply = wire.do("GET", "probe")
    is_denied = isinstance(reply, Error) and reply.startswith("NOPERM")
    expect(is_denied, f"{USER} can read the keys of others: {reply!r}")
