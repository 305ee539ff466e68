"""A load in the background, while a test causes faults."""

import threading
import time
from collections.abc import Callable, Generator, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress

from .waiting import Errors


def _steps(client: Callable[[], object], ignoring: Errors) -> Generator[None, None, None]:
    while True:
        with suppress(*ignoring):
            if isinstance(result := client(), Generator):
                yield from result
        yield


@contextmanager
def repeating(clients: Sequence[Callable[[], object]], interval_s: float, ignoring: Errors = ()) -> Iterator[None]:
    """Calls each client repeatedly in its own thread, with at most one step in each interval.

    A call is one step. A client that keeps a connection is a generator instead, and yields after
    each step. An error that is not ignored ends its client, and is raised at the end of the block.
    """
    stopping = threading.Event()

    def repeat(client: Callable[[], object]) -> None:
        with closing(_steps(client, ignoring)) as steps:
            while True:
                due = time.monotonic() + interval_s
                next(steps)
                if stopping.wait(due - time.monotonic()):
                    return

    with ThreadPoolExecutor(len(clients)) as pool:
        threads = pool.map(repeat, clients)
        try:
            yield
        finally:
            stopping.set()
        list(threads)
