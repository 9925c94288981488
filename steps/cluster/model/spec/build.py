"""Pure functions that build every new cluster's spec.

The layers are Tiphys's defaults, the default profile, the spec that `like` copies, the named profiles, and the
parameters. A later layer overrides an earlier one.
"""

from collections.abc import Mapping, Sequence
from copy import deepcopy
from dataclasses import replace
from functools import reduce

from steps.clients.kube.api import Object
from steps.clients.kube.quantities import amount
from steps.clients.mysql.option_file import settings_of
from steps.cluster.model.operator.data_volumes import class_in_spec, size_in_spec, spec_with_size
from steps.cluster.model.operator.resources import server_resources, spec_fragment, spec_resources
from steps.cluster.model.releases import release_of
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec import sizing
from steps.cluster.model.spec.amounts import format_amount, parse_cpu, parse_memory, resized
from steps.cluster.model.spec.containers import (
    SERVERS,
    add_resources,
    all_containers,
    drop_disabled_containers,
    listed_containers,
    server_memory,
)
from steps.cluster.model.spec.copy import copy_of, separate_keyring, spec_for
from steps.cluster.model.spec.innodbcluster import ClusterRequest, my_cnf, new_cluster
from steps.cluster.model.spec.merge import merge_specs, with_settings
from steps.cluster.model.spec.profiles import Profiles
from steps.cluster.model.spec.source import SourceSpec
from steps.core.documents import lookup
from steps.core.errors import Refused


def build_cluster(name: str, request: ClusterRequest, profiles: Profiles, source: SourceSpec | None = None) -> Cluster:
    """Return the InnoDBCluster to create. Raise Refused if it has too little memory."""
    if source is None:
        return with_layers(new_cluster(name, replace(request, mycnf="")), request, profiles, {})
    copied = {"tlsUseSelfSigned": False, **spec_for(source, name)[0]}
    for owner in (copied, copied.get("router", {})):
        owner.pop("version", None)
    base = copy_of(source, name, replace(request, storage=source.storage or request.storage))
    return with_layers(base, request, profiles, copied)


def with_layers(base: Cluster, request: ClusterRequest, profiles: Profiles, copied: Object) -> Cluster:
    """Return `base`, which has the defaults and `copied`, with the other layers and the sizes that follow from them."""
    default, *named = deepcopy([profiles.default, *profiles.named])
    for profile in (default, *named):
        separate_keyring(profile, base.name)
    if server_memory(copied):
        # The default profile's request could exceed the copied limit.
        for container in listed_containers(default):
            if container["name"] in SERVERS:
                container.pop("resources", None)
    layers = [default, copied, *named, _parameters(request)]
    # `base` already has the copied spec, which must be applied again only to override the default profile.
    pending = layers if default else layers[2:]
    resource = Cluster({**base, "spec": reduce(merge_specs, pending, base.spec)})
    drop_disabled_containers(resource.spec)
    if request.cpu:
        for container in _server_containers(resource):
            old = container.get("resources") or {}
            container["resources"] = resized(old, old, parse_cpu(request.cpu), None)
    last_with_memory = max((index for index, layer in enumerate(layers) if server_memory(layer)), default=None)
    # A copied spec has the settings with which its memory has worked.
    if last_with_memory is not None and layers[last_with_memory] is not copied:
        _derive_size(resource, layers[last_with_memory:])
    return resource


def _parameters(request: ClusterRequest) -> Object:
    layer: Object = {"instances": request.servers, "router": {"instances": request.routers}}
    if request.version:
        layer["version"] = release_of(request.version)
    if mycnf := request.mycnf and my_cnf(request.mycnf):
        layer["mycnf"] = mycnf
    if request.overrides_storage:
        layer |= spec_with_size(request.storage)
    if request.storage_class:
        layer.setdefault("datadirVolumeClaimTemplate", {})["storageClassName"] = request.storage_class
    if request.memory:
        layer |= spec_fragment(resized({}, {}, None, parse_memory(request.memory)))
    return layer


def _server_containers(resource: Cluster) -> list[Object]:
    return [container for container in all_containers(resource.spec) if container["name"] in SERVERS]


def _derive_size(resource: Cluster, layers: Sequence[Object]) -> None:
    """Size the buffers and the containers for the memory of the first of `layers`. Their own settings are kept."""
    memory = server_memory(layers[0])
    derived = sizing.server_size(memory, {}).settings
    explicit = {name for layer in layers for name in settings_of(layer.get("mycnf") or "")}
    settings = settings_of(resource.mycnf)
    fixed = {name: value for name, value in settings.items() if name in explicit or name not in derived}
    size = sizing.server_size(memory, fixed, int(amount(size_in_spec(resource))))
    is_enough = sizing.needed_memory(size.pool) <= memory if sizing.POOL in fixed else size.fits
    if not is_enough:
        raise Refused.because([memory_shortage(memory, fixed)])
    unknown = [sizing.REDO_LOG] if resource.spec.get("version") in sizing.WITHOUT_REDO_LOG else []
    resource.spec["mycnf"] = with_settings(resource.mycnf, size.settings, kept=fixed, loose=unknown)
    # A profile may set only the request or only the limit. An earlier layer's value must not remain beside it.
    given = server_resources(layers[0]["podSpec"])
    limit = lookup(given, "limits", "memory") or given["requests"]["memory"]
    request = lookup(given, "requests", "memory") or limit
    resources = merge_specs(spec_resources(resource), {"requests": {"memory": request}, "limits": {"memory": limit}})
    for container in _server_containers(resource):
        container["resources"] = deepcopy(resources)
    add_resources(resource.spec, {"requests.cpu", "limits.memory"})


def memory_shortage(memory: int, settings: Mapping[str, str]) -> str:
    """Describe a memory limit that is too low for a server with these settings."""
    pool = format_amount("memory", sizing.pool_in(settings))
    enough = format_amount("memory", sizing.sufficient_memory(settings))
    return (
        f"a busy server with a buffer pool of {pool} does not fit into {format_amount('memory', memory)} of memory: "
        f"set memory to at least {enough}"
    )


def describe_size(cluster: Cluster) -> str:
    """Return the size of each server, as far as the spec sets it."""
    settings = settings_of(cluster.mycnf)
    memory = server_memory(cluster.spec)
    values = {
        "CPU": lookup(spec_resources(cluster), "requests", "cpu"),
        "memory": format_amount("memory", memory) if memory else "not requested",
        "volume": size_in_spec(cluster),
        "storage class": class_in_spec(cluster),
        "buffer pool": settings.get(sizing.POOL),
        "redo log": settings.get(sizing.REDO_LOG),
        "message cache": settings.get(sizing.MESSAGE_CACHE),
        "temporary tables": settings.get(sizing.TEMPORARY_TABLES),
    }
    return ", ".join(f"{name} {value}" for name, value in values.items() if value)
