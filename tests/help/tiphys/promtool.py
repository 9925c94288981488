"""Runs real promtool on the rendered alerting rules and on the dashboard's queries."""

import re
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.help import PROJECT
from tests.help.programs.needed_programs import require
from tiphys.monitoring.queries import LABELS
from workflows.building.metrics import PREFIX

RULES = PROJECT / "manifests" / "examples" / "prometheus-rule.yaml"
MINUTE, HOUR, DAY = 60, 3600, 86400
STEP = 5 * MINUTE
"""Interval of the scrapes and of the rule evaluations."""
END = 6 * HOUR
"""Time of the last scrape, in seconds. promtool's clock starts at 0, so this is also a Unix timestamp."""


class Controller:
    """Simulates the gauges that Argo's controller exports. A gauge keeps its value until the controller restarts."""

    def __init__(self, namespace: str) -> None:
        self.namespace = namespace
        self.target_cluster = ""
        self._values: dict[tuple[str, int], dict[int, float]] = {}
        self._restarts: list[int] = []

    def restart(self, at: int) -> Controller:
        """Simulate a controller restart at time `at`. Call this before setting any values for later times."""
        self._restarts.append(at)
        return self

    def set(self, at: int, name: str, value: float, **labels: str) -> Controller:
        """Set a gauge. The cluster is `shop` unless `labels` says otherwise."""
        metric = f"{PREFIX}tiphys_{name}"
        defaults = {"cluster_namespace": self.namespace, "cluster": "shop"}
        labels = {key: value for key, value in defaults.items() if key in LABELS[metric]} | labels
        assert set(labels) == LABELS[metric], f"{metric} has the labels {sorted(LABELS[metric])}"
        pod = sum(restart <= at for restart in self._restarts)
        selector = ",".join(f'{key}="{text}"' for key, text in sorted({**labels, "pod": f"argo-{pod}"}.items()))
        self._values.setdefault((f"{metric}{{{selector}}}", pod), {})[at] = value
        return self

    def input_series(self, end: int) -> list[dict[str, str]]:
        series = []
        for (selector, pod), changes in self._values.items():
            stop, samples = [*self._restarts, end + 1][pod], []
            for at in range(0, min(stop, end + 1), STEP):
                earlier = [time for time in changes if time <= at]
                samples.append(str(changes[max(earlier)]) if earlier else "_")
            if self.target_cluster:  # Prometheus renames a metric's label if the target has a label of the same name.
                selector = re.sub(r"\bcluster=", "exported_cluster=", selector)
                selector = selector.replace("{", f'{{cluster="{self.target_cluster}",namespace="argo",')
            series.append({"series": selector, "values": " ".join([*samples, *(["stale"] if stop <= end else [])])})
        return series


@dataclass(frozen=True)
class Promtool:
    program: str
    folder: Path

    def run(self, *words: str | Path) -> str:
        done = subprocess.run([self.program, *words], capture_output=True, text=True, timeout=300)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def write(self, name: str, content: Any) -> Path:
        (self.folder / name).write_text(yaml.dump(content, Dumper=yaml.CSafeDumper))
        return self.folder / name

    def test(
        self, rules: list[dict[str, Any]], controllers: Sequence[Controller], end: int, cases: Mapping[str, Any]
    ) -> None:
        """Run `promtool test rules` on `cases`, which has the key `alert_rule_test` or `promql_expr_test`."""
        file = self.write("rules.yaml", {"groups": [{"name": "tiphys", "rules": rules}]})
        series = [each for controller in controllers for each in controller.input_series(end)]
        test = {"interval": f"{STEP}s", "input_series": series, **cases}
        suite = {"rule_files": [file.name], "evaluation_interval": f"{STEP}s", "tests": [test]}
        self.run("test", "rules", self.write("test.yaml", suite))


def rendered_rules() -> dict[str, dict[str, Any]]:
    (group,) = yaml.load(RULES.read_text(), yaml.CSafeLoader)["spec"]["groups"]
    return {rule["alert"]: rule for rule in group["rules"]}


@pytest.fixture(scope="module")
def promtool(tmp_path_factory: pytest.TempPathFactory) -> Promtool:
    return Promtool(require("promtool"), tmp_path_factory.mktemp("promtool"))
