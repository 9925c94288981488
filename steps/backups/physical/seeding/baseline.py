"""Saves and reads the baseline: a server's exact GTID set and schema definitions right after it has cloned a backup.

A replay of the binlog archive needs both, but a physical backup records neither. The baseline is stored in a table of
the new cluster, because the replay changes the GTID set and the definitions, and a retry needs the original ones.
"""

import json
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace
from itertools import islice
from typing import Any

from steps.backups.binlogs.recovery_plan import RecoveryPlan
from steps.backups.catalog.model import Backup
from steps.backups.dump_format import ddl_writer, layout
from steps.backups.dump_format.ddl_reader import table_shape
from steps.backups.dump_format.manifest import Manifest
from steps.backups.dump_format.metadata import RestorePlan, SchemaPlan, TablePlan, ViewPlan
from steps.backups.dump_format.server_schema import Selection, read_accounts, read_schemas
from steps.backups.dump_format.source_settings import SourceSettings
from steps.clients.mysql.connection import Connection, query, quoted
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.destruction.gate import Schemas, destroy
from steps.cluster.destruction.work_tables import IN_OWN_SCHEMA
from steps.cluster.state.restores.state import SCHEMA
from steps.core.errors import StepError

TABLE = f"{SCHEMA}.clone_baseline"
_BATCH_ROWS = 100
_TABLESPACES = "SELECT name FROM information_schema.innodb_tablespaces WHERE space_type = 'General' AND name <> 'mysql'"


def cloned_gtids(manifest: Manifest, executed: GtidSet) -> GtidSet:
    """Return the part of a restored server's GTID set that came from the source cluster.

    Raises:
        StepError: That part lacks a GTID of the manifest's `gtid_executed`, or has one outside its `gtid_after`.
    """
    before, after = GtidSet.parse(manifest.gtid_executed), GtidSet.parse(manifest.gtid_after)
    cloned = GtidSet({source: ranges for source, ranges in executed.parts.items() if source in after.parts})
    if not (cloned.contains(before) and after.contains(cloned)):
        raise StepError(
            f"The new server has the GTID set '{cloned}', but a clone of {manifest.name} must have at least '{before}' "
            f"and at most '{after}'. Do not use this cluster. Delete it and its volume, and restore again."
        )
    return cloned


def save_baseline(connection: Connection, manifest: Manifest, gtids: GtidSet, administrator: str) -> None:
    """Store the baseline in a new `tiphys` schema.

    The `tiphys` schema that came with the clone is dropped, because it describes runs on the source cluster.
    """
    destroy(Schemas(connection, [SCHEMA]), IN_OWN_SCHEMA)
    query(connection, f"CREATE SCHEMA {SCHEMA} CHARACTER SET utf8mb4")
    query(connection, f"CREATE TABLE {TABLE} (id INT PRIMARY KEY, item LONGTEXT NOT NULL)")
    head = ["backup", manifest.name, manifest.server_version, str(gtids), manifest.settings.to_json()]
    selection = Selection(exclude_users=(administrator,), operator_accounts=manifest.settings.operator_accounts)
    items = enumerate([head, *_definitions(connection, selection)])
    while batch := list(islice(items, _BATCH_ROWS)):
        values = [value for number, item in batch for value in (number, json.dumps(item))]
        query(connection, f"INSERT INTO {TABLE} VALUES {', '.join(['(%s, %s)'] * len(batch))}", values)


def _definitions(connection: Connection, selection: Selection) -> Iterator[list[Any]]:
    def show(what: str) -> str:
        text = query(connection, f"SHOW CREATE {what}")[0][1]
        return text.decode(errors="replace") if isinstance(text, bytes | bytearray) else str(text)

    for (tablespace,) in query(connection, _TABLESPACES):
        yield ["tablespace", tablespace]
    for schema in read_schemas(connection, selection):
        name = quoted(schema.name)
        yield ["schema", schema.name, show(f"SCHEMA {name}"), list(schema.views)]
        for table in schema.tables:
            yield ["table", schema.name, table.name, show(f"TABLE {name}.{quoted(table.name)}"), list(table.triggers)]
    for account in read_accounts(connection, selection):
        for (grant,) in query(connection, f"SHOW GRANTS FOR {ddl_writer.sql_account(account)}"):
            yield ["grant", str(grant)]


def read_baseline(connection: Connection) -> RestorePlan:
    """Return the GTID set and schema definitions that were saved after the clone, as a `RestorePlan` without rows."""
    items: dict[str, list[Any]] = defaultdict(list)
    for (text,) in query(connection, f"SELECT item FROM {TABLE} ORDER BY id"):
        kind, *values = json.loads(text)
        items[kind].append(values)
    ((backup, version, gtids, settings),) = items["backup"]
    tables: dict[str, list[TablePlan]] = defaultdict(list)
    for schema, name, ddl, triggers in items["table"]:
        meta = layout.Table(schema=schema, table=name, columns=[], triggers=triggers)
        tables[schema].append(TablePlan(meta, f"{ddl};\n", "", table_shape(ddl), (), None))
    schemas = tuple(
        SchemaPlan(name, {"": f"{ddl};\n"}, tuple(tables[name]), tuple(ViewPlan(f"{name}.{v}", "", "") for v in views))
        for name, ddl, views in items["schema"]
    )
    instance = layout.Instance([schema.name for schema in schemas], {}, [], version, gtids, "")
    grants = "".join(f"{grant};\n" for (grant,) in items["grant"])
    plan = RestorePlan(backup, "", instance, True, schemas, "", "", grants, SourceSettings.parse(settings))
    return replace(plan, tablespaces=tuple(name for (name,) in items["tablespace"]))


def as_cloned(backup: Backup, baseline: RestorePlan) -> Backup:
    """Return a copy of `backup` with `gtid_executed` and `gtid_after` both set to the GTID set that was cloned."""
    return replace(backup, gtid_executed=baseline.instance.gtid_executed, gtid_after=baseline.instance.gtid_executed)


def continuing(plan: RecoveryPlan, baseline: RestorePlan) -> RecoveryPlan:
    """Return a copy of a recovery plan without the transactions that the clone already contains."""
    gtids = plan.gtids - GtidSet.parse(baseline.instance.gtid_executed)
    last = plan.last if gtids else None
    return replace(plan, backup=as_cloned(plan.backup, baseline), gtids=gtids, last=last, baseline=baseline)
