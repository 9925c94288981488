"""Reports how Tiphys is installed, and checks the optional parts and the artifact repository."""

from collections.abc import Iterator
from dataclasses import replace

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden
from tiphys.clients.objects import ObjectClient
from tiphys.doctor import check_step_image
from tiphys.doctor.findings import ERROR, OK, Finding
from tiphys.install import artifacts, existing, node_permissions
from tiphys.install.existing import Existing

_HELM_VALUES = {
    "argo-instance-id": "argo.instanceID",
    "artifacts": "artifactRepository.bucket",
    "s3": "s3.existingSecret",
    check_step_image.CHECK: "image.repository and imagePullSecrets",
}
"""The Helm chart values that fix each failed check. Helm users are shown these instead of `tiphys install` options."""


def check(kube: ObjectClient, found: Existing, *, events: bool) -> Iterator[Finding]:
    """Yield findings for an existing installation. A part that is not installed is not a problem."""
    if not found.is_installed:
        return
    if found.parent is None:
        image = check_step_image.of(found.objects)
        manager = f"managed by {found.helm_release}" if found.helm_release else "not managed by `tiphys install`"
        yield Finding("installed", OK, f"version {image.version if image else 'unknown'}, {manager}")
    if not events:
        yield Finding("events", OK, "not installed, so there is no webhook; schedules and game days work")
    if kube.where.platform is None:
        yield _node_permissions(kube, found.grant)
    yield from repository(kube, found.objects)


def repository(kube: ObjectClient, objects: list[Object]) -> Iterator[Finding]:
    """Yield an error if the templates refer to the Tiphys artifact repository and it does not exist."""
    if not existing.uses_own_repository(objects):
        return
    try:
        live = kube.find_object({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": artifacts.CONFIG_MAP}})
    except Forbidden:
        return
    if artifacts.KEY not in ((live or {}).get("data") or {}):
        text = f"no ConfigMap {artifacts.CONFIG_MAP} with the key {artifacts.KEY}, so runs that store reports will fail"
        fix = (
            "apply manifests/examples/kit-artifact-repository.yaml with your bucket, or run:",
            f"tiphys install -n {kube.namespace} --s3-bucket NAME --s3-endpoint URL",
        )
        yield Finding("artifacts", ERROR, text, fix)


def for_helm(finding: Finding) -> Finding:
    """Rewrite a finding's advice so that it refers to Helm chart values instead of `tiphys install` options."""
    if finding.check not in _HELM_VALUES or not any("install " in line for line in finding.fix):
        return finding
    kept = tuple(line for line in finding.fix if finding.check == check_step_image.CHECK and "install " not in line)
    return replace(finding, fix=(*kept, f"set {_HELM_VALUES[finding.check]} in the chart's values (docs/helm.md)"))


def installed_accounts(kube: ObjectClient) -> list[Object]:
    """Return a list with the steps' ServiceAccount, `tiphys-runbooks`, or an empty list if it is missing."""
    account = existing.find(kube, "v1", "ServiceAccount", "tiphys-runbooks")
    return [account] if account else []


def _node_permissions(kube: ObjectClient, grant: node_permissions.Grant) -> Finding:
    name = "node-permissions"
    if grant.exists:
        return Finding(name, OK, "granted")
    state = "not granted" if grant.is_visible else "unknown, because you cannot list ClusterRoleBindings"
    fix = ("an administrator can grant them:", node_permissions.command("install", kube.namespace))
    return Finding(name, OK, f"{state}; only node-drain-drill requires them", fix)
