"""Gives a restored cluster a named time zone, such as Asia/Seoul, only after its servers have started.

A server does not start if its option file names a zone that its time zone tables lack, and a new server has the
source's tables only after a clone. The zone is therefore kept in an annotation, and set with SET PERSIST.
"""

from steps.backups.loading.rows import Target
from steps.backups.loading.temporary_settings import on_members
from steps.clients.kube.api import Object
from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.error_numbers import suppress_mysql
from steps.clients.mysql.option_file import is_named_zone, merge_settings, settings_of
from steps.cluster.model.resource import Cluster
from steps.core.log import log

ANNOTATION = "tiphys.dev/restore-time-zone"
_UNKNOWN_TIME_ZONE = 1298


def defer_time_zone(resource: Object) -> None:
    """Move a named time zone from the `mycnf` of an InnoDBCluster that is about to be created to an annotation."""
    spec = resource["spec"]
    zone = settings_of(spec.get("mycnf", "")).get("time_zone")
    if zone and is_named_zone(zone):
        mycnf = spec["mycnf"] if "[mysqld]" in spec["mycnf"] else f"[mysqld]\n{spec['mycnf']}"
        spec["mycnf"] = merge_settings(mycnf, {}, removed=["time_zone"])
        resource["metadata"].setdefault("annotations", {})[ANNOTATION] = zone


def deferred_time_zone(cluster: Cluster | None) -> str:
    """Return the time zone that `defer_time_zone` removed from a cluster's `mycnf`, or an empty string."""
    return cluster.annotations.get(ANNOTATION, "") if cluster else ""


def apply_time_zone(target: Target, zone: str) -> None:
    """Persist a time zone on all members. Log a warning if a member does not know the zone."""

    def persist(connection: Connection) -> bool:
        with suppress_mysql(_UNKNOWN_TIME_ZONE):
            query(connection, "SET PERSIST time_zone = %s", [zone])
            return True
        return False

    if all(on_members(target, persist)):
        log("settings-adopted", settings=f"time_zone={zone}")
    else:
        log(
            "warning-given",
            message=f"The time zone {zone} was not applied, because the new servers' time zone tables lack it. Load "
            f"them with mysql_tzinfo_to_sql, then run set-config with settings=time_zone={zone}.",
        )
