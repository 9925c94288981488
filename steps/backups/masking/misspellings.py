"""Finds the masks that may miss the column that was meant, while another rule keeps it."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from steps.backups.masking.rules import NO_ROWS, Entry, Rules
from steps.backups.masking.table import RuledTable


def misspellings(tables: Sequence[RuledTable], rules: Rules) -> list[str]:
    """Return the reasons for a refusal. `tables` are all tables of the backup, whatever the restore selects."""
    return list(_unmatched_masks(tables, rules)) or list(_other_letter_case(tables, rules))


def _unmatched_masks(tables: Sequence[RuledTable], rules: Rules) -> Iterator[str]:
    """A mask that matches nothing is harmless if no column that it could mean is kept.

    It could mean a column of its name in any table, or any column of its own tables that no entry names. If it has no
    tables, any table could be its own.
    """
    matches: dict[str, list[RuledTable]] = {}
    for table in tables:
        for entry in table.entries:
            matches.setdefault(entry.name, []).append(table)
    kept_by_name = {name: table.place(name) for table in tables for name in table.kept}
    any_broadly_kept = _first_broadly_kept(tables)
    for entry in filter(_hides_anything, rules.entries):
        own_tables = matches.get(entry.name, [])
        unmatched = [name for name in entry.masked if not any(name in table.columns for table in own_tables)]
        namesakes = [kept_by_name[name] for name in unmatched if name in kept_by_name]
        if not own_tables:
            mistake = f"the backup has no table {entry.name}"
            candidates = [*namesakes, any_broadly_kept]
        elif unmatched:
            mistake = f"{entry.name} has no column {', '.join(unmatched)}"
            candidates = [*namesakes, _first_broadly_kept(own_tables)]
        else:
            continue
        if kept := candidates[0]:
            yield f"{mistake}, and another rule may keep what was meant, such as {kept}"


def _hides_anything(entry: Entry) -> bool:
    return entry.whole == NO_ROWS or bool(entry.masked)


def _first_broadly_kept(tables: Sequence[RuledTable]) -> str:
    return next((table.place(name) for table in tables for name in table.broadly_kept), "")


def _other_letter_case(tables: Sequence[RuledTable], rules: Rules) -> Iterator[str]:
    """Find the entries that match some tables, but miss another one only because of its letter case."""
    hiding = list(filter(_hides_anything, rules.entries))
    spellings = {entry.name.lower(): entry.name for entry in hiding}
    folded = Rules(rules.config_map, [replace(entry, name=entry.name.lower()) for entry in hiding], frozenset())
    for table in tables:
        if not (kept := table.broadly_kept):
            continue
        for entry in folded.entries_for(table.plan.meta.schema.lower(), table.plan.meta.table.lower()):
            would_empty = entry.whole == NO_ROWS and not table.own_entries
            if missed := [name for name in kept if would_empty or name in entry.masked]:
                mistake = f"{spellings[entry.name]} misses {table.name} only because of its letter case"
                yield f"{mistake}, and another rule keeps {table.place(missed[0])}: give that table its own entry"
