"""The procedures of docs/operations/kubernetes.md, under a write load, with pods as processes."""

import json
import secrets
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path

from tests.lab import Process, expect, is_listening, stdout_of

from .control_plane import ControlPlane, Namespace
from .kubelet import Kubelet
from .load import Load, Target, check_keys, check_login_is_required
from .support import CHART, NODE_PORTS, S3_PORT, Json, Result, wait_until

# One worker and few shards, so that five nodes fit on a small machine.
VALUES = ",".join(["cores=1", "shards=8", *(f"ports.{name}={port}" for name, port in NODE_PORTS.items())])
S3_VALUES = "backup.s3.url=s3://backups/shop,backup.s3.existingSecret=s3"
S3_SERVER = """
const S3rver = require('s3rver');
const [directory, port] = process.argv.slice(1);
new S3rver({ address: '127.0.0.1', port, directory, silent: true, configureBuckets: [{ name: 'backups' }] }).run();
"""


class Release:
    """The release `quartet` in a namespace."""

    def __init__(self, kubelet: Kubelet) -> None:
        self.kubelet, self.namespace = kubelet, kubelet.namespace
        self.kubectl = self.namespace.kubectl

    def install(self, values: str) -> None:
        self.namespace.helm("install", "quartet", CHART, "--set", VALUES, "--set", values)

    def try_upgrade(self, values: str) -> Result:
        return self.namespace.try_helm("upgrade", "quartet", CHART, "--reset-then-reuse-values", "--set", values)

    def upgrade(self, values: str) -> None:
        stdout_of(self.try_upgrade(values))
        self.wait_for_rollout()

    def wait_for(self, resource: str, what: str, is_true: Callable[[Json], object]) -> None:
        def poll() -> object:
            self.kubelet.check()
            return is_true(json.loads(self.kubectl("get", resource, "--output=json")))

        wait_until(what, poll)

    def wait_for_rollout(self) -> None:
        def is_complete(stateful_set: Json) -> bool:
            status, count = stateful_set["status"], stateful_set["spec"]["replicas"]
            counts = [status.get(name) for name in ("replicas", "readyReplicas", "updatedReplicas")]
            is_current = status.get("observedGeneration") == stateful_set["metadata"]["generation"]
            return is_current and counts == [count] * 3 and len(self.kubelet.endpoints["quartet"]) == count

        self.wait_for("statefulset/quartet", "the rollout", is_complete)

    def wait_for_job(self, name: str) -> None:
        self.wait_for(f"job/{name}", f"the job {name}", lambda job: job["status"].get("succeeded"))

    def restart(self) -> None:
        before = self.node_uids()
        self.kubectl("rollout", "restart", "statefulset/quartet")
        self.wait_for_rollout()
        expect(not before & self.node_uids(), "a pod was not restarted")

    def node_uids(self) -> set[str]:
        return {uid for uid, pod in self.kubelet.pods.copy().items() if pod.arguments[:1] == ["start"]}

    def try_quartet(self, *arguments: str) -> Result:
        """`kubectl exec quartet-0 -- quartet …`, with time for a busy machine."""
        return self.kubelet.named("quartet-0").container.execute(*arguments, "--deadline=120s")

    def quartet(self, *arguments: str) -> str:
        return stdout_of(self.try_quartet(*arguments))

    def findings(self) -> list[Json]:
        result = self.try_quartet("doctor", "--json")
        expect(result.returncode in (0, 3), f"doctor failed: {result.stderr}")
        # The free space of the test's machine is not under test.
        return [it for it in json.loads(result.stdout)["findings"] if it["kind"] != "disk_low"]

    def wait_until_healthy(self, members: int) -> None:
        wait_until("doctor to find nothing", lambda: not self.findings())
        found = json.loads(self.quartet("status", "--json"))["nodes"]
        expect(len(found) == members, f"there are not {members} members: {found}")
        self.kubelet.check()

    def back_up(self, job: str) -> None:
        self.kubectl("create", "job", job, "--from=cronjob/quartet-backup")
        self.wait_for_job(job)

    def write_keys(self) -> list[str]:
        keys, target = [f"written:{number}" for number in range(100)], self.target()
        with target.connect(target.addresses()[0]) as connection:
            connection.require("AUTH", target.password)
            for key in keys:
                connection.require("SET", key, key)
        return keys

    def delete_volumes(self) -> None:
        self.kubectl("delete", "pvc", "--selector=app.kubernetes.io/instance=quartet,app.kubernetes.io/component=node")

    def restore(self, values: str) -> None:
        self.install(f"{values},restore.enabled=true")
        self.wait_for_job("quartet-restore")
        self.upgrade("restore.enabled=false")
        self.wait_until_healthy(3)

    def target(self) -> Target:
        """The standalone port of the client Service."""
        return Target(
            lambda: [(address, ports["standalone"]) for address, ports in self.kubelet.endpoints.get("quartet", [])],
            self.namespace.secret("quartet-auth")["password"].decode(),
            self.namespace.secret("quartet-tls").get("ca.crt", b"").decode(),
            f"quartet.{self.namespace.name}.svc.cluster.local",
        )


@contextmanager
def new_release(plane: ControlPlane, directory: Path, namespace: str) -> Iterator[Release]:
    with Kubelet(Namespace(plane, namespace), directory / namespace) as kubelet:
        yield Release(kubelet)
        kubelet.check()


def scale_up(release: Release, count: int) -> None:
    before = release.node_uids()
    release.upgrade(f"replicaCount={count}")
    expect(before < release.node_uids(), "scaling up restarted a pod")
    release.wait_until_healthy(count)


def scale_down(release: Release, count: int) -> None:
    """Removes the last pod, which leaves `count` pods."""
    pod = release.kubelet.named(f"quartet-{count}")
    release.quartet("leave", pod.name)
    wait_until("the node that has left to be restarted", lambda: pod.restarts and pod.has_started)
    expect(pod.probe("readinessProbe") != 200, "a node that has left is ready")
    release.upgrade(f"replicaCount={count}")
    expect(pod.restarts == 1, f"the node that has left was restarted {pod.restarts} times")
    release.kubectl("delete", "pvc", f"data-{pod.name}")
    release.wait_until_healthy(count)


def lose_volume(release: Release, name: str, count: int) -> None:
    release.kubelet.lose(name)
    release.wait_for("pdb/quartet", "the budget to be used", lambda it: it["status"]["currentHealthy"] < count)
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "quartet-2"}}
    status, body = release.namespace.plane.request("POST", f"{release.namespace.path}/pods/quartet-2/eviction", eviction)
    expect(status == 429, f"the eviction of a second pod returned {status}: {body!r}")

    release.kubectl("delete", "pvc", f"data-{name}", "--wait=false")
    release.kubectl("delete", "pod", name)
    release.wait_for_rollout()

    def replaced() -> list[int]:
        return [it["nodes"][0] for it in release.findings() if it["kind"] == "node_replaced"]

    wait_until("doctor to name the old member", replaced)
    release.quartet("remove", str(replaced()[0]), "--force")
    release.wait_until_healthy(count)


def rotate_cluster_secret(release: Release) -> None:
    old = release.namespace.secret("quartet-auth")["cluster-secret"].decode()
    both = {"stringData": {"old-cluster-secret": old, "cluster-secret": secrets.token_hex()}}
    for patch in (both, {"data": {"old-cluster-secret": None}}):
        release.kubectl("patch", "secret", "quartet-auth", "--patch", json.dumps(patch))
        release.restart()
    release.wait_until_healthy(3)


def test_no_procedure_loses_a_write(plane: ControlPlane, directory: Path) -> None:
    with new_release(plane, directory, "lifecycle") as release:
        release.install("backup.enabled=true")
        with Load(release.target()) as load:
            release.wait_for_rollout()
            release.wait_until_healthy(3)
            check_login_is_required(load.target)
            load.check("bootstrap")
            release.restart()
            load.check("a rolling restart")
            lose_volume(release, "quartet-0", 3)
            load.check("a lost volume of an initial member")
            scale_up(release, 5)
            load.check("scaling up to five")
            lose_volume(release, "quartet-3", 5)
            load.check("a lost volume of a later member")
            for count in (4, 3):
                scale_down(release, count)
                load.check(f"scaling down to {count}")
            release.kubectl("delete", "pods", "--all")
            release.wait_for_rollout()
            release.wait_until_healthy(3)
            load.check("new addresses for all pods at once")
            rotate_cluster_secret(release)
            load.check("a new cluster secret")
            release.upgrade("image.tag=next")
            load.check("an upgrade")
            backed_up = load.acknowledged.copy()
            release.back_up("manual")
        check_keys(load.target, load.acknowledged)

        release.namespace.helm("uninstall", "quartet")
        release.delete_volumes()
        release.restore("backup.enabled=true")
        check_keys(load.target, backed_up)


def test_a_running_cluster_adopts_a_region(plane: ControlPlane, directory: Path) -> None:
    def regions() -> list[str | None]:
        return [node.get("region") for node in json.loads(release.quartet("status", "--json"))["nodes"]]

    with new_release(plane, directory, "region") as release:
        release.install("replicaCount=3")
        release.wait_for_rollout()
        keys = release.write_keys()
        release.upgrade("region=eu-west")
        release.wait_for_rollout()
        wait_until("every node to have the region", lambda: regions() == ["eu-west"] * 3)
        check_keys(release.target(), keys)


def test_volumes_can_be_enlarged(plane: ControlPlane, directory: Path) -> None:
    with new_release(plane, directory, "enlarge") as release:
        storage = {"metadata": {"name": "growing"}, "provisioner": "example.com/none", "allowVolumeExpansion": True}
        plane.request("POST", "/apis/storage.k8s.io/v1/storageclasses", storage)
        release.install("replicaCount=1,persistence.storageClass=growing")
        release.wait_for_rollout()
        keys, before = release.write_keys(), release.node_uids()
        # In place of a storage driver.
        bound = {"status": {"phase": "Bound"}}
        plane.request("PATCH", f"{release.namespace.path}/persistentvolumeclaims/data-quartet-0/status", bound)

        release.kubectl("patch", "pvc", "data-quartet-0", "--patch", '{"spec":{"resources":{"requests":{"storage":"20Gi"}}}}')
        release.kubectl("delete", "statefulset", "quartet", "--cascade=orphan")
        release.upgrade("persistence.size=20Gi")
        expect(release.node_uids() == before, "a pod was restarted")
        expect('"storage": "20Gi"' in release.kubectl("get", "statefulset/quartet", "--output=json"), "the size is old")
        check_keys(release.target(), keys)


@contextmanager
def s3_server(directory: Path) -> Iterator[None]:
    directory.mkdir()
    with Process(["node", "--eval", S3_SERVER, directory, S3_PORT], directory.with_suffix(".log")) as process:
        wait_until("the S3 server", lambda: process.running() and is_listening(S3_PORT))
        yield


def create_s3_secret(release: Release) -> None:
    variables = ["AWS_ACCESS_KEY_ID=S3RVER", "AWS_SECRET_ACCESS_KEY=S3RVER", f"AWS_ENDPOINT_URL=http://127.0.0.1:{S3_PORT}"]
    release.kubectl("create", "secret", "generic", "s3", *(f"--from-literal={it}" for it in variables))


def test_an_s3_backup_restores_elsewhere(plane: ControlPlane, directory: Path) -> None:
    """Also covers a cluster without TLS that starts with one node, and Secrets that the user made."""
    values = f"backup.enabled=true,{S3_VALUES}"
    with s3_server(directory / "s3"):
        with new_release(plane, directory, "source") as source:
            create_s3_secret(source)
            source.install(f"{values},replicaCount=1,tls.enabled=false")
            with Load(source.target()) as load:
                source.wait_for_rollout()
                load.check("the bootstrap of one node")
                source.upgrade("replicaCount=3")
                source.wait_until_healthy(3)
                load.check("scaling up to three")
                backed_up = load.acknowledged.copy()
                source.back_up("manual")
        with new_release(plane, directory, "copy") as copy:
            create_s3_secret(copy)
            copy.namespace.create_secrets(directory / "tls")
            copy.restore(f"{values},auth.existingSecret=quartet-auth,tls.existingSecret=quartet-tls")
            check_keys(copy.target(), backed_up)


def test_the_archiver_allows_a_restore_to_before_a_flush(plane: ControlPlane, directory: Path) -> None:
    values = f"backup.follow.enabled=true,{S3_VALUES}"
    with s3_server(directory / "s3"):
        with new_release(plane, directory, "source") as source:

            def archiver_output() -> str:
                source.kubelet.check()
                return "".join(log.read_text() for log in source.kubelet.directory.glob("quartet-archiver-*.log"))

            create_s3_secret(source)
            source.install(values)
            source.wait_for_rollout()
            wait_until("the archiver's base", lambda: "the base is complete" in archiver_output())
            keys, target = source.write_keys(), source.target()
            with target.connect(target.addresses()[0]) as connection:
                connection.require("AUTH", target.password)
                # Separates the chosen time from the commit timestamps on both sides.
                time.sleep(1)
                before_flush = datetime.now(UTC).isoformat()
                time.sleep(1)
                connection.require("FLUSHALL")
            # The old pod of a rollout stops only after the new one has a base.
            source.upgrade("backup.follow.keepFor=8d")
            wait_until("the old archiver to stop", lambda: "stopped" in archiver_output())
            expect(archiver_output().count("the base is complete") == 2, archiver_output())
            source.upgrade("backup.follow.enabled=false")
            wait_until("the archiver to stop", lambda: len(source.kubelet.pods) == 3)
        with new_release(plane, directory, "copy") as copy:
            create_s3_secret(copy)
            copy.restore(f"{values},restore.time={before_flush}")
            check_keys(copy.target(), keys)
