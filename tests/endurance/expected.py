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


EXPECTED_FAILURES: list[ExpectedFailure] = [
    ExpectedFailure(
        "a causal session at a node without a replica depends on a write that only the failed node has",
        r"carts at the majority: (BEHIND|UNKNOWN) during the outage",
        sometimes=lambda case: case.nodes > 3 and not case.regions,
    ),
    ExpectedFailure(
        "an isolated node that lacks shards has no stable reads, so causal sessions get ahead of some",
        r"carts at the victim: (BEHIND|UNKNOWN) (during the outage|after the return)",
        sometimes=lambda case: case.nodes > 3 and not case.regions and case.fault is Fault.CUT_OFF,
    ),
]
