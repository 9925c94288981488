"""The options with which deploy-cluster, restore and create-standby size a new cluster."""

from dataclasses import fields, replace

import click

from steps.cluster.model.spec.innodbcluster import DEFAULT_REQUEST, QUANTITY, ClusterRequest
from steps.core.declare import option
from steps.core.parameters import Text

MEMORY = Text("an amount of memory", "0-9.kKMGTPi", 20, first="0-9", form="size", example="4Gi")
SIZE_HELP = "CPU, memory, volume and buffer sizes of each server."

servers = option(
    "--servers",
    type=click.IntRange(1, 9),
    default=None,
    help="Number of MySQL servers. An odd number is recommended. If empty, a copied spec sets it, or else it is "
    f"{DEFAULT_REQUEST.servers}.",
)
routers = option(
    "--routers",
    type=click.IntRange(0, 9),
    default=None,
    help="Number of MySQL Routers, which clients connect to. If empty, a copied spec sets it, or else it is "
    f"{DEFAULT_REQUEST.routers}.",
)
storage = option(
    "--storage",
    type=QUANTITY,
    default=None,
    help="Volume size of each new server. If empty, a profile or a copied spec sets it, or else it is "
    f"{DEFAULT_REQUEST.storage}.",
)
cpu = option(
    "--cpu",
    type=Text("an amount of CPU", "0-9A-Za-z. ", 16, first="0-9.", example="500m"),
    default=None,
    help="CPU request of each server in a new cluster, such as 2 or 500m.",
)
memory = option(
    "--memory",
    type=MEMORY,
    default=None,
    help="Memory request and limit of each server in a new cluster, such as 4Gi. The buffer pool, the redo log and "
    "the caches are derived from it, unless mycnf sets them.",
)
storage_class = option(
    "--storage-class",
    type=Text("a storage class", "a-z0-9.-", 253, first="a-z0-9", last="a-z0-9", example="gp3"),
    default=None,
    help="Storage class of a new cluster's volumes. If empty, it is that of a profile or a copied spec, or else the "
    "default class.",
)
profile = option(
    "--profile",
    type=Text("a list of profiles", "A-Za-z0-9_.,-", 200, first="A-Za-z0-9", form="patterns", example="production"),
    default=None,
    help="Partial specs for a new cluster, separated by commas: production, restricted, or keys of the ConfigMap "
    "tiphys-profiles.",
)


def request_of(options: object) -> ClusterRequest:
    """Return the cluster that the options of a step request. Options that it lacks have their defaults."""
    values = {each.name: getattr(options, each.name, None) for each in fields(ClusterRequest)}
    values["is_storage_given"] = bool(values["storage"])
    values["is_servers_given"] = values["servers"] is not None
    values["is_routers_given"] = values["routers"] is not None
    return replace(DEFAULT_REQUEST, **{name: value for name, value in values.items() if value not in (None, "")})
