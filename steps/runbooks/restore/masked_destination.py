"""Keeps masked and unmasked rows in separate clusters. Masked rows make a new or an empty cluster a masked one."""

import os
from contextlib import closing
from typing import Any

from steps.backups.dump_format.manifest import mark_in
from steps.backups.masking.backup_mark import is_source_of, mark_of, was_unmasked_later
from steps.backups.masking.empty_cluster import trace_in_bucket, trace_in_cluster
from steps.backups.recovery.source_cluster import find_source
from steps.backups.restore_role import RestoreRole
from steps.backups.restoring.stored_request import Parameters
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.policy.declared import with_declared
from steps.cluster.model.policy.masked import masking_rules, require_unmasked
from steps.cluster.model.policy.production import is_production
from steps.cluster.model.resource import Cluster
from steps.core.errors import Refused
from steps.core.parameters import CLUSTER_NAME
from steps.core.submission import submit
from steps.runbooks.restore import request
from steps.runbooks.restore.choice import BackupChoice

_SUFFIX = "-masked"


def decide_mark(choice: BackupChoice[Any], parameters: Parameters, *, is_final: bool) -> str:
    """Return the mark that the destination must have before the load, or "" if it needs none. Nothing is changed.

    Args:
        parameters: The restore's parameters, for advice.
        is_final: Whether the load follows. Before that, a cluster that has no primary yet is not examined.

    Raises:
        Refused: Unmasked rows would reach a masked cluster, or masked rows one that may have held originals.
    """
    cluster = choice.resource
    mask = choice.options.mask
    mark = mask or _inherited_mark(choice)
    if cluster is None:
        trace = _trace_under_name(choice)
    elif not mark:
        require_unmasked(choice.kube, cluster)
        return ""
    elif own_mark := masking_rules(cluster):
        if mask and not choice.create:
            _refuse_production(choice, cluster)
        return mask or own_mark
    elif not mask and choice.entry and is_source_of(cluster, choice.entry):
        return ""  # A person has removed its mark since that backup.
    else:
        _refuse_production(choice, cluster)
        can_examine = is_final or request.current_primary(choice.kube, cluster)
        trace = (trace_in_cluster(choice.kube, cluster) if can_examine else "") or _trace_under_name(choice)
    if trace:
        raise _refusal(choice, trace, parameters)
    return mark


def _inherited_mark(choice: BackupChoice[Any]) -> str:
    if choice.entry is None:
        return mark_in(choice.dump.cluster_spec)
    mark = mark_of(choice.bucket, choice.entry)
    gets_binlogs = choice.recovery or choice.lineage.role is RestoreRole.STANDBY
    if mark and gets_binlogs:
        is_local = not choice.location.is_of_another_site(choice.entry)
        namesake = find_source(choice.kube, choice.entry) if is_local else None
        return "" if was_unmasked_later(choice.bucket, choice.entry, namesake) else mark
    return mark


def _refuse_production(choice: BackupChoice[Any], cluster: Cluster) -> None:
    if is_production(with_declared(choice.kube, cluster, strict=True).labels):
        seen = f"{cluster.name} is a production or protected cluster, so it cannot get masked rows"
        raise Refused.because([f"{seen}: restore into another cluster"])


def _trace_under_name(choice: BackupChoice[Any]) -> str:
    """Search the installation's bucket, which has the destination's backups even if the restore reads another one."""
    if not choice.options.mask:
        return ""  # Older backups must not keep a masked cluster from being recovered under its name.
    if not choice.location.parameters:
        return trace_in_bucket(choice.bucket, choice.kube.namespace, choice.cluster)
    if not os.environ.get("S3_BUCKET"):
        return ""
    with closing(Bucket.from_environment()) as own:
        return trace_in_bucket(own, choice.kube.namespace, choice.cluster)


def _refusal(choice: BackupChoice[Any], trace: str, parameters: Parameters) -> Refused:
    options = choice.options
    name = choice.cluster[: CLUSTER_NAME.max_length - len(_SUFFIX)].rstrip("-") + _SUFFIX
    origin = options.origin if options.backup == "latest" else None
    decided = {"cluster": name, "create": True, "from-cluster": origin, "replace": None, "role": None}
    values = {**choice.new_cluster_arguments(), **parameters, **decided}
    reason = f"This creates the masked cluster {name}, and leaves {choice.cluster} as it is."
    rows = "masked rows" if options.mask else "the backup of a masked cluster"
    seen = f"only a new, an empty or a masked cluster can get {rows}, but {choice.cluster} may have had originals"
    cure = "Restore into a cluster with a new name"
    return Refused.because([f"{seen}: {trace}. {cure}"], advice=[submit("restore", reason, **values)])
