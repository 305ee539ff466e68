#!/usr/bin/env python3
"""Tests the Helm chart, its rendered manifest and the compose file with QUARTET_BIN.

It needs root, bubblewrap, and the programs that `.ci/run --soak` installs in
target/gate/kubernetes/bin (or KUBERNETES_TOOLS). It uses ports between 28001 and 28903 on loopback.
QUARTET_RELEASED_BIN names the previous release's binary, which is otherwise built.
"""

import argparse
import sys
import tempfile
import traceback
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import access
import chart
import compose
import lifecycle
import pruning
import released
import safeguards
from control_plane import ControlPlane
from support import BINARY

Test = Callable[[Path], None]


def with_control_plane(test: Callable[[ControlPlane, Path], None]) -> tuple[str, Test]:
    def run(directory: Path) -> None:
        with ExitStack() as stack:
            test(ControlPlane(directory / "control-plane", stack), directory)

    return test.__name__, run


def without_files(test: Callable[[], None]) -> tuple[str, Test]:
    return test.__name__, lambda _: test()


TESTS: list[tuple[str, Test]] = [
    without_files(chart.test_lint),
    without_files(chart.test_bad_values_are_rejected),
    without_files(chart.test_the_memory_limit_follows_that_of_the_pod),
    without_files(chart.test_the_sentinel_port_yields_to_earlier_values),
    without_files(chart.test_alerts_link_to_their_runbooks),
    without_files(chart.test_neither_helm_nor_argo_cd_deletes_a_volume_or_a_generated_secret),
    without_files(chart.test_the_manifest_is_current),
    ("test_compose", compose.test_compose),
    with_control_plane(chart.test_the_api_server_accepts_all_variants),
    with_control_plane(chart.test_platform_values_reach_every_object),
    with_control_plane(chart.test_helm_template_cannot_replace_a_generated_secret),
    with_control_plane(chart.test_upgrades_keep_the_secrets),
    with_control_plane(pruning.test_kubectl_cannot_prune_the_backups),
    with_control_plane(pruning.test_the_backups_of_a_released_manifest_are_not_pruned),
    with_control_plane(pruning.test_a_template_that_reads_the_cluster_keeps_the_backups),
    with_control_plane(pruning.test_helm_keeps_the_backups_without_a_guard),
    with_control_plane(safeguards.test_a_restore_survives_pruning),
    with_control_plane(safeguards.test_a_failed_restore_starts_no_empty_cluster),
    with_control_plane(safeguards.test_a_rollback_cannot_return_to_a_restore),
    with_control_plane(safeguards.test_scaling_down_without_leave_is_rejected),
    with_control_plane(safeguards.test_the_check_allows_the_repair_of_a_stopped_cluster),
    with_control_plane(safeguards.test_a_rollback_keeps_rotated_secrets),
    with_control_plane(access.test_scrapes_do_not_depend_on_the_users),
    with_control_plane(access.test_backups_work_with_a_public_certificate),
    with_control_plane(released.test_a_released_installation_upgrades),
    with_control_plane(released.test_a_held_upgrade_rolls_back_and_a_finished_one_does_not),
    with_control_plane(released.test_a_released_manifest_upgrades),
    with_control_plane(lifecycle.test_a_running_cluster_adopts_a_region),
    with_control_plane(lifecycle.test_volumes_can_be_enlarged),
    with_control_plane(lifecycle.test_no_procedure_loses_a_write),
    with_control_plane(lifecycle.test_an_s3_backup_restores_elsewhere),
]


def passes(name: str, test: Test) -> bool:
    with tempfile.TemporaryDirectory(prefix="quartet-kubernetes-") as directory:
        try:
            test(Path(directory))
        except Exception:  # noqa: BLE001 - the other tests still run
            for log in sorted([*Path(directory).glob("*.log"), *Path(directory).glob("*/*.log")]):
                count = 5 if log.parent.name == "control-plane" else 30
                print(f"The log of {log.stem}:", *log.read_text().splitlines()[-count:], sep="\n")
            print(f"{traceback.format_exc()}not ok {name}", flush=True)
            return False
    print(f"ok {name}", flush=True)
    return True


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("only", nargs="?", default="", help="run only tests whose names contain this")
    parser.add_argument("--update", action="store_true", help="regenerate packaging/kubernetes and the chart's alerts")
    options = parser.parse_args()
    if options.update:
        chart.ALERTS_COPY.write_text(chart.ALERTS.read_text())
        chart.MANIFEST.write_text(chart.manifest())
        return 0
    if not BINARY.is_file():
        parser.error("QUARTET_BIN must name the quartet binary")

    results = [passes(name, test) for name, test in TESTS if options.only in name]
    print(f"{results.count(True)} passed, {results.count(False)} failed, 0 skipped")
    return int(not results or not all(results))


if __name__ == "__main__":
    sys.exit(main())
