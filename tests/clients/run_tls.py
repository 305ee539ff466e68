"""Runs client tests against a cluster that requires TLS. run.py describes how tests are written.

Needs QUARTET_BIN, and the packages that .ci/run installs.
"""

import argparse
import os

from tests.lab import run_suite

from .run import run_module, run_script
from .tls_cluster import PASSWORD, TlsCluster


def main(results):
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--scan", action="store_true", help="run sslscan instead of the clients")
    parser.add_argument("word", nargs="?", default="", help="run only the tests whose name contains this")
    options = parser.parse_args()
    with results.case("the cluster starts and stops cleanly"), TlsCluster() as cluster:
        os.chdir(os.path.dirname(__file__))
        if options.scan:
            run_module(results, options.word, "tls_versions", cluster)
        else:
            cluster.add_users()
            run_module(results, options.word, "tls_clients", cluster)
            os.environ.update(TLS_DIRECTORY=cluster.tls, SHOP_PASSWORD=PASSWORD)
            run_script(results, options.word, "ioredis_tls.js", cluster)


if __name__ == "__main__":
    run_suite(main)
