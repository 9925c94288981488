"""Renders the modules in workflows/, eventsources/ and sensors/ to deterministic YAML files and the Helm chart."""

import importlib
import json
import pkgutil
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from sensors.size import check_size
from steps.clients.kube.pods import name_of
from tiphys.chart import files as chart
from tiphys.install import kustomize, pack
from tiphys.monitoring import alerts, dashboard, page
from tiphys.reference import rights
from tiphys.reference.pages import RUNBOOK_PAGES, SETTINGS_PAGE, reference_pages, settings_page
from tiphys.yaml_text import as_yaml
lazy from tiphys.local.engine.supported import check as engine_check
lazy from tiphys.local.events.check import check as gateway_check

PACKAGES = ("workflows", "eventsources", "sensors")
MARK = "# Rendered by `tiphys render` from "
KUSTOMIZATION = "kustomization.yaml"
NAMESPACE = "tiphys"


def built() -> Iterator[tuple[str, str, dict[str, Any]]]:
    """Yield the package name, module name and manifest of every module that has a `build()` function.

    Raises:
        ValueError: A module cannot be imported, its object's name does not match its file name, or a Sensor is too
            large.
    """
    for package in PACKAGES:
        for module in pkgutil.iter_modules(importlib.import_module(package).__path__):
            try:
                code = importlib.import_module(f"{package}.{module.name}")
                if not hasattr(code, "build"):
                    continue
                manifest_source, *more = code.build_all() if hasattr(code, "build_all") else [code.build()]
            except ImportError as error:
                raise ValueError(f"{package}/{module.name}.py cannot be imported: {error}") from error
            manifest: dict[str, Any] = (
                manifest_source if isinstance(manifest_source, dict) else manifest_source.to_dict()
            )
            name = name_of(manifest)
            if name.replace("-", "_") != module.name:
                raise ValueError(
                    f"{package}/{module.name}.py builds an object named {name!r}; the file name and object name "
                    "must match"
                )
            for each in (manifest, *more):
                if each["kind"] == "Sensor":
                    check_size(each)
                yield package, module.name, each


@dataclass
class Rendering:
    """The rendered files of the Kustomize base, the overlays and the Helm chart.

    Attributes:
        files: File contents by path, relative to `base`.
        objects: All objects, including hand-written ones, by file path.
    """

    base: Path
    files: dict[str, str]
    objects: dict[str, dict[str, Any]]

    @classmethod
    def of_project(cls, base: Path) -> Rendering:
        """Render the project's files for the folder `base`.

        Hand-written files in that folder are listed in the kustomization, but are not changed.
        """
        files, objects = {}, {}
        modules = list(built())
        for package, module, manifest in modules:
            code = importlib.import_module(f"{package}.{module}")
            for name, patch in getattr(code, "patches", dict)().items():
                text = f"{MARK}{package}/{module}.py; change that file, not this one.\n{as_yaml(patch)}"
                files[f"../overlays/{name}"] = text
            overlay = getattr(code, "OVERLAY", None)
            path = f"{package}/{name_of(manifest)}.yaml"
            if overlay:
                path = f"../overlays/{overlay}/component/{package}.yaml"
            heading = f"{MARK}{package}/{module}.py; change that file, not this one.\n"
            files[path] = (f"{files[path]}---\n" if path in files else heading) + as_yaml(manifest)
            objects[path] = manifest
        for file in sorted(base.glob("*.yaml")):
            if file.name != KUSTOMIZATION:
                documents = list(filter(None, yaml.safe_load_all(file.read_text(encoding="utf-8"))))
                objects |= {f"{file.name}#{index}": document for index, document in enumerate(documents)}
        hand_written = sorted({path.partition("#")[0] for path in objects} - set(files))
        kustomization = {
            "apiVersion": "kustomize.config.k8s.io/v1beta1",
            "kind": "Kustomization",
            "namespace": NAMESPACE,
            "configurations": ["namespace-fields.conf"],
            "resources": hand_written + sorted(path for path in files if not path.startswith("../")),
        }
        files |= reference_pages([manifest for _, _, manifest in modules])
        base_objects = [item for path, item in objects.items() if not path.startswith("../")]
        base_objects += pack.node_objects()
        files[SETTINGS_PAGE] = settings_page(base_objects)
        files[rights.PAGE] = rights.rights_page(base_objects, overlays_of(base))
        files[page.PAGE], files[dashboard.PAGE] = page.metrics_page(), dashboard.dashboard()
        rule = as_yaml(alerts.rule())
        files[alerts.PAGE] = f"{MARK}tiphys/monitoring/alerts.py; change that file, not this one.\n{rule}"
        files[KUSTOMIZATION] = (
            f"{MARK}the files in this folder; apply it with `kubectl apply -k`.\n{as_yaml(kustomization)}"
        )
        return cls(base, files | _chart_files(base_objects), objects)

    def stale(self) -> list[str]:
        """Return the files on disk that no module renders any more."""
        paths = [path for package in PACKAGES for path in sorted((self.base / package).glob("*.yaml"))]
        paths += sorted((self.base / chart.FOLDER / chart.OBJECTS).glob("*/*.yaml"))
        paths += sorted((self.base / RUNBOOK_PAGES).glob("*.md"))
        return [name for path in paths if (name := str(path.relative_to(self.base))) not in self.files]

    def differences(self) -> list[str]:
        """Return one line for each file that is missing, stale or out of date."""
        lines = [f"{self.base / name}: is no longer generated" for name in self.stale()]
        for name, text in sorted(self.files.items()):
            path = self.base / name
            if not path.exists():
                lines.append(f"{path}: is missing")
            elif path.read_text(encoding="utf-8") != text:
                lines.append(f"{path}: is out of date")
        return lines

    def write(self) -> list[str]:
        """Write the changed files, delete the stale files, and return the names of both."""
        changed = []
        for name, text in sorted(self.files.items()):
            path = self.base / name
            if not path.exists() or path.read_text(encoding="utf-8") != text:
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_text(text, encoding="utf-8")
                changed.append(name)
        for name in self.stale():
            (self.base / name).unlink()
            changed.append(f"{name} (removed)")
        return changed


def _chart_files(base_objects: list[dict[str, Any]]) -> dict[str, str]:
    files = {}
    volume = pack.gateway_objects()
    hook = pack.activation_objects()
    policies = kustomize.build(pack.folder() / "overlays" / "network-policies" / "component")
    for name, document in chart.documents([*base_objects, *volume, *hook, *policies]).items():
        if name.endswith(".json"):
            text = json.dumps(document, indent=2) + "\n"
        else:
            text = f"{MARK}the source of manifests/base; do not change this file.\n{as_yaml(document)}"
        files[f"{chart.FOLDER}/{name}"] = text
    return files


def overlays_of(base: Path) -> dict[str, int]:
    """Return the number of objects that each overlay builds. The overlays folder is a sibling of `base`."""
    files = sorted(base.parent.glob(f"overlays/*/{KUSTOMIZATION}"))
    return {path.parent.name: len(kustomize.build(path.parent)) for path in files}


def not_honoured(objects: dict[str, dict[str, Any]]) -> list[str]:
    """Return one line, with file and field path, for each field that the local platform does not support."""
    return [
        f"{name}: {fault}"
        for name, manifest in objects.items()
        for fault in [*engine_check(manifest), *gateway_check(manifest)]
    ]
