"""Pure functions that choose the releases of MySQL Server and Router for a spec."""

from typing import Any

from steps.clients.mysql.version import Version, parse_version, version_or_zero
from steps.core.documents import lookup
from steps.core.parameters.spelling import RELEASES

OLDEST_SERVER = Version(8, 0, 27)
"""Oldest server version that any supported operator accepts (``MIN_SUPPORTED_MYSQL_VERSION`` in its config.py)."""
_NEWEST_OF_SERIES = sorted(map(version_or_zero, RELEASES.values()))
_LAST_ROUTERS = {(8, 4): Version(8, 4, 10), (9, 7): Version(9, 7, 1)}
"""Oracle has discontinued these series of Router, although their servers still get releases (Router 26.7's notes)."""


def version_for(server: str, cluster_spec: Any = None) -> str:
    """Return the ``spec.version`` for data of a server such as ``9.7.4-commercial``, or "" if no operator can run it.

    Args:
        cluster_spec: The spec that a backup has recorded. Only that has the fourth number of a version.
    """
    version = version_or_zero(server)
    if version < OLDEST_SERVER:
        return ""
    recorded = version_or_zero(str(lookup(cluster_spec, "spec", "version")))
    return str(recorded if recorded.without_update == version else version)


def release_of(version: str, *in_use: str, limit: Version | None = None) -> str:
    """Resolve a series such as 9.7 to its newest known release. Any other text is returned as it is.

    Args:
        in_use: The versions of existing data. The result is not older than one of that series.
        limit: The newest version that the operator accepts, if that is known.
    """
    if version not in RELEASES:
        return version
    newest = version_or_zero(RELEASES[version])
    if limit and limit.series == newest.series:
        newest = min(newest, limit)
    used = [each for each in map(version_or_zero, in_use) if each.series == newest.series]
    return str(max([newest, *used]))


def newest_lts(limit: Version | None) -> Version:
    """Return the newest LTS release up to an operator's limit. Without a limit, every supported operator accepts it."""
    accepted = [min(each, limit) for each in _NEWEST_OF_SERIES if limit and each.series <= limit.series]
    return max(accepted, default=_NEWEST_OF_SERIES[0])


def router_for(server: str, current: str | None = None) -> str:
    """Return the version of Router for a version of the server. The operator's default is the same version.

    Args:
        current: The cluster's ``spec.router.version``. A newer series is kept, because it serves older servers too.
    """
    if (version := parse_version(server)) is None:
        return server
    if current and version_or_zero(current).series > version.series:
        return current
    return str(min(version, _LAST_ROUTERS.get(version.series, version)))


def router_setting(server: str, current: str | None) -> str | None:
    """Return ``spec.router.version`` after a change of the server's version, or None if it can stay unset."""
    router = router_for(server, current)
    return None if current is None and router == server else router


def innovation_warning(version: str) -> str:
    """Return what a new cluster of this version can never do, or "" if it is an LTS release."""
    if (parsed := parse_version(version)) is None or parsed.is_lts:
        return ""
    return (
        f"{version} is an innovation release, which receives fixes only until the next one. This cannot be undone: "
        "neither its volumes nor its backups can go back to an older series"
    )
