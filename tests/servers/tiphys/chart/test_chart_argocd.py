"""Tests of the example ApplicationSet, expanded and rendered as Argo CD does it."""

import re
from importlib.metadata import version
from pathlib import Path

import pytest
import yaml

from tests.help.tiphys.helm import PROJECT, Helm, Object, Objects, helm, of_kind, parse

__all__ = ["helm"]

EXAMPLE = PROJECT / "examples" / "argocd"


def applications() -> dict[str, Object]:
    """Return the Applications by name. The example uses only the list generator and `{{ .key }}`."""
    spec = yaml.safe_load((EXAMPLE / "applicationset.yaml").read_text())["spec"]
    (generator,) = spec["generators"]
    template = yaml.safe_dump(spec["template"], width=1000)
    texts = [
        re.sub(r"\{\{ \.(\w+) \}\}", lambda match, element=element: element[match[1]], template)
        for element in generator["list"]["elements"]
    ]
    assert spec["goTemplate"] and not any("{{" in text for text in texts)
    return {application["metadata"]["name"]: application for application in map(yaml.safe_load, texts)}


def render(helm: Helm, application: Object, *more_files: Path) -> Objects:
    chart, values = application["spec"]["sources"]
    options = chart["helm"]
    files = [EXAMPLE / name.removeprefix(f"${values['ref']}/tiphys/") for name in options["valueFiles"]]
    words = [f"--values={file}" for file in (*files, *more_files)]
    words += [f"--set={parameter['name']}={parameter['value']}" for parameter in options["parameters"]]
    namespace = application["spec"]["destination"]["namespace"]
    return parse(helm.run("template", options["releaseName"], PROJECT / chart["path"], "-n", namespace, *words))


def identities(objects: Objects) -> set[tuple[str, str, str]]:
    return {(item["metadata"].get("namespace", ""), kind, name) for (kind, name), item in objects.items()}


@pytest.mark.variation
def test_teams_get_separate_objects_and_cannot_grant_themselves_more(helm: Helm, tmp_path: Path) -> None:
    edited = tmp_path / "edited-by-the-team.yaml"
    edited.write_text("nodePermissions: {enabled: true}\nevents: {namespace: orders}\n")
    orders = render(helm, applications()["tiphys-orders"])
    payments = render(helm, applications()["tiphys-payments"], edited)

    assert identities(orders) & identities(payments) == set()
    assert {namespace for namespace, _, _ in identities(orders)} == {"orders"}
    assert {namespace for namespace, _, _ in identities(payments)} == {"payments", "events"}
    assert of_kind(payments, "Sensor")
    for team, objects in (("orders", orders), ("payments", payments)):
        assert objects["ConfigMap", "tiphys-settings"]["data"]["s3-prefix"] == team
        assert f"{team}-db" in objects["ConfigMap", "tiphys-clusters"]["data"]
        # The chart must not render the kill switch or the drill journal, or Argo CD would reset them on a sync.
        assert "drills" not in objects["ConfigMap", "tiphys-settings"]["data"]
        assert "data" not in objects["ConfigMap", "tiphys-drills"]
        assert not {"Namespace", "Secret"} & {kind for kind, _ in objects}


def test_applications_use_this_version_and_never_replace_objects() -> None:
    assert len(applications()) == len(list((EXAMPLE / "teams").iterdir()))
    for application in applications().values():
        assert application["spec"]["sources"][0]["targetRevision"] == f"v{version('tiphys')}"
        assert "Replace=true" not in application["spec"]["syncPolicy"].get("syncOptions", [])


@pytest.mark.variation
def test_deleting_or_pruning_an_application_keeps_all_data(helm: Helm, tmp_path: Path) -> None:
    volume = tmp_path / "volume.yaml"
    no_bucket = {"bucket": "", "region": "", "useSDKCreds": False}
    values = {"backupVolume": {"size": "1Gi", "createSecret": False}, "artifactRepository": no_bucket}
    volume.write_text(yaml.safe_dump(values))
    application = applications()["tiphys-orders"]
    objects = render(helm, application, volume)
    assert "managedNamespaceMetadata" not in application["spec"]["syncPolicy"]
    assert not {"Namespace", "InnoDBCluster", "Secret"} & {kind for kind, _ in objects}
    (claim,) = of_kind(objects, "PersistentVolumeClaim")
    options = claim["metadata"]["annotations"]["argocd.argoproj.io/sync-options"].split(",")
    assert {"Prune=false", "Delete=false"} <= set(options)
