"""Ordinary commands that must not lose data, lose a quorum, or bring back a rotated secret."""

import secrets
from pathlib import Path

from tests.lab import expect, expect_rejection, stdout_of

from .control_plane import ControlPlane
from .lifecycle import VALUES, Release, new_release, scale_down
from .load import check_keys
from .support import CHART, Json, wait_until
from .templating import OWN_SECRETS, Templated

# Helm 4's default, and the only mode of Helm 3.
APPLY_MODES = {"server": "--server-side=true", "client": "--server-side=false"}


def expect_same_pods(release: Release, before: set[str]) -> None:
    release.wait_for_rollout()
    expect(release.node_uids() == before, "a pod was stopped")


def test_a_restore_survives_pruning(plane: ControlPlane, directory: Path) -> None:
    with new_release(plane, directory, "pruning") as release:
        templated = Templated(release, "backup.enabled=true")
        templated.sync("restore.enabled=false")
        release.wait_for_rollout()
        keys = release.write_keys()
        release.back_up("manual")
        for change in (templated.sync, templated.apply):
            release.kubectl("delete", "statefulset", "quartet", "--cascade=foreground")
            release.delete_volumes()
            expect(not change("restore.enabled=true"), "the restore was rejected")
            release.wait_for_job("quartet-restore")
            expect(not release.node_uids(), "a node runs during the restore")
            expect(not change("restore.enabled=false"), "the start was rejected")
            release.wait_for_rollout()
            check_keys(release.target(), keys)
            claim = release.namespace.get("persistentvolumeclaims/data-quartet-0")
            expect("deletionTimestamp" not in claim["metadata"], "the restored volume is being deleted")

        before = release.node_uids()
        release.kubelet.may_fail.append("quartet-restore")
        expect("would stop a running cluster" in templated.sync("restore.enabled=true"), "Argo CD would stop the nodes")
        expect_rejection(templated.try_apply("restore.enabled=true"), "updateStrategy")
        expect_same_pods(release, before)
        templated.apply("restore.enabled=false")
        expect_same_pods(release, before)
        check_keys(release.target(), keys)


def expect_no_bootstrap(release: Release, count: int) -> None:
    def all_wait() -> bool:
        release.kubelet.check()
        expect(not release.kubelet.endpoints.get("quartet"), "an empty cluster is ready")
        logs = [release.kubelet.directory / f"quartet-{number}.log" for number in range(count)]
        return all(log.exists() and "Waiting to join" in log.read_text() for log in logs)

    wait_until("the nodes to wait for the restored one", all_wait)


def test_a_failed_restore_starts_no_empty_cluster(plane: ControlPlane, directory: Path) -> None:
    """The job fails because there is no backup."""
    for mode, option in APPLY_MODES.items():
        with new_release(plane, directory, f"argo-{mode}") as release:
            release.kubelet.may_fail.append("quartet-restore")
            templated = Templated(release, "backup.enabled=true")
            templated.sync("restore.enabled=true", option)
            release.wait_for("job/quartet-restore", "the failure", lambda job: job["status"].get("failed"))
            templated.sync("restore.enabled=false", option)
            templated.sync("image.tag=next", option)
            expect_no_bootstrap(release, 3)

        with new_release(plane, directory, f"helm-{mode}") as release:
            release.kubelet.may_fail.append("quartet-restore")
            values = f"{VALUES},replicaCount=1,backup.enabled=true,restore.enabled=true"
            release.namespace.helm("install", "quartet", CHART, "--set", values, option)
            release.wait_for("job/quartet-restore", "the failure", lambda job: job["status"].get("failed"))
            expect_rejection(release.try_upgrade("restore.enabled=false"), "the restore has not succeeded")
            release.kubectl("delete", "job", "quartet-restore")
            stdout_of(release.try_upgrade("restore.enabled=false"))
            expect_no_bootstrap(release, 1)


def test_a_rollback_cannot_return_to_a_restore(plane: ControlPlane, directory: Path) -> None:
    with new_release(plane, directory, "rollback") as release:
        release.install("replicaCount=1,backup.enabled=true")
        release.wait_for_rollout()
        keys = release.write_keys()
        release.back_up("manual")
        release.namespace.helm("uninstall", "quartet")
        release.delete_volumes()
        values = f"{VALUES},replicaCount=1,backup.volume.existingClaim=quartet-backups,restore.enabled=true"
        release.namespace.helm("install", "quartet", CHART, "--set", values, "--wait")
        release.wait_for_job("quartet-restore")
        release.upgrade("restore.enabled=false")
        before = release.node_uids()
        rejected = release.namespace.try_helm("rollback", "quartet")
        for text in ("would stop a running cluster", "lists as deployed"):
            expect_rejection(rejected, text)
        release.namespace.helm("rollback", "quartet", "2")
        release.upgrade("restore.enabled=false")
        expect_same_pods(release, before)
        check_keys(release.target(), keys)


def test_scaling_down_without_leave_is_rejected(plane: ControlPlane, directory: Path) -> None:
    with new_release(plane, directory, "scale") as release:
        templated, helm = Templated(release, "replicaCount=3"), release.namespace.try_helm
        release.install(OWN_SECRETS)
        release.wait_for_rollout()
        keys = release.write_keys()
        release.upgrade("replicaCount=5")
        release.wait_until_healthy(5)

        before, without_count = release.node_uids(), ["quartet", CHART, "--set", f"{VALUES},{OWN_SECRETS}"]
        for result in (helm("upgrade", *without_count), helm("rollback", "quartet", "1")):
            for step in ("set replicaCount=5", "quartet leave quartet-4", "quartet leave quartet-3"):
                expect_rejection(result, step)
        expect("quartet leave quartet-4" in templated.sync("replicaCount=4"), "Argo CD would remove a member")
        expect_same_pods(release, before)

        stdout_of(helm("uninstall", "quartet"))
        expect_rejection(helm("install", *without_count), "data-quartet-3 belongs to a larger cluster")
        wait_until("the pods to stop", lambda: not release.node_uids())
        release.install(f"{OWN_SECRETS},replicaCount=5")
        release.wait_for_rollout()
        scale_down(release, 4)

        # A member that is down has not left.
        release.kubelet.lose("quartet-3")
        expect_rejection(release.try_upgrade("replicaCount=3"), "quartet leave quartet-3")
        release.quartet("leave", "quartet-3", "--force")
        release.upgrade("replicaCount=3")
        release.wait_until_healthy(3)
        check_keys(release.target(), keys)


def test_the_check_allows_the_repair_of_a_stopped_cluster(plane: ControlPlane, directory: Path) -> None:
    with new_release(plane, directory, "repair") as release:
        release.install("replicaCount=3")
        release.wait_for_rollout()
        release.upgrade("serviceAccount.annotations.a=b")
        # The pods keep their names in the DNS, as they do in a crash loop.
        for number in range(3):
            release.kubelet.named(f"quartet-{number}").restarts += 1
            release.kubelet.lose(f"quartet-{number}")
        release.namespace.helm("rollback", "quartet", "1")
        expect_rejection(release.try_upgrade("replicaCount=2"), "cannot check whether quartet-2 has left")


def generated_secrets(release: Release) -> Json:
    return {name: release.namespace.secret(f"quartet-{name}") for name in ("auth", "ca", "tls")}


def rotate_and_roll_back(release: Release, revision: int) -> None:
    """Running nodes keep the old secrets, because this does not restart them."""
    first = generated_secrets(release)
    release.namespace.patch_secret("quartet-auth", {key: secrets.token_hex() for key in ("cluster-secret", "password")})
    release.kubectl("delete", "secret", "quartet-tls")
    release.upgrade("serviceAccount.annotations.a=b")
    rotated = generated_secrets(release)
    expect(first["auth"] != rotated["auth"] and first["tls"] != rotated["tls"], "the upgrade undid the rotation")
    result = release.namespace.try_helm("rollback", "quartet", revision)
    expect(generated_secrets(release) == rotated, "the rollback brought back a secret")
    stdout_of(result)


def test_a_rollback_keeps_rotated_secrets(plane: ControlPlane, directory: Path) -> None:
    for mode, option in APPLY_MODES.items():
        with new_release(plane, directory, mode) as release:
            release.namespace.helm("install", "quartet", CHART, "--set", f"{VALUES},replicaCount=1", option)
            release.wait_for_rollout()
            rotate_and_roll_back(release, 1)
