"""Sessions.

Invariant: a session never loses a dependency, in whatever order replies arrive, except in a reset.
"""

from collections.abc import Callable
from typing import Literal

from .errors import SessionError, token_without_stranded_writes
from .mutex import MUTEX
from .replies import Achieved
from .tokens import covers, is_well_formed, tentative_writes

ResetCause = Literal["restore", "stranded-write"]


class Session:
    """What a program has written and read. Threads and tasks can share one.

    An invalid `token` raises `SessionError`, here or at the first command. With `drop_invalid`,
    the session continues without it.
    """

    def __init__(self, token: str | None = None, *, drop_invalid: bool = False) -> None:
        if token and not is_well_formed(token):
            if not drop_invalid:
                raise SessionError("cannot resume the session: the token is malformed; use Session.token")
            token = None
        self.achieved: Achieved | None = None
        """The metadata of the latest reply; `None` after pipelines and commands without a key."""
        self._unverified = token.split(".") if token else []
        self._droppable = frozenset(self._unverified if drop_invalid else ())
        self._issued: list[str] = []

    @property
    def token(self) -> str | None:
        """The text that continues this session elsewhere; `None` for a new session."""
        with MUTEX:
            return ".".join(self._unverified + self._issued) or None

    def observe(self, token: str, sent: str = "") -> None:
        """Records the token that a node returned for a request with the tokens `sent`."""
        with MUTEX:
            self._record(token, sent)

    def _record(self, token: str, sent: str) -> None:
        replaced = sent.split(".")
        if self._issued == replaced:
            self._issued = [token]
            return
        self._unverified = [old for old in self._unverified if old not in replaced]
        kept = [old for old in self._issued if old not in replaced and not covers(token, old)]
        self._issued = kept if any(covers(old, token) for old in kept) else [*kept, token]

    def recover(self, rejected: str, error: Exception | None = None) -> bool:
        """Drops the initial token, if allowed. Returns whether the rejected request can be repeated."""
        if not isinstance(error, SessionError | None) or self._droppable.isdisjoint(rejected.split(".")):
            return False
        with MUTEX:
            self._unverified = []
        return (self.token or "new") != rejected


class ImplicitSession(Session):
    """A session that the program has not asked for. It gives up what the cluster cannot provide."""

    def __init__(self, on_reset: Callable[[ResetCause], object] = lambda _: None) -> None:
        super().__init__()
        self._on_reset = on_reset
        # Calls that were in flight during a reset still return the writes that it gave up.
        self._given_up: set[bytes] = set()

    def _record(self, token: str, sent: str) -> None:
        if self._given_up and self._given_up & tentative_writes(token):
            if self._given_up & tentative_writes(sent):
                return
            # The call has read such a write, so the session depends on it again.
            self._given_up = set()
        super()._record(token, sent)

    def recover(self, rejected: str, error: Exception | None = None) -> bool:
        replacement, sent = token_without_stranded_writes(error), rejected.split(".")
        is_foreign = isinstance(error, SessionError) and "another cluster" in str(error)
        writes = tentative_writes(rejected) if replacement else set()
        if rejected == "new" or not (is_foreign or writes):
            return False
        with MUTEX:
            kept = [old for old in self._issued if old not in sent and not writes & tentative_writes(old)]
            # A concurrent call may have reset the session already.
            is_new = kept != self._issued
            self._issued = [*kept, replacement] if replacement and is_new else kept
            if is_new:
                self._given_up = writes
        if is_new:
            self._on_reset("restore" if is_foreign else "stranded-write")
        return True
