"""Levels and sessions, as both clients offer them."""

import copy
import logging
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Self

from redis._parsers.encoders import Encoder

from ._core.context import Context
from ._core.session import ImplicitSession, ResetCause, Session
from ._core.terms import Terms
from ._core.transport import Transport

# Shards remember request IDs for ten minutes. A later resend would be applied again.
_MAX_RETRY_S = 300


def _log_reset(cause: ResetCause) -> None:
    logging.getLogger("quartet_client").warning(
        "the client's session was reset (%s); its reads may miss its earlier writes", cause
    )


class View:
    def __init__(
        self,
        transport: Transport,
        encoder: Encoder,
        retry_for: float,
        on_reset: Callable[[ResetCause], object] | None,
    ) -> None:
        self._transport = transport
        self._encoder = encoder
        self._retry_for = retry_for
        self._terms = Terms()
        self._default_session = ImplicitSession(on_reset or _log_reset)
        # One variable for each client, because a token is valid in only one cluster.
        self._session: ContextVar[Session] = ContextVar("quartet_session")

    def at(
        self,
        level: str,
        *,
        max_staleness: float | None = None,
        deadline: float | None = None,
        acks: int | None = None,
    ) -> Self:
        """Returns a view at a level or ladder, with the same connections and sessions.

        Times are in seconds. `deadline` limits each attempt, and replaces `retry_for`.
        """
        view = copy.copy(self)
        view._terms = Terms(level, max_staleness, deadline, acks)
        return view

    @contextmanager
    def session(self, token: str | Session | None = None) -> Iterator[Session]:
        """Runs a block, and the tasks that it creates, in a new or resumed session."""
        session = token if isinstance(token, Session) else Session(token)
        previous = self._session.set(session)
        try:
            yield session
        finally:
            self._session.reset(previous)

    @property
    def current_session(self) -> Session:
        """The session of the enclosing `session()` block, or else the client's own."""
        return self._session.get(self._default_session)

    def get_encoder(self) -> Encoder:
        return self._encoder

    def _encode(self, key: str | bytes) -> bytes:
        return bytes(self._encoder.encode(key))

    def _context(self) -> Context:
        retry_for = min(self._terms.deadline or self._retry_for, _MAX_RETRY_S)
        return Context(self._transport, self.current_session, self._terms, retry_for)
