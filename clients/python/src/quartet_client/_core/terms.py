"""The level and the options of a request."""

from dataclasses import dataclass
from math import ceil


@dataclass(frozen=True)
class Terms:
    """Times are in seconds."""

    level: str = "linearizable"
    max_staleness: float | None = None
    deadline: float | None = None
    acks: int | None = None

    @property
    def may_be_weak(self) -> bool:
        return any(level in self.level.lower() for level in ("causal", "eventual"))

    def words(self) -> list[str | int]:
        """The arguments for WITH and CONSISTENCY."""
        words: list[str | int] = [self.level]
        if self.max_staleness is not None:
            words += ["MAXSTALE", round(self.max_staleness * 1000)]
        if self.deadline is not None:
            words += ["DEADLINE", ceil(self.deadline * 1000)]
        if self.acks is not None:
            words += ["ACKS", self.acks]
        return words
