"""Uses backup metadata and the binlog archive to find the requested tables and any others that the replay needs."""

import os
import re
import secrets
from collections.abc import Collection, Iterator, Mapping, Sequence

from steps.backups.binlogs.archive.documents import iso
from steps.backups.binlogs.impact.analysis import Copy, analyze_definitions, analyze_with_needed
from steps.backups.binlogs.impact.checks import MAX_SHOWN, log_conflicts
from steps.backups.binlogs.impact.partial import narrowed
from steps.backups.binlogs.impact.script import Script
from steps.backups.binlogs.recovery_plan import RecoveryPlan
from steps.backups.binlogs.statements.definition import Definition
from steps.backups.dump_format.metadata import RestorePlan
from steps.backups.dump_format.server_schema import Selection
from steps.backups.encryption import Keyring
from steps.backups.swap.catalog import FOREIGN_KEY, TRIGGER, Attached
from steps.backups.swap.children import ChildKey
from steps.backups.swap.staging import ForeignKey
from steps.clients.mysql.name_pattern import NamePattern, split_name, suggestion
from steps.clients.mysql.tokens import Name
from steps.core.errors import BadParameters, Refused
from steps.core.text import join_names
from steps.runbooks.recover_table.request import Request

EMOJI_ADVICE = "Use restore with create=true and the same target, and copy the table from the new cluster"
_ACTIONS = {"CASCADE": "CASCADE", "SET": "SET NULL"}


def folds_case(dump: RestorePlan) -> bool:
    return dump.settings.folds_case


def plan_tables(
    plan: RecoveryPlan,
    dump: RestorePlan,
    patterns: Sequence[str],
    in_use: Collection[Attached] = (),
    live: Collection[tuple[str, str]] = (),
) -> Request:
    """Return only the request of `analyze_tables`."""
    return analyze_tables(plan, dump, patterns, in_use, live)[0]


def analyze_tables(
    plan: RecoveryPlan,
    dump: RestorePlan,
    patterns: Sequence[str],
    in_use: Collection[Attached],
    live: Collection[tuple[str, str]],
) -> tuple[Request, Script]:
    """Resolve the table patterns as of the recovery target, and find the other tables that the replay needs.

    Args:
        in_use: The triggers and constraints of the live cluster, if the tables will be swapped in.
        live: The tables of the live cluster, if the tables will be swapped in.

    Raises:
        BadParameters: A pattern matches no table at the target.
        Refused: The tables cannot be recovered exactly.
    """
    keyring = Keyring.read(os.environ)
    copy = Copy(administrator=plan.archive.history.administrator, fold_case=folds_case(dump))
    everything = analyze_definitions(plan, keyring, copy, dump, _likely_tables(patterns, dump))
    matches = {text: _resolve(text, plan, dump, everything) for text in patterns}
    _refuse_ambiguous_patterns(matches, live)
    tables = {name for names in matches.values() for name in names}
    _refuse_taken_names(everything, tables, in_use)
    if columns := columns_with_label(everything, tables, r"[\U00010000-\U0010ffff]"):
        reason = f"a dump cannot copy the emoji or other characters beyond U+FFFF in the ENUM or SET {columns}"
        raise Refused.because([f"{reason}. {EMOJI_ADVICE}"])
    partial, script = analyze_with_needed(plan, keyring, copy, dump, tables)
    only = partial.only
    _refuse_conflicts(script)
    if keyless := [table.name for table in narrowed(dump, only).tables if table.data_bytes and not table.shape.has_key]:
        reason = f"Group Replication rejects the rows of tables without a primary key: {join_names(keyless)}"
        raise Refused.because([f"{reason}. Use restore with invisible-key=true"])
    request = Request(
        id=secrets.token_hex(4),
        backup=plan.backup.name,
        gtids=str(plan.gtids),
        point=_describe_point(plan),
        tables=tuple(sorted(tables)),
        needed=tuple(sorted(only - tables)),
        child_keys=tuple(_child_keys(everything.definitions, tables)),
        summaries=plan.summaries.encode(),
    )
    return request, script


def defer_tables(plan: RecoveryPlan, patterns: Sequence[str]) -> Request:
    """Return a request to recover from a physical backup, leaving the table patterns to be resolved later.

    The backup's tables are unknown until it has been restored on the scratch server.
    """
    point = _describe_point(plan)
    return Request(secrets.token_hex(4), plan.backup.name, str(plan.gtids), point, (), patterns=tuple(patterns))


def _describe_point(plan: RecoveryPlan) -> str:
    point = f"{iso(plan.last.time)} ({plan.last.gtid})" if plan.last else f"backup {plan.backup.name}"
    return f"{point}, without {plan.skipped}" if plan.skipped else point


def _likely_tables(patterns: Sequence[str], dump: RestorePlan) -> set[Name]:
    """Guess the tables that the patterns match at the target. A wrong guess costs another pass over the archive."""
    in_backup = [Name(item.meta.schema, item.meta.table) for item in dump.tables]
    likely: set[Name] = set()
    for text in patterns:
        pattern = NamePattern(text.lower() if folds_case(dump) else text)
        matches = [name for name in in_backup if pattern.has_table(*name)]
        # A table that the backup lacks may have been created later.
        likely.update(matches or [Name(*split_name(pattern.text))])
    return likely


def _resolve(text: str, plan: RecoveryPlan, dump: RestorePlan, script: Script) -> list[Name]:
    pattern = NamePattern(text.lower() if folds_case(dump) else text)
    tables = [name for name in script.definitions if name.schema != "mysql"]
    if found := [name for name in tables if pattern.has_table(*name)]:
        return found
    schema, table = split_name(pattern.text)
    if any(pattern.has_table(*name) for name in script.tables):
        problem = "it is a view. Name the tables that it selects from."
    elif any(pattern.has_table(item.meta.schema, item.meta.table) for item in dump.tables):
        problem = (
            "it was dropped or renamed earlier. Set before-gtid to that statement, which `tiphys binlogs list` shows."
        )
    elif not Selection(exclude=plan.backup.exclude).table(schema, table):
        problem = f"backup {plan.backup.name} excludes it. Set `backup` to one that contains it."
    else:
        hint = suggestion([text], map(str, tables))
        if not table and (same := [str(name) for name in tables if name.table.lower() == schema.lower()]):
            hint = f" Did you mean {join_names(same)}?"
        problem = f"check the name (schema.table), or choose a point at which the table existed.{hint}"
    raise BadParameters(f"No table matches {text} as of {_describe_point(plan)}: {problem}")


def _refuse_ambiguous_patterns(matches: Mapping[str, list[Name]], live: Collection[tuple[str, str]]) -> None:
    """Refuse to replace a live table that is one of several matches of `?`, which is often meant to match one name."""
    for text, names in matches.items():
        replaced = [str(name) for name in names if name in live]
        if replaced and len(names) > 1 and "?" in NamePattern(text).wildcards:
            raise Refused.because(
                [
                    f"{text} matches {join_names(list(map(str, names)))}, so {join_names(replaced)} would be replaced "
                    "even if intact. In `tables`, list the tables to replace by name"
                ]
            )


def _refuse_taken_names(script: Script, tables: set[Name], in_use: Collection[Attached]) -> None:
    """Refuse the swap if another live table uses the name of a recovered table's trigger or foreign key.

    This happens, for example, if the original table was renamed.
    """
    wanted = set()
    for table in tables:
        definition = script.definitions[table]
        wanted |= {(table.schema, TRIGGER, name) for name in script.triggers[table]}
        wanted |= {(table.schema, FOREIGN_KEY, name) for name in (definition.foreign if definition else ())}
    taken = [item for item in sorted(in_use) if item.identity in wanted and item.table not in tables]
    if names := join_names([f"{item.kind} {item.name} of {'.'.join(item.table)}" for item in taken]):
        reason = f"the recovered tables need names that must be unique in a schema and are in use: {names}"
        raise Refused.because([f"{reason}. Rename or drop those objects, or recover without replace"])


def columns_with_label(script: Script, tables: Collection[Name], pattern: str) -> str:
    """List the ENUM and SET columns of `tables` that have a value in which a regular expression is found."""
    definitions = {table: script.definitions.get(table) or Definition() for table in sorted(tables)}
    columns = ((table, column) for table, definition in definitions.items() for column in definition.columns)
    return join_names([f"{table}.{each.name}" for table, each in columns if re.search(pattern, "".join(each.labels))])


def _refuse_conflicts(script: Script) -> None:
    if script.conflicts:
        log_conflicts(script)
        listed = "; ".join(map(str, script.conflicts[:MAX_SHOWN]))
        raise Refused.because(
            [
                f"the tables cannot be recovered exactly. {listed}. Set before-gtid to the first of these "
                "transactions, or add them to skip-gtid"
            ]
        )


def _child_keys(definitions: Mapping[Name, Definition | None], tables: set[Name]) -> Iterator[ChildKey]:
    """Yield the foreign keys that reference one of `tables` from a table that is not in `tables`."""
    for child, definition in definitions.items():
        if child in tables or definition is None:
            continue
        for name, key in definition.foreign.items():
            if key.parent in tables:
                parent = definitions[key.parent]
                actions = {"DELETE": key.on_delete, "UPDATE": key.on_update}
                found = ForeignKey(
                    f"{child.table}_ibfk_{name}" if name.isdecimal() else name,
                    _column_names(definition, key.columns),
                    key.parent,
                    key.referenced or (_column_names(parent, parent.key) if parent else ()),
                    "".join(f" ON {event} {_ACTIONS[action]}" for event, action in actions.items() if action),
                )
                yield ChildKey(child, found)


def _column_names(definition: Definition, ids: Sequence[str]) -> tuple[str, ...]:
    names = {column.id: column.name for column in definition.columns}
    return tuple(names[each] for each in ids)
