"""A private Kubernetes control plane on loopback: etcd, the API server and a few controllers."""

import base64
import http.client
import json
import secrets
import ssl
from contextlib import ExitStack
from pathlib import Path

from tests.lab import Process, expect, stdout_of, wait_for

from .support import API_PORT, BINARY, ETCD_PEER_PORT, ETCD_PORT, TOOLS, WAIT_LIMIT_S, Json, Result, attempt, wait_until

# Without the CronJob controller, the time of day cannot start a backup.
CONTROLLERS = "statefulset,deployment,replicaset,job,disruption,serviceaccount,pvc-protection,garbagecollector"


class ControlPlane:
    """Runs until `stack` is closed."""

    def __init__(self, directory: Path, stack: ExitStack) -> None:
        self.directory, self.stack = directory, stack
        self.processes: list[Process] = []
        self.token = secrets.token_hex()
        stdout_of(attempt(BINARY, "certs", directory, "--host", "127.0.0.1"))
        stdout_of(attempt("openssl", "genrsa", "-out", directory / "accounts.key", 2048))
        self.context = ssl.create_default_context(cafile=directory / "ca.crt")
        (directory / "tokens.csv").write_text(f"{self.token},admin,admin,system:masters\n")
        server = {"server": f"https://127.0.0.1:{API_PORT}", "certificate-authority": f"{directory}/ca.crt"}
        configuration = {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "test", "cluster": server}],
            "users": [{"name": "test", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test",
        }
        self.kubeconfig = directory / "kubeconfig"
        self.kubeconfig.touch(0o600)
        self.kubeconfig.write_text(json.dumps(configuration))

        etcd, peer = f"http://127.0.0.1:{ETCD_PORT}", f"http://127.0.0.1:{ETCD_PEER_PORT}"
        self.spawn(
            "etcd",
            f"--data-dir={directory}/etcd",
            f"--listen-client-urls={etcd}",
            f"--advertise-client-urls={etcd}",
            f"--listen-peer-urls={peer}",
            f"--initial-advertise-peer-urls={peer}",
            f"--initial-cluster=default={peer}",
        )
        self.spawn(
            "kube-apiserver",
            f"--etcd-servers={etcd}",
            "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1",
            "--endpoint-reconciler-type=none",
            f"--secure-port={API_PORT}",
            f"--tls-cert-file={directory}/node.crt",
            f"--tls-private-key-file={directory}/node.key",
            f"--token-auth-file={directory}/tokens.csv",
            "--authorization-mode=RBAC",
            "--service-cluster-ip-range=10.96.0.0/24",
            "--service-account-issuer=test",
            f"--service-account-key-file={directory}/accounts.key",
            f"--service-account-signing-key-file={directory}/accounts.key",
        )
        wait_for("the API server", self.is_ready, WAIT_LIMIT_S)
        self.spawn(
            "kube-controller-manager",
            f"--kubeconfig={self.kubeconfig}",
            f"--controllers={CONTROLLERS}",
            "--secure-port=0",
            "--leader-elect=false",
        )

    def spawn(self, name: str, *arguments: str) -> None:
        self.processes.append(self.stack.enter_context(Process([TOOLS / name, *arguments], self.directory / f"{name}.log", env={})))

    def is_ready(self) -> bool:
        for process in self.processes:
            process.running()
        return self.request("GET", "/readyz")[0] == 200

    def request(self, method: str, path: str, body: Json | None = None) -> tuple[int, bytes]:
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": kind}
        connection = http.client.HTTPSConnection("127.0.0.1", API_PORT, context=self.context, timeout=WAIT_LIMIT_S)
        try:
            connection.request(method, path, json.dumps(body) if body else None, headers)
            response = connection.getresponse()
            return response.status, response.read()
        finally:
            connection.close()

    def run(self, tool: str, *words: object, stdin: str = "") -> Result:
        command = [TOOLS / tool, f"--kubeconfig={self.kubeconfig}", *words]
        return attempt(*command, environment={"HOME": str(self.directory), "KUBECTL_APPLYSET": "true"}, stdin=stdin)


class Namespace:
    """A new namespace that enforces the `restricted` Pod Security level."""

    def __init__(self, plane: ControlPlane, name: str) -> None:
        self.plane, self.name, self.path = plane, name, f"/api/v1/namespaces/{name}"
        labels = {f"pod-security.kubernetes.io/{mode}": "restricted" for mode in ("enforce", "warn")}
        status, body = plane.request("POST", "/api/v1/namespaces", {"metadata": {"name": name, "labels": labels}})
        expect(status == 201, f"cannot create the namespace {name}: {body!r}")
        wait_until("the namespace's service account", lambda: self.get("serviceaccounts/default"))

    def get(self, resource: str) -> Json:
        """An object or list of the core API, or an empty one if it does not exist."""
        status, body = self.plane.request("GET", f"{self.path}/{resource}")
        expect(status in (200, 404), f"cannot get {resource}: {body!r}")
        return dict(json.loads(body)) if status == 200 else {}

    def secret(self, name: str) -> dict[str, bytes]:
        data = self.get(f"secrets/{name}").get("data", {})
        return {key: base64.b64decode(value) for key, value in data.items()}

    def try_kubectl(self, *words: object, stdin: str = "") -> Result:
        return self.plane.run("kubectl", f"--namespace={self.name}", *words, stdin=stdin)

    def kubectl(self, *words: object, stdin: str = "") -> str:
        return stdout_of(self.try_kubectl(*words, stdin=stdin))

    def try_helm(self, *words: object) -> Result:
        return self.plane.run("helm", f"--namespace={self.name}", *words)

    def helm(self, *words: object) -> str:
        return stdout_of(self.try_helm(*words))

    def patch_secret(self, name: str, values: dict[str, str]) -> None:
        self.kubectl("patch", "secret", name, "--patch", json.dumps({"stringData": values}))

    def create_secrets(self, directory: Path) -> None:
        """Creates quartet-auth and quartet-tls, as docs/operations/kubernetes.md does."""
        suffix = f"{self.name}.svc.cluster.local"
        hosts = [f"*.quartet-nodes.{suffix}", f"quartet.{suffix}", "quartet", "localhost"]
        stdout_of(attempt(BINARY, "certs", directory, "--host", *hosts))
        files = {"tls.crt": "node.crt", "tls.key": "node.key", "ca.crt": "ca.crt"}
        sources = [f"--from-file={key}={directory / file}" for key, file in files.items()]
        self.kubectl("create", "secret", "generic", "quartet-tls", *sources)
        keys = ["cluster-secret", "password", "admin-password", "metrics-password"]
        literals = [f"--from-literal={key}={secrets.token_hex()}" for key in keys]
        self.kubectl("create", "secret", "generic", "quartet-auth", *literals)
