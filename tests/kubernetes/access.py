"""The logins and certificates with which Prometheus and the chart's jobs reach the nodes."""

import dataclasses
import json
import shutil
from pathlib import Path

from tests.lab import expect, expect_rejection, stdout_of

from .chart import define_resources
from .control_plane import ControlPlane
from .lifecycle import VALUES, Release, new_release
from .load import Target, http_status
from .support import BINARY, CHART, NODE_PORTS, Json, attempt


def monitored_endpoint(release: Release) -> Json:
    return dict(json.loads(release.kubectl("get", "servicemonitor/quartet", "--output=json"))["spec"]["endpoints"][0])


def scrape(release: Release, path: str = "/metrics", target: Target | None = None) -> set[int]:
    """The statuses that the nodes return to the ServiceMonitor's login."""
    endpoint = monitored_endpoint(release)
    sources = [endpoint["basicAuth"][part] for part in ("username", "password")]
    user, password = (release.namespace.secret(it["name"])[it["key"]].decode() for it in sources)
    target = dataclasses.replace(target or release.target(), host=endpoint["tlsConfig"]["serverName"])
    return {http_status(target, (host, NODE_PORTS["http"]), path, user, password) for host, _ in target.addresses()}


def test_scrapes_do_not_depend_on_the_users(plane: ControlPlane, directory: Path) -> None:
    with new_release(plane, directory, "scrapes") as release:
        define_resources(release.namespace)
        acl = "user default off\nuser shop on >sesame ~* +@all"
        release.kubectl("create", "secret", "generic", "users", f"--from-literal=users.acl={acl}")
        release.install("serviceMonitor.enabled=true,auth.usersSecret=users,serviceAccount.create=true")
        release.wait_for_rollout()
        target = release.target()
        host, port = target.addresses()[0]
        password = release.namespace.secret("quartet-auth")["metrics-password"].decode()
        with target.connect((host, port)) as connection:
            connection.require("AUTH", "shop", "sesame")
            for login in (["default", target.password], ["metrics", password]):
                expect(connection.call("AUTH", *login).is_error, f"{login[0]} can log in")

        expect(scrape(release) == {200}, "a scrape fails without the default user")
        for path in ("/kvs/key", "/admin/status"):
            expect(scrape(release, path) == {401}, f"Prometheus can read {path}")
        for user, attempted in [("metrics", "wrong"), ("metrics", ""), ("shop", password)]:
            status = http_status(target, (host, NODE_PORTS["http"]), "/metrics", user, attempted)
            expect(status in (401, 429), f"a wrong login as {user} returned {status}")


def test_backups_work_with_a_public_certificate(plane: ControlPlane, directory: Path) -> None:
    """The certificate names neither the pods nor the Service, and its CA is the Secret's or the system's."""
    tls = directory / "tls"
    stdout_of(attempt(BINARY, "certs", tls, "--host", "db.example"))
    files = {"tls.crt": "node.crt", "tls.key": "node.key"}
    for name, keys in {"private": files | {"ca.crt": "ca.crt"}, "public": files}.items():
        with new_release(plane, directory, name) as release:
            if name == "private":
                define_resources(release.namespace)
            else:
                release.kubelet.system_cas = Path(shutil.copy(tls / "ca.crt", directory))
                release.kubelet.system_cas.chmod(0o644)
            sources = [f"--from-file={key}={tls / file}" for key, file in keys.items()]
            release.kubectl("create", "secret", "generic", "public", *sources)
            values = f"{VALUES},tls.existingSecret=public,tls.serverName=db.example"
            release.namespace.helm("install", "quartet", CHART, "--set", f"{values},backup.enabled=true,serviceMonitor.enabled=true")
            release.wait_for_rollout()
            release.back_up("manual")
            release.quartet("put", "key", "value")
            release.quartet("conflicts", "--all")
            expect(not release.findings(), f"doctor reports {release.findings()}")
            expect_rejection(release.try_quartet("status", "--sni=other.example"), "one of its names with --sni")
            expect_rejection(release.try_quartet("status", "--sni=db.example:7001"), "invalid --sni")
            expect_rejection(release.try_upgrade("replicaCount=2"), "quartet leave quartet-2")

            expect(("ca" in monitored_endpoint(release)["tlsConfig"]) == ("ca.crt" in keys), "Prometheus has the wrong CA")
            target = dataclasses.replace(release.target(), ca=(tls / "ca.crt").read_text())
            expect(scrape(release, target=target) == {200}, "a scrape fails")
