"""What all Python tests and benchmarks share. It needs only the standard library.

No other package builds the command line of a node or encodes RESP; `cargo xtask tidy` checks that.
Everything that is started here ends with its `with` block or `ExitStack`.

A failed check, a timeout and a node's exit raise `AssertionError`. What a fault may cause, such as
a closed connection or an error reply, raises `OSError`, which waits and loads can ignore.
"""

# ruff: noqa: F401
# mypy: implicit-reexport

from .cluster import Cluster, start_cluster
from .load import repeating
from .machine import HOST, MIB, ROOT, TOOLS, free_port, is_listening, memory_directory, raise_file_limit, scratch
from .network import FARTHEST_HOST, Host, Network, round_trip_ms
from .nodes import DEADLINE_MS, PORT_OPTIONS, SHARDS, DevCluster, Node, quartet_binary
from .processes import Process, attempt, expect_rejection, frozen, output, stdout_of
from .proxy import Proxy
from .redis_server import INSTALLED_REDIS, default_redis, start_redis
from .releases import PREVIOUS_PROTOCOL, PREVIOUS_RELEASE, extract, released_binary
from .resp import AGGREGATES, ENDINGS, REPLY_TIMEOUT_S, Address, Argv, Command, Connection, Error, ErrorReply, Reply, Simple
from .resp import encode, quote, show, words
from .results import Inconclusive, Results, expect, print_logs, run_suite, unwind_on_sigterm
from .waiting import LIMIT_S, eventually, wait_for
