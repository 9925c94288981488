"""Profiles: partial InnoDBCluster specs that hold what is specific to a site."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from datetime import date

lazy import yaml

from steps.clients.kube.api import Object
from steps.clients.kube.config_maps import config_map_data
from steps.clients.kube.fields import invalid_fields
from steps.cluster.model.client import Kube
from steps.cluster.model.spec.copy import spec_for
from steps.cluster.model.spec.merge import merge_specs
from steps.cluster.model.spec.references import excessive_access
from steps.cluster.model.spec.source import SourceSpec, invalid_paths
from steps.core.documents import lookup, walk
from steps.core.errors import BadParameters
from steps.core.yaml_mistakes import yaml_mistake

PROFILES = "tiphys-profiles"
"""Name of the ConfigMap that has a profile in each key."""
DEFAULT = "default"
SCRATCH = "scratch"

BUILT_IN = {
    "production": """
datadirVolumeClaimTemplate:
  resources: {requests: {storage: 50Gi}}
mycnf: binlog_expire_logs_seconds=604800
podSpec:
  containers:
    - name: mysql
      resources:
        requests: {cpu: "1", memory: 4Gi}
        limits: {memory: 4Gi}
""",
    "restricted": """
datadirPermissions:
  setRightsUsingInitContainer: false
  fsGroupChangePolicy: OnRootMismatch
podSpec:
  securityContext: {seccompProfile: {type: RuntimeDefault}}
router:
  podSpec:
    securityContext: {seccompProfile: {type: RuntimeDefault}}
""",
}
"""The profiles that exist without the ConfigMap. A key of the same name replaces one."""

_RESERVED = {
    "spec": "write the fields of the spec at the top level",
    "instances": "use the parameter servers",
    "router.instances": "use the parameter routers",
    "secretName": "each cluster has its own Secret",
    "initDB": "use the runbook restore",
}
_SCHEMALESS = {
    "podSpec": "V1PodSpec",
    "router.podSpec": "V1PodSpec",
    "datadirVolumeClaimTemplate": "V1PersistentVolumeClaimSpec",
}
"""The fields in which Oracle's CRD accepts anything, with their Kubernetes types."""


@dataclass(frozen=True)
class Profiles:
    """The profiles of a new cluster. `default` applies before a copied spec, and `named` after it, in order."""

    default: Object = field(default_factory=dict)
    named: Sequence[Object] = ()

    def __bool__(self) -> bool:
        return bool(self.default or self.named)


def read_profiles(kube: Kube, names: str, *, optional: bool = False) -> Profiles:
    """Return the default profile and those in the comma-separated list `names`.

    Raises:
        BadParameters: One of them is invalid, or is missing although it is not `optional`.
    """
    wanted = [name for name in names.split(",") if name]
    texts = BUILT_IN | config_map_data(kube.find("configmaps", PROFILES), [DEFAULT, *wanted])
    missing = [name for name in wanted if name not in texts]
    if missing and not optional:
        raise BadParameters(
            f"There is no profile {missing[0]}. Use one of {', '.join(sorted(texts))}, or add that key to the "
            f"ConfigMap {PROFILES} in namespace {kube.namespace}."
        )
    named = [parse_profile(name, texts[name]) for name in wanted if name in texts]
    return Profiles(parse_profile(DEFAULT, texts[DEFAULT]) if DEFAULT in texts else {}, named)


def parse_profile(name: str, text: str) -> Object:
    """Return the spec of a profile, or raise BadParameters."""
    subject = f"The profile {name} in the ConfigMap {PROFILES}"
    if mistake := yaml_mistake(text):
        raise BadParameters(f"{subject} is not valid YAML: {mistake}. Correct it.")
    try:
        spec = yaml.safe_load(text) or {}
    except (yaml.YAMLError, ValueError) as error:
        mark = getattr(error, "problem_mark", None)  # The error's own text quotes the line, which may be secret.
        place = f" near line {mark.line + 1}" if mark else ""
        raise BadParameters(f"{subject} is not valid YAML{place}. Correct it.") from error
    if not isinstance(spec, dict):
        raise BadParameters(f"{subject} is not a mapping. Write the fields of an InnoDBCluster's spec.")
    values = merge_specs({}, spec)  # A null only removes a field, so it needs no check.
    if problems := list(_wrong_types(values)) or list(_forbidden_fields(values)):
        raise BadParameters(f"{subject} cannot be used: {'; '.join(problems)}. Correct it.")
    if lookup(spec, "tlsSecretName") or lookup(spec, "tlsCASecretName"):
        spec.setdefault("tlsUseSelfSigned", False)  # Otherwise, the operator would ignore those Secrets.
    return spec


def _wrong_types(spec: Object) -> Iterator[str]:
    for path in invalid_paths({"name": DEFAULT, "spec": spec}):
        yield f"{path} has an invalid value"
    for path, value in walk(spec):
        if isinstance(value, date):
            yield f"{path} needs quotes"
    for path, kind in _SCHEMALESS.items():
        if value := lookup(spec, *path.split(".")):
            yield from invalid_fields(value, kind, path)


def _forbidden_fields(spec: Object) -> Iterator[str]:
    for path, cure in _RESERVED.items():
        if lookup(spec, *path.split(".")) is not None:
            yield f"it sets {path} ({cure})"
    for path in spec_for(SourceSpec("", spec), DEFAULT)[1]:
        yield f"{path} belongs to a single cluster"
    for access in excessive_access(spec):
        yield f"{access} could give the pods privileged access"
