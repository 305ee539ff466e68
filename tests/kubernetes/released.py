"""Upgrades of installations that released charts and the previous release's binary have made."""

import json
import secrets
import shlex
from pathlib import Path

from tests.lab import PREVIOUS_RELEASE, expect, expect_rejection, extract, released_binary, stdout_of

from .access import scrape
from .chart import define_resources
from .control_plane import ControlPlane
from .lifecycle import VALUES, Release, new_release
from .load import Load, check_keys
from .safeguards import generated_secrets, rotate_and_roll_back
from .support import CHART, TOOLS, attempt, wait_until
from .templating import Templated

# The release of chart 0.1.0, whose installations must still upgrade.
FIRST_CHART = "e636056"


def extract_released_chart(directory: Path, commit: str) -> Path:
    extract(commit, directory, "packaging/helm")
    return directory / "packaging/helm/quartet"


def released_values(values: str) -> str:
    """Leaves out the value that the first chart does not have."""
    return ",".join(value for value in values.split(",") if not value.startswith("ports.sentinel="))


def released_chart(release: Release, commit: str) -> Path:
    """Also makes the image tag `released` available."""
    release.kubelet.images["released"] = released_binary()
    return extract_released_chart(release.kubelet.directory, commit)


def test_a_released_installation_upgrades(plane: ControlPlane, directory: Path) -> None:
    with new_release(plane, directory, "released") as release:
        define_resources(release.namespace)
        helm = release.namespace.helm
        values = f"{VALUES},image.tag=released,backup.enabled=true,serviceMonitor.enabled=true"
        helm("install", "quartet", released_chart(release, FIRST_CHART), "--set", released_values(values))
        release.wait_for_rollout()
        first = generated_secrets(release)
        with Load(release.target()) as load:
            # With this option, the new values have no defaults.
            helm("upgrade", "quartet", CHART, "--reuse-values")
            release.wait_for_rollout()
            load.check("the new chart with the released image")
            expect(scrape(release) == {200}, "a scrape of the released image fails")
            release.back_up("manual")
            expect_rejection(release.try_upgrade("replicaCount=2"), "quartet leave quartet-2")
            helm("rollback", "quartet", "1")
            release.wait_for_rollout()
            load.check("a rollback to the released chart")

            notes = stdout_of(release.try_upgrade("image.tag=next"))
            release.wait_for_rollout()
            release.wait_until_healthy(3)
            load.check("the new image")
            expect(generated_secrets(release) == first, "a secret has changed")
            expect(scrape(release) == {200} and "logs in as `default`" in notes, "the scrapes have changed")

            release.namespace.patch_secret("quartet-auth", {"metrics-password": secrets.token_hex()})
            release.restart()
            release.upgrade("image.tag=next")
            expect((scrape(release), scrape(release, "/kvs/key")) == ({200}, {401}), "the login is not `metrics`")
            load.check("the new login of Prometheus")

        [deletion] = [line for line in notes.splitlines() if "delete secret" in line]
        release.kubectl(*shlex.split(deletion)[1:])
        expect_rejection(release.namespace.try_helm("rollback", "quartet", "1"), "no 1 version")
        rotate_and_roll_back(release, 6)


def test_a_held_upgrade_rolls_back_and_a_finished_one_does_not(plane: ControlPlane, directory: Path) -> None:
    with new_release(plane, directory, "held") as release:
        helm = release.namespace.helm

        def protocol() -> int:
            return int(json.loads(release.quartet("status", "--json"))["protocol"])

        values = f"{VALUES},image.tag=released"
        helm("install", "quartet", released_chart(release, PREVIOUS_RELEASE), "--set", values)
        release.wait_for_rollout()
        with Load(release.target()) as load:
            release.upgrade("image.tag=next,holdUpgrade=true")
            release.wait_until_healthy(3)
            expect("upgrade_held" in release.try_quartet("doctor", "--json").stdout, "doctor does not note the hold")
            load.check("the held upgrade")
            helm("rollback", "quartet", "1")
            release.wait_for_rollout()
            load.check("the rollback")

            # Revision 4 has the new chart's check, and the released image.
            release.upgrade("holdUpgrade=true")
            previous = protocol()
            release.upgrade("image.tag=next,holdUpgrade=false")
            wait_until("the new protocol", lambda: protocol() > previous)
            before = release.node_uids()
            for result in (release.try_upgrade("image.tag=released"), release.namespace.try_helm("rollback", "quartet", "4")):
                expect_rejection(result, "this image cannot open the cluster's data")
            expect(release.node_uids() == before, "a pod was stopped")
            load.check("the finished upgrade")


def test_a_released_manifest_upgrades(plane: ControlPlane, directory: Path) -> None:
    with new_release(plane, directory, "manifest") as release:
        templated = Templated(release, "backup.enabled=true,image.tag=released")
        text = stdout_of(attempt(TOOLS / "helm", "template", "quartet", released_chart(release, FIRST_CHART), "--set", released_values(templated.values)))
        release.kubectl("apply", "--filename=-", stdin=text)
        release.wait_for_rollout()
        keys = release.write_keys()
        templated.apply("image.tag=next")
        release.wait_for_rollout()
        release.wait_until_healthy(3)
        release.back_up("manual")

        before = release.node_uids()
        release.kubelet.may_fail.append("quartet-restore")
        expect_rejection(templated.try_apply("image.tag=next,restore.enabled=true"), "updateStrategy")
        expect(release.node_uids() == before, "a pod was stopped")
        check_keys(release.target(), keys)
