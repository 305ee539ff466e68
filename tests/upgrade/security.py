"""What an upgrade must preserve for security: encrypted links, and users with their permissions."""

import secrets

from load import call, expect
from nodes import Node
from proxy import Recorder
from wire import Error, Wire

USER, PASSWORD = "shop", "swordfish"
# Far more than the heartbeats of an idle cluster, so the recorded size shows that it has passed.
PROBE_BYTES = 256 * 1024
# Every link starts with these bytes, before it switches to TLS.
HELLO = b"QTH1"


def check_links_are_encrypted(nodes: list[Node], recorder: Recorder) -> None:
    """Writes a new value, which the proxies must carry but not find. Needs an idle cluster."""
    value = secrets.token_hex(PROBE_BYTES // 2).encode()
    before = recorder.size()
    with Wire(nodes[0].address) as wire:
        call(wire, ["SET", "probe", value])
    expect(recorder.size() - before >= len(value), "the value has bypassed the proxies")
    expect(recorder.has_seen(HELLO), "the proxies do not find plaintext")
    expect(not recorder.has_seen(value[:32]), "the links show a value")


def create_user(wire: Wire) -> None:
    call(wire, ["ACL", "SETUSER", USER, "on", f">{PASSWORD}", "~shop:*", "+@all"])


def check_user(wire: Wire) -> None:
    """Leaves the connection logged in as the user."""
    call(wire, ["AUTH", USER, PASSWORD], ["SET", "shop:key", "value"])
    reply = wire.do("GET", "probe")
    is_denied = isinstance(reply, Error) and reply.startswith("NOPERM")
    expect(is_denied, f"{USER} can read the keys of others: {reply!r}")
