"""Checks of the chart's objects, for which no pod runs."""

import json
import re
from pathlib import Path

from tests.lab import ROOT, expect, expect_rejection, stdout_of

from .control_plane import ControlPlane, Namespace
from .support import CHART, TOOLS, Json, attempt, wait_until

MANIFEST = ROOT / "packaging/kubernetes/quartet.yaml"
ALERTS, ALERTS_COPY = ROOT / "packaging/monitoring/alerts.yml", CHART / "files/alerts.yml"
MANIFEST_VALUES = "auth.existingSecret=quartet-auth,tls.existingSecret=quartet-tls,backup.enabled=true"
MANIFEST_HEADER = """\
# Generated from packaging/helm/quartet by `python3 -m tests.kubernetes.run --update`.
# It needs the Secrets quartet-auth and quartet-tls: see docs/operations/kubernetes.md.
"""
S3 = "backup.enabled=true,backup.s3.url=s3://bucket/prefix,backup.s3.existingSecret=s3"
BUCKET = "backup.enabled=true,backup.follow.enabled=true,backup.s3.url=s3://bucket"
# What each source of credentials adds to a pod.
CREDENTIALS = {
    "credentialsSecret=s3": "name: AWS_SHARED_CREDENTIALS_FILE",
    "roleArn=arn:aws:iam::1:role/a": "name: AWS_WEB_IDENTITY_TOKEN_FILE",
    "serviceAccountName=with-role": "serviceAccountName: with-role",
}
DIGEST = f"sha256:{'0' * 64}"
PLATFORM = (
    f"commonLabels.team=shop,image.digest={DIGEST},serviceAccount.create=true,serviceAccount.annotations.a=b,"
    "networkPolicy.enabled=true,networkPolicy.clients[0].podSelector.matchLabels.app=shop,openShift=true,"
    "probes.liveness.failureThreshold=9,prometheusRule.enabled=true,auth.usersSecret=users,"
    "backup.enabled=true,serviceMonitor.enabled=true"
)
VARIANTS = [
    PLATFORM,
    "tls.existingSecret=a,tls.serverName=db.example,tls.systemCAs=true,serviceAccount.name=a,networkPolicy.enabled=true",
    "replicaCount=3",
    MANIFEST_VALUES,
    S3,
    f"{S3},backup.volume.retain=true",
    *(f"{BUCKET},restore.enabled=true,restore.cluster=a,backup.s3.region=b,backup.s3.{source}" for source in CREDENTIALS),
    f"{S3},restore.enabled=true,restore.name=older",
    f"{S3},backup.follow.enabled=true,networkPolicy.enabled=true",
    f"{S3},backup.follow.enabled=true,restore.enabled=true,restore.time=2027-01-01T14:03:00Z",
    "restore.enabled=true,backup.volume.existingClaim=backups,persistence.storageClass=fast",
    "replicaCount=1,tls.enabled=false,backup.enabled=true,serviceMonitor.enabled=true,listen=::",
    "tls.certManager.issuerRef.name=ca,serviceMonitor.enabled=true,serviceMonitor.existingSecret=login",
    f"fullnameOverride={'long' * 20},backup.enabled=true,service.type=LoadBalancer,zoneFieldPath=",
    "imagePullSecrets[0].name=a,nodeSelector.disk=ssd,tolerations[0].operator=Exists,podLabels.a=b,"
    "podAnnotations.a=b,priorityClassName=high,extraArgs[0]=--tls=optional,extraEnv[0].name=A,"
    "extraVolumes[0].name=a,extraVolumeMounts[0].name=a,extraVolumeMounts[0].mountPath=/a,backup.enabled=true",
]
BAD_VALUES = {
    "ports.http=7001": "same number",
    "ports.sentinel=7001": "same number",
    "ports.standalone=26379": "same number",
    "prometheusRule.runbookBaseUrl=http://localhost/page#section": "runbookBaseUrl",
    "backup.schedule=daily": "schedule",
    "replicas=5": "'replicas' not allowed",
    "image.digest=latest": "digest",
    "probes.liveness.period=1": "period",
    "tls.serverName=db.example:7001": "serverName",
    "replicaCount=0": "replicaCount",
    "memoryLimitPercent=100": "memoryLimitPercent",
    "resources.limits=null": "limits",
    "stopDelaySeconds=50": "terminationGracePeriodSeconds",
    "backup.enabled=true,backup.s3.url=s3://bucket": "backup.s3.existingSecret",
    f"{BUCKET},backup.s3.credentialsSecret=a,backup.s3.roleArn=arn:b": "only one source",
    "backup.follow.enabled=true": "needs a bucket",
    f"{S3},backup.follow.keepFor=week": "keepFor",
    "backup.volume.retain=always": "retain",
    "backup.s3.url=https://bucket": "url",
    "tls.existingSecret=a,tls.certManager.issuerRef.name=b": "only one source",
}


def render(values: str, *options: str) -> str:
    return stdout_of(attempt(TOOLS / "helm", "template", "quartet", CHART, "--set", values, *options))


def parse(namespace: Namespace, text: str) -> list[Json]:
    """The objects of a manifest."""
    rest, objects = namespace.kubectl("create", "--dry-run=client", "--output=json", "--filename=-", stdin=text), []
    while rest := rest.lstrip():
        value, end = json.JSONDecoder().raw_decode(rest)
        objects.append(value)
        rest = rest[end:]
    return objects


def manifest() -> str:
    return MANIFEST_HEADER + re.sub(r"\n+(?=---\n)", "\n", render(MANIFEST_VALUES, "--no-hooks"))


def test_lint() -> None:
    for values in VARIANTS:
        stdout_of(attempt(TOOLS / "helm", "lint", "--strict", CHART, "--set", values))


def test_bad_values_are_rejected() -> None:
    for values, reason in BAD_VALUES.items():
        expect_rejection(attempt(TOOLS / "helm", "template", "quartet", CHART, "--set", values), reason)


def test_the_memory_limit_follows_that_of_the_pod() -> None:
    for quantity, limit in {"2Gi": "1024Mi", "1.5Gi": "768Mi", "1G": "476Mi", "4Ti": "2097152Mi"}.items():
        text = render(f"{MANIFEST_VALUES},resources.limits.memory={quantity}")
        expect(f"--memory-limit={limit}\n" in text, f"a pod with {quantity} does not get {limit}")


def test_the_sentinel_port_can_be_closed() -> None:
    cases = {"replicaCount=3": True, "ports.standalone=26379,ports.sentinel=null": False, "ports.sentinel=null": False}
    for values, is_open in cases.items():
        text = render(f"{MANIFEST_VALUES},networkPolicy.enabled=true,{values}")
        for part in ("QUARTET_SENTINEL_PORT", "name: sentinel", "port: sentinel"):
            expect((part in text) == is_open, f"{part!r} is wrong with {values}")


def test_the_archiver_pauses_for_a_restore() -> None:
    for values, replicas in {"restore.enabled=false": 1, "restore.enabled=true": 0}.items():
        text = render(f"{MANIFEST_VALUES},{S3},backup.follow.enabled=true,{values}", "--show-only=templates/archiver.yaml")
        expect(f"replicas: {replicas}\n" in text and "--keep-for=7d\n" in text, f"the archiver is wrong with {values}")


def test_only_the_pods_that_use_the_bucket_get_its_credentials() -> None:
    for source, part in CREDENTIALS.items():
        text = render(f"{MANIFEST_VALUES},{BUCKET},restore.enabled=true,restore.cluster=a,backup.s3.{source}")
        templates = [re.findall(r"templates/(\w+)", it)[0] for it in text.split("\n---\n") if part in it]
        expect(sorted(templates) == ["archiver", "backup", "restore"] and "--cluster=a\n" in text, f"{templates} have {part!r}")


def test_alerts_link_to_their_runbooks() -> None:
    values, base = f"{MANIFEST_VALUES},prometheusRule.enabled=true", "http://localhost/a.html?b&$1"
    names = re.findall(r"- alert: (\w+)", ALERTS.read_text())
    text = render(f"{values},prometheusRule.runbookBaseUrl={base}")
    urls = re.findall(r"runbook_url: (.*)", text)
    expect(urls == [f"{base}#{name.lower()}" for name in names], f"the runbooks are {urls}")
    defaults = render(values).count("$externalLabels.runbook_base_url")
    expect(defaults == len(names), f"{defaults} alerts use the external label by default")


def test_neither_helm_nor_argo_cd_deletes_a_volume_or_a_generated_secret() -> None:
    objects = render("restore.enabled=true,backup.enabled=true").split("\n---\n")
    kept = [it for it in objects if re.search(r"^kind: (PersistentVolumeClaim|Secret)$", it, re.MULTILINE)]
    kept = [it for it in kept if "QUARTET_BOOTSTRAP_EXPECT" not in it]
    expect(len(kept) == 4, f"there are {len(kept)} claims and Secrets")
    for text in kept:
        expect("resource-policy: keep" in text and "Prune=false,Delete=false" in text, f"this is not kept:\n{text[:300]}")
    [guard] = [it for it in objects if "\nkind: ConfigMap\n" in it]
    expect("argocd.argoproj.io/hook: Skip" in guard, "the guard for kubectl would fail a sync of Argo CD")


def test_the_manifest_is_current() -> None:
    expect(MANIFEST.read_text() == manifest(), f"{MANIFEST} is stale; run python3 -m tests.kubernetes.run --update")
    expect(ALERTS_COPY.read_text() == ALERTS.read_text(), f"{ALERTS_COPY} is stale; run python3 -m tests.kubernetes.run --update")
    expect(manifest() == manifest(), "the manifest contains a generated secret")
    version = re.findall(r'^version = "(.*)"', (ROOT / "Cargo.toml").read_text(), re.MULTILINE)[0]
    expect(f"appVersion: {version}\n" in (CHART / "Chart.yaml").read_text(), f"appVersion is not {version}")


def define_resource(namespace: Namespace, group: str, kind: str) -> None:
    """Defines an operator's resource without its schema, so only the metadata is validated."""
    plural = f"{kind.lower()}s"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    definition = {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.{group}"},
        "spec": {
            "group": group,
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": plural},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
        },
    }
    namespace.kubectl("create", "--filename=-", stdin=json.dumps(definition))
    path = f"/apis/{group}/v1"
    wait_until(f"the resource {kind}", lambda: kind.encode() in namespace.plane.request("GET", path)[1])


def define_resources(namespace: Namespace) -> None:
    define_resource(namespace, "cert-manager.io", "Certificate")
    define_resource(namespace, "monitoring.coreos.com", "ServiceMonitor")
    define_resource(namespace, "monitoring.coreos.com", "PrometheusRule")


def test_the_api_server_accepts_all_variants(plane: ControlPlane, _: Path) -> None:
    namespace = Namespace(plane, "dry-run")
    define_resources(namespace)
    # For a pod template, Pod Security only warns.
    dry_run = ["apply", "--dry-run=server", "--validate=strict", "--warnings-as-errors", "--filename=-"]
    for text in [MANIFEST.read_text(), *map(render, VARIANTS)]:
        namespace.kubectl(*dry_run, stdin=text)
    as_root = render("podSecurityContext.runAsUser=0")
    expect_rejection(namespace.try_kubectl(*dry_run, stdin=as_root), "would violate PodSecurity")


def test_platform_values_reach_every_object(plane: ControlPlane, _: Path) -> None:
    namespace = Namespace(plane, "platform")
    define_resources(namespace)
    text = render(PLATFORM, "--namespace=platform")
    objects = parse(namespace, text)
    expect(text.count('\n  namespace: "platform"\n') == len(objects), "an object has no namespace")
    for it in objects:
        name, specification = it["metadata"]["name"], it.get("spec", {})
        expect(it["metadata"]["labels"]["team"] == "shop", f"{name} lacks the common label")
        expect("team" not in json.dumps(specification.get("selector")), f"the selector of {name} has changed")
        if pod := specification.get("jobTemplate", it).get("spec", {}).get("template"):
            expect(pod["metadata"]["labels"]["team"] == "shop", f"the pods of {name} lack the common label")
            expect(pod["spec"]["containers"][0]["image"].endswith(f"@{DIGEST}"), f"{name} ignores the digest")
            account = "default" if name.startswith("quartet-check-") else "quartet"
            expect(pod["spec"]["serviceAccountName"] == account, f"{name} has the wrong service account")
            fixed = {"runAsUser", "runAsGroup", "fsGroup"} & pod["spec"]["securityContext"].keys()
            expect(not fixed, f"{name} sets {fixed} on OpenShift")

    by_kind = {it["kind"]: it.get("spec", {}) for it in objects}
    probe = by_kind["StatefulSet"]["template"]["spec"]["containers"][0]["livenessProbe"]
    expect((probe["failureThreshold"], probe["periodSeconds"]) == (9, 10), f"the probe is {probe}")
    protocols = {port["name"]: port["appProtocol"] for port in by_kind["Service"]["ports"]}
    expect(protocols == {"http": "https", "resp": "tcp", "sentinel": "tcp", "standalone": "tcp"}, f"the protocols are {protocols}")
    peers, clients = by_kind["NetworkPolicy"]["ingress"]
    expect(peers["from"] == [{"podSelector": by_kind["StatefulSet"]["selector"]}], f"the peers are {peers}")
    expect({port["port"] for port in clients["ports"]} == protocols.keys(), f"the clients are {clients}")
    expect({"podSelector": {"matchLabels": {"app": "shop"}}} in clients["from"], f"the clients are {clients}")
    alerts = [rule["alert"] for group in by_kind["PrometheusRule"]["groups"] for rule in group["rules"]]
    expect(alerts == re.findall(r"- alert: (\w+)", ALERTS.read_text()), f"the alerts are {alerts}")


def test_helm_template_cannot_replace_a_generated_secret(plane: ControlPlane, _: Path) -> None:
    apply = ["apply", "--prune", "--selector=app.kubernetes.io/instance=quartet", "--filename=-"]
    for name, options in {"offline": [], "connected": ["--dry-run=server", "--take-ownership"]}.items():
        namespace, seen = Namespace(plane, name), []
        for _run in range(2):
            result = namespace.try_kubectl(*apply, stdin=namespace.helm("template", "quartet", CHART, *options))
            seen.append([namespace.secret(f"quartet-{it}") for it in ("auth", "ca", "tls")])
        expect(all(seen[0]) and seen[0] == seen[1], f"the second {name} run has changed a secret")
        if options:
            stdout_of(result)
        else:
            expect_rejection(result, "immutable")


def test_upgrades_keep_the_secrets(plane: ControlPlane, _: Path) -> None:
    namespace = Namespace(plane, "secrets")

    def secrets_after(*command: object) -> Json:
        namespace.helm(*command)
        return {name: namespace.secret(f"shop-quartet-{name}") for name in ("auth", "ca", "tls")}

    def changed(before: Json, after: Json) -> list[str]:
        return [f"{name}/{key}" for name in before for key in before[name] if before[name][key] != after[name][key]]

    first = secrets_after("install", "shop", CHART)
    expect(len(set(first["auth"].values())) == 4, "the generated secrets are not distinct")
    expect(first == secrets_after("upgrade", "shop", CHART, "--set=holdUpgrade=true"), "an upgrade changed a secret")
    namespace.helm("uninstall", "shop")
    expect(first == secrets_after("install", "shop", CHART), "a reinstallation changed a secret")

    certificate = ["tls/tls.crt", "tls/tls.key"]
    upgrade = ["upgrade", "shop", CHART, "--set=tls.extraNames[0]=db.example"]
    renamed = secrets_after(*upgrade)
    expect(changed(first, renamed) == certificate, f"a new name changed {changed(first, renamed)}")
    names = attempt("openssl", "x509", "-noout", "-ext", "subjectAltName", stdin=renamed["tls"]["tls.crt"].decode())
    expect("DNS:db.example" in stdout_of(names), f"the certificate lacks the new name: {names.stdout}")
    namespace.kubectl("delete", "secret", "shop-quartet-tls")
    renewed = secrets_after(*upgrade)
    expect(changed(renamed, renewed) == certificate, f"a renewal changed {changed(renamed, renewed)}")
    expect_rejection(namespace.try_helm(*upgrade, "--set=restore.enabled=true"), "only for `helm install`")
