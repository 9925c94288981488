"""Finds the unfinished restores of a cluster, and refuses to back up the partial data that they left."""

import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from steps.backups.dump_format.metadata import NEVER_RESTORED
from steps.backups.loading import state
from steps.backups.restoring.stored_request import ANNOTATION, CHOSEN, RECOVERY, Parameters, decode, parameters_of
from steps.clients.mysql.connection import Connection, Credentials, query
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.source import SourceSpec
from steps.cluster.state.restores.scope import ExistingObjects, read_existing_objects
from steps.cluster.state.restores.state import (
    DAMAGED,
    DISCARDING,
    ENDED_PHASES,
    REPLACE_PHASES,
    SCHEMA,
    Restore,
    read_restores,
    was_dropped,
)
from steps.cluster.state.topology import Topology
from steps.core.advice import Advice, Risk, manual
from steps.core.errors import Refused, StepError, Temporary
from steps.core.log import log
from steps.core.text import join_names

CLONED_ANNOTATION = "tiphys.dev/physical-backup"
"""InnoDBCluster annotation with the name of the physical backup that the cluster was created from."""
FINISHED_ANNOTATION = "tiphys.dev/restored-by"
"""InnoDBCluster annotation with the name of the run that finished restoring a physical backup into the cluster."""

REPEAT_SECONDS = 7 * 24 * 3600
"""How long `backup=latest` continues a restore that has not changed live data. After that, it starts a new one."""

_IDENTIFYING = (
    *("backup", "from-cluster", "from-bucket", "from-namespace", "schemas", "tables"),
    *("until", "until-gtid", "before-gtid", "skip-gtid"),
)
"""A restore repeats an earlier one if these parameters are equal."""


@dataclass(frozen=True)
class UnfinishedRestore:
    """A restore that has begun and has not ended.

    Attributes:
        backup: The backup that it chose, as a value for the parameter `backup`.
        parameters: Its parameters. If an earlier release began it, they are inferred from its record.
        partial_data: Whether it has left the live data incomplete.
        record: Its row in ``tiphys.restores``, unless it is a recovery, a clone or has not begun to load.
    """

    backup: str
    parameters: Parameters
    partial_data: bool = True
    record: Restore | None = None

    @property
    def is_resumable(self) -> bool:
        return not self.record or self.record.phase not in (DAMAGED, DISCARDING)

    def advice(self, resource: Cluster) -> str:
        """Return the commands that finish and abandon the restore."""
        return " ".join(
            f"{each.reason} To do so, run `{each.command(resource.namespace)}`." for each in self._runs(resource)
        )

    def next_steps(self, resource: Cluster) -> list[Advice]:
        """Return the same runs as advice. A person must first drop damaged tables, or fill in an unknown target."""
        if self.is_resumable and self.parameters.get("until") != "TARGET":
            return self._runs(resource)
        return [manual(self.advice(resource), f"The restore of {self.backup} is unfinished.")]

    def _runs(self, resource: Cluster) -> list[Advice]:
        def run(runbook: str, reason: str, values: Parameters, risk: Risk = Risk.NONE) -> Advice:
            # The values are not checked, because an earlier release may have stored them.
            return Advice(reason=reason, risk=risk, runbook=runbook, parameters={"cluster": resource.name, **values})

        if "file" in self.parameters:
            finish = run("import-sql", "Finish the interrupted import.", self.parameters)
            reason = "You can abandon the import and keep the data as it is, without the rows that were not loaded."
            return [finish, run("restore", reason, {"backup": "latest", "abandon": "true"}, Risk.DATA_LOSS)]
        rest = {
            name: value for name, value in self.parameters.items() if name not in ("backup", "from-cluster", CHOSEN)
        }
        if "create" in rest:
            spec = SourceSpec.of(resource)
            rest = {"servers": str(spec.servers), **rest, "routers": str(spec.routers)}
        finish = run("restore", "Finish the interrupted restore.", {"backup": self.backup, **rest})
        reason = "You can abandon the restore and keep the data as it is, without the rows that were not loaded."
        if not self.is_resumable:
            reason = (
                f"It loaded damaged rows, so drop the restored tables and restore from a different backup. {reason}"
            )
        abandon = run("restore", reason, {"backup": self.backup, "abandon": "true"}, Risk.DATA_LOSS)
        return [finish, abandon] if self.is_resumable else [abandon]


def read_unfinished(connection: Connection, resource: Cluster) -> list[UnfinishedRestore]:
    """Return a cluster's unfinished restores, newest first.

    The loads of recover-table are not included, because its own cleanup finishes or removes them.
    """
    existing = read_existing_objects(connection)
    annotations = resource.annotations

    def read(table: str, columns: str) -> list[tuple[Any, ...]]:
        return (
            query(connection, f"SELECT {columns} FROM {SCHEMA}.{table}") if (SCHEMA, table) in existing.tables else []
        )

    stored = {key: decode(text) for key, text in read("restore_parameters", "restore_id, parameters")}
    recoveries = dict(read("recovery", "state->>'$.backup', state->>'$.done' = 'true'"))
    created = decode(annotations.get(ANNOTATION, ""))
    cloned = annotations.get(CLONED_ANNOTATION)
    if cloned and FINISHED_ANNOTATION not in annotations and not recoveries.get(cloned):
        return [UnfinishedRestore(cloned, created or {"create": "true"})]
    for backup, done in recoveries.items():
        if not done:
            return [UnfinishedRestore(backup, stored.get(RECOVERY) or {"until": "TARGET"})]
    records = read_restores(connection)
    if CHOSEN in created and not existing.schemas - set(NEVER_RESTORED) and not records:
        return [UnfinishedRestore(created[CHOSEN], created)]
    found = []
    for record in records:
        if record.phase not in ENDED_PHASES and "/" not in record.workflow:
            parameters = stored.get(record.id) or _inferred(record)
            partial_data = _has_partial_data(record, existing) or ("create" in parameters and CHOSEN in created)
            found.append(UnfinishedRestore(parameters.get(CHOSEN, record.backup), parameters, partial_data, record))
    return found


def _inferred(record: Restore) -> dict[str, str]:
    """Return the parameters of a restore that did not store them."""
    whole = record.gtids != "not-new" or bool(record.accounts)
    return parameters_of(
        chosen=record.backup,
        schemas="" if whole else ",".join(sorted(record.scope.schemas)),
        tables=",".join(sorted(map(".".join, record.scope.tables))),
        replace=record.phase in REPLACE_PHASES,
        invisible_key=record.invisible_key,
    )


def _has_partial_data(record: Restore, existing: ExistingObjects) -> bool:
    if record.phase in REPLACE_PHASES:
        # The swap moves some staged tables into the live schemas before it renames them.
        prefix = f"{record.prefix}new_"
        return state.is_swapped(record, existing) or any(name.startswith(prefix) for _, name in existing.tables)
    # Dropping the restored objects also ends a restore, as in `find_resumable`.
    return not was_dropped(record, existing)


def explain_leftovers(error: StepError, connection: Connection, workflow: str) -> None:
    """Add to the error of a run what its load has left in the live schemas, and how to continue."""
    own = [each for each in read_restores(connection) if each.workflow == workflow]
    if not own or own[0].phase in (*ENDED_PHASES, *REPLACE_PHASES):
        return
    if not (leftovers := join_names(own[0].scope.conflicts(read_existing_objects(connection)))):
        return
    left = f"The restore has left incomplete data in {leftovers}."
    action = f"To restore a different backup, first drop {leftovers}. That also loses what clients have written there."
    error.add_sequels(left, action)
    error.advice.append(manual(action, left, Risk.DATA_LOSS))


def refuse_unfinished_restore(
    topology: Topology, credentials: Credentials, resource: Cluster, server: str = ""
) -> None:
    """Check that no unfinished restore has left partial data in a cluster that is about to be backed up.

    Args:
        server: The `server` parameter of the backup.

    Raises:
        Refused: A restore is unfinished. The message has the commands that finish and abandon it.
        Temporary: A secondary that the backup may read has not applied the end of a restore.
    """
    if topology.primary is None:
        return  # Every backup method fails without a primary.
    for member in (topology.primary, *(each for each in topology.secondaries if server in ("", "secondary", each.pod))):
        found = []
        with (
            suppress(*(() if member is topology.primary else (Temporary,))),
            member.session(credentials) as connection,
        ):
            found = [item for item in read_unfinished(connection, resource) if item.partial_data]
        if found and member is topology.primary:
            raise Refused(
                f"{topology.cluster} was not backed up, because a restore of {found[0].backup} is unfinished and the "
                f"data may be incomplete. {found[0].advice(resource)}",
                advice=found[0].next_steps(resource),
            )
        if found:
            raise Temporary(f"{member.pod} has not applied the end of a restore yet. Wait, or set server=primary.")


def continued_backup(unfinished: Sequence[UnfinishedRestore], parameters: Parameters, cluster: str) -> str:
    """Return the backup of the unfinished restore that a restore with `backup=latest` repeats, or "" if none."""
    own_backup = re.compile(rf"(?:.*/)?({re.escape(parameters.get('from-cluster', cluster))}-\d{{8}}-\d{{6}})/?")
    for item in unfinished:
        is_stale = not item.partial_data and item.record and item.record.seconds > REPEAT_SECONDS
        if is_stale or not item.is_resumable:
            continue
        if "backup" in item.parameters:
            same = all(item.parameters.get(name) == parameters.get(name) for name in _IDENTIFYING)
            backup = item.backup if same else ""
        else:
            # An earlier release began this restore. Only its backup can finish it.
            named = own_backup.fullmatch(item.backup)
            scope = item.record.scope if item.record else None
            selected = {name for key in ("schemas", "tables") for name in parameters.get(key, "").split(",") if name}
            same = not selected or (scope is not None and selected == set(str(scope).split(", ")))
            backup = named[1] if named and same and item.partial_data else ""
        if backup:
            log(
                "warning-given",
                message=f"backup=latest continues the unfinished restore of {backup}. To restore from a newer backup, "
                f"first run restore with backup={item.backup} and abandon=true.",
            )
            return backup
    return ""
