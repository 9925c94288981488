"""The result of a restore: what still differs from the source, its verdict and its summary."""

from collections.abc import Collection, Sequence
from dataclasses import asdict, dataclass, replace

from steps.backups.catalog.model import Backup
from steps.backups.dump_format.ddl_writer import account_literal
from steps.backups.dump_format.needed_accounts import read_definers
from steps.backups.loading.missing import describe_missing
from steps.backups.restore_role import RestoreRole
from steps.backups.restoring.load import RestoreOutputs
from steps.clients.mysql.connection import Connection, query
from steps.core.declare import parameter
from steps.core.log import log
from steps.core.outputs import OutputsWithRisk
from steps.core.text import counted

_DESTINATIONS = {
    RestoreRole.SUCCESSOR: "{cluster}, the successor of its source",
    RestoreRole.COPY: "{cluster}, as a copy",
    RestoreRole.STANDBY: "{cluster}, for a standby",
    RestoreRole.SOURCE: "{cluster}",
}


@dataclass(frozen=True)
class RestoreResult(RestoreOutputs, OutputsWithRisk):
    """The outputs of the step. `RestoreOutputs` is also stored in the cluster, so its fields cannot change."""

    summary: str = parameter("The verdict, and what was restored.", is_global=True, default="")


def with_summary(outputs: RestoreOutputs, summary: str) -> RestoreResult:
    return RestoreResult(**{**asdict(outputs), "summary": summary})


def absent_views(connection: Connection, backup: Backup, schemas: Collection[str] | None) -> list[str]:
    """Return the views of `schemas`, or of all, that the dump lacks because they were broken, unless they exist now."""
    wanted = [view for view in backup.omitted if schemas is None or any(view.startswith(f"{s}.") for s in schemas)]
    if not wanted:
        return []
    rows = query(connection, "SELECT table_schema, table_name FROM information_schema.views")
    absent = sorted(set(wanted) - {f"{schema}.{name}" for schema, name in rows})
    for view in absent:
        log("object-not-restored", kind="view", name=view, reason="it was broken on the source, so the backup lacks it")
    return [f"view {view}" for view in absent]


def absent_definers(connection: Connection, skipped: str) -> list[str]:
    """Return the accounts in the output `accounts-skipped` that a view or a stored program needs."""
    definers = (each.rpartition("@") for each in read_definers(connection)) if skipped else ()
    accounts = sorted(account_literal((user, host)) for user, _, host in definers)
    absent = [account for account in accounts if account in skipped]
    for account in absent:
        log("object-not-restored", kind="definer", name=account, reason="it might get access to other schemas")
    return [f"definer {account}" for account in absent]


def with_differences(outputs: RestoreOutputs, differences: Sequence[str]) -> RestoreOutputs:
    if not differences:
        return outputs
    missing = ", ".join(filter(None, [outputs.missing_objects, describe_missing(differences)]))
    return replace(outputs, verdict="incomplete", missing_objects=missing)


def summarize(outputs: RestoreOutputs, cluster: str, role: RestoreRole, notes: Sequence[str]) -> str:
    """Return the output `summary`, which ends with the `notes` that are not empty."""
    content = f"{counted(outputs.rows, 'row')} from " if outputs.rows else ""
    destination = _DESTINATIONS[role].format(cluster=cluster)
    sentences = [f"{outputs.verdict.capitalize()}: restored {content}{outputs.backup} into {destination}."]
    if outputs.transactions:
        sentences.append(f"Replayed {counted(outputs.transactions, 'transaction')}, up to {outputs.last_committed}.")
    if outputs.missing_objects:
        sentences.append(f"Missing or different: {outputs.missing_objects}.")
    if outputs.left_out:
        sentences.append(f"The backup was made with {outputs.left_out}.")
    if outputs.disabled_events:
        sentences.append("The events in disabled-events do not run.")
    return " ".join(filter(None, [*sentences, *notes]))
