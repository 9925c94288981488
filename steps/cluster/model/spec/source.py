"""Captures a source cluster's spec, so that it can be stored in a backup and copied to a new cluster."""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from steps.cluster.model.labels import ENVIRONMENT_LABEL, PRODUCTION_ROWS_ANNOTATION
from steps.cluster.model.policy.declaration import DOMAIN, LABELS
from steps.cluster.model.policy.masked import masking_rules
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.innodbcluster import drills_of
from steps.cluster.model.spec.secrets import without_secrets
from steps.core.documents import lookup, walk
from steps.core.errors import BadParameters

FIELDS: dict[str, type] = {
    "instances": int,
    "tlsUseSelfSigned": bool,
    "imagePullSecrets": list,
    **dict.fromkeys(("version", "edition", "imageRepository", "imagePullPolicy", "serviceAccountName"), str),
    **dict.fromkeys(("tlsCASecretName", "tlsSecretName", "mycnf", "serviceFqdnTemplate"), str),
    **dict.fromkeys(("datadirVolumeClaimTemplate", "datadirPermissions", "podSpec", "podAnnotations"), dict),
    **dict.fromkeys(("podLabels", "keyring", "router", "service", "metrics", "logs"), dict),
}
"""The InnoDBCluster spec fields that can be copied, with their types.

All other fields are dropped, including any that a future operator version adds.
"""

_NEVER_MISSED = ("secretName", "initDB", "baseServerId")
"""Spec fields that are silently left out of a copy, because each cluster needs its own values for them."""

_SCHEDULES = ("backup", "weekly-backup", "backup-schedule", "archive-binlogs", "prune-backups")
_ANNOTATIONS = (*(DOMAIN + name for name in _SCHEDULES), PRODUCTION_ROWS_ANNOTATION)
"""The annotations that are recorded. The others change a cluster or name another site, so a bucket must not set them.

The label `backups` also enables pruning, so it must not return without the retention rules.
"""

_OBJECTS = re.compile(
    r"(router\.)?(podSpec|podLabels|podAnnotations)|(router\.)?podSpec\.(containers|initContainers|volumes)\[\]"
    r"|keyring\.\w+|keyring\.\w+\.storage|service\.(annotations|labels)|logs\.\w+|imagePullSecrets\[\]"
    r"|datadirVolumeClaimTemplate\.resources(\.requests)?"
)
_LISTS = re.compile(r"(router\.)?podSpec\.(containers|initContainers|volumes)")
_TEXTS = re.compile(r"router\.tlsSecretName|keyring\.\w+\.(fileName|storePath)")


@dataclass(frozen=True)
class SourceSpec:
    """The configuration of a source cluster.

    Attributes:
        name: Name of the source cluster.
        spec: The fields of its spec that are in `FIELDS`.
        environment: Value of its environment label, or empty if it has none.
        drills: "allowed" or "forbidden".
        omitted: Paths of the source cluster's fields and values that were left out of `spec`.
        labels: Its labels that configure Tiphys, or None if an older backup did not record them.
        annotations: Its annotations that configure backups and archiving, or say that it has production rows.
        secret: Name of its root Secret, or empty if it is unknown.
        base_server_id: The server_id of its first pod, or None if an older backup did not record it.
        masked: Name of the rules that have masked its data, or empty. This belongs to the data, so `like` omits it.
    """

    name: str
    spec: dict[str, Any]
    environment: str = ""
    drills: str = "forbidden"
    omitted: tuple[str, ...] = ()
    labels: Mapping[str, str] | None = None
    annotations: Mapping[str, str] = field(default_factory=dict)
    secret: str = ""
    base_server_id: int | None = None
    masked: str = ""

    @classmethod
    def of(cls, cluster: Cluster) -> SourceSpec:
        """Return the configuration of a live InnoDBCluster. It may contain secrets."""
        metadata, spec = cluster["metadata"], cluster.get("spec") or {}
        return cls(
            name=str(metadata["name"]),
            spec={key: value for key, value in spec.items() if key in FIELDS and value is not None},
            environment=str((metadata.get("labels") or {}).get(ENVIRONMENT_LABEL, "")),
            drills=drills_of(cluster),
            omitted=tuple(key for key, value in spec.items() if value and key not in (*FIELDS, *_NEVER_MISSED)),
            labels=_only(LABELS, cluster.labels),
            annotations=_only(_ANNOTATIONS, cluster.annotations),
            secret=str(spec.get("secretName", "")),
            base_server_id=spec.get("baseServerId"),
            masked=masking_rules(cluster),
        )

    @property
    def servers(self) -> int:
        return int(self.spec.get("instances", 1))

    @property
    def routers(self) -> int:
        return int(lookup(self.spec, "router", "instances") or 0)

    @property
    def storage(self) -> str:
        """The requested volume size, or an empty string if the operator's default applies."""
        return str(lookup(self.spec, "datadirVolumeClaimTemplate", "resources", "requests", "storage") or "")

    def to_json(self) -> dict[str, Any]:
        """Return the JSON form that is stored in a backup. Values that may be secret are removed."""
        spec, withheld = without_secrets(self.spec)
        return {
            "name": self.name,
            "environment": self.environment,
            "drills": self.drills,
            "omitted": [*self.omitted, *withheld],
            "spec": spec,
            "labels": self.labels,
            "annotations": self.annotations,
            "secretName": self.secret,
            "baseServerId": self.base_server_id,
            **({"masked": self.masked} if self.masked else {}),
        }

    @classmethod
    def parse(cls, document: Any, backup: str) -> SourceSpec:
        """Parse the spec that is stored in a backup. Raise BadParameters if it is malformed."""
        if problem := next(invalid_paths(document), ""):
            raise BadParameters(
                f"The InnoDBCluster spec in backup {backup} is damaged: {problem} has an invalid value. Use a "
                "different backup, set like to the name of an existing cluster, or omit like."
            )
        return cls(
            name=document["name"],
            spec={key: value for key, value in document["spec"].items() if key in FIELDS},
            environment=document.get("environment", ""),
            drills="allowed" if document.get("drills") == "allowed" else "forbidden",
            omitted=tuple(map(str, document.get("omitted", ()))),
            labels=None if document.get("labels") is None else _only(LABELS, document["labels"]),
            annotations=_only(_ANNOTATIONS, document.get("annotations")),
            secret=str(document.get("secretName", "")),
            base_server_id=document.get("baseServerId"),
            masked=str(document.get("masked") or ""),
        )


def _only(keys: Iterable[str], values: Any) -> dict[str, str]:
    return {key: values[key] for key in keys if isinstance(lookup(values, key), str)}


def invalid_paths(document: Any) -> Iterator[str]:
    """Yield the path of each invalid value in a spec that was read from a backup."""
    if not isinstance(lookup(document, "spec"), dict):
        yield "spec"
        return
    for key, pattern in (("name", r"[a-z][a-z0-9-]{0,39}"), ("environment", r"[\w.-]{0,63}")):
        if not isinstance(text := document.get(key, ""), str) or not re.fullmatch(pattern, text):
            yield key
    if not isinstance(document.get("omitted", []), list):
        yield "omitted"
    if not isinstance(document.get("baseServerId"), int | None):
        yield "baseServerId"
    for path, value in walk(document["spec"]):
        kinds = ((_OBJECTS, dict), (_LISTS, list), (_TEXTS, str))
        kind = FIELDS.get(path) or next((kind for pattern, kind in kinds if pattern.fullmatch(path)), None)
        if kind and type(value) is not kind:
            yield path
        if path == "instances" and value not in range(1, 10):
            yield path
        if path == "router.instances" and (type(value) is not int or value < 0):
            yield path
