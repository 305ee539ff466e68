"""Shows that the comparison rejects wrong replies where it must tolerate unspecified ones. Needs no server."""

import time

from tests.lab import Reply, Results, run_suite

from .checker import Checker, Statistics
from .command import Context, command
from .command_list import without_generator
from .reference import reference

Plain = Reply | str | int | list["Plain"]
NOW_MS = int(time.time() * 1000)
FAR_MS = 4_102_444_800_000
SYNTAX = Reply("-", b"ERR syntax error")
OVERLOADED = Reply("-", b"TRYAGAIN overloaded: this command was queued for half of its deadline")
NOT_INTEGER = Reply("-", b"ERR value is not an integer or out of range")


def reply(value: Plain) -> Reply:
    if isinstance(value, list):
        return Reply("*", b"", tuple(map(reply, value)))
    return value if isinstance(value, Reply) else Reply("$" if isinstance(value, str) else ":", str(value).encode())


def accepts(line: str, redis: list[Plain], quartet: Plain) -> bool:
    """`redis` has the replies to the commands of the reference."""
    checker, context, sent = Checker(Statistics(), trace=False), Context("plain", 0, 1, 2), command(*line.split())
    expected = reference(sent, reply(quartet), checker.started_ms).expected([reply(each) for each in redis])
    checker.check(sent, context, expected.reply, reply(quartet))
    return not checker.failures


def accepts_exec(change: str, redis: Reply, quartet: Reply) -> bool:
    """`change` is a command that changed a watched key before EXEC."""
    checker = Checker(Statistics(), trace=False)
    checker.check(command("EXEC"), Context("multi", 0, 1, 2, since_watch=(command(*change.split()),)), redis, quartet)
    return not checker.failures


# A command, the replies of Redis, a valid reply of Quartet's, and wrong ones.
CASES: list[tuple[str, list[Plain], Plain, list[Plain]]] = [
    ("GET k", ["1"], "1", [1, "01", Reply("+", b"1"), Reply("$-1")]),
    ("INCR k", [1], OVERLOADED, [Reply("-", b"TRYAGAIN this script accessed an undeclared key in another shard")]),
    ("LPOP k 1", [Reply("*-1")], Reply("*-1"), [Reply("$-1"), []]),
    ("LRANGE k 0 -1", [["a", "b"]], ["a", "b"], [["b", "a"]]),
    ("SMEMBERS k", [["a", "b"]], ["b", "a"], [["a", "a"], ["a"], Reply("~", b"", reply(["a", "b"]).items)]),
    ("HGETALL k", [["f", "1", "g", "2"]], ["g", "2", "f", "1"], [["f", "2", "g", "1"]]),
    ("PTTL k", [10_000_000], 9_999_900, [9_000_000, 10_000, -1]),
    ("PEXPIRETIME k", [FAR_MS], FAR_MS, [FAR_MS + 1]),
    ("ZSCORE k m", ["0.1"], "0.1", ["0.10000000000000001", "0.10000000000000002", "0.10", Reply(",", b"0.1")]),
    ("ZSCORE k m", ["99999999999999990000000"], "1e+23", ["1e+22", "9.9999999999999992e+22"]),
    ("SRANDMEMBER k 2", [["a", "b"], ["a", "b", "c"]], ["c", "a"], [["c", "c"], ["a", "d"], ["a"]]),
    ("HRANDFIELD k 1 WITHVALUES", [["f", "1"], ["f", "1", "g", "2"]], ["g", "2"], [["g", "1"]]),
    ("SPOP k 2", [1, ["a", "b"], 1, 2], ["c", "a"], [["c"], "c"]),
    ("SSCAN k 0", [["0", ["a", "b"]], ["0", ["a", "b"]]], ["7", ["b"]], [["0", ["b"]], ["7", ["c"]], ["7", ["b", "b"]]]),
    ("XADD k * f v", [f"{NOW_MS}-0"], f"{NOW_MS}-0", ["5-0"]),
    ("XINFO STREAM k FULL", [["idmp-maxsize", 1, "groups", [["name", "g"]]]], ["groups", [["name", "g"]]], [["groups", []]]),
    ("XACK k g 1-0", [1], 1, [SYNTAX]),
    ("XPENDING k g IDLE x - + 1 c extra", [SYNTAX], NOT_INTEGER, [[]]),
    ("XPENDING k g IDLE 0 - +", [SYNTAX], SYNTAX, [NOT_INTEGER]),
]


def main(results: Results) -> None:
    results.check(without_generator({"GET": True, "NEW": True, "INFO": False}) == ["NEW"], "a data command without a generator")
    for line, redis, valid, wrong in CASES:
        results.check(accepts(line, redis, valid), f"{line} accepts {reply(valid)}")
        for each in wrong:
            results.check(not accepts(line, redis, each), f"{line} rejects {reply(each)}")
    overflow, ran, aborted = "BITFIELD k OVERFLOW FAIL INCRBY u4 13 100", reply([]), Reply("*-1")
    results.check(accepts_exec(overflow, ran, aborted), "EXEC may abort after a failed BITFIELD")
    results.check(not accepts_exec(overflow, aborted, ran), "EXEC must abort if Redis does")
    results.check(not accepts_exec("BITFIELD k INCRBY u4 13 100", ran, aborted), "EXEC must agree after another BITFIELD")


if __name__ == "__main__":
    run_suite(main)
