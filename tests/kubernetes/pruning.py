"""No change of values lets a tool prune the claim with the backups. No pod runs here."""

from pathlib import Path

from tests.lab import expect, expect_rejection, stdout_of

from .chart import S3
from .control_plane import ControlPlane, Namespace
from .released import FIRST_CHART, extract_released_chart
from .support import CHART, Result
from .templating import OWN_SECRETS

GUARD = "quartet-backups-need-backup.volume.retain"
SELECTOR = ["--prune", "--selector=app.kubernetes.io/instance=quartet"]
APPLY_SET = ["--prune", "--applyset=quartet-set"]
# kubectl rejects --server-side with a selector.
PRUNE_MODES = {"selector": SELECTOR, "set": APPLY_SET, "server-set": [*APPLY_SET, "--server-side"]}
ENABLED, DISABLED, RETAIN = "backup.enabled=true", "backup.enabled=false", "backup.volume.retain=true"
WITHOUT_CLAIM = [
    DISABLED,
    S3,
    f"{ENABLED},backup.volume.existingClaim=other",
    f"{ENABLED},backup.volume.existingClaim=quartet-backups",
]


class Pipeline:
    """`helm template | kubectl apply` in a new namespace."""

    def __init__(self, plane: ControlPlane, name: str, options: list[str]) -> None:
        self.namespace, self.options = Namespace(plane, name), options

    def try_apply(self, values: str, *options: str, chart: Path = CHART) -> Result:
        text = self.namespace.helm("template", "quartet", chart, "--set", f"{OWN_SECRETS},{values}", *options)
        return self.namespace.try_kubectl("apply", *self.options, "--filename=-", stdin=text)

    def apply(self, values: str, *options: str, chart: Path = CHART) -> None:
        stdout_of(self.try_apply(values, *options, chart=chart))

    def takes_backups(self) -> bool:
        return bool(self.namespace.kubectl("get", "cronjobs", "--output=name"))


def claim_uid(namespace: Namespace) -> str:
    """Empty if the claim does not exist or is being deleted."""
    metadata = namespace.get("persistentvolumeclaims/quartet-backups").get("metadata", {})
    return "" if "deletionTimestamp" in metadata else str(metadata.get("uid", ""))


def expect_claim(namespace: Namespace, uid: str, change: str) -> None:
    expect(uid and claim_uid(namespace) == uid, f"in {namespace.name}, {change} has deleted the backups")


def expect_guard(pipeline: Pipeline, uid: str, values: str, *options: str) -> None:
    result = pipeline.try_apply(values, *options)
    expect_claim(pipeline.namespace, uid, values)
    expect_rejection(result, GUARD)


def test_kubectl_cannot_prune_the_backups(plane: ControlPlane, _: Path) -> None:
    for mode, options in PRUNE_MODES.items():
        pipeline = Pipeline(plane, mode, options)
        namespace = pipeline.namespace
        for values in WITHOUT_CLAIM:
            pipeline.apply(values)
            expect(not claim_uid(namespace), f"{values} has created a claim")

        pipeline.apply(ENABLED)
        uid = claim_uid(namespace)
        for values in WITHOUT_CLAIM:
            expect_guard(pipeline, uid, values)
            pipeline.apply(f"{values},{RETAIN}")
            expect_claim(namespace, uid, f"{values},{RETAIN}")
            expect(pipeline.takes_backups() == (values != DISABLED), f"{values},{RETAIN} has the wrong CronJob")
        expect_guard(pipeline, uid, DISABLED, "--no-hooks")
        pipeline.apply(ENABLED)
        expect_guard(pipeline, uid, f"{ENABLED},fullnameOverride=renamed")

        # The documented way to give up the backups.
        namespace.kubectl("delete", "pvc/quartet-backups", f"configmap/{GUARD}")
        pipeline.apply(DISABLED)
        expect(not claim_uid(namespace) and not pipeline.takes_backups(), "the backups cannot be removed")


def test_the_backups_of_a_released_manifest_are_not_pruned(plane: ControlPlane, directory: Path) -> None:
    released = extract_released_chart(directory, FIRST_CHART)
    for mode, options in PRUNE_MODES.items():
        pipeline = Pipeline(plane, mode, options)
        pipeline.apply(ENABLED, chart=released)
        uid = claim_uid(pipeline.namespace)
        pipeline.apply(ENABLED)
        expect_claim(pipeline.namespace, uid, "the upgrade")
        expect_guard(pipeline, uid, DISABLED)
        pipeline.apply(ENABLED, chart=released)
        expect_claim(pipeline.namespace, uid, "the rollback")
        pipeline.apply(f"{S3},{RETAIN}")
        expect_claim(pipeline.namespace, uid, "an upgrade that also switches to S3")

        # The documented way back to a released manifest without the claim.
        markers = ["app.kubernetes.io/instance-", "applyset.kubernetes.io/part-of-"]
        pipeline.namespace.kubectl("label", "pvc", "quartet-backups", *markers)
        pipeline.apply(DISABLED, chart=released)
        expect_claim(pipeline.namespace, uid, "a rollback to no backups")


def test_a_template_that_reads_the_cluster_keeps_the_backups(plane: ControlPlane, directory: Path) -> None:
    released, connected = extract_released_chart(directory, FIRST_CHART), ["--dry-run=server", "--take-ownership"]
    for mode, options in PRUNE_MODES.items():
        pipeline = Pipeline(plane, mode, options)
        pipeline.apply(DISABLED, chart=released)
        pipeline.apply(DISABLED, *connected)
        expect(not claim_uid(pipeline.namespace), "there is a claim without backups")
        pipeline.apply(ENABLED, chart=released)
        uid = claim_uid(pipeline.namespace)
        for values in WITHOUT_CLAIM:
            pipeline.apply(values, *connected)
            expect_claim(pipeline.namespace, uid, values)


def test_helm_keeps_the_backups_without_a_guard(plane: ControlPlane, _: Path) -> None:
    namespace = Namespace(plane, "helm")
    namespace.helm("install", "quartet", CHART, "--set", f"{OWN_SECRETS},{ENABLED}")
    uid = claim_uid(namespace)
    for values in WITHOUT_CLAIM:
        namespace.helm("upgrade", "quartet", CHART, "--set", f"{OWN_SECRETS},{values}")
        expect_claim(namespace, uid, values)
        # Otherwise `helm --wait` could wait for a claim that no pod will ever bind.
        manifest = namespace.helm("get", "manifest", "quartet")
        expect("\nkind: PersistentVolumeClaim\n" not in manifest, f"{values} leaves the claim in the release")
    for revision in (1, 2):
        namespace.helm("rollback", "quartet", revision, "--no-hooks")
        expect_claim(namespace, uid, f"a rollback to {revision}")
