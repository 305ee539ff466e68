"""Where the CPU time of a write goes, by `perf`.

Link-time optimisation merges functions, so a sample counts for the innermost source file on its stack that belongs to a part.
"""

import re
import shutil
import subprocess
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor
from statistics import median

from . import stores
from .measuring import bench, table

# The first that matches counts. These are searched in the thread's name and the kernel's functions.
KERNEL_PARTS = {
    "kernel: sockets": r"tcp_sendmsg|tcp_recvmsg|sys_sendto|sys_recvfrom",
    "kernel: disk threads": r"quartet-log|quartet-bulk",
    "kernel: waiting, waking, the rest": r"",
}
# These in the paths of source files.
OWN_PARTS = {
    "consensus: the Raft library and its adapter": r"/raft-|consensus/src/",
    "applying, on three nodes": r"storage/src/state|(shard|datatypes)/src/",
    "encoding and decoding": r"/postcard-|/crc32c-|proto/src/(peer|log/entry|encoding)",
    "WAL records": r"storage/src/log",
    "the Redis frontend": r"server/src/(front(end)?s/)?resp|proto/src/(resp|commands)",
    "coordinator, groups, outbox": r"(node|coordinator|group|worker|weak|sequencer|maps)/src/",
    "event loop and peer links": r"server/src/",
}
ALLOCATOR, UNKNOWN = "the allocator", "not attributed"
LOAD = "--keys 100000 --no-fill --load put --for 2000ms"


def profile(options):
    if not all(map(shutil.which, ("perf", "addr2line", "readelf"))):
        raise SystemExit("`profile` needs perf and binutils: apt-get install linux-perf binutils")
    builds, runs = {"Quartet": options.quartet, **options.before}, defaultdict(list)
    for binary in builds.values():
        if ".debug_line" not in stores.says("readelf", "-SW", binary):
            raise SystemExit(f"{binary} has no line numbers; build it with CARGO_PROFILE_RELEASE_DEBUG=line-tables-only")
    for _ in range(options.runs):
        for who, binary in builds.items():
            runs[who].append(parts_us(options, binary))
    parts = [*KERNEL_PARTS, *OWN_PARTS, ALLOCATOR, UNKNOWN, "all"]
    table(["CPU µs of a SET", *builds], [[part, *(median(run[part] for run in runs[who]) for who in builds)] for part in parts])


def parts_us(options, binary):
    with stores.quartet(binary) as store, ThreadPoolExecutor() as beside:
        bench(options, store, "--keys 100000 --for 10ms")
        found, data = beside.submit(bench, options, store, LOAD), f"{store.data_dir}/perf.data"
        nodes = ",".join(str(process.pid) for process in store.processes)
        subprocess.run([*f"perf record -q -e cpu-clock -F 1999 --call-graph dwarf,512 -p {nodes} -o".split(), data, "sleep", "2"], check=True)
        cpu_us = found.result()["cpu_us"]
        text = stores.says("perf", "script", "-i", data, "-F", "comm,ip,sym,dso", "--no-inline")
    samples = [sample.strip().split("\n") for sample in text.split("\n\n") if sample.strip()]
    files = source_files(binary, {frame.split()[0] for sample in samples for frame in sample[1:] if binary in frame})
    counts = Counter(part_of(sample, binary, files) for sample in samples)
    return Counter({part: cpu_us * count / len(samples) for part, count in counts.items()} | {"all": cpu_us})


def source_files(binary, offsets):
    """For each offset in the binary the files of its code, the innermost first."""
    offset, address = re.search(r"LOAD +(\w+) +(\w+) .* R E", stores.says("readelf", "-lW", binary)).groups()
    asked = "\n".join(hex(int(one, 16) - int(offset, 16) + int(address, 16)) for one in offsets)
    said = subprocess.run(["addr2line", "-a", "-i", "-e", binary], input=asked, capture_output=True, text=True, check=True).stdout
    return dict(zip(offsets, (lines.splitlines() for lines in re.split(r"^0x\w+\n", said, flags=re.M)[1:]), strict=True))


def part_of(sample, binary, files):
    innermost = "".join(sample[1:2])
    if "[kernel" in innermost:
        return next(part for part, pattern in KERNEL_PARTS.items() if re.search(pattern, " ".join(sample)))
    if re.search(r" _?mi_", innermost):
        return ALLOCATOR
    paths = (path for frame in sample[1:] if binary in frame for path in files[frame.split()[0]])
    return next((part for path in paths for part, pattern in OWN_PARTS.items() if re.search(pattern, path)), UNKNOWN)
