"""Applies the output of `helm template`, as kubectl and Argo CD do."""

import json

from tests.lab import stdout_of

from .chart import parse, render
from .lifecycle import VALUES, Release
from .support import Json, Result

OWN_SECRETS = "auth.existingSecret=quartet-auth,tls.existingSecret=quartet-tls"


def name_of(it: Json) -> str:
    return f"{it['kind']}/{it['metadata']['name']}"


class Templated:
    def __init__(self, release: Release, values: str) -> None:
        self.release, self.values = release, f"{VALUES},{OWN_SECRETS},{values}"
        self.synced: set[str] = set()
        release.namespace.create_secrets(release.kubelet.directory / "tls")

    def render(self, values: str) -> str:
        return render(f"{self.values},{values}", f"--namespace={self.release.namespace.name}")

    def try_apply(self, values: str) -> Result:
        """`kubectl apply --prune`, which knows no hooks."""
        words = ["apply", "--prune", "--selector=app.kubernetes.io/instance=quartet", "--filename=-"]
        return self.release.namespace.try_kubectl(*words, stdin=self.render(values))

    def apply(self, values: str) -> None:
        stdout_of(self.try_apply(values))

    def sync(self, values: str, *options: str) -> str:
        """Follows Argo CD: hooks, pruning, and the rest. Unlike Argo CD, it prunes despite annotations.

        Returns the log of the hook that has stopped it, or nothing.
        """
        release, objects = self.release, parse(self.release.namespace, self.render(values))
        objects = [it for it in objects if it["metadata"].get("annotations", {}).get("argocd.argoproj.io/hook") != "Skip"]
        hooks = [it for it in objects if "helm.sh/hook" in it["metadata"].get("annotations", {})]
        for hook in hooks:
            release.kubectl("delete", name_of(hook), "--ignore-not-found", "--cascade=foreground")
            release.kubectl("create", "--filename=-", stdin=json.dumps(hook))
            release.wait_for(name_of(hook), "a hook", lambda job: job["status"].keys() & {"succeeded", "failed"})
            if "failed" in json.loads(release.kubectl("get", name_of(hook), "--output=json"))["status"]:
                return release.kubectl("logs", name_of(hook))
        objects = [it for it in objects if it not in hooks]
        for name in self.synced - set(map(name_of, objects)):
            release.kubectl("delete", name, "--wait=false")
        self.synced = set(map(name_of, objects))
        release.kubectl("apply", *options, "--filename=-", stdin="".join(map(json.dumps, objects)))
        return ""
