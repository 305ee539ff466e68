"""The expected failures: wrong behaviour that is known and not fixed yet. Delete an entry with its fix."""

import re
from collections.abc import Callable
from dataclasses import dataclass

from cases import Case, Fault


def never(_: Case) -> bool:
    return False


@dataclass(frozen=True)
class ExpectedFailure:
    """`subject` is a regular expression for the whole subject of a finding.

    In the cases of `always`, the test fails if there is no such finding. In those of `sometimes`, it
    depends on what was in flight when the node failed.
    """

    behaviour: str
    subject: str
    always: Callable[[Case], bool] = never
    sometimes: Callable[[Case], bool] = never

    def is_possible(self, case: Case) -> bool:
        return self.always(case) or self.sometimes(case)

    def matches(self, subject: str) -> bool:
        return re.fullmatch(self.subject, subject) is not None


def is_cut_off(case: Case) -> bool:
    return case.fault is Fault.CUT_OFF


EXPECTED_FAILURES: list[ExpectedFailure] = [
    ExpectedFailure(
        "deleted keys fill the memory of the other nodes while one node is down",
        r"\S+ at the (majority|victim): OOM (during the outage|after the return)",
        always=lambda case: case.deletions > 0,
    ),
    ExpectedFailure(
        "evictions raise the gc floor, which supersedes the unrelated weak writes of an isolated node",
        r"(sales|weak-sessions) at the victim: superseded",
        always=lambda case: case.cache_entries > 0,
    ),
    ExpectedFailure(
        "a key expires in the log although an isolated node keeps renewing it",
        r"(renewals|weak-sessions) at the victim: lost",
        always=lambda case: case.renewals > 0,
        sometimes=is_cut_off,
    ),
    ExpectedFailure(
        "an isolated node accepts only 1,024 writes of one key",
        r"hot-counter at the victim: TRYAGAIN during the outage",
        always=lambda case: case.hot_increments > 0,
    ),
    ExpectedFailure(
        "a late attempt of a weak write is applied again after 64 later request IDs",
        r"(late-attempts|weak-request-ids) at the victim: duplicated",
        always=lambda case: case.late_attempts > 0,
        sometimes=lambda _: True,
    ),
    ExpectedFailure(
        "the shards of an isolated node stop at different times, so causal sessions get ahead of some",
        r"carts at the victim: (BEHIND|UNKNOWN) (during the outage|after the return)",
        sometimes=is_cut_off,
    ),
    ExpectedFailure(
        "a causal session at a node without a replica depends on a write that only the failed node has",
        r"carts at the majority: (BEHIND|UNKNOWN) during the outage",
        sometimes=lambda case: case.nodes > 3,
    ),
]
