"""Hosts in network namespaces of their own, and the links between them. This needs root.

The namespaces have no names, so the kernel removes them with the test. Their only routes lead to
each other, through `relay.py`.
"""

import ctypes
import fcntl
import itertools
import json
import os
import struct
import subprocess
import sys
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import asdict
from typing import TypeVar

from . import relay

T = TypeVar("T")

CLONE_NEWNET = 0x40000000
TUNSETIFF = 0x400454CA
IFF_TUN_WITHOUT_HEADER = 0x1001
# Far links join regions. By default the hosts take turns among three, so the third has only one.
ROUND_TRIPS_MS = {(0, 1): 70, (0, 2): 150, (1, 2): 230}
OTHER_ROUND_TRIP_MS = 70
FAR_BITS_PER_S = 20e6
FARTHEST_HOST = 3


class Host:
    """An address in the test's own network namespace."""

    def __init__(self, address: str) -> None:
        self.address = address

    def inside(self, action: Callable[[], T]) -> T:
        return action()


class Namespace(Host):
    """Has a thread in its namespace. Sockets and processes that this thread creates stay there."""

    def __init__(self, stack: ExitStack, number: int, region: int) -> None:
        super().__init__(f"10.54.0.{number}")
        self.number = number
        self.region = region
        self.thread = stack.enter_context(ThreadPoolExecutor(1))
        self.device = self.inside(self.create)
        stack.callback(os.close, self.device)

    def inside(self, action: Callable[[], T]) -> T:
        return self.thread.submit(action).result()

    def create(self) -> int:
        if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET):
            raise OSError(ctypes.get_errno(), "cannot create a network namespace; run the test as root")
        device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
        fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"peers", IFF_TUN_WITHOUT_HEADER))
        commands = [
            "link set lo up",
            f"link set peers mtu {relay.MTU} txqueuelen 5000 up",
            f"address add {self.address}/24 dev peers",
            # The result should not depend on the machine's default.
            "route replace 10.54.0.0/24 dev peers congctl cubic",
        ]
        subprocess.run(["ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)
        return device


def round_trip_ms(one: int, other: int) -> int:
    """Between two regions."""
    return 0 if one == other else ROUND_TRIPS_MS.get((min(one, other), max(one, other)), OTHER_ROUND_TRIP_MS)


def route(source: Namespace, target: Namespace, is_far: bool, near_ms: float, near_bits_per_s: float | None) -> relay.Route:
    far_ms = round_trip_ms(source.region, target.region) if is_far else 0
    delay_s = (far_ms or near_ms) / 2000
    return relay.Route(source.number, target.number, source.device, target.device, delay_s, FAR_BITS_PER_S if far_ms else near_bits_per_s)


class Network:
    """Hosts are numbered from 1. `regions` has the name of each one's region, if they have names.

    `near_ms` is the round trip of the links that are not far, and `near_bits_per_s` their rate.
    """

    def __init__(
        self, stack: ExitStack, hosts: int, is_far: bool, regions: Sequence[str] = (), near_ms: float = 0, near_bits_per_s: float | None = None
    ) -> None:
        numbers = [list(dict.fromkeys(regions)).index(name) for name in regions] or [index % 3 for index in range(hosts)]
        self.hosts = [Namespace(stack, number, region) for number, region in enumerate(numbers, 1)]
        self.losses: list[tuple[int, int, float]] = []
        routes = [asdict(route(source, target, is_far, near_ms, near_bits_per_s)) for source, target in itertools.permutations(self.hosts, 2)]
        self.relay = stack.enter_context(
            subprocess.Popen(
                [sys.executable, relay.__file__, json.dumps(routes)],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                text=True,
                pass_fds=[host.device for host in self.hosts],
            )
        )

    def block(self, directions: Iterable[tuple[int, int]], share: float = 1) -> None:
        """Silently drops this share of the packets from each first host to each second one, and no others."""
        self.losses = [(source, target, share) for source, target in directions]
        self.exchange()

    def isolate(self, *hosts: Host, share: float = 1) -> None:
        """Blocks the links between these hosts and the rest. Without hosts, it heals all."""
        self.block(((a.number, b.number) for a, b in itertools.permutations(self.hosts, 2) if (a in hosts) != (b in hosts)), share)

    def carried_bytes(self) -> int:
        """Includes the headers of TCP and IP."""
        return self.exchange()[0]

    def far_bytes(self) -> int:
        """The same between regions."""
        return self.exchange()[1]

    def exchange(self) -> list[int]:
        assert self.relay.stdin and self.relay.stdout
        print(json.dumps(self.losses), file=self.relay.stdin, flush=True)
        return [int(count) for count in self.relay.stdout.readline().split()]
