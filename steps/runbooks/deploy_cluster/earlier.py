"""Completes a request from the newest backup of a deleted cluster, whose volumes the deployment will reuse."""

import os
from collections.abc import Collection, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass, field, replace
from typing import Any

from steps.backups.binlogs.archive.documents import FOLDER
from steps.backups.catalog.listing import read_catalog
from steps.backups.like import read_manifest, sized_like
from steps.clients.kube.api import Object
from steps.clients.kube.kubectl import kubectl
from steps.clients.mysql.version import version_or_zero
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.time_limits import short_time_limits
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import BACKUPS_LABEL, BINLOGS_LABEL, CREATED_BY_ANNOTATION, MASKED_ANNOTATION
from steps.cluster.model.policy.declaration import DRILLS, ENVIRONMENT, JOIN_GUARD
from steps.cluster.model.policy.declared import with_declared
from steps.cluster.model.releases import version_for
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec import innodbcluster
from steps.cluster.model.spec.copy import spec_for
from steps.cluster.model.spec.creation import is_created_by_this_run
from steps.cluster.model.spec.innodbcluster import DEFAULT_REQUEST, ClusterRequest
from steps.cluster.model.spec.new_version import resolve_version
from steps.cluster.model.spec.references import excessive_access, exists, missing_objects
from steps.cluster.model.spec.source import SourceSpec
from steps.cluster.model.version_path import upgrade_path
from steps.cluster.operations.creation.first_volume import find_missing_first_volume
from steps.cluster.operations.creation.initial_data import refuse_initial_data
from steps.cluster.operations.creation.old_volumes import earlier_claims, servers_for
from steps.cluster.operations.masked_volumes import mark_of_claims
from steps.core.advice import manual
from steps.core.errors import Refused, StepError
from steps.core.submission import submit
from steps.orchestration.diagnosis.deleted import ask_for_version, newest_backup

SERIES = "series"
"""The value of `accept` that allows a later series than that of the newest backup."""

_OPERATOR_BASE_SERVER_ID = 1000
"""The operator's default, which clusters had when backups did not record the value."""


@dataclass(frozen=True, kw_only=True)
class Earlier:
    """The settings that a deployment takes over from an earlier cluster with the same name.

    Attributes:
        request: The request, with the earlier cluster's size and version in place of the defaults.
        source: The spec to copy, or None if it is unknown or the InnoDBCluster exists.
        labels: The labels that neither the request, the InnoDBCluster nor its declaration sets.
        annotations: Likewise, the annotations with settings, such as the backup schedule.
        secret: Name of the earlier cluster's root Secret if it still exists, or else an empty string.
    """

    request: ClusterRequest
    source: SourceSpec | None = None
    labels: Mapping[str, str] = field(default_factory=dict)
    annotations: Mapping[str, str] = field(default_factory=dict)
    secret: str = ""
    warnings: Sequence[str] = ()

    @property
    def base_server_id(self) -> int | None:
        """The first of the server IDs that the group's metadata on the volumes has, or None if it is unknown."""
        return (self.source.base_server_id or _OPERATOR_BASE_SERVER_ID) if self.source else None

    def complete_resource(self, resource: Cluster, request: ClusterRequest) -> None:
        """Give a new InnoDBCluster the root Secret and the settings, in place of the defaults of a new cluster."""
        resource["spec"]["secretName"] = self.secret or resource.root_secret
        resource["metadata"]["labels"] = {**self.labels, **request.labels}
        self.add_settings(resource)

    def add_settings(self, document: dict[str, Any]) -> None:
        """Add the labels and annotations to an InnoDBCluster, or to a patch for one."""
        for section, values in (("labels", self.labels), ("annotations", self.annotations)):
            if values:
                document.setdefault("metadata", {}).setdefault(section, {}).update(values)


@dataclass(frozen=True, kw_only=True)
class _Record:
    """The bucket's record of the earlier cluster. `note` names its origin, or the reason why it is empty."""

    note: str
    version: str = ""
    source: SourceSpec | None = None
    labels: Mapping[str, str] = field(default_factory=dict)
    is_authenticated: bool = False


def find_earlier(
    cluster: ClusterHandle, existing: Cluster | None, request: ClusterRequest, accepted: Collection[str] = ()
) -> Earlier | None:
    """Return what the deployment takes over, or None if it does not bring back a deleted cluster.

    Raises:
        Refused: The first volume is gone, the version of the volumes is unknown or not the requested one, the recorded
            spec cannot be used, or `spec.initDB` is set.
    """
    if existing and existing.is_initialized and not is_created_by_this_run(existing):
        return None
    claims = earlier_claims(cluster, existing)
    if not claims:
        return None
    if existing:
        refuse_initial_data(existing)
    try:
        record = _read_record(cluster.namespace, cluster.name, claims)
    except StepError as error:  # The volumes have the data, so the cluster must be able to start without its bucket.
        record = _Record(note=f"The backups of {cluster} cannot be read: {str(error).rstrip('.')}")
    current = with_declared(cluster.kube, existing or Cluster(metadata={"name": cluster.name}))
    defaults = {} if existing or record.source else {ENVIRONMENT: "production", DRILLS: "forbidden"}
    if defaults and os.environ.get("S3_BUCKET"):
        defaults[BACKUPS_LABEL] = "on"
    labels = _without({**defaults, **record.labels}, {**current.labels, **request.labels})
    request = sized_like(SourceSpec.of(existing), request) if existing else _sized(request, record.source, claims)
    if gone := find_missing_first_volume(cluster, existing, request.servers):
        raise gone.refusal()
    request = replace(request, join_guard=labels.get(JOIN_GUARD, request.join_guard))
    annotations = _without(record.source.annotations, current.annotations) if record.source else {}
    annotations |= _without({MASKED_ANNOTATION: mark_of_claims(claims)}, current.annotations)
    earlier = Earlier(request=request, labels=labels, annotations=annotations, warnings=[record.note])
    if existing is None:
        return _for_new_resource(cluster, earlier, record, accepted)
    if not exists(cluster.kube, "Secret", existing.root_secret):
        earlier = replace(earlier, warnings=[*earlier.warnings, _new_password_warning(cluster)])
    return _for_existing_resource(existing, earlier, record, servers_for(claims))


def _without(recorded: Mapping[str, str], decided: Mapping[str, str]) -> dict[str, str]:
    return {key: value for key, value in recorded.items() if value and key not in decided}


def _sized(request: ClusterRequest, source: SourceSpec | None, claims: Sequence[Object]) -> ClusterRequest:
    """Replace the default size. The claims count too, because the cluster may have grown since its backup."""
    sized = sized_like(source, request) if source else request
    if request.servers == DEFAULT_REQUEST.servers:
        sized = replace(sized, servers=max(sized.servers, servers_for(claims)))
    if not request.overrides_storage:
        sized = replace(sized, storage=claims[0]["spec"]["resources"]["requests"]["storage"])
    if source is None and not request.storage_class:
        sized = replace(sized, storage_class=claims[0]["spec"].get("storageClassName") or "")
    return sized


@short_time_limits()
def _read_record(namespace: str, cluster: str, claims: Sequence[Object]) -> _Record:
    if not os.environ.get("S3_BUCKET"):
        return _Record(note=f"No bucket is configured, so {cluster} has no backup")
    with closing(Bucket.from_environment(connections=32)) as bucket:
        backup = newest_backup(read_catalog(bucket, cluster, leftovers=False), cluster, namespace, claims)
        # Older backups lack this label, and archiving may have begun after the backup. A recorded "off" overrides it.
        labels = {BINLOGS_LABEL: "on"} if bucket.folders(f"{FOLDER}/{namespace}/{cluster}/") else {}
        if backup is None:
            return _Record(note=f"There is no backup of the volumes of {cluster}", labels=labels)
        manifest = read_manifest(bucket, backup.name)
    source = SourceSpec.parse(manifest.cluster_spec, backup.name) if manifest.cluster_spec else None
    if source:
        labels |= source.labels or {ENVIRONMENT: source.environment, DRILLS: source.drills}
    note = f"{cluster} takes its settings from backup {backup.name}, without any later change"
    if source is None or source.labels is None:
        note += ". That backup is too old to record labels such as backups and protected, so set them again"
    version = version_for(manifest.server_version, manifest.cluster_spec)
    return _Record(note=note, version=version, source=source, labels=labels, is_authenticated=bool(manifest.encryption))


def _for_existing_resource(existing: Cluster, earlier: Earlier, record: _Record, volumes: int) -> Earlier:
    """Refuse to leave out members of the earlier cluster. Further volumes may only be left from a scale-down."""
    name, servers = existing.name, existing.server_count
    needed = earlier.request.servers
    is_size_chosen = CREATED_BY_ANNOTATION in existing.annotations
    if record.source and not is_size_chosen:
        needed = max(needed, min(record.source.servers, volumes))
    if needed > servers:
        # The operator ignores a changed spec until it has created the group (on_spec in operator_cluster.py of 9.3).
        patch = f"{name} -n {existing.namespace} --type=merge -p"
        lines = [
            f"Set instances to {needed} in its manifest, run these commands, and then run check-cluster:",
            kubectl(f"""patch innodbcluster {patch} '{{"spec":{{"instances":{needed}}}}}'"""),
            kubectl(f"""patch statefulset {patch} '{{"spec":{{"replicas":{needed}}}}}'"""),
        ]
        reason = f"{name} needs {needed} servers instead of {servers}, because any old volume may have the last rows"
        raise Refused.because([reason], advice=[manual("\n".join(lines), f"{reason}.")])
    if volumes > servers:
        warning = f"{name} uses only {servers} of its {volumes} old volumes. Newer data on the others is ignored"
        return replace(earlier, warnings=[*earlier.warnings, warning])
    return earlier


def _for_new_resource(cluster: ClusterHandle, earlier: Earlier, record: _Record, accepted: Collection[str]) -> Earlier:
    """Add the version, the spec and the root Secret, which only a new InnoDBCluster can take over."""
    version = resolve_version(cluster.kube, earlier.request.version or record.version, record.version)
    if not version:
        reason = f"{record.note}. Set version to the MySQL version that last ran on its volumes"
        raise Refused.because([reason], advice=[ask_for_version(cluster.name, cluster.namespace)])
    _check_version(cluster, record.version, version, accepted)
    warnings = list(earlier.warnings)
    if record.source:
        spec, omitted = spec_for(record.source, cluster.name)
        _check_spec(cluster, spec, is_authenticated=record.is_authenticated)
        if omitted:
            warnings.append(f"The backup does not record these parts of {cluster}: {', '.join(omitted)}")
    else:
        warnings.append(f"{cluster} gets the default spec. By default, it is a production cluster without drills")
    secret = _root_secret(cluster, record.source)
    if not secret:
        warnings.append(_new_password_warning(cluster))
    request = replace(earlier.request, version=version)
    return replace(earlier, request=request, source=record.source, secret=secret, warnings=warnings)


def _new_password_warning(cluster: ClusterHandle) -> str:
    return f"The root Secret of {cluster} was not found, so root gets a new password"


def _check_version(cluster: ClusterHandle, recorded: str, requested: str, accepted: Collection[str]) -> None:
    """Refuse a version that cannot open the volumes, or that would upgrade them with no way back."""
    if not recorded:
        return
    path = upgrade_path(version_or_zero(recorded), version_or_zero(requested))
    # The cluster may have been upgraded several times since its backup.
    is_accepted = SERIES in accepted and path.target > path.current
    is_reversible = not path.refused and path.current.series == path.target.series
    if is_accepted or is_reversible:
        return
    seen = f"the newest backup of {cluster} is from MySQL {recorded}"
    if path.target < path.current:
        reason = f"{seen}, and {requested} cannot open its volumes: omit version"
    else:
        reason = (
            f"{seen}, and {requested} would upgrade its volumes with no way back: omit version, and run "
            f"upgrade-cluster later. If {requested} has already run on them, set accept={SERIES}"
        )
    same = submit("deploy-cluster", f"This starts {cluster} on its volumes with {recorded}.", cluster=cluster.name)
    raise Refused.because([reason], advice=[same])


def _check_spec(cluster: ClusterHandle, spec: dict[str, Any], *, is_authenticated: bool) -> None:
    access = [] if is_authenticated else excessive_access(spec)
    reasons = [f"the recorded spec has {each}, which is accepted only from an encrypted backup" for each in access]
    reasons += [f"the recorded spec needs {each}, which does not exist" for each in missing_objects(cluster.kube, spec)]
    if reasons:
        action = f"Apply the manifests of {cluster} with its last version, and then run check-cluster."
        raise Refused.because(reasons, advice=[manual(action, f"{cluster} cannot be created from its backup.")])


def _root_secret(cluster: ClusterHandle, source: SourceSpec | None) -> str:
    """Return the first Secret that exists: the recorded one, ours, or that of Oracle's Helm chart."""
    names = (source.secret if source else "", innodbcluster.secret_name(cluster.name), f"{cluster}-cluster-secret")
    return next((name for name in names if exists(cluster.kube, "Secret", name)), "")
