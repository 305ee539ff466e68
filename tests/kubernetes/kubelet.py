"""Stands in for the scheduler, the kubelet and the DNS of one namespace.

The real controllers create and delete pods. This runs each pod's arguments, environment, volumes
and probes as a process, and reports its status. Each pod gets a new address. Its name resolves only
after it has started, because real DNS records lag too. Resource limits, spread constraints and the
thresholds of probes are ignored, so a slow pod is never killed.
"""

import http.client
import http.server
import os
import re
import signal
import ssl
import threading
import traceback
from dataclasses import dataclass, replace
from pathlib import Path

from tests.lab import expect

from .container import Container, Network, Process
from .control_plane import Namespace
from .support import BINARY, Json


@dataclass
class Pod:
    name: str
    manifest: Json
    container: Container
    arguments: list[str]
    process: Process
    has_started: bool = False
    is_ready: bool = False
    is_stopping: bool = False
    is_lost: bool = False
    restarts: int = 0

    def passes_command_probe(self) -> bool:
        """Runs the command of its readiness probe, if it has one."""
        probe = self.manifest["spec"]["containers"][0].get("readinessProbe")
        return not probe or replace(self.container, entry_point=probe["exec"]["command"]).execute().returncode == 0

    def probe(self, kind: str) -> int | None:
        """The HTTP status of one of the pod's probes, or None without a response."""
        specification = self.manifest["spec"]["containers"][0]
        request = specification[kind]["httpGet"]
        expect(request["scheme"] == "HTTP", "only probes without TLS are supported")
        ports = {port["name"]: port["containerPort"] for port in specification["ports"]}
        connection = http.client.HTTPConnection(self.container.address, ports[request["port"]], timeout=2)
        try:
            connection.request("GET", request["path"])
            return connection.getresponse().status
        except (OSError, http.client.HTTPException):
            return None
        finally:
            connection.close()


class LogServer(http.server.ThreadingHTTPServer):
    """Serves the logs of pods to the API server."""

    def __init__(self, logs: Path, certificates: Path) -> None:
        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                # The path is /containerLogs/NAMESPACE/POD/CONTAINER.
                text = (logs / f"{self.path.split('/')[3]}.log").read_bytes()
                self.send_response_only(200)
                self.send_header("Content-Length", str(len(text)))
                self.end_headers()
                self.wfile.write(text)

        super().__init__(("127.0.0.1", 0), Handler)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificates / "node.crt", certificates / "node.key")
        self.socket = context.wrap_socket(self.socket, server_side=True)


class Kubelet(threading.Thread):
    def __init__(self, namespace: Namespace, directory: Path) -> None:
        super().__init__(daemon=True)
        self.namespace, self.directory = namespace, directory
        directory.mkdir()
        self.network = Network(directory / "network")
        # By UID.
        self.pods: dict[str, Pod] = {}
        # The address and ports of each pod that a Service sends clients to, by the Service's name.
        self.endpoints: dict[str, list[tuple[str, dict[str, int]]]] = {}
        self.failures: list[str] = []
        # Jobs whose names start with one of these may fail.
        self.may_fail = ["quartet-check-"]
        # The binary of each image tag that does not have BINARY.
        self.images: dict[str, Path] = {}
        # A file with the CAs that the image trusts.
        self.system_cas: Path | None = None
        self.logs = LogServer(directory, namespace.plane.directory)
        self.stopping = threading.Event()

    def __enter__(self) -> "Kubelet":
        threading.Thread(target=self.logs.serve_forever, daemon=True).start()
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stopping.set()
        self.join()
        self.logs.shutdown()
        self.logs.server_close()

    def run(self) -> None:
        try:
            while not self.stopping.wait(0.3):
                for manifest in self.namespace.get("pods")["items"]:
                    self.synchronize(manifest)
                self.publish()
        except Exception:  # noqa: BLE001 - the main thread reports it
            self.failures.append(traceback.format_exc())
        finally:
            for pod in self.pods.values():
                pod.process.kill()

    def check(self) -> None:
        expect(not self.failures, "; ".join(self.failures))

    def named(self, name: str) -> Pod:
        return next(pod for pod in list(self.pods.values()) if pod.name == name)

    def lose(self, name: str) -> None:
        """Kills a pod's process, and does not restart it."""
        pod = self.named(name)
        pod.is_lost = True
        pod.process.kill()

    def synchronize(self, manifest: Json) -> None:
        metadata = manifest["metadata"]
        path, pod = f"{self.namespace.path}/pods/{metadata['name']}", self.pods.get(metadata["uid"])
        request = self.namespace.plane.request
        if "deletionTimestamp" in metadata:
            if pod is None or self.terminate(pod):
                self.pods.pop(metadata["uid"], None)
                request("DELETE", path, {"gracePeriodSeconds": 0, "preconditions": {"uid": metadata["uid"]}})
        elif "nodeName" not in manifest["spec"]:
            claims = [self.claim(it) for it in manifest["spec"]["volumes"] if "persistentVolumeClaim" in it]
            if all(claim and "deletionTimestamp" not in claim for claim in claims):
                target = {"kind": "Node", "name": f"machine-of-{metadata['name']}"}
                endpoints = {"kubeletEndpoint": {"Port": self.logs.server_port}}
                status = {"addresses": [{"type": "InternalIP", "address": "127.0.0.1"}], "daemonEndpoints": endpoints}
                request("POST", "/api/v1/nodes", {"metadata": {"name": target["name"]}, "status": status})
                request("POST", f"{path}/binding", {"metadata": {"name": metadata["name"]}, "target": target})
        elif pod is None:
            self.pods[metadata["uid"]] = self.create(manifest)
        else:
            phase = self.supervise(pod)
            conditions = [{"type": "Ready", "status": str(pod.is_ready)}]
            reported = [{key: it[key] for key in ("type", "status")} for it in manifest["status"]["conditions"]]
            if (phase, conditions) != (manifest["status"]["phase"], reported):
                request("PATCH", f"{path}/status", {"status": {"phase": phase, "conditions": conditions}})

    def terminate(self, pod: Pod) -> bool:
        """Returns whether the process has ended."""
        if not pod.is_stopping:
            pod.is_stopping, pod.is_ready = True, False
            pod.process.send(signal.SIGTERM)
        code = pod.process.exit_code()
        if code and pod.has_started and not pod.is_lost:
            self.failures.append(f"{pod.name} exited with {code} after SIGTERM")
        return code is not None

    def supervise(self, pod: Pod) -> str:
        """Probes or restarts the process, and returns the pod's phase."""
        code = pod.process.exit_code()
        if code and not pod.is_lost:
            if not pod.name.startswith(tuple(self.may_fail)):
                self.failures.append(f"{pod.name} exited with {code}")
            pod.is_lost = True
        if pod.manifest["spec"]["restartPolicy"] == "Never":
            return "Running" if code is None else "Failed" if code else "Succeeded"
        if code is not None:
            pod.has_started = pod.is_ready = False
            if not pod.is_lost:
                pod.process = Process(pod.container, pod.arguments, self.directory / f"{pod.name}.log")
                pod.restarts += 1
        elif "startupProbe" not in pod.manifest["spec"]["containers"][0]:
            pod.has_started, pod.is_ready = True, pod.passes_command_probe()
        elif not pod.has_started:
            pod.has_started = pod.probe("startupProbe") == 200
        else:
            if (status := pod.probe("livenessProbe")) not in (200, None):
                self.failures.append(f"the liveness probe of {pod.name} returned {status}")
            if (status := pod.probe("readinessProbe")) is not None:
                pod.is_ready = status == 200
        return "Running"

    def create(self, manifest: Json) -> Pod:
        name, specification = manifest["metadata"]["name"], manifest["spec"]
        [definition] = specification["containers"]
        expect("lifecycle" not in definition, f"{name} has a hook")
        security = specification["securityContext"]
        expect(security["fsGroup"] == security["runAsGroup"], "supplementary groups are not supported")
        container = Container(self.network, self.network.new_address(), security["runAsUser"], security["fsGroup"])
        container.binary = self.images.get(definition["image"].rpartition(":")[2], BINARY)
        container.entry_point = definition.get("command", container.entry_point)
        if self.system_cas:
            container.mounts["/etc/ssl/certs/ca-certificates.crt"] = (self.system_cas, True)
        variables = container.environment

        def expand(text: str) -> str:
            return re.sub(r"\$\((\w+)\)", lambda match: variables[match[1]], text)

        for source in definition.get("envFrom", []):
            variables |= {key: it.decode() for key, it in self.namespace.secret(source["secretRef"]["name"]).items()}
        for variable in definition.get("env", []):
            source = variable.get("valueFrom", {})
            if "fieldRef" in source:
                section, key = source["fieldRef"]["fieldPath"].split(".")
                variables[variable["name"]] = manifest[section][key]
            elif reference := source.get("secretKeyRef"):
                data = self.namespace.secret(reference["name"])
                if reference["key"] in data or not reference.get("optional"):
                    variables[variable["name"]] = data[reference["key"]].decode()
            else:
                variables[variable["name"]] = expand(variable["value"])
        volumes = {volume["name"]: volume for volume in specification["volumes"]}
        for mount in definition["volumeMounts"]:
            directory = self.prepare(volumes[mount["name"]], manifest["metadata"]["uid"], container.group)
            container.mounts[mount["mountPath"]] = (directory, mount.get("readOnly", False))
        arguments = list(map(expand, definition.get("args", [])))
        process = Process(container, arguments, self.directory / f"{name}.log")
        return Pod(name, manifest, container, arguments, process)

    def claim(self, volume: Json) -> Json:
        """The metadata of a volume's claim, or nothing if the claim does not exist."""
        name = volume["persistentVolumeClaim"]["claimName"]
        return dict(self.namespace.get(f"persistentvolumeclaims/{name}").get("metadata", {}))

    def prepare(self, volume: Json, pod_uid: str, group: int) -> Path:
        """The directory of a volume, owned by root and the pod's fsGroup."""
        is_persistent = "persistentVolumeClaim" in volume
        directory = self.directory / (self.claim(volume)["uid"] if is_persistent else f"{pod_uid}-{volume['name']}")
        if directory.exists():
            return directory
        directory.mkdir()
        os.chown(directory, 0, group)
        directory.chmod(0o2775)
        if is_persistent:
            (directory / "lost+found").mkdir(0o770)
        elif source := volume.get("secret"):
            data = self.namespace.secret(source["secretName"])
            for item in source.get("items") or [{"key": key, "path": key} for key in data]:
                if item["key"] in data or not source.get("optional"):
                    (directory / item["path"]).write_bytes(data[item["key"]])
                    (directory / item["path"]).chmod(source["defaultMode"])
        else:
            expect("emptyDir" in volume, f"this kind of volume is not supported: {volume}")
        return directory

    def publish(self) -> None:
        addresses, endpoints = {}, {}
        for service in self.namespace.get("services")["items"]:
            name, specification = service["metadata"]["name"], service["spec"]
            domain = f"{name}.{self.namespace.name}.svc.cluster.local"
            selected = [
                pod
                for pod in self.pods.values()
                if specification["selector"].items() <= pod.manifest["metadata"]["labels"].items()
                and (pod.has_started or pod.restarts)
                and (pod.is_ready or specification.get("publishNotReadyAddresses"))
            ]
            for pod in selected:
                addresses[domain] = pod.container.address
                if specification["clusterIP"] == "None" and pod.manifest["spec"]["subdomain"] == name:
                    addresses[f"{pod.manifest['spec']['hostname']}.{domain}"] = pod.container.address
            endpoints[name] = [(pod.container.address, target_ports(specification, pod)) for pod in selected]
        self.network.publish(addresses)
        self.endpoints = endpoints


def target_ports(service: Json, pod: Pod) -> dict[str, int]:
    """The container's port for each of the Service's. As in Kubernetes, a pod without it serves only the others."""
    ports = {port["name"]: port["containerPort"] for port in pod.manifest["spec"]["containers"][0]["ports"]}
    return {port["name"]: ports[port["targetPort"]] for port in service["ports"] if port["targetPort"] in ports}
