"""Carries IP packets between TUN devices, with a delay and a rate for each direction.

It runs as a process of its own, so that the test's threads do not delay packets. Its argument is a
JSON list with one route per direction. Each line on stdin is a JSON list of the directions that
drop packets from now on, each with the share that it drops. Its reply is the number of bytes
carried so far, in all and on delayed links. It exits with its stdin.
"""

import heapq
import itertools
import json
import os
import random
import select
import sys
import time
from contextlib import suppress
from dataclasses import dataclass

# A router drops a packet that would wait longer than this.
LONGEST_WAIT_S = 0.1
# Packets that are due within this time are delivered together, unless a route is faster.
BATCH_S = 0.001
PACKETS_PER_TURN = 100
MTU = 1500


@dataclass
class Route:
    """`source` and `target` are the last byte of each end's address. The devices are file descriptors."""

    source: int
    target: int
    source_device: int
    target_device: int
    delay_s: float
    bits_per_s: float | None
    busy_until: float = 0


class Relay:
    def __init__(self, routes: list[Route]) -> None:
        self.routes = {(route.source_device, route.target): route for route in routes}
        self.losses: dict[tuple[int, int], float] = {}
        self.batch_s = 0 if any(0 < route.delay_s < BATCH_S for route in routes) else BATCH_S
        self.carried_bytes = self.far_bytes = 0
        # The arrival time, a number that keeps the order, the device and the packet.
        self.in_flight: list[tuple[float, int, int, bytes]] = []
        self.numbers = itertools.count()

    def accept(self, device: int, packet: bytes) -> None:
        is_ipv4 = packet[0] >> 4 == 4
        route = self.routes.get((device, packet[19])) if is_ipv4 else None
        now = time.monotonic()
        if route is None or route.busy_until > now + LONGEST_WAIT_S:
            return
        if random.random() < self.losses.get((route.source, route.target), 0):
            return
        route.busy_until = max(now, route.busy_until) + (8 * len(packet) / route.bits_per_s if route.bits_per_s else 0)
        self.carried_bytes += len(packet)
        self.far_bytes += len(packet) if route.delay_s else 0
        heapq.heappush(self.in_flight, (route.busy_until + route.delay_s, next(self.numbers), route.target_device, packet))

    def run(self) -> None:
        devices = sorted({device for device, _ in self.routes})
        while True:
            timeout_s = max(self.batch_s, self.in_flight[0][0] - time.monotonic()) if self.in_flight else None
            for ready in select.select([sys.stdin.fileno(), *devices], [], [], timeout_s)[0]:
                if ready in devices:
                    with suppress(BlockingIOError):
                        for _ in range(PACKETS_PER_TURN):
                            self.accept(ready, os.read(ready, MTU))
                elif line := sys.stdin.readline():
                    self.losses = {(source, target): share for source, target, share in json.loads(line)}
                    print(self.carried_bytes, self.far_bytes, flush=True)
                else:
                    return
            while self.in_flight and self.in_flight[0][0] <= time.monotonic():
                _, _, device, packet = heapq.heappop(self.in_flight)
                os.write(device, packet)


if __name__ == "__main__":
    Relay([Route(**route) for route in json.loads(sys.argv[1])]).run()
