"""Lists the differences between a source cluster and its recovered copy, and notes which are expected."""

import re
from collections import defaultdict
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from steps.backups.comparison.checksums import TableChecksums
from steps.backups.comparison.definitions import describe_difference, normalize
from steps.backups.comparison.inventory import PASSWORD_HASH, Inventory, ObjectName
from steps.backups.dump_format.ddl_reader import Statement
from steps.backups.dump_format.key_ranges import KeyRange
from steps.backups.loading.adapt import with_reads_sql_data, without_place
from steps.backups.loading.grants import object_of_grant
from steps.backups.scratch.records import Difference
from steps.clients.mysql.connection import quoted
from steps.core.text import counted, join_names

ON_SOURCE = "on the source"
MISSING, EXTRA = "is missing in the copy", "exists only in the copy"
DISABLED_EVENTS = "Events that are disabled in the copy"

_ADDED_KEY = re.compile(
    r"^  (?:`my_row_(?:id|key)` .*INVISIBLE|PRIMARY KEY \(.*`my_row_(?:id|key)`\)).*\n", re.MULTILINE
)
_ENGINE = re.compile(r"^(\) *)ENGINE=\w+(.*?)(?: ROW_FORMAT=FIXED|$)", re.MULTILINE)
_READ_ONLY = re.compile(r" */\* READ ONLY = 1 \*/")
_EVENT_STATUS = re.compile(r"( ON COMPLETION (?:NOT )?PRESERVE) (?:ENABLE|DISABLE(?: ON (?:REPLICA|SLAVE))?)")


@dataclass
class Findings:
    """The differences between a source cluster and its restored copy, and the objects that are expected to differ."""

    differences: list[Difference] = field(default_factory=list)
    exceptions: dict[str, list[str]] = field(default_factory=lambda: defaultdict(list))

    @property
    def expected(self) -> list[str]:
        """One sentence for each kind of expected difference that was found."""
        return [f"{text}: {join_names(names, len(names))}." for text, names in self.exceptions.items() if names]


class _Definitions(NamedTuple):
    """The statements that an object's copy should have and has. `exception` names an expected difference to report."""

    expected: list[str]
    actual: list[str]
    exception: str = ""


def compare_inventories(source: Inventory, copy: Inventory, omitted: Collection[str] = ()) -> Findings:
    """Compare all definitions and accounts. `omitted` names the invalid views that the backup skipped."""
    found = Findings()
    for name in sorted(source.definitions.keys() | copy.definitions.keys()):
        if name not in source.definitions:
            found.differences.append(Difference(name.kind, str(name), EXTRA))
        elif name in copy.definitions:
            _compare_definition(name, source, copy, found)
        elif name.kind == "view" and f"{name.schema}.{name.name}" in omitted:
            found.exceptions["Views that the backup left out because they were broken"].append(str(name))
        else:
            found.differences.append(Difference(name.kind, str(name), MISSING))
    for account in sorted(source.accounts.keys() | copy.accounts.keys()):
        details = _compare_account(account, source, copy, found)
        found.differences += [Difference("account", account, detail) for detail in details]
    found.exceptions["Accounts whose secondary password was not compared"] += source.second_passwords
    return found


def _compare_definition(name: ObjectName, source: Inventory, copy: Inventory, found: Findings) -> None:
    definitions = _Definitions(
        expected=[statement.sql for statement in source.definitions[name]],
        actual=[statement.sql for statement in copy.definitions[name]],
    )
    # A restore changes some definitions on purpose. Those changes are removed, so that any other one is still found.
    if name.kind == "table":
        expected_table = _expected_table(name, source, copy, found)
        actual_table = _without_added_key(name, source, copy, found)
        definitions = _Definitions([expected_table], [actual_table])
        _compare_trigger_order(name, source, copy, found)
    elif name.kind == "event":
        definitions = _without_event_status(definitions, is_enabled=(name.schema, name.name) in copy.enabled_events)
    elif name.kind == "schema":
        definitions = _without_read_only(definitions)
    elif name.kind == "function":
        definitions = _with_declared_data_access(definitions, source, copy)
    if definitions.exception:
        found.exceptions[definitions.exception].append(str(name))

    expected = _normalized(name.kind, definitions.expected, source)
    actual = _normalized(name.kind, definitions.actual, copy)
    if expected != actual:
        found.differences.append(Difference(name.kind, str(name), describe_difference(expected, actual, ON_SOURCE)))
    elif not expected:
        # Two empty definitions are equal, but they do not show that the objects are.
        found.differences.append(Difference(name.kind, str(name), "has a definition that neither server can show"))


def _normalized(kind: str, statements: list[str], inventory: Inventory) -> str:
    return normalize(kind, map(Statement, statements), inventory.collations)


def _compare_trigger_order(name: ObjectName, source: Inventory, copy: Inventory, found: Findings) -> None:
    source_order = source.tables[name].triggers
    copy_order = copy.tables[name].triggers
    # A missing or extra trigger is reported as an object of its own.
    has_same_triggers = sorted(source_order) == sorted(copy_order)
    if has_same_triggers and source_order != copy_order:
        detail = (
            f"runs its triggers in the order {', '.join(copy_order)}, but {ON_SOURCE} the order is "
            f"{', '.join(source_order)}"
        )
        found.differences.append(Difference(name.kind, str(name), detail))


def _without_event_status(definitions: _Definitions, *, is_enabled: bool) -> _Definitions:
    """Remove ENABLE and DISABLE from both sides, because a restore can keep the copy's events from running."""
    return _Definitions(
        expected=[_EVENT_STATUS.sub(r"\1", sql, count=1) for sql in definitions.expected],
        actual=[_EVENT_STATUS.sub(r"\1", sql, count=1) for sql in definitions.actual],
        exception="" if is_enabled else DISABLED_EVENTS,
    )


def _without_read_only(definitions: _Definitions) -> _Definitions:
    """Remove READ ONLY from a schema's definition if only the source has it. The opposite case is a difference."""
    on_source = definitions.expected[0]
    is_only_on_source = _READ_ONLY.search(on_source) and not _READ_ONLY.search(definitions.actual[0])
    if not is_only_on_source:
        return definitions
    writable = _READ_ONLY.sub("", on_source)
    return _Definitions([writable], definitions.actual, "Schemas that are READ ONLY only on the source")


def _with_declared_data_access(definitions: _Definitions, source: Inventory, copy: Inventory) -> _Definitions:
    """Expect READS SQL DATA in a function if that is the only difference, because a restore may have to add it."""
    actual = _normalized("function", definitions.actual, copy)
    if _normalized("function", definitions.expected, source) == actual:
        return definitions
    redeclared = [with_reads_sql_data(sql) for sql in definitions.expected]
    if _normalized("function", redeclared, source) != actual:
        return definitions  # Something else differs, which is reported against the source's own text.
    return _Definitions(redeclared, definitions.actual, "Functions that the restore declared READS SQL DATA")


def _expected_table(name: ObjectName, source: Inventory, copy: Inventory, found: Findings) -> str:
    """Return the CREATE TABLE statement that the restored copy should have.

    This is the source's statement without its storage location, and with InnoDB if the restore converted the table.
    """
    created = source.definitions[name][0].sql
    if (sql := without_place(created)) != created:
        found.exceptions["Tables whose tablespace or data directory was not compared"].append(str(name))
    if source.tables[name].engine != "InnoDB" and copy.tables[name].engine == "InnoDB":
        found.exceptions["Tables that the restore converted to InnoDB"].append(str(name))
        return _ENGINE.sub(r"\1ENGINE=InnoDB\2", sql)
    return sql


def _without_added_key(name: ObjectName, source: Inventory, copy: Inventory, found: Findings) -> str:
    sql = without_place(copy.definitions[name][0].sql)
    if not source.tables[name].key and _ADDED_KEY.search(sql):
        found.exceptions["Tables to which the restore added an invisible primary key"].append(str(name))
        return _ADDED_KEY.sub("", sql)
    return sql


def _compare_account(account: str, source: Inventory, copy: Inventory, found: Findings) -> Iterator[str]:
    """Yield the differences between the source and restored versions of an account, omitting password hashes."""
    if account not in source.accounts or account not in copy.accounts:
        yield MISSING if account in source.accounts else EXTRA
        return
    (old, old_grants), (new, new_grants) = source.accounts[account], copy.accounts[account]
    if (before := PASSWORD_HASH.sub("", old)) != (after := PASSWORD_HASH.sub("", new)):
        yield describe_difference(before, after, ON_SOURCE)
    if PASSWORD_HASH.findall(old) != PASSWORD_HASH.findall(new):
        yield f"has a different password than {ON_SOURCE}"
    for grant in sorted(old_grants.keys() - new_grants.keys()):
        if _can_grant(copy, grant, old_grants[grant]):
            yield f"lacks “{grant}”"
        else:
            found.exceptions["Grants on objects that were dropped or left out of the backup"].append(f"“{grant}”")
    yield from (f"has “{grant}” only in the copy" for grant in sorted(new_grants.keys() - old_grants.keys()))


def _can_grant(copy: Inventory, grant: str, column: str) -> bool:
    """Return whether the object of a grant exists in the restored copy.

    MySQL keeps grants on dropped objects, but such grants cannot be restored.
    """
    if (granted_object := object_of_grant(grant)) is None:
        return True
    kind = re.search(r" ON (FUNCTION|PROCEDURE|LIBRARY) `", grant)
    kinds = (kind[1].lower(),) if kind else ("table", "view")
    for name in copy.definitions:
        if name.kind in kinds and (name.schema.lower(), name.name.lower()) == granted_object:
            table = copy.tables.get(name)
            if not (column and table) or column.lower() in (
                quoted(table_column.name).lower() for table_column in table.columns
            ):
                return True
    return False


def describe_rows(source: TableChecksums, copy: TableChecksums, copy_rows: int) -> str:
    """Describe how a table's rows differ, or return "" if they are equal. `copy_rows` is the copy's row count."""
    if copy.error:
        return f"cannot be checksummed in the copy: {copy.error}"
    copy_ranges = {checksum.keys: (checksum.rows, checksum.total) for checksum in copy.ranges}
    unequal = [
        checksum.keys for checksum in source.ranges if copy_ranges[checksum.keys] != (checksum.rows, checksum.total)
    ]
    if copy_rows != source.rows:
        detail = f"has {counted(copy_rows, 'row')} in the copy and {source.rows:,} {ON_SOURCE}"
    elif unequal:
        detail = f"has different values in the copy than {ON_SOURCE}"
    else:
        return ""
    key = source.table.key
    # Show key values only for integer keys, because other keys may contain e-mail addresses or tokens.
    if key and key[0].integer:
        bounds = dict.fromkeys(_bounds(keys, len(key)) for keys in _joined(unequal) if keys.low or keys.high)
        detail += f", with {quoted(key[0].name)} {join_names(list(bounds), 5)}" if bounds else ""
    return detail


def _joined(ranges: list[KeyRange]) -> list[KeyRange]:
    """Sort key ranges by the first column of their lower bound, and merge adjacent ranges."""
    joined: list[KeyRange] = []
    for keys in sorted(ranges, key=lambda keys: keys.low[:1]):
        if joined and joined[-1].high == keys.low:
            joined[-1] = replace(joined[-1], high=keys.high)
        else:
            joined.append(keys)
    return joined


def _bounds(keys: KeyRange, columns: int) -> str:
    last = int(keys.high[0]) - (columns == 1) if keys.high else None
    if not keys.low:
        return f"up to {last}"
    return f"from {keys.low[0]}" + ("" if last is None else f" to {last}")
