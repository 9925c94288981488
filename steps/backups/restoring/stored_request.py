"""Stores the parameters of a restore, so that it can be repeated with the same backup.

The parameters are stored in the target cluster when the load begins. A cluster that a restore creates also has them in
an annotation from the start, because its servers cannot store anything yet.
"""

import os
from collections.abc import Mapping
from typing import Any
from urllib.parse import parse_qsl, urlencode

from steps.clients.mysql.connection import Connection, query
from steps.cluster.model.policy.masked import add_mark
from steps.cluster.state.restores.state import SCHEMA
from steps.core.parameters import as_text

ANNOTATION = "tiphys.dev/restore"
"""InnoDBCluster annotation with the encoded parameters of the restore that created it, until that restore ends."""
VARIABLE = "TIPHYS_RESTORE"
"""Environment variable that passes the value of `ANNOTATION` to the step that creates the cluster."""
CHOSEN = "chosen"
"""The stored parameter that names the backup to which the parameter `backup` was resolved."""
MARK = "mark"
"""The entry in `VARIABLE` with the mark of a masked cluster. It is not a parameter, and is not stored."""
RECOVERY = "recovery"
"""The ID under which the parameters of a point-in-time recovery are stored."""

Parameters = Mapping[str, str]


def parameters_of(**values: object) -> dict[str, str]:
    """Return the options that are set, with the names and values that `tiphys submit` takes."""
    return {name.replace("_", "-"): as_text(value) for name, value in values.items() if value}


def encode(parameters: Parameters) -> str:
    return urlencode(parameters)


def decode(text: str) -> dict[str, str]:
    return dict(parse_qsl(text))


def mark_new_cluster(resource: dict[str, Any]) -> None:
    """Annotate an InnoDBCluster that is about to be created, if this step is part of a restore."""
    if parameters := decode(os.environ.get(VARIABLE, "")):
        add_mark(resource, parameters.pop(MARK, ""))
        resource["metadata"].setdefault("annotations", {})[ANNOTATION] = encode(parameters)


def save_parameters(connection: Connection, restore_id: str, parameters: Parameters | None) -> None:
    """Store the parameters of a restore that has just begun."""
    if parameters:
        query(
            connection,
            f"CREATE TABLE IF NOT EXISTS {SCHEMA}.restore_parameters"
            " (restore_id VARCHAR(32) CHARACTER SET ascii PRIMARY KEY, parameters TEXT NOT NULL)",
        )
        query(connection, f"REPLACE INTO {SCHEMA}.restore_parameters VALUES (%s, %s)", [restore_id, encode(parameters)])
