"""Builds the MySQLBackup that requests a dump from the operator, and the Secret with its S3 credentials.

The fields follow `mysql.oracle.com/v2` in operator 9.1.0-2.2.2. The CRD's schema does not document two rules. An inline
backup profile needs a `name`, and with `addTimestampToBackupDirectory: false` the dump's folder is named after the
MySQLBackup.
"""

import base64
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from steps.clients.kube.api import Object
from steps.clients.mysql.connection import quoted
from steps.clients.mysql.name_pattern import NamePattern, split_name
from steps.clients.s3.folders import FOLDER
from steps.clients.s3.settings import Settings
from steps.cluster.model.client import BACKUPS, CLUSTER_LABEL
from steps.cluster.model.operator.names import METADATA
from steps.cluster.model.resource import API_VERSION
from steps.cluster.state.operator.accounts import FIXED_NAMES
from steps.core.errors import BadParameters

API = API_VERSION
PLURAL = BACKUPS
WORKFLOW = "tiphys.dev/workflow"
"""Annotation with the name of the requesting run. A restarted step uses it to find its MySQLBackup."""
MANAGED_BY = {"app.kubernetes.io/managed-by": "tiphys"}
PROFILE = "default"


def operator_s3_settings(environment: Mapping[str, str]) -> Settings:
    """Return the S3 settings. Raise BadParameters if they are invalid or have no static key for the operator."""
    settings = Settings.read(environment)
    if not settings.access_key or not settings.secret_key:
        raise BadParameters(
            "method=operator requires accessKey and secretKey in the Secret tiphys-s3, because the operator's Job "
            "cannot use this run's workload identity. Add them, or use method=tiphys."
        )
    if {"\n", "\r"} & set("".join(filter(None, (settings.access_key, settings.secret_key, settings.token)))):
        raise BadParameters(
            "A credential in the Secret tiphys-s3 contains a line break. Recreate the Secret without it."
        )
    return settings


def secret_name(backup: str) -> str:
    return f"{backup}-s3"


def new_s3_secret(backup: Object, settings: Settings) -> Object:
    """Return the Secret that is mounted as ``~/.aws`` in the operator's backup Job. The MySQLBackup owns it."""
    key = {
        "aws_access_key_id": settings.access_key,
        "aws_secret_access_key": settings.secret_key,
        "aws_session_token": settings.token,
    }
    values = {"config": _section({"region": settings.region}), "credentials": _section(key)}
    meta = backup["metadata"]
    owner = {"apiVersion": API, "kind": "MySQLBackup", "name": meta["name"], "uid": meta["uid"]}
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "type": "Opaque",
        "metadata": {"name": secret_name(meta["name"]), "labels": MANAGED_BY, "ownerReferences": [owner]},
        "data": {key: base64.b64encode(value.encode()).decode() for key, value in values.items()},
    }


def _section(values: Mapping[str, str | None]) -> str:
    return f"[{PROFILE}]\n" + "".join(f"{name} = {value}\n" for name, value in values.items() if value)


def new_mysqlbackup(
    name: str, cluster: str, settings: Settings, options: Mapping[str, Any], workflow: str, administrator: str
) -> Object:
    """Return a MySQLBackup resource that makes the operator write a dump to the folder of the backup `name`.

    Args:
        workflow: Name of the requesting workflow, or empty.
        administrator: The cluster's administrator account. Like the operator's accounts, it is excluded from the dump.
    """
    users = [*FIXED_NAMES, administrator, *options.get("excludeUsers", ())]
    prefix = settings.prefix + FOLDER
    s3 = {"bucketName": settings.bucket, "prefix": prefix, "config": secret_name(name), "profile": PROFILE}
    if settings.endpoint:
        s3["endpoint"] = settings.endpoint
    dump = {"dumpOptions": {**options, "excludeUsers": users}, "storage": {"s3": s3}}
    return {
        "apiVersion": API,
        "kind": "MySQLBackup",
        "metadata": {
            "name": name,
            "labels": {CLUSTER_LABEL: cluster, **MANAGED_BY},
            "annotations": {WORKFLOW: workflow} if workflow else {},
        },
        "spec": {
            "clusterName": cluster,
            "addTimestampToBackupDirectory": False,
            "backupProfile": {"name": name, "dumpInstance": dump},
        },
    }


def dump_options(include: Sequence[str], exclude: Sequence[str], threads: int) -> dict[str, Any]:
    """Convert include and exclude lists to options for MySQL Shell's dumpInstance().

    Raises:
        BadParameters: A name contains wildcards, or `include` names a table instead of a schema.
    """
    if patterns := [name for name in (*include, *exclude) if not NamePattern(name).is_name]:
        raise BadParameters(
            f"method=operator does not support wildcard patterns such as {patterns[0]!r}. List the schemas and "
            "tables by name, or use method=tiphys."
        )
    if tables := [name for name in include if split_name(name)[1]]:
        raise BadParameters(
            f"method=operator can include only whole schemas, not {tables[0]!r}. Include the schema (in backticks if "
            "its name contains a dot) and exclude its other tables, or use method=tiphys."
        )
    # Exclude the internal schemas, which every cluster has and a restore would skip anyway.
    # Dumping the `tiphys` schema would also create a file named tiphys.json, which collides with our manifest.
    excluded_schemas = [
        METADATA,
        "tiphys",
        *(split_name(name)[0] for name in exclude if not split_name(name)[1]),
    ]
    options: dict[str, Any] = {"threads": threads, "excludeSchemas": excluded_schemas}
    if include:
        options["includeSchemas"] = [split_name(name)[0] for name in include]
    if excluded_tables := [".".join(map(quoted, split_name(name))) for name in exclude if split_name(name)[1]]:
        options["excludeTables"] = excluded_tables
    return options


@dataclass(frozen=True)
class MySQLBackupStatus:
    """The status of a MySQLBackup.

    Attributes:
        status: Empty until the Job runs, then Running, and finally Completed or Error.
        output: Name of the dump's folder under the profile's prefix.
        source: Source server, as ``user@host:port``.
        begun: Start time of the Job's pod. It changes when the Job retries after a failure.
    """

    status: str
    message: str
    output: str
    source: str
    begun: str = ""

    @classmethod
    def of(cls, backup: Object) -> MySQLBackupStatus:
        status = backup.get("status") or {}
        return cls(*(str(status.get(key) or "") for key in ("status", "message", "output", "source", "startTime")))

    @property
    def reason(self) -> str:
        """The reason why the MySQLBackup failed, without a trailing period."""
        return self.message.rstrip(".") or "the MySQLBackup gives no reason"

    @property
    def pod(self) -> str:
        """Name of the source server's pod, or empty if it is unknown."""
        return self.source.rpartition("@")[2].partition(":")[0].partition(".")[0]
