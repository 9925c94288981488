"""Reads and writes a cluster's stored settings, in ``spec.mycnf`` and in the cluster's ConfigMap.

The operator generates the ConfigMap from ``spec.mycnf`` only once, when it creates the cluster, and each pod copies the
ConfigMap at startup. To change a setting, both places must therefore be updated.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.retry import retry_on_conflict
from steps.clients.mysql.option_file import settings_of
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.names import config_map
from steps.core.errors import BadParameters, Refused, Temporary
from steps.core.log import log

EXTRA_KEY = "99-extra.cnf"
"""The ConfigMap key under which the operator stores ``spec.mycnf``."""
MAIN_SUFFIX = ".cnf.in"
"""Suffix of the ConfigMap key for the operator's my.cnf template. That template sets `local_infile`."""


@dataclass(frozen=True)
class StoredConfig:
    """The stored settings of a cluster, which apply to servers that start later.

    Attributes:
        mycnf: Value of ``spec.mycnf``, or None if it is not set.
        config_map: The ConfigMap's copy of ``spec.mycnf``.
    """

    mycnf: str | None
    config_map: str


def read_config_map(cluster: ClusterHandle) -> tuple[str, str]:
    """Return the ConfigMap's copy of ``spec.mycnf`` and the ConfigMap's resourceVersion."""
    stored = cluster.kube.get("configmaps", config_map(cluster.name))
    return extra_cnf(stored), _version(stored)


def extra_cnf(config_map: Object) -> str:
    """Return the copy of ``spec.mycnf`` in a cluster's ConfigMap."""
    return str((config_map.get("data") or {}).get(EXTRA_KEY) or "")


def operator_variables(cluster: ClusterHandle) -> dict[str, str]:
    """Return the variables that the operator sets, each with the ConfigMap key of the option file that sets it.

    Users must not change these variables.
    """
    data = cluster.kube.get("configmaps", config_map(cluster.name)).get("data") or {}
    texts = {key: str(text) for key, text in data.items() if key.endswith((".cnf", MAIN_SUFFIX)) and key != EXTRA_KEY}
    return {name: key for key, text in texts.items() for name in settings_of(text)}


def read(cluster: ClusterHandle) -> StoredConfig:
    """Return the stored settings. Raise BadParameters if the cluster or its ConfigMap does not exist."""
    mycnf = cluster.read()["spec"].get("mycnf")
    return StoredConfig(None if mycnf is None else str(mycnf), read_config_map(cluster)[0])


def write(cluster: ClusterHandle, files: StoredConfig, previous: Sequence[StoredConfig]) -> None:
    """Write the settings to the InnoDBCluster, then to the ConfigMap, and read them back. The call is idempotent.

    Args:
        files: The new settings.
        previous: The settings that the caller expects to find. Only these may be overwritten.

    Raises:
        Refused: Another client has changed the settings.
        Temporary: Every attempt conflicted with a concurrent update, or the settings changed again after the write.
    """

    def read_spec() -> tuple[str | None, str]:
        resource = cluster.read()
        mycnf = resource["spec"].get("mycnf")
        return None if mycnf is None else str(mycnf), _version(resource)

    def patch_spec(version: str) -> None:
        cluster.patch({"spec": {"mycnf": files.mycnf}}, resource_version=version)

    def patch_config_map(version: str) -> None:
        data = {"data": {EXTRA_KEY: files.config_map}}
        cluster.kube.patch("configmaps", config_map(cluster.name), data, resource_version=version)

    _put(f"spec.mycnf of {cluster}", files.mycnf, [config.mycnf for config in previous], read_spec, patch_spec)
    location = f"{EXTRA_KEY} of ConfigMap {config_map(cluster.name)}"
    _put(
        location,
        files.config_map,
        [config.config_map for config in previous],
        lambda: read_config_map(cluster),
        patch_config_map,
    )
    if read(cluster) != files:
        raise Temporary(
            f"{cluster}: spec.mycnf or ConfigMap {config_map(cluster.name)} was changed again while it was being "
            "updated."
        )


def _put(
    what: str,
    desired: str | None,
    previous: Sequence[str | None],
    read_current: Callable[[], tuple[str | None, str]],
    patch: Callable[[str], None],
) -> None:
    def change() -> None:
        current, version = read_current()
        if current == desired:
            return
        if current not in previous:
            raise Refused(
                f"{what} was changed by another client and was not overwritten. Its value is {current!r}. Find out "
                "who changed it, then run set-config again."
            )
        patch(version)
        log("config-stored", what=what)

    retry_on_conflict(change, f"{what} could not be written")


def config_map_missing(error: BadParameters, cluster: str) -> BadParameters:
    return BadParameters(
        f"{error} The operator creates ConfigMap {config_map(cluster)} together with the cluster, and no pod "
        "can start without it."
    )


def _version(resource: Object) -> str:
    return Meta(resource).resource_version
