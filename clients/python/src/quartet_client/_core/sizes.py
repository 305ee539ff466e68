"""The limits on the size of a command, and the commands that may take long because of their size."""

from collections.abc import Sequence
from typing import Any

from .errors import TooLargeError

_MIB = 1024 * 1024
# These store strings or values of fields.
_STORE_VALUES = "append getset hmset hset hsetex hsetnx mset msetex msetnx psetex set setex setnx setrange"
_RETURN_VALUES = """
    dump get getdel getex getrange hget hgetall hgetdel hgetex hmget hrandfield hscan hvals mget substr
"""
# The MiB of an argument, and of the whole command.
_LIMITS = dict.fromkeys(_STORE_VALUES.split(), (64, 96)) | {"restore": (96, 96)}
_OTHER_LIMITS = (8, 32)
_TRANSACTION_MIB = 96

CARRY_VALUES = frozenset([*_LIMITS, *_RETURN_VALUES.split()])
"""The commands whose arguments or reply can have a value above 8 MiB."""


def checked_size(name: str, words: Sequence[Any]) -> int:
    """Returns the bytes of a command. A character counts as one; the node checks the encoded text."""
    sizes = [_size(word) for word in words]
    total, (argument_mib, command_mib) = sum(sizes), _LIMITS.get(name, _OTHER_LIMITS)
    if max(sizes) > argument_mib * _MIB:
        raise TooLargeError(f"value is longer than {argument_mib} MiB: split it into smaller values")
    if total > command_mib * _MIB:
        raise TooLargeError(f"command is longer than {command_mib} MiB: split it into several commands")
    return total


def check_transaction(total_bytes: int) -> None:
    if total_bytes > _TRANSACTION_MIB * _MIB:
        raise TooLargeError(f"transaction is longer than {_TRANSACTION_MIB} MiB: split it into several")


def _size(word: Any) -> int:
    if isinstance(word, (bytes, str, bytearray)):
        return len(word)
    return word.nbytes if isinstance(word, memoryview) else 0
