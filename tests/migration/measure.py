"""Prints the figures of a migration. No figure decides the result."""

import json
import os
import re
import statistics
import threading
import time
from pathlib import Path

from tests.lab import encode, words

from .rig import DEBUG

RATE = 20_000
FILL = "for n = 1, tonumber(ARGV[1]) do redis.call('SET', 'key:' .. n, string.rep('x', 100), 'EX', 3600 + n % 1000) end"


def peak_mib(process):
    found = re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text())
    return int(found[1]) // 1024 if found else 0


def write(connection, keys, stop):
    connection.send([words("CLIENT", "REPLY", "OFF")])
    commands = [words("SET", f"key:{1 + number * 7919 % keys}", f"{number:100}", "EX", 3600) for number in range(5 * RATE)]
    chunks = [encode(*commands[at : at + RATE // 100]) for at in range(0, len(commands), RATE // 100)]
    began, sent = time.monotonic(), 0
    while not stop.wait(began + sent / 100 - time.monotonic()):
        connection.socket.sendall(chunks[sent % len(chunks)])
        sent += 1


def figures(rig):
    source, target, keys = rig.source(*DEBUG), rig.cluster(), int(os.environ.get("KEYS", "1000000"))

    def timed(name, run):
        began, result = time.monotonic(), run()
        print(f"{name}: {time.monotonic() - began:.2f} s", flush=True)
        return result

    source.require("EVAL", FILL, 0, keys)
    print(re.search("memory: .*", timed(f"check of {keys} keys", lambda: rig.migrate("check", source)))[0])
    follower = timed("copy", lambda: rig.follow(source))
    print(f"memory used: {int(target.info('memory', 'used_memory_dataset')) >> 20} MiB")
    timed("verify", lambda: rig.migrate("verify", source))
    stop, lags = threading.Event(), []
    rig.callback(stop.set)
    threading.Thread(target=write, args=(rig.connect(source.socket.getpeername()), keys, stop)).start()
    time.sleep(1)
    began, before = time.monotonic(), int(source.info("persistence", "rdb_changes_since_last_save"))
    while time.monotonic() < began + 20:
        lags.append(json.loads(target.require("QUARTET", "STATUS").data)["process"]["migration_lag_ms"])
        time.sleep(0.1)
    rate = (int(source.info("persistence", "rdb_changes_since_last_save")) - before) / (time.monotonic() - began)
    print(f"{rate:.0f} writes/s: lag {statistics.median(lags):.0f} ms, at most {max(lags)} ms; follower: {peak_mib(follower)} MiB")
    print(re.search("finished: .*", timed("finish", lambda: rig.migrate("finish", source)))[0])
    stop.set()
    with (rig.directory / "dump.rdb").open("wb") as file:
        began, export, peak = time.monotonic(), rig.spawn(rig.binary, "export", "--rdb", stdout=file), 0
        while export.poll() is None:
            peak = max(peak, peak_mib(export))
            time.sleep(0.02)
    rig.ended(export)
    print(f"export: {time.monotonic() - began:.2f} s, {peak} MiB")
    assert rig.load(rig.directory / "dump.rdb", *DEBUG).require("DEBUG", "DIGEST") == source.require("DEBUG", "DIGEST")
