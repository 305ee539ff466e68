#!/usr/bin/env python3
"""Runs client tests against a cluster that requires TLS. run.py describes how tests are written.

Needs QUARTET_BIN, and the packages that .ci/run installs.
"""

import argparse
import os
import sys

from run import Tally, run_module, run_script, with_cluster
from tls_cluster import PASSWORD, TlsCluster


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--scan", action="store_true", help="run sslscan instead of the clients")
    parser.add_argument("word", nargs="?", default="", help="run only the tests whose name contains this")
    options = parser.parse_args()
    if not os.access(os.environ.get("QUARTET_BIN", ""), os.X_OK):
        parser.error("QUARTET_BIN must name the quartet binary")
    os.environ["QUARTET_BIN"] = os.path.abspath(os.environ["QUARTET_BIN"])
    os.chdir(os.path.dirname(os.path.abspath(__file__)))
    tally = Tally(options.word)

    def clients(cluster):
        cluster.add_users()
        run_module(tally, "tls_clients", cluster)
        os.environ.update(TLS_DIRECTORY=cluster.tls, SHOP_PASSWORD=PASSWORD)
        run_script(tally, "ioredis_tls.js", cluster)

    def scan(cluster):
        run_module(tally, "tls_versions", cluster)

    with_cluster(tally, TlsCluster(), scan if options.scan else clients)
    return tally.finish()


if __name__ == "__main__":
    sys.exit(main())
