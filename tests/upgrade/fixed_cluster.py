"""Clusters at fixed addresses, because stored data directories contain those of their members."""

from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from tests.lab import Cluster, Command, Host, Node

from .nodes import WAIT_LIMIT_S

PORTS = (22_001, 22_101, 22_201)


class FixedCluster(Cluster):
    """Its nodes are numbered from 1, and not yet started."""

    def __init__(self, stack: ExitStack, binaries: Sequence[Path], *options: str, subnet: str) -> None:
        super().__init__(stack, limit_s=WAIT_LIMIT_S)
        for number, binary in enumerate(binaries, 1):
            self.define(*options, binary=binary, host=Host(f"{subnet}.{number}"), ports=PORTS)


def send(node: Node, *commands: Command) -> Any:
    """Sends the commands one by one, and returns the last reply. All must succeed."""
    with node.session(deadline_ms=20_000) as wire:
        return [wire.run(command) for command in commands][-1]
