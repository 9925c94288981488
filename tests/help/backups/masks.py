"""Builds the plan of a restore from column definitions, so that masks can be tested without a server."""

from steps.backups.dump_format import layout
from steps.backups.dump_format.ddl_reader import TableShape
from steps.backups.dump_format.metadata import RestorePlan, SchemaPlan, TablePlan
from steps.backups.masking.plan import mask_plan
from steps.backups.masking.rules import parse_rules


def dump_of(tables):
    """`tables` maps ``schema.table`` to the type of each column. The first column is the key."""
    schemas = {}
    for name, columns in tables.items():
        schema, table = name.split(".")
        lines = [*(f"`{column}` {kind}" for column, kind in columns.items()), f"PRIMARY KEY (`{next(iter(columns))}`)"]
        ddl = f"CREATE TABLE `{table}` (\n  {',\n  '.join(lines)}\n) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4;\n"
        meta = layout.Table(schema, table, list(columns))
        schemas.setdefault(schema, []).append(TablePlan(meta, ddl, "", TableShape(True, "InnoDB"), (), 10))
    parts = tuple(SchemaPlan(name, {}, tuple(each), ()) for name, each in schemas.items())
    return RestorePlan("dump", "", layout.Instance([], {}, [], "9.7.4", "", ""), True, parts, "", "", "")


def masked_plan(selected, rules, whole=None):
    return mask_plan(selected, parse_rules("masks", rules), whole or selected)
