"""Chooses the MySQL version of a new cluster, so that the operator's default never applies."""

from steps.clients.mysql.version import Version, parse_version
from steps.cluster.model.client import Kube
from steps.cluster.model.operator import version as operator
from steps.cluster.model.policy.settings import OPERATOR_SETTING, SETTINGS, VERSION_SETTING, read_setting
from steps.cluster.model.releases import newest_lts, release_of
from steps.core.errors import BadParameters
from steps.core.parameters.spelling import RELEASES


def resolve_version(kube: Kube, requested: str, *in_use: str) -> str:
    """Resolve a series such as 9.7 to a release that the operator accepts. See `release_of`."""
    limit = _operator_limit(kube) if requested in RELEASES else None
    return release_of(requested, *in_use, limit=limit)


def default_version(kube: Kube) -> str:
    """Return the version of an empty cluster for which neither a parameter nor a profile names one."""
    if not (setting := read_setting(kube, VERSION_SETTING)):
        return str(newest_lts(_operator_limit(kube)))
    if (version := parse_version(resolve_version(kube, setting))) is None:
        raise BadParameters(f"{VERSION_SETTING} in ConfigMap {SETTINGS} is {setting[:40]!r}. Set it to 9.7 or 9.7.4.")
    return str(version)


def _operator_limit(kube: Kube) -> Version | None:
    """Return a version that the operator accepts. An account of one namespace cannot read the operator itself.

    The evidence may be from before an upgrade of the operator, so the highest limit is the closest.
    """
    tags = [read_setting(kube, OPERATOR_SETTING)]
    tags += [cluster.annotations.get(operator.ANNOTATION, "") for cluster in kube.clusters()]
    return max(filter(None, map(operator.limit_of, tags)), default=None)
