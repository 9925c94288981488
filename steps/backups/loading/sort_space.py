"""Decides whether the members have room to sort a large table's indexes.

InnoDB sorts in `tmpdir`, which is on the node's root disk. If that fills up, the node evicts pods, and a secondary
whose ALTER TABLE fails leaves the group.
"""

import re
from collections import Counter
from collections.abc import Iterable
from itertools import chain
from pathlib import PurePosixPath

from steps.clients.kube.api import Object
from steps.clients.kube.pods import address_of, name_of
from steps.clients.kube.quantities import quantity
from steps.clients.mysql.connection import QUOTED_NAME, SERVER_PORT, Credentials, query, session
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.facts.read_volumes import parse_df
from steps.core.errors import StepError
from steps.core.log import log

_RESERVE = 0.25
"""The share of the disk that stays free. By default, a kubelet evicts pods if less than 10% or 15% is free."""
_ENTRY_OVERHEAD = 16
_COLUMN = re.compile(rf"^  ({QUOTED_NAME}) (\w+)(?:\((\d+))?", re.MULTILINE)
_PRIMARY_KEY = re.compile(r"^  PRIMARY KEY (.*)", re.MULTILINE)
_WIDTHS = dict.fromkeys(["tinyint", "smallint", "mediumint", "int", "bigint", "float", "double", "bit"], 8)
_WIDTHS |= dict.fromkeys(["date", "time", "datetime", "timestamp", "year", "enum", "set"], 8) | {"decimal": 30}


def sort_bytes(definition: str, keys: Iterable[str], rows: int, data_bytes: int) -> int:
    """Estimate generously the temporary space for adding `keys` to a table. A merge sort needs two files per index."""
    row_bytes = data_bytes // max(rows, 1) + 1
    widths = {
        name: _WIDTHS.get(kind) or min(4 * int(length or row_bytes), 4 * row_bytes)
        for name, kind, length in _COLUMN.findall(definition)
    }

    def entry_bytes(key: str) -> int:
        parts = key[key.index("(") :]
        # An expression, or a generated column that the dump lacks, can be longer than a row of the dump.
        is_computed = "((" in parts or ",(" in parts
        return 4 * row_bytes * is_computed + sum(widths.get(name, 0) for name in re.findall(QUOTED_NAME, parts))

    primary = sum(map(entry_bytes, _PRIMARY_KEY.findall(definition))) or row_bytes
    return 2 * rows * sum(entry_bytes(key) + primary + _ENTRY_OVERHEAD for key in keys)


def read_sort_room(cluster: ClusterHandle) -> int:
    """Return the bytes that every server can use for sorting, or 0 if that is unknown."""
    try:
        pods = cluster.servers()
        per_node = Counter(pod["spec"].get("nodeName") for pod in pods)
        return min(_room(cluster.kube, pod, cluster.credentials, per_node[pod["spec"].get("nodeName")]) for pod in pods)
    except StepError as error:
        log("warning-given", message=f"The indexes of large tables are not deferred, which is slower: {error}")
        return 0


def _room(kube: Kube, pod: Object, credentials: Credentials, sharing: int) -> int:
    address = address_of(pod)
    if not address:
        return 0
    with session(address, SERVER_PORT, credentials, what=name_of(pod)) as connection:
        ((folders,),) = query(connection, "SELECT COALESCE(@@global.innodb_tmpdir, @@tmpdir)")
    rooms = []
    for folder in folders.split(":"):
        rooms += [limit // 2 for limit in _limits(pod, folder)]
        total, used = parse_df(kube.execute(name_of(pod), "mysql", ["df", "-Pk", folder], timeout=15).stdout) or (0, 0)
        rooms.append(int(total * (1 - _RESERVE) - used) // sharing)
    return max(0, min(rooms))


def _limits(pod: Object, folder: str) -> list[int]:
    """Return the limits of local storage at which a pod is evicted. `df` does not show them."""
    spec = pod["spec"]
    limits = [
        ((each.get("resources") or {}).get("limits") or {}).get("ephemeral-storage") for each in spec["containers"]
    ]
    mounted = _volume_of(spec, folder)
    volumes = [each for each in spec.get("volumes") or [] if each["name"] == mounted]
    directories = [each["emptyDir"] or {} for each in volumes if "emptyDir" in each]
    # A directory in memory counts against the container's memory limit.
    limits += ["0" if each.get("medium") else each.get("sizeLimit") for each in directories]
    return [quantity(str(limit)) for limit in limits if limit]


def _volume_of(spec: Object, folder: str) -> str | None:
    """Return the name of the volume that contains a folder of the server's container."""
    mounts = [each.get("volumeMounts") or [] for each in spec["containers"] if each["name"] == "mysql"]
    names = {PurePosixPath(each["mountPath"]): str(each["name"]) for each in chain(*mounts)}
    path = PurePosixPath(folder)
    return next((names[each] for each in (path, *path.parents) if each in names), None)
