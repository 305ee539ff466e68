"""Reads the files of packaging/monitoring, without a YAML library."""

import json
import re

from tests.lab import ROOT

PACKAGE = ROOT / "packaging/monitoring"


def alerts() -> dict[str, str]:
    """The text of each alerting rule, by name."""
    rules = (PACKAGE / "alerts.yml").read_text().split("- alert: ")[1:]
    return {rule.split()[0]: rule for rule in rules}


def panel_queries() -> list[tuple[str, str]]:
    """Each query of the Grafana dashboard, with the title of its panel."""
    panels = json.loads((PACKAGE / "grafana-dashboard.json").read_text())["panels"]
    # Grafana saves the panels of a collapsed row inside that row.
    panels += [inner for panel in panels for inner in panel.get("panels", [])]
    return [(it["title"], target["expr"]) for it in panels for target in it.get("targets", [])]


def variable_queries() -> list[tuple[str, str]]:
    """The selector and the label of each `label_values` variable of the Grafana dashboard."""
    variables = json.loads((PACKAGE / "grafana-dashboard.json").read_text())["templating"]["list"]
    queries = [variable["query"] for variable in variables if variable["type"] == "query"]
    return re.findall(r"label_values\((.*), (\w+)\)", "\n".join(queries))
