"""Consistency levels, sessions, watches and locks of Quartet for redis-py."""

from ._async_client import AsyncQuartet
from ._client import Quartet
from ._core.errors import (
    BehindError,
    LevelError,
    LockLostError,
    LockTimeoutError,
    NoQuorumError,
    QuartetError,
    SessionError,
    TooLargeError,
    TooOldError,
    UnknownOutcomeError,
)
from ._core.events import Change, Status
from ._core.lock import Lock
from ._core.replies import Achieved
from ._core.session import Session
from ._locks import AsyncLockHandle, LockHandle
from ._middleware import ASGISessions, WSGISessions
from ._pipeline import AsyncPipeline, Pipeline

__all__ = [
    "ASGISessions",
    "Achieved",
    "AsyncLockHandle",
    "AsyncPipeline",
    "AsyncQuartet",
    "BehindError",
    "Change",
    "LevelError",
    "Lock",
    "LockHandle",
    "LockLostError",
    "LockTimeoutError",
    "NoQuorumError",
    "Pipeline",
    "Quartet",
    "QuartetError",
    "Session",
    "SessionError",
    "Status",
    "TooLargeError",
    "TooOldError",
    "UnknownOutcomeError",
    "WSGISessions",
]
