"""Starts Redis, Valkey or a Sentinel."""

import os
import re
import shutil
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from .machine import HOST, TOOLS, free_port, memory_directory, scratch
from .processes import Process
from .resp import Address
from .waiting import wait_for

INSTALLED_REDIS = TOOLS / "redis-server/bin/redis-server"


def default_redis() -> str:
    return os.environ.get("REDIS_SERVER") or shutil.which(str(INSTALLED_REDIS)) or "redis-server"


@contextmanager
def start_redis(program: str, *options: object) -> Iterator[Address]:
    """Runs a server in a new directory. It must stop cleanly."""
    with ExitStack() as stack:
        directory, port = scratch(stack, memory_directory()), free_port()
        command = [os.path.abspath(shutil.which(program) or program), *options, "--bind", HOST, "--port", port]
        # Redis collates `SORT ... ALPHA` by its locale.
        process = Process(command, directory / "log", cwd=directory, env=os.environ | {"LC_ALL": "C"})
        stack.callback(process.stop)
        wait_for(program, lambda: re.search(r"Ready to accept|\+monitor", process.running().log.read_text()))
        yield HOST, port
