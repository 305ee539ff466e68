"""Exceptions for Quartet's error codes. Other errors keep their redis-py classes."""

import re

from redis import exceptions

NETWORK_ERRORS = (exceptions.ConnectionError, exceptions.TimeoutError)


class QuartetError(exceptions.ResponseError):
    """The base class of this package's errors."""


class UnknownOutcomeError(QuartetError):
    """The write may have been applied, or may be applied later."""


class NoQuorumError(QuartetError):
    """No quorum was reachable by the deadline."""


class BehindError(QuartetError):
    """No reachable replica satisfied the session or the staleness bound."""


class LevelError(QuartetError):
    """The level is unknown, or the command does not support it."""


class SessionError(QuartetError):
    """The session token is malformed, modified or from another cluster."""


class TooOldError(QuartetError):
    """The history lacks changes after the position of a watch."""


class TooLargeError(QuartetError, exceptions.DataError):
    """A value, command or transaction exceeds its limit. Nothing was sent."""


class ReplyTimeoutError(exceptions.TimeoutError):
    """The time limit for a reply has passed, although the node may be working."""


class LockTimeoutError(QuartetError, exceptions.LockError):
    """The lock did not become free in time."""


class LockLostError(QuartetError, exceptions.LockNotOwnedError):
    """The lock was lost before its block ended."""


# redis-py has removed the code ERR from these messages.
_BY_PREFIX = {
    "UNKNOWN ": UnknownOutcomeError,
    "expired: ": UnknownOutcomeError,
    "NOQUORUM ": NoQuorumError,
    "BEHIND ": BehindError,
    "LEVEL ": LevelError,
    "TOOOLD ": TooOldError,
    "this is no session token": SessionError,
    "this session token": SessionError,
}
_STRANDED = re.compile(r"that only an unreachable node has; .* session token ([\w-]+)$")
_UNAVAILABLE = (NoQuorumError, BehindError, exceptions.TryAgainError)


def typed(error: exceptions.ResponseError) -> exceptions.ResponseError:
    """Converts an error reply to the class of its code."""
    if isinstance(error, exceptions.ClusterDownError):
        return NoQuorumError(str(error), status_code=error.status_code)
    for prefix, kind in _BY_PREFIX.items():
        if str(error).startswith(prefix):
            return kind(str(error), status_code=error.status_code)
    return error


def is_temporary(error: Exception) -> bool:
    """Whether a later attempt, or one at another node, may succeed."""
    if isinstance(error, exceptions.AuthenticationError):
        return False
    return isinstance(error, (*NETWORK_ERRORS, *_UNAVAILABLE, UnknownOutcomeError))


def token_without_stranded_writes(error: object) -> str | None:
    """If a session failed for writes that only an unreachable node has: its token without them."""
    found = _STRANDED.search(str(error)) if isinstance(error, exceptions.ResponseError) else None
    return found[1] if found else None


def rejects_request_id(reply: object) -> bool:
    """Whether the node applied nothing because this write cannot have a request ID, or this one."""
    prefixes = (
        "ID requires",
        "a write with a request ID",
        "a causal or eventual write with a request ID",
        "this script uses a key of another shard",
    )
    # A script's error comes with metadata.
    reply = reply[0] if isinstance(reply, list) else reply
    return isinstance(reply, exceptions.ResponseError) and str(reply).startswith(prefixes)


def unknown_outcome(cause: Exception) -> UnknownOutcomeError:
    return UnknownOutcomeError(f"the write may have been applied; read before you repeat it: {cause}")
