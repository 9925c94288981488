"""The path of the manifests folder, and a helper that indexes objects by group, kind and name."""

import shutil
from pathlib import Path
from typing import Any

import yaml

from tests.help import PROJECT
from tiphys.install import kustomize

MANIFESTS = PROJECT / "manifests"
FEW_WORKFLOWS = ("backup", "nightly-backup", "start-for-clusters", "reap", "reap-once")

Object = dict[str, Any]


def named(objects: list[Object]) -> dict[tuple[str, str, str], Object]:
    found = {kustomize.key_of(item): item for item in objects}
    assert len(found) == len(objects), "duplicate object"
    return found


def copy_with_few_workflows(folder: Path) -> Path:
    """Copy the manifests into `folder`, keeping only a few workflows, and return the path of the copy.

    The workflows make up most of the YAML, so the copy is much faster to build and install.
    """
    copy = Path(shutil.copytree(MANIFESTS, folder / "manifests"))
    file = copy / "base" / kustomize.KUSTOMIZATION
    kustomization = yaml.safe_load(file.read_text())
    kept = {f"workflows/{name}.yaml" for name in FEW_WORKFLOWS}
    kustomization["resources"] = [
        path for path in kustomization["resources"] if path in kept or not path.startswith("workflows/")
    ]
    file.write_text(yaml.safe_dump(kustomization))
    return copy
