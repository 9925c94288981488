"""Chooses the MySQL version of a new cluster, so that the operator's default never applies."""

from steps.clients.mysql.version import Version, parse_version, version_or_zero
from steps.cluster.model.client import Kube
from steps.cluster.model.operator import version as operator
from steps.cluster.model.policy.settings import OPERATOR_SETTING, SETTINGS, VERSION_SETTING, read_setting
from steps.cluster.model.releases import OLDEST_SERVER, newest_lts, release_of
from steps.core.errors import BadParameters
from steps.core.parameters.spelling import RELEASES


def resolve_version(kube: Kube, requested: str, *in_use: str) -> str:
    """Resolve a series such as 9.7 to a release that the operator accepts. See `release_of`.

    Raises:
        BadParameters: No operator runs that version.
    """
    if requested in RELEASES:
        return release_of(requested, *in_use, limit=_checked_limit(kube))
    version = parse_version(requested)
    if version and version < OLDEST_SERVER:
        raise BadParameters(f"The operator cannot run MySQL {requested}. Set {OLDEST_SERVER} or a later version.")
    return str(version or requested)


def operator_warning(kube: Kube, version: str) -> str:
    """Return a warning if the operator seems to reject a version. It may have been upgraded, so this is not certain."""
    limit = _operator_limit(kube, operator.recorded_tag(kube))
    if limit is None or version_or_zero(version) <= limit:
        return ""
    return (
        f"the operator is known to accept MySQL only up to {limit}, so it may reject {version}. If it is newer, set "
        f"{OPERATOR_SETTING} in ConfigMap {SETTINGS}"
    )


def default_version(kube: Kube) -> str:
    """Return the version of an empty cluster for which neither a parameter nor a profile names one."""
    if not (setting := read_setting(kube, VERSION_SETTING)):
        return str(newest_lts(_checked_limit(kube)))
    if (version := parse_version(resolve_version(kube, setting))) is None:
        raise BadParameters(f"{VERSION_SETTING} in ConfigMap {SETTINGS} is {setting[:40]!r}. Set it to 9.7 or 9.7.4.")
    return str(version)


def _checked_limit(kube: Kube) -> Version | None:
    """Return the limit from which a version is chosen. A mistyped setting must not select an older series."""
    tag = operator.recorded_tag(kube)
    if tag and operator.limit_of(tag) is None:
        cure = "Set it to the tag of the operator's image, such as 26.10.0-2.3.2."
        raise BadParameters(f"{OPERATOR_SETTING} in ConfigMap {SETTINGS} is {tag[:40]!r}. {cure}")
    return _operator_limit(kube, tag)


def _operator_limit(kube: Kube, recorded_tag: str) -> Version | None:
    """Return a version that the operator accepts. An account of one namespace cannot read the operator itself.

    The evidence may be from before an upgrade of the operator, so the highest limit is the closest.
    """
    tags = [recorded_tag]
    tags += [cluster.annotations.get(operator.ANNOTATION, "") for cluster in kube.clusters()]
    return max(filter(None, map(operator.limit_of, tags)), default=None)
