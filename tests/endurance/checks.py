"""The assertions of a case, with their bounds. Each returns findings, so that none hides another."""

import math
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from tests.lab import MIB, Connection

from .cases import Fault
from .client import Client, Usage
from .workload import WEAK_LEVELS, Defect, Setting, Workload

# A node's data may exceed its limit by an eighth, because of writes in flight.
DATA_FACTOR = 1.125
RESIDENT_FACTOR, RESIDENT_BASE_BYTES = 1.25, 128 * MIB
# These include the headers of TCP and IP.
IDLE_BYTES_PER_LINK_S = 20_000
BYTES_PER_ROUND_TRIP_AND_NODE = 500
BYTES_PER_COMMAND = 100
# Three replicas get a weak write from its origin and again in the log, and it may be forwarded twice.
COPIES = 8


class Finding(NamedTuple):
    """`subject` has no figures, so that equal findings can be counted."""

    subject: str
    detail: str


class Moment(NamedTuple):
    time: float
    carried_bytes: int
    usage: Usage
    successes: dict[Client, int]


@dataclass
class Timeline:
    """`recovered` is when the returned node is ready, and no node has an old unresolved write."""

    loaded: Moment
    failed: Moment
    failed_over: Moment
    returned: Moment
    recovered: Moment
    ended: Moment


def place(setting: Setting, client: Client) -> str:
    return f"{client.workload} at the {setting.side(client.node).value}"


def is_served_in_outage(setting: Setting, client: Client) -> bool:
    return client.node is not setting.victim or (setting.case.fault is Fault.CUT_OFF and client.level in WEAK_LEVELS)


def errors(setting: Setting, timeline: Timeline) -> Iterator[Finding]:
    """A request may fail only during the failover, or if it needs the victim before that has recovered."""
    phases = [("after the return", timeline.returned), ("during the outage", timeline.failed), ("before the fault", timeline.loaded)]
    for error in setting.journal.errors:
        served_again = timeline.failed_over if is_served_in_outage(setting, error.client) else timeline.recovered
        if error.received < timeline.failed.time or error.sent > served_again.time:
            phase, start = next((it for it in phases if error.sent >= it[1].time), phases[-1])
            times = f"from {error.sent - start.time:.1f} to {error.received - start.time:.1f} s"
            yield Finding(f"{place(setting, error.client)}: {error.code} {phase}", f"{error.client.node.name}, {times}: {error.text}")


def progress(setting: Setting, timeline: Timeline) -> Iterator[Finding]:
    """A client without errors may also be one that hangs."""
    for client, before in timeline.failed_over.successes.items():
        if is_served_in_outage(setting, client) and timeline.returned.successes[client] == before:
            yield Finding(f"{place(setting, client)}: no progress", f"{client.node.name} served nothing during the outage")


def bound(subject: str, detail: str, actual_bytes: float, allowed_bytes: float) -> Iterator[Finding]:
    figures = f"{detail}: {actual_bytes / 1e6:.1f} MB of {allowed_bytes / 1e6:.1f} MB"
    print(f"  {subject}, {figures}")
    if actual_bytes > allowed_bytes:
        yield Finding(subject, figures)


def memory(setting: Setting, peak_data_bytes: dict[str, float]) -> Iterator[Finding]:
    limit = setting.case.memory_limit_bytes
    for node in (*setting.majority, setting.victim):
        side = setting.side(node).value
        yield from bound(f"data at the {side}", node.name, peak_data_bytes[node.name], DATA_FACTOR * limit)
        allowed = RESIDENT_FACTOR * limit + RESIDENT_BASE_BYTES
        yield from bound(f"resident memory at the {side}", node.name, node.process.running().memory_bytes("VmHWM"), allowed)


def traffic(setting: Setting, timeline: Timeline) -> Iterator[Finding]:
    """The traffic after the return may include everything that was written during the outage."""
    nodes = setting.case.nodes
    phases = {
        "before the fault": (timeline.loaded, timeline.loaded, timeline.failed),
        "during the outage": (timeline.failed, timeline.failed, timeline.returned),
        "after the return": (timeline.failed, timeline.returned, timeline.ended),
    }
    for name, (written_since, begin, end) in phases.items():
        span_s, requests, written = end.time - begin.time, end.usage - begin.usage, end.usage - written_since.usage
        allowed = (
            span_s * nodes * (nodes - 1) * IDLE_BYTES_PER_LINK_S
            + requests.round_trips * nodes * BYTES_PER_ROUND_TRIP_AND_NODE
            + COPIES * (written.argument_bytes + written.commands * BYTES_PER_COMMAND)
        )
        detail = f"{requests.commands} commands in {span_s:.0f} s"
        yield from bound(f"traffic {name}", detail, end.carried_bytes - begin.carried_bytes, allowed)


def allowed_false_matches(memory_limit_bytes: int, hashes: int) -> int:
    """How many of the victim's writes a filter of the majority's keys and IDs may supersede by mistake.

    Filters may use a sixteenth of the memory limit. With b bits for each hash, a compressed set of
    hashes matches an unrelated key with a probability below 2 ** (2 - b). `hashes` also bounds the
    number of the victim's writes. The result is four standard deviations above the mean.
    """
    bits = 8 * memory_limit_bytes / 16 / max(1, hashes)
    mean = hashes * min(1, 2 ** (2 - bits))
    return int(mean + 4 * math.sqrt(mean))


def is_recorded_false_match(setting: Setting, reader: Connection, defect: Defect) -> bool:
    is_offline_write = defect.client.node is setting.victim and defect.client.level in WEAK_LEVELS
    return is_offline_write and defect.kind == "lost" and bool(reader.require("CONFLICTS", defect.key).items)


def data(setting: Setting, timeline: Timeline, workloads: Sequence[Workload]) -> Iterable[Finding]:
    """Reads everything from the leaders, and again from the replicas of the returned node."""
    defects: dict[Defect, None] = {}
    for node, level in ((setting.majority[0], "linearizable"), (setting.victim, "eventual")):
        with node.session(level) as reader:
            defects |= dict.fromkeys(defect for workload in workloads for defect in workload.verify(reader))
    with setting.victim.session("eventual") as reader:
        recorded = {defect for defect in defects if is_recorded_false_match(setting, reader, defect)}
    commands = (timeline.recovered.usage - timeline.failed.usage).commands
    if len(recorded) <= allowed_false_matches(setting.case.memory_limit_bytes, commands):
        defects = {defect: None for defect in defects if defect not in recorded}
    for defect in defects:
        kind = "superseded" if defect in recorded else defect.kind
        yield Finding(f"{place(setting, defect.client)}: {kind}", f"{defect.key} {defect.detail}")


def replicas(setting: Setting) -> Iterator[Finding]:
    for node in (*setting.majority, setting.victim):
        if count := node.metric("state_differences_total"):
            yield Finding("replicas differ", f"{node.name} has found {count:.0f} differences")
