"""Runs real Helm on the chart."""

import json
import os
import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.help import PROJECT
from tests.help.programs.needed_programs import require
from tiphys.install import images

CHART = PROJECT / "charts" / "tiphys"

Object = dict[str, Any]
Objects = dict[tuple[str, str], Object]
"""Objects by kind and name."""


@dataclass(frozen=True)
class Helm:
    program: str
    home: Path

    def run(
        self,
        *words: str | Path,
        values: Object | str = "",
        kubeconfig: Path | None = None,
        ok: bool = True,
        hooks: bool = False,
    ) -> str:
        """Run Helm and return its output, or its error output if a failure is expected.

        `values` is either a mapping or the text of a values file. Hooks are left out unless `hooks` is set,
        because no controller would run their Job.
        """
        if not hooks and words[0] in ("install", "upgrade", "template"):
            words = (*words, "--no-hooks")
        environment = {"PATH": os.defpath, "HOME": str(self.home), "KUBECONFIG": str(kubeconfig or self.home / "none")}
        done = subprocess.run(
            [self.program, *words, *(["--values", "-"] if values else [])],
            input=values if isinstance(values, str) else json.dumps(values),
            env=environment,
            capture_output=True,
            text=True,
            timeout=120,
        )
        assert (done.returncode == 0) is ok, done.stderr or done.stdout[-2000:]
        return done.stdout if ok else done.stderr

    @property
    def image(self) -> str:
        """The option for a values file that names the manifests' image. Other values override it."""
        file = self.home / "image.yaml"
        file.write_text(json.dumps({"image": {"repository": images.STEP}}))
        return f"--values={file}"

    def text(self, values: Object | str = "", namespace: str = "team-a", ok: bool = True) -> str:
        return self.run("template", "tiphys", CHART, self.image, "--namespace", namespace, values=values, ok=ok)

    def objects(self, values: Object | str = "", namespace: str = "team-a") -> Objects:
        return parse(self.text(values, namespace))


def parse(text: str) -> Objects:
    documents = filter(None, yaml.load_all(text, yaml.CSafeLoader))
    return by_name([item for document in documents for item in document.get("items", [document])])


def by_name(objects: list[Object]) -> Objects:
    named = {(item["kind"], item["metadata"]["name"]): item for item in objects}
    assert len(named) == len(objects), "two objects have the same kind and name"
    return named


def of_kind(objects: Objects, *kinds: str) -> list[Object]:
    found = [item for (kind, _), item in objects.items() if kind in kinds]
    assert {item["kind"] for item in found} == set(kinds)
    return found


@pytest.fixture(scope="module")
def helm(tmp_path_factory: pytest.TempPathFactory) -> Helm:
    return Helm(require("helm"), tmp_path_factory.mktemp("helm"))
