"""What the upgrade changes for security: links become encrypted, and users become available."""

import secrets

from load import call, expect
from nodes import Node
from proxy import Recorder
from wire import Error, Wire

USER, PASSWORD = "shop", "swordfish"
CREATE_USER = ["ACL", "SETUSER", USER, "on", f">{PASSWORD}", "~shop:*", "+@all"]
# Far more than the heartbeats of an idle cluster, so the recorded size shows that it has passed.
PROBE_BYTES = 256 * 1024


def is_value_visible(nodes: list[Node], recorder: Recorder) -> bool:
    """Writes a new value, and returns whether the proxies could read it. Needs an idle cluster."""
    value = secrets.token_hex(PROBE_BYTES // 2).encode()
    before = recorder.size()
    with Wire(nodes[0].address) as wire:
        call(wire, ["SET", "probe", value])
    expect(recorder.size() - before >= len(value), "the value has bypassed the proxies")
    return recorder.has_seen(value[:32])


def check_users_are_rejected(node: Node) -> None:
    with Wire(node.address) as wire:
        reply = wire.do(*CREATE_USER)
        is_rejected = isinstance(reply, Error) and reply.startswith("TRYAGAIN")
        expect(is_rejected, f"ACL SETUSER at {node} returned {reply!r} while an old node remains")


def check_users_work(nodes: list[Node]) -> None:
    with Wire(nodes[0].address) as wire:
        user = call(wire, ["ACL", "GETUSER", USER])
        expect(user is None, f"a rejected ACL SETUSER was applied: {user}")
        call(wire, CREATE_USER)
    for node in nodes:
        with Wire(node.address) as wire:
            call(wire, ["AUTH", USER, PASSWORD], ["SET", "shop:key", "value"])
            reply = wire.do("GET", "probe")
            is_denied = isinstance(reply, Error) and reply.startswith("NOPERM")
            expect(is_denied, f"{USER} can read the keys of others at {node}")
