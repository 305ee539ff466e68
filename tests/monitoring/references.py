"""Checks the alerts and the Grafana dashboard against the documentation. It starts no process."""

import re
from collections.abc import Iterator

from tests.lab import ROOT, Results, run_suite

from .package import PACKAGE, alerts, panel_queries

RUNBOOKS = "docs/operations/monitoring.md"
BASE_URL = '{{ or $externalLabels.runbook_base_url "' + RUNBOOKS + '" }}'


def documented_series() -> set[str]:
    page = (ROOT / "docs/reference/metrics.md").read_text()
    names = set()
    for name, kind in re.findall(r"^\| `(quartet_\w+)` \| (\w+) \|", page, re.MULTILINE):
        suffixes = ["_bucket", "_sum", "_count"] if kind == "histogram" else [""]
        names |= {name + suffix for suffix in suffixes}
    return names


def unknown_metrics() -> Iterator[str]:
    known = documented_series()
    runbooks = (RUNBOOKS, (ROOT / RUNBOOKS).read_text())
    for place, text in [*alerts().items(), *panel_queries(), runbooks]:
        for name in sorted(set(re.findall(r"\bquartet_\w+", text)) - known):
            yield f"{place}: {name} is not in docs/reference/metrics.md"


def incomplete_alerts() -> Iterator[str]:
    page = (ROOT / RUNBOOKS).read_text()
    unit_tests = (PACKAGE / "alerts.test.yml").read_text()
    sections = set(re.findall(r"^### (Quartet\w+)$", page, re.MULTILINE))
    for name in sorted(sections - alerts().keys()):
        yield f"{RUNBOOKS}: the section {name} has no alert"
    for name, rule in alerts().items():
        anchor = f"#{name.lower()}"
        url = f"'{BASE_URL}{anchor}'"
        fields = dict(re.findall(r"^ +(\w+): (.+)$", rule, re.MULTILINE))
        row = f"| [{name}]({anchor}) | {fields.get('severity')} | {fields.get('for', '-')} |"
        needs = {
            "a summary": "summary" in fields,
            f"the runbook_url {url}": fields.get("runbook_url") == url,
            f"a section in {RUNBOOKS}": name in sections,
            f"the row `{row}` in {RUNBOOKS}": row in page,
            "a test in alerts.test.yml": f'alertname="{name}"' in unit_tests,
        }
        yield from (f"{name} needs {what}" for what, is_met in needs.items() if not is_met)


def main(results: Results) -> None:
    for problems in (list(unknown_metrics()), list(incomplete_alerts())):
        results.check(not problems, "\n  ".join(problems))


if __name__ == "__main__":
    run_suite(main)
