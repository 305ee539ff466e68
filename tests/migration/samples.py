"""Cases in which the source has an encoding that its ordinary commands do not show."""

import socket
from contextlib import closing

from tests.lab import Address, Proxy, encode, words

from .rig import DEADLINE, Rig

DOCUMENT = b"\x07\x81\x45\xe2\x52\x38\xdf\x91\x2c"
# An RDB version, and no checksum.
END = b"\x0c\x00" + bytes(8)


def bulk(payload: bytes) -> bytes:
    """As a reply, it has the form of a command's only word."""
    return encode([payload]).partition(b"\n")[2]


class OtherPayload(Proxy):
    """A server that has another reply to one `DUMP`. That reply is short, and so arrives in one piece."""

    def __init__(self, server: Address, original: bytes) -> None:
        self.original = original
        self.payload = original
        super().__init__(server)

    def forward(self, data: bytes, source: socket.socket, sink: socket.socket, is_request: bool) -> None:
        sink.sendall(data.replace(bulk(self.original), bulk(self.payload)))


def undecodable_sample(rig: Rig) -> None:
    """`check` decodes the only key of its encoding, among many others of its type."""
    source = rig.source()
    rig.start_cluster()
    source.require_all([words("SADD", "rare", 1), *(words("SADD", f"common:{number}", "a") for number in range(300))])
    proxy = rig.enter_context(closing(OtherPayload(source.socket.getpeername(), source.require("DUMP", "rare").data)))
    check = ("migrate", "check", f"redis://127.0.0.1:{proxy.port}", *DEADLINE)
    for payload, cause in (
        (DOCUMENT + b"\x06\x05\x01\x01\x00" + END, "not in encoding 6"),
        (DOCUMENT + b"\x04\x05\x02\xc1\x00\x00" + END, "tag 1"),
        (b"\x63" + END, "unknown value type or opcode 99"),
        (b"\x18\x63\x00" + bytes(8), "opcode 24 before byte 1, in RDB version 99"),
    ):
        proxy.payload = payload
        report = rig.quartet(*check, code=3)
        assert all(text in report for text in ('problem: "rare"', cause, "quartet import --from-redis")), report
    for payload in (DOCUMENT + b"\x04\x05\x01\x01\x00" + END, b"\x00\x01v\x63\x00" + bytes(8)):
        proxy.payload = payload
        assert "was not tried" not in rig.quartet(*check)
    source.require("ACL", "SETUSER", "default", "-dump")
    assert "was not tried on type set (intset)" in rig.quartet(*check)
