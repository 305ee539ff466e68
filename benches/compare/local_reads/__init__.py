"""What read leases gain for reads and cost writes, next to `--local-reads off`. Needs root."""

import os
from argparse import Namespace

from .faults import failures, restart, slow_disk, unsteady
from .rates import reads, unused
from .zones import regions, zones

PARTS = {part.__name__.replace("_", "-"): part for part in (reads, unused, zones, failures, restart, slow_disk, unsteady, regions)}


def local_reads(options: Namespace) -> None:
    if os.geteuid() != 0:
        raise SystemExit("`local-reads` needs root, for network namespaces")
    for name in options.parts:
        PARTS[name](options)
